//! Restores a sharded group. All its ranges get their final names atomically.
//!
//! The cluster needs every range's plugin and limits before the first upload. Each state is therefore
//! reconstructed twice, which needs scratch space for only one range at a time.

use super::{
    RestoredGroup, Restorer,
    group::{GroupPlan, rollback_warning},
    import::{Import, require_group},
    plugins::Plugins,
    quotas::explain_refusal,
    selection::RangePoints,
};
use crate::{
    BackupError, Result,
    archive::{Archive, RestorePoint},
    plan::cut::{CutRange, KeyOwnership},
    replay::ImportableState,
};
use quorate_proto::{
    errors, reason,
    v1::{BeginShardedImportRequest, Bounds, ImportedRange},
};
use std::collections::BTreeSet;
use tokio::sync::OnceCell;

impl Restorer {
    pub(super) async fn import_sharded(
        &self,
        archive: &Archive,
        plan: &GroupPlan,
        points: &RangePoints,
    ) -> Result<RestoredGroup> {
        let (mut restored, mut plugins) = (RestoredGroup::default(), self.plugins.lock().await);
        let prepared = self.prepare_ranges(&mut plugins, archive, plan, points, &mut restored.warnings);
        let (request, ranges) = self.cancellable(prepared).await?;
        restored.ranges_until_ms = Some(points.time_ms);

        // Not cancellable: only the response names the group that an abort must delete.
        let (previous, bytes) = (request.previous_plugins.clone(), request.state_bytes);
        let response = match self.client.begin_sharded_import(request).await {
            Err(error)
                if error
                    .metadata
                    .get(reason::metadata::QUOTA)
                    .is_some_and(|quota| quota == "stored_bytes") =>
            {
                return Err(explain_refusal(&self.client, &plan.name.to_string(), bytes, error.into()).await);
            }
            response => response?,
        };
        restored.warnings.extend(rollback_warning(&previous, &response.previous_plugins));
        let mut group_import = Import::new(&self.client, &self.progress, require_group(response.group)?);
        let transfer = async {
            let (mut uploads, replaced) = (Vec::new(), OnceCell::new());
            for (group, (point, cut_range)) in response.ranges.into_iter().zip(ranges) {
                let mut import = Import::new(&self.client, &self.progress, group);
                let mut state = tokio::select! {
                    state = self.range_state(archive, point, cut_range) => state?,
                    never = import.keep_alive() => match never {},
                };
                if plugins.senders.contains(&state.summary.plugin) {
                    let outbox = replaced.get_or_try_init(|| self.replaced_outbox(plan)).await?;
                    outbox.apply(plan, &mut state, &mut restored.warnings);
                }
                uploads.push((self.upload(&mut import, plan, point, state, &mut restored).await?, import));
            }
            drop(plugins);
            for (address, import) in &uploads {
                restored.count_replicas(&require_group(import.finish(address).await?.group)?);
            }
            let address = uploads.pop().map_or_default(|(address, _)| address);
            group_import.uploaded_to = Some(address.clone());
            group_import.finish(&address).await
        };
        let finished = match self.cancellable(transfer).await {
            Ok(finished) => finished,
            Err(error) => group_import.abort(error).await?,
        };
        let mut seen = BTreeSet::new();
        restored.warnings.retain(|warning| seen.insert(warning.clone()));
        restored.complete(finished)
    }

    /// Publishes the plugins, and returns the request together with the ranges that it lists.
    async fn prepare_ranges<'a>(
        &self,
        plugins: &mut Plugins,
        archive: &Archive,
        plan: &GroupPlan,
        points: &'a RangePoints,
        warnings: &mut Vec<String>,
    ) -> Result<(BeginShardedImportRequest, Vec<&'a (RestorePoint, CutRange)>)> {
        let mut request = BeginShardedImportRequest {
            replace: self.options.replace,
            paused: plan.paused,
            ..Default::default()
        };
        let (mut ranges, mut newest_ms, mut versions) = (Vec::new(), 0, BTreeSet::new());
        for range @ (point, part) in &points.ranges {
            let mut state = self.range_state(archive, point, part).await?;
            let has_keys = !part.bounds.is_empty();
            if !has_keys && state.summary.tables.events.as_ref().is_none_or(|events| events.count() == 0) {
                continue;
            }
            let (import, record) =
                self.prepare_import(plugins, archive, plan, point, &state, warnings).await?;
            // Measure the state in advance. Exceeding the quota would purge the replaced group, so that the
            // restore could not be undone.
            while self.options.replace
                && let Some(part) = state.next_chunk().await?
            {
                request.state_bytes += part.len() as u64;
            }
            let membership = record.group.range.unwrap_or_default();
            if record.read_ms >= newest_ms {
                newest_ms = record.read_ms;
                (request.partitioning, request.policy) = (membership.partitioning, membership.policy);
            }
            // Take the version history from the first range. If a rolling plugin upgrade was in progress,
            // take it from the first range with a different version instead, which the upgrade had not
            // reached.
            if has_keys && versions.insert(state.summary.plugin) && versions.len() <= 2 {
                request.previous_plugins = import.previous_plugins;
            }
            request.ranges.push(ImportedRange {
                group: import.group,
                execution: import.execution,
                source: import.source,
                bounds: has_keys
                    .then(|| Bounds { start: part.bounds.start.clone(), end: part.bounds.end.clone() }),
                manual: membership.manual,
            });
            ranges.push(range);
        }
        if versions.len() > 1 {
            warnings.push(
                "the ranges run different plugin versions; name the one for all of them in `quorate group upgrade`"
                    .to_owned(),
            );
        }
        Ok((request, ranges))
    }

    /// Reconstructs a range, and checks that it holds exactly the planned keys.
    async fn range_state(
        &self,
        archive: &Archive,
        point: &RestorePoint,
        cut_range: &CutRange,
    ) -> Result<ImportableState> {
        let state = self.load_state(archive, point, cut_range.returns_outgoing).await?;
        let bounds = KeyOwnership::from_range_state(state.summary.range.as_deref()).bounds;
        if bounds != cut_range.bounds {
            let message = format!(
                "{} holds {bounds} at index {}, instead of {}",
                point.history.id, point.index, cut_range.bounds
            );
            return Err(BackupError::new(errors::REPLAY_DIVERGED, message));
        }
        Ok(state)
    }
}
