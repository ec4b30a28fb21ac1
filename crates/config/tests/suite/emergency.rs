//! `check` warns of a trunk that can't reach its emergency numbers.

use config::{Source, check};

fn warnings(trunk: &str, number: &str, rest: &str) -> Vec<String> {
    let text = format!(
        "[[trunk]]\nname = 'pbx'\naccess.networks = ['192.0.2.1']\ndelivery.targets = ['sip:192.0.2.1']\n{trunk}\n\
         [[number]]\ne164 = '{number}'\ntrunk = 'pbx'\n\
         [[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1']\n{rest}"
    );
    check(&[Source {
        path: "f".into(),
        text,
    }])
    .problems
    .iter()
    .map(ToString::to_string)
    .collect()
}

#[test]
fn the_warning_names_the_numbers_of_the_trunks_country() {
    assert_eq!(
        warnings("", "+33142345678", "prefixes = ['112']"),
        [
            "f:2:8: warning: trunk `pbx` can't make emergency calls to 15, 17, 18, 191, 196 \
          (add [emergency] with these `numbers` and its `gateways`)"
        ]
    );
}

#[test]
fn the_warning_needs_an_unreachable_number() {
    const NZ: &str = "+6493001234";
    const NL: &str = "+31201234567";
    for (trunk, number, rest, expected) in [
        ("", NZ, "", 0),
        ("", NZ, "prefixes = ['+61']", 1),
        ("country = 'NZ'", NZ, "", 0),
        ("", NZ, "[emergency]\nnumbers = ['111']", 0),
        (
            "",
            NZ,
            "[emergency]\nnumbers = ['112']\ngateways = ['carrier']",
            0,
        ),
        ("identity.number_format = '+e164'", NL, "", 0),
        ("", "+4930123456", "prefixes = ['112']", 1),
        ("", NL, "prefixes = ['+31']", 0),
        ("country = 'NL'", NL, "prefixes = ['+31']", 0),
        ("", NL, "tenant = 'other'\n[[tenant]]\nname = 'other'", 1),
        ("", NL, "[[number]]\ne164 = '+112'\ntrunk = 'pbx'", 1),
    ] {
        let found = warnings(trunk, number, rest);
        assert_eq!(found.len(), expected, "{trunk} {number} {rest}: {found:?}");
    }
}
