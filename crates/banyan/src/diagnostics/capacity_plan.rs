//! `plan`: how many channels to buy, and what they need.

use clap::Args;
use node::Capacity;
use serde_json::json;

use crate::cli::Format;
use crate::failure::Result;
use crate::output;

#[derive(Debug, Args)]
pub struct PlanArgs {
    #[command(flatten)]
    pub expected: Expected,
    /// Cores of each node
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=1_024))]
    pub cores: u64,
    /// Percentage of the calls that are transcoded from or to G.722 or Opus
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub transcoded: u64,
    /// Percentage of the calls with SRTP; 100 also where the kernel can't forward RTP
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub srtp: u64,
    /// Percentage of the calls that are recorded to files
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=100))]
    pub recorded: u64,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// The expected traffic: one of these.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Expected {
    /// Calls in an average week
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub calls_per_week: Option<u64>,
    /// People who take calls at the same time; half as many callers wait for them
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seats: Option<u64>,
    /// Calls at once
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub calls: Option<u64>,
}

/// Calls that a core carries in two thirds of its time if the kernel forwards their 100 packets a second (`docs/reference/performance.md`). Setting
/// a call up takes 1 ms, which is nothing beside that.
const CALLS_PER_CORE: u64 = 1_000;

/// Calls that the process relays in a third of a core's time, with SRTP on both legs. Recorded calls take half of it.
const RELAYED_PER_CORE: u64 = 333;

/// Callers to whom the process plays music in about a third of a core's time.
const WAITING_PER_CORE: u64 = 500;

/// Calls with G.722 or Opus that a core carries.
const TRANSCODED_PER_CORE: u64 = node::relay::COSTLY_PER_THREAD as u64;

/// A recording on its way to the storage, and as WAV: two channels of 16 bits at 8 kHz.
const RECORDED_KBIT: u64 = 2 * 16 * 8;

/// A recording as an Opus file (`codec::StereoOpus`).
const RECORDED_OPUS_KBIT: u64 = 40;

/// Above this rate of WAV, the plan advises Opus. It is what a common link to the storage carries.
const WAV_MEGABITS_MAX: u64 = 1_000;

/// RTP and RTCP on each of a call's two legs.
const PORTS_PER_CALL: u64 = 4;

/// One leg of G.711 in packets of 20 ms, one way: 160 octets of sound and 58 of RTP, UDP, IPv4 and Ethernet, 50 times a second.
const BITS_PER_LEG: u64 = (160 + 12 + 8 + 20 + 18) * 8 * 50;

/// `banyan plan`.
pub fn plan(args: &PlanArgs) -> Result {
    let plan = Plan::of(channels(&args.expected), args.cores).with_processing(args);
    match args.output {
        Format::Table => output::print_text(&plan.table()),
        format => output::item("plan", &plan.json(&args.expected), format, &[])?,
    }
    Ok(())
}

/// The most calls at once that are to be expected.
fn channels(expected: &Expected) -> u64 {
    match expected {
        // FL5: 2 * 0.0015 for each call of an average week.
        Expected {
            calls_per_week: Some(calls),
            ..
        } => calls.saturating_mul(3).div_ceil(1_000),
        // One caller per seat, and half as many again in the queue.
        Expected {
            seats: Some(seats), ..
        } => seats.saturating_mul(3).div_ceil(2),
        Expected { calls, .. } => calls.unwrap_or_default(),
    }
}

/// The media ports that one node needs for this many ordinary calls.
fn ports_for(calls: u64) -> u64 {
    let with_reserve = Capacity::calls_with_reserve(usize::try_from(calls).unwrap_or(usize::MAX));
    (with_reserve as u64).saturating_mul(PORTS_PER_CALL)
}

/// The calls for which each address needs ports, if a node's cores carry `calls_per_node`.
fn calls_at_address(channels: u64, calls_per_node: u64, nodes: u64) -> u64 {
    if channels <= calls_per_node {
        return channels;
    }
    // The holder of the virtual IP takes few calls, so the others share nearly all. When one of them dies, a hash divides
    // its calls among the survivors without regard to their free ports, and a call that finds none is lost.
    let share = channels.div_ceil(nodes - 1);
    let with_adopted = share + share.div_ceil(nodes - 1);
    // Three standard deviations, since hashing is even only on average.
    let with_margin = with_adopted + 3 * with_adopted.isqrt();
    with_margin.clamp(calls_per_node, channels)
}

#[derive(Debug, PartialEq, Eq)]
struct Plan {
    channels: u64,
    nodes: u64,
    /// Of each node.
    cores: u64,
    /// The calls at once that the cores of one node carry.
    calls_per_node: u64,
    /// At each address, with the reserves for emergency calls and for the calls of a dead node.
    ports: u64,
    /// In each direction, at all nodes together.
    kbit_per_second: u64,
    /// The calls at once that are transcoded.
    transcoded: u64,
    /// The calls at once that are recorded.
    recorded: u64,
    /// The callers who wait in queues.
    waiting: u64,
}

impl Plan {
    fn of(channels: u64, cores: u64) -> Self {
        let each = cores * CALLS_PER_CORE;
        // Three nodes keep a majority if one fails; larger clusters get one spare node.
        let nodes = (channels.div_ceil(each) + 1).max(3);
        Self {
            channels,
            nodes,
            cores,
            calls_per_node: each,
            ports: ports_for(calls_at_address(channels, each, nodes)),
            kbit_per_second: (channels * 2 * BITS_PER_LEG).div_ceil(1_000),
            transcoded: 0,
            recorded: 0,
            waiting: 0,
        }
    }

    /// Adds the work of the calls that the process must see. They are taken to be different calls, as far as there are enough.
    fn with_processing(self, args: &PlanArgs) -> Self {
        let [transcoded, recorded, srtp] = [args.transcoded, args.recorded, args.srtp]
            .map(|percent| (self.channels * percent).div_ceil(100));
        let waiting = args.expected.seats.map_or(0, |seats| self.channels - seats);
        let relayed = (recorded + srtp).min(self.channels - transcoded);
        let listening = waiting.min(self.channels - transcoded - relayed);
        let more = |calls: u64, per_core: u64| calls * (CALLS_PER_CORE / per_core - 1);
        let load = self.channels
            + more(transcoded, TRANSCODED_PER_CORE)
            + more(relayed, RELAYED_PER_CORE)
            + more(listening, WAITING_PER_CORE);
        let calls_per_node = (self.cores * CALLS_PER_CORE * self.channels).div_ceil(load);
        let nodes = Plan::of(load, self.cores).nodes;
        Self {
            calls_per_node,
            ports: ports_for(calls_at_address(self.channels, calls_per_node, nodes)),
            nodes,
            transcoded,
            recorded,
            waiting,
            ..self
        }
    }

    /// The lines about transcoding and recording.
    fn services(&self) -> String {
        let Self {
            transcoded,
            recorded,
            nodes,
            ..
        } = self;
        let mut lines = String::new();
        if *transcoded > 0 {
            let each = transcoded.div_ceil(nodes - 1);
            lines += &format!(
                "transcoded {transcoded:>7}  calls at once: [media] transcoded_calls = {each} at each node\n"
            );
        }
        if *recorded > 0 {
            let megabits = (recorded * RECORDED_KBIT).div_ceil(1_000);
            let gigabytes = (recorded * RECORDED_KBIT * 3_600).div_ceil(8_000_000);
            lines += &format!(
                "recorded   {recorded:>7}  calls at once: {megabits} Mbit/s to the storage, {gigabytes} GB of WAV in a full hour\n"
            );
            let sent = megabits.div_ceil(nodes - 1);
            let written = (2 * sent).div_ceil(8);
            lines += &format!(
                "spool      {written:>7}  MB/s to the disk of each node, with the second copies; each sends {sent} Mbit/s to another\n"
            );
        }
        lines
    }

    /// Whether the calls are more than the holder of a virtual IP can carry alone.
    fn needs_spread(&self) -> bool {
        self.channels > self.calls_per_node
    }

    /// The keys to set, and what adds capacity.
    fn capacity_advice(&self) -> String {
        let calls = self.calls_per_node;
        let range = format!("\"{PORT_FIRST}-{}\"", PORT_FIRST + self.ports - 1);
        if !self.needs_spread() {
            return format!(
                "\nOne virtual IP is enough, because its holder carries up to {calls} calls.\n\
                 It needs at least media_ports = {range} in its [[home]], and the nodes' own addresses ports = {range} in [media].\n\
                 More cores add capacity. More nodes add it only with spread = \"nodes\" in the [[home]]: see docs/operate/scale-out.md.\n"
            );
        }
        let virtual_ips = self.nodes - 1;
        format!(
            "\nOne node carries {calls} calls, so set spread = \"nodes\" in the [[home]]: each node then adds its capacity to one virtual IP.\n\
             Set at least ports = {range} in [media], and media_ports = {range} in the [[home]].\n\
             If peers take no re-INVITE, use spread = \"homes\" with {virtual_ips} virtual IPs: see docs/operate/scale-out.md.\n"
        )
    }

    /// The advice to record as Opus, if WAV is too much for a storage.
    fn recording_advice(&self) -> String {
        if self.recorded * RECORDED_KBIT <= WAV_MEGABITS_MAX * 1_000 {
            return String::new();
        }
        let megabits = (self.recorded * RECORDED_OPUS_KBIT).div_ceil(1_000);
        let gigabytes = (self.recorded * RECORDED_OPUS_KBIT * 3_600).div_ceil(8_000_000);
        format!(
            "\nWAV needs more than 1 Gbit/s to the storage. With recording.file = \"opus\" it is {megabits} Mbit/s, and {gigabytes} GB in a full hour.\n\
             The spool stays as it is, and the encoding needs CPU that is not counted here.\n"
        )
    }

    /// The calls that begin each second if all channels are busy. A caller who waits is counted when an agent takes it.
    fn calls_per_second(&self) -> u64 {
        (self.channels - self.waiting).div_ceil(SECONDS_PER_CALL)
    }

    /// The lines about shards, if the cluster is large enough to have them.
    fn shards(&self) -> String {
        if self.nodes < SHARDED_FROM {
            return String::new();
        }
        let rate = self.calls_per_second();
        // Only a plan for seats has waiting callers.
        let advice = if self.waiting > 0 {
            SHARDS_KEEP_NO_AGENTS
        } else if rate > SHARDS_PAY_ABOVE {
            USE_SHARDS
        } else {
            SHARDS_SAVE_MEMORY
        };
        format!("rate       {rate:>7}  new calls a second, if each lasts five minutes\n\n{advice}")
    }

    fn json(&self, expected: &Expected) -> serde_json::Value {
        let mut plan = json!({
            "channels": self.channels,
            "nodes": self.nodes,
            "cores": self.cores,
            "ports": self.ports,
            "kbit_per_second": self.kbit_per_second,
            "transcoded": self.transcoded,
            "recorded": self.recorded,
            "waiting": self.waiting,
            "recording_kbit_per_second": self.recorded * RECORDED_KBIT,
        });
        let asked = [
            ("calls_per_week", expected.calls_per_week),
            ("seats", expected.seats),
            ("calls", expected.calls),
        ];
        if let Some(plan) = plan.as_object_mut() {
            plan.extend(
                asked
                    .into_iter()
                    .filter_map(|(name, value)| Some((name.to_owned(), value?.into()))),
            );
        }
        plan
    }

    fn table(&self) -> String {
        let Self {
            channels,
            nodes,
            cores,
            ports,
            kbit_per_second,
            ..
        } = self;
        let services = self.services();
        let capacity_advice = self.capacity_advice();
        let recording_advice = self.recording_advice();
        let reserves = if self.needs_spread() {
            "reserves for emergency calls and a dead node's calls"
        } else {
            "the emergency reserve"
        };
        // A caller who waits takes a channel of the carrier, but none of the agents' trunk.
        let limit = match self.waiting {
            0 => channels.to_string(),
            waiting => format!(
                "{} for the agents; {waiting} callers wait",
                channels - waiting
            ),
        };
        let shards = self.shards();
        let megabits = kbit_per_second.div_ceil(1_000);
        let each = megabits.div_ceil(nodes - 1);
        let port_warning = if *ports > PORTS_MAX {
            TOO_MANY_PORTS
        } else {
            ""
        };
        let rate_warning = if self.calls_per_second() > CALLS_PER_SECOND_MAX {
            TOO_MANY_CALLS
        } else {
            ""
        };
        format!(
            "channels   {channels:>7}  the most calls at once: buy these, and set limits.concurrent = {limit}\n\
             nodes      {nodes:>7}  one may die, and the others carry every call\n\
             cores      {cores:>7}  in each node\n\
             ports      {ports:>7}  UDP at each address, open in the firewall: four a call, and {reserves}\n\
             bandwidth  {megabits:>7}  Mbit/s in and as much out, both legs of G.711 through the nodes; {each} at each\n{services}{shards}{capacity_advice}{recording_advice}{port_warning}{rate_warning}"
        )
    }
}

/// The size of the smallest cluster that can have shards.
const SHARDED_FROM: u64 = 6;
/// Above so many calls a second, shards share the rounds of the main group (`docs/operate/shards.md`).
const SHARDS_PAY_ABOVE: u64 = 10;
const SECONDS_PER_CALL: u64 = 300;
const USE_SHARDS: &str = "Set [cluster] shard_size = 3, so that three nodes keep each call, and not all. That saves memory, and work on the leader.\n\
     But only one node of each three may die at once, a commit takes up to 50 ms longer, and a free agent waits 70 ms longer.\n";
const SHARDS_SAVE_MEMORY: &str = "At that rate, shards ([cluster] shard_size = 3) only save memory, and fewer nodes may die at once with them.\n";

const SHARDS_KEEP_NO_AGENTS: &str = "Leave [cluster] shard_size at 0. Every node stores a call to a [[member]] anyway, and in shards a free agent waits twice as long.\n";

const PORT_FIRST: u64 = 10_000;
/// The number of ports from there up.
const PORTS_MAX: u64 = 55_536;
const TOO_MANY_PORTS: &str = "\nThat is more ports than one address has: use fewer cores and more nodes, or spread = \"homes\" with several [[home]]s for each node.\n";

/// Every node applies the start and the end of each call on one thread.
const CALLS_PER_SECOND_MAX: u64 = 300;
const TOO_MANY_CALLS: &str = "\nOne cluster may not keep up with so many new calls, however many nodes it has: measure it, or plan several clusters.\n";

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};

    /// The plan for these arguments, as JSON.
    fn planned(words: &[&str]) -> serde_json::Value {
        let cli = Cli::try_parse_from([&["banyan", "plan"], words].concat()).expect("it is a plan");
        let Command::Plan(args) = cli.command else {
            panic!("it is a plan")
        };
        Plan::of(channels(&args.expected), args.cores)
            .with_processing(&args)
            .json(&args.expected)
    }

    #[test]
    fn fl5_channels_follow_from_a_week_of_calls() {
        // Flip's own example is 100,000 calls a week; the rest by hand from 2 * 0.0015 * W.
        for (week, channels) in [
            (100_000, 300),
            (1, 1),
            (1_000, 3),
            (1_001, 4),
            (50_000, 150),
            (10_000_000, 30_000),
        ] {
            assert_eq!(
                planned(&["--calls-per-week", &week.to_string()])["channels"],
                channels,
                "{week}"
            );
        }
    }

    #[test]
    fn nodes_ports_and_bandwidth_follow_from_channels() {
        // 87.2 kbit/s is what a leg of G.711 takes on Ethernet, one way.
        // 2 % of 307 calls are 7, and of 2,041 calls 41, rounded up.
        let plan = Plan::of(300, 2);
        assert_eq!(
            (plan.nodes, plan.ports, plan.kbit_per_second),
            (3, 1_228, 52_320)
        );
        let plan = Plan::of(2_000, 2);
        assert_eq!((plan.nodes, plan.ports), (3, 8_164));
        assert_eq!(Plan::of(3_000, 2).nodes, 3);
        assert_eq!(Plan::of(3_000, 8).nodes, 3);
    }

    #[test]
    fn the_planned_ports_carry_all_channels_beside_the_emergency_reserve() {
        for channels in 1..=13_000 {
            let last = u16::try_from(10_000 + Plan::of(channels, 16).ports - 1).expect("a port");
            let capacity = Capacity::of(&(10_000..=last), std::time::Duration::ZERO);
            let reserve = capacity.emergency_reserve() as u64;
            assert!(reserve > 0, "{channels}");
            assert_eq!(u64::from(capacity.at_once) - reserve, channels);
        }
    }

    #[test]
    fn transcoding_needs_nodes_and_recording_needs_storage() {
        // 300 plain calls, 200 that count 3 times and 500 that count 20 times are 10,900: six nodes of 2,000, and a spare.
        // 200 times 256 kbit/s.
        let plan = planned(&["--calls", "1000", "--transcoded", "50", "--recorded", "20"]);
        assert_eq!(
            (&plan["nodes"], &plan["recording_kbit_per_second"]),
            (&7.into(), &51_200.into())
        );
    }

    #[test]
    fn the_spool_of_a_node_takes_its_own_audio_and_as_much_of_others() {
        // Each of two surviving nodes records 500 calls of 32 kB/s.
        let plan = Plan {
            recorded: 1_000,
            ..Plan::of(1_000, 2)
        };
        let table = plan.table();
        assert!(
            table.contains(" 32  MB/s") && table.contains("sends 128 Mbit/s"),
            "{table}"
        );
    }

    #[test]
    fn a_node_needs_ports_for_its_share_and_for_the_calls_that_it_adopts() {
        // Two nodes have 1,500 calls each, and one adopts 750. The margin is 3 * 47, and 2 % of 2,440 are 49, rounded up.
        assert_eq!(Plan::of(3_000, 2).ports, 4 * 2_440);
        // 29 nodes have 5,173 calls each, and adopt 179. The margin is 3 * 73, and 2 % of 5,685 are 114, rounded up.
        let plan = planned(&["--seats", "100000", "--cores", "16", "--recorded", "100"]);
        assert_eq!(
            (&plan["nodes"], &plan["ports"]),
            (&30.into(), &(4 * 5_685).into())
        );
        // The ports are never fewer than the cores can use: 2 % of 2,041 are 41, rounded up.
        assert_eq!(Plan::of(2_001, 2).ports, 4 * 2_041);
    }

    #[test]
    fn the_plan_names_the_keys_and_what_adds_capacity() {
        let small = Plan::of(2_000, 2).table();
        for text in [
            "One virtual IP is enough, because its holder carries up to 2000 calls",
            "media_ports = \"10000-18163\" in its [[home]]",
            "More nodes add it only with spread = \"nodes\"",
        ] {
            assert!(small.contains(text), "{text}: {small}");
        }
        let large = Plan::of(3_000, 2).table();
        for text in [
            "One node carries 2000 calls, so set spread = \"nodes\"",
            "ports = \"10000-19759\" in [media], and media_ports = \"10000-19759\" in the [[home]]",
            "spread = \"homes\" with 2 virtual IPs",
        ] {
            assert!(large.contains(text), "{text}: {large}");
        }
    }

    #[test]
    fn opus_is_advised_once_wav_exceeds_a_gigabit() {
        let table = |recorded| {
            let plan = Plan {
                recorded,
                ..Plan::of(10_000, 16)
            };
            plan.table()
        };
        // 3,906 calls of 256 kbit/s are just below it. 10,000 calls of 5 kB/s write 180 GB in an hour.
        assert!(!table(3_906).contains("opus"));
        assert!(table(3_907).contains("recording.file = \"opus\""));
        assert!(table(10_000).contains("400 Mbit/s, and 180 GB"));
    }

    #[test]
    fn shards_are_not_advised_for_seats() {
        let plan = Plan {
            waiting: 50_000,
            ..Plan::of(150_000, 16)
        };
        let table = plan.table();
        assert!(table.contains("Leave [cluster] shard_size at 0"), "{table}");
        assert!(!table.contains("shard_size = 3"), "{table}");
    }

    #[test]
    fn the_rate_of_calls_decides_about_shards_and_further_clusters() {
        let table = |channels, nodes| {
            let plan = Plan {
                nodes,
                ..Plan::of(channels, 16)
            };
            plan.table()
        };
        // 3,000 calls of five minutes are ten a second, and 90,000 are 300.
        assert!(!table(30_000, 5).contains("shard"));
        assert!(table(3_000, 6).contains("only save memory"));
        assert!(table(3_300, 6).contains("Set [cluster] shard_size = 3"));
        assert!(table(3_300, 6).contains(" 11  new calls a second"));
        assert!(!table(90_000, 7).contains("several clusters"));
        assert!(table(90_300, 7).contains("several clusters"));
    }

    #[test]
    fn seats_are_calls_and_callers_who_wait() {
        let plan = planned(&["--seats", "5000", "--cores", "2", "--srtp", "100"]);
        // 7,500 calls with SRTP count as 22,500: twelve nodes of 2,000, and a spare.
        assert_eq!(
            (&plan["channels"], &plan["nodes"], &plan["seats"]),
            (&7_500.into(), &13.into(), &5_000.into())
        );
        assert_eq!(planned(&["--calls", "7500"])["nodes"], 5);
        // 5,000 calls in the kernel and 2,500 waiting callers count as 10,000: five nodes, and a spare.
        let plan = planned(&["--seats", "5000"]);
        assert_eq!(
            (&plan["waiting"], &plan["nodes"]),
            (&2_500.into(), &6.into())
        );
        let table = Plan {
            waiting: 2_500,
            ..Plan::of(7_500, 2)
        }
        .table();
        assert!(
            table.contains("limits.concurrent = 5000 for the agents"),
            "{table}"
        );
        assert!(!table.contains("several clusters"), "{table}");
        let largest = Plan {
            waiting: 50_000,
            ..Plan::of(150_000, 16)
        };
        assert!(largest.table().contains("several clusters"));
        assert!(Cli::try_parse_from(["banyan", "plan"]).is_err(), "of what?");
        assert!(Cli::try_parse_from(["banyan", "plan", "--calls", "5", "--seats", "5"]).is_err());
    }
}
