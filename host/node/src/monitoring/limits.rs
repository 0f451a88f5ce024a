//! Detects groups that are close to a limit at which they stop accepting some commands.

use super::is_nearly_full;
use quorate_replica::{
    StoredSize,
    ports::{AppliedPoint, GroupLimits},
    tables::Tables,
};
use quorate_types::{Level, MachineKind};

/// A group limit that usage can grow into. Limits on a single call are not among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    IdempotencyKeys,
    IdempotencyBytes,
    Sessions,
    SessionReplyBytes,
    Timers,
    MemoryBytes,
    SnapshotBytes,
}

impl Limit {
    pub const ALL: [Self; 7] = [
        Self::IdempotencyKeys,
        Self::IdempotencyBytes,
        Self::Sessions,
        Self::SessionReplyBytes,
        Self::Timers,
        Self::MemoryBytes,
        Self::SnapshotBytes,
    ];

    /// Returns the limit's name in [`GroupLimits`].
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::IdempotencyKeys => "idempotency_keys_max",
            Self::IdempotencyBytes => "idempotency_bytes_max",
            Self::Sessions => "sessions_max",
            Self::SessionReplyBytes => "sessions_reply_bytes_max",
            Self::Timers => "timers_max",
            Self::MemoryBytes => "memory_bytes_max",
            Self::SnapshotBytes => "snapshot_bytes_max",
        }
    }

    /// Describes the consequence of reaching the limit.
    pub(super) fn effect(self) -> &'static str {
        match self {
            Self::IdempotencyKeys | Self::IdempotencyBytes => "new idempotency keys are refused",
            Self::Sessions => "new sessions are refused",
            Self::SessionReplyBytes => "commands in sessions are refused",
            Self::Timers => "commands that add a timer trap",
            Self::MemoryBytes => "commands that need more memory trap",
            Self::SnapshotBytes => "snapshots fail",
        }
    }

    /// Returns the highest value to which this kind of machine can set the limit, in a cluster at `level`.
    pub(super) fn upper_bound(self, kind: MachineKind, level: Level) -> u64 {
        let bounds = GroupLimits::bounds_for(kind, level).find(|(name, _)| *name == self.name());
        bounds.map_or(0, |(_, bounds)| *bounds.end())
    }
}

/// A limit of which a group uses at least 80%.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitUsage {
    pub limit: Limit,
    pub used: u64,
    pub max: u64,
}

/// Returns the limits that a replica is close to or has reached.
#[must_use]
pub fn near_limits(
    point: &AppliedPoint,
    limits: &GroupLimits,
    size: StoredSize,
    wall_ms: u64,
) -> Vec<LimitUsage> {
    let Tables { keys, sessions, .. } = &point.tables;
    let saved_bytes = if size.follows_entries { 0 } else { size.plugin_bytes };
    let usage = |limit: Limit| {
        let max = limits.get(limit.name())?;
        let near = |used| is_nearly_full(used, max).then_some(used);
        // Leaving out expired records takes a scan, so it is done only near the limit.
        let used = match limit {
            Limit::IdempotencyKeys => near(keys.highest_usage().0).map(|_| keys.unexpired(wall_ms).0)?,
            Limit::IdempotencyBytes => near(keys.highest_usage().1).map(|_| keys.unexpired(wall_ms).1)?,
            Limit::Sessions => near(sessions.len()).map(|_| sessions.unexpired(wall_ms))?,
            Limit::SessionReplyBytes => {
                near(sessions.reply_bytes()).filter(|_| sessions.unexpired(wall_ms) > 0)?
            }
            Limit::Timers => point.timers.len() as u64,
            // The last snapshot stands in for a machine that has not run since it was opened.
            Limit::MemoryBytes => size.memory_bytes.max(saved_bytes),
            Limit::SnapshotBytes => saved_bytes,
        };
        near(used).map(|used| LimitUsage { limit, used, max })
    };
    Limit::ALL.into_iter().filter_map(usage).collect()
}
