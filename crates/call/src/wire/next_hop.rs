//! The next hop of every message of a dialog: requests follow Route and Contact (RFC 3261 §12.2.1.1, §8.1.2), responses
//! their Via (§18.2.2, RFC 3581 §4). [`PeerSource::is_behind_nat`] and [`PeerSource::has_connection`] are the only exceptions.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use dialog::{DialogState, Text};
use machine::museum::planted;
use record::{Connection, Flow};
use sip::{Message, Rport, Scheme, Uri, Via};
use trunk::settings::{Nat, Settings};
use trunk::{Hop, Party, Resources, Target, Transport, Wanted, Word as _};

use crate::wire::context::{Context, settings};
use crate::wire::description::description;
use crate::wire::sdp_lines::c_address;

/// The observed source of a peer's messages, and its NAT setting.
#[derive(Clone, Copy, Debug)]
pub struct PeerSource {
    /// The flow that carried its last message.
    pub flow: Flow,
    /// Whether the addresses that it signals are trusted (`media.nat`).
    pub nat: Nat,
}

impl PeerSource {
    /// Pairs a party's NAT setting with `flow`, which carried its last message.
    pub(crate) fn of(context: &Context, party: Option<&Party>, flow: Flow) -> PeerSource {
        PeerSource::with(
            party.and_then(|party| settings(&context.resources, party)),
            flow,
        )
    }

    /// As [`PeerSource::of`], with the party's settings.
    pub(crate) fn with(settings: Option<&trunk::Settings>, flow: Flow) -> PeerSource {
        PeerSource {
            flow,
            nat: settings.map_or(Nat::Auto, |settings| settings.media.nat),
        }
    }

    /// The next hop of a request whose first Route, or else target, is `uri`. `found` is the DNS result for a name in
    /// it. Until that is known, and for an unresolvable URI, the request goes to the peer's last source address.
    pub fn request(self, context: &Context, uri: &Uri<'_>, found: Option<Hop>) -> Flow {
        if self.flow.is_internal() {
            return self.flow;
        }
        let hop = self.literal(uri).or(found);
        let Some(Hop { transport, address }) = hop else {
            return self.flow;
        };
        let ours = context.is_ours(transport, address);
        // The transport finds an address in the request by itself once the connection is gone, but not the host of a name.
        let is_lost = || self.literal(uri).is_none() && self.has_lost_connection(context);
        if ours || self.is_behind_nat(address.ip()) || (self.has_connection(context) && !is_lost())
        {
            return self.flow;
        }
        let is_here =
            transport == self.flow.transport && address.is_ipv4() == self.flow.local.is_ipv4();
        let local = if is_here {
            Some(self.flow.local)
        } else {
            context.address(transport, address)
        };
        local.map_or(self.flow, |local| Flow {
            transport,
            local,
            remote: address,
            ..self.flow
        })
    }

    /// The next hop of the response to a request that arrived on this flow, by its topmost Via. `maddr` is not followed
    /// (D-009).
    pub fn answer(self, request: &Message<'_>) -> Flow {
        request
            .top_via()
            .map_or(self.flow, |via| self.response_by_via(&via))
    }

    fn response_by_via(self, via: &Via<'_>) -> Flow {
        let hidden = || {
            via.host_address()
                .is_some_and(|signalled| self.is_behind_nat(signalled))
        };
        let by_sent_by = self.flow.transport == Transport::Udp && via.rport == Rport::Absent;
        if planted("answer-to-the-source-port") {
            return self.flow;
        }
        if !by_sent_by || self.flow.is_internal() || self.nat == Nat::Always || hidden() {
            return self.flow;
        }
        Flow {
            remote: SocketAddr::new(self.flow.remote.ip(), via.port_or_default()),
            ..self.flow
        }
    }

    /// The address to dial for a message whose stream connection is gone: the peer's listening address. For a response
    /// that is the port in its Via (RFC 3261 §18.2.2), for an in-dialog request its next hop.
    pub fn dialled(self, message: &Message<'_>) -> SocketAddr {
        let source = self.flow.remote;
        if planted("source-port-dialled") {
            return source;
        }
        if !message.is_request() {
            return message.top_via().map_or(source, |via| {
                SocketAddr::new(source.ip(), via.port_or_default())
            });
        }
        if !message.to().is_ok_and(|to| to.tag().is_some()) {
            return source;
        }
        let route = message
            .routes()
            .next()
            .and_then(|route| Uri::parse(route.ok()?.uri).ok());
        // A strict router stands in the Request-URI (RFC 3261 §12.2.1.1).
        let uri = route
            .filter(|route| route.param(b"lr").is_some())
            .or_else(|| message.request_uri().ok());
        let hop = uri.and_then(|uri| self.literal(&uri));
        hop.filter(|hop| !self.is_behind_nat(hop.address.ip()))
            .map_or(source, |hop| hop.address)
    }

    /// Exception: a peer behind NAT is reached at its source address, not at the one that it signals. `Nat::Auto`
    /// assumes NAT if the signalled address differs from the source and is unreachable from the source's network.
    pub(crate) fn is_behind_nat(self, signalled: IpAddr) -> bool {
        let signalled = signalled.to_canonical();
        let source = self.flow.remote.ip().to_canonical();
        match self.nat {
            Nat::Always => true,
            Nat::Never => Realm::of(signalled) == Realm::Unspecified,
            Nat::Auto => signalled != source && !Realm::of(source).reaches(Realm::of(signalled)),
        }
    }

    /// Whether a message has an address in its Contact or SDP that is unreachable from the network of its source.
    pub(crate) fn has_unreachable_address(self, message: &Message<'_>) -> bool {
        let contact = || message.contact().ok()??.parse_uri().ok()?.socket_address(0);
        let signalled = [
            contact().map(|at| at.ip()),
            description(message).and_then(c_address),
        ];
        let by_itself = PeerSource {
            nat: Nat::Auto,
            ..self
        };
        // An unspecified address in SDP means hold.
        let mut signalled = signalled
            .into_iter()
            .flatten()
            .filter(|signalled| Realm::of(*signalled) != Realm::Unspecified);
        !self.flow.is_internal() && signalled.any(|signalled| by_itself.is_behind_nat(signalled))
    }

    /// Exception: a dialog stays on the connection that carries it. Once that is gone, the peer is dialled at its
    /// listening address ([`PeerSource::dialled`]).
    fn has_connection(self, context: &Context) -> bool {
        let Flow {
            transport,
            local,
            connection,
            ..
        } = self.flow;
        // A connection of another node has no number here.
        transport != Transport::Udp
            && (connection != Connection::Any || !context.has_socket(transport, local))
    }

    /// Whether the connection was one of this node, and is closed.
    fn has_lost_connection(self, context: &Context) -> bool {
        let Flow {
            transport,
            local,
            connection,
            ..
        } = self.flow;
        connection != Connection::Inbound
            && context.has_socket(transport, local)
            && !context.status.is_open(connection)
    }

    /// The hop that a URI names by its address (RFC 3263 §4.1, §4.2).
    fn literal(self, uri: &Uri<'_>) -> Option<Hop> {
        let signalled = transport_of(uri);
        let usual = || {
            if self.is_at(uri) {
                self.flow.transport
            } else {
                Transport::Udp
            }
        };
        let transport = match self.flow.transport {
            Transport::Tls => Transport::Tls,
            _ => signalled.unwrap_or_else(usual),
        };
        Some(Hop {
            transport,
            address: uri.socket_address(transport.default_port())?,
        })
    }

    fn is_at(self, uri: &Uri<'_>) -> bool {
        uri.socket_address(0)
            .is_some_and(|at| at.ip() == self.flow.remote.ip())
    }

    /// The DNS query for a URI with a host name.
    pub fn wanted(self, uri: &Uri<'_>) -> Option<Wanted> {
        if self.flow.is_internal() {
            return None;
        }
        let Some(sip::Host::Name(host)) = uri.host() else {
            return None;
        };
        let secure = uri.scheme == Scheme::Sips || self.flow.transport == Transport::Tls;
        let transport = if secure {
            Some(Transport::Tls)
        } else {
            transport_of(uri)
        };
        let host = std::str::from_utf8(host).ok()?.to_ascii_lowercase();
        Some(Wanted {
            host,
            port: uri.port,
            transport,
            secure,
        })
    }

    /// Chooses among a name's hosts, preferring the source of the peer's last message.
    pub fn choose(self, context: &Context, hops: &[Hop]) -> Option<Hop> {
        let Flow {
            transport, remote, ..
        } = self.flow;
        let usable = hops
            .iter()
            .filter(|hop| context.address(hop.transport, hop.address).is_some());
        let rank = |hop: &&Hop| (hop.address.ip() != remote.ip(), hop.transport != transport);
        usable.min_by_key(rank).copied()
    }
}

/// The transport that a URI asks for.
pub(crate) fn transport_of(uri: &Uri<'_>) -> Option<Transport> {
    if uri.scheme == Scheme::Sips {
        return Some(Transport::Tls); // RFC 3261 §19.1: whatever it runs over, it is under TLS.
    }
    let parameter = uri.param(b"transport")?;
    let all = [Transport::Udp, Transport::Tcp, Transport::Tls];
    all.into_iter()
        .find(|transport| parameter.eq_ignore_ascii_case(transport.word().as_bytes()))
}

/// Networks that can reach each other only through NAT (RFC 6890).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Realm {
    Public,
    /// One of the private networks, by its first octets.
    Private(u8),
    Loopback,
    /// An address that identifies no host.
    Unspecified,
}

impl Realm {
    fn of(address: IpAddr) -> Realm {
        match address {
            IpAddr::V4(v4) => Realm::of_v4(v4),
            IpAddr::V6(v6) if v6.is_unspecified() || v6.is_multicast() => Realm::Unspecified,
            IpAddr::V6(Ipv6Addr::LOCALHOST) => Realm::Loopback,
            IpAddr::V6(v6) if v6.is_unique_local() => Realm::Private(0xFC),
            IpAddr::V6(v6) if v6.is_unicast_link_local() => Realm::Private(0xFE),
            IpAddr::V6(_) => Realm::Public,
        }
    }

    fn of_v4(address: Ipv4Addr) -> Realm {
        match address.octets() {
            [0, ..] | [224..=255, ..] => Realm::Unspecified,
            [127, ..] => Realm::Loopback,
            [first @ 10, ..] | [first @ 172, 16..32, ..] | [first @ 192, 168, ..] => {
                Realm::Private(first)
            }
            // Carrier-grade NAT (RFC 6598) and link-local addresses.
            [first @ 100, 64..128, ..] | [first @ 169, 254, ..] => Realm::Private(first),
            _ => Realm::Public,
        }
    }

    /// Whether a peer whose packets come from this realm can have an address in `there`.
    fn reaches(self, there: Realm) -> bool {
        there != Realm::Unspecified
            && (self == there || (there == Realm::Public && self != Realm::Loopback))
    }
}

/// A side's first Route, or else its Contact, and the resolved host of the name in it.
#[derive(Debug, Default)]
pub(crate) struct NextHopName {
    pub entry: Option<Text>,
    /// Absent for an address, and until DNS has answered.
    pub hop: Option<Box<Hop>>,
}

impl NextHopName {
    /// The host of the name in a dialog's present Route or Contact, once DNS has answered.
    pub fn found(&self, dialog: &DialogState) -> Option<Hop> {
        if self.entry.as_ref() != Some(next_hop_name(dialog)) {
            return None;
        }
        self.hop.as_deref().copied()
    }

    /// Takes a dialog's present Route or Contact, and returns it if it is new.
    pub fn update(&mut self, dialog: &DialogState) -> Option<Text> {
        let name = next_hop_name(dialog);
        if self.entry.as_ref() == Some(name) {
            return None;
        }
        self.entry = Some(name.clone());
        self.hop = None;
        Some(name.clone())
    }
}

/// The entry that decides a dialog's next hop: the first Route, or else the remote target.
pub(crate) fn next_hop_name(dialog: &DialogState) -> &Text {
    dialog.route_set.first().unwrap_or(&dialog.remote_target)
}

/// The Route of an INVITE to a target of a party with these settings: its outbound proxy, then an account's Path (RFC 3327
/// §5.2) or our Service-Route (RFC 3608 §6.1).
pub(crate) fn routes<'a>(settings: Option<&Settings>, target: &'a Target) -> Cow<'a, [String]> {
    let registered = target
        .registered
        .as_ref()
        .map_or(&[][..], |registered| &registered.route);
    let proxy = settings.and_then(|settings| settings.outbound.proxy_of(target));
    proxy.map_or(registered.into(), |proxy| {
        proxy.route_before(registered).into()
    })
}

/// The hop of a ringing callee. The transport is the target's, or the dialog's where DNS chose it (RFC 3263 §4.1).
pub(crate) fn ringing_hop(
    resources: &Resources,
    dialog: &DialogState,
    target: &Target,
) -> Option<Hop> {
    let given = resources
        .wanted(target)
        .is_none_or(|wanted| wanted.transport.is_some());
    let uri = sip::Uri::parse(dialog.next_hop()).ok()?;
    let transport = match transport_of(&uri) {
        Some(transport) if !given => transport,
        _ => target.transport,
    };
    Some(Hop {
        transport,
        address: uri.socket_address(transport.default_port())?,
    })
}

/// The socket address of a target whose host is an IP address. The port defaults to the transport's.
pub(crate) fn target_address(target: &trunk::Target) -> Option<SocketAddr> {
    let port = target.port.unwrap_or(target.transport.default_port());
    Some(SocketAddr::new(target.host.ip()?, port))
}

/// The address of a target. A device that has registered over TCP may have lost the connection that a plan names; then it
/// is at its new connection, or at its Contact.
pub(crate) fn current_address(
    registrations: &dyn trunk::Registrations,
    target: &trunk::Target,
) -> Option<SocketAddr> {
    let planned = target_address(target)?;
    let (
        trunk::Party::Trunk {
            name,
            account: Some(account),
        },
        Transport::Tcp,
    ) = (&target.party, target.transport)
    else {
        return Some(planned);
    };
    let address_of = |uri: &str| {
        Uri::parse(uri.as_bytes())
            .ok()?
            .socket_address(Transport::Tcp.default_port())
    };
    let mut current = None;
    for (_, binding) in registrations.bindings(name, *account) {
        let port = binding.port.unwrap_or(Transport::Tcp.default_port());
        let address = binding.host.ip().map(|ip| SocketAddr::new(ip, port));
        let reached_at = if target.from_former_source.is_some() && binding.route.is_empty() {
            // The connection of its REGISTER ends at another address of ours.
            address_of(&binding.uri)
                .filter(|contact| contact.ip() == planned.ip())
                .or(address)
        } else {
            address
        };
        if address == Some(planned) {
            return reached_at;
        }
        let is_device = binding.transport == Transport::Tcp
            && !binding.is_source
            && binding.host == target.host
            && address_of(&binding.uri) == address_of(&target.uri);
        if is_device {
            current = reached_at;
        }
    }
    current.or(Some(planned))
}

/// The connection to use for a target. A phone that registered over TLS has no certificate and need not listen, so it
/// is called over the connection that it opened (RFC 5626 §5.3).
pub(crate) fn connection_to(target: &trunk::Target) -> Connection {
    let is_account = matches!(target.party, trunk::Party::Trunk { .. });
    let came = is_account
        && target
            .registered
            .as_ref()
            .is_some_and(|registered| registered.route.is_empty());
    if came && target.transport == Transport::Tls {
        Connection::Inbound
    } else {
        Connection::Any
    }
}

/// A peer that sends on a new connection has lost the old one, even if we have not noticed. Our requests use the
/// new connection from now on (OpenSIPS/opensips#3903).
pub(crate) fn follow_connection(known: &mut Flow, received: Flow) {
    // `Inbound` finds its connection by the peer's port, so with another port it would name none. The node that has the
    // connection moves our requests to it.
    let is_misleading =
        received.connection == Connection::Inbound && known.remote != received.remote;
    if known.has_same_ends(received) && !is_misleading {
        known.connection = received.connection;
    }
}

#[cfg(test)]
mod tests {
    use sip::Framing;

    use super::*;

    /// The address dialled for a message over a stream after the connection to 192.0.2.9:40000 is gone.
    fn dialled(start: &str, lines: &str, transport: Transport) -> String {
        let text = format!(
            "{start}\r\nVia: SIP/2.0/TCP 192.0.2.9:5090;branch=z9hG4bK1\r\n{lines}From: <sip:a@x>;tag=1\r\n\
             Call-ID: c\r\nCSeq: 2 BYE\r\nMax-Forwards: 70\r\nContent-Length: 0\r\n\r\n"
        );
        let message = Message::parse(text.as_bytes(), Framing::Stream).expect("good SIP");
        let local = ([203, 0, 113, 1], 5060).into();
        let remote = ([192, 0, 2, 9], 40_000).into();
        let flow = Flow {
            transport,
            local,
            remote,
            connection: Connection::Numbered(7),
        };
        PeerSource {
            flow,
            nat: Nat::Auto,
        }
        .dialled(&message)
        .to_string()
    }

    /// A PBX is called at its listener, and sends a re-INVITE over the connection of its registration.
    #[test]
    fn a_leg_at_a_listener_does_not_take_that_port_for_a_registration() {
        let local = ([203, 0, 113, 1], 5061).into();
        let flow = |port| Flow::new(Transport::Tls, local, ([192, 0, 2, 9], port).into());
        let registered = flow(40_000).on(Connection::Inbound);

        let mut at_listener = flow(5061);
        follow_connection(&mut at_listener, registered);
        assert_eq!(at_listener, flow(5061));

        let mut at_source = flow(40_000);
        follow_connection(&mut at_source, registered);
        assert_eq!(at_source, registered);
    }

    const TO: &str = "To: <sip:b@x>;tag=2\r\n";

    #[test]
    fn an_in_dialog_request_without_a_connection_goes_to_its_next_hop() {
        // RFC 3261 §12.2.1.1, §19.1.2: the first Route, or the target; 5060, and 5061 for TLS.
        let bye = |uri: &str, lines: &str, transport| {
            dialled(&format!("BYE {uri} SIP/2.0"), lines, transport)
        };
        let loose = format!("{TO}Route: <sip:192.0.2.2:5070;lr>, <sip:192.0.2.3;lr>\r\n");
        let strict = format!("{TO}Route: <sip:b@192.0.2.1:5080>\r\n");
        assert_eq!(
            bye("sip:b@192.0.2.1:5080", TO, Transport::Tcp),
            "192.0.2.1:5080"
        );
        assert_eq!(bye("sip:b@192.0.2.1", TO, Transport::Tcp), "192.0.2.1:5060");
        assert_eq!(
            bye("sip:b@[2001:db8::1]", TO, Transport::Tls),
            "[2001:db8::1]:5061"
        );
        assert_eq!(
            bye("sip:b@192.0.2.1", &loose, Transport::Tcp),
            "192.0.2.2:5070"
        );
        assert_eq!(
            bye("sip:192.0.2.2", &strict, Transport::Tcp),
            "192.0.2.2:5060"
        );
    }

    #[test]
    fn an_out_of_dialog_request_keeps_its_destination() {
        let source = "192.0.2.9:40000";
        assert_eq!(
            dialled("BYE sip:b@pbx.example.net SIP/2.0", TO, Transport::Tcp),
            source,
            "a name"
        );
        assert_eq!(
            dialled(
                "BYE sip:b@192.0.2.1 SIP/2.0",
                "To: <sip:b@x>\r\n",
                Transport::Tcp
            ),
            source
        );
        assert_eq!(
            dialled("BYE tel:+31201234567 SIP/2.0", TO, Transport::Tcp),
            source
        );
        assert_eq!(
            dialled("BYE sip:b@10.0.0.1 SIP/2.0", TO, Transport::Tcp),
            source,
            "behind NAT"
        );
    }

    #[test]
    fn a_response_without_a_connection_goes_to_the_port_of_its_via() {
        // RFC 3261 §18.2.2.
        assert_eq!(
            dialled("SIP/2.0 200 OK", TO, Transport::Tcp),
            "192.0.2.9:5090"
        );
    }

    #[test]
    fn private_networks_are_unreachable_from_outside() {
        // RFC 6890.
        let reaches = |from: &str, to: &str| {
            let of = |text: &str| Realm::of(text.parse().expect("an address"));
            of(from).reaches(of(to))
        };
        for (from, to) in [
            ("10.1.1.1", "10.2.2.2"),
            ("192.168.1.1", "198.51.100.1"),
            ("fc00::1", "fd00::2"),
        ] {
            assert!(reaches(from, to), "{from} {to}");
        }
        for (from, to) in [
            ("198.51.100.1", "10.2.2.2"),
            ("192.168.1.1", "172.17.0.2"),
            ("127.0.0.1", "198.51.100.1"),
            ("2001:db8::1", "::1"),
            ("10.0.0.1", "224.0.0.1"),
        ] {
            assert!(!reaches(from, to), "{from} {to}");
        }
        assert!(!reaches("10.0.0.1", "0.0.0.0") && !reaches("0.0.0.0", "0.0.0.0"));
    }
}
