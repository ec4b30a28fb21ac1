//! A CDR as a line of JSON, with the documented field names. An absent value is null.

use record::{
    CalledTenant, Cdr, CdrAttempt, CdrOwners, HangupBy, MenuKey, QueueOutcome, QueueVisit,
    QueueVisits,
};
use trunk::{TenantId, Word as _};

use super::audio;
use super::json::{Json, field, list};

/// Begins a JSON object. Every node writes every line, and a derived `Serialize` would scan each field name for
/// characters to escape.
macro_rules! object {
    ($out:ident, $first:ident: $head:expr, $($name:ident: $value:expr,)*) => {
        field($out, concat!("{\"", stringify!($first), "\":"), &$head);
        $(field($out, concat!(",\"", stringify!($name), "\":"), &$value);)*
    };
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
        id: cdr.id,
        linked_id: cdr.linked,
        call_id_a: cdr.call_id_a.as_str(),
        call_id_b: cdr.call_id_b.as_deref(),
        tenant: cdr.tenant.as_deref(),
        trunk: cdr.trunk.as_deref(),
        account: cdr.account,
        direction: cdr.direction.word(),
        from: facts.from.as_str(),
        to: facts.to.as_str(),
        asserted: facts.asserted.as_deref(),
        presented_caller_id: facts.presented.as_deref(),
        cnam: details.and_then(|details| details.cnam.as_deref()),
        diversion: facts.diversion.as_slice(),
        charge_number: facts.charge_number.as_deref(),
        isup_oli: details.and_then(|details| details.isup_oli.as_deref()),
        jip: details.and_then(|details| details.jip.as_deref()),
        attestation: details.and_then(|details| details.attestation).map(|level| level.word()),
        verstat: details.and_then(|details| details.verstat).map(|verstat| verstat.word()),
        tag: tag,
        tag_answer: tag_answer,
        node_start: cdr.node_start.0,
        node_end: cdr.node_end.0,
        started_at: cdr.started_at,
        ringing_at: cdr.ringing_at,
        answered_at: cdr.answered_at,
        ended_at: cdr.ended_at,
        duration_ms: cdr.duration_ms(),
        sip_status: cdr.sip_status,
        reason: cdr.reason.as_str(),
        hangup_by: hangup_by(cdr),
        gateway: cdr.gateway.as_deref(),
        attempts: cdr.attempts.as_slice(),
        redirect_server: redirect.map(|redirect| redirect.server.as_str()),
        redirected_to: redirect.map(|redirect| redirect.to.as_str()),
        redirect_verdict: redirect.map(|redirect| if redirect.forwarded { "reauthorized" } else { "trusted" }),
        redirect_rule: redirect.map(|redirect| redirect.rule.as_str()),
        codec_a: cdr.codec_a.as_deref(),
        codec_b: cdr.codec_b.as_deref(),
        mos: worst_mos(cdr),
        packets_lost: legs.iter().flatten().map(|leg| leg.lost).reduce(|a, b| a + b),
        events: cdr.events.as_slice(),
        warnings: facts.warnings.as_slice(),
        tariff: price.map(|price| price.tariff.as_str()),
        amount: price.and_then(|price| price.amount),
        currency: price.map(|price| price.currency.as_str()),
        billing_number: cdr.billing_number(),
        packets_a: cdr.ingress_quality.map(|leg| leg.packets),
        packets_b: cdr.egress_quality.map(|leg| leg.packets),
        billed_s: price.and_then(|price| price.billed_s),
        destination: cdr.destination(),
        cost: cost.and_then(|cost| cost.amount),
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
        tenant_id: cdr.tenant_id(),
        owners: cdr.owners.as_deref(),
        queues: cdr.queues,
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
        field(out, ",\"transferred_at\":", &at);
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

impl Json for CdrAttempt {
    fn push(&self, out: &mut Vec<u8>) {
        object! { out,
            target: self.target.as_str(),
            status: self.status,
            started_at: self.started_at,
            ended_at: self.ended_at,
            gateway: self.gateway.as_deref(),
            ringing_at: self.ringing_at,
            forwarded: self.forwarded_by.is_some(),
        }
        if let Some(member) = self.member.as_deref() {
            field(out, ",\"member\":", &member);
        }
        if let Some(keys) = self.keys.as_deref() {
            field(out, ",\"keys\":", &keys);
        }
        out.push(b'}');
    }
}

impl Json for MenuKey {
    fn push(&self, out: &mut Vec<u8>) {
        object! { out,
            at: self.at,
            result: self.input.word(),
            key: self.input.keys(),
        }
        out.push(b'}');
    }
}

impl Json for QueueVisits {
    fn push(&self, out: &mut Vec<u8>) {
        list(out, self.iter());
    }
}

impl Json for QueueVisit {
    fn push(&self, out: &mut Vec<u8>) {
        object! { out,
            trunk: self.queue.trunk.as_str(),
            flow: self.queue.flow.as_str(),
            step: self.queue.step_number(),
        }
        if let Some(name) = self.name.as_deref() {
            field(out, ",\"name\":", &name);
        }
        field(out, ",\"tenant_id\":", &self.tenant);
        field(out, ",\"joined_at\":", &self.joined_at);
        field(out, ",\"wait_ms\":", &self.wait_ms);
        field(out, ",\"outcome\":", &self.outcome.map(QueueOutcome::word));
        out.push(b'}');
    }
}

impl Json for CdrOwners {
    fn push(&self, out: &mut Vec<u8>) {
        object! { out,
            caller: self.caller,
            trunk: self.trunk,
            attempts: self.attempts.as_slice(),
            called: self.called.as_slice(),
            events: self.events.as_slice(),
        }
        out.push(b'}');
    }
}

impl Json for CalledTenant {
    fn push(&self, out: &mut Vec<u8>) {
        object! { out,
            tenant_id: self.id,
            trunk: self.trunk.as_str(),
            missed_status: self.missed.map(|end| end.status),
            missed_at: self.missed.map(|end| end.at),
        }
        out.push(b'}');
    }
}

/// An event of a tenant's.
impl Json for (TenantId, String) {
    fn push(&self, out: &mut Vec<u8>) {
        let (id, event) = self;
        object! { out,
            tenant_id: id,
            event: event.as_str(),
        }
        out.push(b'}');
    }
}
