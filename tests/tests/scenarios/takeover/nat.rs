//! Three nodes behind 1:1 NAT, a PBX beside them, an IPv6 PBX and an IPv4 carrier outside. The home's hook takes 15 s.
//!
//! ```text
//! host-1..3, pbx      10.77.0.0/24, 2001:db8:77::/64
//!       router        203.0.113.N <-> 10.77.0.N
//! carrier, pbx-6      198.51.100.20, 2001:db8:99::6
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use peer::load::{LoadArgs, Report};
use simulation::parties::agent::{Agent, MediaPorts};
use tests::held_calls::HeldCalls;
use tests::netns::{Hosts, Net};
use tests::{lane, length, peers, wait};

const RESOURCES: &str = "
    [[trunk]]
    name = 'inside'
    access.networks = ['10.77.0.4/32']
    delivery.targets = ['sip:10.77.0.4:5080']
    limits = { concurrent = 100, per_minute = 1000 }
    [[number]]
    e164 = '+31201234567'
    trunk = 'inside'
    [[trunk]]
    name = 'six'
    caller_ids = ['+31209876543']
    access.networks = ['2001:db8:99::6/128']
    limits = { concurrent = 100, per_minute = 1000 }
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.20:5080']
    networks = ['198.51.100.20/32']
    probe.interval = '0s'";

fn network() -> Net {
    let net = Net::build(&[
        "host-1", "host-2", "host-3", "pbx", "router", "carrier", "pbx-6",
    ]);
    net.nat("router", "10.77.0", &[1, 2, 3, 100]);
    let six = |address: &str| format!("ip address add 2001:db8:{address}/64 dev eth0 nodad\n");
    net.sh("router", &(six("77::fe") + &six("99::fe")));
    for node in 1..=3 {
        let routes =
            "ip route add default via 10.77.0.254; ip route add default via 2001:db8:77::fe";
        net.sh(Hosts::host(node), &(six(&format!("77::{node}")) + routes));
    }
    net.renumber("carrier", "198.51.100.20/24", "via 198.51.100.254");
    net.sh(
        "pbx-6",
        &(six("99::6") + "ip route add default via 2001:db8:99::fe"),
    );
    net
}

/// A hook that moves an address after the number of seconds in the file `delay`.
fn write_hook(net: &Net, dir: &Path) {
    let script = format!(
        "#!/bin/sh\nif [ $1 = del ]; then ip address flush dev eth0 to $2; exit; fi\nsleep $(cat {}/delay)\n\
         case $2 in *:*) ip address replace $2 dev eth0 nodad;; *) ip address replace $2 dev eth0;; esac\n{}",
        dir.display(),
        net.reroute_script(&["router", "pbx"])
    );
    fs::write(dir.join("delay"), "0").expect("it is written");
    fs::write(dir.join("hook"), script).expect("it is written");
    fs::set_permissions(dir.join("hook"), fs::Permissions::from_mode(0o755)).expect("it is ours");
}

fn node_file(node: u8, detect: Duration, rest: &str) -> String {
    let detect = detect.as_millis();
    format!(
        "[node]\nid = {node}\nname = 'node-{node}'\ndata_dir = 'data-{node}'
        [sip]
        listen = ['udp://10.77.0.{node}:5060']
        advertise = '203.0.113.{node}'
        local_networks = ['10.77.0.0/24']
        [media]
        address = '10.77.0.{node}'
        advertise = '203.0.113.{node}'
        [cluster]
        listen = '10.77.0.{node}:7000'
        peers = ['1@10.77.0.1:7000', '2@10.77.0.2:7000', '3@10.77.0.3:7000']
        secret_file = 'cluster.key'
        detect = '{detect}ms'
        [[interface]]
        name = 'six'
        listen = ['udp://[2001:db8:77::{node}]:5060']
        [[home]]
        name = 'home-1'
        {rest}\n"
    )
}

fn at(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

/// The calls in each direction.
fn calls() -> u64 {
    length(5, 25)
}

/// The callers and callees of calls from the carrier to the PBX inside.
fn incoming(net: &Net) -> [HeldCalls; 2] {
    let to = LoadArgs::new(at("203.0.113.100:5060"), at("198.51.100.20:5081"));
    let callers = LoadArgs {
        rate: 50.0,
        calls: calls(),
        media: true,
        run: Some(1),
        ..to
    };
    let callees = LoadArgs {
        listen: at("10.77.0.4:5080"),
        calls: 0,
        awaits: calls(),
        ..callers.clone()
    };
    let callees = HeldCalls::start_on(net, "pbx", callees);
    [HeldCalls::start_on(net, "carrier", callers), callees]
}

/// Hangs up once each end has received further audio.
fn hang_up([callers, callees]: [HeldCalls; 2]) -> [Report; 2] {
    callers.await_audio(calls() as usize, 10);
    callees.await_audio(calls() as usize, 10);
    [callers.hang_up(), callees.finish()]
}

/// Calls from the IPv6 PBX to the carrier. They are scripted, because rsip and therefore `peer` can't parse IPv6.
fn outgoing(net: &Net, hold: Duration) -> [JoinHandle<Talked>; 2] {
    let bind = |local| {
        let mut agent = peers::agent(at(local));
        agent.media_ports = MediaPorts::Any;
        agent
    };
    let carrier = net.on("carrier", || bind("198.51.100.20:5080"));
    let pbx = move || {
        let mut pbx = bind("[2001:db8:99::6]:5080");
        pbx.server = at("[2001:db8:77::100]:5060");
        pbx.user = "+31209876543".to_owned();
        for _ in 0..calls() {
            let dialog = pbx.begin("+31612345678");
            pbx.send_request(dialog, "INVITE");
        }
        talk(pbx, hold)
    };
    [
        net.spawn("carrier", move || talk(carrier, hold)),
        net.spawn("pbx-6", pbx),
    ]
}

#[derive(Debug, Default)]
struct Talked {
    /// Calls that were answered and then ended by BYE.
    completed: u64,
    /// RTP packets received.
    received: u64,
    /// The longest time between two packets of a call, or between its last packet and its end.
    longest_gap: Duration,
}

#[derive(Default)]
struct Talking {
    last_packet: Option<Instant>,
    hangs_up_at: Option<Instant>,
}

/// Sends audio until all calls are completed, or 20 s after they should be. Callers hang up after `hold`.
fn talk(mut agent: Agent, hold: Duration) -> Talked {
    let mut report = Talked::default();
    let mut talking = BTreeMap::<usize, Talking>::new();
    let mut due = wait::now();
    let end = due + hold + Duration::from_secs(20);
    while report.completed < calls() && due < end {
        peers::poll(&mut agent);
        let now = wait::now();
        for (&dialog, call) in &mut talking {
            let gap = now - call.last_packet.unwrap_or(now);
            report.longest_gap = report.longest_gap.max(gap);
            let audio = &mut agent.dialogs[dialog].audio;
            for _ in audio.receive() {
                report.received += 1;
                call.last_packet = Some(now);
            }
            audio.send(None, &[0xd5; 160], None);
            if call.hangs_up_at.take_if(|time| *time <= now).is_some() {
                agent.send_request(dialog, "BYE");
            }
        }
        while let Some((dialog, message)) = agent.take() {
            peers::accept(&mut agent, dialog, &message);
            match (message.status(), message.cseq().1) {
                (None, "INVITE") => {
                    talking.entry(dialog).or_default();
                }
                (Some(200), "INVITE") => {
                    talking.entry(dialog).or_default().hangs_up_at = Some(now + hold);
                }
                (None | Some(200), "BYE") => {
                    report.completed += u64::from(talking.remove(&dialog).is_some());
                }
                _ => {} // A refusal leaves its call uncompleted.
            }
        }
        due += Duration::from_millis(20);
        wait::pass(due.saturating_duration_since(wait::now()));
    }
    report
}

/// Waits until the home's holder has all these addresses, and gives that node.
fn holder_with(hosts: &Hosts, device: &str, addresses: &[&str]) -> u8 {
    let has_all = |node: &u8| {
        let shown = hosts
            .net
            .command(Hosts::host(*node), "ip")
            .args(["address", "show", device])
            .output();
        shown.is_ok_and(|output| {
            addresses
                .iter()
                .all(|at| String::from_utf8_lossy(&output.stdout).contains(at))
        })
    };
    wait::for_some(|| hosts.holder(1, 1).filter(has_all)).expect("a node has the home's addresses")
}

/// The carrier reaches only the public addresses, and the PBX only the private ones.
#[test]
fn an_interface_of_a_home_has_its_own_device_and_addresses() {
    let net = network();
    let detect = lane::DETECT;
    net.sh(
        "router",
        "nft add rule ip nat inbound ip daddr 203.0.113.101 dnat to 10.77.0.101",
    );
    net.sh(
        "router",
        "nft add rule ip nat outbound ip saddr 10.77.0.101 snat to 203.0.113.101",
    );
    for node in 1..=3 {
        net.sh(
            Hosts::host(node),
            "ip link add other type veth peer idle; ip link set other up; ip link set idle up",
        );
    }
    let home = "address = '172.16.0.100/32'
        interface = 'other'
        [[interface]]
        name = 'public'
        home = 'home-1'
        device = 'eth0'
        listen = ['udp://10.77.0.100:5060']
        media = '10.77.0.101'
        advertise = '203.0.113.100'
        media_advertise = '203.0.113.101'
        local_networks = ['10.77.0.0/24']";
    let hosts = Hosts::start_on(net, detect, |_, node| node_file(node, detect, home));
    hosts.apply(RESOURCES);
    assert_eq!(
        holder_with(&hosts, "other", &["172.16.0.100"]),
        holder_with(&hosts, "eth0", &["10.77.0.100", "10.77.0.101"])
    );
    for report in hang_up(incoming(&hosts.net)) {
        assert!(
            report.is_good() && report.rtp.received > calls() * 10,
            "{report:?}"
        );
    }
    let doctor = hosts.get_body(1, "/v1/doctor/inside").unwrap();
    for address in [
        "203.0.113.1:5060",
        "203.0.113.2:5060",
        "203.0.113.3:5060",
        "203.0.113.100:5060",
        "203.0.113.101",
    ] {
        assert!(doctor.contains(address), "{address} is missing: {doctor}");
    }
}

/// The subject is the published bound of the audio gap.
mod timed {
    use super::*;

    #[test]
    fn behind_nat_audio_is_back_long_before_a_slow_hook_ends() {
        let net = network();
        let dir = tempfile::tempdir().unwrap();
        write_hook(&net, dir.path());
        let detect = Duration::from_millis(500);
        let home = format!(
            "address = '10.77.0.100/32'
            advertise = '203.0.113.100'
            local_networks = ['10.77.0.0/24']
            hook = '{}/hook'
            [[interface]]
            name = 'six'
            home = 'home-1'
            listen = ['udp://[2001:db8:77::100]:5060']",
            dir.path().display()
        );
        let mut hosts = Hosts::start_on(net, detect, |_, node| node_file(node, detect, &home));
        hosts.apply(RESOURCES);
        let victim = holder_with(&hosts, "eth0", &["10.77.0.100", "77::100"]);
        let survivor = victim % 3 + 1;

        let hold = Duration::from_secs(22);
        let incoming = incoming(&hosts.net);
        let outgoing = outgoing(&hosts.net, hold);
        let answered = || {
            hosts
                .items(survivor, "calls")
                .unwrap_or_default()
                .iter()
                .filter(|call| call["state"] == "answered")
                .count()
        };
        wait::until("all calls are answered", || {
            answered() as u64 == 2 * calls()
        });
        wait::pass(Duration::from_secs(1));
        fs::write(dir.path().join("delay"), "15").unwrap();
        hosts.kill(victim);

        let outgoing = outgoing.map(|end| end.join().unwrap()).map(|report| {
            assert_eq!(report.completed, calls(), "{report:?}");
            (report.received, report.longest_gap.as_secs_f64() * 1_000.0)
        });
        let incoming = hang_up(incoming).map(|report| {
            assert!(report.is_good() && report.rtp.foreign == 0, "{report:?}");
            (report.rtp.received, report.rtp.longest_gap_ms)
        });
        for (received, gap_ms) in incoming.into_iter().chain(outgoing) {
            println!("{received} packets, longest gap {gap_ms:.0} ms");
            // Each end is sent 50 packets a second. Without the re-INVITE a third of them would arrive.
            assert!(received > calls() * 50 * hold.as_secs() * 2 / 3 && gap_ms < 2_000.0);
        }
        wait::until("each call has its record", || {
            hosts.records(survivor).len() as u64 == 2 * calls()
        });
        let moved = |record: &tests::record::Record| {
            record.0["events"]
                .to_string()
                .contains("moved-to-node-address")
        };
        assert!(hosts.records(survivor).iter().all(moved));
    }
}
