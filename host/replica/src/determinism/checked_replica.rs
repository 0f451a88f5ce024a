//! An in-memory replica for the determinism check.

use super::{CheckSubject, DeterminismFailure, log::Entry};
use crate::{
    CommittedEntry, EntryResult, ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{AppliedPoint, GroupInfo, HostFault, Instance, LogSink, NoLogSink},
};
use bytes::Bytes;
use quorate_types::{GroupId, NameError};
use std::sync::Arc;

/// A group ID that no real group ever has.
const GROUP: GroupId = GroupId(u64::MAX);
const GROUP_NAME: &str = "check/trial";
const TERM: u64 = 1;

/// The result of applying an entry, and the replica's applied index, digest and other metadata afterwards.
pub(super) struct EntryRecord {
    pub(super) result: EntryResult,
    pub(super) applied: AppliedPoint,
    /// The snapshot's content, if the entry took a checkpoint.
    pub(super) snapshot: Option<Bytes>,
}

pub(super) struct CheckedReplica {
    pub(super) memory: InMemoryReplica,
    /// Unused instances that exist only to change the memory addresses of the real ones.
    padding: Vec<Box<dyn Instance>>,
}

impl CheckedReplica {
    pub(super) fn open(subject: &CheckSubject) -> Result<Self, DeterminismFailure> {
        Self::open_with_log_sink(subject, Arc::new(NoLogSink))
    }

    /// Opens a replica whose plugin logs to `log_sink` while it saves, loads and migrates its state.
    pub(super) fn open_with_log_sink(
        subject: &CheckSubject,
        log_sink: Arc<dyn LogSink>,
    ) -> Result<Self, DeterminismFailure> {
        let name = GROUP_NAME.parse().map_err(|error: NameError| {
            ReplicaFault::context("naming a group")(HostFault::from_message(error.to_string()))
        });
        let name = name.map_err(DeterminismFailure::Host)?;
        let disk = MemoryDisk { plugins: subject.plugins.clone(), ..MemoryDisk::default() };
        let start = ReplicaStart {
            group: GroupInfo { id: GROUP, name },
            log_sink,
            ..disk.start(subject.plugin.clone(), subject.digest, subject.limits.clone())
        };
        let memory = InMemoryReplica::open_on(start, disk).map_err(DeterminismFailure::Host)?;
        Ok(Self { memory, padding: Vec::new() })
    }

    /// Appends an entry to the replica's log, and applies it.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<EntryRecord, ReplicaFault> {
        let Entry { index, body, .. } = entry;
        let result = self.memory.apply(&CommittedEntry { index: *index, term: TERM, body: body.clone() })?;
        let snapshot = result.checkpoint.as_ref().and_then(|_| self.memory.disk.snapshots.content(*index));
        Ok(EntryRecord { result, applied: self.memory.replica.applied().clone(), snapshot })
    }

    /// Reopens the replica from its disk. If `lose_unsynced` is set, writes that were not durable are lost
    /// first, as in a crash.
    pub(super) fn restart(&mut self, lose_unsynced: bool) -> Result<(), ReplicaFault> {
        if lose_unsynced {
            self.memory.disk.state.crash();
        } else {
            self.memory.disk.state.flush();
        }
        self.memory.reopen()
    }

    /// Sets the number of unused instances, which shifts the memory addresses of later instances.
    pub(super) fn set_padding(&mut self, instances: usize) -> Result<(), ReplicaFault> {
        self.padding.truncate(instances);
        let start = &self.memory.start;
        while self.padding.len() < instances {
            self.padding.push(start.start_instance(None)?);
        }
        Ok(())
    }
}
