//! INVITEs that were decided: a retransmission finds its call, a merged copy is known as one (RFC 3261
//! §8.2.2.2), on any node. Kept while the call lives and 64·T1 longer; that of a placed call for a day, as its idempotency key.

use std::collections::VecDeque;
use std::time::Duration;

use imbl::OrdMap;
use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, InviteKey, Limited, Outcome};
use serde::{Deserialize, Serialize};
use smallvec::{SmallVec, smallvec};

/// The admission decision for an INVITE.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Decided {
    branch: u64,
    call: CallId,
    /// The limit that refused it.
    limited: Option<Limited>,
    /// Its final status, where it was never answered and is over.
    refused: Option<u16>,
}

/// What has become of the INVITE of a call that the API places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The call rings, or was answered.
    Admitted(CallId),
    /// The call was refused, or has ended without an answer. Its CDR says why.
    Failed(CallId),
    /// A request with another body has used the key.
    OtherRequest,
}

/// The INVITEs of live calls and of those that ended a moment ago.
#[derive(Clone, Debug, Default)]
pub(super) struct Invites {
    decided: Decisions,
    /// When the finished ones are forgotten, in that order.
    expiring: VecDeque<(ClusterTime, u128)>,
    /// The same for placed calls.
    placed: VecDeque<(ClusterTime, u128)>,
}

/// The decisions by the `dialog` of their keys. The forks of one INVITE share a row, in the order of their callees.
#[derive(Clone, Debug, Default)]
struct Decisions {
    rows: OrdMap<u128, SmallVec<[Fork; 1]>>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Fork {
    callee: u32,
    decided: Decided,
}

impl Invites {
    /// The outcome for an INVITE that was already decided. One that came by another path is a merged request while the
    /// first is pending or was answered. After a refusal, the next INVITE of a hunting proxy is new (`allows_hunting`).
    pub(super) fn known(&self, key: &InviteKey, allows_hunting: bool) -> Option<Outcome> {
        // A key that is read from a message lacks the called number, so its branch must find the fork.
        let decided = self
            .decided
            .forks(key.dialog)
            .find(|fork| fork.branch == key.branch)
            .or_else(|| self.decided.get(key.dialog))?;
        let is_refused = decided.refused.is_some() || decided.limited.is_some();
        if decided.branch != key.branch && is_refused && allows_hunting && !key.is_placed() {
            return None;
        }
        Some(match &decided.limited {
            _ if decided.branch != key.branch => Outcome::Merged,
            Some(limited) => Outcome::Limited(limited.clone()),
            None if decided.refused == Some(CHALLENGED) => Outcome::Replayed,
            None if planted("refusal-forgotten") => Outcome::Duplicate(decided.call),
            None => decided
                .refused
                .map_or(Outcome::Duplicate(decided.call), Outcome::Refused),
        })
    }

    /// The calls of an INVITE's copies, whatever their branches and called numbers.
    pub(super) fn calls(&self, key: &InviteKey) -> impl Iterator<Item = CallId> {
        self.decided.forks(key.dialog).map(|fork| fork.call)
    }

    /// The call of the INVITE that has come by this key's path, even if it was refused.
    pub(super) fn call_on_branch(&self, key: &InviteKey) -> Option<CallId> {
        let fork = self
            .decided
            .forks(key.dialog)
            .find(|fork| fork.branch == key.branch)?;
        Some(fork.call)
    }

    pub(super) fn placement(&self, key: &InviteKey) -> Option<Placement> {
        let decided = self.decided.get(key.dialog)?;
        let are_comparable = decided.branch != InviteKey::PLACED && key.branch != InviteKey::PLACED;
        Some(if are_comparable && decided.branch != key.branch {
            Placement::OtherRequest
        } else if decided.limited.is_some() || decided.refused.is_some() {
            Placement::Failed(decided.call)
        } else {
            Placement::Admitted(decided.call)
        })
    }

    pub(super) fn call(&self, key: &InviteKey) -> Option<CallId> {
        self.decided.get(key.dialog).map(|decided| decided.call)
    }

    /// Notes a decision.
    pub(super) fn decide(&mut self, key: &InviteKey, call: CallId, limited: Option<Limited>) {
        let decided = Decided {
            branch: key.branch,
            call,
            limited,
            refused: None,
        };
        if self.decided.insert(key.dialog, decided).is_some() {
            // Cancel the expiry of the replaced decision, which would otherwise remove the new one.
            self.expiring.retain(|(_, dialog)| *dialog != key.dialog);
        }
    }

    /// Marks a call as ended or refused, to be forgotten after 64·T1. Until then, any node that receives a
    /// retransmission repeats the refusal to a caller that missed it.
    pub(super) fn finish(&mut self, key: &InviteKey, refused: Option<u16>, now: ClusterTime) {
        debug_assert!(
            self.decided.get(key.dialog).is_some(),
            "an INVITE is remembered while its call lives"
        );
        if let Some(decided) = self.decided.get_mut(key.dialog) {
            decided.refused = refused;
        }
        if key.is_placed() {
            self.placed.push_back((now + PLACED_LINGER, key.dialog));
        } else {
            self.expiring.push_back((now + LINGER, key.dialog));
        }
    }

    /// Records that an INVITE was challenged, so that its retransmissions are challenged too.
    pub(super) fn challenge(&mut self, key: &InviteKey, call: CallId, now: ClusterTime) {
        self.decide(key, call, None);
        self.finish(key, Some(CHALLENGED), now);
    }

    /// Removes the entries that have expired.
    pub(super) fn forget(&mut self, now: ClusterTime) {
        let is_due = |(at, _): &mut (ClusterTime, u128)| *at <= now;
        while let Some((_, dialog)) = self
            .expiring
            .pop_front_if(is_due)
            .or_else(|| self.placed.pop_front_if(is_due))
        {
            self.decided.remove(dialog);
        }
    }

    /// The finished ones, for a snapshot; those of live calls follow from their records.
    pub(super) fn into_finished(self) -> impl Iterator<Item = (ClusterTime, u128, Decided)> {
        let Invites {
            decided,
            expiring,
            placed,
        } = self;
        expiring
            .into_iter()
            .chain(placed)
            .filter_map(move |(at, dialog)| Some((at, dialog, decided.get(dialog)?.clone())))
    }

    /// Inserts a finished INVITE from a snapshot.
    pub(super) fn restore(&mut self, at: ClusterTime, dialog: u128, decided: Decided) {
        let key = InviteKey {
            dialog,
            branch: decided.branch,
        };
        let queue = if key.is_placed() {
            &mut self.placed
        } else {
            &mut self.expiring
        };
        queue.push_back((at, dialog));
        self.decided.insert(dialog, decided);
    }

    /// The number of INVITEs that are remembered.
    pub(super) fn len(&self) -> usize {
        self.decided.len
    }
}

impl Decisions {
    fn forks(&self, dialog: u128) -> impl Iterator<Item = &Decided> {
        let (row, _) = split(dialog);
        self.rows
            .get(&row)
            .into_iter()
            .flatten()
            .map(|fork| &fork.decided)
    }

    fn get(&self, dialog: u128) -> Option<&Decided> {
        let (row, callee) = split(dialog);
        let fork = self
            .rows
            .get(&row)?
            .iter()
            .find(|fork| fork.callee == callee)?;
        Some(&fork.decided)
    }

    fn get_mut(&mut self, dialog: u128) -> Option<&mut Decided> {
        let (row, callee) = split(dialog);
        let fork = self
            .rows
            .get_mut(&row)?
            .iter_mut()
            .find(|fork| fork.callee == callee)?;
        Some(&mut fork.decided)
    }

    /// Returns the decision that it replaces.
    fn insert(&mut self, dialog: u128, decided: Decided) -> Option<Decided> {
        let (row, callee) = split(dialog);
        let fork = Fork { callee, decided };
        if let Some(forks) = self.rows.get_mut(&row) {
            match forks.binary_search_by_key(&callee, |fork| fork.callee) {
                Ok(at) => return Some(std::mem::replace(&mut forks[at], fork).decided),
                Err(at) => forks.insert(at, fork),
            }
        } else {
            self.rows.insert(row, smallvec![fork]);
        }
        self.len += 1;
        None
    }

    fn remove(&mut self, dialog: u128) {
        let (row, callee) = split(dialog);
        let Some(mut forks) = self.rows.remove(&row) else {
            return;
        };
        if let Some(at) = forks.iter().position(|fork| fork.callee == callee) {
            forks.remove(at);
            self.len -= 1;
        }
        if !forks.is_empty() {
            self.rows.insert(row, forks);
        }
    }
}

/// A key's `dialog` without the digest of its called number, and that digest.
const fn split(dialog: u128) -> (u128, u32) {
    (dialog << 32 >> 32, (dialog >> 96) as u32)
}

/// A policy refusal with this status counts as a challenge too: a copy that could now be admitted is challenged.
const CHALLENGED: u16 = 407;
/// How long the idempotency key of a placed call is kept.
const PLACED_LINGER: Duration = Duration::from_secs(86_400);
/// 64·T1 (RFC 3261 §17.1.1.1): no retransmission comes later.
const LINGER: Duration = Duration::from_secs(32);

#[cfg(test)]
mod tests {
    use record::Incarnation;

    use super::*;

    const FIRST: InviteKey = InviteKey {
        dialog: 1,
        branch: 1,
    };
    const NEXT: InviteKey = InviteKey {
        dialog: 1,
        branch: 2,
    };

    fn call(number: u64) -> CallId {
        CallId::new(Incarnation(1), number)
    }

    /// RFC 3261 §8.2.2.2 covers ongoing transactions: a hunting proxy tries the next number with the same Call-ID.
    #[test]
    fn a_refused_invite_leaves_room_for_the_next_of_its_call_id() {
        let mut invites = Invites::default();
        let at = ClusterTime(0);
        invites.decide(&FIRST, call(1), None);
        assert_eq!(
            invites.known(&NEXT, true),
            Some(Outcome::Merged),
            "while the first goes on"
        );
        invites.finish(&FIRST, Some(486), at);
        assert_eq!(
            invites.known(&FIRST, true),
            Some(Outcome::Refused(486)),
            "its own copy"
        );
        assert_eq!(
            invites.known(&NEXT, false),
            Some(Outcome::Merged),
            "before every node knows of it"
        );
        assert_eq!(invites.known(&NEXT, true), None);
        invites.decide(&NEXT, call(2), None);
        invites.forget(at + LINGER);
        assert_eq!(
            invites.known(&NEXT, true),
            Some(Outcome::Duplicate(call(2))),
            "the first took it along"
        );
    }

    #[test]
    fn the_key_of_a_refused_placed_call_admits_no_other_request() {
        let [first, other] = [1, 2].map(|body| InviteKey {
            branch: record::Fingerprint::of(body).within(InviteKey::PLACED),
            ..FIRST
        });
        let mut invites = Invites::default();
        invites.decide(&first, call(1), None);
        invites.finish(&first, Some(480), ClusterTime(0));
        let mut restored = Invites::default();
        for (at, dialog, decided) in invites.into_finished() {
            restored.restore(at, dialog, decided);
        }
        restored.forget(ClusterTime(0) + 2 * LINGER);
        assert_eq!(restored.known(&other, true), Some(Outcome::Merged));
        assert_eq!(restored.placement(&other), Some(Placement::OtherRequest));
        assert_eq!(restored.placement(&first), Some(Placement::Failed(call(1))));
    }

    #[test]
    fn the_forks_of_an_invite_are_decided_and_forgotten_one_by_one() {
        let forks = [FIRST.with_callee(9), NEXT.with_callee(3)];
        let mut invites = Invites::default();
        invites.decide(&forks[0], call(1), None);
        invites.decide(&forks[1], call(2), None);
        let calls = |invites: &Invites| invites.calls(&FIRST).collect::<Vec<_>>();
        assert_eq!(
            (calls(&invites), invites.len()),
            (vec![call(2), call(1)], 2)
        );
        assert_eq!(
            invites.known(&NEXT, true),
            Some(Outcome::Duplicate(call(2)))
        );
        for (fork, left) in [(forks[1], vec![call(1)]), (forks[0], Vec::new())] {
            invites.finish(&fork, None, ClusterTime(0));
            invites.forget(ClusterTime(0) + LINGER);
            assert_eq!((invites.len(), calls(&invites)), (left.len(), left));
        }
        assert!(invites.decided.rows.is_empty());
    }

    #[test]
    fn an_answered_invite_is_merged_with_a_copy_from_another_path() {
        let mut invites = Invites::default();
        invites.decide(&FIRST, call(1), None);
        invites.finish(&FIRST, None, ClusterTime(0));
        assert_eq!(invites.known(&NEXT, true), Some(Outcome::Merged));
    }
}
