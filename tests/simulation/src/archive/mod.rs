//! An archive in memory, in place of `backup/src/archive`. Names, ranges and retention are the product's own.

mod replay;
mod writes;

pub(crate) use replay::State;

use bytes::Bytes;
use quorate_backup_plan::{
    BaseName, ChunkName, History, HistoryId, HistoryPart, Inventory, follow::Position,
};
use quorate_consensus::LogEntry;
use quorate_replica::replayer::ReplayIdentity;
use std::collections::BTreeMap;

/// Times in the archive run this much faster, so that a day takes 864 ms and grace periods end within a run.
pub(crate) const TIME_SCALE: u64 = 100_000;

/// The content of an object.
#[derive(Clone, Debug)]
pub(crate) enum Object {
    Manifest(Box<Manifest>),
    Chunk(Bytes),
    Log(Vec<LogEntry>),
    Mark,
}

/// The manifest of a base, which is a group's full state at one index.
#[derive(Clone, Debug)]
pub(crate) struct Manifest {
    identity: ReplayIdentity,
    header: Bytes,
    /// The chunks of the state. `None` if the base is the start of the log.
    chunks: Option<Vec<ChunkName>>,
    end: Position,
}

impl Manifest {
    fn chunks(&self) -> impl Iterator<Item = ChunkName> {
        self.chunks.iter().flatten().copied()
    }
}

/// One atomic request to the object store.
#[derive(Clone, Debug)]
pub(crate) enum Write {
    Put(HistoryPart, Object),
    Delete(HistoryPart),
}

/// The objects of all histories.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    histories: BTreeMap<HistoryId, BTreeMap<HistoryPart, Object>>,
}

impl Archive {
    pub(crate) fn apply(&mut self, id: &HistoryId, write: Write) {
        let objects = self.histories.entry(id.clone()).or_default();
        match write {
            Write::Put(part, object) => objects.insert(part, object),
            Write::Delete(part) => objects.remove(&part),
        };
    }

    /// Lists all histories.
    pub(crate) fn inventory(&self) -> Inventory {
        let histories = self.histories.keys().map(|id| (id.clone(), self.history(id))).collect();
        Inventory { histories, ..Inventory::default() }
    }

    /// Lists one history.
    pub(crate) fn history(&self, id: &HistoryId) -> History {
        let mut history = History::new(id.clone());
        self.objects(id).for_each(|(part, _)| history.add(*part, 0));
        history
    }

    /// Returns the position of the last restorable entry.
    pub(crate) fn tip(&self, history: &History) -> Option<Position> {
        let index = history.ranges().pop()?.last;
        self.objects(&history.id).find_map(|object| match object {
            (HistoryPart::Base(base), Object::Manifest(manifest)) if base.end == index => Some(manifest.end),
            (HistoryPart::Log(log), Object::Log(entries)) if log.last == index => {
                Some(Position { index, term: entries.last()?.term, time_ms: log.time_ms })
            }
            _ => None,
        })
    }

    /// Returns a chunk that a listed base needs, but that does not exist.
    pub(crate) fn missing_chunk(&self, history: &History) -> Option<ChunkName> {
        let manifests = history.bases.iter().filter_map(|base| self.manifest(&history.id, *base));
        manifests.flat_map(Manifest::chunks).find(|chunk| self.chunk(&history.id, *chunk).is_none())
    }

    fn objects(&self, id: &HistoryId) -> impl Iterator<Item = (&HistoryPart, &Object)> {
        self.histories.get(id).into_iter().flatten()
    }

    fn get(&self, id: &HistoryId, part: HistoryPart) -> Option<&Object> {
        self.histories.get(id)?.get(&part)
    }

    fn manifest(&self, id: &HistoryId, base: BaseName) -> Option<&Manifest> {
        let Object::Manifest(manifest) = self.get(id, HistoryPart::Base(base))? else { return None };
        Some(manifest)
    }

    fn chunk(&self, id: &HistoryId, chunk: ChunkName) -> Option<&Bytes> {
        let Object::Chunk(bytes) = self.get(id, HistoryPart::Chunk(chunk))? else { return None };
        Some(bytes)
    }
}
