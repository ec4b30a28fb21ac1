//! The terms that a tariff states for all its rates: origin groups, increments by country and the minimum.

use crate::billing::rating::money::UnitPrice;
use crate::billing::tariff::{Rate, Tariff};

/// The name of the built-in origin group, the European Economic Area.
pub const EEA: &str = "EEA";

/// Whether an entry of `origins` is a name, and no prefix.
pub fn is_origin_name(origin: &str) -> bool {
    origin.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// Whether an origin group may have this name.
pub fn is_valid_origin_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b" -_.".contains(&byte);
    is_origin_name(name) && name.len() <= 64 && name.bytes().all(is_allowed)
}

/// How closely an origin matches a caller ID. The greater one wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OriginMatch {
    digits: usize,
    listed_in: ListedIn,
}

/// Where a prefix is written. So a rate for one country is an exception to that for its group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum ListedIn {
    #[default]
    Eea,
    Group,
    Rate,
}

impl OriginMatch {
    /// The match of a prefix, or of the built-in group.
    fn of(origin: &str, caller: &str, listed_in: ListedIn) -> Option<OriginMatch> {
        if origin == EEA {
            return EEA_PREFIXES
                .iter()
                .find_map(|prefix| OriginMatch::of(prefix, caller, ListedIn::Eea));
        }
        let digits = matching_digits(origin, caller)?;
        Some(OriginMatch { digits, listed_in })
    }
}

impl Tariff {
    /// Whether it has the rates of its base in this direction.
    pub(crate) fn inherits(&self, incoming: bool) -> bool {
        !incoming || self.inherit_incoming != Some(false)
    }

    /// The prefixes that an entry of `origins` stands for.
    pub fn origin_prefixes<'a>(&'a self, origin: &'a str) -> Vec<&'a str> {
        let members = match self.origin_groups.get(origin) {
            Some(members) => members.iter().map(String::as_str).collect(),
            None => vec![origin],
        };
        let mut prefixes = Vec::new();
        for member in members {
            if member == EEA {
                prefixes.extend_from_slice(EEA_PREFIXES);
            } else {
                prefixes.push(member);
            }
        }
        prefixes
    }

    /// The closest of a rate's origins; `None` if the rate is not for this caller.
    pub(crate) fn match_origins(&self, rate: &Rate, caller: &str) -> Option<OriginMatch> {
        if rate.origins.is_empty() {
            return Some(OriginMatch::default());
        }
        let closest = |origin: &String| match self.origin_groups.get(origin) {
            Some(members) => members
                .iter()
                .filter_map(|member| OriginMatch::of(member, caller, ListedIn::Group))
                .max(),
            None => OriginMatch::of(origin, caller, ListedIn::Rate),
        };
        rate.origins.iter().filter_map(closest).max()
    }

    /// The entry of `country_increments` with the longest prefix of a number.
    pub(crate) fn increments_in_country(&self, number: &str) -> Option<[u32; 2]> {
        let matches = self
            .country_increments
            .iter()
            .filter_map(|(prefix, steps)| Some((matching_digits(prefix, number)?, *steps)));
        matches.max().map(|(_, steps)| steps)
    }

    /// The increments of one of its rates, without regard to its base.
    pub(crate) fn increments_of(&self, rate: &Rate) -> [u32; 2] {
        rate.increments
            .or_else(|| self.increments_in_country(&rate.prefix))
            .unwrap_or(self.increments)
    }

    /// The minimum charge of one of its rates.
    pub(crate) fn minimum_of(&self, rate: &Rate) -> UnitPrice {
        match (rate.minimum, self.minimum) {
            (Some(own), _) => own,
            (None, Some(common)) if !rate.is_free() => common,
            (None, _) => UnitPrice(0),
        }
    }
}

/// The digits of a prefix, if a number begins with it.
fn matching_digits(prefix: &str, number: &str) -> Option<usize> {
    let is_match = number.starts_with(prefix) || number.trim_start_matches('+').starts_with(prefix);
    is_match.then(|| prefix.trim_start_matches('+').len())
}

/// The 27 states of the EU, Iceland, Liechtenstein and Norway, and then the outermost regions of France.
///
/// Every node must calculate the same price, so a change needs a new [`Matching`](crate::Matching).
const EEA_PREFIXES: &[&str] = &[
    "+30", "+31", "+32", "+33", "+34", "+351", "+352", "+353", "+354", "+356", "+357", "+358",
    "+359", "+36", "+370", "+371", "+372", "+385", "+386", "+39", "+40", "+420", "+421", "+423",
    "+43", "+45", "+46", "+47", "+48", "+49", "+262", "+590", "+594", "+596",
];
