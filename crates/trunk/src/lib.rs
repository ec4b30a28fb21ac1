//! Trunks, numbers and gateways: who is calling, whose number is shown, what is allowed, and where a call goes.
//!
//! Pure policy over one snapshot of resources. It does not know who leads the cluster, reads no SIP bytes and no
//! files: `config` parses, `cluster` counts, `call` answers.
//!
//! ```
//! use trunk::{Gateway, Name, Party, Resource, Resources, SipTarget, Trunk};
//!
//! let name = |text| Name::new(text).expect("a name");
//! let mut carrier = Gateway::new(name("carrier"));
//! carrier.targets = vec![SipTarget::parse("sip:192.0.2.1").expect("a URI")];
//! let mut resources = Resources::default();
//! let set = vec![Resource::Trunk(Box::new(Trunk::new(name("pbx")))), Resource::Gateway(Box::new(carrier))];
//! resources.apply(set).expect("nothing is named that does not exist");
//!
//! let party = Party::Trunk { name: name("pbx"), account: None };
//! let plan = resources.plan(&party, "+31201234567", 7).expect("the carrier takes any number");
//! assert_eq!(plan.targets[0].uri, "sip:+31201234567@192.0.2.1");
//! ```

mod billing;
mod change;
pub mod dead_ends;
pub mod declare;
mod dns;
#[cfg(test)]
mod fixture;
mod health;
mod model;
mod numbering;
mod policy;
pub mod registration_client;
mod routing;
mod schedule;
pub mod settings;
#[cfg(test)]
mod tests;
mod value;

pub use billing::rating::money::{Percent, UnitPrice};
pub use billing::rating::pricing::{Pinned, Pricing};
pub use billing::rating::{Charged, Covered, Matching, Price, Quote, Rated, Rating};
pub use billing::tariff::history::RateHistory;
pub use billing::tariff::imports::{DeckOptions, Imports};
pub use billing::tariff::price_list::PriceList;
pub use billing::tariff::rates::Rates;
pub use billing::tariff::terms::{EEA, is_origin_name, is_valid_origin_name};
pub use billing::tariff::warnings::TariffWarning;
pub use billing::tariff::{RareRateSettings, RareTariffSettings, parse_time};
pub use change::capacity::{NUMBERS_MAX, RATES_MAX, TRUNKS_MAX, check_capacity};
pub use change::draft::{Draft, Row};
pub use change::handover::hand_over;
pub use dns::cache::{AddressFamily, Answer, Cached, Names};
pub use dns::locate;
pub use dns::locate::{Hop, Question, Records, Wanted};
pub use health::prober;
pub use health::quality::{Demotion, Evidence, Samples, Shortfall};
pub use model::accounts::Accounts;
pub use model::address_claims::Claims;
pub use model::blocklists::{
    Blocklist, Blocklists, ListChange, ListId, ListKind, Pattern, PatternError,
};
pub use model::flow::{Choice, Connect, Gather, Mistake, Outline, Queue, Step, is_prompt_name};
pub use model::former_tenants::{FormerTenantRow, FormerTenants};
pub use model::group::{Group, Member, Strategy};
pub use model::index::{Hosts, TlsIdentities, TrunkTargets};
pub use model::number_filter::NumberFilter;
pub use model::owners::{ForeignUse, Owners};
pub use model::party_resource::PartyResource;
pub use model::probed::Probed;
pub use model::references::Reference;
pub use model::reject::{DestinationRule, NumberField, RateWindow, Reject};
pub use model::resource::{
    Account, Cnam, Emergency, FalloutVia, Flow, FlowValue, Gateway, Money, Number,
    RareNumberSettings, Rate, Region, Resource, Stir, Sum, Tariff, Tenant, Trunk,
};
pub use model::resources::{Applied, ApplyError, Change, DeleteError, ResourceRef, Resources};
pub use model::route::{Route, RouteOrder};
pub use model::self_service::{Managed, SelfService, SelfServiceError};
pub use model::service_address::ServiceAddress;
pub use model::sink::{BodyFormat, Destination, Sasl, Sink, SinkTls, Start};
pub use model::suspension::Suspensions;
pub use model::tariff_dependencies::{TariffError, changed_tariffs};
pub use numbering::country::{has_possible_length, is_country, may_begin_a_number};
pub use numbering::national::{NationalPlan, without_trunk_zero};
pub use numbering::number::{
    clipped, compact, escape as escaped, international, is_extension, is_toll_free,
};
pub use numbering::valid::{calling_code_of, is_valid_number};
pub use policy::access::{Identified, RequestOrigin};
pub use policy::address_ownership::{Barred, Ownership};
pub use policy::dial_plan::{Called, DialPlan, NumberKind};
pub use policy::features::Features;
pub use policy::forwarded::Forwarded;
pub use policy::identity::{Caller, Given, Presented, Received};
pub use policy::known_addresses::KnownAddresses;
pub use policy::public_addresses::{is_public, may_reach};
pub use policy::quirk::Quirk;
pub use policy::region::LocalAddresses;
pub use policy::share::Share;
pub use routing::Routing;
pub use routing::agents::Agents;
pub use routing::carriers::{COMPARED_MS, Carried, CarriedList};
pub use routing::delivery::InFlow;
pub use routing::dynamic_targets::Chosen;
pub use routing::failover::{Next, Outcome};
pub use routing::forward::Forward;
pub use routing::health::TargetHealth;
pub use routing::offline::Offline;
pub use routing::outbound::{NumberIn, is_number, is_parameter, split_uri};
pub use routing::overlap::PrefixOverlap;
pub use routing::plan::{Plan, Registration, Target};
pub use routing::portability::{
    Listing, LookedUp, Lookups, NumberQuery, RoutingNumber, without_portability,
};
pub use routing::pstn_gate::Gate;
pub use routing::redirect::{Forwards, Offered, Redirected, Unfollowed};
pub use routing::registrations::{Registered, Registrations};
pub use schedule::{Holiday, Hours, Opening, Schedule, ScheduleError, Zone};
pub use settings::header_table::{
    HeaderContext, PLACEHOLDERS, Treatment, is_hidden, is_same_header, treatment,
};
pub use settings::quality::Quality;
pub use settings::{LimitKind, Settings};
pub use smol_str::SmolStr;
pub use value::field_path::{FieldPath, PathPart};
pub use value::kind::Kind;
pub use value::name::{Name, NameError};
pub use value::party::{Direction, Party, Scope, Side, Slot, SlotList, Transport};
pub use value::rare::Rare;
pub use value::secret::Secret;
pub use value::service::{RecorderUri, ServiceUrl};
pub use value::span;
pub use value::table::{Table, changed_keys};
pub use value::target::{
    Host, Scheduled, SipTarget, TargetError, TargetSpec, is_dns_name, is_user,
};
pub use value::tenant_id::TenantId;
pub use value::words::Word;
