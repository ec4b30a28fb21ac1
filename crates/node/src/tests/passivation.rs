//! An answered call gives up its actor while it is idle.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Bench;
use super::bench::Dialog;
use crate::calls::actor::call::Msg;

/// Two anchored calls, one on each thread, without actors.
async fn passivated() -> (Bench, [Dialog; 2]) {
    let bench = Bench::passivating(None, Duration::from_millis(5)).await;
    bench.apply_with_media("anchored", "").await;
    let dialogs = [
        bench.answered("first").await,
        bench.answered("second").await,
    ];
    bench
        .until("no call has an actor", || {
            dialogs
                .iter()
                .all(|dialog| bench.actor(dialog.call).is_none())
        })
        .await;
    assert_eq!(bench.node.calls(), 2);
    (bench, dialogs)
}

#[tokio::test]
async fn a_passivated_call_answers_a_bye_without_being_restored() {
    let (bench, dialogs) = passivated().await;
    for dialog in &dialogs {
        bench.hang_up(dialog).await;
    }
    let parts = &bench.node.parts;
    bench
        .until("nothing is left", || {
            bench.node.calls() == 0 && parts.calls.common.sessions.is_empty()
        })
        .await;
    assert_eq!(bench.node.counters().restored.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_passivated_call_keeps_its_deadline_until_it_is_abandoned() {
    let (bench, dialogs) = passivated().await;
    let calls = &bench.node.parts.calls;
    assert_eq!(calls.timers(), 2);
    for call in dialogs.map(|dialog| dialog.call) {
        calls
            .of(call)
            .expect("live")
            .run_on_thread(move |calls| calls.abandon(call));
    }
    bench
        .until("nothing is left", || {
            calls.timers() == 0 && calls.common.sessions.is_empty()
        })
        .await;
}

#[tokio::test]
async fn a_message_after_the_decision_to_passivate_is_handled() {
    let bench = Bench::start().await;
    let call = bench.answered("racing").await.call;
    bench.node.parts.site.cluster.barrier().await;
    bench
        .node
        .parts
        .calls
        .of(call)
        .expect("live")
        .run_on_thread(move |calls| {
            calls.prepare_passivation(call);
            calls.send(call, Msg::Panic);
        });
    bench
        .until("the actor has failed", || {
            bench.node.counters().failed.load(Ordering::Relaxed) == 1
        })
        .await;
}
