//! What waits for a node's log writer, and what it is writing.
//!
//! A write survives a crash as a whole or not at all, also one of which some pages got to the disk: it is one
//! record with a checksum, and every write is synced before the next begins. So the storage knows a torn write
//! when it opens, and cuts it off. Nobody was promised anything of it.

use super::{Disk, lock};
use crate::planted::Bug;
use quorate_consensus::{Input, LogEntry, LogPoint};
use quorate_node::{LogTurns, LogWriter, RefusedWrite, WriteOutcome};
use quorate_types::{GroupId, ReplicaId};
use std::collections::VecDeque;

/// Work for the writer of the log.
pub(crate) type LogWork = quorate_node::LogWork<()>;

/// The work of a node's log writer.
#[derive(Debug, Default)]
pub(crate) struct LogQueue {
    writer: LogWriter,
    waiting: VecDeque<LogWork>,
    turns: LogTurns<()>,
    writing: Vec<LogWork>,
}

/// What is on disk of the write that was under way when the power failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remains {
    Whole,
    Torn,
    Nothing,
}

/// What a write led to.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) outcome: WriteOutcome,
    pub(crate) removed: Vec<(GroupId, ReplicaId)>,
    /// What was appended, with the entry before it.
    pub(crate) appended: Vec<(GroupId, LogPoint, Vec<LogEntry>)>,
}

impl LogQueue {
    pub(crate) fn new(write_bytes: usize) -> Self {
        Self { turns: LogTurns::new(write_bytes), ..Self::default() }
    }

    /// Takes work; whether a write is to begin.
    pub(crate) fn push(&mut self, work: LogWork) -> bool {
        self.waiting.push_back(work);
        self.writing.is_empty()
    }

    /// Takes up to `pieces_max` new pieces, and begins a write. Whether there is anything to write.
    pub(crate) fn begin(&mut self, pieces_max: usize) -> bool {
        while self.writing.is_empty() && !(self.waiting.is_empty() && self.turns.is_empty()) {
            let pieces = pieces_max.min(self.waiting.len());
            // A tenant for each group reorders the most.
            let work =
                self.turns.next(self.waiting.drain(..pieces).collect(), |group| (group.to_string(), 1));
            self.writing = self.writer.begin(work);
        }
        !self.writing.is_empty()
    }

    /// The groups whose entries or hard states are being written.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let group = |work: &LogWork| match work {
            LogWork::Persist(persist) => Some(persist.group),
            LogWork::Cut { .. } | LogWork::Remove { .. } => None,
        };
        self.writing.iter().filter_map(group).collect()
    }

    /// What is being written is on disk now, but for the part of a group that was refused.
    pub(crate) fn finish(&mut self, disk: &mut Disk, refused: Option<GroupId>) -> Result<Written, String> {
        let mut written = Written::default();
        for work in self.writing.drain(..) {
            match work {
                LogWork::Persist(persist) => {
                    let group = persist.group;
                    if refused == Some(group) {
                        continue;
                    }
                    let Some(log) = disk.log(group) else {
                        return Err(format!("group {group} is written to, and was removed"));
                    };
                    let mut log = lock(log);
                    let entries = persist.entries.clone();
                    log.write(persist).map_err(|what| format!("group {group}: {what}"))?;
                    if let Some(first) = entries.first() {
                        let before = first.index - 1;
                        let term = log.entries.get(&before).map_or(log.truncated.term, |entry| entry.term);
                        written.appended.push((group, LogPoint { index: before, term }, entries));
                    }
                }
                LogWork::Cut { group, truncated, configuration } => {
                    if let Some(log) = disk.log(group).filter(|_| refused != Some(group)) {
                        let cut = lock(log).cut(truncated, configuration);
                        cut.map_err(|what| format!("group {group}: {what}"))?;
                    }
                }
                LogWork::Remove { group, replica, who: () } => {
                    disk.remove_log(group, replica);
                    written.removed.push((group, replica));
                }
            }
        }
        let why = "the disk refuses it".to_owned();
        written.outcome = self.writer.written(refused.map(|group| (group, RefusedWrite::Unfit { why })));
        Ok(written)
    }

    /// The power fails: what is being written may have got there, what waits has not.
    pub(crate) fn crash(&mut self, disk: &mut Disk, remains: Remains) -> Result<Written, String> {
        self.waiting.clear();
        self.turns = LogTurns::default();
        match remains {
            Remains::Whole => self.finish(disk, None),
            Remains::Torn if disk.bug == Some(Bug::UseTornWrite) => {
                self.lose_first_entries();
                self.finish(disk, None)
            }
            Remains::Torn | Remains::Nothing => Ok(Written::default()),
        }
    }

    /// A bug: what can be read of a torn write is used. The pages are missing on which its first entries were.
    fn lose_first_entries(&mut self) {
        let first = self.writing.iter_mut().find_map(|work| match work {
            LogWork::Persist(persist) if !persist.entries.is_empty() => Some(persist),
            _ => None,
        });
        if let Some(persist) = first {
            persist.entries.clear();
        }
    }

    /// The write has failed on a node with replicas of these groups. Gives what its shard is to hear.
    pub(crate) fn fail(&mut self, groups: impl IntoIterator<Item = GroupId>) -> Vec<Input> {
        self.writing.clear();
        self.writer.failed(groups)
    }
}
