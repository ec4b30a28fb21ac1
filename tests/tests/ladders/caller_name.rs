//! Calls that wait for the look-up of the caller's name.

use std::time::Duration;

use tests::ladder::Ladder;

use super::{cluster, peers};

/// A number with a name look-up whose server does not respond.
fn with_slow_lookup() -> Ladder {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "delivery.targets = ['sip:192.0.2.1']");
    ladder.add(
        "cnam = { url = 'https://cnam.example.net/{number}', timeout = '2s' }
         number = [{ e164 = '+12065550201', trunk = 'pbx', cnam_lookup = true }]",
    );
    ladder.outside().delay_pages(Duration::from_secs(60));
    ladder
}

#[test]
fn a_call_that_is_cancelled_during_a_lookup_rings_nowhere() {
    let ladder = with_slow_lookup();
    let [pbx, carrier] = peers(&ladder);

    let caller = carrier.calls("+12065550201");
    ladder.wait(Duration::from_secs(1));
    assert_eq!(ladder.outside().fetched().len(), 1);
    caller.sends("CANCEL").receives(200).receives(487);

    ladder.wait(Duration::from_secs(5));
    pbx.is_not_called();
    let record = ladder.record();
    assert_eq!(record["sip_status"], 487);
    assert_eq!(record["hangup_by"], "caller");
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn a_node_that_dies_during_a_lookup_leaves_one_call() {
    let ladder = with_slow_lookup();
    let [pbx, carrier] = peers(&ladder);
    let caller = carrier
        .invite("+12065550201")
        .with("From: \"Alice\" <sip:+12065550177@example.com>;tag=1")
        .send();
    ladder.wait(Duration::from_millis(500));
    assert_eq!(ladder.outside().fetched().len(), 1);
    ladder.kill(ladder.holder());

    pbx.within(10)
        .is_called()
        .with("From: \"Alice\"")
        .responds(486);
    caller.receives(486);
    pbx.is_not_called();
    assert!(ladder.outside().fetched().len() <= 1);
    let record = ladder.record();
    assert_eq!(record["sip_status"], 486);
    assert_eq!(record["attempts"].as_array().map(Vec::len), Some(1));
    ladder.all_is_over_and_recorded(1);
}
