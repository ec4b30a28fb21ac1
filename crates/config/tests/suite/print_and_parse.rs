//! A property test: any resource that can be read is the same after printing it in each form and reading it again.
//!
//! The keys come from the declarations. Each is given random values of a pool until the reader accepts one.

use std::collections::BTreeSet;

use config::{FormField, Notation, Passwords, ResourceSet, Source};
use machine::Rng;
use serde_json::{Value, json};
use trunk::{Kind, Resource, Word};

#[test]
fn every_resource_survives_printing_and_parsing() {
    let mut rng = Rng::from_u64(7);
    let mut never_set = BTreeSet::new();
    for kind in Kind::ALL.iter().copied() {
        let keys = keys(&config::form(kind).fields, "");
        let mut set = BTreeSet::new();
        for base in bases(kind).iter().cycle().take(ROUNDS) {
            assert_survives(kind, base);
            let mut resource = base.clone();
            for (count, (path, field)) in shuffled(keys.clone(), &mut rng).into_iter().enumerate() {
                let mut changes = shuffled(values(&field), &mut rng)
                    .into_iter()
                    .map(|value| with(&resource, &path, value));
                if let Some(changed) = changes.find(|changed| read(&file(kind, changed)).is_ok()) {
                    resource = changed;
                    set.insert(path);
                }
                if count % KEYS_AT_ONCE == KEYS_AT_ONCE - 1 {
                    assert_survives(kind, &std::mem::replace(&mut resource, base.clone()));
                }
            }
            assert_survives(kind, &resource);
        }
        never_set.extend(
            keys.iter()
                .filter(|(path, _)| !set.contains(path))
                .map(|(path, _)| format!("{kind}{path}")),
        );
    }
    assert_eq!(
        Vec::from_iter(never_set),
        REFUSED,
        "add a value for each new key to `values` or `bases`"
    );
}

fn assert_survives(kind: Kind, written: &Value) {
    let set =
        read(&file(kind, written)).unwrap_or_else(|problem| unreachable!("{written}: {problem}"));
    let resource: &Resource = &set.resources[0];
    for printed in [
        config::resource_to_toml(resource),
        config::toml_parts(resource.clone()).collect(),
        file(kind, &config::resource_to_json(resource)),
        file(kind, &config::resource_to_brief_json(resource)),
        set.to_wire_json(),
    ] {
        let again = read(&printed).map(|set| set.resources);
        assert!(
            again.as_ref() == Ok(&set.resources),
            "{written}\nis printed as\n{printed}\n{:?}",
            again.err()
        );
    }
}

fn file(kind: Kind, resource: &Value) -> String {
    if kind.is_single() {
        json!({ kind.word(): resource })
    } else {
        json!({ kind.word(): [resource] })
    }
    .to_string()
}

fn read(text: &str) -> Result<ResourceSet, String> {
    let sources = [Source {
        path: "f".into(),
        text: text.into(),
    }];
    config::read_resources(&sources, Notation::Toml, &Passwords::Refuse)
        .map_err(|problems| problems[0].to_string())
}

/// The settings with their JSON pointers. Of a list of tables, the first one is changed.
fn keys(fields: &[FormField], above: &str) -> Vec<(String, FormField)> {
    let mut found = Vec::new();
    for field in fields {
        let path = format!("{above}/{}", field.key);
        match field.input {
            "table" => found.extend(keys(&field.fields, &path)),
            "tables" => found.extend(keys(&field.fields, &format!("{path}/0"))),
            // Passwords are never printed.
            "secret" => {}
            _ => found.push((path, field.clone())),
        }
    }
    found
}

fn with(resource: &Value, path: &str, value: Value) -> Value {
    let mut changed = resource.clone();
    let mut place = &mut changed;
    for key in path.split('/').skip(1) {
        if key == "0" && place.is_null() {
            *place = json!([{}]);
        }
        place = if key == "0" {
            &mut place[0]
        } else {
            &mut place[key]
        };
    }
    *place = value;
    changed
}

/// The smallest resources of a kind, and some with keys that others depend on.
fn bases(kind: Kind) -> Vec<Value> {
    let account = json!([{"username": "u", "password_stored": true}]);
    let outbound = json!({"tgrp": "g", "trunk_context": "example.net"});
    let tls = json!({"contact_name": "sbc.example.net"});
    let headers = json!({"rule": [{"header": "X-A", "value": "a"}]});
    let all = match kind {
        Kind::Region | Kind::Tenant | Kind::Flow => json!([{"name": "x"}]),
        Kind::Gateway => json!([
            {"name": "x", "targets": ["sip:192.0.2.1"]},
            {"name": "x", "targets": ["sip:192.0.2.1"], "account": account, "outbound": outbound, "tls": tls,
             "portability": {"enum_domain": "e164.example.net"}, "headers": headers, "siprec_credentials": account[0]},
        ]),
        Kind::Trunk => json!([
            {"name": "x"},
            {"name": "x", "profile": "kwebbl", "tariff": "t", "account": account, "outbound": outbound, "headers": headers},
            {"name": "x", "profile": "teams", "tls": tls},
            {"name": "x", "profile": "exotel", "credentials": account[0], "siprec_credentials": account[0]},
        ]),
        Kind::Number => json!([{"e164": "+31201234500", "trunk": "t"}, {"e164": "+31201234500"}]),
        Kind::Tariff => json!([
            {"name": "x", "currency": "EUR", "base": "t"},
            {"name": "x", "currency": "EUR", "rates": [{"prefix": "+1", "per_minute": "0"}]},
        ]),
        Kind::Emergency => json!([{}]),
        Kind::Cnam => json!([{"url": "https://example.net/{number}"}]),
        Kind::Stir => json!([{"key": "k.pem", "certificate_url": "https://example.net/c.pem"}]),
        Kind::Sink => json!([
            {"name": "x", "http": "https://example.net/cdr"},
            {"name": "x", "http": "https://example.net/cdr", "certificate": "/etc/a.pem"},
            {"name": "x", "files": "/srv/cdr"},
            {"name": "x", "postgres": "postgres://u@db.example.net/cdr"},
            {"name": "x", "kafka": ["kafka.example.net:9093"], "topic": "t", "tls": true, "user": "u", "password_stored": true},
        ]),
        Kind::Route => {
            json!([{"name": "x", "gateways": ["g"]}, {"name": "x", "gateways": ["g"], "portability": {"enum_domain": "e164.example.net"}}])
        }
        Kind::Schedule => json!([{"name": "x", "time_zone": "UTC"}]),
        Kind::Group => json!([{"name": "x"}]),
        Kind::Member => {
            json!([{"name": "x", "trunk": "t"}, {"name": "x", "trunk": "t", "account": account[0]}])
        }
    };
    serde_json::from_value(all).expect("a list")
}

fn values(field: &FormField) -> Vec<Value> {
    let texts = || {
        TEXTS
            .split('|')
            .chain(field.choices.iter().map(String::as_str))
    };
    let others = json!([{}, {"00": "+"}, {"+31": "0"}, {"X-A": "\"é\" {call.id}"}, {"sign": "off", "verify": false},
        [{"play": "a.wav"}, {"gather": {"1": ["account:1"], "#": "next"}}], [60, 1], [5060], 486, 1, true]);
    let mut values: Vec<Value> = match field.input {
        "boolean" => vec![json!(true), json!(false)],
        "integer" => [0, 1, 2, 90, 486, 3_600, 4_000_000_000_u32]
            .map(Value::from)
            .into(),
        "text" if !field.choices.is_empty() => {
            field.choices.iter().map(|word| json!(word)).collect()
        }
        "text" => texts().map(Value::from).collect(),
        "texts" => texts()
            .map(|text| json!([text]))
            .chain([json!([])])
            .collect(),
        _ => serde_json::from_value(others).expect("a list"),
    };
    if !field.default.is_null() {
        values.push(field.default.clone());
    }
    values
}

fn shuffled<T>(mut items: Vec<T>, rng: &mut Rng) -> Vec<T> {
    items.sort_by_cached_key(|_| rng.next_u64());
    items
}

const TEXTS: &str = "a|say \"é\" \\ #1|0|0.000000001|12.5|0s|1500ms|90s|36h|+31|+31 20 123 4599|12345678|112|486|5xx|NL|USD|UTC|\
    Europe/Amsterdam|flip|X-Tag|INFO|PCMA|ring-by-180|example.net|192.0.2.7|2001:db8::/32|10000-10999|account:2|flow:f during s|\
    sip:example.net:5070;transport=tcp|sips:[2001:db8::1]|number:+3120|trunk:t:Queue|gateway:g|stream:wss://example.net/b#a=1|\
    https://example.net/{number}|/etc/a.pem|example.net:9093|postgres://example.net/d?sslmode=verify-full|mon-fri 08:00-18:00|\
    12-25|2027-01-08|2027-01-08T10:20:30.456+02:00";

/// Keys that a kind lists and takes no value of the pool for.
const REFUSED: [&str; 0] = [];
const ROUNDS: usize = 8;
const KEYS_AT_ONCE: usize = 12;
