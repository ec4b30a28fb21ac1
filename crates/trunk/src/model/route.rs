//! Routes: gateway lists for number prefixes, which override the gateways' own settings.

use machine::WallTime;

use crate::declare::{TextKind, settings};

use crate::model::resources::Resources;
use crate::settings::Portability;
use crate::value::name::Name;
use crate::value::words::words;

settings! {
    /// The gateways for some number prefixes, overriding the gateways' own settings. Only the route with the longest
    /// prefix applies; a route of the caller's tenant takes precedence over a shared one.
    Route {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The tenant whose calls it routes. None: all tenants. It may also name that tenant's own gateways.
        2 tenant: Option<Name> = None, Any;
        /// Prefixes of the numbers that it routes. None: all numbers that no other route matches.
        3 prefixes: Vec<String> = Vec::new(), Text(TextKind::Prefix);
        /// Gateways, in order.
        4 gateways: Vec<Name> = Vec::new(), Needed;
        /// The order of attempts: `listed` as in the list; `price` the cheapest first for a call of three minutes, by
        /// the `tariff` of each, with unknown prices last; `weight` in proportion to the `weight` of each.
        5 order: RouteOrder = RouteOrder::Listed, OneOf;
        /// Whether, without `prefixes`, it is also for extensions: names, and numbers of fewer than seven digits. A file
        /// that omits it [keeps the stored value](../operate/upgrade.md#omitted-keys).
        6 takes_extensions: bool = false, Any, older true, since 14;
        /// A [schedule](../connect/schedules.md): the route applies only while that is open.
        50 during: Option<Name> = None, Any, since 14;
        /// A schedule: the route applies only while that is closed.
        51 outside: Option<Name> = None, Any, since 14;
        /// `[route.portability]`.
        60 portability: Box<Portability> = Box::default(), Table;
    }
}

impl Route {
    /// A route with every value at its default.
    pub fn new(name: Name) -> Route {
        Route {
            name,
            ..Route::default()
        }
    }

    /// Whose calls it routes, and when. Two routes with the same scope can't share a prefix.
    pub fn scope(&self) -> [Option<&Name>; 3] {
        [
            self.tenant.as_ref(),
            self.during.as_ref(),
            self.outside.as_ref(),
        ]
    }

    /// Whether it depends on a schedule.
    pub const fn is_scheduled(&self) -> bool {
        self.during.is_some() || self.outside.is_some()
    }

    /// Whether its schedules let it apply at this time.
    pub(crate) fn applies(&self, resources: &Resources, now: WallTime) -> bool {
        self.during
            .iter()
            .all(|schedule| resources.schedule_holds(schedule, true, now))
            && self
                .outside
                .iter()
                .all(|schedule| resources.schedule_holds(schedule, false, now))
    }

    /// The route's prefixes. An empty prefix matches all numbers.
    pub fn table_prefixes(&self) -> impl Iterator<Item = &str> {
        let all = self.prefixes.is_empty().then_some("");
        self.prefixes.iter().map(String::as_str).chain(all)
    }
}

words! {
    /// Which gateway of a route is tried first.
    RouteOrder {
        /// The one that is named first.
        Listed = "listed",
        /// The cheapest.
        Price = "price",
        /// In proportion to their weights.
        Weight = "weight",
    }
}
