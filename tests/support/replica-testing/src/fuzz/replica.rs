//! An in-memory replica with the extra state that the fuzzer needs.

use super::{Fuzz, background::Background, misplaced_queries::MisplacedQueries};
use quorate_replica::{
    CheckpointResult, CommittedEntry, Configuration, EntryResult, ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    interception::InterceptedPlugin,
    ports::AppliedPoint,
};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::sync::Arc;

/// Returns a configuration with `replicas` voters.
pub(super) fn configuration(replicas: u64) -> Configuration {
    let member =
        |number| Member { replica: ReplicaId(number), node: NodeId(number), role: MemberRole::Voter };
    Configuration::new((1..=replicas).map(member).collect())
}

/// One of the replicas that a fuzz run compares.
pub(super) struct FuzzedReplica {
    pub(super) memory: InMemoryReplica,
    pub(super) background: Background,
    /// The query that is deliberately run on the instance that applies commands, to cause a divergence.
    pub(super) misplaced: MisplacedQueries,
}

impl FuzzedReplica {
    pub(super) fn open(fuzz: &Fuzz, number: u64, replicas: u64) -> Result<Self, ReplicaFault> {
        let (disk, misplaced) = (MemoryDisk::default(), MisplacedQueries::default());
        let plugin = fuzz.variant.as_ref().filter(|_| number == 0).unwrap_or(&fuzz.plugin).clone();
        let plugin = InterceptedPlugin { plugin, interceptor: misplaced.clone() };
        let start = ReplicaStart {
            initial: AppliedPoint::initial(configuration(replicas)),
            ..disk.start(Arc::new(plugin), fuzz.digest, fuzz.limits.clone())
        };
        let memory = InMemoryReplica::open_on(start, disk)?;
        Ok(Self { memory, background: Background::default(), misplaced })
    }

    /// Applies an entry, and compacts the log if a checkpoint was taken.
    pub(super) fn apply(&mut self, entry: &CommittedEntry) -> Result<EntryResult, ReplicaFault> {
        let result = self.memory.apply(entry)?;
        if let Some(CheckpointResult::Taken(_)) = &result.checkpoint {
            self.memory.disk.history.compact_through(entry.index);
        }
        Ok(result)
    }

    /// Takes a snapshot, unless the machine snapshots only at checkpoints in the log. Returns whether it took
    /// one.
    pub(super) fn take_snapshot(&mut self) -> Result<bool, ReplicaFault> {
        let Some(info) = self.memory.write_snapshot()? else { return Ok(false) };
        self.memory.disk.history.compact_through(info.header.point.index);
        Ok(true)
    }
}
