//! What a call of a contact centre costs each cluster. The agents are just too few, so that callers wait.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use tests::centre::Counts;
use tests::node::Node;
use tests::process::Process;
use tests::{http, metrics, wait};

use super::counters::{self, CreatedFiles};
use super::{Load, Options, Shape, Site, TIMEOUT};
use crate::figures::median;
use crate::{BenchError, system};

/// The figures of one round, each with its name. One that can't be measured there is `None`.
type Figures = Vec<(&'static str, Option<f64>)>;

/// Measures each cluster and program in turn, and returns the medians.
pub(super) fn run(options: &Options) -> Result<String, BenchError> {
    let mut shapes = Vec::new();
    for shape in &options.clusters {
        shapes.push(*shape);
        if options.beside.is_some() {
            shapes.push(Shape {
                name: "beside",
                program: options.beside.as_deref(),
                ..*shape
            });
        }
    }
    let mut tables = Vec::new();
    for &is_recorded in &options.recording {
        let recording = if is_recorded { "with" } else { "without" };
        let title = format!("{} calls/s {recording} recording", options.rate);
        let mut columns = vec![Vec::new(); shapes.len()];
        for round in 1..=options.rounds {
            for (shape, rounds) in shapes.iter().zip(&mut columns) {
                let figures = measure(options, *shape, is_recorded)?;
                let cells: String = figures.iter().map(|(_, value)| cell(*value)).collect();
                println!("{title}, round {round}, {:6}{cells}", shape.name);
                rounds.push(figures);
            }
        }
        tables.push(table(&title, &shapes, &columns));
    }
    Ok(tables.join("\n"))
}

/// A column of another program is followed by the ratio of the one before to it.
fn table(title: &str, shapes: &[Shape<'_>], columns: &[Vec<Figures>]) -> String {
    let mut text = format!("{title:40}");
    for shape in shapes {
        text += &format!(" {:>7}", shape.name);
        if shape.program.is_some() {
            text += "   ratio";
        }
    }
    for (row, (name, _)) in columns[0][0].iter().enumerate() {
        text += &format!("\n{name:40}");
        let mut own: Option<f64> = None;
        for (shape, rounds) in shapes.iter().zip(columns) {
            let values: Vec<f64> = rounds.iter().filter_map(|round| round[row].1).collect();
            let value = (!values.is_empty()).then(|| median(values));
            text += &cell(value);
            if shape.program.is_some() {
                text += &cell(own.zip(value).map(|(own, other)| own / other));
            }
            own = value;
        }
    }
    text + "\n"
}

fn cell(value: Option<f64>) -> String {
    match value {
        Some(value) if value.is_finite() => format!(" {value:7.2}"),
        _ => format!(" {:>7}", "-"),
    }
}

fn measure(options: &Options, shape: Shape<'_>, is_recorded: bool) -> Result<Figures, BenchError> {
    let load = Load {
        agents: options.rate * TALK.as_secs() as u32,
        talk: TALK,
        transfer_every: 10,
        is_recorded,
    };
    let site = Site::start(shape, load)?;
    let window = Window::of_calls(options, &site)?;
    // The last recordings are stored a little later.
    wait::pass(Duration::from_secs(1));
    let idle_ms = 1e3 * site.idle_cores() * window.seconds / window.calls();
    // Each of three nodes stores every call.
    let bystander_ms = if shape.nodes > 3 {
        bystander_ms(options, shape, &site)?
    } else {
        None
    };

    let sum = |count: Count| window.per_call(count).into_values().sum::<f64>();
    let most = |count: Count| window.per_call(count).into_values().reduce(f64::max);
    let cpu_ms = sum(|node| node.cpu_ms);
    let busiest_ms = most(|node| node.main_ms);
    let calls_per_ms = window.calls() / window.seconds / 1e3;
    let datagrams = window.last.link_datagrams - window.first.link_datagrams;
    let rounds = sum(|node| node.rounds);
    let syncs = sum(|node| node.syncs);
    let waits = &window.agent_waits_ms;
    Ok(vec![
        ("CPU ms a call, all nodes", Some(cpu_ms)),
        ("  above idle", Some(cpu_ms - idle_ms)),
        ("  the busiest main thread", busiest_ms),
        ("  a node without a part in the calls", bystander_ms),
        (
            "cores of the busiest main thread",
            busiest_ms.map(|ms| ms * calls_per_ms),
        ),
        (
            "rounds of the main group a call",
            (rounds > 0.0).then_some(rounds),
        ),
        ("  its log entries", most(|node| node.applied)),
        ("log syncs a call, all nodes", Some(syncs)),
        ("  ms for one", Some(sum(|node| node.sync_ms) / syncs)),
        (
            "datagrams between nodes a call",
            Some(datagrams / window.calls()),
        ),
        ("wakings a call", Some(sum(|node| node.wakings))),
        (
            "created files a call",
            Some(f64::from(window.files) / window.calls()),
        ),
        (
            "ms from a free agent to its INVITE, p50",
            (!waits.is_empty()).then(|| median(waits.clone())),
        ),
        (
            "calls that ended while 100 began",
            Some(100.0 * window.ended() / window.begun()),
        ),
    ])
}

/// Places the calls again, but none at three nodes. The result is that of the cheapest of them, since the others may
/// have second copies of recordings, or be the followers for which a commit waits.
fn bystander_ms(
    options: &Options,
    shape: Shape<'_>,
    site: &Site,
) -> Result<Option<f64>, BenchError> {
    let trio = &site.trio;
    let leader = trio.await_leader();
    let mut groups: Vec<Vec<u8>> = Vec::new();
    if shape.shard_size > 0 {
        for shard in trio.await_shards() {
            groups.push(serde_json::from_value(shard["nodes"].clone()).expect("a list of ids"));
        }
    } else {
        let ids: Vec<u8> = (1..=shape.nodes).collect();
        groups.extend(ids.chunks(3).map(<[u8]>::to_vec));
    }
    let spared = groups
        .iter()
        .rfind(|group| !group.contains(&leader))
        .expect("the leader is in one group only");
    let mut homes = Vec::new();
    for home in 1..=shape.nodes {
        let holder = trio.holder(trio.node(leader), home);
        if holder.is_some_and(|holder| !spared.contains(&holder)) {
            homes.push(trio.home(home));
        }
    }
    site.centre.set_homes(homes);
    let costs = Window::of_calls(options, site)?.per_call(|node| node.cpu_ms);
    Ok(spared.iter().map(|id| costs[id]).reduce(f64::min))
}

/// A time in which calls begin and end at about the same rate.
struct Window {
    first: Reading,
    last: Reading,
    seconds: f64,
    files: u32,
    agent_waits_ms: Vec<f64>,
}

impl Window {
    /// Places calls, measures, and waits for their end.
    fn of_calls(options: &Options, site: &Site) -> Result<Window, BenchError> {
        // The additional seconds are for the readings.
        let seconds = RAMP_S + options.seconds + 3;
        site.centre
            .place(options.rate * seconds, options.rate.into(), None);
        wait::pass(Duration::from_secs(RAMP_S.into()));
        let window =
            Window::observe(options.seconds, site).map_err(|error| BenchError::System {
                what: "the counts of the nodes",
                error,
            })?;
        let counts = site
            .centre
            .await_end(TIMEOUT + Duration::from_secs(seconds.into()));
        let good = counts.ended.min(counts.connected);
        if good < counts.placed || counts.transferred < counts.connected / 10 {
            return Err(BenchError::Generator(format!(
                "calls were lost: {counts:?}"
            )));
        }
        if window.last.calls.placed == counts.placed {
            return Err(BenchError::Generator(
                "its calls were over before the last reading; use an idle machine".to_owned(),
            ));
        }
        Ok(window)
    }

    fn observe(seconds: u32, site: &Site) -> io::Result<Window> {
        let mut folders: Vec<_> = site.trio.running().map(Node::data_dir).collect();
        folders.push(site.recordings.path().to_owned());
        let created = CreatedFiles::watch(folders)?;
        let first = Reading::take(site)?;
        let began = wait::now();
        site.centre.take_agent_waits();
        created.take()?;
        let mut files = 0;
        for _ in 0..seconds {
            wait::pass(Duration::from_secs(1));
            files += created.take()?;
        }
        let last = Reading::take(site)?;
        let waits = site.centre.take_agent_waits();
        Ok(Window {
            first,
            last,
            seconds: began.elapsed().as_secs_f64(),
            files: files + created.take()?,
            agent_waits_ms: waits.iter().map(|wait| 1e3 * wait.as_secs_f64()).collect(),
        })
    }

    fn begun(&self) -> f64 {
        (self.last.calls.placed - self.first.calls.placed) as f64
    }

    fn ended(&self) -> f64 {
        (self.last.calls.ended - self.first.calls.ended) as f64
    }

    fn calls(&self) -> f64 {
        (self.begun() + self.ended()) / 2.0
    }

    /// The growth of a count for each call, by node.
    fn per_call(&self, count: Count) -> BTreeMap<u8, f64> {
        let nodes = self.last.nodes.iter();
        nodes
            .map(|(id, last)| {
                (
                    *id,
                    (count(last) - count(&self.first.nodes[id])) / self.calls(),
                )
            })
            .collect()
    }
}

/// All counts at one time.
struct Reading {
    nodes: BTreeMap<u8, NodeReading>,
    calls: Counts,
    /// The datagrams that are not SIP.
    link_datagrams: f64,
}

struct NodeReading {
    cpu_ms: f64,
    main_ms: f64,
    wakings: f64,
    /// The index in the main group's log.
    applied: f64,
    /// Always 0 in release 0.5.
    rounds: f64,
    syncs: f64,
    /// The time that they took.
    sync_ms: f64,
}

type Count = fn(&NodeReading) -> f64;

impl Reading {
    fn take(site: &Site) -> io::Result<Reading> {
        let mut nodes = BTreeMap::new();
        for node in site.trio.running() {
            let process = node.process().map(Process::id).expect("it is running");
            let page = http::get(node.http(), "/metrics")?.body;
            let metric = |name: &str| {
                metrics::sum(&page, name)
                    .ok_or_else(|| io::Error::other(format!("{name} is missing")))
            };
            let reading = NodeReading {
                cpu_ms: 1e3 * system::cpu_s(&system::tree(process)),
                main_ms: 1e3 * counters::main_thread_s(process)?,
                wakings: counters::wakings(process)?,
                applied: metric("banyan_log_applied_index")?,
                rounds: metric("banyan_log_rounds_total").unwrap_or(0.0),
                syncs: metric("banyan_log_syncs_total")?,
                sync_ms: 1e3 * metric("banyan_log_sync_seconds_sum")?,
            };
            nodes.insert(node.id(), reading);
        }
        Ok(Reading {
            nodes,
            calls: site.centre.counts(),
            link_datagrams: counters::datagrams_sent()? - site.centre.messages() as f64,
        })
    }
}

/// The time for which an agent talks.
const TALK: Duration = Duration::from_secs(2);
/// Longer than a call, and than it takes the shards to borrow quota.
const RAMP_S: u32 = 6;
