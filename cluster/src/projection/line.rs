//! A CDR as a line of JSON, with the documented field names. An absent value is null.

use machine::WallTime;
use record::{CalledTenant, Cdr, CdrOwners, HangupBy, MenuKey, QueueOutcome, QueueVisit};
use serde::{Serialize, Serializer};
use trunk::{TenantId, Word as _};

use super::audio;

/// Begins a JSON object. Every node writes every line, and a derived `Serialize` would scan each field name for
/// characters to escape.
macro_rules! object {
    ($out:ident, $first:ident: $head:expr, $($name:ident: $value:expr,)*) => {
        field($out, concat!("{\"", stringify!($first), "\":"), &$head);
        $(field($out, concat!(",\"", stringify!($name), "\":"), &$value);)*
    };
}

fn field(out: &mut Vec<u8>, before: &str, value: &impl Serialize) {
    out.extend_from_slice(before.as_bytes());
    // Texts and numbers always have a JSON form, and writing to a Vec can't fail.
    serde_json::to_writer(out, value).expect("a CDR has a JSON form");
}

/// Appends the line, without its newline.
pub(super) fn push(number: u64, cdr: &Cdr, out: &mut Vec<u8>) {
    let facts = &cdr.facts;
    let details = facts.details.as_deref();
    let tag = facts.tag.as_deref();
    let tag_answer = facts.tag_answer.as_deref();
    let redirect = cdr.redirect.as_deref();
    let price = cdr.price.as_deref();
    let cost = cdr.cost.as_deref();
    let legs = [cdr.ingress_quality, cdr.egress_quality];
    object! { out,
        seq: number,
        id: cdr.id.to_string(),
        linked_id: cdr.linked.map(|id| id.to_string()),
        call_id_a: &cdr.call_id_a,
        call_id_b: cdr.call_id_b.as_deref(),
        tenant: cdr.tenant.as_deref(),
        trunk: cdr.trunk.as_deref(),
        account: cdr.account,
        direction: cdr.direction.word(),
        from: &facts.from,
        to: &facts.to,
        asserted: facts.asserted.as_deref(),
        presented_caller_id: facts.presented.as_deref(),
        cnam: details.and_then(|details| details.cnam.as_deref()),
        diversion: &facts.diversion,
        charge_number: facts.charge_number.as_deref(),
        isup_oli: details.and_then(|details| details.isup_oli.as_deref()),
        jip: details.and_then(|details| details.jip.as_deref()),
        attestation: details.and_then(|details| details.attestation).map(|level| level.word()),
        verstat: details.and_then(|details| details.verstat).map(|verstat| verstat.word()),
        tag: tag,
        tag_answer: tag_answer,
        node_start: cdr.node_start.0,
        node_end: cdr.node_end.0,
        started_at: Timestamp(cdr.started_at),
        ringing_at: cdr.ringing_at.map(Timestamp),
        answered_at: cdr.answered_at.map(Timestamp),
        ended_at: Timestamp(cdr.ended_at),
        duration_ms: cdr.duration_ms(),
        sip_status: cdr.sip_status,
        reason: &cdr.reason,
        hangup_by: hangup_by(cdr),
        gateway: cdr.gateway.as_deref(),
        attempts: attempts(cdr),
        redirect_server: redirect.map(|redirect| redirect.server.as_str()),
        redirected_to: redirect.map(|redirect| redirect.to.as_str()),
        redirect_verdict: redirect.map(|redirect| if redirect.forwarded { "reauthorized" } else { "trusted" }),
        redirect_rule: redirect.map(|redirect| redirect.rule.as_str()),
        codec_a: cdr.codec_a.as_deref(),
        codec_b: cdr.codec_b.as_deref(),
        mos: worst_mos(cdr),
        packets_lost: legs.iter().flatten().map(|leg| leg.lost).reduce(|a, b| a + b),
        events: &cdr.events,
        warnings: &facts.warnings,
        tariff: price.map(|price| price.tariff.as_str()),
        amount: price.and_then(|price| price.amount).map(|amount| amount.to_string()),
        currency: price.map(|price| price.currency.as_str()),
        billing_number: cdr.billing_number(),
        packets_a: cdr.ingress_quality.map(|leg| leg.packets),
        packets_b: cdr.egress_quality.map(|leg| leg.packets),
        billed_s: price.and_then(|price| price.billed_s),
        destination: cdr.destination(),
        cost: cost.and_then(|cost| cost.amount).map(|amount| amount.to_string()),
        cost_currency: cost.map(|cost| cost.currency.as_str()),
        cost_tariff: cost.map(|cost| cost.tariff.as_str()),
        cost_billed_s: cost.and_then(|cost| cost.billed_s),
        routing_number: facts.routing_number.as_deref(),
        callee_tenant: cdr.callee.as_ref().and_then(|callee| callee.tenant.as_deref()),
        callee_trunk: cdr.callee.as_ref().map(|callee| callee.trunk.as_str()),
        callee_caller_id: cdr.callee_caller_id(),
        canonical_number: facts.canonical(),
        loss_percent_a: audio::loss_percent(cdr.ingress_quality),
        loss_percent_b: audio::loss_percent(cdr.egress_quality),
        jitter_ms_a: audio::jitter_ms(cdr.ingress_quality),
        jitter_ms_b: audio::jitter_ms(cdr.egress_quality),
        bad_audio: audio::bad_side(cdr),
        tenant_id: cdr.tenant_id().as_ref().map(Id),
        owners: cdr.owners.as_deref().map(Owners::of),
        queues: cdr.queues.iter().map(Visit::of).collect::<Vec<_>>(),
    }
    if let Some(band) = price.and_then(|price| price.band.as_deref()) {
        field(out, ",\"band\":", &band);
    }
    if let Some(band) = cost.and_then(|cost| cost.band.as_deref()) {
        field(out, ",\"cost_band\":", &band);
    }
    if let Some(trunk) = cdr.member_trunk.as_deref() {
        field(out, ",\"member_trunk\":", &trunk);
    }
    if let Some(at) = cdr.transferred_at {
        field(out, ",\"transferred_at\":", &Timestamp(at));
    }
    out.push(b'}');
}

fn hangup_by(cdr: &Cdr) -> &'static str {
    match cdr.hangup_by {
        HangupBy::Caller => "caller",
        HangupBy::Callee => "callee",
        HangupBy::System => "system",
    }
}

fn attempts(cdr: &Cdr) -> Vec<Attempt<'_>> {
    let attempts = cdr.attempts.iter().map(|attempt| Attempt {
        target: &attempt.target,
        status: attempt.status,
        started_at: Timestamp(attempt.started_at),
        ended_at: attempt.ended_at.map(Timestamp),
        gateway: attempt.gateway.as_deref(),
        ringing_at: attempt.ringing_at.map(Timestamp),
        forwarded: attempt.forwarded_by.is_some(),
        member: attempt.member.as_deref(),
        keys: attempt
            .keys
            .as_deref()
            .map(|keys| keys.iter().map(Key::of).collect()),
    });
    attempts.collect()
}

/// The lower MOS of the legs that received audio.
pub(super) fn worst_mos(cdr: &Cdr) -> Option<f64> {
    let legs = [cdr.ingress_quality, cdr.egress_quality];
    let scores = legs
        .iter()
        .flatten()
        .map(|leg| leg.mos_x100)
        .filter(|mos| *mos > 0);
    scores.min().map(|mos| f64::from(mos) / 100.0)
}

#[derive(Serialize)]
struct Attempt<'a> {
    target: &'a str,
    status: Option<u16>,
    started_at: Timestamp,
    ended_at: Option<Timestamp>,
    gateway: Option<&'a str>,
    ringing_at: Option<Timestamp>,
    forwarded: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<Vec<Key<'a>>>,
}

#[derive(Serialize)]
struct Key<'a> {
    at: Timestamp,
    result: &'static str,
    key: Option<&'a str>,
}

impl Key<'_> {
    fn of(key: &MenuKey) -> Key<'_> {
        Key {
            at: Timestamp(key.at),
            result: key.input.word(),
            key: key.input.keys(),
        }
    }
}

#[derive(Serialize)]
struct Visit<'a> {
    trunk: &'a str,
    flow: &'a str,
    step: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    tenant_id: Option<Id<'a>>,
    joined_at: Timestamp,
    wait_ms: u64,
    outcome: Option<&'static str>,
}

impl Visit<'_> {
    fn of(visit: &QueueVisit) -> Visit<'_> {
        Visit {
            trunk: &visit.queue.trunk,
            flow: &visit.queue.flow,
            step: visit.queue.step_number(),
            name: visit.name.as_deref(),
            tenant_id: visit.tenant.as_ref().map(Id),
            joined_at: Timestamp(visit.joined_at),
            wait_ms: visit.wait_ms,
            outcome: visit.outcome.map(QueueOutcome::word),
        }
    }
}

#[derive(Serialize)]
struct Owners<'a> {
    caller: Option<Id<'a>>,
    trunk: Option<Id<'a>>,
    attempts: Vec<Option<Id<'a>>>,
    called: Vec<Called<'a>>,
    events: Vec<Event<'a>>,
}

impl Owners<'_> {
    fn of(owners: &CdrOwners) -> Owners<'_> {
        Owners {
            caller: owners.caller.as_ref().map(Id),
            trunk: owners.trunk.as_ref().map(Id),
            attempts: owners
                .attempts
                .iter()
                .map(|owner| owner.as_ref().map(Id))
                .collect(),
            called: owners.called.iter().map(Called::of).collect(),
            events: owners
                .events
                .iter()
                .map(|(id, event)| Event {
                    tenant_id: Id(id),
                    event,
                })
                .collect(),
        }
    }
}

#[derive(Serialize)]
struct Called<'a> {
    tenant_id: Id<'a>,
    trunk: &'a str,
    missed_status: Option<u16>,
    missed_at: Option<Timestamp>,
}

impl Called<'_> {
    fn of(called: &CalledTenant) -> Called<'_> {
        Called {
            tenant_id: Id(&called.id),
            trunk: &called.trunk,
            missed_status: called.missed.map(|end| end.status),
            missed_at: called.missed.map(|end| Timestamp(end.at)),
        }
    }
}

#[derive(Serialize)]
struct Event<'a> {
    tenant_id: Id<'a>,
    event: &'a str,
}

/// A tenant's id as text.
struct Id<'a>(&'a TenantId);

impl Serialize for Id<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self.0)
    }
}

/// A wall-clock time in RFC 3339 form. It avoids `fmt`, because every line has about five.
struct Timestamp(WallTime);

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.to_rfc3339_ascii() {
            Some(text) => serializer.serialize_str(std::str::from_utf8(&text).unwrap_or_default()),
            None => serializer.serialize_str(&self.0.to_rfc3339()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_everywhere_else() {
        let edges = [
            0,
            -1,
            951_782_400_000,
            1_709_251_199_999,
            1_800_000_000_123,
            -62_167_219_200_001,
            i64::MAX / 4,
        ];
        for ms in edges {
            let text = serde_json::to_value(Timestamp(WallTime(ms))).unwrap();
            assert_eq!(text, WallTime(ms).to_rfc3339());
        }
    }
}
