//! A replica that applies, with all that it has under way: it hands each input to the part that decides about
//! it.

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

/// Why a replica does not go on.
pub(super) enum Stop {
    /// A fault of the replica.
    Fault(ReplicaFault),
    /// What somebody else met.
    Told(String),
    /// The replica leaves this node, or is opened anew.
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
    /// What is done in the order in which it came.
    pub(super) steps: VecDeque<Step>,
    /// The requests of the entry that is being applied: refused should that panic.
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
            // The applier has handled it.
            ApplyInput::Woken(Wake::FlushWrites) => {}
            ApplyInput::MomentMissed => effects.extend(self.moment().map(ApplyEffect::Moment)),
            ApplyInput::ObserverFailed { number, fault } => {
                // What an observer finds wrong with the state on this disk is wrong for the replica, too.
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

    /// Holds nothing that can be made again: the group sleeps.
    fn release(&mut self, effects: &mut Effects<W>) {
        // The node reads the instance of the catalog, which is not made again by and by.
        if !self.place.group.is_catalog() {
            self.replica.rest();
            effects.push(ApplyEffect::ReleaseObservers);
        }
    }

    /// Takes what was prepared in the background. The leader then waits for the others as long as it took
    /// itself.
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
            // The replica does the work itself when the successor takes over.
            Err(_) if lacks_room => return Ok(()),
            Err(fault) if self.replica.checkpoint_under_way().is_some() => return Err(fault.into()),
            // Another snapshot has taken the place of this checkpoint.
            Err(_) => return Ok(()),
        }
        if self.lifecycle.leads() {
            self.checkpoints.await_others(took, effects);
        }
        Ok(())
    }

    /// This moment of the replica, when its plugin wants to be told of its life.
    fn moment(&self) -> Option<ReadPoint> {
        if !self.replica.plugin().has_lifecycle() {
            return None;
        }
        self.replica.read_point().ok()
    }

    pub(super) fn tell_plugin(&self, event: LifecycleEvent, effects: &mut Effects<W>) {
        effects.extend(self.moment().map(|point| ApplyEffect::Callback { point, event }));
    }

    /// Tells all who wait that nothing more will come, and hands back what the replica had.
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
