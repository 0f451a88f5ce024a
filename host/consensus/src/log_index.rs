//! Indexes the metadata of a Raft log, so that its entries need not stay in memory.

use crate::{Configuration, EntryBody, EntryError, LogEntry, LogPoint};
use quorate_types::ReplicaId;

/// The granularity with which the size of a log is tracked, in bytes.
const MARKER_BYTES: usize = 1 << 20;

/// The metadata of a log's entries, without their payloads: their terms, configurations, latest timestamp and
/// approximate sizes.
///
/// The host builds it entry by entry while it reads the log from disk, so that a replica can be opened
/// without holding its whole log in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogIndex {
    /// The first entry of each term, in order.
    term_starts: Vec<LogPoint>,
    /// The configuration entries with their indexes, in order.
    configurations: Vec<(u64, Configuration)>,
    last: Option<LogPoint>,
    time_ms: u64,
    /// The indexes at which the log's cumulative size crosses a multiple of [`MARKER_BYTES`], in order.
    size_markers: Vec<u64>,
    /// The bytes appended since the last size marker.
    bytes_since_marker: usize,
}

impl LogIndex {
    /// Builds the index of `entries`.
    ///
    /// # Errors
    /// Fails if a configuration entry cannot be decoded.
    pub fn from_entries<'a>(entries: impl IntoIterator<Item = &'a LogEntry>) -> Result<Self, EntryError> {
        let mut index = Self::default();
        for entry in entries {
            index.push(entry)?;
        }
        Ok(index)
    }

    /// Adds the next entry.
    ///
    /// # Errors
    /// Fails if the entry is a configuration that cannot be decoded.
    pub fn push(&mut self, entry: &LogEntry) -> Result<(), EntryError> {
        if EntryBody::is_configuration(&entry.data)
            && let EntryBody::Configuration(configuration) = EntryBody::decode(&entry.data)?
        {
            self.configurations.push((entry.index, configuration));
        }
        if self.term_starts.last().is_none_or(|run| run.term != entry.term) {
            self.term_starts.push(entry.point());
        }
        self.time_ms = self.time_ms.max(EntryBody::peek_time_ms(&entry.data).unwrap_or(0));
        self.last = Some(entry.point());
        self.bytes_since_marker += entry.data.len();
        while self.bytes_since_marker >= MARKER_BYTES {
            self.bytes_since_marker -= MARKER_BYTES;
            self.size_markers.push(entry.index);
        }
        Ok(())
    }

    #[must_use]
    pub fn last(&self) -> Option<LogPoint> {
        self.last
    }

    /// The latest timestamp among the entries, or 0 if there is none.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns the term of the entry at `index`. The caller must ensure that the log contains that entry.
    #[must_use]
    pub fn term(&self, index: u64) -> Option<u64> {
        let run = self.term_starts.partition_point(|run| run.index <= index).checked_sub(1)?;
        Some(self.term_starts[run].term)
    }

    /// Returns the index of the first entry of `term`.
    pub(crate) fn first_of_term(&self, term: u64) -> Option<u64> {
        let run = self.term_starts.binary_search_by_key(&term, |run| run.term).ok()?;
        Some(self.term_starts[run].index)
    }

    /// Returns the index after which the entries up to `last` total at most about `bytes_max`, or 0 if all of
    /// them fit.
    pub(crate) fn tail_start(&self, last: u64, bytes_max: usize) -> u64 {
        let markers = self.size_markers.partition_point(|marker| *marker <= last);
        markers.checked_sub(bytes_max / MARKER_BYTES + 1).map_or(0, |position| self.size_markers[position])
    }

    /// Returns an upper bound on the size in bytes of the entries after `after` and up to `last`, as a
    /// multiple of [`MARKER_BYTES`].
    pub(crate) fn bytes_between(&self, after: u64, last: u64) -> u64 {
        let markers = |index| self.size_markers.partition_point(|marker| *marker <= index);
        if after < last { ((markers(last) - markers(after) + 1) * MARKER_BYTES) as u64 } else { 0 }
    }

    pub(crate) fn is_configuration(&self, index: u64) -> bool {
        self.configurations.binary_search_by_key(&index, |(position, _)| *position).is_ok()
    }

    /// The newest configuration at or before `index`.
    pub(crate) fn configuration(&self, index: u64) -> Option<&Configuration> {
        let count = self.configurations.partition_point(|(position, _)| *position <= index);
        Some(&self.configurations[count.checked_sub(1)?].1)
    }

    /// Returns the newest configuration entry and its index.
    pub(crate) fn newest_configuration(&self) -> Option<(u64, &Configuration)> {
        self.configurations.last().map(|(index, configuration)| (*index, configuration))
    }

    /// Returns the index from which all indexed configurations contain `replica`, or `None` if the newest
    /// lacks it or there is none.
    pub(crate) fn member_since(&self, replica: ReplicaId) -> Option<u64> {
        let newest_first = self.configurations.iter().rev();
        let with_replica =
            newest_first.take_while(|(_, configuration)| configuration.member(replica).is_some());
        let (index, _) = with_replica.last()?;
        Some(*index)
    }

    /// Removes the entries from `first` on. The latest timestamp is unchanged, because the index does not
    /// know which entry had it. The caller must [reset it](Self::set_time).
    pub(crate) fn truncate_from(&mut self, first: u64) {
        let Some(before) = first.checked_sub(1) else { return };
        self.term_starts.retain(|run| run.index < first);
        self.configurations.retain(|(index, _)| *index < first);
        self.size_markers.retain(|marker| *marker < first);
        self.last = self.term(before).map(|term| LogPoint { index: before, term });
    }

    /// Removes the entries up to and including `through`.
    pub(crate) fn compact_through(&mut self, through: u64) {
        let Some(last) = self.last else { return };
        if last.index <= through {
            *self = Self { time_ms: self.time_ms, ..Self::default() };
            return;
        }
        self.configurations.retain(|(index, _)| *index > through);
        self.size_markers.retain(|marker| *marker > through);
        let first = through + 1;
        let Some(term) = self.term(first) else { return };
        self.term_starts.retain(|run| run.index > first);
        self.term_starts.insert(0, LogPoint { index: first, term });
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.term_starts.shrink_to_fit();
        self.configurations.shrink_to_fit();
        self.size_markers.shrink_to_fit();
    }

    /// Overwrites the latest timestamp.
    pub(crate) fn set_time(&mut self, time_ms: u64) {
        self.time_ms = time_ms;
    }

    /// Raises the latest timestamp to that of an entry that is no longer in the log.
    pub(crate) fn observe_time(&mut self, time_ms: u64) {
        self.time_ms = self.time_ms.max(time_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use quorate_types::{Member, MemberRole, NodeId};

    fn configuration(replica: u64) -> Configuration {
        let member = Member { replica: ReplicaId(replica), node: NodeId(1), role: MemberRole::Voter };
        Configuration::new(vec![member])
    }

    /// Returns an index of entries 2..=7 with terms 1 1 2 2 2 5, configurations at 3 and 6, and a timestamp
    /// at 4.
    fn index() -> LogIndex {
        let entry = |index, term, body: EntryBody| LogEntry { index, term, data: body.encode() };
        let commands = EntryBody::commands(77, [Bytes::new()]);
        LogIndex::from_entries(&[
            entry(2, 1, EntryBody::Empty),
            entry(3, 1, EntryBody::Configuration(configuration(1))),
            entry(4, 2, commands),
            entry(5, 2, EntryBody::Empty),
            entry(6, 2, EntryBody::Configuration(configuration(2))),
            entry(7, 5, EntryBody::Empty),
        ])
        .expect("an index")
    }

    fn terms(index: &LogIndex, range: std::ops::RangeInclusive<u64>) -> Vec<Option<u64>> {
        range.map(|position| index.term(position)).collect()
    }

    #[test]
    fn index_finds_terms_configurations_and_timestamps() {
        let index = index();
        assert_eq!(terms(&index, 1..=7), [None, Some(1), Some(1), Some(2), Some(2), Some(2), Some(5)]);
        assert_eq!((index.first_of_term(2), index.first_of_term(3)), (Some(4), None));
        assert_eq!(index.configuration(2), None);
        assert_eq!(index.configuration(5), Some(&configuration(1)));
        assert_eq!(index.configuration(7), Some(&configuration(2)));
        assert!(index.is_configuration(6) && !index.is_configuration(5));
        assert_eq!((index.last(), index.time_ms()), (Some(LogPoint { index: 7, term: 5 }), 77));
    }

    #[test]
    fn truncation_removes_the_tail() {
        let mut index = index();
        index.truncate_from(5);
        assert_eq!(index.last(), Some(LogPoint { index: 4, term: 2 }));
        assert_eq!(index.configuration(9), Some(&configuration(1)));
        index.truncate_from(2);
        assert_eq!((index.last(), index.term(2)), (None, None));
    }

    #[test]
    fn tail_start_finds_the_log_suffix_that_fits_a_byte_limit() {
        let entry = |index| LogEntry { index, term: 1, data: vec![0; MARKER_BYTES / 2].into() };
        let mut index = LogIndex::from_entries(&(2..=41).map(entry).collect::<Vec<_>>()).expect("an index");
        let begin = |index: &LogIndex, last, mebibytes| index.tail_start(last, mebibytes * MARKER_BYTES);
        assert_eq!([20, 5, 0].map(|mebibytes| begin(&index, 41, mebibytes)), [0, 31, 41]);
        assert_eq!(begin(&index, 21, 5), 11);
        index.truncate_from(32);
        assert_eq!(begin(&index, 31, 5), 21);
        index.compact_through(21);
        assert_eq!([5, 4].map(|mebibytes| begin(&index, 31, mebibytes)), [0, 23]);
    }

    #[test]
    fn compaction_removes_the_prefix() {
        let mut index = index();
        index.compact_through(4);
        assert_eq!(terms(&index, 4..=7), [None, Some(2), Some(2), Some(5)]);
        assert_eq!(index.configuration(5), None);
        assert_eq!(index.configuration(6), Some(&configuration(2)));
        index.compact_through(6);
        assert_eq!(terms(&index, 6..=7), [None, Some(5)]);
        index.compact_through(7);
        assert_eq!((index.last(), index.time_ms()), (None, 77));
    }
}
