//! Tracks a witness on this node. A Raft worker drives its log, which holds no commands. A witness has no
//! state machine, and therefore no apply worker.

use quorate_consensus::Role;
use quorate_node::RoleChange;
use quorate_types::{GroupId, ReplicaId};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The state of a witness that is shared outside its Raft worker.
pub(crate) struct LocalWitness {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    state: Mutex<WitnessState>,
}

struct WitnessState {
    raft_role: RoleChange,
    failure: Option<String>,
}

impl LocalWitness {
    pub(crate) fn new(group: GroupId, replica: ReplicaId) -> Self {
        let raft_role = RoleChange { role: Role::Follower, term: 0, leader: None };
        Self { group, replica, state: Mutex::new(WitnessState { raft_role, failure: None }) }
    }

    fn state(&self) -> MutexGuard<'_, WitnessState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the role, term and leader that Raft last reported.
    pub(crate) fn raft_role(&self) -> RoleChange {
        self.state().raft_role
    }

    pub(crate) fn set_raft_role(&self, change: RoleChange) {
        self.state().raft_role = change;
    }

    /// Returns the reason why the witness has stopped, if it has.
    pub(crate) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    pub(crate) fn fail(&self, reason: String) {
        tracing::error!(group = %self.group, replica = %self.replica, why = reason, "witness stopped");
        self.state().failure.get_or_insert(reason);
    }
}
