//! Receives the state of an imported group, and writes it on a background thread.

use super::{Imports, invalid};
use crate::{Deadline, RequestError};
use bytes::Bytes;
use quorate_catalog::{Change, Group, LifecycleChange};
use quorate_node::importing::first_snapshot;
use quorate_replica::ports::HostFault;
use quorate_storage::{ImportFailure, SnapshotImport};
use quorate_types::{GroupId, GroupName, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};
use tokio::{sync::mpsc, task::JoinHandle};

/// The pieces of a state that may wait for the disk.
const QUEUED_PIECES_MAX: usize = 4;
/// The time allowed for each catalog operation of an upload, which as a whole has no deadline.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The groups with an upload in progress. A second upload could replace the snapshot under a running replica.
#[derive(Default)]
pub(crate) struct Uploading(Mutex<BTreeMap<GroupId, Weak<()>>>);

impl Uploading {
    /// Claims a group until the result is dropped.
    fn claim(&self, group: GroupId) -> Option<Arc<()>> {
        let mut claims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        claims.retain(|_, claim| claim.strong_count() > 0);
        let claim = (!claims.contains_key(&group)).then(Arc::default)?;
        claims.insert(group, Arc::downgrade(&claim));
        Some(claim)
    }
}

/// An upload in progress. Dropping it discards the state.
pub struct StateUpload<'a> {
    imports: &'a Imports,
    name: GroupName,
    /// `None` marks the end of the state.
    pieces: mpsc::Sender<Option<Bytes>>,
    writer: JoinHandle<Result<(), ImportFailure>>,
    bytes: u64,
    quota: Option<StorageQuota>,
}

/// A tenant's quota of stored bytes, and the part of it that an import may fill.
#[derive(Clone, Copy)]
struct StorageQuota {
    max: u64,
    available: u64,
}

impl Imports {
    /// Starts to receive the state of an import. `timers` are pairs of an ID and a due time.
    ///
    /// # Errors
    /// If the import is unknown, is not on this node or has a state, or the tenant has too many uploads.
    pub async fn upload(
        &self,
        name: GroupName,
        state_version: u32,
        timers: &[(u64, u64)],
    ) -> Result<StateUpload<'_>, RequestError> {
        let (held, deadline) = (self.quotas.upload(name.tenant())?, Deadline::after(STEP_TIMEOUT));
        let group = self.find(&name, deadline).await?;
        let header = first_snapshot(&group, state_version, timers).map_err(|error| invalid(&name, &error))?;
        let expected = self.groups.execution.state_version(group.code(), deadline).await?;
        if state_version != expected {
            return Err(invalid(
                &name,
                &format!("the state has version {state_version}, but the plugin expects {expected}"),
            ));
        }
        // Compiling the plugin may have taken long.
        let deadline = Deadline::after(STEP_TIMEOUT);
        let claim =
            self.uploading.claim(group.id).ok_or_else(|| invalid(&name, &"another upload is in progress"))?;
        let quota = self.storage_quota(&group, deadline).await;
        let (replica, folder) = (self.created_replica(group.id, deadline).await?, self.folder.clone());
        let (pieces, mut queue) = mpsc::channel(QUEUED_PIECES_MAX);
        let writer = self.background.handle().spawn_blocking(move || {
            let _held = (held, claim);
            let snapshots = folder.snapshots(group.id).map_err(HostFault::from)?;
            let state = folder.state(group.id, replica).map_err(HostFault::from)?;
            let mut import = SnapshotImport::begin(snapshots, state, header, &group.limits)?;
            while let Some(piece) = queue.blocking_recv() {
                match piece {
                    Some(bytes) => import.write(bytes)?,
                    None => return import.finish(),
                }
            }
            Ok(())
        });
        Ok(StateUpload { imports: self, name, pieces, writer, bytes: 0, quota })
    }

    /// Waits until the controller has created the replica. It then also removes the files of an aborted import.
    async fn created_replica(&self, group: GroupId, deadline: Deadline) -> Result<ReplicaId, RequestError> {
        loop {
            let held = self.control.lock().hosting().held().get(&group).copied().flatten();
            if let Some(replica) = held {
                return Ok(replica);
            }
            if !deadline.allows_another_look().await {
                return Err(RequestError::GroupNotReady { group, why: self.control.why_not_running(group) });
            }
        }
    }

    async fn storage_quota(&self, group: &Group, deadline: Deadline) -> Option<StorageQuota> {
        let (state, tenant) = (self.catalog.cluster.catalog_state(), group.name.tenant());
        let max = state.access().tenant(tenant)?.quotas.stored_bytes_max?;
        let shares = self.quotas.used(deadline).await.unwrap_or_default();
        let used = shares.get(tenant).map_or(0, |share| share.stored.measured);
        // A group that is being replaced counts too. It would otherwise be evicted, and the restore could not be undone.
        Some(StorageQuota { max, available: max.saturating_sub(used) })
    }
}

impl StateUpload<'_> {
    /// Appends the next bytes of the state. Waits while the disk is behind.
    ///
    /// # Errors
    /// If the state is invalid, exceeds the tenant's quota or cannot be written, or the import was aborted.
    pub async fn write(mut self, bytes: Bytes) -> Result<Self, RequestError> {
        self.bytes = self.bytes.saturating_add(bytes.len() as u64);
        if let Some(StorageQuota { max, available }) = self.quota.filter(|quota| self.bytes > quota.available)
        {
            let tenant = self.name.tenant();
            let why = format!(
                "the state exceeds the {available} bytes that tenant {tenant} may still store; \
                deleted and replaced groups count until they are purged"
            );
            return Err(RequestError::QuotaExceeded {
                quota: "stored_bytes".to_owned(),
                max: Some(max),
                why,
            });
        }
        self.imports.renew(&self.name, Deadline::after(STEP_TIMEOUT)).await?;
        if self.pieces.send(Some(bytes)).await.is_err() {
            self.join_writer().await?;
            return Err(RequestError::ShuttingDown);
        }
        Ok(self)
    }

    /// Makes the state durable, and starts the group's replicas.
    ///
    /// # Errors
    /// If the state does not have `total_bytes`, is invalid or cannot be written, or the catalog has no leader.
    pub async fn finish(mut self, total_bytes: u64) -> Result<(), RequestError> {
        if total_bytes != self.bytes {
            return Err(invalid(
                &self.name,
                &format!("received {} bytes instead of {total_bytes}", self.bytes),
            ));
        }
        // A writer that has stopped reports its error below.
        let _ = self.pieces.send(None).await;
        self.join_writer().await?;
        let uploaded = Change::Lifecycle(LifecycleChange::StateUploaded(self.name));
        self.imports.catalog.change(uploaded, Deadline::after(STEP_TIMEOUT)).await.map(drop)
    }

    async fn join_writer(&mut self) -> Result<(), RequestError> {
        let why = match (&mut self.writer).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ImportFailure::Invalid(why))) => return Err(invalid(&self.name, &why)),
            Ok(Err(ImportFailure::Storage(fault))) => fault.to_string(),
            Err(error) => error.to_string(),
        };
        Err(RequestError::ImportNotStored { node: self.imports.catalog.cluster.node(), why })
    }
}
