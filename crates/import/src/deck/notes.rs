//! The text around a deck's table and on the file's other sheets. The currency and the start are taken from it. Where it
//! contradicts the table, the import stops.

use machine::WallTime;

use super::settled::{self, Ignored};
use super::{increments, unit};
use crate::cell::{self, is_in, quoted};
use crate::date::{self, DateParser};
use crate::error::ReadError;
use crate::money;
use crate::options::RateOptions;
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;

/// The rows above the header, those below it without data, and those of other sheets.
#[derive(Debug, Default)]
pub(super) struct Notes {
    read: Vec<Note>,
    /// The notes of skipped sheets that name a unit. They apply to nothing, but may raise a doubt.
    skipped: Vec<Note>,
}

/// One row of text, or one of its sentences.
#[derive(Debug)]
pub(super) struct Note {
    /// `None`: the table's own.
    sheet: Option<String>,
    /// The key of the whole row.
    row_key: String,
    line: u32,
    pub(super) text: String,
    pub(super) words: Vec<String>,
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

/// The meaning of a note about billing in minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MinuteBilling {
    /// `Calls are rounded up to the next minute`.
    Increment,
    /// `Calls are billed per minute` gives the increments, unless something else does.
    Likely,
    /// `Rates are charged per minute` may only name the unit of the prices.
    Unclear,
}

/// A currency in a note.
#[derive(Debug, Clone, Copy)]
pub(super) struct NotedCurrency<'a> {
    pub(super) code: &'static str,
    pub(super) note: &'a Note,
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
        Notes {
            read: titles.chain(others).collect(),
            skipped: Vec::new(),
        }
    }

    /// Adds the rows of another sheet that pass a test.
    pub(super) fn add_sheet(&mut self, table: &Table, is_note: impl Fn(Row<'_>) -> bool) {
        let mut rows = table.rows().filter(|row| is_note(*row)).take(NOTES_MAX);
        let labels = ["currency", "effective_from", "increments", "next_increment"];
        let has_labels = labels
            .iter()
            .filter(|role| table.column(role).is_some())
            .count()
            > 1;
        let header = table.rows().nth(table.title_rows().count()).map(Row::line);
        while let Some(row) = rows.next() {
            let mut texts = vec![row.filled().collect::<Vec<_>>().join(" ")];
            // A cover may have its labels in one row, and their values in the next.
            let has_values = row.cells().any(|text| text.contains(char::is_numeric));
            if has_labels
                && !has_values
                && table.has_header()
                && header == Some(row.line())
                && let Some(values) = rows.next()
            {
                texts = (0..row.width())
                    .map(|at| format!("{} {}", row.get(at), values.get(at)))
                    .collect();
            }
            for text in texts.iter().flat_map(|text| text.lines()) {
                if self.read.len() >= ALL_NOTES_MAX {
                    return;
                }
                let name = Some(table.name().to_owned());
                self.read
                    .extend(Note::new(name, row.line(), text, false).sentences());
            }
        }
    }

    pub(super) fn add_skipped_sheet(&mut self, table: &Table) {
        let mut its = Notes::default();
        its.add_sheet(table, |_| true);
        its.read
            .retain(|note| note.may_name_cents(true) || note.has_seconds_as_unit());
        self.skipped.append(&mut its.read);
        self.skipped.truncate(NOTES_MAX);
    }

    pub(super) fn skipped(&self) -> impl Iterator<Item = &Note> {
        self.skipped.iter()
    }

    pub(super) fn drop_ignored(&mut self, ignored: &mut Ignored<'_>, reading: &mut Reading) {
        self.read.retain(|note| !ignored.has_note(note, reading));
        self.skipped.retain(|note| !ignored.has_note(note, reading));
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Note> {
        self.read.iter()
    }

    pub(super) fn titles(&self) -> impl Iterator<Item = &str> {
        self.read
            .iter()
            .filter(|note| note.is_title)
            .map(|note| note.text.as_str())
    }

    /// The notes below the header that may give the time zone of the dates.
    pub(super) fn about_times(&self) -> impl Iterator<Item = &str> {
        let is_about_times = |note: &&Note| {
            let has = |list: &str| note.words.iter().any(|word| is_in(list, word));
            // `Date` on a cover is that of the letter.
            let has_date = has("date") && !note.is_on_other_sheet();
            !note.is_title
                && (has_date
                    || has("dates zone timezone effective")
                    || (has("all") && has("times")))
        };
        self.read
            .iter()
            .filter(is_about_times)
            .map(|note| note.text.as_str())
    }

    /// The currency of the table's sheet, else the only one that the other sheets state.
    pub(super) fn currency(&self) -> Option<NotedCurrency<'_>> {
        if let Some(own) = self.currency_of_own_sheet() {
            return Some(own);
        }
        let mut stated = self.currencies_of_other_sheets();
        let first = stated.next()?;
        stated
            .all(|other| other.code == first.code)
            .then_some(first)
    }

    pub(super) fn currencies_of_other_sheets(&self) -> impl Iterator<Item = NotedCurrency<'_>> {
        let others = self
            .iter()
            .filter(|note| note.is_on_other_sheet() && !note.is_about_invoices());
        others.filter_map(|note| {
            let code = note
                .labelled_currency()
                .or_else(|| note.currency_of_prices())?;
            Some(NotedCurrency {
                code,
                note,
                is_stated: true,
            })
        })
    }

    /// The currency that a note states, else the only one that the titles mention.
    fn currency_of_own_sheet(&self) -> Option<NotedCurrency<'_>> {
        for find in [Note::labelled_currency, Note::currency_of_prices] {
            for note in self.iter().filter(|note| !note.is_on_other_sheet()) {
                if let Some(code) = find(note) {
                    return Some(NotedCurrency {
                        code,
                        note,
                        is_stated: true,
                    });
                }
            }
        }
        let mut mentioned = self
            .read
            .iter()
            .filter(|note| note.is_title)
            .filter_map(|note| {
                Some(NotedCurrency {
                    code: money::common_currency(&note.text)?,
                    note,
                    is_stated: false,
                })
            });
        let first = mentioned.next()?;
        mentioned
            .all(|other| other.code == first.code)
            .then_some(first)
    }

    /// The texts of the future dates that the notes give as a start.
    pub(super) fn future_starts(&self, now: WallTime) -> impl Iterator<Item = String> {
        let starts = self.iter().filter_map(Note::start_date);
        starts.filter(move |text| !date::has_passed(text, now))
    }

    /// The place of a field such as `Currency: EUR cents`.
    pub(super) fn labelled_cents(&self) -> Option<String> {
        let is_field = |note: &&Note| {
            note.words.len() <= 5
                && note
                    .words
                    .first()
                    .is_some_and(|word| is_in(CURRENCY_LABELS, word))
        };
        self.read
            .iter()
            .filter(is_field)
            .find(|note| note.has_cents_as_unit())
            .map(Note::place)
    }

    /// The notes that have cents as a unit.
    pub(super) fn about_cents(&self) -> impl Iterator<Item = ConflictingNote> {
        let notes = self
            .read
            .iter()
            .filter(|note| note.has_cents_as_unit() && !note.is_about_invoices());
        notes.map(|note| note.conflict(format!("{} mentions cents", note.describe())))
    }

    /// The notes with words such as `prices are per second`.
    pub(super) fn about_seconds(&self) -> impl Iterator<Item = ConflictingNote> {
        let notes = self.iter().filter(|note| note.has_seconds_as_unit());
        notes.map(Note::conflict_about_seconds)
    }

    /// The date in a title, behind words such as `effective` or `gültig ab`.
    pub(super) fn effective(&self, dates: &DateParser) -> Result<Option<WallTime>, ReadError> {
        for note in self.read.iter().filter(|note| note.is_title) {
            if let Some(text) = note.start_date() {
                let unclear = |why| ReadError::InvalidTitleDate {
                    title: quoted(&note.text),
                    cause: why,
                };
                return dates.for_note(&text).start(&text).map_err(unclear);
            }
        }
        Ok(None)
    }

    /// The future start that another sheet states plainly, as in `Effective date: 15 March 2035`.
    pub(super) fn start_on_other_sheet(
        &self,
        dates: &DateParser,
        options: &RateOptions,
        now: WallTime,
        reading: &mut Reading,
    ) -> Result<Option<WallTime>, ReadError> {
        for note in self.iter().filter(|note| note.is_on_other_sheet()) {
            let Some(text) = note.start_date() else {
                continue;
            };
            if date::has_passed(&text, now) || !note.is_plain_start(&text) {
                continue;
            }
            let start = dates.for_note(&text).start(&text).map_err(|cause| {
                ReadError::InvalidTitleDate {
                    title: quoted(&note.text),
                    cause,
                }
            })?;
            if let Some(start) = start
                && start > now
            {
                if options.time_zone.is_none() && date::is_local(&text) {
                    check_zone(self.about_times().chain([note.text.as_str()]))?;
                }
                reading.assume("start", &crate::export::time(start), &note.place());
                return Ok(Some(start));
            }
        }
        Ok(None)
    }

    /// Stops if a note that is no title may give a start in the future, other than the one that is `used`.
    pub(super) fn check_start(
        &self,
        dates: &DateParser,
        now: WallTime,
        used: Option<WallTime>,
    ) -> Result<(), ReadError> {
        for note in self.read.iter().filter(|note| !note.is_title) {
            let Some(text) = note.start_date() else {
                continue;
            };
            if note.is_on_other_sheet()
                && (date::has_passed(&text, now) || note.is_about_invoices())
            {
                continue;
            }
            if !dates
                .for_note(&text)
                .start(&text)
                .is_ok_and(|start| start <= Some(now) || start == used)
            {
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
        Note::new(
            None,
            row.line(),
            &row.filled().collect::<Vec<_>>().join(" "),
            is_title,
        )
    }

    fn new(sheet: Option<String>, line: u32, text: &str, is_title: bool) -> Note {
        let text = &text[..text.floor_char_boundary(NOTE_BYTES_MAX)];
        let mut note = Note {
            sheet,
            row_key: String::new(),
            line,
            words: cell::words(text),
            text: text.to_owned(),
            is_title,
        };
        note.row_key = note.key();
        note
    }

    pub(super) fn conflict_about_seconds(&self) -> ConflictingNote {
        self.conflict(format!(
            "{} says that prices are for a second",
            self.describe()
        ))
    }

    pub(super) fn sentences(&self) -> Vec<Note> {
        let mut texts = Vec::new();
        let mut start = 0;
        for (at, mark) in self.text.match_indices(['.', ';', '\n']).take(PARTS_MAX) {
            let before = self.text[start..at].rsplit(' ').next().unwrap_or_default();
            let after = self.text[at + 1..].strip_prefix(' ').unwrap_or_default();
            // Neither `15. März` nor `Min. Charge` ends a sentence.
            let is_short = before == "Min" || (before.len() <= 2 && cell::is_digits(before));
            if mark != "." || (after.starts_with(char::is_uppercase) && !is_short) {
                texts.push(&self.text[start..at]);
                start = at + 1;
            }
        }
        texts.push(&self.text[start..]);
        texts.into_iter().map(|text| self.part(text)).collect()
    }

    pub(super) fn clauses(&self) -> Vec<Note> {
        let texts = self.text.split(", ").flat_map(|text| text.split(" but "));
        texts.take(PARTS_MAX).map(|text| self.part(text)).collect()
    }

    fn part(&self, text: &str) -> Note {
        Note {
            sheet: self.sheet.clone(),
            row_key: self.row_key.clone(),
            line: self.line,
            text: text.trim().to_owned(),
            words: cell::words(text),
            is_title: self.is_title,
        }
    }

    pub(super) fn has(&self, list: &str) -> bool {
        self.words.iter().any(|word| is_in(list, word))
    }

    /// Whether it has only these words, numbers and currencies.
    pub(super) fn has_only(&self, list: &str) -> bool {
        self.words.iter().all(|word| {
            is_in(list, word) || cell::is_digits(word) || money::currency_word(word).is_some()
        })
    }

    pub(super) fn has_phrase(&self, phrases: &[&str]) -> bool {
        let text = format!(" {} ", self.words.join(" "));
        phrases
            .iter()
            .any(|phrase| text.contains(&format!(" {phrase} ")))
    }

    /// Whether it has the verb `may`. Beside a number that word is the month.
    pub(super) fn is_possibility(&self) -> bool {
        let is_number = |word: &String| word.starts_with(|c: char| c.is_ascii_digit());
        let has_month = self.text.contains("May") || self.text.contains("MAY");
        let has_date = self
            .words
            .windows(2)
            .any(|two| two.iter().any(is_number) && two.iter().any(|word| word == "may"));
        self.text.contains(" may ") || (self.has("may") && !(has_month && has_date))
    }

    pub(super) fn is_on_other_sheet(&self) -> bool {
        self.sheet.is_some()
    }

    /// Whether it stands directly behind another note.
    pub(super) fn follows(&self, other: &Note) -> bool {
        self.sheet == other.sheet && self.line <= other.line.saturating_add(1)
    }

    /// Whether it is a term of the contract on a cover, and not one of the rates. There `Billing 15/15` counts days.
    pub(super) fn is_about_invoices(&self) -> bool {
        let counts_days =
            self.has_phrase(&["7 7", "15 15", "30 15", "30 30"]) && self.has("terms period");
        self.is_on_other_sheet()
            && (self.has(CONTRACT) || counts_days)
            && !self.has(PRICES)
            && !self.has("increment increments calls")
    }

    pub(super) fn is_about_billing(&self) -> bool {
        let text = format!(
            "{} {}",
            self.sheet.as_deref().unwrap_or_default(),
            self.text
        )
        .to_lowercase();
        BILLING_STEMS
            .iter()
            .any(|stem| self.row_key.contains(stem) || text.contains(stem))
            || self.has("charged charging")
            || self.has_phrase(MINIMUM_DURATION)
    }

    /// The conflict, if it names other increments than these.
    pub(super) fn other_increments(&self, used: [u32; 2]) -> Option<ConflictingNote> {
        if !self.is_about_billing() {
            return None;
        }
        let text = self.text.replace(" / ", "/");
        let parts = text
            .split_whitespace()
            .map(|part| part.trim_matches(|c: char| !c.is_alphanumeric()));
        let mut pairs = parts.filter(|part| increments::is_usual_pair(part));
        let what = match pairs.find(|pair| increments::pair(pair) != Ok(Some(used))) {
            Some(pair) => format!("the increments {pair}"),
            None => format!(
                "increments of {} seconds",
                self.other_increment_in_words(used)?
            ),
        };
        Some(self.conflict(format!("{} mentions {what}", self.place())))
    }

    /// Whether it says no more than that the rates begin at a date.
    fn is_plain_start(&self, date: &str) -> bool {
        let is_plain = |word: &String| {
            [START_LABELS, COVER_START_LABELS, PRICES, START_FILLERS]
                .iter()
                .any(|list| is_in(list, word))
                || is_in(ZONES, &word.to_uppercase())
        };
        cell::words(&self.text.replacen(date, " ", 1))
            .iter()
            .all(is_plain)
    }

    pub(super) fn place(&self) -> String {
        match &self.sheet {
            Some(sheet) => format!("line {} of the sheet {}", self.line, quoted(sheet)),
            None => format!("line {}", self.line),
        }
    }

    /// Its name for `--ignore`.
    pub(super) fn address(&self) -> String {
        match &self.sheet {
            Some(sheet) => format!("{sheet}:{}", self.line),
            None => self.line.to_string(),
        }
    }

    pub(super) fn ignore_option(&self) -> String {
        settled::ignore_option(&self.address())
    }

    pub(super) fn describe(&self) -> String {
        format!("{}, {},", self.place(), quoted(&self.text))
    }

    fn conflict(&self, text: String) -> ConflictingNote {
        ConflictingNote {
            text,
            key: self.row_key.clone(),
        }
    }

    /// The text that identifies it in the next deck.
    pub(super) fn key(&self) -> String {
        // The date in a title changes with each deck.
        let is_date = |part: &str| date::is_date(part.trim_matches(|c: char| !c.is_alphanumeric()));
        let parts = self
            .text
            .split_whitespace()
            .filter(|part| increments::is_usual_pair(part) || !is_date(part));
        let words = cell::words(&parts.collect::<Vec<_>>().join(" "));
        format!("note {}", words.join(" "))
    }

    /// The seconds in `60 second increments`, `30 second minimum` or `full minutes`, if they differ from those used.
    fn other_increment_in_words(&self, [first, next]: [u32; 2]) -> Option<u32> {
        let has_full_minutes = self.words.windows(2).any(|two| {
            is_in("full whole started volle vollen hele", &two[0])
                && is_in("minute minutes minuten", &two[1])
        });
        if has_full_minutes && next != 60 {
            return Some(60);
        }
        if next != 60 && self.minute_billing() == Some(MinuteBilling::Increment) {
            return Some(60);
        }
        let words = self.words_in_seconds();
        for three in words.windows(3) {
            if self.has_phrase(MINIMUM_DURATION)
                && !self.has("average acd")
                && is_in("duration of is", three[0])
                && is_in(unit::SECOND, three[2])
                && let Ok(seconds) = three[1].parse::<u32>()
                && seconds > first
            {
                return Some(seconds);
            }
            if is_in("increment increments interval pulse", three[0])
                && is_in(unit::SECOND, three[2])
                && let Ok(seconds) = three[1].parse::<u32>()
                && seconds != first
                && seconds != next
            {
                return Some(seconds);
            }
        }
        words.windows(3).find_map(|three| {
            let seconds: u32 = three[0].parse().ok()?;
            let used = match three[2] {
                "increment" | "increments" | "interval" | "intervals" | "blocks" | "steps" => next,
                "minimum" => first,
                _ => return None,
            };
            (is_in(unit::SECOND, three[1]) && seconds != used).then_some(seconds)
        })
    }

    /// Its words with `60 seconds` for `1 minute`, and without the `of` in `increments of`.
    fn words_in_seconds(&self) -> Vec<&str> {
        let is_denied = self.has("not no never");
        let is_about_reports = self.has("cdr cdrs statistics reports");
        let is_for_some = self.has("only");
        let mut words: Vec<&str> = Vec::new();
        for word in &self.words {
            // `per 1 minute` is the unit of the prices.
            let is_unit = matches!(words.as_slice(), [.., "per", _]);
            let is_other = is_denied || is_about_reports || is_for_some || is_unit;
            let is_minute = !is_other && is_in("min minute", word);
            match words.as_slice() {
                [.., "increment" | "increments"] if is_in("of is are", word) => {}
                // The digit ends a number such as `0.1`.
                [.., before, "1"] if cell::is_digits(before) => words.push(word),
                [.., "1" | "one"] if is_minute => {
                    words.pop();
                    words.extend(["60", "seconds"]);
                }
                _ => words.push(word),
            }
        }
        words
    }

    /// What it means by billing in minutes, if it has no price and names no seconds.
    pub(super) fn minute_billing(&self) -> Option<MinuteBilling> {
        let names_steps = self.has("increment increments interval pulse rounded rounding");
        let is_billed = self.has("billed billing bill");
        let has_number = self
            .words
            .iter()
            .any(|word| word != "1" && cell::is_digits(word));
        if !(names_steps || is_billed || self.has("charged charging"))
            || !self.has("minute minutes")
            || self.has(unit::SECOND)
            || has_number
        {
            return None;
        }
        // Beside `1/1`, the minute is the unit of the prices.
        let is_plain =
            self.words.iter().all(|word| is_in(PLAIN_MINUTES, word)) && !self.has_phrase(&["1 1"]);
        Some(if is_plain && names_steps {
            MinuteBilling::Increment
        } else if is_plain && is_billed {
            MinuteBilling::Likely
        } else {
            MinuteBilling::Unclear
        })
    }

    /// The conflict of a note that bills whole minutes with shorter increments.
    pub(super) fn minute_conflict(&self) -> ConflictingNote {
        self.conflict(format!("{} bills whole minutes", self.describe()))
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

    /// The text of the date behind a word such as `effective`.
    fn start_date(&self) -> Option<String> {
        let parts: Vec<&str> = self.text.split_whitespace().take(PARTS_MAX).collect();
        let has = |part: &str, list: &str| cell::words(part).iter().any(|word| is_in(list, word));
        let label = parts.iter().position(|part| {
            has(part, START_LABELS) || (self.is_on_other_sheet() && has(part, COVER_START_LABELS))
        })?;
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
const COVER_START_LABELS: &str = "start effect activation apply applicable";
const START_FILLERS: &str = "date time from on as of the these this all new are is will be become take takes list deck sheet \
    utc gmt ab die sind d a partir du de desde fecha";
const CONTRACT: &str = "invoice invoices invoicing payment payments bank iban cycle address office credit agreement contract rechnung";
const MINIMUM_DURATION: &[&str] = &["minimum duration", "minimum call duration"];
/// The words of a note that bills all calls in minutes.
const PLAIN_MINUTES: &str = "note all each every call calls traffic voice duration durations is are will be we billed billing bill \
    charged charging increment increments interval pulse rounded rounding up to the next nearest per by in on of a 1 one minute \
    minutes basis";
const ENDS: &str = "until till to through bis tot jusqu hasta";
const ZONES: &str =
    "CET CEST MEZ MESZ EET EEST BST MSK EST EDT CST CDT MST MDT PST PDT IST SGT HKT JST AEST";
const PARTS_MAX: usize = 40;
const CURRENCY_LABELS: &str = "currency wahrung waehrung valuta devise moneda divisa";
pub(super) const PRICES: &str =
    "price prices rate rates preis preise tarieven prijzen prix tarifs precios tarifas";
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
pub(super) const NOTES_MAX: usize = 200;
const ALL_NOTES_MAX: usize = 1_000;
const NOTE_BYTES_MAX: usize = 4_000;
