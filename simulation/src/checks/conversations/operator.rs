//! The operator creates a tenant through the API, and changes, suspends and deletes its resources during calls.

use std::collections::VecDeque;
use std::time::Duration;

use cluster::Presence;
use machine::Instant;
use serde_json::{Value, json};

use super::resources::{self, Delivery, PAYMENT};
use crate::parties::{ApiCall, Hosts, presence_request, request};
use crate::world::api::Request;
use crate::world::members::Members;
use crate::world::plan::script::Feature;

/// Makes one change of a tenant at a time.
#[derive(Default)]
pub(super) struct Operator {
    /// The secret of the tenant's token.
    pub token: Option<String>,
    /// The changes so far. Only the last may be unfinished.
    pub changes: Vec<Change>,
    requests: VecDeque<Request>,
    call: Option<ApiCall>,
    sent: usize,
    retry_at: Instant,
    /// When resources were last applied.
    applied_at: Instant,
    /// The requests that take the last change back.
    undo: Vec<Request>,
}

/// A change, with the times that the operator has observed.
pub(super) struct Change {
    pub action: Feature,
    pub requested: Instant,
    pub confirmed: Option<Instant>,
    /// When the operator began to take it back.
    pub revoked: Option<Instant>,
    pub finished: Option<Instant>,
}

impl Operator {
    pub fn new(hosts: &Hosts, has_stir: bool) -> Operator {
        let name = hosts.name();
        let stir = if has_stir {
            crate::world::deployment::stir::toml()
        } else {
            String::new()
        };
        let mut requests = VecDeque::from([request(
            "POST",
            "/v1/apply",
            resources::file(hosts, false) + &stir,
        )]);
        if hosts.has(Feature::Prepaid) {
            let payment =
                json!({ "id": "1", "amount": resources::amount(PAYMENT), "currency": "EUR" });
            requests.push_back(request("POST", format!("/v1/balances/{name}"), payment));
        }
        if hosts.has(Feature::TenantToken) {
            let token =
                json!({ "name": format!("{name}-{SERIAL}"), "role": "admin", "tenant": name });
            requests.push_back(request("POST", "/v1/tokens", token));
        }
        requests.extend(log_ins(hosts));
        Operator {
            requests,
            sent: hosts.index,
            ..Operator::default()
        }
    }

    pub fn has_created_tenant(&self) -> bool {
        self.is_idle() || !self.changes.is_empty()
    }

    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.undo.is_empty()
    }

    /// Whether one of these changes may have been in effect at some time since `since`.
    pub fn may_have_applied(&self, actions: &[Feature], since: Instant) -> bool {
        let mut changes = self
            .changes
            .iter()
            .filter(|change| actions.contains(&change.action));
        changes.any(|change| {
            change
                .finished
                .is_none_or(|finished| since < finished + PROPAGATION)
        })
    }

    /// The change that certainly forbids new legs to carriers now, and since when it does.
    pub fn ban(&self, now: Instant) -> Option<(Feature, Instant)> {
        let change = self
            .changes
            .last()
            .filter(|change| change.action != Feature::Reprice && change.revoked.is_none())?;
        let since = change.confirmed?;
        (now >= since + PROPAGATION).then_some((change.action, since))
    }

    pub fn begin(&mut self, now: Instant, hosts: &Hosts, action: Feature) {
        assert!(self.is_idle(), "one change at a time");
        self.changes.push(Change {
            action,
            requested: now,
            confirmed: None,
            revoked: None,
            finished: None,
        });
        let name = hosts.name();
        let is_repriced = self
            .changes
            .iter()
            .any(|change| change.action == Feature::Reprice);
        let apply = request("POST", "/v1/apply", resources::file(hosts, is_repriced));
        let post = |path: String| vec![request("POST", path, "")];
        let entry = |method| {
            vec![request(
                method,
                format!("/v1/blocklists/destinations/%2B3130*?tenant={name}"),
                "",
            )]
        };
        let (requests, undo) = match action {
            Feature::Suspend => (
                post(format!("/v1/tenants/{name}/suspend")),
                post(format!("/v1/tenants/{name}/resume")),
            ),
            Feature::SuspendHangUp => (
                post(format!("/v1/trunks/{name}/suspend?hang_up=true")),
                post(format!("/v1/trunks/{name}/resume")),
            ),
            Feature::Block => (entry("PUT"), entry("DELETE")),
            Feature::Delete => (deletions(hosts), [vec![apply], log_ins(hosts)].concat()),
            _ => (vec![apply], Vec::new()),
        };
        self.requests = requests.into();
        self.undo = undo;
    }

    /// Sends what is due. Returns the description of a refusal; that request is repeated.
    pub fn poll(&mut self, now: Instant, members: &Members, is_calm: bool) -> Option<String> {
        let Some(next) = self.requests.front() else {
            self.advance(now, is_calm);
            return None;
        };
        // The node that gets a log-in must know its agent.
        let is_early =
            next.path.starts_with("/v1/presence/") && now < self.applied_at + PROPAGATION;
        if now < self.retry_at || is_early {
            return None;
        }
        // The secret of a token whose response was lost can't be had again, so each attempt makes another.
        let numbered = || Request {
            body: next.body.replace(SERIAL, &self.sent.to_string()),
            ..next.clone()
        };
        let response = self
            .call
            .get_or_insert_with(|| ApiCall::new(numbered(), self.sent))
            .poll(now, members)?;
        self.call = None;
        self.sent += 1;
        let is_deleted = next.method == "DELETE" && response.status == 404 && is_calm;
        if response.status >= 300 && !is_deleted {
            self.retry_at = now + PROPAGATION;
            // This node may not have applied the change before.
            let before = self
                .changes
                .iter()
                .filter_map(|change| change.finished)
                .max();
            if response.status == 404 && before.is_some_and(|finished| now < finished + PROPAGATION)
            {
                return None;
            }
            return Some(format!(
                "{} {} gets {} {}",
                next.method, next.path, response.status, response.body
            ));
        }
        if let Some(secret) =
            serde_json::from_str::<Value>(&response.body).unwrap_or_default()["secret"].as_str()
        {
            self.token = Some(secret.to_owned());
        }
        if next.path == "/v1/apply" {
            self.applied_at = now;
        }
        self.requests.pop_front();
        if self.requests.is_empty() {
            self.advance(now, is_calm);
        }
        None
    }

    /// Takes the last change to its next state. It is revoked only outside faults, when no earlier attempt can still take effect.
    fn advance(&mut self, now: Instant, is_calm: bool) {
        let Some(change) = self.changes.last_mut() else {
            return;
        };
        let confirmed = *change.confirmed.get_or_insert(now);
        if self.undo.is_empty() {
            change.finished.get_or_insert(now);
        } else if is_calm && now >= confirmed + CHANGE_DURATION {
            change.revoked = Some(now);
            self.requests = std::mem::take(&mut self.undo).into();
        }
    }
}

fn log_ins(hosts: &Hosts) -> Vec<Request> {
    Delivery::all(hosts)
        .filter_map(|delivery| Some(presence_request(&delivery.agent()?, Presence::Ready)))
        .collect()
}

fn deletions(hosts: &Hosts) -> Vec<Request> {
    let numbers = Delivery::all(hosts)
        .map(|delivery| delivery.number.to_string())
        .chain([resources::main_number(hosts)]);
    let mut paths: Vec<String> = numbers
        .map(|number| format!("/v1/numbers/{number}"))
        .collect();
    paths.extend(
        Delivery::all(hosts).filter_map(|delivery| Some(format!("/v1/flows/{}", delivery.flow()?))),
    );
    for delivery in Delivery::all(hosts) {
        let Some(name) = delivery.agent() else {
            continue;
        };
        paths.push(format!("/v1/members/{name}"));
        paths.extend(
            delivery
                .pbx_member()
                .map(|pbx| format!("/v1/members/{pbx}")),
        );
        paths.push(format!("/v1/groups/{name}"));
    }
    paths.push(format!("/v1/trunks/{}", hosts.name()));
    // Until the trunk is gone too, its calls to the deleted numbers would go to a public gateway.
    let mut requests = vec![request(
        "POST",
        format!("/v1/trunks/{}/suspend", hosts.name()),
        "",
    )];
    requests.extend(paths.into_iter().map(|path| request("DELETE", path, "")));
    requests
}

const SERIAL: &str = "SERIAL";
/// The time until all nodes have applied a change, and legs that were admitted before it have been sent.
const PROPAGATION: Duration = Duration::from_millis(500);
const CHANGE_DURATION: Duration = Duration::from_secs(6);
