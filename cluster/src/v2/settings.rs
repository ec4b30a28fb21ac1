//! The tables of a trunk or gateway. Settings that came with 80f8b23 share a stored value with a neighbour.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use trunk::settings::{
    self as live, AfterProgress, AuthMethod, DigestAlgorithm, DisplayName, Dtmf, EmbeddedHeaders,
    HandBack, HostPattern, IdentityHeader, IpNet, MediaMode, Nat, NumberFormat, OnBadPrefix,
    OnForeign, PortRange, Qop, Refresh, Reinvite, SessionTimer, Srtp, StatusPattern, StirPolicy,
    Trace, UnsupportedMethod, Untrusted,
};
use trunk::{Name, TargetSpec, Transport};

use super::{Frozen, frozen, unchanged};

unchanged! {
    AfterProgress, AuthMethod, DisplayName, Dtmf, EmbeddedHeaders, HandBack, HostPattern, IdentityHeader, IpNet, MediaMode,
    Name, Nat, OnBadPrefix, OnForeign, PortRange, Reinvite, Srtp, StatusPattern, StirPolicy, TargetSpec, Transport,
    UnsupportedMethod, Untrusted
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Settings {
    pub(super) access: Access,
    pub(super) identity: Identity,
    pub(super) headers: Headers,
    pub(super) limits: Limits,
    pub(super) destinations: Destinations,
    pub(super) media: Media,
    pub(super) timers: Timers,
    pub(super) probe: Probe,
    pub(super) delivery: Delivery,
    pub(super) redirect: Redirect,
    pub(super) answers: Answers,
}

impl Frozen for Settings {
    type Live = live::Settings;

    fn of(live: &live::Settings) -> Option<Settings> {
        Some(Settings {
            access: Frozen::of(&live.access)?,
            identity: Frozen::of(&live.identity)?,
            headers: Frozen::of(&(live.headers.clone(), live.trace))?,
            limits: Frozen::of(&live.limits)?,
            destinations: Frozen::of(&live.destinations)?,
            media: Frozen::of(&live.media)?,
            timers: Frozen::of(&live.timers)?,
            probe: Frozen::of(&live.probe)?,
            delivery: Frozen::of(&live.delivery)?,
            redirect: Frozen::of(&live.redirect)?,
            answers: Frozen::of(&live.answers)?,
        })
    }

    fn into_live(self) -> live::Settings {
        let mut live: live::Settings = super::older();
        let (headers, trace) = self.headers.into_live();
        live.trace = trace;
        live.access = self.access.into_live();
        live.identity = self.identity.into_live();
        live.headers = headers;
        live.limits = self.limits.into_live();
        live.destinations = self.destinations.into_live();
        live.media = self.media.into_live();
        live.timers = self.timers.into_live();
        live.probe = self.probe.into_live();
        live.delivery = self.delivery.into_live();
        live.redirect = self.redirect.into_live();
        live.answers = self.answers.into_live();
        live
    }
}

frozen! { Access = live::Access {
    networks: Vec<IpNet>, hosts: Vec<String>, ports: Vec<u16>, transports: Vec<Transport>, ipv6: bool, auth: Vec<AuthMethod>,
    digest | qop: Digests, tech_prefix: Option<String>, on_bad_prefix: OnBadPrefix, account_header: Option<String>,
    from_domain: Option<String>, register: bool, methods: Vec<String>, unsupported_method: UnsupportedMethod,
    extensions: Vec<String>, strict_headers: bool, expires_min: u32, expires_max: u32
} ..older }

frozen! { Identity = live::Identity {
    accept: Vec<IdentityHeader>, require: Vec<IdentityHeader>, send: Vec<IdentityHeader>, on_foreign: OnForeign,
    number_format | dial_prefixes | sent_prefixes: Numbers, display_name: DisplayName, cnam_lookup: bool, charge_info: bool,
    stir: StirPolicy
} ..older }

frozen! { Limits = live::Limits {
    concurrent: Option<u32>, per_minute: Option<u32>, per_hour: Option<u32>, per_day: Option<u32>, per_week: Option<u32>,
    hairpin: u8, expected_peak: Option<u32>
} ..older }

frozen! { Destinations = live::Destinations {
    allow_countries: Vec<String>, allow_prefixes: Vec<String>, deny_prefixes: Vec<String>, pstn: bool, fallout: Vec<String>
} ..older }

frozen! { Media = live::Media {
    mode: MediaMode, codecs: Vec<String>, dtmf: Dtmf, dtmf_relaxed: bool, srtp: Srtp, t38: bool, ports: Option<PortRange>,
    nat: Nat, silence: Duration, reinvite: Reinvite
} ..older }

frozen! { Timers = live::Timers {
    session | refresh: Session, session_expires: u32, min_se: u32, ring: Duration, no_response: Duration
} ..older }

frozen! { Probe = live::Probe { interval: Duration, down_after: u32, up_after: u32 } ..older }

frozen! { Delivery = live::Delivery {
    targets: Vec<TargetSpec>, failover: Vec<TargetSpec>, failover_on: Vec<StatusPattern>, stop_on: Vec<StatusPattern>,
    after_progress: AfterProgress, tries: u8, caller_id: HandBack, unmatched: u16, max_duration: Duration
} ..older }

frozen! { Redirect = live::Redirect {
    follow: bool, trusted: Vec<HostPattern>, untrusted: Untrusted, reauthorize_as: Option<Name>, deny: Vec<HostPattern>,
    max_hops: u8, embedded_headers: EmbeddedHeaders, after_progress: AfterProgress
} ..older }

frozen! { Answers = live::Answers { concurrent: Option<u16>, retry_after: bool } ..older }

/// `access.digest`, followed by `Qop` if `access.qop` is `required`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Digests(Vec<Demand>);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Demand {
    Md5,
    Sha256,
    Qop,
}

impl Frozen for Digests {
    type Live = (Vec<DigestAlgorithm>, Qop);

    fn of((algorithms, qop): &Self::Live) -> Option<Digests> {
        let algorithms = algorithms.iter().map(|algorithm| match algorithm {
            DigestAlgorithm::Md5 => Demand::Md5,
            DigestAlgorithm::Sha256 => Demand::Sha256,
        });
        Some(Digests(
            algorithms
                .chain((*qop == Qop::Required).then_some(Demand::Qop))
                .collect(),
        ))
    }

    fn into_live(self) -> Self::Live {
        let algorithms = self.0.iter().filter_map(|demand| match demand {
            Demand::Md5 => Some(DigestAlgorithm::Md5),
            Demand::Sha256 => Some(DigestAlgorithm::Sha256),
            Demand::Qop => None,
        });
        (
            algorithms.collect(),
            if self.0.contains(&Demand::Qop) {
                Qop::Required
            } else {
                Qop::Optional
            },
        )
    }
}

type Prefixes = BTreeMap<String, String>;

/// `identity.number_format`, with `dial_prefixes` and `sent_prefixes` if there are any.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Numbers {
    Any,
    E164,
    PlusE164,
    Dialled(NumberFormat, Prefixes),
    Sent(NumberFormat, Prefixes, Prefixes),
}

impl Frozen for Numbers {
    type Live = (NumberFormat, Prefixes, Prefixes);

    fn of((format, dialled, sent): &Self::Live) -> Option<Numbers> {
        Some(match *format {
            format if !sent.is_empty() => Numbers::Sent(format, dialled.clone(), sent.clone()),
            format if !dialled.is_empty() => Numbers::Dialled(format, dialled.clone()),
            NumberFormat::Any => Numbers::Any,
            NumberFormat::E164 => Numbers::E164,
            NumberFormat::PlusE164 => Numbers::PlusE164,
        })
    }

    fn into_live(self) -> Self::Live {
        let none = Prefixes::new;
        match self {
            Numbers::Any => (NumberFormat::Any, none(), none()),
            Numbers::E164 => (NumberFormat::E164, none(), none()),
            Numbers::PlusE164 => (NumberFormat::PlusE164, none(), none()),
            Numbers::Dialled(format, dialled) => (format, dialled, none()),
            Numbers::Sent(format, dialled, sent) => (format, dialled, sent),
        }
    }
}

/// `[headers]`, with `trace`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Headers {
    drop: Vec<String>,
    add: BTreeMap<String, String>,
    tag: Tag,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Tag {
    Nothing,
    Only(String),
    Traced(Trace, Option<String>),
}

impl Frozen for Headers {
    type Live = (live::Headers, Trace);

    fn of((headers, trace): &Self::Live) -> Option<Headers> {
        let tag = match (*trace, headers.tag.clone()) {
            (Trace::Memory, None) => Tag::Nothing,
            (Trace::Memory, Some(tag)) => Tag::Only(tag),
            (trace, tag) => Tag::Traced(trace, tag),
        };
        Some(Headers {
            drop: headers.drop.clone(),
            add: headers.add.clone(),
            tag,
        })
    }

    fn into_live(self) -> Self::Live {
        let (trace, tag) = match self.tag {
            Tag::Nothing => (Trace::Memory, None),
            Tag::Only(tag) => (Trace::Memory, Some(tag)),
            Tag::Traced(trace, tag) => (trace, tag),
        };
        let headers = live::Headers {
            drop: self.drop,
            add: self.add,
            tag,
            ..live::Headers::default()
        };
        (headers, trace)
    }
}

/// `timers.session`, with `timers.refresh` if that is `reinvite`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Session {
    Off,
    Optional,
    Required,
    Reinvited(SessionTimer),
}

impl Frozen for Session {
    type Live = (SessionTimer, Refresh);

    fn of(live: &Self::Live) -> Option<Session> {
        Some(match *live {
            (timer, Refresh::Reinvite) => Session::Reinvited(timer),
            (SessionTimer::Off, Refresh::Update) => Session::Off,
            (SessionTimer::Optional, Refresh::Update) => Session::Optional,
            (SessionTimer::Required, Refresh::Update) => Session::Required,
        })
    }

    fn into_live(self) -> Self::Live {
        match self {
            Session::Off => (SessionTimer::Off, Refresh::Update),
            Session::Optional => (SessionTimer::Optional, Refresh::Update),
            Session::Required => (SessionTimer::Required, Refresh::Update),
            Session::Reinvited(timer) => (timer, Refresh::Reinvite),
        }
    }
}
