//! Records the effects of faults: a fault without an effect proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use machine::Instant;

use super::Kind;
use super::delivery::Delivery;
use crate::invariants::Exception;
use crate::plan::is_caller;
use crate::sip_text::{header, number_in};

/// The number of effects of each kind of fault, and the calls that the network has harmed.
#[derive(Debug, Default)]
pub struct Effects(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    counts: BTreeMap<Kind, u64>,
    /// Calls of which a fault has affected a message.
    affected: BTreeMap<u32, Delivery>,
    /// Calls of which the network has changed bytes.
    corrupted: BTreeSet<u32>,
    /// Calls of which a message was lost with its connection.
    disconnected: BTreeSet<u32>,
    /// Calls of which a party's transaction timed out in a long outage.
    timed_out: BTreeSet<u32>,
    /// Calls of which a peer's BYE was lost with its connection.
    lost_byes: BTreeSet<u32>,
    /// When a peer of each call has last sent an INFO into a dead connection.
    lost_infos: BTreeMap<u32, Instant>,
    /// The times at which a peer could not open a connection, with its address.
    refusals: Vec<(Instant, IpAddr)>,
    /// Calls with a transaction that was open when its connection ended.
    interrupted: BTreeSet<u32>,
    /// Calls for which a target's name had no address, or a wrong one.
    misresolved: BTreeSet<u32>,
    /// Calls for which a node sent a message into a connection that the peer had lost, each with the time at which the
    /// last such connection times out.
    silently_lost: BTreeMap<u32, Instant>,
    /// Connections that are over.
    broken: BTreeSet<u64>,
    /// Peers whose connection a node closed because of the data received on it.
    closed_for_data: BTreeSet<SocketAddr>,
    /// Calls that a limit has refused.
    limited: BTreeSet<u32>,
    /// Intervals in which no node could reach a majority: from, until.
    no_quorum: Vec<(Instant, Instant)>,

    /// When a node took no calls: from, until.
    unavailable: BTreeMap<u64, Vec<(Instant, Instant)>>,
    /// Calls whose home was lost and that another home adopted.
    adopted: BTreeMap<u32, Adoption>,
    /// The exceptions that checks have made, by call.
    exceptions: BTreeMap<u32, BTreeSet<Exception>>,
}

/// The adoption of a call by another home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adoption {
    /// The time of the last adoption.
    pub at: Instant,
    /// Whether it was answered before.
    pub answered: bool,
}

impl Effects {
    /// Counts an effect of a fault.
    pub fn count(&self, kind: Kind) {
        *self.lock().counts.entry(kind).or_default() += 1;
    }

    /// Counts several effects of a fault.
    pub fn count_many(&self, kind: Kind, times: u64) {
        if times > 0 {
            *self.lock().counts.entry(kind).or_default() += times;
        }
    }

    /// Records that a check was skipped or relaxed for a call, which is then not judged in full.
    pub fn except(&self, call_number: u32, exception: Exception) {
        self.lock()
            .exceptions
            .entry(call_number)
            .or_default()
            .insert(exception);
    }

    /// Records the exception, if there is one. Returns whether there is.
    pub fn excuses(&self, call_number: u32, exception: Option<Exception>) -> bool {
        if let Some(exception) = exception {
            self.except(call_number, exception);
        }
        exception.is_some()
    }

    /// The exception for a call whose messages did not arrive, by harm or because their address was lost.
    pub fn harm_or_adoption(&self, number: u32) -> Option<Exception> {
        self.harm_to(number)
            .or(self.adoption(number).and(Some(Exception::FixedHomeLost)))
    }

    /// The exceptions that were made for a call.
    pub fn exceptions(&self, call_number: u32) -> BTreeSet<Exception> {
        self.lock()
            .exceptions
            .get(&call_number)
            .cloned()
            .unwrap_or_default()
    }

    /// Records that a fault has affected this datagram. [`Effects::transmitted`] takes the result.
    pub fn harm(&self, kind: Kind, bytes: &[u8]) {
        let mut state = self.lock();
        *state.counts.entry(kind).or_default() += 1;
        if let Some(number) = number_in(bytes) {
            state.affected.entry(number).or_default();
            if kind == Kind::Corruption {
                state.corrupted.insert(number);
                // The checks of messages skip the call from here on.
                state
                    .exceptions
                    .entry(number)
                    .or_default()
                    .insert(Exception::CorruptedMessage);
            }
        }
    }

    /// Records a sent datagram. Its first copy arrives later than usual by `delay`, or with `None` not at all.
    pub fn transmitted(&self, now: Instant, to: SocketAddr, bytes: &[u8], delay: Option<Duration>) {
        let mut state = self.lock();
        if delay.is_some() && state.affected.is_empty() {
            return;
        }
        let Some(number) = number_in(bytes) else {
            return;
        };
        // Nothing retransmits an unreliable 1xx without SDP, and a caller needs none.
        let is_optional = bytes.starts_with(b"SIP/2.0 1")
            && bytes.ends_with(b"\r\n\r\n")
            && is_caller(to.ip())
            && header(bytes, "RSeq").is_none();
        match delay {
            None if is_optional => {}
            None => state.affected.entry(number).or_default().lose(now, bytes),
            Some(delay) => {
                if let Some(delivery) = state.affected.get_mut(&number) {
                    delivery.deliver(now, bytes, delay);
                }
            }
        }
    }

    /// Records that a message of a call was lost with its connection.
    pub fn lose(&self, number: u32) {
        self.lock().disconnected.insert(number);
    }

    /// Records that a party's transaction has timed out in a long outage.
    pub fn time_out(&self, number: u32) {
        self.lock().timed_out.insert(number);
    }

    /// Records that a peer has sent an INFO into a dead connection.
    pub fn lose_info(&self, now: Instant, number: u32) {
        self.lock().lost_infos.insert(number, now);
    }

    /// When a peer of a call has last done that.
    pub fn info_lost_at(&self, number: u32) -> Option<Instant> {
        self.lock().lost_infos.get(&number).copied()
    }

    /// Records that a peer's BYE was lost with its connection.
    pub fn lose_bye(&self, number: u32) {
        self.lock().lost_byes.insert(number);
    }

    /// Whether a peer's BYE was lost with its connection, and nothing keeps the cluster from finding that out.
    pub fn must_find_hang_up(&self, number: u32) -> bool {
        let state = self.lock();
        let is_harmed = state.affected.get(&number).is_some_and(Delivery::is_harmed)
            || state.corrupted.contains(&number);
        state.lost_byes.contains(&number)
            && !is_harmed
            && !state.silently_lost.contains_key(&number)
            && !state.adopted.contains_key(&number)
    }

    /// Records that a peer could not open a connection.
    pub fn refuse(&self, at: Instant, peer: IpAddr) {
        self.lock().refusals.push((at, peer));
    }

    /// Whether a peer's connection was refused in this interval.
    pub fn was_refused(&self, peer: IpAddr, from: Instant, until: Instant) -> bool {
        self.lock()
            .refusals
            .iter()
            .any(|(at, refused)| *refused == peer && (from..=until).contains(at))
    }

    /// Records that a connection has ended while a request of a call on it had no final response.
    pub fn interrupt(&self, number: u32) {
        self.lock().interrupted.insert(number);
    }

    /// Whether a transaction of a call was open when its connection ended.
    pub fn is_interrupted(&self, number: u32) -> bool {
        self.lock().interrupted.contains(&number)
    }

    /// Records that a node sent a message of a call into a connection that the peer had lost, and when that times out.
    pub fn record_silent_loss(&self, number: u32, times_out_at: Instant) {
        let mut state = self.lock();
        let until = state.silently_lost.entry(number).or_insert(times_out_at);
        *until = times_out_at.max(*until);
    }

    /// When the last connection times out that has swallowed a node's message for this call.
    pub fn half_open_until(&self, number: u32) -> Option<Instant> {
        self.lock().silently_lost.get(&number).copied()
    }

    /// Whether a node's message for this call was silently lost in such a connection.
    pub fn was_silently_lost(&self, number: u32) -> bool {
        self.half_open_until(number).is_some()
    }

    /// Records that a connection has ended, for at least one of its ends.
    pub fn record_disconnect(&self, connection: u64) {
        self.lock().broken.insert(connection);
    }

    /// Records that a node closed a peer's connection because of the data received on it.
    pub fn record_close_for_data(&self, peer: SocketAddr) {
        self.lock().closed_for_data.insert(peer);
    }

    /// Any peer whose connection a node closed because of the data received on it.
    pub fn any_closed_for_data(&self) -> Option<SocketAddr> {
        self.lock().closed_for_data.first().copied()
    }

    /// Whether a connection is over, for one of its ends at least.
    pub fn is_broken(&self, connection: u64) -> bool {
        self.lock().broken.contains(&connection)
    }

    /// Whether the network has harmed a call. A duplicate, a delay or a loss that was repaired is no harm.
    pub fn is_harmed(&self, number: u32) -> bool {
        self.harm_to(number).is_some()
    }

    /// The exception for the harm that the network has done to a call so far, if any.
    pub fn harm_to(&self, number: u32) -> Option<Exception> {
        let state = self.lock();
        if state.corrupted.contains(&number) {
            return Some(Exception::CorruptedMessage);
        }
        if state.timed_out.contains(&number) {
            return Some(Exception::TimedOutInOutage);
        }
        if state.disconnected.contains(&number) {
            return Some(Exception::ConnectionLost);
        }
        state
            .affected
            .get(&number)?
            .is_harmed()
            .then_some(Exception::HarmedMessage)
    }

    /// The exception for a call with a message so late that a target may have been given up, if it has one.
    pub fn lateness(&self, number: u32) -> Option<Exception> {
        self.lock()
            .affected
            .get(&number)?
            .is_late()
            .then_some(Exception::LateMessage)
    }

    /// Whether a fault of the network has affected any message of a call, with or without harm.
    pub fn is_affected(&self, number: u32) -> bool {
        let state = self.lock();
        state.affected.contains_key(&number)
            || state.disconnected.contains(&number)
            || state.interrupted.contains(&number)
    }

    /// The time that the messages of a call have lost in the network. Checks add it to their deadlines.
    pub fn delay(&self, number: u32) -> Duration {
        self.lock()
            .affected
            .get(&number)
            .map_or(Duration::ZERO, Delivery::total_delay)
    }

    /// Whether the network withheld a message of a callee's second fork at some time of an interval.
    pub fn was_fork_in_transit(&self, number: u32, from: Instant, until: Instant) -> bool {
        self.lock()
            .affected
            .get(&number)
            .is_some_and(|delivery| delivery.was_fork_in_transit(from, until))
    }

    /// Records that a call got no address for a target, or a wrong one. It counts only after a DNS fault.
    pub fn misresolve(&self, number: u32) {
        let mut state = self.lock();
        if state.counts.keys().any(|kind| kind.needs_names()) {
            state.misresolved.insert(number);
        }
    }

    /// Whether a DNS fault gave a call no address for a target, or a wrong one.
    pub fn is_misresolved(&self, number: u32) -> bool {
        self.lock().misresolved.contains(&number)
    }

    /// Whether the network has changed bytes of a call.
    pub fn is_corrupted(&self, number: u32) -> bool {
        self.lock().corrupted.contains(&number)
    }

    /// Records that a limit has refused a call.
    pub fn limit(&self, number: u32) {
        self.lock().limited.insert(number);
    }

    /// Whether a limit has refused a call.
    pub fn is_limited(&self, number: u32) -> bool {
        self.lock().limited.contains(&number)
    }

    /// Records that no node can reach a majority now.
    pub fn no_quorum(&self, at: Instant) {
        extend(&mut self.lock().no_quorum, at);
    }

    /// Records that a node takes no calls now: it is down, paused or drained, or has no lease.
    pub fn record_unavailable(&self, node: u64, at: Instant) {
        extend(self.lock().unavailable.entry(node).or_default(), at);
    }

    /// Whether at some time between these a node took no calls, or had just begun to.
    pub fn was_unavailable(&self, node: u64, from: Instant, until: Instant) -> bool {
        let state = self.lock();
        state
            .unavailable
            .get(&node)
            .is_some_and(|times| overlaps(times, from, until))
    }

    /// Whether a node took no calls at exactly this moment.
    pub fn was_unavailable_at(&self, node: u64, at: Instant) -> bool {
        let state = self.lock();
        state.unavailable.get(&node).is_some_and(|times| {
            times
                .iter()
                .any(|(from, until)| (*from..=*until).contains(&at))
        })
    }

    /// Whether at some time between these any node took no calls, or had just begun to.
    pub fn any_unavailable(&self, from: Instant, until: Instant) -> bool {
        self.lock()
            .unavailable
            .values()
            .any(|times| overlaps(times, from, until))
    }

    /// Whether any call was adopted.
    pub fn any_adopted(&self) -> bool {
        !self.lock().adopted.is_empty()
    }

    /// Records an adoption. A call that was ringing at any of its adoptions keeps counting as unanswered.
    pub fn adopt(&self, number: u32, adoption: Adoption) {
        let mut state = self.lock();
        let answered = state
            .adopted
            .get(&number)
            .is_none_or(|before| before.answered)
            && adoption.answered;
        state.adopted.insert(
            number,
            Adoption {
                answered,
                ..adoption
            },
        );
    }

    /// The last adoption of a call.
    pub fn adoption(&self, number: u32) -> Option<Adoption> {
        self.lock().adopted.get(&number).copied()
    }

    /// Whether no node could reach a majority at some time in this interval or shortly before it.
    pub fn lacked_quorum(&self, from: Instant, until: Instant) -> bool {
        overlaps(&self.lock().no_quorum, from, until)
    }

    /// The number of effects of each kind of fault.
    pub fn counts(&self) -> BTreeMap<Kind, u64> {
        self.lock().counts.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

fn extend(times: &mut Vec<(Instant, Instant)>, at: Instant) {
    match times.last_mut() {
        Some((_, until)) if at.since(*until) < GAP => *until = at,
        _ => times.push((at, at)),
    }
}

fn overlaps(times: &[(Instant, Instant)], from: Instant, until: Instant) -> bool {
    times
        .iter()
        .any(|(lost, found)| *lost <= until && from <= *found + GAP)
}

/// An election, and the first lease after it.
const GAP: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_waits_for_each_of_its_half_open_connections() {
        let at = |second| Instant::ZERO + Duration::from_secs(second);
        let effects = Effects::default();
        for times_out in [25, 48, 25] {
            effects.record_silent_loss(1, at(times_out));
        }
        assert_eq!(effects.half_open_until(1), Some(at(48)));
        assert_eq!(effects.half_open_until(2), None);
    }
}
