//! The in-memory index of each group's data in log segments, which takes precedence over the database.

use super::{
    segments::{Place, Segment},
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
pub(super) struct Recent {
    groups: BTreeMap<GroupId, RecentGroup>,
}

/// One group's data in segments. For a field that is `None`, the database is current.
#[derive(Default)]
pub(super) struct RecentGroup {
    /// The newest segment with an update of the group.
    segment: u64,
    pub(super) replica: Option<RecentReplica>,
    pub(super) hard_state: Option<HardStateRecord>,
    pub(super) tombstones: Vec<ReplicaId>,
    log: Option<RecentLog>,
}

pub(super) enum RecentReplica {
    Held(Box<ReplicaRecord>),
    Removed,
}

/// The suffix of a log that is stored in segments.
#[derive(Default)]
struct RecentLog {
    /// The index of the first entry in `locations`. Database entries from this index onward are obsolete.
    first: u64,
    places: VecDeque<Place>,
    last_term: u64,
}

/// The data that the database must store before a segment can be freed.
#[derive(Default)]
pub(super) struct Needed {
    /// The segment's entries that are still part of a log.
    pub(super) entries: Vec<(GroupId, u64, Place)>,
    /// The current records of each group, and the index from which the database's entries are obsolete once
    /// it has `entries`.
    pub(super) updates: Updates<'static>,
}

impl RecentLog {
    fn empty(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// Counts the locations of entries before `index`.
    fn before(&self, index: u64) -> usize {
        usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX).min(self.places.len())
    }

    /// Returns the locations in `segment`, which must be the oldest.
    fn in_oldest(&self, segment: u64) -> impl ExactSizeIterator<Item = &Place> {
        self.places.range(..self.places.partition_point(|place| place.segment.number <= segment))
    }

    fn begin_at(&mut self, first: u64) {
        self.places.drain(..self.before(first));
        self.places.shrink_to(2 * self.places.len());
        self.first = self.first.max(first);
    }
}

impl RecentGroup {
    /// Returns the locations of the entries in `first..end` that are in segments.
    pub(super) fn places(&self, first: u64, end: u64) -> Vec<Place> {
        let Some(log) = &self.log else { return Vec::new() };
        log.places.range(log.before(first)..log.before(end.max(first))).cloned().collect()
    }

    /// The index from which the database's entries are obsolete.
    pub(super) fn stored_end(&self) -> Option<u64> {
        self.log.as_ref().map(|log| log.first)
    }

    /// The last entry, if it is in a segment.
    pub(super) fn last(&self) -> Option<LogPoint> {
        let RecentLog { first, places, last_term } = self.log.as_ref()?;
        Some(LogPoint { index: first + places.len().checked_sub(1)? as u64, term: *last_term })
    }

    fn update(&mut self, update: &Update, mut next_place: impl FnMut(u32) -> Place) {
        match update {
            Update::Begun(replica) => {
                self.log = Some(RecentLog::empty(replica.truncated_index.saturating_add(1)));
                self.replica = Some(RecentReplica::Held(Box::new(replica.clone())));
            }
            Update::Cut(replica) => {
                if let Some(log) = &mut self.log {
                    log.begin_at(replica.truncated_index.saturating_add(1));
                }
                self.replica = Some(RecentReplica::Held(Box::new(replica.clone())));
            }
            Update::HardState(hard_state) => self.hard_state = Some(*hard_state),
            Update::Appended(AppendedEntries { first, last_term, record_bytes }) => {
                let log = self.log.get_or_insert_default();
                log.places.truncate(log.before(*first));
                if log.places.is_empty() {
                    log.first = *first;
                }
                log.places.extend(record_bytes.iter().map(|bytes| next_place(*bytes)));
                log.last_term = *last_term;
            }
            Update::Removed(_) => {
                (self.replica, self.hard_state, self.log) = (Some(RecentReplica::Removed), None, None);
            }
            Update::Tombstone(replica) => self.tombstones.push(ReplicaId(*replica)),
        }
    }

    fn add_needed(&self, group: GroupId, segment: u64, Needed { entries, updates }: &mut Needed) {
        match &self.replica {
            Some(RecentReplica::Held(replica)) => {
                updates.push(group, Update::Cut(ReplicaRecord::clone(replica)));
            }
            Some(RecentReplica::Removed) => updates.push(group, Update::Removed(RemovedReplica {})),
            None => {}
        }
        if let Some(hard_state) = self.hard_state {
            updates.push(group, Update::HardState(hard_state));
        }
        self.tombstones.iter().for_each(|replica| updates.push(group, Update::Tombstone(replica.0)));
        if let Some(log) = &self.log {
            let places = log.in_oldest(segment);
            let first = log.first + places.len() as u64;
            entries
                .extend((log.first..first).zip(places).map(|(index, place)| (group, index, place.clone())));
            updates.push(group, Update::Appended(AppendedEntries { first, ..AppendedEntries::default() }));
        }
    }
}

impl Recent {
    pub(super) fn group(&self, group: GroupId) -> Option<&RecentGroup> {
        self.groups.get(&group)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = (GroupId, &RecentGroup)> {
        self.groups.iter().map(|(group, recent)| (*group, recent))
    }

    /// Indexes a write to `segment`, whose entry records start at `next_offset`.
    pub(super) fn add(&mut self, segment: &Arc<Segment>, write: &SegmentWrite, mut next: u32) {
        for (group, update) in each_update(write) {
            let recent = self.groups.entry(group).or_default();
            recent.segment = segment.number;
            recent.update(update, |bytes| {
                let offset = next;
                next = next.saturating_add(bytes);
                Place { segment: segment.clone(), offset, bytes }
            });
        }
    }

    /// Counts the live entries in all segments.
    pub(super) fn entries(&self) -> usize {
        self.logs().map(|log| log.places.len()).sum()
    }

    /// Returns the total size of the live entries in `segment`, which must be the oldest.
    pub(super) fn bytes_in_oldest(&self, segment: u64) -> u64 {
        self.logs().flat_map(|log| log.in_oldest(segment)).map(|place| u64::from(place.bytes)).sum()
    }

    /// Collects the data that the database must store before `segment`, which must be the oldest, can be
    /// freed.
    pub(super) fn needed(&self, segment: u64) -> Needed {
        let mut needed = Needed::default();
        self.groups().for_each(|(group, recent)| recent.add_needed(group, segment, &mut needed));
        needed
    }

    /// Drops the oldest segment from the index, after the database has stored its [live
    /// data](Self::live_data).
    pub(super) fn forget(&mut self, segment: u64) {
        self.groups.retain(|_, recent| recent.segment > segment);
        for log in self.groups.values_mut().filter_map(|recent| recent.log.as_mut()) {
            let places = log.in_oldest(segment).len();
            log.begin_at(log.first + places as u64);
        }
    }

    fn logs(&self) -> impl Iterator<Item = &RecentLog> {
        self.groups.values().filter_map(|recent| recent.log.as_ref())
    }
}
