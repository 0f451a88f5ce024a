//! Derives the shape and the configuration of a simulated cluster from a seed.

use crate::{
    archive::TIME_SCALE,
    random::{Random, mix},
};
use quorate_consensus::{Partition, RaftWorkerConfig};
use quorate_node::{applying::ApplyPolicy, control::ControlPolicy, requests::ReadRetryPolicy};
use quorate_replica::{CheckpointPolicy, ports::GroupLimits};
use quorate_types::NodeId;
use std::{collections::BTreeSet, time::Duration};

/// The fuel limit of a command or a query. It is the lowest limit that a group may have.
pub(crate) const FUEL: u64 = 10_000;
/// The memory limit of an instance. It is the lowest limit that a group may have.
pub(crate) const MEMORY_BYTES: u64 = 64 << 10;

/// The share of runs that make backups, among those that start on the current release and change group
/// members through the catalog.
const BACKUPS_PER_MILLE: u64 = 500;
/// The share of runs in which groups store their events, and clients use event consumers and idempotency
/// keys.
const RETENTION_PER_MILLE: u64 = 350;
/// The share of runs in which groups may keep their events and idempotency keys on disk.
const DISK_TABLES_PER_MILLE: u64 = 250;
/// An `idempotency_bytes_max` that moves a store machine's events and keys to disk. The other limits stay low
/// enough for a run to reach them.
pub(crate) const DISK_KEY_BYTES_MAX: u64 = 1 << 30;

/// The settings of a run with backups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BackupPlan {
    /// The time between full backups (bases), scaled by the archive's `TIME_SCALE`.
    pub(crate) interval_ms: u64,
    /// The archive's retention period, scaled by `TIME_SCALE`.
    pub(crate) retention_ms: u64,
    pub(crate) delete_retention_ms: u64,
    /// The maximum total size of the logs that are kept from compaction for backups. Every such log counts as
    /// at least 1 MiB.
    pub(crate) log_hold_bytes_max: u64,
}

impl BackupPlan {
    fn draw(seed: u64) -> Option<Self> {
        let mut random = Random::new(mix(&[seed, 83]), crate::random::RandomStream::Plan);
        random.chance(BACKUPS_PER_MILLE).then(|| Self {
            interval_ms: random.between(400, 3_000) * TIME_SCALE,
            retention_ms: random.between(200, 3_000) * TIME_SCALE,
            delete_retention_ms: random.between(300, 3_000),
            log_hold_bytes_max: random.below(4) << 20,
        })
    }
}

/// The cluster configuration of one run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) nodes: u64,
    /// The target number of groups, not counting the catalog.
    pub(crate) groups: u64,
    /// The longest interval between two actions.
    pub(crate) action_interval_us_max: u64,
    /// The longest interval between two injected faults.
    pub(crate) fault_interval_us_max: u64,
    /// The number of nodes that bootstrap the catalog. The other nodes join later.
    pub(crate) initial_nodes: u64,
    /// Whether the joining nodes are listed in the configuration like initial nodes, and so become voters of
    /// the catalog.
    pub(crate) lists_all_nodes: bool,
    /// Whether the initial nodes start with the first release, and are upgraded when they restart.
    pub(crate) starts_on_old_release: bool,
    /// Whether an operator removes nodes.
    pub(crate) removes_nodes: bool,
    /// Whether membership changes go through the catalog. Otherwise, they are requested directly from Raft.
    pub(crate) catalog_manages_members: bool,
    pub(crate) checkpoints: CheckpointPolicy,
    /// The number of log entries with plugin calls between two comparisons of the replicas' state digests.
    pub(crate) entries_between_comparisons: u64,
    /// The policy of every node's controller.
    pub(crate) control: ControlPolicy,
    /// The number of snapshots that each replica retains.
    pub(crate) snapshots_retained: usize,
    /// The share of apply steps after which the state is flushed to disk without being asked to. Such flushes
    /// can hide a missing sync.
    pub(crate) state_flushes_per_mille: u64,
    pub(crate) backups: Option<BackupPlan>,
    /// Whether groups retain events, and clients use consumers and idempotency keys.
    pub(crate) uses_retention: bool,
    /// Whether groups may keep their events and keys on disk. All groups are then store machines, and use
    /// retention regardless of `uses_retention`.
    pub(crate) uses_disk_tables: bool,
    raft_worker: RaftWorkerConfig,
}

impl Plan {
    pub(crate) fn draw(seed: u64) -> Self {
        let mut random = Random::new(mix(&[seed, 77]), crate::random::RandomStream::Plan);
        let mut raft_worker = RaftWorkerConfig::new(NodeId(0), seed);
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        raft_worker.heartbeat_interval = Duration::from_millis(100);
        raft_worker.election_timeout = Duration::from_millis(100 * random.between(3, 8));
        // This is twice as much as the clocks of two nodes can drift apart in one election timeout.
        raft_worker.lease_margin = raft_worker.election_timeout / 8;
        // The delay is short, so that groups do hibernate during a run.
        let hibernates = random.chance(700);
        raft_worker.hibernate_after = hibernates.then(|| Duration::from_millis(random.between(300, 4_000)));
        // Some clusters get very few requests, so that their groups hibernate most of the time.
        let is_quiet = Random::new(mix(&[seed, 78]), crate::random::RandomStream::Plan).chance(200);
        if is_quiet {
            raft_worker.hibernate_after = Some(raft_worker.election_timeout.max(Duration::from_millis(500)));
        }
        raft_worker.wakes_per_tick_max = bytes(random.between(1, 4));
        raft_worker.replicas_per_tick =
            bytes(Random::new(mix(&[seed, 82]), crate::random::RandomStream::Plan).between(1, 4));
        raft_worker.promotion_lag_entries_max = random.between(1, 30);
        raft_worker.entry_commands_max = bytes(random.between(1, 8));
        raft_worker.entry_bytes_max = 512;
        raft_worker.append_bytes_max = bytes(random.between(100, 600));
        raft_worker.inflight_messages_max = bytes(random.between(2, 16));
        raft_worker.inflight_entries_max = bytes(random.between(1, 6));
        raft_worker.waiting_bytes_max = 4_000;
        raft_worker.applying_bytes_max = bytes(random.between(100, 2_000));
        raft_worker.log_cache_bytes_max = bytes(random.between(300, 4_000));
        raft_worker.log_margin_entries = random.below(20);
        // This is longer than any write to a working disk takes.
        raft_worker.disk_stall_timeout = Duration::from_secs(2);
        let nodes = random.between(3, 5);
        let mut membership = Random::new(mix(&[seed, 79]), crate::random::RandomStream::Plan);
        let catalog_manages_members = membership.chance(600);
        let mut control = Random::new(mix(&[seed, 80]), crate::random::RandomStream::Plan);
        let mut cluster = Random::new(mix(&[seed, 81]), crate::random::RandomStream::Plan);
        let lists_all_nodes = catalog_manages_members && cluster.chance(300);
        let starts_on_old_release = cluster.chance(300);
        Self {
            seed,
            nodes: if catalog_manages_members { nodes + membership.below(2) } else { nodes },
            initial_nodes: if catalog_manages_members && membership.chance(300) { 3 } else { nodes },
            lists_all_nodes,
            starts_on_old_release,
            removes_nodes: catalog_manages_members && cluster.chance(300),
            catalog_manages_members,
            entries_between_comparisons: membership.between(5, 60),
            groups: random.between(1, 6),
            action_interval_us_max: random.between(5_000, 60_000) * if is_quiet { 40 } else { 1 },
            fault_interval_us_max: random.between(300_000, 4_000_000),
            checkpoints: CheckpointPolicy {
                entries_max: random.between(8, 60),
                ..CheckpointPolicy::default()
            },
            control: ControlPolicy {
                step_interval: Duration::from_millis(250),
                sweep_interval: Duration::from_millis(250),
                compiled_plugin_ttl: Duration::from_millis(control.between(500, 5_000)),
                catalog_timeout: Duration::from_millis(control.below(3_000)),
                retry_delay: Duration::from_millis(control.between(50, 1_000)),
                catch_up_lag_entries_max: control.between(1, 30),
                unreachable_node_timeout: Duration::from_millis(control.below(5_000)),
                // Set no limit, because one run corrupts more replicas than real disks do in years.
                replacements_per_group_max: u32::MAX,
                // A new cluster enables the newest formats automatically, because it has no older release to
                // roll back to.
                finalizes_upgrades: !starts_on_old_release,
                ..ControlPolicy::default()
            },
            snapshots_retained: bytes(random.between(2, 3)),
            state_flushes_per_mille: if cluster.chance(500) { 300 } else { 0 },
            backups: BackupPlan::draw(seed).filter(|_| catalog_manages_members && !starts_on_old_release),
            uses_retention: Random::new(mix(&[seed, 84]), crate::random::RandomStream::Plan)
                .chance(RETENTION_PER_MILLE),
            uses_disk_tables: Random::new(mix(&[seed, 1_201]), crate::random::RandomStream::Plan)
                .chance(DISK_TABLES_PER_MILLE),
            raft_worker,
        }
    }

    /// Returns the Raft worker configuration for this incarnation of the node.
    pub(crate) fn raft_worker(&self, node: NodeId, incarnation: u64) -> RaftWorkerConfig {
        RaftWorkerConfig { node, seed: mix(&[self.seed, node.0, incarnation]), ..self.raft_worker.clone() }
    }

    /// Returns the assignment of groups to one to four Raft workers, drawn again for each node and restart.
    pub(crate) fn partition(&self, node: NodeId, incarnation: u64) -> Partition {
        Partition::new(1 + (mix(&[self.seed, 90, node.0, incarnation]) % 4) as usize)
    }

    /// Returns the size limit of one log write. In half of the runs, it is so small that fair queuing between
    /// tenants often takes effect.
    pub(crate) fn log_write_bytes(&self) -> usize {
        if mix(&[self.seed, 91]).is_multiple_of(2) { 1 << 10 } else { 1 << 20 }
    }

    /// Returns the policy of every applier.
    pub(crate) fn apply_policy(&self) -> ApplyPolicy {
        ApplyPolicy {
            entries_between_comparisons: self.entries_between_comparisons,
            snapshot_retry_entries: 12,
            ..ApplyPolicy::default()
        }
    }

    /// Returns the retry policy for client reads.
    pub(crate) fn read_retry_policy(&self) -> ReadRetryPolicy {
        let attempt_timeout_max = self.raft_worker.election_timeout * 2;
        ReadRetryPolicy { attempt_timeout_max, retry_delay: attempt_timeout_max / 8 }
    }

    /// Returns how long a disk must stall before its node transfers its leaderships.
    pub(crate) fn disk_stall_timeout(&self) -> Duration {
        self.raft_worker.disk_stall_timeout
    }

    /// Returns the shortest time after which a follower starts an election.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.raft_worker.election_timeout
    }

    /// Whether idle groups hibernate.
    pub(crate) fn hibernates(&self) -> bool {
        self.raft_worker.hibernate_after.is_some()
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        self.raft_worker.heartbeat_interval
    }

    pub(crate) fn node_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId)
    }

    /// Returns the nodes that are listed in every node's configuration.
    pub(crate) fn configured_nodes(&self) -> BTreeSet<NodeId> {
        if self.lists_all_nodes { self.node_ids().collect() } else { self.initial_node_ids().collect() }
    }

    pub(crate) fn initial_node_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.initial_nodes).map(NodeId)
    }

    pub(crate) fn limits() -> GroupLimits {
        GroupLimits {
            fuel_per_command: FUEL,
            fuel_per_query: FUEL,
            memory_bytes_max: MEMORY_BYTES,
            sessions_max: 8,
            session_commands_max: 16,
            ..GroupLimits::default()
        }
    }
}
