//! A witness on this node: a log of what stands where, driven by the shard. It has no machine, and so no
//! workers.

use quorate_consensus::Role;
use quorate_node::RoleChange;
use quorate_types::{GroupId, ReplicaId};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What is to be known of a witness beside what its shard knows.
pub(crate) struct LocalWitness {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    state: Mutex<WitnessState>,
}

struct WitnessState {
    lead: RoleChange,
    failure: Option<String>,
}

impl LocalWitness {
    pub(crate) fn new(group: GroupId, replica: ReplicaId) -> Self {
        let lead = RoleChange { role: Role::Follower, term: 0, leader: None };
        Self { group, replica, state: Mutex::new(WitnessState { lead, failure: None }) }
    }

    fn state(&self) -> MutexGuard<'_, WitnessState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What raft last said of it.
    pub(crate) fn lead(&self) -> RoleChange {
        self.state().lead
    }

    pub(crate) fn set_lead(&self, change: RoleChange) {
        self.state().lead = change;
    }

    /// Why it cannot work, if it cannot.
    pub(crate) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    pub(crate) fn fail(&self, why: String) {
        tracing::error!(group = %self.group, replica = %self.replica, why, "witness stopped");
        self.state().failure.get_or_insert(why);
    }
}
