//! Models one node of the simulated cluster: its Raft workers, disk and state machines.

use crate::{
    Command, CommittedEntry, Configuration, EntryBody, HardState, LogEntry, LogIndex, LogPoint, Persist,
    RaftState, RaftWorker, RequestId,
};
use bytes::Bytes;
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A test state machine that records every command it applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Machine {
    pub(super) applied: LogPoint,
    pub(super) time_ms: u64,
    pub(super) commands: Vec<Bytes>,
    pub(super) configuration: Configuration,
}

impl Machine {
    pub(super) fn apply(&mut self, entry: &CommittedEntry) {
        self.applied = LogPoint { index: entry.index, term: entry.term };
        self.time_ms = self.time_ms.max(entry.body.time_ms().unwrap_or(0));
        match &entry.body {
            EntryBody::Commands { commands, .. } => {
                self.commands.extend(commands.iter().filter_map(Command::bytes).cloned());
            }
            EntryBody::Configuration(configuration) => self.configuration = configuration.clone(),
            EntryBody::Withheld { .. } => {
                panic!("entry {} was delivered for apply without its payload", entry.index)
            }
            EntryBody::Empty
            | EntryBody::Checkpoint { .. }
            | EntryBody::BackgroundCheckpoint { .. }
            | EntryBody::TakeOver { .. }
            | EntryBody::ComputeDigest { .. }
            | EntryBody::VerifyDigest { .. }
            | EntryBody::Timers { .. }
            | EntryBody::Order { .. } => {}
        }
    }
}

/// A replica's durable state. Every completed write counts as synced.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) replica: ReplicaId,
    pub(super) is_witness: bool,
    pub(super) hard_state: HardState,
    pub(super) truncated: LogPoint,
    pub(super) configuration: Configuration,
    pub(super) entries: BTreeMap<u64, LogEntry>,
    /// The persisted copy of the state machine, which survives a crash.
    pub(super) machine: Machine,
    pub(super) snapshots: BTreeMap<u64, Machine>,
}

impl Disk {
    pub(super) fn new(state: &RaftState) -> Self {
        let machine = Machine {
            applied: state.truncated,
            configuration: state.configuration.clone(),
            ..Machine::default()
        };
        Self {
            replica: state.replica,
            is_witness: state.is_witness,
            hard_state: state.hard_state,
            truncated: state.truncated,
            configuration: state.configuration.clone(),
            entries: BTreeMap::new(),
            machine,
            snapshots: BTreeMap::new(),
        }
    }

    pub(super) fn write(&mut self, persist: &Persist) {
        if let Some(restored) = &persist.restored {
            self.entries.clear();
            self.truncated = restored.truncated;
            self.configuration = restored.configuration.clone();
        }
        if let Some(first) = persist.entries.first() {
            self.entries.split_off(&first.index);
            let end = self.entries.last_key_value().map_or(self.truncated.index, |(index, _)| *index);
            assert_eq!(end + 1, first.index, "the log must have no gaps");
        }
        for entry in &persist.entries {
            let has_payload = !EntryBody::is_withheld(&entry.data);
            let is_metadata_only = entry.data.is_empty() || EntryBody::is_configuration(&entry.data);
            assert!(
                is_metadata_only || has_payload != self.is_witness,
                "a witness must store no payloads, and a data replica must store them all"
            );
        }
        self.entries.extend(persist.entries.iter().map(|entry| (entry.index, entry.clone())));
        if let Some(hard_state) = persist.hard_state {
            assert!(hard_state.term >= self.hard_state.term, "the term must never decrease");
            let has_voted = self.hard_state.vote.is_some() && self.hard_state.term == hard_state.term;
            assert!(
                !has_voted || self.hard_state.vote == hard_state.vote,
                "a replica must vote only once per term"
            );
            self.hard_state = hard_state;
        }
    }

    pub(super) fn compact(&mut self, truncated: LogPoint, configuration: &Configuration) {
        let is_applied = self.is_witness || self.machine.applied.index >= truncated.index;
        assert!(is_applied, "only applied entries may be compacted");
        self.entries = self.entries.split_off(&(truncated.index + 1));
        self.truncated = truncated;
        self.configuration = configuration.clone();
    }

    pub(super) fn read_entries(&self, first: u64, last: u64, bytes_max: usize) -> Vec<LogEntry> {
        let mut bytes = 0;
        let mut entries = Vec::new();
        for (_, entry) in self.entries.range(first..=last) {
            bytes += entry.data.len();
            if !entries.is_empty() && bytes > bytes_max {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    /// Returns the state that a restarting node reads from this disk, with at most the last `entries_max`
    /// entries loaded.
    pub(super) fn raft_state(&self, group: GroupId, entries_max: usize) -> RaftState {
        let skipped = self.entries.len().saturating_sub(entries_max);
        RaftState {
            group,
            replica: self.replica,
            is_witness: self.is_witness,
            hard_state: self.hard_state,
            truncated: self.truncated,
            configuration: self.configuration.clone(),
            log: LogIndex::from_entries(self.entries.values()).expect("decodable entries"),
            entries: self.entries.values().skip(skipped).cloned().collect(),
            applied: self.machine.applied.index,
            applied_time_ms: self.machine.time_ms,
        }
    }
}

/// A task queued for the simulated log writer, which runs its tasks in order.
#[derive(Clone, Debug)]
pub(super) enum LogWrite {
    Persist(Persist),
    Compact { truncated: LogPoint, configuration: Configuration },
}

#[derive(Clone, Debug)]
pub(super) enum ApplyTask {
    Apply(CommittedEntry),
    Restore { point: LogPoint },
}

pub(super) struct HostedReplica {
    pub(super) disk: Disk,
    pub(super) machine: Machine,
    pub(super) write_queue: VecDeque<LogWrite>,
    pub(super) apply_queue: VecDeque<ApplyTask>,
    /// The last index delivered for apply. Entries up to this index may still be queued in `apply_queue`.
    pub(super) delivered_index: u64,
}

impl HostedReplica {
    pub(super) fn new(disk: Disk) -> Self {
        let machine = disk.machine.clone();
        let delivered_index = machine.applied.index;
        Self { disk, machine, write_queue: VecDeque::new(), apply_queue: VecDeque::new(), delivered_index }
    }
}

pub(super) struct Node {
    pub(super) id: NodeId,
    /// Empty while the node is down.
    pub(super) raft_workers: Vec<RaftWorker>,
    /// Incremented by every crash, so that events scheduled before the crash are discarded.
    pub(super) incarnation: u64,
    pub(super) groups: BTreeMap<GroupId, HostedReplica>,
    /// The client requests that this node has not answered yet.
    pub(super) pending_requests: BTreeSet<RequestId>,
}
