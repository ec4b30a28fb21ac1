//! Three nodes, each on a host of its own, with a floating home for each on the hosts' interfaces; a carrier and
//! a PBX beside them.

use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::Net;
use crate::process::Process;
use crate::record::Record;
use crate::{http, lane, metrics, node, replication, wait};

/// Three hosts with a node each, a carrier and a PBX.
#[derive(Debug)]
pub struct Hosts {
    nodes: Vec<Option<Process>>,
    detect: Duration,
    dir: TempDir,
    /// The network. Dropped last: it kills what is left.
    pub net: Net,
}

impl Hosts {
    /// Three nodes, running, each with a home.
    ///
    /// # Panics
    /// When they do not become ready.
    pub fn start(detect: Duration) -> Hosts {
        Hosts::start_with(detect, |file| file)
    }

    /// The same, with each node file changed by `edit`.
    ///
    /// # Panics
    /// When they do not become ready.
    pub fn start_with(detect: Duration, edit: impl Fn(String) -> String) -> Hosts {
        let net = Net::build(&["host-1", "host-2", "host-3", "carrier", "pbx"]);
        let hosts = Hosts::start_on(net, detect, |hosts, node| edit(hosts.node_file(node)));
        hosts.wait_even();
        hosts
    }

    /// Three nodes on the hosts `host-1` to `host-3` of a network, with the node files that `file` writes.
    ///
    /// # Panics
    /// When they do not become ready.
    pub fn start_on(net: Net, detect: Duration, file: impl Fn(&Hosts, u8) -> String) -> Hosts {
        lane::check_detect(detect);
        let dir = lane::node_dir();
        let key = dir.path().join("cluster.key");
        fs::write(&key, SECRET).expect("the key is written");
        fs::set_permissions(key, fs::Permissions::from_mode(0o600)).expect("it is ours");
        let mut hosts = Hosts {
            nodes: vec![None, None, None],
            detect,
            dir,
            net,
        };
        for node in NODES {
            let text = lane::overload_table().to_owned() + &file(&hosts, node);
            fs::write(hosts.file(node), text).expect("the node file is written");
        }
        for node in NODES {
            hosts.run(node);
        }
        for node in NODES {
            hosts.wait_ready(node);
        }
        replication::await_version(cluster::APPLY_VERSION, |path| hosts.try_get(1, path));
        hosts
    }

    /// The host of a node.
    pub fn host(node: u8) -> &'static str {
        match node {
            1 => "host-1",
            2 => "host-2",
            _ => "host-3",
        }
    }

    /// The SIP address of a floating home.
    pub fn home(number: u8) -> SocketAddr {
        (Net::at(100 + number), 5060).into()
    }

    /// Starts a node.
    ///
    /// # Panics
    /// When the binary is missing.
    pub fn run(&mut self, node: u8) {
        let mut command = self.net.command(Self::host(node), node::binary());
        command
            .args(["server", "--config"])
            .arg(self.file(node))
            .current_dir(self.dir.path());
        let process = Process::start(&mut command, &self.log_file(node));
        let process =
            process.expect("`banyan server` starts; build it with `cargo build -p banyan`");
        *self.slot(node) = Some(process);
    }

    /// SIGKILL.
    pub fn kill(&mut self, node: u8) {
        let Some(mut process) = self.slot(node).take() else {
            return;
        };
        let server = process.id();
        let children = fs::read_to_string(format!("/proc/{server}/task/{server}/children"))
            .unwrap_or_default();
        process.kill();
        // The server's sockets end with the child that shares them.
        let holds_sockets = |pid: &str| {
            let status = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            status
                .split_once("(banyan-sockets) ")
                .is_some_and(|(_, state)| !state.starts_with(['Z', 'X']))
        };
        wait::until("its sockets are closed", || {
            !children.split_whitespace().any(holds_sockets)
        });
    }

    /// Sends SIGTERM to a node, and waits for its end.
    ///
    /// # Panics
    /// When it does not run, or does not end with success.
    pub fn stop(&mut self, node: u8) {
        let mut process = self.slot(node).take().expect("the node runs");
        process.signal(Signal::TERM);
        let status = process.wait().expect("the node ends after SIGTERM");
        assert!(status.success(), "node {node}: {status}");
    }

    /// Runs `banyan node …` on a node's host.
    ///
    /// # Panics
    /// When the command fails.
    pub fn order(&self, node: u8, arguments: &[&str]) {
        let mut command = self.net.command(Self::host(node), node::binary());
        let output = command
            .arg("node")
            .args(arguments)
            .output()
            .expect("the binary starts");
        assert!(
            output.status.success(),
            "banyan node {arguments:?}: {output:?}"
        );
    }

    /// A signal to a node's process.
    pub fn signal(&self, node: u8, signal: Signal) {
        if let Some(process) = self
            .nodes
            .get(usize::from(node) - 1)
            .and_then(Option::as_ref)
        {
            process.signal(signal);
        }
    }

    /// Kills a node's guard.
    ///
    /// # Panics
    /// When there is none.
    pub fn kill_guard(&self, node: u8) {
        let server = self
            .nodes
            .get(usize::from(node) - 1)
            .and_then(Option::as_ref)
            .map_or(0, Process::id);
        let children = fs::read_to_string(format!("/proc/{server}/task/{server}/children"));
        let children = children.expect("the node runs");
        let guard = children
            .split_whitespace()
            .find_map(|pid| rustix::process::Pid::from_raw(pid.parse().ok()?));
        let guard = guard.expect("a server with homes on interfaces has a guard");
        rustix::process::kill_process(guard, Signal::KILL).expect("it runs");
    }

    /// Waits until a node is ready.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait_ready(&self, node: u8) {
        wait::until(&format!("node {node} is ready"), || {
            self.get_body(node, "/readyz").is_some()
        });
    }

    /// Waits until all three nodes report that each holds one floating home.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait_even(&self) {
        wait::until("each node holds a home", || {
            NODES.into_iter().all(|asked| {
                let mut holders: Vec<_> = NODES
                    .into_iter()
                    .filter_map(|home| self.holder(asked, home))
                    .collect();
                holders.sort_unstable();
                holders == NODES
            })
        });
    }

    /// The holder of a home according to node `asked`.
    pub fn holder(&self, asked: u8, home: u8) -> Option<u8> {
        let homes = self.items(asked, "homes")?;
        let name = format!("home-{home}");
        let found = homes.iter().find(|entry| entry["name"] == name.as_str())?;
        u8::try_from(found["holder"].as_u64()?).ok()
    }

    /// Waits until another node than `former` holds a home, has its address and listens for TCP there. Returns that node.
    ///
    /// # Panics
    /// On timeout.
    pub fn await_holder(&self, home: u8, former: Option<u8>) -> u8 {
        let address = Self::home(home);
        let serves = |node: &u8| {
            let host = Self::host(*node);
            Some(*node) != former
                && self.net.on(host, || wait::is_listening(address))
                && self.holder(*node, home) == Some(*node)
                && self
                    .net
                    .ip(host, &["address", "show", "eth0"])
                    .contains(&address.ip().to_string())
        };
        wait::for_some(|| NODES.into_iter().find(serves)).expect("a node takes the home")
    }

    /// The home that a node holds, according to that node.
    ///
    /// # Panics
    /// When it holds none.
    pub fn home_of(&self, node: u8) -> u8 {
        NODES
            .into_iter()
            .find(|home| self.holder(node, *home) == Some(node))
            .expect("each node holds a home")
    }

    /// The leader according to node `asked`.
    ///
    /// # Panics
    /// When that node knows no leader.
    pub fn leader(&self, asked: u8) -> u8 {
        let leader = wait::for_some(|| {
            let nodes = self.items(asked, "nodes")?;
            nodes.iter().find(|member| member["leader"] == true)?["id"].as_u64()
        });
        leader
            .and_then(|leader| u8::try_from(leader).ok())
            .expect("somebody leads")
    }

    /// The items of an answer of a node's API.
    pub fn items(&self, node: u8, kind: &str) -> Option<Vec<Value>> {
        let body: Value =
            serde_json::from_str(&self.get_body(node, &format!("/v1/{kind}"))?).ok()?;
        body.get("items")?.as_array().cloned()
    }

    /// All call detail records, as a node knows them.
    pub fn records(&self, node: u8) -> Vec<Record> {
        let items = self.items(node, "cdrs?limit=1000000").unwrap_or_default();
        items.into_iter().map(Record).collect()
    }

    /// A line of a node's metrics, without the name.
    pub fn metric(&self, node: u8, name: &str) -> Option<String> {
        let metrics = self.get_body(node, "/metrics")?;
        let mut values = metrics
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        values.next().map(str::to_owned)
    }

    /// The body of a node's response to a GET, if the status is 200.
    pub fn get_body(&self, node: u8, path: &str) -> Option<String> {
        let answer = self
            .net
            .on(Self::host(node), || http::get(HTTP, path))
            .ok()?;
        (answer.status == 200).then_some(answer.body)
    }

    fn try_get(&self, node: u8, path: &str) -> std::io::Result<http::Response> {
        self.net.on(Self::host(node), || http::try_get(HTTP, path))
    }

    /// Puts resources into the cluster, and waits until all reachable nodes have them.
    ///
    /// # Panics
    /// When they are refused.
    pub fn apply(&self, toml: &str) {
        let answer = self.net.on(Self::host(1), || {
            http::request(HTTP, "POST", "/v1/apply", toml)
        });
        let answer = answer.expect("the node answers");
        assert_eq!(answer.status, 200, "{}", answer.body);
        replication::await_applied(1, |node, path| self.try_get(node, path));
    }

    fn log(&self, node: u8) -> String {
        String::from_utf8_lossy(&fs::read(self.log_file(node)).unwrap_or_default()).into_owned()
    }

    fn slot(&mut self, node: u8) -> &mut Option<Process> {
        self.nodes
            .get_mut(usize::from(node) - 1)
            .expect("there are three")
    }

    fn file(&self, node: u8) -> PathBuf {
        self.dir.path().join(format!("node-{node}.toml"))
    }

    fn log_file(&self, node: u8) -> PathBuf {
        self.dir.path().join(format!("node-{node}.log"))
    }

    /// The usual file of a node, with three homes on `eth0`.
    pub fn node_file(&self, node: u8) -> String {
        let own = self.net.address(Self::host(node));
        let detect = self.detect.as_millis();
        let peers =
            NODES.map(|peer| format!("\"{peer}@{}:7000\"", self.net.address(Self::host(peer))));
        let peers = peers.join(", ");
        let mut file = format!(
            "[node]\nid = {node}\nthreads = 2\nname = \"node-{node}\"\ndata_dir = \"data-{node}\"\n\n\
             [sip]\nlisten = [\"udp://{own}:5060\"]\ndomain = \"banyan.test\"\n\n\
             [media]\naddress = \"{own}\"\nports = \"{PORTS}\"\n\n[http]\nlisten = \"{HTTP}\"\n\n\
             [cluster]\nlisten = \"{own}:7000\"\npeers = [{peers}]\nsecret_file = \"cluster.key\"\n\
             detect = \"{detect}ms\"\n"
        );
        for home in NODES {
            let _ = write!(
                file,
                "\n[[home]]\nname = \"home-{home}\"\naddress = \"{}/32\"\ninterface = \"eth0\"\n\
                 sip = [\"udp:5060\", \"tcp:5060\"]\nmedia_ports = \"{PORTS}\"\n",
                Self::home(home).ip()
            );
        }
        file
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in NODES {
                println!(
                    "{}",
                    metrics::failure_report(node, self.try_get(node, "/metrics"), &self.log(node))
                );
            }
        }
    }
}

const NODES: [u8; 3] = [1, 2, 3];
const PORTS: &str = "20000-29999";
const HTTP: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8080);
const SECRET: &str = "c2d7f6c4a1f24f0f9b7f6f1a2f3a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c\n";
