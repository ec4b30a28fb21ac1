//! Notes that give cents or pence as the unit of the prices.

use super::notes::Note;
use crate::cell::is_in;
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
            let next = self.words.get(at + 1).map_or("", String::as_str);
            // `(c)` is also the sign of a copyright.
            let is_unit = previous == "in"
                || is_in("min minute per pro", next)
                || money::currency_word(previous).is_some()
                || (word != "c" && lower.contains(&format!("({word})")))
                || self.words.iter().all(|other| other == word);
            let is_short = is_in("c ct cts rp", word) || (is_in_pence && word == "p");
            let is_pence = is_in_pence && is_in("ppm gbx", word);
            if (is_pence || (is_short && is_unit)) && !is_amount(previous) {
                return true;
            }
            previous = word;
        }
        let has_sign = self.text.contains('¢') && !self.text.contains(char::is_numeric);
        has_sign || lower.contains("€c") || self.text.contains("GBp")
    }
}

/// Whether the word before `cents` makes an amount or a percentage of it. A title may have its year there.
fn is_amount(word: &str) -> bool {
    let is_year = word.len() == 4 && word.starts_with("20");
    (word.starts_with(|c: char| c.is_ascii_digit()) && !is_year)
        || is_in("per one two five ten", word)
}

const CENTS: &str = "cent cents eurocent eurocents centime centimes centimos centavos rappen pence";
const ROUNDING_STEMS: [&str; 6] = ["round", "rund", "afgerond", "afrond", "arrondi", "redonde"];
/// The words before the unit that an amount is rounded to.
const BEFORE_PRECISION: &str =
    "nearest next whole full higher the a to auf volle vollen ganze ganzen nachsten op hele au al";
