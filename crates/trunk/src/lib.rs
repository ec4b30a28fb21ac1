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

mod access;
mod alerts;
mod bindings;
mod blocklists;
mod capacity;
mod carriers;
mod chosen;
mod claims;
pub mod declare;
mod delivery;
mod destinations;
mod draft;
mod failover;
mod field_path;
#[cfg(test)]
mod fixture;
mod flow;
mod former_tenants;
mod forward;
mod handover;
mod headers;
mod identity;
mod index;
mod kept;
pub mod locate;
mod name;
mod names;
mod nesting;
mod number_filter;
mod numbering;
mod order;
mod outbound;
mod outgoing;
mod owners;
mod ownership;
mod party;
mod party_resource;
mod plan;
mod probed;
pub mod prober;
mod quality;
mod quirk;
mod rare;
mod rating;
mod reach;
mod redirect;
mod references;
mod region;
pub mod registration_client;
mod reject;
mod resource;
mod resources;
mod route;
mod routing;
mod schedule;
mod secret;
mod service;
pub mod settings;
mod share;
mod sink;
pub mod span;
mod suspension;
mod target;
mod tariff;
mod tenant_id;
#[cfg(test)]
mod tests;
mod words;

pub use access::{Identified, RequestOrigin};
pub use bindings::{Bindings, NoBindings, Registered};
pub use blocklists::{Blocklist, Blocklists, ListChange, ListId, ListKind, Pattern};
pub use capacity::{NUMBERS_MAX, RATES_MAX, TRUNKS_MAX, check_capacity};
pub use carriers::{COMPARED_MS, Carried};
pub use chosen::Chosen;
pub use claims::Claims;
pub use delivery::InFlow;
pub use draft::{Draft, Row};
pub use failover::{Next, Outcome};
pub use field_path::{FieldPath, PathPart};
pub use flow::{Choice, Connect, Gather, Mistake, Outline, Queue, Step, is_prompt_name};
pub use former_tenants::{FormerTenantRow, FormerTenants};
pub use forward::Forward;
pub use handover::hand_over;
pub use headers::{Fate, PLACEHOLDERS, Way, fate, is_hidden, is_same_header};
pub use identity::{Caller, Given, Presented, Received};
pub use index::{Hosts, TlsIdentities, TrunkTargets};
pub use locate::{Hop, Question, Records, Wanted};
pub use name::{Name, NameError};
pub use names::{Answer, Cached, Names};
pub use number_filter::NumberFilter;
pub use numbering::country::{has_possible_length, is_country, may_begin_a_number};
pub use numbering::dial_plan::{
    Called, DialPlan, NationalPlan, NumberKind, calling_code_of, is_valid_number,
    without_trunk_zero,
};
pub use numbering::number::{
    clipped, compact, escape as escaped, international, is_extension, is_toll_free,
};
pub use numbering::portability::{
    Listing, LookedUp, Lookups, NumberQuery, RoutingNumber, without_portability,
};
pub use outbound::{NumberIn, is_number, is_parameter, split_uri};
pub use outgoing::Gate;
pub use owners::{ForeignUse, Owners};
pub use ownership::{Barred, Ownership};
pub use party::{Direction, Party, Scope, Side, Slot, Transport};
pub use party_resource::PartyResource;
pub use plan::{Plan, Registration, Target};
pub use probed::Probed;
pub use quality::{Demotion, Evidence, Quality, Samples, Shortfall};
pub use quirk::Quirk;
pub use rare::Rare;
pub use rating::money::UnitPrice;
pub use rating::{Charged, Covered, Matching, Price, Quote, Rated, Rating};
pub use reach::{is_public, may_reach};
pub use redirect::{Forwarded, Forwards, Offered, Redirected, Unfollowed};
pub use references::Reference;
pub use region::Ours;
pub use reject::{DestinationRule, NumberField, RateWindow, Reject};
pub use resource::{
    Account, Cnam, Emergency, FalloutVia, Flow, FlowValue, Gateway, Kind, Money, Number, Rate,
    Region, Resource, Stir, Sum, Tariff, Tenant, Trunk,
};
pub use resources::{Applied, ApplyError, Change, DeleteError, ResourceRef, Resources, Table};
pub use route::{Route, RouteOrder};
pub use routing::Routing;
pub use schedule::{Holiday, Hours, Opening, Schedule, ScheduleError, Scheduled, Zone};
pub use secret::Secret;
pub use service::{RecorderUri, ServiceAddress, ServiceUrl};
pub use settings::{LimitKind, Settings};
pub use share::Share;
pub use sink::{BodyFormat, Destination, Sasl, Sink, SinkTls, Start};
pub use smol_str::SmolStr;
pub use suspension::Suspensions;
pub use target::{Host, SipTarget, TargetError, TargetSpec, is_dns_name, is_user};
pub use tariff::RareRateSettings;
pub use tariff::history::RateHistory;
pub use tariff::imports::{DeckOptions, Imports};
pub use tariff::parse_time;
pub use tariff::rates::Rates;
pub use tenant_id::TenantId;
pub use words::Word;
