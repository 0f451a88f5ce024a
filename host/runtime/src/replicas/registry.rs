//! The replicas this node runs.

use super::{LocalReplica, LocalWitness};
use crate::counters::ActiveGroups;
use quorate_node::RoleChange;
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard},
};
use tokio::sync::Notify;

/// The replicas and witnesses by group.
#[derive(Default)]
pub(crate) struct Registry {
    replicas: RwLock<BTreeMap<GroupId, Arc<LocalReplica>>>,
    witnesses: RwLock<BTreeMap<GroupId, Arc<LocalWitness>>>,
    pub(crate) active: Arc<ActiveGroups>,
    inserted: Notify,
}

crate::thread_safety::threads_share!(Registry { replicas, witnesses, active, inserted });

impl Registry {
    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<GroupId, Arc<LocalReplica>>> {
        self.replicas.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The replica of a group, which is no witness.
    pub(crate) fn get(&self, group: GroupId) -> Option<Arc<LocalReplica>> {
        self.read().get(&group).cloned()
    }

    /// The witness of a group.
    pub(crate) fn witness(&self, group: GroupId) -> Option<Arc<LocalWitness>> {
        self.witnesses.read().unwrap_or_else(PoisonError::into_inner).get(&group).cloned()
    }

    /// All witnesses, by group.
    pub(crate) fn witnesses(&self) -> Vec<Arc<LocalWitness>> {
        self.witnesses.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// The number of a group's replica or witness.
    pub(crate) fn number(&self, group: GroupId) -> Option<ReplicaId> {
        let replica = self.read().get(&group).map(|replica| replica.shared.replica);
        replica.or_else(|| self.witness(group).map(|witness| witness.replica))
    }

    /// Why the replica or witness of a group has stopped, if it has.
    pub(crate) fn failure(&self, group: GroupId) -> Option<String> {
        let replica = self.get(group).map(|replica| replica.shared.failure());
        replica.unwrap_or_else(|| self.witness(group)?.failure())
    }

    /// The leader of a group, as its replica or witness was last told.
    pub(crate) fn lead(&self, group: GroupId) -> Option<RoleChange> {
        let replica = self.get(group).map(|replica| replica.shared.lead());
        replica.or_else(|| self.witness(group).map(|witness| witness.lead()))
    }

    /// The groups of all replicas and witnesses.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let replicas = self.all().into_iter().map(|replica| replica.shared.group);
        replicas.chain(self.witnesses().into_iter().map(|witness| witness.group)).collect()
    }

    pub(crate) fn insert_witness(&self, witness: Arc<LocalWitness>) {
        self.witnesses.write().unwrap_or_else(PoisonError::into_inner).insert(witness.group, witness);
    }

    /// All replicas that are no witnesses, by group.
    pub(crate) fn all(&self) -> Vec<Arc<LocalReplica>> {
        self.read().values().cloned().collect()
    }

    /// All replicas of which that is true, by group. The condition must not ask the registry.
    pub(crate) fn all_that(&self, is_so: impl Fn(&LocalReplica) -> bool) -> Vec<Arc<LocalReplica>> {
        self.read().values().filter(|replica| is_so(replica)).cloned().collect()
    }

    /// The replicas of these groups. Others are not touched, as there may be many.
    pub(crate) fn all_of(&self, is_wanted: impl Fn(GroupId) -> bool) -> Vec<Arc<LocalReplica>> {
        let replicas = self.read();
        let wanted = replicas.iter().filter(|(group, _)| is_wanted(**group));
        wanted.map(|(_, replica)| replica.clone()).collect()
    }

    pub(crate) fn insert(&self, replica: Arc<LocalReplica>) {
        let group = replica.shared.group;
        self.replicas.write().unwrap_or_else(PoisonError::into_inner).insert(group, replica);
        self.active.add(group);
    }

    /// Wakes the callers of [`opened`](Self::opened). Call it once a new replica is in the shard's inbox.
    pub(crate) fn announce(&self) {
        self.inserted.notify_waiters();
    }

    /// Waits until the group has a replica or witness here.
    pub(crate) async fn opened(&self, group: GroupId) {
        loop {
            let inserted = self.inserted.notified();
            if self.number(group).is_some() {
                return;
            }
            inserted.await;
        }
    }

    /// Takes out the replica or witness of a group.
    pub(crate) fn remove(&self, group: GroupId) -> Option<Arc<LocalReplica>> {
        self.witnesses.write().unwrap_or_else(PoisonError::into_inner).remove(&group);
        let removed = self.replicas.write().unwrap_or_else(PoisonError::into_inner).remove(&group);
        self.active.add(group);
        removed
    }
}
