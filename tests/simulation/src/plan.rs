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

/// The share of runs with backups, among those that start finalized and whose members the catalog controls.
const BACKUPS_PER_MILLE: u64 = 500;
/// The share of runs with retained events, consumers and idempotency keys.
const RETENTION_PER_MILLE: u64 = 350;

/// The settings of a run with backups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BackupPlan {
    /// The time between bases, scaled by the archive's `TIME_SCALE`.
    pub(crate) interval_ms: u64,
    /// The archive's retention period, scaled by `TIME_SCALE`.
    pub(crate) keep_ms: u64,
    pub(crate) delete_retention_ms: u64,
    /// The byte limit for log holds. Every held log counts as at least 1 MiB.
    pub(crate) log_hold_bytes_max: u64,
}

impl BackupPlan {
    fn draw(seed: u64) -> Option<Self> {
        let mut random = Random::new(mix(&[seed, 83]), crate::random::Stream::Plan);
        random.chance(BACKUPS_PER_MILLE).then(|| Self {
            interval_ms: random.between(400, 3_000) * TIME_SCALE,
            keep_ms: random.between(200, 3_000) * TIME_SCALE,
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
    pub(crate) pause_us_max: u64,
    /// The longest interval between two injected faults.
    pub(crate) calm_us_max: u64,
    /// The number of nodes that bootstrap the catalog. The other nodes join later.
    pub(crate) founders: u64,
    /// Whether the joining nodes are listed in the configuration like initial nodes, and so become voters of
    /// the catalog.
    pub(crate) lists_all: bool,
    /// Whether the initial nodes start with the first release, and are upgraded when they restart.
    pub(crate) begins_old: bool,
    /// Whether an operator removes nodes.
    pub(crate) removes_nodes: bool,
    /// Whether membership changes go through the catalog. Otherwise, they are requested directly from Raft.
    pub(crate) members_by_catalog: bool,
    pub(crate) checkpoints: CheckpointPolicy,
    /// The number of entries that call the plugin between two digest comparisons.
    pub(crate) check_entries: u64,
    /// The policy of every node's controller.
    pub(crate) control: ControlPolicy,
    /// The number of snapshots that each replica retains.
    pub(crate) snapshots_kept: usize,
    /// The share of apply steps after which a state becomes durable by itself. That can hide a missing sync.
    pub(crate) state_flushes_per_mille: u64,
    pub(crate) backups: Option<BackupPlan>,
    /// Whether groups retain events, and clients use consumers and idempotency keys.
    pub(crate) uses_retention: bool,
    shard: RaftWorkerConfig,
}

impl Plan {
    pub(crate) fn draw(seed: u64) -> Self {
        let mut random = Random::new(mix(&[seed, 77]), crate::random::Stream::Plan);
        let mut shard = RaftWorkerConfig::new(NodeId(0), seed);
        let bytes = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        shard.heartbeat_interval = Duration::from_millis(100);
        shard.election_timeout = Duration::from_millis(100 * random.between(3, 8));
        // This is twice as much as the clocks of two nodes can drift apart in one election timeout.
        shard.lease_margin = shard.election_timeout / 8;
        // The delay is short, so that groups do hibernate during a run.
        let sleeps = random.chance(700);
        shard.hibernate_after = sleeps.then(|| Duration::from_millis(random.between(300, 4_000)));
        // Some clusters get very few requests, so that their groups hibernate most of the time.
        let is_quiet = Random::new(mix(&[seed, 78]), crate::random::Stream::Plan).chance(200);
        if is_quiet {
            shard.hibernate_after = Some(shard.election_timeout.max(Duration::from_millis(500)));
        }
        shard.wakes_per_tick_max = bytes(random.between(1, 4));
        shard.replicas_per_tick =
            bytes(Random::new(mix(&[seed, 82]), crate::random::Stream::Plan).between(1, 4));
        shard.promotion_lag_entries_max = random.between(1, 30);
        shard.entry_commands_max = bytes(random.between(1, 8));
        shard.entry_bytes_max = 512;
        shard.append_bytes_max = bytes(random.between(100, 600));
        shard.inflight_messages_max = bytes(random.between(2, 16));
        shard.inflight_entries_max = bytes(random.between(1, 6));
        shard.waiting_bytes_max = 4_000;
        shard.applying_bytes_max = bytes(random.between(100, 2_000));
        shard.log_cache_bytes_max = bytes(random.between(300, 4_000));
        shard.log_margin_entries = random.below(20);
        // This is longer than any write to a working disk takes.
        shard.disk_stall_timeout = Duration::from_secs(2);
        let nodes = random.between(3, 5);
        let mut ways = Random::new(mix(&[seed, 79]), crate::random::Stream::Plan);
        let members_by_catalog = ways.chance(600);
        let mut control = Random::new(mix(&[seed, 80]), crate::random::Stream::Plan);
        let mut cluster = Random::new(mix(&[seed, 81]), crate::random::Stream::Plan);
        let lists_all = members_by_catalog && cluster.chance(300);
        let begins_old = cluster.chance(300);
        Self {
            seed,
            nodes: if members_by_catalog { nodes + ways.below(2) } else { nodes },
            founders: if members_by_catalog && ways.chance(300) { 3 } else { nodes },
            lists_all,
            begins_old,
            removes_nodes: members_by_catalog && cluster.chance(300),
            members_by_catalog,
            check_entries: ways.between(5, 60),
            groups: random.between(1, 6),
            pause_us_max: random.between(5_000, 60_000) * if is_quiet { 40 } else { 1 },
            calm_us_max: random.between(300_000, 4_000_000),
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
                // One run corrupts more replicas than real disks do in years.
                replacements_per_group_max: u32::MAX,
                // A new cluster finalizes automatically, because it has no release to roll back to.
                finalizes_upgrades: !begins_old,
                ..ControlPolicy::default()
            },
            snapshots_kept: bytes(random.between(2, 3)),
            state_flushes_per_mille: if cluster.chance(500) { 300 } else { 0 },
            backups: BackupPlan::draw(seed).filter(|_| members_by_catalog && !begins_old),
            uses_retention: Random::new(mix(&[seed, 84]), crate::random::Stream::Plan)
                .chance(RETENTION_PER_MILLE),
            shard,
        }
    }

    /// Returns the Raft worker configuration for this incarnation of the node.
    pub(crate) fn shard(&self, node: NodeId, life: u64) -> RaftWorkerConfig {
        RaftWorkerConfig { node, seed: mix(&[self.seed, node.0, life]), ..self.shard.clone() }
    }

    /// Returns the assignment of groups to one to four Raft workers, drawn again for each node and restart.
    pub(crate) fn partition(&self, node: NodeId, life: u64) -> Partition {
        Partition::new(1 + (mix(&[self.seed, 90, node.0, life]) % 4) as usize)
    }

    /// Returns the size of a log write. In half of the runs, it is so small that fair queuing between tenants
    /// often takes effect.
    pub(crate) fn log_write_bytes(&self) -> usize {
        if mix(&[self.seed, 91]).is_multiple_of(2) { 1 << 10 } else { 1 << 20 }
    }

    /// Returns the policy of every applier.
    pub(crate) fn applying(&self) -> ApplyPolicy {
        ApplyPolicy {
            entries_between_comparisons: self.check_entries,
            snapshot_retry_entries: 12,
            ..ApplyPolicy::default()
        }
    }

    /// Returns the retry policy for client reads.
    pub(crate) fn reads(&self) -> ReadRetryPolicy {
        let attempt_max = self.shard.election_timeout * 2;
        ReadRetryPolicy { attempt_timeout_max: attempt_max, retry_delay: attempt_max / 8 }
    }

    /// Returns how long a disk must stall before its node transfers its leaderships.
    pub(crate) fn disk_patience(&self) -> Duration {
        self.shard.disk_stall_timeout
    }

    /// Returns the shortest time after which a follower starts an election.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.shard.election_timeout
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        self.shard.heartbeat_interval
    }

    pub(crate) fn node_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes).map(NodeId)
    }

    /// Returns the nodes that are listed in every node's configuration.
    pub(crate) fn listed(&self) -> BTreeSet<NodeId> {
        if self.lists_all { self.node_ids().collect() } else { self.founder_ids().collect() }
    }

    pub(crate) fn founder_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.founders).map(NodeId)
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
