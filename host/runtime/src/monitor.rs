//! Provides this node's part of the cluster-wide views. Reads only shared state, so it wakes no hibernating
//! group.

pub use crate::replicas::LogRecord;
pub use quorate_node::monitoring::{
    BacklogStatus, ClusterFacts, Condition, FailedMessages, Findings, GroupStatus, Health, HealthIssue,
    Limit, LimitUsage, Observations, OutboxReport, Problem, ReplicaReport, ReplicaRunState, ThrottleCause,
    TimerObstacles, obstacle_remedy,
};

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    certificates,
    counters::{DurationHistogram, Family, GroupCounters},
    replicas::{
        ReplicaViews,
        report::{report, run_state},
    },
    view::{GroupView, ReplicaState},
};
use quorate_catalog::{BackupRecord, CatalogState, Change, Group, LifecycleChange};
use quorate_replica::{
    ports::AppliedPoint,
    tables::{ConsumerStatus, EventStream},
};
use quorate_tls::Certificates;
use quorate_types::{GroupId, Level, MachineKind, NodeId};
use std::{collections::BTreeSet, sync::Arc, time::SystemTime};

/// Summarizes the local replicas. Callers must have checked the client's permissions.
#[derive(Clone)]
pub struct Monitor {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) views: Arc<ReplicaViews>,
    pub(crate) certificates: Option<Arc<Certificates>>,
}

impl Monitor {
    /// Reports the local replicas of the groups in `state`, for one tenant or for all.
    #[must_use]
    pub fn replicas(&self, state: &CatalogState, tenant: Option<&str>) -> Vec<(GroupId, ReplicaReport)> {
        let reachable = self.views.cluster.reachable();
        let groups = state.groups().filter(|group| tenant.is_none_or(|tenant| group.name.tenant() == tenant));
        groups.filter_map(|group| Some((group.id, self.replica(state, group, &reachable)?))).collect()
    }

    fn replica(
        &self,
        state: &CatalogState,
        group: &Group,
        reachable: &BTreeSet<NodeId>,
    ) -> Option<ReplicaReport> {
        let ReplicaViews { cluster, registry, control, .. } = &*self.views;
        if let Some(replica) = registry.get(group.id) {
            return Some(report(&replica.shared, state, group, reachable));
        }
        let run_state = match registry.witness(group.id) {
            Some(witness) if witness.failure().is_some() => ReplicaRunState::Failed,
            Some(_) => ReplicaRunState::Running,
            None => group.replica_on(cluster.node()).map(|_| run_state(&control.replica_state(group.id)))?,
        };
        let raft_role = registry.raft_role(group.id);
        let (term, leader) = raft_role
            .map_or((0, None), |raft_role| (raft_role.term, raft_role.leader.map(|leader| leader.node)));
        Some(ReplicaReport { run_state, term, leader, ..ReplicaReport::default() })
    }

    /// The log time of the local replica's last applied entry, in milliseconds since the Unix epoch; 0 without a replica.
    #[must_use]
    pub fn applied_time_ms(&self, group: GroupId) -> u64 {
        self.views.registry.get(group).map_or(0, |replica| replica.shared.progress().applied.time_ms)
    }

    /// The groups that have a replica or a witness on this node.
    #[must_use]
    pub fn local_groups(&self) -> Vec<GroupId> {
        self.views.registry.groups()
    }

    /// The applied point of a store machine's running replica, and whether any of its timers has trapped.
    #[must_use]
    pub fn store_progress(&self, group: GroupId) -> Option<(Arc<AppliedPoint>, bool)> {
        let replica =
            self.views.registry.get(group).filter(|replica| replica.shared.kind == MachineKind::Store)?;
        let progress = replica.shared.progress();
        let has_traps = !progress.timer_traps.report(&progress.applied.timers, 0).is_empty();
        (progress.state == ReplicaState::Running).then(|| (progress.applied.clone(), has_traps))
    }

    /// Sets the findings that the local replica reports.
    pub fn set_findings(&self, group: GroupId, findings: Findings) {
        if let Some(replica) = self.views.registry.get(group) {
            replica.shared.progress().findings = findings;
        }
    }

    /// The consumers of a group, as of the local replica's last applied entry.
    #[must_use]
    pub fn consumers(&self, group: GroupId) -> Vec<ConsumerStatus> {
        let point = self.views.registry.get(group).map(|replica| replica.shared.applied_point());
        point.iter().flat_map(|point| &point.tables.events).flat_map(EventStream::consumers).collect()
    }

    /// The local replica's recent log lines, followed by its recent traps.
    #[must_use]
    pub fn logs(&self, group: GroupId) -> Vec<LogRecord> {
        self.views.registry.get(group).map_or_default(|replica| replica.shared.log.records())
    }

    /// The sums of the counters of these groups' local replicas.
    pub fn group_metrics(&self, groups: impl IntoIterator<Item = GroupId>) -> Vec<Family> {
        let total = GroupCounters::default();
        for replica in groups.into_iter().filter_map(|group| self.views.registry.get(group)) {
            let counters = &replica.shared.counters;
            total.commands.add(counters.commands.get());
            total.traps.add(counters.traps.get());
            total.fuel.add(counters.fuel.get());
            total.command_latency.merge(&counters.command_latency);
            total.query_latency.merge(&counters.query_latency);
        }
        let latency = |name, help, durations: &DurationHistogram| {
            Family::histograms(name, help, [(Vec::new(), durations.read())])
        };
        vec![
            Family::counter(
                "quorate_group_commands_total",
                "Commands and timers applied.",
                total.commands.get(),
            ),
            Family::counter(
                "quorate_group_traps_total",
                "Commands and timers that trapped.",
                total.traps.get(),
            ),
            Family::counter(
                "quorate_group_fuel_total",
                "Fuel consumed by commands and timers.",
                total.fuel.get(),
            ),
            latency("quorate_group_command_duration_seconds", "Command latency.", &total.command_latency),
            latency("quorate_group_query_duration_seconds", "Query latency.", &total.query_latency),
        ]
    }

    /// Returns this node's alarms about its TLS files.
    #[must_use]
    pub fn certificate_alarms(&self) -> Vec<String> {
        self.certificates.iter().flat_map(|own| certificates::alarms(own, SystemTime::now())).collect()
    }

    /// Returns a `GroupView` for each of the given catalog records.
    pub fn group_views<'a>(&self, groups: impl Iterator<Item = &'a Group>) -> Vec<GroupView> {
        self.catalog.group_views(groups)
    }

    /// Records a backup in the catalog.
    ///
    /// # Errors
    /// If the cluster is not finalized, the scope does not exist, or the catalog cannot be changed in time.
    pub async fn record_backup(&self, record: BackupRecord, deadline: Deadline) -> Result<(), RequestError> {
        self.catalog.require_finalized(Level::RANGES, "recording backups", deadline).await?;
        self.catalog
            .change(Change::Lifecycle(LifecycleChange::RecordBackup(record)), deadline)
            .await
            .map(drop)
    }
}
