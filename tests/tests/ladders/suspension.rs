//! Suspension and block lists, through three nodes.

use std::time::Duration;

use tests::ladder::Ladder;
use trunk::{ListChange, ListId, ListKind, Name, Pattern};

use super::{NUMBER, cluster, peers};

const OWN: &str = "+31205550100";

fn with_number(seed: u64) -> Ladder {
    let ladder = cluster(seed);
    ladder.add(&format!(
        "[emergency]\nnumbers = ['112']\ngateways = ['first']\n[[tenant]]\nname = 'house'\n[[tenant]]\nname = 'barn'\n\
         [[number]]\ne164 = '{OWN}'\ntrunk = 'pbx'"
    ));
    ladder.set(
        "trunk pbx",
        "tenant = 'house'\ndelivery.targets = ['sip:192.0.2.1:5060']",
    );
    ladder
}

#[test]
fn a_suspension_ends_calls_only_with_hang_up_and_never_an_emergency_call() {
    let ladder = with_number(1);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(NUMBER);
    let b = carrier.answers(a);
    let incoming = carrier.calls(OWN);
    let delivered = pbx.answers(incoming);

    ladder.set("tenant house", "suspended = true");
    a.receives_nothing(2);
    pbx.calls(NUMBER)
        .receives(403)
        .with("tenant house is suspended");
    carrier.calls(OWN).receives(480);
    let help = pbx.calls("112");
    let service = carrier.answers(help);

    ladder.set("tenant house", "hang_up = true");
    for leg in [a, b, incoming, delivered] {
        leg.receives("BYE").responds(200);
    }
    assert_eq!(ladder.record()["reason"], "suspended");
    help.receives_nothing(20).hangs_up_on(service);

    ladder.set("tenant house", "suspended = false");
    let a = pbx.calls(NUMBER);
    let b = carrier.answers(a);
    a.receives_nothing(2).hangs_up_on(b);
}

/// The call's node is dead when the suspension is committed, so only its successor can end the call.
#[test]
fn a_call_is_ended_by_the_node_that_takes_it_over() {
    let ladder = with_number(2);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(NUMBER);
    let b = carrier.answers(a);
    ladder.wait(Duration::from_millis(200));
    ladder.kill(ladder.holder());
    ladder.set("trunk pbx", "suspended = true\nhang_up = true");
    a.within(5).receives("BYE").responds(200);
    b.receives("BYE").responds(200);
    ladder.all_is_over_and_recorded(1);
}

/// The carrier has not responded, so the successor can't know whether the INVITE has left.
#[test]
fn a_successor_does_not_dial_for_a_call_that_a_suspension_ends() {
    // With some delays the node dies before its next maintenance tick, which would end the call.
    for delay_ms in [0, 80, 160] {
        let ladder = with_number(2);
        let [pbx, carrier] = peers(&ladder);
        ladder.wait(Duration::from_millis(delay_ms));
        let caller = pbx.calls(NUMBER);
        ladder.lose_datagrams_of("198.51.100.1", Duration::from_millis(60));
        ladder.set("trunk pbx", "suspended = true\nhang_up = true");
        ladder.kill(ladder.holder());
        caller.within(5).receives(503).with("suspended");
        carrier.receives("CANCEL").responds(481);
        carrier.is_not_called();
        ladder.all_is_over_and_recorded(1);
    }
}

fn block(ladder: &Ladder, tenant: Option<&str>, kind: ListKind, entry: &str) {
    let list = ListId {
        tenant: tenant.and_then(|name| Name::new(name).ok()),
        kind,
    };
    let change = ListChange {
        list,
        add: Pattern::parse(entry, None).into_iter().collect(),
        remove: Vec::new(),
    };
    ladder.at(ladder.holder(), |node| {
        let node = node.clone();
        tokio::spawn(async move { node.cluster().change_blocklist(change).await });
    });
    ladder.wait(Duration::from_millis(500));
}

#[test]
fn block_lists_hold_for_their_tenant_after_a_takeover() {
    let ladder = with_number(3);
    let [pbx, carrier] = peers(&ladder);
    let carrier = carrier.named("+31612345678");
    block(&ladder, Some("barn"), ListKind::Callers, "+316*");
    let incoming = carrier.calls(OWN);
    incoming.hangs_up_on(pbx.answers(incoming));

    block(&ladder, Some("house"), ListKind::Callers, "+31612345678");
    block(&ladder, None, ListKind::Destinations, "+882*");
    ladder.take_over();
    carrier.calls(OWN).receives(603).with("blocklist.callers");
    pbx.calls("+88212345678")
        .receives(403)
        .with("blocklist.destinations");

    // The global list of callers also stops our own trunks.
    block(&ladder, None, ListKind::Callers, "+14155551234");
    pbx.calls(NUMBER).receives(603);
    let help = pbx.calls("112");
    help.hangs_up_on(carrier.answers(help));
}
