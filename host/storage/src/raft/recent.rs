//! What segments hold of each group, which counts before what the database has of it.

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

/// What is none here is as the database has it.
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

/// The end of a log.
#[derive(Default)]
struct RecentLog {
    /// The index of the first place. From there on entries in the database do not count.
    first: u64,
    places: VecDeque<Place>,
    last_term: u64,
}

/// What the database must take before a segment can go.
#[derive(Default)]
pub(super) struct Needed {
    /// The entries in it that a log still has.
    pub(super) entries: Vec<(GroupId, u64, Place)>,
    /// All else as it is now, and from where on the entries of the database do not count once it has those.
    pub(super) updates: Updates<'static>,
}

impl RecentLog {
    fn empty(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// How many of its places are those of entries before this index.
    fn before(&self, index: u64) -> usize {
        usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX).min(self.places.len())
    }

    /// Its places in this segment, which is the oldest.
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
    /// The places of those entries from `first` up to `end` that are in segments.
    pub(super) fn places(&self, first: u64, end: u64) -> Vec<Place> {
        let Some(log) = &self.log else { return Vec::new() };
        log.places.range(log.before(first)..log.before(end.max(first))).cloned().collect()
    }

    /// The index from which on entries of the database do not count.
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

    /// Takes a write of this segment, the records of whose entries begin at this offset.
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

    /// How many entries all segments hold for their logs.
    pub(super) fn entries(&self) -> usize {
        self.logs().map(|log| log.places.len()).sum()
    }

    /// The bytes of the entries that this segment, which is the oldest, holds for their logs.
    pub(super) fn bytes_in_oldest(&self, segment: u64) -> u64 {
        self.logs().flat_map(|log| log.in_oldest(segment)).map(|place| u64::from(place.bytes)).sum()
    }

    /// What the database must take so that this segment, which is the oldest, can go.
    pub(super) fn needed(&self, segment: u64) -> Needed {
        let mut needed = Needed::default();
        self.groups().for_each(|(group, recent)| recent.add_needed(group, segment, &mut needed));
        needed
    }

    /// Forgets the oldest segment: the database has what was [needed](Self::needed).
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
