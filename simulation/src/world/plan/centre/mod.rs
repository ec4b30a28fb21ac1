//! The part of a plan that describes a contact centre.

mod draw;

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use cluster::Presence;
use machine::Instant;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trunk::{Strategy, Word as _};

pub(crate) use draw::draw;

use crate::world::plan::stored::Line;
use crate::world::plan::{self, FIRST, Plan};

/// A trunk with groups of agents and PBXs, and the calls that compete for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CentreScript {
    /// Whether all parties use TCP.
    pub(crate) tcp: bool,
    /// The trunk's `limits.concurrent`.
    pub(crate) channels: Option<usize>,
    /// The tenant's `concurrent`.
    pub(crate) tenant_channels: Option<usize>,
    #[serde(with = "crate::world::plan::stored::lines")]
    pub(crate) groups: Vec<Strategy>,
    pub(crate) members: Vec<MemberScript>,
    pub(crate) calls: Vec<CallScript>,
    /// They follow the log-in of all agents, one after another.
    #[serde(with = "crate::world::plan::stored::lines")]
    pub(crate) orders: Vec<Order>,
}

/// The settings of a member, and what its telephone does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MemberScript {
    pub groups: Vec<usize>,
    pub agent: bool,
    pub concurrent: Option<usize>,
    pub weight: u32,
    pub priority: u32,
    #[serde(with = "crate::world::plan::stored::text")]
    pub wrap_up: Duration,
    /// The time until its final response.
    #[serde(with = "crate::world::plan::stored::text")]
    pub rings: Duration,
    pub status: u16,
    /// If it is not 0, it responds at once with 503 and this Retry-After.
    pub retry_after_s: u64,
    pub pause_after: usize,
    /// The member that it names in a 302, instead of ringing.
    pub forwards_to: Option<usize>,
    /// Whether it is on a second trunk, which has no numbers and a dearer tariff.
    pub second_trunk: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CallScript {
    #[serde(with = "crate::world::plan::stored::text")]
    pub at: Instant,
    pub server: IpAddr,
    pub group: usize,
    pub route: Route,
    /// The agent that dials, if the route is `own`.
    pub member: usize,
    /// The caller hangs up if no member has answered in this time.
    #[serde(with = "crate::world::plan::stored::text")]
    pub patience: Duration,
    #[serde(with = "crate::world::plan::stored::text")]
    pub talks: Duration,
    pub member_hangs_up: bool,
}

/// How a call's number leads to the members of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Route {
    /// A queue for the group.
    Queue,
    /// A queue that lists each member.
    Members,
    /// No flow.
    Direct,
    /// A flow that hunts the group once, and then keeps the caller in a menu.
    Connect,
    /// No caller: an agent dials the customer.
    Own,
}

/// A change of a member's presence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    pub at: Instant,
    pub member: usize,
    pub presence: Presence,
}

/// A mistake in a plan's contact centre.
#[derive(Debug, PartialEq, Error)]
pub enum CentreError {
    #[error("it may have at most {} calls, and as many members", COUNT_MAX)]
    TooLarge,
    #[error("`tcp` needs `tcp = true` in [plan.deployment]")]
    NoTcp,
    #[error("there is no group {0}; `groups` is counted from 0")]
    UnknownGroup(usize),
    #[error("there is no member {0}; `members` is counted from 0")]
    UnknownMember(usize),
    #[error("no node or floating home has {0}")]
    UnknownServer(IpAddr),
    #[error(
        "member {0}: only an agent has `wrap_up` and `pause_after`, and only another member `concurrent`"
    )]
    WrongKey(usize),
    #[error("member {0}: `status` must be 200, or from 400 to 599")]
    Status(usize),
    #[error(
        "member {0} can't have `second_trunk`: it is the first, is named in or has `forwards_to`, or `channels` is set"
    )]
    SecondTrunk(usize),
    #[error(
        "member {0} can't dial: it is no agent, is named in `forwards_to` or has `second_trunk`, or channels are limited"
    )]
    OwnCall(usize),
}

impl CentreScript {
    pub(crate) fn validate(&self, plan: &Plan) -> Result<(), CentreError> {
        if self.calls.len().max(self.members.len()) > COUNT_MAX {
            return Err(CentreError::TooLarge);
        }
        if self.tcp && !plan.deployment.tcp {
            return Err(CentreError::NoTcp);
        }
        let served = self.members.iter().flat_map(|member| &member.groups);
        for &group in served.chain(self.calls.iter().map(|call| &call.group)) {
            if group >= self.groups.len() {
                return Err(CentreError::UnknownGroup(group));
            }
        }
        for (index, member) in self.members.iter().enumerate() {
            if member.agent && member.concurrent.is_some()
                || !member.agent && (!member.wrap_up.is_zero() || member.pause_after > 0)
            {
                return Err(CentreError::WrongKey(index));
            }
            if !matches!(member.status, 200 | 400..600) {
                return Err(CentreError::Status(index));
            }
            if member.second_trunk && !self.may_use_second_trunk(index) {
                return Err(CentreError::SecondTrunk(index));
            }
        }
        let forwards = self.members.iter().filter_map(|member| member.forwards_to);
        for member in forwards.chain(self.orders.iter().map(|order| order.member)) {
            if member >= self.members.len() {
                return Err(CentreError::UnknownMember(member));
            }
        }
        for call in self.calls.iter().filter(|call| call.route == Route::Own) {
            if !self.may_dial(call.member) {
                return Err(CentreError::OwnCall(call.member));
            }
        }
        let homes = (0..plan.homes).map(plan::home);
        let servers: Vec<IpAddr> = homes.chain((1..=plan.nodes).map(plan::node)).collect();
        match self
            .calls
            .iter()
            .find(|call| !servers.contains(&call.server))
        {
            Some(call) => Err(CentreError::UnknownServer(call.server)),
            None => Ok(()),
        }
    }

    /// The checks count `channels` over all members, and a redirect finds only the members of its own trunk.
    pub(crate) fn may_use_second_trunk(&self, member: usize) -> bool {
        let mut forwards = self.members.iter().filter_map(|other| other.forwards_to);
        member > 0
            && self.channels.is_none()
            && self.members[member].forwards_to.is_none()
            && !forwards.any(|target| target == member)
    }

    /// The checks count channels only at members, a redirect names no extension, and only the first trunk has numbers.
    pub(crate) fn may_dial(&self, member: usize) -> bool {
        let mut forwards = self.members.iter().filter_map(|other| other.forwards_to);
        let own = self.members.get(member);
        own.is_some_and(|own| own.agent && !own.second_trunk)
            && !self.limits_channels()
            && !forwards.any(|target| target == member)
    }

    pub(crate) fn dials(&self, member: usize) -> bool {
        let mut calls = self.calls.iter();
        calls.any(|call| call.route == Route::Own && call.member == member)
    }

    pub(crate) fn has_second_trunk(&self) -> bool {
        self.members.iter().any(|member| member.second_trunk)
    }

    pub(crate) const fn limits_channels(&self) -> bool {
        self.channels.is_some() || self.tenant_channels.is_some()
    }

    /// Keeps the calls and orders for which `keep_next` is true. Returns whether a call is left.
    pub(crate) fn retain(&mut self, mut keep_next: impl FnMut() -> bool) -> bool {
        self.calls.retain(|_| keep_next());
        self.orders.retain(|_| keep_next());
        !self.calls.is_empty()
    }

    /// Adds a call to a group without members, so that no member remembers it.
    pub(crate) fn add_abandoned_call(&mut self, at: Instant) {
        self.calls.push(CallScript {
            at,
            group: self.groups.len(),
            patience: Duration::from_millis(200),
            ..CallScript::default()
        });
        self.groups.push(Strategy::InOrder);
    }
}

impl fmt::Display for CentreScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let groups: Vec<&str> = self.groups.iter().map(|group| group.word()).collect();
        write!(
            f,
            "groups [{}], {} members, {} calls, {} orders",
            groups.join(" "),
            self.members.len(),
            self.calls.len(),
            self.orders.len()
        )
    }
}

impl Route {
    pub const fn has_queue(self) -> bool {
        matches!(self, Route::Queue | Route::Members)
    }
}

impl MemberScript {
    pub fn limit(&self) -> usize {
        if self.agent {
            1
        } else {
            self.concurrent.unwrap_or(usize::MAX)
        }
    }
}

impl Default for MemberScript {
    fn default() -> MemberScript {
        MemberScript {
            groups: vec![0],
            agent: false,
            concurrent: None,
            weight: 1,
            priority: 1,
            wrap_up: Duration::ZERO,
            rings: Duration::from_millis(300),
            status: 200,
            retry_after_s: 0,
            pause_after: 0,
            forwards_to: None,
            second_trunk: false,
        }
    }
}

impl Default for CallScript {
    fn default() -> CallScript {
        CallScript {
            at: FIRST,
            server: plan::home(0),
            group: 0,
            route: Route::Queue,
            member: 0,
            patience: Duration::from_secs(20),
            talks: Duration::from_secs(1),
            member_hangs_up: false,
        }
    }
}

impl Line for Strategy {
    const EXAMPLE: &str = "in-order|by-weight|fewest-calls|longest-idle";

    fn write(&self) -> String {
        self.word().to_owned()
    }

    fn read(text: &str) -> Option<Strategy> {
        Strategy::from_word(text)
    }
}

impl Line for Order {
    const EXAMPLE: &str = "6000 ms: member 0 ready|paused|logged-out";

    fn write(&self) -> String {
        format!(
            "{}: member {} {}",
            self.at.write(),
            self.member,
            self.presence.word()
        )
    }

    fn read(text: &str) -> Option<Order> {
        let (at, rest) = text.split_once(": member ")?;
        let (member, word) = rest.split_once(' ')?;
        let mut all = [Presence::Ready, Presence::Paused, Presence::LoggedOut].into_iter();
        Some(Order {
            at: Instant::read(at)?,
            member: member.parse().ok()?,
            presence: all.find(|presence| presence.word() == word)?,
        })
    }
}

/// The numbers of the calls lie between those of conversations and that of the neighbours.
const COUNT_MAX: usize = 90;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_centre_that_cannot_be_played_is_refused() {
        for (keys, error) in [
            ("members = [{ agent = true }]\ncalls = [{}]", None),
            ("tcp = true", Some(CentreError::NoTcp)),
            (
                "calls = [{ group = 1 }]",
                Some(CentreError::UnknownGroup(1)),
            ),
            (
                "members = [{ groups = [2] }]",
                Some(CentreError::UnknownGroup(2)),
            ),
            (
                "members = [{ wrap_up = '5 ms' }]",
                Some(CentreError::WrongKey(0)),
            ),
            ("members = [{ status = 180 }]", Some(CentreError::Status(0))),
            (
                "members = [{}]\ncalls = [{ route = 'own' }]",
                Some(CentreError::OwnCall(0)),
            ),
            (
                "orders = ['1 ms: member 0 paused']",
                Some(CentreError::UnknownMember(0)),
            ),
            (
                "calls = [{ server = '10.0.0.4' }]",
                Some(CentreError::UnknownServer(plan::node(4))),
            ),
        ] {
            let script: CentreScript =
                toml::from_str(&format!("groups = ['in-order']\n{keys}")).unwrap();
            assert_eq!(script.validate(&Plan::default()).err(), error, "{keys}");
        }
    }
}
