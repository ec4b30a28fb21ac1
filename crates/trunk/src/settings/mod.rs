//! The settings of a trunk or gateway: tables of values, each with a default from a profile.

use crate::declare::{TextKind, settings};
use crate::value::words::words;
use std::collections::BTreeMap;

mod access;
mod delivery;
mod header_rule;
pub(crate) mod header_table;
mod identity;
mod limits;
mod media;
mod outbound;
mod portability;
pub(crate) mod quality;
mod recording;
mod redirect;
mod tls;

pub use access::{Access, AuthMethod, DigestAlgorithm, OnBadPrefix, Qop, UnsupportedMethod};
pub use delivery::{AfterProgress, Delivery, HandBack, StatusPattern};
pub use header_rule::{HeaderRule, Pattern, RuleAction, RuleDirection, RuleMessage};
pub use identity::{
    DisplayName, Identity, IdentityHeader, NumberFormat, OnForeign, ShowAttestation, StirPolicy,
    StirSign,
};
pub use ipnet::IpNet;
pub use limits::{Answers, Destinations, LimitKind, Limits};
pub use media::{
    DialogCheck, Dtmf, Media, MediaMode, Nat, PortRange, Probe, Refresh, Reinvite,
    RingTimeoutResponse, SessionTimer, Srtp, Timers, Transcode,
};
pub use outbound::{Forwarding, NumberParameter, Outbound, RequestUser, TrunkGroupIn};
pub use portability::{OnFailure, Portability};
pub use recording::{Recording, RecordingFormat, SiprecMode};
pub use redirect::{EmbeddedHeaders, HostPattern, Redirect, Untrusted, parse_network};
pub use tls::Tls;

settings! {
    /// The settings that trunks and gateways share. A profile is one such set of values.
    Settings with RareSettings {
        /// Storage of its calls' SIP messages for `banyan trace`: `memory` keeps the latest messages of all calls,
        /// `disk` also keeps them on disk, for the time set in `[trace]` of the node file.
        1 trace: Trace = Trace::Memory, OneOf, since 13;
        /// `[trunk.access]`.
        2 access: Access = Access::default(), Table;
        /// `[trunk.identity]`.
        3 identity: Identity = Identity::default(), Table, rare true;
        /// `[trunk.headers]`.
        4 headers: Headers = Headers::default(), Table, rare true;
        /// `[trunk.limits]`.
        5 limits: Limits = Limits::default(), Table;
        /// `[trunk.destinations]`.
        6 destinations: Destinations = Destinations::default(), Table, rare true;
        /// `[trunk.media]`.
        7 media: Media = Media::default(), Table, rare true;
        /// `[trunk.timers]`.
        8 timers: Timers = Timers::default(), Table, rare true;
        /// `[trunk.probe]`.
        9 probe: Probe = Probe::default(), Table;
        /// `[trunk.delivery]`.
        10 delivery: Delivery = Delivery::default(), Table;
        /// `[trunk.redirect]`.
        11 redirect: Redirect = Redirect::default(), Table, rare true;
        /// `[trunk.answers]`.
        12 answers: Answers = Answers::default(), Table, rare true;
        /// `[trunk.transfer]`.
        13 transfer: Transfer = Transfer::default(), Table, rare true;
        /// `[trunk.outbound]`.
        14 outbound: Outbound = Outbound::default(), Table, rare true;
        /// `[trunk.tls]`.
        15 tls: Tls = Tls::default(), Table, rare true;
        /// `[trunk.recording]`.
        16 recording: Recording = Recording::default(), Table, rare true;
    }
}

settings! {
    /// Header fields that are dropped, added, or kept in the record.
    Headers {
        /// Dropped in both directions.
        1 drop: Vec<String> = Vec::new(), Text(TextKind::HeaderName);
        /// Added to new INVITEs to it. Values may contain `{call.id}`, `{leg.id}`, `{call.from}`, `{call.to}`,
        /// `{queue.name}`, `{trunk.name}`, `{tenant.name}`, `{tenant.account_sid}`.
        2 add: BTreeMap<String, String> = BTreeMap::new(), Any;
        /// The field whose value goes into the record, at most 32 characters.
        3 tag: Option<String> = None, Text(TextKind::PolicyHeader);
        /// `[[trunk.headers.rule]]`.
        4 rule: Vec<HeaderRule> = Vec::new(), Tables, since 14;
    }
}

words! {
    /// Storage of the SIP messages of its calls.
    Trace {
        /// In memory, until those of later calls need the room.
        Memory = "memory",
        /// On disk as well.
        Disk = "disk",
    }
}

settings! {
    /// Call transfer by REFER, which is off unless `access.methods` has it: [transfer](../calls/transfer.md).
    Transfer {
        /// `local`: Banyan calls the target and joins the legs. `pass`: the REFER goes to the other party. `auto`: `local` if
        /// the sender has a tariff, credit or `recording.required`, or if the other party is another tenant's trunk or its
        /// `access.methods` lacks REFER; else `pass`.
        1 mode: TransferMode = TransferMode::Auto, OneOf, since 14;
    }
}

words! {
    /// The party that performs a transfer.
    TransferMode {
        /// By the sender's tariff and the other party's methods.
        Auto = "auto",
        /// This cluster.
        Local = "local",
        /// The other party of the call.
        Pass = "pass",
    }
}
