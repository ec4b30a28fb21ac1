//! The invariants that watch a run of a plan, each with its clause.

use std::net::IpAddr;

use super::keep_floating::{ExceptKept, KeptSafely, is_ok_to_bye};
use super::*;
use crate::checks::Clause;
use crate::parties::accounts::AccountParties;
use crate::world::fault::{Kind, storm_start};
use crate::world::plan::{self, Plan, accounts};
use crate::world::{DETECT, World};

/// The checks of a run, in the order in which they see each message. An observer has no clause.
#[derive(Default)]
pub struct Checks(pub(crate) Vec<(Option<Clause>, Box<dyn Invariant>)>);

impl Checks {
    /// Those that apply to a plan.
    pub fn of(plan: &Plan, world: &World, parties: Option<&AccountParties>) -> Checks {
        let mut checks = Checks::default();
        checks.observe(lost_messages::LostMessages::new(
            plan,
            world.effects.clone(),
        ));
        checks.add_limits(plan, world);
        checks.add_homes(plan, world);
        checks.add_calls(plan, world);
        checks.add_replicas(plan);
        if let Some(parties) = parties {
            checks.add_accounts(plan, world, parties);
        }
        checks
    }

    /// Adds one that only takes notes.
    pub(crate) fn observe(&mut self, observer: impl Invariant + 'static) {
        self.0.push((None, Box::new(observer)));
    }

    fn add(&mut self, clause: Clause, check: impl Invariant + 'static) {
        self.0.push((Some(clause), Box::new(check)));
    }

    fn add_some(&mut self, clause: Clause, check: Option<impl Invariant + 'static>) {
        if let Some(check) = check {
            self.add(clause, check);
        }
    }

    fn add_limits(&mut self, plan: &Plan, world: &World) {
        let effects = || world.effects.clone();
        self.add(Clause::ChannelLimit, limits::Limits::default());
        self.add(Clause::Slots, slots::Slots::default());
        self.add(Clause::QueueOrder, queues::InOrder::default());
        self.add(Clause::CountedOnce, windows::CountedOnce::new(plan));
        let refusals = refusals::NoFalseRefusal::new(effects());
        self.add(Clause::NoFalseRefusal, refusals);
        let ports = full_ports::FullPortRange::new(plan, effects());
        self.add(Clause::NoFalsePortRefusal, ports);
        self.add_some(Clause::OutageCounts, outages::OutageCounts::new(plan));
        if plan.limits != plan::limits::Limits::default() {
            self.add(Clause::RateLimit, rates::Rates::new(plan, effects()));
        }
        if plan.limits.tenant_channels.is_some() {
            self.add(Clause::TenantLimit, tenant_limit::TenantLimit);
            let refusals = refusals::NoFalseRefusal::for_tenant(effects());
            self.add(Clause::NoFalseRefusal, refusals);
        }
        let mut tenants = plan.tenants.iter();
        if plan.limits.paid_legs.is_some() || tenants.any(|tenant| tenant.paid_legs.is_some()) {
            self.add(Clause::PaidLegLimit, paid_legs::PaidLegs);
        }
        if let Some(prepaid) = plan.prepaid() {
            let credit = prepaid_credit::WithinCredit::new(prepaid, plan.variety);
            self.add(Clause::WithinCredit, credit);
        }
    }

    fn add_homes(&mut self, plan: &Plan, world: &World) {
        let guards = || world.guards.clone();
        let homes: Vec<IpAddr> = (0..plan.homes).map(plan::home).collect();
        let lease = DETECT / 2;
        let senders = senders::OneSender::new(homes.clone(), plan.has_hooks());
        let senders = ExceptKept::new(plan, world, |_| true, senders);
        self.add(Clause::OneSender, senders);
        self.add(Clause::OneClaimant, claimants::OneClaimant);
        self.add(Clause::NoLongLease, leases::NoLongLease::new(lease));
        let minority = minority::SilentMinority::new(homes, lease, world.effects.clone());
        let minority = ExceptKept::new(plan, world, |_| true, minority);
        self.add(Clause::SilentMinority, minority);
        self.add_some(Clause::KeptAddress, KeptSafely::new(plan, guards()));
        let drains = drained_nodes::DrainedIsEmpty::default();
        self.add(Clause::DrainedIsEmpty, drains);
        self.add(Clause::Owned, owners::Owned::new(storm_start(&plan.faults)));
        let history = takeovers::TrueHistory::new(plan, DETECT);
        self.add(Clause::TrueHistory, history);
        let links = dead_links::LeavesDeadLink::new(plan, world.wire.clone());
        self.add_some(Clause::LeavesDeadLink, links);
        match failing_hooks::LeavesFailingHook::new(plan, guards()) {
            // With hooks the cloud decides where packets go, and a former holder keeps the address while it relays.
            Some(check) => self.add(Clause::LeavesFailingHook, check),
            None => self.add(
                Clause::OneInterface,
                interfaces::OneInterface::new(guards()),
            ),
        }
    }

    fn add_calls(&mut self, plan: &Plan, world: &World) {
        let effects = || world.effects.clone();
        let keeps = plan.keeps_floating().is_some();
        let commits = commit_before_send::CommitBeforeSend::new(plan, effects());
        let commits = ExceptKept::new(plan, world, is_ok_to_bye, commits);
        self.add(Clause::CommitBeforeSend, commits);
        self.add(Clause::Sequence, sequence::Sequence::new(effects(), keeps));
        // Before the checks that need to know of adoptions.
        self.add(Clause::Rehomed, fixed_homes::Rehomed::new(plan, effects()));
        let finals = final_responses::OneFinal::new(effects(), plan.variety);
        self.add(Clause::OneFinal, finals);
        let acks = acks::Acknowledged::new(&plan.faults, effects());
        self.add(Clause::Acknowledged, acks);
        self.add(Clause::SdpVersion, offers::OneOffer::new(effects()));
        self.add(Clause::OneCdr, cdrs::OneCdrPerCall::new(effects()));
        self.add(Clause::NoNegativeBill, billing::NoNegativeBill);
        self.add(Clause::NewConnection, flows::NewFlow::new(effects()));
        self.add(Clause::CdrsWritten, cdr_files::CdrsWritten);
        let addresses = spread::OneSipAddress::new(plan, effects());
        self.add(Clause::OneSipAddress, addresses);
        self.add(Clause::LiveFirst, down_targets::LiveFirst::default());
        let emergencies = emergencies::EmergencyCallsPass::new(plan.variety);
        self.add(Clause::EmergencyPasses, emergencies);
        let topology = topology_hiding::TopologyHidden::new(effects());
        self.add(Clause::TopologyHidden, topology);
        self.add_some(Clause::NothingLeftOpen, open_dialogs::check(plan, world));
        let mut faults = plan.faults.iter();
        if !plan.old && faults.any(|fault| fault.kind == Kind::NatRebinding) {
            self.add(Clause::NewPort, nat_rebinding::FollowsRebinding::default());
        }
        // Peers without manners receive at their source address, so next hops need no check.
        if !plan.variety.manners.is_empty() {
            self.add(Clause::NextHop, hops::RightNextHop::new(effects()));
        }
        let rings = second_rings::NoAttemptAfterRinging {
            effects: effects(),
            attempts: Default::default(),
        };
        self.add(Clause::NoAttemptAfterRinging, rings);
        let redirects = redirects::Redirected::new(plan, effects());
        self.add(Clause::Redirected, redirects);
    }

    fn add_replicas(&mut self, plan: &Plan) {
        self.add(Clause::EqualStates, equal_states::EqualStates);
        self.add(
            Clause::NothingLost,
            committed_entries::NothingLost::default(),
        );
        self.add(
            Clause::Available,
            availability::NodesAreAvailable::default(),
        );
        self.add(Clause::EqualDigests, digests::EqualDigests::default());
        self.add(
            Clause::SnapshotMakesState,
            restored_states::RestoredStates::default(),
        );
        self.add(Clause::Monotonic, monotonic::Monotonic::default());
        self.add(Clause::OneLeader, leaders::OneLeader::default());
        self.add(Clause::Durable, durability::Durable::new(plan));
        self.add(Clause::VersionSupported, versions::VersionSupported);
        self.add_some(Clause::LeaderElected, election::LeaderIsElected::new(plan));
        if plan.witness {
            self.add(Clause::OnlyVotes, witnesses::OnlyVotes::new(plan));
        }
        if plan.variety.decks {
            self.add(Clause::WholeChange, decks::DeckIsWhole);
        }
        if plan.shard_size > 0 {
            self.add(Clause::WithinGrant, shards::WithinGrant::default());
            self.add(Clause::EqualShards, shards::EqualShards::new(plan));
            self.add(
                Clause::NoShardStall,
                stalled_shards::NoShardStall::new(plan),
            );
            let proposals = unleased_proposals::NoProposalWithoutLease::default();
            self.add(Clause::NoUnleasedProposal, proposals);
            self.add(
                Clause::CallsAwaited,
                shard_handover::CallsAwaited::default(),
            );
        }
    }

    fn add_accounts(&mut self, plan: &Plan, world: &World, parties: &AccountParties) {
        let accounts = &parties.accounts;
        let settled = accounts::settled(plan, accounts);
        let registered = registrants::Registered::new(parties, settled, world.effects.clone());
        self.add(Clause::Registered, registered);
        self.add(Clause::OneRegistrant, registrants::OneRegistrant::default());
        self.add(
            Clause::OwnCredentials,
            credentials::NoLeak::new(plan, accounts),
        );
        self.add(
            Clause::StrangerIgnored,
            unknown_sources::UnknownSourcesIgnored,
        );
        let desk = parties.desk.clone().map(bindings::BindingReplicated::new);
        self.add_some(Clause::BindingReplicated, desk);
    }
}
