//! The members that could take a call, in the order in which each of their groups would choose them. Not stored.
//!
//! A full trunk affects all its members at once, and changes with each call. So the members of a group are sorted
//! for each trunk, and a choice skips a full trunk in one step.

use imbl::{OrdMap, OrdSet};
use trunk::{Member, Name, SipTarget};

/// The index of all groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FreeMembers {
    by_lane: OrdSet<(Lane, Position)>,
    /// The first member of each lane of a group.
    heads: OrdMap<(Name, Position), Lane>,
    /// Each group with its busy members.
    busy: OrdSet<(Name, Name)>,
    /// The members of each group that have room, and that only their probes have marked down.
    down: OrdSet<(Name, Position)>,
    by_address: OrdSet<(Address, Name)>,
    /// What the others have of each member.
    entries: OrdMap<Name, Entry>,
}

/// The free members of one group on one trunk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    group: Name,
    trunk: Name,
}

/// A member's place in one group. The least is chosen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// Whether it is a PBX that has just been silent, or has sent Retry-After.
    pub(super) is_failing: bool,
    pub(super) priority: u32,
    /// Its weighted calls, past or present, if the strategy counts any.
    pub(super) load: u64,
    /// The number of its last change, if the strategy prefers the longest idle.
    pub(super) change: u64,
    pub(super) member: Name,
}

/// A member that is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) trunk: Name,
    pub(super) address: Address,
    pub(super) availability: Availability,
    /// Its place in each of its groups.
    pub(super) positions: Vec<(Name, Position)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Availability {
    Free,
    /// It is full, or in wrap-up.
    Busy,
    /// It would be free, but fails its probes.
    Down,
    Unreachable,
}

/// What determines whether a member can be reached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Address {
    Account(Name, u16),
    Peer(SipTarget),
    /// A number at a carrier.
    Outside,
}

impl FreeMembers {
    /// Replaces or removes the entry of a member.
    pub(super) fn set(&mut self, member: &Name, entry: Option<Entry>) {
        if self.entries.get(member) == entry.as_ref() {
            return;
        }
        if let Some(old) = self.entries.remove(member) {
            self.by_address.remove(&(old.address, member.clone()));
            for (group, position) in old.positions {
                self.busy.remove(&(group.clone(), member.clone()));
                if old.availability == Availability::Down {
                    self.down.remove(&(group, position));
                } else {
                    self.change_lane(&group, &old.trunk, position, false);
                }
            }
        }
        let Some(entry) = entry else { return };
        self.by_address
            .insert((entry.address.clone(), member.clone()));
        for (group, position) in &entry.positions {
            match entry.availability {
                Availability::Free => self.change_lane(group, &entry.trunk, position.clone(), true),
                Availability::Busy => {
                    self.busy.insert((group.clone(), member.clone()));
                }
                Availability::Down => {
                    self.down.insert((group.clone(), position.clone()));
                }
                Availability::Unreachable => {}
            }
        }
        self.entries.insert(member.clone(), entry);
    }

    /// `None` unless the member is ready.
    pub(super) fn availability(&self, member: &Name) -> Option<Availability> {
        self.entries.get(member).map(|entry| entry.availability)
    }

    /// The ready members at an address.
    pub(super) fn at(&self, address: &Address) -> Vec<Name> {
        let from = self.by_address.range((address.clone(), Name::least())..);
        from.take_while(|(at, _)| at == address)
            .map(|(_, member)| member.clone())
            .collect()
    }

    pub(super) fn has_free(&self, group: &Name) -> bool {
        let first = self
            .heads
            .range((group.clone(), Position::least())..)
            .next();
        first.is_some_and(|((of, _), _)| of == group)
    }

    pub(super) fn has_busy(&self, group: &Name) -> bool {
        let first = self.busy.range((group.clone(), Name::least())..).next();
        first.is_some_and(|(of, _)| of == group)
    }

    /// The first wanted member of a group whose trunk is open.
    pub(super) fn first(
        &self,
        group: &Name,
        mut is_open: impl FnMut(&Name) -> bool,
        mut is_wanted: impl FnMut(&Name) -> bool,
    ) -> Option<&Position> {
        let mut best: Option<&Position> = None;
        for ((of, head), lane) in self.heads.range((group.clone(), Position::least())..) {
            if of != group || best.is_some_and(|best| best < head) {
                break;
            }
            if is_open(&lane.trunk) {
                let found = self.lane(lane).find(|position| is_wanted(&position.member));
                best = best.into_iter().chain(found).min();
            }
        }
        best
    }

    /// The members of a group that are down, in the order of its strategy.
    pub(super) fn down<'a>(&'a self, group: &Name) -> impl Iterator<Item = &'a Name> {
        let from = self.down.range((group.clone(), Position::least())..);
        from.take_while(move |(of, _)| of == group)
            .map(|(_, position)| &position.member)
    }

    fn lane(&self, lane: &Lane) -> impl Iterator<Item = &Position> {
        let from = self.by_lane.range((lane.clone(), Position::least())..);
        from.take_while(move |(within, _)| within == lane)
            .map(|(_, position)| position)
    }

    fn head(&self, lane: &Lane) -> Option<(Name, Position)> {
        let head = self.lane(lane).next()?;
        Some((lane.group.clone(), head.clone()))
    }

    fn change_lane(&mut self, group: &Name, trunk: &Name, position: Position, adds: bool) {
        let lane = Lane {
            group: group.clone(),
            trunk: trunk.clone(),
        };
        if let Some(head) = self.head(&lane) {
            self.heads.remove(&head);
        }
        if adds {
            self.by_lane.insert((lane.clone(), position));
        } else {
            self.by_lane.remove(&(lane.clone(), position));
        }
        if let Some(head) = self.head(&lane) {
            self.heads.insert(head, lane);
        }
    }
}

impl Address {
    pub(super) fn of(member: &Member) -> Address {
        match (member.called_account(), member.target.sip_target()) {
            (Some(account), _) => Address::Account(member.trunk.clone(), account),
            (_, Some(target)) => Address::Peer(target.peer()),
            (_, None) => Address::Outside,
        }
    }
}

impl Position {
    /// Whether only the strategy decides between two members.
    pub(super) fn has_rank_of(&self, other: &Position) -> bool {
        (self.is_failing, self.priority) == (other.is_failing, other.priority)
    }

    fn least() -> Position {
        Position {
            is_failing: false,
            priority: 0,
            load: 0,
            change: 0,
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

    /// A group of the agents `a0` to `a9999` in this order, each at its own host. The first `dead` are unreachable.
    fn agents(dead: u64, trunk_of: fn(u64) -> u64) -> FreeMembers {
        let mut free = FreeMembers::default();
        for number in 0..10_000 {
            let member = name(&format!("a{number}"));
            let position = Position {
                change: number,
                member: member.clone(),
                ..Position::least()
            };
            let entry = Entry {
                trunk: name(&format!("t{}", trunk_of(number))),
                address: Address::Peer(SipTarget::of_domain(&member)),
                availability: if number < dead {
                    Availability::Unreachable
                } else {
                    Availability::Free
                },
                positions: vec![(name("g"), position)],
            };
            free.set(&member, Some(entry));
        }
        free
    }

    /// Checks the choice while one trunk is full and one agent is not wanted, and the trunks and agents that it reads.
    #[track_caller]
    fn check(free: &FreeMembers, full: &str, unwanted: &str, expected: &str, reads: [u32; 2]) {
        let mut trunks = 0;
        let mut members = 0;
        let is_open = |trunk: &Name| {
            trunks += 1;
            trunk.as_str() != full
        };
        let is_wanted = |member: &Name| {
            members += 1;
            member.as_str() != unwanted
        };
        let first = free.first(&name("g"), is_open, is_wanted);
        assert_eq!(first.map(|first| &*first.member), Some(expected));
        assert_eq!([trunks, members], reads);
    }

    #[test]
    fn a_choice_among_10_000_agents_reads_only_the_first_reachable_ones() {
        let mut free = agents(5_000, |number| number);
        check(&free, "", "", "a5000", [1, 1]);
        check(&free, "t5000", "a5001", "a5002", [3, 2]);
        free.set(&name("a5000"), None);
        check(&free, "", "", "a5001", [1, 1]);
    }

    #[test]
    fn the_agents_of_a_full_trunk_are_skipped_in_one_step() {
        check(
            &agents(0, |number| number / 9_999),
            "t0",
            "",
            "a9999",
            [2, 1],
        );
    }

    #[test]
    fn the_second_agent_of_a_trunk_does_not_overtake_another_trunk() {
        check(&agents(0, |number| number % 2), "", "a0", "a1", [2, 3]);
    }
}
