//! The in-memory index of each group's data in log segments, which takes precedence over the database.

use super::{
    segments::{EntryLocation, Segment},
    updates::{Updates, each_update},
};
use quorate_consensus::LogPoint;
use quorate_proto::storage::v1::{
    AppendedEntries, HardStateRecord, RemovedReplica, ReplicaRecord, SegmentWrite, replica_update::Update,
};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

#[derive(Default)]
pub(super) struct Overlay {
    groups: BTreeMap<GroupId, GroupOverlay>,
}

/// One group's data in segments. For a field that is `None`, the database is current.
#[derive(Default)]
pub(super) struct GroupOverlay {
    /// The newest segment with an update of the group.
    newest_segment: u64,
    pub(super) replica: Option<ReplicaOverlay>,
    pub(super) hard_state: Option<HardStateRecord>,
    pub(super) tombstones: Vec<ReplicaId>,
    log: Option<LogOverlay>,
}

pub(super) enum ReplicaOverlay {
    Present(Box<ReplicaRecord>),
    Removed,
}

/// The suffix of a log that is stored in segments.
#[derive(Default)]
struct LogOverlay {
    /// The index of the first entry in `locations`. Database entries from this index onward are obsolete.
    first: u64,
    locations: VecDeque<EntryLocation>,
    last_term: u64,
}

/// The data that the database must store before a segment can be freed.
#[derive(Default)]
pub(super) struct LiveData {
    /// The segment's entries that are still part of a log.
    pub(super) entries: Vec<(GroupId, u64, EntryLocation)>,
    /// Each group's current metadata records, and the index from which its entries in the database are
    /// obsolete after `entries` are written there.
    pub(super) updates: Updates<'static>,
}

impl LogOverlay {
    fn empty(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// Counts the locations of entries before `index`.
    fn count_before(&self, index: u64) -> usize {
        usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX).min(self.locations.len())
    }

    /// Returns the locations of the entries in `segment`, which must be the oldest segment.
    fn locations_in_oldest(&self, segment: u64) -> impl ExactSizeIterator<Item = &EntryLocation> {
        self.locations.range(..self.locations.partition_point(|location| location.segment.number <= segment))
    }

    fn drop_before(&mut self, first: u64) {
        self.locations.drain(..self.count_before(first));
        self.locations.shrink_to(2 * self.locations.len());
        self.first = self.first.max(first);
    }
}

impl GroupOverlay {
    /// Returns the locations of the entries in `first..end` that are in segments.
    pub(super) fn locations(&self, first: u64, end: u64) -> Vec<EntryLocation> {
        let Some(log) = &self.log else { return Vec::new() };
        log.locations.range(log.count_before(first)..log.count_before(end.max(first))).cloned().collect()
    }

    /// The index from which the database's entries are obsolete.
    pub(super) fn stored_end(&self) -> Option<u64> {
        self.log.as_ref().map(|log| log.first)
    }

    /// The last entry, if it is in a segment.
    pub(super) fn last(&self) -> Option<LogPoint> {
        let LogOverlay { first, locations, last_term } = self.log.as_ref()?;
        Some(LogPoint { index: first + locations.len().checked_sub(1)? as u64, term: *last_term })
    }

    fn apply(&mut self, update: &Update, mut next_location: impl FnMut(u32) -> EntryLocation) {
        match update {
            Update::Begun(replica) => {
                self.log = Some(LogOverlay::empty(replica.truncated_index.saturating_add(1)));
                self.replica = Some(ReplicaOverlay::Present(Box::new(replica.clone())));
            }
            Update::Cut(replica) => {
                if let Some(log) = &mut self.log {
                    log.drop_before(replica.truncated_index.saturating_add(1));
                }
                self.replica = Some(ReplicaOverlay::Present(Box::new(replica.clone())));
            }
            Update::HardState(hard_state) => self.hard_state = Some(*hard_state),
            Update::Appended(AppendedEntries { first, last_term, record_bytes }) => {
                let log = self.log.get_or_insert_default();
                log.locations.truncate(log.count_before(*first));
                if log.locations.is_empty() {
                    log.first = *first;
                }
                log.locations.extend(record_bytes.iter().map(|bytes| next_location(*bytes)));
                log.last_term = *last_term;
            }
            Update::Removed(_) => {
                (self.replica, self.hard_state, self.log) = (Some(ReplicaOverlay::Removed), None, None);
            }
            Update::Tombstone(replica) => self.tombstones.push(ReplicaId(*replica)),
        }
    }

    fn collect_live_data(&self, group: GroupId, segment: u64, LiveData { entries, updates }: &mut LiveData) {
        match &self.replica {
            Some(ReplicaOverlay::Present(replica)) => {
                updates.push(group, Update::Cut(ReplicaRecord::clone(replica)));
            }
            Some(ReplicaOverlay::Removed) => updates.push(group, Update::Removed(RemovedReplica {})),
            None => {}
        }
        if let Some(hard_state) = self.hard_state {
            updates.push(group, Update::HardState(hard_state));
        }
        self.tombstones.iter().for_each(|replica| updates.push(group, Update::Tombstone(replica.0)));
        if let Some(log) = &self.log {
            let locations = log.locations_in_oldest(segment);
            let first = log.first + locations.len() as u64;
            entries.extend(
                (log.first..first).zip(locations).map(|(index, location)| (group, index, location.clone())),
            );
            updates.push(group, Update::Appended(AppendedEntries { first, ..AppendedEntries::default() }));
        }
    }
}

impl Overlay {
    pub(super) fn group(&self, group: GroupId) -> Option<&GroupOverlay> {
        self.groups.get(&group)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = (GroupId, &GroupOverlay)> {
        self.groups.iter().map(|(group, overlay)| (*group, overlay))
    }

    /// Indexes a write to `segment`, whose entry records start at `next_offset`.
    pub(super) fn add_write(&mut self, segment: &Arc<Segment>, write: &SegmentWrite, mut next_offset: u32) {
        for (group, update) in each_update(write) {
            let overlay = self.groups.entry(group).or_default();
            overlay.newest_segment = segment.number;
            overlay.apply(update, |bytes| {
                let offset = next_offset;
                next_offset = next_offset.saturating_add(bytes);
                EntryLocation { segment: segment.clone(), offset, bytes }
            });
        }
    }

    /// Counts the live entries in all segments.
    pub(super) fn entry_count(&self) -> usize {
        self.logs().map(|log| log.locations.len()).sum()
    }

    /// Returns the total size of the live entries in `segment`, which must be the oldest.
    pub(super) fn bytes_in_oldest(&self, segment: u64) -> u64 {
        self.logs()
            .flat_map(|log| log.locations_in_oldest(segment))
            .map(|location| u64::from(location.bytes))
            .sum()
    }

    /// Collects the data that the database must store before `segment`, which must be the oldest, can be
    /// freed.
    pub(super) fn live_data(&self, segment: u64) -> LiveData {
        let mut live = LiveData::default();
        self.groups().for_each(|(group, overlay)| overlay.collect_live_data(group, segment, &mut live));
        live
    }

    /// Drops the oldest segment from the index, after the database has stored its [live
    /// data](Self::live_data).
    pub(super) fn drop_segment(&mut self, segment: u64) {
        self.groups.retain(|_, overlay| overlay.newest_segment > segment);
        for log in self.groups.values_mut().filter_map(|overlay| overlay.log.as_mut()) {
            let purged = log.locations_in_oldest(segment).len();
            log.drop_before(log.first + purged as u64);
        }
    }

    fn logs(&self) -> impl Iterator<Item = &LogOverlay> {
        self.groups.values().filter_map(|overlay| overlay.log.as_ref())
    }
}
