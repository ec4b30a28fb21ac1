//! A leg that depends on a registration uses that registration's address and port, whichever node has its call
//! (RFC 5626 §7).

mod calls;
mod failures;
mod fallback;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use cluster::FloatingHome;
use tests::ladder::{Ladder, Leg, Peer, node_sip};
use trunk::Name;

const DESK_NUMBER: &str = "+31201110001";
const PBX_NUMBER: &str = "+31201110002";
const FAR: &str = "+493012345678";
const PASSWORD: &str = "a long secret";

/// The trunk `desk` is known by its address, and admits any of the cluster's.
const RESOURCES: &str = "
    [[trunk]]
    name = 'desk'
    default_caller_id = '+31201110001'
    access.networks = ['192.0.2.2/32']
    access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY']
    delivery.targets = ['sip:192.0.2.2:5060']
    limits = { concurrent = 10, per_minute = 1000 }
    probe.interval = '0s'
    [[number]]
    e164 = '+31201110001'
    trunk = 'desk'
    [[trunk]]
    name = 'pbx'
    account = [{ username = 'office', password = 'a long secret' }]
    delivery.targets = ['account:1']
    limits = { concurrent = 10, per_minute = 1000 }
    probe.interval = '0s'
    [[number]]
    e164 = '+31201110002'
    trunk = 'pbx'
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.1:5060']
    account = [{ username = 'line-7', password = 'a long secret' }]
    probe.interval = '0s'";

/// The addresses at which a cluster serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Homes {
    /// A virtual IP on each node.
    Floating,
    /// Only the nodes' own.
    Fixed,
}

impl Homes {
    const BOTH: [Homes; 2] = [Homes::Floating, Homes::Fixed];

    fn addresses(self) -> [SocketAddr; 3] {
        let hosts = match self {
            Homes::Floating => [100, 101, 102].map(|host| IpAddr::from([203, 0, 113, host])),
            Homes::Fixed => [1, 2, 3].map(node_sip),
        };
        hosts.map(|host| SocketAddr::new(host, 5060))
    }

    fn cluster(self) -> Ladder {
        let ladder = Ladder::configured(1, RESOURCES, |mut config| {
            let usual = config.floating.remove(0);
            if self == Homes::Floating {
                for (index, address) in self.addresses().into_iter().enumerate() {
                    config.floating.push(FloatingHome {
                        name: Name::new(&format!("h{index}")).expect("a name"),
                        address: address.ip(),
                        ..usual.clone()
                    });
                }
            }
            config
        });
        let is_even = || {
            let nodes = self.addresses().map(|address| ladder.node_at(address.ip()));
            (1..=3).all(|node| nodes.contains(&node))
        };
        while !is_even() {
            assert!(ladder.elapsed() < seconds(60), "a node holds no home");
            ladder.wait(seconds(1));
        }
        ladder.wait(seconds(1));
        ladder
    }
}

/// A peer that admits only the address of its registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Strict {
    PbxBehindNat,
    Carrier,
}

impl Strict {
    const BOTH: [Strict; 2] = [Strict::PbxBehindNat, Strict::Carrier];
}

/// A cluster with such a peer, and the desk that calls it.
struct Site<'a> {
    ladder: &'a Ladder,
    desk: Peer<'a>,
    peer: Peer<'a>,
    /// The peer's number.
    number: &'static str,
    /// The cluster's end of the registration.
    registered: SocketAddr,
    addresses: [SocketAddr; 3],
}

impl<'a> Site<'a> {
    fn new(ladder: &'a Ladder, homes: Homes, strict: Strict) -> Site<'a> {
        println!("{strict:?} at {homes:?} homes");
        let addresses = homes.addresses();
        let (peer, number, registered) = match strict {
            Strict::PbxBehindNat => {
                let pbx = pbx(ladder).behind_nat().to(addresses[0]).registered();
                (pbx, PBX_NUMBER, addresses[0])
            }
            Strict::Carrier => {
                let carrier = carrier(ladder).admits_only_registered();
                ladder.set("gateway carrier", "register = true");
                ladder.wait(seconds(2));
                (carrier, FAR, carrier.registered_sources()[0])
            }
        };
        assert!(addresses.contains(&registered), "{registered}");
        ladder.wait(Duration::from_millis(200));
        Site {
            ladder,
            desk: desk(ladder),
            peer,
            number,
            registered,
            addresses,
        }
    }

    /// An address of another node than the registration's.
    fn elsewhere(&self) -> SocketAddr {
        let mut addresses = self.addresses.into_iter();
        addresses
            .find(|address| *address != self.registered)
            .expect("there are three")
    }

    /// The desk calls the peer through an address. Returns the caller's leg and the callee's.
    #[track_caller]
    fn ringing(&self, address: SocketAddr) -> [Leg<'a>; 2] {
        let caller = self.desk.to(address).calls(self.number);
        let callee = self.peer.is_called().responds(180);
        [caller.receives(180), callee]
    }

    #[track_caller]
    fn answered(&self, address: SocketAddr) -> [Leg<'a>; 2] {
        let [caller, callee] = self.ringing(address);
        [caller, callee.answers(caller).talks_with(caller)]
    }

    /// All messages of a leg have come from the registration's address, and no other was tried.
    #[track_caller]
    fn assert_flow(&self, leg: Leg<'_>) {
        for message in leg.received() {
            assert_eq!(message.source(), self.registered, "{message:?}");
        }
        let refused = self.peer.not_admitted();
        assert!(refused.is_empty(), "{refused:?}");
    }
}

/// Runs a ladder with each kind of peer, in a new cluster.
fn with_each_peer(homes: &[Homes], run: impl Fn(&Site<'_>)) {
    for &homes in homes {
        for strict in Strict::BOTH {
            let ladder = homes.cluster();
            run(&Site::new(&ladder, homes, strict));
        }
    }
}

fn desk(ladder: &Ladder) -> Peer<'_> {
    ladder.udp("192.0.2.2").named(DESK_NUMBER)
}

fn pbx(ladder: &Ladder) -> Peer<'_> {
    ladder.udp("192.0.2.1").account("office", PASSWORD)
}

fn carrier(ladder: &Ladder) -> Peer<'_> {
    ladder.udp("198.51.100.1")
}

/// One leg holds and resumes, and the other accepts both.
#[track_caller]
fn holds_and_resumes(leg: Leg<'_>, other: Leg<'_>) {
    for direction in ["sendonly", "sendrecv"] {
        let media =
            format!("m=audio PORT RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000\na={direction}");
        leg.request("INVITE").media(&media).send();
        other.receives("INVITE").answers(leg);
        // The ACK may have the longer route.
        leg.receives_nothing(1);
    }
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
