//! A call that has ended as a trace: the JSON form of OTLP's `ExportTraceServiceRequest`, in which ids are hexadecimal and
//! 64-bit numbers are texts.
//!
//! The ids follow from the call's record, so that each node which has had a call names its trace alike.

use machine::WallTime;
use node::EndedCall;
use record::{CallRecord, Cdr, CdrAttempt, Flow, HangupBy, LegQuality, Phase};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use sip::{Host, Uri};
use trunk::{Party, Transport, Word};

/// The export request for these calls; `node` is the exporting node's name.
pub(super) fn request(node: &str, calls: &[EndedCall]) -> Vec<u8> {
    let mut resource = Attributes::default();
    resource.text("service.name", "banyan");
    resource.text("service.version", env!("CARGO_PKG_VERSION"));
    resource.text("service.instance.id", node);
    let spans: Vec<Value> = calls.iter().flat_map(spans).collect();
    let scope = json!({"name": "banyan", "version": env!("CARGO_PKG_VERSION")});
    let request = json!({"resourceSpans": [{
        "resource": {"attributes": resource.0},
        "scopeSpans": [{"scope": scope, "spans": spans}],
    }]});
    request.to_string().into_bytes()
}

/// The whole call, each of its attempts, and the conversation. Of a call that forwards another, those are the other's.
fn spans(call: &EndedCall) -> Vec<Value> {
    let cdr = &*call.cdr;
    let record = call.record.as_deref();
    let mut spans = vec![call_span(cdr, record)];
    if !cdr.is_forward() {
        for (number, attempt) in cdr.attempts.iter().enumerate() {
            spans.push(attempt_span(cdr, record, number, attempt));
        }
        if let Some(answered_at) = cdr.answered_at {
            spans.push(conversation_span(cdr, answered_at));
        }
    }
    spans
}

/// Ids of clusters that share a collector may be the same; Call-IDs are not.
fn trace_id(cdr: &Cdr) -> String {
    let names = [
        &cdr.id.original().0.to_be_bytes()[..],
        cdr.call_id_a.as_bytes(),
    ]
    .concat();
    hex(digest(&SHA256, &names).as_ref(), 16)
}

fn span_id(cdr: &Cdr, part: &str) -> String {
    hex(
        digest(&SHA256, format!("{} {part}", trace_id(cdr)).as_bytes()).as_ref(),
        8,
    )
}

fn hex(bytes: &[u8], length: usize) -> String {
    bytes
        .iter()
        .take(length)
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// The span of the call itself.
const CALL_SPAN: &str = "call";
const KIND_INTERNAL: u8 = 1;
const KIND_SERVER: u8 = 2;
const KIND_CLIENT: u8 = 3;
const STATUS_ERROR: u8 = 2;

fn call_span(cdr: &Cdr, record: Option<&CallRecord>) -> Value {
    let mut attributes = Attributes::default();
    attributes.text("sip.method", "INVITE");
    attributes.text("sip.call_id", &cdr.call_id_a);
    attributes.number("sip.code", u64::from(cdr.sip_status));
    attributes.text("banyan.call.id", &cdr.id.to_string());
    attributes.text("banyan.direction", cdr.direction.word());
    let names = [
        ("trunk", &cdr.trunk),
        ("gateway", &cdr.gateway),
        ("tenant", &cdr.tenant),
    ];
    for (key, name) in names {
        attributes.text(
            &format!("banyan.{key}"),
            name.as_deref().unwrap_or_default(),
        );
    }
    attributes.text("banyan.caller", &cdr.facts.from);
    attributes.text("banyan.callee", &cdr.facts.to);
    attributes.text("banyan.ended_by", ended_by(cdr));
    attributes.text("banyan.reason", &cdr.reason);
    attributes.text("banyan.events", &cdr.events.join(", "));
    attributes.number("banyan.node.start", cdr.node_start.0);
    attributes.number("banyan.node.end", cdr.node_end.0);
    attributes.delay(cdr.started_at, cdr.ringing_at.or(cdr.answered_at));
    if let Some(record) = record {
        attributes.flow("client", &record.admit.ingress);
    }
    let milestones = [("ringing", cdr.ringing_at), ("answered", cdr.answered_at)];
    let events = milestones
        .iter()
        .filter_map(|(name, at)| Some(json!({"name": name, "timeUnixNano": nanos((*at)?)})));
    let is_failure = match (cdr.answered_at, cdr.hangup_by) {
        (_, HangupBy::Caller) | (Some(_), HangupBy::Callee) => false,
        (None, HangupBy::Callee) | (_, HangupBy::System) => true,
    };
    let forwards = cdr.is_forward();
    let mut span = json!({
        "traceId": trace_id(cdr),
        "spanId": if forwards { span_id(cdr, "forwarded") } else { span_id(cdr, CALL_SPAN) },
        "name": if forwards { "forwarded call" } else { CALL_SPAN },
        "kind": KIND_SERVER,
        "startTimeUnixNano": nanos(cdr.started_at),
        "endTimeUnixNano": nanos(cdr.ended_at),
        "events": events.collect::<Vec<_>>(),
    });
    if forwards {
        span["parentSpanId"] = span_id(cdr, CALL_SPAN).into();
    }
    finish(
        span,
        attributes,
        is_failure.then_some((cdr.sip_status, &cdr.reason)),
    )
}

fn attempt_span(
    cdr: &Cdr,
    record: Option<&CallRecord>,
    number: usize,
    attempt: &CdrAttempt,
) -> Value {
    let is_last = number + 1 == cdr.attempts.len();
    let ended_at = attempt.ended_at.unwrap_or(cdr.ended_at);
    let ended_at = match cdr.answered_at {
        Some(answered_at) if is_last => answered_at,
        _ => ended_at,
    };
    let ended_at = ended_at.max(attempt.started_at);
    let mut attributes = Attributes::default();
    attributes.text("sip.method", "INVITE");
    attributes.text("sip.uri.original", &attempt.target);
    match record
        .and_then(|record| record.attempts.get(number))
        .map(|tried| &tried.party)
    {
        Some(Party::Gateway { name }) => attributes.text("banyan.gateway", name),
        Some(Party::Trunk { name, .. }) => attributes.text("banyan.trunk", name),
        None => {}
    }
    if let Ok(uri) = Uri::parse(attempt.target.as_bytes()) {
        match uri.host() {
            Some(Host::Name(name)) => {
                attributes.text("server.address", &String::from_utf8_lossy(name))
            }
            Some(Host::Address(address)) => attributes.text("server.address", &address.to_string()),
            None => {}
        }
        if let Some(port) = uri.port {
            attributes.number("server.port", u64::from(port));
        }
    }
    if is_last && let Some(Phase::Answered { confirm, .. }) = record.map(|record| &record.phase) {
        attributes.text("sip.call_id", &confirm.egress.dialog.call_id);
        attributes.flow("network.peer", &confirm.egress.flow);
    }
    let progress_at = cdr.ringing_at.or(cdr.answered_at);
    attributes.delay(
        attempt.started_at,
        progress_at.filter(|at| (attempt.started_at..=ended_at).contains(at)),
    );
    let status = attempt.status.unwrap_or_default();
    attributes.number("sip.code", u64::from(status));
    // A challenge that was answered and a caller who gave up are no failures, nor is a redirect.
    let is_failure = match status {
        401 | 407 => is_last,
        487 => false,
        _ => status >= 400,
    };
    let why = if is_last {
        &cdr.reason[..]
    } else {
        sip::reason_of(status)
    };
    let span = json!({
        "traceId": trace_id(cdr),
        "spanId": span_id(cdr, &format!("attempt {number}")),
        "parentSpanId": span_id(cdr, CALL_SPAN),
        "name": "attempt",
        "kind": KIND_CLIENT,
        "startTimeUnixNano": nanos(attempt.started_at),
        "endTimeUnixNano": nanos(ended_at),
    });
    finish(span, attributes, is_failure.then_some((status, why)))
}

fn conversation_span(cdr: &Cdr, answered_at: WallTime) -> Value {
    let mut attributes = Attributes::default();
    let legs = [
        ("caller", &cdr.codec_a, cdr.ingress_quality),
        ("callee", &cdr.codec_b, cdr.egress_quality),
    ];
    for (side, codec, quality) in legs {
        attributes.text(
            &format!("banyan.{side}.codec"),
            codec.as_deref().unwrap_or_default(),
        );
        let Some(LegQuality {
            packets,
            lost,
            jitter_us,
            mos_x100,
        }) = quality
        else {
            continue;
        };
        attributes.number(&format!("banyan.{side}.packets"), packets);
        attributes.number(&format!("banyan.{side}.packets_lost"), lost);
        attributes.decimal(
            &format!("banyan.{side}.jitter_ms"),
            f64::from(jitter_us) / 1e3,
        );
        if mos_x100 > 0 {
            attributes.decimal(&format!("banyan.{side}.mos"), f64::from(mos_x100) / 100.0);
        }
    }
    let span = json!({
        "traceId": trace_id(cdr),
        "spanId": span_id(cdr, "conversation"),
        "parentSpanId": span_id(cdr, CALL_SPAN),
        "name": "conversation",
        "kind": KIND_INTERNAL,
        "startTimeUnixNano": nanos(answered_at),
        "endTimeUnixNano": nanos(cdr.ended_at),
    });
    finish(span, attributes, None)
}

fn finish(mut span: Value, mut attributes: Attributes, failure: Option<(u16, &str)>) -> Value {
    if let Some((status, why)) = failure {
        if status >= 300 {
            attributes.text("error.type", &status.to_string());
        }
        span["status"] = json!({"code": STATUS_ERROR, "message": masked(why)});
    }
    span["attributes"] = attributes.0.into();
    span
}

fn ended_by(cdr: &Cdr) -> &'static str {
    match cdr.hangup_by {
        HangupBy::Caller => "caller",
        HangupBy::Callee => "callee",
        HangupBy::System => "system",
    }
}

fn nanos(at: WallTime) -> String {
    (i128::from(at.0.max(0)) * 1_000_000).to_string()
}

/// Masks the same secrets as `banyan trace`.
fn masked(text: &str) -> String {
    let mut bytes = text.as_bytes().to_vec();
    trace::mask(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// `KeyValue`s. What is empty is left out.
#[derive(Default)]
struct Attributes(Vec<Value>);

impl Attributes {
    fn text(&mut self, key: &str, value: &str) {
        if !value.is_empty() {
            self.0
                .push(json!({"key": key, "value": {"stringValue": masked(value)}}));
        }
    }

    fn number(&mut self, key: &str, value: u64) {
        let value = i64::try_from(value).unwrap_or(i64::MAX);
        self.0
            .push(json!({"key": key, "value": {"intValue": value.to_string()}}));
    }

    fn decimal(&mut self, key: &str, value: f64) {
        self.0
            .push(json!({"key": key, "value": {"doubleValue": value}}));
    }

    fn delay(&mut self, from: WallTime, progress_at: Option<WallTime>) {
        let delay = progress_at.and_then(|at| u64::try_from(at.0 - from.0).ok());
        if let Some(ms) = delay {
            self.number("banyan.post_dial_delay_ms", ms);
        }
    }

    /// Adds a peer's address, port and transport.
    fn flow(&mut self, peer: &str, flow: &Flow) {
        self.text(&format!("{peer}.address"), &flow.remote.ip().to_string());
        self.number(&format!("{peer}.port"), u64::from(flow.remote.port()));
        self.text(
            "network.transport",
            if flow.transport == Transport::Udp {
                "udp"
            } else {
                "tcp"
            },
        );
        self.text("network.protocol.name", "sip");
        if flow.transport == Transport::Tls {
            self.0
                .push(json!({"key": "tls.established", "value": {"boolValue": true}}));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use record::{CallId, Facts, InviteKey, NodeId, Refuse};
    use trunk::Name;

    use super::*;

    /// A call that a rule refused a second after 1970 began.
    fn refused() -> Cdr {
        let refuse = Refuse {
            key: InviteKey {
                dialog: 0,
                branch: 0,
            },
            party: Party::Trunk {
                name: Name::new("office").expect("a name"),
                account: None,
            },
            tenant: None,
            facts: Facts {
                call_id: "a@b".into(),
                from: "1".into(),
                to: "2".into(),
                ..Facts::default()
            },
            status: 403,
            reason: "limits.concurrent: full".to_owned(),
            started_at: WallTime(1_000),
            proof: None,
        };
        Cdr::refused(CallId(0x0000_0100_0000_0007), &refuse, NodeId(3))
    }

    fn exported(cdr: Cdr) -> Vec<Value> {
        spans(&EndedCall {
            cdr: Arc::new(cdr),
            record: None,
        })
    }

    fn attribute<'a>(span: &'a Value, key: &str) -> Option<&'a Value> {
        let all = span["attributes"].as_array()?;
        all.iter()
            .find(|attribute| attribute["key"] == key)
            .map(|attribute| &attribute["value"])
    }

    /// SHA-256 of the call's id and Call-ID, and of the trace's id and the part: with Python's hashlib.
    #[test]
    fn an_attempt_is_a_child_span_with_its_failure() {
        let attempt = |target: &str, status, from, to| CdrAttempt {
            target: target.into(),
            status: Some(status),
            started_at: WallTime(from),
            ended_at: Some(WallTime(to)),
            gateway: None,
            ringing_at: None,
            forwarded_by: None,
            keys: None,
            member: None,
        };
        let mut cdr = refused();
        cdr.attempts = vec![
            attempt("sip:2:canary@192.0.2.9:5070", 503, 1_001, 1_500),
            attempt("sip:2@b.example", 486, 1_500, 2_500),
        ]
        .into();
        cdr.ringing_at = Some(WallTime(1_900));
        cdr.ended_at = WallTime(2_500);
        cdr.sip_status = 486;
        cdr.hangup_by = HangupBy::Callee;
        cdr.reason = "Busy Here".into();
        let spans = exported(cdr);
        let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
        let number = |key: &str, value: &str| json!({"key": key, "value": {"intValue": value}});
        let expected = json!({
            "traceId": "f52fece1cb746644c2f6eade4991c94e",
            "spanId": "9584644e09f1a255",
            "parentSpanId": "150308d8c4b3f3a5",
            "name": "attempt",
            "kind": 3,
            "startTimeUnixNano": "1001000000",
            "endTimeUnixNano": "1500000000",
            "status": {"code": 2, "message": "Service Unavailable"},
            "attributes": [
                text("sip.method", "INVITE"),
                text("sip.uri.original", "sip:2:******@192.0.2.9:5070"),
                text("server.address", "192.0.2.9"),
                number("server.port", "5070"),
                number("sip.code", "503"),
                text("error.type", "503"),
            ],
        });
        assert_eq!(spans[1], expected);
        assert_eq!(
            (spans.len(), &spans[0]["spanId"]),
            (3, &json!("150308d8c4b3f3a5"))
        );
        assert_eq!(spans[0]["status"]["message"], "Busy Here");
        // From the INVITE of the caller, and from that to the second carrier.
        let delay = |span| {
            attribute(span, "banyan.post_dial_delay_ms").map(|value| value["intValue"].clone())
        };
        assert_eq!(
            [&spans[0], &spans[2]].map(delay),
            [Some(json!("900")), Some(json!("400"))]
        );
    }

    #[test]
    fn only_a_failure_has_the_error_status() {
        let answered = Some(WallTime(1_200));
        for (status, ended_by, answered_at, expected) in [
            (403, HangupBy::System, None, true),
            (486, HangupBy::Callee, None, true),
            (487, HangupBy::Caller, None, false),
            (200, HangupBy::Caller, answered, false),
            (200, HangupBy::Callee, answered, false),
            (200, HangupBy::System, answered, true),
        ] {
            let cdr = Cdr {
                sip_status: status,
                hangup_by: ended_by,
                answered_at,
                ended_at: WallTime(1_500),
                ..refused()
            };
            let spans = exported(cdr);
            assert_eq!(
                spans[0]["status"]["code"] == 2,
                expected,
                "{status} {ended_by:?}"
            );
            assert_eq!(spans.len(), if answered_at.is_some() { 2 } else { 1 });
        }
    }

    #[test]
    fn a_call_that_forwards_another_is_a_part_of_its_trace() {
        let first = refused();
        let second = Cdr {
            id: first.id.forwarded(),
            linked: Some(first.id),
            ..first.clone()
        };
        let first = exported(first);
        let second = exported(second);
        assert_eq!((first.len(), second.len()), (1, 1));
        assert_eq!(first[0]["traceId"], second[0]["traceId"]);
        assert_eq!(first[0]["spanId"], second[0]["parentSpanId"]);
        assert_ne!(first[0]["spanId"], second[0]["spanId"]);
    }
}
