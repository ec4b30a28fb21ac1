//! The replicated record of a live call, and the effect of each committed change on it.
//!
//! `State::apply` and `Call::restore` share this code, so a new owner sees exactly what was committed.

use crate::services::{QueuePlace, ServiceRecord};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use dialog::Text;
use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;
use trunk::{Forwarded, Name, Party, Plan, Redirected, Scope, Slot, SlotList, SmolStr, Target};

use crate::conversation::linked_call;
use crate::id::{CallId, Epoch, HomeId};
use crate::transfers::{Replacement, TransferRecord};
use crate::{
    Admit, Attempt, AttemptEnd, Challenged, Change, Confirm, Dismissal, Facts, Flow, ForeignStream,
    IvrState, LegState, Mark, MenuKey, OwnInvite, PendingInvite, Progress, QueueOutcome,
    QueueVisits, Rehome, Retry, Side, Update,
};

/// The phase of a call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Phase {
    /// Admitted, not answered: the early dialogs of the current attempt, and whether the caller gave up.
    Ringing {
        /// Early dialogs by arrival.
        early: Vec<Progress>,
        /// The caller's CANCEL was committed.
        cancelled: bool,
    },
    /// Answered.
    Answered {
        /// The answer, as later updates left it.
        confirm: Box<Confirm>,
        /// Whether the caller's ACK came.
        acked: bool,
    },
}

/// One attempt, as the CDR will list it.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Tried {
    /// The target's index in the plan.
    #[serde(index = 1)]
    pub target: u16,
    /// The party of the target.
    #[serde(index = 2)]
    pub party: Party,
    /// The Request-URI.
    #[serde(index = 3)]
    pub uri: SmolStr,
    /// The redirect that led to it.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub redirected: Option<Box<Redirected>>,
    /// The payer of the leg, if that is not the caller.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<Box<Forwarded>>,
    /// When it began.
    #[serde(index = 6)]
    pub started_at: WallTime,
    /// The result; absent while the attempt is in progress.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub ended: Option<AttemptEnd>,
    /// The caller's inputs to its menus, if it is a flow. Since version 17.
    #[serde(index = 30, skip_serializing_if = "Option::is_none")]
    pub keys: Option<Box<[MenuKey]>>,
    /// The member that was chosen or called. Since version 17.
    #[serde(index = 20, skip_serializing_if = "Option::is_none")]
    pub member: Option<Name>,
    /// As in [`Target::delivered_by`]. Since version 18.
    #[serde(index = 31, skip_serializing_if = "Option::is_none")]
    pub delivered_by: Option<Name>,
    /// As in [`Target::agent`]. Since version 18, as is the next.
    #[serde(index = 32, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Name>,
    /// When its member transferred the call.
    #[serde(index = 33, skip_serializing_if = "Option::is_none")]
    pub transferred_at: Option<WallTime>,
}

impl Tried {
    /// Whether its host timed out, was unreachable or sent 503, so that the target's next host is tried (RFC 3263 §4.3).
    pub fn has_host_failed(&self) -> bool {
        self.ended
            .is_some_and(|end| matches!(end.status, 408 | 503))
    }

    /// The trunk that forwards the call, or else the called one.
    fn trunk(&self) -> Option<&Name> {
        match &self.forwarded {
            Some(forwarded) => Some(&forwarded.trunk),
            None => self.party.trunk(),
        }
    }

    fn has_failed(&self) -> bool {
        self.ended.is_some_and(|end| end.status >= 300)
    }
}

/// The commit times from which a call's deadlines count, in cluster time: the nodes' wall clocks differ and can jump.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moments {
    /// The current attempt.
    pub attempt: ClusterTime,
    /// The answer.
    pub answered: ClusterTime,
    /// The caller's leg, as it is now.
    pub ingress: ClusterTime,
    /// The callee's leg, as it is now.
    pub egress: ClusterTime,
}

impl Moments {
    fn leg(&mut self, side: Side) -> &mut ClusterTime {
        match side {
            Side::Ingress => &mut self.ingress,
            Side::Egress => &mut self.egress,
        }
    }
}

/// The replicated record of a live call.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct CallRecord {
    /// The call's id.
    #[serde(index = 1)]
    pub id: CallId,
    /// The home that its peers see.
    #[serde(index = 2)]
    pub home: HomeId,
    /// The epoch of that home when it was admitted.
    #[serde(index = 3)]
    pub epoch: Epoch,
    /// The admission. The targets are dropped at the answer, the INVITE at its ACK.
    #[serde(index = 4)]
    pub admit: Arc<Admit>,
    /// Every attempt so far; the last is the current one.
    #[serde(index = 5, skip_serializing_if = "SmallVec::is_empty")]
    pub attempts: SmallVec<[Tried; 1]>,
    /// The number of the current attempt (retries at one target count too).
    #[serde(index = 6)]
    pub attempt: u16,
    /// A Session-Expires demanded by the current target.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub session_expires: Option<u32>,
    /// The current target's challenge, which its INVITE answers; of an answered call, the callee's.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub challenge: Option<Box<Challenged>>,
    /// The slots that it holds now.
    #[serde(index = 9, skip_serializing_if = "SmallVec::is_empty")]
    pub slots: SlotList,
    /// When 18x was first relayed.
    #[serde(index = 10, skip_serializing_if = "Option::is_none")]
    pub ringing_at: Option<WallTime>,
    /// The current phase.
    #[serde(index = 11)]
    pub phase: Phase,
    /// The commit times for its deadlines.
    #[serde(index = 12)]
    pub moments: Moments,
    /// Upper bounds of its SRTP packet indices.
    #[serde(index = 13, skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<Mark>,
    /// The IVR state, while an IVR flow handles the call.
    #[serde(index = 14, skip_serializing_if = "Option::is_none")]
    pub ivr: Option<Box<IvrState>>,
    /// Its transfers.
    #[serde(index = 15, skip_serializing_if = "Option::is_none")]
    pub transfers: Option<Box<TransferRecord>>,
    /// The Call-ID of the callee's original leg, once that has been replaced.
    #[serde(index = 16, skip_serializing_if = "Option::is_none")]
    pub replaced_call_id: Option<Text>,
    /// Its recordings, listeners and orders.
    #[serde(index = 17, skip_serializing_if = "Option::is_none")]
    pub services: Option<Box<ServiceRecord>>,
    /// The re-INVITE that is being passed from one leg to the other.
    #[serde(index = 18, skip_serializing_if = "Option::is_none")]
    pub reinvite: Option<Box<PendingInvite>>,
    /// Its events so far, but for those of its services. Since version 16, as are those that follow.
    #[serde(index = 19, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// An order of the API that has led to an attempt, until its decision is among the services.
    #[serde(index = 20, skip_serializing_if = "Option::is_none")]
    pub order: Option<u64>,
    /// Its visits to queues.
    #[serde(index = 21, skip_serializing_if = "QueueVisits::is_empty")]
    pub queues: QueueVisits,
    /// The streams of earlier calls that arrive at its ports. Since version 17.
    #[serde(index = 22, skip_serializing_if = "Vec::is_empty")]
    pub foreign: Vec<ForeignStream>,
    /// The requests that are owed to callees without a leg. Since version 17.
    #[serde(index = 23, skip_serializing_if = "Vec::is_empty")]
    pub dismissals: Vec<Dismissal>,
    /// At most one for each side. Since version 17.
    #[serde(index = 24, skip_serializing_if = "Vec::is_empty")]
    pub own_invites: Vec<OwnInvite>,
    /// The flow of the caller's INVITE, if that has taken the place of the admitted one. Since version 18.
    #[serde(index = 25, skip_serializing_if = "Option::is_none")]
    pub retry_flow: Option<Box<Flow>>,
}

impl CallRecord {
    /// The record of a call admitted at `at`, whose first attempt goes to `target` of its plan.
    pub fn admitted(
        id: CallId,
        home: HomeId,
        epoch: Epoch,
        admit: Arc<Admit>,
        target: u16,
        at: ClusterTime,
    ) -> CallRecord {
        let mut record = CallRecord {
            id,
            home,
            epoch,
            attempts: SmallVec::new(),
            attempt: 0,
            session_expires: None,
            challenge: None,
            slots: SlotList::new(),
            ringing_at: None,
            phase: Phase::Ringing {
                early: Vec::new(),
                cancelled: false,
            },
            moments: Moments {
                attempt: at,
                ..Moments::default()
            },
            marks: Vec::new(),
            ivr: None,
            transfers: None,
            replaced_call_id: None,
            services: None,
            reinvite: None,
            events: Vec::new(),
            order: None,
            queues: QueueVisits::default(),
            foreign: Vec::new(),
            own_invites: Vec::new(),
            retry_flow: None,
            dismissals: Vec::new(),
            admit,
        };
        record.start_attempt(target, record.admit.started_at);
        record
    }

    /// Moves the call to another home. A wildcard address (`0.0.0.0`) does not identify a machine, so it must not be
    /// mistaken for the new home's.
    pub fn adopt(&mut self, home: HomeId, epoch: Epoch) {
        self.home = home;
        self.epoch = epoch;
        let forget = |local: &mut SocketAddr| {
            if local.ip().is_unspecified() {
                local.set_port(0);
            }
        };
        if self.admit.ingress.local.ip().is_unspecified() {
            forget(&mut Arc::make_mut(&mut self.admit).ingress.local);
        }
        if let Phase::Answered { confirm, .. } = &mut self.phase {
            forget(&mut confirm.ingress.flow.local);
            forget(&mut confirm.egress.flow.local);
        }
    }

    /// Applies a change that was committed at `at`. `granted` is the target that `apply` chose, for an `Attempt`.
    pub fn apply(&mut self, change: &Change, granted: Option<u16>, at: ClusterTime) {
        match change {
            Change::Attempt(attempt) => self.apply_attempt(attempt, granted, at),
            Change::Progress(progress) => self.apply_progress(progress),
            Change::Cancel(_) => {
                if let Phase::Ringing { cancelled, .. } = &mut self.phase {
                    *cancelled = true;
                    if planted("cancel-forgotten") {
                        *cancelled = false;
                    }
                }
            }
            Change::Confirm(confirm) => self.apply_confirm(confirm, at),
            Change::Acked(sdp) => {
                if let Phase::Answered { acked, confirm } = &mut self.phase {
                    *acked = true;
                    if let Some(sdp) = sdp {
                        confirm.ingress.remote_sdp = sdp.clone();
                    }
                    if self.ivr.is_none() {
                        // An answered call keeps at most 2 KiB. An IVR may still need the INVITE to dial.
                        Arc::make_mut(&mut self.admit).invite = Bytes::new();
                    }
                }
            }
            Change::Update(_) if planted("update-forgotten") => {}
            Change::Update(update) => self.apply_update(update, at),
            Change::Advance(side, reserved_to) => self.apply_advance(*side, *reserved_to),
            Change::Rehome(rehome) => self.apply_rehome(rehome),
            Change::Mark(mark) => mark.note(&mut self.marks),
            Change::Ivr(ivr) => self.apply_ivr(ivr, at),
            Change::Services(services) => {
                self.order
                    .take_if(|order| services.orders.iter().any(|done| done.id == *order));
                let began = self.services.as_ref().map_or(at, |services| services.began);
                self.services = Some(Box::new(ServiceRecord {
                    began,
                    ..ServiceRecord::clone(services)
                }));
            }
            Change::Tagged(tag) => self.facts_mut().tag_answer = Some(tag.clone()),
            Change::Warned(warning) => self.facts_mut().warnings.push(warning.clone()),
            Change::Transfers(transfers) => self.transfers = Some(transfers.clone()),
            Change::Replace(replacement) => self.apply_replacement(replacement, at),
            Change::Reinvite(pending) => self.reinvite.clone_from(pending),
            Change::Event(event) if self.events.contains(event) => {}
            Change::Event(event) => self.events.push(event.clone()),
            Change::Foreign(stream) => self.foreign.push(*stream),
            Change::Dismissals(all) => self.dismissals.clone_from(all),
            &Change::OwnInvite(side, cseq) => {
                self.own_invites.retain(|invite| invite.side != side);
                self.own_invites.push(OwnInvite { side, cseq, at });
            }
            Change::Retry(retry) => self.apply_retry(retry, at),
            Change::Proof(_) => {}
            Change::Identified(identified) => identified.apply(Arc::make_mut(&mut self.admit)),
            Change::Moved(side, remote) => {
                if let Some(leg) = self.leg(*side) {
                    leg.flow.remote = *remote;
                }
            }
            Change::Latched(side, latched) => {
                if let Some(leg) = self.leg(*side) {
                    leg.latched = *latched;
                }
            }
            // The CDR and the closing row are made from the record as it is.
            Change::End(_) => {}
        }
    }

    /// Whether an IVR has answered the caller and no callee has answered yet.
    pub fn is_in_flow(&self) -> bool {
        matches!(&self.phase, Phase::Answered { confirm, .. } if confirm.egress.flow.is_of_application())
    }

    /// The trunks that the call has been offered to, or that have forwarded it or delivered it to a member, in the
    /// order of its attempts.
    pub fn called_trunks(&self) -> impl Iterator<Item = &Name> {
        self.attempts
            .iter()
            .flat_map(|tried| tried.delivered_by.iter().chain(tried.trunk()))
    }

    /// The trunk of the member that the last attempt has called.
    pub fn member_trunk(&self) -> Option<&Name> {
        let member = self.attempts.last()?.member.as_ref()?;
        // A group's own attempt names the member too, and an agent's redirect may lead to other trunks.
        let attempts = self.attempts.iter().rev();
        let first = attempts
            .take_while(|tried| {
                tried.member.as_ref() == Some(member) && !tried.uri.starts_with("group:")
            })
            .last()?;
        // The trunk of a member on an outside number forwards the call to it.
        first.party.trunk().or(first.trunk())
    }

    /// The caller's place, if it is in a queue.
    pub fn queue(&self) -> Option<&QueuePlace> {
        self.ivr.as_ref()?.queue.as_deref()
    }

    /// Whether it holds slots for a target, beside the caller's.
    pub fn has_target_slots(&self) -> bool {
        self.slots
            .iter()
            .any(|slot| !self.admit.plan.slots.contains(slot))
    }

    /// The slots that become free with this state of the IVR: a caller that waits in a queue holds none for a target.
    /// No step keeps a member that it does not call.
    pub fn slots_released_in(&self, ivr: &IvrState) -> Vec<Slot> {
        if planted("agent-stays-busy") && self.member().is_some() {
            return Vec::new();
        }
        let is_unneeded = |slot: &Slot| {
            slot.member().is_some()
                || (ivr.queue.is_some() && !self.admit.plan.slots.contains(slot))
        };
        self.slots
            .iter()
            .filter(|slot| !ivr.connecting && is_unneeded(slot))
            .cloned()
            .collect()
    }

    /// A caller keeps its place for as long as it stays in one step.
    fn apply_ivr(&mut self, ivr: &IvrState, at: ClusterTime) {
        self.queues.follow(self.ivr.as_deref(), ivr, at);
        if let Some(note) = &ivr.note {
            note.apply(ivr.flow.as_str(), &mut self.attempts);
        }
        let before = self.ivr.as_ref().filter(|before| {
            (&before.flow, before.flows, before.step) == (&ivr.flow, ivr.flows, ivr.step)
        });
        let granted = self
            .ivr
            .as_ref()
            .and_then(|before| before.place_granted_at(ivr));
        let joined = before
            .and_then(|before| before.queue.as_ref())
            .map_or(granted.unwrap_or(at), |queue| queue.since);
        let released = self.slots_released_in(ivr);
        let mut ivr = IvrState {
            since: at,
            granted_place: None,
            ..ivr.clone()
        };
        if let Some(place) = &mut ivr.queue {
            place.since = joined;
        }
        self.slots.retain(|slot| !released.contains(slot));
        self.ivr = Some(Box::new(ivr));
    }

    /// Whether exactly one early dialog has SDP, and the caller cannot have received other SDP before it, either from
    /// an earlier attempt or from an owner between the first and that of `epoch`.
    pub fn has_single_early_sdp(&self, epoch: Epoch) -> bool {
        let (Phase::Ringing { early, .. }, [before @ .., current]) =
            (&self.phase, &self.attempts[..])
        else {
            return false;
        };
        let rang_before =
            !before.is_empty() && self.ringing_at.is_some_and(|at| at <= current.started_at);
        // An attempt that was lost with its home ends with 503.
        let may_be_adopted = before
            .iter()
            .any(|tried| tried.ended.is_some_and(|end| end.status == 503));
        let described = early
            .iter()
            .filter(|progress| progress.sdp.is_some())
            .count();
        described == 1 && !rang_before && !may_be_adopted && epoch.0 <= self.epoch.0 + 1
    }

    /// The last attempts that went to the current one's target in a row: they are one call there. A flow's attempt that
    /// was cancelled after a move ends such a row, since its target then gets a new call.
    pub fn series(&self) -> &[Tried] {
        let target = self.attempts.last().map(|current| current.target);
        let mut count = self
            .attempts
            .iter()
            .rev()
            .take_while(|tried| Some(tried.target) == target)
            .count();
        if let Some(lost) = self.ivr.as_ref().and_then(|ivr| ivr.lost_attempt)
            && lost < self.attempt
        {
            count = count.min(usize::from(self.attempt - lost));
        }
        &self.attempts[self.attempts.len() - count..]
    }

    /// The number of times that the current host of the current target has refused an offer with 488.
    pub fn refusals(&self) -> u8 {
        let before = self.series().iter().rev().skip(1);
        let at_host = before.take_while(|tried| !tried.has_host_failed());
        let refused = at_host.filter(|tried| tried.ended.is_some_and(|end| end.status == 488));
        u8::try_from(refused.count()).unwrap_or(u8::MAX)
    }

    /// The number of the first attempt of the [series](CallRecord::series).
    pub fn first_attempt(&self) -> u16 {
        let before = self.series().len().saturating_sub(1);
        self.attempt
            .saturating_sub(u16::try_from(before).unwrap_or(u16::MAX))
    }

    /// The target that the current attempt goes to; absent once answered.
    pub fn target(&self) -> Option<&Target> {
        let tried = self.attempts.last()?;
        self.admit.plan.targets.get(usize::from(tried.target))
    }

    /// The Call-ID of the callee's leg, once a response of the callee named it.
    pub fn egress_call_id(&self) -> Option<&Text> {
        match &self.phase {
            Phase::Answered { confirm, .. } => Some(
                self.replaced_call_id
                    .as_ref()
                    .unwrap_or(&confirm.egress.dialog.call_id),
            ),
            Phase::Ringing { early, .. } => early.last().map(|progress| &progress.dialog.call_id),
        }
    }

    /// The trunks whose rate windows count a call that is forwarded to `target`, and have not counted this one yet.
    pub fn uncounted<'a>(&self, target: &'a Target) -> impl Iterator<Item = &'a Name> {
        uncounted(&self.admit.plan, &self.attempts, target)
    }

    /// Whether an attempt at `target` of its plan goes on with the call that its party was last offered: with credentials,
    /// at another host, from another address, or after a redirect.
    pub fn continues_at(&self, attempt: &Attempt, at: u16, target: &Target) -> bool {
        fn number(forwarded: Option<&Forwarded>) -> Option<&str> {
            forwarded.map(|leg| leg.called.as_str())
        }
        let Some(last) = self.attempts.last() else {
            return false;
        };
        // Of the targets that a flow or a look-up has just added, each is a new call.
        let is_added = usize::from(at.saturating_sub(attempt.from_target)) < attempt.onward.len();
        last.party == target.party
            && number(last.forwarded.as_deref()) == number(target.forwarded.as_deref())
            && (!is_added || target.redirected.is_some() || target.from_former_source.is_some())
    }

    /// The member whose slot it holds.
    pub fn member(&self) -> Option<&Name> {
        self.slots.iter().find_map(Slot::member)
    }

    /// Gives the current target, a group, the slots of the member that it has chosen.
    pub fn assign_member(&mut self, slots: &[Slot]) {
        let Some(tried) = self.attempts.last_mut() else {
            return;
        };
        let plan = &mut Arc::make_mut(&mut self.admit).plan;
        if let Some(group) = plan.targets.get_mut(usize::from(tried.target)) {
            group.add_slots(slots);
            tried.member = group.member().cloned();
        }
        self.slots = slots_for(plan, tried.target);
    }

    /// Gives up a slot of the current target.
    pub fn give_up(&mut self, slot: &Slot) {
        self.slots.retain(|held| held != slot);
    }

    /// The slots that the call would hold on `target` of its plan.
    pub fn slots_for(&self, target: u16) -> SlotList {
        slots_for(&self.admit.plan, target)
    }

    /// The trunk or gateway at the end of a side's present leg; `None` if that leads to another call or to a flow.
    pub fn party(&self, side: Side) -> Option<&Party> {
        let added = self
            .transfers
            .as_ref()
            .and_then(|transfers| transfers.added(side));
        match (added, side) {
            (Some(added), _) => added.party.as_ref(),
            (None, Side::Ingress) => {
                (!self.admit.ingress.is_internal()).then_some(&self.admit.party)
            }
            (None, Side::Egress) if self.is_in_flow() => None,
            (None, Side::Egress) => self.attempts.last().map(|tried| &tried.party),
        }
    }

    /// The slots that become free when the leg of a side is replaced as in `transfers`. A new leg of the same party keeps them, and
    /// a slot that both legs of one trunk share stays for the other leg.
    pub fn slots_released_by(&self, side: Side, transfers: &TransferRecord) -> Vec<Slot> {
        if planted("transferor-keeps-channel") {
            return Vec::new();
        }
        let remaining = self.party(side.other()).map(Party::name);
        let is_of_side =
            |slot: &Slot| (slot.side == trunk::Side::Ingress) == (side == Side::Ingress);
        let is_shared = |slot: &Slot| {
            let is_channel = matches!(slot.scope, Scope::Trunk(_) | Scope::Gateway(_));
            let mut of_parties = self.slots.iter().filter(|held| held.member().is_none());
            is_channel && Some(slot.scope.name()) == remaining && of_parties.all(is_of_side)
        };
        let leaves = transfers
            .added(side)
            .is_some_and(|added| added.party.is_none());
        self.slots
            .iter()
            .filter(|slot| {
                leaves && (remaining.is_none() || (is_of_side(slot) && !is_shared(slot)))
            })
            .cloned()
            .collect()
    }

    fn start_attempt(&mut self, target: u16, at: WallTime) {
        self.slots = self.slots_for(target);
        if let Some(chosen) = self.admit.plan.targets.get(usize::from(target)) {
            self.attempts.push(Tried {
                target,
                party: chosen.party.clone(),
                uri: SmolStr::new(&chosen.uri),
                redirected: chosen.redirected.clone(),
                forwarded: chosen.forwarded.clone(),
                member: chosen.member().cloned(),
                delivered_by: chosen.delivered_by.clone(),
                agent: chosen.agent.clone(),
                transferred_at: None,
                started_at: at,
                ended: None,
                keys: None,
            });
        }
    }

    fn apply_attempt(&mut self, attempt: &Attempt, granted: Option<u16>, at: ClusterTime) {
        // A flow may dial long after its last attempt, whose failure it has then reported already.
        let note = self.ivr.as_mut().and_then(|ivr| ivr.note.take());
        let started_at = note
            .as_ref()
            .map_or(attempt.ended.at, |note| note.at.max(attempt.ended.at));
        if let Some(last) = self.attempts.last_mut()
            && !(note.is_some() && last.has_failed())
        {
            last.ended = Some(attempt.ended);
        }
        self.order = attempt.order.or(self.order);
        // No attempt follows: the CDR keeps this one's result, whatever response the caller gets.
        let Some(target) = granted else {
            return self.queues.note_attempt(attempt.number, None);
        };
        self.moments.attempt = at;
        self.attempt = attempt.number;
        self.session_expires = attempt.session_expires;
        self.challenge.clone_from(&attempt.challenge);
        self.admit = attempt.admit(&self.admit);
        self.start_attempt(target, started_at);
        self.queues.note_attempt(
            attempt.number,
            self.admit.plan.targets.get(usize::from(target)),
        );
        if let Phase::Ringing { early, .. } = &mut self.phase {
            early.clear();
        }
    }

    fn facts_mut(&mut self) -> &mut Facts {
        Arc::make_mut(&mut Arc::make_mut(&mut self.admit).facts)
    }

    fn leg(&mut self, side: Side) -> Option<&mut LegState> {
        let Phase::Answered { confirm, .. } = &mut self.phase else {
            return None;
        };
        Some(if side == Side::Ingress {
            &mut confirm.ingress
        } else {
            &mut confirm.egress
        })
    }

    fn apply_update(&mut self, update: &Update, at: ClusterTime) {
        for (side, new) in [
            (update.side, Some(&update.leg)),
            (update.side.other(), update.far.as_ref()),
        ] {
            if let (Some(leg), Some(new)) = (self.leg(side), new) {
                update_leg(leg, new);
                *self.moments.leg(side) = at;
            }
        }
    }

    /// The admission keeps its flow, which names the call's home.
    fn apply_retry(&mut self, retry: &Retry, at: ClusterTime) {
        let admit = Arc::make_mut(&mut self.admit);
        admit.invite = retry.invite.clone();
        admit.key = retry.key.with_callee_of(admit.key);
        self.retry_flow = Some(Box::new(retry.flow));
        if let (Some(leg), Some(new)) = (self.leg(Side::Ingress), &retry.leg) {
            update_leg(leg, new);
            self.moments.ingress = at;
        }
    }

    fn apply_rehome(&mut self, rehome: &Rehome) {
        let admit = Arc::make_mut(&mut self.admit);
        match &mut admit.carried_in {
            Some(home) => *home = self.home,
            None => admit.ingress.local = rehome.local,
        }
        admit.ports.clone_from(&rehome.ports);
    }

    fn apply_replacement(&mut self, replacement: &Replacement, at: ClusterTime) {
        let Replacement {
            side,
            leg,
            transfers,
            link,
            anchor,
            joined_at,
            transferred_at,
        } = replacement;
        let released = self.slots_released_by(*side, transfers);
        let Some(current) = self.leg(*side) else {
            return;
        };
        let old = std::mem::replace(current, leg.clone());
        if let (Phase::Answered { confirm, .. }, Side::Egress) = (&mut self.phase, side) {
            confirm.delayed_offer = false;
            self.replaced_call_id
                .get_or_insert_with(|| Text::from(old.dialog.call_id.as_str()));
        }
        if let Some(tried) = self.attempts.last_mut()
            && tried.member.is_some()
        {
            tried.transferred_at = tried.transferred_at.or(*transferred_at);
        }
        *self.moments.leg(*side) = at;
        self.marks.retain(|mark| mark.side != *side);
        self.own_invites.retain(|invite| invite.side != *side);
        self.slots.retain(|slot| !released.contains(slot));
        self.transfers = Some(Box::new(transfers.clone()));
        if link.is_some() && self.admit.facts.link.is_none() {
            self.facts_mut().link = *link;
        }
        if let Some(anchor) = anchor {
            self.apply_rehome(anchor);
        }
        if let (Some(joined_at), Some(other)) = (joined_at, linked_call(leg)) {
            // A successor sets the call's clock by the last attempt's start and commit.
            self.moments.attempt = at;
            self.leave_application(other, *joined_at);
        }
    }

    /// The caller of a flow or a bot is joined to another call. That counts as an answered attempt at the flow's trunk,
    /// because bills and tenants' rights take the last attempt for the callee.
    fn leave_application(&mut self, other: CallId, at: WallTime) {
        let Some(ivr) = self.ivr.take() else {
            return;
        };
        let has_answered = self.target().is_some_and(Target::is_application);
        if let Some(last) = self.attempts.last_mut() {
            let status = if has_answered { 200 } else { 487 };
            last.ended.get_or_insert(AttemptEnd { status, at });
        }
        self.attempt = self.attempt.saturating_add(1);
        self.attempts.push(Tried {
            target: u16::try_from(self.admit.plan.targets.len()).unwrap_or(u16::MAX),
            party: Party::Trunk {
                name: ivr.owner,
                account: None,
            },
            uri: format!("call:{other}").into(),
            member: None,
            delivered_by: None,
            agent: None,
            transferred_at: None,
            started_at: at,
            ended: Some(AttemptEnd { status: 200, at }),
            redirected: None,
            forwarded: None,
            keys: None,
        });
        self.challenge = None;
        self.queues.end(QueueOutcome::Overflowed, at);
        let admit = Arc::make_mut(&mut self.admit);
        admit.invite = Bytes::new();
        admit.plan.targets = Vec::new();
    }

    fn apply_progress(&mut self, progress: &Progress) {
        if progress.attempt != self.attempt {
            return;
        }
        // A caller that an IVR has answered receives no 18x.
        let is_relayed = self.ivr.is_none() || matches!(self.phase, Phase::Ringing { .. });
        if progress.status > 100 && self.ringing_at.is_none() && is_relayed {
            self.ringing_at = Some(progress.at);
        }
        if let Phase::Ringing { early, .. } = &mut self.phase {
            match early
                .iter_mut()
                .find(|known| known.dialog.remote_tag == progress.dialog.remote_tag)
            {
                Some(known) => *known = progress.clone(),
                None => early.push(progress.clone()),
            }
        }
    }

    fn apply_confirm(&mut self, confirm: &Confirm, at: ClusterTime) {
        let answered = match &self.phase {
            // The IVR has already answered the caller, and a callee answers now.
            Phase::Answered { confirm, acked } => {
                Some((confirm.answered_at, self.moments.answered, *acked))
            }
            Phase::Ringing { .. } => None,
        };
        self.moments.answered = at;
        self.moments.ingress = at;
        self.moments.egress = at;
        // A flow's own answer is not that of the target which has failed before it.
        let keeps_failure = self.ivr.as_ref().is_some_and(|ivr| ivr.note.is_some())
            && confirm.egress.flow.is_of_application();
        if let Some(last) = self.attempts.last_mut()
            && !(keeps_failure && last.has_failed())
        {
            last.ended = Some(AttemptEnd {
                status: confirm.status,
                at: confirm.answered_at,
            });
        }
        self.queues.end(QueueOutcome::Answered, confirm.answered_at);
        let mut confirm = Box::new(confirm.clone());
        if let Phase::Ringing { early, .. } = &self.phase {
            // Numbers that were reserved while it rang stay reserved.
            let tag = &confirm.egress.dialog.remote_tag;
            let known = early
                .iter()
                .find(|known| known.dialog.remote_tag == *tag)
                .map(|known| known.dialog.cseq);
            if let Some(known) = known {
                confirm.egress.dialog.cseq.reserve(known.reserved_to());
            }
        }
        let mut is_acked = false;
        if self.ivr.is_some()
            && let Some((wall, time, acked)) = answered
        {
            confirm.answered_at = wall;
            self.moments.answered = time;
            is_acked = acked;
        }
        let is_of_application = confirm.egress.flow.is_of_application();
        self.phase = Phase::Answered {
            confirm,
            acked: is_acked,
        };
        if is_of_application {
            return; // A flow may still call others.
        }
        self.ivr = None;
        // No further target is tried. The INVITE stays until the ACK: a successor may have to repeat the 200.
        let mut admit = self.admit.without_targets();
        if is_acked {
            admit.invite = Bytes::new();
        }
        self.admit = Arc::new(admit);
    }

    fn apply_advance(&mut self, side: Side, reserved_to: u32) {
        match (&mut self.phase, side) {
            (Phase::Answered { confirm, .. }, Side::Ingress) => {
                confirm.ingress.dialog.cseq.reserve(reserved_to);
            }
            (Phase::Answered { confirm, .. }, Side::Egress) => {
                confirm.egress.dialog.cseq.reserve(reserved_to);
            }
            (Phase::Ringing { early, .. }, _) => {
                for progress in early {
                    progress.dialog.cseq.reserve(reserved_to);
                }
            }
        }
    }
}

/// The slots that a call of `plan` holds while `target` is tried: the caller's and the target's, none twice.
pub fn slots_for(plan: &Plan, target: u16) -> SlotList {
    let target = plan.targets.get(usize::from(target));
    let of_target = target.map_or(&[][..], |target| &target.slots);
    let mut slots = plan.slots.clone();
    for slot in of_target {
        if !slots.contains(slot) {
            slots.push(slot.clone());
        }
    }
    slots
}

/// Replaces a leg by its update, but keeps a CSeq reservation that was committed meanwhile (I-12).
fn update_leg(leg: &mut LegState, update: &LegState) {
    let reserved_to = leg.dialog.cseq.reserved_to();
    let before = std::mem::replace(leg, update.clone());
    if planted("old-remote-target-kept") {
        leg.dialog.remote_target = before.dialog.remote_target;
    }
    leg.dialog.cseq.reserve(reserved_to);
}

/// As [`CallRecord::uncounted`], of a call with this plan and these attempts.
pub fn uncounted<'a>(
    plan: &Plan,
    attempts: &[Tried],
    target: &'a Target,
) -> impl Iterator<Item = &'a Name> {
    let is_counted = move |name: &Name| {
        let mut before = attempts
            .iter()
            .filter_map(|attempt| attempt.forwarded.as_ref());
        plan.windows.contains(name) || before.any(|forwarded| forwarded.windows.contains(name))
    };
    target
        .forwarded
        .iter()
        .flat_map(|by| &by.windows)
        .filter(move |name| !is_counted(name))
}
