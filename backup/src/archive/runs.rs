//! Writes and reads the progress records of backup services (`quorate backup run`).

use super::{
    Archive,
    envelope::corrupt,
    objects::{is_damage, none_if_missing},
    wire,
};
use crate::{
    Result,
    plan::{HistoryId, Inventory, Mark, ObjectName, Scope, UnarchivedRange},
};
use quorate_types::{ClusterId, GroupId};

/// The retention period and progress of a backup service. One record covers all groups, so idle groups cost no requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunRecord {
    /// The source cluster.
    pub cluster: ClusterId,
    /// The scope that the service backs up.
    pub scope: Scope,
    /// The retention period, which other services also respect; `None` keeps everything.
    pub retention_ms: Option<u64>,
    /// The time at which the record was written.
    pub updated_ms: u64,
    /// The time up to which the whole scope is archived.
    pub archived_until_ms: u64,
    /// The progress in each group.
    pub marks: Vec<(HistoryId, Mark)>,
    /// The ranges that have no base yet. Without this list, a restore could not detect a missing range that
    /// has retained events but no keys.
    pub unarchived: Vec<UnarchivedRange>,
}

impl Archive {
    /// Writes a service's first record, which replaces the scope's earlier retention period.
    pub async fn start_run(&self, record: &RunRecord) -> Result<()> {
        self.prepare(record.cluster, &record.scope).await?;
        let mut earlier = Inventory::default();
        self.list(format!("{}/runs", record.scope.prefix(record.cluster)), |name, size| {
            earlier.add(name, size);
        })
        .await?;
        // Store the marks of earlier records as objects, so that the times that only those records cover stay
        // restorable.
        for run in self.read_runs(&earlier).await? {
            for (history, mark) in run.marks {
                if !self.list_parts(&history, "base").await?.is_empty() {
                    self.write_mark(&history, mark).await?;
                }
            }
        }
        self.write_run(record).await?;
        earlier.runs.retain(|(.., period_ms)| *period_ms != record.retention_ms);
        let replaced = earlier
            .runs
            .into_iter()
            .map(|(cluster, scope, period_ms)| ObjectName::Run(cluster, scope, period_ms));
        self.delete(replaced.collect()).await.map(drop)
    }

    /// Overwrites a service's record, with one request.
    pub async fn write_run(&self, record: &RunRecord) -> Result<()> {
        let marks = record
            .marks
            .iter()
            .map(|(history, mark)| wire::RunMark {
                name: history.name.to_string(),
                group: history.group.0,
                epoch: history.epoch,
                index: mark.index,
                time_ms: mark.time_ms,
                sharded: history.sharded.map(|id| id.0),
            })
            .collect();
        let unarchived = record.unarchived.iter().map(|range| wire::UnarchivedRange {
            sharded: range.sharded.0,
            group: range.group.0,
            created_ms: range.created_ms,
        });
        let run = wire::Run {
            updated_ms: record.updated_ms,
            archived_until_ms: record.archived_until_ms,
            marks,
            unarchived: unarchived.collect(),
        };
        self.put_message(&ObjectName::Run(record.cluster, record.scope.clone(), record.retention_ms), &run)
            .await
            .map(drop)
    }

    /// Reads the records in `inventory`. A damaged record is skipped with a warning, because it holds no
    /// group data.
    pub async fn read_runs(&self, inventory: &Inventory) -> Result<Vec<RunRecord>> {
        let mut records = Vec::new();
        for (cluster, scope, retention_ms) in &inventory.runs {
            match none_if_missing(self.get_run(*cluster, scope, *retention_ms).await) {
                Err(error) if is_damage(&error) => tracing::warn!("{error}"),
                record => records.extend(record?),
            }
        }
        Ok(records)
    }

    pub(super) async fn get_run(
        &self,
        cluster: ClusterId,
        scope: &Scope,
        retention_ms: Option<u64>,
    ) -> Result<RunRecord> {
        let object = ObjectName::Run(cluster, scope.clone(), retention_ms);
        let wire::Run { updated_ms, archived_until_ms, marks, unarchived } =
            self.get_message(&object).await?;
        let unarchived = unarchived.into_iter().map(|range| UnarchivedRange {
            sharded: GroupId(range.sharded),
            group: GroupId(range.group),
            created_ms: range.created_ms,
        });
        let marks = marks.into_iter().map(|wire::RunMark { name, group, epoch, index, time_ms, sharded }| {
            // A tenant's record must not affect the backups of other tenants.
            let name = name.parse().ok().filter(|name| scope.contains(name));
            let name = name.ok_or_else(|| corrupt(&object, "it names a group outside its scope"))?;
            Ok((
                HistoryId { cluster, name, group: GroupId(group), epoch, sharded: sharded.map(GroupId) },
                Mark { index, time_ms },
            ))
        });
        Ok(RunRecord {
            cluster,
            scope: scope.clone(),
            retention_ms,
            updated_ms,
            archived_until_ms,
            marks: marks.collect::<Result<_>>()?,
            unarchived: unarchived.collect(),
        })
    }
}
