//! Hosts of their own on one bridge: network namespaces that a test makes, and that go with it.
//!
//! Only root can make them. Whatever runs in a namespace is killed with it; what a test that was itself killed has
//! left behind, the next one clears away.

mod capture;
mod counter;
pub mod frame;
mod hosts;
mod numbered;

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};

use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

pub use capture::{Announcement, Capture, Frame};
pub use counter::Counter;
pub use hosts::Hosts;
pub use numbered::NumberedCalls;

/// A bridge and the hosts on it.
#[derive(Debug)]
pub struct Net {
    prefix: String,
    hosts: Vec<String>,
}

impl Net {
    /// Makes the hosts, numbered from 1.
    ///
    /// # Panics
    /// When this process lacks the privileges.
    pub fn build(hosts: &[&str]) -> Net {
        let net = Net {
            prefix: unused_name(),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        };
        let bridge = net.namespace(BRIDGE);
        ip(&["netns", "add", &bridge]);
        ip(&["-n", &bridge, "link", "add", "br0", "type", "bridge"]);
        ip(&["-n", &bridge, "link", "set", "br0", "up"]);
        for host in hosts {
            let space = net.namespace(host);
            let port = port(host);
            let address = format!("{}/24", net.address(host));
            ip(&["netns", "add", &space]);
            // A namespace inherits this from the machine, where a container engine turns it on.
            let no_forwarding = "echo 0 > /proc/sys/net/ipv4/ip_forward";
            ip(&["netns", "exec", &space, "sh", "-c", no_forwarding]);
            ip(&[
                "link", "add", "eth0", "netns", &space, "type", "veth", "peer", &port, "netns",
                &bridge,
            ]);
            ip(&["-n", &bridge, "link", "set", &port, "master", "br0", "up"]);
            ip(&[
                "-n",
                &space,
                "link",
                "set",
                "eth0",
                "address",
                &text(net.hardware(host)),
                "up",
            ]);
            ip(&["-n", &space, "link", "set", "lo", "up"]);
            ip(&["-n", &space, "addr", "add", &address, "dev", "eth0"]);
        }
        net
    }

    /// A host's own address.
    pub fn address(&self, host: &str) -> Ipv4Addr {
        Self::at(self.number(host))
    }

    /// An address of the bridge's network.
    pub fn at(last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, last)
    }

    /// A host's hardware address.
    pub fn hardware(&self, host: &str) -> [u8; 6] {
        [2, 0x42, 0, 0, 0, self.number(host)]
    }

    /// Gives a host a further address.
    pub fn add_address(&self, host: &str, address: Ipv4Addr) {
        ip(&[
            "-n",
            &self.namespace(host),
            "addr",
            "add",
            &format!("{address}/24"),
            "dev",
            "eth0",
        ]);
    }

    /// A command that will run on a host.
    pub fn command(&self, host: &str, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.namespace(host)])
            .arg(program);
        command
    }

    /// Does something on a host, in a thread that is there; so are the threads that it starts.
    ///
    /// # Panics
    /// As `act` does.
    pub fn on<R: Send>(&self, host: &str, act: impl FnOnce() -> R + Send) -> R {
        let space = self.namespace(host);
        let run = move || {
            enter(&space);
            act()
        };
        thread::scope(|scope| scope.spawn(run).join())
            .unwrap_or_else(|why| std::panic::resume_unwind(why))
    }

    /// Does something on a host while the test continues.
    pub fn spawn<R: Send + 'static>(
        &self,
        host: &str,
        act: impl FnOnce() -> R + Send + 'static,
    ) -> JoinHandle<R> {
        let space = self.namespace(host);
        thread::spawn(move || {
            enter(&space);
            act()
        })
    }

    /// Joins two hosts by a cable of their own, which is `eth1` on both.
    pub fn join(&self, one: &str, other: &str) {
        let one = self.namespace(one);
        let other = self.namespace(other);
        ip(&[
            "link", "add", "eth1", "netns", &one, "type", "veth", "peer", "eth1", "netns", &other,
        ]);
        for space in [one, other] {
            ip(&["-n", &space, "link", "set", "eth1", "up"]);
        }
    }

    /// Runs a shell script on a host.
    ///
    /// # Panics
    /// When it fails.
    pub fn sh(&self, host: &str, script: &str) {
        let output = self
            .command(host, "sh")
            .args(["-ec", script])
            .output()
            .expect("there is a shell");
        assert!(
            output.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    /// Gives a host this address alone, and this default route, such as `via 10.0.0.1`.
    pub fn renumber(&self, host: &str, address: &str, route: &str) {
        self.sh(host, &format!("ip -4 address flush dev eth0; ip address add {address} dev eth0; ip route add default {route}"));
    }

    /// Makes a host the router between the network `inside` and 198.51.100.0/24, at `.254` of each. It maps
    /// 203.0.113.N onto `inside`.N for each of these N, as a cloud does.
    pub fn nat(&self, router: &str, inside: &str, mapped: &[u8]) {
        let rules = |rule: &dyn Fn(&u8) -> String| mapped.iter().map(rule).collect::<String>();
        let inbound = rules(&|n| {
            format!("ip saddr 198.51.100.0/24 ip daddr 203.0.113.{n} dnat to {inside}.{n}; ")
        });
        let outbound = rules(&|n| format!("ip saddr {inside}.{n} snat to 203.0.113.{n}; "));
        self.sh(
            router,
            &format!(
                "ip address add {inside}.254/24 dev eth0; ip address add 198.51.100.254/24 dev eth0
             cd /proc/sys/net; echo 1 > ipv4/ip_forward; echo 1 > ipv6/conf/all/forwarding
             echo 0 > ipv4/conf/all/send_redirects; echo 0 > ipv4/conf/eth0/send_redirects
             nft 'table ip nat {{ chain inbound {{ type nat hook prerouting priority -100; {inbound} }};
                 chain outbound {{ type nat hook postrouting priority 100; {outbound} }}; }}'"
            ),
        );
    }

    /// Takes a host off the bridge and puts it behind a stateful NAT, as an office's router does. Returns its address there.
    pub fn masquerade(&self, router: &str, host: &str) -> Ipv4Addr {
        let address = Ipv4Addr::new(192, 168, 1, 2);
        self.join(router, host);
        self.sh(
            host,
            &format!(
                "ip link delete eth0; ip address add {address}/24 dev eth1
                 ip route add default via 192.168.1.1"
            ),
        );
        self.sh(
            router,
            "ip address add 192.168.1.1/24 dev eth1; echo 1 > /proc/sys/net/ipv4/ip_forward
             nft 'table ip office {
                 chain outbound { type nat hook postrouting priority 100; oifname eth0 masquerade; }
                 chain input { type filter hook input priority 0; policy drop; }
                 chain forward {
                     type filter hook forward priority 0; policy drop
                     ct state established,related accept
                     iifname eth1 ct state new accept
                 }
             }'",
        );
        address
    }

    /// Shell commands after which these hosts send to the machine that has an address now: a cloud has moved it.
    pub fn reroute_script(&self, hosts: &[&str]) -> String {
        hosts
            .iter()
            .map(|host| ["ip -n ", &self.namespace(host), " neighbour flush all\n"].concat())
            .collect()
    }

    /// Lets one core process the packets that a host receives, and another those that it has sent (receive packet steering).
    pub fn steer(&self, host: &str, received_core: u32, sent_core: u32) {
        for (owner, device, core) in [
            (host, "eth0", received_core),
            (BRIDGE, &port(host), sent_core),
        ] {
            self.sh(
                owner,
                &format!(
                    "echo {:x} > /sys/class/net/{device}/queues/rx-0/rps_cpus",
                    1 << core
                ),
            );
        }
    }

    /// Pulls a host's cable, or plugs it in again.
    pub fn plug(&self, host: &str, plugged: bool) {
        let word = if plugged { "up" } else { "down" };
        ip(&[
            "-n",
            &self.namespace(BRIDGE),
            "link",
            "set",
            &port(host),
            word,
        ]);
    }

    /// The bridge drops every frame between a host and those others, in both directions.
    ///
    /// # Panics
    /// When the bridge's rules can't be set.
    pub fn partition(&self, host: &str, others: &[&str]) {
        let others = others
            .iter()
            .map(|other| format!("\"{}\"", port(other)))
            .collect::<Vec<_>>()
            .join(", ");
        let host = port(host);
        let rules = format!(
            "table bridge part {{ chain cut {{ type filter hook forward priority 0; policy accept;\n\
             iifname \"{host}\" oifname {{ {others} }} drop\niifname {{ {others} }} oifname \"{host}\" drop\n}}\n}}"
        );
        self.nft(&[&rules]);
    }

    /// The bridge drops nothing.
    pub fn heal(&self) {
        self.nft(&["delete", "table", "bridge", "part"]);
    }

    /// Lets frames of one protocol, such as `arp` or `ip6`, pass where [`Net::partition`] drops all.
    pub fn pass(&self, protocol: &str) {
        self.nft(&[&format!(
            "insert rule bridge part cut ether type {protocol} accept"
        )]);
    }

    /// Runs `ip` on a host, and returns its output.
    ///
    /// # Panics
    /// When it fails.
    pub fn ip(&self, host: &str, words: &[&str]) -> String {
        let output = self
            .command(host, "ip")
            .args(words)
            .output()
            .expect("iproute2 is installed");
        assert!(
            output.status.success(),
            "ip {words:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Makes a host send to an address through `holder`, whatever is announced.
    pub fn pin(&self, host: &str, address: Ipv4Addr, holder: &str) {
        let address = address.to_string();
        let hardware = text(self.hardware(holder));
        self.ip(
            host,
            &[
                "neigh",
                "replace",
                &address,
                "lladdr",
                &hardware,
                "dev",
                "eth0",
                "nud",
                "permanent",
            ],
        );
    }

    fn nft(&self, words: &[&str]) {
        let output = self
            .command(BRIDGE, "nft")
            .args(words)
            .output()
            .expect("nft is installed");
        assert!(
            output.status.success(),
            "nft {words:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    fn namespace(&self, host: &str) -> String {
        format!("{}-{host}", self.prefix)
    }

    fn number(&self, host: &str) -> u8 {
        let at = self
            .hosts
            .iter()
            .position(|name| name == host)
            .expect("the host was made");
        u8::try_from(at + 1).expect("a handful of hosts")
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        for host in self.hosts.iter().map(String::as_str).chain([BRIDGE]) {
            remove(&self.namespace(host));
        }
    }
}

/// Moves this thread, and the threads and processes that it starts later, into a new namespace with only a loopback
/// interface. For scenarios whose peers can only use 127.0.0.1.
///
/// # Panics
/// When this process lacks the privileges.
pub fn isolate() {
    let space = unused_name();
    ip(&["netns", "add", &space]);
    enter(&space);
    // Without its name, the namespace ends with the last thread in it.
    ip(&["netns", "del", &space]);
    ip(&["link", "set", "lo", "up"]);
    // Without a default route linphone decides after five seconds that it is offline. This one leads nowhere.
    ip(&["addr", "add", "198.51.100.1/32", "dev", "lo"]);
    ip(&[
        "route",
        "add",
        "default",
        "dev",
        "lo",
        "src",
        "198.51.100.1",
    ]);
}

fn unused_name() -> String {
    assert!(
        rustix::process::geteuid().is_root(),
        "network namespaces need root"
    );
    clear_leftovers();
    format!(
        "{MARK}{}-{}",
        std::process::id(),
        MADE.fetch_add(1, Ordering::Relaxed)
    )
}

/// Moves this thread onto a host.
fn enter(space: &str) {
    let file = File::open(format!("{SPACES}/{space}")).expect("the namespace was made");
    move_into_link_name_space(
        std::os::fd::AsFd::as_fd(&file),
        Some(LinkNameSpaceType::Network),
    )
    .expect("root may enter it");
}

/// Kills what runs in a namespace, and removes it.
fn remove(space: &str) {
    let pids = Command::new("ip").args(["netns", "pids", space]).output();
    let pids = pids
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default();
    for pid in pids
        .split_whitespace()
        .filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
    {
        // It may have ended since.
        let _ = kill_process(pid, Signal::KILL);
    }
    // Nothing is left to do about one that can't be removed.
    let _ = Command::new("ip").args(["netns", "del", space]).output();
}

/// Removes the namespaces of tests that have ended.
fn clear_leftovers() {
    let spaces = fs::read_dir(SPACES).into_iter().flatten().flatten();
    for space in spaces.filter_map(|entry| entry.file_name().into_string().ok()) {
        let owner = space
            .strip_prefix(MARK)
            .and_then(|rest| rest.split('-').next());
        if owner.is_some_and(|pid| !fs::exists(format!("/proc/{pid}")).unwrap_or(true)) {
            remove(&space);
        }
    }
}

fn ip(words: &[&str]) {
    let output = Command::new("ip")
        .args(words)
        .output()
        .expect("iproute2 is installed");
    assert!(
        output.status.success(),
        "ip {words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// A host's port at the bridge.
fn port(host: &str) -> String {
    format!("p-{host}")
}

fn text(hardware: [u8; 6]) -> String {
    hardware.map(|byte| format!("{byte:02x}")).join(":")
}

static MADE: AtomicU32 = AtomicU32::new(0);
const MARK: &str = "banyan-test-";
const SPACES: &str = "/run/netns";
const BRIDGE: &str = "bridge";
