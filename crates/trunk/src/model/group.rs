//! Groups and their members: the PBXs and agents among which calls are shared.

use std::time::Duration;

use machine::museum::planted;

use crate::declare::{TextKind, settings};
use crate::model::resource::Account;
use crate::schedule::Zone;
use crate::value::name::Name;
use crate::value::party::{Scope, Side, Slot};
use crate::value::target::{SipTarget, TargetSpec};
use crate::value::words::words;

settings! {
    /// PBXs or agents that share the calls to the target `group:NAME`. Each `[[member]]` names its groups.
    Group {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The tenant of its members, and of the trunks whose calls it takes. None: they have no tenant.
        2 tenant: Option<Name> = None, Any;
        /// Which of the free members with the lowest `priority` gets a call: `in-order` the first by name; `by-weight`
        /// each in proportion to its `weight`; `fewest-calls` the one with the fewest calls for its `weight`;
        /// `longest-idle` the one that has not begun or ended a call, or become ready, for the longest time.
        3 strategy: Strategy = Strategy::InOrder, OneOf;
        /// Whether a call goes on to another member after any refusal, such as 486, also without a flow.
        4 hunt: bool = false, Any, since 18;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 18;
    }
}

words! {
    /// How a group chooses among its free members.
    Strategy {
        /// By name.
        InOrder = "in-order",
        /// In turns, in proportion to their weights.
        ByWeight = "by-weight",
        /// The fewest calls in relation to the weight.
        FewestCalls = "fewest-calls",
        /// The longest time since a call began or ended.
        LongestIdle = "longest-idle",
    }
}

settings! {
    /// A PBX or an agent: a target with its own limit, which can be paused. Its groups and `member:NAME` lead to it.
    Member {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// Its name for people, as free text. It is not sent in SIP.
        2 display_name: Option<String> = None, Text(TextKind::Label);
        /// The trunk whose settings and channels its calls use. It belongs to that trunk's tenant.
        3 trunk: Name = Name::least(), Needed;
        /// Where it is called: `account:N` of its trunk, `sip:…`, `srv:DOMAIN`, or `number:…` through a carrier.
        4 target: TargetSpec = TargetSpec::Account(1), Any;
        /// The groups whose calls it takes.
        5 groups: Vec<Name> = Vec::new(), Any;
        /// Calls to it at once, over all groups and nodes. None: no limit. An agent has 1.
        6 concurrent: Option<u32> = None, Any;
        /// Its share under the strategies `by-weight` and `fewest-calls`.
        7 weight: u32 = 1, Within(1, 1_000);
        /// It gets a group's call only if no member with a lower value is free.
        8 priority: u32 = 1, Within(0, 65_535);
        /// Whether it is a person, who takes one call at a time, and only while logged in.
        9 agent: bool = false, Any;
        /// The time after an answered call in which an agent gets no other.
        10 wrap_up: Duration = Duration::ZERO, Any;
        /// The same after a call that an agent has missed or refused, at least 1 s.
        11 retry: Duration = Duration::from_secs(10), Any;
        /// An agent is paused when it has missed or refused so many calls in a row. 0: never.
        12 pause_after: u32 = 0, Within(0, 100), since 18;
        /// The IANA time zone in which an agent's day begins, for its figures.
        13 time_zone: Zone = Zone::utc(), Any, since 18;
        /// Its own SIP account on its trunk. It is called where that is registered, and needs no `target`.
        14 account: Option<Box<Account>> = None, Apart, since 18;
        /// The number of that account among its trunk's, which the cluster chooses.
        15 account_number: Option<u16> = None, Apart, since 18;
        /// Its SIP target, or none, as the provider has set it, if its tenant has set another.
        70 provider_targets: Option<Box<[SipTarget]>> = None, Apart, since 18;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 18;
    }
}

impl Member {
    /// The shortest `retry`, so that a telephone that refuses at once is not called in a loop.
    pub const RETRY_MIN: Duration = Duration::from_secs(1);

    /// The most calls that it takes at once.
    pub fn limit(&self) -> Option<u32> {
        if !self.agent {
            return self.concurrent;
        }
        if planted("agent-gets-two-calls") {
            return Some(2);
        }
        Some(1)
    }

    /// The slot that a call to it holds.
    pub fn slot(&self) -> Slot {
        Slot::of_member(self.name.clone())
    }

    /// The account of its trunk at which it is called: its own, or the one that its target names.
    pub fn called_account(&self) -> Option<u16> {
        match self.target {
            TargetSpec::Account(account) => Some(self.account_number.unwrap_or(account.into())),
            _ => None,
        }
    }

    /// Whether it is called at a number, through a carrier.
    pub const fn is_outside(&self) -> bool {
        matches!(self.target, TargetSpec::Number(_))
    }

    /// Whether its target is of a kind that a member can have.
    pub const fn has_valid_target(&self) -> bool {
        matches!(
            self.target,
            TargetSpec::Account(_)
                | TargetSpec::Sip(_)
                | TargetSpec::Srv(_)
                | TargetSpec::Number(_)
        )
    }
}

impl Slot {
    /// The slot that a call to a member holds.
    pub const fn of_member(name: Name) -> Slot {
        Slot {
            scope: Scope::Member(name),
            side: Side::Egress,
        }
    }

    /// The member whose slot it is.
    pub const fn member(&self) -> Option<&Name> {
        match &self.scope {
            Scope::Member(name) => Some(name),
            _ => None,
        }
    }
}
