//! The declarations of a tariff and its rates.

pub(crate) mod history;
pub(crate) mod imports;
pub(crate) mod price_list;
pub(crate) mod rates;
pub(crate) mod terms;
pub(crate) mod warnings;

use std::collections::BTreeMap;

use machine::WallTime;
use smol_str::SmolStr;

use crate::billing::rating::money::{Money, Percent, UnitPrice};
use crate::billing::rating::pricing::Pinned;
use crate::billing::tariff::imports::Imports;
use crate::billing::tariff::rates::Rates;
use crate::declare::TextKind;
use crate::declare::settings;
use crate::value::name::Name;

settings! {
    /// The prices that a trunk pays or a carrier charges. See [Tariffs](../billing/tariffs.md).
    Tariff with RareTariffSettings {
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
        /// Steps for the numbers of some countries, by prefix, such as `{ "+52" = [60, 60] }`. A rate's own steps come first.
        42 country_increments: BTreeMap<String, [u32; 2]> = BTreeMap::new(), Any, since 17, rare true;
        /// The least that an answered call costs, `setup` included. Free rates stay free.
        43 minimum: Option<UnitPrice> = None, Any, since 17, rare true;
        /// Names for the `origins` of its rates, such as `{ near = ["+41", "+44", "EEA"] }`.
        44 origin_groups: BTreeMap<String, Vec<String>> = BTreeMap::new(), Any, since 17, rare true;
        /// The schedules that are its [time bands](../billing/tariffs.md#time-bands). If several are open, the first applies.
        45 bands: Vec<Name> = Vec::new(), Any, since 17, rare true;
        /// The tariff whose rates it [inherits](../billing/margins.md).
        46 base: Option<Name> = None, Any, since 17, rare true;
        /// The percentage that is added to the prices of `base`. A negative one is a discount.
        47 margin_percent: Option<Percent> = None, Any, since 17, rare true;
        /// The amount that is then added to each price of a minute. Free rates stay free.
        48 margin_per_minute: Option<UnitPrice> = None, Any, since 17, rare true;
        /// Whether it inherits the `incoming` rates of `base`. If it is omitted, they are inherited with a warning.
        49 inherit_incoming: Option<bool> = None, Any, since 18, rare true;
        /// What imports have stored with it. A tariff that is put without this keeps that of the stored one.
        70 imports: Option<Box<Imports>> = None, Apart, since 16;
        /// Only the excerpt that a live call keeps has this.
        71 pinned: Option<Box<Pinned>> = None, Apart, since 17, rare true;
    }
}

settings! {
    /// One rate of a tariff. Of those in force for the caller, the longest prefix applies, then the longest origin, then the
    /// first open band, then the latest `effective_from`.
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
        /// Prefixes of the caller IDs that it is for, `EEA`, or names of `origin_groups`. None: all callers.
        9 origins: Vec<String> = Vec::new(), Text(TextKind::Origin), since 14, rare true;
        /// A trunk's calls to this prefix are refused; a gateway is not used for them.
        10 blocked: bool = false, Any, since 14;
        /// The price of a minute between two numbers of one US state.
        11 intrastate: Option<UnitPrice> = None, Any, since 14, rare true;
        /// The price of a minute if the caller's or the callee's US state is unknown.
        12 indeterminate: Option<UnitPrice> = None, Any, since 14, rare true;
        /// An import sets this on the blocked rates of a deck, so that the next deck replaces them. Other blocks
        /// [stay](../billing/updating-rates.md#rates-that-a-deck-does-not-replace).
        13 imported: bool = false, Any, since 15;
        /// One of the tariff's `bands`. The rate applies to calls that are answered while that schedule is open.
        14 band: Option<Name> = None, Any, since 17, rare true;
        /// Its own minimum charge, in place of the tariff's.
        15 minimum: Option<UnitPrice> = None, Any, since 17, rare true;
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
            && self.band == other.band
            && (self.origins == other.origins
                || (self.has_origins_of(other) && other.has_origins_of(self)))
    }

    fn has_origins_of(&self, other: &Rate) -> bool {
        other
            .origins
            .iter()
            .all(|origin| self.origins.contains(origin))
    }

    /// Whether a time is within its dates.
    pub(crate) fn is_in_force(&self, at: WallTime) -> bool {
        self.effective_from.is_none_or(|from| from <= at)
            && self.effective_until.is_none_or(|end| at < end)
    }

    /// Whether all its prices are zero.
    pub(crate) fn is_free(&self) -> bool {
        let optional = [self.intrastate, self.indeterminate, self.minimum];
        self.per_minute.0 == 0
            && self.setup.0 == 0
            && optional.iter().flatten().all(|price| price.0 == 0)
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
