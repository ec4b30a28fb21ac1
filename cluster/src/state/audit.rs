//! The latest entries of the audit log, and those that too few nodes have in their files.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use record::NodeId;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources};

use super::Version;
use super::digest::Mixer;
use super::nodes::on_two_disks;
use super::roster::Roster;
use crate::model::access::{Attribution, Deed, NotedDeed};

/// The end of the audit log. Its numbers are positions, from 1 and without gaps: `numbering.rs` has their `seq`.
#[derive(Clone, Debug, Default)]
pub(super) struct AuditLog {
    entries: VecDeque<Arc<NotedDeed>>,
    /// The number of the last entry.
    made: u64,
    /// The entries up to this number were dropped before version 16, whether or not a node had written them.
    dropped: u64,
    /// Up to which number each node has reported the entries in its files.
    durable: BTreeMap<NodeId, u64>,
    /// The sum of one digest for each entry.
    digest: u64,
}

/// What version 16 adds to the audit log in a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct AuditSection {
    dropped: u64,
    durable: BTreeMap<NodeId, u64>,
    /// One for each entry.
    attributions: Vec<Option<Attribution>>,
}

impl AuditLog {
    /// The log of a snapshot, whose last entry has the number `made`.
    pub(super) fn restored(made: u64, deeds: VecDeque<Arc<Deed>>) -> AuditLog {
        let before = made.saturating_sub(deeds.len() as u64);
        let mut log = AuditLog {
            made: before,
            dropped: before,
            ..AuditLog::default()
        };
        for deed in deeds {
            log.push(NotedDeed {
                deed,
                attribution: None,
            });
        }
        log
    }

    pub(super) fn section(&self) -> AuditSection {
        let attributions = self
            .entries
            .iter()
            .map(|entry| entry.attribution.clone())
            .collect();
        AuditSection {
            dropped: self.dropped,
            durable: self.durable.clone(),
            attributions,
        }
    }

    pub(super) fn take_section(&mut self, section: AuditSection) {
        self.dropped = section.dropped;
        self.durable = section.durable;
        for (entry, attribution) in self.entries.iter_mut().zip(section.attributions) {
            Arc::make_mut(entry).attribution = attribution;
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn made(&self) -> u64 {
        self.made
    }

    /// The entries from a number on, each with its number.
    pub(super) fn from(
        &self,
        number: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &Arc<NotedDeed>)> {
        let oldest = self.oldest();
        let skipped = usize::try_from(number.saturating_sub(oldest)).unwrap_or(usize::MAX);
        let entries = self.entries.iter().enumerate().skip(skipped);
        entries.map(move |(index, entry)| (oldest.saturating_add(index as u64), entry))
    }

    /// Whether the digest agrees with the entries.
    pub(super) fn is_consistent(&self) -> bool {
        let digests = self
            .from(0)
            .map(|(number, entry)| entry_digest(number, &entry.deed));
        self.digest == digests.fold(0, u64::wrapping_add)
    }

    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// The entries up to this number are on two disks, or on one in a cluster of one.
    pub(super) fn safe(&self, roster: &Roster) -> u64 {
        on_two_disks(roster.nodes().keys().map(|node| self.durable_at(*node)))
    }

    /// Whether a node that has written the entries up to `durable` should report that. Reports only bound the state's
    /// size, so they are rare.
    pub(super) fn wants_report(&self, node: NodeId, durable: u64) -> bool {
        self.entries.len() > LATEST
            && durable.min(self.made) >= self.durable_at(node).saturating_add(REPORT_STEP)
    }

    /// Appends entries that do not say whose token or user has made them.
    pub(super) fn note(&mut self, deeds: &[Deed]) {
        for deed in deeds {
            self.push(NotedDeed {
                deed: Arc::new(deed.clone()),
                attribution: None,
            });
        }
    }

    /// Appends entries that a token or user of `author` has made, or one of the provider.
    pub(super) fn note_by(&mut self, author: Option<&Name>, deeds: &[Deed], resources: &Resources) {
        for deed in deeds {
            // The entry of a tenant's deletion belongs to no later tenant of its name.
            let tenant = deed
                .tenant
                .as_ref()
                .filter(|tenant| resources.tenants.contains_key(*tenant));
            let attribution = Attribution {
                owner: tenant.map(|tenant| resources.tenant_id(tenant)),
                is_by_owner: tenant.is_some() && author == tenant,
            };
            self.push(NotedDeed {
                deed: Arc::new(deed.clone()),
                attribution: Some(attribution),
            });
        }
    }

    /// Appends entries whose requests have named their owners.
    pub(super) fn note_for(&mut self, entries: &[(Deed, Attribution)]) {
        for (deed, attribution) in entries {
            self.push(NotedDeed {
                deed: Arc::new(deed.clone()),
                attribution: Some(attribution.clone()),
            });
        }
    }

    /// A node has the entries up to a number in its files.
    pub(super) fn raise_durable(&mut self, node: NodeId, up_to: u64, roster: &Roster) {
        let up_to = up_to.min(self.made).max(self.durable_at(node));
        self.durable.insert(node, up_to);
        self.durable
            .retain(|node, _| roster.nodes().contains_key(node));
    }

    /// Drops the entries that the state need not keep at this version.
    pub(super) fn trim(&mut self, version: Version, roster: &Roster) {
        if version.keeps_audit_files() {
            self.release(self.safe(roster));
        } else {
            self.release(u64::MAX);
            self.dropped = self.oldest() - 1;
        }
    }

    pub(super) fn durable_at(&self, node: NodeId) -> u64 {
        self.durable.get(&node).copied().unwrap_or(0)
    }

    fn oldest(&self) -> u64 {
        self.made
            .saturating_sub(self.entries.len() as u64)
            .saturating_add(1)
    }

    pub(super) fn push(&mut self, entry: NotedDeed) {
        self.made = self.made.saturating_add(1);
        self.digest = self
            .digest
            .wrapping_add(entry_digest(self.made, &entry.deed));
        self.entries.push_back(Arc::new(entry));
    }

    /// Drops the entries up to a number, except the latest.
    fn release(&mut self, up_to: u64) {
        while self.entries.len() > LATEST && self.oldest() <= up_to {
            let oldest = self.oldest();
            if let Some(entry) = self.entries.pop_front() {
                self.digest = self.digest.wrapping_sub(entry_digest(oldest, &entry.deed));
            }
        }
    }
}

fn entry_digest(number: u64, deed: &Deed) -> u64 {
    let mut mixer = Mixer::new(b'a');
    mixer.number(number);
    mixer.number(deed.at.0 as u64);
    for text in [&deed.who, &deed.what, &deed.kind, &deed.name] {
        mixer.bytes(text.as_bytes());
    }
    mixer.finish()
}

/// The number of entries that stay in the state although they are in files, so that a node that has not written them yet
/// lists them too. Before version 16 the state has no more.
const LATEST: usize = 1_000;
/// The number of entries that a node writes between two reports.
const REPORT_STEP: u64 = 256;
