//! Warnings about `spread` of a home, and about the trunks and gateways that it concerns.

use config::{Source, check};

const NODE: &str = "
node.id = 1
sip.listen = ['udp://192.0.2.11:5060']
media.address = '192.0.2.11'
cluster = { listen = '192.0.2.11:7000', secret_file = 'key' }
";

fn home(name: &str, address: &str, keys: &str) -> String {
    format!("[[home]]\nname = '{name}'\naddress = '{address}'\n{keys}\n")
}

/// A node file whose virtual IP has this `spread`, and which has a second virtual IP.
fn node(spread: &str) -> String {
    let first = home("sip", "192.0.2.10/32", &format!("spread = '{spread}'"));
    format!("{NODE}{first}{}", home("other", "192.0.2.9/32", ""))
}

/// The warnings that mention spreading.
#[track_caller]
fn warnings(node: &str, resources: &str) -> Vec<String> {
    let sources = [("n.toml", node), ("r.toml", resources)].map(|(path, text)| Source {
        path: path.into(),
        text: text.into(),
    });
    let checked = check(&sources);
    assert!(!checked.has_errors(), "{:#?}", checked.problems);
    let problems = checked.problems.iter();
    problems
        .filter(|problem| problem.message.contains("spread"))
        .map(ToString::to_string)
        .collect()
}

#[track_caller]
fn assert_warned(node: &str, resources: &str, text: &str) {
    let found = warnings(node, resources);
    assert!(
        matches!(&found[..], [only] if only.contains(text)),
        "{text}: {found:#?}"
    );
}

#[track_caller]
fn assert_accepted(node: &str, resources: &str) {
    assert_eq!(warnings(node, resources), Vec::<String>::new());
}

#[test]
fn a_single_node_has_nobody_to_spread_to() {
    let file = format!(
        "node.id = 1\n{}",
        home("sip", "192.0.2.10/32", "spread = 'nodes'")
    );
    assert_eq!(
        warnings(&file, ""),
        [
            "n.toml:5:10: warning: `spread` of home `sip` has no effect on a single node (add [cluster], and further nodes)"
        ]
    );
    assert_accepted(&file.replace("'nodes'", "'off'"), "");
}

#[test]
fn homes_needs_another_home_of_the_same_region_and_family() {
    assert_accepted(&node("homes"), "");
    let first = home("sip", "192.0.2.10/32", "spread = 'homes'\nregion = 'east'");
    let anywhere = home("other", "192.0.2.9/32", "");
    assert_accepted(&format!("{NODE}{first}{anywhere}"), "");
    for other in [
        String::new(),
        home("other", "192.0.2.9/32", "region = 'west'"),
        home("other", "2001:db8::9/128", "region = 'east'"),
    ] {
        assert_warned(
            &format!("{NODE}{first}{other}"),
            "",
            "no other home has its region",
        );
    }
}

#[test]
fn nodes_needs_an_own_address_that_the_peers_of_the_home_reach() {
    assert_accepted(&node("nodes"), "");
    let ipv6 = home("sip", "2001:db8::10/128", "spread = 'nodes'");
    assert_warned(&format!("{NODE}{ipv6}"), "", "no IPv6 address of its own");
    let without_address = node("nodes").replace("media.address = '192.0.2.11'", "");
    assert_warned(&without_address, "", "their media at 127.0.0.1");

    let private = node("nodes").replace("192.0.2.", "10.0.0.");
    assert_accepted(&private, "");
    let behind_nat = private.replace("spread =", "advertise = '203.0.113.10'\nspread =");
    assert_warned(&behind_nat, "", "their media at 10.0.0.11");
    assert_accepted(&format!("media.advertise = '203.0.113.11'{behind_nat}"), "");
}

#[test]
fn a_gateway_without_reinvites_keeps_outgoing_calls_from_the_nodes() {
    let gateway =
        "[[gateway]]\nname = 'g'\ntargets = ['sip:198.51.100.1']\nmedia.reinvite = 'never'";
    let text = "r.toml:4:18: warning: gateway `g` takes no re-INVITE, so `spread = \"nodes\"` spreads neither its calls nor any outgoing call";
    assert_warned(&node("nodes"), gateway, text);
    assert_accepted(&node("nodes"), &gateway.replace("never", "failover"));
    assert_accepted(&node("homes"), gateway);
    assert_accepted(&node("off"), gateway);
}

/// The calls of trunk `front` go to `target`. Trunk `old` has the keys `restriction`.
fn centre(target: &str, restriction: &str) -> String {
    format!(
        "trunk = [
            {{ name = 'front', delivery.targets = ['{target}'] }},
            {{ name = 'old', delivery.targets = ['sip:198.51.100.7'], {restriction} }},
        ]
        region = [{{ name = 'eu', signalling = ['192.0.2.10'], media = ['192.0.2.10'] }}]
        flow = [{{ name = 'menu', steps = [{{ queue = {{ targets = ['group:support'] }} }}] }}]
        group = [{{ name = 'support' }}]
        member = [{{ name = 'anna', trunk = 'old', target = 'sip:198.51.100.8', groups = ['support'] }}]"
    )
}

#[test]
fn a_trunk_without_reinvites_is_hurt_only_behind_another_trunk() {
    let never = "media.reinvite = 'never'";
    let text = "calls to trunk `front` are spread, and can reach trunk `old`: without a re-INVITE";
    for target in ["trunk:old:100", "member:anna", "group:support", "flow:menu"] {
        assert_warned(&node("nodes"), &centre(target, never), text);
        assert_accepted(&node("homes"), &centre(target, never));
        assert_accepted(&node("off"), &centre(target, never));
    }
    let direct = centre("sip:198.51.100.6", never);
    assert_accepted(&node("nodes"), &direct);

    let number = |trunk: &str| {
        format!(
            "{direct}\nnumber = [{{ e164 = '+31205550100', trunk = '{trunk}', delivery = ['flow:menu'] }}]"
        )
    };
    assert_warned(&node("nodes"), &number("front"), text);
    // The calls to its own numbers stay at the virtual IP.
    assert_accepted(&node("nodes"), &number("old"));
}

#[test]
fn a_trunk_behind_another_needs_each_media_address_in_its_region() {
    let resources = centre("flow:menu", "region = 'eu'");
    let text = "can reach trunk `old` with media at 192.0.2.11, which its region `eu` lacks";
    assert_warned(&node("nodes"), &resources, text);
    assert_warned(&node("homes"), &resources, "with media at 192.0.2.9,");

    let listed = resources.replace(
        "media = ['192.0.2.10'",
        "media = ['192.0.2.10', '192.0.2.11'",
    );
    assert_accepted(&node("nodes"), &listed);
    let both = resources.replace("name = 'front',", "name = 'front', region = 'eu',");
    assert_accepted(&node("nodes"), &both);
}
