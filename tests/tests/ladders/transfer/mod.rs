//! Call transfer. The ladders follow RFC 5589 §6 (blind) and §7 (attended); prices follow from [`RESOURCES`].

mod attended;
mod blind;
mod direct;
mod joined;
mod parties;
mod passed_on;
mod paused;
mod refused;
mod request_order;
mod ringing;
mod takeover;

use std::time::Duration;

use tests::ladder::{Draft, Ladder, Leg, Message, Peer};

/// The PBX's number. A call to it costs 0.01 for each started minute.
const OWN: &str = "+31201234567";
/// The number of the party that is transferred.
const CUSTOMER: &str = "+31612345678";
/// A call to it costs 0.60 for each started minute.
const TARGET: &str = "+493012345678";

const RESOURCES: &str = "
    [[tenant]]
    name = 'acme'
    credit = '100'
    [[tariff]]
    name = 'retail'
    currency = 'EUR'
    increments = [60, 60]
    rates = [
        { prefix = '+3120', incoming = true, per_minute = '0.01' },
        { prefix = '+31', per_minute = '0.06' },
        { prefix = '+49', per_minute = '0.60' },
    ]
    [[trunk]]
    name = 'pbx'
    tenant = 'acme'
    tariff = 'retail'
    access.networks = ['192.0.2.0/24']
    access.methods = ['INVITE', 'BYE', 'OPTIONS', 'UPDATE', 'REFER', 'NOTIFY']
    delivery.targets = ['sip:192.0.2.1:5060']
    destinations.deny_prefixes = ['+49900']
    [[number]]
    e164 = '+31201234567'
    trunk = 'pbx'
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.1:5060']
    networks = ['198.51.100.1/32']";

/// The PBX is the transferor; the customer and the target are behind the carrier.
#[derive(Clone, Copy)]
struct Peers<'a> {
    pbx: Peer<'a>,
    carrier: Peer<'a>,
}

impl<'a> Peers<'a> {
    fn of(ladder: &'a Ladder) -> Peers<'a> {
        Peers {
            pbx: ladder.udp("192.0.2.1").named(OWN),
            carrier: ladder.udp("198.51.100.1").named(CUSTOMER),
        }
    }

    /// The customer calls the PBX. Returns the customer's leg and the agent's.
    #[track_caller]
    fn incoming(self) -> (Leg<'a>, Leg<'a>) {
        let customer = self.carrier.calls(OWN);
        (customer, self.pbx.answers(customer))
    }

    /// The PBX calls a number. Returns the agent's leg and the callee's.
    #[track_caller]
    fn outgoing(self, number: &str) -> (Leg<'a>, Leg<'a>) {
        let agent = self.pbx.calls(number);
        (agent, self.carrier.answers(agent))
    }
}

/// A REFER to a number.
fn refer<'a>(leg: Leg<'a>, number: &str) -> Draft<'a> {
    leg.request("REFER")
        .with(&format!("Refer-To: <sip:{number}@sip.example.net>"))
}

/// A REFER whose Refer-To has a Replaces for another dialog of the same peer.
fn refer_replacing<'a>(leg: Leg<'a>, other: Leg<'_>) -> Draft<'a> {
    let replaces = other
        .replaces()
        .replace('@', "%40")
        .replace(';', "%3B")
        .replace('=', "%3D");
    leg.request("REFER").with(&format!(
        "Refer-To: <sip:{TARGET}@sip.example.net?Replaces={replaces}>"
    ))
}

/// Answers NOTIFYs until one reports this status. Gives it.
#[track_caller]
fn is_notified(leg: Leg<'_>, status: u16) -> Message {
    loop {
        let notify = leg.receives("NOTIFY").responds(200).last();
        if notify.body().starts_with(&format!("SIP/2.0 {status} ")) {
            return notify;
        }
        assert!(notify.body().starts_with("SIP/2.0 1"), "{notify:?}");
    }
}

/// The leg offers a direction, and the other one answers.
#[track_caller]
fn holds(leg: Leg<'_>, other: Leg<'_>) {
    leg.request("INVITE")
        .media("m=audio PORT RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000\na=sendonly")
        .send();
    other.receives("INVITE").with("a=sendonly").answers(leg);
}

/// For this many seconds, each leg answers every request with 200. Returns what each has received.
pub(super) fn settle<const N: usize>(
    ladder: &Ladder,
    legs: [Leg<'_>; N],
    seconds: u64,
) -> [Vec<Message>; N] {
    let mut received = [const { Vec::new() }; N];
    for _ in 0..seconds * 50 {
        ladder.wait(Duration::from_millis(20));
        for (leg, received) in legs.iter().zip(&mut received) {
            while let Some(message) = leg.within(0).next() {
                if !message.is_response() && message.name() != "ACK" {
                    leg.responds(200);
                }
                received.push(message);
            }
        }
    }
    received
}

fn names(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(Message::name).collect()
}

/// The amounts of the records by called number, and that the tenant was charged their sum once.
#[track_caller]
fn assert_charged(ladder: &Ladder, amounts: &[(&str, &str)], balance: &str) {
    let records = ladder.records();
    let mut found: Vec<_> = records
        .iter()
        .map(|record| {
            (
                record["to"].as_str().unwrap_or(""),
                record["amount"].as_str().unwrap_or(""),
            )
        })
        .collect();
    found.sort_unstable();
    assert_eq!(found, amounts);
    assert_eq!(ladder.balance("acme"), (balance.to_owned(), "0".to_owned()));
    assert_eq!(ladder.channels("pbx"), 0);
    ladder.all_is_over_and_recorded(amounts.len() as u64);
}
