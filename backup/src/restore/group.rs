//! Restores one group.

use super::{
    RestoreOptions, RestoreReport, RestoredGroup, Restorer,
    import::{Import, require_group},
    messages,
    plugins::Plugins,
    refused,
    retained::{self, Inherited},
    selection::Selection,
    settings::SourceRecord,
};
use crate::{
    BackupError,
    archive::{Archive, RestorePoint, tenant_prefix},
    limits,
    plan::{Inventory, Scope, Selector, Target, format_time, restore::rollback_targets},
    replay::{ImportableState, fallback_warning, older_base, state_at},
};
use bytes::Bytes;
use quorate_proto::{
    errors, reason,
    v1::{BeginImportRequest, CreateGroupRequest, GroupSource},
};
use quorate_types::GroupName;
use std::{collections::BTreeSet, mem, slice, sync::Arc};

/// How far the target cluster's clock may be behind the archive without a warning.
const CLOCK_SKEW_MS_MAX: u64 = 1_000;

/// A group to create from a point in the archive.
pub(super) struct GroupPlan {
    pub(super) name: GroupName,
    pub(super) selection: Selection,
    /// The archive listing from which `selection` was resolved.
    pub(super) inventory: Arc<Inventory>,
    pub(super) target: Target,
    pub(super) paused: bool,
    /// Whether this is a fork under another name, which inherits neither consumers nor pending messages.
    pub(super) is_forked_copy: bool,
    /// The names of the groups that return to the same consistent cut.
    pub(super) restored_with: Arc<BTreeSet<String>>,
    /// The warnings from planning, for the report.
    pub(super) warnings: Vec<String>,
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
        let plan = self.cancellable(self.plan_group(archive, selector, name)).await?;
        self.cancellable(self.check_target(&plan.name)).await?;
        let warning = self.cancellable(self.successor_warning(archive, selector, &plan)).await?;
        let later_messages =
            self.cancellable(async { Ok(self.later_messages_warning(&plan.name).await) }).await?;
        let mut groups = vec![self.import_single_group(archive, plan).await?];
        groups[0].warnings.extend(warning.into_iter().chain(later_messages));
        Ok(RestoreReport { groups, plugins: self.plugins.into_inner().uploaded, ..RestoreReport::default() })
    }

    pub(super) async fn plan_group(
        &self,
        archive: &Archive,
        selector: &Selector,
        name: GroupName,
    ) -> Result<GroupPlan, BackupError> {
        let inventory = Arc::new(archive.inventory(&Scope::Group(selector.name.clone())).await?);
        let selection = self.select(archive, &inventory, selector).await?;
        let (target, paused) = (selector.target, self.options.paused);
        let mut plan = GroupPlan {
            name,
            selection,
            inventory,
            target,
            paused,
            is_forked_copy: false,
            restored_with: Arc::default(),
            warnings: Vec::new(),
        };
        Box::pin(self.align_ranges(archive, &mut plan)).await?;
        Ok(plan)
    }

    /// Returns a warning if the name now belongs to a newer group than the selected one. That happens if an
    /// index matched the old group, or if the new group has no backup.
    async fn successor_warning(
        &self,
        archive: &Archive,
        Selector { name, target, .. }: &Selector,
        plan: &GroupPlan,
    ) -> Result<Option<String>, BackupError> {
        let points = plan.selection.points();
        let Some(point) = points.first().filter(|_| name.detached_id().is_none()) else { return Ok(None) };
        let (id, time_ms) = (&point.history.id, target.time_ms().unwrap_or(u64::MAX));
        let listed = self.owner_in_catalog(archive, &plan.inventory, id.cluster, name, time_ms).await?;
        let owner = listed.max(plan.inventory.last_archived_owner(id.cluster, name, time_ms));
        Ok(owner.filter(|owner| *owner > id.logical_group()).map(|owner| {
            format!(
                "the state is that of {}, whose name now belongs to group {owner}",
                name.detached(id.logical_group())
            )
        }))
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

    /// Imports the only group of this restore. After a failure, also removes the plugin that the restore
    /// published.
    pub(super) async fn import_single_group(
        &self,
        archive: &Archive,
        plan: GroupPlan,
    ) -> Result<RestoredGroup, BackupError> {
        let mut result = self.import(archive, plan).await;
        match &mut result {
            Ok(restored) => {
                let warnings = self.lost_group_warnings(slice::from_ref(restored)).await;
                restored.warnings.extend(warnings);
            }
            Err(_) => self.remove_published_plugins().await,
        }
        result
    }

    /// Imports a group. Retries from an older base if the selected base is damaged, which may be detected
    /// only during the upload.
    pub(super) async fn import(
        &self,
        archive: &Archive,
        mut plan: GroupPlan,
    ) -> Result<RestoredGroup, BackupError> {
        let mut warnings = mem::take(&mut plan.warnings);
        loop {
            let error = match Box::pin(self.try_import(archive, &plan)).await {
                Ok(restored) => {
                    warnings.extend_from_slice(&restored.warnings);
                    return Ok(RestoredGroup { warnings, ..restored });
                }
                Err(error) => error,
            };
            let Some(point) = error.damaged_base().and_then(|(id, _)| plan.selection.point_mut(id)) else {
                return Err(error);
            };
            let older = older_base(&point.history, &error)?;
            point.history.bases.retain(|base| *base <= older || base.index > point.index);
            point.base = older;
            warnings.push(fallback_warning(&error, older));
        }
    }

    async fn try_import(&self, archive: &Archive, plan: &GroupPlan) -> Result<RestoredGroup, BackupError> {
        let point = match &plan.selection {
            Selection::Single(point) => point,
            Selection::Sharded(points) => return self.import_sharded(archive, plan, points).await,
        };
        let (mut restored, mut plugins) = (RestoredGroup::default(), self.plugins.lock().await);
        let mut state = self.cancellable(self.load_state(archive, point, false)).await?;
        // A backup can take a base before it learns that the group is sharded, and earlier releases also
        // archived its log until then.
        if state.summary.range.as_ref().is_some_and(|range| !range.bounds.is_all()) {
            let message = format!(
                "{} had begun to split at index {}, and its other ranges are not archived",
                point.history.id.name, point.index
            );
            return Err(refused(message, "restore an earlier point, with --at or --index"));
        }
        if state.summary.range.is_some() {
            restored.warnings.push(format!(
                "{} was sharded at that point, but its ranges were not archived yet; the new group is not sharded \
                 until you run `quorate group shard`",
                point.history.id.name
            ));
        }
        let (request, _) = self
            .cancellable(self.prepare_import(
                &mut plugins,
                archive,
                plan,
                point,
                &state,
                &mut restored.warnings,
            ))
            .await?;

        // Not cancellable: only the response names the group that an abort must delete.
        let previous = request.previous_plugins.clone();
        let response = self.client.begin_import(request).await?;
        restored.warnings.extend(rollback_warning(&previous, &response.previous_plugins));
        let mut import = Import::new(&self.client, &self.progress, require_group(response.group)?);
        let transfer = async {
            if plugins.senders.contains(&state.summary.plugin) {
                self.replaced_outbox(plan).await?.apply(plan, &mut state, &mut restored.warnings);
            }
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

    pub(super) async fn load_state(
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
        state.summary.tables.messages =
            self.inherit_messages(plan, point, &state.summary.tables.messages).await?;
        let Inherited { tables, filter, counts, .. } = retained::encode(
            &mem::take(&mut state.summary.tables),
            &self.options.settings,
            !plan.is_forked_copy,
            &mut restored.warnings,
        );
        if counts.consumers > 0 {
            restored.warnings.push(
                "commands and timers that run again emit their events with new IDs, so consumers and webhooks can \
                 recognize those repeats only by their payloads".to_owned());
        }
        restored.retained.add_range(counts);
        state.filter = filter;
        let now_ms = import.group.created_ms;
        restored.overdue_timers +=
            state.summary.timers.iter().filter(|(_, at_ms)| *at_ms <= now_ms).count() as u64;
        restored.warnings.extend(clock_warning(point, now_ms));
        let address = import.upload(tables, state).await?;
        restored.state_bytes += import.state_bytes;
        Ok(address)
    }

    /// Publishes the state's plugin, and builds the request that creates the new group.
    pub(super) async fn prepare_import(
        &self,
        plugins: &mut Plugins,
        archive: &Archive,
        plan: &GroupPlan,
        point: &RestorePoint,
        state: &ImportableState,
        warnings: &mut Vec<String>,
    ) -> Result<(BeginImportRequest, SourceRecord), BackupError> {
        let history = &point.history;
        let summary = &state.summary;
        let settings = retained::raise_exceeded_limits(
            &summary.tables,
            &summary.settings,
            &self.options.settings,
            warnings,
        );
        let settings = limits::apply_overrides(&settings, &self.options.settings)?;
        if summary.tables.keys.has_owners() && plan.name.tenant() != history.id.name.tenant() {
            warnings.push(
                "the idempotency keys belong to tokens of the source's tenant; a retry with one fails with \
                 IDEMPOTENCY_KEY_REUSED, and must not be repeated with a new key"
                    .to_owned(),
            );
        }
        if summary.is_frozen {
            warnings
                .push("the source was frozen after repeated traps; the new group is not frozen".to_owned());
        }
        let record = self.source_record(archive, plan, point, state).await?;
        let original = &record.group;
        let voters = self.voters(original, warnings);
        // A copy must not be pinned to the nodes that were reserved for its source.
        let is_copy = plan.name != history.id.name.logical();
        let (nodes, witness_nodes) = self.requested_nodes((!is_copy).then_some(original), warnings);
        let preferences = original.placement.clone().unwrap_or_default();
        let plugin = self.ensure_published(plugins, archive, plan, point, state, warnings).await?;
        let can_send = plugins.senders.contains(&summary.plugin);
        if can_send && !is_copy {
            self.announce_repeated_calls(plan);
        }
        let owns_keys = summary.range.as_ref().is_none_or(|range| !range.bounds.is_empty());
        warnings.extend(messages::warnings(plan, point, &summary.tables.messages, can_send, owns_keys));
        let tenants = [plan.name.tenant(), tenant_prefix(&plugin)];
        let previous_plugins = rollback_targets(&record.previous, tenants, &plugins.published);
        if let Some((last, _)) = record.previous.last().filter(|_| previous_plugins.is_empty() && !is_copy) {
            warnings.push(format!(
                "the group cannot be rolled back to {}, which this cluster lacks; to return to it, upload it and \
                 run `quorate group upgrade`",
                last.escape_debug()
            ));
        }
        let group = CreateGroupRequest {
            name: plan.name.to_string(),
            plugin,
            replicas: voters.replicas,
            nodes,
            witnesses: voters.witnesses,
            witness_nodes,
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
        let request = BeginImportRequest {
            group: Some(group),
            execution: settings.execution.number(),
            source: Some(source),
            replace: self.options.replace,
            paused: plan.paused,
            previous_plugins,
        };
        Ok((request, record))
    }
}

/// Returns a warning if the cluster did not record the plugin versions to roll back to.
pub(super) fn rollback_warning(requested: &[String], recorded: &[String]) -> Option<String> {
    requested.last().filter(|_| recorded.is_empty()).map(|last| {
        format!(
            "the group cannot be rolled back, because the cluster is not finalized at release 0.4.0; to return to \
             {last}, run `quorate group upgrade`"
        )
    })
}

pub(super) fn name_taken(name: &GroupName) -> BackupError {
    BackupError::new(errors::NAME_TAKEN, format!("group {name} already exists"))
        .with_cause("an existing group is never replaced by default")
}

/// Returns a warning if the cluster's clock is behind the archive. New indexes and fencing tokens exceed
/// those of the discarded history only if time has advanced.
fn clock_warning(point: &RestorePoint, now_ms: u64) -> Option<String> {
    let archived_ms = point.history.ranges().iter().map(|range| range.until_ms).max()?;
    (archived_ms.saturating_sub(now_ms) > CLOCK_SKEW_MS_MAX).then(|| {
        format!(
            "the cluster's clock ({}) is behind the source's history ({}), so indexes and fencing tokens may repeat; \
             correct the clock and restore again",
            format_time(now_ms),
            format_time(archived_ms)
        )
    })
}
