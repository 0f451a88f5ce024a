//! Finds the settings that a group had at the restored time. These are stored in the catalog, not in the
//! group's log.

use super::{RestoreReport, Restorer, group::GroupPlan};
use crate::{
    Result,
    archive::{Archive, RestorePoint, logical_identity},
    plan::{
        Inventory, ObjectName, Scope,
        restore::{SourceVersion, prefers_snapshot, settings_time_ms},
    },
    replay::ImportableState,
};
use quorate_proto::v1::{ClusterSettings, ExportCatalogResponse as Catalog, Group, PlacementSettings};
use quorate_types::{ClusterId, GroupId, GroupName, PluginDigest};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// A cache of the catalog snapshots that have been read, shared by a tenant's groups; `None` for a damaged
/// snapshot.
pub(super) type SnapshotCache = BTreeMap<ObjectName, Option<Arc<Catalog>>>;

/// A source group's catalog record at the restored time.
pub(super) struct SourceRecord {
    pub(super) group: Group,
    /// The time at which `group` was read from the catalog.
    pub(super) read_ms: u64,
    /// The plugin versions that the group could be rolled back to, oldest first.
    pub(super) previous: Vec<SourceVersion>,
}

impl Restorer {
    pub(super) async fn source_record(
        &self,
        archive: &Archive,
        plan: &GroupPlan,
        point: &RestorePoint,
        state: &ImportableState,
    ) -> Result<SourceRecord> {
        let (id, summary) = (&point.history.id, &state.summary);
        let time_ms = settings_time_ms(plan.target, point.range, point.index, summary.time_ms);
        let is_source = |group: &&Group| {
            (group.id, group.epoch, group.range.is_some()) == (id.group.0, id.epoch, id.sharded.is_some())
        };
        let (mut group, mut read_ms) =
            (state.description.group.clone().unwrap_or_default(), point.base.taken_ms);
        let mut is_best = true;
        for (snapshot_ms, scope) in plan.inventory.candidate_snapshots(id, time_ms, point.range.until_ms) {
            let Some(catalog) = self.snapshot(archive, id.cluster, scope, snapshot_ms).await? else {
                continue;
            };
            let Some(record) = catalog.groups.iter().find(is_source) else { continue };
            if is_best && prefers_snapshot(snapshot_ms, read_ms, time_ms) {
                (group, read_ms) = (record.clone(), snapshot_ms);
            }
            is_best = false;
            // An upgrade is in the log before it is in a catalog snapshot, so this snapshot may not list the
            // restored version yet.
            if let Some(previous) = versions_before(&catalog, record, id.logical_group(), summary.plugin) {
                return Ok(SourceRecord { group, read_ms, previous });
            }
        }
        Ok(SourceRecord { group, read_ms, previous: Vec::new() })
    }

    /// Returns the group that owned `name` at `time_ms`, according to the newest catalog snapshot up to that
    /// time.
    pub(super) async fn owner_in_catalog(
        &self,
        archive: &Archive,
        inventory: &Inventory,
        cluster: ClusterId,
        name: &GroupName,
        time_ms: u64,
    ) -> Result<Option<GroupId>> {
        let scopes = [Scope::Group(name.clone())].into_iter().chain(Scope::Group(name.clone()).parent());
        let newest =
            scopes.filter_map(|scope| Some((inventory.catalog_at(cluster, &scope, time_ms)?, scope))).max();
        let Some((snapshot_ms, scope)) = newest else { return Ok(None) };
        let (catalog, name) = (self.snapshot(archive, cluster, scope, snapshot_ms).await?, name.to_string());
        let mut owners = catalog.iter().flat_map(|catalog| &catalog.groups).filter_map(logical_identity);
        Ok(owners.find(|(logical_name, _)| *logical_name == name).map(|(_, id)| GroupId(id)))
    }

    async fn snapshot(
        &self,
        archive: &Archive,
        cluster: ClusterId,
        scope: Scope,
        time_ms: u64,
    ) -> Result<Option<Arc<Catalog>>> {
        let (mut snapshots, name) =
            (self.snapshots.lock().await, ObjectName::Catalog(cluster, scope.clone(), time_ms));
        if let Some(snapshot) = snapshots.get(&name) {
            return Ok(snapshot.clone());
        }
        let snapshot = match archive.get_catalog(cluster, &scope, time_ms).await {
            Err(error) if error.is_lost_object() => {
                self.progress.warn(format!("{error}; the restored settings may be out of date"));
                None
            }
            catalog => Some(Arc::new(catalog?)),
        };
        snapshots.insert(name, snapshot.clone());
        Ok(snapshot)
    }

    /// Restores the cluster's settings. Runs after the groups, so that the target's own retention period
    /// still protects the groups that are replaced.
    pub(super) async fn restore_settings(&self, settings: ClusterSettings, report: &mut RestoreReport) {
        let restored = self.cancellable(async {
            let retention = Duration::from_millis(settings.delete_retention_ms);
            if self.client.delete_retention(None).await? != retention {
                self.client.delete_retention(Some(retention)).await?;
                report.settings.push("the retention period of deleted groups".to_owned());
            }
            let current: Option<PlacementSettings> =
                self.client.list_nodes().await?.placement.and_then(|status| status.settings);
            if let Some(placement) = settings.placement.filter(|placement| Some(*placement) != current) {
                self.client.set_placement(placement).await?;
                report.settings.push("the placement driver's settings".to_owned());
            }
            Ok(())
        });
        let failure = restored.await.err();
        report.failed.extend(failure.map(|error| ("the cluster's settings".to_owned(), error)));
    }
}

/// Returns the plugin versions that preceded `running`, or `None` if the snapshot does not list that version.
fn versions_before(
    catalog: &Catalog,
    record: &Group,
    logical_group: GroupId,
    running: PluginDigest,
) -> Option<Vec<SourceVersion>> {
    let is_running = |digest: &[u8]| digest == running.as_bytes();
    let Some(versions) = catalog.versions.iter().find(|versions| versions.group == logical_group.0) else {
        return is_running(&record.plugin_digest).then(Vec::new);
    };
    let count = versions.plugins.iter().rposition(|plugin| is_running(&plugin.digest))?;
    let previous = versions.plugins[..count].iter();
    Some(previous.map(|plugin| (plugin.reference.clone(), plugin.digest[..].try_into().ok())).collect())
}
