//! Reads and checks every object that a restore could need.

use super::{
    Archive,
    base_reader::PREFETCH_CHUNKS,
    catalogs::tenant_prefix,
    envelope::{corrupt, sha256},
    logs::PREFETCH_LOGS,
    objects::{is_damage, none_if_missing},
    wire,
};
use crate::{
    BackupError, Progress, Result, Task, Unit,
    plan::{History, HistoryId, HistoryPart, Inventory, ObjectName, ResolveError, Scope},
};
use futures::{StreamExt, stream};
use quorate_proto::{errors, v1::GroupPhase};
use quorate_types::{ClusterId, PluginDigest, TenantName};
use std::collections::{BTreeMap, BTreeSet};

/// Verification stops after this many problems.
const PROBLEMS_MAX: usize = 1_000;

/// The result of verifying an archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verification {
    /// The number of intact objects.
    pub objects: u64,
    /// The size of the intact chunks, entries and plugins. A chunk that several bases share counts once.
    pub bytes: u64,
    /// The corrupt and missing objects that were found.
    pub problems: Vec<BackupError>,
}

impl Archive {
    /// Checks the listed objects of `scope`, and everything that they refer to. Objects that expire meanwhile are skipped.
    ///
    /// # Errors
    /// Fails if the store is inaccessible, or after 1,000 problems. Otherwise, damage is reported in the result.
    pub async fn verify(
        &self,
        inventory: &Inventory,
        scope: &Scope,
        progress: &Progress,
    ) -> Result<Verification> {
        let total = inventory.histories_in(scope).map(|history| history.stored_bytes).sum();
        let mut verifier = Verifier {
            archive: self,
            task: progress.task("verifying", Unit::Bytes, Some(total)),
            plugins: inventory.plugins.clone(),
            result: Verification::default(),
        };
        for history in inventory.histories_in(scope) {
            verifier.verify_bases(history).await?;
            verifier.verify_log(history).await?;
        }
        verifier.verify_catalogs(inventory, scope).await?;
        for (cluster, scope) in &inventory.formats {
            verifier.check_listed(self.get(&ObjectName::Format(*cluster, scope.clone())).await)?;
        }
        for (cluster, scope, retention_ms) in &inventory.runs {
            verifier.check_listed(self.get_run(*cluster, scope, *retention_ms).await)?;
        }
        for (cluster, tenant, digest) in std::mem::take(&mut verifier.plugins) {
            let plugin = verifier.check(self.read_plugin(cluster, &tenant, digest).await)?;
            verifier.advance(plugin.map_or(0, |bytes| bytes.len()));
        }
        Ok(verifier.result)
    }

    async fn verify_chunk(&self, history: &HistoryId, chunk: wire::Chunk) -> Result<usize> {
        let name = history.object(HistoryPart::Chunk(chunk.name()));
        let content = self.clone().read_chunk(name.clone(), chunk.size_bytes).await?;
        let size = content.len();
        if tokio::task::spawn_blocking(move || sha256(&[&content])).await? != *chunk.sha256 {
            return Err(corrupt(&name, "its digest differs from the manifest"));
        }
        Ok(size)
    }
}

struct Verifier<'a> {
    archive: &'a Archive,
    task: Task,
    /// The plugins to verify: those in the listing, and those that other objects refer to.
    plugins: BTreeSet<(ClusterId, TenantName, PluginDigest)>,
    result: Verification,
}

impl Verifier<'_> {
    async fn verify_bases(&mut self, history: &History) -> Result<()> {
        let (archive, id, mut seen) = (self.archive, &history.id, BTreeSet::new());
        for name in &history.bases {
            let Some(base) = self.check_listed(archive.read_base(id, *name).await)? else { continue };
            for plugin in &base.description.plugins {
                self.require_plugin(id.cluster, id.name.tenant(), &plugin.digest)?;
            }
            let chunks = base.header_chunks.iter().chain(base.state_chunks.iter());
            let unseen: Vec<_> = chunks.filter(|chunk| seen.insert(chunk.name())).cloned().collect();
            let mut sizes =
                stream::iter(unseen).map(|chunk| archive.verify_chunk(id, chunk)).buffered(PREFETCH_CHUNKS);
            while let Some(size) = sizes.next().await {
                let size = self.check(
                    size.map_err(|error| error.context(format!("base {} of {}", name.index, id.name))),
                )?;
                self.advance(size.unwrap_or(0));
            }
        }
        Ok(())
    }

    async fn verify_log(&mut self, history: &History) -> Result<()> {
        let (archive, id) = (self.archive, &history.id);
        for span in history.missing_spans() {
            self.report(ResolveError::Missing(id.clone(), span).into())?;
        }
        let mut batches = stream::iter(archive.expand(history).await?.logs)
            .map(|log| archive.clone().get_log(id.clone(), log))
            .buffered(PREFETCH_LOGS);
        while let Some(batch) = batches.next().await {
            let Some(batch) = self.check_listed(batch)? else { continue };
            self.advance(batch.entries.iter().map(|entry| entry.data.len()).sum());
            for plugin in &batch.plugins {
                self.require_plugin(id.cluster, id.name.tenant(), &plugin.digest)?;
            }
        }
        for mark in history.mark_parts() {
            self.check_listed(archive.get(&id.object(mark)).await)?;
        }
        Ok(())
    }

    /// Verifies the catalog snapshots, and checks that every group in a cluster's or tenant's newest snapshot
    /// has a backup.
    async fn verify_catalogs(&mut self, inventory: &Inventory, scope: &Scope) -> Result<()> {
        let mut expected = BTreeMap::new();
        for ((cluster, catalog_scope), times) in
            inventory.catalogs.iter().filter(|((_, catalog_scope), _)| scope.includes(catalog_scope))
        {
            // A deleted tenant's last snapshot outlives the backups of its groups, so it does not count as
            // the newest if `scope` has a later snapshot.
            let newest = times.last().copied().max(inventory.catalog_at(*cluster, scope, u64::MAX));
            for time in times {
                let Some(catalog) =
                    self.check_listed(self.archive.get_catalog(*cluster, catalog_scope, *time).await)?
                else {
                    continue;
                };
                for plugin in &catalog.plugins {
                    self.require_plugin(*cluster, tenant_prefix(&plugin.reference), &plugin.digest)?;
                }
                if Some(*time) == newest && !matches!(catalog_scope, Scope::Group(_)) {
                    let active =
                        catalog.groups.into_iter().filter(|group| group.phase() == GroupPhase::Unspecified);
                    expected.extend(active.map(|group| ((*cluster, group.id), group.name)));
                }
            }
        }
        for history in inventory.histories_in(scope) {
            expected.remove(&(history.id.cluster, history.id.group.0));
        }
        for ((cluster, _), name) in expected {
            let message = format!(
                "group {} is in the catalog of cluster {cluster}, but has no backup",
                name.escape_debug()
            );
            self.report(
                BackupError::new(errors::BACKUP_NOT_FOUND, message)
                    .with_cause(
                        "its first backup has failed or is still running, or its objects were deleted",
                    )
                    .with_remedy("back the group up with `quorate backup create`"),
            )?;
        }
        Ok(())
    }

    fn require_plugin(&mut self, cluster: ClusterId, tenant: &str, digest: &[u8]) -> Result<()> {
        let (Ok(tenant), Ok(digest)) = (tenant.parse(), digest.try_into()) else {
            let message = format!("a backup of tenant {tenant:?} has an invalid plugin reference");
            return self.report(BackupError::new(errors::ARCHIVE_CORRUPT, message));
        };
        self.plugins.insert((cluster, tenant, digest));
        Ok(())
    }

    /// Counts an intact object, or reports its damage.
    fn check<T>(&mut self, read: Result<T>) -> Result<Option<T>> {
        self.result.objects += u64::from(read.is_ok());
        read.map(Some).or_else(|error| self.report(error).map(|()| None))
    }

    /// Like `check`, for an object that may have been pruned since it was listed.
    fn check_listed<T>(&mut self, read: Result<T>) -> Result<Option<T>> {
        none_if_missing(read).transpose().map_or(Ok(None), |read| self.check(read))
    }

    fn report(&mut self, error: BackupError) -> Result<()> {
        if !is_damage(&error) {
            return Err(error);
        }
        if self.result.problems.len() == PROBLEMS_MAX {
            return Err(error.context(format!("verification stopped after {PROBLEMS_MAX} problems")));
        }
        self.result.problems.push(error);
        Ok(())
    }

    fn advance(&mut self, bytes: usize) {
        self.result.bytes += bytes as u64;
        self.task.advance(bytes as u64);
    }
}
