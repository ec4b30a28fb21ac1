//! The bench of a contact centre (`cargo xtask bench centre`): its signalling on three and nine nodes, a long queue, and the media
//! of waiting and recorded calls.
//!
//! Nodes and peers share their cores, except in the part `media`.

mod counters;
mod media;
mod mix;
mod recorder;

use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tests::centre::{Centre, Layout};
use tests::node::{Node, instead};
use tests::process::Process;
use tests::trio::{Setup, Trio};
use tests::{http, wait};

use crate::figures::median;
use crate::{BenchError, system};

const TIMEOUT: Duration = Duration::from_secs(150);

type Part = fn(&Options) -> Result<String, BenchError>;

const PARTS: [(&str, Part); 3] = [("nodes", mix::run), ("queue", queue), ("media", media::run)];

/// Options of the bench.
#[derive(Clone, Debug)]
pub struct Options {
    parts: Vec<Part>,
    /// The rows of the part `media`.
    kinds: Vec<media::Row>,
    /// The columns of the part `nodes`.
    clusters: Vec<Shape<'static>>,
    /// Whether the calls are recorded, for each table of that part.
    recording: Vec<bool>,
    rate: u32,
    seconds: u32,
    rounds: usize,
    /// Another build of the program, which is measured too.
    beside: Option<String>,
}

impl Options {
    /// Reads the command line.
    ///
    /// # Errors
    /// When the arguments are invalid.
    pub fn parse(words: &[&str]) -> Result<Options, BenchError> {
        let parts = PARTS.map(|(_, part)| part).to_vec();
        let mut options = Options {
            parts,
            kinds: media::KINDS.to_vec(),
            clusters: CLUSTERS.to_vec(),
            recording: vec![true, false],
            rate: 30,
            seconds: 10,
            rounds: 3,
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
        let positive = |word: &str| word.parse().ok().filter(|number| *number > 0_u32);
        match pair {
            ["--parts", words] => self.parts = words.split(',').map(part).collect::<Option<_>>()?,
            ["--kinds", words] => {
                self.kinds = words.split(',').map(media::row).collect::<Option<_>>()?
            }
            ["--clusters", words] => {
                let shape = |word: &str| CLUSTERS.into_iter().find(|shape| shape.name == word);
                self.clusters = words.split(',').map(shape).collect::<Option<_>>()?;
            }
            ["--recording", "on"] => self.recording = vec![true],
            ["--recording", "off"] => self.recording = vec![false],
            ["--rate", rate] => self.rate = positive(rate)?,
            ["--seconds", seconds] => self.seconds = positive(seconds)?,
            ["--rounds", rounds] => self.rounds = positive(rounds)? as usize,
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
/// When a directory is in memory, or calls fail.
pub fn run(options: &Options) -> Result<(), BenchError> {
    syscall::raise_open_files(20_000).map_err(|error| BenchError::System {
        what: "open files",
        error,
    })?;
    let tables: Vec<String> = options
        .parts
        .iter()
        .map(|part| part(options))
        .collect::<Result<_, _>>()?;
    println!("\n{}", tables.join("\n"));
    Ok(())
}

/// A cluster with the centre's resources, and its peers.
struct Site {
    trio: Trio,
    centre: Centre,
    recordings: TempDir,
}

/// A cluster that is measured.
#[derive(Clone, Copy, Debug)]
struct Shape<'a> {
    name: &'static str,
    nodes: u8,
    shard_size: u8,
    program: Option<&'a str>,
}

/// The fields of a [`Layout`] that differ between the parts.
#[derive(Clone, Copy)]
struct Load {
    agents: u32,
    talk: Duration,
    transfer_every: u64,
    is_recorded: bool,
}

const THREE: Shape<'_> = Shape {
    name: "three",
    nodes: 3,
    shard_size: 0,
    program: None,
};
const NINE: Shape<'_> = Shape {
    name: "nine",
    nodes: 9,
    ..THREE
};
const SHARDS: Shape<'_> = Shape {
    name: "shards",
    shard_size: 3,
    ..NINE
};
const CLUSTERS: [Shape<'_>; 3] = [THREE, NINE, SHARDS];

impl Site {
    fn start(shape: Shape<'_>, load: Load) -> Result<Site, BenchError> {
        let recordings = recordings_folder()?;
        let setup = Setup {
            founders: shape.nodes,
            homes: shape.nodes,
            shard_size: shape.shard_size,
            threads: 0,
            detect: Duration::from_millis(500),
            more: node_file_tables(&recordings),
            launcher: shape.program.map(instead).unwrap_or_default(),
            is_release: shape.program.is_some(),
            ..Setup::default()
        };
        let layout = |trio: &Trio| Layout {
            carrier: trio.peer(21),
            pbx: trio.peer(31),
            homes: (1..=shape.nodes).map(|home| trio.home(home)).collect(),
            agents: load.agents,
            talk: load.talk,
            transfer_every: load.transfer_every,
            is_recorded: load.is_recorded,
        };
        let trio = Trio::start(&setup, |trio| layout(trio).resources());
        system::refuse_memory(trio.node(1).dir())?;
        let centre = Centre::start(layout(&trio));
        Ok(Site {
            trio,
            centre,
            recordings,
        })
    }

    /// The CPU seconds of all nodes so far.
    fn cpu_s(&self) -> f64 {
        let nodes = self
            .trio
            .running()
            .filter_map(Node::process)
            .map(Process::id);
        system::cpu_s(&nodes.flat_map(system::tree).collect::<Vec<_>>())
    }

    /// The CPU seconds that all nodes take in a second while nothing happens.
    fn idle_cores(&self) -> f64 {
        const IDLE: Duration = Duration::from_secs(3);
        let before = self.cpu_s();
        wait::pass(IDLE);
        (self.cpu_s() - before) / IDLE.as_secs_f64()
    }

    /// The ids of the callers in the queue, in its order.
    fn waiting(&self) -> Vec<Value> {
        let node = self.trio.running().next().expect("a node runs");
        let response = http::get(node.http(), "/v1/queues")
            .map(|response| response.body)
            .unwrap_or_default();
        let queues: Value = serde_json::from_str(&response).unwrap_or_default();
        queues[0]["calls"].as_array().cloned().unwrap_or_default()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        // A drain would wait for the callers.
        for node in &mut self.trio.nodes {
            node.kill();
        }
    }
}

fn recordings_folder() -> Result<TempDir, BenchError> {
    TempDir::with_prefix("banyan-bench-").map_err(|error| BenchError::System {
        what: "a temporary folder",
        error,
    })
}

fn node_file_tables(recordings: &TempDir) -> String {
    format!(
        "\n[log]\nfilter = 'warn'\n[recording]\ndirectory = '{}'\n",
        recordings.path().display()
    )
}

/// The CPU for connecting a caller of a short and of a long queue, and the long queue after the death of the leader.
fn queue(options: &Options) -> Result<String, BenchError> {
    const LOAD: Load = Load {
        agents: 30,
        talk: Duration::from_millis(200),
        transfer_every: 0,
        is_recorded: false,
    };
    const LENGTHS: [u32; 2] = [500, 5_000];
    let mut rounds = LENGTHS.map(|_| Vec::new());
    let mut kept = Vec::new();
    for _ in 0..options.rounds {
        for (length, costs) in LENGTHS.into_iter().zip(&mut rounds) {
            let mut site = Site::start(SHARDS, LOAD)?;
            let cost = connect(&site, length)?;
            println!("{length} waiting callers: {cost:.2} ms for one that is connected");
            costs.push(cost);
            if length == LENGTHS[1] {
                kept.push(kill_leader(&mut site));
            }
        }
    }
    let [short, long] = rounds.map(median);
    let lost: u64 = kept.iter().map(|(lost, _)| lost).sum();
    let reordered = kept.iter().filter(|(_, is_same)| !is_same).count();
    Ok(format!(
        "nine nodes in shards, CPU ms to connect a caller\n{:24} {short:8.2}\n{:24} {long:8.2} {:6.2}\n\
         leader killed {} times: {lost} calls lost, the queue changed {reordered} times\n",
        "of 500",
        "of 5,000",
        long / short,
        kept.len(),
    ))
}

/// Fills the queue, and returns the CPU milliseconds for each of the next callers that is connected and ends.
fn connect(site: &Site, length: u32) -> Result<f64, BenchError> {
    const CONNECTED: u64 = 200;
    site.centre.hold_agents(true);
    site.centre.place(length + 30, 60.0, None);
    let is_full = wait::within(TIMEOUT, || {
        wait::pass(Duration::from_secs(1));
        (site.waiting().len() == length as usize).then_some(())
    });
    if is_full.is_none() {
        return Err(BenchError::Generator(format!(
            "the queue does not fill: {:?}",
            site.centre.counts()
        )));
    }
    let idle_cores = site.idle_cores();
    let first = site.centre.counts().connected;
    let before = site.cpu_s();
    let began = wait::now();
    site.centre.hold_agents(false);
    wait::within(TIMEOUT, || {
        (site.centre.counts().connected >= first + CONNECTED).then_some(())
    });
    site.centre.hold_agents(true);
    wait::pass(Duration::from_secs(1));
    let spent = site.cpu_s() - before - idle_cores * began.elapsed().as_secs_f64();
    Ok(1_000.0 * spent / (site.centre.counts().connected - first) as f64)
}

/// The number of calls that end with the leader, and whether the queue stays as it was.
fn kill_leader(site: &mut Site) -> (u64, bool) {
    let waiting = site.waiting();
    let ended = site.centre.counts().ended;
    let leader = site.trio.await_leader();
    site.trio.node_mut(leader).kill();
    wait::pass(Duration::from_secs(8));
    (
        site.centre.counts().ended - ended,
        site.waiting() == waiting,
    )
}
