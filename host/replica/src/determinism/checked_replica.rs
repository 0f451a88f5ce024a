//! One replica of a check.

use super::{DeterminismFailure, Subject, log::Entry};
use crate::{
    CommittedEntry, EntryResult, ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{AppliedPoint, GroupInfo, HostFault, Instance, LogSink, NoLogSink},
};
use bytes::Bytes;
use quorate_types::{GroupId, NameError};
use std::sync::Arc;

/// A number that no group ever has.
const GROUP: GroupId = GroupId(u64::MAX);
const GROUP_NAME: &str = "check/trial";
const TERM: u64 = 1;

/// What came of an entry, and where the replica stood then.
pub(super) struct Record {
    pub(super) result: EntryResult,
    pub(super) applied: AppliedPoint,
    /// The bytes that were saved there.
    pub(super) saved: Option<Bytes>,
}

pub(super) struct CheckedReplica {
    pub(super) memory: InMemoryReplica,
    /// Instances that are only there, so that others lie elsewhere in memory.
    ballast: Vec<Box<dyn Instance>>,
}

impl CheckedReplica {
    pub(super) fn open(subject: &Subject) -> Result<Self, DeterminismFailure> {
        Self::open_logging(subject, Arc::new(NoLogSink))
    }

    /// Opens a replica that has its plugin log to `log_sink` while it saves, loads and migrates.
    pub(super) fn open_logging(
        subject: &Subject,
        log_sink: Arc<dyn LogSink>,
    ) -> Result<Self, DeterminismFailure> {
        let name = GROUP_NAME.parse().map_err(|error: NameError| {
            ReplicaFault::while_doing("naming a group")(HostFault::because(error.to_string()))
        });
        let name = name.map_err(DeterminismFailure::Host)?;
        let disk = MemoryDisk { plugins: subject.plugins.clone(), ..MemoryDisk::default() };
        let start = ReplicaStart {
            group: GroupInfo { id: GROUP, name },
            log_sink,
            ..disk.start(subject.plugin.clone(), subject.digest, subject.limits.clone())
        };
        let memory = InMemoryReplica::open_on(start, disk).map_err(DeterminismFailure::Host)?;
        Ok(Self { memory, ballast: Vec::new() })
    }

    /// Applies an entry, which the replica's own log takes first.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<Record, ReplicaFault> {
        let Entry { index, body, .. } = entry;
        let result = self.memory.apply(&CommittedEntry { index: *index, term: TERM, body: body.clone() })?;
        let saved = result.checkpoint.as_ref().and_then(|_| self.memory.disk.snapshots.content(*index));
        Ok(Record { result, applied: self.memory.replica.applied().clone(), saved })
    }

    /// Opens the replica again from its disk, which may have lost what was not yet durable.
    pub(super) fn restart(&mut self, lose: bool) -> Result<(), ReplicaFault> {
        if lose {
            self.memory.disk.state.crash();
        } else {
            self.memory.disk.state.flush();
        }
        self.memory.reopen()
    }

    /// Fills or frees memory that instances would take.
    pub(super) fn shift(&mut self, instances: usize) -> Result<(), ReplicaFault> {
        self.ballast.truncate(instances);
        let start = &self.memory.start;
        while self.ballast.len() < instances {
            self.ballast.push(start.instance(None)?);
        }
        Ok(())
    }
}
