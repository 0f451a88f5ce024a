//! Tests of locks whose grant arrives after a whole lease period.

use super::support::{FakeNode, TEST_TIMEOUT, applied, client, wait_for};
use crate::kv::Lock;
use futures::FutureExt;
use quorate_proto::v1::{OpenSessionResponse, Outcome, SessionId, outcome};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LEASE: Duration = Duration::from_millis(300);
/// The name of a range, which the client can address without a range map.
const RANGE: &str = "acme/locks:1";

/// Starts a node that delays each `acquire` by one lease, grants the tokens 1, 2 and so on, and renews all
/// but `expired`.
async fn slow_node(renewal_delay: Duration, expired: Option<u64>) -> FakeNode {
    let (node, mut token) = (FakeNode::start().await, 0_u64);
    node.open_session.respond_with(|_| {
        let session = Some(SessionId { term: 1, number: 1 });
        Ok(OpenSessionResponse { session, timeout_ms: 600_000, commands_max: 4 })
    });
    node.submit.set_handler(Box::new(move |(request, _)| {
        let is_acquire = request.command.starts_with(b"acquire ");
        token += u64::from(is_acquire);
        let mut response = applied(token, format!("held {token} 0"));
        if !is_acquire && expired == Some(token) {
            let result = Some(outcome::Result::Rejection("job is free".into()));
            response.outcome = Some(Outcome { result, fuel: 0 });
        }
        async move {
            sleep(if is_acquire { LEASE } else { renewal_delay }).await;
            Ok(response)
        }
        .boxed()
    }));
    node
}

#[tokio::test]
async fn lock_granted_after_long_delay_is_still_held_for_full_lease_period() {
    let node = slow_node(Duration::ZERO, None).await;
    let mut lock = Lock::new(&client([&node]).group(RANGE), "job", LEASE).without_renewal();
    let started = Instant::now();
    let guard = lock.acquire(TEST_TIMEOUT).await.expect("a reply").expect("a guard");
    wait_for("the lease ends", guard.lost()).await;
    assert!(started.elapsed() >= LEASE * 2, "a whole lease follows the delay");
}

#[tokio::test]
async fn lock_that_expired_before_its_grant_arrived_is_requested_again() {
    let node = slow_node(Duration::ZERO, Some(1)).await;
    let mut lock = Lock::new(&client([&node]).group(RANGE), "job", LEASE);
    assert!(lock.acquire(TEST_TIMEOUT).await.expect("a reply").expect("a guard").token() > 1);
}

#[tokio::test]
async fn lock_is_not_acquired_if_grant_and_renewal_each_take_full_lease_period() {
    let node = slow_node(LEASE, None).await;
    let mut lock = Lock::new(&client([&node]).group(RANGE), "job", LEASE);
    assert!(lock.try_acquire().await.expect("a reply").is_none());
}
