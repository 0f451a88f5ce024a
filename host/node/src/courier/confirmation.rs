//! Tracks how recently a quorum has confirmed that a courier's replica leads.
//!
//! A leader that was suspended or isolated may not know that it has a successor, which has since finished, held or
//! dropped its calls. A hibernating leader would never find out. A node that has restarted first confirms its catalog,
//! because the group may have been paused, deleted or replaced in the meantime.

use crate::planted::planted;
use quorate_types::GroupId;
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// Calls may start for this long after a successful read barrier began.
const VALIDITY: Duration = Duration::from_millis(500);
/// The shortest time between the starts of two barriers.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(250);

/// The monotonic time until which calls may start. Calls that wait for a worker share it, so they see renewals.
#[derive(Clone, Debug, Default)]
pub struct ValidUntil(Arc<Mutex<Duration>>);

impl ValidUntil {
    pub(super) fn covers(&self, now: Duration) -> bool {
        now < *self.0.lock().unwrap_or_else(PoisonError::into_inner) || planted!(CallWithoutQuorum)
    }
}

#[derive(Debug, Default)]
pub(super) struct Confirmation {
    pub(super) valid_until: ValidUntil,
    pub(super) renew_at: Duration,
    pub(super) has_failed: bool,
    /// The start of the barrier in flight.
    started: Option<Duration>,
    /// The duration of the last successful barrier.
    latency: Duration,
    /// Whether the catalog has been confirmed since the node started.
    knows_catalog: bool,
}

impl Confirmation {
    /// Returns the group on which to start a barrier, if one is due.
    pub(super) fn begin(
        &mut self,
        now: Duration,
        sender: GroupId,
        knows_catalog: impl FnOnce() -> bool,
    ) -> Option<GroupId> {
        if self.started.is_some() || now < self.renew_at {
            return None;
        }
        (self.started, self.renew_at) = (Some(now), now + RENEWAL_INTERVAL);
        self.knows_catalog = self.knows_catalog || knows_catalog();
        Some(if self.knows_catalog { sender } else { GroupId::CATALOG })
    }

    pub(super) fn complete(&mut self, now: Duration, has_succeeded: bool) {
        self.has_failed = !has_succeeded;
        let Some(started) = self.started.take().filter(|_| has_succeeded) else { return };
        if !self.knows_catalog {
            (self.knows_catalog, self.renew_at) = (true, now);
            return;
        }
        // One slow barrier may mean that this node was suspended. Two mean a slow group, whose calls must not starve.
        let latency = now.saturating_sub(started);
        let usual_latency = latency.min(std::mem::replace(&mut self.latency, latency));
        *self.valid_until.0.lock().unwrap_or_else(PoisonError::into_inner) =
            started + usual_latency + VALIDITY;
    }
}
