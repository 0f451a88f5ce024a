//! Runs a replayed state machine on temporary storage.

use super::{
    ReplayContext, Scratch,
    base::{DecodedBase, Download},
    error::scratch_error,
    spool::Spool,
};
use crate::{BackupError, Unit};
use quorate_replica::{
    CheckpointResult, CommittedEntry,
    replayer::{ReplayPorts, ReplayedEntry, Replayer},
};
use quorate_storage::{DataDirectory, NodeIdentity, StorageOptions};
use quorate_types::{MachineKind, NodeId, ReplicaId};
use std::{io::Read, sync::Arc};

/// The size of the block cache. The cache, up to 96 MiB of write buffers and the downloads must together fit
/// in 256 MiB per machine.
const BLOCK_CACHE_BYTES: usize = 32 << 20;
/// The maximum number of open table files, chosen to keep several machines within the usual limit of 1,024
/// open files.
const TABLE_FILES_MAX: u16 = 128;

pub(super) struct Machine {
    pub(super) replayer: Replayer,
    /// The entries since the last checkpoint. `None` for a store machine, which never reads an entry twice.
    spool: Option<Arc<Spool>>,
    /// Declared last, so that the database is closed before its files are removed.
    pub(super) scratch: Scratch,
}

impl Machine {
    /// Downloads a base into a new scratch directory.
    pub(super) fn load(context: &ReplayContext, base: &DecodedBase) -> Result<Self, BackupError> {
        let DecodedBase { stored, header, identity } = base;
        let scratch = Scratch::new(&context.options)?;
        let label = format!("loading {} at index {}", identity.group.name, header.point.index);
        let task = context.progress.task(label, Unit::Bytes, Some(stored.name.state_bytes));
        let code = identity.code_at(&header.point);
        context.check_engine(code, &stored.description.engine);
        context.plugin(code)?;

        let options = StorageOptions {
            block_cache_bytes: BLOCK_CACHE_BYTES,
            table_files_max: TABLE_FILES_MAX,
            ..StorageOptions::default()
        };
        let node = NodeIdentity { cluster: "replay".to_owned(), node: NodeId(1) };
        let storage = DataDirectory::open_with(scratch.path(), node, &options).map_err(scratch_error)?;
        let spool = Arc::new(Spool::new(scratch.path(), header.point.index).map_err(scratch_error)?);
        let ports = ReplayPorts {
            plugins: context.compiler.clone(),
            state: storage.state(identity.group.id, ReplicaId(1)).map_err(scratch_error)?,
            snapshots: storage.snapshots(identity.group.id).map_err(scratch_error)?,
            history: spool.clone(),
        };

        let mut download = Download::new(context, stored, task);
        let state = stored.description.has_state.then_some(&mut download as &mut dyn Read);
        let opened = Replayer::open(identity, header, state, ports);
        download.finish()?;
        Ok(Self { replayer: opened?, spool: (header.kind == MachineKind::Memory).then_some(spool), scratch })
    }

    /// Applies the next entry. The plugin that the entry needs must already be compiled.
    pub(super) fn apply(&mut self, entry: CommittedEntry) -> Result<ReplayedEntry, BackupError> {
        let replayed = self.replayer.apply(entry)?;
        match (&self.spool, &replayed.checkpoint) {
            (Some(spool), Some(CheckpointResult::Taken(_))) => spool.reset(replayed.entry.index),
            (Some(spool), _) => spool.push(&replayed.entry).map_err(scratch_error)?,
            (None, _) => {}
        }
        Ok(replayed)
    }
}
