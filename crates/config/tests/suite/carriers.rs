//! Mistakes in `[gateway.outbound]` and in header rules, and the examples of their page.

use config::{Notation, Passwords, Source, check, read_resources, resources_to_toml};

const GATEWAY: &str =
    "[[gateway]]\nname = 'g'\ntargets = ['sips:192.0.2.1']\nnetworks = ['192.0.2.1']\n";

fn sources(text: &str) -> [Source; 1] {
    [Source {
        path: "r.toml".into(),
        text: text.into(),
    }]
}

/// The messages for a gateway with this line, without their places.
fn problems(line: &str) -> String {
    let all = check(&sources(&format!("{GATEWAY}{line}\n"))).problems;
    all.iter()
        .filter_map(|problem| Some(problem.to_string().split_once(' ')?.1.to_owned()))
        .collect::<Vec<_>>()
        .join("; ")
}

#[test]
fn a_rule_that_could_break_a_dialog_is_refused() {
    for (rule, expected) in [
        (
            "header = 'i', action = 'remove'",
            "no rule may change `i`: it identifies the dialog",
        ),
        (
            "header = 'ROUTE', value = 'x'",
            "no rule may change `ROUTE`: it routes the message (see outbound.proxy)",
        ),
        (
            "header = 'Content-Length', value = '0'",
            "no rule may change `Content-Length`: it describes the body",
        ),
        (
            "header = 'X-A', action = 'copy', from = 'Authorization'",
            "no rule may read `Authorization`: it holds credentials",
        ),
        (
            "header = 'X-A', value = \"a\\r\\nVia: b\"",
            "`set` needs a `value`; a control character in text",
        ),
        (
            "header = 'X: a', value = 'b'",
            "`X: a` is not a valid header field name",
        ),
        (
            "header = 'X-A', action = 'copy'",
            "`copy` needs `from` (the field that is copied)",
        ),
        (
            "header = 'X-A', matches = '(a)', value = '{2}'",
            "`{2}` is not a group of `matches` (it has 1)",
        ),
        (
            "header = 'X-A', value = '{call.id}', direction = 'in'",
            "`{call.id}` has a value only in `out` rules for calls",
        ),
        (
            "header = 'X-A', action = 'remove', matches = '(a)\\1'",
            "`(a)\\1` is not a usable pattern (backreferences are not supported)",
        ),
        (
            "header = 'X-A', action = 'remove', matches = '(a{99}){99}'",
            "`(a{99}){99}` is not a usable pattern (compiled regex exceeded size limit)",
        ),
    ] {
        assert_eq!(
            problems(&format!("headers.rule = [{{ {rule} }}]")),
            expected
        );
    }
}

#[test]
fn outbound_settings_that_can_not_work_are_refused() {
    for (line, expected) in [
        (
            "proxy = 'sip:192.0.2.2'",
            "`sips:192.0.2.1` needs TLS, and the proxy is reached without it (add ;transport=tls to `proxy`)",
        ),
        (
            "from_user = '{account}'",
            "`{account}` has no value (add an account, or write the user)",
        ),
        (
            "from_user = 'a@b'",
            "`a@b` is not a valid SIP user part (a number, a name, `{caller}` or `{account}`)",
        ),
        (
            "tgrp = 'a'",
            "`tgrp` needs `trunk_context` (the carrier's domain)",
        ),
        (
            "cpc = 'a>b'",
            "`a>b` can't be the value of a parameter (letters, digits and + - . _ ( ) /)",
        ),
    ] {
        assert_eq!(problems(&format!("outbound.{line}")), expected);
    }
}

#[test]
fn the_examples_of_the_page_are_valid_and_are_printed_as_they_were_read() {
    let page = concat!(
        include_str!("../../../../docs/connect/carriers.md"),
        include_str!("../../../../docs/connect/header-rules.md"),
    );
    let (_, page) = page
        .split_once("\n## Request format\n")
        .expect("the page has that section");
    let examples: Vec<&str> = page
        .split("```toml\n")
        .skip(1)
        .filter_map(|block| block.split("```").next())
        .collect();
    let read = |text: &str| {
        read_resources(&sources(text), Notation::Toml, &Passwords::Refuse)
            .unwrap()
            .resources
    };
    let mut resources = read(&examples.concat());
    let trunk::Resource::Gateway(gateway) = &mut resources[0] else {
        panic!("the section begins with a gateway")
    };
    assert_eq!(gateway.headers.rule.len(), 3);
    gateway.accounts[0].password = trunk::Secret::Keep;
    assert_eq!(read(&resources_to_toml(&resources)), resources);
}
