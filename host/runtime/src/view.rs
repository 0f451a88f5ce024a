//! Plain request and status types of the node's interface. They are independent of the wire format, and no
//! component keeps its state in them.

use crate::RequestError;
use bytes::Bytes;
use quorate_catalog::{Alarm, ImportOrigin, Phase, RangePolicy, ShardedGroup, Upgrade};
pub use quorate_node::{
    LeaderTerm,
    applying::{AppliedCommand, SnapshotTaken},
    control::ReplicaState,
    requests::Consistency,
};
use quorate_replica::{
    TrappedTimer,
    ports::{GroupLimits, Outcome, Poison},
};
use quorate_types::{
    CheckpointMode, CodeId, ExecutionVersion, GroupId, GroupName, GroupPlacement, Labels, MachineKind,
    Member, NodeId, Partitioning, PluginDigest, PluginReference, ReplicaId,
};
use std::{path::PathBuf, sync::Arc, time::SystemTime};

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResult {
    /// The applied index of the state that the query read.
    pub applied: u64,
    /// The plugin's reply, rejection or trap.
    pub outcome: Outcome,
    /// The fuel consumed.
    pub fuel: u64,
}

/// A request to create a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroup {
    pub name: GroupName,
    /// The plugin version that the group runs.
    pub plugin: PluginReference,
    /// The number of data replicas. `None` means three minus the number of witnesses, or fewer if the cluster
    /// has fewer nodes.
    pub replicas: Option<usize>,
    /// The nodes for the data replicas. If empty, the cluster chooses them.
    pub nodes: Vec<NodeId>,
    /// The number of witnesses, in addition to the data replicas.
    pub witnesses: usize,
    /// The nodes for the witnesses. If empty, the cluster chooses them.
    pub witness_nodes: Vec<NodeId>,
    /// The group's placement preferences. If the request names any node, the group is also pinned: its
    /// replicas are not moved for balancing.
    pub placement: GroupPlacement,
    /// The resource limits of the group's plugin.
    pub limits: GroupLimits,
    /// The names of the limits that the request omits. The plugin determines the defaults of some of them.
    pub omitted_limits: Vec<&'static str>,
    /// The number of consecutive trapped commands that freezes the group. 0 disables freezing.
    pub freeze_after_traps: u32,
    /// How the group takes checkpoints.
    pub checkpoints: CheckpointMode,
    /// Set for a sharded group. The other fields then apply to each range.
    pub sharding: Option<Sharding>,
}

/// The initial ranges of a sharded group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharding {
    pub partitioning: Partitioning,
    /// The positions in the key space at which the second and later ranges start. They are in ascending
    /// order, and none is an empty byte string.
    pub boundaries: Vec<Bytes>,
    pub policy: RangePolicy,
}

impl Sharding {
    /// Returns the boundaries that divide the hash space into `ranges` equal ranges.
    #[must_use]
    pub fn hashed_boundaries(ranges: u32) -> Vec<Bytes> {
        let boundary = |index| ((u128::from(index) << u64::BITS) / u128::from(ranges)).to_be_bytes();
        (1..ranges).map(|index| Bytes::copy_from_slice(&boundary(index)[size_of::<u64>()..])).collect()
    }
}

/// A group's catalog record, with its status as known to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    pub id: GroupId,
    pub name: GroupName,
    /// The plugin version that the group runs.
    pub plugin: PluginReference,
    /// The hash of the plugin's file.
    pub digest: PluginDigest,
    /// Whether the plugin keeps its state in the on-disk store (a store machine) or in its own memory (a
    /// memory machine).
    pub kind: MachineKind,
    /// The version of the execution rules, such as fuel costs, under which the plugin runs.
    pub execution: ExecutionVersion,
    /// The fingerprint of the WebAssembly engine and settings that a node must have to hold a data replica,
    /// or `None` if any node can hold one.
    pub required_engine: Option<String>,
    /// The resource limits of the group's plugin.
    pub limits: GroupLimits,
    /// How the group takes checkpoints.
    pub checkpoints: CheckpointMode,
    /// Alarms about replicas that were found to be faulty, oldest first.
    pub alarms: Vec<Alarm>,
    /// Set while a replica of the group cannot take snapshots.
    pub snapshot_failure: Option<SnapshotFailureView>,
    /// The alarms of the nodes that hold the group's members.
    pub node_alarms: Vec<(NodeId, String)>,
    /// Whether the group is paused, and refuses commands and queries.
    pub is_paused: bool,
    /// The group's lifecycle phase, which determines whether it is in service.
    pub phase: Phase,
    /// The group's source, if it was restored or forked.
    pub origin: Option<ImportOrigin>,
    /// The number of recoveries from quorum loss.
    pub epoch: u64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The group's replicas and their nodes, as of the last completed membership change.
    pub members: Vec<Member>,
    /// The group's placement preferences.
    pub placement: GroupPlacement,
    /// The number of membership changes requested so far.
    pub member_changes_requested: u64,
    /// The membership change in progress, if any.
    pub pending_member_change: Option<MembersChangeView>,
    /// The number of upgrades requested so far.
    pub upgrades_requested: u64,
    /// The most recent upgrades, oldest first.
    pub upgrades: Vec<Upgrade>,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The replica on this node, if any.
    pub local: Option<ReplicaView>,
    /// Set for a sharded group as a whole, which has neither members nor a leader.
    pub sharded: Option<Arc<ShardedGroup>>,
}

/// A replica's failure to take snapshots. The group's log grows until a snapshot succeeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFailureView {
    /// The node that holds the replica.
    pub node: NodeId,
    pub replica: ReplicaId,
    /// The most recent error. It is the plugin's own message if the plugin caused it.
    pub reason: String,
    /// The time of the first failure, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// A membership change in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersChangeView {
    /// The members after the change.
    pub target: Vec<Member>,
    /// When the change was requested, in milliseconds since the Unix epoch.
    pub started_ms: u64,
}

/// A replica's current Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaRole {
    Leader,
    Follower,
    /// Campaigns for leadership.
    Candidate,
    /// Receives the log but does not vote.
    Learner,
    /// Votes but holds no state.
    Witness,
}

/// The status of a replica, as reported by its own node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaView {
    pub group: GroupId,
    pub replica: ReplicaId,
    /// The node that holds the replica.
    pub node: NodeId,
    /// The replica's lifecycle state.
    pub state: ReplicaState,
    /// Whether the replica hibernates: its group is idle, and does no work until a request wakes it.
    pub is_hibernating: bool,
    pub role: ReplicaRole,
    /// The replica's current Raft term.
    pub term: u64,
    /// The leader of the current term, if known.
    pub leader: Option<Member>,
    /// The highest index that the replica knows to be committed.
    pub commit: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The first index in the replica's log.
    pub log_first: u64,
    /// The last index in the replica's log.
    pub log_last: u64,
    /// The size of the data in the log. Set only when a single group is described, because it requires
    /// reading the whole log.
    pub log_bytes: Option<u64>,
    /// The number of plugin log lines dropped by rate limiting since the replica was opened.
    pub log_lines_dropped: u64,
    /// The directories with diagnostic data of this group's faulty replicas. Set only when a single group is
    /// described.
    pub evidence_paths: Vec<PathBuf>,
    /// The index of the newest snapshot or of the state last flushed to disk, or 0 if there is neither.
    pub snapshot_index: u64,
    /// The state's size at its last snapshot or measurement, in bytes.
    pub snapshot_bytes: u64,
    /// The rolling digest of everything applied up to `applied`. Replicas with equal state have equal
    /// digests.
    pub digest: Bytes,
    /// The most recent leader changes that this replica's plugin was notified of, oldest first.
    pub leaders_seen: Vec<LeaderTerm>,
    /// The number of open sessions.
    pub sessions: u64,
    /// The total size of the replies that the sessions retain, in bytes.
    pub sessions_reply_bytes: u64,
    /// The retained events, or `None` if the group does not retain events.
    pub retained_events: Option<RetainedEventsView>,
    /// The number of retained idempotency keys.
    pub idempotency_keys: u64,
    /// The size of the idempotency keys and their outcomes, in bytes.
    pub idempotency_bytes: u64,
    /// The number of timers that are set and have not fired.
    pub timers_pending: u64,
    /// When the next timer is due, in milliseconds since the Unix epoch.
    pub timer_next_ms: Option<u64>,
    /// Timers whose last firing trapped.
    pub trapped_timers: Vec<TrappedTimer>,
    /// The replication progress of each member. Only the leader knows it.
    pub members: Vec<MemberView>,
    /// What blocks the current membership change. Empty if none is in progress, or this replica is not the
    /// leader.
    pub member_change_blocker: String,
    /// The plugin code in use as of the applied index, or `None` while the replica is not open.
    pub plugin: Option<CodeId>,
    /// The version of the state's format, as declared by the plugin.
    pub state_version: u32,
    /// What blocks the current upgrade. Empty if none is in progress, or this replica is not the leader.
    pub upgrade_blocker: String,
    /// The state of the protection that freezes the group after repeated traps.
    pub poison: Poison,
}

/// A member of a group, as the group's leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberView {
    pub member: Member,
    /// Whether the leader has had recent contact with the member.
    pub alive: bool,
    /// The highest index up to which the member's log matches the leader's.
    pub matched: u64,
    /// The number of entries by which the member trails the leader.
    pub lag: u64,
    /// Whether the member is waiting for a snapshot.
    pub awaits_snapshot: bool,
    /// The member's leader priority.
    pub priority: u32,
}

/// The result of a leadership transfer. `from` equals `to` if the target was already the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadershipTransferResult {
    /// The previous leader's node.
    pub from: NodeId,
    /// The new leader's node.
    pub to: NodeId,
    /// The new leader's term.
    pub term: u64,
}

/// The result of recovering a group with its surviving replicas after quorum loss.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryResult {
    /// The number of recoveries of the group so far.
    pub epoch: u64,
    /// The members after the recovery.
    pub members: Vec<Member>,
}

/// A node's catalog record, with its status as known to this node.
#[derive(Clone, Debug)]
pub struct NodeView {
    pub id: NodeId,
    /// The node's network address.
    pub address: String,
    /// Identifies the node's WebAssembly engine and those of its settings that must match for replicas to
    /// agree.
    pub engine_fingerprint: String,
    /// The number of replicas that the catalog has placed on the node, excluding the catalog's own.
    pub replicas: usize,
    /// Whether this node has had recent contact with the described node.
    pub reachable: bool,
    /// When this node lost its connection to the described node. `None` if that node is reachable, or has
    /// never been reachable since this node started.
    pub last_contact: Option<SystemTime>,
    /// The node's status in the catalog, which determines whether it may receive replicas.
    pub status: quorate_catalog::NodeStatus,
    /// Whether the placement driver should move the node's replicas away.
    pub is_drain_requested: bool,
    /// The node's effective labels.
    pub labels: Labels,
    /// Whether a recovery of the catalog has excluded the node for good.
    pub is_excluded: bool,
    /// Why the node is not participating in the cluster, as far as this node knows.
    pub failure: Option<RequestError>,
    /// Problems that need an operator's attention, such as a wrong wall clock.
    pub alarms: Vec<String>,
    /// Whether the node's wall clock is known to be wrong. It then leads only groups that no other node can
    /// lead.
    pub is_clock_wrong: bool,
}

/// The status of this node.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The cluster's name.
    pub cluster: String,
    pub node: NodeId,
    /// The node's network address.
    pub address: String,
    /// The format version of the data directory.
    pub data_format: u32,
    /// Whether the node is registered in the catalog.
    pub registered: bool,
    /// Why the node is not participating: its disk failed, or its data directory is lost. `None` if it
    /// participates.
    pub failure: Option<RequestError>,
    /// Problems that need an operator's attention, such as a wrong wall clock.
    pub alarms: Vec<String>,
    /// The leader of the catalog, as far as this node knows.
    pub catalog_leader: Option<NodeId>,
    /// The node's replicas, ordered by group, with the catalog's first.
    pub replicas: Vec<ReplicaView>,
}

/// A summary of the events that a replica retains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetainedEventsView {
    pub events: u64,
    pub bytes: u64,
    /// The time of the oldest event, in milliseconds since the Unix epoch.
    pub oldest_ms: Option<u64>,
    pub consumers: u64,
    /// The size of the events that the slowest consumer has not acknowledged.
    pub pending_bytes: u64,
}
