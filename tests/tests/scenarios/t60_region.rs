//! A trunk with a region is called from the region's published addresses, even if its calls arrive at others, and also
//! after a node failure. If no node holds such an address, its calls are refused.

use std::net::UdpSocket;

use peer::load::LoadArgs;
use tests::held_calls::HeldCalls;
use tests::operator::{NUMBER, invite};
use tests::trio::{Setup, Trio};
use tests::wait;

/// A number of the trunk whose region publishes an address that no node holds.
const FAR: &str = "+12065550100";

/// `office` is served from the floating home, `far` from nowhere. A carrier calls both.
fn resources(trio: &Trio) -> String {
    let home = trio.home(1).ip();
    let carrier = trio.peer(CARRIER);
    let pbx = trio.peer(PBX);
    let nowhere = trio.peer(UNHELD).ip();
    let place = |name: &str, region: &str, address, number: &str| {
        format!(
            "[[region]]\nname = \"{region}\"\nsignalling = [\"{address}\"]\nmedia = [\"{address}\"]\n\n\
             [[trunk]]\nname = \"{name}\"\nregion = \"{region}\"\n[trunk.delivery]\ntargets = [\"sip:{pbx}\"]\n\
             [trunk.probe]\ninterval = \"0s\"\n\n[[number]]\ne164 = \"{number}\"\ntrunk = \"{name}\"\n\n"
        )
    };
    format!(
        "[[gateway]]\nname = \"carrier\"\ntargets = [\"sip:{carrier}\"]\n[gateway.probe]\ninterval = \"0s\"\n\n{}{}",
        place("office", "eu", home, NUMBER),
        place("far", "us", nowhere, FAR),
    )
}

const CARRIER: u8 = 21;
const PBX: u8 = 22;
const UNHELD: u8 = 23;

/// The source and text of the next datagram on a socket.
fn receive(socket: &UdpSocket) -> (String, String) {
    socket
        .set_read_timeout(Some(wait::DEADLINE))
        .expect("a timeout");
    let mut buffer = [0; 4096];
    let (length, from) = socket.recv_from(&mut buffer).expect("a datagram arrives");
    (
        from.to_string(),
        String::from_utf8_lossy(&buffer[..length]).into_owned(),
    )
}

/// A busy response to this INVITE.
fn busy(invite: &str) -> String {
    let copied = ["Via:", "From:", "To:", "Call-ID:", "CSeq:"];
    let lines = invite
        .lines()
        .filter(|line| copied.iter().any(|name| line.starts_with(name)));
    let lines = lines.map(|line| {
        format!(
            "{line}{}\r\n",
            if line.starts_with("To:") {
                ";tag=busy"
            } else {
                ""
            }
        )
    });
    format!(
        "SIP/2.0 486 Busy Here\r\n{}Content-Length: 0\r\n\r\n",
        lines.collect::<Vec<_>>().concat()
    )
}

#[test]
fn t60_fl17_fl18_calls_of_a_region_come_from_its_addresses_or_not_at_all() {
    let setup = Setup {
        homes: 1,
        ..Setup::default()
    };
    // Nodes with a `region` refuse calls that they can't serve from it.
    let stands = |_: &Trio, file: String| file.replacen("[node]\n", "[node]\nregion = \"eu\"\n", 1);
    let mut trio = Trio::start_with(&setup, stands, resources);
    let holder = trio
        .holder(trio.node(1), 1)
        .expect("somebody holds the home");
    let own = trio.node(holder).sip();
    let home = trio.home(1);
    {
        let [carrier, pbx] =
            [CARRIER, PBX].map(|peer| UdpSocket::bind(trio.peer(peer)).expect("it is free"));
        invite(&carrier, own, NUMBER);
        let (from, text) = receive(&pbx);
        assert_eq!(from, home.to_string(), "{text}");
        let ours = [
            format!("Contact: <sip:{home}>"),
            format!("c=IN IP4 {}\r\n", home.ip()),
        ];
        assert!(ours.iter().all(|line| text.contains(line)), "{text}");
        // A call that is left open would be repeated to a closed port, and the PBX be spared for a while.
        pbx.send_to(busy(&text).as_bytes(), home)
            .expect("loopback takes it");
        wait::until("the refusal is acknowledged", || {
            receive(&pbx).1.starts_with("ACK ")
        });
        // The carrier is answered from where it called.
        assert_eq!(receive(&carrier).0, own.to_string());

        invite(&carrier, own, FAR);
        let refusal = wait::for_some(|| {
            Some(receive(&carrier).1).filter(|response| response.contains(" 503 "))
        });
        let refusal = refusal.expect("a call that no address can serve is refused");
        assert!(
            refusal.contains("trunk.region: no signalling address of region us is held here"),
            "{refusal}"
        );
    }
    // Calls continue when their node dies.
    let calls = HeldCalls::answered(LoadArgs {
        callee_listen: Some(trio.peer(PBX)),
        to: NUMBER.to_owned(),
        calls: 10,
        rate: 20.0,
        ..LoadArgs::new(own, trio.peer(CARRIER))
    });
    trio.node(holder).await_acks(10);
    trio.node_mut(holder).kill();
    wait::until("the calls have moved", || {
        trio.running()
            .filter_map(|node| node.metric("banyan_rehomed_calls_total"))
            .sum::<f64>()
            >= 10.0
    });
    let report = calls.hang_up();
    assert_eq!(
        (report.answered, report.completed),
        (10, 10),
        "{:?}",
        report.failed
    );
    let records = trio.settle(10);
    let outside = records
        .iter()
        .filter(|record| record.0["events"].to_string().contains("outside-region"));
    assert_eq!(outside.count(), 0, "{records:?}");
}
