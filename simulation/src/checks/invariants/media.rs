//! Media: each end of an established call receives RTP only from the other end, and no gap is longer than a takeover.

use std::net::SocketAddr;
use std::time::Duration;

use machine::Instant;
use peer::Manner;

use crate::checks::Clause;
use crate::checks::oracle::{Circumstance, Oracle, Violation};
use crate::parties::peers::{End, PeerState};
use crate::parties::rtp::{RtpNetwork, RtpReception};
use crate::world::fault::{Effects, Exception, Kind, Who};
use crate::world::plan::{Plan, is_caller};

/// Whether the call was adopted and the far end forbids re-INVITEs, so that its RTP is lost.
fn is_rtp_lost(plan: &Plan, number: u32, peer: SocketAddr, effects: &Effects) -> bool {
    let far = if is_caller(peer.ip()) {
        plan.variety.gateways_forbid
    } else {
        plan.variety.trunk_forbids
    };
    far && effects.adoption(number).is_some()
}

/// Checks, after recovery, that every end of an established call has recently received RTP from the other.
pub fn check_all_receive(
    oracle: &Oracle,
    at: Instant,
    rtp_network: &RtpNetwork,
    peer_state: &PeerState,
    effects: &Effects,
    plan: &Plan,
) {
    let both = peer_state.established_calls();

    for ((number, end), reception) in &rtp_network.received().ends {
        let exception = || exception_for_silence(at, *number, *end, peer_state, effects, plan);
        let silent = reception.silent(at);
        // An end expects RTP from its own answer on, and gets it once that answer is committed.
        let awaits_first = reception.last < reception.since;
        let commit = if awaits_first { MOVE } else { Duration::ZERO };
        if both.contains(number)
            && silent > reception.every * 2 + commit
            && !effects.excuses(*number, exception())
        {
            oracle.found(
                at,
                Clause::SurvivorsTalk,
                format!(
                    "call #{number}: {end} has heard nothing for {} ms",
                    silent.as_millis()
                ),
            );
        }
    }
}

/// The exception for an end that receives no RTP after recovery, if any.
fn exception_for_silence(
    at: Instant,
    number: u32,
    end: SocketAddr,
    peer_state: &PeerState,
    effects: &Effects,
    plan: &Plan,
) -> Option<Exception> {
    if effects.is_corrupted(number) {
        return Some(Exception::Storm);
    }
    if is_rtp_lost(plan, number, end, effects) {
        return Some(Exception::ReinviteForbidden);
    }
    // The re-INVITE with the new home may have gone into a connection that the peer had lost; over TCP it is not
    // retransmitted (RFC 3261 §17.1.1.2). Or it went to a port that the NAT has closed since the peer last sent a
    // request.
    let is_rebound = |caller| {
        plan.faults
            .iter()
            .any(|fault| fault.kind == Kind::NatRebinding && fault.who == Who::Peer(caller))
    };
    let is_unreachable = effects.half_open_until(number).is_some()
        || plan
            .calls
            .iter()
            .any(|call| call.number == number && is_rebound(call.caller));
    if effects.adoption(number).is_some() && is_unreachable {
        return Some(Exception::FixedHomeLost);
    }
    let histories = peer_state.histories.borrow();
    let history = histories.calls.get(&number)?;
    // The BYE to a callee that answered too late is not on record: lost on the way, it is not repeated by a successor.
    if history
        .callees
        .iter()
        .filter(|callee| callee.answered.is_some())
        .count()
        > 1
    {
        return effects.lost_message(number, at, at);
    }
    // An SDP answer only in an unreliable 183 is sent once, perhaps while no node could receive it.
    let was_missed = |end: &End| {
        end.answered
            .is_some_and(|at| effects.lacked_quorum(end.began, at))
    };
    if plan.variety.manners.has(Manner::PlainAnswer) && history.callees.iter().any(was_missed) {
        return Some(Exception::Storm);
    }
    super::call_outcomes::is_uncommitted(number, history, effects, plan)
        .then_some(Exception::EmergencyWithoutMajority)
}

/// Whether the audio that an end receives is not judged. If so, the exception is counted.
pub(super) fn is_skipped(plan: &Plan, number: u32, end: SocketAddr, effects: &Effects) -> bool {
    let forbidden = is_rtp_lost(plan, number, end, effects).then_some(Exception::ReinviteForbidden);
    effects.excuses(number, forbidden)
}

/// Whether a gap in a call's audio is too long.
pub(super) fn is_too_long(
    number: u32,
    reception: &RtpReception,
    gap: (Instant, Instant),
    effects: &Effects,
    plan: &Plan,
) -> bool {
    let length = gap.1.since(gap.0).saturating_sub(effects.delay(number));
    let bound = reception.every * 2 + interruption(gap, plan);
    if length <= bound {
        return false;
    }

    !effects.excuses_between(number, gap.0, gap.1)
}

/// Checks the RTP that all ends received, at the end of the run.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    rtp_network: &RtpNetwork,
    effects: &Effects,
    plan: &Plan,
) {
    let received = rtp_network.received();
    let corrupts = |at: Instant| {
        let mut corruptions = plan
            .faults
            .iter()
            .filter(|fault| fault.kind == Kind::Corruption);
        corruptions.any(|fault| fault.from <= at && at < fault.until + FAULT_AFTERMATH)
    };
    let mut misdirected = received.misdirected.iter();
    let misdirected = misdirected.find(|(at, number, _)| {
        !effects.is_corrupted(*number)
            && !effects.excuses(*number, corrupts(*at).then_some(Exception::Storm))
    });
    if let Some((_, _, description)) = misdirected {
        oracle.found(at, Clause::MediaApart, description.clone());
    }
    for ((number, end), reception) in &received.ends {
        if is_skipped(plan, *number, *end, effects) {
            continue;
        }
        // With a late offer or hold, an end expects RTP before the other sends; I-42 considers both ends.
        if !plan.variety.manners.is_empty() {
            continue;
        }
        let mut gaps = reception.gaps.iter();
        let long = gaps.find(|gap| is_too_long(*number, reception, **gap, effects, plan));
        if let Some((from, until)) = long {
            oracle.report(gap_violation(
                at,
                Clause::ShortSilence,
                (*number, *end),
                (*from, *until),
                plan,
            ));
        }
    }
}

/// The violation of an end that hears nothing for too long.
pub(super) fn gap_violation(
    at: Instant,
    clause: Clause,
    (number, end): (u32, SocketAddr),
    (from, until): (Instant, Instant),
    plan: &Plan,
) -> Violation {
    let is_of_dead_link = plan.faults.iter().any(|fault| {
        fault.kind == Kind::DeadLink
            && from < fault.until
            && (fault.from..fault.until + FAULT_AFTERMATH).contains(&until)
    });
    let has_two_nodes = plan.witness && plan.nodes == 3;
    let ms = until.since(from).as_millis();
    let from = from.as_nanos() / 1_000_000;
    let found = format!("call #{number}: {end} hears nothing for {ms} ms from {from} ms on");
    Violation::new(at, clause, found)
        .under((is_of_dead_link && has_two_nodes).then_some(Circumstance::DeadLinkOfTwoNodes))
}

/// The time for which the faults during a gap may stop the audio, by `docs/operate/failures.md`.
fn interruption((from, until): (Instant, Instant), plan: &Plan) -> Duration {
    let mut longest = MOVE;
    for fault in &plan.faults {
        let over = if fault.kind == Kind::Crash {
            fault.from
        } else {
            fault.until
        };
        if fault.from > until || over + FAULT_AFTERMATH < from {
            continue;
        }
        let pause = match fault.kind {
            // These take the packets themselves.
            Kind::Loss | Kind::PeerCut => fault.until.since(fault.from) + MOVE,
            Kind::DeadLink => DEAD_LINK,
            kind if kind.is_unnoticed() || kind.needs_names() || kind == Kind::Reordering => MOVE,
            _ => TAKEOVER,
        };
        longest = longest.max(pause);
    }
    longest
}

/// How long the effects of a fault may outlast it.
const FAULT_AFTERMATH: Duration = Duration::from_secs(4);
/// Probes find a link that passes nothing, and its homes move.
const DEAD_LINK: Duration = Duration::from_secs(5);
/// The gap while a home is handed over gracefully.
const MOVE: Duration = Duration::from_millis(500);
/// The silence after which a node counts as dead, an election if it led, what is left of its lease, and a commit;
/// in a fixed home a re-INVITE to each peer as well.
const TAKEOVER: Duration = Duration::from_millis(2_500);
