//! The whole cluster at a glance, in one small response.

use std::cmp::Reverse;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::State as Replicated;
use node::NodeHandle;
use serde::Serialize;
use trunk::{Name, Scope};
use utoipa::ToSchema;

use crate::access::Client;
use crate::billing::statement::rounding::to_minor;
use crate::nodes::status::{ShardRow, Status, status_of};
use crate::resources::precedence;
use crate::trunks::quality::{self, GatewayQuality};
use crate::view::TenantView;

/// The whole cluster, or what of it is a tenant's.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Overview {
    calls: CallCounts,
    /// The trunks and gateways with the most calls
    busiest: Vec<Busy>,
    /// The gateways with the most attempts in the last hour
    quality: Vec<GatewayQuality>,
    trunks: usize,
    gateways: usize,
    numbers: usize,
    status: Status,
    alerts: Vec<Alert>,
    /// What stops the calls of the client's tenant: suspension, or balance if that is used up
    blocked_by: Vec<&'static str>,
}

/// Call counts.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct CallCounts {
    answered: usize,
    ringing: usize,
    /// The callers in queues, also while a target rings for them. They are among `answered`
    queued: usize,
    /// The number of CDRs ever written plus live calls; its increase between two requests is the number of new calls
    placed: Option<u64>,
}

/// A trunk or gateway, and how much of its limit is used.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Busy {
    /// trunk or gateway
    kind: &'static str,
    name: String,
    used: u64,
    limit: Option<u32>,
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
pub(crate) struct Alert {
    /// bad or note
    level: String,
    /// cluster, node, gateway, sink, flow, group, member, trunk or tenant
    kind: &'static str,
    name: Option<String>,
    what: String,
}

impl Alert {
    /// The tenant that it is about, or that owns its gateway, flow, group or member.
    pub(crate) fn tenant(&self, resources: &trunk::Resources) -> Option<Name> {
        let name = self.name.as_deref()?;
        match self.kind {
            "tenant" => Name::new(name).ok(),
            "gateway" => resources.gateways.get(name)?.tenant.clone(),
            "member" => resources
                .tenant_of_member(resources.members.get(name)?)
                .cloned(),
            "group" => resources.groups.get(name)?.tenant.clone(),
            "flow" => resources.flows.get(name)?.tenant.clone(),
            _ => None,
        }
    }
}

/// GET /v1/overview.
pub(crate) async fn overview(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
) -> Json<Overview> {
    let mut status = status_of(&node);
    let alerts = most_urgent(alerts(&node, &client, &status));
    if client.tenant.is_some() {
        status = status.for_tenants();
    }
    let view = TenantView::of(&node, &client);
    Json(node.cluster().read(|state| {
        let resources = state.resources();
        let own = || {
            resources
                .trunks
                .values()
                .filter(|trunk| client.can_see(trunk.tenant.as_ref()))
        };
        let [ringing, answered] = match &view {
            Some(view) => view.call_counts(
                state,
                &own().map(|trunk| trunk.name.clone()).collect::<Vec<_>>(),
            ),
            None => state.call_counts().of_tenants(|_| true),
        };
        let count = ringing + answered;
        let ended = state
            .skipped(cluster::Sequence::Cdrs)
            .lines_up_to(state.cdrs_made());
        let placed = client.tenant.is_none().then(|| ended + count as u64);
        Overview {
            calls: CallCounts {
                answered,
                ringing,
                queued: queued_callers(state, view.as_ref()),
                placed,
            },
            busiest: busiest(state, &client),
            quality: quality::busiest(state, &client, ROWS_MAX),
            trunks: if client.tenant.is_none() {
                resources.trunks.len()
            } else {
                own().count()
            },
            gateways: resources
                .gateways
                .values()
                .filter(|gateway| client.can_see(gateway.tenant.as_ref()))
                .count(),
            numbers: match client.tenant {
                None => resources.numbers.len(),
                Some(_) => own()
                    .map(|trunk| resources.count_numbers_of(&trunk.name))
                    .sum(),
            },
            status,
            alerts,
            blocked_by: match &client.tenant {
                Some(tenant) => blocked_by(state, tenant),
                None => Vec::new(),
            },
        }
    }))
}

/// The reasons why a tenant's calls are refused. These are not alerts, since the provider has intended them.
fn blocked_by(state: &Replicated, name: &Name) -> Vec<&'static str> {
    let mut causes = Vec::new();
    let Some(tenant) = state.resources().tenants.get(name) else {
        return causes;
    };
    if tenant.suspended {
        causes.push("suspension");
    }
    if let Some(credit) = tenant.credit {
        // What live calls have reserved may come back, so it counts as left.
        let (money, currency) = match state.balance(name) {
            Some(balance) => (i128::from(balance.money.0), balance.currency.as_str()),
            None => (0, ""),
        };
        if to_minor(money + i128::from(credit.0), currency) <= 0 {
            causes.push("balance");
        }
    }
    causes
}

/// The alerts that fit the response. The bad ones come first, because clients judge the cluster by this list.
fn most_urgent(mut alerts: Vec<Alert>) -> Vec<Alert> {
    alerts.sort_by_key(|alert| alert.level != "bad");
    alerts.truncate(ALERTS_MAX);
    alerts
}

/// The number of callers in the queues that the client may see.
fn queued_callers(state: &Replicated, view: Option<&TenantView>) -> usize {
    let callers = state.queued().into_iter();
    callers
        .filter(|(call, queued)| view.is_none_or(|view| view.has_trunk(*call, &queued.queue.trunk)))
        .count()
}

/// The alerts that the client may see.
pub(crate) fn alerts(node: &NodeHandle, client: &Client, status: &Status) -> Vec<Alert> {
    let mut alerts = Vec::new();
    if client.tenant.is_none() {
        alerts = node_alerts(status);
        let without_majority = status.shards.iter().filter(|shard| !shard.majority);
        alerts.extend(without_majority.map(shard_alert));
    }
    alerts.extend(node.cluster().read(|state| resource_alerts(state, client)));
    alerts.extend(node.cluster().read(|state| group_alerts(state, client)));
    let raised = node.cluster().read(|state| state.tenant_alerts().clone());
    for raised in raised.values() {
        if !client.can_see(Some(&raised.tenant)) {
            continue;
        }
        let level = if raised.kind == cluster::AlertKind::LowBalance {
            "note"
        } else {
            "bad"
        };
        alerts.push(alert(
            level,
            "tenant",
            Some(raised.tenant.as_str()),
            &raised.message(),
        ));
    }
    // A customer must not learn which of its calls are free.
    if client.tenant.is_none() {
        let unpriced = node.cluster().read(|state| state.unpriced_calls().clone());
        alerts.extend(
            unpriced
                .values()
                .map(|call| alert("bad", "trunk", Some(&call.trunk), &call.message())),
        );
    }
    alerts
}

fn shard_alert(shard: &ShardRow) -> Alert {
    let nodes = shard
        .nodes
        .iter()
        .map(u64::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let what = format!(
        "shard {} has no majority: calls of its dead nodes wait until most of nodes {nodes} run",
        shard.id
    );
    Alert {
        level: "bad".to_owned(),
        kind: "cluster",
        name: None,
        what,
    }
}

/// The trunks and gateways with the most calls, and their limits.
fn busiest(state: &Replicated, client: &Client) -> Vec<Busy> {
    let is_visible = |scope: &Scope| match scope {
        Scope::Trunk(name) | Scope::PaidLegs(name) => client.can_see_trunk(name, state.resources()),
        Scope::Gateway(name) => client.can_see_gateway(name, state.resources()),
        Scope::Member(_) | Scope::Group(_) => false,
    };
    let used = state.slots_used().map(|(scope, used)| (scope, used as u64));
    let mut rows: Vec<(&Scope, u64)> = used.filter(|(scope, _)| is_visible(scope)).collect();
    rows.sort_by_key(|(_, used)| Reverse(*used));
    let row = |(scope, used): (&Scope, u64)| Busy {
        kind: scope.kind(),
        name: scope.name().to_string(),
        used,
        limit: state.resources().concurrent(scope),
    };
    rows.into_iter().take(ROWS_MAX).map(row).collect()
}

/// Alerts about the cluster and its nodes.
fn node_alerts(status: &Status) -> Vec<Alert> {
    let mut alerts = Vec::new();
    if !status.quorum {
        alerts.push(alert("bad", "cluster", None, &status.message));
    }
    if let Some(warning) = &status.warning {
        alerts.push(alert("bad", "cluster", None, warning));
    }
    for node in status.nodes.iter() {
        for problem in &node.problems {
            alerts.push(alert(
                &problem.level,
                "node",
                node.name.as_deref(),
                &problem.message,
            ));
        }
        let level = match node.state.as_str() {
            "ready" => continue,
            "dead" | "silent" | "not ready" => "bad",
            _ => "note",
        };
        alerts.push(alert(
            level,
            "node",
            Some(node.name.as_deref().unwrap_or_default()),
            &node.state,
        ));
    }
    alerts
}

/// Alerts about trunks, gateways and sinks.
fn resource_alerts(state: &Replicated, client: &Client) -> Vec<Alert> {
    let resources = state.resources();
    let mut alerts = Vec::new();
    if state.targets_down() > 0 {
        let gateways = resources
            .gateways
            .iter()
            .filter(|(_, gateway)| client.can_see(gateway.tenant.as_ref()));
        for (name, gateway) in gateways {
            if let Some(target) = gateway
                .targets
                .iter()
                .find(|target| state.down(target).is_some())
            {
                alerts.push(alert(
                    "bad",
                    "gateway",
                    Some(name.as_str()),
                    &format!("{target} does not answer"),
                ));
            }
        }
    }
    alerts.extend(
        quality::alerts(state, client)
            .map(|(name, what)| alert("bad", "gateway", Some(name.as_str()), &what)),
    );
    let fails =
        |name: &&Name| client.tenant.is_none() && state.sink(name).is_some_and(|sink| sink.fails);
    for name in resources.sinks.keys().filter(fails) {
        alerts.push(alert(
            "bad",
            "sink",
            Some(name.as_str()),
            "takes no call detail records",
        ));
    }
    alerts.truncate(ROWS_MAX);
    for flow in resources
        .broken_flows()
        .filter(|flow| client.can_see(flow.tenant.as_ref()))
        .take(ROWS_MAX)
    {
        if let Some(mistake) = flow
            .mistakes(|kind, name| resources.contains(kind, name))
            .first()
        {
            alerts.push(alert(
                "bad",
                "flow",
                Some(flow.name.as_str()),
                &format!("{mistake}; correct that step"),
            ));
        }
    }
    // Only the provider can resolve these.
    if client.tenant.is_none() {
        for trunk in trunk::DialPlan::trunks_with_hidden_extensions(resources).take(ROWS_MAX) {
            if let Some(warning) = precedence::hidden_extensions(resources, trunk) {
                let what = format!("{}; {}", warning.found, warning.advice);
                alerts.push(alert("bad", "trunk", Some(trunk.name.as_str()), &what));
            }
        }
    }
    alerts
}

/// Alerts about groups and members whose callers nobody can answer.
fn group_alerts(state: &Replicated, client: &Client) -> Vec<Alert> {
    let what = "callers wait, and nobody is ready and reachable";
    let mut alerts = Vec::new();
    for (scope, demand) in cluster::Demand::all(state, client.tenant.as_ref()) {
        if demand.is_unattended {
            alerts.push(alert(
                "bad",
                scope.kind(),
                Some(scope.name().as_str()),
                what,
            ));
        }
    }
    alerts.truncate(ROWS_MAX);
    alerts
}

fn alert(level: &str, kind: &'static str, name: Option<&str>, what: &str) -> Alert {
    Alert {
        level: level.to_owned(),
        kind,
        name: name.map(str::to_owned),
        what: what.to_owned(),
    }
}

const ROWS_MAX: usize = 25;
const ALERTS_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_never_displace_a_bad_alert() {
        let low_balance = |at| alert("note", "tenant", Some(&format!("t{at}")), "low balance");
        let fraud = alert("bad", "tenant", Some("zoo"), "spends too fast");
        let unpriced = alert("bad", "trunk", Some("bakery"), "a call has no price");
        let mut all: Vec<Alert> = (0..100).map(low_balance).collect();
        all.extend([fraud.clone(), unpriced.clone()]);

        let mut expected = vec![fraud, unpriced];
        expected.extend((0..98).map(low_balance));
        assert_eq!(most_urgent(all), expected);
    }
}
