//! What one call has shown about a PBX counts for the next.

use super::*;

const MEMBERS: &str = "
    group = [{ name = 'sites' }]
    member = [
        { name = 'a', trunk = 'desk', target = 'sip:192.0.2.21:5060', groups = ['sites'] },
        { name = 'b', trunk = 'desk', target = 'sip:192.0.2.22:5060', groups = ['sites'] },
    ]";

fn with_group(keys: &str) -> Ladder {
    let ladder = cluster("access.networks = ['192.0.2.0/24']");
    ladder.add(MEMBERS);
    ladder.set("group sites", keys);
    deliver_to(&ladder, &["group:sites"]);
    ladder
}

fn with_list() -> Ladder {
    let ladder = cluster("access.networks = ['192.0.2.0/24']");
    deliver_to(&ladder, &["sip:192.0.2.21:5060", "sip:192.0.2.22:5060"]);
    ladder
}

/// The carrier, and both PBXs.
fn sites(ladder: &Ladder) -> [Peer<'_>; 3] {
    ["198.51.100.10", "192.0.2.21", "192.0.2.22"].map(|address| ladder.udp(address))
}

#[track_caller]
fn takes_a_call(carrier: Peer<'_>, pbx: Peer<'_>) {
    let caller = carrier.calls(NUMBER);
    caller.hangs_up_on(pbx.answers(caller));
}

#[test]
fn a_silent_member_goes_last_on_every_node_for_half_a_minute() {
    let ladder = with_group("strategy = 'in-order'");
    let [carrier, a, b] = sites(&ladder);
    let caller = carrier.calls(NUMBER);
    a.is_called();
    caller.hangs_up_on(b.within(10).answers(caller));
    let state = ladder.api().get("/v1/presence/a");
    assert_eq!([&state["activity"], &state["reason"]], ["missed", "silent"]);

    ladder.take_over();
    takes_a_call(carrier, b);
    a.is_not_called();
    ladder.wait(seconds(30));
    takes_a_call(carrier, a);
}

#[test]
fn retry_after_holds_for_a_group_and_for_a_list_but_loses_no_call() {
    for start in [|| with_group("strategy = 'in-order'"), with_list] {
        let ladder = start();
        let [carrier, a, b] = sites(&ladder);
        let caller = carrier.calls(NUMBER);
        a.is_called().response(503).with("Retry-After: 20").send();
        caller.hangs_up_on(b.answers(caller));
        takes_a_call(carrier, b);
        a.is_not_called();
        ladder.wait(seconds(20));
        takes_a_call(carrier, a);

        let caller = carrier.calls(NUMBER);
        a.is_called().response(503).with("Retry-After: 20").send();
        caller.hangs_up_on(b.answers(caller));
        let caller = carrier.calls(NUMBER);
        b.is_called().responds(503);
        caller.hangs_up_on(a.answers(caller));
    }
}

#[test]
fn a_refusal_counts_only_under_fewest_calls_and_a_busy_callee_never() {
    for (strategy, status, offers) in [
        ("fewest-calls", 503, 1..=3),
        ("fewest-calls", 486, 5..=6),
        ("in-order", 503, 6..=6),
    ] {
        let ladder = with_group(&format!("strategy = '{strategy}'\nhunt = true"));
        let [carrier, a, b] = sites(&ladder);
        let mut offered = 0;
        // The calls stay up, so the PBX that refuses always has the fewest.
        for _ in 0..6 {
            let caller = carrier.calls(NUMBER);
            if let Some(leg) = a.within(1).next_call() {
                leg.responds(status);
                offered += 1;
            }
            b.answers(caller);
        }
        assert!(offers.contains(&offered), "{strategy} {status}: {offered}");
    }
}

#[test]
fn a_busy_member_ends_the_call_unless_its_group_hunts() {
    let ladder = with_group("strategy = 'in-order'");
    let [carrier, a, b] = sites(&ladder);
    let caller = carrier.calls(NUMBER);
    a.is_called().responds(486);
    caller.receives(486);
    b.is_not_called();

    ladder.set("group sites", "hunt = true");
    let caller = carrier.calls(NUMBER);
    a.is_called().responds(486);
    b.answers(caller);
}
