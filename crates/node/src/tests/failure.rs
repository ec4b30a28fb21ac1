//! An actor panics: its call is rebuilt from its record, once; no other call notices.

use call::{CallCommand, CallId, Change, Epoch, HomeId, Incarnation, NodeId};
use cluster::{Applied, Batch, CdrFilter, Command, Outcome};
use std::sync::atomic::Ordering;

use super::Bench;
use crate::apply_listener::ApplyListener;
use crate::calls::NewCall;
use crate::calls::actor::call::Msg;

#[tokio::test]
async fn a_call_whose_actor_panics_is_rebuilt_and_answers_a_bye() {
    let bench = Bench::start().await;
    let failing = bench.answered("failing").await;
    let other = bench.answered("other").await;
    let calls = bench.node.parts.calls.clone();
    let before = bench.actor(failing.call).expect("live");
    let neighbour = bench.actor(other.call).expect("live");

    assert!(calls.send(failing.call, Msg::Panic));
    bench
        .until("the call has another actor", || {
            bench
                .actor(failing.call)
                .is_some_and(|actor| actor != before)
        })
        .await;
    bench.hang_up(&failing).await;
    assert_eq!(bench.actor(other.call).expect("live"), neighbour);
    bench.hang_up(&other).await;

    bench
        .until("no call is left", || bench.node.calls() == 0)
        .await;
    let metrics = bench.node.counters();
    assert_eq!(metrics.failed.load(Ordering::Relaxed), 1);
    assert_eq!(metrics.restored.load(Ordering::Relaxed), 1);
    let records = bench
        .node
        .cluster()
        .cdrs(&CdrFilter::default())
        .expect("readable");
    let statuses: Vec<_> = records
        .iter()
        .map(|cdr| cdr["sip_status"].as_u64())
        .collect();
    assert_eq!(statuses, [Some(200), Some(200)]);
}

#[tokio::test]
async fn an_ended_call_whose_actor_panics_still_sends_its_bye() {
    let bench = Bench::start().await;
    let dialog = bench.answered("closing").await;
    let has_row = || {
        bench
            .node
            .parts
            .site
            .cluster
            .closing()
            .get(dialog.call)
            .is_some()
    };
    bench.resend_bye(&dialog).await;
    bench.callee.expect("BYE ").await;
    bench.until("the end is committed", has_row).await;

    let before = bench.actor(dialog.call).expect("its BYE is unanswered");
    assert!(bench.node.parts.calls.send(dialog.call, Msg::Panic));
    let is_replaced = || {
        bench
            .actor(dialog.call)
            .is_some_and(|actor| actor != before)
    };
    bench.until("the call has another actor", is_replaced).await;
    bench.callee.expect("BYE ").await;
    assert_eq!(bench.node.cluster().read(cluster::State::cdrs_made), 1);
}

#[tokio::test]
async fn a_call_whose_actor_panics_twice_is_released_with_a_record() {
    let bench = Bench::start().await;
    let dialog = bench.answered("failing").await;
    let calls = bench.node.parts.calls.clone();
    let first = bench.actor(dialog.call).expect("live");
    assert!(calls.send(dialog.call, Msg::Panic));
    bench
        .until("the call has another actor", || {
            bench.actor(dialog.call).is_some_and(|actor| actor != first)
        })
        .await;
    assert!(calls.send(dialog.call, Msg::Panic));
    bench
        .until("the call is released", || bench.node.calls() == 0)
        .await;
    bench
        .until("its slots are free", || {
            bench
                .node
                .cluster()
                .read(|state| state.slots().count() == 0 && state.calls().len() == 0)
        })
        .await;
    let records = bench
        .node
        .cluster()
        .cdrs(&CdrFilter::default())
        .expect("readable");
    assert_eq!(records.len(), 1);
    assert_eq!(records[0]["hangup_by"], "system");
}

#[tokio::test]
async fn a_call_that_is_given_up_before_its_actor_has_run_binds_no_ports() {
    let bench = Bench::beside(None).await;
    bench.apply_with_media("anchored", "").await;
    let call = bench.answered("short-lived").await.call;
    let parts = &bench.node.parts;
    let thread = parts.calls.of(call).expect("live");
    let sessions = &parts.calls.common.sessions;
    let record = parts.site.cluster.record(call).expect("committed");
    let home = parts.homes.get(record.home).expect("held");
    assert_eq!(sessions.len(), 1);
    thread.run_on_thread(move |calls| calls.abandon(call));
    bench
        .until("its media is gone", || sessions.is_empty())
        .await;

    thread.run_on_thread(move |calls| {
        calls.begin(NewCall::recorded(home, record));
        calls.abandon(call);
    });
    parts.calls.settle().await;
    assert_eq!(sessions.len(), 0);
}

#[tokio::test]
async fn a_takeover_reserves_the_ports_before_any_actor_runs() {
    let bench = Bench::beside(None).await;
    bench.apply_with_media("anchored", "").await;
    let call = bench.answered("restored").await.call;
    let parts = &bench.node.parts;
    let sessions = &parts.calls.common.sessions;
    let record = parts.site.cluster.record(call).expect("committed");
    let home = parts.homes.get(record.home).expect("held");
    parts.calls.of(call).expect("live").abandon(call);
    bench
        .until("its media is gone", || sessions.is_empty())
        .await;

    parts.home_controller.adopt_all();
    parts.home_controller.rebuild_adopted().await;
    assert!(sessions.is_empty(), "its actor has not run");
    // Emergency calls may take every port that is left.
    let ranges = [home.media_ports.clone()];
    let taken: Vec<_> = std::iter::from_fn(|| home.ports.take(parts.site.now(), 1, &ranges, true))
        .flatten()
        .collect();
    let recorded = record.admit.ports.as_ref().expect("anchored");
    assert!(recorded.pairs().all(|pair| !taken.contains(&pair)));
    bench.until("it relays again", || sessions.len() == 1).await;
}

/// Entering a home takes time, in which the cluster may give it to another node.
#[tokio::test]
async fn a_home_that_the_node_no_longer_holds_is_not_opened() {
    let bench = Bench::start().await;
    let parts = &bench.node.parts;
    let site = &bench.node.parts.site;
    let config = site.config.own_home().expect("a valid name");
    let lost = cluster::Held {
        home: HomeId(99),
        name: config.name.clone(),
        epoch: Epoch(1),
    };
    let sockets =
        crate::site::home::Sockets::bind(&site.world, &config, false).expect("free ports");
    parts
        .home_controller
        .enter(&config, &lost, sockets)
        .await
        .expect("losing a home is no error");
    assert!(parts.homes.get(lost.home).is_none());
}

#[tokio::test]
async fn a_draining_node_takes_no_call_and_ends_those_that_stay() {
    let bench = Bench::start().await;
    let dialog = bench.answered("staying").await;
    let drain = bench.node.drain(std::time::Duration::ZERO);
    let callee = async {
        // The node sends BYE to both.
        bench.callee.expect("BYE ").await;
        bench.caller.expect("BYE ").await;
    };
    tokio::join!(drain, callee);
    assert!(!bench.node.is_ready());
    assert!(bench.node.parts.overload.shed_reason().is_some());
    let _ = dialog;
}

/// A batch of this node reached it only in a snapshot. Its calls continue from their records, a call without one is
/// dropped, and other calls are unaffected.
#[tokio::test]
async fn a_call_whose_outcome_is_lost_is_restored_from_its_record() {
    let bench = Bench::start().await;
    let unsure = bench.answered("unsure").await;
    let other = bench.answered("other").await;
    let actor = |call| bench.actor(call);
    let before = actor(unsure.call);
    let neighbour = actor(other.call);
    let mut listener = ApplyListener::default();
    listener.attach(&bench.node.parts);

    let command = |call| Command::Call {
        call,
        home: HomeId(1),
        epoch: Epoch(1),
        command: CallCommand::Change(Change::Acked(None)),
    };
    let commands = vec![command(unsure.call), command(CallId(99)), Command::Tick];
    let batch = Batch {
        node: NodeId(1),
        incarnation: Incarnation(1),
        seq: 9,
        shard: 0,
        encoding: cluster::Encoding::Numbered,
        commands,
    };
    // The control: a call that gets its outcome keeps its actor.
    listener.outcomes(
        &batch,
        vec![
            Outcome::Call(call::Outcome::Done),
            Outcome::Done,
            Outcome::Done,
        ],
    );
    assert_eq!(actor(unsure.call), before);

    listener.unknown(&batch);
    bench
        .until("the call has another actor", || {
            actor(unsure.call).is_some_and(|id| Some(id) != before)
        })
        .await;
    assert_eq!((bench.node.calls(), actor(other.call)), (2, neighbour));
    bench.hang_up(&unsure).await;
    bench.hang_up(&other).await;
    bench
        .until("no call is left", || bench.node.calls() == 0)
        .await;
}

/// An emergency call has begun without a majority, and the outcome of its journal reaches the node only in a snapshot.
#[tokio::test]
async fn the_journal_of_an_emergency_call_outlasts_a_lost_outcome() {
    let bench = Bench::start().await;
    let parts = &bench.node.parts;
    let mut listener = ApplyListener::default();
    listener.attach(parts);
    let home = parts.homes.all().pop().expect("its own home");
    let (call, command) = (CallId(99), CallCommand::Change(Change::Acked(None)));
    let mut propose_and_lose = |epoch| {
        parts.emergencies.propose_stored();
        listener.unknown(&Batch {
            node: NodeId(1),
            incarnation: Incarnation(1),
            seq: 9,
            shard: 0,
            encoding: cluster::Encoding::Numbered,
            commands: vec![Command::Call {
                call,
                home: home.id,
                epoch,
                command: command.clone(),
            }],
        });
        parts.emergencies.committer(call).is_node()
    };
    assert!(parts.emergencies.begin(call, home.id));
    parts.emergencies.store(call, &command);

    // In an earlier epoch it may have been stale, so it is kept and proposed again.
    assert!(propose_and_lose(Epoch(home.epoch.0 - 1)));
    assert!(!propose_and_lose(home.epoch), "the journal is recorded");
}
