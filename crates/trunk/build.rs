//! Generates the tables of `src/country.rs` and `src/dial_plan/national.rs` from the metadata of the `phonenumber` crate,
//! which is that of Google's libphonenumber. A call then needs neither a regular expression nor a lock.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::PathBuf;

use phonenumber::metadata::DATABASE;
use phonenumber::{Metadata, Type};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;
use regex_syntax::hir::{Class, Hir, HirKind};

/// The first digits and the length of national numbers.
type Shapes = BTreeSet<(String, usize)>;

fn main() -> Result<(), Box<dyn Error>> {
    // A bit for each length, by the first digit of the national number.
    let mut lengths: BTreeMap<String, [u32; 10]> = BTreeMap::new();
    let mut countries: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    let mut plans = BTreeMap::new();
    let codes = (1..1000u16).filter_map(|code| Some((code.to_string(), DATABASE.by_code(&code)?)));
    for (code, plan) in
        codes.flat_map(|(code, plans)| plans.into_iter().map(move |plan| (code.clone(), plan)))
    {
        let numbers = numbers_of(plan)?;
        for (first, length) in &numbers {
            let digit: usize = first.get(..1).unwrap_or_default().parse()?;
            lengths.entry(code.clone()).or_default()[digit] |= 1 << length;
        }
        // 001 stands for the codes of no country, such as +800.
        if plan.id() == "001" {
            continue;
        }
        plans.insert(plan.id(), national_plan(plan)?);
        let is_zone = ZONES.contains(&code.as_str());
        if !is_zone || plan.is_main_country_for_code() {
            countries.entry(code.clone()).or_default().insert(plan.id());
        }
        if is_zone {
            for area in areas_of(plan, numbers)? {
                countries.entry(format!("{code}{area}")).or_default().insert(plan.id());
            }
        }
    }
    let rows = |rows: Vec<String>| format!("&[{}]", rows.join(",\n"));
    let folder = PathBuf::from(std::env::var("OUT_DIR")?);
    let countries = countries.iter().map(|(prefix, all)| format!("({prefix:?}, &{:?})", Vec::from_iter(all)));
    let lengths = lengths.iter().map(|(code, bits)| format!("({code:?}, {bits:?})"));
    write(&folder.join("countries.rs"), &rows(countries.collect()))?;
    write(&folder.join("lengths.rs"), &rows(lengths.collect()))?;
    write(&folder.join("plans.rs"), &rows(plans.into_values().collect()))?;
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

/// The source text of a country's `NationalPlan`.
fn national_plan(plan: &Metadata) -> Result<String, Box<dyn Error>> {
    let country = plan.id();
    let code = plan.country_code();
    let is_main = plan.is_main_country_for_code();
    let international = international_prefixes(plan)?;
    let national = plan.national_prefix();
    let is_optional = national.is_none()
        || code == 1
        || plan.formats().iter().any(|format| format.is_national_prefix_optional());
    let row = SHORT_NUMBERS.lines().find(|line| line.starts_with(country)).unwrap_or_default();
    let [emergency, toll_free, other] =
        [1, 2, 3].map(|column| row.split('\t').nth(column).unwrap_or_default());
    Ok(format!(
        "NationalPlan {{ country: {country:?}, code: \"{code}\", is_main: {is_main}, \
         international_prefixes: &{international:?}, national_prefix: {national:?}, \
         is_prefix_optional: {is_optional}, emergency: {emergency:?}, toll_free: {toll_free:?}, \
         other_short: {other:?} }}"
    ))
}

/// The prefixes by which a country dials abroad, longest first. Those that do not begin with 0 select a carrier, and
/// could be taken for the start of a number, so one counts only if it is the country's only prefix.
fn international_prefixes(plan: &Metadata) -> Result<Vec<String>, Box<dyn Error>> {
    let Some(pattern) = plan.international_prefix() else { return Ok(Vec::new()) };
    let sequence = Extractor::new().limit_total(10_000).extract(&parse(pattern.as_str())?);
    let literals = sequence.literals().ok_or("too many international prefixes")?;
    let mut prefixes = Vec::new();
    for literal in literals {
        if literals.len() == 1 || literal.as_bytes().starts_with(b"0") {
            prefixes.push(String::from_utf8(literal.as_bytes().to_vec())?);
        }
    }
    prefixes.sort_by_key(|prefix| std::cmp::Reverse(prefix.len()));
    Ok(prefixes)
}

#[allow(clippy::disallowed_methods, reason = "a build script has no simulated disk")]
fn write(path: &std::path::Path, text: &str) -> std::io::Result<()> {
    std::fs::write(path, text)
}

/// The national numbers of all kinds.
fn numbers_of(plan: &Metadata) -> Result<Shapes, Box<dyn Error>> {
    let mut all = Shapes::new();
    for kind in KINDS.iter().filter_map(|kind| plan.descriptors().get(*kind)) {
        let is_possible = |length: usize| kind.possible_length().iter().any(|it| usize::from(*it) == length);
        all.extend(
            shapes(kind.national_number().as_str())?.into_iter().filter(|(_, length)| is_possible(*length)),
        );
    }
    Ok(all)
}

/// The area codes of a country in a zone. Only those that its metadata names, where it names any: the toll-free codes of +1
/// are in the patterns of all its countries.
fn areas_of(plan: &Metadata, numbers: Shapes) -> Result<Vec<String>, Box<dyn Error>> {
    let leading = plan.leading_digits().map(|pattern| shapes(pattern.as_str())).transpose()?;
    let is_own =
        |area: &str| leading.as_ref().is_none_or(|all| all.iter().any(|(first, _)| area.starts_with(first)));
    Ok(numbers
        .into_iter()
        .filter(|(area, length)| *length == 10 && is_own(area))
        .map(|(area, _)| area)
        .collect())
}

fn parse(pattern: &str) -> Result<Hir, Box<dyn Error>> {
    Ok(ParserBuilder::new().ignore_whitespace(true).unicode(false).build().parse(pattern)?)
}

fn shapes(pattern: &str) -> Result<Shapes, Box<dyn Error>> {
    Ok(extended(Shapes::from([(String::new(), 0)]), &parse(pattern)?))
}

/// The shapes of these numbers with a match of a pattern appended.
fn extended(before: Shapes, pattern: &Hir) -> Shapes {
    match pattern.kind() {
        HirKind::Literal(digits) => {
            digits.0.iter().fold(before, |shapes, digit| appended(&shapes, &[*digit]))
        }
        HirKind::Class(Class::Bytes(class)) => {
            appended(&before, &class.iter().flat_map(|range| range.start()..=range.end()).collect::<Vec<_>>())
        }
        HirKind::Class(Class::Unicode(class)) => appended(
            &before,
            &class.iter().flat_map(|range| range.start() as u8..=range.end() as u8).collect::<Vec<_>>(),
        ),
        HirKind::Repetition(repeated) => {
            let mut last = (0..repeated.min).fold(before, |shapes, _| extended(shapes, &repeated.sub));
            let mut all = last.clone();
            for _ in repeated.min..repeated.max.unwrap_or(DIGITS_MAX) {
                last = extended(last, &repeated.sub);
                all.extend(last.iter().cloned());
            }
            all
        }
        HirKind::Capture(group) => extended(before, &group.sub),
        HirKind::Concat(parts) => parts.iter().fold(before, extended),
        HirKind::Alternation(choices) => {
            choices.iter().flat_map(|choice| extended(before.clone(), choice)).collect()
        }
        HirKind::Empty | HirKind::Look(_) => before,
    }
}

/// The shapes of these numbers with one of these digits appended.
fn appended(before: &Shapes, digits: &[u8]) -> Shapes {
    let mut after = Shapes::new();
    for (first, length) in before {
        if first.len() < AREA_DIGITS {
            after.extend(digits.iter().map(|digit| (format!("{first}{}", char::from(*digit)), length + 1)));
        } else {
            after.insert((first.clone(), length + 1));
        }
    }
    after
}

/// Calling codes that several countries divide by area codes. Countries that share any other code are not distinguished.
const ZONES: [&str; 2] = ["1", "7"];
const SHORT_NUMBERS: &str = include_str!("data/short-numbers.tsv");
const AREA_DIGITS: usize = 3;
const DIGITS_MAX: u32 = 17;
const KINDS: [Type; 10] = [
    Type::FixedLine,
    Type::Mobile,
    Type::TollFree,
    Type::PremiumRate,
    Type::SharedCost,
    Type::PersonalNumber,
    Type::Voip,
    Type::Pager,
    Type::Uan,
    Type::Voicemail,
];
