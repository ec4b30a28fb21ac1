//! The members that could take a call, in the order in which each of their groups would choose them. Not stored.
//!
//! A full trunk or a dead host affects many members at once, and changes without them. So members are sorted within
//! *lanes*, and a choice skips a closed lane in one step.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use trunk::{Member, Name, SipTarget, TargetSpec};

/// The index of all groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FreeMembers {
    /// The free members of each group and lane.
    by_lane: OrdSet<(Name, Arc<Lane>, Position)>,
    /// The first member of each lane of a group.
    heads: OrdMap<(Name, Position), Arc<Lane>>,
    /// Each group with its members that are ready, but full or in wrap-up.
    busy: OrdSet<(Name, Name)>,
    /// What the others have of each member.
    entries: OrdMap<Name, Entry>,
}

/// What members have in common that are reached in the same way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    pub(super) trunk: Name,
    pub(super) account: Option<u8>,
    pub(super) peer: Option<SipTarget>,
}

/// A member's place in one group. The least is chosen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) priority: u32,
    /// What the group's strategy compares.
    pub(super) key: [u64; 2],
    pub(super) member: Name,
}

/// A member that is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) lane: Arc<Lane>,
    pub(super) is_busy: bool,
    /// Its place in each of its groups.
    pub(super) positions: Vec<(Name, Position)>,
}

impl FreeMembers {
    /// Replaces or removes the entry of a member.
    pub(super) fn set(&mut self, member: &Name, entry: Option<Entry>) {
        if let Some(old) = self.entries.remove(member) {
            for (group, position) in old.positions {
                self.busy.remove(&(group.clone(), member.clone()));
                self.change_lane(&group, &old.lane, position, false);
            }
        }
        let Some(entry) = entry else { return };
        for (group, position) in &entry.positions {
            if entry.is_busy {
                self.busy.insert((group.clone(), member.clone()));
            } else {
                self.change_lane(group, &entry.lane, position.clone(), true);
            }
        }
        self.entries.insert(member.clone(), entry);
    }

    pub(super) fn get(&self, member: &Name) -> Option<&Entry> {
        self.entries.get(member)
    }

    pub(super) fn has_free(&self, group: &Name) -> bool {
        let first = self
            .heads
            .range((group.clone(), Position::least())..)
            .next();
        first.is_some_and(|((of, _), _)| of == group)
    }

    /// The busy members of a group.
    pub(super) fn busy(&self, group: &Name) -> impl Iterator<Item = &Name> {
        let from = self.busy.range((group.clone(), Name::least())..);
        from.take_while(move |(of, _)| of == group)
            .map(|(_, member)| member)
    }

    /// The first wanted member of a group in an open lane.
    pub(super) fn first(
        &self,
        group: &Name,
        mut is_open: impl FnMut(&Lane) -> bool,
        mut is_wanted: impl FnMut(&Name) -> bool,
    ) -> Option<Name> {
        let mut best: Option<&Position> = None;
        for ((of, head), lane) in self.heads.range((group.clone(), Position::least())..) {
            if of != group || best.is_some_and(|best| best < head) {
                break;
            }
            if is_open(lane) {
                let found = self
                    .lane(group, lane)
                    .find(|position| is_wanted(&position.member));
                best = best.into_iter().chain(found).min();
            }
        }
        best.map(|position| position.member.clone())
    }

    fn lane(&self, group: &Name, lane: &Arc<Lane>) -> impl Iterator<Item = &Position> {
        let from = self
            .by_lane
            .range((group.clone(), lane.clone(), Position::least())..);
        from.take_while(move |(of, within, _)| of == group && within == lane)
            .map(|(_, _, position)| position)
    }

    fn head(&self, group: &Name, lane: &Arc<Lane>) -> Option<(Name, Position)> {
        let head = self.lane(group, lane).next()?;
        Some((group.clone(), head.clone()))
    }

    fn change_lane(&mut self, group: &Name, lane: &Arc<Lane>, position: Position, adds: bool) {
        if let Some(head) = self.head(group, lane) {
            self.heads.remove(&head);
        }
        let key = (group.clone(), lane.clone(), position);
        if adds {
            self.by_lane.insert(key);
        } else {
            self.by_lane.remove(&key);
        }
        if let Some(head) = self.head(group, lane) {
            self.heads.insert(head, lane.clone());
        }
    }
}

impl Lane {
    pub(super) fn of(member: &Member) -> Lane {
        let account = match member.target {
            TargetSpec::Account(account) => Some(account),
            _ => None,
        };
        Lane {
            trunk: member.trunk.clone(),
            account,
            peer: member.target.sip_target().map(|target| target.peer()),
        }
    }
}

impl Position {
    fn least() -> Position {
        Position {
            priority: 0,
            key: [0, 0],
            member: Name::least(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        Name::new(text).expect("a name")
    }

    /// A group of the agents `a0` to `a9999` in this order, each on the trunk with the given number.
    fn agents(trunk_of: fn(u64) -> u64) -> FreeMembers {
        let mut free = FreeMembers::default();
        for number in 0..10_000 {
            let member = name(&format!("a{number}"));
            let lane = Lane {
                trunk: name(&format!("t{}", trunk_of(number))),
                account: Some(1),
                peer: None,
            };
            let position = Position {
                priority: 1,
                key: [number, 0],
                member: member.clone(),
            };
            let entry = Entry {
                lane: Arc::new(lane),
                is_busy: false,
                positions: vec![(name("g"), position)],
            };
            free.set(&member, Some(entry));
        }
        free
    }

    /// Checks the choice while one trunk is closed and one agent is not wanted, and the lanes and agents that it reads.
    #[track_caller]
    fn check(free: &FreeMembers, closed: &str, unwanted: &str, expected: &str, reads: [u32; 2]) {
        let mut lanes = 0;
        let mut members = 0;
        let is_open = |lane: &Lane| {
            lanes += 1;
            lane.trunk.as_str() != closed
        };
        let is_wanted = |member: &Name| {
            members += 1;
            member.as_str() != unwanted
        };
        assert_eq!(
            free.first(&name("g"), is_open, is_wanted),
            Some(name(expected))
        );
        assert_eq!([lanes, members], reads);
    }

    #[test]
    fn a_choice_among_10_000_agents_reads_only_the_first() {
        let mut free = agents(|number| number);
        check(&free, "", "", "a0", [1, 1]);
        check(&free, "t0", "a1", "a2", [3, 2]);
        free.set(&name("a0"), None);
        check(&free, "", "", "a1", [1, 1]);
    }

    #[test]
    fn the_agents_of_a_closed_lane_are_skipped_in_one_step() {
        check(&agents(|number| number / 9_999), "t0", "", "a9999", [2, 1]);
    }

    #[test]
    fn the_second_agent_of_a_lane_does_not_overtake_another_lane() {
        check(&agents(|number| number % 2), "", "a0", "a1", [2, 3]);
    }
}
