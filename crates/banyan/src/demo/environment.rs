//! The demo's environment: a directory, free addresses, the node files and the sample resources.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::time::Duration;

use api::response::{HomeList, HomeRow};
use node::world::SystemEntropy;
use peer::Mix;
use peer::load::LoadArgs;
use tempfile::TempDir;

use super::kill::Killed;
use super::{DemoCommand, POLL};
use crate::cli::ClusterArgs;
use crate::client::{Client, typed};
use crate::failure::{Failure, Result};

/// The demo's failure detection timeout. It is long enough to avoid false positives on a busy two-core machine that
/// runs callers, callees and all nodes at once.
pub(super) const DETECT: Duration = Duration::from_secs(1);

/// The directory, the addresses and the files.
pub(super) struct Environment {
    directory: TempDir,
    demo_nodes: Vec<DemoNode>,
    /// The floating homes; a node alone has none.
    homes: Vec<SocketAddr>,
    /// The caller plays a carrier, the callee a customer's PBX; each at a loopback address of its own.
    carrier: SocketAddr,
    pbx: SocketAddr,
    calls: u64,
}

/// One node's files and addresses.
pub(super) struct DemoNode {
    /// Its number.
    pub(super) node: u64,
    /// Its HTTP address.
    pub(super) http: SocketAddr,
    /// Its node file.
    pub(super) file: PathBuf,
    /// Its log file.
    pub(super) log: PathBuf,
    sip: SocketAddr,
    cluster: SocketAddr,
}

impl DemoNode {
    /// The homes, as this node sees them.
    pub(super) fn homes(&self) -> Result<Vec<HomeRow>> {
        Ok(typed::<HomeList>(&self.client().get("/v1/homes")?)?.items)
    }

    /// An API client for this node.
    pub(super) fn client(&self) -> Client {
        Client::new(&ClusterArgs {
            endpoint: vec![format!("http://{}", self.http)],
            token: None,
            endpoint_ca: None,
        })
    }
}

impl Environment {
    /// Finds free addresses and writes the files.
    ///
    /// # Errors
    /// The system has no room or no ports.
    pub(super) fn build(command: &DemoCommand) -> Result<Environment> {
        Environment::create(command)
            .map_err(|error| Failure::General(format!("cannot prepare the demo: {error}")))
    }

    fn create(command: &DemoCommand) -> io::Result<Environment> {
        let directory = tempfile::Builder::new().prefix("banyan-demo-").tempdir()?;
        let count = u8::try_from(command.nodes()).unwrap_or(1);
        let last_port = media_last(command.calls);
        let free_port = |ip: IpAddr| free_port(ip, last_port);
        let local = IpAddr::from(Ipv4Addr::LOCALHOST);
        let mut demo_nodes = Vec::new();
        for number in 1..=count {
            let ip = if count == 1 { local } else { loopback(number) };
            demo_nodes.push(DemoNode {
                node: number.into(),
                http: free_port(local)?,
                file: directory.path().join(format!("node-{number}.toml")),
                log: directory.path().join(format!("node-{number}.log")),
                sip: free_port(ip)?,
                cluster: free_port(ip)?,
            });
        }
        let floating = if count == 1 { 0 } else { count };
        let homes = (1..=floating).map(|number| free_port(loopback(FLOATING + number)));
        let environment = Environment {
            homes: homes.collect::<io::Result<_>>()?,
            directory,
            demo_nodes,
            carrier: free_port(loopback(CARRIER))?,
            pbx: free_port(loopback(PBX))?,
            calls: command.calls,
        };
        for demo_node in &environment.demo_nodes {
            fs::write(&demo_node.file, environment.node_file(demo_node))?;
        }
        fs::write(environment.path("resources.toml"), environment.resources())?;
        if !environment.homes.is_empty() {
            fs::write(environment.path("cluster.key"), secret())?;
        }
        Ok(environment)
    }

    /// The nodes' files and addresses.
    pub(super) fn demo_nodes(&self) -> &[DemoNode] {
        &self.demo_nodes
    }

    /// The first node.
    pub(super) fn first(&self) -> &DemoNode {
        self.demo_nodes
            .first()
            .expect("the demo has at least one node")
    }

    /// A node that was not killed.
    pub(super) fn survivor(&self, killed: Option<&Killed>) -> &DemoNode {
        let dead = killed.map(|killed| killed.node);
        self.demo_nodes
            .iter()
            .find(|demo_node| Some(demo_node.node) != dead)
            .unwrap_or_else(|| self.first())
    }

    /// A file in the directory.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn media_ports(&self) -> String {
        format!("{MEDIA_FIRST}-{}", media_last(self.calls))
    }

    fn node_file(&self, demo_node: &DemoNode) -> String {
        let DemoNode {
            node, http, sip, ..
        } = demo_node;
        let ip = sip.ip();
        let ports = self.media_ports();
        let data = toml::Value::String(self.path(&format!("data-{node}")).display().to_string());
        let mut text = format!(
            "[node]\nid = {node}\nname = \"demo-{node}\"\ndata_dir = {data}\n\n[sip]\nlisten = [\"udp://{sip}\", \
             \"tcp://{sip}\"]\ndomain = \"demo.example\"\n\n[media]\naddress = \"{ip}\"\nports = \
             \"{ports}\"\n\n[http]\nlisten = \"{http}\"\n"
        );
        if self.homes.is_empty() {
            return text;
        }
        let peers = self
            .demo_nodes
            .iter()
            .map(|demo_node| format!("\"{}@{}\"", demo_node.node, demo_node.cluster));
        let peers = peers.collect::<Vec<_>>().join(", ");
        let detect = DETECT.as_millis();
        let key = toml::Value::String(self.path("cluster.key").display().to_string());
        text += &format!(
            "\n[cluster]\nlisten = \"{}\"\npeers = [{peers}]\nsecret_file = {key}\ndetect = \"{detect}ms\"\n",
            demo_node.cluster
        );
        for (index, home) in self.homes.iter().enumerate() {
            let name = home_name(index);
            let ip = home.ip();
            let port = home.port();
            text += &format!(
                "\n[[home]]\nname = \"{name}\"\naddress = \"{ip}/32\"\nsip = [\"udp:{port}\", \
                 \"tcp:{port}\"]\nmedia_ports = \"{ports}\"\n"
            );
        }
        text
    }

    /// The sample: a carrier hands us calls to a number, whose trunk delivers them to a PBX.
    pub(super) fn resources(&self) -> String {
        let carrier = self.carrier;
        let pbx = self.pbx;
        let ports = self.media_ports();
        let carrier_ip = carrier.ip();
        let pbx_ip = pbx.ip();
        let concurrent = self.calls.saturating_mul(2);
        format!(
            "[[tenant]]\nname = \"demo\"\n\n[[gateway]]\nname = \"demo-carrier\"\ntargets = [\"sip:{carrier}\"]\nnetworks = \
             [\"{carrier_ip}/32\"]\nconcurrent = {concurrent}\n\n[[trunk]]\nname = \"demo-pbx\"\ntenant = \"demo\"\nprofile = \
             \"generic\"\n\n[trunk.access]\nnetworks = [\"{pbx_ip}/32\"]\nauth = [\"address\"]\n\n[trunk.limits]\nconcurrent = \
             {concurrent}\nper_minute = 1000000\nper_hour = 1000000\nper_day = 1000000\nper_week = \
             1000000\n\n[trunk.media]\nports = \"{ports}\"\n\n[trunk.delivery]\ntargets = [\"sip:{pbx}\"]\n\n[[number]]\ne164 = \
             \"{NUMBER}\"\ntrunk = \"demo-pbx\"\n"
        )
    }

    /// The address for callers' INVITEs: a floating home, if there is one.
    fn target(&self) -> SocketAddr {
        self.homes
            .first()
            .copied()
            .unwrap_or_else(|| self.first().sip)
    }

    /// The floating home with this number, counted from 1, or the one address that there is.
    pub(super) fn home(&self, number: u8) -> SocketAddr {
        self.homes
            .get(usize::from(number) - 1)
            .copied()
            .unwrap_or_else(|| self.target())
    }

    /// A free port at the loopback address with this last byte.
    pub(super) fn free_address(&self, last: u8) -> io::Result<SocketAddr> {
        free_port(loopback(last), media_last(self.calls))
    }

    /// Waits until a node listens at the target address.
    ///
    /// # Errors
    /// No node does.
    pub(super) fn await_target(&self) -> Result {
        let wanted = format!("udp://{}", self.target());
        for _ in 0..TARGET_POLLS {
            for demo_node in &self.demo_nodes {
                let homes = demo_node.homes()?.into_iter();
                let mut addresses = homes.filter_map(|home| home.addresses).flatten();
                if addresses.any(|address| address == wanted) {
                    return Ok(());
                }
            }
            std::thread::sleep(POLL);
        }
        Err(Failure::General(format!("no node listens at {wanted}")))
    }

    /// The calls.
    pub(super) fn load(&self, command: &DemoCommand) -> LoadArgs {
        #[allow(clippy::cast_precision_loss)] // at most CALLS_MAX
        let placing = command.calls as f64 / command.rate;
        let hold = Duration::from_secs_f64((command.seconds - placing).max(1.0));
        LoadArgs {
            callee_listen: Some(self.pbx),
            rate: command.rate,
            calls: command.calls,
            to: NUMBER.to_owned(),
            media: true,
            mix: Mix {
                answer: Duration::from_millis(100),
                hold,
                ..Mix::default()
            },
            ..LoadArgs::new(self.target(), self.carrier)
        }
    }

    /// Commands for inspecting the cluster through a surviving node.
    pub(super) fn hints(&self, killed: Option<&Killed>) -> String {
        // The node that holds the calls' home is the one that may be killed.
        let at_risk = killed.map(|killed| killed.node).or_else(|| self.holder());
        let mut demo_nodes: Vec<&DemoNode> = self.demo_nodes.iter().collect();
        demo_nodes.sort_by_key(|demo_node| Some(demo_node.node) == at_risk);
        let urls: Vec<String> = demo_nodes
            .iter()
            .map(|demo_node| format!("http://{}", demo_node.http))
            .collect();
        let mut text = format!(
            "Look at it from another terminal:\n  export BANYAN_ENDPOINT={}\n  banyan calls --watch\n  banyan get cdrs\n  \
             banyan describe trunk demo-pbx",
            urls.join(","),
        );
        if self.demo_nodes.len() > 1 {
            text += "\n  banyan get homes\nThe nodes:";
            for demo_node in &self.demo_nodes {
                text += &format!(
                    "\n  node {}: http://{} sip:{}",
                    demo_node.node, demo_node.http, demo_node.sip
                );
            }
            text += &format!("\nCalls go to the floating home sip:{}", self.target());
        }
        text + &format!(
            "\nThe console: {}/",
            urls.first().map_or("", String::as_str)
        )
    }

    /// The node that holds the floating home to which calls are sent.
    fn holder(&self) -> Option<u64> {
        let homes = self.first().homes().ok()?;
        let target = Some(self.target().ip().to_string());
        homes.iter().find(|home| home.address == target)?.holder
    }

    /// The last lines of every node's log.
    pub(super) fn log_tails(&self) -> String {
        let tail = |demo_node: &DemoNode| {
            let text = fs::read_to_string(&demo_node.log).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let last = lines
                .get(lines.len().saturating_sub(LOG_LINES)..)
                .unwrap_or_default()
                .join("\n");
            format!("The log of node {} ends:\n{last}", demo_node.node)
        };
        self.demo_nodes
            .iter()
            .map(tail)
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Keeps the directory for debugging.
    pub(super) fn keep(self) -> PathBuf {
        self.directory.keep()
    }
}

fn home_name(index: usize) -> String {
    format!("line-{}", index + 1)
}

/// An address of this process's own /24 in 127.0.0.0/8: two demos on one machine do not meet.
fn loopback(last: u8) -> IpAddr {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 64 | (high & 63), low, last).into()
}

fn media_last(calls: u64) -> u16 {
    // Two pairs of ports a call, and some to spare: an ended call's ports rest for a while.
    let ports = calls.saturating_mul(8).clamp(2_000, 25_000);
    MEDIA_FIRST.saturating_add(u16::try_from(ports).unwrap_or(u16::MAX))
}

/// A port that is free for UDP and TCP at this address, and no media port.
fn free_port(ip: IpAddr, media_last: u16) -> io::Result<SocketAddr> {
    for _ in 0..256 {
        let listener = TcpListener::bind((ip, 0))?;
        let address = listener.local_addr()?;
        let is_media = (MEDIA_FIRST..=media_last).contains(&address.port());
        if !is_media && UdpSocket::bind(address).is_ok() {
            return Ok(address);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

/// A random cluster secret.
fn secret() -> String {
    let mut bytes = [0; 32];
    env::Entropy::fill(&SystemEntropy, &mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

const NUMBER: &str = "+31201234567";
const MEDIA_FIRST: u16 = 34_000;
/// Floating homes, carrier and PBX stand beyond the nodes' own addresses.
const FLOATING: u8 = 100;
const CARRIER: u8 = 201;
const PBX: u8 = 202;
const TARGET_POLLS: u32 = 400;
const LOG_LINES: usize = 20;

#[cfg(test)]
mod tests {
    use super::super::tests::command;
    use super::*;

    #[test]
    fn every_node_file_is_valid_and_names_the_peers() {
        let environment = Environment::build(&command(3, true)).expect("loopback has room");
        for (demo_node, node) in environment.demo_nodes.iter().zip(1..) {
            let text = fs::read_to_string(&demo_node.file).expect("just written");
            let source = config::Source {
                path: "node.toml".to_owned(),
                text,
            };
            let (file, _) = config::read_node(&source).expect("valid");
            assert_eq!((file.node.id, file.homes.len()), (node, 3));
            let cluster = file.cluster.expect("three nodes are a cluster");
            assert_eq!((cluster.peers.len(), cluster.detect), (3, DETECT));
            assert!(
                !environment
                    .homes
                    .iter()
                    .any(|home| home.ip() == file.media.address),
                "fixed homes are apart"
            );
        }
        assert_eq!(
            environment.target(),
            *environment.homes.first().expect("three homes"),
            "calls go to a floating home"
        );
    }

    #[test]
    fn a_node_alone_has_its_own_address_only() {
        let environment = Environment::build(&command(1, false)).expect("loopback has room");
        let text = environment.node_file(environment.first());
        assert!(
            !text.contains("[cluster]") && !text.contains("[[home]]"),
            "{text}"
        );
        assert_eq!(environment.target(), environment.first().sip);
    }
}
