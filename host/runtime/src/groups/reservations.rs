//! Reserves nodes for groups that this node is creating, until the catalog records them.
//!
//! Without reservations, concurrent creations would all choose the same least loaded nodes.

use crate::cluster::Cluster;
use quorate_placement::Candidate;
use quorate_types::{GroupName, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

#[derive(Default)]
pub(crate) struct Reservations(Mutex<BTreeMap<u64, ReservedNodes>>);

struct ReservedNodes {
    name: GroupName,
    /// The reserved nodes. The first is the intended leader.
    nodes: Vec<NodeId>,
}

/// Counts a new group toward the load of its nodes, until this value is dropped or the catalog has the group.
pub(crate) struct Reservation<'a> {
    reservations: &'a Reservations,
    key: u64,
}

impl Reservations {
    pub(super) fn begin(&self, name: GroupName) -> Reservation<'_> {
        let mut all = self.lock();
        let key = all.last_key_value().map_or(0, |(key, _)| key + 1);
        all.insert(key, ReservedNodes { name, nodes: Vec::new() });
        Reservation { reservations: self, key }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, ReservedNodes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reservation<'_> {
    /// Atomically chooses nodes, among candidates that include all reservations, and reserves them.
    pub(super) fn choose<E>(
        &self,
        cluster: &Cluster,
        choose: impl FnOnce(&[Candidate]) -> Result<Vec<NodeId>, E>,
    ) -> Result<Vec<NodeId>, E> {
        let mut all = self.reservations.lock();
        // Read under the lock, so that the group of any released reservation is already in this state.
        let state = cluster.catalog_state();
        let mut candidates = cluster.candidates(&state);
        for reserved in all.values().filter(|reserved| state.group_named(&reserved.name).is_none()) {
            for candidate in &mut candidates {
                candidate.replicas += usize::from(reserved.nodes.contains(&candidate.node.id));
                candidate.first_choices += usize::from(reserved.nodes.first() == Some(&candidate.node.id));
            }
        }
        let nodes = choose(&candidates)?;
        all.entry(self.key).and_modify(|own| own.nodes.extend(&nodes));
        Ok(nodes)
    }

    /// Reserves nodes that the caller named.
    pub(super) fn add(&self, nodes: &[NodeId]) {
        self.reservations.lock().entry(self.key).and_modify(|own| own.nodes.extend(nodes));
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.reservations.lock().remove(&self.key);
    }
}
