//! A node: its disk and clocks, which outlive it, and what runs, which does not.

mod applying;
mod backups;
mod changes;
mod disk_errors;
mod effects;
mod holds;
mod log_terms;
mod logs;
mod observing;
mod opening;
mod shards;
mod snapshots;
mod syncing;
mod transfers;
mod twins;
mod witness;

pub(crate) use backups::Export;
pub(crate) use log_terms::LogTerms;
pub(crate) use observing::ObserveWork;
pub(crate) use shards::Shards;
pub(crate) use syncing::draw_snapshot_settings;
pub(crate) use transfers::Transfers;
pub(crate) use twins::Twins;
pub(crate) use witness::LocalWitness;

use crate::{
    actions::Feed,
    clock::Clock,
    control::Refresh,
    disk::{Disk, LogHistory, LogQueue, SnapshotIndex, State},
    machine::{Compiled, HeldPlugin},
    placement::LocalDriver,
};
use quorate_catalog::CatalogHandle;
use quorate_consensus::{ClockReport, Input, RaftMessage, RequestId, Role};
use quorate_node::{
    ObserverDriver,
    applying::{Applier, LocalSnapshotPolicy, Wake},
    control::Controller,
    placement::Reporter,
    requests::Freshness,
};
use quorate_replica::{
    BackgroundCheckpoint, Replica, StateSync, StoreSnapshot,
    ports::{AppliedPoint, LifecycleEvent},
};
use quorate_types::{ClusterId, CodeId, GroupId, Level, MachineKind, NodeId, PluginDigest, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

/// A node.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Rises whenever it goes down: what was under way before is gone.
    pub(crate) life: u64,
    pub(crate) clock: Clock,
    /// The time until which the machine is suspended.
    pub(crate) suspended_until: Option<Duration>,
    pub(crate) disk: Disk,
    /// Until then its disk finishes no write to the log.
    pub(crate) stalled_until: Duration,
    /// The cluster that it belongs to, as its disk has it.
    pub(crate) cluster: Option<ClusterId>,
    /// What its version reads.
    pub(crate) reads: Level,
    /// The level that a release must support to open its data directory.
    pub(crate) stored_level: Level,
    /// Its configuration for local snapshots, without the level.
    pub(crate) snapshot_settings: LocalSnapshotPolicy,
    /// The plugins whose bytes are on its disk.
    pub(crate) plugins: BTreeSet<PluginDigest>,
    /// The plugins that it has compiled at any time.
    pub(crate) has_compiled: BTreeSet<CodeId>,
    /// None while it is down.
    pub(crate) running: Option<Running>,
}

/// What a crash loses.
pub(crate) struct Running {
    pub(crate) shards: Shards,
    pub(crate) inbox: Vec<Input>,
    /// A bug: replicas that were woken a second time.
    pub(crate) twins: Option<Twins>,
    /// Whether the shard is about to look into its inbox.
    pub(crate) wakes: bool,
    pub(crate) log: LogQueue,
    pub(crate) holds: holds::Holds,
    pub(crate) catalog: CatalogHandle,
    pub(crate) replicas: BTreeMap<GroupId, Local>,
    pub(crate) witnesses: BTreeMap<GroupId, LocalWitness>,
    /// Closed, and to be removed from the log behind all that they had to write.
    pub(crate) retiring: Vec<(GroupId, ReplicaId)>,
    /// Groups about which something is being done.
    pub(crate) busy: BTreeSet<GroupId>,
    /// Groups whose replicas here are of no use, and are not started again.
    pub(crate) failed: BTreeSet<GroupId>,
    /// What it decides.
    pub(crate) controller: Controller,
    pub(crate) reporter: Reporter,
    /// The placement driver, while the node leads the catalog in the placement scenario.
    pub(crate) driver: Option<LocalDriver>,
    /// Whether the node has noticed that its disk is stalled.
    pub(crate) is_disk_stalled: bool,
    /// What it asks the catalog, until that answers.
    pub(crate) refresh: Option<Refresh>,
    /// What it thinks of all wall clocks.
    pub(crate) clocks: ClockReport,
    /// When a plugin last could not be compiled for now, by its own clock.
    pub(crate) not_compiled: BTreeMap<CodeId, Duration>,
    /// The plugins that it has compiled.
    pub(crate) compiled: Compiled,
    /// Whether there is room for no further instance.
    pub(crate) is_full: Arc<AtomicBool>,
    /// Groups whose replicas here the disk has failed.
    pub(crate) failed_by_disk: BTreeSet<GroupId>,
}

/// What the applier of a replica is told.
pub(crate) type ApplyInput = quorate_node::applying::ApplyInput<Caller>;

/// Who waits for something of a replica.
pub(crate) enum Caller {
    /// A client that reads, or the node itself, which wants to know how the catalog stands.
    Client(RequestId),
    /// A query or a barrier of the ranges scenario.
    Range(RequestId),
    /// Another replica, for the state.
    Transfer { transfer: u64, message: Box<RaftMessage> },
    /// Somebody who wants a snapshot to be taken.
    Operator,
}

/// A replica that runs on a node.
pub(crate) struct Local {
    pub(crate) replica_id: ReplicaId,
    pub(crate) kind: MachineKind,
    /// None for the catalog.
    pub(crate) plugin: Option<HeldPlugin>,
    pub(crate) applier: Applier<Caller>,
    pub(crate) observer: ObserverDriver,
    pub(crate) feed: Feed,
    pub(crate) work: VecDeque<ApplyInput>,
    pub(crate) observing: VecDeque<ObserveWork>,
    /// What the plugin is to be told, in this order.
    pub(crate) to_tell: VecDeque<LifecycleEvent>,
    /// How often the applier asked to be woken for each reason: only the last counts.
    pub(crate) wakes: BTreeMap<Wake, u64>,
    /// What raft last said.
    pub(crate) role: Role,
    pub(crate) term: u64,
    pub(crate) established: bool,
    /// How new its state is known to be.
    pub(crate) freshness: Freshness,
    /// As leader: the time of the group, and when it was that by the monotonic clock.
    pub(crate) time: (u64, Duration),
    pub(crate) writing: Option<StoreSnapshot>,
    pub(crate) syncing: Option<StateSync>,
    pub(crate) measuring: Option<StoreSnapshot>,
    pub(crate) preparing: Option<BackgroundCheckpoint>,
    /// The last entry that was handed to apply.
    pub(crate) told: u64,
    pub(crate) log_terms: LogTerms,
    pub(crate) history: Arc<LogHistory>,
    pub(crate) state: State,
    pub(crate) snapshots: SnapshotIndex,
}

impl Local {
    pub(crate) fn replica(&self) -> &Replica {
        self.applier.replica().expect("a replica that has stopped does not run here any more")
    }

    pub(crate) fn applied(&self) -> &AppliedPoint {
        self.replica().applied()
    }

    pub(crate) fn leads(&self) -> bool {
        self.role == Role::Leader
    }
}
