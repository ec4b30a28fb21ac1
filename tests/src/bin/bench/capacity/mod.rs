//! The calls with whole audio that one SIP address carries, by the number of nodes.
//!
//! Each node's media threads are capped by a cgroup, so that six full nodes and their peers fit on two cores. That shows
//! whether nodes share the work and refuse what they can't carry, but not the capacity of a real machine.

mod cgroup;

use std::time::Duration;

use peer::Mix;
use peer::load::{LoadArgs, Report};
use tests::held_calls::HeldCalls;
use tests::process::Process;
use tests::tone_calls::Addresses;
use tests::trio::{Setup, Trio};
use tests::wait;

use self::cgroup::{Cap, PERIOD};
use crate::BenchError;
use crate::figures::median;

/// Options of the capacity bench.
#[derive(Debug, Clone)]
pub struct Options {
    nodes: Vec<u8>,
    spreads: bool,
    /// The CPU time of a node's media threads in each period.
    quota: Duration,
    /// `overload.relay_percent`, if not the default.
    relay_percent: Option<u8>,
    /// The time in which all calls arrive.
    ramp: Duration,
    ring: Duration,
    /// The time for which all calls talk, after the last one has arrived.
    hold: Duration,
    rounds: usize,
}

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Options, BenchError> {
        let mut options = Options {
            nodes: vec![1, 3, 6],
            spreads: true,
            quota: Duration::from_millis(1),
            relay_percent: None,
            ramp: Duration::from_secs(20),
            ring: Duration::from_secs(1),
            hold: Duration::from_secs(20),
            rounds: 3,
        };
        for pair in words.chunks(2) {
            options.set_option(pair).ok_or_else(|| {
                BenchError::Usage(format!("invalid arguments: `{}`", pair.join(" ")))
            })?;
        }
        Ok(options)
    }

    fn set_option(&mut self, pair: &[&str]) -> Option<()> {
        let seconds = |text: &str| Duration::try_from_secs_f64(text.parse().ok()?).ok();
        // A block of loopback addresses has room for nine nodes.
        let nodes = |text: &str| text.parse().ok().filter(|count| (1..=9).contains(count));
        match pair {
            ["--nodes", counts] => {
                self.nodes = counts.split(',').map(nodes).collect::<Option<_>>()?
            }
            ["--spread", "nodes"] => self.spreads = true,
            ["--spread", "off"] => self.spreads = false,
            ["--quota-us", us] => self.quota = Duration::from_micros(us.parse().ok()?),
            ["--relay-percent", percent] => self.relay_percent = Some(percent.parse().ok()?),
            ["--ramp", time] => self.ramp = seconds(time).filter(|time| !time.is_zero())?,
            ["--ring", time] => self.ring = seconds(time)?,
            ["--seconds", time] => self.hold = seconds(time)?,
            ["--rounds", rounds] => self.rounds = rounds.parse().ok().filter(|count| *count > 0)?,
            _ => return None,
        }
        Some(())
    }
}

/// Measures and prints.
///
/// # Errors
/// When no cgroup can be made, or the cap does not limit a node.
pub fn run(options: &Options) -> Result<(), BenchError> {
    let limit = relay_limit(options)?;
    let mut rounds = vec![Vec::new(); options.nodes.len()];
    for _ in 0..options.rounds {
        for (nodes, outcomes) in options.nodes.iter().zip(&mut rounds) {
            outcomes.push(offer(options, *nodes, 2 * limit * u64::from(*nodes))?);
        }
    }
    println!(
        "\nWith {:?} of CPU in {PERIOD:?}, a node relays the packets of {limit} calls. Twice that is offered for each node.",
        options.quota
    );
    println!("nodes  offered  answered     503  failed  whole audio  ratio  lost %  at worst");
    let mut first = None;
    for (nodes, outcomes) in options.nodes.iter().zip(&rounds) {
        let middle = |figure: fn(&Report) -> f64| median(outcomes.iter().map(figure).collect());
        let whole = middle(|report| report.rtp.whole as f64);
        println!(
            "{nodes:5} {:8.0} {:9.0} {:7.0} {:7.0} {whole:12.0} {:6.2} {:7.2} {:9.2}",
            middle(|report| report.placed as f64),
            middle(|report| report.answered as f64),
            middle(|report| refused(report) as f64),
            middle(|report| (report.failures() - refused(report)) as f64),
            whole / *first.get_or_insert(whole.max(1.0)),
            middle(lost_percent),
            outcomes.iter().map(lost_percent).fold(0.0, f64::max),
        );
    }
    Ok(())
}

/// The number of calls whose packets one node relays when it admits more than it can carry.
fn relay_limit(options: &Options) -> Result<u64, BenchError> {
    const MEASURED: Duration = Duration::from_secs(4);
    for offered in [50, 100, 200, 400, 800, 1_600] {
        let cluster = Cluster::start(options, 1, Some(0))?;
        let calls = cluster.call(offered, Duration::from_secs(2), Duration::ZERO);
        let received = || calls.packets_received().into_values().sum::<u64>();
        wait::pass(Duration::from_secs(1));
        let before = received();
        let began = wait::now();
        wait::pass(MEASURED);
        let rate = (received() - before) as f64 / began.elapsed().as_secs_f64();
        let relayed = (rate / PACKETS_PER_SECOND).round() as u64;
        let answered = calls.hang_up().answered;
        println!("without the gate, one node relays the packets of {relayed} of {answered} calls");
        if answered < offered || relayed == 0 {
            return Err(BenchError::Generator(
                "calls were refused, or had no audio: is the machine idle?".to_owned(),
            ));
        }
        if 10 * relayed < 9 * offered {
            return Ok(relayed);
        }
    }
    Err(BenchError::Usage(
        "--quota-us is too high to fill a node".to_owned(),
    ))
}

/// Offers calls at one address of a new cluster, and holds those that it answers.
fn offer(options: &Options, nodes: u8, offered: u64) -> Result<Report, BenchError> {
    let cluster = Cluster::start(options, nodes, options.relay_percent)?;
    let calls = cluster.call(offered, options.ramp, options.ring);
    wait::pass(options.hold);
    let carried = cluster.each("banyan_media_sessions");
    let load = cluster.each("banyan_relay_load_percent{threads=\"rtp\"}");
    let report = calls.hang_up();
    println!(
        "{nodes} node(s): {} of {offered} calls answered, {} with whole audio, {:.2} % of the packets lost; \
         by node {carried:?} at a load of {load:?} %; failures {:?}",
        report.answered,
        report.rtp.whole,
        lost_percent(&report),
        report.failed,
    );
    Ok(report)
}

/// Capped nodes with one virtual IP.
struct Cluster {
    trio: Trio,
    /// It is dropped after the nodes, since only an empty cgroup can be removed.
    cap: Cap,
}

impl Cluster {
    fn start(
        options: &Options,
        nodes: u8,
        relay_percent: Option<u8>,
    ) -> Result<Cluster, BenchError> {
        let mut more = "\n[log]\nfilter = \"warn\"\n".to_owned();
        if let Some(percent) = relay_percent {
            more += &format!("[overload]\nrelay_percent = {percent}\n");
        }
        let setup = Setup {
            founders: nodes,
            homes: 1,
            threads: 0,
            more,
            ..Setup::default()
        };
        let alter = |_: &Trio, file: String| {
            let file = file.replace("[media]\n", "[media]\nkernel = \"off\"\n");
            if options.spreads && nodes > 1 {
                file.replace("[[home]]\n", "[[home]]\nspread = \"nodes\"\n")
            } else {
                file
            }
        };
        let mut cluster = Cluster {
            trio: Trio::start_with(&setup, alter, |trio| addresses(trio).resources("off")),
            cap: Cap::default(),
        };
        for process in cluster.trio.running().filter_map(|node| node.process()) {
            let capped = cluster
                .cap
                .media_threads(Process::id(process), options.quota);
            capped.map_err(|error| BenchError::System {
                what: "the cgroup of a node, which needs root and the controller `cpu`",
                error,
            })?;
        }
        Ok(cluster)
    }

    /// Places calls within `ramp`, and waits until each is answered or refused.
    fn call(&self, count: u64, ramp: Duration, ring: Duration) -> HeldCalls {
        let addresses = addresses(&self.trio);
        let calls = HeldCalls::start(LoadArgs {
            callee_listen: Some(addresses.callee),
            to: "+49301230000".to_owned(),
            from: "+31201234567".to_owned(),
            calls: count,
            rate: count as f64 / ramp.as_secs_f64(),
            media: true,
            mix: Mix {
                answer: ring,
                ..Mix::default()
            },
            ..LoadArgs::new(addresses.target, addresses.caller)
        });
        wait::pass(ramp);
        calls.await_final_responses(count);
        calls
    }

    /// A metric of each node.
    fn each(&self, metric: &str) -> Vec<u64> {
        let values = self.trio.running().filter_map(|node| node.metric(metric));
        values.map(|value| value as u64).collect()
    }
}

fn addresses(trio: &Trio) -> Addresses {
    Addresses {
        caller: trio.peer(21),
        target: trio.home(1),
        callee: trio.peer(31),
    }
}

fn refused(report: &Report) -> u64 {
    report.failed.get("503").copied().unwrap_or(0)
}

/// Packets that are still queued at the end of their call count too.
fn lost_percent(report: &Report) -> f64 {
    let lost = report.rtp.sent.saturating_sub(report.rtp.received);
    100.0 * lost as f64 / report.rtp.sent.max(1) as f64
}

/// Of one call, in both directions.
const PACKETS_PER_SECOND: f64 = 100.0;
