//! Implements the raft-rs `Storage` trait over a cache of the newest entries and a [`LogIndex`] of the whole
//! log.

use crate::{Configuration, EntryBody, LogEntry, LogIndex, LogPoint, configuration::conf_state};
use quorate_types::ReplicaId;
use raft::{
    GetEntriesContext, RaftState, Storage, StorageError,
    eraftpb::{Entry, EntryType, HardState, Snapshot},
};
use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    mem,
};

/// The memory overhead of a cached entry, in addition to its data.
const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The maximum number of append messages that wait for one fetch. Any more than a group has members would be
/// duplicates.
const WAITING_SENDS_MAX: usize = 16;

/// A range of entries that must be fetched from disk, and the append messages (`sends`) that are waiting for
/// it.
struct MissingEntries {
    first: u64,
    last: u64,
    requested: bool,
    sends: Vec<GetEntriesContext>,
}

/// One replica's log as raft-rs reads it. Entries are added when their write is issued, before they are
/// durable.
pub(crate) struct LogWindow {
    hard_state: HardState,
    initial_configuration: Configuration,
    truncated: LogPoint,
    /// The configuration as of the last compacted entry (`truncated`).
    base_configuration: Configuration,
    index: LogIndex,
    /// The newest entries, contiguous up to the end of the log.
    cached: VecDeque<Entry>,
    cached_bytes: usize,
    /// For each entry that advanced the log's latest timestamp and is not yet dispatched to the state
    /// machine, its index and the previous timestamp. If the entry is overwritten, the timestamp is rolled
    /// back.
    time_undo: VecDeque<(u64, u64)>,
    /// The last index dispatched to apply. Up to it, the log is committed and its configurations are in
    /// effect.
    dispatched: u64,
    /// The newest snapshot on disk.
    snapshot: Option<LogPoint>,
    /// The position at or after which the host can stream a snapshot.
    streamable: Option<LogPoint>,
    /// The minimum index of a snapshot that raft-rs requested and that was unavailable.
    snapshot_wanted: Cell<Option<u64>>,
    missing_ranges: RefCell<Vec<MissingEntries>>,
    /// Entries fetched from disk, held while raft-rs retries the append messages that waited for them.
    fetched: Vec<Entry>,
}

impl LogWindow {
    pub(crate) fn new(
        hard_state: HardState,
        truncated: LogPoint,
        base_configuration: Configuration,
        index: LogIndex,
        applied: u64,
    ) -> Self {
        let initial_configuration = index.configuration(applied).unwrap_or(&base_configuration).clone();
        Self {
            hard_state,
            initial_configuration,
            truncated,
            base_configuration,
            index,
            cached: VecDeque::new(),
            cached_bytes: 0,
            time_undo: VecDeque::new(),
            dispatched: applied,
            snapshot: None,
            streamable: None,
            snapshot_wanted: Cell::new(None),
            missing_ranges: RefCell::default(),
            fetched: Vec::new(),
        }
    }

    /// Caches entries whose metadata is already in the [`LogIndex`].
    pub(crate) fn fill_cache(&mut self, entries: impl IntoIterator<Item = LogEntry>) {
        for entry in entries {
            self.cache(raft_entry(entry));
        }
    }

    pub(crate) fn truncated(&self) -> LogPoint {
        self.truncated
    }

    pub(crate) fn last(&self) -> LogPoint {
        self.index.last().unwrap_or(self.truncated)
    }

    pub(crate) fn snapshot_point(&self) -> Option<LogPoint> {
        self.snapshot
    }

    pub(crate) fn time_ms(&self) -> u64 {
        self.index.time_ms()
    }

    /// Raises the log's latest timestamp to that of the state machine's applied state, if that is later.
    pub(crate) fn observe_time(&mut self, time_ms: u64) {
        self.index.observe_time(time_ms);
        for (_, before) in &mut self.time_undo {
            *before = time_ms.max(*before);
        }
    }

    pub(crate) fn set_dispatched(&mut self, dispatched: u64) {
        self.dispatched = dispatched;
        while self.time_undo.pop_front_if(|(index, _)| *index <= dispatched).is_some() {}
    }

    /// Returns the index after which the entries up to `last` total at most about `bytes_max`, or 0 if all of
    /// them fit.
    pub(crate) fn tail_start(&self, last: u64, bytes_max: usize) -> u64 {
        self.index.tail_start(last, bytes_max)
    }

    /// See [`LogIndex::bytes_between`]. Compacted entries do not count.
    pub(crate) fn bytes_between(&self, after: u64, last: u64) -> u64 {
        self.index.bytes_between(after.max(self.truncated.index), last)
    }

    /// Returns the configuration if the entry at `index` is a configuration entry.
    pub(crate) fn configuration_entry(&self, index: u64) -> Option<&Configuration> {
        self.index.is_configuration(index).then(|| self.configuration_at(index))
    }

    /// Returns the newest configuration entry in the log and its index.
    pub(crate) fn newest_configuration_entry(&self) -> Option<(u64, &Configuration)> {
        self.index.newest_configuration()
    }

    pub(crate) fn first_of_term(&self, term: u64) -> Option<u64> {
        self.index.first_of_term(term)
    }

    /// Returns the term at `index`, or `None` if that entry is compacted or does not exist yet.
    pub(crate) fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.truncated.index {
            return Some(self.truncated.term);
        }
        (index > self.truncated.index && index <= self.last().index).then(|| self.index.term(index))?
    }

    /// Returns the index from which all configurations contain `replica`.
    fn member_since(&self, replica: ReplicaId) -> u64 {
        let joined = self.index.member_since(replica).unwrap_or(0);
        let is_member_before = joined > 0 && self.configuration_at(joined - 1).member(replica).is_some();
        if is_member_before { self.truncated.index } else { joined }
    }

    /// Returns the configuration as of `index`, which must be in the log or its truncation point.
    pub(crate) fn configuration_at(&self, index: u64) -> &Configuration {
        self.index.configuration(index).unwrap_or(&self.base_configuration)
    }

    /// Appends entries that are about to be persisted, overwriting the log from the first entry's index on.
    pub(crate) fn append(&mut self, entries: &[LogEntry]) -> Result<(), crate::EntryError> {
        let Some(first) = entries.first() else { return Ok(()) };
        let (dispatched, last) = (self.dispatched, self.last().index);
        // Committed entries are never overwritten, and the log has no gaps.
        assert!(
            first.index > dispatched && first.index <= last + 1,
            "cannot append entry {} to a log that ends at {last} and is applied up to {dispatched}",
            first.index
        );
        if first.index <= self.last().index {
            self.index.truncate_from(first.index);
            while let Some((_, before)) = self.time_undo.pop_back_if(|(index, _)| *index >= first.index) {
                self.index.set_time(before);
            }
            while self.cached.back().is_some_and(|entry| entry.index >= first.index) {
                if let Some(entry) = self.cached.pop_back() {
                    self.cached_bytes -= memory_size(&entry);
                }
            }
        }
        for entry in entries {
            let before = self.index.time_ms();
            self.index.push(entry)?;
            if self.index.time_ms() > before {
                self.time_undo.push_back((entry.index, before));
            }
            self.cache(raft_entry(entry.clone()));
        }
        Ok(())
    }

    fn cache(&mut self, entry: Entry) {
        self.cached_bytes += memory_size(&entry);
        self.cached.push_back(entry);
    }

    /// Replaces the whole log with a snapshot.
    pub(crate) fn restore(&mut self, point: LogPoint, configuration: Configuration) {
        let time_ms = self.index.time_ms();
        self.index = LogIndex::default();
        self.index.observe_time(time_ms);
        self.cached.clear();
        self.cached_bytes = 0;
        self.time_undo.clear();
        self.truncated = point;
        self.base_configuration = configuration;
        self.dispatched = point.index;
    }

    /// Compacts the log up to and including `through`, which must be after the current truncation point.
    pub(crate) fn compact_through(&mut self, through: u64) -> Option<LogPoint> {
        // Compacted entries must be reflected in the state machine.
        assert!(
            through <= self.dispatched,
            "cannot compact through entry {through}: the log is applied only up to {}",
            self.dispatched
        );
        let term = self.term_at(through)?;
        self.base_configuration = self.configuration_at(through).clone();
        self.index.compact_through(through);
        self.truncated = LogPoint { index: through, term };
        self.evict_through(through);
        Some(self.truncated)
    }

    /// Evicts the oldest entries while the cache exceeds `bytes_max`. Entries after `persisted` stay, because
    /// they cannot be read back. Entries not yet dispatched to the state machine stay unless the cache also
    /// exceeds `unapplied_bytes_max`.
    pub(crate) fn evict(
        &mut self,
        bytes_max: usize,
        persisted: u64,
        dispatched: u64,
        unapplied_bytes_max: usize,
    ) {
        self.evict_while(|entry, bytes| {
            entry.index <= persisted
                && bytes
                    > if entry.index <= dispatched { bytes_max } else { bytes_max.max(unapplied_bytes_max) }
        });
    }

    /// Evicts the entries up to and including `through`, which must be on disk.
    pub(crate) fn evict_through(&mut self, through: u64) {
        self.evict_while(|entry, _| entry.index <= through);
    }

    fn evict_while(&mut self, condition: impl Fn(&Entry, usize) -> bool) {
        while self.cached.front().is_some_and(|entry| condition(entry, self.cached_bytes)) {
            if let Some(entry) = self.cached.pop_front() {
                self.cached_bytes -= memory_size(&entry);
            }
        }
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.cached.shrink_to_fit();
        self.fetched.shrink_to_fit();
        self.time_undo.shrink_to_fit();
        self.missing_ranges.get_mut().shrink_to_fit();
        self.index.shrink_to_fit();
    }

    /// Returns the first cached index, or the last index plus one if the cache is empty.
    pub(crate) fn first_cached_index(&self) -> u64 {
        self.cached.front().map_or(self.last().index + 1, |entry| entry.index)
    }

    pub(crate) fn cached_entry(&self, index: u64) -> Option<&Entry> {
        let offset = index.checked_sub(self.cached.front()?.index)?;
        self.cached.get(usize::try_from(offset).ok()?)
    }

    /// Returns the prefix of the fetched entries that still matches the log. The disk read may have overtaken
    /// a write that replaces them.
    pub(crate) fn matching_prefix(&self, first: u64, entries: Vec<LogEntry>) -> Vec<LogEntry> {
        let mut expected = first;
        let mut entries = entries;
        let matching = entries
            .iter()
            .take_while(|entry| {
                let matches_log = entry.index == expected && self.term_at(entry.index) == Some(entry.term);
                expected += 1;
                matches_log
            })
            .count();
        entries.truncate(matching);
        entries
    }

    /// Registers a snapshot on disk. Returns `false` unless it matches this log and is newer than the current
    /// snapshot.
    pub(crate) fn offer_snapshot(&mut self, point: LogPoint) -> bool {
        let newer = self.snapshot.is_none_or(|snapshot| snapshot.index < point.index);
        if !newer || self.term_at(point.index) != Some(point.term) {
            return false;
        }
        self.snapshot = Some(point);
        true
    }

    /// Registers that the host can stream a snapshot at or after `point`, without having it on disk. Returns
    /// `false` unless `point` matches this log and is newer than the previous offer.
    pub(crate) fn offer_streamable_snapshot(&mut self, point: LogPoint) -> bool {
        let newer = self.streamable.is_none_or(|streamable| streamable.index < point.index);
        if !newer || self.term_at(point.index) != Some(point.term) {
            return false;
        }
        self.streamable = Some(point);
        true
    }

    pub(crate) fn take_snapshot_wanted(&self) -> Option<u64> {
        self.snapshot_wanted.take()
    }

    /// Returns the first and last index of each range that append messages are waiting for and that has not
    /// been requested from the host yet, and marks it as requested.
    pub(crate) fn missing_ranges(&self) -> Vec<(u64, u64)> {
        let mut missing = self.missing_ranges.borrow_mut();
        let new = missing.iter_mut().filter(|range| !range.requested);
        new.map(|range| {
            range.requested = true;
            (range.first, range.last)
        })
        .collect()
    }

    /// Makes fetched entries readable until `finish_fetch`, and returns the contexts of the append messages
    /// that waited for them.
    pub(crate) fn fetched(&mut self, first: u64, entries: Vec<LogEntry>) -> Vec<GetEntriesContext> {
        self.fetched = entries.into_iter().map(raft_entry).collect();
        let mut missing = self.missing_ranges.borrow_mut();
        let Some(offset) = missing.iter().position(|range| range.first == first && range.requested) else {
            return Vec::new();
        };
        missing.swap_remove(offset).sends
    }

    pub(crate) fn finish_fetch(&mut self) {
        self.fetched.clear();
    }

    /// Drops the append messages that are waiting for a fetch, because the replica is not the leader.
    pub(crate) fn clear_waiting_sends(&self) {
        self.missing_ranges.borrow_mut().clear();
    }

    /// Returns entries without payloads, for callers that need only indexes and types.
    fn headers(&self, low: u64, high: u64) -> Vec<Entry> {
        let header = |index| {
            let mut entry = Entry { index, term: self.term_at(index).unwrap_or(0), ..Entry::default() };
            if self.index.is_configuration(index) {
                entry.set_entry_type(EntryType::EntryConfChangeV2);
            }
            entry
        };
        (low..high).map(header).collect()
    }
}

impl Storage for LogWindow {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState {
            hard_state: self.hard_state.clone(),
            conf_state: conf_state(&self.initial_configuration),
        })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.truncated.index {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last().index + 1 {
            return Err(StorageError::Unavailable.into());
        }
        if !context.can_async() {
            // raft-rs is reading committed entries, to apply them or to scan for configurations. It needs no
            // payloads: those are loaded separately, from the cache or from disk, as fast as the state
            // machine applies them.
            return Ok(self.headers(low, high));
        }
        let bytes_max = max_size.into().unwrap_or(u64::MAX);
        let found = |entries: &mut dyn Iterator<Item = &Entry>| {
            let mut bytes = 0_u64;
            let taken = entries.take_while(|entry| {
                let first = bytes == 0;
                bytes = bytes.saturating_add(u64::try_from(memory_size(entry)).unwrap_or(u64::MAX));
                first || bytes <= bytes_max
            });
            taken.cloned().collect::<Vec<_>>()
        };
        let first_cached_index = self.first_cached_index();
        if low >= first_cached_index {
            let skipped = usize::try_from(low - first_cached_index).unwrap_or(usize::MAX);
            let count = usize::try_from(high - low).unwrap_or(usize::MAX);
            return Ok(found(&mut self.cached.iter().skip(skipped).take(count)));
        }
        if self.fetched.first().is_some_and(|entry| entry.index <= low)
            && self.fetched.last().is_some_and(|entry| entry.index >= low)
        {
            return Ok(found(&mut self.fetched.iter().filter(|entry| (low..high).contains(&entry.index))));
        }
        let mut missing = self.missing_ranges.borrow_mut();
        match missing.iter_mut().find(|range| range.first == low) {
            Some(range) if range.sends.len() < WAITING_SENDS_MAX => range.sends.push(context),
            Some(_) => {}
            None => missing.push(MissingEntries {
                first: low,
                last: high.min(first_cached_index) - 1,
                requested: false,
                sends: vec![context],
            }),
        }
        Err(StorageError::LogTemporarilyUnavailable.into())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let cause =
            if index < self.truncated.index { StorageError::Compacted } else { StorageError::Unavailable };
        self.term_at(index).ok_or_else(|| cause.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.truncated.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last().index)
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        // A replica refuses a snapshot that predates its membership.
        let index_min = request_index.max(self.truncated.index).max(self.member_since(ReplicaId(to)));
        if self.configuration_at(self.last().index).is_witness(ReplicaId(to)) {
            // A witness needs only a log position and no state, so any applied position will do.
            let term = self.term_at(self.dispatched).filter(|_| self.dispatched >= index_min);
            let point = term.map(|term| LogPoint { index: self.dispatched, term });
            return match point {
                Some(point) => Ok(raft_snapshot(point, self.configuration_at(point.index))),
                None => Err(StorageError::SnapshotTemporarilyUnavailable.into()),
            };
        }
        let points = [self.streamable, self.snapshot].into_iter().flatten();
        match points.filter(|point| point.index >= index_min).max_by_key(|point| point.index) {
            Some(point) => Ok(raft_snapshot(point, self.configuration_at(point.index))),
            None => {
                self.snapshot_wanted.set(Some(index_min));
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

/// Builds a raft-rs snapshot. It holds only the log position, with the encoded configuration as its data.
pub(crate) fn raft_snapshot(point: LogPoint, configuration: &Configuration) -> Snapshot {
    let mut snapshot =
        Snapshot { data: EntryBody::Configuration(configuration.clone()).encode(), ..Snapshot::default() };
    let metadata = snapshot.mut_metadata();
    metadata.index = point.index;
    metadata.term = point.term;
    metadata.set_conf_state(conf_state(configuration));
    snapshot
}

/// Returns the position and the configuration of a raft-rs snapshot.
pub(crate) fn read_snapshot(snapshot: &Snapshot) -> Option<(LogPoint, Configuration)> {
    let metadata = snapshot.get_metadata();
    match EntryBody::decode(&snapshot.data) {
        Ok(EntryBody::Configuration(configuration)) => {
            Some((LogPoint { index: metadata.index, term: metadata.term }, configuration))
        }
        _ => None,
    }
}

/// Converts an entry to its raft-rs form. A configuration has its own entry type there, and its encoding goes
/// into `context`, because raft-rs interprets `data` as its own `ConfChangeV2`.
pub(crate) fn raft_entry(entry: LogEntry) -> Entry {
    let mut converted = Entry { index: entry.index, term: entry.term, ..Entry::default() };
    if EntryBody::is_configuration(&entry.data) {
        converted.set_entry_type(EntryType::EntryConfChangeV2);
        converted.context = entry.data;
    } else {
        converted.data = entry.data;
    }
    converted
}

/// Converts a raft-rs entry to the form that is stored and sent, taking its payload.
pub(crate) fn log_entry(entry: &mut Entry) -> LogEntry {
    let data = match entry.get_entry_type() {
        EntryType::EntryNormal => mem::take(&mut entry.data),
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => mem::take(&mut entry.context),
    };
    LogEntry { index: entry.index, term: entry.term, data }
}

fn memory_size(entry: &Entry) -> usize {
    ENTRY_OVERHEAD_BYTES + entry.data.len() + entry.context.len()
}

pub(crate) fn hard_state(state: &HardState) -> crate::HardState {
    let vote = (state.vote != raft::INVALID_ID).then_some(ReplicaId(state.vote));
    crate::HardState { term: state.term, vote, commit: state.commit }
}
