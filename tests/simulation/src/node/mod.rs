//! A simulated node: its disk and clocks, which survive a crash, and its process, which does not.

mod applying;
mod backups;
mod changes;
mod disk_errors;
mod duplicate_leaders;
mod effects;
mod holds;
mod log_terms;
mod logs;
mod observing;
mod opening;
mod raft_workers;
mod sizes;
mod snapshots;
mod syncing;
mod tables;
mod transfers;
mod witness;

pub(crate) use backups::Export;
pub(crate) use duplicate_leaders::DuplicateReplicas;
pub(crate) use log_terms::LogTerms;
pub(crate) use observing::ObserveWork;
pub(crate) use raft_workers::RaftWorkers;
pub(crate) use sizes::FRAMING_BYTES_MAX;
pub(crate) use syncing::draw_snapshot_settings;
pub(crate) use tables::EventSource;
pub(crate) use transfers::Transfers;
pub(crate) use witness::LocalWitness;

use crate::{
    actions::Feed,
    clock::Clock,
    control::CatalogRefresh,
    disk::{Disk, LogHistory, LogQueue, SnapshotStore, StateDatabase},
    machine::{CompiledPlugins, SimulatedPlugin},
    placement::LocalDriver,
    ranges::{LiveHost, NodeAccess, NodeQuotas},
};
use quorate_catalog::CatalogHandle;
use quorate_consensus::{ClockReport, Input, RaftMessage, RequestId, Role};
use quorate_node::{
    LeadingReplica, ObserverDriver, RoleChange,
    applying::{Applier, LocalSnapshotPolicy, Wake},
    control::Controller,
    placement::Reporter,
    quotas::Limiter,
    requests::Freshness,
};
use quorate_replica::{
    BackgroundCheckpoint, KeySample, Replica, StateSync, StoreSnapshot,
    ports::{AppliedPoint, LifecycleEvent},
};
use quorate_types::{ClusterId, CodeId, GroupId, Level, MachineKind, NodeId, PluginDigest, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

/// A simulated node, with the state that outlives its process.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Increases with every crash, so that the events of an earlier process can be dropped.
    pub(crate) incarnation: u64,
    pub(crate) clock: Clock,
    /// The time until which the node is suspended.
    pub(crate) suspended_until: Option<Duration>,
    pub(crate) disk: Disk,
    /// The time until which the disk completes no log write.
    pub(crate) stalled_until: Duration,
    /// The cluster ID that is stored on the node's disk.
    pub(crate) cluster: Option<ClusterId>,
    /// The highest cluster protocol version (level) that the node's release supports.
    pub(crate) supported_level: Level,
    /// The cluster protocol version (level) that a release must support to open the node's data directory.
    pub(crate) stored_level: Level,
    /// The node's configuration for local snapshots. Its `level` is unused, because `snapshot_policy` takes
    /// that from `stored_level`.
    pub(crate) snapshot_settings: LocalSnapshotPolicy,
    /// The plugins whose files are on the node's disk.
    pub(crate) plugins: BTreeSet<PluginDigest>,
    /// The plugins that the node has compiled in any incarnation.
    pub(crate) ever_compiled: BTreeSet<CodeId>,
    /// The node's process. `None` while the node is down.
    pub(crate) running: Option<NodeProcess>,
}

/// The in-memory state of a running node, which a crash loses.
pub(crate) struct NodeProcess {
    pub(crate) raft_workers: RaftWorkers,
    pub(crate) inbox: Vec<Input>,
    /// The duplicate replicas that `Bug::WokenTwice` has created.
    pub(crate) duplicates: Option<DuplicateReplicas>,
    /// Whether a step of the Raft workers is already scheduled.
    pub(crate) is_step_scheduled: bool,
    pub(crate) log: LogQueue,
    pub(crate) holds: holds::Holds,
    pub(crate) catalog: CatalogHandle,
    pub(crate) replicas: BTreeMap<GroupId, LocalReplica>,
    pub(crate) witnesses: BTreeMap<GroupId, LocalWitness>,
    /// Closed replicas whose logs must be removed after their pending writes.
    pub(crate) pending_removals: Vec<(GroupId, ReplicaId)>,
    /// The groups whose replica is being created, opened or removed.
    pub(crate) busy_groups: BTreeSet<GroupId>,
    /// The groups whose replicas have failed, and are not reopened by this process.
    pub(crate) failed_groups: BTreeSet<GroupId>,
    pub(crate) controller: Controller,
    pub(crate) reporter: Reporter,
    pub(crate) quotas: NodeQuotas,
    pub(crate) access: NodeAccess,
    /// The placement driver, while the node leads the catalog in the placement and quotas scenarios.
    pub(crate) driver: Option<LocalDriver>,
    /// Whether the node has noticed that its disk is stalled.
    pub(crate) is_disk_stalled: bool,
    /// The pending linearizable read of the catalog.
    pub(crate) refresh: Option<CatalogRefresh>,
    /// The node's latest assessment of which wall clocks are wrong.
    pub(crate) clock_report: ClockReport,
    /// The time of each plugin's last transient compilation failure, on the node's monotonic clock.
    pub(crate) compile_failures: BTreeMap<CodeId, Duration>,
    /// The plugins that this process has compiled.
    pub(crate) compiled: CompiledPlugins,
    /// Whether the node has no capacity for more plugin instances.
    pub(crate) is_at_capacity: Arc<AtomicBool>,
    /// The groups whose replicas have had an injected disk error.
    pub(crate) disk_error_groups: BTreeSet<GroupId>,
}

/// An input to a replica's applier.
pub(crate) type ApplyInput = quorate_node::applying::ApplyInput<Waiter>;

/// The party that waits for a result from a replica's applier.
pub(crate) enum Waiter {
    /// A client's read, or the node's own read of the catalog.
    Client(RequestId),
    /// A query or a read barrier in the scenario that splits and merges ranges.
    Range(RequestId),
    /// A snapshot transfer that needs the state for another replica.
    Transfer { transfer: u64, message: Box<RaftMessage> },
    /// An operator who has requested a snapshot.
    Operator,
}

/// A data replica that runs on a node.
pub(crate) struct LocalReplica {
    pub(crate) replica_id: ReplicaId,
    pub(crate) kind: MachineKind,
    /// The replica's plugin. `None` for the catalog.
    pub(crate) plugin: Option<SimulatedPlugin>,
    pub(crate) applier: Applier<Waiter>,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) key_sample: KeySample,
    /// The last entry that any replica had applied when this one was opened.
    pub(crate) replay_end: u64,
    pub(crate) observer: ObserverDriver,
    pub(crate) feed: Feed,
    pub(crate) live: LiveHost,
    pub(crate) apply_queue: VecDeque<ApplyInput>,
    pub(crate) observe_queue: VecDeque<ObserveWork>,
    /// The lifecycle events that the plugin must receive, in order.
    pub(crate) expected_callbacks: VecDeque<LifecycleEvent>,
    /// The generation of each applier timer, which increases whenever the timer is set again. Timer events of
    /// older generations are ignored.
    pub(crate) timer_generations: BTreeMap<Wake, u64>,
    /// The role that Raft last reported.
    pub(crate) role: Role,
    pub(crate) term: u64,
    pub(crate) is_established: bool,
    /// Tracks how recently the state was confirmed to be current, for bounded-staleness reads.
    pub(crate) freshness: Freshness,
    /// On a leader: the clock that timestamps the group's entries, in milliseconds, and the monotonic time at
    /// which it was set.
    pub(crate) log_time: (u64, Duration),
    pub(crate) pending_snapshot: Option<StoreSnapshot>,
    pub(crate) pending_sync: Option<StateSync>,
    pub(crate) pending_measurement: Option<StoreSnapshot>,
    pub(crate) pending_checkpoint: Option<BackgroundCheckpoint>,
    /// The index of the last entry that was passed to the applier.
    pub(crate) dispatched_index: u64,
    pub(crate) log_terms: LogTerms,
    pub(crate) history: Arc<LogHistory>,
    pub(crate) state: StateDatabase,
    pub(crate) snapshots: SnapshotStore,
}

impl LocalReplica {
    pub(crate) fn replica(&self) -> &Replica {
        self.applier.replica().expect("a stopped replica has been removed from the running node")
    }

    pub(crate) fn applied(&self) -> &AppliedPoint {
        self.replica().applied()
    }

    pub(crate) fn raft_role(&self) -> RoleChange {
        RoleChange { role: self.role, term: self.term, leader: None }
    }

    /// Returns the state on which the replica may act as the leader, if there is one.
    pub(crate) fn leading(&self, group: GroupId) -> Option<LeadingReplica> {
        LeadingReplica::new(group, self.raft_role(), self.applier.replica()?.applied_point())
    }

    pub(crate) fn is_replaying(&self) -> bool {
        self.applier.replica().is_some_and(|replica| replica.applied().index < self.replay_end)
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }
}
