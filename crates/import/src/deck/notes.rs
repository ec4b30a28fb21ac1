//! The text around a deck's table. Only the currency, and the date in a title, are taken from it. Where it contradicts
//! the table, the import stops.

use machine::WallTime;

use super::{increments, unit};
use crate::cell::{self, is_in, quoted};
use crate::date::{self, DateParser};
use crate::error::ReadError;
use crate::money;
use crate::sheet::Row;
use crate::table::Table;

/// The rows above the header, and those below it without data.
#[derive(Debug)]
pub(super) struct Notes(Vec<Note>);

#[derive(Debug)]
struct Note {
    line: u32,
    text: String,
    words: Vec<String>,
    is_title: bool,
}

/// A note that may contradict an option.
#[derive(Debug)]
pub(super) struct ConflictingNote {
    /// For a message.
    pub(super) text: String,
    /// The key that identifies it in the next deck.
    pub(super) key: String,
}

/// A currency in a note.
#[derive(Debug, Clone, Copy)]
pub(super) struct NotedCurrency {
    pub(super) code: &'static str,
    pub(super) line: u32,
    /// Whether the note says that the prices are in it, and does not only mention it.
    pub(super) is_stated: bool,
}

impl Notes {
    pub(super) fn of(table: &Table, has_data: impl Fn(Row<'_>) -> bool) -> Notes {
        let titles = table.title_rows().map(|row| Note::of(row, true));
        let without_data = table.body().filter(|row| !has_data(*row));
        let mut others: Vec<Note> = without_data
            .rev()
            .take(NOTES_MAX)
            .map(|row| Note::of(row, false))
            .collect();
        others.reverse();
        Notes(titles.chain(others).collect())
    }

    pub(super) fn titles(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(|note| note.is_title)
            .map(|note| note.text.as_str())
    }

    /// The notes below the header that may give the time zone of the dates.
    pub(super) fn about_times(&self) -> impl Iterator<Item = &str> {
        let is_about_times = |note: &&Note| {
            let has = |list: &str| note.words.iter().any(|word| is_in(list, word));
            !note.is_title
                && (has("date dates zone timezone effective") || (has("all") && has("times")))
        };
        self.0
            .iter()
            .filter(is_about_times)
            .map(|note| note.text.as_str())
    }

    /// The currency that a note states, else the only one that the titles mention.
    pub(super) fn currency(&self) -> Option<NotedCurrency> {
        let stated = |find: fn(&Note) -> Option<&'static str>| {
            let noted = |note: &Note| {
                Some(NotedCurrency {
                    code: find(note)?,
                    line: note.line,
                    is_stated: true,
                })
            };
            self.0.iter().find_map(noted)
        };
        if let Some(stated) =
            stated(Note::labelled_currency).or_else(|| stated(Note::currency_of_prices))
        {
            return Some(stated);
        }
        let mut mentioned = self
            .0
            .iter()
            .filter(|note| note.is_title)
            .filter_map(|note| {
                Some(NotedCurrency {
                    code: money::common_currency(&note.text)?,
                    line: note.line,
                    is_stated: false,
                })
            });
        let first = mentioned.next()?;
        mentioned
            .all(|other| other.code == first.code)
            .then_some(first)
    }

    /// The line of a field such as `Currency: EUR cents`.
    pub(super) fn labelled_cents(&self) -> Option<u32> {
        let is_field = |note: &&Note| {
            note.words.len() <= 5
                && note
                    .words
                    .first()
                    .is_some_and(|word| is_in(CURRENCY_LABELS, word))
        };
        self.0
            .iter()
            .filter(is_field)
            .find(|note| note.has_cents_as_unit())
            .map(|note| note.line)
    }

    /// The notes that have cents as a unit.
    pub(super) fn about_cents(&self) -> impl Iterator<Item = ConflictingNote> {
        let notes = self.0.iter().filter(|note| note.has_cents_as_unit());
        notes.map(|note| note.conflict(format!("{} mentions cents", note.describe())))
    }

    /// The notes with words such as `prices are per second`.
    pub(super) fn about_seconds(&self) -> impl Iterator<Item = ConflictingNote> {
        let has_phrase = |note: &&Note| {
            let words: Vec<&String> = note
                .words
                .iter()
                .filter(|word| !is_in("are is sind", word))
                .collect();
            words.windows(3).any(|three| {
                let is_money =
                    money::currency_word(three[0]).is_some() || money::is_cents(three[0]);
                (is_money || is_in(PRICES, three[0]))
                    && is_in("per pro par por", three[1])
                    && is_in(unit::SECOND, three[2])
            })
        };
        let notes = self.0.iter().filter(has_phrase);
        notes.map(|note| {
            note.conflict(format!(
                "{} says that prices are for a second",
                note.describe()
            ))
        })
    }

    /// The notes that name other increments than these.
    pub(super) fn about_increments_other_than(&self, used: [u32; 2]) -> Vec<ConflictingNote> {
        let mut conflicts = Vec::new();
        for note in &self.0 {
            if !note
                .words
                .iter()
                .any(|word| BILLING_STEMS.iter().any(|stem| word.contains(stem)))
            {
                continue;
            }
            let parts = note
                .text
                .split_whitespace()
                .map(|part| part.trim_matches(|c: char| !c.is_alphanumeric()));
            let mut pairs = parts.filter(|part| increments::is_usual_pair(part));
            if let Some(pair) = pairs.find(|pair| increments::pair(pair) != Ok(Some(used))) {
                conflicts.push(
                    note.conflict(format!("line {} mentions the increments {pair}", note.line)),
                );
            } else if let Some(seconds) = note.other_increment_in_words(used) {
                conflicts.push(note.conflict(format!(
                    "line {} mentions increments of {seconds} seconds",
                    note.line
                )));
            }
        }
        conflicts
    }

    /// The date in a title, behind words such as `effective` or `gültig ab`.
    pub(super) fn effective(&self, dates: &DateParser) -> Result<Option<WallTime>, ReadError> {
        for note in self.0.iter().filter(|note| note.is_title) {
            if let Some(text) = note.start_date() {
                let unclear = |why| ReadError::InvalidTitleDate {
                    title: quoted(&note.text),
                    cause: why,
                };
                return dates.start(&text).map_err(unclear);
            }
        }
        Ok(None)
    }

    /// Stops if a note below the header may give a start in the future.
    pub(super) fn check_start(&self, dates: &DateParser, now: WallTime) -> Result<(), ReadError> {
        for note in self.0.iter().filter(|note| !note.is_title) {
            let Some(text) = note.start_date() else {
                continue;
            };
            if !dates.start(&text).is_ok_and(|start| start <= Some(now)) {
                return Err(ReadError::NoteMayGiveStart {
                    note: note.describe(),
                });
            }
        }
        Ok(())
    }
}

impl Note {
    fn of(row: Row<'_>, is_title: bool) -> Note {
        let mut text = row.filled().collect::<Vec<_>>().join(" ");
        text.truncate(text.floor_char_boundary(NOTE_BYTES_MAX));
        Note {
            line: row.line(),
            words: cell::words(&text),
            text,
            is_title,
        }
    }

    fn describe(&self) -> String {
        format!("line {}, {},", self.line, quoted(&self.text))
    }

    fn conflict(&self, text: String) -> ConflictingNote {
        // The date in a title changes with each deck.
        let is_date = |part: &str| date::is_date(part.trim_matches(|c: char| !c.is_alphanumeric()));
        let parts = self
            .text
            .split_whitespace()
            .filter(|part| increments::is_usual_pair(part) || !is_date(part));
        let words = cell::words(&parts.collect::<Vec<_>>().join(" "));
        ConflictingNote {
            text,
            key: format!("note {}", words.join(" ")),
        }
    }

    /// The seconds in `60 second increments`, `30 second minimum` or `full minutes`, if they differ from those used.
    fn other_increment_in_words(&self, [first, next]: [u32; 2]) -> Option<u32> {
        let has_full_minutes = self.words.windows(2).any(|two| {
            is_in("full whole volle vollen hele", &two[0])
                && is_in("minute minutes minuten", &two[1])
        });
        if has_full_minutes && next != 60 {
            return Some(60);
        }
        self.words.windows(3).find_map(|three| {
            let seconds: u32 = three[0].parse().ok()?;
            let used = match three[2].as_str() {
                "increment" | "increments" | "interval" | "intervals" | "blocks" | "steps" => next,
                "minimum" => first,
                _ => return None,
            };
            (is_in(unit::SECOND, &three[1]) && seconds != used).then_some(seconds)
        })
    }

    /// `Currency: TRY`.
    fn labelled_currency(&self) -> Option<&'static str> {
        let label = self
            .words
            .iter()
            .position(|word| is_in(CURRENCY_LABELS, word))?;
        let behind_label = self.words.get(label + 1).and_then(|word| self.code(word));
        // Below the table, longer sentences with this word are terms of the contract.
        let is_field = self.is_title || self.words.len() <= 5;
        if is_field {
            behind_label.or_else(|| money::common_currency(&self.text))
        } else {
            behind_label
        }
    }

    /// `All prices are in USD`.
    fn currency_of_prices(&self) -> Option<&'static str> {
        let subject = self.words.iter().position(|word| is_in(PRICES, word))?;
        let mut pairs = self.words.get(subject + 1..)?.windows(2).take(4);
        let code = pairs
            .find(|pair| is_in("in en", &pair[0]))
            .and_then(|pair| self.code(&pair[1]))?;
        // `Prices in USD or EUR` states neither.
        let is_other =
            |word: &String| money::currency_word(word).is_some_and(|other| other != code);
        (!self.words.iter().any(is_other)).then_some(code)
    }

    /// The currency that one of its words stands for. A rare code must be in capitals, since it may be a word too.
    fn code(&self, word: &str) -> Option<&'static str> {
        let rare = money::any_currency_word(word).filter(|code| self.text.contains(code));
        money::currency_word(word).or(rare)
    }

    /// `Prices in euro cents`, but not `a fee of 5 cents`, `per cent` or `rounded to the nearest cent`.
    fn has_cents_as_unit(&self) -> bool {
        let is_about_rounding = self
            .words
            .iter()
            .any(|word| ROUNDING_STEMS.iter().any(|stem| word.contains(stem)));
        let mut previous = "";
        for (at, word) in self.words.iter().enumerate() {
            let is_amount = previous.starts_with(|c: char| c.is_ascii_digit())
                || is_in("per one two five ten", previous);
            let is_precision = is_about_rounding && is_in(BEFORE_PRECISION, previous);
            let is_before_minute = self
                .words
                .get(at + 1)
                .is_some_and(|next| is_in("min minute pro per", next));
            let is_cents = is_in(CENTS, word)
                || (is_in("ct cts", word) && (previous == "in" || is_before_minute));
            if is_cents && !is_amount && !is_precision {
                return true;
            }
            if money::currency_word(word).is_none() && word != "us" {
                previous = word;
            }
        }
        self.text.contains("¢/") || self.text.contains("in ¢")
    }

    /// The text of the date behind a word such as `effective`.
    fn start_date(&self) -> Option<String> {
        let parts: Vec<&str> = self.text.split_whitespace().take(PARTS_MAX).collect();
        let has = |part: &str, list: &str| cell::words(part).iter().any(|word| is_in(list, word));
        let label = parts.iter().position(|part| has(part, START_LABELS))?;
        let starts = (label + 1..parts.len())
            .take(4)
            .take_while(|start| !has(parts[start - 1], ENDS));
        // The longest text that is a date, so that it includes its time.
        let ranges = starts.flat_map(|start| {
            (start..parts.len().min(start + 6))
                .rev()
                .map(move |end| start..=end)
        });
        let mut texts = ranges.map(|range| {
            parts[range]
                .join(" ")
                .trim_end_matches(['.', ',', ')', ';'])
                .to_owned()
        });
        texts.find(|text| date::is_date(text))
    }
}

/// Refuses to read dates as UTC if a heading or a title names another zone.
pub(super) fn check_zone<'a>(mut texts: impl Iterator<Item = &'a str>) -> Result<(), ReadError> {
    let has_offset = |text: &str| {
        let text = text.to_uppercase().replace(' ', "");
        let mut offsets = ["GMT+", "GMT-", "UTC+", "UTC-"]
            .into_iter()
            .filter_map(|mark| text.split_once(mark));
        offsets.any(|(_, rest)| {
            rest.trim_start_matches(['0', ':'])
                .starts_with(|c: char| c.is_ascii_digit())
        })
    };
    let has_name = |text: &str| {
        text.split(|c: char| !c.is_alphabetic())
            .any(|word| is_in(ZONES, word))
    };
    match texts.find(|text| has_offset(text) || has_name(text)) {
        Some(text) => Err(ReadError::NamedTimeZone { text: quoted(text) }),
        None => Ok(()),
    }
}

const START_LABELS: &str = "effective valid gultig gueltig wirksam geldig ingangsdatum vanaf valable effet vigente vigencia valido valida";
const ENDS: &str = "until till to through bis tot jusqu hasta";
const ZONES: &str =
    "CET CEST MEZ MESZ EET EEST BST MSK EST EDT CST CDT MST MDT PST PDT IST SGT HKT JST AEST";
const PARTS_MAX: usize = 40;
const CURRENCY_LABELS: &str = "currency wahrung waehrung valuta devise moneda divisa";
const PRICES: &str =
    "price prices rate rates preis preise tarieven prijzen prix tarifs precios tarifas";
const CENTS: &str = "cent cents eurocent eurocents centime centimes centimos centavos rappen pence";
const BILLING_STEMS: [&str; 9] = [
    "bill",
    "increment",
    "interval",
    "takt",
    "pulse",
    "round",
    "afronding",
    "factur",
    "palier",
];
const ROUNDING_STEMS: [&str; 6] = ["round", "rund", "afgerond", "afrond", "arrondi", "redonde"];
/// The words before the unit that an amount is rounded to.
const BEFORE_PRECISION: &str =
    "nearest next whole full higher the a to auf volle vollen ganze ganzen nachsten op hele au al";
const NOTES_MAX: usize = 200;
const NOTE_BYTES_MAX: usize = 4_000;
