//! Resources.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use trunk::{
    Destination, Draft, FalloutVia, FlowValue, Kind, Money, Name, RouteOrder, Row, Secret,
    SipTarget, Start, TargetSpec, Word as _,
};

use super::settings::Settings;
use super::{Frozen, frozen, frozen_enum, unchanged};

unchanged! { Destination, FalloutVia, FlowValue, Money, RouteOrder, Secret, SipTarget, Start }

/// Any resource that has no newer setting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Resource(Any);

impl Frozen for Resource {
    type Live = trunk::Resource;

    fn of(live: &trunk::Resource) -> Option<Resource> {
        Any::of(live)
            .filter(|old| old.clone().into_live() == *live)
            .map(Resource)
    }

    fn into_live(self) -> trunk::Resource {
        self.0.into_live()
    }
}

frozen_enum! { Any = trunk::Resource {
    Region(region: Region), Tenant(tenant: Box<Tenant>), Gateway(gateway: Box<Gateway>),
    Trunk(trunk: Box<Trunk>), Number(number: Number), Flow(flow: Flow), Tariff(tariff: Tariff),
    Emergency(emergency: Emergency), Cnam(cnam: Cnam), Stir(stir: Stir), Sink(sink: Box<Sink>),
    Route(route: Route)
} }

frozen! { Region = trunk::Region { name: Name, signalling: Vec<IpAddr>, media: Vec<IpAddr> } ..older }

frozen! { Tenant = trunk::Tenant { name: Name, account_sid: Option<String>, domain | credit: Domain } ..older }

frozen! { Account = trunk::Account { username: String, password: Secret } + auth_username }

frozen! { Gateway = trunk::Gateway {
    name: Name, targets: Vec<SipTarget>, prefixes: Vec<String>, priority: u32, weight: u32, register | tenant | tariff: Terms,
    accounts: Vec<Account>, settings: Settings
} ..older }

/// A trunk whose newer settings are those of its profile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Trunk(TrunkFields);

impl Frozen for Trunk {
    type Live = trunk::Trunk;

    fn of(live: &trunk::Trunk) -> Option<Trunk> {
        TrunkFields::of(live).map(Trunk)
    }

    fn into_live(self) -> trunk::Trunk {
        self.0.into_live().with_implied_exchanged()
    }
}

frozen! { TrunkFields = trunk::Trunk {
    name: Name, tenant: Option<Name>, profile: Name, region: Option<Name>, tariff: Option<Name>, caller_ids: Vec<String>,
    default_caller_id: Option<String>, quirks: Vec<String>, accounts: Vec<Account>, settings: Settings
} ..older }

/// The trunk of a number. This form has no unassigned numbers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Owner(Name);

impl Frozen for Owner {
    type Live = Option<Name>;

    fn of(live: &Option<Name>) -> Option<Owner> {
        live.clone().map(Owner)
    }

    fn into_live(self) -> Option<Name> {
        Some(self.0)
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Number {
    pub(super) e164: Name,
    pub(super) trunk: Owner,
    pub(super) delivery: Vec<TargetSpec>,
    pub(super) cnam: Option<String>,
    pub(super) cnam_lookup: bool,
}

impl Frozen for Number {
    type Live = trunk::Number;

    fn of(live: &trunk::Number) -> Option<Number> {
        Some(Number {
            e164: live.e164.clone(),
            trunk: Frozen::of(&live.trunk)?,
            delivery: live.delivery.clone(),
            cnam: live.cnam.clone(),
            cnam_lookup: live.cnam_lookup,
        })
    }

    fn into_live(self) -> trunk::Number {
        let mut live = trunk::Number {
            e164: self.e164,
            trunk: self.trunk.into_live(),
            delivery: self.delivery,
            cnam_lookup: self.cnam_lookup,
            ..super::older()
        };
        if self.cnam.is_some() {
            live.cnam = self.cnam;
        }
        live
    }
}

frozen! { Flow = trunk::Flow { name: Name, fallout: Option<String>, fallout_via: FalloutVia, steps: Vec<FlowValue> } ..older }

frozen! { Tariff = trunk::Tariff { name: Name, currency: String, increments: [u32; 2], rates: Rates } ..older }

frozen! { Rate = trunk::Rate { prefix | incoming: Prefix, per_minute: Millionths, setup: Millionths } ..older }

/// A price with six decimals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Millionths(Money);

impl Frozen for Millionths {
    type Live = trunk::UnitPrice;

    fn of(live: &trunk::UnitPrice) -> Option<Millionths> {
        live.exactly().map(Millionths)
    }

    fn into_live(self) -> trunk::UnitPrice {
        self.0.into()
    }
}

frozen! { Emergency = trunk::Emergency { numbers: Vec<String>, gateways: Vec<Name> } ..older }

frozen! { Cnam = trunk::Cnam { url: String, timeout: Duration } ..older }

frozen! { Stir = trunk::Stir { key: String, certificate_url: String } ..older }

frozen! { Sink = trunk::Sink { name: Name, start: Start, to: Destination } + tls_files, alerts }

frozen! { Route = trunk::Route {
    name: Name, tenant: Option<Name>, prefixes: Vec<String>, gateways: Vec<Name>, order: RouteOrder
} ..older }

/// A tenant's `domain`, with `credit` if it has one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Domain {
    Nothing,
    Only(String),
    Limited(Option<String>, Money),
}

impl Frozen for Domain {
    type Live = (Option<String>, Option<Money>);

    fn of(live: &Self::Live) -> Option<Domain> {
        Some(match live.clone() {
            (domain, Some(credit)) => Domain::Limited(domain, credit),
            (Some(domain), None) => Domain::Only(domain),
            (None, None) => Domain::Nothing,
        })
    }

    fn into_live(self) -> Self::Live {
        match self {
            Domain::Nothing => (None, None),
            Domain::Only(domain) => (Some(domain), None),
            Domain::Limited(domain, credit) => (domain, Some(credit)),
        }
    }
}

/// A gateway's `register`, with `tenant` and `tariff` if it has them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Terms {
    Open,
    Registered,
    Owned(bool, Name),
    Priced(bool, Option<Name>, Name),
}

impl Frozen for Terms {
    type Live = (bool, Option<Name>, Option<Name>);

    fn of(live: &Self::Live) -> Option<Terms> {
        Some(match live.clone() {
            (register, tenant, Some(tariff)) => Terms::Priced(register, tenant, tariff),
            (register, Some(tenant), None) => Terms::Owned(register, tenant),
            (true, None, None) => Terms::Registered,
            (false, None, None) => Terms::Open,
        })
    }

    fn into_live(self) -> Self::Live {
        match self {
            Terms::Open => (false, None, None),
            Terms::Registered => (true, None, None),
            Terms::Owned(register, tenant) => (register, Some(tenant), None),
            Terms::Priced(register, tenant, tariff) => (register, tenant, Some(tariff)),
        }
    }
}

/// A rate's `prefix`, behind `<` if the rate is for incoming calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Prefix(trunk::SmolStr);

impl Frozen for Prefix {
    type Live = (trunk::SmolStr, bool);

    fn of((prefix, incoming): &Self::Live) -> Option<Prefix> {
        Some(Prefix(if *incoming {
            format!("<{prefix}").into()
        } else {
            prefix.clone()
        }))
    }

    fn into_live(self) -> Self::Live {
        self.0
            .strip_prefix('<')
            .map_or_else(|| (self.0.clone(), false), |prefix| (prefix.into(), true))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rates(Vec<Rate>);

impl Frozen for Rates {
    type Live = trunk::Rates;

    fn of(live: &trunk::Rates) -> Option<Rates> {
        live.iter().map(Rate::of).collect::<Option<_>>().map(Rates)
    }

    fn into_live(self) -> trunk::Rates {
        self.0.into_iter().map(Rate::into_live).collect()
    }
}

/// All resources but sinks and routes, which a snapshot has in sections of their own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Resources {
    version: u64,
    tenants: BTreeMap<Name, Box<Tenant>>,
    trunks: BTreeMap<Name, Box<Trunk>>,
    gateways: BTreeMap<Name, Box<Gateway>>,
    numbers: BTreeMap<Name, Number>,
    flows: BTreeMap<Name, Flow>,
    tariffs: BTreeMap<Name, Tariff>,
    regions: BTreeMap<Name, Region>,
    emergency: Option<Emergency>,
    cnam: Option<Cnam>,
    stir: Option<Stir>,
}

impl Resources {
    /// The head of a snapshot whose resources follow row by row.
    pub(crate) fn empty(version: u64) -> Resources {
        Resources {
            version,
            ..Resources::default()
        }
    }
}

impl Frozen for Resources {
    type Live = trunk::Resources;

    fn of(live: &trunk::Resources) -> Option<Resources> {
        let mut all = Resources::empty(live.version);
        for resource in Kind::ALL.iter().flat_map(|kind| live.all(*kind)) {
            match Resource::of(&resource)?.0 {
                Any::Region(region) => {
                    all.regions.insert(region.name.clone(), region);
                }
                Any::Tenant(tenant) => {
                    all.tenants.insert(tenant.name.clone(), tenant);
                }
                Any::Gateway(gateway) => {
                    all.gateways.insert(gateway.name.clone(), gateway);
                }
                Any::Trunk(trunk) => {
                    all.trunks.insert(trunk.0.name.clone(), trunk);
                }
                Any::Number(number) => {
                    all.numbers.insert(number.e164.clone(), number);
                }
                Any::Flow(flow) => {
                    all.flows.insert(flow.name.clone(), flow);
                }
                Any::Tariff(tariff) => {
                    all.tariffs.insert(tariff.name.clone(), tariff);
                }
                Any::Emergency(emergency) => all.emergency = Some(emergency),
                Any::Cnam(cnam) => all.cnam = Some(cnam),
                Any::Stir(stir) => all.stir = Some(stir),
                Any::Sink(_) | Any::Route(_) => {}
            }
        }
        Some(all)
    }

    fn into_live(self) -> trunk::Resources {
        let all = (self.regions.into_values().map(Any::Region))
            .chain(self.tenants.into_values().map(Any::Tenant))
            .chain(self.tariffs.into_values().map(Any::Tariff))
            .chain(self.gateways.into_values().map(Any::Gateway))
            .chain(self.trunks.into_values().map(Any::Trunk))
            .chain(self.numbers.into_values().map(Any::Number))
            .chain(self.flows.into_values().map(Any::Flow))
            .chain(self.emergency.map(Any::Emergency))
            .chain(self.cnam.map(Any::Cnam))
            .chain(self.stir.map(Any::Stir));
        let mut draft = Draft::default();
        // Only an account with `password_stored` is refused, and stored data has none.
        for resource in all {
            let _ = draft.put(Row::Resource(resource.into_live()));
        }
        let mut resources = draft.into_unchecked();
        resources.version = self.version;
        resources
    }
}
