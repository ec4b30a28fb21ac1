//! The sentences of `tests/requirements.table` on the wire. Each test begins with a file of `deploy/examples` as it is shipped,
//! and changes only the settings that its sentence is about. Expected values are those of the sentences.

mod end_to_end;
mod exotel;
mod flip;
mod flowroute;
mod flowroute_media;
mod kwebbl;
mod kwebbl_failover;
mod portasip;

use std::time::Duration;

use tests::ladder::{Draft, Ladder, Leg, Message, Peer};

/// The caller's number, unless a peer is given another.
const CALLER: &str = "+14155551234";
const T38: &str = "m=image PORT udptl t38\na=T38FaxVersion:0\na=T38MaxBitRate:14400\n\
                   a=T38FaxRateManagement:transferredTCF\na=T38FaxUdpEC:t38UDPFEC";

/// Every example has this carrier.
fn carrier(ladder: &Ladder) -> Peer<'_> {
    ladder.udp("198.51.100.10")
}

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Sends an INVITE, which this peer answers. Returns the caller's leg and the callee's.
#[track_caller]
fn connect<'a>(invite: Draft<'a>, callee: Peer<'a>) -> (Leg<'a>, Leg<'a>) {
    let a = invite.send();
    (a, callee.answers(a))
}

/// A whole call to this peer. Returns the INVITE that it received.
#[track_caller]
fn call<'a>(invite: Draft<'a>, callee: Peer<'a>) -> Message {
    let (a, b) = connect(invite, callee);
    a.hangs_up_on(b);
    b.first()
}

/// Sends a request that is refused with this status. Returns the response.
#[track_caller]
fn refused(request: Draft<'_>, status: u16) -> Message {
    request.send().receives(status).last()
}

/// Asserts that a field of a record contains a text.
#[track_caller]
fn assert_has(field: &serde_json::Value, text: &str) {
    assert!(field.to_string().contains(text), "no {text:?} in {field}");
}
