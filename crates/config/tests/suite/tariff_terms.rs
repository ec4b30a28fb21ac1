//! Time bands, named origins, minimum charges and margins. Amounts are calculated by hand, and local times by Python's
//! `zoneinfo`.

use config::{Notation, Passwords, Source, read_resources};
use trunk::{Kind, Matching, PriceList, Pricing, Rated, Resource, Resources, parse_time};

const TARIFFS: &str = r#"
[[schedule]]
name = "peak"
time_zone = "Europe/Amsterdam"
hours = ["mon-fri 08:00-18:00"]
holidays = ["easter+1"]
[[schedule]]
name = "night"
time_zone = "Europe/Amsterdam"
hours = ["00:00-03:00"]
[[schedule]]
name = "weekend"
time_zone = "Europe/Amsterdam"
hours = ["sat,sun"]

[[tariff]]
name = "cost"
currency = "EUR"
increments = [6, 6]
country_increments = { "+52" = [60, 60], "+1876" = [30, 6] }
minimum = 0.004
origin_groups = { "Zone 1" = ["+41", "+47"] }
bands = ["peak", "night", "weekend"]
rates = [
  { prefix = "+31", per_minute = 0.08, band = "peak" },
  { prefix = "+31", per_minute = 0.01, band = "night" },
  { prefix = "+31", per_minute = 0.02, band = "weekend" },
  { prefix = "+31", per_minute = 0.04 },
  { prefix = "+31800", per_minute = 0 },
  { prefix = "+49", per_minute = 0.03, origins = ["+33"] },
  { prefix = "+49", per_minute = 0.05, origins = ["Zone 1"] },
  { prefix = "+49", per_minute = 0.01, origins = ["EEA"] },
  { prefix = "+49", per_minute = 0.2 },
  { prefix = "+49900", per_minute = 2, setup = 0.4, minimum = 1 },
  { prefix = "+52", per_minute = 0.1 },
  { prefix = "+521", per_minute = 0.6, increments = [1, 1] },
  { prefix = "+53", blocked = true },
  { prefix = "+1", per_minute = 0.1 },
]

[[tariff]]
name = "retail"
currency = "EUR"
base = "cost"
margin_percent = 25
margin_per_minute = 0.001

[[tariff]]
name = "office"
currency = "EUR"
base = "cost"
bands = ["peak"]
rates = [{ prefix = "+49", per_minute = 0.06, band = "peak" }]

[[tariff]]
name = "friend"
currency = "EUR"
base = "retail"
margin_percent = -10
increments = [60, 1]
minimum = 0.05
rates = [
  { prefix = "+49", per_minute = 0.07, effective_from = 2027-03-01 },
  { prefix = "+52", blocked = true },
]
"#;

fn read(text: &str) -> Result<Vec<Resource>, String> {
    let source = Source {
        path: "t.toml".into(),
        text: text.into(),
    };
    match read_resources(&[source], Notation::Toml, &Passwords::Refuse) {
        Ok(set) => Ok(set.resources),
        Err(problems) => Err(problems.iter().map(ToString::to_string).collect()),
    }
}

fn resources() -> Resources {
    let mut all = Resources::default();
    all.apply(read(TARIFFS).expect("they are valid"))
        .expect("they are consistent");
    all
}

/// A row has the tariff, the caller, the number, the answer in UTC, the seconds and the amount. The excerpt of a live
/// call and the customer's price list must give the same amount as the tariff.
fn check(rows: &str) {
    let all = resources();
    for row in rows.trim().lines() {
        let [name, caller, to, at, seconds, expected, ..] =
            row.split_whitespace().collect::<Vec<_>>()[..]
        else {
            unreachable!("{row}")
        };
        let call = Rated {
            lasted_ms: Some(seconds.parse::<u64>().expect("seconds") * 1_000),
            ..Rated::outgoing(to, caller, parse_time(at).expect("a time"))
        };
        let tariff = all.pricing(name).expect("a tariff");
        let excerpt = tariff.excerpt(to, None, Matching::default());
        let list = PriceList::of(tariff);
        let mut copy = list.head();
        copy.rates = list.pages(3).flatten().collect();
        let mut listed = all.clone();
        listed
            .put(Resource::Tariff(copy))
            .expect("a list is a valid tariff");
        let amounts = [
            tariff,
            Pricing::alone(&excerpt),
            listed.pricing(name).expect("a tariff"),
        ]
        .map(|tariff| {
            let amount = tariff.price(call).and_then(|price| price.amount);
            amount.map_or("-".to_owned(), |amount| amount.to_string())
        });
        assert_eq!(amounts, [expected; 3], "{row}");
    }
}

#[test]
fn the_band_of_the_answer_prices_a_call_across_its_edge_and_a_change_of_summer_time() {
    check("
cost - +31201234567 2027-03-26T06:59:59 600  0.4  # Friday 07:59:59, into the peak: 10 x 0.04
cost - +31201234567 2027-03-26T07:00:00 600  0.8  # 08:00
cost - +31201234567 2027-03-26T16:59:59 600  0.8  # 17:59:59, out of the peak
cost - +31201234567 2027-03-26T17:00:00 600  0.4  # 18:00
cost - +31201234567 2027-03-28T00:59:00 120  0.02 # Sunday 01:59 to 03:01 is two minutes; night before weekend
cost - +31201234567 2027-03-28T01:00:00 120  0.04 # 03:00
cost - +31201234567 2027-03-29T10:00:00 600  0.4  # noon of Easter Monday
cost - +31201234567 2027-03-30T05:59:59 600  0.4  # Tuesday 07:59:59 in summer time
cost - +31201234567 2027-03-30T06:00:00 600  0.8  # 08:00
cost - +31201234567 2027-03-30T16:00:00 600  0.4  # 18:00
cost - +31201234567 2027-10-31T00:30:00 3600 0.6  # Sunday, from the first 02:30 to the second
cost - +31201234567 2027-10-31T01:30:00 3600 0.6  # the second 02:30
cost - +31201234567 2027-10-31T02:00:00 3600 1.2  # 03:00
");
}

#[test]
fn origins_increments_and_minimums_apply_from_the_most_specific() {
    check(
        "
cost +35312345 +4930123456  2027-03-26 60 0.01  # Ireland
cost +42312345 +4930123456  2027-03-26 60 0.01  # Liechtenstein
cost +44123456 +4930123456  2027-03-26 60 0.2   # the United Kingdom is outside
cost anonymous +4930123456  2027-03-26 60 0.2
cost +41123456 +4930123456  2027-03-26 60 0.05
cost +47123456 +4930123456  2027-03-26 60 0.05  # a group before the EEA
cost +33123456 +4930123456  2027-03-26 60 0.03  # a prefix before the EEA
cost -         +5255123456  2027-03-26 61 0.2   # two minutes
cost -         +5215512345  2027-03-26 61 0.61  # the rate's own increments
cost -         +18765550100 2027-03-26 1  0.05  # Jamaica: 30 s
cost -         +12125550100 2027-03-26 1  0.01  # 6 s
cost +35312345 +4930123456  2027-03-26 6  0.004 # not 0.001
cost -         +4990012345  2027-03-26 6  1     # not 0.4 + 0.2
cost -         +4990012345  2027-03-26 24 1.2   # 0.4 + 0.8
cost -         +3180012345  2027-03-26 60 0
",
    );
}

#[test]
fn margins_apply_to_inherited_rates_only() {
    check(
        "
retail -         +3120123456 2027-03-26T12:00:00 55 0.101 # 60 s at 0.08 x 1.25 + 0.001
retail +35312345 +4930123456 2027-03-26 6  0.005  # 0.004 x 1.25
retail -         +4990012345 2027-03-26 60 3.001  # 0.5 + 2.501
retail -         +5255123456 2027-03-26 61 0.252  # 2 x 0.126
retail -         +3180012345 2027-03-26 60 0
retail -         +5371234567 2027-03-26 60 -
office +35312345 +4930123456 2027-03-26T12:00:00 60 0.06 # its own band before an inherited origin
office +41123456 +4930123456 2027-03-26T12:00:00 60 0.06
office +35312345 +4930123456 2027-03-26T20:00:00 60 0.01
friend -         +3120123456 2027-03-26T12:00:00 1 0.0909 # a minute at 0.101 x 0.9
friend +35312345 +4930123456 2027-02-26 60 0.05   # its minimum, not 0.0135 x 0.9
friend +35312345 +4930123456 2027-03-26 60 0.07   # its own price
friend -         +4990012345 2027-03-26 60 2.7009 # the longer prefix: 3.001 x 0.9
friend -         +5215512345 2027-03-26 60 -      # its block covers longer prefixes
friend -         +1876555010 2027-03-26 1  0.1134 # its own increments, not Jamaica's: 0.126 x 0.9
friend -         +3180012345 2027-03-26 60 0
",
    );
}

#[test]
fn a_change_that_would_break_a_tariff_is_refused() {
    let tariff = |keys: &str| format!("[[tariff]]\nname = 'cost'\ncurrency = 'EUR'\n{keys}");
    let rate = |key: &str| tariff(&format!("rates = [{{ prefix = '+1', setup = 1, {key} }}]"));
    let tenants =
        "[[tenant]]\nname = 'a'\n[[schedule]]\nname = 'peak'\ntenant = 'a'\ntime_zone = 'UTC'";
    for (text, expected) in [
        (tariff("base = 'friend'"), "form a loop"),
        (tariff("base = 'cost'"), "form a loop"),
        (tariff("base = 'none'"), "does not exist"),
        (tariff("bands = ['none']"), "does not exist"),
        (tariff("").replace("EUR", "USD"), "has another currency"),
        (tariff("margin_percent = 5"), "needs a base"),
        (tariff("margin_percent = -101"), "not a valid percentage"),
        (
            tariff("origin_groups = { a = ['b'] }"),
            "not a number prefix",
        ),
        (rate("band = 'peak'"), "add that schedule to `bands`"),
        (rate("origins = ['EU']"), "add it to `origin_groups`"),
        (tenants.to_owned(), "a tenant may change"),
    ] {
        let error = match read(&text) {
            Ok(set) => resources().apply(set).unwrap_err().to_string(),
            Err(error) => error,
        };
        assert!(error.contains(expected), "{text}: {error}");
    }
    assert!(resources().delete(Kind::Tariff, "cost").is_err());
    assert!(resources().delete(Kind::Schedule, "peak").is_err());
    let named = read(&rate("origins = ['EEA']")).unwrap();
    assert_eq!(
        named[0].key_newer_than(16).as_deref(),
        Some("the origin EEA")
    );
}

#[test]
fn printed_terms_are_read_as_the_same() {
    for resource in read(TARIFFS).unwrap() {
        let text: String = config::toml_parts(resource.clone()).collect();
        assert_eq!(read(&text).unwrap(), [resource]);
    }
}

#[test]
fn a_time_that_the_bands_of_a_prefix_leave_out_is_a_warning() {
    for (rest, expected) in [
        ("hours = ['18:00-08:00']", Some("sat 08:00")),
        ("hours = ['19:00-08:00', 'sat,sun']", Some("mon 18:00")),
        ("hours = ['18:00-08:00', 'sat,sun']", Some("easter+1")),
        ("", None),
    ] {
        let text = format!(
            "{TARIFFS}[[schedule]]\nname = 'rest'\ntime_zone = 'Europe/Amsterdam'\n{rest}
            [[tariff]]\nname = 'uk'\ncurrency = 'EUR'\nbands = ['peak', 'rest']
            rates = [
              {{ prefix = '+449', blocked = true, band = 'peak' }},
              {{ prefix = '+447', per_minute = 2, band = 'peak' }},
              {{ prefix = '+447', per_minute = 1, band = 'rest' }},
            ]"
        );
        let source = Source {
            path: "t.toml".into(),
            text,
        };
        let set = read_resources(&[source], Notation::Toml, &Passwords::Refuse).unwrap();
        let warnings: String = set.warnings.iter().map(ToString::to_string).collect();
        let when = warnings
            .split_once("no band of ")
            .and_then(|(_, rest)| rest.split(',').next());
        assert_eq!(
            when,
            expected
                .map(|time| format!("+447 is open on {time}"))
                .as_deref()
        );
    }
}
