//! Tests of reading steps, and of what is recorded about flows.

use std::time::Duration;

use super::*;
use crate::fixture::{name, trunk};
use crate::model::resource::Resource;
use crate::model::resources::Resources;

fn text(text: &str) -> FlowValue {
    FlowValue::Text(text.to_owned())
}

fn table(entries: &[(&str, FlowValue)]) -> FlowValue {
    FlowValue::Table(
        entries
            .iter()
            .map(|(key, value)| ((*key).to_owned(), value.clone()))
            .collect(),
    )
}

fn flow(steps: &[FlowValue]) -> Flow {
    Flow {
        name: name("menu"),
        steps: steps.to_vec(),
        ..Flow::default()
    }
}

fn connects(targets: &[&str]) -> Flow {
    flow(&[table(&[(
        "connect",
        FlowValue::List(targets.iter().copied().map(text).collect()),
    )])])
}

/// The step, or its mistakes.
fn step(name: &str, value: FlowValue) -> Result<Step, Vec<String>> {
    let flow = flow(&[table(&[(name, value)])]);
    let mistakes = flow.outline().mistakes;
    assert!(
        mistakes.iter().all(|mistake| !mistake.hint.is_empty()),
        "{mistakes:?}"
    );
    if mistakes.is_empty() {
        Ok(flow.typed_steps().remove(0))
    } else {
        Err(mistakes.iter().map(ToString::to_string).collect())
    }
}

fn account(number: u8) -> Connect {
    Connect {
        targets: vec![TargetSpec::Account(number)],
        ..Connect::default()
    }
}

#[test]
fn steps_are_read_as_they_are_written() {
    let nothing = || table(&[]);
    assert_eq!(step("answer", nothing()), Ok(Step::Answer));
    assert_eq!(step("fallout", nothing()), Ok(Step::Fallout));
    assert_eq!(
        step("play", text("nl/welcome.wav")),
        Ok(Step::Play("nl/welcome.wav".into()))
    );
    assert_eq!(step("hangup", nothing()), Ok(Step::Hangup(480)));
    assert_eq!(
        step("hangup", FlowValue::Number(486)),
        Ok(Step::Hangup(486))
    );
    assert_eq!(
        step("hangup", table(&[("status", FlowValue::Number(603))])),
        Ok(Step::Hangup(603))
    );
    assert_eq!(
        step("connect", text("account:1")),
        Ok(Step::Connect(account(1)))
    );
    let both = FlowValue::List(vec![text("account:1"), text("account:2")]);
    let targets = vec![TargetSpec::Account(1), TargetSpec::Account(2)];
    assert_eq!(
        step(
            "connect",
            table(&[("targets", both), ("ring", text("20s"))])
        ),
        Ok(Step::Connect(Connect {
            targets,
            ring: Some(Duration::from_secs(20)),
            restricted: Vec::new()
        }))
    );
}

#[test]
fn digits_select_targets_or_keywords() {
    let read = step(
        "gather",
        table(&[
            ("digits", FlowValue::Number(2)),
            ("timeout", text("8s")),
            ("terminator", text("*")),
            ("1", text("account:1")),
            ("0#", text("again")),
            ("default", text("fallout")),
        ]),
    );
    let expected = Gather {
        digits: 2,
        terminator: Some('*'),
        timeout: Duration::from_secs(8),
        between: Duration::from_secs(3),
        choices: vec![
            ("1".into(), Choice::Connect(account(1))),
            ("0#".into(), Choice::Again),
        ],
        default: Choice::Fallout,
    };
    assert_eq!(read, Ok(Step::Gather(Box::new(expected))));
}

#[test]
fn a_mistake_is_named_with_its_field() {
    let check = |name: &str, value: FlowValue, expected: &str| {
        assert_eq!(step(name, value), Err(vec![format!("steps[0].{expected}")]));
    };
    check("pley", text("a.wav"), "pley: there is no step `pley`");
    check(
        "play",
        text("../secret.wav"),
        "play: `../secret.wav` is not a valid file name",
    );
    check(
        "play",
        text("/etc/passwd"),
        "play: `/etc/passwd` is not a valid file name",
    );
    check(
        "hangup",
        FlowValue::Number(200),
        "hangup: `hangup` takes a status",
    );
    check(
        "connect",
        text("acount:1"),
        "connect: `acount:1` is not a valid target",
    );
    check(
        "connect",
        FlowValue::List(Vec::new()),
        "connect: the step has no target to call",
    );
    check("queue", table(&[]), "queue: a queue needs `targets`");
    check(
        "gather",
        table(&[("timeout", text("0s"))]),
        "gather.timeout: expected a duration",
    );
    check(
        "gather",
        table(&[("tries", text("2"))]),
        "gather.tries: unknown key `tries`",
    );
    let long = table(&[("digits", FlowValue::Number(1)), ("101", text("account:1"))]);
    check(
        "gather",
        long,
        "gather.digits: 1 digit(s) are gathered, and a choice has 3",
    );
}

#[test]
fn one_mistake_hides_no_other() {
    let hunt = FlowValue::List(vec![text("acount:1"), text("flow:gone during never")]);
    let choices = [
        ("timeout", text("5")),
        ("1", text("numbr:112")),
        ("2", table(&[("targets", hunt), ("rng", text("5s"))])),
    ];
    let flow = flow(&[
        table(&[("answer", table(&[]))]),
        table(&[("gather", table(&choices))]),
    ]);
    let found: Vec<String> = flow
        .mistakes(|_, _| false)
        .iter()
        .map(ToString::to_string)
        .collect();
    let expected = [
        "steps[1].gather.timeout: expected a duration",
        "steps[1].gather.1: `numbr:112` is not a valid target",
        "steps[1].gather.2.targets[0]: `acount:1` is not a valid target",
        "steps[1].gather.2.rng: unknown key `rng`",
        "steps[1].gather.2.targets[1]: there is no schedule `never`",
        "steps[1].gather.2.targets[1]: there is no flow `gone`",
    ];
    assert_eq!(found, expected);
}

#[test]
fn a_stored_step_with_a_mistake_hands_the_call_back() {
    let menu = table(&[(
        "gather",
        table(&[("1", text("account:1")), ("2", text("acount:2"))]),
    )]);
    let stored = [
        table(&[("answer", table(&[]))]),
        table(&[("say", text("hello"))]),
        text("answer"),
        menu,
    ];
    assert_eq!(
        flow(&stored).typed_steps(),
        [Step::Answer, Step::Fallout, Step::Fallout, Step::Fallout]
    );
}

#[test]
fn a_flow_is_broken_while_it_has_a_mistake_or_a_dangling_reference() {
    let mut all = Resources::default();
    let broken = |all: &Resources| all.broken_flows().count();
    let desk = || Resource::Trunk(Box::new(trunk("desk", "10.0.0.0/8")));
    all.put(Resource::Flow(connects(&["trunk:desk:100"])))
        .unwrap();
    assert_eq!(broken(&all), 1);
    all.put(desk()).unwrap();
    assert_eq!(broken(&all), 0);
    all.put(Resource::Trunk(Box::new(trunk("desk", "11.0.0.0/8"))))
        .unwrap();
    assert_eq!(broken(&all), 0);
    all.delete(Kind::Trunk, "desk").unwrap();
    assert_eq!(broken(&all), 1);
    all.put(Resource::Flow(connects(&["flow:menu"]))).unwrap();
    assert_eq!(broken(&all), 0);
    all.put(Resource::Flow(connects(&["acount:1"]))).unwrap();
    assert_eq!(broken(&all), 1);
    all.delete(Kind::Flow, "menu").unwrap();
    assert_eq!(broken(&all), 0);
}

#[test]
fn an_address_stays_restricted_when_the_provider_sends_it_again() {
    let providers = connects(&["sip:10.0.0.1", "stream:ws://10.0.0.2/"]);
    let all = [
        "sip:10.0.0.1",
        "stream:ws://10.0.0.2/",
        "sip:pbx.example during day",
        "stream:wss://bot.example/",
    ];
    let mut tenants = connects(&all);
    tenants.record_authors(Some(&providers), true);
    let mut again = connects(&all);
    again.record_authors(Some(&tenants), false);

    let Step::Connect(mut connect) = again.typed_steps().remove(0) else {
        panic!("a connect step")
    };
    assert_eq!(
        connect
            .restricted
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        ["sip:pbx.example"]
    );
    let urls = connect.targets.iter_mut().filter_map(TargetSpec::url_mut);
    assert_eq!(
        urls.map(|url| url.is_restricted).collect::<Vec<_>>(),
        [false, true]
    );
}
