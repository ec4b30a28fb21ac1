//! The checks of flows that need the cluster: what their steps name, who may name it, and their prompts.

use std::collections::BTreeSet;

use config::{ResourceSet, Severity};
use node::NodeHandle;
use trunk::{Flow, Kind, Mistake, Name, Owners, Resource, Resources, TargetSpec};

use crate::access::Client;
use crate::http::blocking;
use crate::problem::Problem;
use crate::resources::LISTED_MAX;
use crate::resources::flow_use::FlowUse;
use crate::resources::reserved::{self, OwnAddresses};

/// The mistakes in the steps of a set's flows. To a tenant, only its own resources exist, and those that the flow has.
pub(crate) fn mistakes(
    client: &Client,
    set: &ResourceSet,
    all: &Resources,
) -> Vec<config::Problem> {
    let owners = Owners::after(all, &[]);
    let may_name = |flow: &Name, kind: Kind, name: &Name| {
        let is_known = || all.flows_naming(kind, name).any(|naming| naming == flow);
        all.contains(kind, name) && (client.can_see(owners.of_named(kind, name)) || is_known())
    };
    let is_error = |mistake: &config::Problem| mistake.severity == Severity::Error;
    let mut mistakes = set.flow_mistakes(all, may_name);
    // A name that a tenant can't see may be another's.
    if client.tenant.is_some() || !mistakes.iter().any(is_error) {
        return mistakes;
    }
    let uses = FlowUse::after(all, &set.resources);
    let in_use = set.flow_mistakes(all, |flow, kind, name| {
        may_name(flow, kind, name) || !uses.is_used(flow)
    });
    if !in_use.iter().any(is_error) {
        for mistake in &mut mistakes {
            mistake.severity = Severity::Warning;
        }
    }
    mistakes
}

/// Refuses a set that puts a stored flow into use while it names what does not exist.
pub(crate) fn check_complete(set: &[Resource], all: &Resources) -> Result<(), Problem> {
    let before = FlowUse::after(all, &[]);
    let mut after = None;
    let mut lines = Vec::new();
    for stored in all
        .broken_flows()
        .filter(|flow| !before.is_used(&flow.name))
    {
        let after = after.get_or_insert_with(|| FlowUse::after(all, set));
        if !after.is_used(&stored.name) {
            continue;
        }
        let new: Option<&Flow> = set.iter().find_map(|resource| match resource {
            Resource::Flow(flow) if flow.name == stored.name => Some(flow),
            _ => None,
        });
        for (field, kind, name) in new.unwrap_or(stored).outline().names() {
            if !all.contains(kind, name) && !after.is_in_set(kind, name) {
                let mistake = Mistake::missing(field, kind, name);
                lines.push(format!(
                    "flow {} can't take calls yet: {mistake}; add it first",
                    stored.name
                ));
            }
        }
    }
    if lines.is_empty() {
        return Ok(());
    }
    lines.truncate(LISTED_MAX);
    Err(Problem::invalid_file(lines))
}

/// Refuses a set that mixes a tenant's flow with the resources of others.
pub(crate) fn check_owners(set: &[Resource], all: &Resources) -> Result<(), Problem> {
    let mut lines = Vec::new();
    let mut fields = Vec::new();
    for foreign in Owners::after(all, set)
        .foreign_uses(set)
        .iter()
        .take(LISTED_MAX)
    {
        let kind = set[foreign.position].kind();
        let name = set[foreign.position].name();
        let position = set
            .iter()
            .take(foreign.position)
            .filter(|earlier| earlier.kind() == kind)
            .count();
        let detail = format!("{} ({})", foreign.message, foreign.hint);
        lines.push(format!("{kind} {name}: {}: {detail}", foreign.field));
        fields.push((format!("{kind}[{position}].{}", foreign.field), detail));
    }
    if lines.is_empty() {
        return Ok(());
    }
    let mut problem = Problem::invalid_file(lines);
    for (path, detail) in fields {
        problem = problem.with_field(path, detail);
    }
    Err(problem)
}

/// Why a tenant may not put `new` in place of its flow `old`: each target that it adds and may not name.
pub(crate) fn refused(
    node: &NodeHandle,
    old: &Flow,
    new: &Flow,
    all: &Resources,
    own: &OwnAddresses,
) -> Vec<String> {
    let Some(tenant) = &new.tenant else {
        return Vec::new();
    };
    let size = |flow: &Flow| {
        config::resource_to_json(&Resource::Flow(flow.clone()))
            .to_string()
            .len()
    };
    if size(new) > TENANT_FLOW_BYTES_MAX.max(size(old)) {
        let kib = TENANT_FLOW_BYTES_MAX >> 10;
        return vec![format!(
            "flow {}: steps: a tenant's flow may take {kib} KiB as JSON: shorten it",
            new.name
        )];
    }
    if new.steps.len() > TENANT_STEPS_MAX.max(old.steps.len()) {
        return vec![format!(
            "flow {}: steps: a tenant's flow may have {TENANT_STEPS_MAX} steps: shorten it",
            new.name
        )];
    }
    let known = old.outline().targets;
    let known: BTreeSet<&TargetSpec> = known.iter().map(|(_, target)| target.plain()).collect();
    let trunks = all
        .mentions(Kind::Tenant, tenant)
        .filter(|by| by.kind == Kind::Trunk);
    let trunks: Vec<_> = trunks
        .filter_map(|by| all.trunks.get(by.name.as_str()))
        .take(TRUNKS_TRIED_MAX)
        .collect();
    let why = |target: &TargetSpec| match target {
        TargetSpec::Trunk { name, .. } if all.trunks.get(name)?.tenant != new.tenant => {
            Some(format!("{target} {}", trunk::Barred::Customer))
        }
        TargetSpec::Stream(url) | TargetSpec::Lookup(url) => {
            reserved::refused_host(node, url.host().as_ref())
        }
        TargetSpec::Sip(_) | TargetSpec::Srv(_) if trunks.is_empty() => Some(format!(
            "the tenant {tenant} has no trunk that could call {target}"
        )),
        // One trunk is enough: each call checks the address again, for its own trunk.
        _ => {
            let refusals = trunks
                .iter()
                .map(|trunk| reserved::refused_target(node, target, trunk, all, own));
            refusals.collect::<Option<Vec<_>>>()?.pop()
        }
    };
    let targets = new.outline().targets;
    let added = targets
        .iter()
        .filter(|(_, target)| !known.contains(target.plain()));
    let lines = added.filter_map(|(field, target)| {
        Some(format!(
            "flow {}: {field}: {}",
            new.name,
            why(target.plain())?
        ))
    });
    lines.take(LISTED_MAX).collect()
}

/// Refuses to delete what the steps of a flow in use name. Returns a warning for each other flow that names it.
pub(crate) fn check_unnamed(
    kind: Kind,
    name: &str,
    all: &Resources,
) -> Result<Vec<String>, Problem> {
    let Ok(name) = Name::new(name) else {
        return Ok(Vec::new());
    };
    let uses = FlowUse::after(all, &[]);
    let owners = Owners::after(all, &[]);
    // A tenant can put its flow into use at any time, and by then another tenant may have a trunk of this name.
    let needs_it = |flow: &&Name| {
        uses.is_used(flow) || (kind != Kind::Flow && owners.of_named(Kind::Flow, flow).is_some())
    };
    let (needing, unused): (Vec<&Name>, Vec<&Name>) = all
        .flows_naming(kind, &name)
        .filter(|flow| kind != Kind::Flow || **flow != name)
        .partition(needs_it);
    let flows: Vec<&str> = needing
        .into_iter()
        .take(LISTED_MAX)
        .map(Name::as_str)
        .collect();
    if flows.is_empty() || !all.contains(kind, &name) {
        let warning = |flow: &Name| {
            format!("flow {flow} still names {kind} {name}: change or delete that flow")
        };
        return Ok(unused.into_iter().take(LISTED_MAX).map(warning).collect());
    }
    Err(Problem::conflict(format!(
        "{kind} {name} is named by flow {}: change those steps first",
        flows.join(", ")
    )))
}

/// Refuses a prompt that can't be played for a tenant.
pub(crate) async fn check_prompt(
    node: &NodeHandle,
    tenant: Option<&Name>,
    field: &str,
    name: &str,
) -> Result<(), Problem> {
    let is_uploaded = node.cluster().read(|state| {
        state
            .prompts()
            .played(tenant.map(Name::as_str), name)
            .is_some()
    });
    if is_uploaded
        || without_file(node, BTreeSet::from([name.to_owned()]))
            .await
            .is_empty()
    {
        return Ok(());
    }
    let detail = format!("there is no prompt `{}`: upload it", trunk::clipped(name));
    Err(Problem::field(field, detail))
}

/// Those of some prompts that have no file on this node. None is reported if the folder can't be asked.
pub(super) async fn without_file(
    node: &NodeHandle,
    mut prompts: BTreeSet<String>,
) -> BTreeSet<String> {
    let Some(folder) = node.config().prompts.clone() else {
        return BTreeSet::new();
    };
    if prompts.is_empty() {
        return prompts;
    }
    let check = blocking::run(move || {
        prompts.retain(|name| !folder.join(name).is_file());
        prompts
    });
    tokio::time::timeout(FOLDER_TIMEOUT, check)
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default()
}

/// Each call that enters a flow reads all its steps.
const TENANT_FLOW_BYTES_MAX: usize = 32 << 10;
/// Steps that take no time are run within one event of the call.
const TENANT_STEPS_MAX: usize = 100;
/// The trunks of a tenant for which a new SIP target is tried.
const TRUNKS_TRIED_MAX: usize = 16;
const FOLDER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
