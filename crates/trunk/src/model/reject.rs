//! Policy rejections. Each names its rule and the values that it was judged by; the status, Reason and Warning that a
//! caller receives are decided in one place, `call::reject`.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::settings::{Answers, NumberFormat};
use crate::value::name::Name;
use crate::value::party::Side;
use crate::value::words::words;

/// Why a call or request is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reject {
    /// Some trunk admits the source, but the request identifies none by a method that it allows.
    #[error("access.auth: nothing identifies the caller")]
    NotIdentified,
    /// Digest credentials were wrong twice.
    #[error("access.auth: wrong credentials")]
    WrongCredentials,
    /// The tech prefix is missing, wrong, or not eight digits.
    #[error("access.tech_prefix: missing or wrong")]
    BadPrefix,
    /// The account header is not there.
    #[error("access.account_header: {header} is missing")]
    AccountHeaderMissing {
        /// Its name.
        header: String,
    },
    /// The account header is not that of the trunk's tenant.
    #[error("access.account_header: {header} is another account's")]
    AccountHeaderMismatch {
        /// Its name.
        header: String,
    },
    /// The From host is not the trunk's.
    #[error("access.from_domain: the From host must be {expected}")]
    FromDomain {
        /// The required host.
        expected: String,
    },
    /// The Request-URI names another tenant's domain.
    #[error("tenant.domain: {domain} is another tenant's")]
    ForeignTenant {
        /// That domain.
        domain: String,
    },
    /// REGISTER on a trunk that takes none.
    #[error("access.register: trunk {trunk} takes no registrations")]
    RegisterRefused {
        /// The trunk.
        trunk: Name,
    },
    /// A concurrency limit is reached.
    #[error("{scope_kind}.limits.concurrent: {name} carries {limit} calls already", scope_kind = scope.kind(), name = scope.name())]
    Full {
        /// The trunk or gateway whose limit is reached.
        scope: crate::value::party::Scope,
        /// Its value.
        limit: u32,
        /// Whether the call came from it (`Ingress`) or was for it (`Egress`).
        side: Side,
        /// The response settings of that trunk or gateway.
        answers: Answers,
    },
    /// The minute's rate is reached.
    #[error("trunk.limits.per_minute: {trunk} had {limit} calls in a minute")]
    RatePerMinute {
        /// The trunk whose limit is reached.
        trunk: Name,
        /// Its value.
        limit: u32,
        /// The seconds until a call is admitted again: 1 to 60.
        retry_after_s: u32,
    },
    /// The hour's, day's or week's rate is reached.
    #[error("trunk.limits.per_{window}: {trunk} had {limit} calls in one {window}")]
    RatePerWindow {
        /// The trunk whose limit is reached.
        trunk: Name,
        /// Which window.
        window: RateWindow,
        /// Its value.
        limit: u32,
    },
    /// The destination is not allowed.
    #[error("trunk.destinations.{rule}: {called} is not allowed")]
    Destination {
        /// The called number.
        called: String,
        /// The rule that denies it.
        rule: DestinationRule,
    },
    /// A caller ID that is not the trunk's, and `on_foreign = "refuse"`.
    #[error("trunk.identity.on_foreign: {number} is not this trunk's")]
    CallerIdForeign {
        /// The number presented.
        number: String,
    },
    /// No caller ID where the profile demands one.
    #[error("trunk.identity.require: no usable caller ID")]
    CallerIdMissing,
    /// A number in the wrong form.
    #[error("trunk.identity.number_format: {field} is not {format}")]
    NumberForm {
        /// The field that contains the number.
        field: NumberField,
        /// The form demanded.
        format: NumberFormat,
    },
    /// The number is not ours, and no gateway carries it.
    #[error("number: {called} is none of ours, and no gateway takes it")]
    UnknownNumber {
        /// The called number.
        called: String,
        /// The answer that `delivery.unmatched` names.
        unmatched: u16,
    },
    /// The number has no target that can be tried.
    #[error("delivery: no target of {called} is reachable")]
    NoTarget {
        /// The called number.
        called: String,
    },
    /// The targets of numbers and trunks form a loop.
    #[error("delivery: the targets of {called} lead in a circle")]
    DeliveryLoop {
        /// The called number.
        called: String,
    },
    /// Credentials that are right, from a source that their trunk does not admit.
    #[error("access.networks: trunk {trunk} does not admit this source")]
    ForeignSource {
        /// The trunk.
        trunk: Name,
    },
    /// A registration of an address that is another's (RFC 3261 §10.3).
    #[error("access.register: {username} can register its own name and its trunk's numbers alone")]
    ForeignAddress {
        /// The account's name.
        username: String,
    },
    /// This node is overloaded.
    #[error("overload")]
    Overload {
        /// When to try again: 2 to 10.
        retry_after_s: u32,
    },
    /// No majority of the cluster can be reached.
    #[error("no quorum")]
    NoQuorum {
        /// When to try again: 2 to 10.
        retry_after_s: u32,
    },
    /// The called user is neither a number nor a name.
    #[error("number: `{written}` can't be called")]
    NoNumber {
        /// The called user, truncated.
        written: String,
    },
    /// An international number with a length that its country does not use.
    #[error(
        "trunk.identity.number_format: {called} has no length of its country; dial it with its country code"
    )]
    NumberLength {
        /// The called number.
        called: String,
    },
    /// A call that must have a price has none.
    #[error("trunk.tariff: {tariff} has no rate for {called}")]
    NoRate {
        /// The tariff.
        tariff: Name,
        /// The called number.
        called: String,
    },
    /// The trunk's tariff blocks the destination.
    #[error("trunk.tariff: {tariff} blocks {prefix}")]
    RateBlocked {
        /// The tariff.
        tariff: Name,
        /// The rate's prefix.
        prefix: String,
    },
    /// The price of a minute is above the highest that the trunk or its tenant allows.
    #[error("max_per_minute: this call costs {price} a minute, more than {highest}")]
    PriceTooHigh {
        /// The call's price.
        price: crate::UnitPrice,
        /// The limit.
        highest: crate::UnitPrice,
    },
    /// Every carrier may charge more than the trunk pays.
    #[error("trunk.refuse_loss: no route to {called} at this trunk's price")]
    Loss {
        /// The called number.
        called: String,
    },
    /// The portability look-up of the number has failed.
    #[error("portability.on_failure: {why}")]
    LookupFailed {
        /// The cause.
        why: String,
    },
    /// The From host names an account that is not the trunk's.
    #[error("access.from_account: the From host names another account")]
    FromAccount,
    /// The peer has presented no valid certificate for a name that its trunk or gateway demands.
    #[error("tls.peer_names: no valid client certificate for one of these names")]
    Certificate,
    /// The Request-URI does not have our name for this trunk or gateway.
    #[error("tls.requires_contact_name: the Request-URI has another host")]
    ContactName,
    /// The calling trunk or its tenant is suspended.
    #[error("suspended: {kind} {name} is suspended")]
    Suspended {
        /// Trunk or tenant.
        kind: crate::value::kind::Kind,
        /// Its name.
        name: Name,
    },
    /// The trunk of the called number, or its tenant, is suspended. The caller does not learn whose number it is.
    #[error("suspended: {called} is not in service")]
    OutOfService {
        /// The called number.
        called: String,
    },
    /// The caller is on a block list.
    #[error("blocklist.callers: the caller is blocked")]
    BlockedCaller,
    /// The destination is on a block list.
    #[error("blocklist.destinations: {called} is blocked")]
    BlockedDestination {
        /// The called number.
        called: String,
    },
    /// A number of ours that has no trunk.
    #[error("number: {called} is not assigned")]
    Unassigned {
        /// The called number.
        called: String,
    },
}

impl Reject {
    /// The rule's name, as the Warning header and the CDR give it: the key that an operator would change.
    pub const fn rule(&self) -> &'static str {
        match self {
            Reject::NotIdentified | Reject::WrongCredentials => "access.auth",
            Reject::BadPrefix => "access.tech_prefix",
            Reject::AccountHeaderMissing { .. } | Reject::AccountHeaderMismatch { .. } => {
                "access.account_header"
            }
            Reject::FromDomain { .. } => "access.from_domain",
            Reject::ForeignTenant { .. } => "tenant.domain",
            Reject::RegisterRefused { .. } | Reject::ForeignAddress { .. } => "access.register",
            Reject::ForeignSource { .. } => "access.networks",
            Reject::Full { .. } => "limits.concurrent",
            Reject::RatePerMinute { .. } => "limits.per_minute",
            Reject::RatePerWindow { window, .. } => match window {
                RateWindow::Hour => "limits.per_hour",
                RateWindow::Day => "limits.per_day",
                RateWindow::Week => "limits.per_week",
            },
            Reject::Destination { rule, .. } => match rule {
                DestinationRule::Country => "destinations.allow_countries",
                DestinationRule::AllowPrefixes => "destinations.allow_prefixes",
                DestinationRule::DenyPrefixes => "destinations.deny_prefixes",
                DestinationRule::Pstn => "destinations.pstn",
            },
            Reject::CallerIdForeign { .. } => "identity.on_foreign",
            Reject::CallerIdMissing => "identity.require",
            Reject::NoRate { .. } | Reject::RateBlocked { .. } => "trunk.tariff",
            Reject::PriceTooHigh { .. } => "max_per_minute",
            Reject::Loss { .. } => "trunk.refuse_loss",
            Reject::LookupFailed { .. } => "portability.on_failure",
            Reject::FromAccount => "access.from_account",
            Reject::Certificate => "tls.peer_names",
            Reject::ContactName => "tls.requires_contact_name",
            Reject::NumberForm { .. } | Reject::NumberLength { .. } => "identity.number_format",
            Reject::UnknownNumber { .. } | Reject::NoNumber { .. } => "number",
            Reject::NoTarget { .. } | Reject::DeliveryLoop { .. } => "delivery.targets",
            Reject::Suspended { .. } | Reject::OutOfService { .. } => "suspended",
            Reject::BlockedCaller => "blocklist.callers",
            Reject::BlockedDestination { .. } => "blocklist.destinations",
            Reject::Unassigned { .. } => "number.trunk",
            Reject::Overload { .. } => "overload",
            Reject::NoQuorum { .. } => "quorum",
        }
    }
}

words! {
    /// A sliding window longer than a minute.
    RateWindow {
        /// An hour.
        Hour = "hour",
        /// A day.
        Day = "day",
        /// A week.
        Week = "week",
    }
}

words! {
    /// A rule of `[trunk.destinations]`.
    DestinationRule {
        /// The country is not listed.
        Country = "allow_countries",
        /// No allowed prefix fits.
        AllowPrefixes = "allow_prefixes",
        /// A denied prefix fits.
        DenyPrefixes = "deny_prefixes",
        /// Not one of its own numbers.
        Pstn = "pstn",
    }
}

words! {
    /// A field of a request that contains a number.
    NumberField {
        /// The Request-URI's user.
        RequestUri = "Request-URI",
        /// To.
        To = "To",
        /// From.
        From = "From",
        /// P-Asserted-Identity.
        Pai = "P-Asserted-Identity",
        /// Remote-Party-ID.
        Rpid = "Remote-Party-ID",
    }
}
