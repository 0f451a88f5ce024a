//! Drives a Raft worker, on its own thread or, while that sleeps, inline on a thread that delivers input. A
//! step only computes and dispatches effects, and never blocks.

use super::{
    Outbound, commit_latency::CommitLatencySampler, confirmed_reads::ConfirmedReads, log_writer::LogWork,
};
use crate::{
    NodeConfig, clock,
    cluster::log_clocks,
    config,
    counters::Metrics,
    health::StorageHealth,
    inbox::{RaftInbox, RaftWorkerCall, ReplicaRemoval},
    replicas::{Caller, Registry, raft_failure_message},
    thread_priority::use_short_slices,
    waiters::Waiters,
};
use quorate_consensus::{ClockReport, Effect, Input, Partition, RaftWorker, Refusal, Role};
use quorate_node::{
    RoleChange,
    applying::{ApplyInput, Wake},
    waiting_requests,
};
use quorate_types::GroupId;
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, PoisonError, mpsc},
    thread::{self, JoinHandle},
    time::Duration,
};
use tokio::sync::watch;

/// The capacity to which the input and effect buffers shrink at each tick.
const BUFFER_CAPACITY: usize = 256;

/// A Raft worker, and the handles that its thread needs.
pub(crate) struct RaftThread {
    pub(crate) raft_worker: RaftWorker,
    pub(crate) index: usize,
    pub(crate) tick: Duration,
    pub(crate) config: watch::Receiver<Arc<NodeConfig>>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clocks: Arc<watch::Sender<ClockReport>>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) log: mpsc::Sender<Vec<LogWork>>,
    pub(crate) outbound: Outbound,
}

/// A Raft worker with the state that carries over between steps.
struct StepState {
    thread: RaftThread,
    inputs: Vec<Input>,
    effects: Vec<Effect>,
    commit_latency: CommitLatencySampler,
    next_tick: Duration,
    /// When the worker's own thread wakes at the latest.
    wakes_at: Duration,
    /// The total time for which the system has been suspended.
    suspended: Duration,
    /// The total time of all steps.
    busy: Duration,
    has_panicked: bool,
}

impl RaftThread {
    /// Starts the worker's thread, which exits when the inbox is stopped.
    pub(crate) fn start(self) -> io::Result<JoinHandle<()>> {
        let (inbox, index, tick) = (self.inbox.clone(), self.index, self.tick);
        let raft_worker = Arc::new(Mutex::new(StepState {
            thread: self,
            inputs: Vec::new(),
            effects: Vec::new(),
            commit_latency: CommitLatencySampler::default(),
            next_tick: clock::monotonic() + tick,
            wakes_at: Duration::ZERO,
            suspended: clock::suspended(),
            busy: Duration::ZERO,
            has_panicked: false,
        }));
        let weak_worker = Arc::downgrade(&raft_worker);
        inbox.queue(index).set_inline_step(move || {
            let Some(raft_worker) = weak_worker.upgrade() else { return false };
            // If the lock is taken, the worker's own thread holds it, having woken for a tick.
            let Ok(mut raft_worker) = raft_worker.try_lock() else { return false };
            // Leave ticks to the worker's own thread, because they touch all groups, of which there may be
            // thousands.
            let has_stepped = clock::monotonic() < raft_worker.next_tick && raft_worker.try_step();
            if raft_worker.next_step_at() < raft_worker.wakes_at {
                raft_worker.thread.inbox.queue(index).wake_thread();
            }
            has_stepped
        });
        thread::Builder::new().name("shard".to_owned()).spawn(move || {
            use_short_slices();
            let lock = || raft_worker.lock().unwrap_or_else(PoisonError::into_inner);
            loop {
                let wakes_at = lock().prepare_sleep();
                inbox.queue(index).wait(wakes_at.saturating_sub(clock::monotonic()));
                if !lock().try_step() {
                    return;
                }
            }
        })
    }

    fn execute(&self, effect: Effect, writes: &mut Vec<LogWork>, reads: &mut ConfirmedReads) {
        match effect {
            Effect::Persist(persist) => writes.push(LogWork::Persist(persist)),
            Effect::Send(message) => self.outbound.send([message]),
            Effect::SendSnapshot { id, node, message } => {
                self.outbound.send_snapshot(self.registry.get(id.group), id, node, message);
            }
            Effect::CancelSnapshot(id) => self.outbound.transfers.cancel(id),
            Effect::ReplicationStalled { group, is_stalled } => {
                if let Some(replica) = self.registry.get(group) {
                    replica.shared.events.set_stalled(is_stalled);
                }
            }
            Effect::Apply { group, entries } => self.apply(group, ApplyInput::Entries(entries)),
            Effect::Restore { group, point, .. } => self.apply(group, ApplyInput::Restore(point)),
            Effect::SnapshotUnused { group, point } => {
                self.apply(group, ApplyInput::SnapshotUnused { index: point.index });
            }
            Effect::CompactLog { group, truncated, configuration } => {
                writes.push(LogWork::Compact { group, truncated, configuration });
            }
            Effect::Fetch { group, first, last, bytes_max } => {
                self.outbound.fetch(group, first, last, bytes_max);
            }
            Effect::Refused { request, reason, .. } => {
                self.waiters.refuse(request, reason);
            }
            Effect::ReadReady { group, request, index } => {
                if let Some(ticket) = self.waiters.take_read(request) {
                    reads.push(group, index, ticket);
                }
            }
            Effect::LeaderTransferred { request, leader, .. } => {
                self.waiters.complete_transfer(request, leader);
            }
            Effect::RoleChanged { group, role, term, leader } => {
                self.metrics.record_role(role);
                let change = RoleChange { role, term, leader };
                if let Some(replica) = self.registry.get(group) {
                    replica.shared.set_raft_role(change);
                    replica.apply(ApplyInput::Role(change));
                    if role == Role::Leader {
                        self.metrics.events.elected(group, clock::now().wall_ms);
                    }
                } else if let Some(witness) = self.registry.witness(group) {
                    witness.set_raft_role(change);
                }
            }
            Effect::SetLogTime { group, time_ms, at } => {
                self.apply(group, ApplyInput::TimeSet { time_ms, at });
            }
            Effect::LeaderEstablished { group, term } => {
                self.apply(group, ApplyInput::LeaderEstablished { term });
            }
            // Compare the replicas' digests for divergence now. At its scheduled time, that check would wake
            // the group, which would then need a full idle period to hibernate again.
            Effect::HibernationImminent { group } if self.config.borrow().check_interval.is_some() => {
                self.apply(group, ApplyInput::ComparisonDue);
            }
            Effect::HibernationImminent { .. } => {}
            Effect::Hibernated { group } => self.apply(group, ApplyInput::Hibernated),
            Effect::SnapshotWanted { group, index_min } => {
                self.apply(group, ApplyInput::FollowerNeedsSnapshot { index_min });
            }
            Effect::DiskStalled(is_stalled) => self.health.set_stalled(is_stalled),
            Effect::ClockReportChanged(report) => {
                log_clocks(&report);
                self.clocks.send_replace(report);
            }
            Effect::ReplicaFailed { group, cause } => match self.registry.witness(group) {
                Some(witness) => witness.fail(raft_failure_message(&cause)),
                None => self.apply(group, ApplyInput::Failed(raft_failure_message(&cause))),
            },
        }
    }

    /// Wakes the apply workers of all replicas after a system suspend. The clock that they sleep on stopped
    /// during the suspend, so their timers would otherwise fire late.
    fn resume_after_suspend(&self, suspended: Duration) {
        tracing::warn!(?suspended, "system resumed from suspend");
        for replica in self.registry.all() {
            replica.apply(ApplyInput::Woken(Wake::Timers));
        }
    }

    fn apply(&self, group: GroupId, work: ApplyInput<Caller>) {
        match self.registry.get(group) {
            Some(replica) => replica.apply(work),
            None => self.refuse(work),
        }
    }

    /// Refuses the requests in `work`, whose replica no longer exists.
    fn refuse(&self, work: ApplyInput<Caller>) {
        for request in waiting_requests(work) {
            self.waiters.refuse(request, Refusal::LeadershipLost);
        }
    }

    fn write(&self, work: Vec<LogWork>) {
        // The log writer outlives this thread unless it has failed, in which case nothing is acknowledged
        // anymore.
        let _ = self.log.send(work);
    }
}

impl StepState {
    /// Returns when the worker must step next if no input arrives.
    fn next_step_at(&self) -> Duration {
        let tick = self.thread.raft_worker.idle_until().unwrap_or(self.next_tick);
        self.thread.raft_worker.next_admission().map_or(tick, |admission| admission.min(tick))
    }

    /// Records and returns the time at which the worker's own thread must wake.
    fn prepare_sleep(&mut self) -> Duration {
        self.wakes_at = self.next_step_at();
        self.wakes_at
    }

    /// Steps the worker with the queued inputs, and executes the effects. Returns `false` once the inbox is
    /// stopped and empty, or after a panic.
    fn try_step(&mut self) -> bool {
        if self.has_panicked {
            return false;
        }
        catch_unwind(AssertUnwindSafe(|| self.step())).unwrap_or_else(|_| {
            // The worker catches the panics of individual replicas, so this is a bug in the node itself.
            tracing::error!("Raft worker panicked; this node is unavailable until it is restarted");
            self.has_panicked = true;
            self.thread.inbox.stop();
            self.thread.registry.all().iter().for_each(|replica| replica.shared.events.set_stalled(true));
            false
        })
    }

    fn step(&mut self) -> bool {
        let Self { thread, inputs, effects, .. } = self;
        let mut calls = Vec::new();
        if !thread.inbox.queue(thread.index).drain_into(inputs, &mut calls) {
            return false;
        }
        if let Some(config) = config::changed(&mut thread.config) {
            thread.raft_worker.set_log_margin(config.log_margin_entries);
        }
        let now = clock::now();
        if now.monotonic >= self.next_tick {
            self.next_tick = now.monotonic + thread.tick;
            // Release the memory that a burst of inputs allocated. Doing so in every step would reallocate
            // constantly under load.
            inputs.shrink_to(BUFFER_CAPACITY);
            effects.shrink_to(BUFFER_CAPACITY);
            let before = std::mem::replace(&mut self.suspended, clock::suspended());
            if thread.index == Partition::PRIMARY && self.suspended > before + thread.tick {
                thread.resume_after_suspend(self.suspended - before);
            }
        }
        let saw_stuck_raft_worker = thread.raft_worker.sees_stuck_raft_worker();
        thread.raft_worker.step(now, inputs, effects);
        if thread.raft_worker.sees_stuck_raft_worker() && !saw_stuck_raft_worker {
            tracing::warn!(
                "a consensus thread is unresponsive; peers will take over this node's idle groups"
            );
        }
        let is_leader = |group| thread.registry.get(group).is_some_and(|replica| replica.shared.is_leader());
        if thread.metrics.measures_requests
            && let Some(latency) = self.commit_latency.observe(effects, now.monotonic, is_leader)
        {
            thread.metrics.commit_latency.record(latency);
        }
        // Submit log writes first, because sending messages takes a while, and a leader applies no entry
        // before it is on its own disk.
        let is_write = |effect: &mut Effect| matches!(effect, Effect::Persist(_) | Effect::CompactLog { .. });
        let mut reads = ConfirmedReads::default();
        let mut writes = Vec::new();
        for write in effects.extract_if(.., is_write) {
            thread.execute(write, &mut writes, &mut reads);
        }
        // Submit the writes together, or the log writer would start an fsync for the first write alone.
        if !writes.is_empty() {
            thread.write(std::mem::take(&mut writes));
        }
        // Send all messages next, in one batch, so that peers write concurrently with this node and each peer
        // connection is woken once.
        let sends = effects.extract_if(.., |effect| matches!(effect, Effect::Send(_)));
        thread.outbound.send(sends.filter_map(|effect| match effect {
            Effect::Send(message) => Some(message),
            _ => None,
        }));
        for effect in effects.drain(..) {
            thread.execute(effect, &mut writes, &mut reads);
        }
        reads.serve(&thread.registry);
        for call in calls {
            match call {
                RaftWorkerCall::Inspect(inspect) => inspect(&thread.raft_worker, self.busy),
                RaftWorkerCall::RemoveReplica(ReplicaRemoval { group, replica, done }) => {
                    thread.write(vec![LogWork::Remove { group, replica, waiter: done }]);
                }
            }
        }
        self.busy += clock::monotonic().saturating_sub(now.monotonic);
        true
    }
}
