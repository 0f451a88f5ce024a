//! The records of sharded groups. All require [`Level::RANGES`](quorate_types::Level::RANGES).
//!
//! A range's own log decides which keys it serves. The catalog's range map is updated only when a resharding
//! ends.

use crate::{Group, ImportSource, NewGroup};
use bytes::Bytes;
use quorate_types::{Bounds, GroupId, GroupName, Location, MachineKind, NodeId, Partitioning};
use std::fmt;

/// A logical group whose keys are divided among ranges, each of which is a [`Group`] named `tenant/name:ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardedGroup {
    /// The name, phase, settings and upgrades of the sharded group as a whole. This record has no members,
    /// and shares the ID of the group's original first range.
    pub record: Group,
    pub partitioning: Partitioning,
    pub policy: RangePolicy,
    /// Increases whenever a range is added or removed, or its bounds change.
    pub version: u64,
    /// The range map, sorted by position. It covers every position exactly once.
    pub ranges: Vec<Range>,
    /// The splits and merges in flight. A range is involved in at most one.
    pub reshardings: Vec<Resharding>,
    /// The ranges that own no keys, and are kept for their sessions and events.
    pub retired: Vec<RetiredRange>,
    /// The number of ranges that were deleted or replaced.
    pub removed_count: u64,
    /// The most recently finished reshardings, oldest first.
    pub finished: Vec<FinishedResharding>,
}

impl ShardedGroup {
    /// The range that the map assigns a location to.
    #[must_use]
    pub fn range_of(&self, location: &Location<'_>) -> &Range {
        let above = self.ranges.partition_point(|range| !location.is_below(&range.bounds.start));
        &self.ranges[above.saturating_sub(1)]
    }

    /// Like [`range_of`](Self::range_of), for a position. `before` has the same meaning as in a route.
    #[must_use]
    pub fn range_at(&self, position: &[u8], before: bool) -> &Range {
        let above = self.ranges.partition_point(|range| match range.bounds.start.as_ref() {
            start if before => start < position || position.is_empty(),
            start => start <= position,
        });
        &self.ranges[above.saturating_sub(1)]
    }

    /// Returns a range's entry in the map, or `None` for a retired range or the target of a split in flight.
    #[must_use]
    pub fn range(&self, group: GroupId) -> Option<&Range> {
        self.ranges.iter().find(|range| range.group == group)
    }

    /// A range's upper neighbor in the map.
    #[must_use]
    pub fn upper_neighbor(&self, group: GroupId) -> Option<&Range> {
        self.ranges.iter().skip_while(|range| range.group != group).nth(1)
    }

    /// The resharding of which a range is the source or the target.
    #[must_use]
    pub fn resharding_of(&self, group: GroupId) -> Option<&Resharding> {
        self.reshardings.iter().find(|resharding| resharding.involves(group))
    }

    /// The ranges that may own keys: those of the map, followed by the targets of splits in flight.
    pub fn owners(&self) -> impl Iterator<Item = GroupId> {
        let splits = self.reshardings.iter().filter(|resharding| resharding.goal != ReshardingGoal::Merge);
        self.ranges.iter().map(|range| range.group).chain(splits.map(|split| split.target))
    }

    /// All ranges: the [owners](Self::owners), followed by the retired ones.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.owners().chain(self.retired.iter().map(|retired| retired.group))
    }

    /// The policy with the defaults filled in.
    #[must_use]
    pub fn effective_policy(&self) -> RangePolicy {
        let (set, mut default) = (self.policy, RangePolicy::DEFAULTS);
        if self.record.kind == MachineKind::Memory {
            // Split well below the memory limit: a state takes more memory than its snapshot, and keeps
            // growing during the split.
            default.split_bytes = default.split_bytes.min(self.record.limits.memory_bytes_max / 4);
        }
        let or = |value, default| if value == 0 { default } else { value };
        RangePolicy {
            is_fixed: set.is_fixed,
            split_bytes: or(set.split_bytes, default.split_bytes),
            split_load: or(set.split_load, default.split_load),
            split_after_ms: or(set.split_after_ms, default.split_after_ms),
            merge_after_ms: or(set.merge_after_ms, default.merge_after_ms),
        }
    }
}

/// An entry of a sharded group's map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub group: GroupId,
    /// Never empty.
    pub bounds: Bounds,
    /// Increases whenever the bounds change, and is comparable with the generation in a redirect.
    pub generation: u64,
    /// Whether an operator chose the range's start. If so, the placement driver never merges across that
    /// border.
    pub is_manual: bool,
}

/// The immutable facts that make a [`Group`] a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeOrigin {
    /// The ID of the sharded group that the range belongs to.
    pub sharded: GroupId,
    pub partitioning: Partitioning,
    /// The bounds at the start of the range's log, or `None` if it began as an unsharded group.
    pub initial: Option<Bounds>,
}

/// The thresholds at which the placement driver splits and merges ranges. A threshold of 0 selects the
/// default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangePolicy {
    /// Ranges are split and merged only on request.
    pub is_fixed: bool,
    /// The size above which a range is split.
    pub split_bytes: u64,
    /// A range that uses more CPU time for `split_after_ms` is split. In microseconds per second.
    pub split_load: u64,
    pub split_after_ms: u64,
    /// Neighbors are merged after they have together stayed below a quarter of both thresholds for this long.
    pub merge_after_ms: u64,
}

impl RangePolicy {
    const DEFAULTS: Self = Self {
        is_fixed: false,
        split_bytes: 1 << 30,
        split_load: 500_000,
        split_after_ms: 60_000,
        merge_after_ms: 3_600_000,
    };
}

impl fmt::Display for RangePolicy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { is_fixed, split_bytes, split_load, split_after_ms, merge_after_ms } = self;
        write!(
            formatter,
            "fixed={is_fixed}, split_bytes={split_bytes}, split_millicores={}, \
             split_after_ms={split_after_ms}, merge_after_ms={merge_after_ms}",
            split_load / 1000
        )
    }
}

/// A partial update of a [`RangePolicy`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangePolicyEdit {
    pub is_fixed: Option<bool>,
    pub split_bytes: Option<u64>,
    pub split_load: Option<u64>,
    pub split_after_ms: Option<u64>,
    pub merge_after_ms: Option<u64>,
}

impl RangePolicyEdit {
    /// The updated policy, which the catalog has yet to validate.
    #[must_use]
    pub fn applied_to(self, policy: RangePolicy) -> RangePolicy {
        RangePolicy {
            is_fixed: self.is_fixed.unwrap_or(policy.is_fixed),
            split_bytes: self.split_bytes.unwrap_or(policy.split_bytes),
            split_load: self.split_load.unwrap_or(policy.split_load),
            split_after_ms: self.split_after_ms.unwrap_or(policy.split_after_ms),
            merge_after_ms: self.merge_after_ms.unwrap_or(policy.merge_after_ms),
        }
    }
}

/// A split or a merge: the source moves its highest keys to the target, slice by slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resharding {
    /// A cluster-wide, increasing sequence number.
    pub number: u64,
    pub source: GroupId,
    pub target: GroupId,
    pub goal: ReshardingGoal,
    /// Whether an operator requested the resharding, rather than the placement driver.
    pub is_manual: bool,
    /// Whether the resharding ends after the slice in flight.
    pub is_stopping: bool,
    /// The start time, in milliseconds since the Unix epoch.
    pub started_ms: u64,
}

impl Resharding {
    /// Whether a range is the source or the target.
    #[must_use]
    pub fn involves(&self, group: GroupId) -> bool {
        self.source == group || self.target == group
    }
}

/// The keys that a resharding moves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReshardingGoal {
    /// Moves the keys at and above this position to a new range.
    At(Bytes),
    /// Moves about this many bytes to a new range.
    Bytes(u64),
    /// Moves all keys to the upper neighbor.
    Merge,
}

/// A range that owns no keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetiredRange {
    pub group: GroupId,
    /// The time of retirement, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// A resharding that reached its goal, was stopped, or failed. The keys that it moved stay in the target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedResharding {
    pub resharding: Resharding,
    /// The end time, in milliseconds since the Unix epoch.
    pub ended_ms: u64,
    pub moved_bytes: u64,
    pub failure: Option<FailureRecord>,
}

/// Why a resharding failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureRecord {
    pub is_key_too_large: bool,
    pub cause: String,
}

/// The parameters of a sharded group to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSharded {
    pub partitioning: Partitioning,
    pub policy: RangePolicy,
    /// Sorted by position, with retired ranges last. The ranges get consecutive IDs, and the sharded group
    /// takes the first range's settings.
    pub ranges: Vec<NewRange>,
}

/// A range of a [`NewSharded`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRange {
    /// The range's parameters. The name is that of the sharded group.
    pub group: NewGroup,
    /// `None` for a retired range.
    pub bounds: Option<Bounds>,
    pub generation: u64,
    pub is_manual: bool,
}

/// The parameters of a sharded group to import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewShardedImport {
    pub sharded: NewSharded,
    /// One source per range, in the same order.
    pub sources: Vec<ImportSource>,
    /// Whether the import may replace the group that currently has the name.
    pub replace: bool,
    /// Whether the group stays paused afterwards.
    pub paused: bool,
}

/// The nodes of a new range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeNodes {
    /// The voters that store data. The first is the intended leader.
    pub voters: Vec<NodeId>,
    pub witnesses: Vec<NodeId>,
}

/// The report that a resharding has ended, with its final border. It is sent once the target can adopt no
/// further slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReshardingEnd {
    pub source: GroupId,
    /// The number of the resharding.
    pub number: u64,
    /// The lowest position that the target owns, or `None` if it owns no keys.
    pub border: Option<Bytes>,
    /// The generation of `border`.
    pub generation: u64,
    pub moved_bytes: u64,
    pub failure: Option<FailureRecord>,
}

/// A change of a sharded group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RangeChange {
    /// Creates a sharded group and all its ranges. Replies with its record.
    Create(NewSharded),
    /// Like `Create`, but the group is detached, and its ranges wait for their states. A
    /// [`FinishImport`](crate::LifecycleChange::FinishImport) with the record's name publishes all ranges
    /// atomically.
    BeginImport(Box<NewShardedImport>),
    /// Converts an unsharded group to a sharded group with one ordered range, and updates the sharding
    /// policy.
    Shard { name: GroupName, edit: RangePolicyEdit },
    /// Starts a split or a merge, unless the range's entry in the map has another generation. A merge needs no nodes.
    Begin { range: GroupName, generation: u64, goal: ReshardingGoal, nodes: RangeNodes },
    /// Stops the resharding of a range, or all those of a sharded group.
    Stop(GroupName),
    /// Ends a resharding, and updates the map. Ignored unless it is in flight.
    Finish(ReshardingEnd),
    /// Records a border that the catalog lost in its recovery: `target` has adopted the source's keys from there on.
    RestoreBorder { source: GroupId, target: GroupId, border: Bytes, generation: u64 },
    /// Deletes a retired range.
    Remove(GroupId),
    /// Discards a range with all its data, and replaces it with an empty one.
    Replace { range: GroupName, nodes: RangeNodes },
}
