//! I-61: a transfer is done or undone, once, and its transferor learns which. I-62: its trunk's channels are its live legs,
//! and it makes one linked record. Both are judged from what the parties observe after faults have stopped.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use cluster::CdrFilter;
use env::Clock as _;
use machine::Instant;
use node::NodeHandle;
use trunk::Scope;

use super::Oracle;
use crate::fault::{Effects, Fault, Kind, Site};
use crate::plan::{Plan, node_at};
use crate::transfers::{self, Ending, Leg, Parties, Report, Role, Story, TransferKind};

const ONCE: &str = "I-61 a transfer is done or undone, once";
const EXACT: &str = "I-62 a transfer leaves exact channels and records";

/// The state in which a transfer has left its parties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The transferee has audio with the target.
    Done,
    /// The transferee has audio with the transferor.
    Undone,
    /// The transferee's call has ended.
    Ended,
    /// Its calls failed before the request.
    Unrequested,
    /// Corruption has changed one of its messages, so its calls only have to end.
    Corrupted,
    /// It breaks an invariant.
    Wrong,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

type Breach = (&'static str, String);

/// Waits until the transfers have lasting outcomes and judges those. Then ends their calls, the transferees first.
pub(crate) async fn judge(site: &mut Site<'_>, parties: &Parties) -> Vec<Outcome> {
    let (clock, mut outcomes) = (site.world.clock.clone(), Vec::new());
    if site.plan.transfers.is_empty() {
        return outcomes;
    }
    let (deadline, mut good_since) = (clock.now() + SETTLES_MAX, clock.now());
    let verdicts = loop {
        let (now, nodes) = (clock.now(), site.members.alive());
        let verdict = |story| Judged::new(story, site.plan, &site.world.effects).verdict(now, &nodes);
        let verdicts: Vec<_> = parties.stories().iter().map(verdict).collect();
        if verdicts.iter().any(Result::is_err) {
            good_since = now;
        }
        if now >= deadline.min(good_since + LASTS) {
            break verdicts;
        }
        // As in any call, a successor does not repeat the BYE of an ended call if the network has lost it (I-44).
        let is_harmed = |story: &&mut Story| site.world.effects.is_affected(transfers::number(story.place()));
        parties.stories().iter_mut().filter(is_harmed).for_each(|story| story.probe_last_leg(now));
        site.pass(now + STEP).await;
    };
    for (story, verdict) in parties.stories().iter_mut().zip(verdicts) {
        outcomes.push(verdict.unwrap_or_else(|breach| {
            report(site.oracle, clock.now(), story, breach);
            Outcome::Wrong
        }));
        story.hang_up(clock.now(), Role::Transferee);
    }
    site.pass(clock.now() + BYES).await;
    for (story, outcome) in parties.stories().iter_mut().zip(&outcomes) {
        if matches!(outcome, Outcome::Done | Outcome::Undone) && live(story).next().is_some() {
            report(site.oracle, clock.now(), story, (ONCE, "the transferee's BYE ends no other leg".into()));
        }
        story.close(clock.now());
    }
    outcomes
}

/// Checks the linked records of each transfer, when all calls have ended.
pub(crate) fn judge_records(site: &Site<'_>, parties: &Parties, outcomes: &[Outcome]) {
    let nodes = site.members.alive().into_iter().filter(|_| !outcomes.is_empty());
    let cdrs: Vec<_> =
        nodes.flat_map(|it| it.cluster().cdrs(&CdrFilter::default()).unwrap_or_default()).collect();
    for (story, outcome) in parties.stories().iter().zip(outcomes) {
        let trunk = transfers::name_of(story.place());
        let answered = cdrs.iter().filter(|it| it["trunk"] == trunk.as_str() && !it["answered_at"].is_null());
        let linked: BTreeSet<_> =
            answered.filter(|it| !it["linked_id"].is_null()).map(|it| it["id"].as_str()).collect();
        let allowed = match (story.transfer().kind(), outcome) {
            (_, Outcome::Corrupted | Outcome::Wrong) => continue,
            (TransferKind::Blind | TransferKind::Attended, Outcome::Done) => 1..=1,
            (TransferKind::Blind | TransferKind::Attended, Outcome::Undone | Outcome::Ended) => 0..=1,
            _ => 0..=0,
        };
        if !allowed.contains(&linked.len()) {
            let found = format!("it is {outcome}, with {} linked records of answered calls", linked.len());
            report(site.oracle, site.world.clock.now(), story, (EXACT, found));
        }
    }
}

fn report(oracle: &Oracle, at: Instant, story: &Story, (clause, found): Breach) {
    let legs: Vec<_> = story.legs().iter().map(|leg| (leg.role(), leg.ending())).collect();
    let (number, kind) = (transfers::number(story.place()), story.transfer().kind());
    oracle.found(at, clause, format!("call #{number}: {kind}: {found}; {:?}, {legs:?}", story.reports()));
}

/// The legs that have not ended, with their indexes.
fn live(story: &Story) -> impl Iterator<Item = (usize, &Leg)> {
    story.legs().iter().enumerate().filter(|(_, leg)| leg.ending().is_none())
}

/// A transfer with the faults that may excuse its failure.
struct Judged<'a> {
    story: &'a Story,
    is_corrupted: bool,
    /// Whether the network has harmed one of its messages.
    is_harmed: bool,
    /// Whether a fault overlapped it.
    is_disturbed: bool,
    /// Whether a node's own address that it uses was unavailable, so that messages to it were lost.
    has_lost_address: bool,
}

impl<'a> Judged<'a> {
    fn new(story: &'a Story, plan: &Plan, effects: &Effects) -> Judged<'a> {
        let (number, from) = (transfers::number(story.place()), story.transfer().begins());
        let until = story.requested().unwrap_or(plan.calm) + AFTER;
        let overlaps = |fault: &Fault| {
            let is_harmless = matches!(
                fault.kind,
                Kind::Reapplication | Kind::LimitLowered | Kind::ClockDrift | Kind::ClockJump
            );
            !is_harmless && fault.from <= until && from < fault.until + AFTER
        };
        let mut own = story.transfer().addresses().into_iter().filter_map(node_at);
        Judged {
            story,
            is_corrupted: effects.is_forged(number),
            is_harmed: effects.is_affected(number),
            is_disturbed: plan.faults.iter().any(overlaps) || effects.any_took_none(from, until),
            has_lost_address: own.any(|node| effects.took_none(node, from, plan.calm + AFTER)),
        }
    }

    fn verdict(&self, now: Instant, nodes: &[NodeHandle]) -> Result<Outcome, Breach> {
        if self.is_corrupted {
            return Ok(Outcome::Corrupted);
        }
        let outcome = self.outcome(now).map_err(|found| (ONCE, found))?;
        if let Some(found) = self.wrong_report(outcome).or_else(|| self.wrong_outcome(outcome)) {
            return Err((ONCE, format!("it is {outcome}, {found}")));
        }
        self.wrong_channels(nodes).map_or(Ok(outcome), |found| Err((EXACT, found)))
    }

    /// Reads the outcome from the legs that remain, and from their audio.
    fn outcome(&self, now: Instant) -> Result<Outcome, String> {
        let story = self.story;
        if !story.is_finished() || live(story).any(|(_, leg)| !leg.is_stable()) {
            return Err("a party still waits".to_owned());
        }
        // A transferor that has left keeps its consultation call, perhaps on hold, if the transfer fails.
        let consults = live(story).any(|(_, leg)| leg.role() == Role::Consultation);
        let (first, other): (Vec<_>, Vec<_>) = live(story)
            .partition(|(_, leg)| !consults || !matches!(leg.role(), Role::Consultation | Role::Target));
        for legs in [&first, &other] {
            match legs[..] {
                [] => {}
                [(one, _), (two, _)]
                    if story.sources(now, one) == [two] && story.sources(now, two) == [one] => {}
                [(_, leg), _] if consults && matches!(leg.role(), Role::Consultation | Role::Target) => {}
                [_, _] => return Err("the two parties that remain have no two-way audio".to_owned()),
                _ => return Err(format!("{} legs remain of one call", legs.len())),
            }
        }
        let has = |role| first.iter().any(|(_, leg)| leg.role() == role);
        let is_passed = story.transfer().kind() == TransferKind::Passed;
        match (has(Role::Transferee), has(Role::Transferor)) {
            _ if story.requested().is_none() => Ok(Outcome::Unrequested),
            (true, true) => Ok(Outcome::Undone),
            (true, false) if !consults => Ok(Outcome::Done),
            (false, _) if first.is_empty() && is_passed && self.result() == Some(200) => Ok(Outcome::Done),
            (false, _) if first.is_empty() => Ok(Outcome::Ended),
            _ => Err("the wrong parties remain".to_owned()),
        }
    }

    /// The final status that the transferor has learnt.
    fn result(&self) -> Option<u16> {
        let reports = self.story.reports().iter();
        let results = reports.filter_map(|report| match *report {
            Report::Final(status) => Some((0, status)),
            Report::Refused(status) => Some((1, status)),
            _ => None,
        });
        results.min().map(|(_, status)| status)
    }

    fn has_ending(&self, role: Role, ending: Ending) -> bool {
        self.story.legs().iter().any(|leg| leg.role() == role && leg.ending() == Some(ending))
    }

    /// Compares what the transferor has learnt with the outcome.
    fn wrong_report(&self, outcome: Outcome) -> Option<String> {
        let (reports, result) = (self.story.reports(), self.result());
        let is_other =
            |report: &Report| matches!(report, Report::Final(it) if (*it == 200) != (result == Some(200)));
        let may_not_know =
            self.is_harmed || self.has_lost_address || self.has_ending(Role::Transferor, Ending::Left);
        let found = match (outcome, result) {
            _ if reports.iter().any(is_other) => "and both success and failure were reported",
            _ if reports.contains(&Report::Foreign) => "and a NOTIFY names another REFER",
            (Outcome::Done, Some(300..)) => "and failure was reported",
            (Outcome::Undone, Some(200)) => "and success was reported",
            (Outcome::Done | Outcome::Undone, None) if !may_not_know => "and no result was reported",
            _ => return None,
        };
        Some(found.to_owned())
    }

    /// Checks that the outcome is what the parties decided, or that a fault explains it.
    fn wrong_outcome(&self, outcome: Outcome) -> Option<String> {
        let story = self.story;
        let may_fail = self.is_disturbed || self.is_harmed || story.transfer().kind() == TransferKind::Busy;
        let has_left = self.has_ending(Role::Transferor, Ending::Left) && self.result() != Some(200);
        let has_timed_out = story.legs().iter().any(|leg| leg.ending() == Some(Ending::TimedOut));
        let may_end = self.is_harmed || (may_fail && has_left) || (self.has_lost_address && has_timed_out);
        let targets = story.legs().iter().filter(|leg| leg.role() == Role::Target).count();
        let found = match outcome {
            _ if targets > 1 => "and the target was called twice",
            _ if story.refers_passed() > 1 => "and the transferee got two REFERs",
            Outcome::Unrequested if !self.is_disturbed && !self.is_harmed => "without a fault",
            Outcome::Undone if !may_fail => "without a fault",
            Outcome::Ended if !may_end => "although no party has hung up",
            _ => return None,
        };
        Some(found.to_owned())
    }

    fn wrong_channels(&self, nodes: &[NodeHandle]) -> Option<String> {
        let scope = Scope::Trunk(transfers::name_of(self.story.place()));
        let at_pbx = |leg: &Leg| !matches!(leg.role(), Role::Transferee | Role::Target);
        let legs = live(self.story).filter(|(_, leg)| at_pbx(leg)).count();
        nodes.iter().find_map(|node| {
            let slots = node.cluster().read(|state| state.slots().filter(|(it, ..)| **it == scope).count());
            (slots != legs).then(|| format!("its trunk has {legs} legs and {slots} slots"))
        })
    }
}

/// Longer than a transferor waits for a result, and than one transaction after that.
const SETTLES_MAX: Duration = Duration::from_secs(85);
/// The time for which an outcome must stay good.
const LASTS: Duration = Duration::from_secs(3);
/// The time for a BYE to pass through two calls.
const BYES: Duration = Duration::from_secs(2);
/// The time that a transfer takes at most without faults, and that the effects of a fault last.
const AFTER: Duration = Duration::from_secs(4);
const STEP: Duration = Duration::from_millis(250);
