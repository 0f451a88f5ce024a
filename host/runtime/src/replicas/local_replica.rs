//! Defines the shared state of a local replica, and the handle through which other threads reach it.

use super::{
    ApplyQueue, ApplyWork, Caller, StoreState, applied_index::AppliedIndex, events::Events,
    plugin_log::PluginLog,
};
use crate::{
    Deadline, RequestError, clock,
    counters::{ActiveGroups, Activity, GroupCounters},
    view::{ReplicaState, SnapshotFailureView},
    waiters::PendingRead,
};
use quorate_consensus::Role;
use quorate_node::{
    LeaderTerm, LeadingReplica, RoleChange,
    applying::{ApplyInput, ReplicaLocation},
    courier::InheritedCalls,
    monitoring::{Findings, RecentFailures},
    quotas::{Limiter, Meter, WritesInFlight},
    requests::Freshness,
};
use quorate_replica::{
    KeySample, Obstacle, StoredSize, TimerTraps,
    ports::{AppliedPoint, GroupInfo, GroupLimits, SnapshotInfo, StateSize},
};
use quorate_storage::{GroupHistory, GroupState, SnapshotStore};
use quorate_types::{CheckpointMode, CodeId, GroupId, MachineKind, NodeId, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

/// A replica's apply, snapshot and size progress.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaProgress {
    pub(crate) state: ReplicaState,
    /// The plugin that the replica runs, and the version of its state.
    pub(crate) plugin: CodeId,
    pub(crate) state_version: u32,
    pub(crate) imports_user: bool,
    pub(crate) can_reshard: bool,
    /// See [`RangeReport::keys_crowded_until_ms`](quorate_types::RangeReport::keys_crowded_until_ms).
    pub(crate) keys_crowded_until_ms: u64,
    pub(crate) applied: Arc<AppliedPoint>,
    pub(crate) timer_traps: TimerTraps,
    pub(crate) findings: Findings,
    pub(crate) failed_messages: RecentFailures,
    pub(crate) inherited_calls: InheritedCalls,
    /// The last snapshot that was saved. A replica that keeps its state on disk (a store machine) may have
    /// deleted it since.
    pub(crate) snapshot: Option<SnapshotInfo>,
    /// The index of the last entry that is known to be covered by a snapshot, or by a flush of the state to
    /// disk.
    pub(crate) durable_index: u64,
    /// Whether the last measurement of the state's size failed. If so, successfully flushing the state to
    /// disk does not clear `snapshot_failure`.
    pub(crate) is_unreadable: bool,
    /// The state's size at its last snapshot or measurement.
    pub(crate) snapshot_bytes: u64,
    pub(crate) size: StoredSize,
    /// The total size of the commands since the last snapshot or measurement began.
    pub(crate) log_bytes: u64,
    /// The failure of the last snapshot. Cleared when a snapshot succeeds.
    pub(crate) snapshot_failure: Option<SnapshotFailureView>,
    pub(crate) leaders_seen: Vec<LeaderTerm>,
}

impl ReplicaProgress {
    pub(crate) fn record_size(&mut self, size: StateSize) {
        self.snapshot_bytes = size.bytes;
        if std::mem::take(&mut self.is_unreadable) {
            self.snapshot_failure = None;
        }
    }

    pub(crate) fn record_durable_index(&mut self, index: u64) {
        self.durable_index = self.durable_index.max(index);
        if !self.is_unreadable {
            self.snapshot_failure = None;
        }
    }
}

/// The stores of a replica on this node's disk.
#[derive(Clone)]
pub(crate) struct ReplicaStores {
    /// The on-disk key-value state, for a plugin that keeps its state there (a store machine).
    pub(crate) state: Arc<GroupState>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    /// The committed part of the log.
    pub(crate) history: Arc<GroupHistory>,
}

/// The state that a replica's workers share with each other and with request handlers.
pub(crate) struct ReplicaShared {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) info: GroupInfo,
    /// The group's command size limit, as of the last applied entry.
    pub(crate) command_bytes_max: AtomicU64,
    pub(crate) kind: MachineKind,
    /// How the replica proposes checkpoints while it leads, as last sent to the apply worker.
    checkpoint_mode: Mutex<CheckpointMode>,
    /// Whether the group's timers are paused, as last sent to the apply worker.
    is_paused: AtomicBool,
    /// How many log entries lie between two comparisons of the replicas' digests. Only entries with work for
    /// the state machine count.
    pub(crate) divergence_check_entries: u64,
    node: NodeId,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) history: Arc<GroupHistory>,
    pub(crate) state: Arc<GroupState>,
    pub(crate) events: Events,
    /// The sink for the plugin's log lines.
    pub(crate) log: Arc<PluginLog>,
    /// The index of the last applied entry, which tasks can subscribe to.
    pub(crate) applied: AppliedIndex,
    /// The apply worker's mailbox, once it has been created.
    pub(crate) apply_queue: OnceLock<Weak<dyn ApplyQueue>>,
    /// Whether the group is frozen and refuses commands, as of the last applied entry.
    pub(crate) frozen: AtomicBool,
    /// Counts the plugin calls that ran while this replica was the leader.
    pub(crate) counters: Arc<GroupCounters>,
    /// The usage and the limits of the group's tenant on this node.
    pub(crate) meter: Arc<Meter>,
    pub(crate) activity: Arc<Activity>,
    progress: Mutex<ReplicaProgress>,
    raft_role: Mutex<RoleChange>,
    /// Bounds the staleness of the replica's state.
    freshness: Mutex<Freshness>,
    key_sample: Mutex<KeySample>,
    /// Its throttle is locked before `progress`.
    pub(crate) limiter: Arc<Limiter>,
    outbox_obstacles: Mutex<BTreeMap<String, Obstacle>>,
}

impl ReplicaShared {
    #[allow(clippy::too_many_arguments)] // Each part of the replica's identity is passed separately.
    pub(crate) fn new(
        replica: ReplicaId,
        info: GroupInfo,
        limits: &GroupLimits,
        kind: MachineKind,
        divergence_check_entries: u64,
        node: NodeId,
        meter: Arc<Meter>,
        active: Arc<ActiveGroups>,
        stores: ReplicaStores,
        log: Arc<PluginLog>,
        progress: ReplicaProgress,
    ) -> Self {
        let raft_role = RoleChange { role: Role::Follower, term: 0, leader: None };
        let ReplicaStores { state, snapshots, history } = stores;
        Self {
            group: info.id,
            activity: Arc::new(Activity::new(info.id, active)),
            replica,
            info,
            command_bytes_max: AtomicU64::new(limits.command_bytes_max),
            kind,
            checkpoint_mode: Mutex::default(),
            is_paused: AtomicBool::new(false),
            divergence_check_entries,
            node,
            snapshots,
            history,
            state,
            events: Events::default(),
            log,
            applied: AppliedIndex::new(progress.applied.index),
            apply_queue: OnceLock::new(),
            frozen: AtomicBool::new(progress.applied.poison.is_frozen()),
            counters: Arc::default(),
            limiter: Arc::new(Limiter::new(meter.clone(), kind)),
            meter,
            progress: Mutex::new(progress),
            raft_role: Mutex::new(raft_role),
            freshness: Mutex::default(),
            key_sample: Mutex::default(),

            outbox_obstacles: Mutex::default(),
        }
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, ReplicaProgress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the latest applied state, which can be read without holding a lock.
    pub(crate) fn applied_point(&self) -> Arc<AppliedPoint> {
        self.progress().applied.clone()
    }

    /// The routing keys of a range's recent commands and queries.
    pub(crate) fn key_sample(&self) -> MutexGuard<'_, KeySample> {
        self.key_sample.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The reasons why pending messages wait, by destination. Current only while this replica leads.
    pub(crate) fn outbox_obstacles(&self) -> MutexGuard<'_, BTreeMap<String, Obstacle>> {
        self.outbox_obstacles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts counting a batch of commands against the range's throttle. Returns `None` if none applies.
    pub(crate) fn begin_writes(&self) -> Option<WritesInFlight> {
        let bytes_max = self.limiter.throttle().in_flight_bytes_max(clock::monotonic, || {
            let progress = self.progress();
            (progress.applied.range.as_ref().map_or(0, |range| range.generation), progress.size)
        })?;
        self.is_leader().then(|| WritesInFlight::new(self.limiter.clone(), bytes_max))
    }

    /// Requests a measurement if the throttle may have refused a command because of an estimate.
    pub(crate) fn on_throttled(&self) {
        if self.limiter.throttle().should_measure(clock::monotonic(), self.progress().size) {
            self.send_to_apply(ApplyInput::MeasurementDue);
        }
    }

    /// Records a failed snapshot. Consecutive failures keep the time of the first.
    pub(crate) fn record_snapshot_failure(&self, reason: String) {
        let (node, replica) = (self.node, self.replica);
        let failure = &mut self.progress().snapshot_failure;
        let since_ms = failure.as_ref().map_or_else(|| clock::now().wall_ms, |failure| failure.since_ms);
        *failure = Some(SnapshotFailureView { node, replica, reason, since_ms });
    }

    /// Returns the role, term and leader that Raft last reported.
    pub(crate) fn raft_role(&self) -> RoleChange {
        *self.raft_role.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_raft_role(&self, change: RoleChange) {
        *self.raft_role.lock().unwrap_or_else(PoisonError::into_inner) = change;
        self.activity.touch();
    }

    /// Returns the checkpoint mode that was last set.
    #[cfg(test)]
    pub(crate) fn checkpoint_mode(&self) -> CheckpointMode {
        *self.checkpoint_mode.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets how the replica proposes checkpoints while it leads.
    pub(crate) fn set_checkpoint_mode(&self, mode: CheckpointMode) {
        let mut current = self.checkpoint_mode.lock().unwrap_or_else(PoisonError::into_inner);
        if *current != mode {
            *current = mode;
            self.send_to_apply(ApplyInput::CheckpointMode(mode));
        }
    }

    /// Pauses or resumes the group's timers.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        if self.is_paused.swap(is_paused, Ordering::Relaxed) != is_paused {
            self.send_to_apply(ApplyInput::Paused(is_paused));
        }
    }

    fn freshness(&self) -> MutexGuard<'_, Freshness> {
        self.freshness.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a quorum has confirmed read index `index` for a read that started at monotonic time
    /// `requested_at`.
    pub(crate) fn record_confirmed_read(&self, requested_at: Duration, index: u64) {
        self.freshness().confirm(requested_at, index);
    }

    /// Whether the state includes every command that was acknowledged more than `max_staleness` ago.
    pub(crate) fn is_within_staleness(&self, max_staleness: Duration) -> bool {
        self.freshness().is_within(max_staleness, clock::monotonic(), self.applied.latest())
    }

    /// Whether Raft last reported this replica as the leader. To act on its state, use [`leading`](Self::leading).
    pub(crate) fn is_leader(&self) -> bool {
        self.raft_role().role == Role::Leader
    }

    /// Returns the state on which the replica may act as the leader, if there is one.
    pub(crate) fn leading(&self) -> Option<LeadingReplica> {
        let role = Some(self.raft_role()).filter(|role| role.role == Role::Leader)?;
        let progress = self.progress();
        let has_failed = matches!(progress.state, ReplicaState::Failed { .. });
        LeadingReplica::new(self.group, role, progress.applied.clone()).filter(|_| !has_failed)
    }

    /// Whether the group's plugin is known to be closed to end users. Only a leader that has caught up can know:
    /// any other replica may still have to apply an upgrade.
    pub(crate) fn is_closed_to_users(&self) -> bool {
        self.leading().is_some()
            && matches!(
                *self.progress(),
                ReplicaProgress { state: ReplicaState::Running, imports_user: false, .. }
            )
    }

    /// Returns the replica's group, ID and node.
    pub(crate) fn location(&self) -> ReplicaLocation {
        ReplicaLocation { group: self.group, replica: self.replica, node: self.node }
    }

    /// Queues work for the apply worker, unless the replica has been closed.
    pub(crate) fn send_to_apply(&self, work: impl Into<ApplyWork>) {
        if let Some(apply) = self.apply_queue.get().and_then(Weak::upgrade) {
            apply.send(work.into());
        }
    }

    /// Returns the reason why the replica has stopped, if it has.
    pub(crate) fn failure(&self) -> Option<String> {
        match &self.progress().state {
            ReplicaState::Failed { reason } => Some(reason.clone()),
            ReplicaState::Starting { .. } | ReplicaState::Running => None,
        }
    }
}

/// A replica with the mailbox of its apply worker.
pub(crate) struct LocalReplica {
    pub(crate) shared: Arc<ReplicaShared>,
    pub(crate) apply: Arc<dyn ApplyQueue>,
}

impl LocalReplica {
    /// Appends work to the apply worker's queue.
    pub(crate) fn apply(&self, work: impl Into<ApplyWork>) {
        self.apply.clone().send(work.into());
    }

    /// Takes a view of a store machine's store between two entries.
    pub(crate) async fn view_store(&self, deadline: Deadline) -> Result<StoreState, RequestError> {
        let (reply, state) = tokio::sync::oneshot::channel();
        self.apply(ApplyWork::ViewStore(reply));
        match tokio::time::timeout(deadline.remaining(), state).await {
            Ok(Ok(Ok(state))) => Ok(state),
            Ok(Ok(Err(fault))) => Err(RequestError::QueryFailed { detail: fault.to_string() }),
            Ok(Err(_)) | Err(_) => {
                let detail = "its replica is busy or has stopped".to_owned();
                Err(RequestError::GroupNotReady { group: self.shared.group, detail })
            }
        }
    }

    /// Queues reads, to be answered once `index` is applied.
    pub(crate) fn read(&self, index: u64, mut tickets: Vec<PendingRead>) {
        let barriers: Vec<_> = tickets.extract_if(.., |ticket| ticket.requests.is_empty()).collect();
        for (tickets, runs_query) in [(barriers, false), (tickets, true)] {
            if !tickets.is_empty() {
                self.apply(ApplyInput::Read { index, waiter: Caller::Read(tickets), runs_query });
            }
        }
    }
}
