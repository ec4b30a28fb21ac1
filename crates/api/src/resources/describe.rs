//! The status that `describe` adds to a resource.

use cluster::Usage;
use node::NodeHandle;
use serde_json::{Value, json};
use trunk::{Party, Resource, Scope};

use crate::view::{self, TenantView};

/// A resource's status: calls and rates in use, and recent failures.
pub(super) fn status(
    node: &NodeHandle,
    resource: &Resource,
    view: Option<&TenantView>,
) -> Vec<(&'static str, Value)> {
    let (scope, trunk) = match resource {
        Resource::Trunk(trunk) => (Scope::Trunk(trunk.name.clone()), Some(trunk.name.clone())),
        Resource::Gateway(gateway) => (Scope::Gateway(gateway.name.clone()), None),
        Resource::Number(trunk::Number {
            trunk: Some(trunk), ..
        }) => (Scope::Trunk(trunk.clone()), Some(trunk.clone())),
        Resource::Sink(sink) => return crate::resources::sinks::status(node, sink),
        Resource::Tenant(tenant) => {
            let channels = node
                .cluster()
                .read(|state| state.tenant_channels(&tenant.name));
            return crate::billing::balances::of(node, &tenant.name)
                .map(|balance| ("balance", json!(balance)))
                .into_iter()
                .chain(channels.map(|slots| ("in_use", json!({ "slots": slots }))))
                .collect();
        }
        _ => return Vec::new(),
    };
    let (usage, live) = node
        .cluster()
        .read(|state| (state.usage(&scope), state.live()));
    let has = |party: &Party| party.scope() == scope;
    let calls = live
        .iter()
        .map(cluster::LiveCall::parties)
        .filter(|(caller, callee)| has(caller) || callee.is_some_and(has))
        .count();
    let Usage {
        concurrent,
        paid_legs,
        second,
        minute,
        hour,
        day,
        week,
    } = usage;
    let mut fields = Vec::new();
    match resource {
        Resource::Trunk(trunk) => fields.push((
            "registrations",
            crate::trunks::registrations::of_trunk(node, trunk),
        )),
        Resource::Gateway(gateway) => fields.push((
            "registrations",
            crate::trunks::registrations::of_gateway(node, gateway),
        )),
        _ => {}
    }
    fields.push((
        "health",
        node.cluster()
            .read(|state| crate::trunks::health::of(state, resource)),
    ));
    fields.push((
        "in_use",
        json!({
            "calls": calls, "slots": concurrent, "paid_legs": paid_legs,
            "second": second, "minute": minute, "hour": hour, "day": day, "week": week,
        }),
    ));
    if let Scope::Gateway(name) = &scope {
        fields.push((
            "last_hour",
            json!(
                node.cluster()
                    .read(|state| crate::trunks::quality::of(state, name))
            ),
        ));
        fields.push((
            "recent_failures",
            crate::trunks::quality::recent_failures(node, name, view),
        ));
        return fields;
    }
    let filter = cluster::CdrFilter {
        trunk: trunk.map(|name| name.to_string()),
        limit: Some(200),
        ..cluster::CdrFilter::default()
    };
    let records = view::latest_records(node, filter, view);
    let failed = records
        .iter()
        .filter_map(crate::trunks::quality::unanswered);
    fields.push(("recent_failures", failed.rev().take(5).collect()));
    fields
}
