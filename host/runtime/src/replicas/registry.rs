//! Tracks the replicas and witnesses that run on this node.

use super::{LocalReplica, LocalWitness};
use crate::counters::ActiveGroups;
use quorate_node::RoleChange;
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard},
    time::Duration,
};
use tokio::sync::Notify;

/// The local replicas and witnesses, by group.
#[derive(Default)]
pub(crate) struct Registry {
    replicas: RwLock<BTreeMap<GroupId, Arc<LocalReplica>>>,
    witnesses: RwLock<BTreeMap<GroupId, Arc<LocalWitness>>>,
    pub(crate) active: Arc<ActiveGroups>,
    inserted: Notify,
}

crate::thread_safety::impl_send_sync!(Registry { replicas, witnesses, active, inserted });

impl Registry {
    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<GroupId, Arc<LocalReplica>>> {
        self.replicas.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the group's local data replica. Witnesses are not included.
    pub(crate) fn get(&self, group: GroupId) -> Option<Arc<LocalReplica>> {
        self.read().get(&group).cloned()
    }

    /// Returns the group's local witness.
    pub(crate) fn witness(&self, group: GroupId) -> Option<Arc<LocalWitness>> {
        self.witnesses.read().unwrap_or_else(PoisonError::into_inner).get(&group).cloned()
    }

    /// Returns all witnesses, ordered by group ID.
    pub(crate) fn witnesses(&self) -> Vec<Arc<LocalWitness>> {
        self.witnesses.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// Returns the ID of the group's local replica or witness.
    pub(crate) fn replica_id(&self, group: GroupId) -> Option<ReplicaId> {
        let replica = self.read().get(&group).map(|replica| replica.shared.replica);
        replica.or_else(|| self.witness(group).map(|witness| witness.replica))
    }

    /// Returns the reason why the group's replica or witness has stopped, if it has.
    pub(crate) fn failure(&self, group: GroupId) -> Option<String> {
        let replica = self.get(group).map(|replica| replica.shared.failure());
        replica.unwrap_or_else(|| self.witness(group)?.failure())
    }

    /// Returns the role, term and leader that Raft last reported for the group's replica or witness.
    pub(crate) fn raft_role(&self, group: GroupId) -> Option<RoleChange> {
        let replica = self.get(group).map(|replica| replica.shared.raft_role());
        replica.or_else(|| self.witness(group).map(|witness| witness.raft_role()))
    }

    /// Returns the group IDs of all local replicas and witnesses.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let replicas = self.all().into_iter().map(|replica| replica.shared.group);
        replicas.chain(self.witnesses().into_iter().map(|witness| witness.group)).collect()
    }

    pub(crate) fn insert_witness(&self, witness: Arc<LocalWitness>) {
        self.witnesses.write().unwrap_or_else(PoisonError::into_inner).insert(witness.group, witness);
    }

    /// Returns all data replicas, ordered by group ID.
    pub(crate) fn all(&self) -> Vec<Arc<LocalReplica>> {
        self.read().values().cloned().collect()
    }

    /// Returns the data replicas that match `predicate`, ordered by group ID. `predicate` runs under the
    /// registry's lock, so it must not call the registry.
    pub(crate) fn filter(&self, predicate: impl Fn(&LocalReplica) -> bool) -> Vec<Arc<LocalReplica>> {
        self.read().values().filter(|replica| predicate(replica)).cloned().collect()
    }

    /// Whether the local catalog has caught up with a quorum since this node started.
    pub(crate) fn has_confirmed_catalog(&self) -> bool {
        self.get(GroupId::CATALOG).is_some_and(|catalog| catalog.shared.is_within_staleness(Duration::MAX))
    }

    /// Returns the data replicas of the selected groups. Filters by ID, without accessing the other replicas,
    /// of which there may be many.
    pub(crate) fn filter_by_group(&self, is_wanted: impl Fn(GroupId) -> bool) -> Vec<Arc<LocalReplica>> {
        let replicas = self.read();
        let wanted = replicas.iter().filter(|(group, _)| is_wanted(**group));
        wanted.map(|(_, replica)| replica.clone()).collect()
    }

    pub(crate) fn insert(&self, replica: Arc<LocalReplica>) {
        let group = replica.shared.group;
        self.replicas.write().unwrap_or_else(PoisonError::into_inner).insert(group, replica);
        self.active.add(group);
    }

    /// Wakes the callers of [`wait_until_open`](Self::wait_until_open). Call it once a new replica is in the
    /// Raft worker's inbox.
    pub(crate) fn notify_opened(&self) {
        self.inserted.notify_waiters();
    }

    /// Waits until the group has a replica or witness here.
    pub(crate) async fn wait_until_open(&self, group: GroupId) {
        loop {
            let inserted = self.inserted.notified();
            if self.replica_id(group).is_some() {
                return;
            }
            inserted.await;
        }
    }

    /// Removes the group's replica or witness. Returns the replica, if it was a data replica.
    pub(crate) fn remove(&self, group: GroupId) -> Option<Arc<LocalReplica>> {
        self.witnesses.write().unwrap_or_else(PoisonError::into_inner).remove(&group);
        let removed = self.replicas.write().unwrap_or_else(PoisonError::into_inner).remove(&group);
        self.active.add(group);
        removed
    }
}
