//! The example numbers of libphonenumber, for every region. The library's own parser is the independent reader.

use std::collections::BTreeMap;

use machine::Rng;
use phonenumber::metadata::DATABASE;
use phonenumber::{Metadata, Mode, Type};

use crate::fixture::{gateway, name, trunk};
use crate::settings::Identity;
use crate::{DialPlan, NationalPlan, Party, Pattern, Resource, Resources, Trunk};

/// A number that is in use in a country.
struct Example {
    country: &'static str,
    e164: String,
    /// The digits that the library prints for a caller in that country.
    national: String,
}

fn examples() -> Vec<Example> {
    let kinds = [
        Type::FixedLine,
        Type::Mobile,
        Type::TollFree,
        Type::PremiumRate,
        Type::SharedCost,
        Type::Voip,
    ];
    let mut examples = Vec::new();
    for plan in NationalPlan::all() {
        let metadata = metadata(plan.country);
        for digits in kinds
            .iter()
            .filter_map(|kind| metadata.descriptors().get(*kind)?.example())
        {
            let e164 = format!("+{}{digits}", metadata.country_code());
            let parsed = phonenumber::parse(None, &e164).unwrap();
            // The library takes the 8 of +7 800 for a prefix, so it can't print such a number.
            let printed = if parsed.format().mode(Mode::E164).to_string() == e164 {
                parsed.format().mode(Mode::National).to_string()
            } else {
                format!("{}{digits}", metadata.national_prefix().unwrap())
            };
            let national = printed.chars().filter(char::is_ascii_digit).collect();
            examples.push(Example {
                country: plan.country,
                e164,
                national,
            });
        }
    }
    assert!(examples.len() > 800, "{}", examples.len());
    examples
}

fn metadata(country: &str) -> &'static Metadata {
    DATABASE.by_id(country).unwrap()
}

/// The plainest prefix by which a country calls abroad.
fn international_prefix(country: &str) -> &'static str {
    let metadata = metadata(country);
    let pattern = metadata.international_prefix().unwrap();
    let usual = [
        "00", "011", "0011", "810", "010", "001", "000", "009", "008", "002", "0021", "1230", "0",
        "119",
    ];
    usual
        .into_iter()
        .find(|prefix| {
            pattern
                .find(prefix)
                .is_some_and(|found| found.as_str() == *prefix)
        })
        .unwrap()
}

fn in_country(country: &str) -> Trunk {
    Trunk {
        country: Some(country.into()),
        ..trunk("pbx", "10.0.0.0/8")
    }
}

#[test]
fn each_example_is_read_in_each_form_and_by_each_reader() {
    let resources = Resources::default();
    let examples = examples();
    let mut wrong = Vec::new();
    for (
        Example {
            country,
            e164,
            national,
        },
        abroad,
    ) in examples.iter().zip(examples.iter().rev())
    {
        let trunk = in_country(country);
        let code = format!("+{}", metadata(country).country_code());
        let dial = |written: &str| {
            DialPlan::new(&resources, &trunk)
                .dialled(written)
                .unwrap()
                .canonical()
                .to_owned()
        };
        let mut readings = vec![
            ("national", dial(national), e164),
            ("with a plus", dial(e164), e164),
            (
                "abroad",
                dial(&format!(
                    "{}{}",
                    international_prefix(country),
                    &abroad.e164[1..]
                )),
                &abroad.e164,
            ),
        ];
        // These know a calling code only, and read by the plan of its largest country.
        if metadata(country).is_main_country_for_code() && national.len() >= 5 {
            let context = Identity::default()
                .number(&format!("{national};phone-context={code}"))
                .into_owned();
            let entry = Pattern::parse(national, Some(&code))
                .map(|entry| entry.to_string())
                .unwrap_or_default();
            readings.extend([
                ("phone-context", context, e164),
                ("block list", entry, e164),
            ]);
        }
        for (form, read, expected) in readings {
            if read != *expected {
                wrong.push(format!(
                    "{country} {national}, {form}: {read}, not {expected}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A carrier, and the forms that it asks for.
struct Carrier {
    country: &'static str,
    tech_prefix: &'static str,
    sent_prefixes: BTreeMap<String, String>,
    omits_plus: bool,
}

impl Carrier {
    fn draw(rng: &mut Rng, country: &'static str) -> Carrier {
        let code = format!("+{}", metadata(country).country_code());
        let national = metadata(country).national_prefix().unwrap_or_default();
        let abroad = international_prefix(country);
        let (tech_prefix, omits_plus, rules) = match rng.below(5) {
            0 => ("", false, vec![(code.as_str(), national), ("+", abroad)]),
            1 => ("", false, vec![(code.as_str(), national)]),
            2 => ("", false, vec![("+", abroad)]),
            3 => ("", true, vec![("+", "")]),
            _ => ("7001", true, vec![("+", "7001")]),
        };
        let sent_prefixes = rules
            .into_iter()
            .map(|(from, to)| (from.to_owned(), to.to_owned()))
            .collect();
        Carrier {
            country,
            tech_prefix,
            sent_prefixes,
            omits_plus,
        }
    }

    /// The number that its network calls; `None` if it calls none.
    fn read(&self, user: &str) -> Option<String> {
        if user.starts_with('+') {
            return Some(user.to_owned());
        }
        if self.omits_plus {
            return Some(format!("+{}", user.strip_prefix(self.tech_prefix)?));
        }
        if let Some(abroad) = user.strip_prefix(international_prefix(self.country)) {
            return Some(format!("+{abroad}"));
        }
        let number = phonenumber::parse(Some(self.country.parse().unwrap()), user).ok()?;
        number
            .is_valid()
            .then(|| number.format().mode(Mode::E164).to_string())
    }
}

#[test]
fn a_carrier_reads_the_number_that_was_priced_or_the_call_is_refused() {
    let examples = examples();
    let mut rng = Rng::from_u64(75);
    let mut sent = 0;
    let mut wrong = Vec::new();
    for _ in 0..TRIALS {
        let [home, other, far] =
            [(); 3].map(|()| &examples[rng.below(examples.len() as u64) as usize]);
        let country = if rng.below(2) == 0 {
            home.country
        } else {
            other.country
        };
        let carrier = Carrier::draw(&mut rng, country);
        let abroad = format!("{}{}", international_prefix(country), &far.e164[1..]);
        let carriers_code = metadata(country).country_code();
        let national_prefix = metadata(country).national_prefix().unwrap_or_default();
        let dialled = match rng.below(6) {
            0 => home.national.clone(),
            1 => far.e164.clone(),
            2 => far.e164[1..].to_owned(),
            3 => format!("{}{}", international_prefix(home.country), &far.e164[1..]),
            // A foreign number, disguised as one of the carrier's country.
            4 => format!("+{carriers_code}{abroad}"),
            _ => format!(
                "+{carriers_code}{}",
                abroad.strip_prefix(national_prefix).unwrap_or(&abroad)
            ),
        };

        let mut gateway = gateway("any", "sip:any.example.net", &[]);
        gateway
            .settings
            .identity
            .sent_prefixes
            .clone_from(&carrier.sent_prefixes);
        let mut resources = Resources::default();
        resources
            .apply(vec![
                Resource::Trunk(Box::new(in_country(home.country))),
                Resource::Gateway(Box::new(gateway)),
            ])
            .unwrap();
        let Ok(plan) = resources.plan(
            &Party::Trunk {
                name: name("pbx"),
                account: None,
            },
            &dialled,
            1,
        ) else {
            continue;
        };
        let priced = plan
            .rating
            .as_deref()
            .and_then(crate::Rating::canonical)
            .unwrap_or(&plan.called);
        let (_, user, _) = crate::split_uri(&plan.targets[0].uri).unwrap();
        sent += 1;
        // A number without a canonical form has no price in any country.
        if priced.starts_with('+')
            && let Some(read) = carrier.read(user).filter(|read| read != priced)
        {
            wrong.push(format!(
                "{dialled} in {}: {priced} is sent to {country} as {user}, which is {read}",
                home.country
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(sent > TRIALS * 2 / 3, "only {sent} calls are sent");
}

const TRIALS: usize = 1_500;
