//! Where each kind of number goes from each kind of trunk, and at which price, in every country.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::output::{items, plain};
use crate::compare::release::{self, Excerpt};
use crate::compare::side::Side;
use crate::shell::Failure;

/// Asks for the routes.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let countries: Vec<Country> = COUNTRIES
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(Country::parse)
        .collect();
    let selected = select(&countries, &side.countries)?;
    // The newer tables only add inputs: the numbers that the release does not know.
    let mut tables = release::files(&side.release, TABLES, ".tsv")?;
    tables.extend(release::working_files(TABLES, ".tsv")?);
    let node = Node::start(side)?;
    node.prepare(&carriers(&countries))?;
    let mut dialler = Dialler { node, journal };
    dialler.dial_without_country(&selected)?;
    for country in &selected {
        dialler.dial_in(country, &country.short_numbers(&tables))?;
    }
    // These come last, because they change what all trunks share.
    for country in selected {
        if !side.countries.is_empty() || WITH_SETTINGS.contains(&country.iso) {
            dialler.dial_with_settings(country, &country.short_numbers(&tables))?;
        }
    }
    Ok(())
}

struct Dialler<'a> {
    node: Node,
    journal: &'a mut Journal,
}

impl Dialler<'_> {
    fn dial_without_country(&mut self, countries: &[&Country]) -> Result<(), Failure> {
        let mut denying = trunk("denying");
        denying["destinations"] = json!({"deny_prefixes": ["0", "1", "9"]});
        self.node
            .prepare(&json!({"trunk": [trunk("bare"), denying]}))?;
        let short: Numbers = (0..100)
            .map(|number| format!("{number:02}"))
            .chain((0..1000).map(|number| format!("{number:03}")))
            .collect();
        self.dial("short numbers", "bare", "no country", &short)?;
        self.dial("short numbers", "denying", "no country", &short)?;
        self.dial_extensions(
            &trunk("bare"),
            "no country",
            &COMMON.map(str::to_owned).into(),
        )?;
        for country in countries {
            self.dial("long numbers", "bare", country.iso, &country.long_numbers())?;
        }
        Ok(())
    }

    fn dial_in(&mut self, country: &Country, short: &Numbers) -> Result<(), Failure> {
        let Country { iso, code, .. } = country;
        let own = format!("+{code}{}", country.fixed);
        let mut with_country = trunk("country");
        with_country["country"] = json!(iso);
        self.node.prepare(&json!({
            "trunk": [with_country, trunk("numbered")],
            "number": [{"e164": own, "trunk": "numbered"}],
        }))?;
        let mut forms = short.clone();
        forms.extend(
            [
                "112%23",
                "*67911",
                "1911",
                "urn:service:sos",
                "urn:service:sos.fire",
            ]
            .map(str::to_owned),
        );
        forms.insert(format!("+{code}112"));
        for trunk in [with_country, trunk("numbered")] {
            let name = plain(&trunk["name"]);
            self.dial("short numbers", &name, iso, &forms)?;
            self.dial("long numbers", &name, iso, &country.long_numbers())?;
            if name == "country" {
                self.dial("national ranges", &name, iso, &country.ranges())?;
            }
            self.dial_extensions(&trunk, iso, short)?;
        }

        self.delete(&Numbers::from([own]))
    }

    /// Dials with one setting at a time that changes how a number is read, sent or priced.
    fn dial_with_settings(&mut self, country: &Country, short: &Numbers) -> Result<(), Failure> {
        let mut numbers = short | &country.long_numbers();
        let with_outside_line: Numbers =
            numbers.iter().map(|number| format!("9{number}")).collect();
        numbers.extend(with_outside_line);
        numbers.insert("urn:service:sos.fire".to_owned());
        for (subject, resources) in country.settings() {
            self.node.prepare(&resources)?;
            for trunk in ["bare", "country"] {
                self.dial(subject, trunk, country.iso, &numbers)?;
            }
        }
        Ok(())
    }

    /// Dials short numbers while they are extensions of the trunk.
    fn dial_extensions(
        &mut self,
        trunk: &Value,
        country: &str,
        short: &Numbers,
    ) -> Result<(), Failure> {
        let name = plain(&trunk["name"]);
        // 15 or 000 can't be a `[[number]]`.
        let (mut fallout, numbers): (Vec<_>, Vec<_>) = short
            .iter()
            .map(String::as_str)
            .partition(|number| number.len() < 3 || number.starts_with('0'));
        // The other entries are routed like this one.
        fallout.push("+204");
        let mut trunk = trunk.clone();
        trunk["destinations"] = json!({"fallout": fallout});
        let extensions: Numbers = numbers.iter().map(|number| format!("+{number}")).collect();
        let resources: Value = extensions
            .iter()
            .map(|number| json!({"e164": number, "trunk": name}))
            .collect();
        self.node
            .prepare(&json!({"trunk": [trunk], "number": resources}))?;
        self.dial("extensions", &name, country, short)?;
        self.delete(&extensions)
    }

    fn dial(
        &mut self,
        subject: &str,
        trunk: &str,
        country: &str,
        numbers: &Numbers,
    ) -> Result<(), Failure> {
        for number in numbers {
            let path = format!("/v1/way/{trunk}/{number}");
            let way = self.node.get(&path)?.require(&path)?.json();
            self.journal.record(
                format!("{subject}, {trunk} trunk: {country}, {number}"),
                json!(summary(&way)),
            );
        }
        Ok(())
    }

    fn delete(&self, numbers: &Numbers) -> Result<(), Failure> {
        self.node
            .send("POST", "/v1/numbers/delete", &json!({"numbers": numbers}))?
            .require("deleting numbers")?;
        Ok(())
    }
}

/// A row of `countries.tsv`.
struct Country {
    iso: &'static str,
    code: &'static str,
    national_prefix: &'static str,
    international_prefix: &'static str,
    fixed: &'static str,
    mobile: &'static str,
}

impl Country {
    fn parse(line: &'static str) -> Self {
        let mut cells = line.split('\t');
        let mut next = || cells.next().expect("a country has six columns");
        Self {
            iso: next(),
            code: next(),
            national_prefix: next(),
            international_prefix: next(),
            fixed: next(),
            mobile: next(),
        }
    }

    /// The common short numbers and those of the country's rows, of a range its ends.
    fn short_numbers(&self, tables: &[Excerpt]) -> Numbers {
        tables
            .iter()
            .flat_map(|table| table.text.lines())
            .filter_map(|row| row.strip_prefix(self.iso))
            .flat_map(|row| row.split(|character: char| !character.is_ascii_digit()))
            .filter(|number| !number.is_empty())
            .chain(COMMON)
            .map(str::to_owned)
            .collect()
    }

    fn long_numbers(&self) -> Numbers {
        let Self {
            code,
            national_prefix,
            international_prefix,
            fixed,
            mobile,
            ..
        } = self;
        Numbers::from([
            format!("{national_prefix}{fixed}"),
            format!("{national_prefix}{mobile}"),
            format!("{national_prefix}{mobile}1"),
            format!("{national_prefix}{}", &mobile[..mobile.len() - 1]),
            (*mobile).to_owned(),
            format!("{code}{mobile}"),
            format!("+{code}{mobile}"),
            format!("+{code}{national_prefix}{mobile}"),
            format!("{international_prefix}{code}{mobile}"),
            format!("{international_prefix}{FOREIGN}"),
            format!("00{FOREIGN}"),
            format!("011{FOREIGN}"),
            format!("+{FOREIGN}"),
            FOREIGN.to_owned(),
        ])
    }

    /// Sets of resources, each with the name of its one setting.
    fn settings(&self) -> [(&'static str, Value); 5] {
        let own = format!("+{}", self.code);
        let national = self.national_prefix;
        let international = self.international_prefix;
        let mut base = carriers(std::slice::from_ref(self));
        base["trunk"] = json!([trunk("bare"), trunk("country")]);
        base["trunk"][1]["country"] = json!(self.iso);
        base["tariff"][0]["rates"] = json!([rate(&own, "0.1"), rate("+442", "0.2")]);

        let mut listed = base.clone();
        listed["emergency"]["numbers"] = json!(["112", "999", "4711"]);
        let [direct, outside] = ["", "9"].map(|line| {
            let mut resources = base.clone();
            let mut prefixes = json!({format!("{line}{international}"): "+"});
            let first_digits = format!("{line}{national}");
            if !first_digits.is_empty() {
                prefixes[first_digits] = json!(own);
            }
            for index in 0..2 {
                resources["trunk"][index]["identity"]["dial_prefixes"] = prefixes.clone();
            }
            resources
        });
        let mut sent = base.clone();
        for index in 0..2 {
            sent["gateway"][index]["identity"] =
                json!({"sent_prefixes": {&own: national, "+": international, "": "77"}});
        }
        let mut dialled = base;
        dialled["tariff"][0]["rates"] = json!([
            rate(&own, "0.1"),
            rate(&format!("{own}{}", &self.mobile[..3]), "0.2"),
            rate(&format!("{national}{}", &self.mobile[..2]), "0.3"),
            rate(&format!("{international}44"), "0.4"),
            rate("442", "0.5"),
            rate("118", "0.6"),
            {"prefix": "119", "blocked": true},
        ]);
        [
            ("listed emergency numbers", listed),
            ("dial_prefixes", direct),
            ("dial_prefixes with an outside line", outside),
            ("sent_prefixes", sent),
            ("rates in dialled form", dialled),
        ]
    }

    /// A national number for any first two digits, whether or not that range is open.
    fn ranges(&self) -> Numbers {
        (10..100)
            .map(|range| format!("{}{range}{}", self.national_prefix, &self.mobile[2..]))
            .collect()
    }
}

type Numbers = BTreeSet<String>;

fn select<'a>(countries: &'a [Country], codes: &[String]) -> Result<Vec<&'a Country>, Failure> {
    let known: Vec<String> = countries
        .iter()
        .map(|country| country.iso.to_owned())
        .collect();
    if let Some(code) = codes.iter().find(|code| !known.contains(code)) {
        return Err(Failure::Unknown {
            what: "country",
            name: code.clone(),
            known,
        });
    }
    Ok(countries
        .iter()
        .filter(|country| codes.is_empty() || codes.iter().any(|code| code == country.iso))
        .collect())
}

/// Each calling code has its own price, and only emergency calls reach the gateway `emergency`.
fn carriers(countries: &[Country]) -> Value {
    let codes: BTreeSet<&str> = countries.iter().map(|country| country.code).collect();
    let rates: Value = codes
        .iter()
        .map(|code| rate(&format!("+{code}"), &format!("0.{code:0>3}")))
        .collect();
    let probe = json!({"interval": "0s"});
    json!({
        "tariff": [{"name": "retail", "currency": "EUR", "rates": rates}],
        "tenant": [{"name": "bare"}, {"name": "denying"}, {"name": "country"}, {"name": "numbered"}],
        "gateway": [
            {"name": "carrier", "targets": ["sip:127.0.0.11"], "probe": probe},
            {"name": "emergency", "targets": ["sip:127.0.0.12"], "probe": probe, "prefixes": ["+8999999"]},
        ],
        "emergency": {"numbers": [], "gateways": ["emergency"]},
    })
}

fn rate(prefix: &str, per_minute: &str) -> Value {
    json!({"prefix": prefix, "per_minute": per_minute})
}

fn trunk(name: &str) -> Value {
    json!({
        "name": name,
        "tenant": name,
        "tariff": "retail",
        "identity": {"on_foreign": "pass"},
        "delivery": {"targets": ["sip:127.0.0.2"]},
        "probe": {"interval": "0s"},
    })
}

/// The route in one line, so that a changed route is one difference.
fn summary(way: &Value) -> String {
    if !way["refused"].is_null() {
        return format!("refused with {}", way["refused"]["status"]);
    }
    let mut parts = Vec::new();
    for target in items(&way["targets"]) {
        let uri = plain(&target["uri"]);
        let user = uri.split_once('@').map_or(uri.as_str(), |(user, _)| user);
        parts.push(format!(
            "{} {}",
            plain(&target["party"]),
            user.trim_start_matches("sip:")
        ));
    }
    let price = &way["price"];
    parts.push(match price["amount"].as_str() {
        Some(amount) => format!("{amount} by rate {}", plain(&price["destination"])),
        None => "no price".to_owned(),
    });
    parts.join(", ")
}

const COUNTRIES: &str = include_str!("../../../../../tests/compare/countries.tsv");
const TABLES: &str = "crates/trunk/data";
/// Countries with different kinds of national and international prefixes, and of emergency numbers.
const WITH_SETTINGS: [&str; 10] = ["AT", "AU", "BR", "FR", "GB", "IT", "JP", "NL", "RU", "US"];
const FOREIGN: &str = "442079460123";

/// The emergency numbers of 3GPP TS 22.101 §10.1.1, a public short number and two ordinary extensions.
const COMMON: [&str; 11] = [
    "112", "911", "000", "08", "110", "118", "119", "999", "988", "204", "4711",
];
