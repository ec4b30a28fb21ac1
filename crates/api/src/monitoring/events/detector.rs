//! Turns changes of the cluster's state into events, by comparing it with the last known state.

use std::collections::{BTreeMap, BTreeSet};

use call::{CallId, Cdr};
use cluster::{LiveCall, Owners, Role};
use node::{CallChange, NodeHandle};
use serde::Serialize;
use trunk::{Resources, SipTarget, TargetSpec, TenantId};
use utoipa::ToSchema;

use super::call_ended::{CallEnded, ended, ended_for};
use super::feed::{Event, json};
use super::queues::ReportedVisits;
use crate::access::Client;
use crate::calls::live;
use crate::monitoring::overview::{self, Alert};
use crate::nodes::status::status_of;
use crate::trunks::registrations::{self, Registration};
use crate::view::{self, TenantView};

/// A target that does not answer OPTIONS any more, or answers again.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct HealthChange {
    target: String,
    /// down or up
    state: &'static str,
    /// The status of its response instead of 200; 0: no response
    status: Option<u16>,
}

/// An alert that was raised or cleared.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct AlertChange {
    /// raised or cleared
    state: &'static str,
    #[serde(flatten)]
    alert: Alert,
}

/// A member has another presence, or an agent another activity.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PresenceEvent {
    member: String,
    /// ready, paused or logged-out
    presence: &'static str,
    /// As in GET /v1/presence
    activity: &'static str,
    /// Why it is paused
    reason: Option<String>,
    at: String,
}

impl PresenceEvent {
    fn of(change: &cluster::PresenceChanged) -> PresenceEvent {
        PresenceEvent {
            member: change.member.to_string(),
            presence: change.presence.word(),
            activity: change.activity.word(),
            reason: change.reason.clone(),
            at: change.at.to_rfc3339(),
        }
    }
}

/// The last known state, and the events that its changes have caused.
#[derive(Default)]
pub(super) struct Detector {
    events: Vec<Event>,
    calls: BTreeMap<CallId, &'static str>,
    /// The number of the last order of each call that has any.
    orders: BTreeMap<CallId, u32>,
    visits: ReportedVisits,
    /// Those of trunks' accounts, and ours with carriers.
    registrations: [KnownRegistrations; 2],
    down: BTreeMap<SipTarget, u16>,
    alerts: BTreeSet<Alert>,
}

/// The last known registrations of one direction.
#[derive(Default)]
struct KnownRegistrations {
    by_key: BTreeMap<String, Registration>,
    /// Counters that change when they may have changed.
    versions: Option<(u64, u64)>,
}

impl KnownRegistrations {
    /// Reads the registrations again, unless `versions` are the known ones. Returns those whose state has changed.
    fn update(
        &mut self,
        versions: (u64, u64),
        read: impl FnOnce() -> Vec<Registration>,
    ) -> Vec<Registration> {
        if self.versions.replace(versions) == Some(versions) {
            return Vec::new();
        }
        let keyed = read()
            .into_iter()
            .map(|registration| (registration.key(), registration));
        let mut before = std::mem::replace(&mut self.by_key, keyed.collect());
        let mut changed = Vec::new();
        for (key, registration) in &self.by_key {
            if before
                .remove(key)
                .is_none_or(|was| !was.has_same_state(registration))
            {
                changed.push(registration.clone());
            }
        }
        changed.extend(before.into_values().map(Registration::gone));
        changed
    }
}

impl Detector {
    /// The events since the last call.
    pub(super) fn take_events(&mut self) -> impl Iterator<Item = Event> {
        self.events.drain(..)
    }

    /// Takes the current state as known, without events.
    pub(super) fn restart(&mut self, node: &NodeHandle) {
        let calls = node.cluster().read(cluster::State::live);
        self.alerts = current_alerts(node);
        self.registrations = Default::default();
        self.changed_registrations(node);
        self.down = node.cluster().read(targets_down);
        self.calls.clear();
        self.orders.clear();
        self.visits = ReportedVisits::default();
        for call in calls.iter() {
            self.calls.insert(call.id(), live::state_of(call));
            if let LiveCall::Full(record) = call
                && let Some(services) = &record.services
                && let Some(order) = services.orders.last()
            {
                self.orders.insert(record.id, order.number);
            }
            if let Some(visits) = call.queue_visits() {
                // These changes precede the feed, so they are only marked as reported.
                self.visits.changes(call.id(), visits);
            }
        }
    }

    pub(super) fn on_call_change(&mut self, node: &NodeHandle, change: CallChange) {
        let owners = node.cluster().read(cluster::State::owners);
        match change {
            CallChange::Changed(record) => {
                self.on_live_call(node, LiveCall::Full(&record), &owners);
                self.push_orders(&record, &owners);
            }
            CallChange::Summary(summary) => {
                self.on_live_call(node, LiveCall::Summary(&summary), &owners)
            }
            CallChange::Recorded(seq, cdr) if cdr.is_forward() => {
                self.on_forward_ended(seq, &cdr, &owners)
            }
            CallChange::Recorded(seq, cdr) => self.on_call_ended(seq, &cdr, &owners),
            CallChange::Presence(change) => {
                let event = PresenceEvent::of(&change);
                self.events
                    .push(Event::new("presence", change.tenant.clone(), &event));
            }
        }
    }

    fn on_live_call(&mut self, node: &NodeHandle, call: LiveCall<'_>, owners: &Owners) {
        let state = live::state_of(call);
        if self.calls.insert(call.id(), state) != Some(state) {
            let for_tenant = |id: TenantId| {
                let view = TenantView::new(id.clone(), owners.clone());
                (id, live::call(node, call, owners, Some(&view)))
            };
            let tenants = view::tenants_in(owners, call).into_iter().map(for_tenant);
            self.events.push(Event::of_call(
                &live::call(node, call, owners, None),
                tenants,
            ));
        }
        self.push_visits(call, owners);
    }

    /// A forwarded call has two CDRs but only one event, unless another tenant has forwarded it.
    fn on_forward_ended(&mut self, seq: u64, cdr: &Cdr, owners: &Owners) {
        if let Some(id) = cdr.tenant_id()
            && let Some(parts) = &cdr.owners
            && parts.caller.as_ref() != Some(&id)
        {
            let view = TenantView::new(id.clone(), owners.clone());
            let data = Some(json(&ended_for(&view, seq, cdr)));
            self.events.push(Event {
                kind: "call",
                data: String::new(),
                tenants: BTreeMap::from([(id, data)]),
            });
        }
    }

    fn on_call_ended(&mut self, seq: u64, cdr: &Cdr, owners: &Owners) {
        self.calls.remove(&cdr.id);
        self.orders.remove(&cdr.id);
        self.push_last_visits(seq, cdr, owners);
        let called = cdr
            .owners
            .iter()
            .flat_map(|owners| &owners.called)
            .map(|called| called.id.clone());
        let for_tenant = |id: TenantId| {
            let view = TenantView::new(id.clone(), owners.clone());
            (id, ended_for(&view, seq, cdr))
        };
        let tenants = cdr.tenant_id().into_iter().chain(called).map(for_tenant);
        self.events.push(Event::of_call(&ended(seq, cdr), tenants));
    }

    /// Reports the orders that a call has decided since its last change, each to the tenant that has given it, or else to the call's.
    fn push_orders(&mut self, record: &call::CallRecord, owners: &Owners) {
        for order in record.services.iter().flat_map(|services| &services.orders) {
            if self
                .orders
                .get(&record.id)
                .is_none_or(|last| order.number > *last)
            {
                self.orders.insert(record.id, order.number);
                let data = crate::calls::control::Ordered {
                    id: record.id.to_string(),
                    action: order.action.clone(),
                    refusal: order.refusal.clone(),
                };
                let tenant = order.tenant.as_ref().or(record.admit.plan.tenant.as_ref());
                self.events.push(Event::new(
                    "control",
                    tenant.map(|name| owners.tenant(record.id, name)),
                    &data,
                ));
            }
        }
    }

    /// Reports what has happened to a live call in queues, each event to the tenant of its queue.
    fn push_visits(&mut self, call: LiveCall<'_>, owners: &Owners) {
        let Some(visits) = call.queue_visits() else {
            return;
        };
        let member = call.slots().iter().find_map(trunk::Slot::member);
        for change in self.visits.changes(call.id(), visits) {
            let for_tenant = owners
                .of_trunk(call.id(), &change.visit.queue.trunk)
                .map(|id| {
                    let view = TenantView::new(id.clone(), owners.clone());
                    let event = change.event(
                        call.id(),
                        live::numbers(call, Some(&view)),
                        member,
                        Some(&view),
                    );
                    (id, Some(json(&event)))
                });
            let data = json(&change.event(call.id(), call.numbers(), member, None));
            self.events.push(Event {
                kind: "queue",
                data,
                tenants: for_tenant.into_iter().collect(),
            });
        }
    }

    /// The same for a call that has ended.
    fn push_last_visits(&mut self, seq: u64, cdr: &Cdr, owners: &Owners) {
        let member = cdr.attempts.last().and_then(|last| last.member.as_ref());
        for change in self.visits.changes(cdr.id, &cdr.queues) {
            let for_tenant = change.visit.tenant.clone().map(|id| {
                let view = TenantView::new(id.clone(), owners.clone());
                let CallEnded { from, to, .. } = ended_for(&view, seq, cdr);
                (
                    id,
                    Some(json(&change.event(
                        cdr.id,
                        [&from, &to],
                        member,
                        Some(&view),
                    ))),
                )
            });
            let data = json(&change.event(cdr.id, [&cdr.facts.from, &cdr.facts.to], member, None));
            self.events.push(Event {
                kind: "queue",
                data,
                tenants: for_tenant.into_iter().collect(),
            });
        }
        self.visits.remove(cdr.id);
    }

    /// Polls for changes that have no notification.
    pub(super) fn poll(&mut self, node: &NodeHandle) {
        let alerts = current_alerts(node);
        let (down, resources) = node
            .cluster()
            .read(|state| (targets_down(state), state.resources().clone()));
        for registration in self.changed_registrations(node) {
            let tenant = registration
                .tenant(&resources)
                .map(|name| resources.tenant_id(name));
            self.events
                .push(Event::new("registration", tenant, &registration));
        }
        self.update_health(down, &resources);
        self.update_alerts(alerts, &resources);
    }

    /// The registrations whose state has changed since the last call. A changed gateway causes no read of the bindings.
    fn changed_registrations(&mut self, node: &NodeHandle) -> Vec<Registration> {
        let (inbound_versions, outbound_versions) = node.cluster().read(|state| {
            let inbound = (state.bindings_version(), state.homes_version());
            (inbound, state.probe_assignments_version())
        });
        let client = unrestricted_client();
        let [inbound, outbound] = &mut self.registrations;
        let mut changed =
            inbound.update(inbound_versions, || registrations::inbound(node, &client));
        changed
            .extend(outbound.update(outbound_versions, || registrations::outbound(node, &client)));
        changed
    }

    fn update_health(&mut self, now: BTreeMap<SipTarget, u16>, resources: &Resources) {
        let before = std::mem::replace(&mut self.down, now);
        let went_down = self
            .down
            .iter()
            .filter(|(target, _)| !before.contains_key(*target));
        let went_down: Vec<_> = went_down
            .map(|(target, status)| (target.clone(), Some(*status)))
            .collect();
        let came_up = before
            .into_keys()
            .filter(|target| !self.down.contains_key(target));
        let came_up: Vec<_> = came_up.map(|target| (target, None)).collect();
        for (target, status) in went_down.into_iter().chain(came_up) {
            let state = if status.is_some() { "down" } else { "up" };
            let change = HealthChange {
                target: target.to_string(),
                state,
                status,
            };
            self.events.push(Event::new(
                "health",
                target_owners(&target, resources),
                &change,
            ));
        }
    }

    fn update_alerts(&mut self, now: BTreeSet<Alert>, resources: &Resources) {
        let before = std::mem::replace(&mut self.alerts, now);
        let raised: Vec<Alert> = self.alerts.difference(&before).cloned().collect();
        let cleared: Vec<Alert> = before.difference(&self.alerts).cloned().collect();
        for (state, alerts) in [("raised", raised), ("cleared", cleared)] {
            for alert in alerts {
                // An alert that is cleared because its tenant is deleted is not for the next one of that name.
                let tenant = alert
                    .tenant(resources)
                    .filter(|name| resources.tenants.contains_key(name));
                let tenant = tenant.map(|name| resources.tenant_id(&name));
                self.events
                    .push(Event::new("alert", tenant, &AlertChange { state, alert }));
            }
        }
    }
}

fn current_alerts(node: &NodeHandle) -> BTreeSet<Alert> {
    let alerts = overview::alerts(node, &unrestricted_client(), &status_of(node));
    alerts.into_iter().collect()
}

/// The tenants whose trunks, members and gateways name a target.
fn target_owners(target: &SipTarget, resources: &Resources) -> BTreeSet<TenantId> {
    let is_target = |other: &SipTarget| other.peer() == *target;
    let gateways = resources
        .gateways
        .values()
        .filter(|gateway| gateway.targets.iter().any(is_target));
    let trunks = resources.trunks.values().filter(|trunk| {
        let mut listed = trunk
            .delivery
            .targets
            .iter()
            .chain(&trunk.delivery.failover);
        listed.any(|spec| matches!(spec.plain(), TargetSpec::Sip(other) if is_target(other)))
    });
    let gateways = gateways.filter_map(|gateway| gateway.tenant.clone());
    let members = resources.members.values().filter(|member| {
        member
            .target
            .sip_target()
            .is_some_and(|other| is_target(&other))
    });
    gateways
        .chain(members.filter_map(|member| resources.tenant_of_member(member).cloned()))
        .chain(trunks.filter_map(|trunk| trunk.tenant.clone()))
        .map(|name| resources.tenant_id(&name))
        .collect()
}

fn targets_down(state: &cluster::State) -> BTreeMap<SipTarget, u16> {
    state
        .down_targets()
        .map(|(target, down)| (target.clone(), down.status))
        .collect()
}

/// An unrestricted client: events are generated for the whole cluster, and filtered per reader.
fn unrestricted_client() -> Client {
    Client {
        who: String::new(),
        from: None,
        role: Role::Read,
        tenant: None,
        credential: crate::access::Credential::Local,
        tenant_ids: trunk::FormerTenants::default(),
    }
}
