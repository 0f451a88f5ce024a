//! Writes and reads log objects and progress marks.

use super::{Archive, envelope::corrupt, objects::is_damage, wire};
use crate::{
    BackupError, Result,
    plan::{History, HistoryId, HistoryPart, LogName, Mark, ResolveError},
};
use bytes::{Bytes, BytesMut};
use quorate_proto::{
    entry::{EntryBody, LogEntry},
    errors,
    v1::{LogEntries, LogPosition, PluginIdentity},
};
use quorate_types::GroupId;
use std::{collections::VecDeque, ops::RangeInclusive};
use tokio_util::task::AbortOnDropHandle;

/// The size at which a writer should start a new log object.
pub const LOG_OBJECT_BYTES_TARGET: usize = 4 << 20;
/// The number of log objects that a reader downloads ahead.
pub(super) const PREFETCH_LOGS: usize = 4;

/// Consecutive entries from one log object.
#[derive(Clone, Debug, PartialEq)]
pub struct LogBatch {
    /// The entries; never empty.
    pub entries: Vec<LogEntry>,
    /// The plugins that the object's entries activate.
    pub plugins: Vec<PluginIdentity>,
    /// The rolling digest at the last of `entries`, if it was recorded.
    pub digest: Option<Bytes>,
}

impl Archive {
    /// Stores the entries after `previous`, which must be restorable, and returns the position of the last
    /// entry. `digest` is the rolling digest at that entry, or empty if unknown. Idempotent.
    pub async fn write_log(
        &self,
        history: &HistoryId,
        previous: &LogPosition,
        entries: LogEntries,
        digest: Bytes,
    ) -> Result<LogPosition> {
        Ok(self.put_log(history, previous, entries, digest, None).await?.0)
    }

    /// Stores a log object. Returns the position of its last entry, and the number of bytes written.
    pub(super) async fn put_log(
        &self,
        history: &HistoryId,
        previous: &LogPosition,
        entries: LogEntries,
        digest: Bytes,
        export_ms: Option<u64>,
    ) -> Result<(LogPosition, u64)> {
        let Some(term) = entries.entries.last().map(|entry| entry.term) else {
            return Ok((previous.clone(), 0));
        };
        if previous.epoch != history.epoch || entries.first.checked_sub(1) != Some(previous.index) {
            let message =
                format!("entry {} does not follow index {} of {history}", entries.first, previous.index);
            return Err(BackupError::new(errors::BACKUP_INCOMPLETE, message));
        }
        let times = entries.entries.iter().filter_map(|entry| EntryBody::peek_time_ms(&entry.data));
        let (last, time_ms) =
            (previous.index + entries.entries.len() as u64, times.fold(previous.time_ms, u64::max));
        let name =
            history.object(HistoryPart::Log(LogName { first: entries.first, last, time_ms, export_ms }));
        let bytes =
            self.put_message(&name, &wire::Log { entries: Some(entries), digest: digest.clone() }).await?;
        Ok((LogPosition { epoch: history.epoch, index: last, term, time_ms, digest }, bytes))
    }

    /// Stores a progress mark, whose index must be restorable. The mark extends the restorable range in time,
    /// and reveals a later loss of the range's last objects.
    pub async fn write_mark(&self, history: &HistoryId, mark: Mark) -> Result<()> {
        self.put(&history.object(HistoryPart::Mark(mark)), BytesMut::new()).await.map(drop)
    }

    /// Records that a history uses messages. Call it before storing a state or an entry that does. Idempotent.
    pub(crate) async fn write_messages_flag(&self, history: &HistoryId) -> Result<()> {
        self.put(&history.object(HistoryPart::MessagesFlag), BytesMut::new()).await.map(drop)
    }

    /// Stores a mark that lists the IDs and creation times of a sharded group's ranges. Without that list, a
    /// restore could not detect that a backup lacks a range that has retained events but no keys.
    pub(crate) async fn write_mark_with_ranges(
        &self,
        history: &HistoryId,
        mark: HistoryPart,
        ranges: &[(GroupId, u64)],
    ) -> Result<()> {
        let ranges =
            ranges.iter().map(|&(id, created_ms)| wire::KnownRange { group: id.0, created_ms }).collect();
        self.put_message(&history.object(mark), &wire::MarkContent { ranges }).await.map(drop)
    }

    /// Returns the ranges that a mark lists and that were created by `time_ms`.
    pub(crate) async fn read_mark_ranges(
        &self,
        history: &HistoryId,
        mark: HistoryPart,
        time_ms: u64,
    ) -> Result<Vec<GroupId>> {
        let content = match self.get_message::<wire::MarkContent>(&history.object(mark)).await {
            // A mark from a backup service's record has no object of its own, and a damaged mark must not
            // prevent a restore.
            Err(error) if is_damage(&error) => return Ok(Vec::new()),
            content => content?,
        };
        let created = content.ranges.into_iter().filter(|range| range.created_ms <= time_ms);
        Ok(created.map(|range| GroupId(range.group)).collect())
    }

    /// Returns the last restorable position, or `None` if the history needs a new base because it has none or
    /// its last object is damaged.
    pub async fn tip(&self, history: &History) -> Result<Option<LogPosition>> {
        let Some(range) = history.ranges().pop() else { return Ok(None) };
        let position = if let Some(base) = history.bases.iter().rfind(|base| base.end == range.last) {
            self.read_base(&history.id, *base).await.map(|base| base.end)
        } else if let Some(log) = history.log_ending_at(range.last) {
            self.clone().get_log(history.id.clone(), log).await.map(|batch| LogPosition {
                epoch: history.id.epoch,
                index: log.last,
                term: batch.entries.last().map_or(0, |entry| entry.term),
                time_ms: log.time_ms,
                digest: batch.digest.unwrap_or_default(),
            })
        } else {
            return Ok(None);
        };
        match position {
            Err(error) if error.is_lost_object() => {
                tracing::warn!("{error}; the group needs a new base");
                Ok(None)
            }
            position => position.map(Some),
        }
    }

    /// Opens the entries `first..=last`. Fails with `ARCHIVE_OBJECT_MISSING` unless the history has all of them.
    /// A summary must be [expanded](Self::expand) first.
    pub fn read_log(&self, history: &History, first: u64, last: u64) -> Result<LogReader> {
        let logs = history
            .logs_for(first, last)
            .map_err(|index| ResolveError::Missing(history.id.clone(), index..=last))?;
        Ok(LogReader {
            archive: self.clone(),
            history: history.id.clone(),
            remaining: first..=last,
            logs: logs.into(),
            downloads: VecDeque::new(),
        })
    }

    pub(super) async fn get_log(self, history: HistoryId, name: LogName) -> Result<LogBatch> {
        let object = history.object(HistoryPart::Log(name));
        let log: wire::Log = self.get_message(&object).await?;
        let LogEntries { first, entries, plugins } = log.entries.unwrap_or_default();
        if first != name.first || entries.len() as u64 != name.last - name.first + 1 {
            return Err(corrupt(&object, "its entries do not match its name"));
        }
        let entries = entries.into_iter().zip(first..).map(|(entry, index)| LogEntry {
            index,
            term: entry.term,
            data: entry.data,
        });
        Ok(LogBatch {
            entries: entries.collect(),
            plugins,
            digest: Some(log.digest).filter(|digest| !digest.is_empty()),
        })
    }
}

/// Streams entries in order and without duplicates, and downloads ahead in the background.
pub struct LogReader {
    archive: Archive,
    history: HistoryId,
    /// The indexes of the entries that have not been returned yet.
    remaining: RangeInclusive<u64>,
    logs: VecDeque<LogName>,
    downloads: VecDeque<AbortOnDropHandle<Result<LogBatch>>>,
}

impl LogReader {
    /// Returns the next entries, or `None` at the end. Neither an error nor cancellation skips an entry.
    pub async fn next(&mut self) -> Result<Option<LogBatch>> {
        let mut downloads = std::mem::take(&mut self.downloads);
        for log in self.logs.iter().take(PREFETCH_LOGS).skip(downloads.len()) {
            let download = self.archive.clone().get_log(self.history.clone(), *log);
            downloads.push_back(AbortOnDropHandle::new(tokio::spawn(download)));
        }
        let Some((download, &log)) = downloads.pop_front().zip(self.logs.front()) else { return Ok(None) };
        let mut batch = download.await??;
        batch.entries.retain(|entry| self.remaining.contains(&entry.index));
        batch.digest = batch.digest.filter(|_| self.remaining.contains(&log.last));
        self.remaining = log.last + 1..=*self.remaining.end();
        self.logs.pop_front();
        self.downloads = downloads;
        Ok(Some(batch))
    }
}
