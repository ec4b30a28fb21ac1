//! I-14, for callees: a 2xx that is retransmitted because the ACK was lost or sent too early gets another ACK (RFC 3261
//! §13.2.2.4). So does a retransmitted refusal while the call continues elsewhere (§17.1.1.2), even if the node that
//! first received it was lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use call::Phase;
use cluster::State;
use machine::Instant;

use super::{Invariant, Sent, record_of};
use crate::world::fault::{Effects, Exception, Fault, Kind};
use crate::world::plan::{CALM, is_callee, is_caller};
use crate::world::sip_text::{SipText, Start, header};

/// I-14 on the wire, when faults are over and nothing is lost any more.
#[derive(Debug)]
pub struct Acknowledged {
    effects: Arc<Effects>,
    /// The faults of nodes and of their links.
    node_faults: Vec<Fault>,
    /// By Call-ID, since when a callee has retransmitted a 2xx without getting an ACK.
    unacked_since: BTreeMap<String, Instant>,
    /// The same of a reliable 18x (RFC 3262 §3).
    unpracked_since: BTreeMap<String, Instant>,
    /// By Call-ID, the CSeq and the RAck of a caller's last PRACK.
    pracks: BTreeMap<String, (u32, String)>,
    /// By Call-ID, the RSeq of the 18x whose PRACK a node has answered, and how often that came again.
    settled: BTreeMap<String, (String, u32)>,
}

/// Whether a replica has the call as answered by this dialog, and has the ACK's SDP if it needs any: the caller's
/// answer to an offer in the 2xx (RFC 3261 §13.2.2.4).
fn is_committed(state: &State, call_id: &str) -> bool {
    state.calls().any(|record| match &record.phase {
        Phase::Answered { confirm, .. } => {
            let awaits_answer = confirm.delayed_offer && confirm.ingress.remote_sdp.is_empty();
            !awaits_answer && *confirm.egress.dialog.call_id == *call_id
        }
        Phase::Ringing { .. } => false,
    })
}

/// Whether a replica has the call, in any phase.
fn has_call(state: &State, number: u32) -> bool {
    record_of(state, number).is_some()
}

impl Acknowledged {
    /// Creates the check for a run with these faults.
    pub fn new(faults: &[Fault], effects: Arc<Effects>) -> Acknowledged {
        let affects_only_peers =
            |kind: Kind| kind.is_peer_behaviour() || matches!(kind, Kind::Loss | Kind::Duplication);
        let node_faults = faults
            .iter()
            .filter(|fault| !affects_only_peers(fault.kind))
            .copied()
            .collect();
        Acknowledged {
            effects,
            node_faults,
            unacked_since: BTreeMap::new(),
            unpracked_since: BTreeMap::new(),
            pracks: BTreeMap::new(),
            settled: BTreeMap::new(),
        }
    }

    /// Whether a node had a fault in this interval or shortly before it.
    fn had_node_fault(&self, from: Instant, until: Instant) -> bool {
        self.node_faults
            .iter()
            .any(|fault| fault.from <= until && from <= fault.until + RECOVERY)
    }

    /// The exception for a final response that gets no ACK, if any.
    fn exception(&self, number: u32, sent: &Sent<'_>) -> Option<Exception> {
        if self.effects.is_corrupted(number) {
            return Some(Exception::Storm);
        }
        // A lost ACK is no excuse, since each copy of the response asks for another.
        self.effects.lost_with_fixed_home(number, sent.at)
    }

    fn record_ack(&mut self, message: &SipText<'_>) {
        self.unacked_since.remove(message.call_id);
    }

    /// Observes a callee's reliable 18x. Reports one that is retransmitted for longer than a PRACK can take, unless a
    /// fault affected a node or this call.
    fn check_reliable_18x(&mut self, sent: &Sent<'_>, message: &SipText<'_>) -> Option<String> {
        header(sent.bytes, "RSeq")?;
        let since = *self
            .unpracked_since
            .entry(message.call_id.to_owned())
            .or_insert(sent.at);
        let number = message.number?;
        if sent.at.since(since) <= PRACK_WAIT_MAX + self.effects.delay(number) {
            return None;
        }
        // The PRACK waits for the takeover.
        if self.had_node_fault(since, sent.at) {
            return None;
        }
        let rings = |node: &node::NodeHandle| {
            let phase = |state: &State| record_of(state, number).map(|record| record.phase.clone());
            node.is_ready() && matches!(node.cluster().read(phase), Some(Phase::Ringing { .. }))
        };
        if !sent.nodes.iter().all(rings) || self.effects.excuses_between(number, since, sent.at) {
            return None;
        }
        Some(format!(
            "call #{number}: {} has no PRACK for its 18x",
            sent.from
        ))
    }

    /// Handles a node's response to a caller's PRACK, which completes the 18x it named (RFC 3262 §3).
    fn record_prack_response(&mut self, message: &SipText<'_>) {
        if let Some((_, rack)) = self
            .pracks
            .get(message.call_id)
            .filter(|(cseq, _)| *cseq == message.cseq.0)
        {
            let rseq = rack.split(' ').next().unwrap_or_default().to_owned();
            self.settled.insert(message.call_id.to_owned(), (rseq, 0));
        }
    }

    /// Checks an 18x sent to a caller. One retransmission may cross the PRACK.
    fn check_repeated_18x(&mut self, sent: &Sent<'_>, message: &SipText<'_>) -> Option<String> {
        let rseq = header(sent.bytes, "RSeq")?;
        let (_, copies) = self
            .settled
            .get_mut(message.call_id)
            .filter(|(settled, _)| settled.as_str() == rseq)?;
        *copies += 1;
        if *copies <= 1 {
            return None;
        }
        let number = message.number?;
        let exempt = self.effects.excuses_between(number, sent.at, sent.at);
        (!exempt).then(|| {
            format!(
                "call #{number}: {} hears an 18x again that it has acknowledged",
                sent.to
            )
        })
    }

    /// Records a callee's retransmitted 2xx. Returns its wait for the ACK, if that exceeds `ACK_WAIT_MAX`.
    fn record_retransmission(&mut self, at: Instant, message: &SipText<'_>) -> Option<Duration> {
        let faults_end = self
            .node_faults
            .iter()
            .map(|fault| fault.until)
            .fold(CALM, Instant::max);
        if at < faults_end + RECOVERY {
            return None;
        }
        let since = *self
            .unacked_since
            .entry(message.call_id.to_owned())
            .or_insert(at);
        Some(at.since(since)).filter(|waited| *waited > ACK_WAIT_MAX)
    }
}

impl Invariant for Acknowledged {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        if sent.connection.is_some() {
            return None;
        }
        let message = sent.message?;
        match (message.start, message.cseq) {
            (Start::Request("ACK"), _) if sent.process.node() != 0 => {
                self.record_ack(&message);
                None
            }
            (Start::Request("PRACK"), _) if is_callee(sent.to.ip()) => {
                self.unpracked_since.remove(message.call_id);
                None
            }
            (Start::Request("PRACK"), (cseq, _)) if is_caller(sent.from.ip()) => {
                let rack = header(sent.bytes, "RAck")?.to_owned();
                self.pracks.insert(message.call_id.to_owned(), (cseq, rack));
                None
            }
            (Start::Response(200), (_, "PRACK")) if is_caller(sent.to.ip()) => {
                self.record_prack_response(&message);
                None
            }
            (Start::Response(101..200), (_, "INVITE")) if is_caller(sent.to.ip()) => {
                self.check_repeated_18x(sent, &message)
            }
            (Start::Response(101..200), (_, "INVITE")) if is_callee(sent.from.ip()) => {
                self.check_reliable_18x(sent, &message)
            }
            (Start::Response(status @ 200..), (_, "INVITE"))
                if sent.process.node() == 0 && !is_caller(sent.from.ip()) =>
            {
                let waited = self.record_retransmission(sent.at, &message)?;
                let number = message.number?;

                let is_committed = |node: &node::NodeHandle| {
                    node.cluster().read(|state| match status {
                        ..300 => is_committed(state, message.call_id),
                        _ => has_call(state, number),
                    })
                };
                let is_owed = sent
                    .nodes
                    .iter()
                    .all(|node| node.is_ready() && is_committed(node));
                if !is_owed || self.effects.excuses(number, self.exception(number, sent)) {
                    return None;
                }
                let ms = waited.as_millis();
                Some(format!(
                    "call #{number}: {} has repeated its answer for {ms} ms",
                    sent.from
                ))
            }
            _ => None,
        }
    }
}

/// The time after the last fault by which all homes have a holder and all calls are restored.
const RECOVERY: Duration = Duration::from_secs(5);
/// Just under T2, the longest interval between two copies of a 2xx: the second shows that the first was ignored.
const ACK_WAIT_MAX: Duration = Duration::from_millis(3_500);
/// A little less than until the third copy of an 18x, which comes after 3 times T1 (RFC 3262 §3).
const PRACK_WAIT_MAX: Duration = Duration::from_millis(1_400);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i14_an_answer_that_is_repeated_for_long_and_never_acknowledged_is_found() {
        let answer = SipText::sample(Start::Response(200), (1, "INVITE"));
        let mut acknowledged = Acknowledged::new(&[], Arc::default());
        let after = |ms| CALM + RECOVERY + Duration::from_millis(ms);
        let repeat = |check: &mut Acknowledged, at| check.record_retransmission(at, &answer);
        assert_eq!(repeat(&mut acknowledged, CALM), None);
        assert_eq!(repeat(&mut acknowledged, after(0)), None);
        // Its ACK may be on its way.
        assert_eq!(repeat(&mut acknowledged, after(500)), None);
        let waited = repeat(&mut acknowledged, after(4_500));
        assert_eq!(waited, Some(Duration::from_millis(4_500)));
        acknowledged.record_ack(&answer);
        assert_eq!(repeat(&mut acknowledged, after(8_500)), None);
    }
}
