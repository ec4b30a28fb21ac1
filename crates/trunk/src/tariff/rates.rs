//! The rates of a tariff: in the order in which they were given, and indexed by prefix. Clones share their memory.

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smallvec::SmallVec;
use smol_str::SmolStr;

use crate::numbering::country::calling_code;
use crate::numbering::number::{is_extension, is_service_number};
use crate::rating::{Matching, Rated};
use crate::tariff::Rate;

/// A list of rates in which the longest prefix of a number is found without a scan.
#[derive(Debug, Clone, Default)]
pub struct Rates(Box<Indexed>);

#[derive(Debug, Clone, Default)]
struct Indexed {
    rows: Vector<Rate>,
    /// The rows of each prefix, in their order.
    outgoing: OrdMap<SmolStr, SmallVec<[u32; 4]>>,
    incoming: OrdMap<SmolStr, SmallVec<[u32; 4]>>,
    prefix_bytes_max: usize,
    depend_on_caller: bool,
    /// Whether some prefix has a plus. Otherwise all of them may be international numbers.
    has_plus: bool,
}

impl Rates {
    /// The most rates that a tariff may have for one prefix: a call looks at each.
    pub const OF_A_PREFIX_MAX: usize = 500;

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
        let index = if incoming { &self.0.incoming } else { &self.0.outgoing };
        index.get(prefix).into_iter().flatten().filter_map(|row| self.0.rows.get(*row as usize))
    }

    /// The last rate of exactly this prefix.
    pub fn get(&self, prefix: &str, incoming: bool) -> Option<&Rate> {
        self.of_prefix(prefix, incoming).next_back()
    }

    /// The rate that counts for the same calls from the same time on.
    pub fn same(&self, rate: &Rate) -> Option<&Rate> {
        self.of_prefix(&rate.prefix, rate.incoming).rfind(|it| it.is_same(rate))
    }

    /// Those that no later one replaces. Only a tariff that an earlier release has stored has others.
    pub fn counted(&self) -> impl Iterator<Item = &Rate> {
        self.iter().filter(|rate| self.same(rate).is_some_and(|it| std::ptr::eq(it, *rate)))
    }

    /// Whether any price depends on the caller ID.
    pub fn depend_on_caller(&self) -> bool {
        self.0.depend_on_caller
    }

    /// All of them, at most so many at a time. Each origin counts as half a rate.
    pub fn pages(&self, rows: usize) -> impl Iterator<Item = Vec<Rate>> + Send + use<> {
        let mut rest = self.0.rows.clone().into_iter();
        std::iter::from_fn(move || {
            let (mut page, mut size) = (Vec::new(), 0);
            while size < rows
                && let Some(rate) = rest.next()
            {
                size += 1 + rate.origins.len() / 2;
                page.push(rate);
            }
            Some(page).filter(|it| !it.is_empty())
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
        let rates =
            self.prefixes(number).flat_map(|it| self.of_prefix(it, false).chain(self.of_prefix(it, true)));
        rates.filter(move |rate| self.is_meant_for(&rate.prefix, number, matching))
    }

    /// The rate for a form of a call's number: of the longest prefix that has one in force for this caller, the one that
    /// fits best.
    pub(crate) fn best(&self, number: &str, incoming: bool, call: Rated<'_>) -> Option<&Rate> {
        self.prefixes(number).find_map(|prefix| {
            let fitting =
                self.of_prefix(prefix, incoming).filter_map(|it| Some((it.fit(call.caller, call.at)?, it)));
            let (_, rate) = fitting.max_by_key(|(fit, _)| *fit)?;
            self.is_meant_for(prefix, number, call.matching).then_some(rate)
        })
    }
}

impl Extend<Rate> for Rates {
    fn extend<I: IntoIterator<Item = Rate>>(&mut self, rates: I) {
        let Indexed { rows, outgoing, incoming, prefix_bytes_max, depend_on_caller, has_plus } = &mut *self.0;
        for rate in rates {
            let index = if rate.incoming { &mut *incoming } else { &mut *outgoing };
            index.entry(rate.prefix.clone()).or_default().push(u32::try_from(rows.len()).unwrap_or(u32::MAX));
            *prefix_bytes_max = rate.prefix.len().max(*prefix_bytes_max);
            *depend_on_caller |= rate.depends_on_caller();
            *has_plus |= rate.prefix.starts_with('+');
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
