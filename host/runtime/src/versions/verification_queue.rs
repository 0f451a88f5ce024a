//! Schedules verifications of plugin versions fairly among tenants.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// The maximum number of concurrent verifications on a node.
const CONCURRENT_RUNS_MAX: usize = 1;

/// A FIFO queue with at most one verification per tenant. A tenant's next verification therefore runs only
/// after those of all tenants that are already waiting.
pub(crate) struct VerificationQueue {
    /// The tenants with a running or waiting verification.
    tenants: Mutex<BTreeSet<String>>,
    permits: Arc<Semaphore>,
    slot_freed: Notify,
}

impl VerificationQueue {
    pub(crate) fn new() -> Self {
        Self {
            tenants: Mutex::default(),
            permits: Arc::new(Semaphore::new(CONCURRENT_RUNS_MAX)),
            slot_freed: Notify::new(),
        }
    }

    fn tenants(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reserves the tenant's slot. Returns `None` if the tenant already has a verification.
    fn reserve(self: &Arc<Self>, tenant: &str) -> Option<VerificationSlot> {
        let is_new = self.tenants().insert(tenant.to_owned());
        is_new.then(|| VerificationSlot { queue: self.clone(), tenant: tenant.to_owned() })
    }

    /// Waits for the tenant's slot. Returns `None` on timeout.
    pub(super) async fn reserve_within(
        self: &Arc<Self>,
        tenant: &str,
        wait_max: Duration,
    ) -> Option<VerificationSlot> {
        let waiting = async {
            loop {
                let freed = self.slot_freed.notified();
                if let Some(slot) = self.reserve(tenant) {
                    return slot;
                }
                freed.await;
            }
        };
        timeout(wait_max, waiting).await.ok()
    }
}

/// A tenant's slot in the queue. The tenant cannot start another verification until this is dropped.
pub(super) struct VerificationSlot {
    queue: Arc<VerificationQueue>,
    tenant: String,
}

impl VerificationSlot {
    /// Waits for a permit to run the verification. Returns `None` on timeout.
    pub(super) async fn acquire_permit(&self, wait_max: Duration) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        timeout(wait_max, self.queue.permits.clone().acquire_owned()).await.ok()?.ok()
    }

    /// Whether other tenants hold a slot in the queue.
    pub(super) fn has_other_tenants(&self) -> bool {
        self.queue.tenants().len() > 1
    }
}

impl Drop for VerificationSlot {
    fn drop(&mut self) {
        self.queue.tenants().remove(&self.tenant);
        self.queue.slot_freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    /// Long enough for the slowest machine. No test waits for it to expire.
    const TIMEOUT: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn busy_tenant_does_not_starve_others() {
        let queue = Arc::new(VerificationQueue::new());
        let reserve = |tenant| queue.reserve(tenant);
        let first = reserve("busy").expect("the tenant's slot is free");
        let running = first.acquire_permit(TIMEOUT).await.expect("the queue is empty");
        assert!(reserve("busy").is_none() && !first.has_other_tenants(), "a tenant has only one slot");
        let other = reserve("other").expect("the tenant's slot is free");
        let mut others_turn = pin!(other.acquire_permit(TIMEOUT));
        assert!(poll!(others_turn.as_mut()).is_pending() && first.has_other_tenants());

        drop((first, running));
        let second = reserve("busy").expect("the first verification has finished");
        let mut next_turn = pin!(second.acquire_permit(TIMEOUT));
        assert!(poll!(next_turn.as_mut()).is_pending(), "the other tenant has waited longer");
        let running = others_turn.await.expect("the other tenant is next");
        assert!(poll!(next_turn.as_mut()).is_pending(), "only one verification runs at a time");
        drop(running);
        assert!(next_turn.await.is_some());
    }

    #[tokio::test]
    async fn tenant_can_wait_for_its_own_slot() {
        let queue = Arc::new(VerificationQueue::new());
        let first = queue.reserve_within("busy", Duration::ZERO).await.expect("the tenant's slot is free");
        assert!(queue.reserve_within("busy", Duration::ZERO).await.is_none());
        let mut second = pin!(queue.reserve_within("busy", TIMEOUT));
        assert!(poll!(second.as_mut()).is_pending());
        drop(first);
        assert!(second.await.is_some());
    }

    #[tokio::test]
    async fn waiting_verification_times_out_and_frees_its_slot() {
        let queue = Arc::new(VerificationQueue::new());
        let [running, waiting] =
            ["busy", "other"].map(|tenant| queue.reserve(tenant).expect("the tenant's slot is free"));
        let _turn = running.acquire_permit(TIMEOUT).await.expect("the queue is empty");
        assert!(waiting.acquire_permit(Duration::from_millis(1)).await.is_none());
        drop(waiting);
        assert!(queue.reserve("other").is_some());
    }
}
