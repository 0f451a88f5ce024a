//! Lists an archive, and finds restore points in it.

use super::{
    Archive,
    objects::{is_damage, none_if_missing, store_error},
};
use crate::{
    BackupError, Result,
    plan::{
        BaseName, History, HistoryId, HistoryPart, Inventory, ObjectName, RestorableRange, Scope, Selector,
        Target,
    },
};
use quorate_proto::{entry::EntryBody, errors};
use quorate_types::{ClusterId, GroupId};
use std::{collections::BTreeMap, iter};

/// The maximum number of times that a history is listed again if it appears to have lost an object.
const RELISTINGS_MAX: usize = 2;

/// A point that can be restored by replaying the log from a base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestorePoint {
    /// The history that contains the point. It is a summary if the inventory held a summary.
    pub history: History,
    /// The restorable range that contains the point.
    pub range: RestorableRange,
    /// The nearest base at or before the point.
    pub base: BaseName,
    /// The index of the last entry to include.
    pub index: u64,
}

impl Archive {
    /// Lists the backups in `scope`, after checking the key and the format. Downloads no chunks or log
    /// objects. Downloads a manifest only for a group that reused the name of an earlier group.
    ///
    /// For a tenant or a cluster, undamaged histories are [summaries](History::is_summary).
    pub async fn inventory(&self, scope: &Scope) -> Result<Inventory> {
        let (formats, mut inventory) = (self.format_scopes(scope)?, Inventory::default());
        let clusters = self.clusters().await?;
        for &cluster in &clusters {
            self.check_formats(cluster, &formats).await.map_err(|error| match clusters.len() {
                1 => error,
                _ => {
                    let remedy =
                        format!("{}; to skip other clusters, pass `--source-cluster ID`", error.remedy);
                    error.with_remedy(remedy)
                }
            })?;
            self.list_scope(cluster, scope, &self.key_scope(), &mut inventory).await?;
        }
        let runs = self.read_runs(&inventory).await?;
        let add_marks = |inventory: &mut Inventory| {
            for run in &runs {
                inventory.add_run_marks(&run.marks);
            }
        };
        add_marks(&mut inventory);
        // A listing is not atomic: it can show a new object and miss the one that was written just before.
        for _ in 0..RELISTINGS_MAX {
            let suspects: Vec<_> = inventory
                .histories
                .extract_if(.., |_, history| !history.missing_spans().is_empty())
                .collect();
            for (id, _) in suspects {
                self.list(id.prefix(), |name, size| inventory.add(name, size)).await?;
            }
            add_marks(&mut inventory);
        }
        for run in &runs {
            inventory
                .unarchived
                .extend(run.unarchived.iter().map(|range| (run.cluster, *range, run.updated_ms)));
        }
        inventory.created_ms = self.creation_times(inventory.successors()).await?;
        Ok(inventory)
    }

    async fn creation_times(&self, histories: Vec<&History>) -> Result<BTreeMap<(ClusterId, GroupId), u64>> {
        let mut times = BTreeMap::new();
        for History { id, bases, .. } in histories {
            let Some(base) = bases.last() else { continue };
            let group = match self.read_base(id, *base).await {
                // Without the manifest, the names of the history's objects still give an upper bound on its
                // creation time.
                Err(error) if is_damage(&error) => continue,
                base => base?.description.group.unwrap_or_default(),
            };
            times.extend(
                (group.created_ms > 0).then_some(((id.cluster, id.logical_group()), group.created_ms)),
            );
        }
        Ok(times)
    }

    /// Expands a summary into a history with the names of all its log objects. The result can be large, so
    /// hold only one at a time.
    pub async fn expand(&self, history: &History) -> Result<History> {
        let mut logs = Vec::new();
        if history.is_summary() {
            self.list(format!("{}/log", history.id.prefix()), |name, _| {
                if let ObjectName::Part(_, HistoryPart::Log(log)) = name {
                    logs.push(log);
                }
            })
            .await?;
        }
        Ok(history.expanded(logs))
    }

    /// Finds the selected point.
    ///
    /// # Errors
    /// Fails with `BACKUP_NOT_FOUND`, `BACKUP_POINT_NOT_COVERED` or `ARCHIVE_AMBIGUOUS` unless one point matches.
    pub async fn resolve(&self, selector: &Selector) -> Result<RestorePoint> {
        self.resolve_in(&self.inventory(&Scope::Group(selector.name.clone())).await?, selector).await
    }

    /// Like [`resolve`](Self::resolve), with an existing listing.
    pub async fn resolve_in(&self, inventory: &Inventory, selector: &Selector) -> Result<RestorePoint> {
        let (history, range) = inventory.resolve(self.cluster, selector)?;
        let index = match selector.target {
            Target::Latest => range.last,
            Target::Index(index) => index,
            Target::Time(time_ms) | Target::Before(time_ms) => self.index_at(history, range, time_ms).await?,
        };
        let base = history.base_for(index).expect("every range starts with a base");
        Ok(RestorePoint { history: history.clone(), range, base, index })
    }

    /// The cluster to which reads are restricted, if any.
    #[must_use]
    pub fn selected_cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    pub(crate) async fn index_at(
        &self,
        history: &History,
        range: RestorableRange,
        time_ms: u64,
    ) -> Result<u64> {
        if time_ms >= range.until_ms {
            return Ok(range.last);
        }
        let history = &self.expand(history).await?;
        let mut log = self.read_log(history, history.index_before(range, time_ms) + 1, range.last)?;
        while let Some(batch) = log.next().await? {
            if let Some(later_entry) =
                batch.entries.iter().find(|entry| EntryBody::peek_time_ms(&entry.data) > Some(time_ms))
            {
                return Ok(later_entry.index - 1);
            }
        }
        Ok(range.last)
    }

    async fn clusters(&self) -> Result<Vec<ClusterId>> {
        if let Some(cluster) = self.cluster {
            return Ok(vec![cluster]);
        }
        let root = self.shared.store.current().await.list_with_delimiter(None).await;
        let root = root.map_err(|error| store_error("list", "the archive", &error))?;
        if root.objects.iter().any(|object| object.location.as_ref() == "format") {
            return Err(BackupError::new(
                errors::BACKUP_NOT_FOUND,
                "the location is not the root of an archive",
            )
            .with_cause(
                "it is the directory of one cluster or tenant, but object paths start with the cluster's ID",
            )
            .with_remedy("give the location that contains CLUSTER/tenants/TENANT"));
        }
        Ok(root.common_prefixes.iter().filter_map(|prefix| prefix.filename()?.parse().ok()).collect())
    }

    /// Checks the format objects of `scopes`. Every object has its own header, so a lost or corrupt format
    /// object does not prevent a restore.
    async fn check_formats(&self, cluster: ClusterId, scopes: &[Scope]) -> Result<()> {
        for scope in scopes {
            match none_if_missing(self.get(&ObjectName::Format(cluster, scope.clone())).await) {
                Err(error) if error.is(errors::ARCHIVE_CORRUPT) => tracing::warn!("{error}"),
                result => _ = result?,
            }
        }
        Ok(())
    }

    /// Adds to `inventory` the objects of `scope`, its tenant's catalog snapshots, and the backup service
    /// records of the enclosing scopes up to `limit`.
    pub(super) async fn list_scope(
        &self,
        cluster: ClusterId,
        scope: &Scope,
        limit: &Scope,
        inventory: &mut Inventory,
    ) -> Result<()> {
        let mut prefixes = vec![scope.prefix(cluster)];
        for enclosing in
            iter::successors(scope.parent(), Scope::parent).filter(|enclosing| limit.includes(enclosing))
        {
            prefixes.push(format!("{}/runs", enclosing.prefix(cluster)));
            if enclosing != Scope::Cluster {
                prefixes.push(format!("{}/catalog", enclosing.prefix(cluster)));
            }
        }
        for prefix in prefixes {
            self.list(prefix, |name, size| match scope {
                Scope::Group(_) => inventory.add(name, size),
                _ => inventory.add_summarized(name, size),
            })
            .await?;
        }
        Ok(())
    }

    /// The objects in one directory of a history, with their sizes.
    pub(super) async fn list_parts(
        &self,
        history: &HistoryId,
        directory: &str,
    ) -> Result<BTreeMap<HistoryPart, u64>> {
        let mut parts = BTreeMap::new();
        self.list(format!("{}/{directory}", history.prefix()), |name, size| {
            if let ObjectName::Part(_, part) = name {
                parts.insert(part, size);
            }
        })
        .await?;
        Ok(parts)
    }
}
