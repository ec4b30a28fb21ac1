//! The status and reason with which a limit refuses a call. `apply` writes them into the CDR, and `call` into the response.

use trunk::settings::Answers;
use trunk::{Plan, Reject, Resources, Scope, Side, Slot};

use crate::{Limited, LimitedBy};

/// How a limit refuses a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The SIP status.
    pub status: u16,
    /// The reason, beginning with the name of the setting.
    pub text: String,
    /// Retry-After, in seconds.
    pub retry_after_s: Option<u32>,
    /// The Q.850 cause.
    pub q850: Option<u8>,
}

impl Refusal {
    fn new(status: u16, text: impl Into<String>) -> Refusal {
        Refusal {
            status,
            text: text.into(),
            retry_after_s: None,
            q850: None,
        }
    }

    fn retry_after(self, seconds: u32) -> Refusal {
        Refusal {
            retry_after_s: Some(seconds),
            ..self
        }
    }

    fn cause(self, q850: u8) -> Refusal {
        Refusal {
            q850: Some(q850),
            ..self
        }
    }
}

/// The refusal for a limit: the default, or the one that the limit's owner configured.
pub fn refusal(limited: &Limited, resources: &Resources, plan: &Plan) -> Refusal {
    let Limited {
        kind,
        scope,
        limit,
        egress,
        ..
    } = limited;
    match kind {
        LimitedBy::Concurrent => {
            let side = if *egress { Side::Egress } else { Side::Ingress };
            let text = format!("limits.concurrent: {scope} carries {limit} calls already");
            let owner = owner(limited, side, plan).map(|owner| resources.full(owner, side));
            match &owner {
                Some(Reject::Full { answers, .. }) => full(text, side, answers),
                _ => full(text, side, &Answers::default()),
            }
        }
        LimitedBy::TenantConcurrent => full_tenant(limited, resources, plan),
        // These name nobody, because the caller may be another tenant.
        LimitedBy::MemberBusy => busy_members(resources, plan),
        LimitedBy::NoMember => Refusal::new(480, "member: none is available").cause(20),
        LimitedBy::PaidLegs => Refusal::new(
            503,
            format!("limits.paid_legs: {scope} has {limit} legs to carriers already"),
        )
        .cause(34),
        LimitedBy::Second
        | LimitedBy::Minute
        | LimitedBy::Hour
        | LimitedBy::Day
        | LimitedBy::Week => window(limited),
        // The caller must not learn the balance of a tenant that forwards the call.
        LimitedBy::Credit | LimitedBy::CapPerHour | LimitedBy::CapPerDay
            if plan.tenant.as_ref() != Some(scope) =>
        {
            Refusal::new(480, "the call can't be forwarded").cause(20)
        }
        LimitedBy::Credit => Refusal::new(
            402,
            format!("tenant.credit: {scope} has no money left for this call"),
        )
        .cause(21),
        LimitedBy::CapPerHour => Refusal::new(
            402,
            format!("tenant.cap_per_hour: {scope} has reached its spending cap"),
        )
        .cause(21),
        LimitedBy::CapPerDay => Refusal::new(
            402,
            format!("tenant.cap_per_day: {scope} has reached its spending cap"),
        )
        .cause(21),
        LimitedBy::Unpriced => {
            let text = format!(
                "tenant.credit: the tariff of {scope} has no rate for this number in the currency of the balance"
            );
            Refusal::new(403, text).cause(21)
        }
    }
}

/// The refusal by busy members, with the response of the trunk whose target they are.
fn busy_members(resources: &Resources, plan: &Plan) -> Refusal {
    let target = plan.targets.iter().rfind(|target| target.needs_member());
    let trunk = target.and_then(|target| resources.trunks.get(target.party.trunk()?));
    let answers = trunk.map(|trunk| trunk.answers.clone()).unwrap_or_default();
    full(
        "member.concurrent: no member has a free channel".to_owned(),
        Side::Egress,
        &answers,
    )
}

/// The owner of a limit. The plan shows whether the name is a trunk's or a gateway's.
fn owner<'a>(limited: &Limited, side: Side, plan: &'a Plan) -> Option<&'a Scope> {
    slots(plan)
        .find(|slot| slot.side == side && *slot.scope.name() == limited.scope)
        .map(|slot| &slot.scope)
}

/// The slots of the caller and of all targets.
fn slots(plan: &Plan) -> impl Iterator<Item = &Slot> {
    let of_targets = plan.targets.iter().flat_map(|target| &target.slots);
    plan.slots.iter().chain(of_targets)
}

/// A tenant's limit is reached. The response is that of the trunk that needs the channel.
fn full_tenant(limited: &Limited, resources: &Resources, plan: &Plan) -> Refusal {
    let Limited { scope, limit, .. } = limited;
    let side = if limited.egress {
        Side::Egress
    } else {
        Side::Ingress
    };
    let text = format!("tenant.concurrent: {scope} has {limit} channels in use already");
    let trunk = slots(plan)
        .filter(|slot| slot.side == side && matches!(slot.scope, Scope::Trunk(_)))
        .filter_map(|slot| resources.trunks.get(slot.scope.name()))
        .find(|trunk| trunk.tenant.as_ref() == Some(scope));
    match trunk {
        Some(trunk) => full(text, side, &trunk.settings.answers),
        None => full(text, side, &Answers::default()),
    }
}

/// A concurrency limit is reached. By default without Retry-After, which would stop the whole PBX.
pub fn full(text: String, side: Side, answers: &Answers) -> Refusal {
    let (status, cause) = match side {
        Side::Egress => (486, 17),
        Side::Ingress => (503, 34),
    };
    let refusal = Refusal::new(answers.concurrent.unwrap_or(status), text).cause(cause);
    if answers.retry_after {
        refusal.retry_after(FULL_RETRY_AFTER_S)
    } else {
        refusal
    }
}

/// The Retry-After for a trunk that enables it for its limit: roughly the time until a busy trunk frees a slot.
pub const FULL_RETRY_AFTER_S: u32 = 10;

/// A rate window is full. That of a gateway is not the caller's fault, and must not stop its calls to other carriers.
fn window(limited: &Limited) -> Refusal {
    let Limited {
        kind,
        scope,
        limit,
        egress,
        retry_after_s,
    } = limited;
    let key = kind.word();
    let span = key.trim_start_matches("per_");
    let is_short = matches!(kind, LimitedBy::Second | LimitedBy::Minute);
    let article = if is_short { "a" } else { "one" };
    let text = format!("limits.{key}: {scope} had {limit} calls in {article} {span}");
    let refusal = if *egress {
        Refusal::new(503, text)
    } else if is_short {
        Refusal::new(503, text).retry_after((*retry_after_s).clamp(1, 60))
    } else {
        Refusal::new(403, text)
    };
    refusal.cause(34)
}
