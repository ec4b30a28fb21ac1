//! The phases of a run: faults, recovery, a probe of the surviving calls, hang-up, and the checks for leaks.

use std::time::Duration;

use cluster::shard::ShardCommand;
use cluster::{Command, State};
use env::Clock as _;
use trunk::Scope;

use super::{Figures, STEP};
use crate::checks::Clause;
use crate::checks::invariants::{live_number, media};
use crate::checks::liveness::{
    Progress, closing_call, find_problem, has_call_in_shard, leaked_call,
};
use crate::checks::omissions;
use crate::parties::peers::{Instruction, PeerState};
use crate::runner::backup::{self, Backup};
use crate::runner::injector::{Injector, perform};
use crate::world::plan::{self, accounts};

/// Injects the faults, awaits recovery, probes the surviving calls, ends them, and judges what remains.
pub(super) async fn run_phases(
    injector: &mut Injector<'_>,
    peer_state: &PeerState,
    figures: &mut Figures,
) {
    let clock = injector.world.clock.clone();
    injector.backup = Backup::prepare(injector.plan, injector.members).await;
    injector.run_until(plan::FIRST - STEP).await;
    let before = tasks(injector);
    perform(injector).await;
    injector.end_all_faults();
    let calm = clock.now();
    let healed = await_recovery(injector, HEAL_MAX, true).await;
    figures.healed_ms = clock.now().since(calm).as_millis() as u64;
    let alive = injector.members.alive();
    let live = alive
        .iter()
        .map(|node| node.cluster().read(|state| state.call_counts().all()));
    figures.survived = live.max().unwrap_or_default();
    if let Err(problem) = healed {
        injector
            .oracle
            .found(clock.now(), Clause::Recovery, problem);
    }
    if injector.plan.has_calls_at_nodes() || injector.plan.has_hooks() {
        injector.run_until(injector.plan.calm + SETTLE).await;
    }
    if let Some(accounts) = &injector.plan.variety.accounts {
        injector
            .run_until(accounts::settled(injector.plan, accounts) + REGISTERED)
            .await;
    }
    // There are thousands of cuts, so none waits for plain calls that are over.
    let is_idle = injector.plan.call_flow.is_some() && peer_state.histories.borrow().are_over();
    if let Some(rtp_network) = &peer_state.rtp_network
        && !is_idle
    {
        injector.run_until(clock.now() + RTP_TIME).await;
        media::check_all_receive(
            injector.oracle,
            clock.now(),
            rtp_network,
            peer_state,
            &injector.world.effects,
            injector.plan,
        );
    }
    injector.world.effects.recover(clock.now());
    for (instruction, wait) in [
        (Instruction::CallersProbe, PROBE),
        (Instruction::CalleesProbe, PROBE),
        (Instruction::CallersHangUp, PROBE),
    ] {
        if !is_idle && (figures.survived > 0 || instruction == Instruction::CallersHangUp) {
            peer_state.instruction.set(instruction);
            injector.run_until(clock.now() + wait).await;
        }
    }
    peer_state.instruction.set(Instruction::CalleesHangUp);
    finish_conversations(injector).await;
    check_for_leaks(injector, peer_state, &before).await;
    finish_uploads(injector).await;
    figures.conversations =
        injector
            .conversations
            .judge(injector.world, injector.members, injector.oracle);
    let planned: usize = injector
        .plan
        .tenants
        .iter()
        .map(|tenant| tenant.conversations.len())
        .sum();
    figures.centre = injector.conversations.centre_figures();
    figures.not_played = planned - figures.conversations.len();
    if let Some(counter) = injector.world.wire.moments.get() {
        figures.moments = counter.passed();
    }
    if let Some(found) =
        omissions::find_omission(injector.plan, &figures.moments, &figures.conversations)
    {
        injector.oracle.found(clock.now(), Clause::CallFlow, found);
    }
    finish_export(injector).await;
    backup::judge(injector).await;
    peer_state.instruction.set(Instruction::Leave);
}

/// Waits for all calls to end, and reports what the nodes still keep of them.
async fn check_for_leaks(
    injector: &mut Injector<'_>,
    peer_state: &PeerState,
    tasks_before: &[usize],
) {
    let clock = injector.world.clock.clone();
    let deadline = clock.now() + END_MAX;
    while clock.now() < deadline
        && !(peer_state.histories.borrow().are_over() && is_empty(injector))
    {
        injector.run_until(clock.now() + STEP).await;
    }
    let may_register_on_stream = !injector.plan.tenants.is_empty()
        && (injector.plan.deployment.tcp || injector.plan.deployment.tls);
    let wait = if may_register_on_stream {
        LAST_BYE_MAX
    } else {
        LINGER_MAX
    };
    if let Err(problem) = await_recovery(injector, wait, false).await {
        injector.oracle.found(
            clock.now(),
            Clause::Recovery,
            after_all_calls(injector, &problem),
        );
    }
    if !is_empty(injector) {
        let call = remaining_call(injector)
            .map_or_else(|| "a call".to_owned(), |number| format!("call #{number}"));
        injector.oracle.found(
            clock.now(),
            Clause::Recovery,
            format!("{call} is still live although both its ends have left"),
        );
    }
    if injector.plan.call_flow.is_some() {
        recall_quota(injector);
    }
    if let Some(lent) = unreturned_quota(injector).await {
        injector.oracle.found(clock.now(), Clause::Recovery, lent);
    }
    if let Some(leak) = find_leftovers(injector, tasks_before, wait).await {
        injector.oracle.found(
            clock.now(),
            Clause::Recovery,
            after_all_calls(injector, &leak),
        );
    }
}

/// Describes a problem after the last call, with a call that a node still keeps.
fn after_all_calls(injector: &Injector<'_>, problem: &str) -> String {
    let text = format!("when all calls had ended: {problem}");
    match injector.members.alive().iter().find_map(leaked_call) {
        Some(leak) => format!("{text}; {leak}"),
        None => text,
    }
}

/// Lets the conversations play their scripts to the end.
async fn finish_conversations(injector: &mut Injector<'_>) {
    let deadline = injector.world.clock.now() + CONVERSATIONS_MAX;
    while injector.world.clock.now() < deadline && !injector.conversations.are_over() {
        injector.run_until(injector.world.clock.now() + STEP).await;
    }
    injector
        .conversations
        .close(injector.world, injector.members);
}

/// Recalls the shards' quota. Waiting for its expiry would be half the cost of a small world.
fn recall_quota(injector: &mut Injector<'_>) {
    let Some(node) = injector.members.alive().into_iter().next() else {
        return;
    };
    let mut loans = Vec::new();
    node.cluster().read(|state| {
        let trunks = state
            .resources()
            .trunks
            .values()
            .map(|trunk| Scope::Trunk(trunk.name.clone()));
        let gateways = state
            .resources()
            .gateways
            .values()
            .map(|gateway| Scope::Gateway(gateway.name.clone()));
        for scope in trunks.chain(gateways) {
            let borrowers = state
                .shards()
                .iter()
                .filter(|(_, shard)| shard.lent(&scope) > 0);
            loans.extend(borrowers.map(|(id, _)| (scope.clone(), id)));
        }
    });
    if !loans.is_empty() {
        injector.propose(Command::Shard(Box::new(ShardCommand::Recall(loans))));
    }
}

/// Reports a shard that keeps quota although no call has needed it for longer than its lease.
async fn unreturned_quota(injector: &mut Injector<'_>) -> Option<String> {
    let borrower = |state: &State| {
        state
            .shards()
            .iter()
            .find(|(_, shard)| !shard.is_empty())
            .map(|(id, _)| id)
    };
    let deadline = injector.world.clock.now() + HEAL_MAX;
    loop {
        let shard = injector
            .members
            .alive()
            .iter()
            .find_map(|node| node.cluster().read(borrower))?;
        if injector.world.clock.now() >= deadline {
            return Some(format!("shard {shard} does not return its quota"));
        }
        injector.run_until(injector.world.clock.now() + STEP).await;
    }
}

/// The number of tasks of each node.
fn tasks(injector: &Injector<'_>) -> Vec<usize> {
    let ids = injector.members.ids().into_iter();
    ids.filter_map(|id| injector.members.process(id))
        .map(|process| process.tasks())
        .collect()
}

/// Reports call state that nodes keep after the last call, once ports are out of quarantine and old deadlines have passed. Tasks
/// of homes, links and connections vary with those, and are unchanged only in a run without faults.
async fn find_leftovers(
    injector: &mut Injector<'_>,
    before: &[usize],
    at_most: Duration,
) -> Option<String> {
    let deadline = injector.world.clock.now() + at_most;
    let is_clean = |injector: &Injector<'_>| {
        injector.members.alive().iter().all(|node| {
            node.leftovers() == [0; 3] && closing_call(node).is_none() && !has_call_in_shard(node)
        })
    };
    while !is_clean(injector) && injector.world.clock.now() < deadline {
        injector
            .run_until(injector.world.clock.now() + STEP * 10)
            .await;
    }
    let now = tasks(injector);
    if injector.plan.faults.is_empty()
        && injector.plan.variety.tcp == 0
        && injector.plan.tenants.is_empty()
        && injector
            .plan
            .centre
            .as_ref()
            .is_none_or(|centre| !centre.tcp)
        && now != before
    {
        return Some(format!("the nodes had {before:?} tasks, and have {now:?}"));
    }
    injector.members.alive().iter().find_map(|node| {
        let [timers, pairs, sessions] = node.leftovers();
        let id = node.cluster().node();
        if let Some(call) = closing_call(node) {
            return Some(format!("node {id} keeps the closing row of call {call}"));
        }
        (timers + pairs + sessions > 0).then(|| {
            format!(
                "node {id} keeps {timers} deadlines, {pairs} pairs of ports and {sessions} media sessions"
            )
        })
    })
}

/// Waits until the audio in the spools is in its files. What is missing then is judged as lost.
async fn finish_uploads(injector: &mut Injector<'_>) {
    let is_uploading = |injector: &Injector<'_>| {
        injector
            .members
            .alive()
            .iter()
            .filter_map(|node| node.config().recordings.as_ref())
            .any(|recordings| {
                let status = recordings.status();
                status.spool_bytes > 0 || status.copy_bytes > 0 || status.backlog > 0
            })
    };
    let deadline = injector.world.clock.now() + LINGER_MAX;
    while is_uploading(injector) && injector.world.clock.now() < deadline {
        injector
            .run_until(injector.world.clock.now() + STEP * 10)
            .await;
    }
}

/// Waits for the last records, once all calls have ended, and compares the sink with the cluster.
async fn finish_export(injector: &mut Injector<'_>) {
    let deadline = injector.world.clock.now() + EXPORT_MAX;
    while let Some(export) = &injector.export
        && let Some(node) = injector.members.alive().first()
    {
        let now = injector.world.clock.now();
        let unfinished = export.unfinished(node);
        if unfinished.is_none() || now >= deadline {
            if let Some(found) = unfinished.or_else(|| export.difference(node)) {
                injector.oracle.found(now, Clause::Exported, found);
            }
            return;
        }
        injector.run_until(now + STEP).await;
    }
}

/// Waits until the cluster has recovered. Returns the remaining problem after `at_most`.
async fn await_recovery(
    injector: &mut Injector<'_>,
    at_most: Duration,
    lingering: bool,
) -> Result<(), String> {
    let clock = injector.world.clock.clone();
    let deadline = clock.now() + at_most;
    let mut before = None;
    loop {
        if lingering && before.is_none() && clock.now() + CATCH_UP >= deadline {
            before = Progress::of(&injector.members.alive());
        }
        let Some(problem) = find_problem(
            &injector.members.alive(),
            &injector.members.ids(),
            lingering,
            before,
        ) else {
            return Ok(());
        };
        if clock.now() >= deadline {
            return Err(problem);
        }
        injector.resume_drained();
        // With shards, all replicas of the main group are seldom level, so check more often.
        let step = if injector.plan.shard_size > 0 {
            STEP
        } else {
            STEP * 10
        };
        injector.run_until(clock.now() + step).await;
    }
}

fn is_empty(injector: &Injector<'_>) -> bool {
    injector
        .members
        .alive()
        .iter()
        .all(|node| node.cluster().read(|state| state.call_counts().all()) == 0)
}

/// A call that some node still has.
fn remaining_call(injector: &Injector<'_>) -> Option<u32> {
    let first = |node: &node::NodeHandle| {
        node.cluster()
            .read(|state| state.live().iter().find_map(live_number))
    };
    injector.members.alive().iter().find_map(first)
}

const HEAL_MAX: Duration = Duration::from_secs(30);
/// Replicas that are not level this long before the deadline only need to reach the highest index of that moment.
const CATCH_UP: Duration = Duration::from_secs(2);
/// A 2xx that nobody acknowledges is repeated for 64·T1, and the BYE that must wait for that (RFC 3261 §15) as long again.
const LINGER_MAX: Duration = Duration::from_secs(70);
/// A BYE or a CANCEL waits 64 s for a registered peer's connection, and its transaction lasts a further 64·T1.
const LAST_BYE_MAX: Duration = Duration::from_secs(100);
/// Time for which accounts are observed to stay registered.
const REGISTERED: Duration = Duration::from_secs(3);
/// Time for which ends send RTP before two-way audio is checked.
const RTP_TIME: Duration = Duration::from_millis(2_500);
/// Time for the peers of adopted calls to learn the new address, and for a hook to run again.
const SETTLE: Duration = Duration::from_millis(5_500);
/// Long conversations may wait for one channel, one after another.
const CONVERSATIONS_MAX: Duration = Duration::from_secs(360);
/// Time allowed for a request through both legs, or for a BYE.
const PROBE: Duration = Duration::from_secs(2);
/// A peer without a response gives up after 64·T1; the node may begin as long after it.
const END_MAX: Duration = Duration::from_secs(80);
/// A delivery times out after 30 s, and the longest back-off is a minute.
const EXPORT_MAX: Duration = Duration::from_secs(95);
