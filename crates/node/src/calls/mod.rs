//! The calls of one thread, each from its INVITE or record to its end: their table, actors and timers.

pub(crate) mod actor;
pub(crate) mod call_directory;
pub(crate) mod call_table;
pub(crate) mod closed_calls;
pub(crate) mod dispatcher;
pub(crate) mod emergency;
mod events;
pub(crate) mod kept_ends;
pub(crate) mod lookup_permits;
pub(crate) mod paid_calls;
pub(crate) mod ports;
pub(crate) mod suspended_calls;
pub(crate) mod tenant_shares;
pub(crate) mod thread_shares;

use std::sync::{Arc, Mutex};

use call::Setback;
use call::{
    CachedResponse, CallCommand, CallId, CallRecord, Change, Closing, Context, Event, HomeId,
    Input, InviteKey, Phase,
};
use env::Spawn;
use machine::museum::planted;
use ractor::{ActorId, ActorProcessingErr, ActorRef};
use trunk::Name;

use crate::calls::actor::call::{Begin, Msg, State};
use crate::calls::actor::inbox::Next;
use crate::calls::actor::media::{self, MediaSessions};
use crate::calls::actor::passivation::Runner;
use crate::calls::actor::supervisor::Supervisors;
use crate::calls::call_directory::{CallDirectory, Stage};
use crate::calls::call_table::{CallTable, Live};
use crate::calls::emergency::{Committer, EmergencyCalls};
use crate::lock;
use crate::observe::metrics::{Drop, add, sub};
use crate::runtime::mailbox::{Lag, Mailbox};
use crate::runtime::wheel::Wheel;
use crate::sip::connections::reconnections::Reconnections;
use crate::sip::lookups::locator::Locator;
use crate::sip::lookups::number_lookups::NumberLookups;
use crate::sip::peers::expiring_addresses::ExpiringAddresses;
use crate::sip::peers::failed_hosts::FailedHosts;
use crate::sip::peers::responding_gateways::RespondingGateways;
use crate::sip::peers::silent_contacts::SilentContacts;
use crate::sip::response_cache::ResponseCache;
use crate::sip::sending::outlet::Outlet;
use crate::site::Site;
use crate::site::home::{Home, Homes, LINGER};
use crate::site::home_ports::Pairs;
use crate::site::lease::Lease;

/// The state that the calls of all threads share.
pub(crate) struct Common {
    pub(crate) homes: Arc<Homes>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) locator: Arc<Locator>,
    pub(crate) emergencies: Arc<EmergencyCalls>,
    pub(crate) kept_ends: kept_ends::KeptEnds,
    pub(crate) closed: closed_calls::ClosedCalls,
    pub(crate) responses: Arc<ResponseCache>,
    pub(crate) sessions: MediaSessions,
    pub(crate) directory: Mutex<CallDirectory>,
    pub(crate) pools: tenant_shares::CallPools,
    pub(crate) lookups: lookup_permits::LookupPermits,
    pub(crate) numbers: Arc<NumberLookups>,
    /// Hosts that have asked for a pause with Retry-After.
    pub(crate) overloaded: Arc<ExpiringAddresses>,
    /// The PBXs that lists try last.
    pub(crate) failing_pbxs: Arc<ExpiringAddresses<trunk::SipTarget>>,
    pub(crate) failed_hosts: Arc<FailedHosts>,
    pub(crate) silent_contacts: Arc<SilentContacts>,
    pub(crate) responding_gateways: RespondingGateways,
    pub(crate) reconnections: Arc<Reconnections>,
}

/// A call that is to get an actor.
pub(crate) struct NewCall {
    pub(crate) id: CallId,
    pub(crate) key: InviteKey,
    /// The trunk or gateway that it came from.
    pub(crate) party: Name,
    pub(crate) home: Arc<Home>,
    pub(crate) context: Arc<Context>,
    pub(crate) begin: Begin,
}

impl NewCall {
    /// A call of a home, to be rebuilt from its committed record.
    pub(crate) fn recorded(home: Arc<Home>, record: Arc<CallRecord>) -> NewCall {
        let id = record.id;
        let key = record.admit.key;
        let party = record.admit.party.name().clone();
        NewCall {
            id,
            key,
            party,
            context: home.context(),
            home,
            begin: Begin::Record(record),
        }
    }

    /// An ended call of a home, to be rebuilt for the messages that it owes.
    pub(crate) fn closing(home: Arc<Home>, row: Arc<Closing>) -> NewCall {
        let mut call = NewCall::recorded(home, row.record.clone());
        call.begin = Begin::Closing(row);
        call
    }

    /// The stage in which it begins.
    pub(crate) fn stage(&self) -> Stage {
        match &self.begin {
            Begin::Closing(_) => Stage::Closing,
            Begin::Record(record) if matches!(record.phase, Phase::Answered { .. }) => {
                Stage::AfterSetup
            }
            Begin::Record(_) | Begin::Arrival(_) | Begin::Inquiry(..) => Stage::Setup,
        }
    }
}

/// The calls of one thread and their dependencies. Other threads change them only through [`Calls::pass`] and
/// [`Calls::run_on_thread`].
pub(crate) struct Calls {
    pub(crate) site: Arc<Site>,
    pub(crate) common: Arc<Common>,
    pub(crate) thread: Arc<dyn Spawn>,
    pub(crate) outlet: Outlet,
    pub(crate) wheel: Arc<Wheel>,
    pub(crate) table: Mutex<CallTable>,
    pub(crate) supervisors: Supervisors,
    /// The queue from the main thread; `None` on the main thread itself.
    inbox: Option<Arc<Mailbox<Job>>>,
}

/// Work that the main thread posts to another thread.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all jobs are messages, and a box would cost each an allocation"
)]
enum Job {
    Send(CallId, Msg),
    Do(Work),
}

type Work = Box<dyn FnOnce(&Arc<Calls>) + Send>;

/// Why a running call is rebuilt from its record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recall {
    /// A snapshot has brought one of its commands.
    UnknownOutcome,
    /// It began without a majority, and all its commands are now applied.
    Recorded,
}

impl Calls {
    /// Creates an empty table for the main thread, or for `own_thread`.
    pub(crate) fn new(
        site: Arc<Site>,
        common: Arc<Common>,
        outlet: Outlet,
        own_thread: Option<Arc<dyn Spawn>>,
    ) -> Arc<Calls> {
        Arc::new(Calls {
            inbox: own_thread
                .is_some()
                .then(|| Mailbox::new(site.world.clock.clone())),
            thread: own_thread.unwrap_or_else(|| site.world.spawn.clone()),
            site,
            common,
            outlet,
            wheel: Arc::default(),
            table: Mutex::default(),
            supervisors: Supervisors::default(),
        })
    }

    /// Starts the thread's background tasks.
    pub(crate) fn open(self: &Arc<Calls>) {
        let world = &self.site.world;
        let calls = self.clone();
        self.outlet.open(&*self.thread, &*world.spawn);
        let fire = move |call| {
            calls.send(call, Msg::Due);
        };
        let timers = self
            .wheel
            .clone()
            .run(world.clock.clone(), self.thread.clone(), fire);
        self.thread.spawn("timers", Box::pin(timers));
        let Some(inbox) = &self.inbox else { return };
        let calls = self.clone();
        inbox.open(&*world.spawn, &*self.thread, move |job| match job {
            Job::Send(id, msg) => {
                calls.send(id, msg);
            }
            Job::Do(work) => work(&calls),
        });
    }

    /// Whether these are the calls of the main thread.
    pub(crate) fn is_main(&self) -> bool {
        self.inbox.is_none()
    }

    /// Runs `work` on the thread of these calls, after everything that the main thread has posted before.
    pub(crate) fn run_on_thread(
        self: &Arc<Calls>,
        work: impl FnOnce(&Arc<Calls>) + Send + 'static,
    ) {
        match &self.inbox {
            Some(inbox) => inbox.post(Job::Do(Box::new(work))),
            None => work(self),
        }
    }

    /// Sends a message to a call from any thread, even if its actor has not started yet.
    pub(crate) fn pass(self: &Arc<Calls>, id: CallId, msg: Msg) -> bool {
        let Some(inbox) = &self.inbox else {
            return self.send(id, msg);
        };
        let is_from_outside = matches!(msg, Msg::Input(Input::Received { .. }));
        let items_max = if is_from_outside {
            QUEUED_MAX
        } else {
            usize::MAX
        };
        let is_posted = inbox.post_within(items_max, Job::Send(id, msg));
        if !is_posted {
            self.site.metrics.dropped(Drop::Ignored);
        }
        is_posted
    }

    /// The lag of this thread behind the main thread.
    pub(crate) fn lag(&self) -> Lag {
        self.inbox
            .as_ref()
            .map(|inbox| inbox.lag())
            .unwrap_or_default()
    }

    /// The actor that carries a call, unless the call is passivated.
    pub(crate) fn actor(&self, id: CallId) -> Option<ActorRef<Next>> {
        lock(&self.table).actor(id)
    }

    /// Sends a message to a call, unless the call has ended or left this actor.
    pub(crate) fn reply(&self, id: CallId, actor: ActorId, msg: Msg) {
        if let Some((inbox, spare)) = lock(&self.table).inbox(id)
            && inbox.actor().get_id() == actor
        {
            inbox.push(msg, spare);
        }
    }

    /// Takes the oldest message of a call, unless the call has ended or left this actor.
    fn next_message(&self, id: CallId, actor: ActorId) -> Option<Msg> {
        let mut table = lock(&self.table);
        let (inbox, spare) = table.inbox(id)?;
        if inbox.actor().get_id() != actor {
            return None;
        }
        inbox.pop(spare)
    }

    /// Whether a call runs without a quorum, committed by this node alone.
    pub(crate) fn is_unrecorded(&self, id: CallId) -> bool {
        lock(&self.table)
            .get(id)
            .is_some_and(|live| live.committer.is_node())
    }

    /// Gives a call an actor under the thread's supervisor. While the node stops there is none, and the call is forgotten.
    pub(crate) fn begin(self: &Arc<Calls>, call: NewCall) {
        let is_counted = call.stage() != Stage::Closing;
        let NewCall {
            id,
            key,
            party,
            home,
            context,
            begin,
        } = call;
        let committer = self.common.emergencies.committer(id);
        let state = State::new(
            &self.site,
            id,
            home.clone(),
            committer.clone(),
            (context, begin),
        );
        let runner = self.spawn_actor(state);
        if runner.actor().is_none() {
            self.forget(id, Vec::new());
            lock(&self.common.directory).remove(id, &key);
            return;
        }
        let mut table = lock(&self.table);
        match table.get_mut(id) {
            // A successor of an actor that failed.
            Some(live) => {
                live.runner = runner;
                live.home = home;
                live.committer = committer;
            }
            None => {
                let live = Live {
                    runner,
                    media: None,
                    key,
                    is_over: false,
                    is_counted,
                    committer,
                    home,
                    party,
                    restored: false,
                    ports: Pairs::new(),
                    borrowed: Vec::new(),
                    permits: None,
                };
                table.insert(id, live);
                if is_counted {
                    add(&self.site.metrics.calls);
                }
            }
        }
    }

    /// Proposes a command of a call; its outcome comes to the call's actor.
    pub(crate) fn propose(
        self: &Arc<Calls>,
        by: &Committer,
        id: CallId,
        home: &Home,
        mut command: CallCommand,
    ) {
        if let CallCommand::Change(Change::End(end)) = &mut command {
            if by.is_node() {
                // A majority may get this end long after the call has closed.
                end.owed = None;
            }
            // Before version 17, no successor sends the BYE of a call whose end is committed.
            self.outlet.flush_before_proposal();
        }
        let known = if by.is_node() {
            self.common.emergencies.store(id, &command)
        } else {
            None
        };
        match known {
            Some(outcome) => {
                self.send(id, Msg::Input(Input::Applied(outcome)));
            }
            None => self.site.cluster.propose(id, home.id, home.epoch, command),
        }
    }

    /// Removes a call that has ended, and caches its final responses.
    pub(crate) fn forget(&self, id: CallId, cached: Vec<CachedResponse>) {
        let Some(live) = lock(&self.table).remove(id) else {
            return;
        };
        if live.is_counted {
            sub(&self.site.metrics.calls);
        }
        if let Runner::Passivated(state) = &live.runner {
            self.wheel.set(id, state.deadline(), None);
        }
        if let Some((_, media)) = live.media {
            let remove = media::Msg::Remove(None);
            if live.home.lingers() {
                let site = self.site.clone();
                self.thread.spawn(
                    "linger",
                    Box::pin(async move {
                        site.sleep(LINGER).await;
                        media.send(remove);
                    }),
                );
            } else {
                media.send(remove);
            }
        }
        let now = self.site.now();
        live.home.ports.release(now, &live.ports);
        // Its actor may never have run.
        if let Some(reserved) = live.home.ports.take_reserved(id) {
            live.home.ports.release(now, &reserved);
        }
        for (home, ports) in &live.borrowed {
            home.ports.release(now, ports);
        }
        if !cached.is_empty() {
            self.common.responses.insert(now, cached);
        }
        // Last, so that a retransmission that the main thread reads meanwhile finds either the call or its cached
        // response.
        lock(&self.common.directory).remove(id, &live.key);
    }

    /// Another node owns the call now: stops its actor, and sends and caches nothing.
    pub(crate) fn abandon(&self, id: CallId) {
        if let Some(actor) = self.actor(id) {
            actor.stop(None);
        }
        self.forget(id, Vec::new());
    }

    /// Abandons the calls of a home that another node holds now. Returns their number.
    pub(crate) fn leave(&self, home: HomeId) -> usize {
        let calls = lock(&self.table).of_home(home);
        if planted("timers-of-a-former-holder") {
            return calls.len();
        }
        // No other node knows an emergency call that began without a majority, so it stays here.
        for &call in &calls {
            if !self.is_unrecorded(call) {
                self.abandon(call);
            }
        }
        calls.len()
    }

    /// Whether a call still belongs to this actor. Its home may have been lost and regained meanwhile.
    pub(crate) fn is_with(&self, id: CallId, actor: ActorId) -> bool {
        self.actor(id).is_some_and(|own| own.get_id() == actor)
    }

    /// Handles an event of a call.
    pub(crate) fn handle_event(&self, id: CallId, event: Event) {
        match event {
            Event::Answered => tenant_shares::end_setup(self, id),
            Event::Ended(_) | Event::Refused(_) => {
                tenant_shares::end_setup(self, id);
                let evicted = lock(&self.table).linger(id);
                // The evicted call's peer never sent its ACK, and newer calls need the room.
                if let Some(evicted) = evicted {
                    self.abandon(evicted);
                    self.give_up_closing(evicted);
                }
            }
            Event::HostFailed(host, failure) => self.common.failed_hosts.report(host, failure),
            Event::ContactSilent { host, is_probed } => {
                self.common.silent_contacts.insert(host, is_probed)
            }
            Event::ContactResponded(host) => self.common.silent_contacts.remove(host),
            Event::GatewayResponded(flow, status) => {
                self.common.responding_gateways.note(flow, status)
            }
            Event::Reconnected { from, to } => self.common.reconnections.insert(from, to),
            Event::RetryAfterReceived(host, seconds) => {
                let pause = Setback::RetryAfter(seconds).lasts().unwrap_or_default();
                self.common.overloaded.note(host, pause);
            }
            Event::PbxFailed(ref pbx, setback) => {
                let pause = setback.lasts().unwrap_or_default();
                self.common.failing_pbxs.note((**pbx).clone(), pause);
            }
            _ => {}
        }
        events::log_event(&self.site.metrics, id, event);
    }

    /// The supervisor has ended, and its actors with it. Replaces all of them.
    pub(crate) fn supervisor_lost(self: &Arc<Calls>, supervisor: ActorId) {
        let calls = lock(&self.table).ids();
        for call in calls {
            self.restore(call);
        }
        // Last, because this may start the actor of a passivated call, which has not failed.
        self.restart_media(supervisor);
    }

    /// Replaces a call actor or media actor that has failed.
    pub(crate) fn failed(self: &Arc<Calls>, actor: ActorId, error: &ActorProcessingErr) {
        let call = lock(&self.table).by_actor(actor);
        let affected = call.or_else(|| self.restart_media(actor));
        self.log_failure(affected, &error.to_string());
        if let Some(call) = call {
            self.restore(call);
        }
    }

    /// Logs the failure of an actor of this call.
    fn log_failure(&self, affected: Option<CallId>, error: &str) {
        let party = affected.and_then(|id| Some(lock(&self.table).get(id)?.party.clone()));
        tracing::error!(party = party.as_ref().map(tracing::field::display), %error, "a call or media actor failed and is restarted; please report this bug");
    }

    /// Starts new actors for the media sessions that had this actor or supervisor. Returns the call of one of them.
    fn restart_media(&self, failed: ActorId) -> Option<CallId> {
        let sessions = self.common.sessions.under(failed);
        for session in &sessions {
            session.restart();
        }
        sessions.first().map(|media| media.session().call)
    }

    /// Rebuilds a call from its committed record, at most once. Pending proposals are applied first, so that the record
    /// is current.
    fn restore(self: &Arc<Calls>, id: CallId) {
        let (failed, has_failed_before) = {
            let mut table = lock(&self.table);
            let Some(live) = table.get_mut(id) else {
                return;
            };
            // A passivated call has no actor that could have failed.
            let Some(actor) = live.runner.actor() else {
                return;
            };
            (actor.get_id(), std::mem::replace(&mut live.restored, true))
        };
        self.after_pending_proposals(move |calls| {
            if calls.is_with(id, failed) && (has_failed_before || !calls.restart_from_record(id)) {
                calls.release(id);
            }
        });
    }

    /// Runs `work` once all that was proposed so far is applied.
    fn after_pending_proposals(self: &Arc<Calls>, work: impl FnOnce(&Arc<Calls>) + Send + 'static) {
        let calls = self.clone();
        let task = async move {
            calls.site.cluster.barrier().await;
            // Through the main thread's queue, behind the outcomes that were meant for a former actor.
            calls.run_on_thread(work);
        };
        self.site.spawn("restore", task);
    }

    /// Rebuilds a call from its record as in a takeover, or drops it if it has none.
    pub(crate) fn recall(self: &Arc<Calls>, id: CallId, why: Recall) {
        if self.actor(id).is_none() {
            // A passivated call gets an actor to replace.
            self.send(id, Msg::Wake);
        }
        let Some(actor) = self.actor(id) else { return };
        let calls = self.clone();
        let task = async move {
            // The old actor must send nothing more.
            let _ = actor.stop_and_wait(None, None).await;
            let restart = move |calls: &Arc<Calls>| {
                if calls.is_with(id, actor.get_id()) && !calls.restart_from_record(id) {
                    calls.forget(id, Vec::new());
                }
            };
            match why {
                // Its later commands may still be on their way, and a new actor would take their outcomes for its own.
                Recall::UnknownOutcome => calls.after_pending_proposals(restart),
                Recall::Recorded => restart(&calls),
            }
        };
        self.thread.spawn("recall", Box::pin(task));
    }

    /// Starts a new actor from the call's record. False if there is no record.
    fn restart_from_record(self: &Arc<Calls>, id: CallId) -> bool {
        let Some(record) = self.site.cluster.record(id) else {
            return self.restart_closing(id);
        };
        let Some(home) = self.common.homes.get(record.home) else {
            return false;
        };
        // An emergency call of a lost floating home is recorded at another home, and needs ports there.
        let has_moved = lock(&self.table)
            .get(id)
            .is_some_and(|live| live.home.id != home.id);
        if has_moved && let Some(media) = self.release_media(id) {
            media.send(media::Msg::Remove(None));
        }
        tracing::info!(call = %id, "call restored from its record");
        add(&self.site.metrics.restored);
        self.begin(NewCall::recorded(home, record));
        true
    }

    /// Starts a new actor for a call whose end is committed. False if it owes nothing.
    fn restart_closing(self: &Arc<Calls>, id: CallId) -> bool {
        let Some(row) = self.site.cluster.closing().get(id) else {
            return false;
        };
        let Some(home) = self.common.homes.get(row.record.home) else {
            return false;
        };
        // The former actor may not have seen the outcome of the end.
        tenant_shares::end_setup(self, id);
        if let Some(media) = self.release_media(id) {
            media.send(media::Msg::Remove(None));
        }
        self.begin(NewCall::closing(home, row));
        true
    }

    /// Deletes the row of an ended call that must not be restored, if it has one.
    fn give_up_closing(&self, id: CallId) {
        let rows = self.site.cluster.closing();
        if rows.get(id).is_some() {
            rows.note_closed(id);
        }
    }

    /// Ends a call that can't be restored, which frees its slots and writes its CDR.
    fn release(self: &Arc<Calls>, id: CallId) {
        tracing::error!(call = %id, "call ended because it could not be restored after its actor failed");
        self.give_up_closing(id);
        if let Some(record) = self.site.cluster.record(id)
            && let Some(home) = self.common.homes.get(record.home)
        {
            let end = call::End {
                status: 500,
                reason: "the call failed twice".into(),
                by: call::HangupBy::System,
                at: self.site.time_of_call(&record),
                ingress_quality: None,
                egress_quality: None,
                events: Vec::new(),
                owed: None,
            };
            let end = CallCommand::Change(Change::End(Box::new(end)));
            self.propose(&self.common.emergencies.committer(id), id, &home, end);
        }
        self.forget(id, Vec::new());
    }
}

/// Beyond this queue length, SIP messages for a thread are dropped, as a full socket would drop them.
const QUEUED_MAX: usize = 65_536;
