//! Deletes expired backups, and garbage-collects unreferenced chunks.
//!
//! A running backup refers only to its own chunks and to those of a base that existed when it started. Its
//! own chunks are protected by a grace period. The others are protected by a retired copy of the manifest, if
//! that base expires meanwhile. A full archive has no space for either protection, so immediate pruning
//! makes running backups fail, through their sentinels.

use super::{
    Archive,
    catalogs::cluster_of,
    key::random_bytes,
    objects::{is_damage, none_if_missing},
    sentinel::SENTINEL_BYTES,
    wire,
};
use crate::{
    Result,
    plan::{History, HistoryId, HistoryPart, Inventory, ObjectName, Scope, is_past_grace},
};
use quorate_proto::v1::ExportCatalogResponse;
use std::collections::BTreeSet;

/// The maximum number of objects deleted per batch. Bounds the memory that their `ObjectName`s use.
const DELETE_BATCH_OBJECTS: usize = 10_000;

/// The retention policy that pruning applies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    /// The period that must stay restorable.
    pub retention_ms: u64,
    /// Whether `retention_ms` overrides the period that a backup service recorded for the same scope.
    pub overrides_service: bool,
    /// Whether to delete unreferenced chunks without a grace period. That needs no free space, but makes
    /// running backups fail.
    pub is_immediate: bool,
}

/// The result of pruning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PruneResult {
    /// The number of deleted objects.
    pub objects: u64,
    /// Explanations of why objects older than the requested period were kept.
    pub warnings: Vec<String>,
}

impl Archive {
    /// Deletes the objects that `scope` does not need to stay restorable for the retention period, or for the
    /// longer period of an overlapping backup service. `catalog` must be a current export of the scope; it
    /// provides the cluster, the time and the existing groups.
    ///
    /// The call is safe to interrupt, and to run while other processes write or prune.
    pub async fn prune(
        &self,
        scope: &Scope,
        retention: Retention,
        catalog: &ExportCatalogResponse,
    ) -> Result<PruneResult> {
        let (cluster, now_ms) = (cluster_of(catalog)?, catalog.time_ms);
        self.prepare(cluster, scope).await?;
        let mut inventory = Inventory::default();
        self.list_scope(cluster, scope, &Scope::Cluster, &mut inventory).await?;
        inventory.runs.retain(|(_, other_scope, _)| !retention.overrides_service || other_scope != scope);
        let retention_ms = retention.retention_ms;
        let longer = inventory
            .runs
            .iter()
            .filter(|(.., period_ms)| period_ms.is_none_or(|period_ms| period_ms > retention_ms));
        let mut warnings: Vec<_> = longer
            .map(|(_, other_scope, period_ms)| {
                let record = ObjectName::Run(cluster, other_scope.clone(), *period_ms);
                format!(
                    "the backup service for {other_scope} keeps a longer period; if it was shut down, delete {record}"
                )
            })
            .collect();
        let existing: BTreeSet<u64> = catalog.groups.iter().map(|group| group.id).collect();
        let is_partial = *scope == Scope::Cluster && !catalog.is_whole_cluster;
        let mut objects = 0;
        // The listing for `tenant/name~ID` includes all groups with that name, so filter by ID.
        let selected_group = if let Scope::Group(name) = scope { name.detached_id() } else { None };
        for (id, history) in inventory.histories.iter().filter(|(id, _)| {
            selected_group.is_none_or(|selected_group| id.logical_group() == selected_group)
        }) {
            let cutoff_ms =
                inventory.cutoff_ms(cluster, &Scope::Group(id.name.clone()), retention_ms, now_ms);
            let pruned = async {
                let exists = is_partial
                    || existing.contains(&id.group.0)
                    || self.existed_at(&inventory, id, cutoff_ms).await?;
                let history = &self.expand(history).await?;
                let steps = inventory.plan_expiry(history, exists, cutoff_ms, now_ms);
                self.prune_history(history, steps, now_ms, retention.is_immediate).await
            };
            match pruned.await {
                Err(error) if is_damage(&error) => warnings.push(format!("cannot prune {id}: {error}")),
                deleted => objects += deleted?,
            }
        }
        let mut expired = Vec::new();
        for ((_, other_scope), times) in inventory
            .catalogs
            .iter()
            .filter(|((_, other_scope), _)| selected_group.is_none() && scope.includes(other_scope))
        {
            let cutoff_ms = inventory.cutoff_ms(cluster, other_scope, retention_ms, now_ms);
            // A group's last snapshot is of no use once its backups have expired.
            let is_orphan = matches!(other_scope, Scope::Group(_))
                && inventory.histories_in(other_scope).next().is_none();
            let current = if is_orphan {
                Some(cutoff_ms)
            } else {
                inventory.catalog_at(cluster, other_scope, cutoff_ms)
            };
            expired.extend(
                times
                    .range(..current.unwrap_or(0))
                    .map(|time| ObjectName::Catalog(cluster, other_scope.clone(), *time)),
            );
        }
        Ok(PruneResult { objects: objects + self.delete(expired).await?, warnings })
    }

    /// Whether the newest catalog snapshot up to `time_ms` contains the group. A group's backups may be much
    /// older than its deletion.
    async fn existed_at(&self, inventory: &Inventory, id: &HistoryId, time_ms: u64) -> Result<bool> {
        let scopes =
            [Scope::Cluster, Scope::Tenant(id.tenant()), Scope::Group(id.name.logical())].into_iter();
        let newest = scopes
            .filter_map(|scope| Some((inventory.catalog_at(id.cluster, &scope, time_ms)?, scope)))
            .max();
        let Some((time, scope)) = newest else { return Ok(false) };
        let catalog = none_if_missing(self.get_catalog(id.cluster, &scope, time).await)?;
        Ok(catalog.is_none_or(|catalog| catalog.groups.iter().any(|group| group.id == id.group.0)))
    }

    async fn prune_history(
        &self,
        history: &History,
        steps: Vec<Vec<HistoryPart>>,
        now_ms: u64,
        is_immediate: bool,
    ) -> Result<u64> {
        let mut objects = 0;
        for step in steps {
            for part in &step {
                if matches!(part, HistoryPart::Base(_)) && !is_immediate {
                    self.retire_manifest(&history.id, *part, now_ms).await?;
                }
            }
            for batch in step.chunks(DELETE_BATCH_OBJECTS) {
                let names = batch.iter().map(|part| history.id.object(*part)).collect();
                objects += self.delete(names).await?;
            }
        }
        if is_immediate || history.may_have_garbage(now_ms) {
            objects += self.collect_garbage(history, now_ms, is_immediate).await?;
        }
        Ok(objects)
    }

    async fn retire_manifest(&self, history: &HistoryId, base: HistoryPart, now_ms: u64) -> Result<()> {
        match self.get(&history.object(base)).await {
            // Either another process has retired the manifest, or it is corrupt and no backup can reuse its
            // chunks.
            Err(error) if error.is_lost_object() => Ok(()),
            manifest => {
                let retired =
                    HistoryPart::Retired { time_ms: now_ms, id: u64::from_le_bytes(random_bytes()?) };
                self.put(&history.object(retired), manifest?.into()).await.map(drop)
            }
        }
    }

    async fn collect_garbage(&self, listed: &History, now_ms: u64, is_immediate: bool) -> Result<u64> {
        let (history, now_ms) = (&listed.id, if is_immediate { u64::MAX } else { now_ms });
        let mut garbage = self.list_parts(history, "chunks").await?;
        garbage.retain(
            |part, _| matches!(part, HistoryPart::Chunk(chunk) if is_past_grace(chunk.taken_ms, now_ms)),
        );
        if is_immediate {
            garbage.retain(|_, size| *size != SENTINEL_BYTES);
            // This lists again, because a listing is not atomic: it can have a chunk, but lack the earlier sentinel.
            self.stop_unfinished_backups(listed).await?;
        }
        // Listing in this order ensures that a manifest that another process is retiring is seen at least
        // once.
        for directory in ["base", "retired"] {
            for (part, size) in self.list_parts(history, directory).await? {
                if matches!(part, HistoryPart::Retired { time_ms, .. } if is_past_grace(time_ms, now_ms)) {
                    garbage.insert(part, size);
                    continue;
                }
                let manifest =
                    none_if_missing(self.get_message::<wire::Manifest>(&history.object(part)).await)?;
                // The listing is out of date. The next call collects the garbage.
                let Some(manifest) = manifest else { return Ok(0) };
                for chunk in manifest.chunks() {
                    garbage.remove(&HistoryPart::Chunk(chunk.name()));
                }
            }
        }
        self.delete(garbage.into_keys().map(|part| history.object(part)).collect()).await
    }
}
