//! Call detail records (CDRs), and their construction from a call record and its `End`.

use std::sync::Arc;

use dialog::Text;
use machine::WallTime;
use machine::museum::planted;
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;
use trunk::{Direction, Name, Party, Price, Pricing, Rated, Resources, Scope, SmolStr, TenantId};

use crate::callee::CdrCallee;
use crate::id::{CallId, NodeId};
use crate::live::{CallRecord, Phase, Tried};
use crate::owners::CdrOwners;
use crate::pause;
use crate::{
    Admit, CdrEvent, End, Facts, HangupBy, LegQuality, Limited, MenuKey, QueueOutcome, QueueVisits,
    Refuse, Side, limit,
};

/// One attempt of a call.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct CdrAttempt {
    /// The Request-URI.
    #[serde(index = 1)]
    pub target: SmolStr,
    /// The final status; absent for the one that never ended.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// When the INVITE went out.
    #[serde(index = 3)]
    pub started_at: WallTime,
    /// When the final response came.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<WallTime>,
    /// The gateway that was called. Since version 14, as are those that follow.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Name>,
    /// When its 18x was relayed, if it was the call's first.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub ringing_at: Option<WallTime>,
    /// The trunk that forwarded the call to it. The attempt is then also in the record of that leg.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub forwarded_by: Option<Name>,
    /// The caller's inputs to its menus, if it is a flow. Since version 17.
    #[serde(index = 30, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Box<[MenuKey]>>,
    /// The member that was chosen or called. Since version 17.
    #[serde(index = 31, skip_serializing_if = "Option::is_none")]
    pub member: Option<Name>,
}

/// A redirect that was followed.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct CdrRedirect {
    /// The Request-URI that was answered by a 3xx.
    #[serde(index = 1)]
    pub server: String,
    /// The Contact that was called.
    #[serde(index = 2)]
    pub to: String,
    /// The rule that allowed it: an entry of `trusted`, or the trunk that forwarded the call.
    #[serde(index = 3)]
    pub rule: String,
    /// Whether it was authorised again, as a call that a trunk forwards.
    #[serde(index = 4)]
    pub forwarded: bool,
}

/// A call detail record: exactly one per admitted call, and one per refused call of an identified trunk.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Cdr {
    /// The call.
    #[serde(index = 1)]
    pub id: CallId,
    /// The call that it forwards, or that was transferred to it.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub linked: Option<CallId>,
    /// Call-ID of the caller's leg.
    #[serde(index = 3)]
    pub call_id_a: SmolStr,
    /// Call-ID of the callee's leg, if one was tried.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub call_id_b: Option<Text>,
    /// The trunk's tenant.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// The trunk it is billed on.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub trunk: Option<Name>,
    /// Which account of that trunk.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub account: Option<u16>,
    /// The direction of the call.
    #[serde(index = 8)]
    pub direction: Direction,
    /// The parties.
    #[serde(index = 9)]
    pub facts: Arc<Facts>,
    /// The node that admitted it.
    #[serde(index = 10)]
    pub node_start: NodeId,
    /// The node that ended it.
    #[serde(index = 11)]
    pub node_end: NodeId,
    /// When the INVITE arrived.
    #[serde(index = 12)]
    pub started_at: WallTime,
    /// When 18x was relayed.
    #[serde(index = 13, skip_serializing_if = "Option::is_none")]
    pub ringing_at: Option<WallTime>,
    /// When it was answered.
    #[serde(index = 14, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<WallTime>,
    /// When it ended.
    #[serde(index = 15)]
    pub ended_at: WallTime,
    /// The final status of the INVITE.
    #[serde(index = 16)]
    pub sip_status: u16,
    /// Why it ended.
    #[serde(index = 17)]
    pub reason: SmolStr,
    /// The initiator of the hangup.
    #[serde(index = 18)]
    pub hangup_by: HangupBy,
    /// The gateway it left through or came from.
    #[serde(index = 19, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Name>,
    /// Every attempt.
    #[serde(index = 20, skip_serializing_if = "SmallVec::is_empty")]
    pub attempts: SmallVec<[CdrAttempt; 1]>,
    /// The last redirect that was followed.
    #[serde(index = 21, skip_serializing_if = "Option::is_none")]
    pub redirect: Option<Box<CdrRedirect>>,
    /// Codec of the caller's leg.
    #[serde(index = 22, skip_serializing_if = "Option::is_none")]
    pub codec_a: Option<SmolStr>,
    /// Codec of the callee's leg.
    #[serde(index = 23, skip_serializing_if = "Option::is_none")]
    pub codec_b: Option<SmolStr>,
    /// The quality of the RTP received from the caller.
    #[serde(index = 24, skip_serializing_if = "Option::is_none")]
    pub ingress_quality: Option<LegQuality>,
    /// The quality of the RTP received from the callee.
    #[serde(index = 25, skip_serializing_if = "Option::is_none")]
    pub egress_quality: Option<LegQuality>,
    /// Notable events during the call.
    #[serde(index = 26, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// The price of the call.
    #[serde(index = 27, skip_serializing_if = "Option::is_none")]
    pub price: Option<Box<Price>>,
    /// What the carrier charges for it, by the gateway's tariff. Since version 14.
    #[serde(index = 28, skip_serializing_if = "Option::is_none")]
    pub cost: Option<Box<Price>>,
    /// The trunk that was called, if another trunk called it.
    #[serde(index = 70, skip_serializing_if = "Option::is_none")]
    pub callee: Option<Box<CdrCallee>>,
    /// The id of `tenant`, unless that is the first of its name. Since version 16, as are those that follow.
    #[serde(index = 71, skip_serializing_if = "Option::is_none")]
    pub later_tenant: Option<Box<TenantId>>,
    /// Whose its parts are, if trunks of several owners took part.
    #[serde(index = 72, skip_serializing_if = "Option::is_none")]
    pub owners: Option<Box<CdrOwners>>,
    /// The caller's visits to queues.
    #[serde(index = 73, skip_serializing_if = "QueueVisits::is_empty")]
    pub queues: QueueVisits,
    /// The trunk of the member that the last attempt has called. Since version 18.
    #[serde(index = 74, skip_serializing_if = "Option::is_none")]
    pub member_trunk: Option<Name>,
    /// When the member that answered it transferred it. Since version 18.
    #[serde(index = 75, skip_serializing_if = "Option::is_none")]
    pub transferred_at: Option<WallTime>,
}

impl Cdr {
    /// The id of its tenant.
    pub fn tenant_id(&self) -> Option<TenantId> {
        self.later_tenant
            .as_deref()
            .cloned()
            .or_else(|| self.tenant.as_ref().map(TenantId::first))
    }

    /// Whether it is the second record of a call, that of the leg on which a trunk forwards it.
    pub fn is_forward(&self) -> bool {
        self.linked.is_some_and(|call| self.id == call.forwarded())
    }

    /// Milliseconds from answer to end; 0 if never answered. Never negative (I-30).
    pub fn duration_ms(&self) -> u64 {
        self.answered_at.map_or(0, |answered| {
            u64::try_from(self.ended_at.0 - answered.0).unwrap_or(0)
        })
    }

    /// The billed number. For an outbound call: the number in P-Charge-Info, else the caller ID. For a charged inbound
    /// call: the called number. `None` if a forwarding trunk pays.
    pub fn billing_number(&self) -> Option<&str> {
        let facts = &self.facts;
        let is_number = |text: &&str| {
            text.trim_start_matches('+')
                .starts_with(|c: char| c.is_ascii_digit())
        };
        match self.direction {
            Direction::Out => facts
                .charge_number
                .as_deref()
                .filter(is_number)
                .or(facts.presented.as_deref()),
            Direction::In => self.price.as_ref().map(|_| facts.to.as_str()),
            Direction::Forward => None,
        }
    }

    /// The caller ID that the called trunk was shown, if another trunk called it.
    pub fn callee_caller_id(&self) -> Option<&str> {
        let is_withheld = self.callee.as_ref()?.is_withheld;
        let presented = if is_withheld {
            None
        } else {
            self.facts.presented.as_deref()
        };
        Some(presented.unwrap_or(Facts::WITHHELD))
    }

    /// The call as tariffs see it.
    pub fn rated(&self) -> Rated<'_> {
        let call = self
            .facts
            .rated(self.direction, self.answered_at.unwrap_or(self.started_at));
        Rated {
            lasted_ms: self.answered_at.map(|_| self.duration_ms()),
            ..call
        }
    }

    /// Whether the last attempt has the 200 of a flow or a bot, because its own target was still ringing.
    pub fn ends_while_flow_rings(&self) -> bool {
        let Some((last, earlier)) = self.attempts.split_last() else {
            return false;
        };
        if last.ended_at != Some(self.ended_at) || last.status != Some(200) {
            return false;
        }
        let Some(answered_at) = self.answered_at else {
            return self.is_forward();
        };
        let is_application = |attempt: &CdrAttempt| {
            matches!(attempt.target.split(':').next(), Some("flow" | "stream"))
        };
        answered_at < self.ended_at
            && !is_application(last)
            && !last.target.starts_with("call:")
            && earlier.iter().any(is_application)
    }

    /// The gateway that charges for the call. A forwarded leg is charged in its own record.
    pub fn carrier(&self) -> Option<&Name> {
        let is_forwarded = self
            .attempts
            .last()
            .is_some_and(|attempt| attempt.forwarded_by.is_some());
        let last = self
            .attempts
            .last()
            .map_or(self.gateway.as_ref(), |attempt| attempt.gateway.as_ref());
        match self.direction {
            Direction::In => self.gateway.as_ref(),
            Direction::Out if is_forwarded => None,
            Direction::Out | Direction::Forward => last,
        }
    }

    /// The destination's name, by the trunk's tariff or else the gateway's.
    pub fn destination(&self) -> Option<&str> {
        [&self.price, &self.cost]
            .into_iter()
            .flatten()
            .find_map(|charge| charge.destination.as_deref())
    }

    /// Sets price and cost by the tariffs of the trunk and the gateway.
    pub fn rate(&mut self, resources: &Resources) {
        self.rate_by(trunk::Matching::default(), |scope, _| {
            resources.tariff_of(scope)
        });
        self.drop_incoming_price_without_gateway();
    }

    /// Only a call from a gateway has an incoming rate. A transfer or a placed call that leads to a flow or a bot has none.
    pub fn drop_incoming_price_without_gateway(&mut self) {
        if self.direction == Direction::In && self.gateway.is_none() {
            self.price = None;
        }
    }

    /// The same with the tariff that `tariff_of` gives for a trunk or gateway and the rated number.
    pub fn rate_by<'t>(
        &mut self,
        matching: trunk::Matching,
        tariff_of: impl Fn(&Scope, &str) -> Option<Pricing<'t>>,
    ) {
        let call = Rated {
            matching,
            ..self.rated()
        };
        let price = |scope: Option<Scope>| tariff_of(&scope?, call.to)?.price(call).map(Box::new);
        let trunk_price = price(self.trunk.clone().map(Scope::Trunk));
        let cost = price(self.carrier().cloned().map(Scope::Gateway));
        self.price = trunk_price;
        self.cost = cost;
    }

    /// Removes the fields that a cluster below version 14 can't store.
    pub fn drop_new_fields(&mut self) {
        self.cost = None;
        self.callee = None;
        if let Some(price) = &mut self.price {
            price.billed_s = None;
            price.destination = None;
        }
        for attempt in &mut self.attempts {
            attempt.gateway = None;
            attempt.ringing_at = None;
            attempt.forwarded_by = None;
        }
    }

    /// The record of a call that ended. `nodes` are those that admitted and ended it; `call_id_b` counts only where
    /// the call's own record names no Call-ID of the callee's leg.
    pub fn ended(
        record: &CallRecord,
        end: &End,
        call_id_b: Option<Text>,
        nodes: (NodeId, NodeId),
    ) -> Cdr {
        let mut cdr = Cdr::begin(record.id, &record.admit, nodes);
        let answered = match &record.phase {
            // Ignore an answer that was committed after the caller had been refused.
            Phase::Answered { confirm, .. } if end.status < 300 => Some(confirm),
            Phase::Answered { .. } | Phase::Ringing { .. } => None,
        };
        cdr.call_id_b = record.egress_call_id().cloned().or(call_id_b);
        // The times come from the clocks of several nodes, so each is clamped to the one before it (I-30).
        cdr.ringing_at = record.ringing_at.map(|at| at.max(cdr.started_at));
        cdr.answered_at = answered.map(|confirm| {
            confirm
                .answered_at
                .max(cdr.ringing_at.unwrap_or(cdr.started_at))
        });
        cdr.ended_at = end
            .at
            .max(cdr.answered_at.or(cdr.ringing_at).unwrap_or(cdr.started_at));
        if planted("bill-negative") {
            cdr.ended_at = end.at;
        }
        let transferred_at = record.attempts.last().and_then(|last| last.transferred_at);
        cdr.transferred_at = transferred_at.map(|at| at.min(cdr.ended_at));
        cdr.sip_status = end.status;
        cdr.reason = end.reason.clone();
        cdr.hangup_by = end.by;
        let last = record.attempts.len().saturating_sub(1);
        let attempts = record.attempts.iter().enumerate();
        cdr.attempts = attempts
            .map(|(i, tried)| cdr.attempt(tried, (i == last).then_some(end.status)))
            .collect();
        cdr.redirect = record.attempts.iter().rev().find_map(|tried| {
            let by = tried.redirected.as_ref()?;
            Some(Box::new(CdrRedirect {
                server: by.server.clone(),
                to: tried.uri.to_string(),
                rule: by.rule.clone(),
                forwarded: by.reauthorized,
            }))
        });
        // A forwarded leg has its own CDR, so its attempts are skipped here.
        let mut own_attempts = record.attempts.iter().filter(|tried| !is_forwarded(tried));
        if cdr.trunk.is_none() {
            if let Some((trunk, account)) = record.attempts.iter().rev().find_map(incoming_payer) {
                cdr.trunk = Some(trunk.clone());
                cdr.account = account;
            }
        } else if cdr.gateway.is_none()
            && let Some(last) = own_attempts.next_back()
            && let Party::Gateway { name } = &last.party
        {
            cdr.gateway = Some(name.clone());
        }
        if let Some(confirm) = answered {
            let to_caller = &confirm.ingress.local_sdp;
            let from_callee = &confirm.egress.remote_sdp;
            cdr.codec_a = sdp::first_codec(to_caller).map(SmolStr::new);
            // With direct media, the caller gets the callee's SDP.
            cdr.codec_b = if from_callee == to_caller {
                cdr.codec_a.clone()
            } else {
                sdp::first_codec(from_callee).map(SmolStr::new)
            };
        }
        let attempts = record.attempts.iter();
        cdr.callee = CdrCallee::among(
            &record.admit,
            attempts.flat_map(|tried| tried.delivered_by.iter().chain(tried.party.trunk())),
        );
        cdr.ingress_quality = end.ingress_quality;
        cdr.egress_quality = end.egress_quality;
        cdr.events = end.events.clone();
        let service_events = record.services.iter().flat_map(|services| &services.events);
        for event in record.events.iter().chain(service_events) {
            if !cdr.events.contains(event) {
                cdr.events.push(event.clone());
            }
        }
        cdr.queues = record.queues.clone();
        let outcome = if end.by == HangupBy::Caller {
            QueueOutcome::Abandoned
        } else {
            QueueOutcome::Ended
        };
        cdr.queues.end(outcome, cdr.ended_at);
        let is_added = |side| {
            record
                .transfers
                .as_ref()
                .is_some_and(|transfers| transfers.added(side).is_some())
        };
        if Side::BOTH.into_iter().any(is_added) {
            cdr.events.push(CdrEvent::Transferred.name().to_owned());
        }
        cdr
    }

    /// The record of a live call up to `now`. Its current attempt and its visit to a queue have no end.
    pub fn so_far(record: &CallRecord, now: WallTime, node: NodeId) -> Cdr {
        let end = End {
            status: 200,
            reason: SmolStr::default(),
            by: HangupBy::System,
            at: now,
            ingress_quality: None,
            egress_quality: None,
            events: Vec::new(),
            owed: None,
        };
        let mut cdr = Cdr::ended(record, &end, None, (node, node));
        cdr.queues = record.queues.clone();
        if let (Some(attempt), Some(tried)) = (cdr.attempts.last_mut(), record.attempts.last())
            && tried.ended.is_none()
        {
            attempt.status = None;
            attempt.ended_at = None;
        }
        cdr
    }

    /// An attempt of this call. `status` is its result if it was in progress at the call's end.
    fn attempt(&self, tried: &Tried, status: Option<u16>) -> CdrAttempt {
        let ended_at = tried.ended.map_or(self.ended_at, |end| end.at);
        CdrAttempt {
            target: tried.uri.clone(),
            status: tried.ended.map(|end| end.status).or(status),
            started_at: tried.started_at,
            ended_at: Some(ended_at),
            gateway: match &tried.party {
                Party::Gateway { name } => Some(name.clone()),
                Party::Trunk { .. } => None,
            },
            ringing_at: self
                .ringing_at
                .filter(|at| (tried.started_at..=ended_at).contains(at)),
            forwarded_by: tried
                .forwarded
                .as_ref()
                .map(|forwarded| forwarded.trunk.clone()),
            keys: tried.keys.clone(),
            member: tried.member.clone(),
        }
    }

    /// The CDR of the leg on which a trunk forwarded this call; `cdr` is the original call's. It starts with the first
    /// forwarded INVITE and belongs to that trunk. `by_callee`: the answer time is the callee's, not the IVR's.
    pub fn forwarding(record: &CallRecord, cdr: &Cdr, by_callee: bool) -> Option<Cdr> {
        let first = record.attempts.iter().position(is_forwarded)?;
        let last = record.attempts.iter().rfind(|tried| is_forwarded(tried))?;
        let forwarded = last.forwarded.as_ref()?;
        let attempts = record
            .attempts
            .iter()
            .zip(&cdr.attempts)
            .filter(|(tried, _)| is_forwarded(tried));
        let attempts: SmallVec<[CdrAttempt; 1]> =
            attempts.map(|(_, attempt)| attempt.clone()).collect();
        let is_last_forwarded = record.attempts.last().is_some_and(is_forwarded);
        let mut answered_at = if is_last_forwarded {
            cdr.answered_at
        } else {
            None
        };
        if by_callee {
            let answer = if record.is_in_flow() {
                None
            } else {
                last.ended
            };
            answered_at = answered_at
                .zip(answer)
                .map(|(first, own)| own.at.clamp(first, cdr.ended_at.max(first)));
        }
        let started_at = record.attempts.get(first)?.started_at;
        // Unless it was answered, it ended with its last attempt.
        let last_attempt = attempts.last()?;
        let (ended_at, sip_status) = match (answered_at, last_attempt.ended_at, last_attempt.status)
        {
            (None, Some(at), Some(status)) => (at.max(started_at), status),
            _ => (cdr.ended_at, cdr.sip_status),
        };
        let mut facts = Facts {
            to: SmolStr::new(&forwarded.called),
            routing_number: forwarded.routing_number.clone(),
            rating: forwarded.rating.clone(),
            ..Facts::clone(&cdr.facts)
        };
        if record.admit.caller.private {
            facts.presented = Some(Facts::WITHHELD.into());
        }
        Some(Cdr {
            id: cdr.id.forwarded(),
            linked: Some(cdr.id),
            tenant: forwarded.tenant.clone(),
            trunk: Some(forwarded.trunk.clone()),
            account: None,
            direction: Direction::Forward,
            facts: Arc::new(facts),
            started_at,
            ringing_at: cdr
                .ringing_at
                .filter(|at| (started_at..=ended_at).contains(at)),
            answered_at,
            ended_at,
            sip_status,
            gateway: match &last.party {
                Party::Gateway { name } => Some(name.clone()),
                Party::Trunk { .. } => None,
            },
            attempts,
            callee: None,
            queues: QueueVisits::default(),
            member_trunk: None,
            transferred_at: None,
            events: pause::for_later_start(&cdr.events, cdr.started_at, started_at),
            ..cdr.clone()
        })
    }

    /// The CDR of a call that a limit refused at admission.
    pub fn limited(
        id: CallId,
        admit: &Admit,
        limited: &Limited,
        resources: &Resources,
        node: NodeId,
    ) -> Cdr {
        let refusal = limit::refusal(limited, resources, &admit.plan);
        let mut cdr = Cdr::begin(id, admit, (node, node));
        cdr.sip_status = refusal.status;
        cdr.reason = refusal.text.into();
        if limited.egress {
            cdr.callee = CdrCallee::full(admit);
        }
        cdr
    }

    /// The record of a call that policy refused.
    pub fn refused(id: CallId, refuse: &Refuse, node: NodeId) -> Cdr {
        let mut cdr = Cdr::empty(
            id,
            &refuse.party,
            Arc::new(refuse.facts.clone()),
            refuse.started_at,
            (node, node),
        );
        cdr.tenant = refuse.tenant.clone();
        cdr.sip_status = refuse.status;
        cdr.reason = SmolStr::new(&refuse.reason);
        cdr
    }

    fn begin(id: CallId, admit: &Admit, nodes: (NodeId, NodeId)) -> Cdr {
        let mut cdr = Cdr::empty(
            id,
            &admit.party,
            admit.facts.clone(),
            admit.started_at,
            nodes,
        );
        cdr.tenant = admit.plan.tenant.clone();
        cdr.direction = admit.plan.direction;
        if let Some((name, account)) = admit.billed_on() {
            cdr.trunk = Some(name.clone());
            cdr.account = account;
        }
        cdr
    }

    fn empty(
        id: CallId,
        party: &Party,
        facts: Arc<Facts>,
        at: WallTime,
        nodes: (NodeId, NodeId),
    ) -> Cdr {
        let (trunk, account, gateway) = match party {
            Party::Trunk { name, account } => (Some(name.clone()), *account, None),
            Party::Gateway { name } => (None, None, Some(name.clone())),
        };
        Cdr {
            id,
            linked: facts.link.map(|link| link.call),
            call_id_a: facts.call_id.clone(),
            call_id_b: None,
            tenant: None,
            direction: if trunk.is_some() {
                Direction::Out
            } else {
                Direction::In
            },
            trunk,
            account,
            facts,
            node_start: nodes.0,
            node_end: nodes.1,
            started_at: at,
            ringing_at: None,
            answered_at: None,
            ended_at: at,
            sip_status: 500,
            reason: SmolStr::default(),
            hangup_by: HangupBy::System,
            gateway,
            attempts: SmallVec::new(),
            redirect: None,
            codec_a: None,
            codec_b: None,
            ingress_quality: None,
            egress_quality: None,
            events: Vec::new(),
            callee: None,
            later_tenant: None,
            owners: None,
            queues: QueueVisits::default(),
            member_trunk: None,
            transferred_at: None,
            price: None,
            cost: None,
        }
    }
}

/// The trunk that pays the incoming rate if this attempt takes the call, and its account.
fn incoming_payer(tried: &Tried) -> Option<(&Name, Option<u16>)> {
    // A forwarded leg has a CDR of its own, so the trunk that was called before pays. Only a member on an outside number
    // may have no earlier attempt. A redirect can lead to the members of any trunk.
    let is_called_directly = tried.delivered_by.is_some() && tried.redirected.is_none();
    if is_forwarded(tried) && !is_called_directly {
        return None;
    }
    let trunk = tried.delivered_by.as_ref().or(tried.party.trunk())?;
    Some((trunk, tried.party.account_at(trunk)))
}

fn is_forwarded(tried: &Tried) -> bool {
    tried.forwarded.is_some()
}
