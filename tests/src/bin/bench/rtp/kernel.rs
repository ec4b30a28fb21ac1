//! The bench of the kernel relay (`cargo xtask bench kernel`): a node and rtpengine in turn, on a host of their own.
//!
//! No process is charged for what the kernel forwards. So the host's packets are steered to the subject's core, and a thread of the
//! lowest priority measures how long that core does anything else.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::thread;
use std::time::Duration;

use rustix::thread::{CpuSet, gettid, sched_setaffinity};
use serde_json::Value;
use tempfile::TempDir;
use tests::netns::{Net, NumberedCalls};
use tests::{http, lane, node, wait};

use super::generator::{Generator, now_ns};
use super::party::Party;
use super::{Comparison, Figures, Options, median, ng};
use crate::BenchError;
use crate::system::{GENERATOR_CORE, SUBJECT_CORE};

/// The hosts of the callers and of the callees.
const ENDS: [&str; 2] = ["pbx", "carrier"];
/// A stream moves to the kernel within this time.
const SETTLING: Duration = Duration::from_secs(2);

/// Measures, and prints a comparison for each number of calls.
pub fn run(options: &Options) -> Result<(), BenchError> {
    if options.srtp || options.transcode.is_some() {
        return Err(BenchError::Usage(
            "kernel: it forwards only plain RTP".to_owned(),
        ));
    }
    for calls in &options.calls {
        let comparison = compare(*calls, options).map_err(|error| BenchError::System {
            what: "kernel",
            error,
        })?;
        println!("{comparison}");
    }
    Ok(())
}

fn compare(calls: usize, options: &Options) -> io::Result<Comparison> {
    syscall::raise_open_files(20_000)?;
    pin_thread(GENERATOR_CORE)?;
    let mut theirs = Vec::new();
    let mut ours = Vec::new();
    for _ in 0..options.rounds {
        let net = build_net();
        let setup = ng::Setup {
            interface: net.address("node").into(),
            ends: ENDS.map(|host| rtp_address(&net, host)),
            ..ng::Setup::default()
        };
        let (engine, targets) = net.on("node", || ng::start(calls, &setup))?;
        theirs.push(measure(&net, &targets, options.duration)?);
        engine.stop();

        let net = build_net();
        let dir = lane::node_dir();
        let (node, targets) = start_node(&net, &dir, calls)?;
        ours.push(measure(&net, &targets, options.duration)?);
        let rules = kernel_rules(&net).unwrap_or_default();
        if rules != 2 * calls as u64 {
            return Err(io::Error::other(format!(
                "the kernel forwards {rules} directions of {calls} calls"
            )));
        }
        node.stop();
    }
    Ok(Comparison {
        rtpengine: median(theirs)?,
        banyan: median(ours)?,
    })
}

fn build_net() -> Net {
    let net = Net::build(&["node", "carrier", "pbx"]);
    net.steer("node", SUBJECT_CORE, GENERATOR_CORE);
    net
}

fn rtp_address(net: &Net, host: &str) -> SocketAddr {
    (net.address(host), NumberedCalls::RTP_PORT).into()
}

/// Starts a node with default settings and places the calls. Returns the generator's targets.
fn start_node(net: &Net, dir: &TempDir, calls: usize) -> io::Result<(Party, String)> {
    let sip = SocketAddr::from((net.address("node"), 5060));
    let config = dir.path().join("node.toml");
    let resources = dir.path().join("resources.toml");
    std::fs::write(
        &config,
        format!(
            "[node]\nid = 1\ndata_dir = '{}/data'\n[sip]\nlisten = ['udp://{sip}']\n[media]\naddress = '{}'\n",
            dir.path().display(),
            sip.ip()
        ),
    )?;
    let limits = "limits = { concurrent = 100000, per_minute = 100000, per_hour = 100000 }";
    std::fs::write(&resources, NumberedCalls::resources(net, limits))?;
    let program = node::binary();
    let arguments = ["server", "--config", &config.to_string_lossy()];
    let node = net.on("node", || {
        Party::program(&program.to_string_lossy(), &arguments, SUBJECT_CORE)
    })?;
    wait::until("the node is ready", || get(net, "/readyz").is_some());
    let applied = net
        .command("node", &program)
        .args(["apply", "-f"])
        .arg(&resources)
        .output()?;
    if !applied.status.success() {
        return Err(io::Error::other(
            String::from_utf8_lossy(&applied.stderr).into_owned(),
        ));
    }
    let placed = NumberedCalls::place(net, sip, calls);
    let targets = placed
        .relay_ports()
        .iter()
        .map(|[ingress, egress]| format!("{ingress} {egress}\n"));
    Ok((node, targets.collect()))
}

fn get(net: &Net, path: &str) -> Option<String> {
    let response = net
        .on("node", || http::get(([127, 0, 0, 1], 8080).into(), path))
        .ok()?;
    (response.status == 200).then_some(response.body)
}

fn kernel_rules(net: &Net) -> Option<u64> {
    let status: Value = serde_json::from_str(&get(net, "/v1/status")?).ok()?;
    status["kernel_rules"].as_u64()
}

/// Sends the packets of all calls, and takes the time of the subject's core meanwhile.
fn measure(net: &Net, targets: &str, duration: Duration) -> io::Result<Figures> {
    let calls = targets.lines().count();
    let idle = busy_share(Duration::from_secs(1))?;
    let [callers, callees] =
        ENDS.map(|host| net.on(host, || UdpSocket::bind(rtp_address(net, host))));
    let generator = Generator::open([callers?, callees?], targets, None)?;
    let sending = thread::spawn(move || generator.run(SETTLING + duration));
    wait::pass(SETTLING);
    let busy = busy_share(duration)?;
    let report = sending
        .join()
        .map_err(|_| io::Error::other("the generator panicked"))??;
    let packets_per_second = 100.0 * calls as f64;
    Ok(Figures::new(
        calls,
        1e6 * (busy - idle) / packets_per_second,
        &report,
    ))
}

/// The share of the next `duration` in which the subject's core works, with its interrupts.
fn busy_share(duration: Duration) -> io::Result<f64> {
    /// Two readings of the clock are further apart only if something else has run in between.
    const INTERRUPTED_NS: u64 = 400;
    let spin = move || {
        pin_thread(SUBJECT_CORE)?;
        rustix::process::setpriority_process(Some(gettid()), 19)?;
        let mut last = now_ns();
        let end = last + duration.as_nanos() as u64;
        let mut busy_ns = 0;
        while last < end {
            let now = now_ns();
            if now - last > INTERRUPTED_NS {
                busy_ns += now - last;
            }
            last = now;
        }
        Ok(busy_ns as f64 / duration.as_nanos() as f64)
    };
    thread::spawn(spin)
        .join()
        .map_err(|_| io::Error::other("the measuring thread panicked"))?
}

/// Keeps this thread, and those that it starts, on one core.
fn pin_thread(core: u32) -> io::Result<()> {
    let mut cores = CpuSet::new();
    cores.set(core as usize);
    Ok(sched_setaffinity(None, &cores)?)
}
