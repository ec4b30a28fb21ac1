//! Scaling with more nodes and more cores, and the cost of many held calls.
//!
//! Nodes and generators share their cores here: nine nodes need more than one, and a machine with two has none to spare.

use std::time::Duration;

use tests::node::instead;
use tests::trio::Trio;
use tests::{http, wait};

use crate::figures::median;
use crate::load::{self, Load};
use crate::subject::{Subject, start_banyan, start_cluster};
use crate::{BenchError, report, system};

/// Options of the scaling bench.
#[derive(Debug, Clone)]
pub struct Options {
    parts: Vec<Part>,
    rates: Vec<f64>,
    seconds: f64,
    rounds: usize,
    held: u64,
    shard_size: u8,
    /// Another build of the program, of which three nodes are measured too.
    beside: Option<String>,
}

type Part = fn(&Options) -> Result<String, BenchError>;

const PARTS: [(&str, Part); 3] = [("nodes", nodes), ("cores", cores), ("held", held)];

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Self, BenchError> {
        let parts = PARTS.map(|(_, part)| part).to_vec();
        let mut options = Self {
            parts,
            rates: vec![300.0, 1_000.0],
            seconds: 8.0,
            rounds: 3,
            held: 100_000,
            shard_size: 3,
            beside: None,
        };
        for pair in words.chunks(2) {
            options.set_option(pair).ok_or_else(|| {
                BenchError::Usage(format!("invalid arguments: `{}`", pair.join(" ")))
            })?;
        }
        Ok(options)
    }

    fn set_option(&mut self, pair: &[&str]) -> Option<()> {
        let part = |word| {
            PARTS
                .iter()
                .find(|(name, _)| *name == word)
                .map(|(_, part)| *part)
        };
        match pair {
            ["--parts", words] => self.parts = words.split(',').map(part).collect::<Option<_>>()?,
            ["--rates", rates] => {
                self.rates = rates
                    .split(',')
                    .map(|text| text.parse().ok())
                    .collect::<Option<_>>()?
            }
            ["--seconds", seconds] => self.seconds = seconds.parse().ok()?,
            ["--rounds", rounds] => self.rounds = rounds.parse().ok()?,
            ["--shard-size", size] => self.shard_size = size.parse().ok()?,
            ["--held", calls] => self.held = calls.parse().ok()?,
            ["--beside", program] => {
                self.beside = Some(std::fs::canonicalize(program).ok()?.to_str()?.to_owned())
            }
            _ => return None,
        }
        Some(())
    }
}

/// Measures and prints.
///
/// # Errors
/// When the data directory is in memory, or a generator fails.
pub fn run(options: &Options) -> Result<(), BenchError> {
    let tables: Vec<String> = options
        .parts
        .iter()
        .map(|part| part(options))
        .collect::<Result<_, _>>()?;
    println!("\n{}", tables.join("\n"));
    Ok(())
}

/// One of the clusters that are compared.
struct Cluster {
    name: &'static str,
    nodes: u8,
    shard_size: u8,
    launcher: Vec<String>,
}

/// The CPU of three nodes, of nine, and of nine in shards, in turns: without calls, and for a call at each rate.
fn nodes(options: &Options) -> Result<String, BenchError> {
    let own = [("three", 3, 0), ("nine", 9, 0), ("shards", 9, 3)];
    let own = own.map(|(name, nodes, shard_size)| Cluster {
        name,
        nodes,
        shard_size,
        launcher: Vec::new(),
    });
    let other = options.beside.iter().map(|binary| Cluster {
        name: "beside",
        nodes: 3,
        shard_size: 0,
        launcher: instead(binary),
    });
    let mut clusters: Vec<_> = own
        .into_iter()
        .chain(other)
        .map(|cluster| (cluster, Vec::new()))
        .collect();
    for _ in 0..options.rounds {
        for (cluster, rounds) in &mut clusters {
            rounds.push(costs(options, cluster)?);
        }
    }
    let rates = options.rates.iter().flat_map(|rate| {
        let below = [
            "  of the busiest node",
            "  post-dial delay p50, ms",
            "  p99",
        ]
        .map(str::to_owned);
        std::iter::once(format!("CPU s per 1,000 calls at {rate}/s")).chain(below)
    });
    let mut table = format!("{:36}", "all nodes together");
    table.extend(
        clusters
            .iter()
            .map(|(cluster, _)| format!(" {:>8} {:>6}", cluster.name, "ratio")),
    );
    for (row, name) in std::iter::once("CPU s a second, idle".to_owned())
        .chain(rates)
        .enumerate()
    {
        let of = |rounds: &Vec<Vec<f64>>| {
            median(
                rounds
                    .iter()
                    .filter_map(|column| column.get(row).copied())
                    .collect(),
            )
        };
        let figures: Vec<f64> = clusters.iter().map(|(_, rounds)| of(rounds)).collect();
        let three = figures.first().copied().unwrap_or(f64::NAN);
        table += &format!("\n{name:36}");
        table.extend(
            figures
                .iter()
                .map(|figure| format!(" {figure:8.3} {:6.2}", figure / three)),
        );
    }
    Ok(table + "\n")
}

/// A column of that table.
fn costs(options: &Options, cluster: &Cluster) -> Result<Vec<f64>, BenchError> {
    const IDLE: Duration = Duration::from_secs(4);
    let subject = start_cluster(cluster.nodes, cluster.shard_size, cluster.launcher.clone())?;
    // The first calls fill allocators and caches.
    load::measure_by(&subject, Load::of(300.0, 2.0), &[])?;
    let processes = subject.processes();
    let before = system::cpu_s(&processes);
    wait::pass(IDLE);
    let mut costs = vec![(system::cpu_s(&processes) - before) / IDLE.as_secs_f64()];
    let each = || processes.chunks(1).map(system::cpu_s).collect::<Vec<_>>();
    for rate in &options.rates {
        let before = each();
        let outcome = load::measure_by(&subject, Load::of(*rate, options.seconds), &[])?;
        let spent: Vec<f64> = each()
            .iter()
            .zip(before)
            .map(|(after, before)| after - before)
            .collect();
        let share = spent.iter().copied().fold(0.0, f64::max) / spent.iter().sum::<f64>();
        println!("{} {rate}/s: {}", cluster.name, report::line(&outcome));
        let cost = outcome.cpu_s_per_thousand();
        costs.extend([cost, cost * share, outcome.pdd_ms.0, outcome.pdd_ms.1]);
    }
    Ok(costs)
}

/// The most calls a second of a lone node, on one core and on two. A second core relieves a node of its generator even if it
/// has one thread, so that this is measured as well.
fn cores(options: &Options) -> Result<String, BenchError> {
    const CONFIGURATIONS: [(&str, u32, u32); 3] = [
        ("one core", 1, 0),
        ("two cores, node.threads = 1", 2, 1),
        ("two cores", 2, 0),
    ];
    let mut rounds = CONFIGURATIONS.map(|_| Vec::new());
    for _ in 0..options.rounds {
        for ((name, cores, threads), rounds) in CONFIGURATIONS.iter().zip(&mut rounds) {
            rounds.push(max_rate(name, *cores, *threads, options.seconds)?);
        }
    }
    let rates @ [one, ..] = rounds.map(median);
    let mut table = format!(
        "{:36} {:>8} {:>6}\n",
        "a node and its generator, none lost", "calls/s", "ratio"
    );
    for ((name, ..), rate) in CONFIGURATIONS.iter().zip(rates) {
        table += &format!("{name:36} {rate:8.0} {:6.2}\n", rate / one);
    }
    Ok(table)
}

/// The highest rate at which no call is lost or refused, by halving, to 3 %. A node that only falls behind does not carry it.
fn max_rate(name: &str, cores: u32, threads: u32, seconds: f64) -> Result<f64, BenchError> {
    const DELAY_MS_MAX: f64 = 100.0;
    let launcher = system::on_cores(cores);
    let mut good = 1_000.0_f64;
    let mut bad = 32_000.0;
    while bad > good * 1.03 {
        let rate = (good * bad).sqrt().round();
        let subject = start_banyan(threads, &launcher)?;
        load::measure_by(&subject, Load::of(rate / 2.0, 0.5), &launcher)?;
        let outcome = load::measure_by(&subject, Load::of(rate, seconds), &launcher)?;
        println!("{name}, {rate}/s: {}", report::line(&outcome));
        if outcome.is_loss_free() && outcome.pdd_ms.0 < DELAY_MS_MAX {
            good = rate;
        } else {
            bad = rate;
        }
    }
    Ok(good)
}

/// Nine nodes hold many calls, without media, while a dashboard polls; then the leader is killed.
fn held(options: &Options) -> Result<String, BenchError> {
    const RATE: f64 = 720.0;
    let mut subject = start_cluster(9, options.shard_size, Vec::new())?;
    let processes = subject.processes();
    let calls = options.held.next_multiple_of(9);
    let idle = system::memory_kib(&processes);
    let placing = Duration::from_secs_f64(calls as f64 / RATE);
    let running = load::start_by(
        &subject,
        Load {
            rate: RATE,
            calls,
            hold: placing + Duration::from_secs(20),
        },
        &[],
    )?;
    let Subject::Cluster(cluster) = &mut subject else {
        return Ok(String::new());
    };
    let began = wait::now();
    let mut slowest = Duration::ZERO;
    while began.elapsed() < placing + Duration::from_secs(2) {
        wait::pass(Duration::from_secs(1));
        let asked = wait::now();
        http::get(cluster.node(1).http(), "/v1/overview").map_err(|error| BenchError::System {
            what: "the overview",
            error,
        })?;
        slowest = slowest.max(asked.elapsed());
        eprint!("\r{} calls are up", sum(cluster, "banyan_calls"));
    }
    let up = sum(cluster, "banyan_calls");
    let memory = system::memory_kib(&processes);
    let evicted = cluster
        .node(1)
        .metric("banyan_evictions_total")
        .unwrap_or(f64::NAN);
    let leader = cluster.await_leader();
    let killed = wait::now();
    cluster.node_mut(leader).kill();
    let back = wait::within(Duration::from_secs(15), || {
        (sum(cluster, "banyan_calls") >= up).then(|| killed.elapsed())
    });
    eprintln!("; node {leader} was killed, the calls end");
    let outcome = running.finish()?;
    println!("{}", report::line(&outcome));
    let rows = [
        ("calls held by nine nodes", up),
        ("MiB of a node", memory as f64 / 9.0 / 1_024.0),
        (
            "KiB for a call, all nodes together",
            memory.saturating_sub(idle) as f64 / up,
        ),
        ("slowest overview, ms", slowest.as_secs_f64() * 1_000.0),
        ("live nodes that were evicted", evicted),
        (
            "leader killed: all calls back, ms",
            back.map_or(f64::NAN, |back| back.as_secs_f64() * 1_000.0),
        ),
        (
            "calls lost or refused",
            (outcome.placed - outcome.completed) as f64,
        ),
    ];
    Ok(rows
        .iter()
        .map(|(name, figure)| format!("{name:36} {figure:8.0}\n"))
        .collect())
}

fn sum(cluster: &Trio, metric: &str) -> f64 {
    cluster
        .running()
        .filter_map(|node| node.metric(metric))
        .sum()
}
