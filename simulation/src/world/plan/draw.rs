//! Draws a plan from its seed. The order of the draws is part of what a seed means.

use std::collections::BTreeSet;
use std::time::Duration;

use machine::{Instant, Rng};
use peer::{Manner, Mix};

use super::{CALM, Cut, FIRST, Placed, Plan, SALT, Spread, WorldKind, centre, script};
use crate::world::deployment::Deployment;
use crate::world::fault::{self, Fault, Kind, Who};
use crate::world::plan::manners::Choice;
use crate::world::plan::script::Feature;
use crate::world::plan::variety::{Homes, Variety};
use crate::world::plan::{limits, redirects};

impl Plan {
    pub(super) fn draw(seed: u64, cut: &Cut) -> Plan {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let mut options = Rng::from_u64(seed ^ OPTIONS);
        let is_service = is_service(seed, cut);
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
        let mut plan = Plan {
            homes,
            callers,
            callees,
            limit,
            variety,
            seed,
            ..Plan::default()
        };
        plan.nodes = nodes;
        plan.threads = 1 + options.below(3);
        plan.zones = Some(options.below(4) == 0);
        plan.shard_size = cut.shard_size.unwrap_or(shard_size(&mut options, nodes));
        plan.has_passwords = options.below(if plan.shard_size > 0 { 5 } else { 25 }) == 0;
        if plan.shard_size > 0 && limit < 1_000 {
            // Large enough for shards to get quota, and small enough to be reached.
            plan.limit += nodes as u32;
        }
        if glare > 0.0 {
            plan.hang_up_together();
        }
        plan.add_behaviours(glare);
        if cut.only.is_none() || cut.conversations {
            plan.deployment = Deployment::of(seed);
        }
        if cut.only.is_none() {
            redirects::widen(&mut plan);
        }
        plan.faults = match cut.only {
            None if is_service => fault::draw_for_service(&mut rng, &plan),
            None => fault::draw(&mut rng, &plan),
            Some(kind) => {
                plan.restrict_to(kind, cut.faults.as_ref().is_some_and(BTreeSet::is_empty));
                fault::draw_only(&mut rng, &plan, kind)
            }
        };
        plan.apply_manners(cut.manner);
        let any = |what: fn(Kind) -> bool| plan.faults.iter().any(|fault| what(fault.kind));
        plan.named = any(Kind::needs_names);
        plan.guarded = any(Kind::needs_guards);
        // An older program knows no shards, and so many nodes are seldom all upgraded in time.
        let old = any(|kind| kind == Kind::RollingUpgrade)
            && (plan.shard_size == 0 || options.below(13) == 0);
        let has_old_program = old || any(|kind| kind == Kind::OldProgram);
        if has_old_program && cut.only.is_none() && Rng::from_u64(seed ^ RELEASE).below(2) == 0 {
            plan.old_version = LAST_RELEASE;
        }
        plan.old = old;
        if old {
            plan.deployment = plan.deployment.for_old_program();
            plan.variety.restrict_to_old_program();
        }
        plan.add_registered_pbx();
        redirects::assign_contacts(&mut plan);
        let busy = cut.only.is_none() && !is_service && fault::is_busy(&plan);
        if busy {
            plan.limit = 1_000;
        }
        let rate_factor = if busy || cut.busy {
            BUSY
        } else {
            u32::from(plan.shard_size.clamp(1, 3))
        };
        plan.schedule_calls(&mut rng, rate_factor);
        plan.homes = plan.variety.floating(homes);
        if cut.only.is_none() || cut.conversations {
            script::draw(&mut plan, is_service);
        }
        if cut.only.is_none() {
            plan.keep_floating(&mut options);
            plan.crowd_ports(&mut options);
            plan.spread = Spread::of(&plan);
        }
        plan.snapshot_kib = [None, None, Some(16), Some(64), Some(128)][options.below(5) as usize];
        if is_service {
            plan.add_late_crash(&mut options);
        }
        plan.end_fault_phase(is_service);
        if cut.only.is_none() && !has_old_program && !plan.old {
            plan.add_new_settings(&mut options);
        }
        script::avoid_own_channels(&mut plan);
        plan
    }

    /// Draws what an older program does not have.
    fn add_new_settings(&mut self, rng: &mut Rng) {
        limits::draw(self);
        limits::draw_timers(self, rng);
        self.add_third_hosts();
        self.add_witness();
        script::draw_hand_overs(self);
        centre::draw(self);
        script::draw_recorders(self);
        super::resale::draw(self);
    }

    /// Kills the node of a long conversation once more, around its first session refresh.
    fn add_late_crash(&mut self, rng: &mut Rng) {
        let mut scripts = self.tenants.iter().flat_map(|tenant| &tenant.conversations);
        let Some(long) = scripts.find(|script| script.features.has(Feature::Long)) else {
            return;
        };
        let from = long.at + Duration::from_millis(30_000 + rng.below(25_000));
        self.faults.push(Fault {
            kind: Kind::Crash,
            from,
            until: from + Duration::from_secs(3),
            who: super::node_at(long.servers[0]).map_or(Who::Holder, Who::Node),
            amount: 0,
        });
        // A stopping node may wait for its calls until all faults are over.
        if fault::storm_start(&self.faults).is_some()
            || self.faults.iter().any(|fault| fault.kind == Kind::Restart)
        {
            self.faults.pop();
        }
    }

    /// Makes the last node a witness in some worlds where no peer calls a node's own address, and shards can do without it.
    fn add_witness(&mut self) {
        let is_possible = matches!(self.variety.homes, Homes::Floating)
            && self.nodes >= 3
            && self.nodes > 2 * u64::from(self.shard_size);
        self.witness = is_possible && Rng::from_u64(self.seed ^ WITNESS).below(6) == 0;
    }

    /// Sets when faults and new calls stop. A service world needs no calls long after its last fault.
    fn end_fault_phase(&mut self, is_service: bool) {
        let last = self
            .faults
            .iter()
            .map(|fault| fault.until)
            .fold(FIRST, Instant::max);
        self.calm = if is_service {
            last + Duration::from_secs(2)
        } else {
            last.max(CALM)
        };
        self.calls.retain(|call| call.at < self.calm);
    }

    /// Appends the PBX that registers to the callees, after the targets of gateways and redirects.
    fn add_registered_pbx(&mut self) {
        let has_desk = self.variety.accounts.is_some_and(|accounts| accounts.desk);
        if has_desk {
            let mix = self.callees.first().cloned();
            self.callees.extend(mix);
        }
    }

    /// Sets `keep-floating` in some small worlds of floating homes, with a limit that faults outlast or one that they
    /// do not.
    fn keep_floating(&mut self, rng: &mut Rng) {
        let is_possible = self.homes > 0 && self.shard_size == 0 && !self.old && !self.has_hooks();
        if rng.below(5) == 0 && is_possible {
            self.guarded = true;
            self.keep_floating_ms = if rng.below(2) == 0 { 3_000 } else { 60_000 };
        }
    }

    /// Gives some small worlds with RTP parties that miss their BYE, and few more ports than their calls need.
    fn crowd_ports(&mut self, rng: &mut Rng) {
        if rng.below(2) != 0 || !self.variety.media || self.calls.len() > CROWDED_CALLS_MAX {
            return;
        }
        self.stray_rtp = true;
        // Calls in shards need spare ports for a takeover, and a second stream needs its own.
        if self.shard_size == 0 && !self.variety.manners.has(Manner::Streams) {
            let plain = self.calls.len().min(self.limit as usize);
            let conversations: usize = self
                .tenants
                .iter()
                .map(|tenant| tenant.conversations.len())
                .sum();
            // A transfer can make three calls of a conversation.
            self.port_calls = (plain + 3 * conversations + PORT_CALLS_EXTRA) as u16;
        }
    }

    /// Moves the RTP of some worlds with strays to third hosts. Such a peer gets audio only once it has sent some, so
    /// it must send often, and have no manner that delays that.
    fn add_third_hosts(&mut self) {
        let is_drawn = Rng::from_u64(self.seed ^ THIRD_HOSTS).below(2) == 0;
        self.variety.third_hosts = is_drawn && self.stray_rtp && self.variety.manners.is_empty();
    }

    /// Adds the variety's behaviours to those drawn for each peer.
    fn add_behaviours(&mut self, glare: f64) {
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

    /// Gives all peers the world's manners.
    fn apply_manners(&mut self, choice: Option<Choice>) {
        if let Some(choice) = choice {
            self.variety.choose(choice, self.seed);
        }
        let manners = self.variety.manners;
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            mix.manners = manners;
        }
    }

    /// Gives all peers the same call duration, so that both ends hang up at once.
    fn hang_up_together(&mut self) {
        let hold = self.callers.first().map_or(Duration::ZERO, |mix| mix.hold);
        for mix in self.callers.iter_mut().chain(&mut self.callees) {
            mix.hold = hold;
        }
    }

    /// Restricts peers to one behaviour, or to none if it is cut, and lifts the trunk's limit.
    fn restrict_to(&mut self, kind: Kind, is_cut: bool) {
        self.limit = 1_000;
        self.variety = Variety::default();
        if matches!(kind, Kind::TcpReset | Kind::TcpHalfOpen) {
            // All peers use TCP.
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

    /// Schedules the calls, at `rate_factor` times the seed's rate.
    fn schedule_calls(&mut self, rng: &mut Rng, rate_factor: u32) {
        let fault_phase = CALM.since(FIRST);
        let gap = Duration::from_millis(200 + rng.below(3_000)) / rate_factor;
        let mut times = Vec::new();
        let mut at = FIRST;
        while at.since(FIRST) + Duration::from_millis(500) < fault_phase {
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
}

/// Whether the world has one fault at a time. `only` draws a series of its own.
fn is_service(seed: u64, cut: &Cut) -> bool {
    cut.only.is_none() && cut.kind.unwrap_or(WorldKind::of(seed)) == WorldKind::Service
}

/// Draws the number of nodes that found the cluster.
fn nodes(seed: u64, cut: &Cut, rng: &mut Rng, options: &mut Rng) -> u64 {
    let few = if rng.below(8) == 0 { 5 } else { 3 };
    // More nodes than voters: expensive, so rare, and not among the suite's hundred seeds.
    cut.nodes.unwrap_or(match options.below(64) {
        _ if cut.only.is_some_and(Kind::needs_shards) => 6,
        ..4 if is_service(seed, cut) => 6,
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

/// The `apply_version` of the last release.
const LAST_RELEASE: u32 = 17;
/// Separates the random stream that picks each call's destination.
const CALLED: u64 = 0x0DD5_0C4A_11ED_0A7E;
/// Separates the random stream of the cluster's size and options.
const OPTIONS: u64 = 0x0971_0A50_5123_0000;
/// Separates the random stream of the older program's version.
const RELEASE: u64 = 0x01D0_7E1E_A5E0_0015;
const WITNESS: u64 = 0x0317_0E55_0000_0086;
const THIRD_HOSTS: u64 = 0x7362_0005_0000_0037;
const OVERLOAD_MAX: u32 = 120;
/// More calls at the packet rate of such a world would slow it down.
const CROWDED_CALLS_MAX: usize = 60;
/// For the emergency reserve, and for calls that take ports before a limit refuses them.
const PORT_CALLS_EXTRA: usize = 6;
const BUSY: u32 = 8;
