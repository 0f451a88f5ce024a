//! Confirms with a quorum that the local copy of the catalog, on which authorization is based, is recent.

use crate::{Deadline, RequestError, clock, cluster::Cluster, replicas::Registry, requests::Requests};
use quorate_node::PermissionsAge;
use quorate_types::GroupId;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The timeout of a background quorum read that confirms that the local catalog is current. No client waits
/// for it.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// The polling interval while waiting for the first attempt to confirm with a quorum that the local catalog
/// is current.
const FIRST_ATTEMPT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long a request waits for the catalog to catch up before its JWT is refused or ignored.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Tracks the age of the local copy of the catalog, and refreshes it with quorum reads.
pub(super) struct CatalogFreshness {
    cluster: Arc<Cluster>,
    requests: Arc<Requests>,
    registry: Arc<Registry>,
    age: Mutex<PermissionsAge>,
    /// Allows only one token check at a time to refresh the catalog.
    refresh_lock: tokio::sync::Mutex<()>,
    /// When the last completed quorum read of `try_catch_up` began. Locked during the next one.
    caught_up_at: tokio::sync::Mutex<Duration>,
}

impl CatalogFreshness {
    pub(super) fn new(cluster: Arc<Cluster>, requests: Arc<Requests>, registry: Arc<Registry>) -> Self {
        let age = PermissionsAge::new(clock::monotonic(), cluster.config.rights_kept);
        Self {
            cluster,
            requests,
            registry,
            age: Mutex::new(age),
            refresh_lock: tokio::sync::Mutex::default(),
            caught_up_at: tokio::sync::Mutex::default(),
        }
    }

    fn age(&self) -> MutexGuard<'_, PermissionsAge> {
        self.age.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a quorum read has confirmed, since the node started, that the local catalog is current.
    pub(super) fn is_confirmed(&self) -> bool {
        self.age().is_confirmed()
    }

    /// Returns the applied index of the local catalog replica.
    pub(super) fn applied_index(&self) -> u64 {
        self.registry.get(GroupId::CATALOG).map_or(0, |catalog| catalog.shared.applied.latest())
    }

    /// Refreshes the catalog, unless it is already applied up to `index`.
    pub(super) async fn catch_up(&self, index: u64, deadline: Deadline) -> Result<(), RequestError> {
        let _guard = self.refresh_lock.lock().await;
        if self.applied_index() < index { self.confirm(deadline).await } else { Ok(()) }
    }

    /// Tries to apply every change that was committed before this call. Concurrent calls share their quorum reads,
    /// so a flood of invalid JWTs causes only one at a time.
    pub(super) async fn try_catch_up(&self, deadline: Deadline) {
        let called_at = clock::monotonic();
        let catch_up = async {
            let mut caught_up_at = self.caught_up_at.lock().await;
            let now = clock::monotonic();
            if *caught_up_at <= called_at && self.confirm(deadline).await.is_ok() {
                *caught_up_at = now;
            }
        };
        // Without a quorum, the local copy decides.
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT.min(deadline.remaining() / 2), catch_up).await;
    }

    /// Confirms that the local copy of the catalog is current, with a linearizable read.
    pub(super) async fn confirm(&self, deadline: Deadline) -> Result<(), RequestError> {
        let requested_at = clock::monotonic();
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        self.age().confirm(requested_at);
        Ok(())
    }

    /// Ensures that the local catalog is recent enough to authenticate tokens. It nearly always is, because
    /// [`confirm_if_due`](Self::confirm_if_due) refreshes it in time. Otherwise the first caller performs a
    /// quorum read.
    pub(super) async fn refresh(&self, deadline: Deadline) -> Result<(), RequestError> {
        if self.age().is_valid(clock::monotonic()) {
            return Ok(());
        }
        let outdated = || RequestError::PermissionsOutdated { node: self.cluster.node() };
        let _guard = self.refresh_lock.lock().await;
        if self.age().needs_confirmation(clock::monotonic()) {
            return self.confirm(deadline).await.map_err(|_| outdated());
        }
        if self.age().is_valid(clock::monotonic()) { Ok(()) } else { Err(outdated()) }
    }

    /// Confirms with a quorum read that the local catalog is current, if such a read is due. Records a
    /// failure to reach a quorum, so that the read is retried.
    pub(super) async fn confirm_if_due(&self) {
        let state = self.cluster.catalog_state();
        let has_tokens = state.access().tokens().next().is_some() || state.access().has_issuers();
        if !self.age().is_refresh_due(clock::monotonic(), has_tokens) {
            return;
        }
        let result = self.confirm(Deadline::after(CONFIRM_TIMEOUT)).await;
        // Only an unreachable quorum counts as a failure. A starting node will get its response later, and a
        // stopping node needs none.
        let is_starting_or_stopping =
            matches!(result, Err(RequestError::GroupNotReady { .. } | RequestError::ShuttingDown));
        if result.is_err() && !is_starting_or_stopping {
            self.age().record_failure();
        }
    }

    /// Waits until the first attempt since startup to confirm the local catalog with a quorum has either
    /// succeeded or failed.
    pub(super) async fn wait_for_first_attempt(&self, deadline: Deadline) -> Result<(), RequestError> {
        while !self.age().has_attempted() {
            if deadline.remaining() <= FIRST_ATTEMPT_POLL_INTERVAL {
                let detail = "the node does not know yet whether clients must authenticate";
                return Err(RequestError::NoQuorum {
                    group: GroupId::CATALOG,
                    detail,
                    waited: deadline.elapsed(),
                });
            }
            tokio::time::sleep(FIRST_ATTEMPT_POLL_INTERVAL).await;
        }
        Ok(())
    }
}
