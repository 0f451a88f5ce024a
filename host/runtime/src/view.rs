//! What a node tells of itself and takes from its callers, as plain values: of the wire they know nothing, and no part
//! of the node keeps its state in them.

use crate::RequestError;
use bytes::Bytes;
use quorate_catalog::{Alarm, Origin, Phase, RangePolicy, ShardedGroup, Upgrade};
pub use quorate_node::{
    TermOfLeader,
    applying::{SnapshotTaken, Submitted},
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

/// A query that was answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queried {
    /// The index up to which the state it saw was applied.
    pub applied: u64,
    /// What it came to.
    pub outcome: Outcome,
    /// The fuel it cost; a trap is charged the whole budget.
    pub fuel: u64,
}

/// A group to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroup {
    /// Its name.
    pub name: GroupName,
    /// What it runs.
    pub plugin: PluginReference,
    /// How many voters with data it has; none: three less the witnesses, or fewer when there are fewer nodes.
    pub replicas: Option<usize>,
    /// The nodes that hold them; empty: the cluster chooses.
    pub nodes: Vec<NodeId>,
    /// How many witnesses it has beside them.
    pub witnesses: usize,
    /// The nodes that hold those; empty: the cluster chooses.
    pub witness_nodes: Vec<NodeId>,
    /// Its placement preferences. Naming any node also pins the group.
    pub placement: GroupPlacement,
    /// What the plugin may use in it.
    pub limits: GroupLimits,
    /// Whether the request omits `timer_retry_ms_max`, so that the plugin's preference applies.
    pub plugin_chooses_timer_retries: bool,
    /// It freezes once so many commands have trapped in a row; 0: never.
    pub freeze_after_traps: u32,
    /// How its checkpoints are taken.
    pub checkpoints: CheckpointMode,
    /// Set for a sharded group. The other fields then apply to each range.
    pub sharding: Option<Sharding>,
}

/// The initial ranges of a sharded group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharding {
    pub partitioning: Partitioning,
    /// The positions at which the second and later ranges start: ascending, and not empty.
    pub borders: Vec<Bytes>,
    pub policy: RangePolicy,
}

impl Sharding {
    /// The borders between this many equally wide ranges of a hashed group.
    #[must_use]
    pub fn hashed_borders(ranges: u32) -> Vec<Bytes> {
        let border = |place| ((u128::from(place) << u64::BITS) / u128::from(ranges)).to_be_bytes();
        (1..ranges).map(|place| Bytes::copy_from_slice(&border(place)[size_of::<u64>()..])).collect()
    }
}

/// A group as the catalog has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// Its number.
    pub id: GroupId,
    /// Its name.
    pub name: GroupName,
    /// What it runs.
    pub plugin: PluginReference,
    /// The digest of what it runs.
    pub digest: PluginDigest,
    /// Where its machines keep their state.
    pub kind: MachineKind,
    /// The rules under which its plugin runs.
    pub execution: ExecutionVersion,
    /// The engine fingerprint that a node needs to hold a replica with data; none if any node can.
    pub required_engine: Option<String>,
    /// What the plugin may use in it.
    pub limits: GroupLimits,
    /// How its checkpoints are taken.
    pub checkpoints: CheckpointMode,
    /// Replicas that were found to be of no use, the newest last.
    pub alarms: Vec<Alarm>,
    /// Why no snapshot of it can be taken, if none can.
    pub snapshot_failure: Option<SnapshotFailureView>,
    /// What an operator should look at on the nodes that hold its members.
    pub node_alarms: Vec<(NodeId, String)>,
    /// Whether it takes no commands and no queries for now.
    pub is_paused: bool,
    /// Whether it is in service.
    pub phase: Phase,
    /// Set if it was restored or forked.
    pub origin: Option<Origin>,
    /// The number of recoveries from quorum loss.
    pub epoch: u64,
    /// The time of its creation, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Its replicas and where they are, as of the last change that was brought about.
    pub members: Vec<Member>,
    /// Its placement preferences.
    pub placement: GroupPlacement,
    /// How many changes of its members were asked for.
    pub changes: u64,
    /// The last of them, until it is brought about.
    pub change: Option<MembersChangeView>,
    /// How many upgrades were asked for.
    pub upgrades_asked: u64,
    /// The last of them, the newest last.
    pub upgrades: Vec<Upgrade>,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The replica on this node, when there is one.
    pub local: Option<ReplicaView>,
    /// Set for a sharded group as a whole, which has neither members nor a leader.
    pub sharded: Option<Arc<ShardedGroup>>,
}

/// Why no snapshot of a replica can be taken: the log of its group grows until one can.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFailureView {
    /// Its node.
    pub node: NodeId,
    /// Its number.
    pub replica: ReplicaId,
    /// What went wrong the last time, in the plugin's own words if it was the plugin's doing.
    pub why: String,
    /// When that was so for the first time, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// A change of a group's members that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersChangeView {
    /// The members from then on.
    pub wanted: Vec<Member>,
    /// When it was asked for, in milliseconds since the Unix epoch.
    pub began_ms: u64,
}

/// What a replica is to its group at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaRole {
    /// It leads.
    Leader,
    /// It follows.
    Follower,
    /// It asks to lead.
    Candidate,
    /// It follows and does not vote.
    Learner,
    /// It votes and holds no state.
    Witness,
}

/// One replica, seen from its own node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaView {
    /// Its group.
    pub group: GroupId,
    /// Its number.
    pub replica: ReplicaId,
    /// The node that holds it.
    pub node: NodeId,
    /// Whether it works.
    pub state: ReplicaState,
    /// Whether it sleeps: nothing happens in its group, which costs nothing until something does.
    pub asleep: bool,
    /// What it is to its group.
    pub role: ReplicaRole,
    /// The term it is in.
    pub term: u64,
    /// The leader of that term, when known.
    pub leader: Option<Member>,
    /// The last committed index it knows of.
    pub commit: u64,
    /// The last index it applied.
    pub applied: u64,
    /// The first index its log holds.
    pub log_first: u64,
    /// The last index its log holds.
    pub log_last: u64,
    /// How many bytes of data its log holds; known only where one group is described, since all of it is
    /// read.
    pub log_bytes: Option<u64>,
    /// Log lines of its plugin that were dropped since it was opened, because they were too many.
    pub log_lines_dropped: u64,
    /// Where something of replicas of its group is kept that were of no use; only where one group is
    /// described.
    pub evidence: Vec<PathBuf>,
    /// The index of its newest snapshot or synced state; 0 when it has none.
    pub snapshot_index: u64,
    /// The state's size at its last snapshot or measurement, in bytes.
    pub snapshot_bytes: u64,
    /// The rolling digest over everything applied up to `applied`: equal on replicas that hold equal state.
    pub digest: Bytes,
    /// Changes of leader the plugin of this replica was told of, the newest last; bounded.
    pub leaders_seen: Vec<TermOfLeader>,
    /// How many sessions are open.
    pub sessions: u64,
    /// Bytes of the answers that are kept for them.
    pub sessions_reply_bytes: u64,
    /// The retained events; none if the group does not retain events.
    pub retained_events: Option<RetainedEventsView>,
    /// The number of retained idempotency keys.
    pub idempotency_keys: u64,
    /// The size of those keys and their outcomes, in bytes.
    pub idempotency_bytes: u64,
    /// How many timers of its group are set and have not fired.
    pub timers_pending: u64,
    /// When the first of them is due, in milliseconds since the Unix epoch.
    pub timer_next_ms: Option<u64>,
    /// Timers whose last firing trapped.
    pub trapped_timers: Vec<TrappedTimer>,
    /// How far every member is; only a leader knows.
    pub members: Vec<MemberView>,
    /// What a change of the members waits for; empty when none is under way, or this replica does not lead.
    pub change_waits_for: String,
    /// The plugin that it runs, as of what it has applied; none while it is not open.
    pub plugin: Option<CodeId>,
    /// The version of the state, as that plugin numbers them.
    pub state_version: u32,
    /// What an upgrade waits for; empty when none is under way, or this replica does not lead.
    pub upgrade_waits_for: String,
    /// What is done about commands that trap.
    pub poison: Poison,
}

/// A member of a group, as the group's leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member.
    pub member: Member,
    /// Whether it was heard of lately.
    pub alive: bool,
    /// Its log agrees with the leader's up to here.
    pub matched: u64,
    /// How many entries it lacks.
    pub lag: u64,
    /// Whether it waits for a snapshot.
    pub awaits_snapshot: bool,
    /// How much the group prefers it as its leader.
    pub priority: u32,
}

/// A leadership that was handed over, or was where it should be already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadershipMoved {
    /// The node that led.
    pub from: NodeId,
    /// The node that leads.
    pub to: NodeId,
    /// In which term.
    pub term: u64,
}

/// A group that goes on with those that are left of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRecovered {
    /// How many times it was recovered.
    pub epoch: u64,
    /// Its members now.
    pub members: Vec<Member>,
}

/// A node as the catalog has it.
#[derive(Clone, Debug)]
pub struct NodeView {
    /// Its number.
    pub id: NodeId,
    /// Where it is reached.
    pub address: String,
    /// What its engine is and how it is set, without which replicas would differ.
    pub engine_fingerprint: String,
    /// How many replicas the catalog has placed on it, without the catalog's own.
    pub replicas: usize,
    /// Whether this node has heard of it lately.
    pub reachable: bool,
    /// When this node lost its connection to it. `None` if it is reachable, or has not been since this node started.
    pub last_contact: Option<SystemTime>,
    /// Whether it may be given replicas.
    pub status: quorate_catalog::NodeStatus,
    /// Whether the placement driver is to move its replicas away.
    pub is_drain_requested: bool,
    /// Its effective labels.
    pub labels: Labels,
    /// Why it takes no part, as far as this node knows.
    pub failure: Option<RequestError>,
    /// What an operator should look at there, such as a wall clock that is wrong.
    pub alarms: Vec<String>,
    /// Whether its wall clock is known to be wrong, so that it leads only what nobody else can.
    pub is_clock_wrong: bool,
}

/// How this node is.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The cluster's name.
    pub cluster: String,
    /// Its number.
    pub node: NodeId,
    /// Where it is reached.
    pub address: String,
    /// The format of its data directory.
    pub data_format: u32,
    /// Whether the catalog has it.
    pub registered: bool,
    /// Why it takes no part: its disk failed, or its data folder is lost. None: it does.
    pub failure: Option<RequestError>,
    /// What an operator should look at, such as a wall clock that is wrong.
    pub alarms: Vec<String>,
    /// The leader of the catalog, as far as this node knows.
    pub catalog_leader: Option<NodeId>,
    /// Every replica it holds, by group, the catalog's first.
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
