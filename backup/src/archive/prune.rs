//! Deletes expired backups, and collects the chunks that no base needs.
//!
//! A running backup refers only to its own chunks and to those of a base that existed when it started. The former are
//! protected by their age. The latter are protected by a retired copy of the manifest, if that base expires meanwhile.

use super::{
    Archive,
    catalogs::cluster_of,
    key::random,
    objects::{is_damage, optional},
    wire,
};
use crate::{
    Result,
    plan::{History, HistoryId, Inventory, ObjectName, Part, Scope, is_past_grace},
};
use quorate_proto::{errors, v1::ExportCatalogResponse};
use std::collections::BTreeSet;

/// The number of full object names that are in memory during a deletion.
const DELETE_BATCH_OBJECTS: usize = 10_000;

/// The result of pruning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of deleted objects.
    pub objects: u64,
}

impl Archive {
    /// Deletes what `scope` does not need to restore the last `keep_ms`, or the longer period of an overlapping service.
    /// `catalog` must be a current export of the scope; it provides the cluster, the time and the existing groups.
    ///
    /// The call is safe to interrupt, and to run while other processes write or prune.
    pub async fn prune(
        &self,
        scope: &Scope,
        keep_ms: u64,
        catalog: &ExportCatalogResponse,
    ) -> Result<Pruned> {
        let (cluster, now_ms) = (cluster_of(catalog)?, catalog.time_ms);
        self.prepare(cluster, scope).await?;
        let mut inventory = Inventory::default();
        self.list_scope(cluster, scope, &Scope::Cluster, &mut inventory).await?;
        let existing: BTreeSet<u64> = catalog.groups.iter().map(|group| group.id).collect();
        let is_partial = *scope == Scope::Cluster && !catalog.is_whole_cluster;
        let mut objects = 0;
        for (id, history) in &inventory.histories {
            let cutoff_ms = inventory.cutoff_ms(cluster, &Scope::Group(id.name.clone()), keep_ms, now_ms);
            let pruned = async {
                let exists = is_partial
                    || existing.contains(&id.group.0)
                    || self.existed_at(&inventory, id, cutoff_ms).await?;
                let history = &self.expand(history).await?;
                self.prune_history(history, inventory.expired(history, exists, cutoff_ms, now_ms), now_ms)
                    .await
            };
            match pruned.await {
                Err(error) if is_damage(&error) => {
                    tracing::warn!("cannot prune {id}: {error}");
                }
                deleted => objects += deleted?,
            }
        }
        let mut expired = Vec::new();
        for ((_, of), times) in inventory.catalogs.iter().filter(|((_, of), _)| scope.includes(of)) {
            let current =
                inventory.catalog_at(cluster, of, inventory.cutoff_ms(cluster, of, keep_ms, now_ms));
            expired.extend(
                times
                    .range(..current.unwrap_or(0))
                    .map(|time| ObjectName::Catalog(cluster, of.clone(), *time)),
            );
        }
        Ok(Pruned { objects: objects + self.delete(expired).await? })
    }

    /// Whether the newest catalog snapshot up to `time_ms` has the group. Its backups may be much older than its deletion.
    async fn existed_at(&self, inventory: &Inventory, id: &HistoryId, time_ms: u64) -> Result<bool> {
        let scopes = [Scope::Cluster, Scope::Tenant(id.tenant())].into_iter();
        let newest = scopes
            .filter_map(|scope| Some((inventory.catalog_at(id.cluster, &scope, time_ms)?, scope)))
            .max();
        let Some((time, scope)) = newest else { return Ok(false) };
        let catalog = optional(self.get_catalog(id.cluster, &scope, time).await)?;
        Ok(catalog.is_none_or(|catalog| catalog.groups.iter().any(|group| group.id == id.group.0)))
    }

    async fn prune_history(&self, history: &History, steps: Vec<Vec<Part>>, now_ms: u64) -> Result<u64> {
        let mut objects = 0;
        for step in steps {
            for part in &step {
                if let Part::Base(_) = part {
                    self.retire(&history.id, *part, now_ms).await?;
                }
            }
            for batch in step.chunks(DELETE_BATCH_OBJECTS) {
                let names = batch.iter().map(|part| history.id.object(*part)).collect();
                objects += self.delete(names).await?;
            }
        }
        if history.may_have_garbage(now_ms) {
            objects += self.collect_garbage(&history.id, now_ms).await?;
        }
        Ok(objects)
    }

    async fn retire(&self, history: &HistoryId, base: Part, now_ms: u64) -> Result<()> {
        match self.get(&history.object(base)).await {
            // Another process has retired it, or no backup can reuse its chunks.
            Err(error) if error.is(errors::ARCHIVE_OBJECT_MISSING) || error.is(errors::ARCHIVE_CORRUPT) => {
                Ok(())
            }
            manifest => {
                let retired = Part::Retired { time_ms: now_ms, id: u64::from_le_bytes(random()?) };
                self.put(&history.object(retired), manifest?.into()).await.map(drop)
            }
        }
    }

    async fn collect_garbage(&self, history: &HistoryId, now_ms: u64) -> Result<u64> {
        let mut garbage = self.list_parts(history, "chunks").await?;
        garbage.retain(|part, _| matches!(part, Part::Chunk(chunk) if is_past_grace(chunk.taken_ms, now_ms)));
        // In this order, a manifest that another process is retiring is seen at least once.
        for directory in ["base", "retired"] {
            for (part, size) in self.list_parts(history, directory).await? {
                if matches!(part, Part::Retired { time_ms, .. } if is_past_grace(time_ms, now_ms)) {
                    garbage.insert(part, size);
                    continue;
                }
                let manifest = optional(self.get_message::<wire::Manifest>(&history.object(part)).await)?;
                // The listing is out of date. The next call collects the garbage.
                let Some(manifest) = manifest else { return Ok(0) };
                for chunk in manifest.chunks() {
                    garbage.remove(&Part::Chunk(chunk.name()));
                }
            }
        }
        self.delete(garbage.into_keys().map(|part| history.object(part)).collect()).await
    }
}
