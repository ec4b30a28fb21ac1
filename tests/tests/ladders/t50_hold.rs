//! The network between the nodes breaks while a call is put on hold.

use std::time::Duration;

use super::{NUMBER, cluster, peers};

/// The holder is cut off, and stops sending when its lease ends. The successor answers the PBX's retransmitted re-INVITE, and
/// keeps the call when the network is whole again.
#[test]
fn partition_during_a_hold() {
    let ladder = cluster(6);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(NUMBER);
    let b = carrier.answers(a);
    let first = ladder.holder();

    ladder.wait(Duration::from_secs(1));
    ladder.isolate(first);
    ladder.wait(Duration::from_millis(400));
    a.request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=sendonly")
        .send();
    b.within(8).receives("INVITE").with("a=sendonly").answers(a);
    a.with("a=recvonly");
    assert_ne!(ladder.holder(), first);

    ladder.heal();
    a.receives_nothing(3);
    b.receives_nothing(3);
    a.hangs_up_on(b);
    ladder.all_is_over_and_recorded(1);
}
