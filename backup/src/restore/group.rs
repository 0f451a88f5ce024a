//! Restores one group.

use super::{
    RestoreOptions, RestoreReport, RestoredGroup, Restorer,
    import::{Import, required},
    plugins::Plugins,
    refused, retained,
    selection::Selection,
};
use crate::{
    BackupError,
    archive::{Archive, RestorePoint},
    limits,
    plan::{Scope, Selector, time_text},
    replay::{ImportableState, state_at},
};
use bytes::Bytes;
use quorate_proto::{
    errors, reason,
    v1::{BeginImportRequest, CreateGroupRequest, GroupSource},
};
use quorate_types::GroupName;
use std::mem;

/// How far the target cluster's clock may be behind the archive without a warning.
const CLOCK_SKEW_MS_MAX: u64 = 1_000;

/// A group to create from a point in the archive.
pub(super) struct GroupPlan {
    pub(super) name: GroupName,
    pub(super) selection: Selection,
    pub(super) paused: bool,
    pub(super) with_consumers: bool,
}

impl Restorer {
    /// Restores the selected point as the group `name`, and publishes its plugin if the cluster lacks it.
    ///
    /// # Errors
    /// Fails if the name is in use, the archive does not cover the point or is damaged, or the cluster refuses the
    /// state. Unless the reason is `OUTCOME_UNKNOWN`, no group was created or replaced.
    pub async fn restore_group(
        self,
        archive: &Archive,
        selector: &Selector,
        name: GroupName,
    ) -> Result<RestoreReport, BackupError> {
        let selection = self.cancellable(self.resolve(archive, selector)).await?;
        self.cancellable(self.check_target(&name)).await?;
        let groups = vec![self.import_alone(archive, selection, name, true).await?];
        Ok(RestoreReport { groups, plugins: self.plugins.into_inner().uploaded, ..RestoreReport::default() })
    }

    pub(super) async fn resolve(
        &self,
        archive: &Archive,
        selector: &Selector,
    ) -> Result<Selection, BackupError> {
        self.select(archive, &archive.inventory(&Scope::Group(selector.name.clone())).await?, selector).await
    }

    pub(super) async fn check_target(&self, name: &GroupName) -> Result<(), BackupError> {
        if *name != name.logical() {
            return Err(refused(
                format!("a new group cannot be named {name}"),
                "omit the `~ID` or `:ID` suffix",
            ));
        }
        self.check_permission(Some(name.tenant()))?;
        self.check_placement()?;
        if self.options.replace {
            return Ok(());
        }
        match self.client.describe_group(&name.to_string()).await {
            Ok(_) => {
                Err(name_taken(name).with_remedy("choose another name for the new group, or add --replace"))
            }
            Err(error) if error.reason == reason::GROUP_NOT_FOUND => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Imports the only group of this restore, so that a failure can withdraw its plugin too.
    pub(super) async fn import_alone(
        &self,
        archive: &Archive,
        selection: Selection,
        name: GroupName,
        with_consumers: bool,
    ) -> Result<RestoredGroup, BackupError> {
        let plan = GroupPlan { name, selection, paused: self.options.paused, with_consumers };
        let result = self.import(archive, &plan).await;
        if result.is_err() {
            self.withdraw_plugins().await;
        }
        result
    }

    pub(super) async fn import(
        &self,
        archive: &Archive,
        plan: &GroupPlan,
    ) -> Result<RestoredGroup, BackupError> {
        let point = match &plan.selection {
            Selection::Single(point) => point,
            Selection::Sharded(points) => return self.import_sharded(archive, plan, points).await,
        };
        let (mut restored, mut plugins) = (RestoredGroup::default(), self.plugins.lock().await);
        let state = self.cancellable(self.state(archive, point, false)).await?;
        // A backup service follows a group for a moment before it learns that the group is sharded.
        if state.summary.range.as_ref().is_some_and(|range| !range.bounds.is_all()) {
            let message = format!(
                "{} had begun to split at index {}, and its other ranges are not archived",
                point.history.id.name, point.index
            );
            return Err(refused(message, "restore an earlier point, with --at or --index"));
        }
        let request = self
            .cancellable(self.prepare(&mut plugins, archive, plan, point, &state, &mut restored.warnings))
            .await?;

        // Not cancellable: only the response names the group that an abort must delete.
        let group = required(self.client.begin_import(request).await?.group)?;
        let mut import = Import::of(&self.client, &self.progress, group);
        let transfer = async {
            let address = self.upload(&mut import, plan, point, state, &mut restored).await?;
            drop(plugins);
            import.finish(&address).await
        };
        let finished = match self.cancellable(transfer).await {
            Ok(finished) => finished,
            Err(error) => import.abort(error).await?,
        };
        restored.complete(finished)
    }

    pub(super) async fn state(
        &self,
        archive: &Archive,
        point: &RestorePoint,
        returns_outgoing: bool,
    ) -> Result<ImportableState, BackupError> {
        let RestoreOptions { settings, replay, .. } = &self.options;
        state_at(archive, &point.history, point.index, returns_outgoing, settings, replay, &self.progress)
            .await
    }

    /// Uploads a state, adds it to the totals in `restored`, and returns the receiving node's address.
    pub(super) async fn upload(
        &self,
        import: &mut Import<'_>,
        plan: &GroupPlan,
        point: &RestorePoint,
        mut state: ImportableState,
        restored: &mut RestoredGroup,
    ) -> Result<String, BackupError> {
        let tables = mem::take(&mut state.summary.tables);
        let (tables, retained) =
            retained::encode(tables, &self.options.settings, plan.with_consumers, &mut restored.warnings);
        restored.retained.add_range(retained);
        let now_ms = import.group.created_ms;
        restored.overdue_timers +=
            state.summary.timers.iter().filter(|(_, at_ms)| *at_ms <= now_ms).count() as u64;
        restored.warnings.extend(clock_warning(point, now_ms));
        let address = import.upload(tables, state).await?;
        restored.state_bytes += import.state_bytes;
        Ok(address)
    }

    /// Publishes a state's plugin, and describes the group that is to receive the state.
    pub(super) async fn prepare(
        &self,
        plugins: &mut Plugins,
        archive: &Archive,
        plan: &GroupPlan,
        point: &RestorePoint,
        state: &ImportableState,
        warnings: &mut Vec<String>,
    ) -> Result<BeginImportRequest, BackupError> {
        let history = &point.history;
        let summary = &state.summary;
        let settings =
            retained::admitting(&summary.tables, &summary.settings, &self.options.settings, warnings);
        let settings = limits::overridden(&settings, &self.options.settings)?;
        if summary.is_frozen {
            warnings
                .push("the source was frozen after repeated traps; the new group is not frozen".to_owned());
        }
        let original = state.description.group.clone().unwrap_or_default();
        let voters = self.voters(&original, warnings);
        let preferences = original.placement.unwrap_or_default();
        let group = CreateGroupRequest {
            name: plan.name.to_string(),
            plugin: self.provide_plugin(plugins, archive, plan, point, state, warnings).await?,
            replicas: voters.replicas,
            nodes: self.options.placement.nodes.clone(),
            witnesses: voters.witnesses,
            witness_nodes: self.options.placement.witness_nodes.clone(),
            limits: Some((&settings.limits).into()),
            checkpoints: original.checkpoints,
            freeze_after_traps: summary.freeze_after,
            spread: preferences.spread,
            lead: preferences.lead,
            sharding: None,
        };
        let source = GroupSource {
            cluster: history.id.cluster.to_string(),
            group: history.id.group.0,
            name: history.id.name.to_string(),
            index: summary.index,
            term: summary.term,
            time_ms: summary.time_ms,
            digest: Bytes::copy_from_slice(&summary.digest.0),
        };
        Ok(BeginImportRequest {
            group: Some(group),
            execution: settings.execution.number(),
            source: Some(source),
            replace: self.options.replace,
            paused: plan.paused,
        })
    }
}

pub(super) fn name_taken(name: &GroupName) -> BackupError {
    BackupError::new(errors::NAME_TAKEN, format!("group {name} already exists"))
        .with_cause("an existing group is never replaced by default")
}

/// Indexes and fencing tokens exceed those of the discarded history only because time has passed since.
fn clock_warning(point: &RestorePoint, now_ms: u64) -> Option<String> {
    let archived_ms = point.history.ranges().iter().map(|range| range.until_ms).max()?;
    (archived_ms.saturating_sub(now_ms) > CLOCK_SKEW_MS_MAX).then(|| {
        format!(
            "the cluster's clock ({}) is behind the source's history ({}), so indexes and fencing tokens may repeat; \
             correct the clock and restore again",
            time_text(now_ms),
            time_text(archived_ms)
        )
    })
}
