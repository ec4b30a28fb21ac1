//! Records of earlier and later releases, as trunks and tenants see them.

use serde_json::{Value, json};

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

/// As release 0.1 writes it.
fn attempt(target: &str, status: u16) -> Value {
    json!({"target": target, "status": status, "started_at": "2026-11-21T05:00:00.000Z", "ended_at": null})
}

#[test]
fn a_record_keeps_the_keys_of_its_release_in_their_order() {
    let line =
        json!({"seq": 1, "to": "2", "from": "1", "attempts": [attempt("sip:a", 486)], "later": []});
    assert_eq!(Record::of(&line).unwrap().to_line(), line.to_string());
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
    record["attempts"] = json!([attempt("sip:192.0.2.9", 302), attempt("sip:192.0.2.8", 200)]);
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
