//! The choice of a group's member in the state. All calls of a test are applied in the same millisecond.

use std::time::Duration;

use cluster::{Activity, Command, Outcome, Presence, Refused, SetPresence, State};
use machine::ClusterTime;
use record::{CallCommand, Change, IvrState, Outcome as CallOutcome, QueuePlace};
use trunk::{Group, Kind, Member, Party, Resource, Scope, Strategy, Target, TargetSpec};

use crate::queues::newest_version;
use crate::support::{Bench, admit, confirm, end, gateway, name, target, trunk};

/// A state with the groups `sales` and `support`, whose members are on the trunk `desk`.
struct Centre {
    bench: Bench,
    /// The number of the last call, counted from 1.
    calls: u64,
}

impl Centre {
    fn new(strategy: Strategy, members: impl IntoIterator<Item = Member>) -> Centre {
        let mut set = vec![
            gateway("g", None),
            trunk("desk", |_| {}),
            group("sales", strategy),
            group("support", strategy),
        ];
        set.extend(
            members
                .into_iter()
                .map(|member| Resource::Member(Box::new(member))),
        );
        let mut bench = newest_version();
        bench.put(set);
        Centre { bench, calls: 0 }
    }

    fn admit(&mut self, uri: &str) -> CallOutcome {
        self.calls += 1;
        let mut call = admit(self.calls, "desk", &[]);
        let desk = std::mem::replace(&mut call.party, Party::Gateway { name: name("g") });
        call.plan.slots.clear();
        call.plan.targets = vec![Target {
            party: desk,
            uri: uri.to_owned(),
            slots: trunk::SlotList::new(),
            ..target("g")
        }];
        self.bench.admit(call)
    }

    /// Calls `support` so many times. Gives the names of the members, and `-` for each refusal.
    fn call(&mut self, times: usize) -> String {
        let mut chosen = String::new();
        for _ in 0..times {
            match self.admit("group:support:100") {
                CallOutcome::Member(0, member) => chosen.push_str(&member),
                outcome => {
                    assert!(matches!(outcome, CallOutcome::Limited(_)), "{outcome:?}");
                    chosen.push('-');
                }
            }
        }
        chosen
    }

    /// A new caller joins a queue for a group.
    fn wait_for(&mut self, group: &str) {
        self.admit(&format!("flow:{group}"));
        let place = QueuePlace {
            scopes: vec![Scope::Group(name(group))],
            since: ClusterTime(0),
        };
        let ivr = IvrState {
            queue: Some(Box::new(place)),
            ..IvrState::new(name(group), name("desk"))
        };
        self.bench
            .call(self.calls, CallCommand::Change(Change::Ivr(Box::new(ivr))));
    }

    #[track_caller]
    fn assert_turns(&self, calls: impl IntoIterator<Item = u64>) {
        let expected: Vec<_> = calls.into_iter().map(|call| self.bench.id(call)).collect();
        assert_eq!(self.bench.state.queue_turns(), expected);
    }

    fn hang_up(&mut self, call: u64) {
        self.bench.call(call, end(200, 0));
    }

    fn set(&mut self, member: &str, presence: Presence) -> Vec<Outcome> {
        self.bench.apply(vec![Command::Presence(SetPresence {
            member: name(member),
            presence,
        })])
    }

    fn activity(&self, member: &str) -> Activity {
        self.bench
            .state
            .member_status(&name(member))
            .expect("a member")
            .activity
    }

    /// Replaces the state with that of its snapshot.
    fn restart(&mut self) {
        let state = &self.bench.state;
        assert!(state.is_consistent());
        let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, read) = State::from_snapshot(&bytes).expect("a whole snapshot");
        self.bench.state = read;
    }
}

fn group(text: &str, strategy: Strategy) -> Resource {
    Resource::Group(Group {
        name: name(text),
        strategy,
        ..Group::default()
    })
}

fn pbx(text: &str, weight: u32) -> Member {
    Member {
        name: name(text),
        trunk: name("desk"),
        target: TargetSpec::parse(&format!("sip:{text}@192.0.2.1")).expect("a target"),
        groups: vec![name("sales"), name("support")],
        weight,
        ..Member::default()
    }
}

fn agent(text: &str) -> Member {
    Member {
        agent: true,
        ..pbx(text, 1)
    }
}

fn shares(chosen: &str) -> [usize; 3] {
    ['a', 'b', 'c'].map(|member| chosen.matches(member).count())
}

#[test]
fn members_fill_in_order_and_a_new_strategy_applies_at_once() {
    let members = [("a", 2), ("b", 1), ("c", 1)].map(|(text, priority)| Member {
        priority,
        concurrent: Some(2),
        ..pbx(text, 1)
    });
    let mut centre = Centre::new(Strategy::InOrder, members);
    assert_eq!(centre.call(7), "bbccaa-");
    for call in [5, 3, 1] {
        centre.hang_up(call);
    }
    centre
        .bench
        .put(vec![group("support", Strategy::LongestIdle)]);
    assert_eq!(centre.call(4), "cba-");
}

#[test]
fn weights_are_exact_and_a_member_that_returns_does_not_catch_up() {
    let mut centre = Centre::new(Strategy::ByWeight, [pbx("a", 1), pbx("b", 2), pbx("c", 3)]);
    let first = centre.call(27);
    centre.restart();
    assert_eq!(shares(&(first + &centre.call(33))), [10, 20, 30]);
    centre.set("c", Presence::Paused);
    assert_eq!(shares(&centre.call(60)), [20, 40, 0]);
    centre.restart();
    centre.set("c", Presence::Ready);
    let [.., returned] = shares(&centre.call(24));
    assert!((12..=13).contains(&returned), "{returned}");
}

#[test]
fn the_fewest_calls_are_counted_for_the_weight() {
    let mut centre = Centre::new(Strategy::FewestCalls, [pbx("a", 1), pbx("b", 2)]);
    assert_eq!(centre.call(6), "abbabb");
    centre.hang_up(1);
    centre.hang_up(4);
    assert_eq!(centre.call(3), "aab");
}

#[test]
fn wrap_up_follows_only_an_answered_call_and_outlives_a_restart() {
    let slow = Member {
        wrap_up: Duration::from_secs(20),
        ..agent("a")
    };
    let mut centre = Centre::new(Strategy::InOrder, [slow]);
    assert_eq!(centre.call(1), "-");
    centre.set("a", Presence::Ready);
    assert_eq!(centre.call(2), "a-");
    centre.hang_up(2);
    assert_eq!(centre.call(1), "a");
    centre.bench.call(4, confirm(0));
    assert_eq!(centre.activity("a"), Activity::Talking);
    centre.hang_up(4);
    centre.restart();
    centre.bench.time += 19_999;
    assert_eq!(centre.call(1), "-");
    assert_eq!(centre.activity("a"), Activity::WrapUp);
    centre.bench.time += 1;
    assert_eq!(centre.call(1), "a");
}

#[test]
fn an_agent_that_is_deleted_during_a_call_begins_logged_out_and_busy() {
    let mut centre = Centre::new(Strategy::ByWeight, [agent("a")]);
    centre.set("a", Presence::Ready);
    assert_eq!(centre.call(1), "a");
    centre.bench.apply(vec![Command::DeleteResource {
        kind: Kind::Member,
        name: "a".to_owned(),
    }]);
    assert_eq!(
        centre.set("a", Presence::Ready),
        [Outcome::Refused(Refused::Stale)]
    );
    centre.restart();
    centre
        .bench
        .put(vec![Resource::Member(Box::new(agent("a")))]);
    assert_eq!(centre.activity("a"), Activity::Ringing);
    centre.hang_up(1);
    assert_eq!(centre.activity("a"), Activity::LoggedOut);
}

#[test]
fn free_agents_are_kept_for_waiting_callers_as_far_as_their_trunk_has_room() {
    let mut centre = Centre::new(Strategy::LongestIdle, ["a", "b", "c"].map(agent));
    centre.wait_for("support");
    centre.wait_for("sales");
    centre.assert_turns([]);
    centre.set("c", Presence::Ready);
    centre.assert_turns([1]);
    centre.set("b", Presence::Ready);
    centre.assert_turns([1, 2]);
    assert_eq!(centre.call(1), "-");
    centre.set("a", Presence::Ready);
    assert_eq!(centre.call(1), "a");
    centre.bench.put(vec![trunk("desk", |desk| {
        desk.settings.limits.concurrent = Some(2)
    })]);
    centre.assert_turns([1]);
    let outgoing = centre.bench.admit(admit(9, "desk", &["g"]));
    assert!(matches!(outgoing, CallOutcome::Limited(_)), "{outgoing:?}");
}

#[test]
fn no_call_overtakes_a_long_queue_when_many_agents_log_in() {
    let names: Vec<String> = (0..30).map(|number| format!("a{number}")).collect();
    let mut centre = Centre::new(Strategy::LongestIdle, names.iter().map(|text| agent(text)));
    for _ in 0..30 {
        centre.wait_for("sales");
    }
    centre.wait_for("support");
    for text in &names {
        centre.set(text, Presence::Ready);
    }
    centre.assert_turns(1..=16);
    assert_eq!(centre.call(1), "-");
}

#[test]
fn a_member_is_awaited_only_by_the_callers_of_its_own_groups() {
    let seller = Member {
        groups: vec![name("sales")],
        ..agent("b")
    };
    let mut centre = Centre::new(Strategy::InOrder, [agent("a"), seller]);
    let awaited = |centre: &Centre| {
        ["a", "b"].map(|member| centre.bench.state.is_awaited(&Scope::Member(name(member))))
    };
    assert_eq!(awaited(&centre), [false, false]);
    centre.wait_for("support");
    assert_eq!(awaited(&centre), [true, false]);
    centre.wait_for("sales");
    assert_eq!(awaited(&centre), [true, true]);
}
