//! Routes a call's commands to a group. The call receives one outcome per command, in order, whichever group decides
//! and however often the command is proposed. A call may move from a shard to the main group, never back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use machine::Instant;
use machine::museum::planted;
use record::{
    Admit, CallCommand, CallId, CallRecord, Change, Epoch, HomeId, Ports, ShardCallCommand,
};

use super::decider::QueueStep;
use super::member::Member;
use super::takeover::Takeover;
use super::{Decision, MainGroup, Ruling, ShardCommand, ShardId};
use crate::command::{Command, Outcome};
use crate::raft::Leader;
use crate::replica::proposer::Urgency;
use crate::state::{State, first_tokens, is_free, may_admit};

/// A call, as one holder of its home carries it.
pub(super) type Key = (HomeId, Epoch, CallId);

/// The routes of this node's calls.
pub(super) struct Router {
    main: Arc<MainGroup>,
    /// The shards in which this node takes part.
    pub(super) members: BTreeMap<ShardId, Arc<Member>>,
    /// The calls that a shard stores, and other calls while they have a command without an outcome.
    routes: BTreeMap<Key, CallRouting>,
    /// Calls that wait for revoked quota to return.
    deferred: BTreeSet<Key>,
    /// The changes that shards have asked the main group to decide, each with the number of its request.
    requests: BTreeMap<Key, (u64, Change)>,
    /// This node's homes whose calls from an earlier epoch are in shards.
    pub(super) takeovers: BTreeMap<HomeId, Takeover>,
}

#[derive(Default)]
struct CallRouting {
    group: ShardId,
    /// Commands without an outcome yet.
    sent: usize,
    /// Whether the last of them may have to be proposed again, so that nothing may follow it.
    is_blocked: bool,
    /// Whether the call is ending while its slots are in demand.
    is_urgent: bool,
    /// Whether commands went to the main group that its shard may have applied, too.
    was_moved: bool,
    /// Whether it is an emergency call: it never waits, and what it did without a majority is recorded in one batch.
    is_emergency: bool,
    waiting: VecDeque<(CallCommand, Urgency)>,
    /// The last decision about it. It may arrive before this node's replica of the shard has applied the request.
    decision: Option<Box<Decision>>,
}

impl Router {
    pub(super) fn new(main: Arc<MainGroup>) -> Router {
        Router {
            main,
            members: BTreeMap::new(),
            routes: BTreeMap::new(),
            deferred: BTreeSet::new(),
            requests: BTreeMap::new(),
            takeovers: BTreeMap::new(),
        }
    }

    /// Proposes a command, or keeps it until that can be done.
    pub(super) fn propose(&mut self, key: Key, command: CallCommand, urgency: Urgency) {
        if let Some(takeover) = self.takeovers.get_mut(&key.0) {
            takeover.fetch(&self.main, key.2);
        }
        let chosen = if let CallCommand::Admit(admit) = &command {
            self.choose(key, admit)
        } else {
            None
        };
        let route = self.routes.entry(key).or_insert_with(|| CallRouting {
            group: chosen.unwrap_or_default(),
            ..CallRouting::default()
        });
        if route.is_blocked {
            route.waiting.push_back((command, urgency));
        } else {
            self.send(key, command, urgency);
        }
    }

    /// The shard for this node's new calls, if it can be expected to answer.
    pub(super) fn own(&self, state: &State) -> Option<&Arc<Member>> {
        let member = self
            .members
            .get(&state.shards().used_by(self.main.config.node)?)?;
        let has_leader = state.shards().get(member.id)?.has_majority(state)
            && member.outbox.group.leader().0 != Leader::Unknown;
        (has_leader && !member.is_stalled()).then_some(member)
    }

    fn choose(&self, (home, epoch, _): Key, admit: &Admit) -> Option<ShardId> {
        // The next holder of the home gives spare ports to new calls before it knows all that a shard has.
        let mut has_spare_ports = admit
            .ports
            .iter()
            .flat_map(Ports::pairs)
            .any(|pair| pair.is_spare());
        if planted("no-ports-spared") {
            has_spare_ports = false;
        }
        if has_spare_ports {
            return None;
        }
        let (member, tokens) = self.main.replica.read(|state| {
            let tokens = first_tokens(state, admit);
            // A shard is fenced only for the homes that its users lose after it was founded.
            let holds = state.holds(self.main.config.node, home, epoch);
            // While another shard has yet to hand over this home's calls, this INVITE may retransmit one of them.
            let is_clear = state.shards().claimed_at(home).is_none();
            let member = self.own(state)?;
            (holds && is_clear && may_admit(state, member.id, admit, &tokens))
                .then_some((member, tokens))
        })?;
        let has_tokens = || {
            member.read(|shard| {
                tokens
                    .iter()
                    .all(|(of, needed)| shard.tokens(of) >= *needed)
            })
        };
        // Without tokens the shard gives the nonce back, which is quicker than to recall it.
        (admit.proof.is_some() || has_tokens()).then_some(member.id)
    }

    fn send(&mut self, key: Key, command: CallCommand, urgency: Urgency) {
        let Some(route) = self.routes.get_mut(&key) else {
            return;
        };
        let is_stalled = |member: &Member| {
            if planted("stalled-shard-awaited") {
                return false;
            }
            member.is_stalled()
        };
        if let Some(member) = self.members.get(&route.group)
            && route.sent == 0
            && (self.main.lacks_lease() || is_stalled(member))
        {
            fetch(&self.main, member, [(&key, &mut *route)]);
        }
        route.sent += 1;
        route.is_emergency |= matches!(&command, CallCommand::Admit(admit) if admit.emergency);
        if planted("emergency-in-two-batches") {
            route.is_emergency = false;
        }
        let member = self.members.get(&route.group);
        let main = &*self.main;
        route.is_blocked = !route.is_emergency && !is_final(&command);
        let frees_agent = is_end(&command)
            && main
                .replica
                .read(|state| state.is_release_awaited(key.2, 0));
        route.is_urgent |= is_end(&command) && urgency == Urgency::Urgent;
        let (command, mut urgency) = if let Some(member) = member {
            let command = for_shard(main, command);
            let step = QueueStep::of(member, key.2, &command);
            // The replica has all earlier commands, so the shard will find the same. The attempt can then join this batch.
            route.is_blocked &= step != Some(QueueStep::KeepsPlace) || route.sent > 1;
            let urgency = match step {
                Some(QueueStep::Decided) => Urgency::Urgent,
                Some(QueueStep::Joins) => main.batched(Urgency::Urgent),
                Some(QueueStep::Calls) => main.batched(urgency),
                Some(QueueStep::KeepsPlace) | None => Urgency::Soon,
            };
            (command, urgency)
        } else {
            if route.is_blocked {
                // The main group decides by all that this node knows.
                for member in self.members.values() {
                    member.forward_all_events();
                }
            }
            // The main group recalls no quota for a place.
            route.is_blocked &= !matches!(command, CallCommand::Change(Change::Ivr(_)));
            let urgency = if route.is_emergency {
                urgency
            } else {
                main.batched(urgency)
            };
            (command.into_plain(), urgency)
        };
        if route.is_urgent {
            urgency = Urgency::Urgent;
        } else if frees_agent {
            urgency = main.batched(Urgency::Urgent);
        }
        let proposer = member.map_or(&self.main.proposer, |member| &member.outbox.proposer);
        let (home, epoch, call) = key;
        proposer.propose(home, epoch, call, command, urgency);
    }

    /// Sends a call's queued commands until one blocks.
    fn resume(&mut self, key: Key) {
        while let Some(route) = self.routes.get_mut(&key).filter(|route| !route.is_blocked) {
            match route.waiting.pop_front() {
                Some((command, urgency)) => self.send(key, command, urgency),
                None if route.sent == 0 && route.group == ShardId::MAIN => {
                    self.routes.remove(&key);
                }
                None => return,
            }
        }
    }

    /// Handles a command that a group has applied. Returns the outcome for the call, if any.
    pub(super) fn applied(
        &mut self,
        by: ShardId,
        key: Key,
        command: &CallCommand,
        outcome: Outcome,
    ) -> Option<record::Outcome> {
        let route = self
            .routes
            .get_mut(&key)
            .filter(|route| route.group == by && route.sent > 0)?;
        route.sent -= 1;
        route.is_blocked &= route.sent > 0;
        let member = self.members.get(&by);
        if let Outcome::Requested(number) = outcome
            && let CallCommand::Change(change) = command.clone().into_plain()
        {
            route.is_blocked = true;
            self.requests.insert(key, (number, change));
            self.follow_request(key);
            return None;
        }
        let Outcome::Call(mut outcome) = outcome else {
            // The group could not decide. A shard passes the call to the main group, which waits for recalled quota.
            route
                .waiting
                .push_front((command.clone().into_plain(), Urgency::Urgent));
            if let Some(member) = member {
                fetch(&self.main, member, [(&key, route)]);
                self.resume(key);
            } else {
                route.is_blocked = true;
                self.deferred.insert(key);
            }
            return None;
        };
        let is_stale = outcome == record::Outcome::Stale;
        if let Some(member) = member
            && route.sent == 0
            && (is_stale || is_end(command))
        {
            route.group = ShardId::MAIN;
            if route.is_urgent {
                member.forward_all_events();
                self.main.proposer.hurry();
            }
        }
        let holds = |state: &State| {
            state.holds(self.main.config.node, key.0, key.1) && state.call(key.2).is_none()
        };
        if is_stale && route.was_moved && self.main.replica.read(holds) {
            // Its shard had applied the End, and the main group received that event first.
            outcome = record::Outcome::Done;
        }
        self.resume(key);
        Some(outcome)
    }

    /// Handles the main group's decision about a request. Every node gets every decision.
    pub(super) fn decided(&mut self, decision: &Decision) {
        if let Some(route) = self
            .routes
            .get_mut(&decision.key)
            .filter(|route| route.group != ShardId::MAIN)
        {
            route.decision = Some(Box::new(decision.clone()));
            self.follow_request(decision.key);
        }
    }

    /// Continues a call whose request is decided, or whose decision this node will never see.
    fn follow_request(&mut self, key: Key) {
        let (Some((number, _)), Some(route)) = (self.requests.get(&key), self.routes.get_mut(&key))
        else {
            return;
        };
        let decision = route.decision.take();
        let ruling = match decision.filter(|decision| decision.number == *number) {
            Some(decision) => decision.ruling,
            None => {
                // A snapshot may have replaced the entry that had the decision.
                let is_unread = |state: &State| {
                    state
                        .shards()
                        .get(route.group)
                        .is_some_and(|shard| shard.post.read < *number)
                };
                if self.main.replica.read(is_unread) {
                    return;
                }
                Ruling::Unknown
            }
        };
        self.end_request(key, ruling);
    }

    fn end_request(&mut self, key: Key, ruling: Ruling) {
        let (Some((_, change)), Some(route)) =
            (self.requests.remove(&key), self.routes.get_mut(&key))
        else {
            return;
        };
        // A call that waits for a recall asks once in each interval.
        let urgency = if ruling == Ruling::Later {
            Urgency::Soon
        } else {
            Urgency::Urgent
        };
        let next = match ruling {
            Ruling::Made(result) => CallCommand::InShard(ShardCallCommand::Decided(change, result)),
            Ruling::Later => CallCommand::Change(change),
            Ruling::Unknown => {
                if let Some(member) = self.members.get(&route.group) {
                    fetch(&self.main, member, [(&key, &mut *route)]);
                }
                CallCommand::Change(change)
            }
        };
        route.is_blocked = false;
        route.waiting.push_front((next, urgency));
        self.resume(key);
    }

    /// Handles a command whose outcome is unknown. Returns whether its call has to resume from its record.
    pub(super) fn lost(&mut self, by: ShardId, key: Key, command: &CallCommand) -> bool {
        let Some(route) = self
            .routes
            .get_mut(&key)
            .filter(|route| route.group == by && route.sent > 0)
        else {
            return false;
        };
        route.sent -= 1;
        route.is_blocked &= route.sent > 0;
        route.waiting.clear();
        if self
            .members
            .get(&by)
            .is_some_and(|member| member.read(|state| state.call(key.2).is_none()))
        {
            *route = CallRouting::default();
        } else if let (Some(member), CallCommand::InShard(ShardCallCommand::Request(_))) =
            (self.members.get(&by), command)
            && route.sent == 0
        {
            // The main group may have granted a place or slots that the record will not get. The move releases them.
            fetch(&self.main, member, [(&key, route)]);
        }
        self.resume(key);
        true
    }

    /// Asks again for the calls that wait for what was recalled, and finds those whose decision was missed.
    pub(super) fn retry(&mut self) {
        for key in self.requests.keys().copied().collect::<Vec<_>>() {
            self.follow_request(key);
        }
        for key in std::mem::take(&mut self.deferred) {
            if let Some(route) = self.routes.get_mut(&key) {
                route.is_blocked = false;
            }
            self.resume(key);
        }
    }

    /// Moves the calls that wait for an unresponsive shard to the main group, from this node's copy and with their
    /// pending commands. No other node proposes for them, so nothing is missing.
    pub(super) fn move_stalled_calls(&mut self, member: &Member) {
        let mut stuck: BTreeMap<Key, Vec<CallCommand>> = BTreeMap::new();
        let is_of_call = |command: &Command| matches!(command, Command::Call { .. });
        for command in member.outbox.proposer.pending(is_of_call) {
            if let Command::Call {
                call,
                home,
                epoch,
                command,
            } = command
            {
                stuck
                    .entry((home, epoch, call))
                    .or_default()
                    .push(command.into_plain());
            }
        }
        for (key, commands) in stuck {
            let Some(route) = self
                .routes
                .get_mut(&key)
                .filter(|route| route.group == member.id)
            else {
                continue;
            };
            if matches!(commands.first(), Some(CallCommand::Admit(_))) {
                self.main.submit(ShardCommand::Withdraw(member.id, key.2));
            }
            route.sent = 0;
            route.is_blocked = false;
            route.was_moved = commands.iter().any(is_end);
            for command in commands.into_iter().rev() {
                route.waiting.push_front((command, Urgency::Urgent));
            }
            fetch(&self.main, member, [(&key, route)]);
            self.resume(key);
        }
    }

    /// Whether a call waits for a shard.
    pub(super) fn waits_for(&self, shard: ShardId) -> bool {
        self.routes
            .values()
            .any(|route| route.group == shard && route.sent > 0)
    }

    /// Moves the closing calls and at most `most` live ones from a shard to the main group, of one home or of any.
    /// Returns the number of the live ones.
    pub(super) fn move_to_main(
        &mut self,
        member: &Member,
        home: Option<HomeId>,
        most: usize,
    ) -> usize {
        super::closing::fetch(&self.main, member, home);
        let is_in_scope = |key: &Key, route: &CallRouting| {
            route.group == member.id && home.is_none_or(|home| home == key.0)
        };
        let requesting = self.requests.keys().filter(|key| {
            self.routes
                .get(key)
                .is_some_and(|route| is_in_scope(key, route))
        });
        for key in requesting.copied().collect::<Vec<_>>() {
            self.end_request(key, Ruling::Unknown);
        }
        let is_idle =
            |key: &Key, route: &mut CallRouting| is_in_scope(key, route) && route.sent == 0;
        let mut idle: Vec<_> = self.routes.extract_if(.., is_idle).take(most).collect();
        fetch(
            &self.main,
            member,
            idle.iter_mut().map(|(key, route)| (&*key, route)),
        );
        idle.len()
    }

    /// Forgets what shards keep of homes that this node has lost. A late outcome would reach the successor of a call, should
    /// the home come back.
    pub(super) fn forget_lost_homes(&mut self) {
        let held = self
            .main
            .replica
            .read(|state| state.held(self.main.config.node));
        let is_held = |key: &Key| {
            held.iter()
                .any(|home| (home.home, home.epoch) == (key.0, key.1))
        };
        self.routes
            .retain(|key, route| route.group == ShardId::MAIN || is_held(key));
        self.requests.retain(|key, _| self.routes.contains_key(key));
    }

    /// Starts, continues and ends takeovers. Returns when to be called again, and whether one has just become complete.
    pub(super) fn advance_takeovers(&mut self) -> (Option<Instant>, bool) {
        let claimed = self.main.replica.read(|state| {
            let mut held = state.held(self.main.config.node);
            held.retain(|home| {
                state.version().freezes_calls() && state.shards().claimed_at(home.home).is_some()
            });
            held
        });
        let mut before = std::mem::take(&mut self.takeovers);
        let mut next = None;
        let mut has_completed = false;
        for held in claimed {
            let known = before
                .remove(&held.home)
                .filter(|takeover| takeover.epoch() == held.epoch);
            let mut takeover =
                known.unwrap_or_else(|| Takeover::new(self.main.now(), held.home, held.epoch));
            let was_complete = takeover.is_complete();
            let due = takeover.round(&self.main, &self.members);
            next = next.into_iter().chain(due).min();
            has_completed |= takeover.is_complete() && !was_complete;
            self.takeovers.insert(held.home, takeover);
        }
        (next, has_completed)
    }

    /// The takeover of a home in its present epoch.
    pub(super) fn takeover(&self, state: &State, home: HomeId) -> Option<&Takeover> {
        self.takeovers
            .get(&home)
            .filter(|takeover| state.holds(self.main.config.node, home, takeover.epoch()))
    }

    /// Whether a shard's record is the one from which this node carries a call.
    pub(super) fn is_current(&self, state: &State, record: &CallRecord) -> bool {
        let route = self.routes.get(&(record.home, record.epoch, record.id));
        let fetches = |command: &Command| {
            let Command::Shard(command) = command else {
                return false;
            };
            matches!(&**command, ShardCommand::Fetch(calls) if calls.iter().any(|call| call.id == record.id))
        };
        state.holds(self.main.config.node, record.home, record.epoch)
            && (route.is_some_and(|route| route.group != ShardId::MAIN)
                || state.summary(record.id).is_some()
                || (state.call(record.id).is_none()
                    && !self.main.proposer.pending(fetches).is_empty()))
    }

    /// The calls that have a command without an outcome.
    pub(super) fn busy(&self) -> impl Iterator<Item = Key> {
        self.routes
            .iter()
            .filter(|(_, route)| route.sent > 0 || route.is_blocked)
            .map(|(key, _)| *key)
    }

    /// Sends all events of this node's shards to the main group.
    pub(super) fn forward_all_events(&self) {
        for member in self.members.values() {
            member.forward_all_events();
        }
    }
}

/// Moves calls to the main group. It receives their records after the events that announce those calls.
fn fetch<'a>(
    main: &MainGroup,
    from: &Member,
    calls: impl IntoIterator<Item = (&'a Key, &'a mut CallRouting)>,
) {
    let mut records = Vec::new();
    for (key, route) in calls {
        route.group = ShardId::MAIN;
        records.extend(from.read(|state| state.call(key.2).cloned()));
    }
    if !records.is_empty() {
        if planted("fetched-before-the-news") {
            return main.submit(ShardCommand::Fetch(records));
        }
        from.forward_all_events();
        main.submit_batched(ShardCommand::Fetch(records));
    }
}

/// The form of a command in which a shard keeps its call, if all nodes know that form.
fn for_shard(main: &MainGroup, command: CallCommand) -> CallCommand {
    match command {
        CallCommand::Admit(admit)
            if admit.facts.owners.is_some()
                && main.replica.read(State::version).carries_tenant_ids() =>
        {
            let is_free = main.replica.read(|state| is_free(state, &admit));
            CallCommand::InShard(ShardCallCommand::AdmitWithOwners { admit, is_free })
        }
        CallCommand::Admit(admit) if main.replica.read(|state| is_free(state, &admit)) => {
            CallCommand::InShard(ShardCallCommand::AdmitFree(admit))
        }
        CallCommand::Change(
            change @ (Change::Attempt(_) | Change::Ivr(_) | Change::Services(_)),
        ) if main
            .replica
            .read(|state| state.version().shards_keep_flows()) =>
        {
            CallCommand::InShard(ShardCallCommand::Request(change))
        }
        other => other,
    }
}

/// Whether a command is certain not to be proposed again, since it takes no slot or money.
fn is_final(command: &CallCommand) -> bool {
    match command {
        CallCommand::Change(Change::Attempt(_)) => false,
        CallCommand::Change(change) => !change.concerns_all_nodes(),
        _ => false,
    }
}

fn is_end(command: &CallCommand) -> bool {
    matches!(command, CallCommand::Change(Change::End(_)))
}
