//! Holds the state of a running replica, and dispatches each input to the component that handles it.

use super::{
    ApplyEffect, ApplyInput, ApplyPolicy, BlockedOn, NotServed, ReplicaPlace, Wake, answers,
    blocked::Blocked,
    checkpoints::{Checkpoints, propose_take_over},
    comparison::Comparison,
    effect::Effects,
    fullness,
    reads::{Read, Reads},
    snapshots::{Snapshots, give_state},
    steps::Step,
    timers::Timers,
};
use crate::{LifecycleTracker, planted::planted};
use quorate_consensus::{Now, RequestId};
use quorate_replica::{PreparedCheckpoint, ReadPoint, Replica, ReplicaFault, ports::LifecycleEvent};
use std::collections::VecDeque;

/// The reason why a replica stops.
pub(super) enum Stop {
    /// The replica itself has failed.
    Fault(ReplicaFault),
    /// A failure reported from outside, such as a Raft error or a panic.
    Told(String),
    /// The replica is being removed from this node, or reopened.
    Closed,
}

impl From<ReplicaFault> for Stop {
    fn from(fault: ReplicaFault) -> Self {
        Self::Fault(fault)
    }
}

pub(super) struct RunningReplica<W> {
    pub(super) place: ReplicaPlace,
    pub(super) replica: Replica,
    /// The queued work, which runs in arrival order.
    pub(super) steps: VecDeque<Step>,
    /// The requests of the entry being applied, kept here so that they can be answered after a panic.
    pub(super) applying: Vec<RequestId>,
    pub(super) blocked: Blocked,
    pub(super) lifecycle: LifecycleTracker,
    pub(super) reads: Reads<W>,
    pub(super) snapshots: Snapshots<W>,
    pub(super) checkpoints: Checkpoints,
    pub(super) comparison: Comparison,
    pub(super) timers: Timers,
}

impl<W> RunningReplica<W> {
    pub(super) fn new(place: ReplicaPlace, policy: ApplyPolicy, replica: Replica) -> Self {
        Self {
            place,
            replica,
            steps: VecDeque::new(),
            applying: Vec::new(),
            blocked: Blocked::new(policy.room_pause),
            lifecycle: LifecycleTracker::default(),
            reads: Reads::default(),
            snapshots: Snapshots::new(policy.snapshot_retry_entries),
            checkpoints: Checkpoints::new(policy.room_pause, policy.take_over_patience_max),
            comparison: Comparison::new(place, policy.entries_between_comparisons),
            timers: Timers::default(),
        }
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.replica
    }

    pub(super) fn blocked_on(&self) -> Option<BlockedOn> {
        self.blocked.on()
    }

    pub(super) fn take(
        &mut self,
        now: Now,
        input: ApplyInput<W>,
        effects: &mut Effects<W>,
    ) -> Result<(), Stop> {
        let leads = self.lifecycle.leads();
        match input {
            ApplyInput::Entries(entries) => {
                self.steps.push_back(Step::Entries(entries.into()));
            }
            ApplyInput::Restore(point) => self.steps.push_back(Step::Restore(point)),
            ApplyInput::Role(change) => self.steps.push_back(Step::Role(change)),
            ApplyInput::TimeSet { time_ms, at } => {
                self.timers.set_time(time_ms, at);
                self.timers.watch(now, &self.replica, leads, effects);
            }
            ApplyInput::Established { term } => self.steps.push_back(Step::Established { term }),
            ApplyInput::FellAsleep => self.release(effects),
            ApplyInput::Read { index, who, wants_state } => {
                self.reads.take(&self.replica, Read { index, who, wants_state }, effects);
            }
            ApplyInput::SnapshotAsked(who) => {
                self.snapshots.ask(who, &mut self.replica, leads, effects)?;
            }
            ApplyInput::SnapshotDue => self.snapshots.interval_elapsed(&mut self.replica, leads, effects)?,
            ApplyInput::MeasurementDue => {
                self.snapshots.save_or_measure(&mut self.replica, leads, effects)?;
            }
            ApplyInput::LocalSnapshots(policy) => {
                self.snapshots.policy = policy;
                self.snapshots.review(&mut self.replica, leads, effects)?;
            }
            ApplyInput::StateSynced(outcome) => {
                self.snapshots.synced(outcome, &mut self.replica, leads, effects)?;
            }
            ApplyInput::StateMeasured(outcome) => {
                self.snapshots.syncing.measured(outcome, &mut self.replica, effects)?;
                self.snapshots.review(&mut self.replica, leads, effects)?;
                if self.replica.is_resized() {
                    self.snapshots.take_if(true, &mut self.replica, leads, effects)?;
                }
            }
            ApplyInput::SnapshotWanted { index_min } => {
                self.snapshots.want(index_min, &mut self.replica, leads, effects)?;
            }
            ApplyInput::StateAsked(who) => give_state(who, &self.replica, effects)?,
            ApplyInput::SnapshotWritten(written) => {
                self.snapshots.written(written, &mut self.replica, leads, effects)?;
                if self.replica.is_resized() {
                    self.snapshots.take_if(true, &mut self.replica, leads, effects)?;
                }
            }
            ApplyInput::SnapshotUnused { index } => effects.push(ApplyEffect::RemoveSnapshot { index }),
            ApplyInput::CheckpointMode(mode) => self.snapshots.propose_by(mode),
            ApplyInput::Paused(is_paused) => {
                self.timers.pause(is_paused);
                self.timers.watch(now, &self.replica, leads, effects);
            }
            ApplyInput::Full(is_full) => fullness::propose(is_full, &self.replica, leads, effects)?,
            ApplyInput::CheckpointPrepared { index, prepared } => {
                self.checkpoint_prepared(now, index, prepared, effects)?;
            }
            ApplyInput::ComparisonDue => self.comparison.ask_if_new(&self.replica, leads, effects),
            ApplyInput::Attested(attestation) => {
                self.comparison.take(&attestation, &self.replica, leads, effects);
            }
            ApplyInput::PluginReady(code) => self.blocked.unblock(BlockedOn::Plugin(code), effects),
            ApplyInput::Woken(Wake::Timers) => {
                self.timers.reset();
                self.timers.watch(now, &self.replica, leads, effects);
            }
            ApplyInput::Woken(Wake::Room) => self.blocked.look_for_room(&self.replica, effects),
            ApplyInput::Woken(Wake::Preparation) => self.checkpoints.hand_out_again(effects),
            ApplyInput::Woken(Wake::TakeOver) => propose_take_over(&self.replica, leads, effects),
            // `Applier` has already handled this timer.
            ApplyInput::Woken(Wake::FlushWrites) => {}
            ApplyInput::MomentMissed => effects.extend(self.moment().map(ApplyEffect::Moment)),
            ApplyInput::ObserverFailed { number, fault } => {
                // A permanent fault that an observer finds in the local state affects the whole replica.
                if fault.lasts() {
                    return Err(fault.into());
                }
                effects.push(ApplyEffect::Renew { number, observer: self.replica.observer() });
            }
            ApplyInput::Failed(why) => return Err(Stop::Told(why)),
            ApplyInput::Panicked(message) => {
                return Err(Stop::Told(format!("the host panicked while applying: {message}")));
            }
            ApplyInput::ShutDown => self.tell_plugin(LifecycleEvent::Shutdown, effects),
            ApplyInput::Close => return Err(Stop::Closed),
        }
        Ok(())
    }

    /// Releases all instances that can be recreated, because the group is hibernating.
    fn release(&mut self, effects: &mut Effects<W>) {
        // The catalog is exempt: the node reads its instance directly, and it is not recreated on demand.
        if !self.place.group.is_catalog() {
            self.replica.rest();
            effects.push(ApplyEffect::ReleaseObservers);
        }
    }

    /// Handles the result of a background checkpoint preparation. The leader then waits for its followers for
    /// as long as its own preparation took.
    fn checkpoint_prepared(
        &mut self,
        now: Now,
        index: u64,
        prepared: Result<PreparedCheckpoint, ReplicaFault>,
        effects: &mut Effects<W>,
    ) -> Result<(), Stop> {
        let awaited = BlockedOn::Preparation(index);
        let lacks_room = matches!(&prepared, Err(fault) if fault.is_no_room());
        if lacks_room && self.blocked.on() != Some(awaited) {
            self.checkpoints.prepare_later(index, effects);
            return Ok(());
        }
        let Some(took) = self.checkpoints.end(now, index) else { return Ok(()) };
        self.blocked.unblock(awaited, effects);
        match prepared {
            Ok(prepared) => self.replica.checkpoint_prepared(prepared)?,
            // The replica prepares the checkpoint inline, at the takeover entry.
            Err(_) if lacks_room => return Ok(()),
            Err(fault) if self.replica.checkpoint_under_way().is_some() => return Err(fault.into()),
            // Another snapshot has superseded this checkpoint.
            Err(_) => return Ok(()),
        }
        if self.lifecycle.leads() {
            self.checkpoints.await_others(took, effects);
        }
        Ok(())
    }

    /// Returns the current read point for a lifecycle callback, or `None` if the plugin has no callback or
    /// the state is unreadable.
    fn moment(&self) -> Option<ReadPoint> {
        if !self.replica.plugin().has_lifecycle() {
            return None;
        }
        self.replica.read_point().ok()
    }

    pub(super) fn tell_plugin(&self, event: LifecycleEvent, effects: &mut Effects<W>) {
        effects.extend(self.moment().map(|point| ApplyEffect::Callback { point, event }));
    }

    /// Fails all pending requests, and returns the replica.
    pub(super) fn let_go(self, why: &NotServed, effects: &mut Effects<W>) -> Replica {
        let Self { replica, steps, mut applying, mut reads, mut snapshots, .. } = self;
        for step in steps {
            if let Step::Entries(entries) = step {
                applying.extend(entries.into_iter().flat_map(|(_, requests)| requests));
            }
        }
        if !applying.is_empty() && !planted!(ForgetWaiting) {
            effects.push(ApplyEffect::Answered(answers::lost(applying)));
        }
        reads.refuse_all(why, effects);
        snapshots.refuse_all(why, effects);
        replica
    }
}
