//! What the messages and the records show of each leg. The checks of ends, durations and deadlines read this, so they
//! are the same for plain calls, conversations and contact centres.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{CallId, CallRecord, Phase, Side};
use machine::Instant;

use super::{Invariant, Sent, View, call_number, is_dialling, is_party, leg_of, records};
use crate::world::network::lock;
use crate::world::sip_text::{SipText, Start, header, parameter};

/// The legs and records of a run.
#[derive(Default)]
pub(crate) struct Legs {
    /// By Call-ID and peer.
    pub(super) legs: BTreeMap<(String, IpAddr), Leg>,
    pub(super) records: BTreeMap<CallId, Lifetime>,
    sampled_at: Instant,
}

/// The dialog of one peer.
#[derive(Default)]
pub(super) struct Leg {
    pub number: u32,
    pub is_caller: bool,
    pub began: Instant,
    /// When the first provisional response was sent.
    pub rang: Option<Instant>,
    /// When the callee sent its 2xx, or the caller its ACK.
    pub answered: Option<Instant>,
    /// When a node acknowledged its 2xx.
    pub acked: Option<Instant>,
    /// When a node first sent it CANCEL or BYE.
    pub released: Option<Instant>,
    /// When a record last had it.
    pub held: Option<Instant>,
    /// Since when it has been open without a partner.
    pub alone_since: Option<Instant>,
    /// Whether a transfer has replaced it.
    pub is_replaced: bool,
    /// When each refresh of the session was due from the cluster, and when the next one was sent by either side.
    pub refreshes: Vec<(Instant, Option<Instant>)>,
    /// The CSeq of its last initial INVITE, and whether a caller was sent the 2xx.
    invite: (u32, bool),
    /// The peer's tag in the record, or else in its first 2xx. A callee that forks has further dialogs.
    tag: Option<String>,
    /// The end of each of the peer's dialogs, or with an empty tag that of its INVITE.
    ends: BTreeMap<String, End>,
}

/// The end of a leg at its peer.
#[derive(Clone, Copy)]
pub(super) struct End {
    pub at: Instant,
    pub is_by_peer: bool,
}

/// The samples around the changes of a record.
pub(super) struct Lifetime {
    /// The last sample without the record.
    pub start: Instant,
    /// The last sample before the caller was answered, and the first after it.
    pub answer: (Instant, Option<Instant>),
    /// The same for the callee.
    pub connection: (Instant, Option<Instant>),
    /// The last sample with the record, and the next one.
    pub end: (Instant, Option<Instant>),
    /// Whether wall clocks time it, as they do below format version 16.
    pub has_no_calendar: bool,
}

impl Leg {
    pub fn end(&self) -> Option<End> {
        match &self.tag {
            Some(tag) if self.answered.is_some() => self.ends.get(tag).copied(),
            _ => self.ends.values().copied().min_by_key(|end| end.at),
        }
    }

    /// Whether its peer waits for the cluster. A caller that was sent a 2xx may never have received it.
    fn is_open(&self) -> bool {
        let is_ringing = self.rang.is_some() && !self.invite.1;
        (self.answered.is_some() || is_ringing) && self.end().is_none()
    }

    fn observe(&mut self, at: Instant, message: &SipText<'_>, is_from_peer: bool) {
        let (cseq, method) = message.cseq;
        let is_request = matches!(message.start, Start::Request(_));
        let is_of_peer = is_request == is_from_peer;
        let is_initial = is_of_peer == self.is_caller && cseq == self.invite.0;
        let tag = if is_of_peer {
            message.from_tag
        } else {
            message.to_tag
        };
        let mut end = |tag: &str, is_by_peer| {
            self.ends
                .entry(tag.to_owned())
                .or_insert(End { at, is_by_peer });
        };
        match (message.start, method) {
            // A challenge or a lost connection is followed by another INVITE.
            (Start::Request(_), "INVITE") if message.to_tag.is_empty() && cseq > self.invite.0 => {
                self.invite = (cseq, false);
                self.alone_since = None;
                self.rang = None;
                self.ends.remove("");
            }
            (Start::Request(_), "BYE") if is_from_peer => end(tag, true),
            (Start::Request(_), "CANCEL") if is_from_peer && is_initial => end("", true),
            (Start::Request(_), "BYE" | "CANCEL") if !is_from_peer => {
                _ = self.released.get_or_insert(at)
            }
            (Start::Request(_), "ACK") if is_from_peer && is_initial && self.invite.1 => {
                self.answer(at)
            }
            (Start::Response(..200), "INVITE") if is_initial => _ = self.rang.get_or_insert(at),
            (Start::Response(300..), "INVITE") if is_initial && self.is_caller => end("", false),
            (Start::Response(_), "INVITE") if is_initial && self.is_caller => {
                self.invite.1 = true;
                if self.answered.is_none() {
                    self.alone_since = None;
                }
            }
            (Start::Response(..300), "INVITE") if is_initial => {
                self.tag.get_or_insert_with(|| tag.to_owned());
                self.answer(at)
            }
            (Start::Request(_), "ACK") if !is_from_peer && self.answered.is_some() => {
                _ = self.acked.get_or_insert(at)
            }
            (Start::Response(_), "INVITE" | "CANCEL")
                if is_initial && is_from_peer && self.answered.is_none() =>
            {
                end("", false)
            }
            // A callee with an account waits for another BYE. Any other response ends the dialog (RFC 3261 §15.1.1).
            (Start::Response(401), "BYE") => {}
            (Start::Response(200..), "BYE") | (Start::Response(481), _)
                if is_from_peer && method != "PRACK" && method != "CANCEL" =>
            {
                end(tag, method != "BYE")
            }
            _ => {}
        }
    }

    /// A 2xx names the refresher, which has half of the interval (RFC 4028 §7.2).
    fn observe_session(&mut self, sent: &Sent<'_>, message: &SipText<'_>, is_from_peer: bool) {
        if matches!(message.start, Start::Request(_) | Start::Response(200))
            && let Some((_, next)) = self.refreshes.last_mut()
        {
            next.get_or_insert(sent.at);
        }
        let cluster = if is_from_peer { "uac" } else { "uas" };
        if message.start == Start::Response(200)
            && let Some(value) = header(sent.bytes, "Session-Expires")
            && parameter(value, ";refresher=") == cluster
            && let Some(Ok(seconds)) = value.split(';').next().map(str::parse)
        {
            self.refreshes
                .push((sent.at + Duration::from_secs(seconds) / 2, None));
        }
    }

    /// An answer that crosses a CANCEL begins a dialog all the same.
    fn answer(&mut self, at: Instant) {
        self.answered.get_or_insert(at);
        self.ends.remove("");
    }
}

impl Legs {
    /// The leg that has a Call-ID. Of several hosts, it is the one that has answered.
    pub(super) fn get(&self, call_id: &str) -> Option<&Leg> {
        let all = self
            .legs
            .range((call_id.to_owned(), IpAddr::from([0; 4]))..);
        let all = all.take_while(|((known, _), _)| known == call_id);
        all.map(|(_, leg)| leg)
            .max_by_key(|leg| leg.answered.is_some())
    }

    /// Whether a record gives the leg of a side somebody to talk to or to wait for, through any number of internal legs.
    fn has_partner(&self, live: &[Arc<CallRecord>], record: &CallRecord, side: Side) -> bool {
        let is_transferred = record
            .transfers
            .as_ref()
            .is_some_and(|all| all.is_dialling());
        if is_transferred || is_dialling(record) && side == Side::Ingress {
            return true;
        }
        let (far, flow) = match &record.phase {
            Phase::Ringing { .. } => (&*record.admit.facts.call_id, record.admit.ingress),
            Phase::Answered { confirm, .. } => {
                let leg = confirm.leg(side.other());
                (&*leg.dialog.call_id, leg.flow)
            }
        };
        if !flow.is_internal() {
            return self.get(far).is_none_or(|leg| leg.end().is_none());
        }
        let others = live.iter().filter(|other| other.id != record.id);
        match others
            .filter_map(|other| Some((other, leg_of(other, far)?)))
            .next()
        {
            Some((other, side)) => self.has_partner(live, other, side),
            // The sender of an internal INVITE has no leg for it yet, and that of a placed call's first half is the API.
            None => is_dialling(record),
        }
    }

    fn sample(&mut self, now: Instant, live: &[Arc<CallRecord>], has_calendar: bool) {
        let before = std::mem::replace(&mut self.sampled_at, now);
        for lifetime in self.records.values_mut() {
            lifetime.end.1.get_or_insert(now);
        }
        for record in live {
            let lifetime = self.records.entry(record.id).or_insert(Lifetime {
                start: before,
                answer: (before, None),
                connection: (before, None),
                end: (now, None),
                has_no_calendar: !has_calendar,
            });
            lifetime.end = (now, None);
            let is_answered = matches!(record.phase, Phase::Answered { .. });
            for (span, has_passed) in [
                (&mut lifetime.answer, is_answered),
                (&mut lifetime.connection, !is_dialling(record)),
            ] {
                match span {
                    (_, Some(_)) => {}
                    (_, after) if has_passed => *after = Some(now),
                    (before, _) => *before = now,
                }
            }
        }
        let open = self.legs.iter().filter(|(_, leg)| leg.is_open());
        for key in Vec::from_iter(open.map(|(key, _)| key.clone())) {
            let leg = &self.legs[&key];
            let holder = live
                .iter()
                .find_map(|record| Some((record, leg_of(record, &key.0)?)));
            let has_partner = match holder {
                Some((record, side)) => self.has_partner(live, record, side),
                // No record names a callee before its answer is committed.
                None if leg.is_caller || leg.held.is_some() => false,
                None => live.iter().any(|record| {
                    is_dialling(record)
                        && call_number(record).is_none_or(|number| number == leg.number)
                        && self.has_partner(live, record, Side::Egress)
                }),
            };
            let transfers = live.iter().filter_map(|record| record.transfers.as_ref());
            let mut former = transfers.flat_map(|transfers| &transfers.former);
            let leg = self.legs.get_mut(&key).expect("it is open");
            leg.is_replaced |= former.any(|former| *former.leg.dialog.call_id == key.0);
            leg.alone_since = (!has_partner).then(|| leg.alone_since.unwrap_or(now));
            if let Some((record, side)) = holder
                && let Phase::Answered { confirm, .. } = &record.phase
            {
                leg.held = Some(now);
                leg.tag = Some(confirm.leg(side).dialog.remote_tag.to_string());
            }
        }
    }
}

impl Invariant for Arc<Mutex<Legs>> {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let is_from_peer = sent.process.node() == 0;
        let peer = if is_from_peer { sent.from } else { sent.to }.ip();
        let key = (message.call_id.to_owned(), peer);
        let legs = &mut lock(self).legs;
        if message.start == Start::Request("INVITE") && is_party(peer) && !legs.contains_key(&key) {
            let leg = Leg {
                number: message.number?,
                is_caller: is_from_peer,
                began: sent.at,
                ..Leg::default()
            };
            legs.insert(key.clone(), leg);
        }
        let leg = legs.get_mut(&key)?;
        leg.observe(sent.at, &message, is_from_peer);
        if matches!(message.cseq.1, "INVITE" | "UPDATE") {
            leg.observe_session(sent, &message, is_from_peer);
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let mut legs = lock(self);
        if view.at < legs.sampled_at + SAMPLE_EVERY {
            return None;
        }
        let mut leased = Vec::from_iter(view.nodes.iter().filter(|node| node.cluster().may_send()));
        leased.sort_by_key(|node| node.cluster().applied());
        let newest = leased.last()?.cluster();
        // A shard's records are only at its nodes, and the main group's are newest at one.
        let mut live: Vec<_> = newest.read(|state| state.calls().cloned().collect());
        for node in &leased {
            let mut others = records(node);
            node.cluster()
                .read(|state| others.retain(|record| state.call(record.id).is_none()));
            others.retain(|record| live.iter().all(|known| known.id != record.id));
            live.extend(others);
        }
        legs.sample(
            view.at,
            &live,
            newest.read(|state| state.version().keeps_calendar()),
        );
        None
    }
}

const SAMPLE_EVERY: Duration = Duration::from_millis(100);
