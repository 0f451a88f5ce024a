//! How a replica is brought from a node's disk to work: wherever the process ended before, it goes on from
//! there.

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

/// What a node's disk holds of a replica beside its log.
pub trait ReplicaDisk {
    /// The state of a store machine.
    fn state(&self) -> Arc<dyn StateStore>;

    /// The snapshots.
    fn snapshots(&self) -> Arc<dyn Snapshots>;

    /// The committed part of the log.
    fn history(&self) -> Arc<dyn History>;

    /// Removes the snapshots whose last entries do not belong to the log. Gives the indexes of these entries.
    fn remove_foreign(&self, belongs: &dyn Fn(LogPoint) -> bool) -> Result<Vec<u64>, HostFault>;
}

/// What a replica is made of, as the catalog says; of the catalog itself, as the node knows.
#[derive(Clone)]
pub struct ReplicaSpec {
    /// The group.
    pub info: GroupInfo,
    /// The settings that the group was created with. Its state names any later ones.
    pub initial_settings: Arc<GroupSettings>,
    /// How the replica proposes checkpoints while it leads.
    pub checkpoint_mode: CheckpointMode,
    /// The plugin that the state on disk is of, as far as that is known.
    pub plugin: Arc<dyn Plugin>,
    /// The digest of that plugin.
    pub plugin_digest: PluginDigest,
    /// The plugin that the group began with.
    pub initial_plugin: PluginDigest,
    /// The other plugins that are compiled on the node.
    pub plugins: Arc<dyn Plugins>,
    /// The policy on traps that the group began with; 0: it never freezes.
    pub freeze_after_traps: u32,
    /// The state that the group began with, if it began as a range.
    pub range: Option<Arc<RangeState>>,
}

/// A replica that is ready to work.
pub struct OpenedReplica {
    /// The replica.
    pub replica: Replica,
    /// What the shard is to hear, as soon as the replica can take what that leads to.
    pub inputs: Vec<Input>,
    /// The indexes of snapshots that were removed, because they do not belong to the log.
    pub foreign: Vec<u64>,
}

/// Why a replica does not work yet.
#[derive(Debug, thiserror::Error)]
pub enum NotOpened {
    /// This plugin has to be compiled on the node first.
    #[error("it needs the plugin {0}, which is not compiled on this node yet")]
    Lacks(CodeId),
    /// The engine does not take its plugin, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The node has no room for another instance.
    #[error("{}", BlockedOn::Room)]
    NoRoom,
    /// A fault that another attempt may not meet.
    #[error("{0}")]
    Later(ReplicaFault),
    /// A fault that every attempt would meet: another replica has to take the place of this one.
    #[error("{0}")]
    Never(ReplicaFault),
}

impl From<ReplicaFault> for NotOpened {
    fn from(fault: ReplicaFault) -> Self {
        match fault {
            ReplicaFault::PluginMissing { code } => Self::Lacks(code),
            fault if fault.is_no_room() => Self::NoRoom,
            fault if fault.lasts() => Self::Never(fault),
            fault => Self::Later(fault),
        }
    }
}

impl ReplicaSpec {
    /// Whether there is room for the replica on the node. To be asked before anything is read from disk.
    pub fn check_room(&self) -> Result<(), NotOpened> {
        let has_room = self.plugin.kind() == MachineKind::Store || self.plugin.has_room();
        if has_room { Ok(()) } else { Err(NotOpened::NoRoom) }
    }
}

/// The log with which a new replica of a group is created.
///
/// The first replica of an imported group begins after the uploaded snapshot. If that snapshot is missing, the replica
/// fails to open, rather than starting empty.
#[must_use]
pub fn new_log(group: &Group, replica: ReplicaId) -> RaftState {
    if !group.is_founder(replica) {
        return RaftState::joining(group.id, replica);
    }
    let log = RaftState::bootstrap(group.id, replica, group.founders.clone());
    let Some(origin) = group.origin.as_ref().filter(|_| !planted!(ImportFoundsEmpty)) else { return log };
    let (index, term) = (origin.index, origin.term);
    RaftState {
        hard_state: HardState { term, vote: None, commit: index },
        truncated: LogPoint { index, term },
        applied: index,
        ..log
    }
}

/// Opens a replica with this log: from its state or its newest snapshot, whichever has come further and fits
/// the log. What the plugin logs as its state is saved, loaded or migrated goes to `log_sink`.
pub fn open(
    log: RaftState,
    disk: &impl ReplicaDisk,
    spec: ReplicaSpec,
    checkpoints: CheckpointPolicy,
    log_sink: Arc<dyn LogSink>,
) -> Result<OpenedReplica, NotOpened> {
    // Snapshots that were received when the node went down before its log was told: what that holds may be
    // something else.
    let foreign = disk
        .remove_foreign(&|point| continues(&log, point))
        .map_err(|fault| ReplicaFault::Host { doing: "removing snapshots of other logs", fault })?;
    let group = spec.info.id;
    let replica = Replica::open(ReplicaStart {
        initial: beginning(&log, spec.freeze_after_traps, spec.range),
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
        checkpoints,
    })?;
    let (applied, applied_time_ms) = (replica.applied().index, replica.applied().time_ms);
    let mut inputs = vec![Input::Open(Box::new(RaftState { applied, applied_time_ms, ..log }))];
    if let Some(newest) = replica.newest_snapshot()? {
        let AppliedPoint { index, term, .. } = newest.header.point;
        inputs.push(Input::group(group, GroupInput::SnapshotTaken(LogPoint { index, term })));
    }
    Ok(OpenedReplica { replica, inputs, foreign })
}

/// What the shard is to hear of a witness with this log. It has no state that could be behind.
#[must_use]
pub fn open_witness(log: RaftState) -> Input {
    Input::Open(Box::new(RaftState { is_witness: true, applied: log.truncated.index, ..log }))
}

/// Where the replica with this log began: with what its group was founded with, or with nothing, if it has
/// joined later.
fn beginning(log: &RaftState, freeze_after_traps: u32, range: Option<Arc<RangeState>>) -> AppliedPoint {
    if log.truncated != RaftState::BOOTSTRAP && !planted!(JoinsAsFounder) {
        return AppliedPoint::joining();
    }
    let poison = Poison::freezing_after(freeze_after_traps);
    AppliedPoint { poison, range, ..AppliedPoint::initial(log.configuration.clone()) }
}

/// Whether the log goes on from this point: it begins behind it or later, or holds this very entry. What is
/// not in the log any more was committed, and so was every point of a snapshot.
fn continues(log: &RaftState, point: LogPoint) -> bool {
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
    fn a_founder_begins_with_the_members_and_the_policy_on_traps() {
        let founders = vec![Member { replica: REPLICA, node: NodeId(1), role: MemberRole::Voter }];
        let began = beginning(&RaftState::bootstrap(GROUP, REPLICA, founders.clone()), 3, None);
        assert_eq!((began.index, began.configuration.members), (AppliedPoint::FIRST, founders));
        assert_eq!(began.poison, Poison::freezing_after(3));
    }

    #[test]
    fn a_replica_that_joined_begins_with_nothing() {
        assert_eq!(beginning(&RaftState::joining(GROUP, REPLICA), 3, None), AppliedPoint::joining());
    }

    #[test]
    fn a_snapshot_belongs_to_a_log_that_had_its_last_entry() {
        let entry = |index, term| LogEntry { index, term, data: Default::default() };
        let log = LogIndex::of(&[entry(6, 1), entry(7, 2)]).expect("no configuration");
        let log = RaftState { truncated: point(5, 1), log, ..RaftState::joining(GROUP, REPLICA) };
        let belongs = [point(3, 9), point(5, 1), point(6, 1), point(7, 2)];
        assert_eq!(belongs.map(|point| continues(&log, point)), [true; 4]);
        let foreign = [point(5, 2), point(6, 2), point(7, 1), point(8, 2)];
        assert_eq!(foreign.map(|point| continues(&log, point)), [false; 4]);
    }
}
