//! The features that can meet in one conversation, and how often each is drawn.

use std::collections::BTreeSet;
use std::fmt;

use machine::Rng;

use crate::world::plan::stored::Line;

/// The scope for which a feature is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    World,
    /// Each trunk, and each gateway.
    Party,
    Trunk,
    Gateway,
    Call,
    /// The route to the first person of a call, and to the target of each transfer.
    Route,
    /// Something that happens during a call.
    Action,
}

/// Declares each feature with its name, its scope and its probability in per cent.
macro_rules! features {
    ($($(#[$doc:meta])* $feature:ident = ($name:literal, $scope:ident, $percent:literal),)*) => {
        /// A setting, a kind of call, or an action.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Feature {
            $($(#[$doc])* $feature,)*
        }

        const TABLE: &[(Feature, &str, Scope, u64)] = &[$((Feature::$feature, $name, Scope::$scope, $percent),)*];
    };
}

features! {
    /// The kernel forwards plain streams.
    Kernel = ("kernel", World, 0),
    /// Calls are signed and verified.
    Stir = ("stir", World, 0),
    /// Records are exported.
    Sinks = ("sinks", World, 0),
    /// The call is at a node's own address.
    FixedHome = ("fixed-home", World, 0),
    /// Storage, streams, recorders or look-ups are slow, fail or hang.
    Outage = ("outage", World, 0),
    /// SIP over TCP.
    Tcp = ("tcp", Party, 20),
    /// On a stream, each new response goes to the source of the first INVITE, as in Sofia-SIP.
    Sofia = ("sofia", Party, 50),
    /// If its INVITE loses its connection, it sends another, as Asterisk does with two SRV records.
    TriesAgain = ("tries-again", Party, 50),
    /// SIP over TLS.
    Tls = ("tls", Party, 15),
    /// SIP over TLS, and SRTP.
    Srtp = ("srtp", Party, 25),
    /// It sends and receives RTCP.
    Rtcp = ("rtcp", Party, 70),
    /// The party has an IPv6 address.
    Ipv6 = ("ipv6", Party, 25),
    /// It is in the network of a second interface.
    SecondInterface = ("second-interface", Party, 25),
    /// It reaches the nodes through their 1:1 NAT.
    Nat = ("nat", Party, 25),
    /// It has only PCMU.
    Pcmu = ("pcmu", Party, 15),
    /// It has only G.722.
    G722 = ("g722", Party, 12),
    /// It has only Opus.
    Opus = ("opus", Party, 9),
    /// Its digits are SIP INFO.
    Info = ("info", Party, 25),
    /// Its digits are tones.
    Inband = ("inband", Party, 20),
    /// It has a session timer of 90 s.
    SessionTimer = ("session-timer", Party, 25),
    /// `timers.dialog_check = "always"`, every 45 s.
    DialogCheck = ("dialog-check", Party, 50),
    /// `media.mode = "direct"`.
    Direct = ("direct", Trunk, 12),
    /// The PBX authenticates by digest.
    Digest = ("digest", Trunk, 25),
    /// It is called where it has registered.
    Registered = ("registered", Trunk, 20),
    /// The same, and a second device of its account is unavailable.
    Bindings = ("bindings", Trunk, 20),
    /// It registers as the trunk's second account, and the device of the first is unavailable. Only written plans have it.
    SecondAccount = ("second-account", Trunk, 0),
    /// It registers and calls through a NAT that admits only where it has sent. Its `sip:` targets have a forwarded port.
    BehindNat = ("behind-nat", Trunk, 30),
    /// `recording.file`.
    File = ("file", Trunk, 35),
    /// `recording.siprec`.
    Siprec = ("siprec", Trunk, 35),
    /// A file with `recording.required`.
    Required = ("required", Trunk, 15),
    /// The tenant has a balance.
    Prepaid = ("prepaid", Trunk, 40),
    /// Its spending cap allows three legs to carriers.
    Cap = ("cap", Trunk, 20),
    /// Its numbers have an incoming rate.
    TollFree = ("toll-free", Trunk, 40),
    /// The trunk has one channel.
    OneChannel = ("one-channel", Trunk, 20),
    /// REFER is passed on.
    PassRefer = ("pass-refer", Trunk, 25),
    /// Orders carry a token of the tenant.
    TenantToken = ("tenant-token", Trunk, 50),
    /// The gateway's first target responds with 503.
    CarrierFailover = ("carrier-failover", Gateway, 25),
    /// The cluster registers there, and the carrier takes calls only from the registered address.
    Registrar = ("registrar", Gateway, 30),
    /// Its numbers are ported.
    Portability = ("portability", Gateway, 30),
    /// The PBX calls the customer. By default the customer calls in.
    Outgoing = ("outgoing", Call, 20),
    /// The PBX calls 112.
    Emergency = ("emergency", Call, 12),
    /// The API places the call.
    Placed = ("placed", Call, 20),
    /// The first INVITE has no offer.
    LateOffer = ("late-offer", Call, 20),
    /// The call outlasts a session interval.
    Long = ("long", Call, 7),
    /// A web service names the targets.
    Lookup = ("lookup", Route, 20),
    /// A web service gives no valid answer.
    LookupFails = ("lookup-fails", Route, 15),
    /// A flow plays a prompt that does not exist.
    MissingPrompt = ("missing-prompt", Route, 12),
    /// A menu plays two prompts and waits for a key.
    Menu = ("menu", Route, 25),
    /// A voice bot talks, and closes its stream.
    Bot = ("bot", Route, 22),
    /// A voice bot talks, and loses its connection.
    BotFails = ("bot-fails", Route, 14),
    /// The caller waits until the target is free.
    Queue = ("queue", Route, 30),
    /// The caller waits until the queue overflows to the target.
    Overflow = ("overflow", Route, 20),
    /// The target is the only agent of a group. It is drawn with the contact centre.
    Agent = ("agent", Route, 0),
    /// An earlier target rings unanswered.
    Absent = ("absent", Route, 22),
    /// An earlier target responds with 503.
    Failover = ("failover", Route, 20),
    /// An earlier target is outside its schedule.
    Schedule = ("schedule", Route, 20),
    /// A 302 names the target.
    Redirect = ("redirect", Route, 20),
    /// The target is at a carrier, behind a number that the trunk may not call.
    Forward = ("forward", Route, 25),
    /// The target of a transfer is a number at a carrier.
    External = ("external", Route, 35),
    /// The target of a transfer is busy.
    Busy = ("busy", Route, 25),
    /// A party holds, and resumes.
    Hold = ("hold", Action, 35),
    /// A party repeats its offer in a re-INVITE.
    Reinvite = ("reinvite", Action, 30),
    /// A party refreshes its session by UPDATE.
    Refresh = ("refresh", Action, 35),
    /// A party changes its codec.
    Recode = ("recode", Action, 30),
    /// A party presses a key.
    Digit = ("digit", Action, 80),
    /// A party hangs up or cancels.
    HangUp = ("hang-up", Action, 22),
    /// A transfer by REFER.
    Blind = ("blind", Action, 45),
    /// A transfer by REFER with Replaces.
    Attended = ("attended", Action, 35),
    /// A transfer by INVITE with Replaces.
    Replaces = ("replaces", Action, 25),
    /// A transfer by the API.
    ApiTransfer = ("api-transfer", Action, 30),
    /// A bot briefs a person in a placed call, to which the API then joins the caller of a menu, a bot or a queue.
    HandOver = ("hand-over", Action, 80),
    /// The API puts the customer on hold, and ends that.
    ApiHold = ("api-hold", Action, 8),
    /// The API plays a prompt.
    Play = ("play", Action, 22),
    /// The API sends a digit.
    ApiDigit = ("api-digit", Action, 22),
    /// The API starts a file.
    Record = ("record", Action, 22),
    /// The API starts a listen-only stream.
    Listen = ("listen", Action, 25),
    /// The API pauses and resumes the recordings.
    Pause = ("pause", Action, 35),
    /// The API ends the call.
    ApiHangUp = ("api-hang-up", Action, 10),
    /// The operator suspends the tenant for a while.
    Suspend = ("suspend", Action, 15),
    /// The operator suspends the trunk and ends its calls.
    SuspendHangUp = ("suspend-hang-up", Action, 6),
    /// The operator blocks the tenant's destinations for a while.
    Block = ("block", Action, 10),
    /// The operator changes the tariff.
    Reprice = ("reprice", Action, 12),
    /// The operator deletes the trunk with its numbers and flows, and applies them again later.
    Delete = ("delete", Action, 6),
    /// Its tariff is another one plus a margin, with a time band and minimum charges. It has a random stream of its own.
    Resold = ("resold", Trunk, 0),
    /// Its recorder redirects each call. It is drawn by `draw_recorders`, as are the next two.
    RecorderRedirects = ("recorder-redirects", Trunk, 0),
    /// Its recorder challenges each INVITE and BYE.
    RecorderChallenges = ("recorder-challenges", Trunk, 0),
    /// An earlier recorder refuses connections.
    DeadRecorder = ("dead-recorder", Trunk, 0),
}

impl Feature {
    /// The features that a route needs a flow for.
    pub const OF_FLOWS: [Feature; 7] = [
        Feature::MissingPrompt,
        Feature::Menu,
        Feature::Bot,
        Feature::BotFails,
        Feature::Queue,
        Feature::Overflow,
        Feature::Absent,
    ];

    /// The features of calls that don't come in to a flow, and those that may refuse the call of a briefing.
    pub(super) const AGAINST_HAND_OVER: [Feature; 9] = [
        Feature::Outgoing,
        Feature::Emergency,
        Feature::Placed,
        Feature::OneChannel,
        Feature::Cap,
        Feature::Suspend,
        Feature::SuspendHangUp,
        Feature::Block,
        Feature::Delete,
    ];

    /// Every feature.
    pub fn all() -> impl Iterator<Item = Feature> {
        TABLE.iter().map(|row| row.0)
    }

    /// Its name in plans and reports.
    pub const fn name(self) -> &'static str {
        TABLE[self as usize].1
    }

    /// The part of a plan that it belongs to.
    pub const fn scope_name(self) -> &'static str {
        match self.scope() {
            Scope::World => "world",
            Scope::Party => "trunk or gateway",
            Scope::Trunk => "trunk",
            Scope::Gateway => "gateway",
            Scope::Call => "call",
            Scope::Route => "route",
            Scope::Action => "step",
        }
    }

    /// The feature of a name.
    pub fn named(name: &str) -> Option<Feature> {
        Feature::all().find(|feature| feature.name() == name)
    }

    /// Whether it is a kind of transfer.
    pub const fn is_transfer(self) -> bool {
        matches!(
            self,
            Feature::Blind
                | Feature::Attended
                | Feature::Replaces
                | Feature::ApiTransfer
                | Feature::HandOver
        )
    }

    /// Whether one conversation can have both features.
    pub fn combines_with(self, other: Feature) -> bool {
        let is_single = matches!(self.scope(), Scope::Trunk | Scope::Call);
        let excludes = |one: Feature, other: Feature| match one {
            // The parties of direct media must reach and understand each other.
            Feature::Direct => other.needs_relay() || other == Feature::Kernel,
            Feature::HangUp => matches!(other, Feature::ApiHangUp | Feature::Long),
            Feature::HandOver => Feature::AGAINST_HAND_OVER.contains(&other),
            Feature::ApiHangUp => other == Feature::Long,
            _ => false,
        };
        !(is_single && self.is_alternative_to(other)
            || excludes(self, other)
            || excludes(other, self))
    }

    pub(super) const fn needs_relay(self) -> bool {
        use Feature::{G722, Inband, Info, Ipv6, Nat, Opus, Pcmu, SecondInterface, Srtp};
        matches!(
            self,
            Srtp | Ipv6 | SecondInterface | Nat | Pcmu | G722 | Opus | Info | Inband
        )
    }

    pub(super) const fn scope(self) -> Scope {
        TABLE[self as usize].2
    }

    pub(super) fn is_alternative_to(self, other: Feature) -> bool {
        ALTERNATIVES
            .iter()
            .any(|group| group.contains(&self) && group.contains(&other))
    }
}

/// A set of features.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Features(pub BTreeSet<Feature>);

impl Features {
    /// Whether it has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.0.contains(&feature)
    }

    /// Whether it has any of these.
    pub fn has_any(&self, features: &[Feature]) -> bool {
        features.iter().any(|feature| self.has(*feature))
    }

    /// Draws each of its features of these scopes independently. Of alternatives, a random one stays.
    pub(super) fn draw(&self, rng: &mut Rng, scopes: &[Scope]) -> Features {
        let mut drawn = BTreeSet::new();
        for &feature in self
            .0
            .iter()
            .filter(|feature| scopes.contains(&feature.scope()))
        {
            let has_alternative = drawn.iter().any(|other| feature.is_alternative_to(*other));
            if rng.below(100) < TABLE[feature as usize].3 && (!has_alternative || rng.below(2) == 0)
            {
                drawn.retain(|other| !feature.is_alternative_to(*other));
                drawn.insert(feature);
            }
        }
        Features(drawn)
    }
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &self
                .0
                .iter()
                .map(|feature| feature.name())
                .collect::<Vec<_>>()
                .join(" "),
        )
    }
}

impl Line for Features {
    const EXAMPLE: &str = "menu queue";

    fn write(&self) -> String {
        self.to_string()
    }

    fn explain(text: &str) -> Option<String> {
        let unknown = text
            .split_whitespace()
            .find(|name| Feature::named(name).is_none())?;
        let valid = Features(
            Feature::all()
                .filter(|feature| feature.scope() != Scope::World)
                .collect(),
        );
        Some(format!(
            "unknown feature `{unknown}`; valid: {valid} (`banyan-sim features` lists their places)"
        ))
    }

    fn read(text: &str) -> Option<Features> {
        text.split_whitespace()
            .map(Feature::named)
            .collect::<Option<_>>()
            .map(Features)
    }
}

/// One party, trunk, call or route has at most one feature of each group.
const ALTERNATIVES: [&[Feature]; 12] = [
    &[Feature::Tcp, Feature::Tls, Feature::Srtp],
    &[Feature::Ipv6, Feature::SecondInterface, Feature::Nat],
    &[Feature::Pcmu, Feature::G722, Feature::Opus],
    &[Feature::Info, Feature::Inband],
    // Tones need G.711.
    &[Feature::Inband, Feature::G722, Feature::Opus],
    &[
        Feature::Registered,
        Feature::Bindings,
        Feature::SecondAccount,
    ],
    &[Feature::Outgoing, Feature::Emergency, Feature::Placed],
    &[Feature::Placed, Feature::LateOffer],
    &[Feature::Lookup, Feature::LookupFails],
    &[Feature::Bot, Feature::BotFails],
    &[Feature::Queue, Feature::Overflow],
    &[Feature::Redirect, Feature::Forward],
];
