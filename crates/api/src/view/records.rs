//! What a CDR shows to the trunk or tenant that asks for it. A call from one customer to another has one record, the
//! caller's; the called side sees it as an incoming call.

use call::{CdrEvent, Facts};
use cluster::CdrFilter;
use node::NodeHandle;
use serde_json::{Map, Value, json};
use trunk::TenantId;

use super::TenantView;
use crate::steps::{self, CallStep, Derived, Source};

type Record = Map<String, Value>;

/// The view of one request.
#[derive(Clone)]
pub(crate) struct RecordView {
    trunk: Option<String>,
    tenant: Option<TenantId>,
    /// That of a tenant's client.
    client: Option<TenantView>,
}

impl RecordView {
    /// `filter` is limited to the tenant of `client`, if there is one.
    pub(crate) fn new(filter: &CdrFilter, client: Option<TenantView>) -> RecordView {
        RecordView {
            trunk: filter.trunk.clone(),
            tenant: filter.tenant.clone(),
            client,
        }
    }

    /// Records that the filter has selected, one on each line, as they are shown.
    pub(crate) fn render(&self, lines: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(2 * lines.len());
        for line in String::from_utf8_lossy(lines).split_inclusive('\n') {
            if self.shows_all_of(line) {
                let source: Source = serde_json::from_str(line).unwrap_or_default();
                Derived::of(&source).push_line(line, &mut out);
            } else if let Ok(Value::Object(record)) = serde_json::from_str(line) {
                out.extend_from_slice(format!("{}\n", self.with_steps(record)).as_bytes());
            }
        }
        out
    }

    /// What the steps of such a line follow from.
    pub(crate) fn source(&self, line: &str) -> Option<Source> {
        if self.shows_all_of(line) {
            return serde_json::from_str(line).ok();
        }
        let (_, source) = self.with_source(serde_json::from_str(line).ok()?);
        Some(source)
    }

    fn shows_all_of(&self, line: &str) -> bool {
        if self.trunk.is_none() && self.tenant.is_none() {
            return true;
        }
        // A quote within a JSON string is escaped, so only the fields themselves match.
        let has_callee = line.contains("\"callee_trunk\":\"") || line.contains("\"owners\":{");
        self.client.is_none() && !has_callee
    }

    fn with_steps(&self, record: Record) -> Value {
        let (mut visible, source) = self.with_source(record);
        Derived::of(&source).add_to(&mut visible);
        visible
    }

    /// A record as it is shown, and what its steps follow from.
    fn with_source(&self, record: Record) -> (Value, Source) {
        // A called trunk's record has no attempts, but the provider may see them, and so may the owner of both trunks.
        let callee_tenant = text(&record, "callee_tenant");
        let has_one_owner = callee_tenant == text(&record, "tenant")
            && record.get("owners").is_none_or(Value::is_null);
        let is_for_provider = self.tenant.is_none() && callee_tenant.is_empty();
        let sees_attempts = self.trunk.as_deref() == Some(text(&record, "callee_trunk"))
            && (has_one_owner || is_for_provider);
        let whole = sees_attempts.then(|| {
            let of_owner = RecordView {
                trunk: None,
                ..self.clone()
            };
            Value::Object(of_owner.record(record.clone()))
        });
        let visible = Value::Object(self.record(record));
        let source = Source::of(whole.as_ref().unwrap_or(&visible));
        (visible, source)
    }

    /// One record as it is shown, without its steps.
    pub(crate) fn record(&self, record: Record) -> Record {
        let is_billed = self
            .trunk
            .as_ref()
            .is_none_or(|trunk| text(&record, "trunk") == trunk)
            && self
                .tenant
                .as_ref()
                .is_none_or(|tenant| tenant_id(&record).as_ref() == Some(tenant));
        let Some(client) = &self.client else {
            return if is_billed {
                record
            } else {
                self.received(&record)
            };
        };
        let ownership = Ownership::of(&record, &client.id);
        let mut visible = if is_billed {
            billed(&record, &ownership)
        } else {
            self.received(&record)
        };
        if text(&visible, "reason") != MISSED_REASON {
            let reason = ownership.termination(&record).reason_for(
                client,
                text(&record, "reason"),
                text(&visible, "trunk"),
            );
            visible.insert("reason".to_owned(), reason.into());
        }
        client.hide_carriers(&mut visible);
        hide_dropped_sources(&mut visible);
        visible
    }

    /// The record of the called trunk.
    fn received(&self, record: &Record) -> Record {
        let of = |key: &str| record.get(key).cloned().unwrap_or_default();
        let is_asked = |called: &&Value| {
            self.trunk
                .as_ref()
                .is_none_or(|trunk| called["trunk"] == trunk.as_str())
                && self
                    .tenant
                    .as_ref()
                    .is_none_or(|tenant| is_id(&called["tenant_id"], tenant))
        };
        let called = owners(record, "called").iter().find(is_asked);
        let missed = called.filter(|called| !called["missed_status"].is_null());
        let (trunk, tenant) = match called {
            Some(called) => (
                called["trunk"].clone(),
                called["tenant_id"].as_str().and_then(TenantId::parse),
            ),
            None => (of("callee_trunk"), callee_id(record)),
        };
        let caller_id = match of("callee_caller_id") {
            Value::Null if is_withheld(record) => Facts::WITHHELD.into(),
            Value::Null => of("presented_caller_id"),
            caller_id => caller_id,
        };
        // The cluster may have ended it for the caller's limits or balance.
        let hides_reason = text(record, "hangup_by") == "system" && !of("answered_at").is_null();
        let ownership = tenant.as_ref().map(|tenant| Ownership::of(record, tenant));
        let ownership = ownership.filter(|ownership| ownership.is_recorded);
        let value_of = |key: &str, value: &Value| match key {
            "tenant" | "callee_tenant" => json!(tenant.as_ref().map(|id| id.name().as_str())),
            "tenant_id" => json!(tenant.as_ref().map(TenantId::to_string)),
            "trunk" | "callee_trunk" => trunk.clone(),
            "from" | "presented_caller_id" | "callee_caller_id" => caller_id.clone(),
            "direction" => "in".into(),
            "queues" => queues_of(value, tenant.as_ref()),
            "call_id_a" => "".into(),
            "sip_status" if let Some(missed) = missed => missed["missed_status"].clone(),
            "ended_at" if let Some(missed) = missed => missed["missed_at"].clone(),
            "duration_ms" if missed.is_some() => 0.into(),
            "hangup_by" if missed.is_some() => "system".into(),
            "reason" if missed.is_some() => MISSED_REASON.into(),
            _ if missed.is_some() && !MISSED_CALL_FIELDS.contains(&key) => empty(value),
            "reason" if hides_reason => "ended by the cluster".into(),
            "events" if let Some(ownership) = &ownership => ownership.events(record),
            "attempts" if let Some(ownership) = &ownership => ownership.own_attempts(record),
            _ if COMMON_FIELDS.contains(&key) => value.clone(),
            _ => empty(value),
        };
        record
            .iter()
            .map(|(key, value)| (key.clone(), value_of(key, value)))
            .collect()
    }
}

/// The last CDRs that a filter selects, as a tenant or the provider sees them. Blocks.
pub(crate) fn latest_records(
    node: &NodeHandle,
    mut filter: CdrFilter,
    client: Option<&TenantView>,
) -> Vec<Value> {
    if let Some(client) = client {
        filter.tenant = Some(client.id.clone());
        filter.includes_received = true;
    }
    let view = RecordView::new(&filter, client.cloned());
    let records = node.cluster().cdrs(&filter).unwrap_or_default().into_iter();
    let visible = |record| match record {
        Value::Object(record) => view.with_steps(record),
        _ => Value::Null,
    };
    records.map(visible).collect()
}

/// The steps in a live call's CDR so far, as a tenant or the provider sees them.
pub(crate) fn live_steps(record: Record, client: Option<TenantView>) -> Vec<CallStep> {
    let tenant = client.as_ref().map(|client| client.id.clone());
    // A tenant that only forwards the call has no part in this record.
    if let Some(id) = &tenant
        && tenant_id(&record).as_ref() != Some(id)
        && !owners(&record, "called")
            .iter()
            .any(|called| is_id(&called["tenant_id"], id))
    {
        return Vec::new();
    }
    let view = RecordView {
        trunk: None,
        tenant,
        client,
    };
    let (_, source) = view.with_source(record);
    steps::so_far(source)
}

/// The record of the tenant that it is billed to.
fn billed(record: &Record, ownership: &Ownership) -> Record {
    let value_of = |key: &str, value: &Value| match key {
        "from" if !ownership.is_caller => record
            .get("presented_caller_id")
            .cloned()
            .unwrap_or_default(),
        "call_id_a" if !ownership.is_caller => "".into(),
        _ if CALLER_FIELDS.contains(&key) && ownership.is_caller => value.clone(),
        _ if TRUNK_FIELDS.contains(&key) && ownership.has_trunk => value.clone(),
        _ if TARGET_FIELDS.contains(&key) && ownership.has_targets => value.clone(),
        "events" if ownership.is_shared => ownership.events(record),
        "attempts" => ownership.all_attempts(record),
        "events" => value.clone(),
        "queues" => queues_of(value, Some(&ownership.id)),
        "callee_tenant" | "callee_trunk" | "callee_caller_id" if ownership.has_callee => {
            value.clone()
        }
        "callee_tenant" | "callee_trunk" | "callee_caller_id" => Value::Null,
        _ if COMMON_FIELDS.contains(&key) || PAYER_FIELDS.contains(&key) => value.clone(),
        _ => empty(value),
    };
    let mut visible: Record = record
        .iter()
        .map(|(key, value)| (key.clone(), value_of(key, value)))
        .collect();
    if is_withheld(record) {
        set(
            &mut visible,
            &["from", "presented_caller_id"],
            &Facts::WITHHELD.into(),
        );
        set(
            &mut visible,
            &["asserted", "cnam", "charge_number", "jip"],
            &Value::Null,
        );
        set(&mut visible, &["diversion"], &json!([]));
    }
    visible
}

/// Removes the addresses from the events of dropped media. They may be a carrier's or another tenant's.
fn hide_dropped_sources(record: &mut Record) {
    let Some(Value::Array(events)) = record.get_mut("events") else {
        return;
    };
    for dropped in [
        CdrEvent::MediaDroppedFromCaller,
        CdrEvent::MediaDroppedFromCallee,
    ] {
        let count = events.len();
        events.retain(|event| {
            !event
                .as_str()
                .is_some_and(|text| text.starts_with(dropped.name()))
        });
        if events.len() < count {
            events.push(dropped.name().into());
        }
    }
}

/// The visits to the queues of one owner.
fn queues_of(visits: &Value, tenant: Option<&TenantId>) -> Value {
    let is_own = |visit: &&Value| match tenant {
        Some(id) => is_id(&visit["tenant_id"], id),
        None => visit["tenant_id"].is_null(),
    };
    visits
        .as_array()
        .into_iter()
        .flatten()
        .filter(is_own)
        .cloned()
        .collect()
}

impl TenantView {
    /// Removes the names and addresses of gateways other than the tenant's own.
    fn hide_carriers(&self, record: &mut Record) {
        let direction = text(record, "direction").to_owned();
        let to = text(record, "to").to_owned();
        let gateway = text(record, "gateway");
        let is_foreign = !gateway.is_empty() && !self.has_gateway(gateway);
        let is_incoming = direction == "in";
        let is_hidden =
            |uri: &str| (is_foreign && !is_incoming) || self.is_foreign_gateway_uri(uri);
        if ["redirect_server", "redirected_to"]
            .iter()
            .any(|key| is_hidden(text(record, key)))
        {
            set(
                record,
                &["redirect_server", "redirected_to", "redirect_rule"],
                &Value::Null,
            );
        }
        if is_foreign {
            set(record, &["gateway"], &Value::Null);
        }
        if is_foreign && direction != "out" {
            set(record, &["call_id_a"], &"".into());
        }
        for attempt in record
            .get_mut("attempts")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            if attempt["target"].as_str().is_some_and(is_hidden) {
                attempt["target"] = if is_incoming {
                    "carrier".into()
                } else {
                    format!("number:{to}").into()
                };
            }
            if attempt["gateway"]
                .as_str()
                .is_some_and(|name| !self.has_gateway(name))
            {
                attempt["gateway"] = Value::Null;
            }
        }
    }
}

/// Which parts of a record are one tenant's.
pub(super) struct Ownership {
    id: TenantId,
    /// Whether the record has `owners`. One of an earlier release has only the names of the first callee.
    is_recorded: bool,
    /// Whether a trunk of another owner has taken part.
    is_shared: bool,
    is_billed: bool,
    pub(super) is_caller: bool,
    has_trunk: bool,
    has_callee: bool,
    /// Whether all targets are the tenant's.
    has_targets: bool,
    /// Whether each attempt is the tenant's.
    pub(super) attempts: Vec<bool>,
}

impl Ownership {
    pub(super) fn of(record: &Record, id: &TenantId) -> Ownership {
        let is_billed = tenant_id(record).as_ref() == Some(id);
        let has_callee = callee_id(record).as_ref() == Some(id);
        let has_foreign_callee = !text(record, "callee_trunk").is_empty() && !has_callee;
        let count = record
            .get("attempts")
            .and_then(Value::as_array)
            .map_or(0, Vec::len);
        let mut ownership = Ownership {
            id: id.clone(),
            is_recorded: false,
            is_shared: has_foreign_callee || !is_billed,
            is_billed,
            is_caller: is_billed,
            has_trunk: is_billed,
            has_callee,
            has_targets: !has_foreign_callee,
            attempts: vec![!has_foreign_callee; count],
        };
        if let Some(recorded) = record.get("owners").filter(|owners| owners.is_object()) {
            ownership.is_recorded = true;
            ownership.is_shared = true;
            ownership.is_caller = is_id(&recorded["caller"], id);
            ownership.has_trunk = is_id(&recorded["trunk"], id);
            ownership.attempts = (0..count)
                .map(|index| is_id(&recorded["attempts"][index], id))
                .collect();
            // The record of a forwarded leg has the last redirect of the whole call, which is that tenant's or the caller's.
            ownership.has_targets = !ownership.attempts.contains(&false);
        }
        ownership
    }

    fn own_attempts(&self, record: &Record) -> Value {
        let own = attempts(record)
            .iter()
            .zip(&self.attempts)
            .filter(|(_, is_own)| **is_own);
        own.map(|(attempt, _)| attempt.clone()).collect()
    }

    /// The tenant's attempts, and one for each run of attempts of others.
    fn all_attempts(&self, record: &Record) -> Value {
        let mut visible: Vec<Value> = Vec::new();
        let mut follows_foreign = false;
        for (attempt, is_own) in attempts(record).iter().zip(&self.attempts) {
            match visible.last_mut() {
                _ if *is_own => visible.push(attempt.clone()),
                Some(run) if follows_foreign => {
                    // A flow has answered, and its target rang until the end.
                    let is_answered = attempt["status"] == 487
                        && attempt["ended_at"] == text(record, "ended_at")
                        && !text(record, "answered_at").is_empty();
                    run["status"] = if is_answered {
                        json!(200)
                    } else {
                        attempt["status"].clone()
                    };
                    run["ended_at"] = attempt["ended_at"].clone();
                    if run["ringing_at"].is_null() {
                        run["ringing_at"] = attempt["ringing_at"].clone();
                    }
                }
                _ => visible.push(json!({
                    "target": format!("number:{}", text(record, "to")),
                    "status": attempt["status"],
                    "started_at": attempt["started_at"],
                    "ended_at": attempt["ended_at"],
                    "gateway": null,
                    "ringing_at": attempt["ringing_at"],
                    "forwarded": false,
                })),
            }
            follows_foreign = !is_own;
        }
        visible.into()
    }

    /// The events that the tenant is shown of a call with another owner.
    fn events(&self, record: &Record) -> Value {
        let is_own_copy = |event: &Value| {
            owners(record, "events")
                .iter()
                .any(|own| own["event"] == *event && is_id(&own["tenant_id"], &self.id))
        };
        let is_visible = |event: &&Value| {
            let name = event
                .as_str()
                .and_then(|event| event.split(':').next())
                .unwrap_or_default();
            let is_among = |events: &[CdrEvent]| events.iter().any(|known| known.name() == name);
            is_among(COMMON_EVENTS)
                || is_own_copy(event)
                || (self.is_billed && is_among(PAYER_EVENTS))
                || (self.is_caller && is_among(&[CdrEvent::PrivateAddressFromCaller]))
                || (self.attempts.first() == Some(&true) && is_among(TARGET_EVENTS))
                || (!self.is_recorded && is_among(&[CdrEvent::Recorded]))
        };
        let events = record
            .get("events")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        events.filter(is_visible).cloned().collect()
    }

    fn termination(&self, record: &Record) -> Termination {
        let last = attempts(record).last();
        let is_forwarded = attempts(record)
            .iter()
            .any(|attempt| attempt["forwarded"] == true);
        Termination {
            is_shared: self.is_shared,
            has_last_attempt: self.attempts.last() == Some(&true),
            last_status: last.and_then(|attempt| u16::try_from(attempt["status"].as_u64()?).ok()),
            is_answered: !text(record, "answered_at").is_empty(),
            is_by_system: text(record, "hangup_by") == "system",
            is_only_payer: self.is_billed
                && (text(record, "direction") == "forward" || !is_forwarded),
        }
    }
}

/// How a call has ended, as far as that decides whose its reason may be.
pub(crate) struct Termination {
    is_shared: bool,
    has_last_attempt: bool,
    last_status: Option<u16>,
    is_answered: bool,
    is_by_system: bool,
    is_only_payer: bool,
}

impl Termination {
    /// That of a CDR that has just been made.
    pub(crate) fn of(cdr: &call::Cdr, tenant: &TenantId) -> Termination {
        let is_billed = cdr.tenant_id().as_ref() == Some(tenant);
        let has_foreign_callee = cdr
            .callee
            .as_ref()
            .is_some_and(|callee| callee.tenant != cdr.tenant);
        Termination {
            is_shared: cdr.owners.is_some() || has_foreign_callee,
            has_last_attempt: match &cdr.owners {
                Some(owners) => owners
                    .attempts
                    .last()
                    .is_some_and(|owner| owner.as_ref() == Some(tenant)),
                None => !has_foreign_callee,
            },
            last_status: cdr.attempts.last().and_then(|attempt| attempt.status),
            is_answered: cdr.answered_at.is_some(),
            is_by_system: cdr.hangup_by == call::HangupBy::System,
            is_only_payer: is_billed
                && cdr
                    .attempts
                    .iter()
                    .all(|attempt| attempt.forwarded_by.is_none()),
        }
    }

    /// The reason as a tenant sees it. `trunk` is its own in that call.
    pub(crate) fn reason_for(&self, view: &TenantView, reason: &str, trunk: &str) -> String {
        let is_redirect = self
            .last_status
            .is_some_and(|status| (300..400).contains(&status));
        if self.is_shared && is_redirect && !self.has_last_attempt {
            // The reason has the Contact.
            return "redirect: it is not followed".to_owned();
        }
        // A peer's own reason phrase has reached the other side by SIP.
        let is_ours = self.is_by_system || reason.starts_with("flow ");
        let is_own = if self.is_answered {
            self.is_only_payer && reason.starts_with("tenant.")
        } else {
            self.has_last_attempt
        };
        view.reason(reason, self.is_shared && is_ours && !is_own, Some(trunk))
            .into_owned()
    }
}

/// The id of the tenant that a record is billed to.
fn tenant_id(record: &Record) -> Option<TenantId> {
    TenantId::parse(text(record, "tenant_id")).or_else(|| TenantId::parse(text(record, "tenant")))
}

/// The id of `callee_tenant`.
fn callee_id(record: &Record) -> Option<TenantId> {
    let first = TenantId::parse(text(record, "callee_tenant"))?;
    let called = owners(record, "called")
        .iter()
        .filter_map(|called| TenantId::parse(called["tenant_id"].as_str()?));
    Some(
        called
            .chain(tenant_id(record))
            .find(|id| id.name() == first.name())
            .unwrap_or(first),
    )
}

fn is_id(value: &Value, id: &TenantId) -> bool {
    value.as_str().and_then(TenantId::parse).as_ref() == Some(id)
}

fn is_withheld(record: &Record) -> bool {
    cluster::is_withheld(
        text(record, "direction"),
        text(record, "from"),
        text(record, "presented_caller_id"),
    )
}

fn owners<'a>(record: &'a Record, key: &str) -> &'a [Value] {
    record
        .get("owners")
        .and_then(|owners| owners[key].as_array())
        .map_or(&[], Vec::as_slice)
}

fn attempts(record: &Record) -> &[Value] {
    record
        .get("attempts")
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

fn text<'a>(record: &'a Record, key: &str) -> &'a str {
    record.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Replaces the values of those keys that the record has.
fn set(record: &mut Record, keys: &[&str], value: &Value) {
    for key in keys {
        if let Some(old) = record.get_mut(*key) {
            old.clone_from(value);
        }
    }
}

/// What stands in the place of a value that is not shown.
fn empty(value: &Value) -> Value {
    if value.is_array() {
        json!([])
    } else {
        Value::Null
    }
}

// A tenant is shown only the fields and, of a call with another owner, the events that are listed here.

/// The fields that both sides are shown alike.
const COMMON_FIELDS: &[&str] = &[
    "seq",
    "id",
    "call_id_b",
    "to",
    "tag_answer",
    "node_start",
    "node_end",
    "started_at",
    "ringing_at",
    "answered_at",
    "ended_at",
    "duration_ms",
    "sip_status",
    "reason",
    "hangup_by",
    "codec_a",
    "codec_b",
    "mos",
    "packets_lost",
    "packets_a",
    "packets_b",
    "loss_percent_a",
    "loss_percent_b",
    "jitter_ms_a",
    "jitter_ms_b",
    "bad_audio",
];

/// Those that a called tenant is shown of a call that has gone on without it.
const MISSED_CALL_FIELDS: &[&str] = &[
    "seq",
    "id",
    "to",
    "node_start",
    "node_end",
    "started_at",
    "attempts",
];
/// The reason of such a call.
pub(crate) const MISSED_REASON: &str = "not answered here";

const PAYER_FIELDS: &[&str] = &[
    "linked_id",
    "tenant",
    "tenant_id",
    "direction",
    "presented_caller_id",
    "attestation",
    "verstat",
    "gateway",
    "amount",
    "currency",
    "billing_number",
    "billed_s",
    "band",
    "destination",
    "routing_number",
    "canonical_number",
];

/// They come from the caller's INVITE.
const CALLER_FIELDS: &[&str] = &[
    "call_id_a",
    "from",
    "asserted",
    "cnam",
    "diversion",
    "charge_number",
    "isup_oli",
    "jip",
    "tag",
    "warnings",
];

/// A call that is forwarded to another customer is billed on that one's trunk.
const TRUNK_FIELDS: &[&str] = &["trunk", "account", "tariff"];

const TARGET_FIELDS: &[&str] = &[
    "redirect_server",
    "redirected_to",
    "redirect_verdict",
    "redirect_rule",
];

const COMMON_EVENTS: &[CdrEvent] = &[
    CdrEvent::Transferred,
    CdrEvent::TransferRefused,
    CdrEvent::TransferFailed,
    CdrEvent::TransferNotRenegotiated,
    CdrEvent::Transcoded,
    CdrEvent::Latched,
    CdrEvent::OneWayAudio,
    CdrEvent::NoAudioFromCaller,
    CdrEvent::NoAudioFromCallee,
    CdrEvent::MediaDroppedFromCaller,
    CdrEvent::MediaDroppedFromCallee,
    CdrEvent::SrtpForged,
    CdrEvent::CallerGone,
    CdrEvent::Rehomed,
    CdrEvent::NotRehomed,
    CdrEvent::MovedToNodeAddress,
];

const PAYER_EVENTS: &[CdrEvent] = &[CdrEvent::BalanceUsedUp, CdrEvent::CapReached];

/// They are shown to the tenant of the first target, whose list it is.
const TARGET_EVENTS: &[CdrEvent] = &[
    CdrEvent::PrivateAddressFromCallee,
    CdrEvent::TargetRefused,
    CdrEvent::ForwardRefused,
    CdrEvent::RedirectAfterRinging,
    CdrEvent::RedirectHops,
    CdrEvent::RedirectUntrusted,
    CdrEvent::RedirectUnauthorized,
    CdrEvent::RedirectLoop,
    CdrEvent::RedirectHeaderDropped,
    CdrEvent::RedirectSkipped,
    CdrEvent::LookupFailed,
    CdrEvent::LookupTargetRefused,
    CdrEvent::PortabilityFailed,
    CdrEvent::FlowWithoutTarget,
    CdrEvent::FlowLimited,
    CdrEvent::PromptMissing,
    CdrEvent::QueueOverflow,
    CdrEvent::QueueFull,
    CdrEvent::WaitingShareUsed,
];

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(record: &Value, filter: &CdrFilter, is_client: bool) -> Value {
        let client = filter
            .tenant
            .clone()
            .map(|id| TenantView::new(id, cluster::State::default().owners()));
        let view = RecordView::new(filter, if is_client { client } else { None });
        serde_json::from_slice(&view.render(format!("{record}\n").as_bytes())).expect("a record")
    }

    fn of_release_4() -> Value {
        json!({
            "seq": 7, "call_id_a": "x@shop.example", "tenant": "bakery", "trunk": "shop", "direction": "out",
            "from": "+31207654321", "to": "+31201234567", "asserted": "+31207654321",
            "presented_caller_id": "+31207654321", "answered_at": "2026-11-21T05:00:00.000Z", "reason": "no credit",
            "hangup_by": "system", "warnings": ["of shop"], "amount": "0.012", "a_later_field": "of shop",
            "callee_tenant": "barn", "callee_trunk": "yard", "callee_caller_id": "anonymous",
        })
    }

    #[test]
    fn the_called_trunk_is_shown_nothing_of_the_caller_but_its_caller_id() {
        let record = of_release_4();
        let of_trunk = |trunk: &str| {
            shown(
                &record,
                &CdrFilter {
                    trunk: Some(trunk.to_owned()),
                    ..CdrFilter::default()
                },
                false,
            )
        };
        let received = json!({
            "seq": 7, "call_id_a": "", "tenant": "barn", "trunk": "yard", "direction": "in",
            "from": "anonymous", "to": "+31201234567", "asserted": null,
            "presented_caller_id": "anonymous", "answered_at": "2026-11-21T05:00:00.000Z", "reason": "ended by the cluster",
            "hangup_by": "system", "warnings": [], "amount": null, "a_later_field": null,
            "callee_tenant": "barn", "callee_trunk": "yard", "callee_caller_id": "anonymous",
        });
        assert_eq!(
            [of_trunk("yard"), of_trunk("shop")],
            [received, record.clone()].map(steps::with_steps)
        );
    }

    #[test]
    fn a_tenant_is_not_shown_the_source_of_dropped_media() {
        let filter = CdrFilter {
            tenant: TenantId::parse("bakery"),
            ..CdrFilter::default()
        };
        for callee in [Value::Null, "yard".into()] {
            let mut record = of_release_4();
            record["callee_trunk"] = callee;
            record["events"] = json!(["media-dropped-from-callee:2001:db8::7"]);
            assert_eq!(
                shown(&record, &filter, true)["events"],
                json!(["media-dropped-from-callee"])
            );
            assert_eq!(shown(&record, &filter, false)["events"], record["events"]);
        }
    }

    #[test]
    fn a_record_without_owners_hides_the_callee_and_unlisted_fields_from_the_caller() {
        let mut record = of_release_4();
        record["attempts"] = json!([{"target": "sip:192.0.2.9", "status": 302}, {"target": "sip:192.0.2.8", "status": 200}]);
        record["redirected_to"] = "sip:192.0.2.8".into();
        record["events"] = json!(["transcoded", "queue-full"]);
        let shown = shown(
            &record,
            &CdrFilter {
                tenant: TenantId::parse("bakery"),
                ..CdrFilter::default()
            },
            true,
        );
        for private in ["192.0.2", "barn", "yard", "queue", "302"] {
            assert!(!shown.to_string().contains(private), "{private} in {shown}");
        }
        assert_eq!(
            [&shown["amount"], &shown["a_later_field"]],
            [&json!("0.012"), &Value::Null]
        );
        assert_eq!(
            [&shown["attempts"][0]["status"], &shown["events"]],
            [&json!(200), &json!(["transcoded"])]
        );
    }
}
