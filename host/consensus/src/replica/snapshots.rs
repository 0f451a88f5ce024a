//! Restores received snapshots, offers local snapshots to followers, and compacts the log.

use super::Replica;
use crate::{Configuration, Effect, LogPoint, RaftMessage, RaftMessageType};
use raft::eraftpb::{Message, SnapshotMetadata};

/// A received snapshot that is about to replace the state machine's state.
pub(super) struct PendingRestore {
    pub(super) point: LogPoint,
    pub(super) configuration: Configuration,
    /// Whether the host has been asked to load the snapshot. That happens once the reset log is on disk.
    pub(super) is_requested: bool,
}

/// Returns the position of the snapshot that was transferred with a wire message, if any.
pub(super) fn attached_snapshot(message: &RaftMessage) -> Option<LogPoint> {
    let point = message.snapshot.as_ref().filter(|_| message.r#type() == RaftMessageType::Snapshot)?;
    Some(LogPoint { index: point.index, term: point.term })
}

/// Returns the position of the snapshot in a raft-rs message.
pub(super) fn snapshot_point(message: &Message) -> LogPoint {
    metadata_point(message.get_snapshot().get_metadata())
}

fn metadata_point(metadata: &SnapshotMetadata) -> LogPoint {
    LogPoint { index: metadata.index, term: metadata.term }
}

impl Replica {
    /// Notifies the host that a received snapshot is unused, unless raft-rs has accepted it or it is
    /// deferred.
    pub(super) fn report_if_snapshot_unused(&self, point: LogPoint, effects: &mut Vec<Effect>) {
        if self.is_witness {
            // A witness receives no snapshot data.
            return;
        }
        let accepted = self
            .raw_node
            .raft
            .raft_log
            .unstable
            .snapshot
            .as_ref()
            .map(|accepted| metadata_point(accepted.get_metadata()));
        let deferred = self.deferred_snapshot.as_deref().map(snapshot_point);
        if accepted != Some(point) && deferred != Some(point) {
            effects.push(Effect::SnapshotUnused { group: self.group, point });
        }
    }

    /// Asks the host to load the snapshot once the log that begins at it is on disk. In the reverse order, a
    /// crash could leave the state machine ahead of its log.
    pub(super) fn request_restore(&mut self, effects: &mut Vec<Effect>) {
        if self.is_witness {
            self.finish_witness_restore();
            return;
        }
        let Some(restoring) = &mut self.pending_restore else { return };
        let is_persisted = self.raw_node.raft.raft_log.persisted >= restoring.point.index;
        if is_persisted && !restoring.is_requested {
            restoring.is_requested = true;
            let (point, configuration) = (restoring.point, restoring.configuration.clone());
            effects.push(Effect::Restore { group: self.group, point, configuration });
        }
    }

    pub(super) fn on_restored(&mut self, index: u64, time_ms: u64) {
        if !self
            .pending_restore
            .as_ref()
            .is_some_and(|restoring| restoring.is_requested && restoring.point.index == index)
        {
            return;
        }
        let Some(restoring) = self.pending_restore.take() else { return };
        self.raw_node.advance_apply_to(index.max(self.raw_node.raft.raft_log.applied));
        self.apply_progress.applied(index);
        self.held_log_bytes = 0;
        let log = self.raw_node.mut_store();
        log.observe_time(time_ms);
        log.offer_snapshot(restoring.point);
    }

    /// Offers a new snapshot to followers, and compacts the log up to it, except for a margin of entries kept
    /// for slow followers.
    pub(super) fn on_snapshot_taken(&mut self, point: LogPoint, effects: &mut Vec<Effect>) {
        // A snapshot covers only applied and thus committed entries, so compacting up to it loses nothing.
        let applied = self.apply_progress.applied;
        if point.index > applied || !self.raw_node.mut_store().offer_snapshot(point) {
            return;
        }
        self.snapshot_wanted = None;
        self.compact_log(effects);
    }

    /// Offers followers a snapshot that the host can stream. It is not on disk, so the log is not compacted.
    pub(super) fn on_snapshot_streamable(&mut self, point: LogPoint) {
        if point.index <= self.apply_progress.applied
            && self.raw_node.mut_store().offer_streamable_snapshot(point)
        {
            self.snapshot_wanted = None;
        }
    }

    /// Prevents the compaction of entries after the index `after`, or allows it again if `after` is `None`.
    /// Compacts the entries that were kept only because of the previous call.
    pub(crate) fn hold_log(&mut self, after: Option<u64>, effects: &mut Vec<Effect>) {
        self.log_held_after = after;
        if self.held_log_bytes > 0 {
            self.compact_log(effects);
        }
    }

    fn compact_log(&mut self, effects: &mut Vec<Effect>) {
        if self.pending_restore.is_some() {
            return;
        }
        let (margin, bytes_max) = (self.config.log_margin_entries, self.config.log_margin_bytes_max);
        let log = self.raw_node.mut_store();
        let Some(snapshot) = log.snapshot_point() else { return };
        let by_bytes = log.tail_start(snapshot.index, bytes_max);
        // Retain the entries after each snapshot in flight. Otherwise a follower whose transfer outlasts the
        // interval between snapshots would need one snapshot after another.
        let in_flight = self.snapshot_transfers.iter().map(|transfer| transfer.index);
        let unneeded = in_flight.fold(snapshot.index.saturating_sub(margin), u64::min).max(by_bytes);
        let through = self.log_held_after.map_or(unneeded, |held| held.min(unneeded));
        self.held_log_bytes = log.bytes_between(through, unneeded);
        if through <= log.truncated().index {
            return;
        }
        let Some(truncated) = log.compact_through(through) else { return };
        let configuration = log.configuration_at(through).clone();
        effects.push(Effect::CompactLog { group: self.group, truncated, configuration });
    }

    /// Asks the host for a snapshot if raft-rs needed one and found none. An unanswered request is repeated
    /// at most once per election timeout.
    pub(super) fn request_snapshot(&mut self, effects: &mut Vec<Effect>) {
        let Some(index_min) = self.raw_node.store().take_snapshot_wanted() else { return };
        if self.snapshot_wanted.is_none_or(|(wanted, _)| wanted < index_min) {
            self.snapshot_wanted = Some((index_min, 0));
            effects.push(Effect::SnapshotWanted { group: self.group, index_min });
        }
    }
}
