//! Carries a memory machine's state over to a new plugin or new settings.

use super::{
    MemoryMachine,
    checkpoints::{save, save_unfinished},
    discard,
};
use crate::{
    ReplicaFault, ReplicaStart,
    checkpoint_policy::LogGrowth,
    execution::{ApplyInstance, LogCalls, ReplayBase},
    ports::{AppliedPoint, CallFailure, SnapshotInfo},
    replica::activation::StateMigration,
    snapshot_source::open_state,
};

impl MemoryMachine {
    /// Carries the state over to the plugin of `next`. The old plugin saves the state, and the new plugin
    /// loads it. If the state version changes, the new plugin instead migrates the state and saves it again,
    /// so that the snapshot on disk is in its own format. `point` belongs to the entry at which the new
    /// plugin takes effect.
    pub(in crate::replica) fn migrate(
        &mut self,
        start: &ReplicaStart,
        next: &ReplicaStart,
        migration: StateMigration,
        point: &AppliedPoint,
        growth: &mut LogGrowth,
    ) -> Result<Result<SnapshotInfo, CallFailure>, ReplicaFault> {
        let mut instance = self.take_instance(start, point, growth)?;
        let migrated = match migration {
            StateMigration::Unchanged { must_read_all: true } => {
                self.transfer_full_state(next, instance, point)?
            }
            StateMigration::Unchanged { must_read_all: false } => {
                let saved = save(next, instance, point)?;
                self.load_if_saved(saved, next, point)?
            }
            StateMigration::Reconfigure => {
                // Saving under the new limits proves that they allow checkpoints, and also works for a state
                // that is too large to save under the old limits.
                instance.set_limits(&next.limits);
                let saved = save(next, instance, point)?;
                self.load_if_saved(saved, next, point)?
            }
            StateMigration::Migrate { from } => {
                let saved = save_migrated(start, next, from, instance, point)?;
                self.load_if_saved(saved, next, point)?
            }
        };
        if migrated.is_err() {
            // The old plugin keeps running. Drop its instance, which saving may have changed, and discard the
            // snapshot, which was written for the failed change.
            self.instance = None;
            discard(start, point.index)?;
        }
        Ok(migrated)
    }
}

impl MemoryMachine {
    /// Loads the snapshot into an instance of the new plugin, or passes on the failure to save it.
    fn load_if_saved(
        &mut self,
        saved: Result<SnapshotInfo, CallFailure>,
        next: &ReplicaStart,
        point: &AppliedPoint,
    ) -> Result<Result<SnapshotInfo, CallFailure>, ReplicaFault> {
        match saved {
            Ok(info) => Ok(self.load_saved(next, point)?.map(|()| info)),
            Err(failure) => Ok(Err(failure)),
        }
    }

    /// Saves the old plugin's state and loads it into the new plugin, which must read all of it: unread state
    /// would be lost. The snapshot is finished only after this check, because a restarting replica loads any
    /// snapshot that it finds without checking again.
    fn transfer_full_state(
        &mut self,
        next: &ReplicaStart,
        instance: ApplyInstance,
        point: &AppliedPoint,
    ) -> Result<Result<SnapshotInfo, CallFailure>, ReplicaFault> {
        let mut writer = match save_unfinished(next, instance, &next.header(point.clone()))? {
            Ok((writer, _)) => writer,
            Err(failure) => return Ok(Err(failure)),
        };
        let source = writer.read_back().map_err(ReplicaFault::context("reading a snapshot back"))?;
        let mut instance = ApplyInstance::start(next, point.range.as_ref())?;
        let loaded =
            instance.load(point.position(), source).map_err(ReplicaFault::context("loading a snapshot"))?;
        if let Err(failure) = loaded {
            return Ok(Err(failure));
        }
        if !instance.loaded().is_some_and(|loaded| loaded.were_all_read) {
            let reason = "it did not read the state to its end, and what it leaves would be lost: read what the version before \
                       writes, or give the state another version and migrate it";
            return Ok(Err(CallFailure::Refused(reason.to_owned())));
        }
        let info = writer.finish().map_err(ReplicaFault::context("finishing a snapshot"))?;
        *self = Self::new(ReplayBase::from_snapshot(point), instance);
        Ok(Ok(info))
    }
}

/// Saves the old plugin's state, migrates it with the new plugin, and saves the result.
fn save_migrated(
    start: &ReplicaStart,
    next: &ReplicaStart,
    from: u32,
    instance: ApplyInstance,
    point: &AppliedPoint,
) -> Result<Result<SnapshotInfo, CallFailure>, ReplicaFault> {
    // This intermediate snapshot's header names the old plugin, while the `AppliedPoint` in it names the new
    // one. After a crash, the mismatch marks the migration as incomplete.
    let (writer, bytes_before) = match save_unfinished(start, instance, &start.header(point.clone()))? {
        Ok(saved) => saved,
        Err(failure) => return Ok(Err(failure)),
    };
    writer.finish().map_err(ReplicaFault::context("finishing a snapshot"))?;
    let (_, source) = open_state(start, point.index)?;
    let mut instance = ApplyInstance::start(next, point.range.as_ref())?;
    let migrated = instance.migrate_memory(point.position(), from, source);
    if let Err(failure) = migrated.map_err(ReplicaFault::context("migrating the state"))? {
        return Ok(Err(failure));
    }
    let (writer, bytes) = match save_unfinished(next, instance, &next.header(point.clone()))? {
        Ok(saved) => saved,
        Err(failure) => return Ok(Err(failure)),
    };
    // This must precede finishing, because a restarting replica loads any snapshot that it finds.
    if point.full.is_some_and(|full| !full.admits_memory_migration(bytes_before, bytes)) {
        let added = bytes - bytes_before;
        let remedy = "delete data, or raise the quota";
        let reason = format!(
            "it adds {added} bytes, but the tenant has reached its storage or memory quota: {remedy}"
        );
        return Ok(Err(CallFailure::Refused(reason)));
    }
    writer.finish().map(Ok).map_err(ReplicaFault::context("finishing a snapshot"))
}
