//! Simulates the write buffering, disk syncs and size measurements of store machines, and checks that log
//! compaction loses nothing.

use super::{ApplyInput, Node};
use crate::{
    checks::Invariant, cluster::Simulation, events::Event, faults::FaultKind, network::delay, planted::Bug,
    random::Random,
};
use quorate_consensus::RaftState;
use quorate_node::applying::{LocalSnapshotPolicy, LocalSnapshots};
use quorate_replica::{StateSync, StoreSnapshot, ports::Snapshots};
use quorate_types::{GroupId, Level, MachineKind, MemberRole, NodeId};

const FAILED_SYNCS_PER_MILLE: u64 = 50;
/// The approximate size that the states of store machines reach, so that they cross any lower `bytes_max`
/// during a run.
const STATE_BYTES: u64 = 300;

/// Draws a node's settings for local snapshots. [`Node::snapshot_policy`] adds the cluster's level.
pub(crate) fn draw_snapshot_settings(random: &mut Random) -> LocalSnapshotPolicy {
    let mode = match random.below(10) {
        0..2 => LocalSnapshots::Always,
        2..4 => LocalSnapshots::Never,
        _ => LocalSnapshots::Auto,
    };
    let bytes_max = if random.chance(500) { 0 } else { random.below(STATE_BYTES) };
    LocalSnapshotPolicy { mode, bytes_max, ..LocalSnapshotPolicy::default() }
}

impl Node {
    pub(super) fn snapshot_policy(&self) -> LocalSnapshotPolicy {
        LocalSnapshotPolicy { level: self.stored_level, ..self.snapshot_settings }
    }
}

impl Simulation {
    /// Passes a change of a node's settings or level to its store machines.
    pub(crate) fn announce_snapshot_policy(&mut self, id: NodeId) {
        let policy = self.nodes[&id].snapshot_policy();
        for group in self.stores_on(id) {
            self.enqueue_apply(id, group, ApplyInput::LocalSnapshots(policy));
        }
    }

    /// Returns the groups with a store machine that runs on the node.
    pub(crate) fn stores_on(&self, id: NodeId) -> Vec<GroupId> {
        let replicas = self.nodes[&id].running.iter().flat_map(|running| &running.replicas);
        replicas.filter(|(_, local)| local.kind == MachineKind::Store).map(|(group, _)| *group).collect()
    }

    pub(super) fn set_buffering(&mut self, id: NodeId, group: GroupId, buffers: bool) {
        let Some(local) = self.local_replica(id, group) else { return };
        let commits = local.state.buffered_commits() as u64;
        local.state.set_buffering(buffers);
        self.coverage.buffered_commits_written += commits;
    }

    pub(super) fn begin_sync(&mut self, id: NodeId, group: GroupId, sync: StateSync) {
        let after = delay(&mut self.random.states, self.faults.disk_delay_us_max * 4);
        let (incarnation, bug) = (self.node(id).incarnation, self.settings.bug);
        if let Some(local) = self.local_replica(id, group) {
            if bug == Some(Bug::DiscardBeforeSync) {
                drop(local.snapshots.discard_through(sync.index()));
            }
            assert!(local.pending_sync.replace(sync).is_none(), "a replica runs one sync at a time");
            self.schedule(after, Event::StateSynced { node: id, incarnation, group });
        }
    }

    pub(crate) fn on_state_synced(&mut self, id: NodeId, group: GroupId) {
        let Some(sync) = self.local_replica(id, group).and_then(|local| local.pending_sync.take()) else {
            return;
        };
        let outcome =
            if self.faults.is_enabled(FaultKind::Disk) && self.random.states.chance(FAILED_SYNCS_PER_MILLE) {
                self.coverage.syncs_failed += 1;
                if self.settings.bug == Some(Bug::IgnoreFailedSync) {
                    Ok(())
                } else {
                    Err("the disk fails".to_owned())
                }
            } else {
                self.coverage.state_syncs += 1;
                self.coverage.syncs_after_finalization += u64::from(self.plan.starts_on_old_release);
                sync.run().map_err(|fault| fault.to_string())
            };
        // The sync has deleted snapshots, on which earlier compactions relied.
        if let Some(log_start) = self.nodes[&id].disk.log_start(group) {
            self.check_durable(id, group, log_start);
        }
        self.enqueue_apply(id, group, ApplyInput::StateSynced(outcome));
    }

    pub(super) fn begin_measurement(&mut self, id: NodeId, group: GroupId, state: StoreSnapshot) {
        // The measurement is slow, so that syncs and received snapshots overtake it.
        let after = delay(&mut self.random.states, self.faults.disk_delay_us_max * 100);
        let incarnation = self.node(id).incarnation;
        if let Some(local) = self.local_replica(id, group) {
            assert!(
                local.pending_measurement.replace(state).is_none(),
                "a replica runs one measurement at a time"
            );
            self.schedule(after, Event::StateMeasured { node: id, incarnation, group });
        }
    }

    pub(crate) fn on_state_measured(&mut self, id: NodeId, group: GroupId) {
        let Some(state) = self.local_replica(id, group).and_then(|local| local.pending_measurement.take())
        else {
            return;
        };
        self.coverage.states_measured += 1;
        self.enqueue_apply(
            id,
            group,
            ApplyInput::StateMeasured(state.measure(|_| {}).map_err(|fault| fault.to_string())),
        );
    }

    /// Checks that the entries up to `through` would survive a power failure without the log. Returns whether only the
    /// state holds them.
    pub(super) fn check_durable(&mut self, id: NodeId, group: GroupId, through: u64) -> bool {
        let Some(local) = self.local_replica(id, group) else { return false };
        let synced = local.state.durable_index();
        let node = &self.nodes[&id];
        let saved = node.disk.usable_snapshot(group).unwrap_or(RaftState::BOOTSTRAP.index);
        if through <= saved {
            return false;
        }
        let description = || {
            format!(
                "node {id}, group {group}: the log is compacted through {through}, with a snapshot at {saved} and a \
                 state that is synced through {synced}"
            )
        };
        if through > synced {
            self.checks.violate(Invariant::CompactedIsDurable, description());
        } else if node.stored_level < Level::SYNCED_STATE {
            self.checks.violate(Invariant::RollbackPossible, description());
        }
        true
    }

    /// Describes a replica that could not rebuild a damaged state by itself, although its node's settings
    /// require local snapshots.
    pub(crate) fn missing_local_snapshot(&self, group: GroupId) -> Option<String> {
        self.member_nodes(group).into_iter().find_map(|id| {
            let node = &self.nodes[&id];
            let members = &node.running.as_ref()?.replicas.get(&group)?.applied().configuration.members;
            let is_required = match node.snapshot_settings.mode {
                LocalSnapshots::Always => true,
                LocalSnapshots::Never => false,
                LocalSnapshots::Auto => {
                    members.iter().filter(|member| member.role == MemberRole::Voter).count() == 1
                }
            };
            (is_required && !node.disk.can_rebuild_state(group))
                .then(|| format!("node {id} has no local snapshot"))
        })
    }
}
