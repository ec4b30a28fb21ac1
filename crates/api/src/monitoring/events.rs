//! Live events as server-sent events (WHATWG HTML, §9.2). Recent events are kept, so that a client can resume after a
//! reconnect. A slow client never blocks the feed: it misses events and receives a `reset`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use call::{CallId, Cdr, HangupBy};
use cluster::{LiveCall, Owners, Role};
use node::{CallChange, NodeHandle};
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trunk::{Resources, SipTarget, TargetSpec, TenantId};
use utoipa::ToSchema;

use crate::access::Client;
use crate::calls::live;
use crate::http::Query;
use crate::monitoring::displaced::{Displaced, DisplacedEvent};
use crate::monitoring::overview;
use crate::monitoring::overview::Alert;
use crate::monitoring::queue_events::ReportedVisits;
use crate::nodes::members;
use crate::problem::Problem;
use crate::trunks::registrations;
use crate::trunks::registrations::Registration;
use crate::view::{self, TenantView, Termination};

/// Which events are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventQuery {
    /// call, registration, health, alert, control, queue: some of them, with commas; left out: all
    kinds: Option<String>,
    /// The id of the last event that was read, as the header Last-Event-ID has it
    after: Option<String>,
}

/// A call that is over, or was refused.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CallEnded {
    id: String,
    /// ended
    state: &'static str,
    trunk: Option<String>,
    tenant: Option<String>,
    tenant_id: Option<String>,
    from: String,
    to: String,
    sip_status: u16,
    reason: String,
    hangup_by: &'static str,
    duration_ms: u64,
    /// Of its call detail record
    seq: u64,
}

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

const KINDS: [&str; 6] = [
    "call",
    "registration",
    "health",
    "alert",
    "control",
    "queue",
];

/// One event of the feed.
#[derive(Clone, Debug)]
struct Event {
    kind: &'static str,
    /// The data for clients without a tenant; empty if they have had the event before.
    data: String,
    /// The tenants that may see it, each with its own data if that differs.
    tenants: BTreeMap<TenantId, Option<String>>,
}

/// Recent events, and the last known state for detecting changes.
#[derive(Default)]
struct Feed {
    /// Distinguishes this feed's event ids from those of other feeds.
    run: u64,
    /// The number of events so far.
    last: u64,
    kept: VecDeque<Event>,
    displaced: Displaced,
    calls: BTreeMap<CallId, &'static str>,
    /// The number of the last order of each call that has any.
    orders: BTreeMap<CallId, u32>,
    visits: ReportedVisits,
    registrations: BTreeMap<String, Registration>,
    /// Version counters that change when the registrations may have changed.
    bindings: Option<(u64, (u64, u64))>,
    down: BTreeMap<SipTarget, u16>,
    alerts: BTreeSet<Alert>,
}

/// The next output for a reader.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// These, as they are sent; nothing, where nothing happened.
    Events(String),
    /// Some are missing, or it has just begun.
    Gap,
}

impl Feed {
    fn push(
        &mut self,
        kind: &'static str,
        tenants: impl IntoIterator<Item = TenantId>,
        data: &impl Serialize,
    ) {
        self.keep(Event {
            kind,
            data: json(data),
            tenants: tenants.into_iter().map(|id| (id, None)).collect(),
        });
    }

    /// An event of a call, and what each of its tenants is shown of it.
    fn push_call<T: Serialize>(
        &mut self,
        data: &T,
        tenants: impl IntoIterator<Item = (TenantId, T)>,
    ) {
        let tenants = tenants
            .into_iter()
            .map(|(id, shown)| (id, Some(json(&shown))))
            .collect();
        self.keep(Event {
            kind: "call",
            data: json(data),
            tenants,
        });
    }

    fn keep(&mut self, event: Event) {
        if self.kept.len() == KEPT_MAX {
            let Event {
                kind,
                data,
                tenants,
            } = self.kept.pop_front().expect("it is full");
            let seq = self.last - self.kept.len() as u64;
            for (tenant, own) in tenants {
                self.displaced.push(
                    tenant,
                    DisplacedEvent {
                        seq,
                        kind,
                        data: own.unwrap_or_else(|| data.clone()),
                    },
                );
            }
        }
        self.last += 1;
        self.kept.push_back(event);
    }

    /// The events after `seq` that this tenant may see. Advances `seq` to the last event examined.
    fn after(&self, seq: &mut u64, tenant: Option<&TenantId>, kinds: &[&str]) -> Next {
        let first = self.last - self.kept.len() as u64;
        let mut text = String::new();
        if *seq < first
            && let Some(own) = tenant.and_then(|tenant| self.displaced.since(tenant, *seq))
        {
            for event in own.filter(|event| kinds.contains(&event.kind)) {
                self.write(&mut text, event.seq, event.kind, &event.data);
            }
            *seq = first;
        }
        let offset = if *seq <= self.last {
            seq.checked_sub(first)
        } else {
            None
        };
        let Some(from) = offset else {
            *seq = self.last;
            return Next::Gap;
        };
        let is_seen = |event: &Event| {
            tenant.map_or(!event.data.is_empty(), |tenant| {
                event.tenants.contains_key(tenant)
            })
        };
        for event in self
            .kept
            .iter()
            .skip(usize::try_from(from).unwrap_or(usize::MAX))
        {
            *seq += 1;
            if is_seen(event) && kinds.contains(&event.kind) {
                let own = tenant.and_then(|id| event.tenants.get(id)?.as_ref());
                self.write(&mut text, *seq, event.kind, own.unwrap_or(&event.data));
            }
            if text.len() > CHUNK_BYTES {
                break;
            }
        }
        Next::Events(text)
    }

    fn write(&self, text: &mut String, seq: u64, kind: &str, data: &str) {
        let _ = write!(
            text,
            "id: {}\nevent: {kind}\ndata: {data}\n\n",
            id(self.run, seq)
        );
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
                self.push(
                    "control",
                    tenant.map(|name| owners.tenant(record.id, name)),
                    &data,
                );
            }
        }
    }

    /// Reports what has happened to a live call in queues, each event to the tenant of its queue.
    fn push_visits(&mut self, call: LiveCall<'_>, owners: &Owners) {
        let Some(visits) = call.queue_visits() else {
            return;
        };
        for change in self.visits.changes(call.id(), visits) {
            let shown = owners
                .of_trunk(call.id(), &change.visit.queue.trunk)
                .map(|id| {
                    let view = TenantView::new(id.clone(), owners.clone());
                    let event =
                        change.event(call.id(), live::numbers(call, Some(&view)), Some(&view));
                    (id, Some(json(&event)))
                });
            let data = json(&change.event(call.id(), call.numbers(), None));
            self.keep(Event {
                kind: "queue",
                data,
                tenants: shown.into_iter().collect(),
            });
        }
    }

    /// The same for a call that has ended.
    fn push_last_visits(&mut self, seq: u64, cdr: &Cdr, owners: &Owners) {
        for change in self.visits.changes(cdr.id, &cdr.queues) {
            let shown = change.visit.tenant.clone().map(|id| {
                let view = TenantView::new(id.clone(), owners.clone());
                let CallEnded { from, to, .. } = ended_for(&view, seq, cdr);
                (
                    id,
                    Some(json(&change.event(cdr.id, [&from, &to], Some(&view)))),
                )
            });
            let data = json(&change.event(cdr.id, [&cdr.facts.from, &cdr.facts.to], None));
            self.keep(Event {
                kind: "queue",
                data,
                tenants: shown.into_iter().collect(),
            });
        }
        self.visits.remove(cdr.id);
    }

    /// Records a call's state. Returns whether it has changed.
    fn set_call_state(&mut self, call: CallId, state: &'static str) -> bool {
        self.calls.insert(call, state) != Some(state)
    }
}

fn json(data: &impl Serialize) -> String {
    serde_json::to_string(data).expect("texts and numbers have a JSON form")
}

fn id(run: u64, seq: u64) -> String {
    format!("{run:x}-{seq}")
}

/// The feed and its readers.
#[derive(Clone)]
pub(crate) struct Events {
    feed: Arc<Mutex<Option<Feed>>>,
    permits: Arc<Semaphore>,
}

impl Default for Events {
    fn default() -> Events {
        Events {
            feed: Arc::default(),
            permits: Arc::new(Semaphore::new(STREAMS_MAX)),
        }
    }
}

impl Events {
    fn lock(&self) -> MutexGuard<'_, Option<Feed>> {
        self.feed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the feed, unless it is running.
    fn start_feed(&self, node: &NodeHandle) {
        if self.lock().is_some() {
            return;
        }
        let run = u64::from_le_bytes(node.draw());
        *self.lock() = Some(Feed {
            run,
            ..Feed::default()
        });
        let changes = node.watch_calls(WAITING_MAX);
        self.begin(node);
        tokio::spawn(self.clone().listen(node.clone(), changes));
    }

    /// Collects events while there are readers, and a while longer in case they reconnect.
    async fn listen(self, node: NodeHandle, mut changes: Receiver<CallChange>) {
        let mut idle = Duration::ZERO;
        for turn in 0u32.. {
            tokio::time::sleep(POLL_INTERVAL).await;
            loop {
                match changes.try_recv() {
                    Ok(change) => self.on_call_change(&node, change),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => {
                        // The queue overflowed. Missed events are not recovered.
                        changes = node.watch_calls(WAITING_MAX);
                        self.begin(&node);
                    }
                }
            }
            if turn % TICKS_PER_POLL == 0 {
                self.poll(&node);
            }
            idle = if self.permits.available_permits() < STREAMS_MAX {
                Duration::ZERO
            } else {
                idle + POLL_INTERVAL
            };
            if idle > IDLE_MAX {
                *self.lock() = None;
                return;
            }
        }
    }

    /// Restarts the feed from the current state. Existing readers receive a `reset`.
    fn begin(&self, node: &NodeHandle) {
        let calls = node.cluster().read(cluster::State::live);
        let status = members::status_of(node);
        let alerts = overview::alerts(node, &unrestricted_client(), &status)
            .into_iter()
            .collect();
        let registrations = known_registrations(node);
        let (down, bindings) = node.cluster().read(|state| (downs(state), versions(state)));
        if let Some(feed) = &mut *self.lock() {
            feed.kept.clear();
            feed.last += 1;
            feed.displaced = Displaced::after(feed.last);
            feed.calls = calls
                .iter()
                .map(|call| (call.id(), live::state_of(call)))
                .collect();
            let last = |call: LiveCall<'_>| {
                if let LiveCall::Full(record) = call {
                    Some((record.id, record.services.as_ref()?.orders.last()?.number))
                } else {
                    None
                }
            };
            feed.orders = calls.iter().filter_map(last).collect();
            feed.visits = ReportedVisits::default();
            for call in calls.iter() {
                if let Some(visits) = call.queue_visits() {
                    feed.visits.changes(call.id(), visits);
                }
            }
            feed.alerts = alerts;
            feed.registrations = registrations;
            feed.down = down;
            feed.bindings = Some(bindings);
        }
    }

    fn on_call_change(&self, node: &NodeHandle, change: CallChange) {
        let mut feed = self.lock();
        let Some(feed) = &mut *feed else { return };
        let owners = node.cluster().read(cluster::State::owners);
        let view_of = |id: &TenantId| TenantView::new(id.clone(), owners.clone());
        let mut changed = |call: LiveCall<'_>| {
            if feed.set_call_state(call.id(), live::state_of(call)) {
                let shown = |id: TenantId| {
                    (
                        id.clone(),
                        live::call(node, call, &owners, Some(&view_of(&id))),
                    )
                };
                let tenants = view::tenants_in(&owners, call).into_iter().map(shown);
                feed.push_call(&live::call(node, call, &owners, None), tenants);
            }
            feed.push_visits(call, &owners);
        };
        match change {
            CallChange::Changed(record) => {
                changed(LiveCall::Full(&record));
                feed.push_orders(&record, &owners);
            }
            CallChange::Summary(summary) => changed(LiveCall::Summary(&summary)),
            // A forwarded call has two CDRs but only one event, unless another tenant has forwarded it.
            CallChange::Recorded(seq, cdr) if cdr.is_forward() => {
                let is_other = |id: &TenantId| {
                    cdr.owners
                        .as_ref()
                        .is_some_and(|owners| owners.caller.as_ref() != Some(id))
                };
                if let Some(id) = cdr.tenant_id().filter(is_other) {
                    let data = Some(json(&ended_for(&view_of(&id), seq, &cdr)));
                    feed.keep(Event {
                        kind: "call",
                        data: String::new(),
                        tenants: BTreeMap::from([(id, data)]),
                    });
                }
            }
            CallChange::Recorded(seq, cdr) => {
                feed.calls.remove(&cdr.id);
                feed.orders.remove(&cdr.id);
                feed.push_last_visits(seq, &cdr, &owners);
                let called = cdr
                    .owners
                    .iter()
                    .flat_map(|owners| &owners.called)
                    .map(|called| called.id.clone());
                let shown = |id: TenantId| (id.clone(), ended_for(&view_of(&id), seq, &cdr));
                feed.push_call(
                    &ended(seq, &cdr),
                    cdr.tenant_id().into_iter().chain(called).map(shown),
                );
            }
        }
    }

    /// Polls for changes that have no notification.
    fn poll(&self, node: &NodeHandle) {
        let status = members::status_of(node);
        let alerts: BTreeSet<Alert> = overview::alerts(node, &unrestricted_client(), &status)
            .into_iter()
            .collect();
        let (down, versions, resources) = node
            .cluster()
            .read(|state| (downs(state), versions(state), state.resources().clone()));
        let is_known = self
            .lock()
            .as_ref()
            .is_none_or(|feed| feed.bindings == Some(versions));
        let registrations = (!is_known).then(|| known_registrations(node));
        let mut feed = self.lock();
        let Some(feed) = &mut *feed else { return };
        feed.bindings = Some(versions);
        if let Some(registrations) = registrations {
            feed.register(registrations, &resources);
        }
        feed.update_health(down, &resources);
        let before = std::mem::replace(&mut feed.alerts, alerts);
        let raised: Vec<Alert> = feed.alerts.difference(&before).cloned().collect();
        let cleared = before.difference(&feed.alerts).cloned().collect::<Vec<_>>();
        for (state, alerts) in [("raised", raised), ("cleared", cleared)] {
            for alert in alerts {
                // An alert that is cleared because its tenant is deleted is not for the next one of that name.
                let tenant = alert
                    .tenant(&resources)
                    .filter(|name| resources.tenants.contains_key(name));
                feed.push(
                    "alert",
                    tenant.map(|name| resources.tenant_id(&name)),
                    &AlertChange { state, alert },
                );
            }
        }
    }
}

impl Feed {
    fn register(&mut self, now: BTreeMap<String, Registration>, resources: &Resources) {
        let mut before = std::mem::replace(&mut self.registrations, now);
        let mut changed: Vec<Registration> = Vec::new();
        for (place, registration) in &self.registrations {
            if before
                .remove(place)
                .is_none_or(|was| !was.is_like(registration))
            {
                changed.push(registration.clone());
            }
        }
        changed.extend(before.into_values().map(Registration::gone));
        for registration in changed {
            let tenant = registration
                .tenant(resources)
                .map(|name| resources.tenant_id(name));
            self.push("registration", tenant, &registration);
        }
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
            self.push("health", owners(&target, resources), &change);
        }
    }
}

/// The tenants whose trunks and gateways name a target.
fn owners(target: &SipTarget, resources: &Resources) -> BTreeSet<TenantId> {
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
    gateways
        .chain(trunks.filter_map(|trunk| trunk.tenant.clone()))
        .map(|name| resources.tenant_id(&name))
        .collect()
}

fn downs(state: &cluster::State) -> BTreeMap<SipTarget, u16> {
    state
        .downs()
        .map(|(target, down)| (target.clone(), down.status))
        .collect()
}

fn versions(state: &cluster::State) -> (u64, (u64, u64)) {
    (state.bindings_version(), state.watch_version())
}

fn known_registrations(node: &NodeHandle) -> BTreeMap<String, Registration> {
    registrations::all(node, &unrestricted_client())
        .into_iter()
        .map(|registration| (registration.place(), registration))
        .collect()
}

/// An unrestricted caller: events are generated for the whole cluster, and filtered per reader.
fn unrestricted_client() -> Client {
    Client {
        who: String::new(),
        from: None,
        role: Role::Read,
        tenant: None,
        credential: crate::access::Credential::Local,
    }
}

/// The end of a call as one of its tenants is shown it.
fn ended_for(view: &TenantView, seq: u64, cdr: &Cdr) -> CallEnded {
    let mut event = ended(seq, cdr);
    let owners = cdr.owners.as_deref();
    let called =
        owners.and_then(|owners| owners.called.iter().find(|called| called.id == *view.id()));
    if let Some(called) = called {
        event.trunk = Some(called.trunk.to_string());
        event.tenant = Some(called.id.name().to_string());
        event.tenant_id = Some(called.id.to_string());
        event.from = cdr
            .callee_caller_id()
            .or(cdr.facts.presented.as_deref())
            .unwrap_or_default()
            .to_owned();
    } else if owners.is_some_and(|owners| owners.trunk.as_ref() != Some(view.id())) {
        event.trunk = None;
    }
    if cdr.is_forward() {
        event.id = cdr.id.original().to_string();
        event.from = cdr.facts.presented.clone().unwrap_or_default();
    }
    if cdr.facts.is_withheld() {
        call::Facts::WITHHELD.clone_into(&mut event.from);
    }
    let trunk = event.trunk.as_deref().unwrap_or_default();
    event.reason = Termination::of(cdr, view.id()).shown_to(view, &cdr.reason, trunk);
    if let Some(missed) = called.and_then(|called| called.missed) {
        let reason = view::MISSED.to_owned();
        return CallEnded {
            sip_status: missed.status,
            reason,
            hangup_by: "system",
            duration_ms: 0,
            ..event
        };
    }
    event
}

fn ended(seq: u64, cdr: &Cdr) -> CallEnded {
    CallEnded {
        id: cdr.id.to_string(),
        state: "ended",
        trunk: cdr.trunk.as_ref().map(ToString::to_string),
        tenant: cdr.tenant.as_ref().map(ToString::to_string),
        tenant_id: cdr.tenant_id().as_ref().map(ToString::to_string),
        from: cdr.facts.from.clone(),
        to: cdr.facts.to.clone(),
        sip_status: cdr.sip_status,
        reason: cdr.reason.clone(),
        hangup_by: match cdr.hangup_by {
            HangupBy::Caller => "caller",
            HangupBy::Callee => "callee",
            HangupBy::System => "system",
        },
        duration_ms: cdr.duration_ms(),
        seq,
    }
}

/// A stream under way.
struct Reader {
    events: Events,
    node: NodeHandle,
    client: Client,
    tenant: Option<TenantId>,
    kinds: Vec<&'static str>,
    run: u64,
    seq: u64,
    /// For how long nothing was sent.
    quiet: Duration,
    _permit: OwnedSemaphorePermit,
}

/// GET /v1/events.
pub(crate) async fn stream(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(events): Extension<Events>,
    Query(wanted): Query<EventQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let kinds = kinds(wanted.kinds.as_deref())?;
    let place = events.permits.clone().try_acquire_owned().map_err(|_| {
        Problem::unavailable(format!(
            "{STREAMS_MAX} event streams of this node are open, which is the limit: close some, or ask another node"
        ))
    })?;
    events.start_feed(&node);
    let after = headers
        .get("last-event-id")
        .and_then(|id| id.to_str().ok())
        .or(wanted.after.as_deref());
    let known = after.and_then(|id| {
        let (run, seq) = id.trim().split_once('-')?;
        Some((u64::from_str_radix(run, 16).ok()?, seq.parse().ok()?))
    });
    let (run, seq) = known.unwrap_or_default();
    let tenant = view::asked_tenant(&node, &client, None)?;
    let reader = Reader {
        events,
        node,
        client,
        tenant,
        kinds,
        run,
        seq,
        quiet: Duration::ZERO,
        _permit: place,
    };
    let body = Body::from_stream(futures::stream::unfold(reader, Reader::next));
    let kind = HeaderValue::from_static("text/event-stream");
    Ok(([(header::CONTENT_TYPE, kind)], body).into_response())
}

fn kinds(wanted: Option<&str>) -> Result<Vec<&'static str>, Problem> {
    let Some(wanted) = wanted else {
        return Ok(KINDS.to_vec());
    };
    let one = |word: &str| {
        let known = KINDS.into_iter().find(|kind| *kind == word.trim());
        known.ok_or_else(|| {
            let hint = config::nearest_hint(word.trim(), &KINDS);
            Problem::parameter(
                "kinds",
                format!(
                    "kinds: there are no events `{}`; {hint}",
                    trunk::clipped(word)
                ),
            )
        })
    };
    wanted.split(',').map(one).collect()
}

impl Reader {
    /// The next chunk to send. The stream ends when its token is no longer valid or the node stops.
    async fn next(mut self) -> Option<(Result<String, std::convert::Infallible>, Reader)> {
        loop {
            let next = {
                let feed = self.events.lock();
                let feed = feed.as_ref()?;
                if feed.run != self.run {
                    self.run = feed.run;
                    self.seq = u64::MAX;
                }
                feed.after(&mut self.seq, self.tenant.as_ref(), &self.kinds)
            };
            let text = match next {
                Next::Gap => format!(
                    "id: {}\nevent: reset\ndata: {RESET}\n\n",
                    id(self.run, self.seq)
                ),
                Next::Events(text) => text,
            };
            if text.is_empty() && self.quiet < KEEP_ALIVE {
                tokio::time::sleep(POLL_INTERVAL).await;
                self.quiet += POLL_INTERVAL;
                continue;
            }
            if !self.client.is_still_valid(&self.node) {
                return None;
            }
            self.quiet = Duration::ZERO;
            // Without events, send a comment as a keep-alive.
            let text = if text.is_empty() {
                format!(": {}\n\n", id(self.run, self.seq))
            } else {
                text
            };
            return Some((Ok(text), self));
        }
    }
}

const RESET: &str = r#"{"what":"events begin here: read the lists that you need anew"}"#;
/// The number of events kept for clients that reconnect.
const KEPT_MAX: usize = 10_000;
/// The size of one chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// The maximum number of streams.
pub(crate) const STREAMS_MAX: usize = 200;
/// The maximum number of call events queued between two turns.
const WAITING_MAX: usize = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of turns between two polls for changes that have no notification.
const TICKS_PER_POLL: u32 = 5;
const KEEP_ALIVE: Duration = Duration::from_secs(5);
const IDLE_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> TenantId {
        TenantId::parse(text).unwrap()
    }

    fn feed(events: u64) -> Feed {
        let mut feed = Feed {
            run: 10,
            ..Feed::default()
        };
        for n in 1..=events {
            feed.push(
                if n % 2 == 0 { "call" } else { "alert" },
                (n % 3 == 0).then(|| name("house")),
                &n,
            );
        }
        feed
    }

    #[test]
    fn a_reader_resumes_after_its_last_event() {
        let feed = feed(4);
        let mut seq = 2;
        let expected = "id: a-3\nevent: alert\ndata: 3\n\nid: a-4\nevent: call\ndata: 4\n\n";
        assert_eq!(
            feed.after(&mut seq, None, &KINDS),
            Next::Events(expected.to_owned())
        );
        assert_eq!(
            (feed.after(&mut seq, None, &KINDS), seq),
            (Next::Events(String::new()), 4)
        );
    }

    #[test]
    fn a_slow_reader_or_one_of_another_feed_gets_a_reset() {
        let feed = feed(KEPT_MAX as u64 + 5);
        for (mut seq, is_gap) in [(4, true), (5, false), (u64::MAX, true)] {
            assert_eq!(
                feed.after(&mut seq, None, &KINDS) == Next::Gap,
                is_gap,
                "{seq}"
            );
            assert!(!is_gap || seq == feed.last);
        }
    }

    #[test]
    fn a_tenant_resumes_after_another_has_displaced_its_events() {
        let mut feed = Feed {
            run: 10,
            ..Feed::default()
        };
        feed.push("call", [name("cafe")], &"old");
        for n in 0..3 * KEPT_MAX {
            feed.push("call", [name("shop")], &n);
        }
        feed.push("call", [name("cafe")], &"new");
        let expected =
            "id: a-1\nevent: call\ndata: \"old\"\n\nid: a-30002\nevent: call\ndata: \"new\"\n\n";
        assert_eq!(
            feed.after(&mut 0, Some(&name("cafe")), &KINDS),
            Next::Events(expected.to_owned())
        );
        assert_eq!(feed.after(&mut 0, Some(&name("shop")), &KINDS), Next::Gap);
        assert_eq!(feed.after(&mut 0, None, &KINDS), Next::Gap);
    }

    #[test]
    fn events_are_filtered_by_tenant_and_kind() {
        let feed = feed(6);
        let hears =
            |tenant: Option<&TenantId>, kinds: &[&str]| match feed.after(&mut 0, tenant, kinds) {
                Next::Events(text) => text.matches("id: ").count(),
                Next::Gap => usize::MAX,
            };
        assert_eq!((hears(None, &KINDS), hears(None, &["call"])), (6, 3));
        assert_eq!(
            (
                hears(Some(&name("house")), &KINDS),
                hears(Some(&name("barn")), &KINDS)
            ),
            (2, 0)
        );
        assert_eq!(hears(Some(&name("house@2")), &KINDS), 0);
    }
}
