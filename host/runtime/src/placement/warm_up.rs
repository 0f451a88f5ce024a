//! Detects when a restarted node can serve as a leader.
//!
//! Unlike the check for rolling restarts, this reads only local state and wakes no hibernating group.

use crate::{requests::Requests, view::ReplicaState};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Limits the wait, so that one stuck replica cannot keep the node from leading any group. Each leadership
/// transfer also checks its own target.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// Completes once the replicas on disk have opened and applied their committed entries, or have failed.
pub(super) async fn logs_applied(requests: &Requests) {
    let (control, registry) = (&requests.router.control, &requests.router.registry);
    let applied = async {
        let held: Vec<_> = control.lock().hosting().held().keys().copied().collect();
        for group in held {
            let is_opening = || {
                let controller = control.lock();
                controller.hosting().held().contains_key(&group)
                    && matches!(controller.hosting().state(group), ReplicaState::Starting { .. })
            };
            while registry.replica_id(group).is_none() && is_opening() {
                sleep(POLL_INTERVAL).await;
            }
        }
        for (group, status) in requests.statuses().await.unwrap_or_default() {
            while registry.get(group).is_some_and(|replica| {
                replica.shared.applied.latest() < status.commit && replica.shared.failure().is_none()
            }) {
                sleep(POLL_INTERVAL).await;
            }
        }
    };
    if timeout(WAIT_MAX, applied).await.is_err() {
        tracing::info!("some replicas are still starting; accepting leadership of the other groups");
    }
}
