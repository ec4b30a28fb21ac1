//! The node of this machine, whose address and token a command finds in the package's node file.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt as _;
use std::sync::Mutex;
use std::time::Duration;

use config::NodeFile;
use ureq::tls::TlsConfig;

use super::endpoints::Endpoints;
use super::{Client, TIMEOUT};
use crate::cli::ClusterArgs;
use crate::resources::files::read_config;
use crate::{guard, package};

/// The client of a command. Its options and variables come first, then the default endpoint, then the node file.
pub fn for_command(args: &ClusterArgs, names_endpoint: bool) -> Client {
    if !names_endpoint && let Some(mut client) = find(args) {
        if let Some(token) = &args.token {
            client.token_owner = None;
            client.token = Some(token.clone()).filter(|token| !token.is_empty());
        }
        return client;
    }
    Client::new(args)
}

fn find(args: &ClusterArgs) -> Option<Client> {
    let (file, _) = config::read_node(&read_config(&package::node_file()).ok()?).ok()?;
    let default: SocketAddr = args
        .endpoint
        .first()?
        .strip_prefix("http://")?
        .parse()
        .ok()?;
    if covers(file.http.listen, default) {
        return of_node(&file);
    }
    // Such as a tunnel to another cluster.
    if TcpStream::connect_timeout(&default, PROBE).is_ok() {
        return None;
    }
    // That tunnel may be down, and the user may not mean to change this cluster.
    let notice = format!(
        "nothing listens at {default}; using node {} of this machine, at {}",
        file.node.id,
        address(&file)
    );
    Some(Client {
        fallback_notice: Mutex::new(Some(notice)),
        ..of_node(&file)?
    })
}

/// A client for the node of this file, with its token. `None` if its address is not one of this machine.
pub fn of_node(file: &NodeFile) -> Option<Client> {
    let at = address(file);
    let is_own = |own: &guard::OwnAddress| own.network.addr() == at.ip();
    if !at.ip().is_loopback() && !guard::own_addresses().ok()?.iter().any(is_own) {
        return None;
    }
    // No request leaves this machine, so its certificate, which is for the SIP domain, need not name the address.
    let tls = TlsConfig::builder().disable_verification(true).build();
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT))
        .proxy(None)
        .max_redirects(0)
        .tls_config(tls);
    let scheme = if file.http.tls { "https" } else { "http" };
    Some(Client {
        agent: connect::agent(config.build()),
        endpoints: Endpoints::new(&[format!("{scheme}://{at}")]),
        token: token(file),
        token_owner: Some(at),
        fallback_notice: Mutex::default(),
    })
}

/// Whether only the server's user listens at an address. While the node is stopped, any user can take its port.
pub(super) fn is_served_by_node(at: SocketAddr) -> bool {
    fs::metadata(package::state_dir()).is_ok_and(|state| is_served_by(state.uid(), at))
}

fn is_served_by(user: u32, at: SocketAddr) -> bool {
    let mut is_served = false;
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
        // A kernel without IPv6 has only the first.
        let table = fs::read_to_string(path).unwrap_or_default();
        for (listen, owner) in table.lines().filter_map(read_listener) {
            if !covers(listen, at) {
                continue;
            }
            if owner != user {
                return false;
            }
            is_served = true;
        }
    }
    is_served
}

/// The address and the user of a listening socket in /proc/net/tcp (proc_net(5)).
fn read_listener(line: &str) -> Option<(SocketAddr, u32)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local, _, "0A", _, _, _, user, ..] = fields[..] else {
        return None;
    };
    let (words, port) = local.split_once(':')?;
    let mut octets: Vec<u8> = Vec::new();
    for start in (0..words.len()).step_by(8) {
        octets.extend(
            u32::from_str_radix(words.get(start..start + 8)?, 16)
                .ok()?
                .to_ne_bytes(),
        );
    }
    let ip = match octets.first_chunk::<16>() {
        Some(all) => IpAddr::from(*all).to_canonical(),
        None => IpAddr::from(*octets.first_chunk::<4>()?),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some((SocketAddr::new(ip, port), user.parse().ok()?))
}

/// Whether a listener may receive the connections to an address.
fn covers(listen: SocketAddr, at: SocketAddr) -> bool {
    listen.port() == at.port() && (listen.ip().is_unspecified() || listen.ip() == at.ip())
}

fn token(file: &NodeFile) -> Option<String> {
    let path = package::state_dir().join(file.http.token_file.as_ref()?);
    let text = config::text(&fs::read(path).ok()?).ok()?;
    Some(text.trim().to_owned())
}

fn address(file: &NodeFile) -> SocketAddr {
    let at = file.http.listen;
    match at {
        _ if !at.ip().is_unspecified() => at,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, at.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, at.port()).into(),
    }
}

const PROBE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_listener_of_another_user_is_not_the_node() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let at = listener.local_addr().unwrap();
        let user = rustix::process::geteuid().as_raw();
        assert!(is_served_by(user, at));
        assert!(!is_served_by(user + 1, at));
    }

    #[test]
    fn the_node_file_of_another_machine_gives_no_client() {
        let mut file = NodeFile::new(1);
        file.http.listen = "0.0.0.0:8080".parse().unwrap();
        assert!(of_node(&file).is_some());
        file.http.listen = "203.0.113.77:8080".parse().unwrap();
        assert!(of_node(&file).is_none());
    }
}
