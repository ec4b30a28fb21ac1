//! The budget in virtual time.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::response::IntoResponse as _;
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::time::sleep;

use super::*;

fn of(budget: &Budget, tenant: &str) -> Upload {
    budget.begin(Some(&Name::new(tenant).unwrap()))
}

/// The upload that holds a body, or the status of its refusal.
async fn send(mut upload: Upload, body: impl Into<Body>) -> Result<Upload, u16> {
    let received = upload.receive(body.into(), BODY_MAX).await;
    received
        .map(|_| upload)
        .map_err(|problem| problem.into_response().status().as_u16())
}

/// A body without a length or an end, with so many bytes each second.
fn endless(bytes: usize) -> Body {
    let chunk =
        move |()| sleep(Duration::from_secs(1)).map(move |()| Ok::<_, Infallible>(vec![0; bytes]));
    Body::from_stream(stream::repeat(()).then(chunk))
}

#[tokio::test(start_paused = true)]
async fn bodies_are_limited_for_each_tenant_and_for_all() {
    let budget = Budget::new(|| None);
    let full = |upload| send(upload, vec![0; BODY_MAX]);
    let first = full(of(&budget, "a")).await.unwrap();
    assert_eq!(full(of(&budget, "a")).await.err(), Some(503));
    let _others = (
        full(of(&budget, "b")).await.unwrap(),
        full(of(&budget, "c")).await.unwrap(),
    );
    assert_eq!(full(of(&budget, "d")).await.err(), Some(503));
    assert!(send(of(&budget, "a"), "{}").await.is_ok());
    assert!(full(budget.begin(None)).await.is_ok());
    drop(first);
    assert!(full(of(&budget, "d")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn slow_tenants_hold_only_what_they_have_sent() {
    let budget = Budget::new(|| None);
    let slow = ["a", "b", "c", "d"]
        .map(|tenant| tokio::spawn(send(of(&budget, tenant), endless(100_000))));
    sleep(Duration::from_secs(30)).await;
    assert!(send(of(&budget, "e"), vec![0; BODY_MAX]).await.is_ok());
    assert!(slow.iter().all(|task| !task.is_finished()));
}

#[tokio::test(start_paused = true)]
async fn a_chunked_body_ends_at_the_limit_or_when_it_trickles() {
    let budget = Budget::new(|| None);
    assert_eq!(
        send(budget.begin(None), endless(8 << 20)).await.err(),
        Some(413)
    );
    assert_eq!(
        send(budget.begin(None), endless(100)).await.err(),
        Some(408)
    );
}

#[tokio::test]
async fn a_large_file_delays_neither_small_ones_nor_the_provider() {
    let budget = Budget::new(|| None);
    let gets_permit = |upload: Upload, bytes| upload.permit_up_to(bytes).now_or_never().is_some();
    let permit = of(&budget, "a").permit_up_to(usize::MAX).await;
    // The client leaves, and its work goes on.
    let (finish, finished) = std::sync::mpsc::channel::<()>();
    assert!(
        permit
            .run(move |_| finished.recv())
            .now_or_never()
            .is_none()
    );
    drop(permit);
    assert!(!gets_permit(of(&budget, "b"), usize::MAX));
    assert!(gets_permit(of(&budget, "b"), 1 << 20) && gets_permit(budget.begin(None), usize::MAX));
    drop(finish);
    of(&budget, "b").permit_up_to(usize::MAX).await;
}

#[tokio::test]
async fn a_node_with_little_memory_has_a_smaller_budget() {
    let budget = Budget::new(|| Some(60 << 20));
    assert_eq!(
        send(budget.begin(None), vec![0; BODY_MAX]).await.err(),
        Some(503)
    );
    let permit = budget.begin(None).permit(40 << 20).await.unwrap();
    assert!(
        permit
            .reserve(1)
            .unwrap_err()
            .contains("40 MiB of memory, which is all that this node can spare")
    );
}
