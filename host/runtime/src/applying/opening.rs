//! Opens the replicas that are stored on this node's disk, and starts their workers.

use super::{ApplyHandles, ApplyWorker, ObserveWorker, Observers};
use crate::{
    LiveConfig, NodeConfig,
    health::StorageFailure,
    meters::Meters,
    replicas::{
        ApplyQueue, LocalReplica, LocalWitness, PluginLog, Registry, ReplicaProgress, ReplicaShared,
        ReplicaStores,
    },
    view::ReplicaState,
};
use quorate_catalog::{CatalogHandle, CatalogPlugin, Group, catalog_digest, catalog_group};
use quorate_consensus::LogPoint;
use quorate_node::opening::{OpenedReplica, ReplicaDisk, ReplicaOpenError, ReplicaSpec, open, open_witness};
use quorate_replica::{
    CheckpointPolicy, Replica, ReplicaFault,
    ports::{History, HostFault, LogSink, NoOtherPlugins, SnapshotInfo, Snapshots, StateStore},
};
use quorate_storage::{DataDirectory, GroupHistory, NewReplica, RaftBatch, StorageError};
use quorate_types::{
    CheckpointMode, ClusterIdentity, GroupId, MachineKind, Member, MemberRole, NodeId, ReplicaId,
};
use std::sync::Arc;

/// Why a replica cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// The disk cannot be read.
    #[error("{0}")]
    Storage(#[from] StorageError),
    /// The state machine cannot be restored to its previous state.
    #[error("{0}")]
    Replica(#[from] ReplicaOpenError),
}

impl From<OpenError> for ReplicaOpenError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Storage(error) => {
                ReplicaFault::Host { operation: "reading the replica from disk", fault: error.into() }.into()
            }
            OpenError::Replica(error) => error,
        }
    }
}

/// Used for a replica that the node cannot operate without, such as the catalog's.
impl From<OpenError> for StorageFailure {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Storage(error) => Self::from(&error),
            OpenError::Replica(ReplicaOpenError::Transient(fault)) if fault.is_disk_full() => {
                Self::Full(fault.to_string())
            }
            OpenError::Replica(error) => Self::Failed(error.to_string()),
        }
    }
}

impl ReplicaDisk for ReplicaStores {
    fn state(&self) -> Arc<dyn StateStore> {
        self.state.clone()
    }

    fn snapshots(&self) -> Arc<dyn Snapshots> {
        self.snapshots.clone()
    }

    fn history(&self) -> Arc<dyn History> {
        self.history.clone()
    }

    fn remove_foreign_snapshots(&self, is_own: &dyn Fn(LogPoint) -> bool) -> Result<Vec<u64>, HostFault> {
        let is_own = |snapshot: &SnapshotInfo| {
            let point = &snapshot.header.point;
            is_own(LogPoint { index: point.index, term: point.term })
        };
        Ok(self.snapshots.remove_foreign(is_own)?)
    }
}

/// Opens a group's replica from the data directory.
pub(crate) fn open_stored(
    directory: &DataDirectory,
    spec: ReplicaSpec,
    checkpoints: CheckpointPolicy,
    log_sink: Arc<dyn LogSink>,
) -> Result<(ReplicaId, ReplicaStores, OpenedReplica), OpenError> {
    spec.check_capacity()?;
    let group = spec.info.id;
    let raft = directory.raft();
    let stored = raft.load_replica(group)?;
    let replica_id = stored.replica;
    let stores = ReplicaStores {
        state: directory.state(group, replica_id)?,
        snapshots: directory.snapshots(group)?,
        history: Arc::new(GroupHistory::open(raft, group)?),
    };
    let opened = open(stored.into_raft_state(), &stores, spec, checkpoints, log_sink)?;
    Ok((replica_id, stores, opened))
}

/// Opens stored replicas and registers them with Raft. All methods block.
pub(crate) struct ReplicaOpener {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) live_config: LiveConfig,
    pub(crate) meters: Arc<Meters>,
    pub(crate) handles: Arc<ApplyHandles>,
    pub(crate) registry: Arc<Registry>,
}

impl ReplicaOpener {
    /// Opens a data replica, which runs a state machine.
    pub(crate) fn open(&self, spec: ReplicaSpec) -> Result<(), OpenError> {
        let info = spec.info.clone();
        let (kind, checkpoint_mode) = (spec.plugin.kind(), spec.checkpoint_mode);
        let log = Arc::new(PluginLog::new(info.clone(), self.live_config.clone()));
        let (replica_id, stores, opened) =
            open_stored(&self.directory, spec, self.config.checkpoint_policy(), log.clone())?;
        let OpenedReplica { replica, inputs, foreign_snapshots } = opened;
        let (group, applied) = (&info.name, replica.applied().index);
        tracing::debug!(%group, replica = %replica_id, applied, "replica opened");
        if !foreign_snapshots.is_empty() {
            tracing::info!(%group, foreign = ?foreign_snapshots, "removed snapshots that the log does not reference");
        }
        let size = replica.state_size().map_err(ReplicaOpenError::from)?;
        let synced_index = if replica.lacks_local_snapshot().map_err(ReplicaOpenError::from)? {
            replica.synced_index()
        } else {
            0
        };
        let progress = ReplicaProgress {
            state: ReplicaState::Running,
            plugin: replica.code(),
            state_version: replica.plugin().state_version(),
            applied: replica.applied_point(),
            snapshot: stores.snapshots.latest(),
            durable_index: size.map_or(0, |size| size.index).max(synced_index),
            is_unreadable: false,
            snapshot_bytes: size.map_or(0, |size| size.bytes),
            size: replica.stored_size(),
            log_bytes: 0,
            imports_user: replica.plugin().imports_user(),
            can_reshard: replica.plugin().reshards(),
            keys_crowded_until_ms: replica.applied().tables.keys.crowded_until_ms(replica.limits()),
            snapshot_failure: None,
            timer_traps: replica.timer_traps().clone(),
            findings: Default::default(),
            failed_messages: Default::default(),
            inherited_calls: Default::default(),
            leaders_seen: Vec::new(),
        };
        let meter = self.meters.for_tenant(info.name.tenant());
        let shared = Arc::new(ReplicaShared::new(
            replica_id,
            info,
            replica.limits(),
            kind,
            self.config.check_entries,
            self.config.node,
            meter,
            self.registry.active.clone(),
            stores,
            log,
            progress,
        ));
        let observers = self.create_observers(&shared, &replica);
        let worker = ApplyWorker::new(
            self.handles.clone(),
            &self.live_config,
            shared.clone(),
            observers.clone(),
            replica,
        );
        let apply: Arc<dyn ApplyQueue> =
            self.handles.workers.apply.mailbox(shared.info.name.tenant(), shared.meter.load(), worker);
        // This is the only place that sets the mailbox, so it cannot fail.
        let _ = shared.apply_queue.set(Arc::downgrade(&apply));
        shared.set_checkpoint_mode(checkpoint_mode);
        // Overdue timers must not fire before the control task has checked whether the group is paused.
        shared.set_paused(!shared.group.is_catalog());
        self.registry.insert(Arc::new(LocalReplica { shared, apply }));
        self.handles.inbox.push_feedback(inputs);
        self.registry.notify_opened();
        Ok(())
    }

    fn create_observers(&self, shared: &Arc<ReplicaShared>, replica: &Replica) -> Observers {
        let count = match shared.kind {
            // The catalog gets no observers (separate instances for queries). They replay the log, and so
            // would publish old catalog states.
            _ if shared.group == GroupId::CATALOG => 0,
            MachineKind::Memory => 1,
            MachineKind::Store => self.config.observer_threads.max(1),
        };
        let ApplyHandles { inbox, waiters, metrics, .. } = &*self.handles;
        let worker = |observer_index| {
            ObserveWorker::new(
                observer_index,
                shared.clone(),
                replica.observer(),
                inbox.clone(),
                waiters.clone(),
                metrics.clone(),
            )
        };
        let tenant = shared.info.name.tenant();
        let mailbox = |observer_index| {
            self.handles.workers.observe.mailbox(tenant, shared.meter.load(), worker(observer_index))
        };
        // The slow lane gets half as many. An observer has no instance until it is used.
        let mailboxes = (0..count + count.div_ceil(2)).map(mailbox).collect();
        Observers::new(mailboxes, count, shared.limiter.clone(), self.live_config.clone())
    }

    /// Opens a witness: a replica that only votes, and so needs no state machine or workers.
    pub(crate) fn open_witness(&self, group: &Group) -> Result<(), OpenError> {
        let stored = self.directory.raft().load_replica(group.id)?;
        tracing::debug!(group = %group.name, replica = %stored.replica, last = stored.last.index, "witness opened");
        self.registry.insert_witness(Arc::new(LocalWitness::new(group.id, stored.replica)));
        self.handles.inbox.push_feedback([open_witness(stored.into_raft_state())]);
        self.registry.notify_opened();
        Ok(())
    }

    /// Opens this node's replica of the catalog, creating it if necessary. An initial node of the cluster
    /// bootstraps the catalog's group. Any other node joins it, and starts replicating once the leader learns
    /// of the node.
    pub(crate) fn open_catalog(
        &self,
        catalog: CatalogHandle,
        cluster: Option<&ClusterIdentity>,
    ) -> Result<(), OpenError> {
        let (group, store) = (GroupId::CATALOG, self.directory.raft());
        if store.replica(group)?.is_none() {
            let replica_id = ReplicaId(self.config.node.0);
            let initial_nodes = cluster.map(|cluster| &cluster.initial_nodes);
            let initial_nodes =
                initial_nodes.filter(|initial_nodes| initial_nodes.contains_key(&self.config.node));
            let mut batch = RaftBatch::new();
            batch.create(match initial_nodes {
                Some(initial_nodes) => {
                    let voter =
                        |node: NodeId| Member { replica: ReplicaId(node.0), node, role: MemberRole::Voter };
                    NewReplica::bootstrap(
                        group,
                        replica_id,
                        initial_nodes.keys().copied().map(voter).collect(),
                    )
                }
                None => NewReplica::joining(group, replica_id),
            });
            store.write(batch)?;
        }
        self.open(ReplicaSpec {
            range: None,
            info: catalog_group(),
            initial_settings: Arc::default(),
            checkpoint_mode: CheckpointMode::Inline,
            plugin: Arc::new(CatalogPlugin::new(catalog)),
            plugin_digest: catalog_digest(),
            initial_plugin: catalog_digest(),
            plugins: Arc::new(NoOtherPlugins),
            freeze_after_traps: 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn full_disk_is_distinguished_from_other_failures() {
        let storage_error = |kind: io::ErrorKind| {
            OpenError::Storage(StorageError::Io { action: "write", path: "data".into(), source: kind.into() })
        };
        let replica_error = |kind| OpenError::Replica(storage_error(kind).into());
        for error in [storage_error(io::ErrorKind::StorageFull), replica_error(io::ErrorKind::StorageFull)] {
            assert!(matches!(StorageFailure::from(error), StorageFailure::Full(_)));
        }
        for error in
            [storage_error(io::ErrorKind::PermissionDenied), replica_error(io::ErrorKind::PermissionDenied)]
        {
            assert!(matches!(StorageFailure::from(error), StorageFailure::Failed(_)));
        }
    }
}
