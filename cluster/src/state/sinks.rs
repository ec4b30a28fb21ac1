//! The delivery progress of sinks. With node liveness, it determines the delivering node: see `placement.rs`.

use std::collections::BTreeMap;

use record::NodeId;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources, Start};

use super::digest::Mixer;
use crate::command::Refused;
use crate::model::sink::{SinkProgress, SinkReport, SinkStep};

/// The progress of each sink, and its digest.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sinks {
    all: BTreeMap<Name, SinkProgress>,
    /// The sum of one digest for each.
    digest: u64,
}

impl Sinks {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn get(&self, sink: &Name) -> Option<&SinkProgress> {
        self.all.get(sink)
    }

    /// Begins with sinks that are new, for each of which `made` lines exist, and forgets those that are gone.
    pub(super) fn follow(&mut self, resources: &Resources, made: impl Fn(&Name) -> u64) {
        let gone: Vec<Name> = self
            .all
            .keys()
            .filter(|name| !resources.sinks.contains_key(*name))
            .cloned()
            .collect();
        for name in &gone {
            self.set(name, None);
        }
        for (name, sink) in &resources.sinks {
            if !self.all.contains_key(name) {
                let delivered = if sink.start == Start::Next {
                    made(name)
                } else {
                    0
                };
                self.begin(name, resources.version, delivered);
            }
        }
    }

    /// Begins with a sink that the resources of version `born` have added, and that has the lines up to `delivered`.
    pub(super) fn begin(&mut self, name: &Name, born: u64, delivered: u64) {
        self.set(
            name,
            Some(SinkProgress {
                born,
                delivered,
                node: None,
                errors: 0,
                fails: false,
                error: None,
            }),
        );
    }

    /// Records a node's report; `is_deliverer` if that node delivers to the sink. Progress is capped at `made` records.
    pub(super) fn note(
        &mut self,
        node: NodeId,
        is_deliverer: bool,
        made: u64,
        report: &SinkReport,
    ) -> Result<(), Refused> {
        let SinkReport { sink, born, step } = report;
        let known = self
            .all
            .get(sink)
            .filter(|progress| progress.born == *born)
            .ok_or(Refused::Stale)?;
        let mut progress = known.clone();
        match step {
            // The sink has the records, whichever node reports it.
            SinkStep::Delivered(up_to) => {
                progress.delivered = progress.delivered.max((*up_to).min(made));
                if is_deliverer {
                    progress.fails = false;
                }
            }
            SinkStep::Failed { .. } if !is_deliverer => return Err(Refused::Stale),
            SinkStep::Failed { why, at } => {
                progress.errors += 1;
                progress.fails = true;
                progress.error = Some((why.clone(), *at));
            }
        }
        if is_deliverer {
            progress.node = Some(node);
        }
        self.set(sink, Some(progress));
        Ok(())
    }

    /// Whether the digest is that of its sinks.
    pub(super) fn is_consistent(&self) -> bool {
        let digests = self
            .all
            .iter()
            .map(|(name, progress)| digest(name, progress));
        self.digest == digests.fold(0, u64::wrapping_add)
    }

    pub(super) fn set(&mut self, name: &Name, to: Option<SinkProgress>) {
        let after = to.as_ref().map_or(0, |progress| digest(name, progress));
        let before = match to {
            Some(progress) => self.all.insert(name.clone(), progress),
            None => self.all.remove(name),
        };
        let before = before.map_or(0, |progress| digest(name, &progress));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(after);
    }
}

fn digest(name: &Name, progress: &SinkProgress) -> u64 {
    let mut mixer = Mixer::new(b'k');
    mixer.bytes(name.as_bytes());
    let node = progress.node.map_or(0, |node| node.0);
    for n in [
        progress.born,
        progress.delivered,
        node,
        progress.errors,
        u64::from(progress.fails),
    ] {
        mixer.number(n);
    }
    mixer.finish()
}
