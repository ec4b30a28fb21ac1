//! The numbers of CDRs, alerts and audit entries across restores.
//!
//! The tables of alerts and of the audit log count their lines. A line's `seq` follows from its position and from the
//! numbers that are skipped.

use std::sync::Arc;

use machine::WallTime;
use serde::{Deserialize, Serialize};

use super::billing::JournalWriter;
use super::cdrs::Cdrs;
use super::digest::Mixer;
use super::{Kept, State};
use crate::model::access::{Attribution, Deed, NotedDeed};
use crate::model::seq_gap::SeqGap;
use crate::model::skipped::{Sequence, Skipped};

/// The skipped numbers of each sequence. In a backup, that is every used number whose line the backup lacks.
#[derive(Clone, Debug, Default)]
pub(super) struct Numbering([Skipped; 3]);

impl Numbering {
    /// That of a backup without any line.
    pub(super) fn at_rest(state: &State) -> Numbering {
        let mut numbering = Numbering::default();
        if state.version().skips_seq() {
            for sequence in Sequence::ALL {
                numbering
                    .of_mut(sequence)
                    .add(1, last_used(state, sequence));
            }
        }
        numbering
    }

    pub(super) fn of(&self, sequence: Sequence) -> &Skipped {
        &self.0[sequence as usize]
    }

    pub(super) fn of_mut(&mut self, sequence: Sequence) -> &mut Skipped {
        &mut self.0[sequence as usize]
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Sequence, Skipped)> + Send {
        let rows = Sequence::ALL.into_iter().zip(self.0);
        rows.filter(|(_, skipped)| !skipped.is_empty())
    }

    pub(super) fn digest(&self) -> u64 {
        let mut digest = 0_u64;
        for sequence in Sequence::ALL {
            for (from, to) in self.of(sequence).spans() {
                let mut mixer = Mixer::new(b'#');
                mixer.number(sequence as u64);
                mixer.number(*from);
                mixer.number(*to);
                digest = digest.wrapping_add(mixer.finish());
            }
        }
        digest
    }
}

/// An entry of the audit log on its way into a backup, or out of one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedDeed {
    pub(crate) seq: u64,
    pub(crate) deed: Arc<Deed>,
    pub(crate) attribution: Option<Attribution>,
}

/// The last numbers and the audit log of a backup.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SavedNumbers {
    /// For each sequence, if the backup has it.
    last: [Option<u64>; 3],
    audit_log: Vec<SavedDeed>,
}

impl SavedNumbers {
    pub(super) fn of(backup: &State) -> SavedNumbers {
        let last = Sequence::ALL.map(|sequence| match sequence {
            _ if backup.version().skips_seq() => Some(last_used(backup, sequence)),
            Sequence::Cdrs => backup.saved_usage().map(|usage| usage.extent.records),
            Sequence::Alerts | Sequence::Audit => None,
        });
        let entries = backup.audit_from(0).map(|(seq, entry)| SavedDeed {
            seq,
            deed: entry.deed.clone(),
            attribution: entry.attribution.clone(),
        });
        SavedNumbers {
            last,
            audit_log: entries.collect(),
        }
    }

    /// The items that continue the numbers in a cluster that has this state and these entries in its audit log.
    pub(super) fn into_items(
        mut self,
        gap: SeqGap,
        state: &State,
        own_log: &[SavedDeed],
    ) -> Vec<Kept> {
        // A cluster that was emptied may get its own backup.
        self.audit_log.retain(|entry| {
            let found = own_log.binary_search_by_key(&entry.seq, |own| own.seq);
            found.ok().and_then(|at| own_log.get(at)) != Some(entry)
        });
        // Changes before the restore, such as a node's join, have taken the first numbers. The backup's entries of those
        // numbers get new ones.
        let taken = last_used(state, Sequence::Audit);
        let (displaced, kept): (Vec<_>, Vec<_>) = self
            .audit_log
            .into_iter()
            .partition(|entry| entry.seq <= taken);
        let mut items: Vec<Kept> = kept.into_iter().map(Kept::Deed).collect();
        for (sequence, saved) in Sequence::ALL.into_iter().zip(self.last) {
            items.push(Kept::Skip(
                sequence,
                gap.last_used(saved, last_used(state, sequence)),
            ));
        }
        items.extend(displaced.into_iter().map(Kept::Deed));
        items
    }
}

/// The state, while it takes over the numbers of another.
pub(super) struct Continuation<'a> {
    pub(super) state: &'a mut State,
}

impl Continuation<'_> {
    /// Gives the next line a number above this one.
    pub(super) fn skip(&mut self, sequence: Sequence, up_to: u64) {
        let from = self.state.last_seq(sequence).saturating_add(1);
        self.state.numbering.of_mut(sequence).add(from, up_to);
    }

    /// Appends an entry to the audit log, under its own number if that is free.
    pub(super) fn append(&mut self, entry: SavedDeed) {
        self.skip(Sequence::Audit, entry.seq.saturating_sub(1));
        self.state.audit.push(NotedDeed {
            deed: entry.deed,
            attribution: entry.attribution,
        });
    }

    /// Puts entries into the empty audit log of a backup, except those that are newer than its state.
    pub(super) fn save_audit_log(&mut self, entries: Vec<SavedDeed>) {
        let last = last_used(self.state, Sequence::Audit);
        *self.state.numbering.of_mut(Sequence::Audit) = Skipped::default();
        for entry in entries.into_iter().filter(|entry| entry.seq <= last) {
            self.append(entry);
        }
        self.skip(Sequence::Audit, last);
    }

    /// Lets new CDRs follow those in a node's restored files, unless the cluster has made any.
    pub(super) fn adopt_cdrs(&mut self, up_to: u64, skipped_in_files: &Skipped) {
        if !self.state.version().adopts_records() || self.state.cdrs.made() > 0 {
            return;
        }
        self.state.cdrs = Cdrs::restored(up_to);
        // A restore that came before this node's report has skipped the numbers of its files too.
        let skipped = self.state.numbering.of_mut(Sequence::Cdrs);
        *skipped = skipped.within(up_to.saturating_add(1), u64::MAX);
        skipped.merge(skipped_in_files);
        JournalWriter::of(self.state).follow_adoption(up_to);
    }
}

/// Skips the numbers that the lost nodes of a cluster may have used after this state.
pub(crate) fn skip_lost_numbers(state: &mut State, now: WallTime) {
    let gap = SeqGap {
        made_at: state.calendar.date(state.time),
        now,
        is_planned: false,
        at_least: 0,
    };
    for sequence in Sequence::ALL {
        let last = last_used(state, sequence);
        Continuation { state }.skip(sequence, gap.last_used(Some(last), last));
    }
}

/// The number before that of the next line.
fn last_used(state: &State, sequence: Sequence) -> u64 {
    state.skipped(sequence).next_after(state.last_seq(sequence)) - 1
}
