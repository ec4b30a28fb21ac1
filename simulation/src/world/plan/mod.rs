//! The plan of a run: its nodes, homes, calls and faults. It is drawn from a seed or stored; shrinking cuts parts out.

pub mod accounts;
mod addresses;
pub(crate) mod centre;
pub(crate) mod cut;
pub mod cuts;
mod draw;
pub mod limits;
pub mod manners;
mod node_config;
pub(crate) mod numbers;
pub mod prepaid;
pub mod redirects;
pub(crate) mod resale;
mod resources;
pub mod script;
mod spread;
pub mod stored;
pub mod variety;
mod world_kind;

use std::net::IpAddr;
use std::time::Duration;

use machine::{Instant, Rng};
use peer::{Manner, Mix};
use trunk::{Name, Transport};

use crate::world::deployment::{self, Deployment};
use crate::world::fault::{Fault, Kind};
use crate::world::names;
use crate::world::plan::centre::CentreScript;
use crate::world::plan::limits::Limits;
use crate::world::plan::prepaid::Prepaid;
use crate::world::plan::script::{Outage, TenantScript};
use crate::world::plan::variety::{Homes, Variety};
use cuts::CallFlow;

pub(crate) use addresses::{CENTRE_HOST, Device, device_name};
pub use addresses::{
    callee, caller, home, is_callee, is_caller, is_peer, is_stranger, nobody, node, node_at,
    other_stranger, sip_of, stranger,
};
pub use cut::Cut;
pub(crate) use node_config::config;
pub(crate) use resources::sink_name;
pub use spread::Spread;
pub use world_kind::WorldKind;

/// The plan of a run.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// Selects other latencies, disk times and random numbers of the nodes; the peers decide as before. 0 in drawn plans.
    pub timing: u64,
    /// The number of nodes that found the cluster.
    pub nodes: u64,
    /// Whether the last of them is a witness.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
    /// The number of call threads per node.
    pub threads: u64,
    /// The number of nodes that replicate a call; 0: all.
    pub shard_size: u8,
    /// Whether a cluster of up to five nodes has zones and weights. A plan without this key has them if four divides its seed.
    pub zones: Option<bool>,
    /// The KiB of log between snapshots, behind which few entries are kept. Without it, no run is long enough for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_kib: Option<u64>,
    /// The number of floating homes.
    pub homes: u8,
    /// The nodes that carry the calls which come to them.
    #[serde(skip_serializing_if = "Spread::is_off")]
    pub spread: Spread,
    /// A node that holds none of them, and whose weight gives it nearly all calls that are spread.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub carrying_node: Option<u64>,
    /// The number of calls that each floating home has media ports for.
    pub port_calls: u16,
    /// Whether some parties keep sending RTP after their calls, as if they had missed the BYE.
    pub stray_rtp: bool,
    /// The behaviour of each caller; each has its own address.
    #[serde(with = "crate::world::plan::stored::mixes")]
    pub callers: Vec<Mix>,
    /// The behaviour of each callee; each has its own address.
    #[serde(with = "crate::world::plan::stored::mixes")]
    pub callees: Vec<Mix>,
    /// The trunk's limit of concurrent calls.
    pub limit: u32,
    /// The other limits.
    pub limits: Limits,
    /// The calls, by the time of their placing.
    #[serde(with = "crate::world::plan::stored::lines")]
    pub calls: Vec<Placed>,
    /// When no call is placed any more.
    #[serde(with = "crate::world::plan::stored::text")]
    pub calm: Instant,
    /// The faults.
    #[serde(with = "crate::world::plan::stored::lines")]
    pub faults: Vec<Fault>,
    /// The features of the world.
    pub variety: Variety,
    /// The transports, networks and services of the cluster.
    pub deployment: Deployment,
    /// Whether gateways address their callees by host name.
    pub named: bool,
    /// Whether floating addresses are on interfaces, each kept by its machine's guard.
    pub guarded: bool,
    /// How long guards keep them without a lease (`on_quorum_loss = "keep-floating"`); 0: not at all.
    pub keep_floating_ms: u64,
    /// Whether the nodes that found the cluster run an older program.
    pub old: bool,
    /// The `apply_version` of the older program, also for a node that comes back with it.
    pub old_version: u32,
    /// Whether callers authenticate by digest.
    pub has_passwords: bool,
    /// The tenants of conversations, which have parties of their own.
    pub tenants: Vec<TenantScript>,
    /// The outages of the services that conversations use.
    pub outages: Vec<Outage>,
    /// If two further tenants call each other and are replaced: the address of the cluster that they call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub neighbours: Option<IpAddr>,
    /// The contact centre, which has parties of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub centre: Option<CentreScript>,
    /// If it is a call flow of `banyan-sim cuts`: what it shows, and where it is cut.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call_flow: Option<CallFlow>,
}

/// A call to be placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placed {
    /// When.
    pub at: Instant,
    /// By which caller.
    pub caller: usize,
    /// To which address.
    pub to: IpAddr,
    /// Its number.
    pub number: u32,
    /// Whether it belongs to an overload fault.
    pub extra: bool,
}

/// The `apply_version` of release 0.2, the oldest program of a world. It writes the positional forms.
pub const OLD_PROGRAM: u32 = 13;
/// When the first call is placed: by then the homes are held.
pub const FIRST: Instant = Instant::from_nanos(4_000_000_000);
/// When faults stop and no call is placed any more.
pub const CALM: Instant = Instant::from_nanos(19_000_000_000);

impl Plan {
    /// The plan that follows from a seed, without what is cut out of it.
    pub fn of(seed: u64, cut: &Cut) -> Plan {
        let mut plan = match &cut.stored {
            Some((_, stored)) => stored.retimed(seed),
            None => Plan::draw(seed, cut),
        };
        plan.spread = cut.spread.unwrap_or(plan.spread);
        plan.cut(cut);
        plan
    }

    /// The same plan with another timing, and faults up to 100 ms earlier or later. Seed 0 changes nothing.
    fn retimed(&self, seed: u64) -> Plan {
        let mut plan = Plan {
            timing: self.timing.wrapping_add(seed),
            ..self.clone()
        };
        if cuts::cut_after(self).is_some() {
            // Its fault moves with its moment.
            return plan;
        }
        let mut rng = Rng::from_u64(seed ^ SALT);
        let reach = SHIFTS[(seed % 3) as usize];
        for fault in plan
            .faults
            .iter_mut()
            .filter(|fault| fault.from >= FIRST && fault.kind != Kind::Overload)
        {
            let lasting = fault.until.since(fault.from);
            let shift = Duration::from_micros(rng.below(2 * reach.as_micros() as u64 + 1));
            fault.from = (fault.from + shift - reach).max(FIRST).min(self.calm);
            fault.until = (fault.from + lasting).min(self.calm);
        }
        plan
    }

    /// Leaves out what is cut.
    fn cut(&mut self, cut: &Cut) {
        if let Some(parts) = &cut.parts {
            script::retain_parts(self, |index| parts.contains(&index));
        }
        if let Some(only) = &cut.faults {
            let mut index = 0..;
            self.faults
                .retain(|_| index.next().is_some_and(|index| only.contains(&index)));
        }
        let faults = &self.faults;
        let over = |fault: &Fault, at| {
            fault.kind == Kind::Overload && fault.from <= at && at < fault.until
        };
        self.calls
            .retain(|call| !call.extra || faults.iter().any(|fault| over(fault, call.at)));
        self.calls.truncate(cut.calls.unwrap_or(usize::MAX));
    }

    /// How long floating addresses are kept without a lease, if they are.
    pub fn keeps_floating(&self) -> Option<Duration> {
        (self.keep_floating_ms > 0).then(|| Duration::from_millis(self.keep_floating_ms))
    }

    /// The index of the registering PBX among the callees, if there is one.
    pub fn desk(&self) -> Option<usize> {
        self.variety.accounts.filter(|accounts| accounts.desk)?;
        self.callees.len().checked_sub(1)
    }

    /// A plan without faults, for measurements: this many calls a second for this long.
    pub fn steady(seed: u64, rate: u32, lasting: Duration) -> Plan {
        let mix = Mix {
            ring: Duration::from_millis(50),
            answer: Duration::from_millis(500),
            hold: Duration::from_secs(10),
            ..Mix::default()
        };
        let callers = vec![mix.clone()];
        let callees = vec![mix];
        let mut planned = Plan {
            callers,
            callees,
            calm: FIRST + lasting,
            seed,
            ..Plan::default()
        };
        let count = u64::from(rate) * lasting.as_secs();
        for number in 0..count {
            let at = FIRST + Duration::from_nanos(1_000_000_000 / u64::from(rate) * number);
            let to = home((number % 3) as u8);
            let number = number as u32;
            planned.calls.push(Placed {
                at,
                caller: 0,
                to,
                number,
                extra: false,
            });
        }
        planned
    }

    /// The zone and the weight of a node, in large worlds and some of the others. The first five would be in two zones.
    pub fn placement(&self, id: u64) -> cluster::NodePlacement {
        if self.carrying_node == Some(id) {
            return cluster::NodePlacement {
                zone: None,
                weight: std::num::NonZeroU32::MIN.saturating_add(999),
            };
        }
        if self.nodes <= 5 && !self.zones.unwrap_or(self.seed.is_multiple_of(4)) {
            return cluster::NodePlacement::default();
        }
        let zone = Name::new(&format!(
            "zone{}",
            id.saturating_sub(1) * 3 / self.nodes % 3
        ))
        .ok();
        cluster::NodePlacement {
            zone,
            weight: std::num::NonZeroU32::MIN.saturating_add(u32::from(id.is_multiple_of(3))),
        }
    }

    /// The transports and ports on which nodes and homes listen.
    pub fn transports(&self) -> Vec<(Transport, u16)> {
        let mut transports = vec![(Transport::Udp, 5060)];
        if self.deployment.tcp || self.variety.tcp != 0 {
            transports.push((Transport::Tcp, 5060));
        }
        if self.deployment.tls {
            transports.push((Transport::Tls, deployment::TLS_PORT));
        }
        transports
    }

    /// Whether nodes and homes accept connections.
    pub const fn has_streams(&self) -> bool {
        self.variety.tcp != 0 || self.deployment.tcp || self.deployment.tls
    }

    /// A node's configuration.
    pub fn config(&self, id: u64) -> node::NodeConfig {
        config(self, id, node(id))
    }

    /// Whether some calls have their media at a node's own address, so that other nodes may have to adopt them.
    pub fn has_calls_at_nodes(&self) -> bool {
        self.variety.homes != Homes::Floating || self.spread == Spread::Nodes
    }

    /// The address to which the call with this number is placed, if it is an emergency call.
    pub fn emergency_at(&self, number: u32) -> Option<IpAddr> {
        let mut scripts = self.tenants.iter().flat_map(|tenant| &tenant.conversations);
        if let Some(script) = scripts.find(|script| numbers::call_number(script.id) == number) {
            return script
                .features
                .has(script::Feature::Emergency)
                .then_some(script.servers[0]);
        }
        let call = self.calls.iter().find(|call| call.number == number)?;
        self.variety.is_emergency(number).then_some(call.to)
    }

    /// Whether a wall clock is set at some time.
    pub fn has_wrong_clock(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| matches!(fault.kind, Kind::ClockJump | Kind::ClockWrong))
    }

    /// The outages of all nodes in which every timer of a party runs out.
    pub fn long_outages(&self) -> impl Iterator<Item = &Fault> {
        let faults = self.faults.iter();
        faults.filter(|fault| fault.kind == Kind::LongOutage)
    }

    /// Whether hooks move the floating addresses.
    pub fn has_hooks(&self) -> bool {
        self.faults
            .iter()
            .any(|fault| fault.kind == crate::world::fault::Kind::HookFails)
    }

    /// Whether each gateway has an account at its callee.
    pub fn has_accounts_at_callees(&self) -> bool {
        self.variety.manners.has(Manner::Challenge)
            || self
                .variety
                .accounts
                .is_some_and(|accounts| accounts.at_callees)
    }

    /// The callers' credentials, if their address is not enough.
    pub fn account(&self) -> Option<peer::Account> {
        self.has_passwords.then(|| peer::Account {
            username: "pbx".to_owned(),
            password: accounts::password("pbx"),
        })
    }

    /// The prepaid mode, if any. An older program does not support it.
    pub fn prepaid(&self) -> Option<Prepaid> {
        if self.old { None } else { self.variety.prepaid }
    }

    /// The number of callees that are gateway targets; they come first.
    pub fn gateways(&self) -> usize {
        let beyond = self
            .variety
            .redirects
            .map_or(0, |redirects| usize::from(redirects.beyond));
        self.desk().unwrap_or(self.callees.len()) - beyond
    }

    /// The host of a callee, as gateways call it.
    pub fn host_of(&self, index: usize) -> String {
        if self.named {
            names::name_of(index)
        } else {
            callee(index).to_string()
        }
    }
}

impl Default for Plan {
    /// A plan in which nothing happens. A stored plan has these values for the keys that it lacks.
    fn default() -> Plan {
        Plan {
            seed: 0,
            timing: 0,
            nodes: 3,
            witness: false,
            threads: 1,
            shard_size: 0,
            zones: None,
            snapshot_kib: None,
            homes: 3,
            port_calls: 250,
            stray_rtp: false,
            callers: Vec::new(),
            callees: Vec::new(),
            limit: 10_000,
            limits: Limits::default(),
            calls: Vec::new(),
            calm: CALM,
            faults: Vec::new(),
            variety: Variety::default(),
            deployment: Deployment::default(),
            named: false,
            guarded: false,
            keep_floating_ms: 0,
            old: false,
            old_version: OLD_PROGRAM,
            has_passwords: false,
            tenants: Vec::new(),
            outages: Vec::new(),
            neighbours: None,
            centre: None,
            spread: Spread::Off,
            carrying_node: None,
            call_flow: None,
        }
    }
}

/// The cluster's key.
pub const SECRET: [u8; 16] = [7; 16];
/// The nodes' domain, which is their realm.
pub const DOMAIN: &str = "sim.example";

/// The trunk that callers use.
pub fn trunk_name() -> Name {
    Name::new("pbx").expect("three letters")
}

/// Separates the plan's random stream from the world's.
const SALT: u64 = 0x5EED_0F91_A75C_0DE5;
/// The amounts by which successive timings shift the faults of a stored plan.
const SHIFTS: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(10),
    Duration::from_millis(100),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_leaves_out_faults_and_calls_and_changes_nothing_else() {
        let whole = Plan::of(11, &Cut::default());
        let cut = Cut {
            faults: Some([0].into()),
            calls: Some(2),
            ..Cut::default()
        };
        let part = Plan::of(11, &cut);
        assert!(whole.faults.len() > 1, "the seed was chosen so");
        assert_eq!(part.faults, whole.faults[..1]);
        assert_eq!(part.calls, whole.calls[..2]);
        assert_eq!(part.callers, whole.callers);
    }

    #[test]
    fn only_restricts_peers_to_one_behaviour_and_a_cut_removes_it() {
        let cut = Cut {
            only: Some(Kind::LostAck),
            ..Cut::default()
        };
        let plan = Plan::of(3, &cut);
        assert!(plan.faults.is_empty());
        assert!(
            plan.callers
                .iter()
                .all(|mix| mix.lose_ack > 0.0 && mix.cancel + mix.reinvite + mix.refuse == 0.0)
        );
        let without = Plan::of(
            3,
            &Cut {
                faults: Some([].into()),
                ..cut
            },
        );
        assert!(without.callers.iter().all(|mix| mix.lose_ack == 0.0));
        assert_eq!(without.calls, plan.calls);
    }

    #[test]
    fn a_seed_changes_only_the_timing_of_a_stored_plan() {
        let drawn = Plan::of(11, &Cut::default());
        let cut = Cut {
            stored: Some((String::new(), Box::new(drawn.clone()))),
            ..Cut::default()
        };
        assert_eq!(Plan::of(0, &cut), drawn);
        let other = Plan::of(2, &cut);
        assert_ne!(other.faults, drawn.faults);
        for (moved, fault) in other.faults.iter().zip(&drawn.faults) {
            let distance = moved
                .from
                .since(fault.from)
                .max(fault.from.since(moved.from));
            assert!(distance <= Duration::from_millis(100), "{moved}, {fault}");
            assert_eq!(
                (moved.kind, moved.who, moved.amount),
                (fault.kind, fault.who, fault.amount)
            );
        }
        assert_eq!(
            Plan {
                timing: 0,
                faults: drawn.faults.clone(),
                ..other
            },
            drawn
        );
    }

    #[test]
    fn calls_of_an_overload_that_is_cut_are_not_placed() {
        let cut = Cut {
            only: Some(Kind::Overload),
            ..Cut::default()
        };
        assert!(Plan::of(3, &cut).calls.iter().any(|call| call.extra));
        let without = Plan::of(
            3,
            &Cut {
                faults: Some([].into()),
                ..cut
            },
        );
        assert!(without.calls.iter().all(|call| !call.extra));
    }
}
