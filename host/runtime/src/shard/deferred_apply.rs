//! Committed entries that nobody waits for are applied several at a time.
//!
//! To wake a thread and to fill the caches of its core costs more than a small entry does. So the entries of a follower
//! that nobody watches lie in its mailbox for a moment. Whatever else comes for the replica, such as a query, has them
//! applied first.

use crate::replicas::{Caller, LocalReplica};
use quorate_node::applying::ApplyInput;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};

/// Entries lie until the first step of the shard after so long. A shard without input steps once a tick.
const DEFERRED_FOR: Duration = Duration::from_millis(10);

/// The replicas in whose mailboxes entries lie.
#[derive(Default)]
pub(super) struct DeferredApply {
    replicas: Vec<Weak<LocalReplica>>,
    /// By the monotonic clock.
    due: Duration,
}

impl DeferredApply {
    /// Hands committed entries to a replica.
    pub(super) fn apply(&mut self, replica: &Arc<LocalReplica>, entries: ApplyInput<Caller>, now: Duration) {
        if replica.shared.is_waited_for() {
            return replica.apply(entries);
        }
        if replica.apply.defer(entries.into()) {
            if self.replicas.is_empty() {
                self.due = now + DEFERRED_FOR;
            }
            self.replicas.push(Arc::downgrade(replica));
        }
    }

    /// Has all that lies applied, if it is time.
    pub(super) fn wake_due(&mut self, now: Duration) {
        if now >= self.due {
            let replicas = std::mem::take(&mut self.replicas);
            replicas.iter().filter_map(Weak::upgrade).for_each(|replica| replica.apply.clone().flush());
        }
    }
}
