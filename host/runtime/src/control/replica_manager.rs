//! Creates, opens and removes replicas on behalf of the controller.

use crate::{
    applying::{OpenError, ReplicaOpener},
    blocking::run_blocking,
    controller::ControllerHandle,
    inbox::{RaftInbox, ReplicaRemoval},
    plugins::{PluginCache, PluginFailure},
    replicas::{ApplyWork, Registry},
};
use quorate_catalog::Group;
use quorate_node::{
    control::ControlInput,
    importing::open_failure,
    opening::{ReplicaOpenError, ReplicaSpec, new_log},
};
use quorate_replica::{ReplicaFault, ports::HostFault};
use quorate_storage::{DataDirectory, NewReplica, RaftBatch};
use quorate_types::{CodeId, GroupId, ReplicaId};
use std::{fmt::Display, sync::Arc};
use tokio::{
    sync::{Semaphore, oneshot},
    task::{JoinError, spawn_blocking},
};
use tokio_util::sync::CancellationToken;

/// The maximum number of replicas opened concurrently. Each may compile a plugin and load a state.
const CONCURRENT_OPENS_MAX: usize = 2;

fn host_fault(operation: &'static str, cause: &dyn Display) -> ReplicaOpenError {
    ReplicaOpenError::Transient(ReplicaFault::Host {
        operation,
        fault: HostFault::from_message(cause.to_string()),
    })
}

/// Flattens the result of a blocking task that opened a replica.
fn flatten_open_result(joined: Result<Result<(), OpenError>, JoinError>) -> Result<(), ReplicaOpenError> {
    Ok(joined.map_err(|error| host_fault("opening the replica", &error))??)
}

/// Creates, opens and removes replicas, and reports the results to the controller.
pub(crate) struct ReplicaManager {
    directory: Arc<DataDirectory>,
    opener: Arc<ReplicaOpener>,
    plugins: Arc<PluginCache>,
    registry: Arc<Registry>,
    control: Arc<ControllerHandle>,
    inbox: Arc<RaftInbox>,
    stopping: CancellationToken,
    open_permits: Semaphore,
}

impl ReplicaManager {
    pub(crate) fn new(
        opener: Arc<ReplicaOpener>,
        plugins: Arc<PluginCache>,
        control: Arc<ControllerHandle>,
        inbox: Arc<RaftInbox>,
        stopping: CancellationToken,
    ) -> Self {
        let (directory, registry) = (opener.directory.clone(), opener.registry.clone());
        let open_permits = Semaphore::new(CONCURRENT_OPENS_MAX);
        Self { directory, opener, plugins, registry, control, inbox, stopping, open_permits }
    }

    /// Creates replicas with one durable disk write. If storage refuses one replica, the others are still
    /// created.
    pub(super) async fn create(&self, replicas: Vec<(Group, ReplicaId)>) {
        let mut batch = RaftBatch::new();
        for (group, replica) in &replicas {
            let plugin = (!group.is_witness(*replica)).then_some(group.digest);
            batch.create(NewReplica { plugin, ..NewReplica::from_start(new_log(group, *replica)) });
        }
        let store = self.directory.raft();
        let written = run_blocking(move || store.write_by_group(batch)).await;
        for (group, replica) in replicas {
            let created = match &written {
                Ok(refused) => refused.get(&group.id).map_or(Ok(replica), |error| Err(error.to_string())),
                Err(message) => Err(message.clone()),
            };
            match &created {
                Ok(_) => tracing::info!(group = %group.name, id = %group.id, %replica, "replica created"),
                Err(message) => {
                    tracing::warn!(group = %group.name, %replica, why = message, "failed to create replica");
                }
            }
            self.control.send(ControlInput::Created { group: group.id, result: created });
        }
    }

    pub(super) async fn open(&self, group: Group, replica: ReplicaId, plugin: Option<CodeId>) {
        // The semaphore is never closed.
        let Ok(_permit) = self.open_permits.acquire().await else { return };
        if self.stopping.is_cancelled() {
            return;
        }
        let (id, name, phase) = (group.id, group.name.clone(), group.phase.clone());
        let opened = match plugin {
            Some(plugin) => {
                self.open_with_plugin(group, plugin).await.map_err(|failure| open_failure(&phase, failure))
            }
            None => {
                let opener = self.opener.clone();
                flatten_open_result(spawn_blocking(move || opener.open_witness(&group)).await)
            }
        };
        match &opened {
            // `PluginMissing` is not a failure: the controller names the missing plugin in its next request
            // to open the replica.
            Ok(()) | Err(ReplicaOpenError::PluginMissing(_)) => {}
            Err(error) => {
                tracing::warn!(group = %name, %replica, %error, "failed to start replica");
            }
        }
        self.control.send(ControlInput::Opened { group: id, result: opened });
    }

    async fn open_with_plugin(&self, group: Group, code: CodeId) -> Result<(), ReplicaOpenError> {
        let plugin = self.plugins.get(code).await;
        let plugin = plugin.map_err(|error| match error {
            PluginFailure::Refused { .. } => ReplicaOpenError::PluginRefused(error.to_string()),
            PluginFailure::Missing(_) | PluginFailure::Storage(_) => {
                host_fault("compiling the plugin", &error)
            }
        })?;
        let spec = ReplicaSpec {
            info: group.info(),
            initial_settings: group.initial_settings(),
            checkpoint_mode: group.checkpoints,
            plugin,
            plugin_digest: code.plugin,
            initial_plugin: group.initial_plugin,
            plugins: self.plugins.clone(),
            freeze_after_traps: group.freeze_after_traps,
            range: group.initial_range(),
        };
        let opener = self.opener.clone();
        flatten_open_result(spawn_blocking(move || opener.open(spec)).await)
    }

    /// Removes a replica permanently: closes it in Raft, replaces its log with a tombstone, and then deletes
    /// its other data. The replica stays registered until Raft has closed it, so that commands committed
    /// until then are answered.
    pub(super) async fn remove(&self, group: GroupId, replica: ReplicaId) {
        let (done, removed) = oneshot::channel();
        self.inbox.remove_replica(ReplicaRemoval { group, replica, done });
        // No reply means that the node is shutting down or its disk has failed. The replica is then removed
        // after the next start.
        let Ok(removed) = removed.await else { return };
        if let Some(running) = self.registry.remove(group) {
            let (done, closed) = oneshot::channel();
            running.apply(ApplyWork::Close(done));
            // An error means that the worker is gone, so the replica is closed either way.
            let _ = closed.await;
        }
        let removed = match removed {
            Ok(()) => {
                let directory = self.directory.clone();
                run_blocking(move || directory.destroy(group)).await
            }
            Err(error) => Err(error.to_string()),
        };
        match &removed {
            Ok(()) => tracing::info!(%group, %replica, "replica removed"),
            Err(message) => tracing::warn!(%group, %replica, why = message, "failed to remove replica"),
        }
        self.control.send(ControlInput::Removed { group, result: removed });
    }

    /// Preserves the data of an unusable replica for diagnosis.
    pub(super) async fn preserve_evidence(&self, group: GroupId, replica: ReplicaId, reason: String) {
        let directory = self.directory.clone();
        match run_blocking(move || directory.preserve_evidence(group, replica, &reason)).await {
            Ok(path) => {
                tracing::warn!(%group, %replica, path = %path.display(), "preserved the replica's data");
            }
            Err(error) => tracing::warn!(%group, %replica, error, "failed to preserve the replica's data"),
        }
        self.control.send(ControlInput::EvidencePreserved(group));
    }
}
