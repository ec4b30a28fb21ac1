//! The kinds of resources.

use crate::value::words::{Word, words};

words! {
    /// A kind of resource, by its name in the singular.
    Kind {
        /// `[[region]]`.
        Region = "region",
        /// `[[tenant]]`.
        Tenant = "tenant",
        /// `[[gateway]]`.
        Gateway = "gateway",
        /// `[[trunk]]`.
        Trunk = "trunk",
        /// `[[number]]`.
        Number = "number",
        /// `[[flow]]`.
        Flow = "flow",
        /// `[[tariff]]`.
        Tariff = "tariff",
        /// `[emergency]`.
        Emergency = "emergency",
        /// `[cnam]`.
        Cnam = "cnam",
        /// `[stir]`.
        Stir = "stir",
        /// `[[sink]]`.
        Sink = "sink",
        /// `[[route]]`.
        Route = "route",
        /// `[[schedule]]`.
        Schedule = "schedule",
        /// `[[group]]`.
        Group = "group",
        /// `[[member]]`.
        Member = "member",
    }
}

impl Kind {
    /// The kind's plural name, as used in API paths.
    pub const fn plural(self) -> &'static str {
        match self {
            Kind::Region => "regions",
            Kind::Tenant => "tenants",
            Kind::Gateway => "gateways",
            Kind::Trunk => "trunks",
            Kind::Number => "numbers",
            Kind::Flow => "flows",
            Kind::Tariff => "tariffs",
            Kind::Emergency => "emergency",
            Kind::Cnam => "cnam",
            Kind::Stir => "stir",
            Kind::Sink => "sinks",
            Kind::Route => "routes",
            Kind::Schedule => "schedules",
            Kind::Group => "groups",
            Kind::Member => "members",
        }
    }

    /// The kind that a word names, singular or plural.
    pub fn parse(word: &str) -> Option<Kind> {
        Kind::ALL
            .iter()
            .copied()
            .find(|kind| kind.word() == word || kind.plural() == word)
    }

    /// Whether there is only one such table, without a name.
    pub const fn is_single(self) -> bool {
        matches!(self, Kind::Emergency | Kind::Cnam | Kind::Stir)
    }
}
