//! Decides when a replica takes snapshots. A memory machine takes them at checkpoints that its leader
//! proposes, and a store machine takes them in the background. A store machine without [local
//! snapshots](super::local_snapshots) instead flushes its state to disk (a sync), and measures the state's
//! size.

use super::{
    ApplyEffect, Notice, ReplicaRefusal, SnapshotTaken,
    effect::Effects,
    local_snapshots::{LocalSnapshotPolicy, SnapshotNeed},
    syncing::{Syncing, allow_compaction},
};
use quorate_consensus::{EntryBody, GroupInput, LogPoint};
use quorate_replica::{
    Replica, ReplicaFault,
    ports::{CallFailure, SnapshotInfo},
};
use quorate_types::{CheckpointMode, MachineKind};
use std::mem;

/// Tracks a replica's snapshot requests and snapshot work in progress.
pub(super) struct Snapshots<W> {
    /// Whether the checkpoints that this replica proposes as the leader run inline or in the background.
    mode: CheckpointMode,
    /// The callers that wait for a snapshot, each with the applied index at the time of its request.
    waiters: Vec<(W, u64)>,
    /// Whether a snapshot is being written.
    is_writing: bool,
    /// The minimum index of the state that a follower is waiting for.
    follower_index_min: Option<u64>,
    /// The applied index before which a failed snapshot is not retried.
    retry_from: u64,
    /// The number of entries to apply after a failed snapshot before the next attempt.
    retry_entries: u64,
    pub(super) policy: LocalSnapshotPolicy,
    /// How urgently the replica needs a local snapshot, as last determined by
    /// [`apply_policy`](Self::apply_policy).
    need: SnapshotNeed,
    /// The index of the last snapshot that a caller requested. That snapshot is kept until the next regular
    /// flush of the state to disk.
    last_requested_index: Option<u64>,
    pub(super) syncing: Syncing,
}

impl<W> Snapshots<W> {
    pub(super) fn new(retry_entries: u64) -> Self {
        Self {
            mode: CheckpointMode::default(),
            waiters: Vec::new(),
            is_writing: false,
            follower_index_min: None,
            retry_from: 0,
            retry_entries,
            policy: LocalSnapshotPolicy::default(),
            need: SnapshotNeed::Periodic,
            last_requested_index: None,
            syncing: Syncing::default(),
        }
    }

    pub(super) fn set_mode(&mut self, mode: CheckpointMode) {
        self.mode = mode;
    }

    /// Handles a caller's request for a snapshot.
    pub(super) fn request(
        &mut self,
        waiter: W,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_memory(replica) && !is_leader {
            effects.push(ApplyEffect::Refused { waiter, reason: ReplicaRefusal::NotLeader });
            return Ok(());
        }
        self.waiters.push((waiter, replica.applied().index));
        self.begin(replica, is_leader, effects)
    }

    /// Takes a snapshot if `is_due`, unless a recent attempt has failed.
    pub(super) fn snapshot_if(
        &mut self,
        is_due: bool,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_due && replica.applied().index >= self.retry_from {
            return self.save_or_measure(replica, is_leader, effects);
        }
        if self.need == SnapshotNeed::None { self.syncing.sync_if_due(replica, effects) } else { Ok(()) }
    }

    /// Handles the end of the snapshot interval. A missing local snapshot is due even if the group is idle.
    pub(super) fn interval_elapsed(
        &mut self,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if self.need == SnapshotNeed::None {
            // Flush the state to disk. Otherwise, an idle group would never compact its log after a restart
            // or a failed flush.
            self.syncing.request_through(replica.applied().index);
        } else if replica.lacks_local_snapshot()? {
            return self.begin(replica, is_leader, effects);
        }
        self.snapshot_if(replica.checkpoint_due_by_time(), replica, is_leader, effects)
    }

    /// Corrects the count of stored bytes. Only a memory machine needs a snapshot for that.
    pub(super) fn measure(
        &mut self,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_memory(replica) || self.need == SnapshotNeed::None {
            self.save_or_measure(replica, is_leader, effects)
        } else {
            self.syncing.recount(replica, effects)
        }
    }

    /// Updates the state's known size and allows log compaction. Takes a snapshot to do so only if the
    /// replica keeps local snapshots.
    fn save_or_measure(
        &mut self,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if self.need == SnapshotNeed::None {
            self.syncing.measure(replica, effects)
        } else {
            self.begin(replica, is_leader, effects)
        }
    }

    /// Re-evaluates the local snapshot policy, and starts a snapshot or a sync if one is needed. Call it
    /// after a change of the policy, the members, the state's size or the snapshots on disk.
    pub(super) fn apply_policy(
        &mut self,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_memory(replica) {
            return Ok(());
        }
        let lacks_snapshot = replica.lacks_local_snapshot()?;
        let state_bytes = replica.stored_size().total_bytes();
        self.need = self.policy.need(&replica.applied().configuration, state_bytes, lacks_snapshot);
        match self.need {
            SnapshotNeed::Immediate if lacks_snapshot => self.begin(replica, is_leader, effects),
            SnapshotNeed::Immediate | SnapshotNeed::Periodic => Ok(()),
            SnapshotNeed::None => {
                let newest = replica.newest_snapshot()?.map(|newest| newest.header.point.index);
                // If a snapshot or sync is in flight, its completion applies the policy again.
                let is_busy = self.is_writing || self.syncing.is_in_flight();
                if !is_busy && newest.is_some() && newest != self.last_requested_index {
                    self.syncing.request();
                }
                self.syncing.sync_if_due(replica, effects)
            }
        }
    }

    fn begin(
        &mut self,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_memory(replica) {
            // Only one checkpoint may be in progress at a time.
            if is_leader && replica.checkpoint_in_progress().is_none() {
                effects.push(ApplyEffect::NotifyRaft(checkpoint_proposal(self.mode)));
            }
            return Ok(());
        }
        if self.is_writing {
            return Ok(());
        }
        if let Some(snapshot) = replica.snapshot()? {
            self.is_writing = true;
            effects.push(ApplyEffect::SaveSnapshot(snapshot));
            return Ok(());
        }
        match replica.newest_snapshot()? {
            // The state flush in flight may be deleting the newest snapshot. The callers are served when the
            // flush ends.
            Some(_) if self.syncing.is_in_flight() => {}
            Some(newest) => self.answer((&newest).into(), effects),
            None => {
                let reason = ReplicaRefusal::SaveFailed { reason: "nothing has been applied yet".to_owned() };
                self.refuse_all(&reason, effects);
            }
        }
        Ok(())
    }

    /// Handles a follower's need for a snapshot. A memory machine must write a snapshot first, whereas a
    /// store machine streams its live state.
    pub(super) fn request_for_follower(
        &mut self,
        index_min: u64,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        if is_memory(replica) {
            return self.begin(replica, is_leader, effects);
        }
        self.follower_index_min = Some(index_min);
        self.offer_state(replica, effects);
        Ok(())
    }

    /// Offers the live state to Raft for a waiting follower, once the required index has been applied.
    pub(super) fn offer_state(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        let (index, term) = (replica.applied().index, replica.applied().term);
        if self.follower_index_min.take_if(|wanted| index >= *wanted).is_some() {
            // Report the applied index first, because Raft ignores an offered snapshot beyond the applied
            // index that it knows.
            effects.push(ApplyEffect::NotifyRaft(GroupInput::Applied { index }));
            effects.push(ApplyEffect::NotifyRaft(GroupInput::SnapshotStreamable(LogPoint { index, term })));
        }
    }

    /// Handles the outcome of writing a snapshot.
    pub(super) fn on_written(
        &mut self,
        written: Result<Box<SnapshotInfo>, String>,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        self.is_writing = false;
        match written {
            Ok(info) => {
                replica.correct_size(info.as_ref().into());
                effects.push(ApplyEffect::PublishStatus);
                self.on_taken(*info, effects);
                self.apply_policy(replica, is_leader, effects)?;
            }
            Err(reason) => {
                // The log cannot be compacted until a later attempt succeeds.
                self.retry_from = replica.applied().index + self.retry_entries;
                effects.push(ApplyEffect::Notice(Notice::SaveFailed { reason: reason.clone() }));
                self.refuse_all(&ReplicaRefusal::SaveFailed { reason }, effects);
            }
        }
        // Callers that arrived during the write may need a newer snapshot.
        if self.waiters.is_empty() { Ok(()) } else { self.begin(replica, is_leader, effects) }
    }

    /// Handles the outcome of flushing the state to disk.
    pub(super) fn on_synced(
        &mut self,
        outcome: Result<(), String>,
        replica: &mut Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) -> Result<(), ReplicaFault> {
        let has_succeeded = outcome.is_ok();
        self.syncing.on_synced(outcome, effects);
        if !self.waiters.is_empty() {
            self.begin(replica, is_leader, effects)?;
        }
        // After a failed flush of the state, applying the snapshot policy would immediately retry the flush.
        if has_succeeded { self.apply_policy(replica, is_leader, effects) } else { Ok(()) }
    }

    /// Announces a new snapshot, allows log compaction up to it, and answers the callers that it satisfies.
    pub(super) fn on_taken(&mut self, info: SnapshotInfo, effects: &mut Effects<W>) {
        let (index, term) = (info.header.point.index, info.header.point.term);
        let taken = SnapshotTaken::from(&info);
        effects.push(ApplyEffect::SnapshotSaved(info));
        allow_compaction(LogPoint { index, term }, effects);
        self.answer(taken, effects);
    }

    /// Handles a failed checkpoint at `index`: the plugin could not save its state, or could not load what it
    /// saved.
    pub(super) fn on_checkpoint_failed(
        &mut self,
        index: u64,
        failure: CallFailure,
        effects: &mut Effects<W>,
    ) {
        self.retry_from = index + self.retry_entries;
        let reason = ReplicaRefusal::SaveFailed { reason: failure.to_string() };
        // Emit the notice first, so that a refused caller finds the failure among the group's alarms.
        effects.push(ApplyEffect::Notice(Notice::CheckpointFailed { failure }));
        self.refuse_all(&reason, effects);
    }

    /// Fails a memory machine's snapshot requests after a loss of leadership, because their checkpoint may
    /// never commit.
    pub(super) fn on_leadership_lost(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        if is_memory(replica) {
            self.refuse_all(&ReplicaRefusal::NotLeader, effects);
        }
    }

    /// Fails all pending snapshot requests.
    pub(super) fn refuse_all(&mut self, reason: &ReplicaRefusal, effects: &mut Effects<W>) {
        let refused = mem::take(&mut self.waiters).into_iter();
        effects.extend(refused.map(|(waiter, _)| ApplyEffect::Refused { waiter, reason: reason.clone() }));
    }

    fn answer(&mut self, taken: SnapshotTaken, effects: &mut Effects<W>) {
        for (waiter, _) in self.waiters.extract_if(.., |(_, index)| *index <= taken.index) {
            self.last_requested_index = Some(taken.index);
            effects.push(ApplyEffect::SnapshotTaken { waiter, snapshot: taken });
        }
    }
}

/// Answers a request for the current state of a store machine.
pub(super) fn serve_state<W>(
    waiter: W,
    replica: &Replica,
    effects: &mut Effects<W>,
) -> Result<(), ReplicaFault> {
    effects.push(match replica.current_state()? {
        Some(state) => ApplyEffect::State { waiter, state },
        None => ApplyEffect::Refused { waiter, reason: ReplicaRefusal::Closed },
    });
    Ok(())
}

fn is_memory(replica: &Replica) -> bool {
    replica.kind() == MachineKind::Memory
}

fn checkpoint_proposal(mode: CheckpointMode) -> GroupInput {
    match mode {
        CheckpointMode::Inline => GroupInput::ProposeCheckpoint,
        CheckpointMode::Background => {
            GroupInput::ProposeEntry(EntryBody::BackgroundCheckpoint { time_ms: 0 })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::Command;
    use quorate_replica::{in_memory::InMemoryReplica, ports::GroupLimits};
    use quorate_replica_testing::NativePlugin;
    use quorate_types::PluginDigest;
    use std::sync::Arc;

    #[test]
    fn a_requested_snapshot_contains_the_commands_before_the_request() {
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let mut host =
            InMemoryReplica::open(plugin, PluginDigest::of(b""), GroupLimits::default()).expect("opens");
        let (mut snapshots, mut effects, mut answers) = (Snapshots::new(1), Vec::new(), Vec::new());
        for caller in ["first", "second"] {
            host.append(EntryBody::commands(1, [Command::new("add a 1")])).expect("applies");
            snapshots.request(caller, &mut host.replica, true, &mut effects).expect("no fault");
        }
        while !effects.is_empty() {
            match effects.remove(0) {
                ApplyEffect::SaveSnapshot(snapshot) => {
                    let info = Box::new(snapshot.write().expect("writes"));
                    snapshots.on_written(Ok(info), &mut host.replica, true, &mut effects).expect("no fault");
                }
                ApplyEffect::SnapshotTaken { waiter, snapshot: taken } => answers.push((waiter, taken.index)),
                _ => {}
            }
        }
        assert_eq!(answers, [("first", 2), ("second", 3)]);
    }
}
