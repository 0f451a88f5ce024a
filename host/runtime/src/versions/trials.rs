//! Schedules verifications of plugin versions fairly among tenants.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// The maximum number of concurrent verifications on a node.
const RUNS_MAX: usize = 1;

/// A FIFO queue with at most one verification per tenant. A tenant's next verification therefore runs only
/// after those of all tenants that are already waiting.
pub(crate) struct Trials {
    /// The tenants with a running or waiting verification.
    tenants: Mutex<BTreeSet<String>>,
    runs: Arc<Semaphore>,
}

impl Trials {
    pub(crate) fn new() -> Self {
        Self { tenants: Mutex::default(), runs: Arc::new(Semaphore::new(RUNS_MAX)) }
    }

    fn tenants(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reserves the tenant's slot. Returns `None` if the tenant already has a verification.
    pub(super) fn begin(self: &Arc<Self>, tenant: &str) -> Option<Trial> {
        let is_only_one = self.tenants().insert(tenant.to_owned());
        is_only_one.then(|| Trial { trials: self.clone(), tenant: tenant.to_owned() })
    }
}

/// A tenant's slot in the queue. The tenant cannot start another verification until this is dropped.
pub(super) struct Trial {
    trials: Arc<Trials>,
    tenant: String,
}

impl Trial {
    /// Waits for a permit to run the verification. Returns `None` on timeout.
    pub(super) async fn turn(&self, patience: Duration) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        timeout(patience, self.trials.runs.clone().acquire_owned()).await.ok()?.ok()
    }

    /// Whether other tenants hold a slot in the queue.
    pub(super) fn others_wait(&self) -> bool {
        self.trials.tenants().len() > 1
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        self.trials.tenants().remove(&self.tenant);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    /// Long enough for the slowest machine. No test waits for it to expire.
    const PATIENCE: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_tenant_that_tries_one_version_after_the_other_lets_others_have_their_turn() {
        let trials = Arc::new(Trials::new());
        let begin = |tenant| trials.begin(tenant);
        let first = begin("busy").expect("the tenant's slot is free");
        let running = first.turn(PATIENCE).await.expect("the queue is empty");
        assert!(begin("busy").is_none() && !first.others_wait(), "a tenant has only one slot");
        let other = begin("other").expect("the tenant's slot is free");
        let mut others_turn = pin!(other.turn(PATIENCE));
        assert!(poll!(others_turn.as_mut()).is_pending() && first.others_wait());

        drop((first, running));
        let second = begin("busy").expect("the first verification has finished");
        let mut next_turn = pin!(second.turn(PATIENCE));
        assert!(poll!(next_turn.as_mut()).is_pending(), "the other tenant has waited longer");
        let running = others_turn.await.expect("the other tenant is next");
        assert!(poll!(next_turn.as_mut()).is_pending(), "only one verification runs at a time");
        drop(running);
        assert!(next_turn.await.is_some());
    }

    #[tokio::test]
    async fn a_trial_whose_turn_does_not_come_in_time_is_given_up() {
        let trials = Arc::new(Trials::new());
        let [running, waiting] = ["busy", "other"].map(|tenant| trials.begin(tenant).expect("the tenant's slot is free"));
        let _turn = running.turn(PATIENCE).await.expect("the queue is empty");
        assert!(waiting.turn(Duration::from_millis(1)).await.is_none());
        drop(waiting);
        assert!(trials.begin("other").is_some());
    }
}
