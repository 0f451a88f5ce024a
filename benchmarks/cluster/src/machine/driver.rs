//! Drives a replica with in-memory storage as fast as possible, to measure the cost of applying committed
//! commands without Raft or disk I/O.

use bytes::Bytes;
use quorate_replica::{
    CommittedEntry, EntryBody, EntryResult, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{GroupInfo, GroupLimits, Outcome, Plugin},
};
use quorate_types::{GroupId, PluginDigest};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The number of distinct keys in a store machine's commands.
const KEYS: usize = 1_000;

pub(super) struct Driver {
    memory: InMemoryReplica,
    next_index: u64,
}

/// Returns the group that all drivers use.
pub(super) fn group() -> GroupInfo {
    GroupInfo { id: GroupId(7), name: "bench/machine".parse().expect("a name") }
}

impl Driver {
    pub(super) fn new(plugin: Arc<dyn Plugin>) -> Self {
        let disk = MemoryDisk::default();
        let start = disk.start(plugin, PluginDigest::of(b"bench"), GroupLimits::default());
        let memory = InMemoryReplica::open_on(ReplicaStart { group: group(), ..start }, disk);
        let memory = memory.expect("the replica opens");
        let next_index = memory.index() + 1;
        Self { memory, next_index }
    }

    fn entry(&mut self, body: EntryBody) -> CommittedEntry {
        let entry = CommittedEntry { index: self.next_index, term: 1, body };
        self.next_index += 1;
        entry
    }

    /// Applies an entry and keeps it in the log, which is replayed to rebuild a plugin's in-memory state
    /// after a trap.
    pub(super) fn apply(&mut self, body: EntryBody) -> EntryResult {
        let entry = self.entry(body);
        self.memory.apply(&entry).expect("no host fault")
    }

    /// Applies `entries` entries that each contain `commands`, and returns the mean time per command.
    pub(super) fn time_per_command(&mut self, entries: usize, commands: &[Bytes]) -> Duration {
        let bodies = || EntryBody::commands(1_000, commands.to_vec());
        let entries: Vec<_> = (0..entries).map(|_| self.entry(bodies())).collect();
        let start = Instant::now();
        for entry in &entries {
            let result = self.memory.replica.apply(entry).expect("no host fault");
            let is_reply = |outcome: &Outcome| matches!(outcome, Outcome::Reply(_));
            assert!(result.commands.iter().all(|call| is_reply(&call.outcome)), "{:?}", result.commands);
        }
        start.elapsed() / u32::try_from(entries.len() * commands.len()).expect("the count fits in u32")
    }
}

/// Returns `count` commands of `bytes` bytes, each starting with a key.
pub(super) fn commands(count: usize, bytes: usize) -> Vec<Bytes> {
    let command = |number: usize| {
        let mut command = format!("k{:07}", number * 7 % KEYS).into_bytes();
        command.resize(bytes, b'x');
        command.into()
    };
    (0..count).map(command).collect()
}

/// Returns an entry body with a single command.
pub(super) fn single_command(command: impl Into<Bytes>) -> EntryBody {
    EntryBody::commands(1_000, [command.into()])
}
