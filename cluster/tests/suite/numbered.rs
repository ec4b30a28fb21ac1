//! Golden bytes of numbered fields: a count, then each field behind its number. `golden.rs` has the positional forms.

use cluster::codec::{DecodeError, decode_entry, encode_entry};
use cluster::{Command, Encoding};
use machine::WallTime;
use record::{CallCommand, CallId, Change, End, Epoch, HangupBy, HomeId, Side};
use trunk::{Money, Rate, Resource, Tariff, Tenant, Trunk};

use crate::golden::{NUMBERED, numbered};
use crate::support::name;

fn put(resource: Resource) -> Command {
    Command::PutResources(vec![resource])
}

fn change(change: Change) -> Command {
    Command::Call {
        call: CallId(5),
        home: HomeId(6),
        epoch: Epoch(7),
        command: CallCommand::Change(change),
    }
}

fn read(command: &[u8]) -> Result<Command, DecodeError> {
    decode_entry(&[&NUMBERED, command].concat()).map(|mut entry| entry.batch.commands.remove(0))
}

#[test]
fn a_setting_at_its_default_is_not_stored() {
    // One resource of kind 3, with one field: number 1, present, the name.
    let mut trunk = Trunk::new(name("t"));
    assert_eq!(
        numbered(put(Resource::Trunk(Box::new(trunk.clone())))),
        [2, 1, 3, 1, 1, 1, 1, b't']
    );
    trunk.settings.timers.min_se = 100;
    // Field 10 is the settings, their field 8 the timers, and their field 4 `min_se`.
    let expected = [2, 1, 3, 2, 1, 1, 1, b't', 10, 1, 1, 8, 1, 1, 4, 1, 100];
    assert_eq!(numbered(put(Resource::Trunk(Box::new(trunk)))), expected);
}

#[test]
fn credit_and_incoming_are_fields_of_their_own() {
    let tenant = Tenant {
        name: name("t"),
        credit: Some(Money(5)),
        ..Tenant::default()
    };
    assert_eq!(
        numbered(put(Resource::Tenant(Box::new(tenant)))),
        [2, 1, 1, 2, 1, 1, 1, b't', 4, 1, 1, 5]
    );
    let rates = vec![Rate {
        prefix: "3".into(),
        incoming: true,
        ..Rate::default()
    }]
    .into();
    let tariff = put(Resource::Tariff(Tariff {
        name: name("t"),
        rates,
        ..Tariff::default()
    }));
    assert_eq!(
        numbered(tariff),
        [
            2, 1, 6, 2, 1, 1, 1, b't', 4, 1, 1, 2, 1, 1, 1, b'3', 2, 1, 1
        ]
    );
}

#[test]
fn a_rate_for_incoming_calls_of_80f8b23_has_a_mark_before_its_prefix() {
    // A positional batch: the tariff t without a currency, increments 1 and 1, one rate of 2 a minute.
    let entry = decode_entry(&[
        2, 4, 1, 2, 3, 0, 1, 2, 1, 6, 1, b't', 0, 1, 1, 1, 2, b'<', b'3', 2, 0,
    ])
    .unwrap();
    let rates = vec![Rate {
        prefix: "3".into(),
        incoming: true,
        per_minute: Money(2).into(),
        setup: Money(0).into(),
        ..Default::default()
    }]
    .into();
    assert_eq!(
        entry.batch.commands,
        [put(Resource::Tariff(Tariff {
            name: name("t"),
            rates,
            ..Tariff::default()
        }))]
    );
}

#[test]
fn an_optional_field_may_be_absent_and_an_unknown_number_is_an_error() {
    let reason = "r".into();
    let by = HangupBy::Callee;
    let at = WallTime(8);
    let end = End {
        status: 200,
        reason,
        by,
        at,
        ingress_quality: None,
        egress_quality: None,
        events: Vec::new(),
        owed: None,
    };
    // Call 5, home 6, epoch 7, change 7, with four of its seven fields.
    let stored = [1, 5, 6, 7, 2, 7, 4, 1, 200, 2, 1, b'r', 3, 1, 4, 16];
    assert_eq!(numbered(change(Change::End(Box::new(end)))), stored);
    assert_eq!(
        read(&[1, 5, 6, 7, 2, 7, 5, 1, 200, 2, 1, b'r', 3, 1, 4, 16, 99, 0]),
        Err(DecodeError::Malformed)
    );
    assert_eq!(
        read(&[1, 5, 6, 7, 2, 7, 3, 1, 200, 2, 1, b'r', 3, 1]),
        Err(DecodeError::Malformed),
        "no time"
    );
}

#[test]
fn a_command_without_a_positional_form_is_never_written_without_a_part() {
    let mut entry = decode_entry(&[2, 4, 1, 2, 3, 0, 0]).unwrap();
    entry
        .batch
        .commands
        .push(change(Change::Latched(Side::Egress, None)));
    assert_eq!(entry.batch.encoding, Encoding::Positional);
    let mut out = Vec::new();
    encode_entry(&entry, &mut out);
    assert_eq!(out, [&NUMBERED[..], &[1, 5, 6, 7, 2, 13, 1, 0]].concat());
}
