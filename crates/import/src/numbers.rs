//! A list of numbers: the rows of a file as numbers with their trunks and other settings.

use std::collections::BTreeMap;

use trunk::{Name, Resources};

use crate::budget::{Reserve, memory_of_numbers};
use crate::cell::{self, is_in, quoted};
use crate::doubts::Doubts;
use crate::error::{FileError, OptionError, ReadError, RowError};
use crate::options::NumberOptions;
use crate::phone::{self, NumberParser};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::{Table, Vocabulary, letter};
use crate::{Progress, countries};

/// One row of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberRow {
    /// Its line.
    pub line: u32,
    /// Its numbers in E.164 form. No other row has them.
    pub numbers: Vec<String>,
    /// The settings that the file has columns for, as text. An empty one has its default.
    pub settings: Vec<(String, String)>,
}

/// Reads a list of numbers. `keys` are the settings of a number. Bad rows are in `reading`, and not in the result.
///
/// # Errors
/// The file as a whole can't be read, or an option is wrong.
pub fn read_numbers(
    bytes: &[u8],
    options: &NumberOptions,
    (keys, resources): (&[&str], &Resources),
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Vec<NumberRow>, ReadError> {
    let roles = keys.iter().chain(&OWN_ROLES).copied().collect();
    let vocabulary = Vocabulary {
        roles,
        families: &[],
        role_of,
        repeatable: &["note", "display_name", "country"],
        needed: &[&["e164"]],
        refine,
        join: None,
    };
    let mut table = Table::search(bytes, options.layout(), &vocabulary, reading, reserve)?;
    if options.sheet.is_none() {
        table.warn_of_others(reading);
    }
    let mut doubts = Doubts::default();
    doubts.check(check_roles(&mut table, reading));
    if options.country.is_none() {
        doubts.check(check_north_american(&table));
    }
    doubts.finish(Ok(()))?;
    let owners = Owners::of(resources);
    let default = options
        .trunk
        .as_deref()
        .map(|name| owners.trunk(name))
        .transpose();
    let settings = keys.iter().filter(|key| !matches!(**key, "e164" | "trunk"));
    let reader = RowReader {
        phones: NumberParser::new(options.country.as_deref())?,
        default: default.map_err(|cause| OptionError::InvalidValue {
            option: "--trunk",
            cause,
        })?,
        owners,
        quantity: table.column("quantity"),
        own: [
            "e164",
            "trunk",
            "customer",
            "range_end",
            "country",
            "country_code",
            "area_code",
        ]
        .map(|role| table.column(role)),
        settings: settings
            .filter_map(|key| Some((*key, table.column(key)?)))
            .collect(),
    };
    let mut rows: Vec<NumberRow> = Vec::new();
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let mut reserved = Ok(());
    table.each_row(
        |row| reader.has_data(row),
        (reading, progress),
        |row, _| {
            if seen.len() > NUMBERS_MAX || reserved.is_err() {
                return Ok(());
            }
            let mut read = reader.read(row)?;
            reserved = reserve(memory_of_numbers(&read));
            let mut earlier = read
                .numbers
                .iter()
                .filter_map(|number| Some((number, &rows[*seen.get(number)?])));
            if let Some((number, other)) =
                earlier.find(|(_, other)| other.settings != read.settings)
            {
                return Err(RowError::DuplicateNumber {
                    number: number.clone(),
                    line: other.line,
                });
            }
            // A repeated number stays with its first row.
            read.numbers.retain(|number| {
                let is_new = !seen.contains_key(number);
                if is_new {
                    seen.insert(number.clone(), rows.len());
                }
                is_new
            });
            rows.push(read);
            Ok(())
        },
    );
    reserved.map_err(FileError::Memory)?;
    match reading.rows {
        0 => Err(ReadError::NoNumbers),
        _ if seen.len() > NUMBERS_MAX => Err(ReadError::TooManyNumbers { max: NUMBERS_MAX }),
        _ => Ok(rows),
    }
}

/// Stops at unclear roles, and at an unused column that has the ends of ranges.
fn check_roles(table: &mut Table, reading: &mut Reading) -> Result<(), ReadError> {
    let unused = table.unused();
    if let Some(doubt) = table.doubt.take() {
        let range = unused.windows(2).find(|two| follows(table, two[0], two[1]));
        return Err(match (doubt, range) {
            (ReadError::MissingRole { .. }, Some(&[first, last])) => ReadError::ProposedRoles {
                cause: "no column has the role e164".to_owned(),
                what: "if each row is a range, name its ends".to_owned(),
                options: format!(
                    "--column e164={} --column range_end={}",
                    letter(first),
                    letter(last)
                ),
            },
            (doubt, _) => doubt,
        });
    }
    let first = table
        .column("e164")
        .expect("a table without a doubt has its needed roles");
    if ["range_end", "quantity", "last"]
        .iter()
        .any(|role| table.column(role).is_some())
    {
        return Ok(());
    }
    for last in unused
        .into_iter()
        .filter(|last| follows(table, first, *last))
    {
        let doubt = ReadError::MaybePartOfNumber {
            column: table.describe(last),
            what: "the ends of ranges",
            role: "range_end",
            letter: letter(last),
        };
        let heading = match table.heading(last) {
            // A row of unknown headings counts as data.
            "" => table.values(last).next().unwrap_or_default(),
            known => known,
        };
        let words = cell::words(heading);
        let has = |list: &str| words.iter().any(|word| is_in(list, word));
        let joined = words.concat();
        let is_named = ["range", "block"].iter().any(|word| joined.contains(word))
            || (joined.contains("last") && !has("used called dialed dialled"))
            || joined.starts_with("end")
            || (joined.ends_with("end") && !has("weekend"));
        let may_name_an_end = has(ENDS) || words.first().is_none_or(|word| word == "to");
        // A former number or that of a fax is near the main one too, and may end in 9 by chance.
        let has_other_role = table.has_header() && !may_name_an_end;
        let mut rows = table.body().filter(|row| cell::is_numeric(row.get(last)));
        let are_blocks = !has_other_role
            && !joined.contains("fax")
            && rows.all(|row| row.get(first).ends_with('0') && row.get(last).ends_with('9'));
        if is_named || are_blocks {
            return Err(doubt);
        }
        reading.warn(&format!("a column is not used, although {doubt}"));
    }
    Ok(())
}

/// Whether each number in the column `last` could end a range that begins in `first`, and some range has several.
fn follows(table: &Table, first: usize, last: usize) -> bool {
    let number = |text: &str| {
        text.replace(|c: char| !c.is_ascii_digit(), "")
            .parse::<u64>()
            .ok()
    };
    let mut has_range = false;
    for row in table
        .body()
        .filter(|row| has_digits_of_a_number(row.get(last)))
    {
        let ends = number(row.get(first)).zip(number(row.get(last)));
        match ends.and_then(|(first, last)| last.checked_sub(first)) {
            Some(0) => {}
            Some(1..100_000) => has_range = true,
            _ => return false,
        }
    }
    has_range
}

/// Stops at a list whose numbers all have ten digits and are valid behind +1. Many are also valid as they stand.
fn check_north_american(table: &Table) -> Result<(), ReadError> {
    let Some(at) = table.column("e164") else {
        return Ok(());
    };
    if table
        .column("country")
        .or(table.column("country_code"))
        .is_some()
    {
        return Ok(());
    }
    let is_national = |text: &str| {
        let digits: String = text.chars().filter(char::is_ascii_digit).collect();
        !text.contains('+') && digits.len() == 10 && trunk::is_valid_number(&format!("1{digits}"))
    };
    let mut numbers = table
        .values(at)
        .filter(|text| cell::is_numeric(text))
        .peekable();
    if numbers.peek().is_some() && numbers.all(is_national) {
        return Err(ReadError::MaybeNorthAmerican {
            column: table.describe(at),
        });
    }
    Ok(())
}

struct RowReader<'a> {
    phones: NumberParser,
    owners: Owners<'a>,
    /// The trunk of rows that name none.
    default: Option<&'a Name>,
    /// The number, its trunk and customer, the end of its range, its country, country code and area code.
    own: [Option<usize>; 7],
    /// The column with the count of consecutive numbers in a row.
    quantity: Option<usize>,
    settings: Vec<(&'a str, usize)>,
}

impl RowReader<'_> {
    fn has_data(&self, row: Row<'_>) -> bool {
        let [number, trunk, customer, ..] = self.own.map(|at| row.get(at));
        let is_sentence = number.starts_with(char::is_alphabetic)
            && cell::words(number)
                .iter()
                .filter(|word| !word.contains(char::is_numeric))
                .count()
                > 1;
        let has_owner = [trunk, customer]
            .iter()
            .any(|name| !name.is_empty() && self.owners.customer(name).is_ok());
        cell::is_numeric(number) || (has_digits_of_a_number(number) && !is_sentence) || has_owner
    }

    fn read(&self, row: Row<'_>) -> Result<NumberRow, RowError> {
        let [number, trunk, customer, end, country, code, area] = self.own.map(|at| row.get(at));
        let plan = countries::plan(country);
        let phones = plan.map_or(self.phones, NumberParser::of);
        let complete = |number: &str| joined(code, area, number);
        let written = complete(number)?;
        let mut numbers = match end {
            "" => phones.list(&written)?,
            _ if end.len() <= 4 => phones.range(&written, end)?,
            _ => phones.range(&written, &complete(end)?)?,
        };
        // Ten digits without a plus are more often a national number than a foreign one.
        let is_short = !written.starts_with(['+', '0'])
            && written.bytes().filter(u8::is_ascii_digit).count() <= 10;
        if is_short && !cell::is_blank(country) {
            let is_of = |code: &str| numbers.iter().all(|number| number[1..].starts_with(code));
            match plan {
                Some(plan) if !is_of(&countries::calling_code(plan)) => {
                    return Err(RowError::NumberOfOtherCountry {
                        number: quoted(number),
                        country: quoted(country),
                    });
                }
                None if !self.phones.has_country() => {
                    return Err(RowError::UnknownCountry {
                        country: quoted(country),
                    });
                }
                _ => {}
            }
        }
        let quantity = row.get(self.quantity);
        if !cell::is_blank(quantity) {
            numbers = phone::consecutive(numbers, quantity)?;
        }
        let owner = match (trunk, customer) {
            ("", "") => self.default,
            ("", customer) => Some(self.owners.customer(customer)?),
            (trunk, _) => Some(self.owners.trunk(trunk)?),
        };
        let mut settings = Vec::new();
        if owner.is_some() || self.own[1].or(self.own[2]).is_some() {
            settings.push((
                "trunk".to_owned(),
                owner.map(Name::to_string).unwrap_or_default(),
            ));
        }
        for (key, at) in &self.settings {
            let value = match (*key, row.get(*at)) {
                ("last", last) if !last.is_empty() => phones.list(&complete(last)?)?.concat(),
                ("note", text) => text.to_owned(),
                (_, text) => cell::one_line(text).into_owned(),
            };
            settings.push(((*key).to_owned(), value));
        }
        Ok(NumberRow {
            line: row.line(),
            numbers,
            settings,
        })
    }
}

/// A number with the country code and the area code of other columns, unless it has them.
fn joined(code: &str, area: &str, number: &str) -> Result<String, RowError> {
    let number = cell::integer_text(number)?;
    let code = cell::integer_text(code)?;
    let area = cell::integer_text(area)?;
    let code = code.trim_start_matches(['+', '0']);
    let digits: String = number.chars().filter(char::is_ascii_digit).collect();
    let is_whole = !code.is_empty()
        && digits.starts_with(&format!("{code}{area}"))
        && trunk::has_possible_length(&digits, false);
    let has_area = digits.len() >= 9
        && digits
            .trim_start_matches('0')
            .starts_with(area.trim_start_matches('0'));
    let area = if has_area { "" } else { &area };
    if number.is_empty() || number.starts_with('+') || number.starts_with("00") {
        Ok(number.into_owned())
    } else if is_whole {
        Ok(format!("+{number}"))
    } else if code.is_empty() {
        Ok(format!("{area}{number}"))
    } else {
        Ok(format!("+{code} {area}{number}"))
    }
}

/// Finds trunks by what a list calls them.
struct Owners<'a> {
    resources: &'a Resources,
    /// The trunks that a name in lower case may mean.
    by_name: BTreeMap<String, Vec<&'a Name>>,
}

impl<'a> Owners<'a> {
    fn of(resources: &'a Resources) -> Owners<'a> {
        let mut by_name: BTreeMap<String, Vec<&Name>> = BTreeMap::new();
        for trunk in resources.trunks.values() {
            let names = [Some(trunk.name.as_str()), trunk.tenant.as_deref()];
            for name in names.into_iter().flatten() {
                let trunks = by_name.entry(name.to_lowercase()).or_default();
                if trunks.last() != Some(&&trunk.name) {
                    trunks.push(&trunk.name);
                }
            }
        }
        Owners { resources, by_name }
    }

    fn trunk(&self, name: &str) -> Result<&'a Name, RowError> {
        self.resources
            .trunks
            .get(name)
            .map_or_else(|| self.customer(name), |trunk| Ok(&trunk.name))
    }

    /// The one trunk that has this name, or whose tenant has it.
    fn customer(&self, name: &str) -> Result<&'a Name, RowError> {
        match self
            .by_name
            .get(&cell::normalized(name).to_lowercase())
            .map(Vec::as_slice)
        {
            Some([one]) => Ok(one),
            Some([first, second, ..]) => Err(RowError::SeveralTrunks {
                name: quoted(name),
                first: first.to_string(),
                second: second.to_string(),
            }),
            _ => Err(RowError::UnknownTrunk { name: quoted(name) }),
        }
    }
}

pub(crate) fn role_of(heading: &str) -> Option<(&'static str, u8)> {
    let words = cell::words(heading.split(['(', '[']).next().unwrap_or_default());
    let name: String = words
        .iter()
        .map(String::as_str)
        .filter(|word| !is_in("de du d of", word))
        .collect();
    let rank =
        |first: &str, second: &str| [first, second].iter().position(|list| is_in(list, &name));
    HEADINGS
        .iter()
        .find_map(|(role, first, second)| Some((*role, rank(first, second)? as u8)))
}

/// A list without a known heading has its numbers in the one column that looks like it.
fn refine(table: &mut Table) -> Result<(), ReadError> {
    let is_number = |text: &str| {
        // A range may have `to` or `bis`.
        let letters = text.chars().filter(|c| c.is_alphabetic()).count();
        letters <= 3 && has_digits_of_a_number(text) && !crate::date::is_date(text)
    };
    type Test = fn(&str) -> bool;
    let wrong: [(&str, Test); 3] = [
        ("country_code", |text| !cell::is_numeric(text)),
        ("range_end", |text| {
            !cell::is_numeric(text) || crate::date::is_date(text)
        }),
        // `Nr.` often counts the rows.
        ("e164", |text| text.len() < 4),
    ];
    for (role, is_wrong) in wrong {
        let columns: Vec<usize> = table
            .all(role)
            .filter(|at| !table.is_given(*at) && table.most_values_are(*at, is_wrong))
            .collect();
        for at in columns {
            table.set(at, None);
        }
    }
    let candidates: Vec<usize> = table
        .unused()
        .into_iter()
        .filter(|at| table.most_values_are(*at, is_number))
        .collect();
    if let ([at], None) = (candidates.as_slice(), table.column("e164")) {
        table.set(*at, Some("e164"));
    }
    Ok(())
}

fn has_digits_of_a_number(text: &str) -> bool {
    text.bytes().filter(u8::is_ascii_digit).count() >= 7
}

/// Roles that are no settings.
const OWN_ROLES: [&str; 6] = [
    "customer",
    "range_end",
    "quantity",
    "country",
    "country_code",
    "area_code",
];
/// Further words in the heading of a range's end.
const ENDS: &str = "until till through thru upper high highest final stop max 2 bis letzte tot laatste fin dernier hasta ultimo";
const NUMBERS_MAX: usize = 500_000;

/// Each role, its headings, and its headings of lower priority.
const HEADINGS: [(&str, &str, &str); 11] = [
    (
        "e164",
        "e164 e164number number numbers phonenumber telephonenumber did dids didnumber ddi tn msisdn firstnumber startnumber \
         rangestart nummer rufnummer telefonnummer telefoonnummer numero numerotelephone numerotelefono sda",
        "phone telephone tel telefon telefoon telefono nr first from start von van desde",
    ),
    (
        "range_end",
        "lastnumber endnumber rangeend",
        "to end bis tot hasta",
    ),
    (
        "quantity",
        "quantity qty blocksize rangesize anzahl aantal quantite cantidad",
        "",
    ),
    ("trunk", "trunk trunkname siptrunk troncal", ""),
    (
        "customer",
        "customer customername tenant client kunde klant cliente",
        "account company firma bedrijf societe empresa",
    ),
    ("country", "country iso isocountry land pays pais", ""),
    (
        "country_code",
        "countrycode cc landervorwahl landesvorwahl landcode landnummer indicatifpays codigopais",
        "",
    ),
    (
        "area_code",
        "areacode npa vorwahl ortsvorwahl netnummer indicatif prefijo",
        "",
    ),
    (
        "display_name",
        "displayname friendlyname",
        "name label bezeichnung naam nom nombre",
    ),
    (
        "note",
        "note notes notiz notitie nota notas",
        "comment comments remark remarks description bemerkung kommentar beschreibung opmerking omschrijving commentaire remarque \
         comentario descripcion observaciones",
    ),
    (
        "reference",
        "reference ref externalreference externalid referenz referentie referencia",
        "customerreference",
    ),
];
