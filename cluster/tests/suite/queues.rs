//! Queues in the state: the figures of a day, and callers whose records are in a shard.

use std::collections::VecDeque;

use cluster::shard::{Ruling, ShardCommand, ShardId, ShardState};
use cluster::{APPLY_VERSION, Command, Delta, Outcome, QueueFigures, State};
use machine::{ClusterTime, Rng, WallTime};
use record::{
    Admit, Attempt, AttemptEnd, CallCommand, Change, IvrState, Outcome as CallOutcome,
    QueueOutcome, QueuePlace, ShardCallCommand,
};
use trunk::{Direction, Party, Scope, Side, Target};

use crate::handover::Pair;
use crate::support::{Bench, admit, confirm, end, gateway, name, slot, target, trunk};

/// 2027-01-15T00:00:00Z.
const MIDNIGHT: i64 = 1_799_971_200_000;

pub fn newest_version() -> Bench {
    let mut bench = Bench::new();
    bench.supports = APPLY_VERSION;
    bench.boot(2);
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(APPLY_VERSION)]),
        [Outcome::Done]
    );
    bench
}

fn desk() -> Scope {
    Scope::Trunk(name("desk"))
}

fn with_agents(bench: &mut Bench, agents: u32) {
    bench.put(vec![
        gateway("g", None),
        trunk("desk", |desk| {
            desk.settings.limits.concurrent = Some(agents)
        }),
    ]);
}

fn agent() -> Target {
    let party = Party::Trunk {
        name: name("desk"),
        account: None,
    };
    Target {
        party,
        slots: smallvec::smallvec![slot(desk(), Side::Egress)],
        ..target("pbx")
    }
}

/// A call from the gateway to the flow of the trunk `desk`.
fn incoming(number: u64, at: i64) -> Admit {
    let mut call = admit(number, "desk", &[]);
    call.party = Party::Gateway { name: name("g") };
    call.started_at = WallTime(at);
    call.plan.direction = Direction::In;
    call.plan.slots.clear();
    call.plan.targets = vec![Target {
        uri: "flow:line".to_owned(),
        slots: trunk::SlotList::new(),
        ..agent()
    }];
    call
}

fn in_menu() -> Change {
    Change::Ivr(Box::new(IvrState::new(name("line"), name("desk"))))
}

fn answered_by_flow(at: i64) -> CallCommand {
    let mut answer = confirm(at);
    if let CallCommand::Change(Change::Confirm(confirm)) = &mut answer {
        confirm.egress.flow = confirm.egress.flow.of_application();
    }
    answer
}

fn in_queue(joined_at: i64, connecting: bool) -> Change {
    let queue = Some(Box::new(QueuePlace {
        scopes: vec![desk()],
        since: ClusterTime(0),
    }));
    let first = IvrState::new(name("line"), name("desk"));
    Change::Ivr(Box::new(IvrState {
        queue,
        queued_at: Some(WallTime(joined_at)),
        connecting,
        ..first
    }))
}

fn to_agent(at: i64) -> Change {
    let ended = AttemptEnd {
        status: 200,
        at: WallTime(at),
    };
    Change::Attempt(Attempt {
        onward: vec![agent()],
        ..Attempt::plain(1, 1, ended)
    })
}

/// A caller of the day, in milliseconds since midnight.
#[derive(Clone, Copy)]
struct Caller {
    joins: i64,
    leaves: i64,
    outcome: QueueOutcome,
    ends: i64,
}

/// Three agents serve the callers in order. A caller has some patience, and overflows after two minutes.
fn draw_day() -> Vec<Caller> {
    let mut rng = Rng::from_u64(83);
    let mut free_at = [0_i64; 3];
    let mut callers = Vec::new();
    let mut joins = 0;
    loop {
        joins += 1 + rng.below(110_000) as i64;
        if joins >= 86_400_000 {
            return callers;
        }
        let patience = 10_000 + rng.below(200_000) as i64;
        let free = free_at.iter_mut().min().unwrap();
        let turn = joins.max(*free + 1) + 1;
        callers.push(if turn - joins < patience.min(120_000) {
            *free = turn + 60_000 + rng.below(220_000) as i64;
            Caller {
                joins,
                leaves: turn,
                outcome: QueueOutcome::Answered,
                ends: *free,
            }
        } else if patience < 120_000 {
            Caller {
                joins,
                leaves: joins + patience,
                outcome: QueueOutcome::Abandoned,
                ends: joins + patience,
            }
        } else {
            Caller {
                joins,
                leaves: joins + 120_000,
                outcome: QueueOutcome::Overflowed,
                ends: joins + 150_000,
            }
        });
    }
}

fn play_day(bench: &mut Bench, callers: &[Caller]) {
    let mut steps = Vec::new();
    for (number, caller) in (1..).zip(callers) {
        let [joins, leaves, ends] =
            [caller.joins, caller.leaves, caller.ends].map(|ms| MIDNIGHT + ms);
        let mut commands = vec![
            (joins, CallCommand::Admit(incoming(number, joins).into())),
            (joins, CallCommand::Change(in_menu())),
            (joins, answered_by_flow(joins)),
            (joins, CallCommand::Change(in_queue(joins, false))),
        ];
        match caller.outcome {
            QueueOutcome::Answered => commands.extend([
                (leaves, CallCommand::Change(in_queue(joins, true))),
                (leaves, CallCommand::Change(to_agent(leaves))),
                (leaves, confirm(leaves)),
            ]),
            QueueOutcome::Overflowed => commands.push((leaves, CallCommand::Change(in_menu()))),
            QueueOutcome::Abandoned | QueueOutcome::Ended => {}
        }
        commands.push((ends, end(200, ends)));
        steps.extend(
            commands
                .into_iter()
                .map(|(at, command)| (at, number, command)),
        );
    }
    steps.sort_by_key(|(at, ..)| *at);
    let start = bench.time;
    for (at, number, command) in steps {
        bench.time = start + (at - MIDNIGHT) as u64;
        let outcome = bench.call(number, command);
        assert!(
            matches!(outcome, CallOutcome::Done | CallOutcome::Target(_)),
            "call {number}: {outcome:?}"
        );
    }
}

fn figures(state: &State, hours: std::ops::Range<i64>) -> QueueFigures {
    let [since, until] = [hours.start, hours.end].map(|hour| WallTime(MIDNIGHT + hour * 3_600_000));
    let mut sum = QueueFigures::default();
    for (_, figures) in state.queue_history().between(since, until) {
        sum.add(figures);
    }
    sum
}

#[test]
fn the_figures_of_a_day_are_those_of_its_callers_and_are_kept_for_eight_days() {
    let callers = draw_day();
    let mut bench = newest_version();
    with_agents(&mut bench, 3);
    play_day(&mut bench, &callers);
    let snapshot: Vec<u8> = bench
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let restored = State::from_snapshot(&snapshot).unwrap().1;

    for hours in [0..24, 9..12] {
        let joined = callers
            .iter()
            .filter(|caller| hours.contains(&(caller.joins / 3_600_000)));
        let waits = |outcome| -> Vec<u64> {
            let left = joined.clone().filter(|caller| caller.outcome == outcome);
            left.map(|caller| (caller.leaves - caller.joins) as u64)
                .collect()
        };
        let found = figures(&restored, hours.clone());
        assert_eq!(found.offered(), joined.clone().count() as u64);
        for outcome in [
            QueueOutcome::Answered,
            QueueOutcome::Abandoned,
            QueueOutcome::Overflowed,
        ] {
            let waits = waits(outcome);
            assert!(!waits.is_empty(), "{outcome:?}");
            assert_eq!(found.visits(outcome), waits.len() as u64);
            assert_eq!(
                found.mean_wait_ms(outcome),
                Some(waits.iter().sum::<u64>() / waits.len() as u64)
            );
        }
        let in_time = waits(QueueOutcome::Answered)
            .into_iter()
            .filter(|wait| *wait <= 20_000)
            .count();
        assert_eq!(found.answered_within(20_000), Some(in_time as u64));
        assert_eq!(found.longest_wait_ms(), 120_000);
    }

    // Each of these records drops one expired interval.
    for (days, offered) in [(6, callers.len() as u64), (3, 0)] {
        bench.time += days * 86_400_000;
        for number in days * 10_000..days * 10_000 + 100 {
            bench.admit(incoming(number, MIDNIGHT));
            bench.call(number, end(487, MIDNIGHT));
        }
        assert_eq!(figures(&bench.state, 0..24).offered(), offered);
    }
}

/// A shard with two callers that wait for one agent, as calls 2 and 3.
struct Centre {
    pair: Pair,
    rulings: VecDeque<Ruling>,
}

impl Centre {
    fn new() -> Centre {
        let mut centre = Centre {
            pair: Pair::of(newest_version()),
            rulings: VecDeque::new(),
        };
        with_agents(&mut centre.pair.main, 1);
        for number in [2, 3] {
            centre.pair.main.time += 1_000;
            let free = ShardCallCommand::AdmitFree(incoming(number, MIDNIGHT).into());
            assert_eq!(
                centre.pair.call(number, CallCommand::InShard(free)),
                Outcome::Call(CallOutcome::Target(0))
            );
            assert_eq!(centre.change(number, in_menu()), CallOutcome::Done);
            centre.pair.call(number, answered_by_flow(MIDNIGHT));
            assert_eq!(
                centre.change(number, in_queue(MIDNIGHT, false)),
                CallOutcome::Done
            );
        }
        centre
    }

    /// Proposes a change, and gives the main group its request. Returns the outcome if there is no request.
    fn request(&mut self, number: u64, change: Change) -> Option<CallOutcome> {
        let outcome = self.pair.call(
            number,
            CallCommand::InShard(ShardCallCommand::Request(change)),
        );
        self.pair.carry();
        for delta in self.pair.main.deltas.drain(..) {
            if let Delta::Decided(decision) = delta {
                self.rulings.push_back(decision.ruling);
            }
        }
        match outcome {
            Outcome::Call(replies) => Some(replies),
            Outcome::Requested(_) => None,
            other => panic!("{other:?}"),
        }
    }

    /// A change with all its steps, as the call's node takes them.
    fn change(&mut self, number: u64, change: Change) -> CallOutcome {
        if let Some(replies) = self.request(number, change.clone()) {
            return replies;
        }
        let Some(Ruling::Made(result)) = self.rulings.pop_front() else {
            panic!("no decision")
        };
        let outcome = self.pair.call(
            number,
            CallCommand::InShard(ShardCallCommand::Decided(change, result)),
        );
        self.pair.carry();
        let Outcome::Call(replies) = outcome else {
            panic!("{outcome:?}")
        };
        replies
    }

    fn busy_agents(&self) -> u32 {
        self.pair.main.used(&desk())
    }

    fn turns(&self) -> Vec<u64> {
        let turns = self.pair.main.state.queue_turns();
        (2..=3)
            .filter(|number| turns.contains(&self.pair.main.id(*number)))
            .collect()
    }
}

#[test]
fn callers_in_a_shard_get_the_agent_in_order_and_stay_there() {
    let mut centre = Centre::new();
    assert_eq!(centre.turns(), [2]);
    assert!(
        matches!(
            centre.change(3, to_agent(MIDNIGHT)),
            CallOutcome::Limited(_)
        ),
        "the channel is kept for call 2"
    );
    centre.change(2, in_queue(MIDNIGHT, true));
    assert_eq!(centre.change(2, to_agent(MIDNIGHT)), CallOutcome::Target(1));
    assert_eq!((centre.busy_agents(), centre.turns()), (1, vec![]));

    // Both states are stored whole.
    let main: Vec<u8> = centre
        .pair
        .main
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let shard: Vec<u8> = centre
        .pair
        .shard
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    centre.pair.main.state = State::from_snapshot(&main).unwrap().1;
    centre.pair.shard = ShardState::from_snapshot(&shard).unwrap().1;

    centre.pair.call(2, confirm(MIDNIGHT + 7_000));
    centre.pair.carry();
    assert_eq!(
        (centre.busy_agents(), centre.pair.main.state.queued().len()),
        (1, 1)
    );
    centre.pair.call(2, end(200, MIDNIGHT + 60_000));
    centre.pair.carry();
    assert_eq!((centre.busy_agents(), centre.turns()), (0, vec![3]));
    assert_eq!(
        figures(&centre.pair.main.state, 0..1).mean_wait_ms(QueueOutcome::Answered),
        Some(7_000)
    );
    assert_eq!(
        centre.pair.main.state.calls().len(),
        1,
        "only the call that brought about the loan"
    );
}

#[test]
fn an_agent_that_does_not_answer_is_free_again_and_the_caller_keeps_its_place() {
    let mut centre = Centre::new();
    centre.change(2, in_queue(MIDNIGHT, true));
    centre.change(2, to_agent(MIDNIGHT));
    centre.pair.main.time += 5_000;
    centre.change(2, in_queue(MIDNIGHT, false));
    assert_eq!((centre.busy_agents(), centre.turns()), (0, vec![2]));
}

#[test]
fn a_call_that_moves_to_the_main_group_keeps_its_place_and_only_the_slots_that_both_groups_know() {
    for is_record_behind_the_grant in [true, false] {
        let mut centre = Centre::new();
        let id = centre.pair.main.id(2);
        centre.change(2, in_queue(MIDNIGHT, true));
        if is_record_behind_the_grant {
            assert_eq!(centre.request(2, to_agent(MIDNIGHT)), None);
        } else {
            centre.change(2, to_agent(MIDNIGHT));
        }
        assert_eq!(centre.busy_agents(), 1);
        let record = centre.pair.shard.call(id).unwrap().clone();
        if !is_record_behind_the_grant {
            // The replica that supplies the record has yet to apply this.
            centre.change(2, in_queue(MIDNIGHT, false));
        }
        centre.pair.submit(ShardCommand::Fetch(vec![record]));
        assert!(centre.pair.main.state.is_consistent());
        assert_eq!((centre.busy_agents(), centre.turns()), (0, vec![2]));
        assert_eq!(
            centre.pair.main.call(2, end(200, MIDNIGHT)),
            CallOutcome::Done
        );
    }
}

#[test]
fn an_attempt_at_a_carrier_is_the_main_groups() {
    let mut centre = Centre::new();
    let ended = AttemptEnd {
        status: 200,
        at: WallTime(MIDNIGHT),
    };
    let attempt = Attempt {
        onward: vec![agent(), target("g")],
        ..Attempt::plain(1, 1, ended)
    };
    let request = CallCommand::InShard(ShardCallCommand::Request(Change::Attempt(attempt)));
    assert_eq!(centre.pair.call(2, request), Outcome::Elsewhere);
}

#[test]
fn a_shard_that_closes_stays_until_its_free_calls_are_known() {
    let mut centre = Centre::new();
    let free = |number| {
        CallCommand::InShard(ShardCallCommand::AdmitFree(
            incoming(number, MIDNIGHT).into(),
        ))
    };
    for number in [2, 3] {
        centre.pair.call(number, end(200, MIDNIGHT));
    }
    centre.pair.carry();
    assert_eq!(
        centre.pair.call(4, free(4)),
        Outcome::Call(CallOutcome::Target(0))
    );
    centre.pair.submit(ShardCommand::Close(ShardId(1)));
    centre.pair.carry();
    assert!(
        centre
            .pair
            .main
            .state
            .summary(centre.pair.main.id(4))
            .is_some()
    );
    assert_eq!(
        centre.pair.call(5, free(5)),
        Outcome::Elsewhere,
        "its tokens are recalled"
    );
}

#[test]
fn a_full_limit_gives_a_turn_when_it_is_raised_or_a_channel_is_freed() {
    let mut bench = newest_version();
    with_agents(&mut bench, 1);
    for number in 1..=3 {
        for command in [
            CallCommand::Admit(incoming(number, MIDNIGHT).into()),
            CallCommand::Change(in_menu()),
            answered_by_flow(MIDNIGHT),
            CallCommand::Change(in_queue(MIDNIGHT, false)),
        ] {
            bench.call(number, command);
        }
    }
    let [first, second, third] = [0, 1, 2].map(|place| bench.state.queued()[place].0);
    let connect = |bench: &mut Bench, number| {
        bench.call(number, CallCommand::Change(in_queue(MIDNIGHT, true)));
        bench.call(number, CallCommand::Change(to_agent(MIDNIGHT)));
        bench.call(number, confirm(MIDNIGHT));
    };
    assert_eq!(bench.state.queue_turns(), [first]);
    connect(&mut bench, 1);
    assert_eq!(bench.state.queue_turns(), []);
    with_agents(&mut bench, 2);
    assert_eq!(bench.state.queue_turns(), [second]);
    connect(&mut bench, 2);
    assert_eq!(bench.state.queue_turns(), []);
    bench.call(1, end(200, MIDNIGHT));
    assert_eq!(bench.state.queue_turns(), [third]);
}
