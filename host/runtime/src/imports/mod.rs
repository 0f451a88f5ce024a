//! Creates groups from an uploaded state, for restores and forks.

mod sharded;
mod upload;

pub use sharded::ImportRange;
pub use upload::StateUpload;

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    clock,
    cluster::Cluster,
    controller::ControllerHandle,
    groups::{Groups, REPLICAS_DEFAULT, Reservation},
    quotas::TenantQuotas,
    requests::Requests,
    storage_admission::StorageAdmission,
    thread_priority::{Priority, lower_own_priority},
    view::{CreateGroup, GroupView},
};
use quorate_catalog::{
    Change, Group, ImportSource, LifecycleChange, NewGroup, NewImport, Phase, limits::IMPORT_STALL_MS_MAX,
};
use quorate_machine::Engine;
use quorate_storage::DataDirectory;
use quorate_transport::Background;
use quorate_types::{ExecutionVersion, GroupName, Level};
use std::{sync::Arc, thread, time::Duration};

/// The longest time for which one call waits for an import to finish.
const FINISH_WAIT_MAX: Duration = Duration::from_secs(1);
/// The stack size of a fork's thread. Its nested futures need more than the default in unoptimized builds.
const FORK_STACK_BYTES: usize = 16 << 20;

/// A request to begin an import.
#[derive(Clone, Debug)]
pub struct ImportGroup {
    /// The settings of the new group.
    pub create: CreateGroup,
    /// The execution version; `None` for the default.
    pub execution: Option<ExecutionVersion>,
    /// The source of the state.
    pub source: ImportSource,
    /// Whether the import may replace an existing group with the same name.
    pub replace: bool,
    /// Whether the group stays paused after the import.
    pub paused: bool,
}

/// The progress of an import.
#[derive(Clone, Debug)]
pub struct ImportProgress {
    /// The new group.
    pub group: GroupView,
    /// The pending step; `None` once the import is finished.
    pub waits_for: Option<String>,
    /// The name under which the replaced group is retained.
    pub replaced: Option<GroupName>,
}

/// Serves restores and forks.
pub struct Imports {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) quotas: Arc<TenantQuotas>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) background: Arc<Background>,
    pub(crate) engine: Engine,
    pub(crate) active_uploads: upload::ActiveUploads,
    pub(crate) storage_admission: Arc<StorageAdmission>,
}

impl Imports {
    /// Creates a detached group, which has a temporary name until the import finishes. Its only member waits
    /// for [`Imports::upload`].
    ///
    /// # Errors
    /// If the cluster is not finalized, or an ordinary creation of the group would fail too.
    pub async fn begin(&self, import: ImportGroup, deadline: Deadline) -> Result<GroupView, RequestError> {
        let ImportGroup { create, execution, source, replace, paused } = import;
        let (group, _reservation) = self.place(create, execution, deadline).await?;
        let begin = LifecycleChange::BeginImport(Box::new(NewImport { group, source, replace, paused }));
        let group = self.catalog.change_group(Change::Lifecycle(begin), deadline).await?;
        tracing::info!(group = %group.name, "import started");
        Ok(group)
    }

    /// Chooses the nodes of the imported group. Keep the reservation until the catalog has the group.
    async fn place(
        &self,
        create: CreateGroup,
        execution: Option<ExecutionVersion>,
        deadline: Deadline,
    ) -> Result<(NewGroup, Reservation<'_>), RequestError> {
        let wanted = create.replicas.unwrap_or(REPLICAS_DEFAULT);
        // This also waits for a new cluster to reach its level.
        let placed = self.groups.place(create, execution, deadline).await;
        let placed = placed.map_err(|error| match error {
            // The remedy of `GroupUnplaced` would suggest creating an empty group under the name.
            RequestError::GroupUnplaced { available, detail, .. } => {
                RequestError::NotEnoughNodes { wanted, available, detail }
            }
            error => error,
        })?;
        self.catalog.require_finalized(Level::BACKUPS, "restoring or forking a group", deadline).await?;
        Ok(placed)
    }

    /// Gives an imported group its final name if it is ready, and otherwise reports the pending step.
    /// Idempotent.
    ///
    /// # Errors
    /// If the import is unknown or not on this node, the plugin cannot load the state, the storage quota is
    /// used up, or the name has been taken.
    pub async fn finish(&self, name: &GroupName, deadline: Deadline) -> Result<ImportProgress, RequestError> {
        let wait_deadline = deadline.at_most(FINISH_WAIT_MAX);
        loop {
            let group = self.find(name, deadline).await?;
            if group.phase == Phase::Active {
                return Ok(self.finished_progress(self.catalog.group_view(&group)));
            }
            let Some(waits_for) = self.pending_step(&group, wait_deadline).await? else {
                if name.range_id().is_some() {
                    // A range gets its name together with its sharded group.
                    return Ok(ImportProgress {
                        group: self.catalog.group_view(&group),
                        waits_for: None,
                        replaced: None,
                    });
                }
                self.storage_admission.admit_import(&group).await?;
                let finish = Change::Lifecycle(LifecycleChange::FinishImport(name.clone()));
                let group = self.catalog.change_group(finish, deadline).await?;
                tracing::info!(group = %group.name, id = %group.id, "import finished");
                return Ok(self.finished_progress(group));
            };
            if !wait_deadline.wait_for_next_poll().await {
                self.renew(name, deadline).await?;
                let group = self.catalog.group_view(&group);
                return Ok(ImportProgress { group, waits_for: Some(waits_for), replaced: None });
            }
        }
    }

    /// Runs a fork on a background thread. It replays with the node's engine, and so within the node's memory limit.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn spawn_fork(&self, fork: impl FnOnce(Engine) + Send + 'static) -> Result<(), RequestError> {
        let engine = self.engine.clone();
        let spawned =
            thread::Builder::new().name("fork".to_owned()).stack_size(FORK_STACK_BYTES).spawn(move || {
                lower_own_priority(Priority::Lower);
                fork(engine);
            });
        spawned
            .map(drop)
            .map_err(|error| RequestError::Internal { detail: format!("cannot start a thread: {error}") })
    }

    /// Looks up an import by its temporary name, even after it has finished.
    async fn find(&self, name: &GroupName, deadline: Deadline) -> Result<Group, RequestError> {
        // Check the name too: only the name was authorized, and the ID could belong to another tenant.
        let is_match = |group: &&Group| {
            group.name.base() == name.base() && group.origin.is_some() && !group.phase.is_deleted()
        };
        let found = self.catalog.find(deadline, |state| {
            let id = name.detached_id()?;
            state
                .group(id)
                .into_iter()
                .chain(state.sharded(id).map(|sharded| &sharded.record))
                .find(is_match)
                .cloned()
        });
        let group = found.await?.ok_or_else(|| RequestError::GroupNotFound { name: name.to_string() })?;
        if group.phase != Phase::Active
            && !group.is_sharded()
            && !group
                .placed_members()
                .chain(&group.initial_members)
                .any(|member| member.node == self.cluster.node())
        {
            let detail = format!("this node holds no replica of {name}; call the node that Begin named");
            return Err(RequestError::InvalidArgument { argument: "the node", detail });
        }
        Ok(group)
    }

    async fn pending_step(
        &self,
        group: &Group,
        wait_deadline: Deadline,
    ) -> Result<Option<String>, RequestError> {
        if group.is_sharded() {
            // The catalog refuses to finish while a range is incomplete.
            return Ok(None);
        }
        if let Some(alarm) = group.alarms.iter().find(|alarm| group.is_initial_member(alarm.replica)) {
            return Err(invalid(&group.name, &alarm.description));
        }
        // A read succeeds only once the plugin has loaded the state, and a majority follows a leader.
        // If a drain has moved this node's replica, both have happened.
        let is_local = group.replica_on(self.cluster.node()).is_some();
        if is_local && let Err(error) = self.requests.barrier(group.id, wait_deadline).await {
            return Ok(Some(format!("the first replica to start: {error}")));
        }
        let step = || self.control.lock().members_wait_reason(group.id);
        Ok(group
            .pending_change
            .is_some()
            .then(|| step().unwrap_or_else(|| "the other replicas to join".to_owned())))
    }

    fn finished_progress(&self, group: GroupView) -> ImportProgress {
        let state = self.cluster.catalog_state();
        let replaced = group.origin.as_ref().and_then(|origin| origin.replaces).and_then(|id| {
            state.sharded(id).map(|sharded| sharded.record.name.clone()).or_else(|| self.groups.name_of(id))
        });
        ImportProgress { group, waits_for: None, replaced }
    }

    /// Postpones the expiry of an import, if half of its time has passed.
    async fn renew(&self, name: &GroupName, deadline: Deadline) -> Result<(), RequestError> {
        let expires_ms = self.find(name, deadline).await?.phase.expires_ms();
        if expires_ms
            .is_some_and(|at_ms| at_ms.saturating_sub(clock::now().wall_ms) < IMPORT_STALL_MS_MAX / 2)
        {
            self.catalog
                .change(Change::Lifecycle(LifecycleChange::RenewImport(name.clone())), deadline)
                .await?;
        }
        Ok(())
    }
}

fn invalid(name: &GroupName, detail: &impl ToString) -> RequestError {
    RequestError::ImportInvalid { name: name.base(), detail: detail.to_string() }
}
