//! Resources: what an operator puts into the cluster.
//!
//! One struct per table of the resource file, with every key of it, resolved against its profile.

use std::net::IpAddr;
use std::ops::Deref;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::declare::{Declared, TextKind, settings};
use crate::model::flow::Step;

pub use crate::billing::rating::money::{Money, Sum, UnitPrice};
pub use crate::billing::tariff::{Rate, Tariff};
use crate::model::group::{Group, Member};
use crate::model::resources::ResourceRef;
use crate::model::route::Route;
use crate::model::sink::Sink;
use crate::numbering::number::{has_no_name, same, unescape};
use crate::schedule::Schedule;
use crate::settings::quality::Quality;
use crate::settings::{DisplayName, Settings};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::secret::Secret;
use crate::value::target::{Host, SipTarget, TargetSpec};

/// Any resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resource {
    /// `[[region]]`.
    Region(Region),
    /// `[[tenant]]`.
    Tenant(Box<Tenant>),
    /// `[[gateway]]`.
    Gateway(Box<Gateway>),
    /// `[[trunk]]`.
    Trunk(Box<Trunk>),
    /// `[[number]]`.
    Number(Number),
    /// `[[flow]]`.
    Flow(Flow),
    /// `[[tariff]]`.
    Tariff(Tariff),
    /// `[emergency]`.
    Emergency(Emergency),
    /// `[cnam]`.
    Cnam(Cnam),
    /// `[stir]`.
    Stir(Stir),
    /// `[[sink]]`.
    Sink(Box<Sink>),
    /// `[[route]]`.
    Route(Route),
    /// `[[schedule]]`.
    Schedule(Box<Schedule>),
    /// `[[group]]`.
    Group(Group),
    /// `[[member]]`.
    Member(Box<Member>),
}

impl Resource {
    /// Its kind.
    pub const fn kind(&self) -> Kind {
        match self {
            Resource::Region(_) => Kind::Region,
            Resource::Tenant(_) => Kind::Tenant,
            Resource::Gateway(_) => Kind::Gateway,
            Resource::Trunk(_) => Kind::Trunk,
            Resource::Number(_) => Kind::Number,
            Resource::Flow(_) => Kind::Flow,
            Resource::Tariff(_) => Kind::Tariff,
            Resource::Emergency(_) => Kind::Emergency,
            Resource::Cnam(_) => Kind::Cnam,
            Resource::Stir(_) => Kind::Stir,
            Resource::Sink(_) => Kind::Sink,
            Resource::Route(_) => Kind::Route,
            Resource::Schedule(_) => Kind::Schedule,
            Resource::Group(_) => Kind::Group,
            Resource::Member(_) => Kind::Member,
        }
    }

    /// Protects its passwords for storage: those of a trunk's or member's accounts are hashed with `realm`, the others are encrypted.
    pub fn with_passwords_protected(mut self, realm: &str, seal: &auth::Seal) -> Resource {
        match &mut self {
            Resource::Trunk(trunk) => {
                for account in &mut trunk.accounts {
                    let given = std::mem::replace(&mut account.password, Secret::Keep);
                    account.password = given.hashed(&account.username, realm);
                }
                let owner = Trunk::password_owner(&trunk.name);
                for account in trunk
                    .credentials
                    .iter_mut()
                    .chain(&mut trunk.siprec_credentials)
                {
                    let given = std::mem::replace(&mut account.password, Secret::Keep);
                    account.password = given.sealed(&owner, &account.username, seal);
                }
            }
            Resource::Gateway(gateway) => {
                for account in gateway
                    .accounts
                    .iter_mut()
                    .chain(gateway.siprec_credentials.as_deref_mut())
                {
                    let given = std::mem::replace(&mut account.password, Secret::Keep);
                    account.password = given.sealed(&gateway.name, &account.username, seal);
                }
            }
            Resource::Member(member) => {
                if let Some(account) = &mut member.account {
                    let given = std::mem::replace(&mut account.password, Secret::Keep);
                    account.password = given.hashed(&account.username, realm);
                }
            }
            Resource::Sink(sink) => sink.seal(seal),
            _ => {}
        }
        self
    }

    /// The first key that is not at its default and that a cluster at this `apply_version` can't store.
    pub fn key_newer_than(&self, version: u32) -> Option<String> {
        if version < 14
            && let Some(reference) = self
                .references()
                .iter()
                .find(|reference| reference.kind == Kind::Schedule)
        {
            return Some(reference.path.join("."));
        }
        if version < 17 && !self.named_members().is_empty() {
            return Some("group: or member:".to_owned());
        }
        let settings = match self {
            Resource::Trunk(trunk) => Some(&trunk.settings),
            Resource::Gateway(gateway) => Some(&gateway.settings),
            _ => None,
        };
        if version < 18 && settings.is_some_and(|settings| settings.headers.names_queue()) {
            return Some("{queue.name}".to_owned());
        }
        if version < 14 && self.has_service_or_queue() {
            return Some("stream:, lookup: or queue".to_owned());
        }
        match self {
            Resource::Region(region) => region.key_newer_than(version),
            Resource::Tenant(tenant) => tenant.key_newer_than(version),
            Resource::Gateway(gateway)
                if version < 14
                    && gateway
                        .accounts
                        .iter()
                        .any(|account| account.auth_username.is_some()) =>
            {
                Some("account.auth_username".to_owned())
            }
            Resource::Gateway(gateway) => gateway
                .key_newer_than(version)
                .or_else(|| gateway.settings.key_newer_than(version)),
            Resource::Trunk(trunk) => trunk.key_newer_than(version).or_else(|| {
                if version < 14 {
                    trunk
                        .clone()
                        .with_implied_exchanged()
                        .settings
                        .key_newer_than(version)
                } else {
                    trunk.settings.key_newer_than(version)
                }
            }),
            Resource::Number(number) if version < 14 && number.trunk.is_none() => {
                Some("no trunk".to_owned())
            }
            Resource::Number(number) => number.key_newer_than(version),
            Resource::Flow(flow)
                if version < 15
                    && (0..flow.steps.len())
                        .any(|position| flow.max_length(position).is_some()) =>
            {
                Some("queue.max_length".to_owned())
            }
            Resource::Flow(flow)
                if version < 17
                    && (0..flow.steps.len())
                        .any(|position| flow.queue_name(position).is_some()) =>
            {
                Some("queue.name".to_owned())
            }
            Resource::Flow(flow)
                if version < 18
                    && (0..flow.steps.len())
                        .any(|position| flow.queue_key(position, "when_empty").is_some()) =>
            {
                Some("queue.when_empty".to_owned())
            }
            Resource::Flow(flow) => flow.key_newer_than(version),
            Resource::Tariff(tariff) => tariff
                .key_newer_than(version)
                .or_else(|| {
                    let is_too_fine =
                        version < 14 && tariff.rates.iter().any(Rate::has_extra_decimals);
                    is_too_fine.then(|| "a price with more than six decimals".to_owned())
                })
                .or_else(|| {
                    let name = tariff.rates.origin_names().next()?;
                    (version < 17).then(|| format!("the origin {name}"))
                })
                .or_else(|| {
                    tariff
                        .rates
                        .iter()
                        .find_map(|rate| rate.key_newer_than(version))
                }),
            Resource::Emergency(emergency) => emergency.key_newer_than(version),
            Resource::Cnam(cnam) => cnam.key_newer_than(version),
            Resource::Stir(stir) => stir.key_newer_than(version),
            Resource::Route(route) => route.key_newer_than(version),
            Resource::Schedule(schedule) => schedule.key_newer_than(version),
            Resource::Group(group) => group.key_newer_than(version),
            Resource::Member(member) => member.key_newer_than(version),
            Resource::Sink(sink) => sink.key_newer_than(version),
        }
    }

    /// Whether it has a `stream:` or `lookup:` target, or a queue.
    fn has_service_or_queue(&self) -> bool {
        let has_service = |list: &[TargetSpec]| list.iter().any(TargetSpec::is_service);
        let in_delivery = |settings: &Settings| {
            has_service(&settings.delivery.targets) || has_service(&settings.delivery.failover)
        };
        let in_step = |step: &Step| {
            matches!(step, Step::Queue(_))
                || step
                    .connects()
                    .iter()
                    .any(|connect| has_service(&connect.targets))
        };
        match self {
            Resource::Trunk(trunk) => in_delivery(&trunk.settings),
            Resource::Gateway(gateway) => in_delivery(&gateway.settings),
            Resource::Number(number) => has_service(&number.delivery),
            Resource::Flow(flow) => flow.typed_steps().iter().any(in_step),
            _ => false,
        }
    }

    /// Frees the rare settings, if a change has left them at their defaults.
    pub(crate) fn shrink(&mut self) {
        match self {
            Resource::Number(number) => number.rare.shrink(),
            Resource::Tariff(tariff) => tariff.rare.shrink(),
            Resource::Trunk(trunk) => trunk.settings.rare.shrink(),
            Resource::Gateway(gateway) => gateway.settings.rare.shrink(),
            _ => {}
        }
    }

    /// The provider's note, if its kind has one.
    pub fn note_mut(&mut self) -> Option<&mut Option<String>> {
        match self {
            Resource::Tenant(tenant) => Some(&mut tenant.note),
            Resource::Trunk(trunk) => Some(&mut trunk.note),
            Resource::Gateway(gateway) => Some(&mut gateway.note),
            Resource::Number(number) => Some(&mut number.note),
            _ => None,
        }
    }

    /// The texts by which people search for it: its name, display name and reference.
    pub fn labels(&self) -> impl Iterator<Item = &str> {
        let more = match self {
            Resource::Tenant(tenant) => [&tenant.display_name, &tenant.reference],
            Resource::Trunk(trunk) => [&trunk.display_name, &trunk.reference],
            Resource::Gateway(gateway) => [&gateway.display_name, &gateway.reference],
            Resource::Number(number) => [&number.display_name, &number.reference],
            Resource::Member(member) => [&member.display_name, &None],
            _ => [&None; 2],
        };
        std::iter::once(self.name()).chain(more.into_iter().filter_map(Option::as_deref))
    }

    /// [`Resource::name`], as tables and indexes hold it.
    pub(crate) fn key(&self) -> Name {
        match self {
            Resource::Number(number) => number.e164.clone(),
            Resource::Trunk(trunk) => trunk.name.clone(),
            other => Name::new(other.name()).unwrap_or_else(|_| Name::least()),
        }
    }

    /// Its name; that of its kind, where there is only one.
    pub fn name(&self) -> &str {
        match self {
            Resource::Region(region) => &region.name,
            Resource::Tenant(tenant) => &tenant.name,
            Resource::Gateway(gateway) => &gateway.name,
            Resource::Trunk(trunk) => &trunk.name,
            Resource::Number(number) => &number.e164,
            Resource::Flow(flow) => &flow.name,
            Resource::Tariff(tariff) => &tariff.name,
            Resource::Emergency(_) => "emergency",
            Resource::Cnam(_) => "cnam",
            Resource::Stir(_) => "stir",
            Resource::Sink(sink) => &sink.name,
            Resource::Route(route) => &route.name,
            Resource::Schedule(schedule) => &schedule.name,
            Resource::Group(group) => &group.name,
            Resource::Member(member) => &member.name,
        }
    }
}

settings! {
    /// The published addresses of a location, which customers there admit. Calls to and from its trunks use these
    /// addresses. A node that has a `region` and holds none of them rejects such a call with 503, except emergency
    /// calls.
    Region {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// Source addresses of SIP.
        2 signalling: Vec<IpAddr> = Vec::new(), Any;
        /// RTP addresses, as given in SDP.
        3 media: Vec<IpAddr> = Vec::new(), Any;
    }
}

settings! {
    /// A customer, who may have several trunks.
    Tenant {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The customer's name, as free text.
        30 display_name: Option<String> = None, Text(TextKind::Label), since 14;
        /// The provider's note, which a tenant's token is not shown.
        31 note: Option<String> = None, Text(TextKind::Note), since 14;
        /// Its id in another system, such as a CRM or an accounting system.
        32 reference: Option<String> = None, Text(TextKind::Label), since 14;
        /// Whether its new calls are rejected, in both directions. Emergency calls pass. See
        /// [Suspension](../billing/fraud.md#suspension).
        33 suspended: bool = false, Any, since 14;
        /// Whether, while it is `suspended`, its calls in progress are ended too.
        34 hang_up: bool = false, Any, since 14;
        /// The value of the header that `access.account_header` names.
        2 account_sid: Option<String> = None, Text(TextKind::NotEmpty);
        /// Its own SIP domain.
        3 domain: Option<String> = None, Text(TextKind::Domain);
        /// The amount by which its calls may exceed its payments, in the currency of its tariff: `"0"` makes it
        /// prepaid. None: no credit limit. See [Balances](../billing/balances.md).
        4 credit: Option<Money> = None, Any, since 13;
        /// The most that its calls may cost in any hour, in the currency of its tariff. See [Fraud](../billing/fraud.md).
        5 cap_per_hour: Option<Money> = None, Any, since 14;
        /// The most that its calls may cost in any 24 hours.
        6 cap_per_day: Option<Money> = None, Any, since 14;
        /// Calls to a carrier are refused if their price a minute is higher, or unknown.
        7 max_per_minute: Option<UnitPrice> = None, Any, since 14;
        /// An alert is raised while its balance and `credit` together are below this. It needs `credit`. See
        /// [Alerts](../billing/fraud.md#alerts).
        40 balance_alert: Option<Money> = None, Any, since 14;
        /// An alert is raised while its calls of the last hour cost more than this, and more than `spending_factor` allows.
        41 spending_alert: Option<Money> = None, Any, since 14;
        /// For that alert, the last hour must also cost this many times its usual dearest hour of a day. 0: it need not.
        42 spending_factor: u32 = 3, Within(0, 1_000), since 14;
        /// The `country` of those of its trunks that have none.
        8 country: Option<String> = None, Text(TextKind::Country), since 15;
        /// Channels at once, over all its trunks. See [Limits](../billing/limits.md#tenants).
        9 concurrent: Option<u32> = None, Any, since 17;
        /// `[tenant.self_service]`.
        50 self_service: crate::SelfService = crate::SelfService::default(), Table, since 17;
    }
}

/// An account: a user name and a password.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Account {
    /// The user name, unique over all trunks.
    #[serde(index = 1)]
    pub username: String,
    /// The password.
    #[serde(index = 2)]
    pub password: Secret,
    /// The name in our digest responses to a gateway, if it is not `username`. Since version 14.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub auth_username: Option<String>,
}

impl Account {
    /// The name in our digest responses.
    pub fn digest_name(&self) -> &str {
        self.auth_username.as_deref().unwrap_or(&self.username)
    }
}

settings! {
    /// A carrier, or any SIP peer that calls leave through.
    Gateway {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The carrier's name, as free text.
        30 display_name: Option<String> = None, Text(TextKind::Label), since 14;
        /// The provider's note, which a tenant's token is not shown.
        31 note: Option<String> = None, Text(TextKind::Note), since 14;
        /// Its id in another system, such as a CRM or an accounting system.
        32 reference: Option<String> = None, Text(TextKind::Label), since 14;
        /// Its `sip:` URIs, tried in order. A host without a port is resolved by NAPTR, SRV and A or AAAA records.
        2 targets: Vec<SipTarget> = Vec::new(), Needed;
        /// The tenant that owns it. That tenant's calls to its `prefixes` use no shared gateway, no other tenant uses
        /// it, and it may call only that tenant's numbers. None: shared by all tenants.
        3 tenant: Option<Name> = None, Any, since 13;
        /// Prefixes of the numbers that it carries. None: all but extensions.
        4 prefixes: Vec<String> = Vec::new(), Text(TextKind::Prefix);
        /// The `[[tariff]]` with its carrier's rates, for least-cost routing. Gateways with a known price for the
        /// number come first: by `priority`, then the cheapest for a call of three minutes.
        5 tariff: Option<Name> = None, Any, since 13;
        /// Gateways with a lower number are tried first.
        6 priority: u32 = 10, Any;
        /// Its share of calls among gateways of equal rank.
        7 weight: u32 = 100, Within(0, 65_535);
        /// Whether we register with it, with each of its accounts.
        8 register: bool = false, Any;
        /// Whether, without `prefixes`, it also takes extensions: names, and numbers of fewer than seven digits. A file
        /// that omits it [keeps the stored value](../operate/upgrade.md#omitted-keys).
        11 takes_extensions: bool = false, Any, older true, since 14;
        /// `[gateway.quality]`.
        50 quality: Quality = Quality::default(), Apart, since 14;
        /// `[gateway.portability]`.
        60 portability: Box<crate::settings::Portability> = Box::default(), Table;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 17;
        /// Our account at the SIPREC recorders that the provider has set.
        80 siprec_credentials: Option<Box<Account>> = None, Apart, since 17;
        /// One or two accounts, primary first.
        9 accounts: Vec<Account> = Vec::new(), Apart;
        /// Its tables.
        10 settings: Settings = Settings::default(), Shared;
    }
}

impl Gateway {
    /// A gateway with every value at its default.
    pub fn new(name: Name) -> Gateway {
        Gateway {
            name,
            ..Gateway::default()
        }
    }

    /// Whether an account of this name, as a URI's user part writes it, is registered with it.
    pub fn registers(&self, user: &str) -> bool {
        if !self.register {
            return false;
        }
        // Escaping turns a byte into at most three.
        let may_be = |account: &&Account| user.len() <= account.username.len() * 3;
        let mut accounts = self.accounts.iter().filter(may_be);
        accounts.any(|account| account.username == *unescape(user))
    }
}

/// So that policy reads `gateway.limits.concurrent`.
impl Deref for Gateway {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}

settings! {
    /// A customer's connection: who may call, how many calls, and where calls to its numbers go.
    Trunk {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// Its name for people, as free text. It is not sent in SIP.
        30 display_name: Option<String> = None, Text(TextKind::Label), since 14;
        /// The provider's note, which a tenant's token is not shown.
        31 note: Option<String> = None, Text(TextKind::Note), since 14;
        /// Its id in another system, such as a CRM or an accounting system.
        32 reference: Option<String> = None, Text(TextKind::Label), since 14;
        /// Whether its new calls are rejected, in both directions. Emergency calls pass. See
        /// [Suspension](../billing/fraud.md#suspension).
        33 suspended: bool = false, Any, since 14;
        /// Whether, while it is `suspended`, its calls in progress are ended too.
        34 hang_up: bool = false, Any, since 14;
        /// The tenant that owns it.
        2 tenant: Option<Name> = None, Any;
        /// The profile that supplies its defaults: `generic`, `flip`, `flowroute`, `exotel`, `kwebbl`, `portasip` or `teams`.
        3 profile: Name = Name::new("generic").expect("a profile's name is a name"), Any;
        /// The `[[region]]` that serves it. Its calls are sent from the addresses that the region publishes; a node
        /// that holds none of them rejects the calls if the node has a `region` itself.
        4 region: Option<Name> = None, Any;
        /// The tariff that rates its calls. The amount is written to their CDRs.
        5 tariff: Option<Name> = None, Any;
        /// Whether a call to a carrier is refused if `tariff` has no rate for it.
        11 refuse_unrated: bool = false, Any, since 14;
        /// Whether a gateway with a tariff is skipped unless a call of three minutes is known to cost no more there than this
        /// trunk pays for it.
        12 refuse_loss: bool = false, Any, since 14;
        /// Calls to a carrier are refused if their price a minute is higher, or unknown.
        13 max_per_minute: Option<UnitPrice> = None, Any, since 14;
        /// Numbers that it may present as caller ID. None: its own numbers.
        6 caller_ids: Vec<String> = Vec::new(), Text(TextKind::User);
        /// The caller ID that replaces a number that is not its own.
        7 default_caller_id: Option<String> = None, Text(TextKind::User);
        /// Named deviations for devices that need them. `ring-by-180`: a 183 without SDP is sent as 180, for a device
        /// that generates no ringback on 183. `no-183-after-ringing`: the device's 183 is not passed on to a caller that
        /// has had an 18x, unless it is sent reliably. `t38-9600`: T.38 fax is negotiated with 9,600 bit/s at most, and with
        /// redundancy.
        8 quirks: Vec<String> = Vec::new(), Text(TextKind::Quirk);
        /// The ISO 3166 code of the country in which its users dial. Its [emergency numbers](../connect/emergency-calls.md),
        /// public short numbers and [national forms](../connect/dialling.md) then apply. None: that of its tenant.
        14 country: Option<String> = None, Text(TextKind::Country), since 15;
        /// The SIP targets that the provider has set, once a tenant has changed them. None: those that it has.
        70 provider_targets: Option<Box<[SipTarget]>> = None, Apart, since 15;
        /// The provider's flows and schedules that its tenant has taken out of its targets, and may put back.
        71 removed_by_tenant: Box<[ResourceRef]> = Box::default(), Apart, since 16;
        /// Our account at its PBX, if that challenges our requests.
        72 credentials: Option<Box<Account>> = None, Apart, since 17;
        /// The `number:` targets that its tenant has set. None: no change of its targets by the tenant is recorded.
        73 tenant_numbers: Option<Box<[String]>> = None, Apart, since 17;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 17;
        /// Our account at the SIPREC recorders that the provider has set.
        80 siprec_credentials: Option<Box<Account>> = None, Apart, since 17;
        /// One or two accounts, primary first.
        9 accounts: Vec<Account> = Vec::new(), Apart;
        /// Its tables.
        10 settings: Settings = Settings::default(), Shared;
    }
}

impl Trunk {
    /// The owner for which a trunk's `credentials` are encrypted. It differs from that of a gateway with the same name.
    pub fn password_owner(name: &Name) -> String {
        format!("trunk {name}")
    }

    /// A trunk with every value at the `generic` profile's default.
    pub fn new(name: Name) -> Trunk {
        Trunk {
            name,
            ..Trunk::default()
        }
    }

    /// Exchanges the default and the profile's value of each setting that came with version 14 and that its profile sets.
    ///
    /// Earlier formats store none of these settings, and a trunk in such a format has the values of its profile.
    #[must_use]
    pub fn with_implied_exchanged(mut self) -> Trunk {
        let settings = &mut self.settings;
        match self.profile.as_str() {
            "flowroute" => settings.media.t38_9600 ^= true,
            "kwebbl" => {
                settings.access.challenge_options ^= true;
                settings.limits.count_incoming ^= true;
            }
            "exotel" => {
                settings.media.srtp_with_tls ^= true;
                settings.access.from_account = match settings.access.from_account.take() {
                    None => Some("pstn".to_owned()),
                    other => other.filter(|label| label != "pstn"),
                };
            }
            _ => {}
        }
        self
    }

    /// Whether its calls are delivered to this host anyway.
    pub(crate) fn is_at(&self, host: &Host) -> bool {
        self.delivery.targets.iter().any(|spec| match spec.plain() {
            TargetSpec::Sip(target) => target.host == *host,
            TargetSpec::Srv(domain) => matches!(host, Host::Name(name) if name == domain),
            _ => false,
        })
    }
}

/// So that policy reads `trunk.limits.concurrent`.
impl Deref for Trunk {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}

settings! {
    /// A telephone number (DID), or a block of them. See [Numbers](../connect/numbers.md).
    Number with RareNumberSettings {
        /// The number, with its plus; of a block, the first one. Spaces and dashes are ignored.
        1 e164: Name = Name::least(), Telephone;
        /// The last number of a block, with as many digits as `e164`.
        35 last: Option<Name> = None, Telephone, since 14, rare true;
        /// The most digits that may follow the number, for direct dialling of extensions.
        36 extension_digits: u8 = 0, Within(0, Number::EXTENSION_DIGITS_MAX as i64), since 14;
        /// The trunk that owns it. None: it is unassigned stock, and calls to it get 404.
        2 trunk: Option<Name> = None, Any;
        /// Its name for people, as free text. It is not sent in SIP: `cnam` is.
        30 display_name: Option<String> = None, Text(TextKind::Label), since 14, rare true;
        /// The provider's note, which a tenant's token is not shown.
        31 note: Option<String> = None, Text(TextKind::Note), since 14, rare true;
        /// Its id in another system, such as a CRM or an accounting system.
        32 reference: Option<String> = None, Text(TextKind::Label), since 14, rare true;
        /// Targets for its calls, in place of the trunk's `delivery.targets`.
        3 delivery: Vec<TargetSpec> = Vec::new(), Any;
        /// Targets that are tried before its delivery, for as long as it is [forwarded](../connect/numbers.md#forwarding).
        6 forward: Vec<TargetSpec> = Vec::new(), Any, since 16, rare true;
        /// Its stored name: what its calls show where `identity.display_name` is `cnam`. There is none for toll-free and
        /// Canadian numbers and iNums.
        4 cnam: Option<String> = None, Text(TextKind::NotEmpty), rare true;
        /// Whether calls from gateways to it show a name that is looked up by `[cnam]`.
        5 cnam_lookup: bool = false, Any;
        /// The SIP targets that the provider has set, once a tenant has changed them. None: those that it has.
        70 provider_targets: Option<Box<[SipTarget]>> = None, Apart, since 15, rare true;
        /// The provider's flows and schedules that its tenant has taken out of its targets, and may put back.
        71 removed_by_tenant: Box<[ResourceRef]> = Box::default(), Apart, since 16, rare true;
        /// The `number:` targets that its tenant has set. None: no change of its targets by the tenant is recorded.
        73 tenant_numbers: Option<Box<[String]>> = None, Apart, since 17, rare true;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 17, rare true;
    }
}

impl Number {
    /// The highest value of `extension_digits`.
    pub const EXTENSION_DIGITS_MAX: u8 = 6;

    /// A single number of a trunk, with every other value at its default.
    pub fn new(e164: Name, trunk: Name) -> Number {
        Number {
            e164,
            trunk: Some(trunk),
            ..Number::default()
        }
    }

    /// The entries that its calls are tried at, before the failover of its trunk.
    pub fn targets<'a>(&'a self, trunk: &'a Trunk) -> impl Iterator<Item = &'a TargetSpec> {
        let delivery = if self.delivery.is_empty() {
            &trunk.delivery.targets
        } else {
            &self.delivery
        };
        self.forward.iter().chain(delivery)
    }

    /// Whether this trunk owns it.
    pub fn is_of(&self, trunk: &str) -> bool {
        self.trunk.as_deref() == Some(trunk)
    }

    /// The count of numbers that it stands for: 1, or the size of its block.
    pub fn count(&self) -> u64 {
        crate::model::index::span(self).map_or(1, |(first, last)| last.saturating_sub(first) + 1)
    }

    /// The canonical form of a number for which [`Resources::number`](crate::Resources::number) has found this one.
    pub fn as_called(&self, called: &str) -> Name {
        if same(&self.e164, called) {
            return self.e164.clone();
        }
        Name::new(&format!("+{}", called.trim_start_matches('+')))
            .unwrap_or_else(|_| self.e164.clone())
    }

    /// Why it can't have the stored name that it has: its trunk shows stored names, and its kind has none.
    pub fn stored_name_conflict(&self, trunk: &Trunk) -> Option<&'static str> {
        if self.cnam.is_none() || trunk.identity.display_name != DisplayName::Cnam {
            return None;
        }
        has_no_name(&self.e164)
    }
}

settings! {
    /// An announcement or IVR menu. [Flows](../calls/ivr.md) describes its steps.
    Flow {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The tenant that may read it and change its steps. It then takes only that tenant's calls. None: the provider's.
        5 tenant: Option<Name> = None, Any, since 16;
        /// The user that a call is handed back to when the flow can't place it: exactly this text stands in To.
        2 fallout: Option<String> = None, Text(TextKind::User);
        /// The route for a call that is handed back: `trunk` or `gateway:NAME`.
        3 fallout_via: FalloutVia = FalloutVia::Trunk, Any;
        /// The steps, in order.
        4 steps: Vec<FlowValue> = Vec::new(), Steps;
        /// The SIP targets and URLs of its steps that a tenant has written.
        70 tenant_addresses: Vec<TargetSpec> = Vec::new(), Apart, since 16;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 17;
    }
}

/// The route for a call that a flow hands back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FalloutVia {
    /// The trunk that it came for.
    Trunk,
    /// A gateway.
    Gateway(Name),
}

/// A value inside a flow's steps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlowValue {
    /// Text.
    Text(String),
    /// A number.
    Number(i64),
    /// A truth value.
    Truth(bool),
    /// A list.
    #[serde(deserialize_with = "crate::value::depth_limit::bounded")]
    List(Vec<FlowValue>),
    /// A table, in the order in which it was written.
    #[serde(deserialize_with = "crate::value::depth_limit::bounded")]
    Table(Vec<(String, FlowValue)>),
}

settings! {
    /// Emergency numbers. No limit and no rule refuses them.
    Emergency {
        /// Numbers and service URNs, beside 112, 911 and those of a trunk's `country`.
        1 numbers: Vec<String> = Vec::new(), Text(TextKind::Emergency);
        /// The gateways for emergency calls, in order. None: those that the routes give.
        2 gateways: Vec<Name> = Vec::new(), Any;
    }
}

settings! {
    /// The caller name (CNAM) lookup service, for numbers and trunks with `cnam_lookup`.
    Cnam {
        /// The service; `{number}` is the caller's. It answers with the name as text, or as `name` of a JSON object.
        1 url: String = String::new(), Text(TextKind::Url);
        /// The lookup timeout, at most 2 s. Without a response the call proceeds without a name.
        2 timeout: Duration = Duration::from_millis(500), Any;
    }
}

settings! {
    /// STIR signing of calls to gateways. See [caller identity](../connect/stir-shaken.md).
    Stir {
        /// The private key's file on each node: PEM form, curve P-256. It is read again every minute.
        1 key: String = String::new(), Text(TextKind::NotEmpty);
        /// The URL from which verifiers fetch its certificate.
        2 certificate_url: String = String::new(), Text(TextKind::Url);
    }
}
