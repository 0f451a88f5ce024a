//! Test cases for the typed lock client: reentry, waiting, lease renewal and lease loss.

use super::{Fixture, HOUR};
use quorate_client::{
    GroupHandle,
    kv::{Error, Lock},
};
use quorate_end_to_end::wait::{self, WAIT_TIMEOUT};
use std::time::Duration;
use tokio::time::timeout;

pub(super) async fn reentry_and_waiting(fixture: &Fixture, group: &GroupHandle) {
    let mut ada = Lock::new(group, "job", HOUR).with_context("host 1");
    let mut ben = Lock::new(group, "job", HOUR);
    let outer = ada.try_acquire().await.unwrap().unwrap();
    let inner = ada.try_acquire().await.unwrap().unwrap();
    let token = inner.token();
    assert_eq!(outer.token(), token);
    inner.release().await.unwrap();
    assert!(ben.acquire(Duration::from_millis(50)).await.unwrap().is_none());
    let waiter = tokio::spawn(async move { ben.acquire(WAIT_TIMEOUT).await });

    fixture.run("group split test/locks --at job");
    let holder = ada.holder().await.unwrap().unwrap();
    assert_eq!((holder.context, holder.token), ("host 1".into(), token));
    drop(outer);
    let next = waiter.await.unwrap().unwrap().unwrap();
    assert!(next.is_held() && next.token() > token);
    next.release().await.unwrap();
    assert_eq!(ada.holder().await.unwrap(), None);
}

/// Checks lease renewal and loss. Kills the fixture's node, so it must be the last case.
pub(super) async fn renewal_and_loss(fixture: &mut Fixture, group: &GroupHandle) {
    let mut lock = Lock::new(group, "renewed", Duration::from_secs(4));
    let guard = lock.try_acquire().await.unwrap().unwrap();
    let first = lock.holder().await.unwrap().unwrap();
    wait::until("the lease is renewed", async || {
        let holder = lock.holder().await.unwrap().unwrap();
        if holder.until_ms > first.until_ms { Ok(()) } else { Err(format!("{holder:?}")) }
    })
    .await;
    group.for_key("renewed").submit(format!("release renewed {}", guard.token())).await.unwrap();
    timeout(WAIT_TIMEOUT, guard.lost()).await.expect("a rejected renewal ends the lease");
    assert!(!guard.is_held());
    assert!(matches!(guard.release().await, Err(Error::LockLost)));

    let guard =
        Lock::new(group, "cut off", Duration::from_millis(300)).acquire(WAIT_TIMEOUT).await.unwrap().unwrap();
    fixture.cluster.node_mut(1).kill();
    timeout(WAIT_TIMEOUT / 2, guard.lost()).await.expect("the lease ends before the renewal's deadline");
}
