//! Simulates a node's log writer, with its queue and its write in flight.
//!
//! A write survives a crash completely or not at all, even if some of its pages reached the disk. It is one
//! record with a checksum, and every write is synced before the next begins. The storage layer therefore
//! detects a torn write at startup, and truncates it. No part of a torn write has been acknowledged.

use super::{Disk, lock};
use crate::planted::Bug;
use quorate_consensus::{Input, LogEntry, LogPoint};
use quorate_node::{LogScheduler, LogWriter, RefusedWrite, WriteOutcome};
use quorate_types::{GroupId, ReplicaId};
use std::collections::VecDeque;

/// A work item for the log writer.
pub(crate) type LogWork = quorate_node::LogWork<()>;

/// The queued and in-flight work of a node's log writer.
#[derive(Debug, Default)]
pub(crate) struct LogQueue {
    writer: LogWriter,
    queued: VecDeque<LogWork>,
    scheduler: LogScheduler<()>,
    in_flight: Vec<LogWork>,
}

/// How much of the write in flight reached the disk when the power failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteFate {
    Complete,
    Torn,
    Lost,
}

/// The result of a completed write.
#[derive(Debug, Default)]
pub(crate) struct WriteResult {
    pub(crate) outcome: WriteOutcome,
    pub(crate) removed: Vec<(GroupId, ReplicaId)>,
    /// The appended entries of each group, with the entry that precedes them.
    pub(crate) appended: Vec<(GroupId, LogPoint, Vec<LogEntry>)>,
}

impl LogQueue {
    pub(crate) fn new(write_bytes: usize) -> Self {
        Self { scheduler: LogScheduler::new(write_bytes), ..Self::default() }
    }

    /// Queues a work item. Returns whether the writer is idle, so that the caller must begin a write.
    pub(crate) fn push(&mut self, work: LogWork) -> bool {
        self.queued.push_back(work);
        self.in_flight.is_empty()
    }

    /// Begins a write, passing up to `items_max` queued items to the scheduler at a time. Returns whether
    /// there is anything to write.
    pub(crate) fn begin(&mut self, items_max: usize) -> bool {
        while self.in_flight.is_empty() && !(self.queued.is_empty() && self.scheduler.is_empty()) {
            let items = items_max.min(self.queued.len());
            // The scheduler queues writes fairly between tenants, so giving each group its own tenant
            // reorders the writes the most.
            let work = self
                .scheduler
                .next_batch(self.queued.drain(..items).collect(), |group| (group.to_string(), 1));
            self.in_flight = self.writer.begin(work);
        }
        !self.in_flight.is_empty()
    }

    /// Returns the groups whose entries or hard states are being written.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let group = |work: &LogWork| match work {
            LogWork::Persist(persist) => Some(persist.group),
            LogWork::Compact { .. } | LogWork::Remove { .. } => None,
        };
        self.in_flight.iter().filter_map(group).collect()
    }

    /// Completes the write in flight. The part that belongs to the group `refused` is not written.
    pub(crate) fn finish(
        &mut self,
        disk: &mut Disk,
        refused: Option<GroupId>,
    ) -> Result<WriteResult, String> {
        let mut written = WriteResult::default();
        for work in self.in_flight.drain(..) {
            match work {
                LogWork::Persist(persist) => {
                    let group = persist.group;
                    if refused == Some(group) {
                        continue;
                    }
                    let Some(log) = disk.log(group) else {
                        return Err(format!("group {group} is written to after its removal"));
                    };
                    let mut log = lock(log);
                    let entries = persist.entries.clone();
                    log.write(persist).map_err(|reason| format!("group {group}: {reason}"))?;
                    if let Some(first) = entries.first() {
                        let before = first.index - 1;
                        let term = log.entries.get(&before).map_or(log.truncated.term, |entry| entry.term);
                        written.appended.push((group, LogPoint { index: before, term }, entries));
                    }
                }
                LogWork::Compact { group, truncated, configuration } => {
                    if let Some(log) = disk.log(group).filter(|_| refused != Some(group)) {
                        let result = lock(log).compact(truncated, configuration);
                        result.map_err(|reason| format!("group {group}: {reason}"))?;
                    }
                }
                LogWork::Remove { group, replica, waiter: () } => {
                    disk.remove_log(group, replica);
                    written.removed.push((group, replica));
                }
            }
        }
        let refusal_reason = "the disk refused the write".to_owned();
        written.outcome = self
            .writer
            .on_written(refused.map(|group| (group, RefusedWrite::Inconsistent { reason: refusal_reason })));
        Ok(written)
    }

    /// Simulates a power failure. The write in flight may have reached the disk, but the queued work is lost.
    pub(crate) fn crash(&mut self, disk: &mut Disk, fate: WriteFate) -> Result<WriteResult, String> {
        self.queued.clear();
        self.scheduler = LogScheduler::default();
        match fate {
            WriteFate::Complete => self.finish(disk, None),
            WriteFate::Torn if disk.bug == Some(Bug::UseTornWrite) => {
                self.lose_first_entries();
                self.finish(disk, None)
            }
            WriteFate::Torn | WriteFate::Lost => Ok(WriteResult::default()),
        }
    }

    /// For `Bug::UseTornWrite`: drops the first entries of the write, as if their pages were missing, and
    /// keeps the rest.
    fn lose_first_entries(&mut self) {
        let first = self.in_flight.iter_mut().find_map(|work| match work {
            LogWork::Persist(persist) if !persist.entries.is_empty() => Some(persist),
            _ => None,
        });
        if let Some(persist) = first {
            persist.entries.clear();
        }
    }

    /// Fails the write in flight on a node that has replicas of `groups`. Returns the resulting inputs for
    /// the node's Raft workers.
    pub(crate) fn fail(&mut self, groups: impl IntoIterator<Item = GroupId>) -> Vec<Input> {
        self.in_flight.clear();
        self.writer.on_failed(groups)
    }
}
