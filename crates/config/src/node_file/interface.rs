//! `[[interface]]` of a node file, and the checks of advertised addresses.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use trunk::declare::{Any, Needed, Text, TextKind};
use trunk::{Host, Name, Transport};

use crate::node_file::declare::{Flattened, section};
use crate::node_file::node::{Listen, NodeFile};
use crate::syntax::problem::Problems;
use crate::syntax::tree::{Node, Value};

section! {
    /// A further network, of the node or of a virtual IP: see [networks](../operate/networks.md).
    Interface {
        /// Its name, for `access.interface` of trunks and gateways. The node and each home may have one of the same
        /// name.
        name: Name = Name::new("interface").expect("letters make a name"), Needed;
        /// Sockets, as in `[sip]`, each at one address.
        listen: Vec<Listen> = Vec::new(), Needed;
        /// The address of its RTP sockets. None: that of each SIP socket.
        media: Option<IpAddr> = None, Any;
        /// The addresses that are advertised to peers.
        advertised: Advertised = Advertised::default(), Flattened;
        /// The `[[home]]` that its addresses move with, by that home's hook or onto a device. Such a table stands in
        /// every node's file.
        home: Option<Name> = None, Any;
        /// The network device for those addresses. None: the home's `interface`.
        device: Option<String> = None, Text(TextKind::NotEmpty);
    }
}

section! {
    /// The addresses that are advertised in place of the bound ones.
    Advertised {
        /// The address or name that peers are told in Via and Contact, as behind 1:1 NAT.
        host as advertise: Option<Host> = None, Any;
        /// The host in Via and Contact over TLS: a name in the certificate that resolves to this {table}.
        /// None: as over UDP and TCP.
        tls_name: Option<Host> = None, Any;
        /// The address that peers are told in SDP. None: that of `advertise`; a name is resolved when the node starts.
        media as media_advertise: Option<IpAddr> = None, Any;
        /// Peers in these networks are told the bound addresses.
        local_networks: Vec<IpNet> = Vec::new(), Any;
    }
}

impl Advertised {
    fn tls_host(&self) -> Option<&Host> {
        self.tls_name.as_ref().or(self.host.as_ref())
    }
}

impl Interface {
    /// The addresses that its sockets are bound to.
    pub fn ips(&self) -> impl Iterator<Item = IpAddr> {
        self.listen
            .iter()
            .map(|listen| listen.address.ip())
            .chain(self.media)
    }
}

impl NodeFile {
    /// The hosts in Via and Contact over TLS, each with the table that sets it.
    pub fn tls_contacts(&self) -> Vec<(String, String)> {
        let mut contacts = Vec::new();
        let mut add = |table: String, name: Option<&Host>, bound: Vec<IpAddr>| {
            for address in bound {
                let contact = (
                    table.clone(),
                    name.map_or_else(|| address.to_string(), ToString::to_string),
                );
                if !contacts.contains(&contact) {
                    contacts.push(contact);
                }
            }
        };
        let tls_addresses = |sockets: &[Listen]| {
            let secure = sockets
                .iter()
                .filter(|listen| listen.transport == Transport::Tls);
            secure.map(|listen| listen.address.ip()).collect()
        };
        // A cluster with floating homes does not advertise the nodes' own addresses.
        if self.homes.is_empty() {
            add(
                "[sip]".to_owned(),
                self.sip.tls_name.as_ref().or(self.sip.advertise.as_ref()),
                tls_addresses(&self.sip.listen),
            );
        }
        for home in &self.homes {
            if !home.sip.iter().any(|port| port.transport == Transport::Tls) {
                continue;
            }
            add(
                format!("[[home]] `{}`", home.name),
                home.advertised.tls_host(),
                vec![home.address.addr()],
            );
        }
        for interface in &self.interfaces {
            add(
                format!("[[interface]] `{}`", interface.name),
                interface.advertised.tls_host(),
                tls_addresses(&interface.listen),
            );
        }
        contacts
    }
}

/// Checks the interfaces of a node file against each other, its `[sip]` and its homes.
pub(crate) fn check(file: usize, node: &NodeFile, tree: &Node, problems: &mut Problems<'_>) {
    let is_wildcard = node
        .sip
        .listen
        .iter()
        .any(|listen| listen.address.ip().is_unspecified())
        || node.media.address.is_unspecified();
    if is_wildcard && !node.sip.local_networks.is_empty() {
        let span = tree.span_at(&["sip", "local_networks"], None);
        let hint = "bind each socket to one address".to_owned();
        problems.error(
            file,
            &span,
            "local_networks can't be used with a wildcard address".to_owned(),
            Some(hint),
        );
    }
    for (at, interface) in node.interfaces.iter().enumerate() {
        let table = match &tree.value {
            Value::Table(top)
                if let Some(Value::List(all)) =
                    top.get("interface").map(|entry| &entry.node.value) =>
            {
                all.get(at)
            }
            _ => None,
        };
        let before = node.interfaces.get(..at).unwrap_or_default();
        for (key, message, hint) in errors_of(node, before, interface) {
            let span = table.unwrap_or(tree).span_at(&[key], None);
            problems.error(file, &span, message, Some(hint.to_owned()));
        }
    }
}

/// The key, the message and the hint of each fault of an interface that follows `before`.
fn errors_of(
    node: &NodeFile,
    before: &[Interface],
    interface: &Interface,
) -> Vec<(&'static str, String, &'static str)> {
    let mut errors = Vec::new();
    if before
        .iter()
        .any(|other| (&other.name, &other.home) == (&interface.name, &interface.home))
    {
        errors.push((
            "name",
            format!("interface `{}` appears twice", interface.name),
            "one for the node, and one for each home",
        ));
    }
    let home = interface
        .home
        .as_ref()
        .and_then(|name| node.homes.iter().find(|home| home.name == *name));
    if let Some(name) = &interface.home
        && home.is_none()
    {
        errors.push((
            "home",
            format!("there is no home `{name}`"),
            "name a [[home]], or leave home out",
        ));
    }
    if interface.device.is_some() && home.is_none_or(|home| home.interface.is_none()) {
        errors.push((
            "device",
            "device is for a home that has an interface".to_owned(),
            "leave it out",
        ));
    }
    if interface.listen.is_empty() {
        errors.push((
            "listen",
            format!("interface `{}` has no socket", interface.name),
            "udp://10.0.0.1:5060",
        ));
    }
    let mut bound = interface.ips().chain([node.media.address]);
    if let Some(ip) = bound.find(IpAddr::is_unspecified) {
        errors.push((
            "listen",
            format!("{ip} would cover the addresses of every interface"),
            "bind each socket to one address",
        ));
    }
    let own = node.sip.listen.iter().map(|listen| listen.address.ip());
    let others = before
        .iter()
        .flat_map(|other| &other.listen)
        .map(|listen| listen.address.ip());
    let mut taken = own
        .chain(others)
        .chain(node.homes.iter().map(|home| home.address.addr()));
    let listens_on = |ip: &IpAddr| {
        interface
            .listen
            .iter()
            .any(|listen| listen.address.ip() == *ip)
    };
    if let Some(ip) = taken.find(listens_on) {
        errors.push((
            "listen",
            format!("{ip} belongs to another interface or home"),
            "list all its sockets in one place",
        ));
    }
    if let Some(twice) = first_duplicate(&interface.listen) {
        errors.push((
            "listen",
            format!("{} appears twice", twice.address),
            "tcp and tls need a port each",
        ));
    }
    let has_tls = interface
        .listen
        .iter()
        .any(|listen| listen.transport == Transport::Tls);
    if has_tls && node.sip.tls.is_none() {
        errors.push((
            "listen",
            "a TLS listener needs a certificate".to_owned(),
            "add [sip.tls] with certificate and key",
        ));
    }
    errors
}

/// The first socket whose port an earlier one has. TCP and TLS share their ports.
fn first_duplicate(sockets: &[Listen]) -> Option<&Listen> {
    let mut seen: Vec<(SocketAddr, bool)> = Vec::new();
    for listen in sockets {
        let port = (listen.address, listen.transport == Transport::Udp);
        if seen.contains(&port) {
            return Some(listen);
        }
        seen.push(port);
    }
    None
}

#[cfg(test)]
mod tests {
    use crate::{Source, read_node};

    fn problems(text: &str) -> Vec<String> {
        let source = Source {
            path: "n.toml".into(),
            text: format!("[node]\nid = 1\n{text}"),
        };
        read_node(&source)
            .err()
            .unwrap_or_default()
            .into_iter()
            .map(|problem| problem.message)
            .collect()
    }

    #[test]
    fn interfaces_that_contradict_each_other_are_refused() {
        let interface =
            |name: &str, rest: &str| format!("[[interface]]\nname = '{name}'\n{rest}\n");
        let inside = interface("inside", "listen = ['udp://10.0.0.1:5060']");
        assert_eq!(problems(&inside), [""; 0]);
        for (rest, expected) in [
            (
                "listen = ['udp://10.0.0.1:5070']",
                "10.0.0.1 belongs to another interface or home",
            ),
            (
                "listen = ['udp://0.0.0.0:5070']",
                "0.0.0.0 would cover the addresses of every interface",
            ),
            (
                "listen = ['tls://10.0.0.2:5061']",
                "a TLS listener needs a certificate",
            ),
            (
                "listen = ['tcp://10.0.0.2:5060', 'tcp://10.0.0.2:5060']",
                "10.0.0.2:5060 appears twice",
            ),
            (
                "listen = ['udp://10.0.0.2:5060']\nhome = 'main'",
                "there is no home `main`",
            ),
            (
                "listen = ['udp://10.0.0.2:5060']\ndevice = 'eth1'",
                "device is for a home that has an interface",
            ),
        ] {
            assert_eq!(
                problems(&(inside.clone() + &interface("other", rest))),
                [expected]
            );
        }
        let twice = inside + &interface("inside", "listen = ['udp://10.0.0.2:5060']");
        assert_eq!(problems(&twice), ["interface `inside` appears twice"]);
    }
}
