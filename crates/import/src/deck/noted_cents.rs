//! Notes that give cents, pence or seconds as the unit of the prices.

use super::notes::{Note, PRICES};
use super::unit::SECOND;
use crate::cell::{self, is_in};
use crate::money;

impl Note {
    /// `Prices in euro cents`, but not `a fee of 5 cents`, `per cent` or `rounded to the nearest cent`.
    pub(super) fn has_cents_as_unit(&self) -> bool {
        let is_about_rounding = self
            .words
            .iter()
            .any(|word| ROUNDING_STEMS.iter().any(|stem| word.contains(stem)));
        let mut previous = "";
        for (at, word) in self.words.iter().enumerate() {
            let is_amount = is_amount(previous);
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

    /// Whether it has a unit such as `c/min` or `(ct)`, or with `is_in_pence` one such as `ppm`.
    pub(super) fn abbreviates_cents(&self, is_in_pence: bool) -> bool {
        if self.is_about_invoices() {
            return false;
        }
        let lower = self.text.to_lowercase();
        let mut previous = "";
        for (at, word) in self.words.iter().enumerate() {
            let is_short = is_in("c ct cts rp", word) || (is_in_pence && word == "p");
            let is_pence = is_in_pence && is_in("ppm gbx", word);
            if (is_pence || (is_short && self.is_placed_as_unit(at))) && !is_amount(previous) {
                return true;
            }
            previous = word;
        }
        let has_sign = self.text.contains('¢') && !self.text.contains(char::is_numeric);
        has_sign || lower.contains("€c") || self.text.contains("GBp")
    }

    pub(super) fn may_name_cents(&self, is_in_pence: bool) -> bool {
        (self.has_cents_as_unit() && !self.is_about_invoices())
            || self.abbreviates_cents(is_in_pence)
    }

    /// Whether the word at this index stands where a unit does.
    fn is_placed_as_unit(&self, at: usize) -> bool {
        let word_at = |at: usize| self.words.get(at).map_or("", String::as_str);
        let word = word_at(at);
        let previous = at.checked_sub(1).map_or("", word_at);
        let next = word_at(at + 1);
        let period = if is_in("per pro", next) {
            word_at(at + 2)
        } else {
            next
        };
        // In capitals, it is more often a name, as in `in C zone` and `Stamford (CT)`.
        let capitals = word.to_uppercase();
        let mut written = self.text.split(|c: char| !c.is_alphanumeric());
        let is_name = written.any(|other| other == capitals);
        // `(c)` is also the sign of a copyright.
        let is_enclosed = word != "c" && self.text.to_lowercase().contains(&format!("({word})"));
        is_in("min minute", period)
            || (!is_name && is_in("per pro", next))
            || (previous == "in" && (!is_name || next.is_empty()))
            || (is_enclosed && (!is_name || is_in(PRICES, previous)))
            || money::currency_word(previous).is_some()
            || (is_in("unit units einheit", previous) && next.is_empty() && word != "c")
            || self.words.iter().all(|other| other == word)
    }

    /// `Prices are per second` or `EUR/sec`, but not `EUR / second quarter`.
    pub(super) fn has_seconds_as_unit(&self) -> bool {
        // `Rate/second` may head a billing increment, but `EUR/second` is a unit.
        let has_money = money::common_currency(&self.text).is_some();
        let slash = if has_money { " per " } else { " " };
        let mut words = cell::words(&self.text.replace('/', slash));
        words.retain(|word| !is_in("are is sind", word));
        words.windows(3).enumerate().any(|(at, three)| {
            let is_money = money::currency_word(&three[0]).is_some() || money::is_cents(&three[0]);
            let is_ordinal = words
                .get(at + 3)
                .is_some_and(|next| is_in(AFTER_ORDINAL, next));
            (is_money || is_in(PRICES, &three[0]))
                && is_in("per pro par por", &three[1])
                && is_in(SECOND, &three[2])
                && !is_ordinal
        })
    }
}

/// Whether the word before `cents` makes an amount or a percentage of it. A title may have its year there.
fn is_amount(word: &str) -> bool {
    let is_year = word.len() == 4 && word.starts_with("20");
    (word.starts_with(|c: char| c.is_ascii_digit()) && !is_year)
        || is_in("per one two five ten", word)
}

const CENTS: &str = "cent cents eurocent eurocents centime centimes centimos centavos rappen pence";
const AFTER_ORDINAL: &str =
    "quarter half semester semestre trimestre week month edition version revision update";
const ROUNDING_STEMS: [&str; 6] = ["round", "rund", "afgerond", "afrond", "arrondi", "redonde"];
/// The words before the unit that an amount is rounded to.
const BEFORE_PRECISION: &str =
    "nearest next whole full higher the a to auf volle vollen ganze ganzen nachsten op hele au al";
