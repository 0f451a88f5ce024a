//! Builds the metrics of replicas: node-wide totals, and per-group series for a bounded number of groups.

use super::{Family, Labels, NodeMetrics, outboxes, problems, retention};
use crate::{
    clock,
    counters::label,
    inbox::RaftStats,
    replicas::{LocalReplica, ReplicaShared},
    view::ReplicaState,
};
use quorate_catalog::CatalogState;
use quorate_consensus::ReplicaLag;
use quorate_types::{GroupId, NodeId, has_lost_quorum};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
};

/// How long a replaced replica still counts as broken. A replacement can finish between two scrapes.
const REPLACED_REPORTED_MS: u64 = 3_600_000;

/// The number of local replicas in each state.
#[derive(Debug, Default)]
struct ReplicaCounts {
    running: u64,
    starting: u64,
    failed: u64,
    leading: u64,
    frozen: u64,
    without_snapshot: u64,
    /// Leaders that have lost their quorum. A hibernating leader does not notice this itself.
    without_quorum: u64,
}

impl ReplicaCounts {
    fn add(&mut self, state: &ReplicaState) {
        match state {
            ReplicaState::Running => self.running += 1,
            ReplicaState::Starting { .. } => self.starting += 1,
            ReplicaState::Failed { .. } => self.failed += 1,
        }
    }

    fn from_replicas(replicas: &[Arc<LocalReplica>], reachable: &BTreeSet<NodeId>) -> Self {
        let mut counts = Self::default();
        for LocalReplica { shared, .. } in replicas.iter().map(AsRef::as_ref) {
            let leads = shared.is_leader();
            let progress = shared.progress();
            counts.add(&progress.state);
            counts.leading += u64::from(leads);
            counts.frozen += u64::from(leads && shared.frozen.load(Ordering::Relaxed));
            counts.without_snapshot += u64::from(leads && progress.snapshot_failure.is_some());
            let members = &progress.applied.configuration.members;
            counts.without_quorum += u64::from(leads && has_lost_quorum(members, reachable));
        }
        counts
    }
}

impl NodeMetrics {
    pub(super) fn replicas(&self, stats: Option<&RaftStats>) -> Vec<Family> {
        // Exclude detached groups (imports in progress and deleted groups). They must neither raise alerts
        // nor duplicate the labels of the group that has their name.
        let catalog = self.cluster.catalog_state();
        let replicas = self.registry.filter(|replica| !catalog.is_detached(replica.shared.group));
        let stats = stats.map(|stats| RaftStats {
            lags: reported_lags(&catalog, &stats.lags),
            busy_times: stats.busy_times.clone(),
            ..*stats
        });
        let stats = stats.as_ref();
        let mut counts = ReplicaCounts::from_replicas(&replicas, &self.cluster.reachable());
        for witness in
            self.registry.witnesses().into_iter().filter(|witness| !catalog.is_detached(witness.group))
        {
            if witness.failure().is_some() { counts.failed += 1 } else { counts.running += 1 }
        }
        self.views
            .not_running()
            .iter()
            .filter(|(group, ..)| !catalog.is_detached(*group))
            .for_each(|(_, _, state)| counts.add(state));
        let states = [("running", counts.running), ("starting", counts.starting), ("failed", counts.failed)];
        let mut families = vec![
            Family::gauges(
                "quorate_replicas",
                "Replicas hosted on or assigned to this node.",
                states.map(|(state, count)| (label("state", state), count)),
            ),
            Family::gauge(
                "quorate_replicas_broken",
                "Diverged or corrupt replicas on this node, including those that were replaced in the last hour.",
                self.broken_replicas(&catalog),
            ),
            Family::counter(
                "quorate_undecided_divergences_total",
                "Comparisons in which the replicas of a group led by this node differed, and no majority agreed.",
                self.metrics.undecided_divergences.get(),
            ),
            Family::gauge("quorate_replicas_leading", "Groups that this node leads.", counts.leading),
            Family::gauge("quorate_groups_frozen", "Frozen groups led by this node.", counts.frozen),
            Family::gauge(
                "quorate_groups_without_snapshot",
                "Groups led by this node whose last snapshot failed, which prevents log compaction.",
                counts.without_snapshot,
            ),
        ];
        families.extend(stats.map_or_default(|stats| raft_worker_families(stats, counts.without_quorum)));
        families.extend(self.per_group(&replicas, stats));
        families.extend(retention::families(&replicas, self.config.current().metrics_groups_max));
        families.extend(outboxes::families(&replicas, self.config.current().metrics_groups_max));
        families.extend(problems::families(&replicas, &catalog, &self.cluster.reachable()));
        families
    }

    /// Counts this node's alarms in the catalog, where they outlast a restart.
    fn broken_replicas(&self, catalog: &CatalogState) -> usize {
        let since_ms = clock::now().wall_ms.saturating_sub(REPLACED_REPORTED_MS);
        let alarms = catalog.groups().filter(|group| group.phase.is_active()).flat_map(|group| &group.alarms);
        let local = alarms.filter(|alarm| alarm.node == self.cluster.node());
        local.filter(|alarm| alarm.ended_ms == 0 || alarm.ended_ms >= since_ms).count()
    }

    /// Returns the per-group series, excluding the catalog.
    fn per_group(&self, replicas: &[Arc<LocalReplica>], stats: Option<&RaftStats>) -> Vec<Family> {
        let lags: BTreeMap<GroupId, ReplicaLag> =
            stats.iter().flat_map(|stats| &stats.lags).map(|lag| (lag.group, *lag)).collect();
        let groups =
            replicas.iter().map(|replica| &replica.shared).filter(|shared| !shared.group.is_catalog());
        let shown: Vec<_> = groups.clone().take(self.config.current().metrics_groups_max).collect();
        let series = |value: &dyn Fn(usize) -> u64| -> Vec<(Labels, u64)> {
            shown.iter().enumerate().map(|(index, shared)| (labels(shared), value(index))).collect()
        };
        let lag = |index: usize| lags.get(&shown[index].group);
        vec![
            Family::gauge(
                "quorate_groups_not_shown",
                "Groups omitted from per-group metrics because of metrics_groups_max.",
                groups.count() - shown.len(),
            ),
            Family::counters(
                "quorate_group_commands_total",
                "Commands and timers applied by the group.",
                series(&|index| shown[index].counters.commands.get()),
            ),
            Family::counters(
                "quorate_group_traps_total",
                "Commands and timers of the group that trapped.",
                series(&|index| shown[index].counters.traps.get()),
            ),
            Family::counters(
                "quorate_group_fuel_total",
                "Fuel consumed by the group's commands and timers.",
                series(&|index| shown[index].counters.fuel.get()),
            ),
            Family::gauges(
                "quorate_group_leads",
                "1 if this node leads the group, otherwise 0.",
                series(&|index| u64::from(shown[index].is_leader())),
            ),
            Family::gauges(
                "quorate_group_unapplied_entries",
                "Committed entries not yet applied on this node.",
                series(&|index| lag(index).map_or(0, |lag| lag.unapplied)),
            ),
            Family::gauges(
                "quorate_group_follower_lag_entries",
                "Replication lag of the group's slowest follower, in entries. 0 if this node is not the \
                 leader.",
                series(&|index| lag(index).map_or(0, |lag| lag.follower_lag_max)),
            ),
        ]
    }
}

/// Returns the labels of a per-group series.
pub(super) fn labels(replica: &ReplicaShared) -> Labels {
    let name = &replica.info.name;
    let name = if replica.applied_point().range.is_some() { &name.range(replica.group) } else { name };
    vec![("tenant", name.tenant().to_owned()), ("group", name.to_string())]
}

/// Returns the metrics that only the Raft workers can provide.
fn raft_worker_families(RaftStats { work, lags, .. }: &RaftStats, without_quorum: u64) -> Vec<Family> {
    let max_lag = |lag: fn(&ReplicaLag) -> u64| lags.iter().map(lag).max().unwrap_or_default();
    let without_leader: u64 = lags.iter().map(|lag| u64::from(!lag.has_leader)).sum();
    vec![
        Family::gauge("quorate_replicas_asleep", "Replicas of hibernating groups.", work.hibernating),
        Family::gauge(
            "quorate_replicas_without_leader",
            "Replicas that have no known leader (excluding hibernating ones), or that lead without a quorum.",
            without_leader + without_quorum,
        ),
        Family::gauge(
            "quorate_unapplied_entries_max",
            "Largest number of committed but unapplied entries of any replica on this node.",
            max_lag(|lag| lag.unapplied),
        ),
        Family::gauge(
            "quorate_follower_lag_entries_max",
            "Largest replication lag of any follower, in entries, across the groups that this node leads.",
            max_lag(|lag| lag.follower_lag_max),
        ),
    ]
}

/// Returns the replication lags of all groups except imports in progress and deleted groups. The log of a
/// restored group starts at the backup's index, so that index is subtracted. A follower that has acknowledged
/// nothing then lags only by the entries that really exist.
fn reported_lags(catalog: &CatalogState, lags: &[ReplicaLag]) -> Vec<ReplicaLag> {
    let corrected = |lag: &ReplicaLag| {
        let skipped =
            catalog.group(lag.group).and_then(|group| group.origin.as_ref()).map_or(0, |origin| origin.index);
        let without_skipped = |entries: u64| entries.checked_sub(skipped).unwrap_or(entries);
        ReplicaLag {
            follower_lag_max: without_skipped(lag.follower_lag_max),
            unapplied: without_skipped(lag.unapplied),
            ..*lag
        }
    };
    lags.iter().filter(|lag| !catalog.is_detached(lag.group)).map(corrected).collect()
}
