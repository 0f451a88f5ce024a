//! Passes the groups that may need a courier from the apply workers to the task that starts couriers.

use quorate_types::GroupId;
use std::{
    collections::BTreeSet,
    mem,
    sync::{Mutex, PoisonError},
};
use tokio::sync::Notify;

/// The groups whose outbox is no longer empty, or has a new leader on this node.
#[derive(Default)]
pub(crate) struct NewSenders {
    groups: Mutex<BTreeSet<GroupId>>,
    added: Notify,
}

impl NewSenders {
    pub(crate) fn add(&self, group: GroupId) {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner).insert(group);
        self.added.notify_one();
    }

    /// Waits for groups, and removes them. Cancellation safe.
    pub(crate) async fn take(&self) -> BTreeSet<GroupId> {
        self.added.notified().await;
        mem::take(&mut *self.groups.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
