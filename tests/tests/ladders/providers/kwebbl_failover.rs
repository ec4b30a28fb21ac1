//! KW: two registrations, and the failover dial plan.

use tests::ladder::{Ladder, Peer};

use super::kwebbl::{FAR, OWN, peers};
use super::{call, connect, seconds};

/// The example's failover target.
pub(super) fn plan(ladder: &Ladder) -> Peer<'_> {
    ladder.udp("192.0.2.50")
}

#[test]
fn kw1_kw2_kw3_the_second_account_is_tried_when_the_first_is_unavailable() {
    let ladder = Ladder::example("kwebbl");
    let [first, second, carrier] = peers(&ladder);
    call(carrier.invite(OWN), second.registered());
    first.register(30).send().receives(200);
    call(carrier.invite(OWN), first);
    second.is_not_called();

    let a = carrier.calls(OWN);
    first.is_called();
    second.within(5).answers(a).hangs_up_on(a);

    ladder.wait(seconds(35));
    call(carrier.invite(OWN), second);
    first.is_not_called();
}

#[test]
fn kw4_the_dial_plan_runs_when_both_accounts_are_unreachable() {
    let ladder = Ladder::example("kwebbl");
    let [first, second, carrier] = peers(&ladder);
    let plan = plan(&ladder);
    call(carrier.invite(OWN), plan);
    let pbxs = [first.registered(), second.registered()];
    let a = carrier.calls(OWN);
    for pbx in pbxs {
        pbx.within(5).is_called();
    }
    plan.within(5).answers(a);
}

#[test]
fn kw5_kw7_the_dial_plan_runs_on_a_malfunction_and_not_after_ringing() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    let plan = plan(&ladder);
    pbx.registered();
    for status in [408, 500, 503] {
        let a = carrier.calls(OWN);
        pbx.is_called().responds(status);
        plan.answers(a).hangs_up_on(a);
    }
    for status in [486, 603, 404] {
        let a = carrier.calls(OWN);
        pbx.is_called().responds(status);
        a.receives(status);
    }
    let rings_and_fails = || {
        let a = carrier.calls(OWN);
        let b = pbx.is_called().responds(180);
        a.receives(180);
        b.responds(500);
        a
    };
    rings_and_fails().receives(500);
    plan.is_not_called();
    ladder.set("trunk bakery", "delivery.after_progress = 'continue'");
    plan.answers(rings_and_fails());
}

#[test]
fn kw6_a_full_trunk_runs_the_dial_plan_also_when_it_is_a_flow() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "limits.concurrent = 1");
    let [pbx, _, carrier] = peers(&ladder);
    let plan = plan(&ladder);
    connect(pbx.registered().invite(FAR), carrier);
    call(carrier.invite(OWN), plan);
    ladder.add("[[flow]]\nname = 'plan'\nsteps = [{ connect = 'sip:night@192.0.2.50:5060' }]");
    ladder.set("trunk bakery", "delivery.failover = ['flow:plan']");
    assert_eq!(call(carrier.invite(OWN), plan).user(), "night");
    pbx.is_not_called();
}

#[test]
fn kw27_kw30_options_marks_an_account_down_and_after_two_answers_up() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "probe.interval = '5s'");
    let [first, second, carrier] = peers(&ladder);
    second.registered();
    first.registered().answers_by_itself(&[]);
    ladder.wait(seconds(40));
    call(carrier.invite(OWN), second.within(1));

    // At most one probe is answered within this time.
    first.answers_by_itself(&["OPTIONS"]);
    ladder.wait(seconds(3));
    call(carrier.invite(OWN), second.within(1));
    first.is_not_called();
    ladder.wait(seconds(15));
    call(carrier.invite(OWN), first);
}

#[test]
fn kw29_a_registration_outlives_its_node() {
    let ladder = Ladder::example("kwebbl");
    let [pbx, _, carrier] = peers(&ladder);
    pbx.registered();
    ladder.take_over();
    call(carrier.invite(OWN), pbx);
}

#[test]
fn ringing_stops_the_progress_timer() {
    let ladder = Ladder::example("kwebbl");
    ladder.set("trunk bakery", "timers.progress = '3s'");
    let [first, second, carrier] = peers(&ladder);
    second.registered();
    first.registered();
    let a = carrier.calls(OWN);
    let b = first
        .is_called()
        .responds(100)
        .receives_nothing(2)
        .responds(180);
    a.receives(180).receives_nothing(5);
    b.answers(a);

    let a = carrier.calls(OWN);
    first
        .is_called()
        .responds(100)
        .receives_nothing(2)
        .receives("CANCEL");
    second.answers(a);
}
