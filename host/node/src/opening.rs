//! Opens a replica from a node's disk, so that it resumes wherever the previous process stopped.

use crate::{applying::BlockedOn, planted::planted};
use quorate_catalog::Group;
use quorate_consensus::{GroupInput, HardState, Input, LogPoint, RaftState};
use quorate_replica::{
    CheckpointPolicy, Replica, ReplicaFault, ReplicaStart,
    ports::{
        AppliedPoint, GroupInfo, History, HostFault, LogSink, Plugin, Plugins, Poison, Snapshots, StateStore,
    },
};
use quorate_types::{
    CheckpointMode, CodeId, GroupSettings, MachineKind, PluginDigest, RangeState, ReplicaId,
};
use std::{cmp::Ordering, sync::Arc};

/// A replica's storage on a node's disk, other than its Raft state.
pub trait ReplicaDisk {
    /// Returns the store that holds a store machine's state.
    fn state(&self) -> Arc<dyn StateStore>;

    /// Returns the replica's snapshot store.
    fn snapshots(&self) -> Arc<dyn Snapshots>;

    /// Returns a reader for the committed part of the log.
    fn history(&self) -> Arc<dyn History>;

    /// Removes the snapshots whose last entry does not belong to the log, and returns their indexes.
    fn remove_foreign_snapshots(&self, belongs: &dyn Fn(LogPoint) -> bool) -> Result<Vec<u64>, HostFault>;
}

/// The settings and plugins with which a replica is opened. They come from the catalog or, for the catalog
/// group itself, from the node.
#[derive(Clone)]
pub struct ReplicaSpec {
    pub info: GroupInfo,
    /// The settings that the group was created with. Any later settings are recorded in its state.
    pub initial_settings: Arc<GroupSettings>,
    /// Whether the checkpoints that the replica proposes as the leader run inline or in the background.
    pub checkpoint_mode: CheckpointMode,
    /// The plugin that the state on disk requires, as far as that is known.
    pub plugin: Arc<dyn Plugin>,
    /// The digest of `plugin`.
    pub plugin_digest: PluginDigest,
    /// The plugin that the group was created with.
    pub initial_plugin: PluginDigest,
    /// Looks up the other plugins that are compiled on the node.
    pub plugins: Arc<dyn Plugins>,
    /// The number of consecutive traps after which the group freezes (refuses commands), as set at its
    /// creation. 0 means never.
    pub freeze_after_traps: u32,
    /// The initial state of the group's key range, if it was created as a range of a sharded group.
    pub range: Option<Arc<RangeState>>,
}

/// A replica that has been opened, and is ready to run.
pub struct OpenedReplica {
    pub replica: Replica,
    /// The inputs for the Raft worker. Send them only once the replica is ready to receive the resulting
    /// work.
    pub inputs: Vec<Input>,
    /// The indexes of the snapshots that were removed because they do not belong to the log.
    pub foreign_snapshots: Vec<u64>,
}

/// The reason why a replica could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaOpenError {
    /// The replica needs this plugin, which must first be compiled on the node.
    #[error("it needs the plugin {0}, which is not compiled on this node yet")]
    PluginMissing(CodeId),
    /// The engine refused the replica's plugin, with this message.
    #[error("{0}")]
    PluginRefused(String),
    /// The node has no capacity for another plugin instance.
    #[error("{}", BlockedOn::InstanceCapacity)]
    NoCapacity,
    /// A fault that a retry may avoid.
    #[error("{0}")]
    Transient(ReplicaFault),
    /// A fault that every attempt would hit, so the replica must be replaced.
    #[error("{0}")]
    Permanent(ReplicaFault),
}

impl From<ReplicaFault> for ReplicaOpenError {
    fn from(fault: ReplicaFault) -> Self {
        match fault {
            ReplicaFault::PluginMissing { code } => Self::PluginMissing(code),
            fault if fault.is_out_of_capacity() => Self::NoCapacity,
            fault if fault.is_permanent() => Self::Permanent(fault),
            fault => Self::Transient(fault),
        }
    }
}

impl ReplicaSpec {
    /// Checks that the node has instance capacity for the replica. Call it before reading anything from disk.
    pub fn check_capacity(&self) -> Result<(), ReplicaOpenError> {
        let has_capacity = self.plugin.kind() == MachineKind::Store || self.plugin.has_capacity();
        if has_capacity { Ok(()) } else { Err(ReplicaOpenError::NoCapacity) }
    }
}

/// Returns the initial log of a new replica of `group`.
///
/// The first replica of an imported group starts after the uploaded snapshot. If that snapshot is missing,
/// the replica fails to open, rather than starting empty.
#[must_use]
pub fn new_log(group: &Group, replica: ReplicaId) -> RaftState {
    if !group.is_initial_member(replica) {
        return RaftState::joining(group.id, replica);
    }
    let log = RaftState::bootstrap(group.id, replica, group.initial_members.clone());
    let Some(origin) = group.origin.as_ref().filter(|_| !planted!(ImportStartsEmpty)) else { return log };
    let (index, term) = (origin.index, origin.term);
    RaftState {
        hard_state: HardState { term, vote: None, commit: index },
        truncated: LogPoint { index, term },
        applied: index,
        ..log
    }
}

/// Opens a replica with this log, from its state or its newest snapshot, whichever is more recent and matches
/// the log. The plugin's log output during a save, load or migration goes to `log_sink`.
pub fn open(
    log: RaftState,
    disk: &impl ReplicaDisk,
    spec: ReplicaSpec,
    checkpoint_policy: CheckpointPolicy,
    log_sink: Arc<dyn LogSink>,
) -> Result<OpenedReplica, ReplicaOpenError> {
    // The node may have crashed after it received a snapshot, but before the log recorded that. The log may
    // then conflict with the snapshot.
    let foreign_snapshots = disk
        .remove_foreign_snapshots(&|point| is_consistent_with(&log, point))
        .map_err(|fault| ReplicaFault::Host { operation: "removing snapshots of other logs", fault })?;
    let group = spec.info.id;
    let replica = Replica::open(ReplicaStart {
        initial: initial_point(&log, spec.freeze_after_traps, spec.range),
        state: disk.state(),
        snapshots: disk.snapshots(),
        history: disk.history(),
        log_sink,
        group: spec.info,
        limits: spec.initial_settings.limits.clone(),
        initial_settings: spec.initial_settings,
        plugin: spec.plugin,
        plugin_digest: spec.plugin_digest,
        initial_plugin: spec.initial_plugin,
        plugins: spec.plugins,
        checkpoint_policy,
    })?;
    let (applied, applied_time_ms) = (replica.applied().index, replica.applied().time_ms);
    let mut inputs = vec![Input::Open(Box::new(RaftState { applied, applied_time_ms, ..log }))];
    if let Some(newest) = replica.newest_snapshot()? {
        let AppliedPoint { index, term, .. } = newest.header.point;
        inputs.push(Input::group(group, GroupInput::SnapshotTaken(LogPoint { index, term })));
    }
    Ok(OpenedReplica { replica, inputs, foreign_snapshots })
}

/// Returns the Raft worker input that opens a witness with this log. A witness has no state that could lag
/// behind the log.
#[must_use]
pub fn open_witness(log: RaftState) -> Input {
    Input::Open(Box::new(RaftState { is_witness: true, applied: log.truncated.index, ..log }))
}

/// Returns the replica's starting point: the group's initial state for an initial member, or an empty point
/// for a replica that joined later.
fn initial_point(log: &RaftState, freeze_after_traps: u32, range: Option<Arc<RangeState>>) -> AppliedPoint {
    if log.truncated != RaftState::BOOTSTRAP && !planted!(JoinsAsInitialMember) {
        return AppliedPoint::joining();
    }
    let poison = Poison::freezing_after(freeze_after_traps);
    AppliedPoint { poison, range, ..AppliedPoint::initial(log.configuration.clone()) }
}

/// Returns whether the log is consistent with a snapshot at `point`: the log starts at or after the point, or
/// contains that exact entry. Compacted entries and snapshot points are both committed, so they cannot
/// conflict.
fn is_consistent_with(log: &RaftState, point: LogPoint) -> bool {
    match point.index.cmp(&log.truncated.index) {
        Ordering::Less => true,
        Ordering::Equal => point.term == log.truncated.term,
        Ordering::Greater => {
            let last = log.log.last().map_or(0, |last| last.index);
            point.index <= last && log.log.term(point.index) == Some(point.term)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::{LogEntry, LogIndex};
    use quorate_types::{GroupId, Member, MemberRole, NodeId};

    const GROUP: GroupId = GroupId(7);
    const REPLICA: ReplicaId = ReplicaId(1);

    fn point(index: u64, term: u64) -> LogPoint {
        LogPoint { index, term }
    }

    #[test]
    fn initial_member_starts_with_the_member_list_and_the_limit_on_consecutive_traps() {
        let initial_members = vec![Member { replica: REPLICA, node: NodeId(1), role: MemberRole::Voter }];
        let start = initial_point(&RaftState::bootstrap(GROUP, REPLICA, initial_members.clone()), 3, None);
        assert_eq!((start.index, start.configuration.members), (AppliedPoint::FIRST, initial_members));
        assert_eq!(start.poison, Poison::freezing_after(3));
    }

    #[test]
    fn joining_replica_starts_empty() {
        assert_eq!(initial_point(&RaftState::joining(GROUP, REPLICA), 3, None), AppliedPoint::joining());
    }

    #[test]
    fn snapshot_is_consistent_with_log_only_if_the_log_contained_its_last_entry() {
        let entry = |index, term| LogEntry { index, term, data: Default::default() };
        let log = LogIndex::from_entries(&[entry(6, 1), entry(7, 2)]).expect("no configuration");
        let log = RaftState { truncated: point(5, 1), log, ..RaftState::joining(GROUP, REPLICA) };
        let belongs = [point(3, 9), point(5, 1), point(6, 1), point(7, 2)];
        assert_eq!(belongs.map(|point| is_consistent_with(&log, point)), [true; 4]);
        let foreign_snapshots = [point(5, 2), point(6, 2), point(7, 1), point(8, 2)];
        assert_eq!(foreign_snapshots.map(|point| is_consistent_with(&log, point)), [false; 4]);
    }
}
