//! The declarations of a tariff and its rates.

pub(crate) mod history;
pub(crate) mod imports;
pub(crate) mod rates;

use machine::WallTime;
use smol_str::SmolStr;

use crate::billing::rating::money::{Money, UnitPrice};
use crate::billing::tariff::imports::Imports;
use crate::billing::tariff::rates::Rates;
use crate::declare::TextKind;
use crate::declare::settings;
use crate::value::name::Name;

settings! {
    /// The prices that a trunk pays or a carrier charges. See [Tariffs](../billing/tariffs.md).
    Tariff {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// ISO 4217.
        2 currency: String = String::new(), Text(TextKind::Currency);
        /// Time is charged in steps: the first one and the others, in seconds. A step that has begun counts whole.
        3 increments: [u32; 2] = [1, 1], Any;
        /// Its rates.
        4 rates: Rates = Rates::default(), Apart;
        /// The monthly fee for each trunk that names it, on its tenant's [statement](../billing/statements.md#fees).
        40 trunk_fee: Money = Money(0), Any, since 14;
        /// The monthly fee for each number of those trunks.
        41 number_fee: Money = Money(0), Any, since 14;
        /// What imports have stored with it. A tariff that is put without this keeps that of the stored one.
        70 imports: Option<Box<Imports>> = None, Apart, since 16;
    }
}

settings! {
    /// One rate of a tariff. Of those in force for the caller, the longest prefix applies, then the longest origin, then the
    /// latest `effective_from`.
    Rate with RareRateSettings {
        /// The number prefix. With a `+` it matches international numbers only, without it any number.
        1 prefix: SmolStr = SmolStr::default(), Text(TextKind::Prefix);
        /// Whether it is for calls that come in from a gateway to this number of the trunk's. Others that come in cost
        /// nothing.
        2 incoming: bool = false, Any, since 13;
        /// The price of a minute, with up to nine decimals; in a US deck, the interstate price.
        3 per_minute: UnitPrice = UnitPrice(0), Any;
        /// The price of an answered call itself.
        4 setup: UnitPrice = UnitPrice(0), Any;
        /// The destination's name, for records and statements.
        5 destination: SmolStr = SmolStr::default(), Any, since 14;
        /// Its own steps, in place of the tariff's.
        6 increments: Option<[u32; 2]> = None, Any, since 14, rare true;
        /// It applies to calls that are answered at this time or later. Without an offset, the time is UTC.
        7 effective_from: Option<WallTime> = None, Any, since 14, rare true;
        /// It applies to calls that are answered before this time.
        8 effective_until: Option<WallTime> = None, Any, since 14, rare true;
        /// Prefixes of the caller IDs that it is for. None: all callers.
        9 origins: Vec<String> = Vec::new(), Text(TextKind::Prefix), since 14, rare true;
        /// A trunk's calls to this prefix are refused; a gateway is not used for them.
        10 blocked: bool = false, Any, since 14;
        /// The price of a minute between two numbers of one US state.
        11 intrastate: Option<UnitPrice> = None, Any, since 14, rare true;
        /// The price of a minute if the caller's or the callee's US state is unknown.
        12 indeterminate: Option<UnitPrice> = None, Any, since 14, rare true;
        /// An import sets this on the blocked rates of a deck, so that the next deck replaces them. Other blocks
        /// [stay](../billing/updating-rates.md#rates-that-a-deck-does-not-replace).
        13 imported: bool = false, Any, since 15;
    }
}

impl Rate {
    /// The same rate for other callers.
    pub fn with_origins(&self, origins: Vec<String>) -> Rate {
        let mut rate = self.clone();
        if rate.origins != origins {
            rate.origins = origins;
        }
        rate
    }

    /// The same rate from another time on.
    pub fn with_start(mut self, effective_from: Option<WallTime>) -> Rate {
        if self.effective_from != effective_from {
            self.effective_from = effective_from;
        }
        self
    }

    /// Whether the caller ID decides if it applies, or which of its prices.
    pub(crate) fn depends_on_caller(&self) -> bool {
        !self.origins.is_empty() || self.intrastate.is_some() || self.indeterminate.is_some()
    }

    /// Whether a price has more than the six decimals that versions before 14 store.
    pub(crate) fn has_extra_decimals(&self) -> bool {
        self.per_minute.exactly().is_none() || self.setup.exactly().is_none()
    }

    /// Whether both are for the same calls from the same time on, so that only the later one counts.
    pub fn is_same(&self, other: &Rate) -> bool {
        (&self.prefix, self.incoming, self.effective_from)
            == (&other.prefix, other.incoming, other.effective_from)
            && (self.origins == other.origins
                || (self.has_origins_of(other) && other.has_origins_of(self)))
    }

    fn has_origins_of(&self, other: &Rate) -> bool {
        other
            .origins
            .iter()
            .all(|origin| self.origins.contains(origin))
    }

    /// How well it fits a caller at a time: the digits of the matching origin, and its start. `None` if it does not apply.
    pub(crate) fn fit(&self, caller: &str, at: WallTime) -> Option<(usize, Option<WallTime>)> {
        let is_in_force = self.effective_from.is_none_or(|from| from <= at)
            && self.effective_until.is_none_or(|end| at < end);
        if !is_in_force {
            return None;
        }
        let digits = caller.trim_start_matches('+');
        let origins = self
            .origins
            .iter()
            .filter(|origin| caller.starts_with(*origin) || digits.starts_with(*origin));
        let origin = origins
            .map(|origin| origin.trim_start_matches('+').len())
            .max();
        let origin = origin.or(self.origins.is_empty().then_some(0))?;
        Some((origin, self.effective_from))
    }
}

/// Reads a date or time of ISO 8601. Without an offset it is UTC.
pub fn parse_time(text: &str) -> Option<WallTime> {
    let in_utc = || {
        jiff::tz::Offset::UTC
            .to_timestamp(text.parse::<jiff::civil::DateTime>().ok()?)
            .ok()
    };
    text.parse::<jiff::Timestamp>()
        .ok()
        .or_else(in_utc)
        .map(|time| WallTime(time.as_millisecond()))
}
