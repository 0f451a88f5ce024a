//! Holds the state of a running replica, and dispatches each input to the component that handles it.

use super::{
    ApplyEffect, ApplyInput, ApplyPolicy, BlockedOn, ReplicaLocation, ReplicaRefusal, Wake, answers,
    blocked::BlockedState,
    checkpoints::{Checkpoints, propose_takeover},
    comparison::DigestComparison,
    effect::Effects,
    fullness::Fullness,
    reads::{PendingRead, PendingReads},
    recounts::Recounts,
    snapshots::{Snapshots, serve_state},
    steps::Step,
    timers::Timers,
};
use crate::{LifecycleTracker, planted::planted, quotas::Limiter};
use quorate_consensus::{Now, RequestId};
use quorate_replica::{PreparedCheckpoint, ReadPoint, Replica, ReplicaFault, ports::LifecycleEvent};
use std::{collections::VecDeque, sync::Arc};

/// The reason why a replica stops.
pub(super) enum StopReason {
    /// The replica itself has failed.
    Fault(ReplicaFault),
    /// A failure reported from outside, such as a Raft error or a panic.
    External(String),
    /// The replica is being removed from this node, or reopened.
    Closed,
}

impl From<ReplicaFault> for StopReason {
    fn from(fault: ReplicaFault) -> Self {
        Self::Fault(fault)
    }
}

pub(super) struct RunningReplica<W> {
    pub(super) location: ReplicaLocation,
    pub(super) replica: Replica,
    /// The queued work, which runs in arrival order.
    pub(super) steps: VecDeque<Step>,
    /// The requests of the entry being applied, kept here so that they can be answered after a panic.
    pub(super) applying_requests: Vec<RequestId>,
    pub(super) blocked: BlockedState,
    pub(super) lifecycle: LifecycleTracker,
    pub(super) reads: PendingReads<W>,
    pub(super) snapshots: Snapshots<W>,
    pub(super) checkpoints: Checkpoints,
    pub(super) comparison: DigestComparison,
    pub(super) timers: Timers,
    pub(super) recounts: Recounts,
    pub(super) fullness: Fullness,
    pub(super) limiter: Arc<Limiter>,
}

impl<W> RunningReplica<W> {
    pub(super) fn new(
        location: ReplicaLocation,
        policy: ApplyPolicy,
        replica: Replica,
        limiter: Arc<Limiter>,
    ) -> Self {
        Self {
            location,
            fullness: Fullness::new(replica.stored_size()),
            replica,
            steps: VecDeque::new(),
            applying_requests: Vec::new(),
            blocked: BlockedState::new(policy.capacity_poll_interval),
            lifecycle: LifecycleTracker::default(),
            reads: PendingReads::default(),
            snapshots: Snapshots::new(policy.snapshot_retry_entries),
            checkpoints: Checkpoints::new(policy.capacity_poll_interval, policy.takeover_wait_max),
            comparison: DigestComparison::new(location, policy.entries_between_comparisons),
            timers: Timers::new(limiter.clone()),
            recounts: Recounts::default(),
            limiter,
        }
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.replica
    }

    pub(super) fn blocked_on(&self) -> Option<BlockedOn> {
        self.blocked.reason()
    }

    pub(super) fn handle(
        &mut self,
        now: Now,
        input: ApplyInput<W>,
        effects: &mut Effects<W>,
    ) -> Result<(), StopReason> {
        let is_leader = self.lifecycle.is_leader();
        match input {
            ApplyInput::Entries(entries) => {
                self.steps.push_back(Step::Entries(entries.into()));
            }
            ApplyInput::Restore(point) => self.steps.push_back(Step::Restore(point)),
            ApplyInput::Role(change) => self.steps.push_back(Step::Role(change)),
            ApplyInput::TimeSet { time_ms, at } => {
                self.timers.set_time(time_ms, at);
                self.timers.schedule(now, &self.replica, is_leader, effects);
            }
            ApplyInput::LeaderEstablished { term } => self.steps.push_back(Step::LeaderEstablished { term }),
            ApplyInput::Hibernated => self.release_instances(effects),
            ApplyInput::Read { index, waiter, runs_query } => {
                self.reads.serve_or_queue(&self.replica, PendingRead { index, waiter, runs_query }, effects);
            }
            ApplyInput::SnapshotRequested(waiter) => {
                self.snapshots.request(waiter, &mut self.replica, is_leader, effects)?;
            }
            ApplyInput::SnapshotDue => {
                self.snapshots.interval_elapsed(&mut self.replica, is_leader, effects)?;
            }
            ApplyInput::MeasurementDue => {
                self.snapshots.measure(&mut self.replica, is_leader, effects)?;
            }
            ApplyInput::Woken(Wake::Recount) => {
                if self.recounts.is_due(self.replica.stored_size(), is_leader, effects) {
                    self.snapshots.measure(&mut self.replica, is_leader, effects)?;
                }
            }
            ApplyInput::LocalSnapshots(policy) => {
                self.snapshots.policy = policy;
                self.snapshots.apply_policy(&mut self.replica, is_leader, effects)?;
            }
            ApplyInput::StateSynced(outcome) => {
                self.snapshots.on_synced(outcome, &mut self.replica, is_leader, effects)?;
            }
            ApplyInput::StateMeasured(outcome) => {
                let has_succeeded = outcome.is_ok();
                self.snapshots.syncing.on_measured(outcome, &mut self.replica, effects)?;
                self.meter_growth();
                if has_succeeded {
                    self.recounts.schedule(self.replica.stored_size(), is_leader, effects);
                }
                self.snapshots.apply_policy(&mut self.replica, is_leader, effects)?;
                if self.replica.is_resized() {
                    self.snapshots.snapshot_if(true, &mut self.replica, is_leader, effects)?;
                }
            }
            ApplyInput::FollowerNeedsSnapshot { index_min } => {
                self.snapshots.request_for_follower(index_min, &mut self.replica, is_leader, effects)?;
            }
            ApplyInput::StateRequested(waiter) => serve_state(waiter, &self.replica, effects)?,
            ApplyInput::SnapshotWritten(written) => {
                self.snapshots.on_written(written, &mut self.replica, is_leader, effects)?;
                self.meter_growth();
                if self.replica.is_resized() {
                    self.snapshots.snapshot_if(true, &mut self.replica, is_leader, effects)?;
                }
            }
            ApplyInput::SnapshotUnused { index } => effects.push(ApplyEffect::RemoveSnapshot { index }),
            ApplyInput::CheckpointMode(mode) => self.snapshots.set_mode(mode),
            ApplyInput::Paused(is_paused) => {
                self.timers.set_paused(is_paused);
                self.timers.schedule(now, &self.replica, is_leader, effects);
            }
            ApplyInput::Full(is_full) => self.propose_fullness(is_full, effects),
            ApplyInput::CheckpointPrepared { index, prepared } => {
                self.on_checkpoint_prepared(now, index, prepared, effects)?;
            }
            ApplyInput::ComparisonDue => self.comparison.start_if_changed(&self.replica, is_leader, effects),
            ApplyInput::Attested(attestation) => {
                self.comparison.on_attestation(&attestation, &self.replica, is_leader, effects);
            }
            ApplyInput::PluginReady(code) => self.blocked.unblock(BlockedOn::Plugin(code), effects),
            ApplyInput::Woken(Wake::Timers) => {
                self.timers.reset();
                self.timers.schedule(now, &self.replica, is_leader, effects);
            }
            ApplyInput::Woken(Wake::InstanceCapacity) => self.blocked.poll_capacity(&self.replica, effects),
            ApplyInput::Woken(Wake::CheckpointPreparation) => self.checkpoints.dispatch_preparation(effects),
            ApplyInput::Woken(Wake::Takeover) => propose_takeover(&self.replica, is_leader, effects),
            // `Applier` has already handled this timer.
            ApplyInput::Woken(Wake::FlushWrites) => {}
            ApplyInput::CallbackReadPointMissed => {
                effects.extend(self.callback_read_point().map(ApplyEffect::CallbackReadPoint));
            }
            ApplyInput::ObserverFailed { slot, fault } => {
                // If an instance that runs queries (an observer) finds a permanent fault in the local state,
                // the whole replica is affected.
                if fault.is_permanent() {
                    return Err(fault.into());
                }
                effects.push(ApplyEffect::ReplaceObserver { slot, observer: self.replica.observer() });
            }
            ApplyInput::Failed(reason) => return Err(StopReason::External(reason)),
            ApplyInput::Panicked(message) => {
                return Err(StopReason::External(format!("the host panicked while applying: {message}")));
            }
            ApplyInput::ShutDown => self.notify_plugin(LifecycleEvent::Shutdown, effects),
            ApplyInput::Close => return Err(StopReason::Closed),
        }
        Ok(())
    }

    /// Releases all instances that can be recreated, because the group is hibernating.
    fn release_instances(&mut self, effects: &mut Effects<W>) {
        // The catalog is exempt: the node reads its instance directly, and it is not recreated on demand.
        if !self.location.group.is_catalog() {
            self.replica.release_instance();
            effects.push(ApplyEffect::ReleaseObservers);
        }
    }

    /// Handles the result of a background checkpoint preparation. The leader then waits for its followers for
    /// as long as its own preparation took.
    fn on_checkpoint_prepared(
        &mut self,
        now: Now,
        index: u64,
        prepared: Result<PreparedCheckpoint, ReplicaFault>,
        effects: &mut Effects<W>,
    ) -> Result<(), StopReason> {
        let awaited = BlockedOn::CheckpointPreparation(index);
        let lacks_capacity = matches!(&prepared, Err(fault) if fault.is_out_of_capacity());
        if lacks_capacity && self.blocked.reason() != Some(awaited) {
            self.checkpoints.schedule_retry(index, effects);
            return Ok(());
        }
        let Some(elapsed) = self.checkpoints.finish_preparation(now, index) else { return Ok(()) };
        self.blocked.unblock(awaited, effects);
        match prepared {
            Ok(prepared) => self.replica.checkpoint_prepared(prepared)?,
            // The replica will instead prepare the checkpoint synchronously, when it applies the entry that
            // switches to the new instance.
            Err(_) if lacks_capacity => return Ok(()),
            Err(fault) if self.replica.checkpoint_in_progress().is_some() => return Err(fault.into()),
            // Another snapshot has superseded this checkpoint.
            Err(_) => return Ok(()),
        }
        if self.lifecycle.is_leader() {
            self.checkpoints.wait_for_followers(elapsed, effects);
        }
        Ok(())
    }

    /// Returns the current view of the state for a lifecycle callback, or `None` if the plugin has no
    /// callback or the state is unreadable.
    fn callback_read_point(&self) -> Option<ReadPoint> {
        if !self.replica.plugin().has_lifecycle() {
            return None;
        }
        self.replica.read_point().ok()
    }

    pub(super) fn notify_plugin(&self, event: LifecycleEvent, effects: &mut Effects<W>) {
        effects.extend(self.callback_read_point().map(|point| ApplyEffect::Callback { point, event }));
    }

    /// Fails all pending requests, and returns the replica.
    pub(super) fn shut_down(self, reason: &ReplicaRefusal, effects: &mut Effects<W>) -> Replica {
        let Self { replica, steps, mut applying_requests, mut reads, mut snapshots, .. } = self;
        for step in steps {
            if let Step::Entries(entries) = step {
                applying_requests.extend(entries.into_iter().flat_map(|(_, requests)| requests));
            }
        }
        if !applying_requests.is_empty() && !planted!(DropPendingRequests) {
            effects.push(ApplyEffect::Answered(answers::unknown_outcomes(applying_requests)));
        }
        reads.refuse_all(reason, effects);
        snapshots.refuse_all(reason, effects);
        replica
    }
}
