//! Whether each trunk can make emergency calls, and has a bound on what it spends.

use trunk::{Resources, Trunk};

use super::{Finding, Outcome, listed};

pub(super) fn emergency(resources: &Resources) -> Finding {
    if resources.trunks.is_empty() {
        let found = "the cluster has no trunk".to_owned();
        return Finding::new(
            "emergency",
            Outcome::Unknown,
            found,
            "apply your resources, and check again",
        );
    }
    let mut names = Vec::new();
    for trunk in resources.trunks.values() {
        if config::emergency_problem(resources, trunk).is_some() {
            names.push(&trunk.name);
        }
    }
    let Some(first) = names.first() else {
        let found = "the emergency numbers of each trunk lead to a gateway".to_owned();
        return Finding::new("emergency", Outcome::Ok, found, "");
    };
    let found = format!(
        "some emergency numbers lead to no gateway from these trunks: {}",
        listed(&names)
    );
    let advice = format!("`banyan doctor {first}` names the numbers and the fix");
    Finding::new("emergency", Outcome::Failed, found, advice)
}

pub(super) fn spending(resources: &Resources) -> Vec<Finding> {
    let mut unpriced = Vec::new();
    let mut unbounded = Vec::new();
    let mut uncapped = Vec::new();
    for trunk in resources.trunks.values() {
        if !trunk.destinations.pstn {
            continue;
        }
        if has_capped_tenant(resources, trunk) {
            if trunk.tariff.is_none() {
                unpriced.push(&trunk.name);
            }
        } else if has_bounded_legs(resources, trunk) {
            uncapped.push(&trunk.name);
        } else {
            unbounded.push(&trunk.name);
        }
    }

    let mut findings = Vec::new();
    if !unpriced.is_empty() {
        let found = format!(
            "their tenant's cap or credit does not limit these trunks: {}",
            listed(&unpriced)
        );
        findings.push(Finding::new(
            "spending",
            Outcome::Failed,
            found,
            "give each a tariff",
        ));
    }
    if !unbounded.is_empty() {
        let found = format!(
            "neither money nor channels are limited for these trunks: {}",
            listed(&unbounded)
        );
        findings.push(Finding::new(
            "spending",
            Outcome::Failed,
            found,
            format!(
                "set limits.concurrent, and limits.paid_legs where REFER is allowed; {CAP_ADVICE}"
            ),
        ));
    }
    if !uncapped.is_empty() {
        let found = format!(
            "channels are limited, but not money, for these trunks: {}",
            listed(&uncapped)
        );
        findings.push(Finding::new("spending", Outcome::Todo, found, CAP_ADVICE));
    }
    if findings.is_empty() && !resources.trunks.is_empty() {
        let found = "a cap or credit limits each trunk that may call a carrier".to_owned();
        findings.push(Finding::new("spending", Outcome::Ok, found, ""));
    }
    findings
}

/// A transfer frees its channel, while its legs to carriers continue.
fn has_bounded_legs(resources: &Resources, trunk: &Trunk) -> bool {
    let may_transfer = trunk.access.methods.iter().any(|method| method == "REFER");
    let has_channel_limit =
        trunk.limits.concurrent.is_some() || resources.tenant_limit(&trunk.name).is_some();
    has_channel_limit && (!may_transfer || trunk.limits.paid_legs.is_some())
}

fn has_capped_tenant(resources: &Resources, trunk: &Trunk) -> bool {
    let Some(tenant) = trunk
        .tenant
        .as_ref()
        .and_then(|name| resources.tenants.get(name))
    else {
        return false;
    };
    tenant.credit.is_some() || tenant.cap_per_hour.is_some() || tenant.cap_per_day.is_some()
}

const CAP_ADVICE: &str = "give each a tariff, and a tenant with cap_per_day or credit";
