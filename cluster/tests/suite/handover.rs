//! The main group's state and a shard's, with messages forwarded by the test: crossing messages, and stored forms.

use cluster::shard::{ShardCommand, ShardId, ShardState};
use cluster::{Command, Outcome, State, Verdict};
use machine::ClusterTime;
use record::{Admit, CallCommand, Change, Count, Mark, NodeId, Outcome as CallOutcome, Side};
use trunk::Scope;

use crate::support::{Bench, admit, confirm, end, gateway, name, trunk};

const SHARD: ShardId = ShardId(1);

/// A node with a shard. Its first call, number 1, is the main group's, and has brought about a loan.
pub struct Pair {
    pub main: Bench,
    pub shard: ShardState,
    seq: u64,
}

impl Pair {
    fn new() -> Pair {
        Pair::of(Bench::new())
    }

    pub fn of(main: Bench) -> Pair {
        let mut pair = Pair {
            main,
            shard: ShardState::default(),
            seq: 0,
        };
        pair.main.put(vec![trunk("t", |_| ()), gateway("g", None)]);
        pair.submit(ShardCommand::Wish(3));
        pair.submit(ShardCommand::Found {
            replicas: vec![NodeId(1)],
            users: vec![NodeId(1)],
        });
        assert_eq!(pair.main.call(1, asks(1)), CallOutcome::Target(0));
        pair.carry();
        pair
    }

    pub fn submit(&mut self, command: ShardCommand) {
        self.main.apply(vec![Command::Shard(Box::new(command))]);
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.seq += 1;
        let mut stamped = self.main.stamped(self.seq, vec![command]);
        stamped.batch.shard = SHARD.0;
        let Verdict::Applied(mut outcomes) = self.shard.apply(&stamped, &mut Vec::new()) else {
            panic!("it is new")
        };
        assert_eq!(
            self.shard.apply(&stamped, &mut Vec::new()),
            Verdict::Repeated
        );
        outcomes.remove(0)
    }

    /// The shard applies a command of a call.
    pub fn call(&mut self, number: u64, command: CallCommand) -> Outcome {
        self.apply(Command::Call {
            call: self.main.id(number),
            home: self.main.home,
            epoch: self.main.epoch,
            command,
        })
    }

    fn order(&mut self) {
        self.apply(Command::Orders(Box::new(
            self.main.state.shards().get(SHARD).unwrap().orders(0),
        )));
    }

    /// Forwards events to the main group, and directives back.
    pub fn carry(&mut self) {
        self.submit(ShardCommand::Events(SHARD, self.shard.events(0)));
        self.order();
        assert!(self.main.state.is_consistent());
    }

    /// The trunk's slots and calls of the day, all records, and the calls in the shard.
    fn counts(&self) -> (u32, u32, u64, usize) {
        let usage = self.main.state.usage(&Scope::Trunk(name("t")));
        (
            usage.concurrent,
            usage.day,
            self.main.state.cdrs_made(),
            self.shard.calls().len(),
        )
    }
}

fn asks(number: u64) -> CallCommand {
    CallCommand::Admit(admit(number, "t", &["g"]).into())
}

#[test]
fn a_call_that_both_groups_admit_counts_once_in_either_order() {
    for is_shard_first in [true, false] {
        let mut pair = Pair::new();
        assert_eq!(pair.call(2, asks(2)), Outcome::Call(CallOutcome::Target(0)));
        if is_shard_first {
            pair.carry();
        }
        pair.submit(ShardCommand::Withdraw(SHARD, pair.main.id(2)));
        assert_eq!(pair.main.call(2, asks(2)), CallOutcome::Target(0));
        pair.carry();
        assert_eq!(pair.counts(), (2, 2, 0, 0));
    }
}

#[test]
fn a_call_that_both_groups_end_leaves_one_record_in_either_order() {
    for (is_shard_first, replies) in [(true, CallOutcome::Stale), (false, CallOutcome::Done)] {
        let mut pair = Pair::new();
        pair.call(2, asks(2));
        pair.carry();
        let known = pair.shard.call(pair.main.id(2)).unwrap().clone();
        pair.call(2, end(487, 0));
        if is_shard_first {
            pair.carry();
        }
        pair.submit(ShardCommand::Fetch(vec![known]));
        assert_eq!(pair.main.call(2, end(487, 0)), replies);
        pair.carry();
        assert_eq!(pair.counts(), (1, 2, 1, 0));
    }
}

#[test]
fn an_invite_that_reaches_two_groups_at_once_is_two_calls_and_its_copies_find_the_first() {
    let mut pair = Pair::new();
    pair.call(2, asks(9));
    assert_eq!(
        pair.call(3, asks(9)),
        Outcome::Elsewhere,
        "one shard knows its own"
    );
    assert_eq!(pair.main.call(4, asks(9)), CallOutcome::Target(0));
    pair.carry();
    pair.call(2, end(487, 0));
    pair.carry();
    assert_eq!(
        pair.main.call(5, asks(9)),
        CallOutcome::Duplicate(pair.main.id(4))
    );
    assert_eq!(pair.counts(), (2, 3, 1, 0));
}

#[test]
fn a_call_that_is_handed_over_after_its_invite_came_again_does_not_ring_too() {
    let mut pair = Pair::new();
    let late = pair.main.id(2);
    pair.call(2, asks(9));
    pair.main.boot(2);
    assert_eq!(pair.main.call(1, asks(9)), CallOutcome::Target(0));
    pair.order();
    pair.carry();
    let records: Vec<_> = pair
        .main
        .state
        .cdrs()
        .map(|(_, cdr)| (cdr.id, cdr.sip_status))
        .collect();
    assert_eq!((records, pair.counts()), (vec![(late, 482)], (2, 3, 1, 0)));
}

#[test]
fn a_call_whose_caller_was_challenged_anew_does_not_ring_when_it_is_handed_over() {
    let mut pair = Pair::new();
    let proof = Some(auth::Use {
        issued: ClusterTime(pair.main.time),
        salt: SHARD.salt(5),
        nc: 1,
    });
    let invite = || {
        CallCommand::Admit(
            Admit {
                proof,
                ..admit(9, "t", &["g"])
            }
            .into(),
        )
    };
    let late = pair.main.id(2);
    assert_eq!(
        pair.call(2, invite()),
        Outcome::Call(CallOutcome::Target(0))
    );

    pair.main.boot(2);

    assert_eq!(
        pair.main.call(1, invite()),
        CallOutcome::Replayed,
        "the shard has the nonce"
    );
    pair.order();
    pair.carry();
    let ended = pair
        .main
        .state
        .cdrs()
        .find(|(_, cdr)| cdr.id == late)
        .map(|(_, cdr)| cdr.sip_status);
    assert_eq!(
        (ended, pair.main.state.call(late).is_some()),
        (Some(482), false)
    );
}

#[test]
fn a_dead_nodes_calls_come_128_at_a_time_and_its_home_waits_for_the_last() {
    let mut pair = Pair::new();
    for number in 2..302 {
        assert_eq!(
            pair.call(number, asks(number)),
            Outcome::Call(CallOutcome::Target(0))
        );
        pair.carry();
    }
    pair.main.boot(2);
    pair.order();
    for (left, is_awaited) in [(172, true), (44, true), (0, false)] {
        pair.carry();
        let shards = pair.main.state.shards();
        let seen = (
            shards.get(SHARD).unwrap().calls,
            shards.claimed_at(pair.main.home).is_some(),
        );
        assert_eq!(seen, (left, is_awaited));
    }
}

#[test]
fn a_shard_hands_over_what_a_former_holder_had_and_both_states_are_stored_whole() {
    let mut pair = Pair::new();
    let mark = Mark {
        side: Side::Egress,
        stream: 0,
        count: Count::Control,
        value: 4,
    };
    let second = pair.main.id(2);
    let late = pair.main.id(4);
    let epoch = pair.main.epoch;
    for command in [asks(2), confirm(5), CallCommand::Change(Change::Mark(mark))] {
        pair.call(2, command);
    }
    pair.carry();
    pair.call(3, asks(3));
    pair.call(3, end(486, 0));
    pair.main.boot(2);
    pair.order();
    let home = pair.main.home;
    assert_eq!(
        pair.apply(Command::Call {
            call: late,
            home,
            epoch,
            command: asks(4)
        }),
        Outcome::Call(CallOutcome::Stale)
    );
    pair.call(5, asks(5));

    let main: Vec<u8> = pair
        .main
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let shard: Vec<u8> = pair
        .shard
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    // The snapshots of version 13, as 80f8b23 reads them.
    assert_eq!(
        [&main, &shard].map(|bytes| (bytes.len(), crc32c::crc32c(bytes))),
        [(994, 2_799_731_835), (1_336, 2_210_984_222)]
    );
    assert!((0..shard.len()).all(|len| ShardState::from_snapshot(&shard[..len]).is_err()));
    let before = std::mem::replace(
        &mut pair.shard,
        ShardState::from_snapshot(&shard).unwrap().1,
    );
    assert_eq!(before, pair.shard);
    pair.main.state = State::from_snapshot(&main).unwrap().1;

    assert!(pair.main.state.shards().claimed_at(home).is_some());
    pair.carry();
    assert_eq!(pair.main.state.shards().claimed_at(home), None);
    assert_eq!(pair.main.state.call(second).unwrap().marks, [mark]);
    assert_eq!(pair.counts(), (3, 4, 1, 1));
}
