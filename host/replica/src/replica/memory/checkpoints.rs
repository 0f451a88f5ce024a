//! Takes the checkpoints of a memory machine, either in place or in the background.

use super::{MemoryMachine, discard};
use crate::{
    CheckpointResult, ReplicaFault, ReplicaStart,
    checkpoint_policy::LogGrowth,
    digest::EntryDigest,
    execution::{self, ApplyInstance, ReplayBase},
    ports::{AppliedPoint, CallFailure, SnapshotHeader, SnapshotInfo, SnapshotWriter, StateDigest},
    replica::background::PendingCheckpoint,
    sink::LentWriter,
};
use quorate_proto::entry::EntryBody;
use std::sync::Arc;

/// The result of a checkpoint: the snapshot, or the plugin's failure.
type SaveResult = Result<SnapshotInfo, CallFailure>;

type UnfinishedSnapshot = (Box<dyn SnapshotWriter>, u64);

impl MemoryMachine {
    /// Performs the entry's checkpoint step, if it has one, and stores the entry's final digest in `point`.
    /// `digest` must already cover the rest of the entry.
    pub(in crate::replica) fn finish_entry(
        &mut self,
        start: &Arc<ReplicaStart>,
        body: &EntryBody,
        digest: EntryDigest,
        point: &mut AppliedPoint,
        growth: &mut LogGrowth,
    ) -> Result<Option<CheckpointResult>, ReplicaFault> {
        let completed = match body {
            EntryBody::Checkpoint { .. } => {
                point.digest = digest_with_checkpoint(&digest, true);
                let saved = self.checkpoint(start, point, growth)?;
                *growth = LogGrowth::default();
                Some(saved)
            }
            EntryBody::TakeOver { checkpoint, .. } => {
                point.digest = digest_with_checkpoint(&digest, true);
                self.take_over(start, *checkpoint, point)?
            }
            _ => None,
        };
        match completed {
            Some(Ok(info)) => return Ok(Some(CheckpointResult::Taken(info))),
            Some(Err(failure)) => {
                point.digest = digest_with_checkpoint(&digest, false);
                return Ok(Some(CheckpointResult::Failed(failure)));
            }
            None => point.digest = digest.finish(),
        }
        if !matches!(body, EntryBody::BackgroundCheckpoint { .. }) {
            return Ok(None);
        }
        *growth = LogGrowth::default();
        Ok(Some(CheckpointResult::InProgress { checkpoint: self.begin_checkpoint(point) }))
    }

    /// Starts a background checkpoint at `point`, unless one is already in progress. Returns the index of the
    /// checkpoint in progress.
    fn begin_checkpoint(&mut self, point: &AppliedPoint) -> u64 {
        let pending = self.pending_checkpoint.get_or_insert_with(|| {
            let (base, skipped) = (self.base.clone(), self.skipped.clone());
            Box::new(PendingCheckpoint::new(point.clone(), base, skipped, self.replay_digest.clone()))
        });
        pending.index()
    }

    /// Replaces the apply instance with the instance that was loaded from the background checkpoint at index
    /// `checkpoint`, as of the entry at `point`. Returns `None` if that checkpoint is not in progress.
    fn take_over(
        &mut self,
        start: &Arc<ReplicaStart>,
        checkpoint: u64,
        point: &AppliedPoint,
    ) -> Result<Option<SaveResult>, ReplicaFault> {
        let in_progress =
            self.pending_checkpoint.as_deref_mut().filter(|pending| pending.index() == checkpoint);
        let Some(pending) = in_progress else { return Ok(None) };
        // Prepare before taking `self.pending_checkpoint`, so that it is still there for the retry if the
        // node has no capacity for another instance.
        pending.prepare(start)?;
        let Some(pending) = self.pending_checkpoint.take() else { return Ok(None) };
        // If the switch to the checkpoint's instance fails, the current apply instance stays in use,
        // unchanged.
        Ok(Some(pending.take_over(start, point)?.map(|(instance, info)| {
            *self = Self::new(ReplayBase::from_snapshot(point), instance);
            info
        })))
    }

    /// Takes an in-place checkpoint at `point`: saves the state, drops the instance, and loads the snapshot
    /// into a fresh one.
    fn checkpoint(
        &mut self,
        start: &ReplicaStart,
        point: &AppliedPoint,
        growth: &mut LogGrowth,
    ) -> Result<SaveResult, ReplicaFault> {
        // This checkpoint makes any background checkpoint unnecessary.
        self.pending_checkpoint = None;
        let instance = self.take_instance(start, point, growth)?;
        let saved = match save(start, instance, point)? {
            Ok(info) => self.load_saved(start, point)?.map(|()| info),
            Err(failure) => Err(failure),
        };
        if saved.is_err() {
            // Saving may have changed the instance, and a replica that restarts would not have those changes.
            // So every replica rebuilds its instance.
            self.instance = None;
        }
        Ok(saved)
    }

    /// Removes and returns the apply instance as of `point`, rebuilding it first if necessary.
    pub(super) fn take_instance(
        &mut self,
        start: &ReplicaStart,
        point: &AppliedPoint,
        growth: &mut LogGrowth,
    ) -> Result<ApplyInstance, ReplicaFault> {
        self.instance_before(start, point.position(), None, growth)?;
        self.instance.take().ok_or_else(|| ReplicaFault::Stopped { cause: "no instance".into() })
    }

    /// Loads the snapshot that was just saved at `point` into a new apply instance. Discards the snapshot if
    /// it fails to load.
    pub(super) fn load_saved(
        &mut self,
        start: &ReplicaStart,
        point: &AppliedPoint,
    ) -> Result<Result<(), CallFailure>, ReplicaFault> {
        let base = ReplayBase::from_snapshot(point);
        match execution::load_base(start, &base)? {
            Ok(instance) => {
                *self = Self::new(base, instance);
                Ok(Ok(()))
            }
            Err(failure) => {
                discard(start, point.index)?;
                Ok(Err(failure))
            }
        }
    }

    /// Saves the apply instance's state for diagnosis, consuming the machine. Returns `None` if there is no
    /// instance, as after a trap, or if the plugin fails to save.
    pub(in crate::replica) fn write_diagnostic_snapshot(
        self,
        start: &ReplicaStart,
        header: &SnapshotHeader,
    ) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        let Some(instance) = self.instance else { return Ok(None) };
        Ok(save_with_header(start, instance, header)?.ok())
    }
}

/// Returns the digest of an entry that completes a checkpoint, successfully (`taken`) or not.
fn digest_with_checkpoint(digest: &EntryDigest, taken: bool) -> StateDigest {
    let mut digest = digest.clone();
    digest.add_checkpoint(taken);
    digest.finish()
}

/// Saves an instance's state as a snapshot that is attributed to the plugin of `start`, and drops the
/// instance.
pub(super) fn save(
    start: &ReplicaStart,
    instance: ApplyInstance,
    point: &AppliedPoint,
) -> Result<SaveResult, ReplicaFault> {
    save_with_header(start, instance, &start.header(point.clone()))
}

fn save_with_header(
    start: &ReplicaStart,
    instance: ApplyInstance,
    header: &SnapshotHeader,
) -> Result<SaveResult, ReplicaFault> {
    match save_unfinished(start, instance, header)? {
        Ok((writer, _)) => writer.finish().map(Ok).map_err(ReplicaFault::context("finishing a snapshot")),
        Err(failure) => Ok(Err(failure)),
    }
}

/// Saves an instance's state, and drops the instance. The snapshot stays invisible, even after a crash, until
/// the returned writer is finished. Also returns the size of the plugin's state.
pub(super) fn save_unfinished(
    start: &ReplicaStart,
    instance: ApplyInstance,
    header: &SnapshotHeader,
) -> Result<Result<UnfinishedSnapshot, CallFailure>, ReplicaFault> {
    let new_writer = start.snapshots.begin(header);
    let writer = LentWriter::new(new_writer.map_err(ReplicaFault::context("beginning a snapshot"))?);
    let saved = instance.save(header.point.position(), writer.sink());
    if let Err(failure) = saved.map_err(ReplicaFault::context("saving a snapshot"))? {
        return Ok(Err(failure));
    }
    writer.reclaim().map(Ok).map_err(ReplicaFault::context("saving a snapshot"))
}
