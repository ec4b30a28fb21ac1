//! Warnings about keys that have no effect under their kind. The tests of `node` go through every key.

use config::{Notation, Passwords, Problem, Source, check, read_resources, resources_to_toml};

const GATEWAY: &str = "[[gateway]]\nname = 'g'\ntargets = ['sip:192.0.2.1']\n";

fn sources(text: &str) -> [Source; 1] {
    [Source {
        path: "r.toml".into(),
        text: text.into(),
    }]
}

fn lines(problems: &[Problem]) -> Vec<String> {
    problems.iter().map(ToString::to_string).collect()
}

#[test]
fn a_key_without_effect_gets_a_warning_with_its_place_and_is_applied() {
    let text = format!(
        "{GATEWAY}[gateway.delivery]\ntries = 2\n  targets = ['sip:192.0.2.2']\n\
         [[trunk]]\nname = 't'\nidentity = {{ trust_verstat = true }}\n"
    );
    let expected = [
        "r.toml:6:3: warning: `delivery.targets` has no effect under a gateway \
         (calls to a gateway go to its `targets`)",
        "r.toml:9:14: warning: `identity.trust_verstat` has no effect under a trunk \
         (set it under the gateway that sends the `verstat`)",
    ];
    assert_eq!(lines(&check(&sources(&text)).problems), expected);
    let set = read_resources(&sources(&text), Notation::Toml, &Passwords::Refuse).unwrap();
    assert_eq!(lines(&set.warnings), expected);

    // The API gets the same set as JSON.
    let sent = read_resources(
        &sources(&set.to_wire_json()),
        Notation::Json,
        &Passwords::Refuse,
    )
    .unwrap();
    let messages = |problems: &[Problem]| -> Vec<String> {
        problems
            .iter()
            .map(|problem| problem.message.clone())
            .collect()
    };
    let mut from_json = messages(&sent.warnings);
    let mut from_toml = messages(&set.warnings);
    from_json.sort();
    from_toml.sort();
    assert_eq!(from_json, from_toml);
}

#[test]
fn printed_defaults_get_no_warning_with_any_profile() {
    for profile in config::profile_names() {
        let text = format!(
            "{GATEWAY}[[trunk]]\nname = 't'\nprofile = '{profile}'\ntls.contact_name = 'sbc.example'\n\
             access.networks = ['198.51.100.0/24']\naccount = [{{ username = 't', password = 'x7Kq2mVt9ZpR4wLc' }}]\n"
        );
        let set = read_resources(&sources(&text), Notation::Toml, &Passwords::Refuse).unwrap();
        assert_eq!(
            check(&sources(&resources_to_toml(&set.resources))).problems,
            [],
            "{profile}"
        );
        let [gateway, trunk] = [0, 1].map(|at| config::resource_to_json(&set.resources[at]));
        assert_eq!(gateway["destinations"]["pstn"], true);
        assert_eq!(trunk["identity"]["trust_verstat"], false);
        let with_every_key =
            serde_json::json!({ "gateway": [gateway], "trunk": [trunk] }).to_string();
        assert_eq!(check(&sources(&with_every_key)).problems, [], "{profile}");
        let sent = read_resources(
            &sources(&set.to_wire_json()),
            Notation::Json,
            &Passwords::Refuse,
        )
        .unwrap();
        assert_eq!(sent.warnings, [], "{profile}");
    }
}

#[test]
fn the_reference_marks_the_keys_of_one_kind() {
    let page = config::settings_page();
    let row = |key: &str| {
        page.lines()
            .find(|line| line.starts_with(&format!("| `{key}` |")))
            .unwrap()
    };
    assert!(
        row("hairpin").ends_with(". Trunks only. |"),
        "{}",
        row("hairpin")
    );
    assert!(
        row("trust_verstat").ends_with(". Gateways only. |"),
        "{}",
        row("trust_verstat")
    );
    assert!(!row("codecs").contains("only."), "{}", row("codecs"));
}
