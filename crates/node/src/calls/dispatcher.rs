//! The main thread's view of this node's calls: assigns each call to a thread and forwards its inputs there.
//!
//! Each thread has one queue, so it sees messages, outcomes and lost homes in the same order as the main thread. Only
//! its own thread touches a call.

use std::sync::{Arc, Mutex};

use call::{CallId, CallRecord, Epoch, HomeId, Input, InviteKey, Outcome};
use futures::channel::oneshot;
use machine::museum::planted;
use ractor::SpawnErr;

use crate::calls::actor::call::Msg;
use crate::calls::emergency::Settled;
use crate::calls::thread_shares::ThreadShares;
use crate::calls::{Calls, Common, NewCall, Recall};
use crate::lock;
use crate::observe::encoder::Encoder;
use crate::observe::metrics::add;
use crate::runtime::mailbox::Lag;
use crate::sip::sending::outlet::Outlet;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::site::home::Home;

/// The calls of all threads.
pub(crate) struct Dispatcher {
    pub(crate) common: Arc<Common>,
    main: Arc<Calls>,
    workers: Vec<Arc<Calls>>,
    shares: Mutex<ThreadShares>,
}

/// The scheduler turns that actors get to process their pending messages, including a round trip from a call to its
/// media actor.
const SETTLE_YIELDS: usize = 8;

impl Dispatcher {
    /// Creates an empty call table for each thread of the world.
    pub(crate) fn new(
        site: &Arc<Site>,
        common: Common,
        transport: &Arc<TransportLayer>,
    ) -> Dispatcher {
        let common = Arc::new(common);
        let world = &site.world;
        let main = Calls::new(
            site.clone(),
            common.clone(),
            Outlet::main(transport.clone()),
            None,
        );
        let workers =
            world
                .threads
                .iter()
                .zip(&transport.worker_outboxes)
                .map(|(thread, outbox)| {
                    let outlet = Outlet::worker(transport.clone(), outbox.clone(), world);
                    Calls::new(site.clone(), common.clone(), outlet, Some(thread.clone()))
                });
        let workers: Vec<_> = workers.collect();
        let shares = Mutex::new(ThreadShares::new(
            1 + workers.len(),
            site.config.even_threads,
        ));
        Dispatcher {
            common,
            main,
            workers,
            shares,
        }
    }

    /// Calls may begin from now on.
    pub(crate) async fn start(&self) -> Result<(), SpawnErr> {
        for calls in self.threads() {
            calls.open();
        }
        let started = self.run_on_all(|calls, done| {
            let _ = done.send(calls.supervisors.start(calls));
        });
        started.await.into_iter().collect()
    }

    /// Stops all call and media actors.
    pub(crate) fn stop(&self) {
        for calls in self.threads() {
            calls.supervisors.stop();
        }
    }

    /// The calls of the thread that carries this one.
    pub(crate) fn of(&self, id: CallId) -> Option<&Arc<Calls>> {
        let thread = lock(&self.common.directory).thread(id)?;
        self.threads().nth(thread)
    }

    /// Whether this node carries a call.
    pub(crate) fn has(&self, id: CallId) -> bool {
        self.of(id).is_some()
    }

    /// The call that this INVITE began.
    pub(crate) fn by_key(&self, key: &InviteKey) -> Option<CallId> {
        self.by_key_or_recorded(key, self.main.site.cluster.call_of(key))
    }

    /// The same, given the call that the replicated state has for the key.
    pub(crate) fn by_key_or_recorded(
        &self,
        key: &InviteKey,
        recorded: Option<CallId>,
    ) -> Option<CallId> {
        let known = lock(&self.common.directory).by_key(key);
        // Only the record has the key of a caller's second INVITE.
        known.or_else(|| recorded.filter(|call| self.has(*call)))
    }

    /// The unanswered calls whose INVITEs have the Call-ID, From tag and CSeq of one of these keys.
    pub(crate) fn in_setup_of(&self, keys: &[InviteKey]) -> Vec<CallId> {
        let directory = lock(&self.common.directory);
        keys.iter()
            .flat_map(|key| directory.in_setup_of(key))
            .collect()
    }

    /// The number of calls.
    pub(crate) fn len(&self) -> usize {
        self.load().0
    }

    /// Whether a call is unanswered.
    pub(crate) fn is_in_setup(&self, id: CallId) -> bool {
        lock(&self.common.directory).is_in_setup(id)
    }

    /// The number of unanswered calls.
    pub(crate) fn in_setup(&self) -> usize {
        self.load().1
    }

    /// The number of calls, and of those that are unanswered.
    pub(crate) fn load(&self) -> (usize, usize) {
        lock(&self.common.directory).load()
    }

    /// All calls, oldest first.
    pub(crate) fn ids(&self) -> Vec<CallId> {
        lock(&self.common.directory).ids()
    }

    /// The calls that have an armed timer.
    pub(crate) fn with_timers(&self) -> Vec<CallId> {
        self.threads()
            .flat_map(|calls| calls.wheel.calls())
            .collect()
    }

    /// The number of armed timers.
    pub(crate) fn timers(&self) -> usize {
        self.threads().map(|calls| calls.wheel.len()).sum()
    }

    /// The lag of the slowest thread behind the main thread.
    pub(crate) fn lag(&self) -> Lag {
        self.workers
            .iter()
            .map(|calls| calls.lag())
            .max_by_key(|lag| lag.oldest)
            .unwrap_or_default()
    }

    /// Whether a call runs without a quorum, committed by this node alone.
    pub(crate) fn is_unrecorded(&self, id: CallId) -> bool {
        self.main.is_unrecorded(id)
    }

    /// Sends a message to a call. False if this node does not have it.
    pub(crate) fn send(&self, id: CallId, msg: Msg) -> bool {
        self.of(id).is_some_and(|calls| calls.pass(id, msg))
    }

    /// An operator ends a call; false if this node does not carry it.
    pub(crate) fn hang_up(&self, id: CallId) -> bool {
        self.send(id, Msg::Input(Input::Hangup("operator")))
    }

    /// Assigns a call to a thread and starts its actor there.
    pub(crate) fn begin(&self, call: NewCall) {
        // The main thread replays the commands of a call without a majority to the next majority, and nothing may come
        // in between.
        let is_alone = self.common.emergencies.committer(call.id).is_node();
        let thread = if is_alone {
            0
        } else {
            lock(&self.shares).next()
        };
        debug_assert!(
            thread <= self.workers.len(),
            "a call is assigned to an existing thread"
        );
        lock(&self.common.directory).insert(call.id, call.key, thread, call.stage());
        self.threads()
            .nth(thread)
            .unwrap_or(&self.main)
            .run_on_thread(move |calls| calls.begin(call));
    }

    /// Rebuilds a call of a home from its committed record.
    pub(crate) fn rebuild(&self, home: Arc<Home>, record: Arc<CallRecord>) {
        add(&self.main.site.metrics.restored);
        self.begin(NewCall::recorded(home, record));
    }

    /// A command of a call was applied.
    pub(crate) fn applied(&self, id: CallId, outcome: Outcome) {
        match self.common.emergencies.settle(id, &outcome) {
            Settled::Other => {
                self.send(id, Msg::Input(Input::Applied(outcome)));
            }
            Settled::Recorded => {
                tracing::info!(call = %id, "the emergency call that began without a majority is now replicated");
                self.recall(id, Recall::Recorded);
            }
            Settled::Lost => self.main.abandon(id),
            Settled::Pending | Settled::Over => {}
        }
    }

    /// A command of a call was applied, but this node has seen only a snapshot of its result.
    pub(crate) fn outcome_lost(&self, id: CallId, home: HomeId, epoch: Epoch) {
        if !self.common.emergencies.committer(id).is_node() {
            return self.recall(id, Recall::UnknownOutcome);
        }
        // The journal of an emergency call waits for each outcome, but only asks whether it was stale. Epochs only rise,
        // so a command of the present one was not.
        let present = self
            .main
            .site
            .cluster
            .read(|state| Some(state.home(home)?.epoch));
        let outcome = if present == Some(epoch) {
            Outcome::Done
        } else {
            Outcome::Stale
        };
        self.applied(id, outcome);
    }

    /// Rebuilds a call from its record, or drops it if it has none.
    fn recall(&self, id: CallId, why: Recall) {
        if let Some(calls) = self.of(id) {
            calls.run_on_thread(move |calls| calls.recall(id, why));
        }
    }

    /// Drops the calls of a home that another node holds now. The future completes when every thread has done so; only
    /// then may the home be taken again.
    pub(crate) fn leave(&self, home: Arc<Home>) -> impl Future<Output = ()> {
        home.leave();
        let id = home.id;
        let left = self.run_on_all(move |calls, done| {
            if planted("threads-keep-a-lost-home") && !calls.is_main() {
                return;
            }
            let _ = done.send(calls.leave(id));
        });
        async move {
            let calls: usize = left.await.into_iter().sum();
            tracing::info!(home = %home.name, calls, "home released");
            self.settle().await;
        }
    }

    /// Waits until calls have processed all pending inputs and their messages have been sent.
    pub(crate) async fn settle(&self) {
        let settled = self.run_on_all(|calls, done| {
            let own_calls = calls.clone();
            let task = async move {
                for _ in 0..SETTLE_YIELDS {
                    tokio::task::yield_now().await;
                }
                own_calls.outlet.flush(done);
            };
            calls.thread.spawn("settle", Box::pin(task));
        });
        settled.await;
        // Connections write in tasks of their own.
        tokio::task::yield_now().await;
    }

    /// Samples the load of each thread.
    pub(crate) fn tick(&self) {
        if !self.workers.is_empty() {
            let cpu_times = self.threads().map(|calls| calls.thread.busy()).collect();
            lock(&self.shares).sample(self.main.site.now(), cpu_times);
        }
    }

    /// Appends the metrics of each thread, in the Prometheus text format.
    pub(crate) fn write(&self, out: &mut Encoder) {
        let help = "calls that each thread carries; 0 is the main thread";
        let mut family = out.gauge("thread_calls", help);
        for (thread, calls) in self.threads().enumerate() {
            family.sample(&[("thread", &thread)], lock(&calls.table).len());
        }
        let help = "how long each thread has worked";
        let mut family = out.counter("thread_busy_seconds_total", help);
        for (thread, calls) in self.threads().enumerate() {
            let seconds = calls.thread.busy().as_secs_f64();
            family.sample(&[("thread", &thread)], format_args!("{seconds:.6}"));
        }
    }

    fn threads(&self) -> impl Iterator<Item = &Arc<Calls>> {
        std::iter::once(&self.main).chain(&self.workers)
    }

    /// Runs `work` on each thread, whether or not the returned future is awaited.
    fn run_on_all<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Calls>, oneshot::Sender<T>) + Copy + Send + 'static,
    ) -> impl Future<Output = Vec<T>> {
        let post = |calls: &Arc<Calls>| {
            let (done, answer) = oneshot::channel();
            calls.run_on_thread(move |calls| work(calls, done));
            answer
        };
        let answers: Vec<_> = self.threads().map(post).collect();
        async {
            futures::future::join_all(answers)
                .await
                .into_iter()
                .flatten()
                .collect()
        }
    }
}
