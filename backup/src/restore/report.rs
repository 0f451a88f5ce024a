//! Defines the results of a restore.

use super::{RetainedCounts, import::require_group};
use crate::BackupError;
use quorate_client::{FinishImportResponse, Group, MemberRole};
use quorate_types::GroupName;
use std::collections::BTreeSet;

/// The maximum number of groups that a warning names.
const LISTED_NAMES_MAX: usize = 10;

/// A group that was restored completely, and has its final name.
#[derive(Clone, Debug, Default)]
pub struct RestoredGroup {
    /// The new group's catalog record, which includes its source.
    pub group: Group,
    /// The number of voting data replicas. For a sharded group, this is the number per range.
    pub replicas: u64,
    /// For a sharded group, the time up to which all ranges are complete, in milliseconds since the Unix epoch.
    pub ranges_until_ms: Option<u64>,
    /// The size of the uploaded state, in bytes.
    pub state_bytes: u64,
    /// The events, consumers and idempotency keys that were copied.
    pub retained: RetainedCounts,
    /// The number of timers that were due when the import began. They fire as soon as the group is not paused.
    pub overdue_timers: u64,
    /// The name under which the replaced group is retained, if it is.
    pub replaced: Option<String>,
    /// Whether the group was paused until its possible partners existed. An undo must do the same.
    pub starts_jointly: bool,
    /// Warnings about risks, and about differences from the source that were not requested.
    pub warnings: Vec<String>,
}

impl RestoredGroup {
    pub(super) fn count_replicas(&mut self, group: &Group) {
        let voters = group.members.iter().filter(|member| member.role() == MemberRole::Voter);
        self.replicas = self.replicas.max(voters.count() as u64);
    }

    pub(super) fn complete(mut self, finished: FinishImportResponse) -> Result<Self, BackupError> {
        let group = require_group(finished.group)?;
        self.count_replicas(&group);
        Ok(Self { group, replaced: Some(finished.replaced).filter(|name| !name.is_empty()), ..self })
    }
}

/// A summary of the changes that a restore made.
#[derive(Clone, Debug, Default)]
pub struct RestoreReport {
    /// The restored groups, ordered by name.
    pub groups: Vec<RestoredGroup>,
    /// The groups that an earlier run restored.
    pub skipped: Vec<GroupName>,
    /// The groups, plugins, tenant quotas and settings that were not restored, by name.
    pub failed: Vec<(String, BackupError)>,
    /// The uploaded plugins, as `tenant/name@version`.
    pub plugins: Vec<String>,
    /// The created tenants.
    pub tenants: Vec<String>,
    /// Descriptions of the restored issuers, message grants and settings of the cluster.
    pub settings: Vec<String>,
    /// The number of imported tokens.
    pub tokens: u64,
    /// Whether the source cluster required tokens, and the target cluster does not.
    pub needs_token_enforcement: bool,
    /// Differences from the backup that do not concern a specific restored group.
    pub warnings: Vec<String>,
}

/// Lists the first names for a warning, and counts the others.
pub(super) fn list_names(names: BTreeSet<String>) -> String {
    let others = names.len().saturating_sub(LISTED_NAMES_MAX);
    let listed = names.into_iter().take(LISTED_NAMES_MAX).collect::<Vec<_>>().join(", ");
    if others == 0 { listed } else { format!("{listed} and {others} more") }
}
