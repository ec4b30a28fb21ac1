//! What the last calls have shown about each member, and why it is paused.

use imbl::{OrdMap, OrdSet};
use record::Setback;
use serde::{Deserialize, Serialize};
use trunk::Name;

use super::digest_of;

/// The notes of all members. Most have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Notes {
    by_member: OrdMap<Name, Note>,
    /// Each group with its members that skip turns.
    skipping: OrdSet<(Name, Name)>,
    digest: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Note {
    /// The failure of its last call. A failure with a duration is cleared when that has passed.
    pub(super) setback: Option<Setback>,
    /// The group in which a PBX has refused calls, and the number of that group's next calls that go to others.
    pub(super) skips: Option<(Name, u32)>,
    /// The calls that an agent has missed in a row.
    pub(super) misses: u32,
    pub(super) pause_reason: Option<String>,
}

impl Notes {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn get(&self, member: &Name) -> Option<&Note> {
        self.by_member.get(member)
    }

    pub(super) fn setback(&self, member: &Name) -> Option<Setback> {
        self.get(member)?.setback
    }

    /// Whether the leg to an agent's outside number has just been refused.
    pub(super) fn was_not_called(&self, member: &Name) -> bool {
        matches!(self.setback(member), Some(Setback::NotCalled(_)))
    }

    /// The members that skip the next call of a group.
    pub(super) fn skipping<'a>(&'a self, group: &'a Name) -> impl Iterator<Item = &'a Name> {
        let from = self.skipping.range((group.clone(), Name::least())..);
        from.take_while(move |(of, _)| of == group)
            .map(|(_, member)| member)
    }

    pub(super) fn is_skipping(&self, group: &Name, member: &Name) -> bool {
        self.skipping.contains(&(group.clone(), member.clone()))
    }

    pub(super) fn update(&mut self, member: &Name, change: impl FnOnce(&mut Note)) {
        let mut note = Note::default();
        if let Some(old) = self.by_member.remove(member) {
            self.digest = self.digest.wrapping_sub(digest_of(member, &old));
            if let Some((group, _)) = &old.skips {
                self.skipping.remove(&(group.clone(), member.clone()));
            }
            note = old;
        }
        change(&mut note);
        if note == Note::default() {
            return;
        }
        self.digest = self.digest.wrapping_add(digest_of(member, &note));
        if let Some((group, _)) = &note.skips {
            self.skipping.insert((group.clone(), member.clone()));
        }
        self.by_member.insert(member.clone(), note);
    }

    pub(super) fn into_all(self) -> impl Iterator<Item = (Name, Note)> {
        self.by_member.into_iter()
    }
}
