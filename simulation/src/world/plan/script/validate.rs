//! Refuses hand-written conversations that the parties can't play or the oracle can't judge.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use thiserror::Error;

use super::feature::{Feature, Features, Scope};
use super::{Script, Step, TenantScript};
use crate::world::plan::centre::CentreError;
use crate::world::plan::script::RING;
use crate::world::plan::stored::Line;
use crate::world::plan::{self, Plan};

/// A mistake in a plan's conversations, with its location.
#[derive(Debug, PartialEq, Error)]
pub enum ConversationsError {
    /// The contact centre is invalid.
    #[error("centre: {0}")]
    Centre(#[from] CentreError),
    /// A tenant is invalid.
    #[error("tenant {tenant}: {cause}")]
    Tenant {
        /// The tenant's index.
        tenant: usize,
        /// The mistake.
        cause: TenantError,
    },
    /// One of a tenant's conversations is invalid.
    #[error("tenant {tenant}, conversation {id}: {cause}")]
    Script {
        /// The tenant's index.
        tenant: usize,
        /// The conversation's id.
        id: u8,
        /// The mistake.
        cause: ScriptError,
    },
}

/// A mistake in a tenant's own keys.
#[derive(Debug, PartialEq, Error)]
pub enum TenantError {
    #[error("it has no conversation; add one, or remove the tenant")]
    NoConversation,
    #[error("`{key}`: {cause}")]
    Features {
        key: &'static str,
        cause: FeatureError,
    },
    #[error("`{key}`: `{}` needs `{setting} = true` in [plan.deployment]", .feature.name())]
    MissingSetting {
        key: &'static str,
        feature: Feature,
        setting: &'static str,
    },
    #[error("`{key}`: `{}` and the trunk's `direct` exclude each other; keep one", .feature.name())]
    NeedsRelay { key: &'static str, feature: Feature },
}

/// A mistake in one conversation.
#[derive(Debug, PartialEq, Error)]
pub enum ScriptError {
    #[error("the id is used twice; each needs its own, from 0 to {}", ID_MAX)]
    DuplicateId,
    #[error("the id is out of range; allowed: 0 to {}", ID_MAX)]
    IdRange,
    #[error("`rings` is {}; allowed: less than {}", .rings.write(), RING.write())]
    RingsTooLong { rings: Duration },
    #[error(
        "`servers`: no node has {server}; allowed with `homes = {homes}` and `nodes = {nodes}`: {allowed:?}"
    )]
    UnknownServer {
        server: IpAddr,
        homes: u8,
        nodes: u64,
        allowed: Vec<IpAddr>,
    },
    #[error("`features`: {0}")]
    Features(FeatureError),
    #[error("`features`: a call from the PBX has no route: {0}")]
    OutgoingRoute(FeatureError),
    #[error("`steps` are not in the order of their times; sort them")]
    Unsorted,
    #[error("it has {transfers} transfers; allowed: at most {}", TRANSFERS_MAX)]
    TooManyTransfers { transfers: usize },
    #[error("step `{step}`: {cause}")]
    Step { step: String, cause: StepError },
}

/// A mistake in one step of a conversation.
#[derive(Debug, PartialEq, Error)]
pub enum StepError {
    #[error(transparent)]
    Features(#[from] FeatureError),
    #[error("the variant is out of range; allowed: 0 to {}", VARIANT_MAX)]
    VariantRange,
    #[error("only a transfer has features after its variant: {transfers}")]
    RouteWithoutTransfer { transfers: Features },
}

/// A mistake in a list of features.
#[derive(Debug, PartialEq, Error)]
pub enum FeatureError {
    #[error("`{}` and `{}` exclude each other; keep one", .first.name(), .second.name())]
    Exclusive { first: Feature, second: Feature },
    #[error("`{}` belongs to a {}; allowed here: {allowed}", .feature.name(), .feature.scope_name())]
    WrongScope { feature: Feature, allowed: Features },
}

/// Checks the tenants and their conversations. The error names the first mistake and what is allowed.
pub(crate) fn validate(plan: &Plan) -> Result<(), ConversationsError> {
    if let Some(centre) = &plan.centre {
        centre.validate(plan)?;
    }
    let mut ids = BTreeSet::new();
    for (index, tenant) in plan.tenants.iter().enumerate() {
        check_tenant(plan, tenant).map_err(|cause| ConversationsError::Tenant {
            tenant: index,
            cause,
        })?;
        for script in &tenant.conversations {
            let locate = |cause| ConversationsError::Script {
                tenant: index,
                id: script.id,
                cause,
            };
            if !ids.insert(script.id) {
                return Err(locate(ScriptError::DuplicateId));
            }
            check_script(plan, script).map_err(locate)?;
        }
    }
    Ok(())
}

fn check_tenant(plan: &Plan, tenant: &TenantScript) -> Result<(), TenantError> {
    if tenant.conversations.is_empty() {
        return Err(TenantError::NoConversation);
    }
    for (key, features, scope) in [
        ("trunk", &tenant.trunk, Scope::Trunk),
        ("carrier", &tenant.carrier, Scope::Gateway),
        ("second_carrier", &tenant.second_carrier, Scope::Gateway),
    ] {
        check_features(features, &[Scope::Party, scope])
            .map_err(|cause| TenantError::Features { key, cause })?;
        for &feature in &features.0 {
            if let Some(setting) = missing_setting(plan, feature) {
                return Err(TenantError::MissingSetting {
                    key,
                    feature,
                    setting,
                });
            }
            if tenant.trunk.has(Feature::Direct) && feature.needs_relay() {
                return Err(TenantError::NeedsRelay { key, feature });
            }
        }
    }
    Ok(())
}

/// The key of the deployment that a feature needs and the plan lacks.
fn missing_setting(plan: &Plan, feature: Feature) -> Option<&'static str> {
    let deployment = plan.deployment;
    match feature {
        Feature::Tcp if !deployment.tcp && plan.variety.tcp == 0 => Some("tcp"),
        Feature::Tls | Feature::Srtp if !deployment.tls => Some("tls"),
        Feature::Ipv6 if !deployment.ipv6 => Some("ipv6"),
        Feature::SecondInterface if !deployment.second_interface => Some("second_interface"),
        Feature::Nat if !deployment.nat => Some("nat"),
        _ => None,
    }
}

fn check_script(plan: &Plan, script: &Script) -> Result<(), ScriptError> {
    if script.id > ID_MAX {
        return Err(ScriptError::IdRange);
    }
    // A flow gives up on a target after this time, and the oracle a second later.
    if script.rings >= RING {
        return Err(ScriptError::RingsTooLong {
            rings: script.rings,
        });
    }
    check_servers(plan, script)?;
    check_features(&script.features, &[Scope::Call, Scope::Route])
        .map_err(ScriptError::Features)?;
    if script.is_outgoing() {
        check_features(&script.features, &[Scope::Call]).map_err(ScriptError::OutgoingRoute)?;
    }
    if !script.steps.is_sorted_by_key(|step| step.after) {
        return Err(ScriptError::Unsorted);
    }
    let transfers = script
        .steps
        .iter()
        .filter(|step| step.action.is_transfer())
        .count();
    if transfers > TRANSFERS_MAX {
        return Err(ScriptError::TooManyTransfers { transfers });
    }
    for step in &script.steps {
        check_step(step).map_err(|cause| ScriptError::Step {
            step: step.write(),
            cause,
        })?;
    }
    Ok(())
}

fn check_servers(plan: &Plan, script: &Script) -> Result<(), ScriptError> {
    let allowed: Vec<IpAddr> = (0..plan.homes)
        .map(plan::home)
        .chain((1..=plan.nodes).map(plan::node))
        .collect();
    for &server in &script.servers {
        if !allowed.contains(&server) {
            return Err(ScriptError::UnknownServer {
                server,
                homes: plan.homes,
                nodes: plan.nodes,
                allowed,
            });
        }
    }
    Ok(())
}

fn check_step(step: &Step) -> Result<(), StepError> {
    check_scope(step.action, &[Scope::Action])?;
    if step.variant > VARIANT_MAX {
        return Err(StepError::VariantRange);
    }
    if !step.action.is_transfer() && !step.route.0.is_empty() {
        let transfers = Feature::all().filter(|action| action.is_transfer());
        return Err(StepError::RouteWithoutTransfer {
            transfers: Features(transfers.collect()),
        });
    }
    check_features(&step.route, &[Scope::Route])?;
    Ok(())
}

fn check_features(features: &Features, scopes: &[Scope]) -> Result<(), FeatureError> {
    for &feature in &features.0 {
        check_scope(feature, scopes)?;
        let mut earlier = features.0.range(..feature);
        if let Some(&other) = earlier.find(|other| feature.is_alternative_to(**other)) {
            return Err(FeatureError::Exclusive {
                first: other,
                second: feature,
            });
        }
    }
    Ok(())
}

fn check_scope(feature: Feature, scopes: &[Scope]) -> Result<(), FeatureError> {
    if scopes.contains(&feature.scope()) {
        return Ok(());
    }
    let allowed = Feature::all().filter(|other| scopes.contains(&other.scope()));
    Err(FeatureError::WrongScope {
        feature,
        allowed: Features(allowed.collect()),
    })
}

/// There are tones for eight conversations.
const ID_MAX: u8 = 7;
/// A telephone number has one digit for its route, and the call itself has route 0.
const TRANSFERS_MAX: usize = 9;
/// A hold adds 2 to its variant.
const VARIANT_MAX: u8 = u8::MAX - 2;

#[cfg(test)]
mod tests {
    use super::validate;
    use crate::world::plan::script::retain_parts;
    use crate::{Cut, Plan};

    const PLAN: &str = "homes = 2\n[[tenants]]\ntrunk = ''\ncarrier = ''\nsecond_carrier = ''\n\
        [[tenants.conversations]]\nid = 0\nat = '4000 ms'\nrings = '500 ms'\nfeatures = ''\n\
        servers = ['10.0.9.1', '10.0.0.3']\nsteps = []";

    /// Reads `PLAN` with one line replaced.
    fn edited(new: &str) -> Result<Plan, toml::de::Error> {
        let (key, _) = new.split_once('=').expect("a key and a value");
        let lines: Vec<&str> = PLAN
            .lines()
            .map(|line| if line.starts_with(key) { new } else { line })
            .collect();
        toml::from_str(&lines.join("\n"))
    }

    #[test]
    fn drawn_and_shrunk_plans_are_valid() {
        for seed in 0..300 {
            let mut plan = Plan::of(seed, &Cut::default());
            assert_eq!(validate(&plan), Ok(()), "seed {seed}");
            retain_parts(&mut plan, |index| index % 3 != 1);
            assert_eq!(validate(&plan), Ok(()), "seed {seed}, shrunk");
        }
    }

    #[test]
    fn a_mistake_is_refused_with_its_cause() {
        let many = format!("steps = {:?}", ["1 ms: blind 1"; 10]);
        for (line, cause) in [
            (
                "trunk = 'queue'",
                "tenant 0: `trunk`: `queue` belongs to a route",
            ),
            ("carrier = 'file'", "`file` belongs to a trunk"),
            (
                "trunk = 'info inband'",
                "`info` and `inband` exclude each other",
            ),
            ("trunk = 'direct opus'", "`direct` exclude each other"),
            ("trunk = 'srtp'", "needs `tls = true`"),
            (
                "features = 'hold'",
                "conversation 0: `features`: `hold` belongs to a step",
            ),
            ("features = 'outgoing placed'", "exclude each other"),
            ("features = 'outgoing menu'", "has no route"),
            ("id = 8", "allowed: 0 to 7"),
            ("homes = 0", "no node has 10.0.9.1"),
            ("rings = '70000 ms'", "less than 3000 ms"),
            ("steps = ['1 ms: queue 1']", "`queue` belongs to a route"),
            ("steps = ['1 ms: hold 254']", "allowed: 0 to 253"),
            ("steps = ['1 ms: hold 1 queue']", "only a transfer"),
            ("steps = ['2 ms: hold 1', '1 ms: digit 1']", "sort them"),
            (many.as_str(), "10 transfers"),
        ] {
            let plan = edited(line).expect("a plan");
            let error = validate(&plan).expect_err(line).to_string();
            assert!(error.contains(cause), "{line}: {error}");
        }
    }

    #[test]
    fn ids_are_unique_across_tenants() {
        let mut plan = edited("id = 7").expect("a plan");
        assert_eq!(validate(&plan), Ok(()));
        plan.tenants.extend_from_within(..);
        let error = validate(&plan).expect_err("a duplicate id").to_string();
        assert!(
            error.starts_with("tenant 1, conversation 7: the id is used twice"),
            "{error}"
        );
    }

    #[test]
    fn an_unknown_feature_is_refused_with_the_valid_names() {
        for line in [
            "features = 'menu qeue'",
            "steps = ['1 ms: qeue 1']",
            "steps = ['1 ms: blind 1 qeue']",
        ] {
            let error = edited(line).expect_err(line).to_string();
            assert!(
                error.contains("unknown feature `qeue`") && error.contains(" queue "),
                "{error}"
            );
        }
    }
}
