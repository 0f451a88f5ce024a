//! Receives the state of an imported group, and writes it on a background thread.

use super::{Imports, invalid};
use crate::{Deadline, RequestError, quotas::SlotGuard};
use bytes::Bytes;
use quorate_catalog::{Change, Group, LifecycleChange, limits::IMPORT_STALL_MS_MAX};
use quorate_node::importing::{check_tables_size, first_snapshot, imported_tables, state_limits};
use quorate_replica::{
    ports::HostFault,
    tables::{Messages, Tables},
};
use quorate_storage::{ImportFailure, SnapshotImport};
use quorate_types::{GroupId, GroupName, Level, MachineKind, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};

/// The maximum number of uploaded chunks that are queued for the disk.
const QUEUED_CHUNKS_MAX: usize = 4;
/// The time allowed for each catalog operation of an upload, which as a whole has no deadline.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for one of the slots that imports share with uploads of plugins. Clients wait five minutes.
const SLOT_TIMEOUT: Duration = Duration::from_mins(4);
/// The time allowed for receiving the events and keys, during which the import is not renewed.
const TABLES_TIMEOUT: Duration = Duration::from_millis(IMPORT_STALL_MS_MAX / 2);

/// The groups with an upload in progress. A second upload could replace the snapshot under a running replica.
#[derive(Default)]
pub(crate) struct ActiveUploads(Mutex<BTreeMap<GroupId, Weak<()>>>);

impl ActiveUploads {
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
    /// Sends chunks to the writer thread. `None` marks the end of the state.
    chunks: mpsc::Sender<Option<Bytes>>,
    writer: JoinHandle<Result<(), ImportFailure>>,
    bytes: u64,
    /// The storage that the events and keys occupy apart from the state.
    retained_bytes: u64,
    quota: Option<StorageQuota>,
}

/// A tenant's quota of stored bytes, and the part of it that an import may fill.
#[derive(Clone, Copy)]
struct StorageQuota {
    max: u64,
    available: u64,
}

impl StorageQuota {
    fn check(self, name: &GroupName, bytes: u64) -> Result<(), RequestError> {
        let (Self { max, available }, tenant) = (self, name.tenant());
        if bytes <= available {
            return Ok(());
        }
        let detail = format!(
            "the state of at least {bytes} bytes exceeds the {available} bytes that tenant {tenant} may still store; \
            deleted and replaced groups count until they are purged"
        );
        Err(RequestError::QuotaExceeded { quota: "stored_bytes".to_owned(), max: Some(max), detail })
    }
}

impl Imports {
    /// Starts to receive the state of an import. `timers` are pairs of an ID and a due time. `tables` receives the
    /// `tables_bytes` of encoded events and keys, and is polled only if that size is acceptable.
    ///
    /// # Errors
    /// If the import is unknown, is not on this node or has a state, or the tenant has too many uploads. Also if
    /// the events or keys are invalid, or exceed the limits or the quota.
    pub async fn upload<E: From<RequestError>>(
        &self,
        name: GroupName,
        state_version: u32,
        timers: &[(u64, u64)],
        tables_bytes: u64,
        tables: impl Future<Output = Result<Bytes, E>>,
    ) -> Result<StateUpload<'_>, E> {
        let group = self.find(&name, Deadline::after(STEP_TIMEOUT)).await?;
        if group.is_sharded() {
            return Err(RequestError::RangeRequired { name }.into());
        }
        let limits = state_limits(&self.cluster.catalog_state(), &group);
        let mut header =
            first_snapshot(&group, &limits, state_version, timers).map_err(|error| invalid(&name, &error))?;
        let claim = self
            .active_uploads
            .claim(group.id)
            .ok_or_else(|| invalid(&name, &"another upload is in progress"))?;
        let (permit, deadline) = (self.wait_for_slot(name.tenant()).await?, Deadline::after(STEP_TIMEOUT));
        // Another import to the same name may have superseded this one during the wait.
        self.find(&name, deadline).await?;
        let expected = self.groups.execution_selector.state_version(group.code(), deadline).await?;
        if state_version != expected {
            return Err(invalid(
                &name,
                &format!("the state has version {state_version}, but the plugin expects {expected}"),
            )
            .into());
        }
        // Start a new deadline, because compiling the plugin may have taken a long time.
        let deadline = Deadline::after(STEP_TIMEOUT);
        let quota = self.storage_quota(&group.name, deadline).await?;
        if tables_bytes > 0 {
            self.catalog
                .require_finalized(Level::RETENTION, "restoring events or idempotency keys", deadline)
                .await?;
            check_tables_size(tables_bytes, &group.limits).map_err(|error| invalid(&name, &error))?;
            quota.map_or(Ok(()), |quota| quota.check(&name, tables_bytes))?;
            let encoded =
                timeout(TABLES_TIMEOUT, tables).await.map_err(|_| RequestError::DeadlineExceeded {
                    waiting_for: "the events and idempotency keys".to_owned(),
                    waited: TABLES_TIMEOUT,
                })??;
            header.point.tables = self.decode_tables(&group, header.point.index, encoded).await?;
        }
        let tables = &header.point.tables;
        quota.map_or(Ok(()), |quota| quota.check(&name, tables.retained_bytes()))?;
        // Rows on disk arrive as part of the state, and are counted there.
        let retained_bytes =
            if tables.is_on_disk() { tables.messages.bytes() } else { tables.retained_bytes() };
        let deadline = Deadline::after(STEP_TIMEOUT);
        if tables.is_on_disk() {
            if group.kind != MachineKind::Store {
                return Err(invalid(&name, &"a memory machine cannot have events or keys on disk").into());
            }
            let feature = "restoring a group that keeps its events and idempotency keys on disk";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if tables.events.as_ref().is_some_and(quorate_replica::tables::EventStream::has_keys) {
            let feature = "restoring retained events that have a routing key";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if tables.messages != Messages::default() {
            let feature = "restoring a group that has sent or received messages";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if tables.keys.has_shares() {
            let feature = "restoring idempotency keys that count toward the shares of end users";
            self.catalog.require_finalized(Level::RELEASE_0_5, feature, deadline).await?;
        }
        if tables.keys.has_users() {
            let feature = "restoring the idempotency keys of end users";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if tables.keys.has_routes() {
            self.catalog
                .require_finalized(
                    Level::RANGES,
                    "restoring idempotency keys that have a routing key",
                    deadline,
                )
                .await?;
        }
        if tables.keys.has_owners() {
            self.catalog
                .require_finalized(Level::CALLERS, "restoring idempotency keys that have a caller", deadline)
                .await?;
        }
        let (replica, directory) = (self.wait_for_replica(group.id, deadline).await?, self.directory.clone());
        let (chunks, mut queue) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let writer = self.background.handle().spawn_blocking(move || {
            let _guards = (permit, claim);
            let snapshots = directory.snapshots(group.id).map_err(HostFault::from)?;
            let state = directory.state(group.id, replica).map_err(HostFault::from)?;
            let mut import = SnapshotImport::begin(snapshots, state, header, &limits)?;
            while let Some(chunk) = queue.blocking_recv() {
                match chunk {
                    Some(bytes) => import.write(bytes)?,
                    None => return import.finish(),
                }
            }
            Ok(())
        });
        Ok(StateUpload { imports: self, name, chunks, writer, bytes: 0, retained_bytes, quota })
    }

    /// Waits instead of refusing, because a client cannot repeat a stream that it has begun to send.
    async fn wait_for_slot(&self, tenant: &str) -> Result<SlotGuard, RequestError> {
        let deadline = Deadline::after(SLOT_TIMEOUT);
        loop {
            let slot = self.quotas.admit_upload(tenant);
            if slot.is_ok() || !deadline.wait_for_next_poll().await {
                return slot;
            }
        }
    }

    async fn decode_tables(&self, group: &Group, index: u64, encoded: Bytes) -> Result<Tables, RequestError> {
        let limits = group.limits.clone();
        let decoded =
            self.background.handle().spawn_blocking(move || imported_tables(encoded, index, &limits));
        let decoded = decoded.await.map_err(|error| RequestError::Internal { detail: error.to_string() })?;
        decoded.map_err(|error| invalid(&group.name, &error))
    }

    /// Waits until the controller has created the replica. From then on, the controller also removes the
    /// files of an aborted import.
    async fn wait_for_replica(&self, group: GroupId, deadline: Deadline) -> Result<ReplicaId, RequestError> {
        loop {
            let held = self.control.lock().hosting().held().get(&group).copied().flatten();
            if let Some(replica) = held {
                return Ok(replica);
            }
            if !deadline.wait_for_next_poll().await {
                return Err(RequestError::GroupNotReady {
                    group,
                    detail: self.control.not_running_reason(group),
                });
            }
        }
    }

    /// Refuses a state of `bytes` that does not fit its tenant's quota.
    pub(super) async fn check_storage(
        &self,
        name: &GroupName,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        self.storage_quota(name, deadline).await?.map_or(Ok(()), |quota| quota.check(name, bytes))
    }

    async fn storage_quota(
        &self,
        name: &GroupName,
        deadline: Deadline,
    ) -> Result<Option<StorageQuota>, RequestError> {
        let tenant = name.tenant();
        let Some(max) = self.cluster.catalog_state().storage_quota(tenant) else { return Ok(None) };
        let shares = loop {
            if let Some(shares) = self.quotas.cluster_usage(deadline).await {
                break shares;
            }
            if !deadline.wait_for_next_poll().await {
                let waiting_for = "the tenant's storage usage".to_owned();
                return Err(RequestError::DeadlineExceeded { waiting_for, waited: deadline.elapsed() });
            }
        };
        // The usage includes the group that the import replaces. That group would otherwise be purged to free
        // storage, and the restore could not be undone.
        let used = shares.get(tenant).map_or(0, |share| share.stored.with_leaders());
        Ok(Some(StorageQuota { max, available: max.saturating_sub(used) }))
    }
}

impl StateUpload<'_> {
    /// Appends the next bytes of the state. Waits while the writer's queue is full.
    ///
    /// # Errors
    /// If the state is invalid, exceeds the tenant's quota or cannot be written, or the import was aborted.
    pub async fn write(mut self, bytes: Bytes) -> Result<Self, RequestError> {
        self.bytes = self.bytes.saturating_add(bytes.len() as u64);
        if let Some(quota) = self.quota {
            quota.check(&self.name, self.bytes.saturating_add(self.retained_bytes))?;
        }
        self.imports.renew(&self.name, Deadline::after(STEP_TIMEOUT)).await?;
        if self.chunks.send(Some(bytes)).await.is_err() {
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
        let _ = self.chunks.send(None).await;
        self.join_writer().await?;
        let uploaded = Change::Lifecycle(LifecycleChange::StateUploaded(self.name));
        self.imports.catalog.change(uploaded, Deadline::after(STEP_TIMEOUT)).await.map(drop)
    }

    async fn join_writer(&mut self) -> Result<(), RequestError> {
        let detail = match (&mut self.writer).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ImportFailure::Invalid(detail))) => return Err(invalid(&self.name, &detail)),
            Ok(Err(ImportFailure::Storage(fault))) => fault.to_string(),
            Err(error) => error.to_string(),
        };
        Err(RequestError::ImportNotStored { node: self.imports.cluster.node(), detail })
    }
}
