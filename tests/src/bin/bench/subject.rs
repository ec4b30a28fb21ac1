//! The subject of the bench: a node or Kamailio, as a process on its own core with its own addresses.

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tests::loopback::LoopbackBlock;
use tests::node::{Node, binary, instead, with_threads};
use tests::process::Process;
use tests::trio::{Setup, Trio};
use tests::{http, resources, sipp, source, wait};

use crate::BenchError;
use crate::figures::Syncs;
use crate::system::{self, SUBJECT_CORE};

/// The kind of subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// This project's node, committing each call to disk.
    Banyan,
    /// Three of them, each call committed by a quorum; calls come to all three.
    Cluster,
    /// Debian's Kamailio, keeping all in memory.
    Kamailio,
    /// A node that binds media ports for each call and rewrites its SDP.
    Anchored,
    /// Kamailio with rtpengine doing the same.
    Rtpengine,
}

impl Kind {
    /// Its name in the tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Banyan => "banyan",
            Self::Cluster => "cluster",
            Self::Kamailio => "kamailio",
            Self::Anchored => "anchored",
            Self::Rtpengine => "kamailio+rtpengine",
        }
    }

    /// Whether it is the peer that Banyan is compared with.
    pub fn is_kamailio(self) -> bool {
        matches!(self, Self::Kamailio | Self::Rtpengine)
    }
}

/// What a column of the results is of.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    /// Its kind.
    pub kind: Kind,
    /// Another build of Banyan, which runs instead of the bench's own.
    pub program: Option<String>,
}

impl Candidate {
    /// Its name in the tables.
    pub fn name(&self) -> &'static str {
        match self.program {
            Some(_) => "beside",
            None => self.kind.name(),
        }
    }
}

impl From<Kind> for Candidate {
    fn from(kind: Kind) -> Self {
        Self {
            kind,
            program: None,
        }
    }
}

/// A subject that runs.
pub enum Subject {
    /// A node.
    Banyan(Box<Node>),
    /// Several nodes, each with a home.
    Cluster(Box<Trio>),
    /// Kamailio: its addresses, its directory, its process.
    Kamailio {
        /// Its addresses.
        loopback: LoopbackBlock,
        /// The directory of its configuration.
        _dir: TempDir,
        /// The parent of its processes.
        process: Process,
        /// Its media relay, if it has one.
        rtpengine: Option<Process>,
    },
}

impl Subject {
    /// Starts it and waits until it answers.
    ///
    /// # Errors
    /// When it does not answer, or when the node's data directory is in memory.
    pub fn start(candidate: &Candidate, real_time: bool) -> Result<Self, BenchError> {
        let mut launcher = system::pin(SUBJECT_CORE, real_time);
        if let Some(program) = &candidate.program {
            launcher.extend(instead(program));
        }
        match candidate.kind {
            Kind::Banyan => start_banyan(0, &launcher),
            Kind::Cluster => start_cluster(3, 0, launcher),
            Kind::Anchored => start_node(0, &launcher, "anchored"),
            Kind::Kamailio => start_kamailio(real_time, false),
            Kind::Rtpengine => start_kamailio(real_time, true),
        }
    }

    /// The target, caller and callee addresses of each lane.
    pub fn lanes(&self) -> Vec<Lane> {
        let one = |loopback: &LoopbackBlock| Lane {
            target: (loopback.address(1), 5060).into(),
            caller: (loopback.address(2), 5080).into(),
            callee: (loopback.address(3), 5070).into(),
            number: resources::FAR_NUMBER.to_owned(),
        };
        match self {
            Self::Banyan(node) => vec![one(node.loopback())],
            Self::Kamailio { loopback, .. } => vec![one(loopback)],
            Self::Cluster(trio) => lanes(trio),
        }
    }

    /// All its processes.
    pub fn processes(&self) -> Vec<u32> {
        let roots: Vec<u32> = match self {
            Self::Banyan(node) => node.process().map(Process::id).into_iter().collect(),
            Self::Cluster(trio) => trio
                .running()
                .filter_map(Node::process)
                .map(Process::id)
                .collect(),
            Self::Kamailio {
                process, rtpengine, ..
            } => rtpengine.iter().chain([process]).map(Process::id).collect(),
        };
        roots.into_iter().flat_map(system::tree).collect()
    }

    /// The histogram of its log syncs so far; empty for a subject without a log.
    pub fn syncs(&self) -> Syncs {
        let read = |node: &Node| {
            let metrics = http::get(node.http(), "/metrics").map(|answer| answer.body);
            Syncs::read(&metrics.unwrap_or_default())
        };
        match self {
            Self::Banyan(node) => read(node),
            Self::Cluster(trio) => Syncs::sum(trio.running().map(read)),
            Self::Kamailio { .. } => Syncs::default(),
        }
    }
}

/// One path for calls: target, caller and callee addresses, and the number to dial.
#[derive(Debug, Clone)]
pub struct Lane {
    /// The destination of INVITEs.
    pub target: SocketAddr,
    /// The callers' address.
    pub caller: SocketAddr,
    /// The callees' address.
    pub callee: SocketAddr,
    /// The number that leads to the callees.
    pub number: String,
}

/// One lane a home, and each node holds one.
fn lanes(trio: &Trio) -> Vec<Lane> {
    trio.nodes
        .iter()
        .map(|node| lane(trio, node.id()))
        .collect()
}

fn lane(trio: &Trio, home: u8) -> Lane {
    Lane {
        target: trio.home(home),
        caller: trio.peer(20 + home),
        callee: trio.peer(30 + home),
        number: format!("{}1234567", prefix(home)),
    }
}

fn prefix(home: u8) -> String {
    format!("+4930{home}")
}

impl Drop for Subject {
    fn drop(&mut self) {
        match self {
            // The measurement is over; draining would wait for calls that the generator abandoned.
            Self::Banyan(node) => node.kill(),
            Self::Cluster(trio) => {
                for node in &mut trio.nodes {
                    node.kill();
                }
            }
            Self::Kamailio { process, .. } => {
                // The parent ends its children on SIGTERM, if it still can; killed, it would leave them.
                let all = system::tree(process.id());
                process.signal(Signal::TERM);
                if process.wait_within(Duration::from_secs(10)).is_none() {
                    for id in all
                        .into_iter()
                        .filter_map(|id| Pid::from_raw(i32::try_from(id).ok()?))
                    {
                        // It may be gone meanwhile.
                        let _ = kill_process(id, Signal::KILL);
                    }
                    process.kill();
                }
            }
        }
    }
}

/// The command line of Kamailio, as the bench prints it: its default allocator would cost it five times as much.
pub const KAMAILIO: &str = "kamailio -x fm -X fm -DD -m 1024 -M 16 -b 4194304 -f kamailio.cfg";

/// A lone node with this `node.threads`.
///
/// # Errors
/// When its data would be in memory.
pub fn start_banyan(threads: u32, launcher: &[String]) -> Result<Subject, BenchError> {
    start_node(threads, launcher, "direct")
}

/// The same with this `media.mode`.
///
/// # Errors
/// When its data would be in memory.
pub fn start_node(threads: u32, launcher: &[String], media: &str) -> Result<Subject, BenchError> {
    let mut node = Node::new();
    system::refuse_memory(node.dir())?;
    let quiet = format!("{}\n[log]\nfilter = \"warn\"\n", node.default_node_file());
    // The default range decides when the pool of sockets begins, and so what a call costs.
    let lines = quiet.lines().filter(|line| !line.starts_with("ports = "));
    node.write_node_file(&with_threads(&Vec::from_iter(lines).join("\n"), threads));
    node.spawn_by(launcher);
    node.wait_ready();
    let media = format!("\n[trunk.media]\nmode = \"{media}\"\n");
    node.apply(&(resources::office_and_carrier(&node, sipp::Transport::Udp, 100_000) + &media));
    Ok(Subject::Banyan(Box::new(node)))
}

/// Runs a node on its core, until it is ready.
pub fn run_banyan(node: &mut Node, real_time: bool) {
    let mut command = system::pinned(SUBJECT_CORE, real_time, &binary().to_string_lossy());
    let config = node.dir().join("node.toml");
    node.spawn_command(command.arg("server").arg("--config").arg(config));
    node.wait_ready();
}

/// A cluster of up to nine nodes, with the defaults of a node file.
///
/// # Errors
/// When its data would be in memory.
pub fn start_cluster(
    nodes: u8,
    shard_size: u8,
    launcher: Vec<String>,
) -> Result<Subject, BenchError> {
    let setup = Setup {
        founders: nodes,
        homes: nodes,
        shard_size,
        threads: 0,
        detect: Duration::from_millis(500),
        more: "\n[log]\nfilter = \"warn\"\n".to_owned(),
        launcher,
        ..Setup::default()
    };
    let trio = Trio::start(&setup, cluster_resources);
    for node in &trio.nodes {
        system::refuse_memory(node.dir())?;
    }
    Ok(Subject::Cluster(Box::new(trio)))
}

/// One trunk that calls at every home, and a gateway for each.
fn cluster_resources(trio: &Trio) -> String {
    let lanes: Vec<Lane> = lanes(trio);
    let networks: Vec<String> = lanes
        .iter()
        .map(|lane| format!("\"{}/32\"", lane.caller.ip()))
        .collect();
    let mut toml = format!(
        "[[trunk]]\nname = \"office\"\ncaller_ids = [\"+31201234567\"]\ndefault_caller_id = \"+31201234567\"\n\n\
         [trunk.access]\nnetworks = [{}]\nauth = [\"address\"]\n\n[trunk.media]\nmode = \"direct\"\n\n\
         [trunk.limits]\nconcurrent = 1000000\nper_minute = 1000000\nper_hour = 10000000\n\n",
        networks.join(", ")
    );
    for (home, lane) in (1..).zip(&lanes) {
        toml += &format!(
            "[[gateway]]\nname = \"carrier-{home}\"\ntargets = [\"sip:{}\"]\nnetworks = [\"{}/32\"]\n\
             prefixes = [\"{}\"]\nconcurrent = 1000000\n\n",
            lane.callee,
            lane.callee.ip(),
            prefix(home)
        );
    }
    toml
}

fn start_rtpengine(
    real_time: bool,
    loopback: &LoopbackBlock,
    dir: &TempDir,
) -> std::io::Result<Process> {
    syscall::raise_open_files(20_000)?;
    let mut command = system::pinned(SUBJECT_CORE, real_time, "rtpengine");
    let ip = loopback.address(1);
    command.args([
        "--foreground",
        "--config-file=none",
        "--table=-1",
        "--num-threads=1",
        "--log-level=3",
        "--log-stderr",
    ]);
    command.args(["--delete-delay=0", "--port-min=10000", "--port-max=59999"]);
    command.args([
        format!("--interface={ip}"),
        format!("--listen-ng={ip}:2223"),
    ]);
    let process = Process::start(&mut command, &dir.path().join("rtpengine.log"))?;
    wait::until("rtpengine has its port", || {
        wait::is_bound((ip, 2223).into())
    });
    Ok(process)
}

fn start_kamailio(real_time: bool, is_anchored: bool) -> Result<Subject, BenchError> {
    let system = |what| move |error| BenchError::System { what, error };
    let loopback = LoopbackBlock::take().map_err(system("a block of loopback addresses"))?;
    let dir = TempDir::with_prefix("banyan-bench-").map_err(system("a temporary directory"))?;
    let template = fs::read_to_string(source::root().join("tests/bench/kamailio.cfg"))
        .map_err(system("tests/bench/kamailio.cfg"))?;
    let rtpengine = is_anchored
        .then(|| start_rtpengine(real_time, &loopback, &dir))
        .transpose()
        .map_err(system("starting rtpengine"))?;
    let config = template
        .replace("@RTPENGINE@", &format!("{}:2223", loopback.address(1)))
        .replace("@LISTEN@", &format!("{}:5060", loopback.address(1)))
        .replace("@CALLEE@", &format!("{}:5070", loopback.address(3)));
    fs::write(dir.path().join("kamailio.cfg"), config).map_err(system("kamailio.cfg"))?;
    let mut words = KAMAILIO.split(' ');
    let program = words.next().unwrap_or_default();
    let mut command = system::pinned(SUBJECT_CORE, real_time, program);
    command.args(if is_anchored {
        &["-A", "ANCHORED"][..]
    } else {
        &[]
    });
    command
        .args(words)
        .arg("-Y")
        .arg(dir.path())
        .current_dir(dir.path());
    let mut process = Process::start(&mut command, &dir.path().join("log"))
        .map_err(system("starting kamailio"))?;
    let target = SocketAddr::from((loopback.address(1), 5060));
    // It is ready once its port is bound.
    let up = wait::within(Duration::from_secs(15), || {
        if process.ended().is_some() {
            return Some(false);
        }
        UdpSocket::bind(target).is_err().then_some(true)
    });
    if up != Some(true) {
        return Err(BenchError::NotStarted {
            name: "kamailio",
            output: process.tail(20),
        });
    }
    wait::pass(Duration::from_millis(500));
    Ok(Subject::Kamailio {
        loopback,
        _dir: dir,
        process,
        rtpengine,
    })
}
