//! The writes of backups and of pruning, in the order in which the product issues them.

use super::{Archive, Manifest, Object, TIME_SCALE, Write};
use crate::{node::Export, random::Random};
use bytes::Bytes;
use quorate_backup_plan::{
    BaseName, ChunkName, HistoryId, HistoryPart, LogName, Mark, follow::Position, is_past_grace,
};
use quorate_consensus::{EntryBody, LogEntry};
use std::collections::BTreeSet;

/// The chunk size. It is small, so that a state has several chunks, some of which the next base reuses.
const CHUNK_BYTES: usize = 48;
/// The chunk size of a state above twice this size, such as one with events on disk. With small chunks, its backup
/// would take most of a run.
const LARGE_CHUNK_BYTES: usize = 512;

impl Write {
    /// The log object with the entries that follow `after`, and its end. `None` if there are no entries.
    pub(crate) fn log(
        after: Position,
        entries: Vec<LogEntry>,
        export_ms: Option<u64>,
    ) -> Option<(Self, Position)> {
        let last = entries.last()?.point();
        let times = entries.iter().filter_map(|entry| EntryBody::peek_time_ms(&entry.data));
        let time_ms = times.map(|time_ms| time_ms * TIME_SCALE).fold(after.time_ms, u64::max);
        let name = LogName { first: after.index + 1, last: last.index, time_ms, export_ms };
        Some((
            Self::Put(HistoryPart::Log(name), Object::Log(entries)),
            Position { index: last.index, term: last.term, time_ms },
        ))
    }
}

impl Archive {
    /// Returns the writes that store an export: the chunks that the newest base lacks, the entries, the
    /// manifest, and a progress marker.
    pub(crate) fn base_writes(
        &self,
        id: &HistoryId,
        export: Export,
        taken_ms: u64,
        random: &mut Random,
    ) -> Vec<Write> {
        let Export { identity, header, state, start, entries, end } = export;
        let newest = self.history(id).bases.last().and_then(|base| self.manifest(id, *base));
        let mut writes = Vec::new();
        let store = |bytes: &[u8]| {
            let mut reusable = newest.into_iter().flat_map(Manifest::chunks);
            reusable
                .find(|chunk| self.chunk(id, *chunk).is_some_and(|stored| stored == bytes))
                .unwrap_or_else(|| {
                    let chunk = ChunkName { taken_ms, id: random.next() };
                    writes.push(Write::Put(
                        HistoryPart::Chunk(chunk),
                        Object::Chunk(Bytes::copy_from_slice(bytes)),
                    ));
                    chunk
                })
        };
        let is_large = state.as_ref().is_some_and(|state| state.len() > 2 * LARGE_CHUNK_BYTES);
        let chunk_bytes = if is_large { LARGE_CHUNK_BYTES } else { CHUNK_BYTES };
        let chunks = state.as_ref().map(|state| state.chunks(chunk_bytes).map(store).collect());
        writes.extend(Write::log(start, entries, Some(taken_ms)).map(|(write, _)| write));
        let state_bytes = state.map_or(0, |state| state.len() as u64);
        let name =
            BaseName { index: start.index, time_ms: start.time_ms, end: end.index, taken_ms, state_bytes };
        writes.push(Write::Put(
            HistoryPart::Base(name),
            Object::Manifest(Box::new(Manifest { identity, header, chunks, end })),
        ));
        writes
            .push(Write::Put(HistoryPart::Mark(Mark { index: end.index, time_ms: taken_ms }), Object::Mark));
        writes
    }

    /// Returns the writes that execute a retention plan. The objects within a step are deleted in random
    /// order, as the plan allows.
    pub(crate) fn prune_writes(
        &self,
        id: &HistoryId,
        steps: Vec<Vec<HistoryPart>>,
        now_ms: u64,
        random: &mut Random,
    ) -> Vec<Write> {
        let mut writes = Vec::new();
        for mut step in steps {
            step.sort_by_cached_key(|_| random.next());
            for part in step {
                if let Some(manifest @ Object::Manifest(_)) = self.get(id, part) {
                    writes.push(Write::Put(
                        HistoryPart::Retired { time_ms: now_ms, id: random.next() },
                        manifest.clone(),
                    ));
                }
                writes.push(Write::Delete(part));
            }
        }
        writes
    }

    /// Returns the writes that delete the retired manifests and the unreferenced chunks whose grace period
    /// has ended.
    pub(crate) fn garbage_writes(&self, id: &HistoryId, now_ms: u64) -> Vec<Write> {
        let (mut old, mut needed) = (BTreeSet::new(), BTreeSet::new());
        for (part, object) in self.objects(id) {
            match (*part, object) {
                (
                    HistoryPart::Retired { time_ms, .. }
                    | HistoryPart::Chunk(ChunkName { taken_ms: time_ms, .. }),
                    _,
                ) if is_past_grace(time_ms, now_ms) => {
                    old.insert(*part);
                }
                (_, Object::Manifest(manifest)) => needed.extend(manifest.chunks().map(HistoryPart::Chunk)),
                _ => {}
            }
        }
        old.difference(&needed).copied().map(Write::Delete).collect()
    }
}
