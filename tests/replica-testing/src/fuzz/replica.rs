use super::{Fuzz, background::Background, misplaced_queries::MisplacedQueries};
use quorate_replica::{
    CheckpointResult, CommittedEntry, Configuration, EntryResult, ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    interception::InterceptedPlugin,
    ports::AppliedPoint,
};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::sync::Arc;

/// The members of a group with so many replicas.
pub(super) fn configuration(replicas: u64) -> Configuration {
    let member =
        |number| Member { replica: ReplicaId(number), node: NodeId(number), role: MemberRole::Voter };
    Configuration::new((1..=replicas).map(member).collect())
}

/// A replica that is compared with others.
pub(super) struct FuzzedReplica {
    pub(super) memory: InMemoryReplica,
    pub(super) background: Background,
    /// What will run on the apply instance.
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

    /// Applies an entry, and cuts the log behind a checkpoint.
    pub(super) fn apply(&mut self, entry: &CommittedEntry) -> Result<EntryResult, ReplicaFault> {
        let result = self.memory.apply(entry)?;
        if let Some(CheckpointResult::Taken(_)) = &result.checkpoint {
            self.memory.disk.history.cut_through(entry.index);
        }
        Ok(result)
    }

    /// Takes a snapshot, if that is not the log's to say. Whether it did.
    pub(super) fn take_snapshot(&mut self) -> Result<bool, ReplicaFault> {
        let Some(info) = self.memory.write_snapshot()? else { return Ok(false) };
        self.memory.disk.history.cut_through(info.header.point.index);
        Ok(true)
    }
}
