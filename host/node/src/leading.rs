//! Decides when a leader may act on its replica's state.
//!
//! Raft elects a replica for its log, not for what it has applied. After a restart, a memory machine leads while it
//! still replays that log. For example, entry 10 may send an HTTP call that entry 90 drops, so a task that read the
//! state in between would make the call. A leader's first entry follows all committed ones. The state is therefore
//! current once the leader has applied an entry of its own term.

use crate::{RoleChange, planted::planted};
use quorate_consensus::Role;
use quorate_replica::ports::AppliedPoint;
use quorate_types::GroupId;
use std::sync::Arc;

/// The state of a leader that has caught up. Couriers, resharders and the controller accept no other state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LeadingReplica {
    pub group: GroupId,
    /// The replica's last applied index, and its replicated metadata at that index.
    pub applied: Arc<AppliedPoint>,
}

impl LeadingReplica {
    /// Returns `None` unless the replica leads, and has applied all entries of earlier terms.
    #[must_use]
    pub fn new(group: GroupId, role: RoleChange, applied: Arc<AppliedPoint>) -> Option<Self> {
        let has_caught_up = applied.term == role.term || planted!(ActDuringReplay);
        (role.role == Role::Leader && has_caught_up).then_some(Self { group, applied })
    }

    /// Whether the controller must look at a leader that has applied the entries from `previous` to `current`.
    #[must_use]
    pub fn has_advanced(previous: &AppliedPoint, current: &AppliedPoint) -> bool {
        current.term != previous.term
            || current.configuration != previous.configuration
            || current.activation != previous.activation
    }
}
