//! The plan of a run: its nodes, homes, calls and faults. All of it follows from the seed; a shrunken run leaves out
//! some of it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use machine::{Instant, Rng};
use peer::{Manner, Mix};
use trunk::settings::{AuthMethod, Probe};
use trunk::{Emergency, Gateway, Name, Resource, SipTarget, Transport, Trunk};

use crate::accounts;
use crate::conversations::{self, Outage, TenantScript};
use crate::deployment::{self, Deployment};
use crate::fault::{self, Fault, Kind};
use crate::limits::{self, Limits};
use crate::manners::Choice;
use crate::names;
use crate::prepaid::{self, Prepaid};
use crate::redirects;
use crate::sip_text::PREFIX;
use crate::variety::{Homes, Variety};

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
    /// The number of call threads per node.
    pub threads: u64,
    /// The number of nodes that replicate a call; 0: all.
    pub shard_size: u8,
    /// Whether a cluster of up to five nodes has zones and weights. A plan without this key has them if four divides its seed.
    pub zones: Option<bool>,
    /// The number of floating homes.
    pub homes: u8,
    /// The behaviour of each caller; each has its own address.
    #[serde(with = "crate::stored::mixes")]
    pub callers: Vec<Mix>,
    /// The behaviour of each callee; each has its own address.
    #[serde(with = "crate::stored::mixes")]
    pub callees: Vec<Mix>,
    /// The trunk's limit of concurrent calls.
    pub limit: u32,
    /// The other limits.
    pub limits: Limits,
    /// The calls, by the time of their placing.
    #[serde(with = "crate::stored::lines")]
    pub calls: Vec<Placed>,
    /// When no call is placed any more.
    #[serde(with = "crate::stored::text")]
    pub calm: Instant,
    /// The faults.
    #[serde(with = "crate::stored::lines")]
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
    /// Whether it is one of a load that nobody planned for.
    pub extra: bool,
}

/// Reductions and overrides of a plan, used to shrink a failure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cut {
    /// The stored plan that takes the place of a drawn one, with its name or path. The seed then varies only its timing.
    pub stored: Option<(String, Box<Plan>)>,
    /// Only these faults, by their places.
    pub faults: Option<BTreeSet<usize>>,
    /// Only these parts of the conversations, by their indexes.
    pub parts: Option<BTreeSet<usize>>,
    /// Whether a world with `only` has conversations too.
    pub conversations: bool,
    /// Only so many calls.
    pub calls: Option<usize>,
    /// Nothing but faults of one kind, and peers that do nothing but that.
    pub only: Option<Kind>,
    /// The manners of peers, overriding the seed.
    pub manner: Option<Choice>,
    /// The number of founding nodes, overriding the seed.
    pub nodes: Option<u64>,
    /// The number of nodes that replicate a call, overriding the seed; 0: all.
    pub shard_size: Option<u8>,
    /// Whether the seed's call rate is multiplied.
    pub busy: bool,
}

/// The `apply_version` of release 0.2, the oldest program of a world. It writes the positional forms.
pub const OLD_PROGRAM: u32 = 13;
/// The `apply_version` of the last release.
const LAST_RELEASE: u32 = 15;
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
        plan.cut(cut);
        plan
    }

    /// The same plan with another timing, and faults up to 100 ms earlier or later. Seed 0 changes nothing.
    fn retimed(&self, seed: u64) -> Plan {
        let mut plan = Plan {
            timing: self.timing.wrapping_add(seed),
            ..self.clone()
        };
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

    fn draw(seed: u64, cut: &Cut) -> Plan {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let mut options = Rng::from_u64(seed ^ OPTIONS);
        let nodes = nodes(seed, cut, &mut rng, &mut options);
        let homes = 1 + rng.below(4) as u8;
        let glare = if rng.below(4) == 0 { 0.6 } else { 0.0 };
        let callers: Vec<Mix> = (0..=rng.below(3)).map(|_| mix(&mut rng, glare)).collect();
        let callees: Vec<Mix> = (0..=rng.below(2)).map(|_| mix(&mut rng, glare)).collect();
        let limit = if rng.below(3) == 0 {
            2 + rng.below(8) as u32
        } else {
            1_000
        };
        let mut variety = Variety::of(seed);
        if let Some(choice) = cut.manner {
            variety.choose(choice, seed);
        }
        let mut planned = Plan {
            homes,
            callers,
            callees,
            limit,
            variety,
            seed,
            ..Plan::default()
        };
        planned.nodes = nodes;
        planned.threads = 1 + options.below(3);
        planned.zones = Some(options.below(4) == 0);
        planned.shard_size = cut.shard_size.unwrap_or(shard_size(&mut options, nodes));
        planned.has_passwords = options.below(if planned.shard_size > 0 { 5 } else { 25 }) == 0;
        if planned.shard_size > 0 && limit < 1_000 {
            // Large enough for something to be lent, and still reached.
            planned.limit += nodes as u32;
        }
        if glare > 0.0 {
            planned.hang_up_together();
        }
        planned.take_ways(glare);
        if cut.only.is_none() || cut.conversations {
            planned.deployment = Deployment::of(seed);
        }
        if cut.only.is_none() {
            redirects::widen(&mut planned);
        }
        planned.faults = match cut.only {
            None => fault::draw(&mut rng, &planned),
            Some(kind) => {
                planned.only(kind, cut.faults.as_ref().is_some_and(BTreeSet::is_empty));
                fault::draw_only(&mut rng, &planned, kind)
            }
        };
        planned.behave(cut.manner);
        let any = |what: fn(Kind) -> bool| planned.faults.iter().any(|fault| what(fault.kind));
        let named = any(Kind::needs_names);
        let guarded = any(Kind::needs_guards);
        // An older program knows no shards, and so many nodes are seldom all upgraded in time.
        let old = any(|kind| kind == Kind::RollingUpgrade)
            && (planned.shard_size == 0 || options.below(13) == 0);
        let has_old_program = old || any(|kind| kind == Kind::OldProgram);
        if has_old_program && cut.only.is_none() && Rng::from_u64(seed ^ RELEASE).below(2) == 0 {
            planned.old_version = LAST_RELEASE;
        }
        planned.named = named;
        planned.guarded = guarded;
        planned.old = old;
        if old {
            planned.deployment = planned.deployment.for_old_program();
        }
        planned.take_desk();
        redirects::assign_contacts(&mut planned);
        let busy = cut.only.is_none() && fault::is_busy(&planned);
        if busy {
            planned.limit = 1_000;
        }
        planned.place(
            &mut rng,
            if busy || cut.busy {
                BUSY
            } else {
                u32::from(planned.shard_size.clamp(1, 3))
            },
        );
        planned.homes = planned.variety.floating(homes);
        if cut.only.is_none() || cut.conversations {
            conversations::draw(&mut planned);
        }
        if cut.only.is_none() {
            planned.keep_floating(&mut options);
        }
        planned.calm = planned
            .faults
            .iter()
            .map(|fault| fault.until)
            .fold(CALM, Instant::max);
        // An older program has none of these limits.
        if cut.only.is_none() && !has_old_program && !planned.old {
            limits::draw(&mut planned);
        }
        planned
    }

    /// Leaves out what is cut.
    fn cut(&mut self, cut: &Cut) {
        if let Some(parts) = &cut.parts {
            conversations::retain_parts(self, |index| parts.contains(&index));
        }
        if let Some(only) = &cut.faults {
            let mut place = 0..;
            self.faults
                .retain(|_| place.next().is_some_and(|place| only.contains(&place)));
        }
        let faults = &self.faults;
        let over = |fault: &Fault, at| {
            fault.kind == Kind::Overload && fault.from <= at && at < fault.until
        };
        self.calls
            .retain(|call| !call.extra || faults.iter().any(|fault| over(fault, call.at)));
        self.calls.truncate(cut.calls.unwrap_or(usize::MAX));
    }

    /// The PBX that registers is a callee like others, behind those that gateways and redirects lead to.
    fn take_desk(&mut self) {
        let has_desk = self.variety.accounts.is_some_and(|accounts| accounts.desk);
        if has_desk {
            let mix = self.callees.first().cloned();
            self.callees.extend(mix);
        }
    }

    /// Sets `keep-floating` in some small worlds of floating homes, with a limit that faults outlast or one that they
    /// do not.
    fn keep_floating(&mut self, rng: &mut Rng) {
        let is_possible = self.homes > 0 && self.shard_size == 0 && !self.old;
        if rng.below(5) == 0 && is_possible {
            self.guarded = true;
            self.keep_floating_ms = if rng.below(2) == 0 { 3_000 } else { 60_000 };
        }
    }

    /// How long floating addresses are kept without a lease, if they are.
    pub fn keeps_floating(&self) -> Option<Duration> {
        (self.keep_floating_ms > 0).then(|| Duration::from_millis(self.keep_floating_ms))
    }

    /// The place of the PBX that registers among callees, if there is one.
    pub fn desk(&self) -> Option<usize> {
        self.variety.accounts.filter(|accounts| accounts.desk)?;
        self.callees.len().checked_sub(1)
    }

    /// Adds the variety's behaviours to those drawn for each peer.
    fn take_ways(&mut self, glare: f64) {
        let Variety {
            homes,
            callees_end,
            holds,
            accounts,
            ..
        } = self.variety;
        let callee_ends = if callees_end && glare == 0.0 {
            0.5
        } else {
            0.0
        };
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            mix.callee_ends = callee_ends;
            mix.holds = if holds { 0.7 } else { 0.0 };
            let challenges = accounts.is_some_and(|accounts| accounts.challenges);
            mix.challenges = if challenges { 0.4 } else { 0.0 };
            // With fixed homes a re-INVITE announces a call's new address, so it must not be refused.
            let refuses = challenges && homes == Homes::Floating;
            mix.challenges_reinvite = if refuses { 0.3 } else { 0.0 };
        }
    }

    /// Peers take the manners of the world.
    fn behave(&mut self, choice: Option<Choice>) {
        if let Some(choice) = choice {
            self.variety.choose(choice, self.seed);
        }
        let manners = self.variety.manners;
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            mix.manners = manners;
        }
    }

    /// All peers mean to hold a call for the same time: so both ends hang up at once.
    fn hang_up_together(&mut self) {
        let hold = self.callers.first().map_or(Duration::ZERO, |mix| mix.hold);
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            mix.hold = hold;
        }
    }

    /// Peers do nothing but one thing; nothing at all, if that is cut. A limit that is never reached.
    fn only(&mut self, kind: Kind, is_cut: bool) {
        self.limit = 1_000;
        self.variety = Variety::plain();
        if matches!(kind, Kind::TcpReset | Kind::TcpHalfOpen) {
            // Everybody has connections.
            self.variety.tcp = u8::MAX;
        }
        let share = if is_cut { 0.0 } else { 0.6 };
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            let hold_spread = if kind == Kind::Glare {
                Duration::ZERO
            } else {
                mix.hold_spread
            };
            *mix = Mix {
                ring: mix.ring,
                answer: mix.answer,
                hold: mix.hold,
                hold_spread,
                refuse_status: mix.refuse_status,
                ..Mix::default()
            };
            match kind {
                Kind::Cancel => mix.cancel = share,
                // Without a CANCEL nobody can answer late.
                Kind::LateAnswer => {
                    mix.cancel = 0.6;
                    mix.answer_late = share;
                }
                Kind::LostAck => mix.lose_ack = share,
                Kind::Glare => mix.glare = share,
                Kind::Refusal => mix.refuse = share,
                Kind::Reinvite => mix.reinvite = share,
                _ => {}
            }
        }
        if kind == Kind::Glare {
            self.hang_up_together();
        }
    }

    /// A plan without surprises, for measurements: this many calls a second for this long.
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

    /// Schedules the calls, at `often` times the seed's rate.
    fn place(&mut self, rng: &mut Rng, often: u32) {
        let storm = CALM.since(FIRST);
        let gap = Duration::from_millis(200 + rng.below(3_000)) / often;
        let mut times = Vec::new();
        let mut at = FIRST;
        while at.since(FIRST) + Duration::from_millis(500) < storm {
            times.push((at, false));
            at += gap / 2 + Duration::from_micros(rng.below(gap.as_micros() as u64));
        }
        for fault in self
            .faults
            .iter()
            .filter(|fault| fault.kind == Kind::Overload)
        {
            let span = fault.until.since(fault.from);
            let calls = (span.as_nanos() / gap.as_nanos() + 1) as u32 * 10;
            times.extend(
                (0..calls.min(OVERLOAD_MAX)).map(|n| (fault.from + span / calls * n, true)),
            );
        }
        times.sort_unstable();
        let mut choice = Rng::from_u64(self.seed ^ CALLED);
        for (number, (at, extra)) in (0..).zip(times) {
            let caller = rng.below(self.callers.len() as u64) as usize;
            let home = rng.below(u64::from(self.homes)) as u8;
            let to = self.variety.called(&mut choice, home, self.nodes);
            self.calls.push(Placed {
                at,
                caller,
                to,
                number,
                extra,
            });
        }
    }

    /// The zone and the weight of a node, in large worlds and some of the others. The first five would be in two zones.
    pub fn seat(&self, id: u64) -> cluster::NodePlacement {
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
        crate::scenario::config(self, id, node(id))
    }

    /// The cluster's trunks and gateways, with another limit if one is given.
    pub fn resources(&self, limit: Option<u32>) -> Vec<Resource> {
        let mut pbx = Trunk::new(trunk_name());
        pbx.settings.access.networks = vec!["10.0.1.0/24".parse().expect("a network")];
        pbx.settings.limits.concurrent = Some(limit.unwrap_or(self.limit));
        pbx.settings.limits.paid_legs = self.limits.paid_legs;
        pbx.settings.limits.per_second = self.limits.per_second;
        pbx.settings.media = self.variety.trunk_media();
        if self
            .faults
            .iter()
            .any(|fault| fault.kind == Kind::NatRebinding)
        {
            pbx.settings.media.nat = trunk::settings::Nat::Always;
        }
        if let Some(account) = self.account() {
            pbx.accounts = vec![accounts::given(&account.username)];
            pbx.settings.access.auth = vec![AuthMethod::Digest];
        }
        if self.prepaid().is_some() {
            pbx.tenant = Some(prepaid::tenant());
            pbx.tariff = Some(prepaid::tariff());
        }
        let carrier = |place: usize| {
            let mut carrier = Gateway::new(Name::new(&format!("carrier{place}")).expect("a name"));
            let host = self.host_of(place);
            let over = if self.variety.is_callee_over_tcp(place) {
                ";transport=tcp"
            } else {
                ""
            };
            carrier.settings.media = self.variety.gateway_media();
            if place == 0 {
                carrier.settings.limits.per_second = self.limits.gateway_per_second;
                carrier.settings.limits.per_minute = self.limits.gateway_per_minute;
            }
            let interval = if self.variety.watchful {
                PROBES / 4
            } else {
                PROBES
            };
            carrier.settings.probe = Probe {
                interval,
                down_after: 2,
                up_after: 2,
            };
            if let Some(redirects) = self.variety.redirects {
                carrier.settings.redirect = redirects.settings();
            }
            carrier.targets =
                vec![SipTarget::parse(&format!("sip:{host}{over}")).expect("a target")];
            if self.has_accounts_at_callees() {
                carrier.accounts = vec![accounts::given(&accounts::at_callee(place))];
            }
            Resource::Gateway(Box::new(carrier))
        };
        let carriers = (0..self.gateways()).map(carrier);
        let more = self
            .variety
            .accounts
            .map(|accounts| accounts::resources(self, &accounts))
            .unwrap_or_default();
        let help = self.variety.emergencies.then(|| self.emergency());
        let forwarder = self
            .variety
            .redirects
            .and_then(|redirects| redirects.trunk(self.prepaid().is_some()))
            .into_iter()
            .chain(help);
        let paid = self.prepaid().into_iter().flat_map(Prepaid::resources);
        let all = [Resource::Trunk(Box::new(pbx))]
            .into_iter()
            .chain(forwarder)
            .chain(carriers)
            .chain(more);
        let all = all
            .chain(paid)
            .chain(self.deployment.sinks.then(crate::export::resource));
        // Convert passwords to the form in which a node stores them.
        let seal = auth::Seal::new(&SECRET);
        let mut all: Vec<Resource> = all
            .map(|resource| resource.with_passwords_protected(DOMAIN, &seal))
            .collect();
        if self.old {
            // The older program can store only the older values of newer settings.
            for resource in all
                .iter_mut()
                .filter(|resource| matches!(resource, Resource::Gateway(_)))
            {
                resource.keep("takes_extensions", None, self.old_version);
            }
        }
        all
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

    /// The emergency numbers, which all gateways carry.
    fn emergency(&self) -> Resource {
        let calls = self.calls.iter().map(|call| call.number);
        let calls = calls.filter(|number| self.variety.is_emergency(*number));
        let gateways =
            (0..self.gateways()).filter_map(|place| Name::new(&format!("carrier{place}")).ok());
        Resource::Emergency(Emergency {
            numbers: calls.map(|number| format!("{PREFIX}{number:07}")).collect(),
            gateways: gateways.collect(),
        })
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
    pub fn host_of(&self, place: usize) -> String {
        if self.named {
            names::name_of(place)
        } else {
            callee(place).to_string()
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
            threads: 1,
            shard_size: 0,
            zones: None,
            homes: 3,
            callers: Vec::new(),
            callees: Vec::new(),
            limit: 10_000,
            limits: Limits::default(),
            calls: Vec::new(),
            calm: CALM,
            faults: Vec::new(),
            variety: Variety::plain(),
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
        }
    }
}

/// Draws the number of nodes that found the cluster.
fn nodes(seed: u64, cut: &Cut, rng: &mut Rng, options: &mut Rng) -> u64 {
    let few = if rng.below(8) == 0 { 5 } else { 3 };
    // More nodes than voters: expensive, so rare, and not among the suite's hundred seeds.
    cut.nodes.unwrap_or(match options.below(64) {
        _ if cut.only.is_some_and(Kind::needs_shards) => 6,
        0 if seed > 100 => 9,
        1 if seed > 100 => 15,
        _ => few,
    })
}

/// Most worlds that are large enough have shards.
fn shard_size(rng: &mut Rng, nodes: u64) -> u8 {
    match (nodes, rng.below(11)) {
        (..6, _) | (_, 0) => 0,
        (10.., 1..=3) => 5,
        _ => 3,
    }
}

/// Draws a peer's behaviour.
fn mix(rng: &mut Rng, glare: f64) -> Mix {
    let mut ms = |up_to: u64| Duration::from_millis(rng.below(up_to));
    let ring = ms(1_200);
    let answer = ms(4_000);
    let hold = ms(5_000) + Duration::from_millis(300);
    let spread = ms(25_000);
    let mut sometimes = |share: f64| if rng.below(3) == 0 { share } else { 0.0 };
    let cancel = sometimes(0.5);
    let answer_late = sometimes(0.9);
    let lose_ack = sometimes(0.6);
    let refuse = sometimes(0.3);
    let reinvite = sometimes(0.5);
    let refuse_status = [486, 404, 603, 503][rng.below(4) as usize];
    // Both ends hang up at once only if both mean to hold the call for the same time.
    let hold_spread = if glare > 0.0 { Duration::ZERO } else { spread };
    Mix {
        ring,
        answer,
        hold,
        hold_spread,
        cancel,
        cancel_from: Duration::ZERO,
        answer_late,
        lose_ack,
        glare,
        refuse,
        refuse_status,
        reinvite,
        ..Mix::default()
    }
}

fn host(subnet: u8, host: u8) -> IpAddr {
    [10, 0, subnet, host].into()
}

/// The cluster's key.
pub const SECRET: [u8; 16] = [7; 16];
/// The nodes' domain, which is their realm.
pub const DOMAIN: &str = "sim.example";

/// The OPTIONS interval for carriers: short enough that some are marked down during their faults.
const PROBES: Duration = Duration::from_secs(4);

/// The trunk that callers use.
pub fn trunk_name() -> Name {
    Name::new("pbx").expect("three letters")
}

/// The address of a home, by its place among them.
pub fn home(place: u8) -> IpAddr {
    host(9, place + 1)
}

/// The SIP address of a home.
pub fn sip_of(home: IpAddr) -> SocketAddr {
    SocketAddr::new(home, 5060)
}

/// The address of a node, by its id.
pub fn node(id: u64) -> IpAddr {
    host(0, id as u8)
}

/// The node whose own address this is, in any network.
pub fn node_at(ip: IpAddr) -> Option<u64> {
    match deployment::primary(ip) {
        IpAddr::V4(ip) if ip.octets()[2] == 0 => Some(u64::from(ip.octets()[3])),
        _ => None,
    }
}

/// The address of a caller, by its index.
pub fn caller(place: usize) -> SocketAddr {
    SocketAddr::new(host(1, place as u8 + 1), 5060)
}

/// The address of a callee, by its index.
pub fn callee(place: usize) -> SocketAddr {
    SocketAddr::new(host(2, place as u8 + 1), 5060)
}

/// An unused address to which a name may resolve.
pub fn nobody() -> SocketAddr {
    SocketAddr::new(host(3, 1), 5060)
}

/// A denied address, to which nothing may be sent.
pub fn stranger() -> SocketAddr {
    SocketAddr::new(host(4, 1), 5060)
}

/// An address that is neither denied nor trusted.
pub fn other_stranger() -> SocketAddr {
    SocketAddr::new(host(5, 1), 5060)
}

/// Whether an address is a stranger's.
pub fn is_stranger(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if matches!(ip.octets()[2], 4 | 5))
}

/// Whether an address is a caller's or a callee's.
pub fn is_peer(ip: IpAddr) -> bool {
    is_caller(ip) || is_callee(ip)
}

/// Whether an address is a caller's.
pub fn is_caller(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[2] == 1)
}

/// Whether an address is a callee's.
pub fn is_callee(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[2] == 2)
}

/// Separates the plan's random stream from the world's.
const SALT: u64 = 0x5EED_0F91_A75C_0DE5;
/// Separates the random stream that picks each call's destination.
const CALLED: u64 = 0x0DD5_0C4A_11ED_0A7E;
/// Separates the random stream of the cluster's size and options.
const OPTIONS: u64 = 0x0971_0A50_5123_0000;
/// Separates the random stream of the older program's version.
const RELEASE: u64 = 0x01D0_7E1E_A5E0_0015;
const OVERLOAD_MAX: u32 = 120;
const BUSY: u32 = 8;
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
    fn peers_of_one_way_do_nothing_else_and_nothing_at_all_where_it_is_cut() {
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
