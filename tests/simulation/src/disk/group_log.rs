//! Simulates one replica's Raft log on disk.

use super::{SharedLog, lock};
use crate::planted::Bug;
use quorate_consensus::{
    Configuration, EntryBody, HardState, LogEntry, LogIndex, LogPoint, Persist, RaftState,
};
use quorate_replica::{
    CommittedEntry,
    ports::{History, HostFault},
};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

/// The number of newest entries that Raft receives when a replica starts. Raft fetches the older entries on
/// demand.
const ENTRIES_ON_START_MAX: usize = 4;

/// The durable part of one replica's Raft log.
#[derive(Debug)]
pub(crate) struct GroupLog {
    pub(crate) replica: ReplicaId,
    pub(crate) is_witness: bool,
    pub(crate) hard_state: HardState,
    pub(crate) truncated: LogPoint,
    pub(crate) configuration: Configuration,
    pub(crate) entries: BTreeMap<u64, LogEntry>,
}

impl GroupLog {
    pub(crate) fn new(start: &RaftState) -> Self {
        Self {
            replica: start.replica,
            is_witness: start.is_witness,
            hard_state: start.hard_state,
            truncated: start.truncated,
            configuration: start.configuration.clone(),
            entries: BTreeMap::new(),
        }
    }

    pub(crate) fn last(&self) -> LogPoint {
        self.entries.values().next_back().map_or(self.truncated, LogEntry::point)
    }

    /// Applies a write to the log. Returns an error if the write is inconsistent with the existing log.
    pub(crate) fn write(&mut self, persist: Persist) -> Result<(), String> {
        if let Some(restored) = persist.restored {
            if restored.truncated.index < self.truncated.index {
                return Err(format!("{:?} would replace {:?}", restored.truncated, self.truncated));
            }
            self.entries.clear();
            self.truncated = restored.truncated;
            self.configuration = restored.configuration;
        }
        if let Some(first) = persist.entries.first() {
            if first.index <= self.truncated.index || first.index > self.last().index + 1 {
                let (from, to) = (self.truncated.index, self.last().index);
                return Err(format!("entry {} does not follow a log from {from} to {to}", first.index));
            }
            self.entries.split_off(&first.index);
        }
        for entry in persist.entries {
            let last = self.last();
            let is_needed_by_raft = entry.data.is_empty() || EntryBody::is_configuration(&entry.data);
            if !is_needed_by_raft && EntryBody::is_withheld(&entry.data) != self.is_witness {
                return Err(format!(
                    "{:?}: the content must be withheld on a witness, and only on a witness",
                    entry.point()
                ));
            }
            if entry.index != last.index + 1 || entry.term < last.term {
                return Err(format!("{:?} does not follow {last:?}", entry.point()));
            }
            self.entries.insert(entry.index, entry);
        }
        if let Some(hard_state) = persist.hard_state {
            let before = self.hard_state;
            if hard_state.term < before.term {
                return Err(format!("term {} would replace term {}", hard_state.term, before.term));
            }
            self.hard_state = hard_state;
        }
        Ok(())
    }

    pub(crate) fn compact(
        &mut self,
        truncated: LogPoint,
        configuration: Configuration,
    ) -> Result<(), String> {
        if truncated.index <= self.truncated.index {
            return Ok(());
        }
        if truncated.index > self.last().index {
            return Err(format!(
                "the log cannot be compacted through {truncated:?}, because it ends at {:?}",
                self.last()
            ));
        }
        self.entries = self.entries.split_off(&(truncated.index + 1));
        (self.truncated, self.configuration) = (truncated, configuration);
        Ok(())
    }

    pub(crate) fn read(&self, first: u64, last: u64, bytes_max: usize) -> Vec<LogEntry> {
        let mut bytes = 0;
        let mut entries = Vec::new();
        if first > last {
            return entries;
        }
        for entry in self.entries.range(first..=last).map(|(_, entry)| entry) {
            bytes += entry.data.len();
            let is_next = entry.index == first + u64::try_from(entries.len()).unwrap_or(u64::MAX);
            if !is_next || (!entries.is_empty() && bytes > bytes_max) {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    /// Returns the Raft state with which a replica starts. `applied` is the last index that the state machine
    /// on disk has applied.
    pub(crate) fn load(&mut self, group: GroupId, applied: u64, bug: Option<Bug>) -> RaftState {
        if bug == Some(Bug::TruncatePastCommit) {
            let commit = self.hard_state.commit.max(applied);
            self.entries.split_off(&(commit + 1));
        }
        let drops_outgoing = bug == Some(Bug::IgnoreOutgoingVoters);
        let skipped = self.entries.len().saturating_sub(ENTRIES_ON_START_MAX);
        let log = if drops_outgoing {
            LogIndex::from_entries(&self.entries.values().map(without_outgoing).collect::<Vec<_>>())
        } else {
            LogIndex::from_entries(self.entries.values())
        };
        let mut configuration = self.configuration.clone();
        if drops_outgoing {
            configuration.outgoing.clear();
        }
        let mut hard_state = self.hard_state;
        if bug == Some(Bug::ForgetVote) {
            hard_state.vote = None;
        }
        RaftState {
            group,
            replica: self.replica,
            is_witness: self.is_witness,
            hard_state,
            truncated: self.truncated,
            configuration,
            log: log.expect("entries that were written can be read"),
            entries: self.entries.values().skip(skipped).cloned().collect(),
            applied: 0,
            applied_time_ms: 0,
        }
    }
}

/// Returns the entry with any joint configuration replaced by its target configuration.
fn without_outgoing(entry: &LogEntry) -> LogEntry {
    match EntryBody::decode(&entry.data) {
        Ok(EntryBody::Configuration(mut configuration)) => {
            configuration.outgoing.clear();
            LogEntry { data: EntryBody::Configuration(configuration).encode(), ..entry.clone() }
        }
        _ => entry.clone(),
    }
}

/// Reads the committed entries of a log on behalf of a replica.
#[derive(Debug)]
pub(crate) struct LogHistory {
    log: SharedLog,
    commit_index: AtomicU64,
}

impl LogHistory {
    pub(crate) fn new(log: SharedLog) -> Self {
        let commit_index = AtomicU64::new(lock(&log).hard_state.commit);
        Self { log, commit_index }
    }

    /// Advances the commit index to `index`.
    pub(crate) fn commit_index(&self, index: u64) {
        self.commit_index.fetch_max(index, Ordering::Relaxed);
    }
}

impl History for LogHistory {
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault> {
        let committed = self.commit_index.load(Ordering::Relaxed);
        if last > committed {
            return Err(HostFault::from_message(format!(
                "entry {last} is requested, but the commit index is {committed}"
            )));
        }
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let entries = lock(&self.log).read(first, last, bytes_max);
        let decoded = entries.into_iter().map(|entry| {
            CommittedEntry::try_from(&entry)
                .map_err(|error| HostFault::from_message(format!("entry {}: {error}", entry.index)))
        });
        decoded.collect()
    }

    fn compacted_index(&self) -> Result<u64, HostFault> {
        Ok(lock(&self.log).truncated.index)
    }
}
