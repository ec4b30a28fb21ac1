//! Balances in the replicated state: what calls may cost, what is taken for them, and what is paid.

use std::sync::Arc;

use cluster::{Balance, BalanceOrder, Command, Outcome, Payment, Refused, Restore, State};
use machine::WallTime;
use proptest::prelude::*;
use record::{CallCommand, CallId, Epoch, Incarnation, LimitedBy, NodeId, Outcome as Call};
use trunk::{ApplyError, Money, Rate, Resource, Sum, Tariff, Tenant};

use crate::support::{admit, confirm, end, gateway, name, trunk};
use crate::test_cluster::TestCluster;

const NUMBER: &str = "+31201234567";

fn money(text: &str) -> Money {
    Money::parse(text).unwrap()
}

pub fn tenant(credit: Option<&str>) -> Resource {
    let credit = credit.map(money);
    Resource::Tenant(Box::new(Tenant {
        name: name("house"),
        account_sid: None,
        domain: None,
        credit,
        ..Default::default()
    }))
}

pub fn tariff(increments: [u32; 2], per_minute: &str, setup: &str) -> Resource {
    let rate = Rate {
        incoming: false,
        prefix: "+31".into(),
        per_minute: money(per_minute).into(),
        setup: money(setup).into(),
        ..Default::default()
    };
    Resource::Tariff(Tariff {
        name: name("nl"),
        currency: "EUR".to_owned(),
        increments,
        rates: vec![rate].into(),
        ..Default::default()
    })
}

/// Nodes that share a trunk whose tenant may owe so much.
struct Prepaid {
    cluster: TestCluster,
    calls: u64,
    /// Milliseconds since the beginning.
    now: u64,
}

impl Prepaid {
    fn new(nodes: u64, credit: Option<&str>, tariff: Resource) -> Prepaid {
        let mut cluster = TestCluster::empty(nodes, &[]);
        assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
        let line = trunk("t", |t| {
            t.tenant = Some(name("house"));
            t.tariff = Some(name("nl"));
        });
        let set = vec![tenant(credit), tariff, line, gateway("g", None)];
        assert!(matches!(
            cluster.propose(1, Command::PutResources(set)),
            Outcome::Put(Ok(_))
        ));
        Prepaid {
            cluster,
            calls: 0,
            now: 0,
        }
    }

    /// A call begins at a node.
    fn call(&mut self, node: u64, to: &str) -> (CallId, Call) {
        self.calls += 1;
        let mut admit = admit(self.calls, "t", &["g"]);
        Arc::make_mut(&mut admit.facts).to = to.into();
        admit.started_at = self.wall();
        let call = CallId::new(Incarnation(1), self.calls);
        let (home, _, epoch) = self.cluster.home(&format!("n{node}"));
        let command = CallCommand::Admit(admit.into());
        match self.cluster.propose(
            node,
            Command::Call {
                call,
                home,
                epoch: Epoch(epoch),
                command,
            },
        ) {
            Outcome::Call(outcome) => (call, outcome),
            outcome => panic!("{outcome:?}"),
        }
    }

    fn admitted(&mut self) -> CallId {
        let (call, outcome) = self.call(1, NUMBER);
        assert_eq!(outcome, Call::Target(0));
        call
    }

    /// Proposes a command for the call from the holder of its home; `false` if there is none.
    fn change(&mut self, call: CallId, command: CallCommand) -> bool {
        let state = &self.cluster.state;
        let home = state
            .call(call)
            .and_then(|record| Some((record.home, state.home(record.home)?.clone())));
        let Some((id, home)) = home else { return false };
        let Some(NodeId(node)) = home.holder else {
            return false;
        };
        let command = Command::Call {
            call,
            home: id,
            epoch: home.epoch,
            command,
        };
        self.cluster.propose(node, command) == Outcome::Call(Call::Done)
    }

    fn wall(&self) -> WallTime {
        WallTime(1_800_000_000_000 + i64::try_from(self.now).unwrap())
    }

    fn answer(&mut self, call: CallId) {
        let at = self.wall().0;
        self.change(call, confirm(at));
    }

    fn hang_up(&mut self, call: CallId) {
        let at = self.wall().0;
        self.change(call, end(200, at));
    }

    fn pass(&mut self, ms: u64) {
        self.now += ms;
        self.cluster.pass(ms);
        self.propose(Command::Tick);
    }

    fn propose(&mut self, command: Command) -> Outcome {
        let node = self
            .cluster
            .state
            .nodes()
            .find(|(_, node)| node.alive)
            .unwrap()
            .0
            .0;
        self.cluster.propose(node, command)
    }

    fn pay(&mut self, id: &str, amount: &str, currency: &str) -> Outcome {
        let payment = Payment {
            id: id.to_owned(),
            amount: Sum::parse(amount).unwrap(),
            at: self.wall(),
        };
        let tenant = name("house");
        let currency = currency.to_owned();
        self.propose(Command::Balance(Box::new(BalanceOrder::Pay {
            tenant,
            currency,
            payment,
        })))
    }

    /// The upkeep that nodes perform for their calls four times a second.
    fn renew_due(&mut self) {
        let ending = self.cluster.state.expiring_reservations(
            &live_ids(&self.cluster.state),
            self.cluster.state.time(),
            30_000,
        );
        let renewed = ending
            .iter()
            .filter(|(_, has_more, _)| *has_more)
            .map(|(id, ..)| *id)
            .collect();
        self.propose(Command::Balance(Box::new(BalanceOrder::Renew(renewed))));
        let over = ending
            .into_iter()
            .filter(|(_, has_more, left_ms)| !has_more && *left_ms <= 500);
        for (call, ..) in over {
            self.hang_up(call);
        }
    }

    fn balance(&self) -> Balance {
        self.cluster
            .state
            .balance(&name("house"))
            .cloned()
            .unwrap_or_default()
    }

    /// The balance and what is set aside.
    fn figures(&self) -> (String, String) {
        let balance = self.balance();
        (balance.money.to_string(), balance.reserved.to_string())
    }

    /// The sum of all records.
    fn billed(&self) -> i64 {
        let amounts = self
            .cluster
            .state
            .cdrs()
            .filter_map(|(_, cdr)| cdr.price.as_ref()?.amount);
        amounts.map(|amount| i64::try_from(amount.0).unwrap()).sum()
    }
}

fn refused(kind: LimitedBy, scope: &str) -> Call {
    Call::Limited(record::Limited {
        kind,
        scope: name(scope),
        limit: 0,
        egress: false,
        retry_after_s: 0,
    })
}

fn figures(balance: &str, reserved: &str) -> (String, String) {
    (balance.to_owned(), reserved.to_owned())
}

fn live_ids(state: &cluster::State) -> Vec<record::CallId> {
    state.live().iter().map(cluster::LiveCall::id).collect()
}

#[test]
fn the_last_money_is_for_one_call_and_free_again_when_that_is_not_answered() {
    let mut prepaid = Prepaid::new(2, Some("0"), tariff([60, 60], "0.06", "0"));
    assert_eq!(
        prepaid.call(1, NUMBER).1,
        refused(LimitedBy::Credit, "house")
    );
    assert_eq!(prepaid.pay("1", "0.10", "EUR"), Outcome::Done);
    let first = prepaid.admitted();
    assert_eq!(prepaid.figures(), figures("0.1", "0.06"));
    assert_eq!(
        prepaid.call(2, NUMBER).1,
        refused(LimitedBy::Credit, "house"),
        "at any node"
    );
    prepaid.hang_up(first);
    assert_eq!(prepaid.figures(), figures("0.1", "0"));
    let second = prepaid.admitted();
    prepaid.answer(second);
    prepaid.pass(10_000);
    prepaid.hang_up(second);
    assert_eq!(prepaid.figures(), figures("0.04", "0"));
    // Nothing is set aside for a number that can't be paid, and none is called.
    assert_eq!(
        prepaid.call(1, "+32201234567").1,
        refused(LimitedBy::Unpriced, "t")
    );
    assert_eq!(prepaid.figures(), figures("0.04", "0"));
}

#[test]
fn a_call_goes_on_as_long_as_there_is_money_and_no_longer() {
    // 60 × 0.001 a minute, and 0.01 for the call.
    let mut prepaid = Prepaid::new(1, Some("0.05"), tariff([1, 1], "0.06", "0.01"));
    prepaid.pay("1", "0.05", "EUR");
    let call = prepaid.admitted();
    assert_eq!(prepaid.figures(), figures("0.05", "0.07"));
    prepaid.answer(call);
    prepaid.pass(29_000);
    prepaid.renew_due();
    assert_eq!(
        prepaid.figures(),
        figures("0.05", "0.07"),
        "more than half a minute is left"
    );
    prepaid.pass(6_000);
    prepaid.renew_due();
    // 90 s, all that there is.
    assert_eq!(prepaid.figures(), figures("0.05", "0.1"));
    prepaid.pass(54_000);
    prepaid.renew_due();
    assert!(
        prepaid.cluster.state.call(call).is_some(),
        "a second is left"
    );
    prepaid.pass(600);
    prepaid.renew_due();
    assert!(prepaid.cluster.state.call(call).is_none());
    // 89.6 s count as 90.
    assert_eq!(prepaid.figures(), figures("-0.05", "0"));
}

/// Money limits it no more: it goes on, and what was set aside is free.
#[test]
fn a_call_of_a_tenant_that_has_no_limit_any_more_goes_on() {
    let mut prepaid = Prepaid::new(1, Some("0"), tariff([1, 1], "0.06", "0"));
    prepaid.pay("1", "0.01", "EUR");
    let call = prepaid.admitted();
    prepaid.answer(call);
    prepaid.propose(Command::PutResources(vec![tenant(None)]));
    prepaid.pass(20_000);
    prepaid.renew_due();
    assert!(prepaid.cluster.state.call(call).is_some());
    prepaid.hang_up(call);
    assert_eq!(
        (prepaid.figures(), prepaid.billed()),
        (figures("0.01", "0"), 20_000)
    );
}

/// The call's end is recorded an hour late: the excess is not charged.
#[test]
fn a_call_never_costs_more_than_there_is() {
    let mut prepaid = Prepaid::new(1, Some("0"), tariff([1, 1], "0.06", "0"));
    prepaid.pay("1", "0.1", "EUR");
    let call = prepaid.admitted();
    prepaid.answer(call);
    prepaid.pass(3_600_000);
    prepaid.hang_up(call);
    assert_eq!(prepaid.figures(), figures("0", "0"));
    let (_, cdr) = prepaid.cluster.state.cdrs().last().unwrap();
    assert_eq!(
        cdr.price.as_ref().unwrap().amount,
        Some(money("0.1")),
        "the record has what was taken"
    );
    assert_eq!(cdr.events, ["balance-used-up"]);
}

#[test]
fn an_emergency_call_needs_no_money() {
    let mut prepaid = Prepaid::new(1, Some("0"), tariff([1, 1], "0.06", "0"));
    let (home, _, epoch) = prepaid.cluster.home("n1");
    let call = CallId::new(Incarnation(1), 77);
    let command = CallCommand::Admit(
        record::Admit {
            emergency: true,
            ..admit(77, "t", &["g"])
        }
        .into(),
    );
    let outcome = prepaid.propose(Command::Call {
        call,
        home,
        epoch: Epoch(epoch),
        command,
    });
    assert_eq!(outcome, Outcome::Call(Call::Target(0)));
}

#[test]
fn a_payment_counts_once_and_an_id_is_for_one_payment() {
    let mut prepaid = Prepaid::new(1, Some("0"), tariff([1, 1], "0.06", "0"));
    for _ in 0..3 {
        assert_eq!(prepaid.pay("INV-1", "50", "EUR"), Outcome::Done);
    }
    assert_eq!(prepaid.figures().0, "50");
    let id = "INV-1".to_owned();
    let paid = "50 EUR".to_owned();
    assert_eq!(
        prepaid.pay("INV-1", "60", "EUR"),
        Outcome::Refused(Refused::PaymentIdReused { id, paid })
    );
    let other = Refused::OtherCurrency {
        tenant: name("house"),
        currency: "EUR".to_owned(),
    };
    assert_eq!(prepaid.pay("INV-2", "60", "USD"), Outcome::Refused(other));
    let too_much = Refused::RefundTooLarge {
        tenant: name("house"),
        free: money("50"),
    };
    assert_eq!(
        prepaid.pay("back-1", "-50.01", "EUR"),
        Outcome::Refused(too_much)
    );
    assert_eq!(prepaid.pay("back-1", "-50", "EUR"), Outcome::Done);
    // A balance without money can change its currency.
    assert_eq!(prepaid.pay("INV-2", "60", "USD"), Outcome::Done);
    assert_eq!(prepaid.call(1, NUMBER).1, refused(LimitedBy::Unpriced, "t"));
    let payment = Payment {
        id: "1".to_owned(),
        amount: Sum(1),
        at: WallTime(0),
    };
    let order = BalanceOrder::Pay {
        tenant: name("nobody"),
        currency: "EUR".to_owned(),
        payment,
    };
    let unknown = Refused::UnknownTenant(name("nobody"));
    assert_eq!(
        prepaid.propose(Command::Balance(Box::new(order))),
        Outcome::Refused(unknown)
    );
}

/// The twin: a tenant without credit pays later, and nothing is kept of its calls.
#[test]
fn calls_of_a_tenant_without_credit_leave_no_trace() {
    let mut prepaid = Prepaid::new(1, None, tariff([1, 1], "0.06", "0"));
    let call = prepaid.admitted();
    prepaid.answer(call);
    prepaid.pass(10_000);
    prepaid.hang_up(call);
    assert!(prepaid.billed() > 0 && prepaid.cluster.state.balance(&name("house")).is_none());
}

#[test]
fn snapshots_and_backups_keep_balances() {
    let mut prepaid = Prepaid::new(2, Some("1"), tariff([1, 1], "0.06", "0"));
    prepaid.pay("INV-1", "50", "EUR");
    let call = prepaid.admitted();
    prepaid.answer(call);
    let state = &prepaid.cluster.state;
    let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
    let (_, copy) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(copy.balance(&name("house")), state.balance(&name("house")));
    assert_eq!(
        copy.expiring_reservations(&live_ids(&copy), copy.time(), 60_000)
            .len(),
        1
    );
    assert_eq!(
        (copy.digest(), copy.full_digest()),
        (state.digest(), state.full_digest())
    );
    assert!(copy.is_consistent());

    let backup = Restore::read(&state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    let [(of, kept)] = backup.balances() else {
        panic!("{:?}", backup.balances())
    };
    assert_eq!(
        (kept.money.to_string(), kept.reserved),
        ("50".to_owned(), Money(0)),
        "its calls are over"
    );
    let restore = Command::Balance(Box::new(BalanceOrder::Restore(of.clone(), kept.clone())));
    let mut other = Prepaid::new(1, Some("1"), tariff([1, 1], "0.06", "0"));
    assert_eq!(other.propose(restore.clone()), Outcome::Done);
    assert_eq!(
        other.pay("INV-1", "50", "EUR"),
        Outcome::Done,
        "it was paid in the other cluster"
    );
    assert_eq!(other.figures(), figures("50", "0"));
    assert_eq!(other.propose(restore), Outcome::Refused(Refused::NotEmpty));
}

#[test]
fn no_credit_is_taken_while_a_node_knows_none() {
    let cluster = TestCluster::new(1);
    let refused = cluster.state.version().can_read(&[tenant(Some("1"))]);
    assert!(matches!(refused, Err(ApplyError::TooNew { key, .. }) if key == "credit"));
    assert_eq!(cluster.state.version().can_read(&[tenant(None)]), Ok(()));
}

#[derive(Clone, Debug)]
enum Step {
    Call(u64),
    Answer(usize),
    HangUp(usize),
    /// Time, in milliseconds, after which the nodes look after their calls, or do not.
    Pass(u64, bool),
    /// A node dies, and begins anew.
    Die(u64),
    Pay(i64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..=3u64).prop_map(Step::Call),
        3 => (0..8usize).prop_map(Step::Answer),
        2 => (0..8usize).prop_map(Step::HangUp),
        4 => (1..90_000u64, any::<bool>()).prop_map(|(ms, renews)| Step::Pass(ms, renews)),
        1 => (1..=3u64).prop_map(Step::Die),
        1 => (-200_000..400_000i64).prop_map(Step::Pay),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

    /// Despite node failures and late ends, no tenant exceeds its credit, and its balance equals its payments minus the
    /// amounts in its CDRs.
    #[test]
    fn spending_never_exceeds_the_available_money(
        credit in 0..200_000u64,
        increments in prop_oneof![Just([1, 1]), Just([60, 1]), Just([30, 6]), Just([60, 60])],
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let credit = Money(credit);
        let mut prepaid = Prepaid::new(3, Some(&credit.to_string()), tariff(increments, "0.061", "0.007"));
        let mut live = Vec::<CallId>::new();
let mut paid = 0;
        for (n, step) in steps.into_iter().enumerate() {
            match step {
                Step::Call(node) if prepaid.cluster.home(&format!("n{node}")).1 == Some(node) => {
                    let (call, outcome) = prepaid.call(node, NUMBER);
                    if outcome == Call::Target(0) {
                        live.push(call);
                    }
                }
            Step::Answer(which) => {
                if let Some(call) = live.get(which) {
                    prepaid.answer(*call);
                }
            }
            Step::HangUp(which) => {
                if let Some(call) = live.get(which) {
                    prepaid.hang_up(*call);
                }
            }
                Step::Pass(ms, renews) => {
                    prepaid.pass(ms);
                    if renews {
                        prepaid.renew_due();
                    }
                }
                Step::Die(node) => {
                    prepaid.cluster.evict(node);
                    prepaid.cluster.boot(node, &[]);
                }
                Step::Pay(amount) => {
                    let outcome = prepaid.pay(&n.to_string(), &Sum(amount).to_string(), "EUR");
                    paid += if outcome == Outcome::Done { amount } else { 0 };
                }
                Step::Call(_) => {}
            }
            live.retain(|call| prepaid.cluster.state.call(*call).is_some());
            let balance = prepaid.balance();
            prop_assert_eq!(balance.money.0, paid - prepaid.billed());
            let owed = i64::try_from(credit.0).unwrap() + balance.money.0;
            prop_assert!(owed >= i64::try_from(balance.reserved.0).unwrap(), "{:?}", balance);
        }
        for call in live { prepaid.hang_up(call); }
        prop_assert_eq!(prepaid.balance().reserved, Money(0));
    }
}

#[test]
fn a_forwarded_leg_is_paid_by_its_trunk_or_skipped() {
    let mut prepaid = Prepaid::new(1, Some("0"), tariff([60, 60], "0.06", "0"));
    assert_eq!(prepaid.propose(Command::RaiseVersion(14)), Outcome::Done);
    let forward = |prepaid: &mut Prepaid, targets: &[&str]| {
        prepaid.calls += 1;
        let mut admit = admit(prepaid.calls, "outsider", targets);
        let payer = trunk::Forwarded {
            routing_number: None,
            rating: None,
            trunk: name("t"),
            tenant: Some(name("house")),
            called: NUMBER.into(),
            windows: vec![name("t")],
        };
        admit.plan.targets[0].forwarded = Some(Box::new(payer));
        admit.started_at = prepaid.wall();
        let call = CallId::new(Incarnation(1), prepaid.calls);
        let (home, _, epoch) = prepaid.cluster.home("n1");
        let command = CallCommand::Admit(admit.into());
        (
            call,
            prepaid.propose(Command::Call {
                call,
                home,
                epoch: Epoch(epoch),
                command,
            }),
        )
    };
    assert_eq!(
        forward(&mut prepaid, &["g"]).1,
        Outcome::Call(refused(LimitedBy::Credit, "house"))
    );
    assert_eq!(
        forward(&mut prepaid, &["g", "g"]).1,
        Outcome::Call(Call::Target(1))
    );
    prepaid.pay("1", "0.10", "EUR");
    let (call, outcome) = forward(&mut prepaid, &["g"]);
    assert_eq!(
        (outcome, prepaid.figures()),
        (Outcome::Call(Call::Target(0)), figures("0.1", "0.06"))
    );
    assert_eq!(
        prepaid
            .cluster
            .state
            .usage(&trunk::Scope::Trunk(name("t")))
            .day,
        1
    );
    prepaid.answer(call);
    prepaid.pass(10_000);
    prepaid.hang_up(call);
    assert_eq!(
        (prepaid.figures(), prepaid.billed()),
        (figures("0.04", "0"), 60_000)
    );
}

impl Prepaid {
    /// One node at the newest version.
    fn of_today(credit: Option<&str>, tariff: Resource) -> Prepaid {
        let mut prepaid = Prepaid::new(1, credit, tariff);
        assert_eq!(
            prepaid.propose(Command::RaiseVersion(cluster::APPLY_VERSION)),
            Outcome::Done
        );
        prepaid
    }

    fn put(&mut self, resource: Resource) {
        assert!(matches!(
            self.propose(Command::PutResources(vec![resource])),
            Outcome::Put(Ok(_))
        ));
    }

    /// Continues from a snapshot of the state.
    fn reload(&mut self) {
        let bytes: Vec<u8> = self
            .cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        let (_, copy) = State::from_snapshot(&bytes).expect("it is whole");
        assert_eq!(copy.full_digest(), self.cluster.state.full_digest());
        self.cluster.state = copy;
    }

    fn talk(&mut self, call: CallId, seconds: u64) {
        for _ in 0..seconds * 4 {
            self.pass(250);
            self.renew_due();
        }
        self.hang_up(call);
    }

    fn answered(&mut self) -> CallId {
        let call = self.admitted();
        self.answer(call);
        call
    }
}

fn capped(per_hour: &str, per_day: &str) -> Resource {
    let cap_per_hour = Some(money(per_hour));
    let cap_per_day = Some(money(per_day));
    Resource::Tenant(Box::new(Tenant {
        name: name("house"),
        cap_per_hour,
        cap_per_day,
        ..Tenant::default()
    }))
}

#[test]
fn a_call_keeps_its_rate_when_the_tariff_changes() {
    // At version 15 that is the rate of its answer: 100 s at 0.06 a minute, and 100 s at 0.6. Later it is that of its admission.
    for (version, balance) in [(15, "-1.1"), (cluster::APPLY_VERSION, "-0.2")] {
        let mut prepaid = Prepaid::new(1, Some("10"), tariff([1, 1], "0.06", "0"));
        assert_eq!(
            prepaid.propose(Command::RaiseVersion(version)),
            Outcome::Done
        );
        let early = prepaid.answered();
        let ringing = prepaid.admitted();
        prepaid.put(tariff([1, 1], "0.6", "0"));
        prepaid.answer(ringing);
        prepaid.put(tariff([60, 60], "6", "1"));
        prepaid.reload();
        prepaid.talk(early, 100);
        prepaid.hang_up(ringing);
        assert_eq!(prepaid.figures(), (balance.to_owned(), "0".to_owned()));
        let billed = prepaid
            .cluster
            .state
            .cdrs()
            .map(|(_, cdr)| cdr.price.as_ref().unwrap().billed_s);
        assert_eq!(billed.collect::<Vec<_>>(), [Some(100), Some(100)]);
    }
}

#[test]
fn caps_count_the_last_hour_and_the_last_24_hours() {
    const MINUTE: u64 = 60_000;
    // A second costs 0.01.
    let mut prepaid = Prepaid::of_today(None, tariff([1, 1], "0.6", "0"));
    prepaid.put(capped("1", "1.5"));
    let call = prepaid.answered();
    prepaid.talk(call, 110);
    assert_eq!(prepaid.billed(), 1_000_000, "it was ended after 100 s");
    assert_eq!(
        prepaid.call(1, NUMBER).1,
        refused(LimitedBy::CapPerHour, "house")
    );
    prepaid.pass(59 * MINUTE);
    prepaid.reload();
    assert_eq!(
        prepaid.call(1, NUMBER).1,
        refused(LimitedBy::CapPerHour, "house")
    );
    prepaid.pass(2 * MINUTE);
    let call = prepaid.answered();
    assert_eq!(
        prepaid.call(1, NUMBER).1,
        refused(LimitedBy::CapPerDay, "house"),
        "the rest is reserved"
    );
    prepaid.talk(call, 60);
    assert_eq!(prepaid.billed(), 1_500_000);
    prepaid.pass(22 * 60 * MINUTE);
    assert_eq!(
        prepaid.call(1, NUMBER).1,
        refused(LimitedBy::CapPerDay, "house")
    );
    prepaid.pass(60 * MINUTE);
    assert_eq!(
        prepaid.cluster.state.spent(&name("house")),
        [money("0"), money("0.5")]
    );
    prepaid.admitted();
    assert_eq!(
        prepaid.balance().money,
        Sum(0),
        "without credit nothing is taken from a balance"
    );
}

/// The band `peak`. A test begins at 08:00 in UTC.
fn peak(hours: &str) -> Resource {
    Resource::Schedule(Box::new(trunk::Schedule {
        name: name("peak"),
        hours: vec![trunk::Hours::parse(hours).expect("hours")],
        ..Default::default()
    }))
}

/// The tariff `cost`, in which a minute costs 0.03 outside the band.
fn cost(at_peak: &str) -> Resource {
    let rate = |price: &str| Rate {
        prefix: "+31".into(),
        per_minute: money(price).into(),
        ..Default::default()
    };
    let mut in_band = rate(at_peak);
    in_band.band = Some(name("peak"));
    let mut tariff = Tariff {
        name: name("cost"),
        currency: "EUR".to_owned(),
        rates: vec![rate("0.03"), in_band].into(),
        ..Default::default()
    };
    tariff.bands = vec![name("peak")];
    Resource::Tariff(tariff)
}

/// A tenant that pays twice the cost: 0.001 a second, 0.01 from 08:01 on, and at least 0.08.
fn resold(credit: &str) -> Prepaid {
    let mut prepaid = Prepaid::of_today(Some(credit), tariff([1, 1], "0", "0"));
    let mut retail = Tariff {
        name: name("nl"),
        currency: "EUR".to_owned(),
        ..Default::default()
    };
    retail.base = Some(name("cost"));
    retail.margin_percent = trunk::Percent::parse("100");
    retail.minimum = Some(money("0.08").into());
    for resource in [peak("08:01-18:00"), cost("0.3"), Resource::Tariff(retail)] {
        prepaid.put(resource);
    }
    prepaid
}

#[test]
fn a_call_that_rings_into_a_dearer_band_lasts_as_long_as_its_money() {
    assert_eq!(
        resold("0.079").call(1, NUMBER).1,
        refused(LimitedBy::Credit, "house")
    );
    let mut prepaid = resold("0.2");
    prepaid.pass(55_000);
    let call = prepaid.admitted();
    assert_eq!(prepaid.figures().1, "0.08");
    prepaid.pass(10_000);
    prepaid.answer(call);
    assert_eq!(prepaid.figures().1, "0.2");
    prepaid.talk(call, 60);
    let (_, cdr) = prepaid.cluster.state.cdrs().next().unwrap();
    let price = cdr.price.as_ref().unwrap();
    assert_eq!(
        (price.billed_s, price.band.as_deref()),
        (Some(20), Some("peak"))
    );
    assert_eq!(prepaid.billed(), 200_000);
}

#[test]
fn a_call_that_rings_into_a_band_that_it_cannot_afford_costs_its_reservation() {
    let mut prepaid = resold("0.6");
    let Resource::Tariff(mut dear) = cost("0.5") else {
        panic!("it is a tariff")
    };
    dear.increments = [60, 60];
    prepaid.put(Resource::Tariff(dear));
    prepaid.pass(55_000);
    let call = prepaid.admitted();
    assert_eq!(prepaid.figures().1, "0.08");
    // Its first minute now costs 1.00.
    prepaid.pass(10_000);
    prepaid.answer(call);
    prepaid.talk(call, 1);
    assert_eq!(prepaid.billed(), 80_000);
    assert_eq!(prepaid.figures(), ("-0.08".to_owned(), "0".to_owned()));
}

#[test]
fn a_call_keeps_its_rate_when_the_base_or_the_band_changes() {
    for change in [cost("3"), peak("20:00-21:00")] {
        let mut prepaid = resold("100");
        prepaid.pass(60_000);
        let call = prepaid.answered();
        prepaid.put(change);
        prepaid.reload();
        prepaid.talk(call, 100);
        assert_eq!(prepaid.figures(), ("-1".to_owned(), "0".to_owned()));
    }
}
