//! Writes a group's export to the archive as a base.

use super::{
    Archive, LOG_OBJECT_BYTES_TARGET,
    chunker::{Chunker, Destination},
    objects::check_level,
    wire,
};
use crate::{
    BackupError, Result,
    plan::{BACKUP_DURATION_MS_MAX, BaseName, HistoryId, HistoryPart},
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::{
    errors,
    v1::{ExportDescription, LogEntries, LogPosition},
};
use quorate_types::{GroupId, GroupName};
use std::{
    collections::{BTreeMap, HashMap},
    mem,
    sync::Arc,
    time::{Duration, SystemTime},
};

/// The history that an export belongs to.
///
/// # Errors
/// Fails with `BACKUP_INCOMPLETE` if the description lacks a valid cluster, group or position.
pub fn history_of(description: &ExportDescription) -> Result<HistoryId> {
    let history = description.group.as_ref().and_then(|group| {
        Some(HistoryId {
            cluster: description.cluster.parse().ok()?,
            name: group.name.parse::<GroupName>().ok()?.base(),
            group: GroupId(group.id),
            epoch: description.state.as_ref()?.epoch,
            sharded: group.range.map(|range| GroupId(range.sharded)),
        })
    });
    history.ok_or_else(|| incomplete("the export does not identify its cluster, group and position"))
}

/// A finished base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BaseSummary {
    pub name: BaseName,
    pub state_bytes: u64,
    /// The total size of the objects that were written.
    pub uploaded_bytes: u64,
}

/// Writes a base, which becomes visible only when [`finish`](Self::finish) succeeds. Drop the writer after any error;
/// pruning removes what it has uploaded.
pub struct BaseWriter {
    destination: Arc<Destination>,
    description: ExportDescription,
    /// The wall-clock time at which the backup started. A monotonic clock would stop while the machine is
    /// suspended.
    started: SystemTime,
    sentinel: HistoryPart,
    header: Chunker,
    state: Chunker,
    /// The position of the last entry that is stored, which directly precedes `entries`.
    stored: LogPosition,
    entries: LogEntries,
    entries_bytes: usize,
    log_bytes: u64,
}

impl Archive {
    /// Starts a base for an export that was requested at `taken_ms`. With `reuse`, chunks that the history's newest base
    /// already has are not uploaded again.
    pub async fn begin_base(
        &self,
        description: ExportDescription,
        taken_ms: u64,
        reuse: bool,
    ) -> Result<BaseWriter> {
        check_level("the cluster", description.level)?;
        let (history, started) = (history_of(&description)?, SystemTime::now());
        self.observe_level(history.cluster, description.level).await;
        let sentinel = self.write_sentinel(&history, taken_ms).await?;
        let reusable = if reuse { self.reusable_chunks(&history).await? } else { HashMap::new() };
        let destination = Arc::new(Destination { archive: self.clone(), history, taken_ms, reusable });
        Ok(BaseWriter {
            header: Chunker::new(destination.clone()),
            state: Chunker::new(destination.clone()),
            stored: description.state.clone().unwrap_or_default(),
            destination,
            description,
            started,
            sentinel,
            entries: LogEntries::default(),
            entries_bytes: 0,
            log_bytes: 0,
        })
    }

    /// Writes a manifest unless immediate pruning may delete its chunks, and returns its size.
    async fn commit_base(
        &self,
        history: &HistoryId,
        name: BaseName,
        manifest: &wire::Manifest,
        sentinel: HistoryPart,
    ) -> Result<u64> {
        let is_intact = |stored: BTreeMap<HistoryPart, u64>| {
            stored.contains_key(&sentinel) && manifest.chunks().all(|chunk| chunk.is_listed_in(&stored))
        };
        let object = history.object(HistoryPart::Base(name));
        if is_intact(self.list_parts(history, "chunks").await?) {
            let manifest_bytes = self.put_message(&object, manifest).await?;
            if is_intact(self.list_parts(history, "chunks").await?) {
                // The base is complete even if the credentials cannot delete.
                if let Err(error) = self.delete(vec![history.object(sentinel)]).await {
                    tracing::debug!("{error}; leaving the sentinel for pruning");
                }
                return Ok(manifest_bytes);
            }
            self.delete(vec![object]).await?;
        }
        Err(incomplete("a chunk was deleted from the archive during the backup")
            .with_cause("the archive was emptied, or pruned without a grace period"))
    }

    /// Returns the chunks of the newest base, by digest. Lost or truncated chunks are omitted, so that a new
    /// base does not inherit the damage.
    async fn reusable_chunks(&self, history: &HistoryId) -> Result<HashMap<Bytes, wire::Chunk>> {
        let Some((newest, _)) = self.list_parts(history, "base").await?.pop_last() else {
            return Ok(HashMap::new());
        };
        let manifest: wire::Manifest = match self.get_message(&history.object(newest)).await {
            Err(error) if error.is_lost_object() => {
                tracing::warn!("{error}; uploading the whole state");
                return Ok(HashMap::new());
            }
            manifest => manifest?,
        };
        let sizes = self.list_parts(history, "chunks").await?;
        let stored = manifest.chunks().filter(|chunk| chunk.is_listed_in(&sizes));
        Ok(stored.map(|chunk| (chunk.sha256.clone(), chunk.clone())).collect())
    }
}

impl BaseWriter {
    /// Appends to the snapshot header.
    pub async fn write_header(&mut self, bytes: &[u8]) -> Result<()> {
        self.header.write(bytes).await
    }

    /// Appends to the state. Waits while the archive's upload buffers are full.
    pub async fn write_state(&mut self, bytes: &[u8]) -> Result<()> {
        self.state.write(bytes).await
    }

    /// Appends to the entries after the state. Fails with `BACKUP_INCOMPLETE` unless they are consecutive.
    pub async fn write_entries(&mut self, entries: LogEntries) -> Result<()> {
        if entries.first.checked_sub(1) != Some(self.last_index()) {
            return Err(incomplete(format!(
                "the export skips from index {} to {}",
                self.last_index(),
                entries.first
            )));
        }
        // Flush before appending, so that the last entries are left for `finish`, which knows their digest.
        if self.entries_bytes >= LOG_OBJECT_BYTES_TARGET {
            self.flush_entries(Bytes::new()).await?;
        }
        self.entries_bytes += entries.encoded_len();
        self.entries.entries.extend(entries.entries);
        self.entries.plugins.extend(entries.plugins);
        Ok(())
    }

    /// Waits for all uploads, and writes the manifest. Fails with `BACKUP_INCOMPLETE` if the entries do not reach `end`,
    /// if the archive was pruned immediately meanwhile, or if the backup has exceeded [`BACKUP_DURATION_MS_MAX`].
    pub async fn finish(mut self, end: LogPosition) -> Result<BaseSummary> {
        if (end.epoch, end.index) != (self.stored.epoch, self.last_index()) {
            return Err(incomplete(format!(
                "the exported entries do not lead to index {} of epoch {}",
                end.index, end.epoch
            )));
        }
        self.flush_entries(end.digest.clone()).await?;
        let ((header, header_upload), (state, state_upload)) =
            tokio::try_join!(self.header.finish(), self.state.finish())?;
        if self.started.elapsed().unwrap_or_default() > Duration::from_millis(BACKUP_DURATION_MS_MAX) {
            return Err(incomplete("the backup took more than a day"));
        }
        let Destination { archive, history, taken_ms, .. } = &*self.destination;
        let position = self.description.state.clone().unwrap_or_default();
        // A state has no timestamp before the group's first command, so use the creation time as a lower
        // bound.
        let created_ms = self.description.group.as_ref().map_or(0, |group| group.created_ms);
        let state_bytes = state.iter().map(|chunk| chunk.size_bytes).sum();
        let name = BaseName {
            index: position.index,
            time_ms: position.time_ms.max(created_ms),
            end: end.index,
            taken_ms: *taken_ms,
            state_bytes,
        };
        let manifest = wire::Manifest { description: Some(self.description), end: Some(end), header, state };
        let manifest_bytes = archive.commit_base(history, name, &manifest, self.sentinel).await?;
        Ok(BaseSummary {
            name,
            state_bytes,
            uploaded_bytes: header_upload + state_upload + self.log_bytes + manifest_bytes,
        })
    }

    fn last_index(&self) -> u64 {
        self.stored.index + self.entries.entries.len() as u64
    }

    async fn flush_entries(&mut self, digest: Bytes) -> Result<()> {
        let Destination { archive, history, taken_ms, .. } = &*self.destination;
        let entries = LogEntries { first: self.stored.index + 1, ..mem::take(&mut self.entries) };
        let (stored, bytes) =
            archive.put_log(history, &self.stored, entries, digest, Some(*taken_ms)).await?;
        self.stored = stored;
        self.entries_bytes = 0;
        self.log_bytes += bytes;
        Ok(())
    }
}

fn incomplete(message: impl Into<String>) -> BackupError {
    BackupError::new(errors::BACKUP_INCOMPLETE, message)
}
