//! Conversations with independently drawn features, real audio and real API requests, and the oracle that judges them.
//!
//! The parties act and observe, `oracle` judges, and a `conversation` joins both.

mod centre;
mod conditions;
mod conversation;
mod neighbours;
mod operator;
mod oracle;
mod resources;
mod tenant;

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::{APPLY_VERSION, CdrFilter, MemberStatus, State};
use env::Clock as _;
use machine::{Instant, WallTime};
use trunk::Name;

pub use centre::CentreFigures;

use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::parties::{Hosts, Stream};
use crate::world::World;
use crate::world::deployment::{self, Deployment};
use crate::world::fault::Effects;
use crate::world::members::Members;
use crate::world::network::Hop;
use crate::world::plan::Plan;
use crate::world::plan::script::{Feature, Features, NAME};
use crate::world::services::Service;
use centre::Centre;
use conditions::Conditions;
use neighbours::Neighbours;
use tenant::Tenant;

/// All conversations of a world.
pub struct Conversations {
    tenants: Vec<Tenant>,
    neighbours: Option<Neighbours>,
    centre: Option<Centre>,
    conditions: Conditions,
    deployment: Deployment,
    /// Whether all nodes run the present program. Older ones lack most features.
    is_upgraded: bool,
    audio_at: Instant,
    check_at: Instant,
}

/// A conversation that was played.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Played {
    /// Its number in traces and reports.
    pub number: u32,
    /// The features that took effect in it.
    pub features: Features,
    /// Whether a fault affected it.
    pub is_disturbed: bool,
    /// The number of its steps that no party was able to take.
    pub steps_not_taken: usize,
}

/// The world at one moment.
struct Tick<'a> {
    now: Instant,
    wall: WallTime,
    members: &'a Members,
    conditions: &'a Conditions,
    effects: &'a Effects,
    has_stir: bool,
}

impl Conversations {
    /// Starts the devices of a plan's tenants.
    pub fn new(plan: &Plan, world: &World) -> Conversations {
        let mut tenants = Vec::new();
        for (index, script) in plan.tenants.iter().enumerate() {
            let hosts = Hosts {
                index,
                script: script.clone(),
            };
            resources::publish(&hosts, &world.services);
            tenants.push(Tenant::new(
                hosts,
                &world.peers().network,
                plan.deployment.stir,
            ));
        }
        if plan.deployment.stir {
            for (address, body) in deployment::stir::files()
                .into_iter()
                .chain(deployment::stir::pages())
            {
                world.services.put_page(&address, &body);
            }
        }
        Conversations {
            tenants,
            neighbours: plan
                .neighbours
                .map(|server| Neighbours::new(plan, server, world.peers().network)),
            centre: plan
                .centre
                .as_ref()
                .map(|script| Centre::new(script, &world.peers().network)),
            conditions: Conditions::new(plan),
            deployment: plan.deployment,
            is_upgraded: false,
            audio_at: Instant::ZERO,
            check_at: Instant::ZERO,
        }
    }

    /// Whether all have ended, or none can begin.
    pub fn are_over(&self) -> bool {
        !self.is_upgraded
            || (self.tenants.iter().all(Tenant::is_over)
                && self.neighbours.iter().all(Neighbours::is_over)
                && self.centre.iter().all(Centre::is_over))
    }

    /// Does what is due. It must be called every few milliseconds.
    pub fn poll(&mut self, world: &World, members: &Members) {
        let now = world.clock.now();
        if self.tenants.is_empty() && self.neighbours.is_none() && self.centre.is_none() {
            return;
        }
        let is_audio_due = is_due(&mut self.audio_at, now, Duration::from_millis(20));
        if is_audio_due {
            self.conditions.observe(now, members);
            for service in [Service::Storage, Service::Streams, Service::Lookups] {
                world
                    .services
                    .set_health(service, self.conditions.health(Some(service), now));
            }
        }
        if !self.is_upgraded {
            self.is_upgraded = members
                .alive()
                .iter()
                .any(|node| node.cluster().read(State::apply_version) == APPLY_VERSION);
            return;
        }
        while let Some(stream) = world
            .services
            .accept_stream()
            .map(|peer| Stream::new(now, peer))
        {
            let mut all = self
                .tenants
                .iter_mut()
                .flat_map(|tenant| &mut tenant.conversations);
            let owner = all
                .find(|conversation| conversation.id() == stream.number.conversation)
                .expect("its URL names one");
            conversation::add_stream(owner, stream);
        }
        let is_check_due = is_due(&mut self.check_at, now, Duration::from_millis(100));
        let tick = Tick::new(world, members, &self.conditions, self.deployment);
        for tenant in &mut self.tenants {
            tenant.poll(&tick);
            if is_audio_due {
                tenant.exchange_audio(&tick);
            }
            if is_check_due {
                tenant.check(&tick);
            }
        }
        if let Some(neighbours) = &mut self.neighbours {
            neighbours.poll(&tick);
        }
        if let Some(centre) = &mut self.centre {
            centre.poll(&tick);
            if is_check_due {
                centre.check(&tick);
            }
        }
    }

    /// Ends those that are not over, which is a violation. None begins after this.
    pub fn close(&mut self, world: &World, members: &Members) {
        if !self.is_upgraded {
            self.tenants.clear();
            self.neighbours = None;
            self.centre = None;
        }
        if let Some(centre) = &mut self.centre {
            centre.close();
        }
        let tick = Tick::new(world, members, &self.conditions, self.deployment);
        for tenant in &mut self.tenants {
            tenant.abandon(&tick);
        }
    }

    /// What has become of the calls of the contact centre, if there is one.
    pub(crate) fn centre_figures(&self) -> Option<CentreFigures> {
        self.centre.as_ref().map(Centre::figures)
    }

    /// Reports the violations of the conversations so far.
    pub(crate) fn report(&self, world: &World, oracle: &Oracle) {
        if let Some(centre) = &self.centre {
            for (at, clause, found) in &centre.verdict().violations {
                oracle.found(*at, *clause, found.clone());
            }
        }
        for conversation in self.tenants.iter().flat_map(|tenant| &tenant.conversations) {
            let number = conversation.call_number();
            for (at, clause, found) in &conversation.verdict.violations {
                if !world.effects.is_corrupted(number) || clause.is_unconditional() {
                    oracle.found(*at, *clause, format!("call #{number}: {found}"));
                }
            }
        }
    }

    /// Judges the records and recordings once the world is quiet, and reports all violations and exceptions.
    pub fn judge(&mut self, world: &World, members: &Members, oracle: &Oracle) -> Vec<Played> {
        if let Some(neighbours) = &self.neighbours {
            for (at, found) in &neighbours.violations {
                oracle.found(*at, Clause::TenantsApart, found.clone());
            }
            for (at, found) in &neighbours.month_closing.violations {
                oracle.found(*at, Clause::Statements, found.clone());
            }
            if !neighbours.is_over() {
                oracle.found(
                    world.clock.now(),
                    Clause::Requests,
                    "the neighbours do not come to an end".to_owned(),
                );
            }
        }
        if self.tenants.is_empty() && self.centre.is_none() {
            self.report(world, oracle);
            return Vec::new();
        }
        let written = members.alive().into_iter().flat_map(|node| {
            node.cluster()
                .cdrs(&CdrFilter::default())
                .unwrap_or_default()
        });
        let records: BTreeMap<_, _> = written
            .map(|record| (record["seq"].as_u64(), record))
            .collect();
        let records: Vec<_> = records.into_values().collect();
        if let Some(centre) = &mut self.centre {
            centre.judge_records(&records);
        }
        let files = world.services.recordings();
        let tick = Tick::new(world, members, &self.conditions, self.deployment);
        for tenant in &mut self.tenants {
            tenant.judge_records(&tick, &records, &files);
        }
        let Deployment {
            kernel_relay,
            stir,
            sinks,
            ..
        } = self.deployment;
        let of_world = [
            (kernel_relay, Feature::Kernel),
            (stir, Feature::Stir),
            (sinks, Feature::Sinks),
        ];
        self.report(world, oracle);
        let mut played = Vec::new();
        for conversation in self.tenants.iter().flat_map(|tenant| &tenant.conversations) {
            let number = conversation.call_number();
            let verdict = &conversation.verdict;
            for exception in &verdict.exceptions {
                world.effects.except(number, *exception);
            }
            let mut features = verdict.features.clone();
            features.0.extend(
                of_world
                    .iter()
                    .filter(|(is_on, _)| *is_on)
                    .map(|(_, feature)| feature),
            );
            if features.has(Feature::Direct) {
                features.0.remove(&Feature::Kernel);
            }
            played.push(Played {
                number,
                features,
                is_disturbed: verdict.disturbed_at.is_some(),
                steps_not_taken: conversation::steps_not_taken(conversation),
            });
        }
        played
    }
}

impl<'a> Tick<'a> {
    fn new(
        world: &'a World,
        members: &'a Members,
        conditions: &'a Conditions,
        deployment: Deployment,
    ) -> Tick<'a> {
        Tick {
            now: world.clock.now(),
            wall: world.clock.wall(),
            members,
            conditions,
            effects: &world.effects,
            has_stir: deployment.stir,
        }
    }

    /// What that node reports of a group's member.
    fn member_status(&self, name: &str) -> Option<MemberStatus> {
        let name = Name::new(name).expect("words and numbers");
        self.members
            .newest()?
            .cluster()
            .read(|state| state.member_status(&name))
    }
}

/// Whether a tenant, trunk or gateway belongs to conversations.
pub(crate) fn is_name(name: &str) -> bool {
    name.starts_with(NAME)
}

/// Whether a message is from or for a party of conversations.
pub(crate) fn is_party(hop: Hop) -> bool {
    [hop.from, hop.to]
        .iter()
        .any(|address| deployment::host_of(address.ip()).is_some())
}

/// Whether a periodic task is due. If so, it is scheduled again at a fixed rate.
fn is_due(next: &mut Instant, now: Instant, interval: Duration) -> bool {
    let is_due = now >= *next;
    if is_due {
        *next = (*next + interval).max(now);
    }
    is_due
}
