//! Records the effects of faults: a fault without an effect proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use machine::Instant;

use super::Kind;
use crate::invariants::Exception;
use crate::sip_text::number_in;

/// The number of effects of each kind of fault, and the calls that the network has harmed.
#[derive(Debug, Default)]
pub struct Effects(Mutex<Done>);

#[derive(Debug, Default)]
struct Done {
    counts: BTreeMap<Kind, u64>,
    /// Calls of which a datagram was harmed, and whether its bytes were changed.
    harmed: BTreeMap<u32, bool>,
    /// Calls for which a node sent a message into a connection that the peer had lost.
    unheard: BTreeSet<u32>,
    /// Connections that are over.
    broken: BTreeSet<u64>,
    /// Peers whose connection a node closed because of the data received on it.
    shut: BTreeSet<SocketAddr>,
    /// Calls that a limit has refused.
    limited: BTreeSet<u32>,
    /// Intervals in which no node could reach a majority: from, until.
    no_quorum: Vec<(Instant, Instant)>,

    /// When a node took no calls: from, until.
    idle: BTreeMap<u64, Vec<(Instant, Instant)>>,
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
    /// A fault took effect.
    pub fn count(&self, kind: Kind) {
        *self.lock().counts.entry(kind).or_default() += 1;
    }

    /// A fault took effect so many times.
    pub fn count_many(&self, kind: Kind, times: u64) {
        if times > 0 {
            *self.lock().counts.entry(kind).or_default() += times;
        }
    }

    /// Records that a check was skipped or relaxed for a call, which is then not judged in full.
    pub fn except(&self, call_number: u32, exception: Exception) {
        self.lock().exceptions.entry(call_number).or_default().insert(exception);
    }

    /// The exceptions that were made for a call.
    pub fn exceptions(&self, call_number: u32) -> BTreeSet<Exception> {
        self.lock().exceptions.get(&call_number).cloned().unwrap_or_default()
    }

    /// A fault has harmed this datagram.
    pub fn harm(&self, kind: Kind, bytes: &[u8]) {
        let mut done = self.lock();
        *done.counts.entry(kind).or_default() += 1;
        if let Some(number) = number_in(bytes) {
            *done.harmed.entry(number).or_default() |= kind == Kind::Corruption;
        }
    }

    /// A machine could not send this datagram: to its call that is as if the network had lost it.
    pub fn lost_to(&self, bytes: &[u8]) {
        if let Some(number) = number_in(bytes) {
            self.lock().harmed.entry(number).or_default();
        }
    }

    /// A message of a call was lost with its connection, or a request sent on it gets no response.
    pub fn lose(&self, number: u32) {
        self.lock().harmed.entry(number).or_default();
    }

    /// Records that a node sent a message of a call into a connection that the peer had lost.
    pub fn miss(&self, number: u32) {
        self.lock().unheard.insert(number);
    }

    /// Whether a node's message for this call was silently lost in such a connection.
    pub fn is_unheard(&self, number: u32) -> bool {
        self.lock().unheard.contains(&number)
    }

    /// A connection is over, for one of its ends at least.
    pub fn broke(&self, line: u64) {
        self.lock().broken.insert(line);
    }

    /// Records that a node closed a peer's connection because of the data received on it.
    pub fn shut(&self, peer: SocketAddr) {
        self.lock().shut.insert(peer);
    }

    /// Any peer whose connection a node closed because of the data received on it.
    pub fn any_shut(&self) -> Option<SocketAddr> {
        self.lock().shut.first().copied()
    }

    /// Whether a connection is over, for one of its ends at least.
    pub fn is_broken(&self, line: u64) -> bool {
        self.lock().broken.contains(&line)
    }

    /// Whether the network has harmed a call.
    pub fn is_harmed(&self, number: u32) -> bool {
        self.lock().harmed.contains_key(&number)
    }

    /// Whether a host name has failed to resolve, or resolved to a wrong address, so far.
    pub fn has_misled(&self) -> bool {
        self.lock().counts.keys().any(|kind| kind.needs_names())
    }

    /// Whether the network has changed bytes of a call.
    pub fn is_forged(&self, number: u32) -> bool {
        self.lock().harmed.get(&number).is_some_and(|forged| *forged)
    }

    /// A limit has refused a call.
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

    /// A node takes no calls now: it is down, stands still, is drained, or has no lease.
    pub fn takes_none(&self, node: u64, at: Instant) {
        extend(self.lock().idle.entry(node).or_default(), at);
    }

    /// Whether at some time between these a node took no calls, or had just begun to.
    pub fn took_none(&self, node: u64, from: Instant, until: Instant) -> bool {
        let done = self.lock();
        done.idle.get(&node).is_some_and(|times| overlaps(times, from, until))
    }

    /// Whether a node took no calls at exactly this moment.
    pub fn took_none_at(&self, node: u64, at: Instant) -> bool {
        let done = self.lock();
        done.idle
            .get(&node)
            .is_some_and(|times| times.iter().any(|(from, until)| (*from..=*until).contains(&at)))
    }

    /// Whether at some time between these any node took no calls, or had just begun to.
    pub fn any_took_none(&self, from: Instant, until: Instant) -> bool {
        self.lock().idle.values().any(|times| overlaps(times, from, until))
    }

    /// Whether any call was adopted.
    pub fn any_adopted(&self) -> bool {
        !self.lock().adopted.is_empty()
    }

    /// Records an adoption. A call that was ringing at any of its adoptions keeps counting as unanswered.
    pub fn adopt(&self, number: u32, adoption: Adoption) {
        let mut done = self.lock();
        let answered = done.adopted.get(&number).is_none_or(|before| before.answered) && adoption.answered;
        done.adopted.insert(number, Adoption { answered, ..adoption });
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

    fn lock(&self) -> MutexGuard<'_, Done> {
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
    times.iter().any(|(lost, found)| *lost <= until && from <= *found + GAP)
}

/// An election, and the first lease after it.
const GAP: Duration = Duration::from_secs(3);
