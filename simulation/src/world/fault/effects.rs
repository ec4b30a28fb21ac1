//! Records the effects of faults: a fault without an effect proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use machine::Instant;

use super::Kind;
use super::delivery::Delivery;
use crate::world::fault::Exception;
use crate::world::plan::{FIRST, is_caller};
use crate::world::sip_text::{SipText, header, number_in};
use crate::world::time::TRANSACTION;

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
    /// The messages of each call that faults have taken.
    losses: BTreeMap<u32, Vec<Loss>>,
    /// When the faults exceed the promise.
    storm_start: Option<Instant>,
    /// When the cluster had recovered from all faults.
    recovered: Option<Instant>,
    /// Calls of which a peer's BYE was lost with its connection.
    lost_byes: BTreeSet<u32>,
    /// Those of them whose connection no successor knew.
    unnoticed_byes: BTreeSet<u32>,
    /// The times at which a peer could not open a connection, with its address.
    refusals: Vec<(Instant, IpAddr)>,
    /// Calls that are placed to a node's own address, or have had a message from or to one.
    at_fixed_homes: BTreeSet<u32>,
    /// Calls for which a node sent a message into a connection that the peer had lost, each with the time at which the
    /// last such connection times out.
    silently_lost: BTreeMap<u32, Instant>,
    /// Connections that are over.
    broken: BTreeSet<u64>,
    /// Peers whose connection a node closed because of the data received on it.
    closed_for_data: BTreeSet<SocketAddr>,
    /// The time in which a peer of each call admitted only an address or a connection that was lost.
    stranded: BTreeMap<u32, Range<Instant>>,
    /// Calls that a limit has refused.
    limited: BTreeSet<u32>,
    /// Intervals in which no node could reach a majority: from, until.
    no_quorum: Vec<(Instant, Instant)>,

    /// Intervals in which no node had a lease: from, until.
    outages: Vec<(Instant, Instant)>,
    /// When a node took no calls: from, until.
    unavailable: BTreeMap<u64, Vec<(Instant, Instant)>>,
    /// Calls whose home was lost and that another home adopted.
    adopted: BTreeMap<u32, Adoption>,
    /// Spread calls that were adopted while they rang.
    redials: BTreeMap<u32, Redials>,
    /// The exceptions that checks have made, by call.
    exceptions: BTreeMap<u32, BTreeSet<Exception>>,
}

/// A request, or the response to it, that a fault has taken.
#[derive(Debug)]
struct Loss {
    at: Instant,
    method: String,
    cause: Exception,
}

/// The further INVITEs of a spread call: each adoption while it rings lets it call its target once more.
#[derive(Debug, Default)]
struct Redials {
    allowed: usize,
    call_ids: BTreeSet<String>,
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

    /// Records when the faults will exceed the promise.
    pub fn expect_storm(&self, start: Option<Instant>) {
        self.lock().storm_start = start;
    }

    /// Records that the cluster has recovered from all faults.
    pub fn recover(&self, at: Instant) {
        self.lock().recovered = Some(at);
    }

    /// [`Exception::Storm`], if one lasted at some time of an interval.
    pub fn storm(&self, from: Instant, until: Instant) -> Option<Exception> {
        let state = self.lock();
        let was_over = state.recovered.is_some_and(|at| at < from);
        (state.storm_start? <= until && !was_over).then_some(Exception::Storm)
    }

    /// The excuse of a lost message whose transaction may have lasted into an interval.
    pub fn lost_message(&self, number: u32, from: Instant, until: Instant) -> Option<Exception> {
        self.find_loss(number, from, until, |_| true)
    }

    /// The same at one time, only for a transaction with this method.
    pub fn lost_transaction(&self, number: u32, method: &str, now: Instant) -> Option<Exception> {
        self.find_loss(number, now, now, |loss| loss.method == method)
    }

    /// The same, only for a message that was lost with a node's own address.
    pub fn lost_with_fixed_home(&self, number: u32, now: Instant) -> Option<Exception> {
        self.find_loss(number, now, now, |loss| {
            loss.cause == Exception::FixedHomeLost
        })
    }

    /// When a fault first took a BYE of a call.
    pub fn first_lost_bye(&self, number: u32) -> Option<Instant> {
        let state = self.lock();
        let mut losses = state.losses.get(&number)?.iter();
        losses.find(|loss| loss.method == "BYE").map(|loss| loss.at)
    }

    fn find_loss(
        &self,
        number: u32,
        from: Instant,
        until: Instant,
        is_wanted: impl Fn(&Loss) -> bool,
    ) -> Option<Exception> {
        let state = self.lock();
        let mut losses = state.losses.get(&number)?.iter();
        let loss = losses
            .rfind(|loss| loss.at <= until && from <= loss.at + TRANSACTION && is_wanted(loss))?;
        Some(loss.cause)
    }

    /// The exception for a call whose service has failed in an interval, if any.
    pub fn exception(&self, number: u32, from: Instant, until: Instant) -> Option<Exception> {
        // A changed byte may have changed the dialog for good.
        if self.is_corrupted(number) {
            return Some(Exception::Storm);
        }
        self.storm(from, until)
            .or(self.lost_message(number, from, until))
    }

    /// Counts that exception. Returns whether there is one.
    pub fn excuses_between(&self, number: u32, from: Instant, until: Instant) -> bool {
        self.excuses(number, self.exception(number, from, until))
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
                    .insert(Exception::Storm);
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
        let is_withheld = match delay {
            None if is_optional => false,
            // In a storm, its sender may die before the retransmission.
            None => {
                state.affected.entry(number).or_default().lose(now, bytes)
                    || state.storm_start.is_some_and(|start| start <= now + GAP)
            }
            Some(delay) => state
                .affected
                .get_mut(&number)
                .is_some_and(|delivery| delivery.deliver(now, bytes, delay)),
        };
        drop(state);
        if is_withheld && let Some(message) = SipText::read(bytes) {
            self.lose(now, number, message.cseq.1, Exception::HarmedMessage);
        }
    }

    /// Records that a fault has taken a request with this method, or its response.
    pub fn lose(&self, at: Instant, number: u32, method: &str, cause: Exception) {
        // These only ask whether a dialog exists, and nothing else of the call waits for them.
        if method == "OPTIONS" {
            return;
        }
        tracing::debug!("#{number} has the excuse {} for its {method}", cause.name());
        self.lock().losses.entry(number).or_default().push(Loss {
            at,
            method: method.to_owned(),
            cause,
        });
    }

    /// Records that a peer's BYE was lost with its connection.
    pub fn lose_bye(&self, number: u32) {
        self.lock().lost_byes.insert(number);
    }

    /// Records that a peer's BYE went into a connection that its failed node had not recorded yet.
    pub fn lose_bye_unnoticed(&self, number: u32) {
        self.lock().unnoticed_byes.insert(number);
    }

    /// Whether a BYE of a call went into such a connection.
    pub fn has_unnoticed_bye(&self, number: u32) -> bool {
        self.lock().unnoticed_byes.contains(&number)
    }

    /// Whether a peer's BYE was lost with its connection, and nothing keeps the cluster from finding that out.
    pub fn must_find_hang_up(&self, number: u32) -> bool {
        let state = self.lock();
        let mut losses = state.losses.get(&number).into_iter().flatten();
        let is_harmed = losses.any(|loss| loss.cause != Exception::ConnectionLost)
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

    /// Whether a peer could not connect for a request whose transaction may have lasted into this interval.
    pub fn was_refused(&self, peer: IpAddr, from: Instant, until: Instant) -> bool {
        self.lock()
            .refusals
            .iter()
            .any(|(at, refused)| *refused == peer && *at <= until && from <= *at + TRANSACTION)
    }

    /// Records that a call uses a node's own address.
    pub fn use_fixed_home(&self, number: u32) {
        self.lock().at_fixed_homes.insert(number);
    }

    /// Whether a refused connection of its peer may concern this call. Only a node's own address refuses connections.
    pub fn was_call_refused(
        &self,
        number: u32,
        peer: IpAddr,
        from: Instant,
        until: Instant,
    ) -> bool {
        let uses_fixed_home = self.lock().at_fixed_homes.contains(&number);
        uses_fixed_home && self.was_refused(peer, from, until)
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

    /// Whether a fault of the network has affected any message of a call, with or without harm.
    pub fn is_affected(&self, number: u32) -> bool {
        let state = self.lock();
        state.affected.contains_key(&number) || state.losses.contains_key(&number)
    }

    /// The time that the messages of a call have lost in the network. Checks add it to their deadlines.
    pub fn delay(&self, number: u32) -> Duration {
        self.lock()
            .affected
            .get(&number)
            .map_or(Duration::ZERO, Delivery::total_delay)
    }

    /// Whether the network has changed bytes of a call.
    pub fn is_corrupted(&self, number: u32) -> bool {
        self.lock().corrupted.contains(&number)
    }

    /// Records that a peer of a call admits only an address or a connection that is lost.
    pub fn strand(&self, number: u32, now: Instant) {
        self.lock().stranded.entry(number).or_insert(now..now).end = now;
    }

    /// The time in which it did.
    pub fn stranded(&self, number: u32) -> Option<Range<Instant>> {
        self.lock().stranded.get(&number).cloned()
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
        extend(&mut self.lock().no_quorum, at, GAP);
    }

    /// Records that no node has a lease now.
    pub fn record_outage(&self, at: Instant) {
        extend(&mut self.lock().outages, at, GAP);
    }

    /// Records that a node takes no calls now: it is down, paused or drained, or has no lease.
    pub fn record_unavailable(&self, node: u64, at: Instant) {
        let mut state = self.lock();
        // Outside a storm only the beginning of an interval counts, so each loss of a node needs its own.
        let is_storm = state.storm_start.is_some_and(|start| start <= at);
        let gap = if is_storm { GAP } else { FLAP };
        extend(state.unavailable.entry(node).or_default(), at, gap);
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

    /// Whether a node stopped serving so near this time that it, or its successor, was handling what happened then.
    pub fn was_node_lost_near(&self, at: Instant) -> bool {
        let state = self.lock();
        let mut losses = state.unavailable.values().flatten();
        losses.any(|(lost, _)| *lost >= FIRST && lost.since(at).max(at.since(*lost)) <= GAP)
    }

    /// The time around this one in which some node took no calls, up to the retransmissions after it. It may be empty.
    pub fn unavailability_at(&self, at: Instant) -> Range<Instant> {
        let mut span = at..at;
        let state = self.lock();
        for (lost, found) in state.unavailable.values().flatten() {
            // Outside a storm, a node that stays down matters only until its takeover.
            let is_storm = state.storm_start.is_some_and(|start| start <= *found);
            let over = if is_storm { *found } else { *lost } + GAP * 2;
            if (*lost..over).contains(&at) {
                span = span.start.min(*lost)..span.end.max(over);
            }
        }
        span
    }

    /// The time without a majority that a call's record may lack (I-77). Only wall clocks that agree measure an outage of all
    /// nodes, and only once the nodes have compared them.
    pub fn unmeasured_outage(&self, call: Range<Instant>, has_wrong_clock: bool) -> Duration {
        let mut unmeasured = Duration::ZERO;
        let mut next = call.end;
        for (lost, found) in self.lock().outages.iter().rev() {
            let is_within = *lost <= call.end && call.start <= *found;
            if is_within && (has_wrong_clock || next < *found + CLOCKS_COMPARED) {
                unmeasured += found.since(*lost);
                next = *lost;
            }
        }
        unmeasured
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

    /// Records that a spread call was adopted while it rang.
    pub fn allow_redial(&self, number: u32) {
        self.lock().redials.entry(number).or_default().allowed += 1;
    }

    /// Whether an INVITE with this Call-ID may repeat an earlier attempt. It uses up one such adoption.
    pub fn takes_redial(&self, number: u32, call_id: &str) -> bool {
        let mut state = self.lock();
        let Some(redials) = state.redials.get_mut(&number) else {
            return false;
        };
        if redials.call_ids.len() < redials.allowed {
            redials.call_ids.insert(call_id.to_owned());
        }
        redials.call_ids.contains(call_id)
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

fn extend(times: &mut Vec<(Instant, Instant)>, at: Instant, gap: Duration) {
    match times.last_mut() {
        Some((_, until)) if at.since(*until) < gap => *until = at,
        _ => times.push((at, at)),
    }
}

fn overlaps(times: &[(Instant, Instant)], from: Instant, until: Instant) -> bool {
    times
        .iter()
        .any(|(lost, found)| *lost <= until && from <= *found + GAP)
}

/// The time for which a new leader may wait for the reports of the others.
const CLOCKS_COMPARED: Duration = Duration::from_secs(3);
/// An election, and the first lease after it.
const GAP: Duration = Duration::from_secs(3);
/// A node that serves for less than this has not recovered.
const FLAP: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_connection_concerns_only_calls_at_own_addresses() {
        let effects = Effects::default();
        let peer = IpAddr::from([10, 0, 1, 1]);
        let now = Instant::ZERO;
        effects.refuse(now, peer);
        effects.use_fixed_home(1);
        assert!(effects.was_call_refused(1, peer, now, now));
        assert!(!effects.was_call_refused(2, peer, now, now));
    }

    #[test]
    fn an_excuse_is_for_one_call_and_expires_with_its_transaction() {
        let at = |second| Instant::ZERO + Duration::from_secs(second);
        let effects = Effects::default();
        effects.lose(at(10), 1, "BYE", Exception::ConnectionLost);
        for (number, second, is_excused) in
            [(1, 9, false), (1, 42, true), (1, 47, false), (2, 11, false)]
        {
            assert_eq!(
                effects.excuses_between(number, at(second), at(second)),
                is_excused,
                "{second}"
            );
        }
    }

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
