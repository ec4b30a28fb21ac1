//! Columns without a role. The import stops at one that may change what a call costs, or whether it is allowed.

use std::collections::BTreeSet;

use machine::WallTime;

use super::callers::Side;
use super::settled::Settled;
use super::status::{self, Status};
use super::unit::PRICE_ROLES;
use super::{increments, start_dates, variants};
use crate::cell::{self, is_in};
use crate::doubts::Doubts;
use crate::error::ReadError;
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::table::{Table, letter};
use crate::{date, money};

/// Checks all unused columns, and names each that needs a decision. `options` are `given` and the kept ones.
pub(super) fn check(
    now: WallTime,
    table: &Table,
    given: &RateOptions,
    options: &RateOptions,
    settled: &mut Settled,
    doubts: &mut Doubts,
    reading: &mut Reading,
) {
    // A cell beyond a CSV file's header makes its row bad.
    let width = table.csv_width().unwrap_or(usize::MAX);
    for at in table.unused().into_iter().filter(|at| *at < width) {
        let column = Column::new(table, at);
        if column.values.is_empty() {
            continue;
        }
        if let Some((what, roles)) = column.possible_content(now, given, options, settled, reading)
        {
            let letter = letter(at);
            let choices: Vec<String> = roles
                .iter()
                .map(|role| format!("{role}={letter}"))
                .collect();
            let choices = match choices.as_slice() {
                [] => format!(
                    ", which a tariff can't have: leave it out with --column ignore={letter}"
                ),
                _ => format!(
                    ": give the column a role with --column {} or ignore={letter}",
                    choices.join(", ")
                ),
            };
            let doubt = ReadError::UnusedColumn {
                column: table.describe(at),
                what,
                choices,
            };
            if column.is_for_information()
                && !column.has_dates(now)
                && !column.has_values_of_terms()
            {
                reading.warn(&format!("a column is not used, although {doubt}"));
            } else {
                doubts.add(doubt);
            }
        }
    }
    for at in table.all("status").filter(|at| !table.is_given(*at)) {
        let column = Column::new(table, at);
        if !column.has_word("change changes") && column.has_both_flags() {
            let name = table.describe(at);
            let letter = letter(at);
            doubts.add(ReadError::StatusWithFlags {
                column: name,
                letter,
            });
        }
    }
}

/// Whether an unused column has prices of a minute that differ from the row's, and that may be charged.
pub(super) fn may_be_a_further_price(table: &Table, at: usize) -> bool {
    let column = Column::new(table, at);
    let is_fee = column.has_word(FEES) && !column.has_word("call surcharge surcharges");
    column.may_hold_prices()
        && column.may_be_charged()
        && !is_fee
        && !column.is_for_information()
        && !column.has_word(FORMER)
        && !column.has_word(DERIVED_PRICES)
}

/// Whether a column `Min` or `Max` has the lengths of telephone numbers.
pub(super) fn bounds_digits(table: &Table, at: usize) -> bool {
    Column::new(table, at).bounds_digits()
}

struct Column<'a> {
    table: &'a Table,
    at: usize,
    /// Those of its heading.
    words: Vec<String>,
    /// Its first different values, from the rows that are no notes.
    values: BTreeSet<&'a str>,
    has_empty_cells: bool,
}

/// The possible content of a column, and the roles that would use it.
type PossibleContent = (&'static str, &'static [&'static str]);

impl<'a> Column<'a> {
    fn new(table: &'a Table, at: usize) -> Column<'a> {
        let mut values = BTreeSet::new();
        let mut has_empty_cells = false;
        for row in table.body().filter(|row| row.cells().any(cell::is_numeric)) {
            let text = row.get(at);
            if cell::is_blank(text) {
                has_empty_cells = true;
            } else if values.insert(text) && values.len() == VALUES_MAX {
                break;
            }
        }
        Column {
            table,
            at,
            words: cell::words(table.heading(at)),
            values,
            has_empty_cells,
        }
    }

    fn possible_content(
        &self,
        now: WallTime,
        given: &RateOptions,
        options: &RateOptions,
        settled: &mut Settled,
        reading: &mut Reading,
    ) -> Option<PossibleContent> {
        let table = self.table;
        if self.has_dates(now) {
            let is_doubtful = self.may_limit_rates(now, options);
            return is_doubtful.then_some(("has dates", &["effective_from", "effective_until"]));
        }
        if self.has_word(FORMER) {
            return None;
        }
        if !self.is_identifier()
            && let Some(doubt) = self.possible_rules()
        {
            return Some(doubt);
        }
        if self.may_hold_increments() {
            let values: Vec<&str> = self.distinct_values().take(SETTLED_VALUES_MAX).collect();
            let doubt = format!(
                "increments in {}: {}",
                self.name(),
                cell::clipped(&values.join(" "))
            );
            if options.increments.is_none() || !settled.settle(doubt, given.increments.is_some()) {
                return Some((
                    "may hold increments",
                    &["first_increment", "next_increment", "increments"],
                ));
            }
        }
        let is_other_choice = self.settle_as_other_price(given, settled);
        if self.may_hold_prices() && self.may_be_charged() {
            if is_other_choice || is_in("buyrate rateinitial", &self.words.concat()) {
                reading.warn(&format!(
                    "{} looks like a price, and is not used",
                    table.describe(self.at)
                ));
                return None;
            }
            return Some(("may hold prices", self.price_roles()));
        }
        if self.may_hold_states() {
            return Some((
                "may hold states",
                &["status", "blocked", "enabled", "removed"],
            ));
        }
        None
    }

    /// The roles that its prices may have, by its heading.
    fn price_roles(&self) -> &'static [&'static str] {
        let heading = self.table.heading(self.at);
        if self.has_word("multiplier factor max maximum") {
            &[]
        } else if self.has_word("minimum minimal")
            || is_in("mincharge mincost", &self.words.concat())
        {
            &["minimum_charge"]
        } else if self.has_word(SETUP_FEES) {
            &["setup"]
        } else if self.has_word("surcharge surcharges") {
            &["surcharge:ORIGIN", "surcharge:all", "setup"]
        } else if Side::of(heading).is_some() || self.has_word(ORIGINS) {
            &["from:ORIGIN", "per_minute"]
        } else if variants::band_in(heading).is_some() {
            &["during:SCHEDULE", "per_minute"]
        } else {
            &PRICE_ROLES
        }
    }

    /// Whether its prices apply beside the chosen one, and are not those of another product.
    fn may_apply_too(&self) -> bool {
        let table = self.table;
        let heading = table.heading(self.at);
        let price = table.column("per_minute");
        if self.has_word(DERIVED_PRICES) || self.is_for_information() {
            return false;
        }
        if variants::band_in(heading).is_some() {
            return !variants::is_peak_only(table);
        }
        // A fee is the same for destinations whose prices differ.
        let amounts = self
            .distinct_values()
            .filter(|text| text.contains(|c| ('1'..='9').contains(&c)));
        let is_flat = amounts.count() == 1 && !self.has_word(PRICES) && {
            let rows = table
                .body()
                .filter(|row| money::has_decimals(row.get(self.at)));
            let mut prices = rows.map(|row| row.get(price));
            prices
                .next()
                .is_some_and(|first| prices.any(|other| other != first))
        };
        let is_for_later_minutes = self.has_word("subsequent additional");
        is_flat
            || is_for_later_minutes
            || Side::of(heading) != Side::of(table.heading(price))
            || self.has_word(ORIGINS)
            || matches!(self.price_roles(), [] | ["minimum_charge" | "setup"])
            || FEE_STEMS
                .split(' ')
                .any(|stem| self.words.concat().contains(stem))
    }

    /// Whether it has rules, states or pairs of increments, and not just numbers or flags.
    fn has_values_of_terms(&self) -> bool {
        let is_pair = |text: &str| text.contains(['/', '+', '-', ':']);
        self.possible_rules().is_some()
            || self
                .distinct_values()
                .any(|text| is_state(text) && cell::parse_bool(text).is_err())
            || (self.may_hold_increments() && self.distinct_values().any(is_pair))
    }

    /// Whether its numbers or flags charge nothing: it describes the route, or repeats a price with tax or the like.
    fn is_for_information(&self) -> bool {
        if self.bounds_digits() {
            return true;
        }
        let is_whole = self.distinct_values().all(cell::is_digits);
        // Only a minimum duration is charged, and `Max calls` with decimals could be a fee.
        let is_extent = self.has_word("max maximum simultaneous avg average total")
            && (self.has_word("duration length") || (self.has_word("calls") && is_whole));
        let counts_digits = self.has_word("length len")
            && !self.has_word("call")
            && self
                .distinct_values()
                .all(|text| text.parse().is_ok_and(|count: u8| count <= DIGITS_MAX));
        let is_class = is_whole && self.has_word(CLASSES) && !self.has_word(INCREMENTS);
        if is_extent || counts_digits || is_class || self.has_word(ROUTE_PROPERTIES) {
            let is_further = |word: &&String| {
                let is_explained = (is_extent && is_in("duration sec secs seconds", word))
                    || (is_class && (is_in(PRICES, word) || *word == "connection"));
                !is_explained && !is_in(ROUTE_PROPERTIES, word) && !is_in(ROUTE_QUALIFIERS, word)
            };
            let further: Vec<String> = self.words.iter().filter(is_further).cloned().collect();
            return !self.suggests_terms(&further) && !self.suggests_a_price(&further);
        }
        // `Black list` has flags, and `List price` has none.
        if self.has_word(DERIVED_PRICES) && !self.may_hold_states() {
            // The gross set-up fee is for information only beside the net one.
            let has_net_fee = self.has_word(SETUP_FEES) && self.table.column("setup").is_some();
            let mut further = self.words.clone();
            further.retain(|word| !is_in(DERIVED_PRICES, word));
            return has_net_fee || !self.suggests_terms(&further);
        }
        // Under an unknown heading, only the most common increments look like increments.
        let is_count = is_whole && !self.distinct_values().any(|text| is_in("6 30 60", text));
        !self.words.is_empty()
            && !self.suggests_terms(&self.words)
            && !self.suggests_a_price(&self.words)
            && (self.is_too_large_for_prices() || (is_count && !self.has_both_flags()))
    }

    /// Whether it is a bare `Max` with the lengths of telephone numbers, or the `Min` beside that. Alone, `Min` may be seconds.
    fn bounds_digits(&self) -> bool {
        let has_lengths = |column: &Column<'_>, heading: &str, lowest: u8| {
            let is_length = |text: &str| {
                text.parse()
                    .is_ok_and(|count: u8| (lowest..=15).contains(&count))
            };
            column.words == [heading]
                && !column.values.is_empty()
                && column.distinct_values().all(is_length)
        };
        // Beside the next increment alone, `Min` may be the first one.
        let first = self.table.column("first_increment");
        let may_be_first = |at: usize| {
            Column::new(self.table, at).words == ["min"] && first.is_none_or(|first| first == at)
        };
        if self.table.column("next_increment").is_some()
            && (0..self.table.width())
                .any(|at| may_be_first(at) && has_lengths(&Column::new(self.table, at), "min", 3))
        {
            return false;
        }
        let is_max = |at: usize| has_lengths(&Column::new(self.table, at), "max", 7);
        has_lengths(self, "max", 7)
            || (has_lengths(self, "min", 3) && self.table.unused().into_iter().any(is_max))
    }

    /// Whether it has several numbers with decimals, all far above the rows' prices, as statistics have.
    fn is_too_large_for_prices(&self) -> bool {
        let number = |text: &str| text.replace(',', ".").parse::<f64>().ok();
        let price = self.table.column("per_minute");
        let rows = self.table.body().take(VALUES_MAX);
        let mut pairs = rows
            .filter_map(|row| number(row.get(self.at)).zip(number(row.get(price))))
            .filter(|(own, _)| *own > 0.0);
        let count = pairs.clone().count();
        let far_above = pairs.clone().filter(|(own, price)| *own > 5.0 * price);
        self.distinct_values().any(money::has_decimals)
            && self.distinct_values().nth(1).is_some()
            && far_above.count() * 2 > count
            && pairs.all(|(own, _)| own >= 1.0)
    }

    /// Whether these words of its heading suggest fees, states, increments, origins or time bands.
    fn suggests_terms(&self, words: &[String]) -> bool {
        let lists = [
            FEES,
            INCREMENTS,
            NEGATIVE_STATES,
            POSITIVE_STATES,
            TERMS,
            ORIGINS,
        ];
        lists.iter().any(|list| has_word(words, list)) || has_stem(words, TERM_STEMS)
    }

    fn suggests_a_price(&self, words: &[String]) -> bool {
        let heading = self.table.heading(self.at);
        has_word(words, PRICES)
            || has_word(words, "min minute")
            || has_stem(words, PRICE_STEMS)
            || money::currency(heading).is_some()
            || money::names_hundredths(heading)
            || (has_word(words, KINDS_OF_NUMBERS) && self.may_hold_prices())
    }

    /// Numbers such as `20270108` count only if one is still to come: they may be identifiers.
    fn has_dates(&self, now: WallTime) -> bool {
        if self.distinct_values().all(date::is_eight_digit_date) {
            return !self.is_identifier()
                && !self
                    .distinct_values()
                    .all(|text| date::has_passed(text, now));
        }
        let is_date_or_never = |text: &str| date::is_date(text) || date::is_never(text);
        self.distinct_values().any(date::is_date)
            && self.table.most_values_are(self.at, is_date_or_never)
    }

    /// Whether the column may hold the start or end dates of rates.
    fn may_limit_rates(&self, now: WallTime, options: &RateOptions) -> bool {
        let table = self.table;
        if self.has_word("created modified updated old previous")
            || table.values(self.at).all(date::is_never)
        {
            return false;
        }
        if table.column("effective_until").is_none() && self.has_word(ENDS) {
            return true;
        }
        let has_start = table.column("effective_from").is_some() || options.effective.is_some();
        if has_start {
            return false;
        }
        // Without headings, a deck's only dates are its starts.
        let has_other_dates = table
            .unused()
            .into_iter()
            .any(|at| at != self.at && table.values(at).any(date::is_date));
        table.has_header() || has_other_dates || !start_dates::have_all_passed(table, self.at, now)
    }

    /// Whether the user has chosen another price of a minute in a file with this column.
    fn settle_as_other_price(&self, given: &RateOptions, settled: &mut Settled) -> bool {
        let is_chosen = self
            .table
            .column("per_minute")
            .is_some_and(|at| self.table.is_given(at));
        if !is_chosen || self.has_word(FEES) || !self.has_other_amounts() || self.may_apply_too() {
            return false;
        }
        let is_given = options::pairs("--column", given.columns.as_deref())
            .is_ok_and(|pairs| pairs.iter().any(|(role, _)| role == "per_minute"));
        settled.settle(format!("prices in {}", self.name()), is_given)
    }

    /// Whether it may say how, when or for whom a price applies.
    fn possible_rules(&self) -> Option<PossibleContent> {
        // Yeti can derive a customer's price from the carrier's.
        if self.words.concat() == "ratepolicyname"
            && self.distinct_values().any(|text| text != "Fixed")
        {
            return Some(("may hold rules for prices", &[]));
        }
        if self.may_hold_origins() {
            return Some(("may hold the callers that a price is for", &["origins"]));
        }
        if self
            .distinct_values()
            .any(|text| text.eq_ignore_ascii_case("sms") || text.eq_ignore_ascii_case("mms"))
        {
            return Some(("may mark the prices of messages", &[]));
        }
        if self.may_hold_time_bands() {
            if self
                .distinct_values()
                .all(|text| text.starts_with(char::is_alphabetic))
            {
                return Some((
                    "may hold times of day, each of which but `off-peak` needs a schedule of its name",
                    &["time_band"],
                ));
            }
            return Some(("may hold times of day or days of the week", &[]));
        }
        if self
            .distinct_values()
            .any(|text| is_in("percall persecond", &cell::words(text).concat()))
        {
            return Some(("may hold the units of the prices", &["unit"]));
        }
        None
    }

    /// The key that identifies it in the next deck.
    fn name(&self) -> String {
        if self.words.is_empty() {
            letter(self.at)
        } else {
            cell::clipped(&self.words.join(" "))
        }
    }

    /// Whether its heading is that of an identifier, routing data or a statistic. Their numbers alone raise no doubt.
    fn is_identifier(&self) -> bool {
        let has_decimals = self.distinct_values().any(money::has_decimals);
        self.has_word(IDENTIFIERS)
            || (self.has_word("length") && self.has_word("number digit digits prefix code"))
            || (self.has_word(LABELS) && !has_decimals && !self.has_word(FEES))
    }

    /// Whether it has a platform's own costs, as in Kazoo and A2Billing.
    fn is_own_cost(&self) -> bool {
        self.has_word("pvt") || is_in(OWN_COSTS, &self.words.concat())
    }

    /// Whether its heading allows that its amounts are charged.
    fn may_be_charged(&self) -> bool {
        if self.is_own_cost() {
            return false;
        }
        if !self.is_identifier() {
            return self.has_word(FEES) || !self.has_word(COMPARISONS);
        }
        // `Call limit` and `Connection ID` are no fees, and Yeti's `Lcr rate multiplier` only orders routes.
        let has_amounts = self.distinct_values().any(money::has_decimals)
            || self.has_word(PRICES)
            || self.has_word("fee fees surcharge surcharges");
        self.has_word(FEES) && has_amounts && !self.has_word("lcr asr acd pdd")
    }

    fn may_hold_origins(&self) -> bool {
        self.table.column("origins").is_none()
            && self.has_word("origin origins origination originating anumber")
            && self.distinct_values().nth(1).is_some()
    }

    fn may_hold_time_bands(&self) -> bool {
        let heading = self.words.concat();
        // A2Billing counts the minutes of a week from 0 to 10079.
        let is_always = |text: &str| {
            is_in(
                "0 10079 0000 000000 2359 235959 2400 all any always flat",
                &cell::words(text).concat(),
            )
        };
        let is_band = |text: &str| is_in("peak offpeak weekend", &cell::words(text).concat());
        let is_about_times = is_in(
            "timeband timing timeofday schedulername starttime endtime",
            &heading,
        );
        (is_about_times && !self.distinct_values().all(is_always))
            || self.distinct_values().any(is_band)
    }

    fn may_hold_increments(&self) -> bool {
        let has_role = |role: &str| self.table.column(role).is_some();
        let has_pairs = |at: usize| !self.table.most_values_are(at, cell::is_digits);
        let are_known = self.table.column("increments").is_some_and(has_pairs)
            || (has_role("first_increment") && has_role("next_increment"));
        if are_known
            || self.is_own_cost()
            || self.has_word("rate price cost fee charge") && !self.has_word(INCREMENTS)
        {
            return false;
        }
        let is_zero = |text: &str| increments::pair(text) == Ok(None);
        let mut values = self
            .distinct_values()
            .filter(|text| !is_zero(text))
            .peekable();
        if values.peek().is_none() {
            return false;
        }
        if self.is_identifier() {
            if !self.has_word(INCREMENTS) && !self.has_word("min minimum") {
                return values.all(increments::is_usual_pair);
            }
        } else if self.has_word(INCREMENTS) {
            return values.all(|text| increments::pair(text).is_ok());
        }
        // A column of ones alone is more often a flag.
        let are_usual = |text: &str| {
            let parts = text.split(['/', '+', '-', ':']);
            // The first of three numbers gives the free seconds.
            let free = usize::from(parts.clone().count() == 3);
            parts.skip(free).all(increments::is_usual)
        };
        values.clone().all(are_usual) && values.any(|text| increments::seconds(text) != Ok(Some(1)))
    }

    /// Whether it has amounts other than zero and the row's price.
    fn has_other_amounts(&self) -> bool {
        let is_charged =
            |text: &str| money::is_price(text) && text.contains(|c| ('1'..='9').contains(&c));
        self.distinct_values().any(is_charged) && !self.repeats_the_price()
    }

    fn may_hold_prices(&self) -> bool {
        if !self.has_other_amounts() {
            return false;
        }
        if self.has_word("multiplier factor") {
            return self
                .distinct_values()
                .any(|text| text.parse::<f64>() != Ok(1.0));
        }
        let has_decimals = self
            .distinct_values()
            .any(|text| money::is_price(text) && money::has_decimals(text));
        if has_decimals {
            return !self.distinct_values().any(|text| text.ends_with('%')) || self.has_word(FEES);
        }
        if self.words.is_empty() {
            // In a column without a heading, `1.00` is a price and `1` is a flag.
            return self
                .distinct_values()
                .any(|text| text.ends_with(".00") || text.ends_with(",00"));
        }
        (self.has_word(PRICES) || self.has_word(FEES)) && !self.has_word(INCREMENTS)
    }

    fn repeats_the_price(&self) -> bool {
        let price = self.table.column("per_minute");
        let mut rows = self
            .table
            .body()
            .filter(|row| money::is_price(row.get(self.at)));
        !self.has_word(FEES) && rows.all(|row| row.get(self.at) == row.get(price))
    }

    fn may_hold_states(&self) -> bool {
        if self.distinct_values().any(is_state) {
            return true;
        }
        if self.is_identifier()
            && self
                .distinct_values()
                .any(|text| cell::parse_bool(text).is_err())
        {
            return false;
        }
        let has_other_flags =
            self.is_identifier() || self.has_word(COMPARISONS) || self.has_word(KINDS_OF_NUMBERS);
        let has = |flag: bool| {
            self.distinct_values()
                .any(|text| cell::parse_bool(text) == Ok(flag))
        };
        (self.has_word(NEGATIVE_STATES) && has(true))
            || (self.has_word(POSITIVE_STATES) && has(false))
            || (!has_other_flags && self.has_both_flags())
    }

    /// Whether it has yes in some rows, no in others, and nothing else.
    fn has_both_flags(&self) -> bool {
        let has = |flag: bool| {
            self.distinct_values()
                .any(|text| cell::parse_bool(text) == Ok(flag))
        };
        self.distinct_values()
            .all(|text| cell::parse_bool(text).is_ok())
            && has(true)
            && (has(false) || self.has_empty_cells)
    }

    fn distinct_values(&self) -> impl Iterator<Item = &'a str> + Clone {
        self.values.iter().copied()
    }

    fn has_word(&self, list: &str) -> bool {
        has_word(&self.words, list)
    }
}

fn has_word(words: &[String], list: &str) -> bool {
    words.iter().any(|word| is_in(list, word))
}

fn has_stem(words: &[String], stems: &str) -> bool {
    let joined = words.concat();
    stems
        .split_ascii_whitespace()
        .any(|stem| joined.contains(stem))
}

fn is_state(text: &str) -> bool {
    matches!(
        status::of_whole_text(text),
        Status::Blocked | Status::Removed
    )
}

const VALUES_MAX: usize = 500;
/// The digits of a number in E.164, with some room for a prefix.
const DIGITS_MAX: u8 = 20;
const SETTLED_VALUES_MAX: usize = 12;
/// Words in the headings of former values. Only such a column is not checked at all.
const FORMER: &str = "old previous prev prior alt alter bisher oud oude vorig ancien anterior";
/// Words in the headings of identifiers, routing data and statistics.
const IDENTIFIERS: &str = "id uuid lata ocn mcc mnc mccmnc version priority precedence weight strip prepend lcr asr acd \
    pdd limit capacity locked exclusive hit package";
/// Words in the headings of prices that stand beside the deck's own for comparison.
const COMPARISONS: &str = "current last change difference diff delta variance internal";
const OWN_COSTS: &str = "internalsurcharge buyrateinitblock buyrateincrement";
/// Words in the headings of columns that number or group the rows, unless they have decimals.
const LABELS: &str = "nr no iso tier zone group";
const ENDS: &str = "end ends until till expires expiry expiration stop bis";
const PRICES: &str = "rate rates price prices cost charge preis tarief prijs prix tarif precio tarifa rateinitial buyrate";
/// Words for what is charged beside the price of a minute.
const FEES: &str = "fee fees surcharge surcharges setup connect connection conn call attempt minimum minimal max addition \
    multiplier factor margin disconnectcharge gebuhr zuschlag toeslag frais recargo";
const SETUP_FEES: &str = "setup connect connection conn flagfall scatto risposta";
const FEE_STEMS: &str = "setup conex connex establec gebuhr gebuehr zuschlag toeslag mindest";
const ORIGINS: &str = "origin origins originating eu noneu ewr";
const INCREMENTS: &str = "increment increments incr inc interval intervals billing pulse rounding duration dur sec secs \
    seconds step steps takt initblock billingblock";
const NEGATIVE_STATES: &str =
    "blocked block barred bar disabled inactive deleted closed reject rejected suspended reverse";
const POSITIVE_STATES: &str = "allowed available open active enabled offered";
const KINDS_OF_NUMBERS: &str = "wireless wireline landline line mobile fixed geographic premium tollfree special cli ani fax \
    sms eu eea new";
/// Words for a route's quality, capacity, traffic and features. `38` is that of `T.38`.
const ROUTE_PROPERTIES: &str = "mos ner aloc quality score rating stars jitter latency delay loss uptime channels ports \
    concurrent cps digit digits stellen count attempts volume share offset timezone utc gmt 38 t38 dtmf srtp tls \
    codec codecs mnp lnp cnam portability tested lines days";
const ROUTE_QUALIFIERS: &str = "t fax max maximum min minimum simultaneous avg average call calls ms sec minutes support \
    supported enabled available";
/// Words in the headings of whole numbers that classify a rate, as in `Rate class`.
const CLASSES: &str = "class category code type level band plan center centre";
/// Further words in the headings of what may change a call's price or permission.
const TERMS: &str = "extra additional discount first initial init next subsequent new future night day evening weekend \
    eea flagfall status state removed unit units free";
/// The same as parts of compound words.
const TERM_STEMS: &str = "peak setup connect conex connex establec surcharge fee gebuhr gebuehr zuschlag toeslag verbindung \
    start takt incr interval block blok bloq sperr aktiv activ actif actief";
const PRICE_STEMS: &str = "rate price cost charge preis entgelt kosten tarif tarief prijs";
/// Words in the headings of prices that are given only for information.
const DERIVED_PRICES: &str = "vat tax gst gross brutto bruttopreis bruto mwst ust btw ttc tva iva retail rrp recommended suggested margin \
    markup list exchange fx";
