//! Simulates witnesses, which have a Raft log but no state machine.

use super::LogTerms;
use crate::{checks::Invariant, cluster::Simulation, disk::lock};
use quorate_consensus::Role;
use quorate_node::opening::open_witness;
use quorate_types::{GroupId, NodeId, ReplicaId};

/// A witness that runs on a node.
pub(crate) struct LocalWitness {
    pub(crate) replica_id: ReplicaId,
    pub(crate) log_terms: LogTerms,
}

impl Simulation {
    /// Starts a witness that is on disk.
    pub(crate) fn open_witness(&mut self, id: NodeId, group: GroupId) {
        let bug = self.settings.bug;
        let Some(log) = self.node(id).disk.log(group).cloned() else { return };
        let mut log = lock(&log);
        let log_terms = LogTerms::new(log.truncated, log.entries.values());
        let (replica_id, start) = (log.replica, log.load(group, 0, bug));
        drop(log);
        self.coverage.witnesses_opened += 1;
        let witness = LocalWitness { replica_id, log_terms };
        if let Some(running) = self.running(id) {
            running.witnesses.insert(group, witness);
        }
        self.notify_raft(id, [open_witness(start)]);
    }

    /// Returns the group's running witness on a node.
    pub(crate) fn witness(&mut self, id: NodeId, group: GroupId) -> Option<&mut LocalWitness> {
        self.running(id)?.witnesses.get_mut(&group)
    }

    /// Reports a violation if the node's replica is a witness. `action` describes something that only a data
    /// replica may do.
    pub(crate) fn check_not_witness(&mut self, id: NodeId, group: GroupId, action: &str) {
        if self.witness(id, group).is_some() {
            self.checks.violate(Invariant::Witness, format!("node {id}, group {group}: a witness {action}"));
        }
    }

    pub(crate) fn check_witness_role(&mut self, id: NodeId, group: GroupId, role: Role) {
        if role != Role::Follower {
            self.check_not_witness(id, group, "tries to become the leader");
        }
    }
}
