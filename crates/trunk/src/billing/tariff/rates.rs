//! The rates of a tariff: in the order in which they were given, and indexed by prefix. Clones share their memory.

use imbl::{OrdMap, OrdSet, Vector};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;

use crate::billing::rating::Matching;
use crate::billing::tariff::Rate;
use crate::billing::tariff::terms::is_origin_name;
use crate::numbering::country::calling_code;
use crate::numbering::number::{is_dialled_form, is_extension, is_service_number};
use crate::value::name::Name;

/// A list of rates in which the longest prefix of a number is found without a scan.
#[derive(Debug, Clone, Default)]
pub struct Rates(Box<Indexed>);

#[derive(Debug, Clone, Default)]
struct Indexed {
    rows: Vector<Rate>,
    /// The last row for each [hash](key) of a prefix and a direction.
    last_rows: OrdMap<u32, u32>,
    /// For each row, the one before it with the same hash, or [`NO_ROW`].
    previous_rows: Vector<u32>,
    prefix_bytes_max: usize,
    depend_on_caller: bool,
    /// Whether some prefix has a plus. Otherwise all of them may be international numbers.
    has_plus: bool,
    has_dialled_form: bool,
    has_minimums: bool,
    has_incoming: bool,
    bands: OrdSet<Name>,
    origin_names: OrdSet<String>,
}

impl Rates {
    /// The most rates that a tariff may have for one prefix: a call looks at each.
    pub const PER_PREFIX_MAX: usize = 500;

    /// The number of rates.
    pub fn len(&self) -> usize {
        self.0.rows.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.rows.is_empty()
    }

    /// All of them, in their order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Rate> {
        self.0.rows.iter()
    }

    /// The rates of exactly this prefix, in their order.
    pub fn of_prefix(
        &self,
        prefix: &str,
        incoming: bool,
    ) -> impl DoubleEndedIterator<Item = &Rate> + use<'_> {
        let mut rates = SmallVec::<[&Rate; 4]>::new();
        let last = self.0.last_rows.get(&key(prefix, incoming));
        let mut row = last.copied().unwrap_or(NO_ROW) as usize;
        while let Some(rate) = self.0.rows.get(row) {
            if rate.prefix == prefix && rate.incoming == incoming {
                rates.push(rate);
            }
            row = self.0.previous_rows[row] as usize;
        }
        rates.into_iter().rev()
    }

    /// The last rate of exactly this prefix.
    pub fn get(&self, prefix: &str, incoming: bool) -> Option<&Rate> {
        self.of_prefix(prefix, incoming).next_back()
    }

    /// The rate that counts for the same calls from the same time on.
    pub fn same(&self, rate: &Rate) -> Option<&Rate> {
        self.of_prefix(&rate.prefix, rate.incoming)
            .rfind(|other| other.is_same(rate))
    }

    /// Those that no later one replaces. Only a tariff that an earlier release has stored has others.
    pub fn counted(&self) -> impl Iterator<Item = &Rate> {
        self.iter().filter(|rate| {
            self.same(rate)
                .is_some_and(|other| std::ptr::eq(other, *rate))
        })
    }

    /// Whether any prefix is written for the dialled form of numbers, such as `06`.
    pub(crate) fn has_dialled_form(&self) -> bool {
        self.0.has_dialled_form
    }

    /// Whether any price depends on the caller ID.
    pub fn depend_on_caller(&self) -> bool {
        self.0.depend_on_caller
    }

    pub(crate) fn has_minimums(&self) -> bool {
        self.0.has_minimums
    }

    pub(crate) fn has_incoming(&self) -> bool {
        self.0.has_incoming
    }

    /// The bands that any of them has.
    pub(crate) fn bands(&self) -> impl Iterator<Item = &Name> {
        self.0.bands.iter()
    }

    /// The names among their origins.
    pub(crate) fn origin_names(&self) -> impl Iterator<Item = &str> {
        self.0.origin_names.iter().map(String::as_str)
    }

    /// The rates of this prefix, and of each shorter one.
    pub(crate) fn covering<'a>(
        &'a self,
        prefix: &'a str,
        incoming: bool,
    ) -> impl Iterator<Item = &'a Rate> {
        self.prefixes(prefix)
            .flat_map(move |shorter| self.of_prefix(shorter, incoming))
    }

    /// All of them, at most so many at a time. Each origin counts as half a rate.
    pub fn pages(&self, rows: usize) -> impl Iterator<Item = Vec<Rate>> + Send + use<> {
        let mut rest = self.0.rows.clone().into_iter();
        std::iter::from_fn(move || {
            let mut page = Vec::new();
            let mut size = 0;
            while size < rows
                && let Some(rate) = rest.next()
            {
                size += 1 + rate.origins.len() / 2;
                page.push(rate);
            }
            (!page.is_empty()).then_some(page)
        })
    }

    /// The prefixes that a number can match, longest first. One with a `+` is for international numbers alone (extension 3120
    /// is not in the Netherlands), and goes before the same digits without one.
    fn prefixes<'n>(&self, number: &'n str) -> impl Iterator<Item = &'n str> + use<'n> {
        let digits = number.strip_prefix('+');
        let longest = digits.unwrap_or(number).len().min(self.0.prefix_bytes_max);
        let of_length = move |length: usize| match digits {
            Some(digits) => [number.get(..=length), digits.get(..length)],
            None => [None, number.get(..length)],
        };
        (0..=longest).rev().flat_map(of_length).flatten()
    }

    /// Whether a prefix that a number begins with is meant for it. 211 is not South Sudan, and 411 is not in Switzerland.
    fn is_meant_for(&self, prefix: &str, number: &str, matching: Matching) -> bool {
        if matching == Matching::Specific || prefix == number {
            return true;
        }
        if is_extension(number) {
            calling_code(prefix).is_none() || !is_service_number(number)
        } else {
            !self.0.has_plus || !is_service_number(prefix)
        }
    }

    /// All rates whose prefix matches a number.
    pub(crate) fn matching<'a>(
        &'a self,
        number: &'a str,
        matching: Matching,
    ) -> impl Iterator<Item = &'a Rate> {
        let rates = self.prefixes(number).flat_map(|prefix| {
            self.of_prefix(prefix, false)
                .chain(self.of_prefix(prefix, true))
        });
        rates.filter(move |rate| self.is_meant_for(&rate.prefix, number, matching))
    }

    /// The rate for a form of a call's number: of the longest prefix that has one that fits, the one that fits best.
    pub(crate) fn best<F: Ord + Copy>(
        &self,
        number: &str,
        incoming: bool,
        matching: Matching,
        fit: impl Fn(&Rate) -> Option<F>,
    ) -> Option<&Rate> {
        self.prefixes(number).find_map(|prefix| {
            let fitting = self
                .of_prefix(prefix, incoming)
                .filter_map(|rate| Some((fit(rate)?, rate)));
            let (_, rate) = fitting.max_by_key(|(fit, _)| *fit)?;
            self.is_meant_for(prefix, number, matching).then_some(rate)
        })
    }
}

impl Extend<Rate> for Rates {
    fn extend<I: IntoIterator<Item = Rate>>(&mut self, rates: I) {
        let Indexed {
            rows,
            last_rows,
            previous_rows,
            prefix_bytes_max,
            depend_on_caller,
            has_plus,
            has_dialled_form,
            has_minimums,
            has_incoming,
            bands,
            origin_names,
        } = &mut *self.0;
        let mut recent = Vec::new();
        for mut rate in rates {
            rate.rare.share(&mut recent);
            let row =
                u32::try_from(rows.len()).expect("a tariff has fewer rates than memory would hold");
            let previous = last_rows.insert(key(&rate.prefix, rate.incoming), row);
            previous_rows.push_back(previous.unwrap_or(NO_ROW));
            *prefix_bytes_max = rate.prefix.len().max(*prefix_bytes_max);
            *depend_on_caller |= rate.depends_on_caller();
            *has_plus |= rate.prefix.starts_with('+');
            *has_dialled_form |= is_dialled_form(&rate.prefix);
            *has_incoming |= rate.incoming;
            *has_minimums |= rate.minimum.is_some();
            if let Some(band) = &rate.band
                && !bands.contains(band)
            {
                bands.insert(band.clone());
            }
            for origin in &rate.origins {
                if is_origin_name(origin) && !origin_names.contains(origin) {
                    origin_names.insert(origin.clone());
                }
            }
            rows.push_back(rate);
        }
    }
}

impl FromIterator<Rate> for Rates {
    fn from_iter<I: IntoIterator<Item = Rate>>(rates: I) -> Rates {
        let mut all = Rates::default();
        all.extend(rates);
        all
    }
}

impl From<Vec<Rate>> for Rates {
    fn from(rates: Vec<Rate>) -> Rates {
        rates.into_iter().collect()
    }
}

impl PartialEq for Rates {
    fn eq(&self, other: &Rates) -> bool {
        self.0.rows.ptr_eq(&other.0.rows) || self.0.rows == other.0.rows
    }
}

impl Eq for Rates {}

impl Serialize for Rates {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Rates {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Rates, D::Error> {
        Vec::deserialize(deserializer).map(Rates::from)
    }
}

/// The FNV-1a hash of a direction and a prefix. As a key it takes a sixth of the prefix's room.
fn key(prefix: &str, incoming: bool) -> u32 {
    let bytes = std::iter::once(u8::from(incoming)).chain(prefix.bytes());
    bytes.fold(0x811C_9DC5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

const NO_ROW: u32 = u32::MAX;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn prefixes_with_the_same_hash_keep_their_own_rates() {
        let mut seen = BTreeMap::new();
        let mut prefixes = (0..2_000_000_u64).map(|number| format!("+{}", number * 7_919));
        let (first, second) = prefixes
            .find_map(|prefix| Some((seen.insert(key(&prefix, false), prefix.clone())?, prefix)))
            .unwrap();
        let rate = |prefix: &str, name: &str| Rate {
            prefix: prefix.into(),
            destination: name.into(),
            ..Rate::default()
        };
        let rates = Rates::from(vec![
            rate(&first, "a"),
            rate(&second, "b"),
            rate(&first, "c"),
        ]);
        let names = |prefix: &str| {
            rates
                .of_prefix(prefix, false)
                .map(|rate| rate.destination.as_str())
                .collect::<String>()
        };
        assert_eq!([names(&first), names(&second)], ["ac", "b"]);
    }

    #[test]
    fn rare_settings_take_one_word_and_equal_ones_are_stored_once() {
        assert_eq!(size_of::<Rate>(), 80);
        let rate = |prefix: &str| {
            let mut rate = Rate {
                prefix: prefix.into(),
                ..Rate::default()
            };
            rate.increments = Some([60, 1]);
            rate
        };
        let rates = Rates::from(vec![rate("+31"), rate("+32")]);
        let [first, second] = ["+31", "+32"].map(|prefix| rates.get(prefix, false).unwrap());
        assert_eq!(second.increments, Some([60, 1]));
        assert!(std::ptr::eq(first.rare.get(), second.rare.get()));
    }
}
