//! I-98: whenever a call is settled, the call that its record restores equals it.
//!
//! The two are compared by their `Debug` texts, so a new field is compared until [`ALLOWED`] says why it need not be.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use call::{Call, Phase, Ports, Ranges, TakePorts};
use env::Clock as _;
use machine::Instant;
use node::{CallObserver, CommittedCall};

use super::call_number;
use crate::checks::Clause;
use crate::checks::debug_text::{compare, shortened, split};
use crate::checks::oracle::Oracle;
use crate::world::fault::Fault;
use crate::world::time::VirtualClock;

/// The allowed difference in a field of a restored call. A rule's texts are separated by `|`, and the parts of a text by `&`.
#[derive(Clone, Copy)]
enum Rule {
    Any,
    /// The running call has `None`.
    Unset,
    /// A counter may be higher.
    Higher,
    /// Any difference, while one of the two calls contains one of these texts.
    While(&'static str),
    /// Any difference, unless the running call contains one.
    Unless(&'static str),
    /// The elements of a list, and the lines of a message, that contain one of these texts are left out.
    Without(&'static str),
}

/// The fields that may differ, by the ends of their paths.
#[rustfmt::skip]
const ALLOWED: &[(Rule, &str)] = &[
    // An open transaction is not committed. Its peer retransmits, or the successor begins it anew, as the cuts check.
    (Rule::Any, ".cx.outputs .cx.waiting .cached_responses .exchanges .queued .deferred .abandoned.invites .acceptance"),
    (Rule::Any, ".invitation.server .invitation.state .is_cancelled .invite.client .invite.cancel .invite.poll .withheld"),
    (Rule::Any, ".respond_by .ack .ack_awaited .unacknowledged .acknowledged .rehoming .is_offer_owed .transfers.query"),
    (Rule::Any, ".has_response .dismissals.cancel .former.state .former.refer .former.refused .former.notifiers"),
    (Rule::Any, ".has_refused_offer .first_failure.response .notifiers.state .notifiers.retries .internal_invite.state"),
    (Rule::Any, ".recorders.state .recorders.request .retry_acks .recorders.challenges .is_proceeding .subscription.status"),
    (Rule::While("state: Over"), ".notifiers"),
    (Rule::While("state: Closing(|state: Closed("), ".former"),
    (Rule::While("Some(Pending {|rehoming: Some|update_ours: Some"), ".dialog .early .agreed"),
    (Rule::While("not-rehomed"), ".agreed.ingress.ours .agreed.egress.ours"),
    (Rule::While("acknowledged: true"), ".early"),
    (Rule::While(" invite: None|may_be_on_udp: true|Some(Fallback"), ".dialer .offers .is_recoding"),
    // A successor finds its own way to each peer, checks that the peer is there, and repeats what may have been lost.
    (Rule::Any, ".connection .flow.local .flow.remote .caller.local .ingress.local .carried_in .binding .located .hops"),
    (Rule::Any, ".tcp_for_size .next_hop_name .liveness .list.check .connection_checks .lost_acks .lingers_until"),
    (Rule::Any, ".ack_wanted_until .resumed .is_inherited .is_repeated .stale.first .attached .told .recalled .deprioritized"),
    (Rule::Any, ".hosts.passed .redial .relayed .recorders.since .attempt.began .dismissals.wait .dismissals.expires_at"),
    (Rule::Any, ".list.fallback .ingress.fallback .egress.fallback"),
    (Rule::While("lost_attempt: Some|state: Held"), "call"),
    (Rule::Without("DialogCheck|MediaTimeout|Digits|InheritedInvite|Rehome|Fallback|Provisional|Glare"), ".timers.set"),
    // Only the challenge to the answered INVITE is committed. Any other peer challenges a successor again.
    (Rule::Unless("attempts: 2,&state: Answered&challenged: (0, 0)"), ".digests"),
    // Its numbers are above any that its predecessor may have used, and it signs an INVITE anew.
    (Rule::Higher, ".cseq.next .reserved_to .version .cseq .uncommitted .transfers_before .attempts"),
    (Rule::Without("o=- |Date: |Identity: |Via: |Contact: "), ".bytes .ingress.ours .egress.ours .offers.sent .to_caller .to_callee"),
    (Rule::While("state: Due("), ".recorders.uncommitted"),
    (Rule::While("dialer: Some"), ".version .cseq.next .latches"),
    // A caller whose INVITE expires cancels it (RFC 3261 §13.2.1). A ringing target delays a queue's announcements.
    (Rule::Any, ".invitation.expires_at .wait.announce_at"),
    // It does not wait for a queue, a look-up or a cancelled callee. It obeys the resources as they are now.
    (Rule::Any, ".playback .played .round .review_at .retry_at .wait.queue .was_limited .is_silent .ivr.answered .missed"),
    (Rule::While(r#"steps: []&without_flow: None|queue-overflow|reason: "suspended"|is_cancelled: true|Some(Lookup"#), "call"),
    // The cluster fills these in when it applies a change. It pauses a recording before the call hears of that.
    (Rule::Any, ".record.began .state.since .recorded.since .queue.since .state.note .recorded.note .slots .scopes"),
    (Rule::Any, ".admit.ports .admit.invite .admit.key .application.admit .application.has_answered .application.ended"),
    (Rule::While("is_paused: true|numbered: 0, parties: []"), ".services"),
    // It notes that it transcodes when it opens the relay, and the running call with its next change.
    (Rule::Without("transcoded"), ".cx.events"),
    // Caches, and the numbers by which one owner finds its legs and its open requests.
    (Rule::Any, ".invite.index .message.index .drawn .changes.retained .has_written .describes_audio .indication .is_costly .media.relay"),
    (Rule::Any, ".list.id .former.leg .legs.added .bridge .last_cseq .last_caller_cseq .last_early_cseq .remote_cseq"),
    (Rule::While("added: None, retained: Some"), ".changes"),
    (Rule::Unset, ".origin"),
    // Remains of a step that is over: an attempt, the set-up, a transfer, or the callee's side while a flow answers.
    (Rule::Any, ".abandoned.past .profile.passed .is_swapped_for_own .session_offered .retried"),
    (Rule::While("caller-retried"), ".dialer.invite"),
    (Rule::While("is_finished: true"), ".dialer .offers"),
    (Rule::While("state: Answered"), ".dialogs.early .offers.early .has_progressed .has_rung .profile.queue .asks_offer .invitation"),
    (Rule::While("state: Answered"), ".provisional.received .session_requested"),
    (Rule::While("application: Some"), ".legs.egress .agreed.egress .has_progressed"),
    (Rule::While("deferred: Some"), ".legs.egress.interface .legs.egress.under_tls"),
    (Rule::While("transfers: Some"), ".marks .is_forwarded_outside .is_recoding"),
    (Rule::While("legs_added: 0, last_refer: None"), ".transfers"),
    (Rule::Without("Replaced(|state: Clos|state: Over"), ".legs.list .services.recorders"),
    (Rule::Without(r#"callee: b"", to_caller: b"", caller: b"""#), ".offers.early"),
];

/// Restores each call that a node shows it.
pub(crate) struct RestoredCalls {
    pub clock: Arc<VirtualClock>,
    pub oracle: Arc<Oracle>,
    pub faults: Vec<Fault>,
}

/// The comparison of one call.
struct Comparison<'a> {
    now_ns: i128,
    /// By how much a deadline may differ.
    tolerance: Duration,
    calls: [&'a str; 2],
    differences: Vec<String>,
}

impl RestoredCalls {
    /// A running call counts from an event, and a restored one from its commit, which a fault may have delayed.
    fn tolerance(&self, now: Instant) -> Duration {
        let begun = self.faults.iter().filter(|fault| fault.from <= now);
        let delays = begun.map(|fault| fault.until.min(now).since(fault.from) + RECOVERY);
        COMMIT + delays.sum::<Duration>()
    }
}

impl CallObserver for RestoredCalls {
    fn committed(&self, committed: &CommittedCall<'_>) {
        let (call, record, now) = (committed.call, committed.record, committed.now);
        let context = call.context().clone();
        // The INVITE to a trunk that has just been deleted would be written again without that trunk's settings.
        let has_lost_party = !context.calls.deleted_parties(record.id).is_empty();
        let is_dialling = matches!(record.phase, Phase::Ringing { .. });
        if record.home != context.home || record.reinvite.is_some() || has_lost_party && is_dialling
        {
            return;
        }
        let (wall, time) = (committed.wall, committed.time);
        let restored = Call::restore(now, wall, time, context, record, &mut KeptPorts);
        let [running, restored] = [call, &restored].map(|call| format!("{call:?}"));
        let at = self.clock.now();
        let mut comparison = Comparison {
            now_ns: now.as_nanos().into(),
            tolerance: self.tolerance(at),
            calls: [&running, &restored],
            differences: Vec::new(),
        };
        comparison.compare("call".to_owned(), [&running, &restored]);
        // The date times an emergency call, and a wrong clock may set that.
        let step = Duration::from_millis(wall.0.abs_diff(committed.continued.0));
        if step > comparison.tolerance && !record.admit.emergency {
            let found = format!("call.time is {step:?} from the restored one");
            comparison.differences.push(found);
        }
        if !comparison.differences.is_empty() {
            let number = call_number(record).unwrap_or_default();
            let found = format!("call #{number}: {}", comparison.differences.join("; "));
            tracing::debug!("{found}\nruns as {running}\nis restored as {restored}");
            self.oracle.found(at, Clause::RestoredEqual, found);
        }
    }
}

impl Comparison<'_> {
    fn compare(&mut self, mut path: String, values: [&str; 2]) {
        compare(&mut path, values, &mut |path, values, is_leaf| {
            let differs = !self.is_allowed(path, values);
            if differs && is_leaf {
                let [running, restored] = values.map(shortened);
                let found = format!("{path} is {running}, but restored {restored}");
                self.differences.push(found);
            }
            differs
        });
    }

    fn is_allowed(&mut self, path: &str, values: [&str; 2]) -> bool {
        if let [Some(running), Some(restored)] = values.map(instant) {
            // A successor leaves time for an answer that its predecessor has lost.
            let is_near = running.max(restored) <= self.now_ns + ANSWER_REPEATED_NS;
            // And for a peer's refresh of its session.
            let is_spared = running < restored && restored == self.now_ns + TRANSACTION_TIMEOUT_NS;
            if running.abs_diff(restored) <= self.tolerance.as_nanos()
                || is_near && (path.ends_with("_at") || path.ends_with("_until"))
                || is_spared && path.contains(".dialog.timers")
            {
                return true;
            }
        }
        // A rule names the fields of a list's elements without an index.
        let (parents, name) = path.split_at(path.rfind('.').unwrap_or(0));
        let parents = parents.split('.');
        let parents = Vec::from_iter(parents.filter_map(|parent| parent.split(['[', '*']).next()));
        let plain = parents.join(".") + name;
        let is_named = |fields: &str| fields.split(' ').any(|field| plain.ends_with(field));
        let mut rules = ALLOWED.iter().filter(|(_, fields)| is_named(fields));
        rules.any(|(rule, _)| match *rule {
            Rule::Any => true,
            Rule::Unset => values[0] == "None",
            Rule::Higher => {
                matches!(values.map(str::parse::<u64>), [Ok(running), Ok(restored)] if running < restored)
            }
            Rule::While(texts) => self.calls.iter().any(|call| contains(call, texts)),
            Rule::Unless(texts) => !contains(self.calls[0], texts),
            Rule::Without(texts) => {
                let [running, restored] = values.map(|value| without(value, texts));
                self.compare(format!("{path}*"), [&running, &restored]);
                true
            }
        })
    }
}

fn contains(value: &str, texts: &str) -> bool {
    let has = |text: &str| text.split('&').all(|part| value.contains(part));
    texts.split('|').any(has)
}

/// A list or a message without the elements or lines that contain one of the texts.
fn without(value: &str, texts: &str) -> String {
    if !value.starts_with('[') {
        let lines = value.split("\\r\\n");
        return Vec::from_iter(lines.filter(|line| !contains(line, texts))).join(" ");
    }
    let mut elements = split(value).1;
    elements.retain(|element| !contains(element, texts));
    // Legs and timers are in the order in which they were added.
    elements.sort_by_key(|element| element.split("role: ").nth(1).unwrap_or(element));
    format!("[{}]", elements.join(", "))
}

/// The nanoseconds of an `Instant`, or of the start of a duration that had elapsed at one.
fn instant(value: &str) -> Option<i128> {
    let inner = value.trim_start_matches('(').strip_prefix("Instant(")?;
    let (at, rest) = inner.split_once(')')?;
    let elapsed = rest.trim_matches([',', ' ', ')']);
    let (number, unit) = elapsed.split_at(elapsed.find(char::is_alphabetic).unwrap_or(0));
    let elapsed_ns = match unit {
        "" => 0.0,
        "s" => number.parse::<f64>().ok()? * 1e9,
        "ms" => number.parse::<f64>().ok()? * 1e6,
        "µs" | "ns" => 0.0,
        _ => return None,
    };
    Some(at.parse::<i128>().ok()? - elapsed_ns as i128)
}

impl fmt::Debug for RestoredCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RestoredCalls")
    }
}

/// A successor at the same address gets the call's own ports.
struct KeptPorts;

impl TakePorts for KeptPorts {
    fn take(&mut self, _: usize, _: Ranges) -> Option<Ports> {
        None
    }

    fn keep(&mut self, _: &Ports) -> bool {
        true
    }
}

/// A commit, and the time until the next batch tells the cluster's time.
const COMMIT: Duration = Duration::from_millis(400);
/// An election after a fault.
const RECOVERY: Duration = Duration::from_secs(1);
/// T2 and T1.
const ANSWER_REPEATED_NS: i128 = 4_500_000_000;
const TRANSACTION_TIMEOUT_NS: i128 = 32_000_000_000;
