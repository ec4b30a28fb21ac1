//! Thirty calls that cover every pricing rule, read from a resource file and calculated by hand.

use config::{Notation, Passwords, Source, read_resources};
use trunk::{Direction, Rated, Resource, Tariff, parse_time};

const DECK: &str = r#"
[[tariff]]
name = "deck"
currency = "EUR"
increments = [60, 1]
rates = [
  { prefix = "+31", destination = "Netherlands", per_minute = 0.09 },
  { prefix = "+31", destination = "Netherlands, from the EEA", per_minute = 0.007, origins = ["+31", "+32", "+49"] },
  { prefix = "+31", per_minute = 0.003, origins = ["+3120"] },
  { prefix = "+316", destination = "Netherlands mobile", per_minute = 0.021, origins = ["+31", "+32", "+49"] },
  { prefix = "+31800", incoming = true, per_minute = 0.06, increments = [1, 1] },
  { prefix = "+49", per_minute = 0.006, increments = [1, 1] },
  { prefix = "+49151", per_minute = 0.021, increments = [1, 1] },
  { prefix = "+49151", per_minute = 0.024, increments = [1, 1], effective_from = 2027-01-08 },
  { prefix = "+49160", per_minute = 0.03, effective_from = 2027-01-01T00:00:00+01:00, effective_until = 2027-02-01 },
  { prefix = "+52", per_minute = 0.01, increments = [60, 60] },
  { prefix = "+33", per_minute = 0.02, increments = [30, 6], setup = 0.05 },
  { prefix = "+44", per_minute = "0.00123456", increments = [1, 1], setup = "0.00000049" },
  { prefix = "+45", setup = 0.1 },
  { prefix = "+53", blocked = true, destination = "Cuba" },
  { prefix = "+1", per_minute = 0.005, intrastate = 0.008, indeterminate = 0.011, increments = [6, 6] },
  { prefix = "+1415555", per_minute = 0.002, intrastate = 0.004, increments = [12, 6] },
]
"#;

fn deck() -> Tariff {
    let source = Source {
        path: "deck.toml".into(),
        text: DECK.into(),
    };
    let set =
        read_resources(&[source], Notation::Toml, &Passwords::Refuse).expect("the deck is valid");
    let mut tariffs = set
        .resources
        .into_iter()
        .filter_map(|resource| match resource {
            Resource::Tariff(tariff) => Some(tariff),
            _ => None,
        });
    tariffs.next().expect("there is one")
}

/// Caller, number, time of the answer, milliseconds; then billed seconds, amount and destination.
const CALLS: &str = "
+12125550100 +31201234567  2027-01-05           61000  | 61 0.0915 Netherlands                # 61 x 0.09 / 60
+12125550100 +31201234567  2027-01-05           1000   | 60 0.09 Netherlands                  # the first increment
anonymous    +31201234567  2027-01-05           60000  | 60 0.09 Netherlands
+4930123456  +31201234567  2027-01-05           120000 | 120 0.014 Netherlands, from the EEA
+31205550100 +31301234567  2027-01-05           60000  | 60 0.003 +31                         # the longer origin
+3221234567  +31612345678  2027-01-05           90000  | 90 0.0315 Netherlands mobile
+12125550100 +31612345678  2027-01-05           60000  | 60 0.09 Netherlands                  # +316 is not for this caller
+31205550100 +31612345678  2027-01-05           60000  | 60 0.021 Netherlands mobile          # prefix before origin
+31205550100 +49301234567  2027-01-05           10001  | 11 0.0011 +49                        # a begun second counts
+31205550100 +49301234567  2027-01-05           0      | 1 0.0001 +49
+31205550100 +491511234567 2027-01-07T23:59:59Z 600000 | 600 0.21 +49151                      # it ends after the increase
+31205550100 +491511234567 2027-01-08           600000 | 600 0.24 +49151
+31205550100 +491601234567 2026-12-31T22:59:59Z 60000  | 60 0.006 +49                         # not yet in force
+31205550100 +491601234567 2026-12-31T23:00:00Z 60000  | 60 0.03 +49160                       # midnight at +01:00
+31205550100 +491601234567 2027-02-01           60000  | 60 0.006 +49                         # expired
+31205550100 +525512345678 2027-01-05           60001  | 120 0.02 +52
+31205550100 +33123456789  2027-01-05           10000  | 30 0.06 +33                          # 0.01 + 0.05
+31205550100 +33123456789  2027-01-05           36500  | 42 0.064 +33                         # 0.014 + 0.05
+31205550100 +33123456789  2027-01-05           -      | 0 0 +33                              # unanswered: no set-up
+31205550100 +441632960000 2027-01-05           600000 | 600 0.012346 +44                     # 0.0123456 + 0.00000049
+31205550100 +441632960000 2027-01-05           1000   | 1 0.000021 +44                       # 0.000020576 + 0.00000049
+31205550100 +4532123456   2027-01-05           900000 | 900 0.1 +45
+31205550100 +5371234567   2027-01-05           60000  | - - Cuba
+31205550100 +81312345678  2027-01-05           60000  | - - -
+12125550100 +13125550100  2027-01-05           55000  | 60 0.005 +1                          # New York to Illinois
+12125550100 +17185550100  2027-01-05           55000  | 60 0.008 +1                          # within New York
+18005550100 +17185550100  2027-01-05           7000   | 12 0.0022 +1                         # toll-free is of no state
+12135550100 +14155550100  2027-01-05           13000  | 18 0.0012 +1415555                   # within California
+31205550100 +14155550100  2027-01-05           1000   | 12 0.0004 +1415555                   # no such price: per_minute
in           +318001234567 2027-01-05           10000  | 10 0.01 +31800
";

#[test]
fn thirty_calls_cost_what_was_calculated_by_hand() {
    let deck = deck();
    let rows = CALLS.trim().lines();
    assert_eq!(rows.clone().count(), 30);
    for row in rows {
        let (call, expected) = row.split('#').next().unwrap().split_once('|').unwrap();
        let [caller, to, at, ms] = call.split_whitespace().collect::<Vec<_>>()[..] else {
            unreachable!("{row}")
        };
        let direction = if caller == "in" {
            Direction::In
        } else {
            Direction::Out
        };
        let call = Rated {
            direction,
            to,
            canonical: None,
            caller,
            at: parse_time(at).unwrap(),
            lasted_ms: ms.parse().ok(),
            matching: trunk::Matching::default(),
        };
        let price = deck.price(call).unwrap();
        let found = [
            price.billed_s.map(|seconds| seconds.to_string()),
            price.amount.map(|amount| amount.to_string()),
            price.destination.map(String::from),
        ];
        assert_eq!(
            found.map(|field| field.unwrap_or("-".to_owned())).join(" "),
            expected.trim(),
            "{row}"
        );
    }
}

#[test]
fn a_printed_deck_is_read_as_the_same() {
    let text: String = config::toml_parts(Resource::Tariff(deck())).collect();
    let set = read_resources(
        &[Source {
            path: "again.toml".into(),
            text,
        }],
        Notation::Toml,
        &Passwords::Refuse,
    )
    .unwrap();
    assert_eq!(set.resources, [Resource::Tariff(deck())]);
}
