//! Judges a contact centre by what its telephones and its supervisor have observed: I-90 to I-93, I-97, I-65, I-44 and I-8.
//!
//! The telephones know what the cluster knows only while the world is *settled*: it is calm, and no call is left that a
//! storm or a lost message may still affect. Only the number of a member's answered calls is judged at other times too.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use cluster::{Activity, Presence};
use machine::Instant;

use super::calls::{Call, Calls, Leg};
use super::choice::{self, Rival};
use super::resources::{RETRY, carrier_address, member_address, member_name};
use crate::checks::Clause;
use crate::checks::conversations::Tick;
use crate::checks::conversations::oracle::{Deadlines, Expectation, RETRANSMISSION, Verdict};
use crate::checks::invariants::live_number;
use crate::parties::{Ending, Phone};
use crate::world::fault::Exception;
use crate::world::plan::centre::{CentreScript, MemberScript, Route};
use crate::world::plan::node_at;
use crate::world::plan::script::RING;

#[derive(Default)]
pub(super) struct CentreOracle {
    pub verdict: Verdict,
    /// The calls that have met a storm or lost a message.
    excused: BTreeSet<u32>,
    /// The calls whose caller's end has been judged.
    judged: BTreeSet<u32>,
    members: Vec<MemberView>,
    deadlines: Deadlines,
    checked_at: Instant,
    unsettled_at: Instant,
    /// When a caller last waited in a queue.
    queued_at: Instant,
}

/// The last time at which each of these was true of a member.
#[derive(Clone, Default)]
struct MemberView {
    /// It may have been ready.
    ready_at: Instant,
    /// An order for it was under way.
    ordered_at: Instant,
    /// It may have been in its wrap-up, or in the pause after a missed call.
    resting_at: Instant,
    /// It may have been unable to take a call.
    unavailable_at: Instant,
    /// The cluster held a failed call against it. I-91 checks that there was one.
    failing_at: Instant,
}

impl CentreOracle {
    pub fn new(script: &CentreScript) -> CentreOracle {
        CentreOracle {
            members: vec![MemberView::default(); script.members.len()],
            ..CentreOracle::default()
        }
    }

    /// Whether no deadline is running that could still find the first violation.
    pub fn is_done(&self) -> bool {
        self.deadlines.are_met() || !self.verdict.violations.is_empty()
    }

    pub fn excused_calls(&self) -> usize {
        self.excused.len()
    }

    /// Takes the presence of each member. An order can be shorter than the time between two checks.
    pub fn observe(&mut self, now: Instant, presence: &[Option<Presence>]) {
        self.verdict.now = now;
        for (view, presence) in self.members.iter_mut().zip(presence) {
            match presence {
                Some(Presence::Ready) => view.ready_at = now,
                Some(_) => view.unavailable_at = now,
                None => {
                    view.ready_at = now;
                    view.ordered_at = now;
                    view.unavailable_at = now;
                }
            }
        }
    }

    pub fn check(&mut self, tick: &Tick<'_>, script: &CentreScript, calls: &Calls) {
        let now = tick.now;
        let (doubtful, certain): (Vec<&Call>, Vec<&Call>) = calls
            .all
            .iter()
            .partition(|call| is_doubtful(tick, script, call));
        let in_cluster = calls_in_cluster(tick);
        let mut is_settled = tick.conditions.is_calm(now);
        for call in doubtful {
            let is_dialling = call.dialling_member().is_some() && call.is_live();
            let may_have_member =
                call.has_live_leg() || is_dialling || in_cluster.contains(&call.number);
            is_settled &= !may_have_member;
            if may_have_member || !self.judged.contains(&call.number) {
                self.excused.insert(call.number);
                tick.effects.excuses(call.number, excuse(tick, call));
            }
        }
        if !is_settled {
            self.unsettled_at = now;
        }
        self.note_availability(now, script, calls);

        let mut unmet = Vec::new();
        for (index, member) in script.members.iter().enumerate() {
            self.check_answered_calls(tick, index, member, calls);
            self.check_new_legs(script, index, calls);
            let status = tick.member_status(&member_name(index));
            if status.is_none_or(|status| status.reason.is_some()) {
                self.members[index].failing_at = now;
            }
            unmet.extend(self.expected_count(tick, index, member, calls));
        }
        for call in &calls.all {
            self.check_choice(script, call, calls);
            self.check_end(now, script, call);
        }
        for call in certain {
            unmet.extend(self.expected_turn(tick, script, call, calls));
            unmet.extend(self.expected_order(script, call, calls));
        }
        if let Some(overdue) = self.deadlines.update(now, is_settled, unmet) {
            self.verdict.fail(overdue.clause, overdue.text.clone());
        }
        self.checked_at = now;
    }

    fn note_availability(&mut self, now: Instant, script: &CentreScript, calls: &Calls) {
        if calls
            .all
            .iter()
            .any(|call| call.script.route.has_queue() && call.is_waiting())
        {
            self.queued_at = now;
        }
        // A leg may have begun and ended since the last check.
        let since = self.checked_at;
        let count = |member: usize| {
            let legs = calls.legs_of(member);
            legs.filter(|(_, leg)| ended_at(&leg.phone).is_none_or(|at| at >= since))
                .count()
        };
        let at_members: usize = (0..script.members.len()).map(count).sum();
        // A flow without a queue takes a channel of its own.
        let in_menus = calls.all.iter().filter(|call| call.is_in_menu()).count();
        // A call keeps its channel and its member until its end is committed.
        let all = calls.all.iter();
        let abandoned = all.filter(|call| call.was_abandoned(now - IN_TRANSIT));
        let used = at_members + in_menus + abandoned.clone().count();
        let mut limits = script.channels.into_iter().chain(script.tenant_channels);
        let is_trunk_full = limits.any(|channels| used >= channels);
        for (index, member) in script.members.iter().enumerate() {
            let longest_rest = member.wrap_up.max(RETRY);
            let mut rests_until = self.unsettled_at + longest_rest;
            for (_, leg) in calls.legs_of(index) {
                let rest = if leg.has_talked {
                    member.wrap_up
                } else {
                    longest_rest
                };
                rests_until = rests_until.max(ended_at(&leg.phone).unwrap_or(now) + rest);
            }
            for call in calls.dialled_by(index) {
                rests_until =
                    rests_until.max(ended_at(&call.caller).unwrap_or(now) + member.wrap_up);
            }
            let is_own = |call: &&Call| member.groups.contains(&call.script.group);
            let unseen = abandoned.clone().filter(is_own).count();
            let view = &mut self.members[index];
            if member.agent && now <= rests_until {
                view.resting_at = now;
            }
            if view.resting_at == now
                || self.unsettled_at == now
                || is_trunk_full
                || member.pause_after > 0
                || count(index) + unseen >= member.limit()
            {
                view.unavailable_at = now;
            }
        }
    }

    /// I-90 under any fault. Only a lost BYE lets a member and a caller both keep a leg that the cluster has ended.
    fn check_answered_calls(
        &mut self,
        tick: &Tick<'_>,
        index: usize,
        member: &MemberScript,
        calls: &Calls,
    ) {
        let numbers: Vec<u32> = calls
            .legs_of(index)
            .filter(|(call, leg)| leg.has_talked && leg.phone.is_up() && call.caller.is_up())
            .map(|(call, _)| call.number)
            .filter(|number| !tick.effects.is_affected(*number))
            .collect();
        if let Some(number) = numbers.get(member.limit()) {
            self.verdict.fail(
                Clause::MemberLimit,
                format!("call #{number}: member {index} talks in {numbers:?}"),
            );
        }
    }

    /// I-93 for the INVITEs since the last check.
    fn check_new_legs(&mut self, script: &CentreScript, index: usize, calls: &Calls) {
        let member = &script.members[index];
        let view = &self.members[index];
        for (call, leg) in calls.legs_of(index) {
            let at = leg.phone.began;
            if at <= self.checked_at
                || self.excused.contains(&call.number)
                || at <= self.unsettled_at + IN_TRANSIT
            {
                continue;
            }
            // An order to be ready ends a rest.
            let is_resting = calls
                .legs_of(index)
                .filter(|(earlier, _)| !self.excused.contains(&earlier.number))
                .filter_map(|(earlier, leg)| rest_after(member, earlier, leg))
                .any(|rest| {
                    view.ordered_at < rest.start && rest.start < at && at + CLOCK_ERROR < rest.end
                });
            let is_forwarded = call
                .legs
                .iter()
                .any(|leg| script.members[leg.member].forwards_to == Some(index));
            let is_in_own_call = calls.dialled_by(index).any(|own| {
                let is_admitted = own
                    .caller
                    .answered
                    .is_some_and(|since| since + IN_TRANSIT < at);
                is_admitted && own.caller.is_up() && !self.excused.contains(&own.number)
            });
            if is_in_own_call {
                let text = format!(
                    "call #{}: member {index} is called during its own call",
                    call.number
                );
                self.verdict.fail(Clause::MemberLimit, text);
            }
            let misses = misses_in_a_row(
                calls,
                index,
                view.ordered_at.max(self.unsettled_at)..at - IN_TRANSIT,
            );
            let state = if at > view.ready_at + IN_TRANSIT {
                "is paused or logged out"
            } else if (1..=misses).contains(&member.pause_after) {
                "has missed too many calls"
            } else if is_resting {
                "rests after its last call"
            } else if !is_forwarded && !member.groups.contains(&call.script.group) {
                "is not in its group"
            } else {
                continue;
            };
            self.verdict.fail(
                Clause::MemberReady,
                format!(
                    "call #{}: member {index} is called, and {state}",
                    call.number
                ),
            );
        }
    }

    /// I-97 for a call whose first INVITE has come since the last check.
    fn check_choice(&mut self, script: &CentreScript, call: &Call, calls: &Calls) {
        let Some(leg) = call.legs.first() else { return };
        let since = leg.phone.began - IN_TRANSIT;
        if leg.phone.began <= self.checked_at
            || since <= self.unsettled_at
            || self.excused.contains(&call.number)
        {
            return;
        }
        let rivals: Vec<Rival> = self
            .free_members(script, call, since)
            .filter(|index| self.members[*index].failing_at < since)
            .map(|member| Rival {
                member,
                ordered_at: self.members[member].ordered_at.max(self.unsettled_at),
            })
            .collect();
        let ordered_at = self.members[leg.member].ordered_at;
        if let Some(text) = choice::judge(script, calls, call, &rivals, ordered_at) {
            self.verdict.fail(Clause::MemberChosen, text);
        }
    }

    /// I-90 with the calls that ring, and I-91.
    fn expected_count(
        &self,
        tick: &Tick<'_>,
        index: usize,
        member: &MemberScript,
        calls: &Calls,
    ) -> Option<Expectation> {
        let count = calls.count_at(index);
        if count > member.limit() {
            return Some(Expectation {
                clause: Clause::MemberLimit,
                text: format!("member {index} has more calls than {}", member.limit()),
                within: CROSSING,
            });
        }
        let own = calls.dialled_by(index).filter(|call| call.caller.is_live());
        let count = count + own.count();
        let status = tick.member_status(&member_name(index))?;
        let is_activity_true = match status.activity {
            Activity::Ringing | Activity::Talking => count > 0,
            Activity::Missed if !member.agent => {
                let has_asked = choice::asked_for_rest(member, calls, index)
                    .any(|rest| rest.contains(&tick.now));
                // The telephones don't see an INVITE that was lost, which is silence to the cluster.
                count == 0 && (has_asked || tick.now < self.unsettled_at + SILENT_FOR)
            }
            Activity::WrapUp | Activity::Missed => self.members[index].resting_at == tick.now,
            _ => count == 0,
        };
        (status.calls as usize != count || !is_activity_true).then(|| Expectation {
            clause: Clause::MemberBusy,
            text: format!(
                "member {index} has {count} calls, and is {:?} with {}",
                status.activity, status.calls
            ),
            within: SERVED_WITHIN,
        })
    }

    /// The members of a call's group that have been able to take a call ever since a time.
    fn free_members(
        &self,
        script: &CentreScript,
        call: &Call,
        since: Instant,
    ) -> impl Iterator<Item = usize> {
        (0..script.members.len()).filter(move |index| {
            script.members[*index].groups.contains(&call.script.group)
                && self.members[*index].unavailable_at < since
        })
    }

    /// I-92 for a caller that waits.
    fn expected_turn(
        &self,
        tick: &Tick<'_>,
        script: &CentreScript,
        call: &Call,
        calls: &Calls,
    ) -> Option<Expectation> {
        let since = tick.now - SERVED_WITHIN;
        let mut ends = call.legs.iter().filter_map(|leg| ended_at(&leg.phone));
        if !call.is_waiting() || call.caller.began > since || ends.any(|end| end > since) {
            return None;
        }
        // No node has an INVITE to the own address of a node that was removed.
        if call.caller.is_calling() && has_left(tick, call.script.server) {
            return None;
        }
        let on_trunk = claims(call, calls, 0..script.members.len(), since);
        let mut limits = script.channels.into_iter().chain(script.tenant_channels);
        if limits.any(|channels| on_trunk >= channels) {
            return None;
        }
        let member = self.free_members(script, call, since).find(|member| {
            claims(call, calls, *member..*member + 1, since) < script.members[*member].limit()
        })?;
        Some(Expectation {
            clause: Clause::MemberServes,
            text: format!("call #{} waits while member {member} is free", call.number),
            within: Duration::ZERO,
        })
    }

    /// I-65 over all groups of a member. Two members that become free together may ring in any order.
    fn expected_order(
        &self,
        script: &CentreScript,
        call: &Call,
        calls: &Calls,
    ) -> Option<Expectation> {
        if !call.is_waiting() || !call.legs.is_empty() {
            return None;
        }
        let joined = call.caller.answered?.max(self.unsettled_at) + IN_TRANSIT;
        let is_wanted = |leg: &Leg| {
            script.members[leg.member]
                .groups
                .contains(&call.script.group)
        };
        // A call keeps its channel for its further attempts, so on a full trunk those may pass a caller that has none.
        let attempts = if script.limits_channels() {
            1
        } else {
            usize::MAX
        };
        let mut all = calls.all.iter();
        let later = all.find(|other| {
            other.caller.began > joined && other.legs.iter().take(attempts).any(is_wanted)
        })?;
        Some(Expectation {
            clause: Clause::LongestWait,
            text: format!("call #{} is passed by #{}", call.number, later.number),
            within: IN_TRANSIT,
        })
    }

    /// I-8, and I-92 for a refusal. It waits for the INVITEs of the calls that were admitted just before.
    fn check_end(&mut self, now: Instant, script: &CentreScript, call: &Call) {
        let number = call.number;
        let Some((at, ending)) = &call.caller.ended else {
            return;
        };
        if now < *at + IN_TRANSIT || !self.judged.insert(number) || self.excused.contains(&number) {
            return;
        }
        let has_hung_up = |leg: &Leg| {
            leg.phone.is_confirmed && matches!(leg.phone.ended, Some((_, Ending::Left)))
        };
        let may_be_refused = match call.script.route {
            Route::Direct => true,
            Route::Connect => script.limits_channels() && call.legs.is_empty(),
            Route::Queue | Route::Members | Route::Own => false,
        };
        match ending {
            Ending::Left => {}
            Ending::Released if call.legs.iter().any(has_hung_up) => {}
            Ending::Refused(status, _) if may_be_refused => {
                // A free member, and a free channel, are kept for a caller in a queue.
                let since = call.caller.began - IN_TRANSIT;
                let free = self.free_members(script, call, since).next();
                if call.legs.is_empty()
                    && self.queued_at < since
                    && let Some(member) = free
                {
                    self.verdict.fail(
                        Clause::MemberServes,
                        format!("call #{number} gets {status} while member {member} is free"),
                    );
                }
            }
            _ => self.verdict.fail(
                Clause::ConversationSurvives,
                format!("call #{number}: the caller ends with {ending:?}"),
            ),
        }
    }
}

/// The number of other calls that have a channel at these members, or a claim on one. A caller keeps its place in the
/// pause after a failed attempt, so one that may be ahead has a claim if it was attempted since a time, and still waits or has
/// gone to another member since then. A call that had a channel at that time counts too.
fn claims(call: &Call, calls: &Calls, members: Range<usize>, since: Instant) -> usize {
    let has_claim = |other: &&Call| {
        let was_waiting =
            other.is_waiting() || other.legs.iter().any(|leg| leg.phone.began > since);
        let is_ahead = was_waiting && other.caller.began < call.caller.began + IN_TRANSIT;
        let legs = other.legs.iter();
        legs.filter(|leg| members.contains(&leg.member)).any(|leg| {
            let counts = is_ahead || leg.phone.began <= since;
            ended_at(&leg.phone).is_none_or(|end| counts && end > since)
        })
    };
    calls.all.iter().filter(has_claim).count()
}

/// The calls that an agent has let ring to their end in this time, since it last answered.
fn misses_in_a_row(calls: &Calls, member: usize, within: Range<Instant>) -> usize {
    let answered = calls
        .legs_of(member)
        .filter(|(_, leg)| leg.phone.answered.is_some());
    let since = answered
        .map(|(_, leg)| leg.phone.began)
        .fold(within.start, Instant::max);
    let is_missed = |(call, leg): &(&Call, &Leg)| {
        // A caller who gives up first makes it no miss.
        ended_at(&leg.phone).is_some_and(|end| {
            let has_stayed = ended_at(&call.caller).is_none_or(|left| left > end + IN_TRANSIT);
            let has_rung_out = end + CLOCK_ERROR > leg.phone.began + RING;
            leg.phone.began > since && end < within.end && has_rung_out && has_stayed
        })
    };
    calls.legs_of(member).filter(is_missed).count()
}

/// The time after a leg in which its agent certainly rests.
fn rest_after(member: &MemberScript, call: &Call, leg: &Leg) -> Option<Range<Instant>> {
    let (end, ending) = leg.phone.ended.as_ref()?;
    if leg.has_talked {
        let first = ended_at(&call.caller).unwrap_or(*end).min(*end);
        return Some(first..first + member.wrap_up);
    }
    // A refusal that crosses the caller's hang-up is no miss.
    let has_refused = member.status >= 400 && *ending == Ending::Left && call.caller.is_live();
    (member.agent && has_refused).then(|| *end..*end + RETRY)
}

/// Whether this is the own address of a node that is no member any more. Its process may still run.
fn has_left(tick: &Tick<'_>, address: IpAddr) -> bool {
    if node_at(address).is_none() {
        return false;
    }
    let Some(owner) = tick.members.running_at(address) else {
        return true;
    };
    let id = owner.cluster().node();
    tick.members.newest().is_some_and(|node| {
        let cluster = node.cluster();
        cluster.read(|state| state.node(id).is_none_or(|entry| !entry.alive))
    })
}

fn calls_in_cluster(tick: &Tick<'_>) -> BTreeSet<u32> {
    let Some(node) = tick.members.newest() else {
        return BTreeSet::new();
    };
    let live = node.cluster().read(cluster::State::live);
    live.iter().filter_map(live_number).collect()
}

/// Whether a call's telephones and the cluster may disagree. One that has lost nothing in a storm recovers from it.
fn is_doubtful(tick: &Tick<'_>, script: &CentreScript, call: &Call) -> bool {
    let mut phones = call.legs.iter().map(|leg| &leg.phone).chain([&call.caller]);
    // The SYNs of a connection back off for longer than a datagram's retransmissions.
    let has_lost = script.tcp
        || tick.effects.is_affected(call.number)
        || phones.any(|phone| phone.timed_out.is_some());
    let is_recent = tick
        .effects
        .storm(tick.now - RETRANSMISSION, tick.now)
        .is_some();
    (has_lost || is_recent) && excuse(tick, call).is_some()
}

fn excuse(tick: &Tick<'_>, call: &Call) -> Option<Exception> {
    let began = call.caller.began;
    if let Some(exception) = tick.effects.exception(call.number, began, tick.now) {
        return Some(exception);
    }
    // Only a node's own address refuses connections.
    node_at(call.script.server)?;
    let members = call.legs.iter().map(|leg| member_address(leg.member));
    let mut devices = members.chain([carrier_address()]);
    let was_refused = devices.any(|device| tick.effects.was_refused(device.ip(), began, tick.now));
    was_refused.then_some(Exception::FixedHomeLost)
}

pub(super) fn ended_at(phone: &Phone) -> Option<Instant> {
    phone.ended.as_ref().map(|(at, _)| *at)
}

/// For so long a silent PBX goes last.
const SILENT_FOR: Duration = Duration::from_secs(30);
/// A queue's pause after a turn without a target, and the commits of the next.
const SERVED_WITHIN: Duration = Duration::from_secs(2);
/// The time between a decision of the cluster and its message.
pub(super) const IN_TRANSIT: Duration = Duration::from_millis(500);
/// The time by which an INVITE may precede the BYE of the call before it.
const CROSSING: Duration = Duration::from_millis(100);
const CLOCK_ERROR: Duration = Duration::from_millis(100);
