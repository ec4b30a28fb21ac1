//! The queue of SIP messages to the trace files, for calls of trunks and gateways with `trace = "disk"`. Calls never
//! wait for it: if the disk falls behind, messages are dropped.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;

use call::{CallId, CallRecord, Cdr};
use trace::{Found, Head, Known};
use trunk::settings::Trace;
use trunk::{Name, Party, Resources};

use crate::observe::encoder::{Encoder, encode};

/// Searches the trace files of a directory for the call with one of the given names.
pub(crate) type Find = fn(&Path, Vec<Vec<u8>>) -> Found;

/// The input of the writer thread.
pub(crate) enum Entry {
    /// A message was sent or received.
    Message(Head, Vec<u8>),
    /// A call has ended, or was refused.
    Ended(CallId, Known),
}

/// Statistics of the trace files.
#[derive(Debug, Default)]
pub(crate) struct Stats {
    /// Bytes of all files.
    pub(crate) bytes: AtomicU64,
    /// Messages that could not be written.
    pub(crate) lost: AtomicU64,
}

/// The sending side of the queue to the writer thread.
pub(crate) struct Archive {
    writer: SyncSender<Entry>,
    directory: PathBuf,
    find: Find,
    stats: Arc<Stats>,
    /// Whether any trunk or gateway is traced to disk.
    is_on: AtomicBool,
}

impl Archive {
    /// Creates an archive whose files are in `directory`.
    pub(crate) fn new(
        writer: SyncSender<Entry>,
        directory: PathBuf,
        find: Find,
        stats: Arc<Stats>,
    ) -> Archive {
        Archive {
            writer,
            directory,
            find,
            stats,
            is_on: AtomicBool::new(false),
        }
    }

    /// The resources have changed.
    pub(crate) fn reconfigure(&self, resources: &Resources) {
        self.is_on
            .store(resources.is_any_traced(), Ordering::Relaxed);
    }

    /// Whether messages are wanted at all.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Queues a message that was sent or received.
    pub(crate) fn pass(&self, head: &Head, message: &[u8]) {
        if !self.is_on() {
            return;
        }
        let entry = Entry::Message(*head, message.to_vec());
        if self.writer.try_send(entry).is_err() {
            self.stats.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// A call has ended.
    pub(crate) fn end(&self, cdr: &Cdr, resources: &Resources) {
        let is_chosen = cdr
            .trunk
            .as_ref()
            .is_some_and(|name| is_trunk_traced(resources, name))
            || cdr
                .gateway
                .as_ref()
                .is_some_and(|name| is_gateway_traced(resources, name));
        let known = Known {
            is_chosen,
            call_id: cdr.call_id_a.to_string(),
        };
        // If this is dropped, the writer falls back on the call's record.
        let _ = self.writer.try_send(Entry::Ended(cdr.id, known));
    }

    /// Searches the files for the call with one of these names.
    pub(crate) async fn find(&self, names: Vec<Vec<u8>>) -> Found {
        let directory = self.directory.clone();
        let find = self.find;
        // A search that panicked has found nothing.
        tokio::task::spawn_blocking(move || find(&directory, names))
            .await
            .unwrap_or_default()
    }

    /// Appends the metrics of the trace files.
    pub(crate) fn write(&self, out: &mut Encoder) {
        encode! { out;
            /// disk space used by trace files
            gauge trace_files_bytes = &self.stats.bytes;
            /// SIP messages of chosen trunks that could not be written to the disk
            counter trace_messages_lost_total = &self.stats.lost;
        }
    }
}

/// The trace selection of a live call: it is traced if any of its past or planned parties is.
pub(crate) fn known(record: &CallRecord, resources: &Resources) -> Known {
    let planned = record.admit.plan.targets.iter().map(|target| &target.party);
    let tried = record.attempts.iter().map(|tried| &tried.party);
    let mut parties = planned.chain(tried).chain([&record.admit.party]);
    let is_chosen = parties.any(|party| match party {
        Party::Trunk { name, .. } => is_trunk_traced(resources, name),
        Party::Gateway { name } => is_gateway_traced(resources, name),
    });
    Known {
        is_chosen,
        call_id: record.admit.facts.call_id.to_string(),
    }
}

fn is_trunk_traced(resources: &Resources, name: &Name) -> bool {
    resources
        .trunks
        .get(name)
        .is_some_and(|trunk| is_disk(&trunk.settings))
}

fn is_gateway_traced(resources: &Resources, name: &Name) -> bool {
    resources
        .gateways
        .get(name)
        .is_some_and(|gateway| is_disk(&gateway.settings))
}

fn is_disk(settings: &trunk::Settings) -> bool {
    settings.trace == Trace::Disk
}
