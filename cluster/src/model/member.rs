//! Whether a member of a group takes calls, and what it does now.

use std::collections::BTreeMap;

use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use trunk::{Name, TenantId};

/// Whether a member is offered calls. An agent begins logged out, and any other member ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// It is not at work.
    LoggedOut,
    /// It takes calls.
    Ready,
    /// It takes no new calls for now.
    Paused,
}

impl Presence {
    /// Its name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Presence::LoggedOut => "logged-out",
            Presence::Ready => "ready",
            Presence::Paused => "paused",
        }
    }
}

/// Changes a member's presence. Its calls go on. `Ready` also ends an agent's rest after a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPresence {
    /// The member.
    pub member: Name,
    /// Its new presence.
    pub presence: Presence,
}

/// Pauses a member with a reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// The member.
    pub member: Name,
    /// Free text, such as `lunch`.
    pub reason: String,
}

/// What a member does. One with a call is ringing or talking, whatever its presence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Activity {
    /// It is logged out.
    LoggedOut,
    /// It is paused.
    Paused,
    /// It does not respond to probes, its account is not registered, or its trunk is suspended.
    Unreachable,
    /// It has calls, and has answered none of them.
    Ringing,
    /// It has an answered call.
    Talking,
    /// It rests after an answered call.
    WrapUp,
    /// It rests after a call that it has missed or refused. A PBX is tried last meanwhile.
    Missed,
    /// It waits for a call.
    Idle,
}

impl Activity {
    /// All activities, in the order of their discriminants.
    pub const ALL: [Activity; 8] = [
        Activity::LoggedOut,
        Activity::Paused,
        Activity::Unreachable,
        Activity::Ringing,
        Activity::Talking,
        Activity::WrapUp,
        Activity::Missed,
        Activity::Idle,
    ];

    /// Its name in the API and in metrics.
    pub const fn word(self) -> &'static str {
        match self {
            Activity::LoggedOut => "logged-out",
            Activity::Paused => "paused",
            Activity::Unreachable => "unreachable",
            Activity::Ringing => "ringing",
            Activity::Talking => "talking",
            Activity::WrapUp => "wrap-up",
            Activity::Missed => "missed",
            Activity::Idle => "idle",
        }
    }
}

/// The present state of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Whether it is offered calls.
    pub presence: Presence,
    /// What it does.
    pub activity: Activity,
    /// Its calls, ringing or answered.
    pub calls: u32,
    /// One of them.
    pub call: Option<record::CallId>,
    /// When a call last began or ended, or its presence changed.
    pub since: Option<ClusterTime>,
    /// The end of its wrap-up, or of its rest after a missed call.
    pub rests_until: Option<ClusterTime>,
    /// Why it is paused, or else how its last call has failed.
    pub reason: Option<String>,
}

/// A member has another presence, or an agent another activity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresenceChanged {
    /// The member.
    pub member: Name,
    /// The tenant of its trunk.
    pub tenant: Option<TenantId>,
    /// Its new presence.
    pub presence: Presence,
    /// Its new activity.
    pub activity: Activity,
    /// Why it is paused.
    pub reason: Option<String>,
    /// When.
    pub at: WallTime,
}

/// What an agent has done on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentDay {
    /// The calls to it or its groups that it has answered.
    pub answered: u32,
    /// Those that it has missed or refused.
    pub missed: u32,
    /// The pauses that it has begun.
    pub pauses: u32,
    /// Its time at work, which includes the others.
    pub logged_in_ms: u64,
    /// Its time in answered calls, also its own.
    pub talk_ms: u64,
    /// Its time in wrap-up.
    pub wrap_up_ms: u64,
    /// Its time in pauses, by their reasons. The empty one stands for none.
    pub paused_ms: BTreeMap<String, u64>,
}
