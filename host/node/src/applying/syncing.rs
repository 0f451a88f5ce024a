//! Schedules syncs, which flush a store machine's state to disk, and measurements of the state's size.
//! Together they replace the periodic snapshots of a replica that keeps no local snapshots.

use super::{ApplyEffect, Notice, effect::Effects};
use crate::planted::planted;
use quorate_consensus::{GroupInput, LogPoint};
use quorate_replica::{Replica, ReplicaFault, ports::StateSize};

/// Tracks the sync and the measurement in flight. A sync never waits for a measurement, which can take
/// minutes.
#[derive(Default)]
pub(super) struct Syncing {
    /// The last entry that the sync in flight covers.
    in_flight: Option<LogPoint>,
    /// Whether a sync was requested and has not begun yet.
    is_requested: bool,
    is_measuring: bool,
    /// Whether the measurement in flight only corrects the count, so that its result is not stored.
    is_recount: bool,
    /// The last entry that a sync has covered since the replica was opened.
    succeeded_at: u64,
}

impl Syncing {
    /// Requests a sync, regardless of how much the log has grown.
    pub(super) fn request(&mut self) {
        self.is_requested = true;
    }

    /// Requests a sync unless a successful one already covers `index`.
    pub(super) fn request_through(&mut self, index: u64) {
        self.is_requested |= self.succeeded_at < index;
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    pub(super) fn sync_if_due<W>(
        &mut self,
        replica: &mut Replica,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if self.in_flight.is_some() || !(self.is_requested || replica.sync_due()) {
            return Ok(());
        }
        let Some(sync) = replica.begin_sync()? else { return Ok(()) };
        let point = LogPoint { index: sync.index(), term: replica.applied().term };
        (self.in_flight, self.is_requested) = (Some(point), false);
        effects.push(ApplyEffect::Sync(sync));
        if planted!(CompactBeforeSync) {
            allow_compaction(point, effects);
        }
        Ok(())
    }

    pub(super) fn on_synced<W>(&mut self, outcome: Result<(), String>, effects: &mut Effects<W>) {
        let Some(point) = self.in_flight.take() else { return };
        match outcome {
            Ok(()) => {
                self.succeeded_at = point.index;
                effects.push(ApplyEffect::Notice(Notice::Synced { index: point.index }));
                allow_compaction(point, effects);
            }
            Err(reason) => effects.push(ApplyEffect::Notice(Notice::SaveFailed { reason })),
        }
    }

    /// Starts a measurement, unless one is in flight. This resets the log growth counter, so it also includes
    /// a sync.
    pub(super) fn measure<W>(
        &mut self,
        replica: &mut Replica,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if !self.is_measuring
            && let Some(state) = replica.begin_measurement()?
        {
            (self.is_measuring, self.is_requested) = (true, true);
            effects.extend([ApplyEffect::PublishStatus, ApplyEffect::Measure(state)]);
        }
        self.sync_if_due(replica, effects)
    }

    /// Starts a measurement that leaves the schedule of snapshots alone, unless one is in flight.
    pub(super) fn recount<W>(
        &mut self,
        replica: &mut Replica,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if !self.is_measuring
            && let Some(state) = replica.begin_recount()?
        {
            (self.is_measuring, self.is_recount) = (true, true);
            effects.push(ApplyEffect::Measure(state));
        }
        Ok(())
    }

    pub(super) fn on_measured<W>(
        &mut self,
        outcome: Result<StateSize, String>,
        replica: &mut Replica,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        self.is_measuring = false;
        let is_recount = std::mem::take(&mut self.is_recount);
        let notice = match outcome {
            Ok(size) => {
                replica.correct_size(size);
                effects.push(ApplyEffect::PublishStatus);
                (!is_recount && replica.record_size(size)?).then_some(Notice::Measured(size))
            }
            Err(reason) => Some(Notice::MeasurementFailed { reason }),
        };
        effects.extend(notice.map(ApplyEffect::Notice));
        Ok(())
    }
}

/// Notifies Raft that the entries up to this point are durable outside the log.
pub(super) fn allow_compaction<W>(point: LogPoint, effects: &mut Effects<W>) {
    // Raft ignores a point beyond the applied index that it knows.
    effects.push(ApplyEffect::NotifyRaft(GroupInput::Applied { index: point.index }));
    effects.push(ApplyEffect::NotifyRaft(GroupInput::SnapshotTaken(point)));
}
