//! Schedules background checkpoints, which are prepared while the replica keeps applying entries.
//!
//! All replicas switch to the prepared instance at a takeover entry. The leader proposes it after it has
//! finished its own preparation, and then waited the same time again for its followers.

use super::{ApplyEffect, Wake, effect::Effects};
use quorate_consensus::{EntryBody, GroupInput, Now};
use quorate_replica::{BackgroundCheckpoint, Replica};
use std::time::Duration;

/// Tracks a replica's background checkpoint in progress, if any.
pub(super) struct Checkpoints {
    preparing: Option<Preparation>,
    /// The delay before retrying a preparation that failed for lack of instance capacity.
    room_pause: Duration,
    /// The maximum time that the leader waits for its followers after its own checkpoint is prepared.
    patience_max: Duration,
}

struct Preparation {
    work: BackgroundCheckpoint,
    began: Duration,
}

impl Checkpoints {
    pub(super) fn new(room_pause: Duration, patience_max: Duration) -> Self {
        Self { preparing: None, room_pause, patience_max }
    }

    /// Returns whether the checkpoint at `index` is being prepared.
    pub(super) fn is_preparing(&self, index: u64) -> bool {
        self.preparing.as_ref().is_some_and(|preparation| preparation.work.index() == index)
    }

    /// Starts the background preparation if the replica has begun a checkpoint.
    pub(super) fn hand_out<W>(&mut self, now: Now, replica: &mut Replica, effects: &mut Effects<W>) {
        if let Some(work) = replica.background_checkpoint() {
            self.preparing = Some(Preparation { work, began: now.monotonic });
            self.hand_out_again(effects);
        }
    }

    /// Emits the effect that runs the current preparation, initially or as a retry.
    pub(super) fn hand_out_again<W>(&self, effects: &mut Effects<W>) {
        let work = self.preparing.as_ref().map(|preparation| preparation.work.clone());
        effects.extend(work.map(ApplyEffect::PrepareCheckpoint));
    }

    /// Schedules a retry of the preparation at `index`, which lacked instance capacity and blocks no entry
    /// yet.
    pub(super) fn prepare_later<W>(&self, index: u64, effects: &mut Effects<W>) {
        if self.is_preparing(index) {
            effects.push(ApplyEffect::WakeAfter { wake: Wake::Preparation, after: self.room_pause });
        }
    }

    /// Ends the preparation of the checkpoint at `index`, and returns its duration.
    pub(super) fn end(&mut self, now: Now, index: u64) -> Option<Duration> {
        let preparation = self.preparing.take_if(|preparation| preparation.work.index() == index)?;
        Some(now.monotonic.saturating_sub(preparation.began))
    }

    /// Schedules the takeover proposal, giving followers as much extra time as the leader's preparation took.
    pub(super) fn await_others<W>(&self, took: Duration, effects: &mut Effects<W>) {
        let after = took.min(self.patience_max);
        effects.push(ApplyEffect::WakeAfter { wake: Wake::TakeOver, after });
    }
}

/// On the leader, proposes the switch to the checkpoint's new instance if that is ready.
pub(super) fn propose_take_over<W>(replica: &Replica, leads: bool, effects: &mut Effects<W>) {
    if let (true, Some((checkpoint, true))) = (leads, replica.checkpoint_under_way()) {
        let body = EntryBody::TakeOver { time_ms: 0, checkpoint };
        effects.push(ApplyEffect::Tell(GroupInput::ProposeEntry(body)));
    }
}
