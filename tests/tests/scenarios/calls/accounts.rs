//! A trunk with two accounts, of which one is dead in any of four ways: each call reaches the other one in the same
//! attempt of its caller. With both dead, or the trunk full, it reaches the failover target.

use std::net::{SocketAddr, UdpSocket};

use peer::load::{LoadArgs, Report};
use serde_json::{Value, json};
use tests::held_calls::HeldCalls;
use tests::operator::Load;
use tests::record::Record;
use tests::sipp::{Running, Sipp, Transport};
use tests::trio::{Setup, Trio, items};
use tests::{length, peers, wait};

const LINE: &str = "+31201110001";
const RECEPTION: &str = "+31207654321";
const PASSWORD: &str = "canary-1";

/// The state of an account's device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    Alive,
    /// Receives requests and never responds.
    Silent,
    /// The port is closed. ICMP errors can be forged, so over UDP this counts as silence.
    Gone,
    /// 503.
    Failing,
    Unregistered,
}

/// The endpoint at an account's address, if any.
enum Callee {
    Sipp(Box<Running>),
    Mute { _socket: UdpSocket },
    Absent,
}

struct House {
    trio: Trio,
}

impl House {
    fn start() -> House {
        let trio = Trio::start(&Setup::default(), |trio| resources(trio, 10_000, true));
        House { trio }
    }

    fn account(&self, number: u8) -> SocketAddr {
        self.trio.peer(20 + number)
    }

    fn reception(&self) -> SocketAddr {
        self.trio.peer(30)
    }

    /// Registers an account for `expires` seconds; 0 unregisters it.
    fn register(&self, number: u8, expires: u32) {
        let user = format!("line-{number}");
        peers::register(
            self.account(number),
            self.trio.home(1),
            (&user, PASSWORD),
            expires,
        );
        wait::until("every node knows of it", || {
            let bound = |id: u8| {
                let all = items(self.trio.node(id), "registrations");
                all.iter()
                    .any(|registration| registration["name"] == format!("line-{number}").as_str())
            };
            (1..=3).all(|id| bound(id) == (expires > 0))
        });
    }

    fn callee(&self, at: SocketAddr, scenario: &str) -> Callee {
        let callee = Sipp::callee(self.trio.node(1).dir(), scenario, at, Transport::Udp);
        Callee::Sipp(Box::new(callee.start()))
    }

    /// An account becomes so.
    fn becomes(&self, number: u8, how: Condition) -> Callee {
        let at = self.account(number);
        match how {
            Condition::Alive => self.callee(at, "callee"),
            Condition::Failing => self.callee(at, "unavailable_callee"),
            Condition::Silent => Callee::Mute {
                _socket: UdpSocket::bind(at).expect("its address is free"),
            },
            Condition::Gone => Callee::Absent,
            Condition::Unregistered => {
                self.register(number, 0);
                Callee::Absent
            }
        }
    }

    fn calls(&self, count: u32, rate: u32, hold_s: f64) -> Value {
        Load::start_to(
            LINE,
            self.trio.home(2),
            self.trio.pbx(),
            (count, rate),
            hold_s,
        )
        .figures()
    }

    /// Two calls, of which the first stays up until the second is answered or refused.
    fn two_calls_at_once(&self) -> Report {
        let to_line = LoadArgs::new(self.trio.home(2), self.trio.pbx());
        let calls = HeldCalls::start(LoadArgs {
            calls: 2,
            to: LINE.to_owned(),
            from: LINE.to_owned(),
            ..to_line
        });
        calls.await_final_responses(2);
        calls.hang_up()
    }

    /// Whether most of the last `count` calls have waited in vain for their first target.
    fn have_waited(&self, count: usize) -> bool {
        let mut records = self.trio.settle(count);
        records.sort_by_key(Record::seq);
        let timed_out = records
            .iter()
            .rev()
            .take(count)
            .filter(|record| record.0["attempts"][0]["status"] == 408);
        timed_out.count() * 2 > count
    }
}

impl Callee {
    /// Ends it; how many calls it has had, from their INVITE to their BYE.
    fn had(self) -> u64 {
        match self {
            Callee::Sipp(mut running) => running.stop().successful,
            Callee::Mute { .. } | Callee::Absent => 0,
        }
    }
}

fn resources(trio: &Trio, concurrent: u32, fails_over: bool) -> String {
    let pbx = trio.pbx().ip();
    let reception = trio.peer(30);
    let networks: Vec<String> = (21..=22)
        .map(|number| format!("\"{}/32\"", trio.peer(number).ip()))
        .collect();
    let failover = if fails_over {
        format!("failover = [\"number:{RECEPTION}\"]\n")
    } else {
        String::new()
    };
    let limits =
        "per_minute = 1000000\nper_hour = 1000000\nper_day = 1000000\nper_week = 1000000\n";
    format!(
        "[[tenant]]\nname = \"house\"\n\n\
         [[trunk]]\nname = \"line\"\ntenant = \"house\"\n\
         account = [{{ username = \"line-1\", password = \"{PASSWORD}\" }}, {{ username = \"line-2\", password = \
         \"{PASSWORD}\" }}]\n\
         [trunk.access]\nnetworks = [{}]\nauth = [\"digest\"]\n[trunk.media]\nmode = \"direct\"\n\
         [trunk.limits]\nconcurrent = {concurrent}\n{limits}[trunk.probe]\ninterval = \"0s\"\n\
         [trunk.delivery]\ntargets = [\"account:1\", \"account:2\"]\n{failover}\n\
         [[trunk]]\nname = \"reception\"\ntenant = \"house\"\n[trunk.access]\nnetworks = [\"{}/32\"]\n\
         auth = [\"address\"]\n[trunk.media]\nmode = \"direct\"\n[trunk.limits]\nconcurrent = 10000\n{limits}\
         [trunk.delivery]\ntargets = [\"sip:{reception}\"]\n\n\
         [[trunk]]\nname = \"office\"\ntenant = \"house\"\ndefault_caller_id = \"{LINE}\"\ncaller_ids = [\"{LINE}\"]\n\
         [trunk.access]\nnetworks = [\"{pbx}/32\"]\nauth = [\"address\"]\n[trunk.media]\nmode = \"direct\"\n\
         [trunk.limits]\nconcurrent = 10000\n{limits}\n\
         [[number]]\ne164 = \"{LINE}\"\ntrunk = \"line\"\n\n[[number]]\ne164 = \"{RECEPTION}\"\ntrunk = \"reception\"\n",
        networks.join(", "),
        reception.ip(),
    )
}

/// The accounts fail in turn, in every way, and no call is lost. Ten thousand calls at full length.
#[test]
fn kw1_kw3_accounts_die_in_turn_and_every_call_reaches_the_other() {
    let house = House::start();
    let (count, rate) = length((20, 20), (1_250, 125));
    for number in 1..=2 {
        house.register(number, 3_600);
    }
    for how in [
        Condition::Silent,
        Condition::Gone,
        Condition::Failing,
        Condition::Unregistered,
    ] {
        for dead in [1, 2] {
            let failed = house.becomes(dead, how);
            let healthy = house.becomes(3 - dead, Condition::Alive);
            let figures = house.calls(count, rate, 0.2);
            // Only the other account could have answered them.
            assert_eq!(
                (figures["completed"].as_u64(), &figures["failed"]),
                (Some(u64::from(count)), &json!({})),
                "account {dead} is {how:?}: {figures}"
            );
            // A silent account is given `no_response` before the other is tried.
            let waited = house.have_waited(count as usize);
            let silent = matches!(how, Condition::Silent | Condition::Gone);
            // The second is tried first for as long as the silence of the first is remembered.
            if dead == 1 || !silent {
                assert_eq!(waited, silent, "account {dead} is {how:?}: {figures}");
            }
            if waited {
                assert!(
                    figures["pdd_ms"]["p50"].as_f64() >= Some(4_000.0),
                    "{figures}"
                );
            }
            drop((failed, healthy));
            if how == Condition::Unregistered {
                house.register(dead, 3_600);
            }
        }
    }
    assert_eq!(
        house.trio.settle(8 * count as usize).len(),
        8 * count as usize
    );
    house.trio.assert_no_panic();
}

/// The failover target, and the control without one: 486 for a full trunk, 408 for silence, 480 for no registration.
#[test]
fn kw4_kw6_with_both_accounts_dead_or_the_trunk_full_the_failover_target_is_reached() {
    let house = House::start();
    for number in 1..=2 {
        house.register(number, 3_600);
    }
    let reception = house.callee(house.reception(), "callee");
    // Nothing listens at either address.
    let figures = house.calls(5, 20, 0.2);
    assert_eq!(
        (figures["completed"].as_u64(), &figures["failed"]),
        (Some(5), &json!({})),
        "{figures}"
    );
    assert_eq!(reception.had(), 5);
    // One slot: of two calls the first holds it.
    house.trio.node(1).apply(&resources(&house.trio, 1, true));
    let reception = house.callee(house.reception(), "callee");
    let line = house.becomes(1, Condition::Alive);
    let report = house.two_calls_at_once();
    assert_eq!((report.completed, report.failures()), (2, 0), "{report:?}");
    assert_eq!((line.had(), reception.had()), (1, 1));

    house.trio.node(1).apply(&resources(&house.trio, 1, false));
    let reception = house.callee(house.reception(), "callee");
    let line = house.becomes(1, Condition::Alive);
    let report = house.two_calls_at_once();
    assert_eq!(
        (report.completed, json!(report.failed)),
        (1, json!({"486": 1})),
        "{report:?}"
    );
    assert_eq!((line.had(), reception.had()), (1, 0));
    house
        .trio
        .node(1)
        .apply(&resources(&house.trio, 10_000, false));
    let figures = house.calls(2, 4, 0.2);
    assert_eq!(
        (figures["completed"].as_u64(), &figures["failed"]),
        (Some(0), &json!({"408": 2})),
        "{figures}"
    );
    for number in 1..=2 {
        house.register(number, 0);
    }
    let figures = house.calls(2, 4, 0.2);
    assert_eq!(
        (figures["completed"].as_u64(), &figures["failed"]),
        (Some(0), &json!({"480": 2})),
        "{figures}"
    );
}

/// KW27: calls do not wait for an account that fails OPTIONS, until it responds again. In the control it is not probed,
/// and every call waits for it.
#[test]
fn kw27_an_account_that_does_not_answer_options_is_tried_last_until_it_does() {
    let house = House::start();
    for number in 1..=2 {
        house.register(number, 3_600);
    }
    let answering = |number: u8| {
        let callee = Sipp::callee(
            house.trio.node(1).dir(),
            "callee",
            house.account(number),
            Transport::Udp,
        );
        callee.answer_options().start()
    };
    let waits = || {
        let figures = house.calls(2, 20, 0.2);
        assert_eq!(
            (figures["completed"].as_u64(), &figures["failed"]),
            (Some(2), &json!({})),
            "{figures}"
        );
        house.have_waited(2)
    };
    let down = |count: f64| {
        wait::until("every node knows what is down", || {
            house
                .trio
                .running()
                .all(|node| node.metric("banyan_targets_down") == Some(count))
        });
    };
    let mute = house.becomes(1, Condition::Silent);
    let second = answering(2);
    let asked =
        resources(&house.trio, 10_000, true).replace("interval = \"0s\"", "interval = \"2s\"");
    house.trio.node(1).apply(&asked);
    down(1.0);
    assert!(!waits(), "the first is known to be down");
    drop(mute);
    let first = answering(1);
    down(0.0);
    assert!(!waits());
    // SIPp counts each OPTIONS as a call that never ends, so it would not stop.
    wait::until("SIPp has counted all calls", || {
        first.counts().successful + second.counts().successful >= 4
    });
    assert_eq!(
        (first.counts().successful, second.counts().successful),
        (2, 2)
    );

    // The twin comes last, because a call that finds the first silent puts it last too.
    house
        .trio
        .node(1)
        .apply(&resources(&house.trio, 10_000, true));
    drop(first);
    let _mute = house.becomes(1, Condition::Silent);
    assert!(waits(), "the twin: nobody asks the first");
    house.trio.assert_no_panic();
}
