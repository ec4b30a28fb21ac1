//! Generates the tables of `src/numbering` from the metadata of the `phonenumber` crate, which is
//! that of Google's libphonenumber. A call then compiles no regular expression and takes no lock.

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
                countries
                    .entry(format!("{code}{area}"))
                    .or_default()
                    .insert(plan.id());
            }
        }
    }
    let rows = |rows: Vec<String>| format!("&[{}]", rows.join(",\n"));
    let folder = PathBuf::from(std::env::var("OUT_DIR")?);
    let countries = countries
        .iter()
        .map(|(prefix, all)| format!("({prefix:?}, &{:?})", Vec::from_iter(all)));
    let lengths_by_code: Vec<String> = lengths.keys().cloned().collect();
    let lengths = lengths
        .iter()
        .map(|(code, bits)| format!("({code:?}, {bits:?})"));
    write(&folder.join("countries.rs"), &rows(countries.collect()))?;
    write(&folder.join("lengths.rs"), &rows(lengths.collect()))?;
    write(
        &folder.join("plans.rs"),
        &rows(plans.into_values().collect()),
    )?;
    let numberings = lengths_by_code
        .iter()
        .map(|code| numbering(code))
        .collect::<Result<_, _>>()?;
    write(&folder.join("numberings.rs"), &rows(numberings))?;
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

/// The source text of a calling code's `Numbering`.
fn numbering(code: &str) -> Result<String, Box<dyn Error>> {
    let plans = DATABASE.by_code(&code.parse::<u16>()?).unwrap_or_default();
    let mut numbers = BTreeSet::new();
    for plan in &plans {
        for kind in KINDS
            .iter()
            .filter_map(|kind| plan.descriptors().get(*kind))
        {
            numbers.insert(digit_pattern(kind.national_number().as_str(), None)?);
        }
    }
    let main = plans
        .iter()
        .max_by_key(|plan| plan.is_main_country_for_code())
        .ok_or("a code without a plan")?;
    let mut formats = Vec::new();
    for format in main.formats() {
        let leading = format
            .leading_digits()
            .last()
            .map_or("", |pattern| pattern.as_str());
        // A rule such as `($FG)` adds no digit to the number.
        let has_prefix = format.national_prefix().is_some_and(|rule| {
            rule.replace("$1", "")
                .contains(|c: char| c.is_ascii_digit())
                || rule.contains("$NP")
        });
        formats.push(format!(
            "Format {{ leading: {}, whole: {}, needs_prefix: {} }}",
            digit_pattern(leading, None)?,
            digit_pattern(format.pattern().as_str(), None)?,
            has_prefix && !format.is_national_prefix_optional()
        ));
    }
    let numbers = Vec::from_iter(numbers).join(",");
    Ok(format!(
        "Numbering {{ code: {code:?}, numbers: Any(&[{numbers}]), formats: &[{}] }}",
        formats.join(",")
    ))
}

/// The source text of a `DigitPattern`. It captures only the group with this number.
fn digit_pattern(pattern: &str, group: Option<u32>) -> Result<String, Box<dyn Error>> {
    Ok(pattern_source(&parse(pattern)?, group))
}

fn pattern_source(pattern: &Hir, group: Option<u32>) -> String {
    let list = |parts: &[Hir]| {
        parts
            .iter()
            .map(|part| pattern_source(part, group))
            .collect::<Vec<_>>()
            .join(",")
    };
    let class = |digits: Vec<u32>| {
        let digits = digits
            .into_iter()
            .filter_map(|code| char::from_u32(code)?.to_digit(10));
        format!("Digit({})", digits.fold(0, |bits, digit| bits | 1 << digit))
    };
    match pattern.kind() {
        HirKind::Literal(digits) => format!("Literal({:?})", String::from_utf8_lossy(&digits.0)),
        HirKind::Class(Class::Bytes(ranges)) => class(
            ranges
                .iter()
                .flat_map(|range| range.start().into()..=range.end().into())
                .collect(),
        ),
        HirKind::Class(Class::Unicode(ranges)) => class(
            ranges
                .iter()
                .flat_map(|range| range.start().into()..=range.end().into())
                .collect(),
        ),
        HirKind::Repetition(repeated) => {
            let min = repeated.min;
            let max = repeated.max.unwrap_or(DIGITS_MAX);
            format!(
                "Repeat(&{}, {min}, {max})",
                pattern_source(&repeated.sub, group)
            )
        }
        HirKind::Capture(capture) if Some(capture.index) == group => {
            format!("Capture(&{})", pattern_source(&capture.sub, group))
        }
        HirKind::Capture(capture) => pattern_source(&capture.sub, group),
        HirKind::Concat(parts) => format!("Sequence(&[{}])", list(parts)),
        HirKind::Alternation(choices) => format!("Any(&[{}])", list(choices)),
        HirKind::Empty => "Literal(\"\")".to_owned(),
        // The metadata has no assertion but `$`.
        HirKind::Look(_) => "End".to_owned(),
    }
}

/// The source text of a country's `NationalPlan`.
fn national_plan(plan: &Metadata) -> Result<String, Box<dyn Error>> {
    let country = plan.id();
    let code = plan.country_code();
    let is_main = plan.is_main_country_for_code();
    let international = international_prefixes(plan)?;
    let national = plan.national_prefix();
    // A rule such as `9$1` puts digits before the part of the prefix that belongs to the number.
    let (inserted, group) = match plan.national_prefix_transform_rule() {
        Some(rule) => {
            let (inserted, group) = rule
                .split_once('$')
                .ok_or("a transform rule without a group")?;
            (inserted, Some(group.parse()?))
        }
        None => ("", None),
    };
    let prefixes = plan
        .national_prefix_for_parsing()
        .map(|pattern| pattern.as_str())
        .or(national);
    let prefixes = prefixes.map_or(Ok("Any(&[])".to_owned()), |pattern| {
        digit_pattern(pattern, group)
    })?;
    let [listed, toll_free, other] = columns(SHORT_NUMBERS, country);
    let [general, police, fire, ambulance, further] = columns(EMERGENCY_SERVICES, country);
    let emergency: BTreeSet<&str> = [listed, general, police, fire, ambulance, further]
        .into_iter()
        .flat_map(str::split_whitespace)
        .collect();
    let emergency = Vec::from_iter(emergency).join(" ");
    Ok(format!(
        "NationalPlan {{ country: {country:?}, code: \"{code}\", is_main: {is_main}, \
         international_prefixes: &{international:?}, national_prefix: {national:?}, prefixes: {prefixes}, \
         inserted: {inserted:?}, emergency: {emergency:?}, services: {:?}, toll_free: {toll_free:?}, \
         other_short: {other:?} }}",
        [general, police, fire, ambulance]
    ))
}

/// The columns that follow a country in a table.
fn columns<const N: usize>(table: &'static str, country: &str) -> [&'static str; N] {
    let row = table
        .lines()
        .find(|line| line.starts_with(country))
        .unwrap_or_default();
    std::array::from_fn(|column| row.split('\t').nth(column + 1).unwrap_or_default())
}

/// The prefixes by which a country dials abroad, longest first. Some of them select a carrier.
fn international_prefixes(plan: &Metadata) -> Result<Vec<String>, Box<dyn Error>> {
    let Some(pattern) = plan.international_prefix() else {
        return Ok(Vec::new());
    };
    let sequence = Extractor::new()
        .limit_total(10_000)
        .extract(&parse(pattern.as_str())?);
    let literals = sequence
        .literals()
        .ok_or("too many international prefixes")?;
    let mut prefixes = Vec::new();
    for literal in literals {
        prefixes.push(String::from_utf8(literal.as_bytes().to_vec())?);
    }
    prefixes.sort_by_key(|prefix| std::cmp::Reverse(prefix.len()));
    Ok(prefixes)
}

#[allow(
    clippy::disallowed_methods,
    reason = "a build script has no simulated disk"
)]
fn write(path: &std::path::Path, text: &str) -> std::io::Result<()> {
    std::fs::write(path, text)
}

/// The national numbers of all kinds.
fn numbers_of(plan: &Metadata) -> Result<Shapes, Box<dyn Error>> {
    let mut all = Shapes::new();
    for kind in KINDS
        .iter()
        .filter_map(|kind| plan.descriptors().get(*kind))
    {
        let is_possible = |length: usize| {
            kind.possible_length()
                .iter()
                .any(|possible| usize::from(*possible) == length)
        };
        all.extend(
            shapes(kind.national_number().as_str())?
                .into_iter()
                .filter(|(_, length)| is_possible(*length)),
        );
    }
    Ok(all)
}

/// The area codes of a country in a zone. Only those that its metadata names, where it names any: the toll-free codes of +1
/// are in the patterns of all its countries.
fn areas_of(plan: &Metadata, numbers: Shapes) -> Result<Vec<String>, Box<dyn Error>> {
    let leading = plan
        .leading_digits()
        .map(|pattern| shapes(pattern.as_str()))
        .transpose()?;
    let is_own = |area: &str| {
        leading
            .as_ref()
            .is_none_or(|all| all.iter().any(|(first, _)| area.starts_with(first)))
    };
    Ok(numbers
        .into_iter()
        .filter(|(area, length)| *length == 10 && is_own(area))
        .map(|(area, _)| area)
        .collect())
}

fn parse(pattern: &str) -> Result<Hir, Box<dyn Error>> {
    Ok(ParserBuilder::new()
        .ignore_whitespace(true)
        .unicode(false)
        .build()
        .parse(pattern)?)
}

fn shapes(pattern: &str) -> Result<Shapes, Box<dyn Error>> {
    Ok(extended(
        Shapes::from([(String::new(), 0)]),
        &parse(pattern)?,
    ))
}

/// The shapes of these numbers with a match of a pattern appended.
fn extended(before: Shapes, pattern: &Hir) -> Shapes {
    match pattern.kind() {
        HirKind::Literal(digits) => digits
            .0
            .iter()
            .fold(before, |shapes, digit| appended(&shapes, &[*digit])),
        HirKind::Class(Class::Bytes(class)) => appended(
            &before,
            &class
                .iter()
                .flat_map(|range| range.start()..=range.end())
                .collect::<Vec<_>>(),
        ),
        HirKind::Class(Class::Unicode(class)) => appended(
            &before,
            &class
                .iter()
                .flat_map(|range| range.start() as u8..=range.end() as u8)
                .collect::<Vec<_>>(),
        ),
        HirKind::Repetition(repeated) => {
            let mut last =
                (0..repeated.min).fold(before, |shapes, _| extended(shapes, &repeated.sub));
            let mut all = last.clone();
            for _ in repeated.min..repeated.max.unwrap_or(DIGITS_MAX) {
                last = extended(last, &repeated.sub);
                all.extend(last.iter().cloned());
            }
            all
        }
        HirKind::Capture(group) => extended(before, &group.sub),
        HirKind::Concat(parts) => parts.iter().fold(before, extended),
        HirKind::Alternation(choices) => choices
            .iter()
            .flat_map(|choice| extended(before.clone(), choice))
            .collect(),
        HirKind::Empty | HirKind::Look(_) => before,
    }
}

/// The shapes of these numbers with one of these digits appended.
fn appended(before: &Shapes, digits: &[u8]) -> Shapes {
    let mut after = Shapes::new();
    for (first, length) in before {
        if first.len() < AREA_DIGITS {
            after.extend(
                digits
                    .iter()
                    .map(|digit| (format!("{first}{}", char::from(*digit)), length + 1)),
            );
        } else {
            after.insert((first.clone(), length + 1));
        }
    }
    after
}

/// Calling codes that several countries divide by area codes. Countries that share any other code are not distinguished.
const ZONES: [&str; 2] = ["1", "7"];
const SHORT_NUMBERS: &str = include_str!("data/short-numbers.tsv");
const EMERGENCY_SERVICES: &str = include_str!("data/emergency-services.tsv");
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
