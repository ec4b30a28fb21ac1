//! The step `queue`: the caller waits with music until `Input::QueueTurn` reports a free channel.
//!
//! Its place is in its record. The state orders the callers, and keeps a freed channel for the first of them.

use std::time::Duration;

use env::Sound;
use machine::museum::planted;
use machine::{ClusterTime, Instant};
use record::{CdrEvent, QueuePlace};
use trunk::{Name, Queue, Resources, Scope, Target, TargetSpec};

use super::application::{Next, Runner};
use crate::base::call_context::Waiting;
use crate::flow::portability::Deferred;
use crate::setup::portability;

/// A caller's time in a queue.
#[derive(Debug)]
pub(super) struct Wait {
    /// Absent after a takeover, until the step is entered again.
    queue: Option<Box<Queue>>,
    /// An instant, and the time that the caller had waited by then.
    began: (Instant, Duration),
    /// No target is called before this.
    retry_at: Instant,
    /// The index in the plan at which the targets of the last turn begin.
    round: usize,
    /// When the members that the caller waits for are determined again. Schedules and registrations change them.
    review_at: Option<Instant>,
    /// Since when nobody attends to a queue that then overflows.
    empty_since: Option<Instant>,
    /// When the next announcement is due.
    announce_at: Option<Instant>,
    /// Whether the music must be started.
    pub is_silent: bool,
}

impl Wait {
    pub const fn new(now: Instant, waited: Duration) -> Wait {
        Wait {
            queue: None,
            began: (now, waited),
            retry_at: now,
            round: 0,
            review_at: None,
            empty_since: None,
            announce_at: None,
            is_silent: true,
        }
    }

    fn waited(&self, now: Instant) -> Duration {
        now.since(self.began.0) + self.began.1
    }

    /// The end of `max_wait`.
    pub fn deadline(&self, queue: &Queue) -> Instant {
        self.began.0 + queue.max_wait.saturating_sub(self.began.1)
    }

    fn ends_at(&self) -> Option<Instant> {
        Some(self.deadline(self.queue.as_ref()?))
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.ends_at()
            .into_iter()
            .chain(self.announce_at)
            .chain(self.review_at)
            .min()
    }
}

impl Runner<'_> {
    /// Joins a queue, or returns to it because no target has answered.
    pub(super) fn wait_in(&mut self, queue: Box<Queue>) {
        let now = self.cx.now();
        let targets = self
            .in_flow(false)
            .connected_by(self.cx.resources(), &queue.connect);
        let state = &mut self.app.ivr.state;
        if state.queue.is_none() {
            self.app.wait = None;
            state.queue_name = queue.name.clone();
            state.queued_at = self
                .cx
                .context()
                .features()
                .records_events
                .then(|| self.cx.wall());
        }
        let wait = self
            .app
            .wait
            .get_or_insert_with(|| Box::new(Wait::new(now, Duration::ZERO)));
        if wait.queue.is_some() {
            let round = self
                .app
                .admit
                .plan
                .targets
                .get(wait.round..)
                .unwrap_or_default();
            // A round through a group always ends with the refusal of a further member.
            let has_called_group = round.iter().any(|target| target.group().is_some());
            let per_round = if has_called_group {
                round.len()
            } else {
                targets.len()
            };
            let shortest = retry_min(
                self.cx.attempts(),
                per_round,
                wait.deadline(&queue).since(now),
            );
            let pause = if has_only_agents(round, self.cx.resources()) {
                // An agent that has missed the call rests instead, so the next free one need not wait for this caller.
                shortest
            } else if self.app.was_limited && !has_called_group {
                LIMITED
            } else {
                queue.retry.max(shortest)
            };
            wait.retry_at = now + pause;
            if planted("queue-tries-once") {
                wait.retry_at = wait.deadline(&queue);
            }
        } else if queue.announce.is_some() {
            // The announcements keep their schedule across a takeover.
            let since = wait.began.1.as_millis() % queue.every.as_millis().max(1);
            wait.announce_at = Some(
                now + queue
                    .every
                    .saturating_sub(Duration::from_millis(since as u64)),
            );
        }
        wait.queue = Some(queue);
        self.wait_for(&targets);
        if self.app.wait.as_ref().is_some_and(|wait| wait.is_silent) {
            self.play_music();
        }
    }

    /// Records the limits that the caller waits for, if they have changed.
    fn wait_for(&mut self, targets: &[Target]) {
        let now = self.cx.now();
        let wait = self.app.wait.as_mut().expect("the caller is in a queue");
        let state = &mut self.app.ivr.state;
        let has_members = targets.iter().any(Target::needs_member)
            || wait.queue.as_deref().is_some_and(names_members);
        wait.review_at = has_members.then(|| now + REVIEW);
        let resources = self.cx.resources();
        let mut scopes: Vec<Scope> = targets.iter().filter_map(scope_of).collect();
        // A waiting caller keeps a channel free, which a tenant's flow may do only with that tenant's.
        if let Some(tenant) = resources
            .flows
            .get(&state.flow)
            .and_then(|flow| flow.tenant.as_ref())
        {
            scopes.retain(|scope| resources.tenant_of_scope(scope) == Some(tenant));
        }
        if has_members {
            // No member is kept for a caller that will not call it before the next review.
            if wait.retry_at > now + REVIEW {
                scopes.retain(|scope| !scope.is_of_members());
            }
            if scopes.is_empty() && targets.iter().all(Target::needs_member) {
                // No group has this name. The caller keeps its place, but no channel.
                scopes.push(Scope::Group(Name::least()));
            }
        }
        if scopes.is_empty() {
            scopes.push(Scope::Trunk(state.owner.clone()));
        }
        scopes.sort();
        scopes.dedup();
        state.queue = Some(Box::new(QueuePlace {
            scopes,
            since: ClusterTime(0),
        }));
        if self.app.recorded.as_ref() != Some(&self.app.ivr.state) {
            self.record(Waiting::Queue);
        }
    }

    pub(super) fn play_music(&mut self) {
        let tenant = self.tenant();
        let now = self.cx.now();
        let Some(wait) = &mut self.app.wait else {
            return;
        };
        wait.is_silent = false;
        let music = self.app.ivr.queue().and_then(|queue| queue.music.clone());
        let sound = music.map_or(Sound::Ringing, |name| Sound::Music {
            name,
            tenant,
            from: wait.waited(now),
        });
        self.play(sound);
    }

    /// The caller's wait, while it is bridged to the application.
    fn waiting(&mut self) -> Option<&mut Wait> {
        let is_waiting = self.app.is_idle() && self.cx.is_answered() && self.app.ivr.answered;
        self.app
            .wait
            .as_deref_mut()
            .filter(|wait| is_waiting && wait.queue.is_some())
    }

    /// A channel is free, and no caller before this one waits for it.
    pub fn turn(&mut self) -> Option<Next> {
        let now = self.cx.now();
        let wait = self.waiting()?;
        if now < wait.retry_at {
            return None;
        }
        let connect = wait.queue.as_ref()?.connect.clone();
        if self.app.deferred.is_some() {
            return None;
        }
        let queries = self.queries(|call| call.connected_by(self.cx.resources(), &connect));
        if portability::request(self.cx, queries) {
            self.app.deferred = Some(Box::new(Deferred::Turn));
            return None;
        }
        let call = self.in_flow(false);
        let targets = call.connected_by(self.cx.resources(), &connect);
        if self.has_refused_number(&call, &connect.targets) {
            self.cx.note(CdrEvent::ForwardRefused);
        }
        if targets.is_empty() {
            self.waiting()?.retry_at = now + LIMITED;
            return None;
        }
        let round = self.app.admit.plan.targets.len();
        let wait = self.waiting()?;
        wait.round = round;
        wait.empty_since = None;
        self.app.ivr.state.connecting = true;
        self.record(Waiting::Lazy);
        self.dial(targets, connect.ring)
    }

    /// The queue has refused the caller a place.
    pub fn queue_is_full(&mut self) -> Option<Next> {
        self.waiting()?;
        self.cx.note(CdrEvent::QueueFull);
        self.overflow()
    }

    /// Takes the caller to the queue's `overflow`, or to the next step.
    fn overflow(&mut self) -> Option<Next> {
        let overflow = self.waiting()?.queue.as_ref()?.overflow.clone();
        self.cx.note(CdrEvent::QueueOverflow);
        let action = self.app.ivr.leave_queue(overflow);
        self.advance(action)
    }

    /// Whether one of the targets is no member, or takes calls once it is free.
    fn is_attended(&self, targets: &[Target]) -> bool {
        let calls = &self.cx.context().calls;
        targets.iter().any(|target| match scope_of(target) {
            Some(scope) if scope.is_of_members() => calls.is_attended(&scope),
            _ => true,
        })
    }

    /// Plays the announcement that is due, or ends a wait that is too long.
    pub(super) fn drive_queue(&mut self) -> Option<Next> {
        let now = self.cx.now();
        let is_exhausted = self.cx.attempts() >= ATTEMPTS_MAX;
        let wait = self.waiting()?;
        let queue = wait.queue.as_ref()?;
        if is_exhausted || wait.ends_at().is_some_and(|at| now >= at) {
            return self.overflow();
        }
        if wait.review_at.is_some_and(|at| now >= at) {
            let connect = queue.connect.clone();
            let may_overflow = queue.overflows_when_empty;
            let targets = self
                .in_flow(false)
                .connected_by(self.cx.resources(), &connect);
            let is_empty = may_overflow && !self.is_attended(&targets);
            let wait = self.waiting()?;
            wait.empty_since = is_empty.then(|| wait.empty_since.unwrap_or(now));
            if wait.empty_since.is_some_and(|since| now >= since + GRACE) {
                self.cx.note(CdrEvent::QueueEmpty);
                return self.overflow();
            }
            self.wait_for(&targets);
            return self.drive_queue();
        }
        if wait.announce_at.is_some_and(|at| now >= at) {
            wait.announce_at = Some(now + queue.every);
            let name = queue.announce.clone()?;
            self.play(Sound::Prompt {
                name,
                tenant: self.tenant(),
                from: Duration::ZERO,
            });
        }
        None
    }
}

/// The shortest pause between two rounds. The second half of a call's attempts is spread over the rest of `max_wait`, so that
/// many busy targets do not end the wait early.
fn retry_min(attempts: u16, targets: usize, wait_left: Duration) -> Duration {
    if attempts < ATTEMPTS_MAX / 2 {
        return Duration::ZERO;
    }
    let rounds_left = usize::from(ATTEMPTS_MAX.saturating_sub(attempts)).div_ceil(targets.max(1));
    wait_left / u32::try_from(rounds_left.max(1)).unwrap_or(u32::MAX)
}

/// The limit that stands for a target's channels: its group's, its member's, its trunk's, or else its gateway's.
fn scope_of(target: &Target) -> Option<Scope> {
    if let Some(group) = target.group() {
        return Name::new(group).ok().map(Scope::Group);
    }
    if let Some(member) = target.member() {
        return Some(Scope::Member(member.clone()));
    }
    target
        .slots
        .iter()
        .min_by_key(|slot| matches!(slot.scope, Scope::Gateway(_)))
        .map(|slot| slot.scope.clone())
}

fn names_members(queue: &Queue) -> bool {
    let mut entries = queue.connect.targets.iter().map(TargetSpec::plain);
    entries.any(|entry| matches!(entry, TargetSpec::Group(_) | TargetSpec::Member(_)))
}

/// Whether a round has called agents, and nobody else.
fn has_only_agents(round: &[Target], resources: &Resources) -> bool {
    let is_for_agent = |target: &Target| match target.member() {
        Some(name) => resources
            .members
            .get(name)
            .is_some_and(|member| member.agent),
        None => target.group().is_some(),
    };
    !round.is_empty() && round.iter().all(is_for_agent)
}

/// The pause after a turn in which no target could be called.
const LIMITED: Duration = Duration::from_secs(1);
/// The interval at which a caller determines the members that it waits for.
const REVIEW: Duration = Duration::from_secs(1);
/// A change of shift, or a telephone that registers anew, empties no queue.
const GRACE: Duration = Duration::from_secs(4);
/// Each attempt stays in the call's record.
const ATTEMPTS_MAX: u16 = 200;
