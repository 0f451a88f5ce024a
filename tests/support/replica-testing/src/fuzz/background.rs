//! Simulates a replica's background checkpoint thread, one step at a time.

use quorate_replica::{BackgroundCheckpoint, PreparedCheckpoint, Replica, ReplicaFault};

/// The progress of one replica's background checkpoint.
#[derive(Default)]
pub(super) struct Background {
    work: Option<BackgroundCheckpoint>,
    prepared: Option<PreparedCheckpoint>,
}

impl Background {
    /// Advances the checkpoint by one step: takes the pending work from the replica, prepares the checkpoint,
    /// or hands the result to the replica. Returns the name of the action.
    pub(super) fn step(&mut self, replica: &mut Replica) -> Result<&'static str, ReplicaFault> {
        if let Some(prepared) = self.prepared.take() {
            replica.checkpoint_prepared(prepared)?;
            return Ok("hand back a checkpoint");
        }
        let Some(work) = self.work.take() else {
            self.work = replica.background_checkpoint();
            return Ok(if self.work.is_some() { "take up a checkpoint" } else { "find no checkpoint" });
        };
        // An obsolete checkpoint may fail, because the snapshot and the log that it needs may have been
        // deleted.
        let is_current = replica.checkpoint_in_progress().is_some_and(|(index, _)| index == work.index());
        match work.run() {
            Ok(prepared) => self.prepared = Some(prepared),
            Err(fault) if is_current => return Err(fault),
            Err(_) => {}
        }
        Ok("prepare a checkpoint")
    }
}
