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
    capacity_poll_interval: Duration,
    /// The maximum time that the leader waits for its followers after its own checkpoint is prepared.
    follower_wait_max: Duration,
}

struct Preparation {
    work: BackgroundCheckpoint,
    started_at: Duration,
}

impl Checkpoints {
    pub(super) fn new(capacity_poll_interval: Duration, follower_wait_max: Duration) -> Self {
        Self { preparing: None, capacity_poll_interval, follower_wait_max }
    }

    /// Returns whether the checkpoint at `index` is being prepared.
    pub(super) fn is_preparing(&self, index: u64) -> bool {
        self.preparing.as_ref().is_some_and(|preparation| preparation.work.index() == index)
    }

    /// Starts the background preparation if the replica has begun a checkpoint.
    pub(super) fn start_preparation<W>(&mut self, now: Now, replica: &mut Replica, effects: &mut Effects<W>) {
        if let Some(work) = replica.background_checkpoint() {
            self.preparing = Some(Preparation { work, started_at: now.monotonic });
            self.dispatch_preparation(effects);
        }
    }

    /// Emits the effect that runs the current preparation, initially or as a retry.
    pub(super) fn dispatch_preparation<W>(&self, effects: &mut Effects<W>) {
        let work = self.preparing.as_ref().map(|preparation| preparation.work.clone());
        effects.extend(work.map(ApplyEffect::PrepareCheckpoint));
    }

    /// Schedules a retry of preparing the checkpoint at `index`. Used when the node had no capacity for
    /// another plugin instance, and no entry is waiting for the checkpoint yet.
    pub(super) fn schedule_retry<W>(&self, index: u64, effects: &mut Effects<W>) {
        if self.is_preparing(index) {
            effects.push(ApplyEffect::WakeAfter {
                wake: Wake::CheckpointPreparation,
                after: self.capacity_poll_interval,
            });
        }
    }

    /// Ends the preparation of the checkpoint at `index`, and returns its duration.
    pub(super) fn finish_preparation(&mut self, now: Now, index: u64) -> Option<Duration> {
        let preparation = self.preparing.take_if(|preparation| preparation.work.index() == index)?;
        Some(now.monotonic.saturating_sub(preparation.started_at))
    }

    /// Schedules the proposal to switch to the checkpoint's new instance, giving followers as much extra time
    /// as the leader's preparation took.
    pub(super) fn wait_for_followers<W>(&self, elapsed: Duration, effects: &mut Effects<W>) {
        let after = elapsed.min(self.follower_wait_max);
        effects.push(ApplyEffect::WakeAfter { wake: Wake::Takeover, after });
    }
}

/// On the leader, proposes the switch to the checkpoint's new instance if that is ready.
pub(super) fn propose_takeover<W>(replica: &Replica, is_leader: bool, effects: &mut Effects<W>) {
    if let (true, Some((checkpoint, true))) = (is_leader, replica.checkpoint_in_progress()) {
        let body = EntryBody::TakeOver { time_ms: 0, checkpoint };
        effects.push(ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(body)));
    }
}
