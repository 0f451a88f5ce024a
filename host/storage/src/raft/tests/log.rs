//! Tests of appending, compacting, restoring and reading Raft logs.

use super::*;
use crate::StorageError;
use quorate_consensus::{Configuration, EntryBody, HardState, LogIndex, Persist, RestoredLog};
use quorate_replica::ports::History;
use quorate_types::ReplicaId;

fn compact(raft: &RaftStore, group: GroupId, point: LogPoint) -> Result<(), StorageError> {
    let mut batch = RaftBatch::new();
    batch.compact(group, point, Configuration::new(members(&[71, 72])));
    raft.write(batch)
}

#[test]
fn appended_entries_survive_reopening() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=5, 1)).unwrap();
    append(&raft, G, entries(6..=9, 3)).unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert_eq!(raft.log_bounds(G).unwrap(), (log_point(1, 1), log_point(9, 3)));
    let expected: Vec<_> = entries(2..=5, 1).into_iter().chain(entries(6..=9, 3)).collect();
    assert_eq!(all_entries(&raft, G), expected);
}

#[test]
fn log_bytes_counts_only_live_entries() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G, GroupId(8)]);
    assert_eq!(raft.log_bytes(G).unwrap(), 0);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    append(&raft, GroupId(8), entries(2..=3, 1)).unwrap();
    assert_eq!(raft.log_bytes(G).unwrap(), 8 * 3);
    compact(&raft, G, log_point(5, 1)).unwrap();
    append(&raft, G, entries(8..=8, 2)).unwrap();
    assert_eq!(raft.log_bytes(G).unwrap(), 3 * 3, "entries 6 and 7, and the replaced entry 8");
    assert!(matches!(raft.log_bytes(GroupId(9)), Err(StorageError::NoReplica { .. })));
}

#[test]
fn completed_write_survives_a_crash() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=50, 1)).unwrap();
    let after = disk.crash();
    assert_eq!(all_entries(&after.open().raft(), G), entries(2..=50, 1));
}

#[test]
fn conflicting_append_replaces_the_whole_tail() {
    for (old_last, is_purged) in [(20, false), (500, true)] {
        let disk = Disk::new();
        let raft = create_store(&disk, &[G, GroupId(8)]);
        append(&raft, G, entries(2..=old_last, 1)).unwrap();
        append(&raft, GroupId(8), entries(2..=old_last, 1)).unwrap();
        if is_purged {
            purge_all(&raft);
        }
        append(&raft, G, entries(10..=12, 2)).unwrap();
        let expected: Vec<_> = entries(2..=9, 1).into_iter().chain(entries(10..=12, 2)).collect();
        assert_eq!(all_entries(&raft, G), expected);
        // If the old tail were still stored, it would reappear once the log reaches it.
        append(&raft, G, entries([13], 2)).unwrap();
        drop(raft);
        let raft = disk.open().raft();
        assert_eq!(raft.log_bounds(G).unwrap().1, log_point(13, 2));
        assert!(raft.load().unwrap().damaged.is_empty());
        assert_eq!(all_entries(&raft, GroupId(8)), entries(2..=old_last, 1));
    }
}

#[test]
fn non_contiguous_entries_are_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=5, 2)).unwrap();
    compact(&raft, G, log_point(3, 2)).unwrap();
    let invalid = [
        entries([7], 2),
        entries([3], 2),
        entries([1], 2),
        entries([0], 2),
        entries([6, 8], 2),
        entries([6, 6], 2),
        [entries([6], 3), entries([7], 2)].concat(),
    ];
    for entries in invalid {
        let error = append(&raft, G, entries.clone()).unwrap_err();
        assert!(matches!(error, StorageError::InvalidLogOperation { group: G, .. }), "{entries:?}: {error}");
    }
    assert_eq!(all_entries(&raft, G), entries(4..=5, 2));
}

#[test]
fn entry_at_index_u64_max_is_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let mut batch = RaftBatch::new();
    batch.restore(G, log_point(u64::MAX - 2, 5), Configuration::default());
    raft.write(batch).unwrap();
    append(&raft, G, entries([u64::MAX - 1], 5)).unwrap();
    assert!(matches!(
        append(&raft, G, entries([u64::MAX], 5)),
        Err(StorageError::InvalidLogOperation { .. })
    ));
    assert_eq!(all_entries(&raft, G), entries([u64::MAX - 1], 5));
}

#[test]
fn compacted_log_starts_after_compaction_point() {
    for last in [20, 500] {
        let disk = Disk::new();
        let raft = create_store(&disk, &[G, GroupId(6), GroupId(8)]);
        for group in [G, GroupId(6), GroupId(8)] {
            append(&raft, group, entries(2..=last, 1)).unwrap();
        }
        compact(&raft, G, log_point(last - 5, 1)).unwrap();
        drop(raft);
        let raft = disk.open().raft();
        assert_eq!(raft.log_bounds(G).unwrap(), (log_point(last - 5, 1), log_point(last, 1)));
        assert_eq!(all_entries(&raft, G), entries(last - 4..=last, 1));
        assert_eq!(raft.load_replica(G).unwrap().configuration, Configuration::new(members(&[71, 72])));
        let error = raft.entries(G, last - 5, last, 100).unwrap_err();
        assert!(
            matches!(error, StorageError::Compacted { truncated, .. } if truncated == last - 5),
            "{error}"
        );
        for group in [GroupId(6), GroupId(8)] {
            assert_eq!(all_entries(&raft, group), entries(2..=last, 1));
        }
    }
}

#[test]
fn dropped_entries_are_deleted_from_the_database() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let stored = || {
        purge_all(&raft);
        let records = raft
            .database
            .db
            .iterator_cf(raft.database.family(keys::LOG_FAMILY), rocksdb::IteratorMode::Start);
        records.map(|record| keys::entry_index(G, &record.unwrap().0).unwrap()).collect::<Vec<_>>()
    };
    append(&raft, G, entries(2..=300, 1)).unwrap();
    compact(&raft, G, log_point(290, 1)).unwrap();
    assert_eq!(stored(), (291..=300).collect::<Vec<_>>());
    compact(&raft, G, log_point(298, 1)).unwrap();
    assert_eq!(stored(), [299, 300]);
    append(&raft, G, entries([299], 2)).unwrap();
    assert_eq!(stored(), [299]);
    let mut batch = RaftBatch::new();
    batch.remove(G, R);
    raft.write(batch).unwrap();
    assert!(stored().is_empty());
}

#[test]
fn fully_compacted_log_accepts_new_entries() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=9, 4)).unwrap();
    compact(&raft, G, log_point(9, 4)).unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert_eq!(raft.log_bounds(G).unwrap(), (log_point(9, 4), log_point(9, 4)));
    append(&raft, G, entries([10], 4)).unwrap();
    assert_eq!(all_entries(&raft, G), entries([10], 4));
}

#[test]
fn compaction_before_log_start_is_ignored_and_beyond_log_end_is_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    compact(&raft, G, log_point(6, 1)).unwrap();
    compact(&raft, G, log_point(4, 1)).unwrap();
    assert_eq!(raft.log_bounds(G).unwrap().0, log_point(6, 1));
    assert!(matches!(compact(&raft, G, log_point(10, 1)), Err(StorageError::InvalidLogOperation { .. })));
    assert_eq!(all_entries(&raft, G), entries(7..=9, 1));
}

#[test]
fn restored_snapshot_replaces_the_log() {
    for index in [5, 100] {
        let disk = Disk::new();
        let raft = create_store(&disk, &[G]);
        append(&raft, G, entries(2..=9, 1)).unwrap();
        let configuration = Configuration::new(members(&[71, 74]));
        let hard_state = HardState { term: 6, vote: Some(ReplicaId(74)), commit: index };
        let mut batch = RaftBatch::new();
        batch.persist(Persist {
            group: G,
            sequence: 1,
            restored: Some(RestoredLog {
                truncated: log_point(index, 5),
                configuration: configuration.clone(),
            }),
            entries: entries([index + 1], 6),
            hard_state: Some(hard_state),
        });
        raft.write(batch).unwrap();
        drop(raft);
        let replica = disk.open().raft().load_replica(G).unwrap();
        assert_eq!(replica.truncated, log_point(index, 5));
        assert_eq!(replica.configuration, configuration);
        assert_eq!(replica.entries, entries([index + 1], 6));
        assert_eq!(replica.hard_state, hard_state);
    }
}

#[test]
fn snapshot_before_log_start_is_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    compact(&raft, G, log_point(6, 1)).unwrap();
    let mut batch = RaftBatch::new();
    batch.restore(G, log_point(5, 1), Configuration::default());
    assert!(matches!(raft.write(batch), Err(StorageError::InvalidLogOperation { .. })));
    assert_eq!(all_entries(&raft, G), entries(7..=9, 1));
}

#[test]
fn batch_is_written_atomically() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G, GroupId(8)]);
    let mut batch = RaftBatch::new();
    batch.append(G, entries(2..=3, 1));
    batch.set_hard_state(G, HardState { term: 9, vote: None, commit: 3 });
    batch.append(GroupId(8), entries([5], 1));
    assert!(matches!(raft.write(batch), Err(StorageError::InvalidLogOperation { group: GroupId(8), .. })));
    assert_eq!(raft.log_bounds(G).unwrap(), (log_point(1, 1), log_point(1, 1)));
    append(&raft, G, entries([2], 1)).unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert_eq!(all_entries(&raft, G), entries([2], 1));
    assert_eq!(raft.hard_state(G).unwrap().term, 1);
}

#[test]
fn read_respects_size_limit_but_returns_at_least_one_entry() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=9, 1)).unwrap();
    // Each entry has three bytes of data.
    assert_eq!(raft.entries(G, 3, 9, 0).unwrap(), entries([3], 1));
    assert_eq!(raft.entries(G, 3, 9, 8).unwrap(), entries(3..=4, 1));
    assert_eq!(raft.entries(G, 3, 9, 9).unwrap(), entries(3..=5, 1));
    assert_eq!(raft.entries(G, 3, 4, 100).unwrap(), entries(3..=4, 1));
    for (first, last) in [(9, 10), (10, 10), (5, 4)] {
        let error = raft.entries(G, first, last, 100).unwrap_err();
        assert!(matches!(error, StorageError::InvalidLogOperation { .. }), "{error}");
    }
}

#[test]
fn loading_a_replica_returns_newest_entries_and_metadata_of_the_whole_log() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let configuration = EntryBody::Configuration(Configuration::new(members(&[71, 79]))).encode();
    let mut log = vec![LogEntry { index: 2, term: 1, data: configuration }];
    for index in 3..=40 {
        log.push(LogEntry { index, term: 1 + index / 10, data: Bytes::from(vec![1; 32 << 10]) });
    }
    append(&raft, G, log.clone()).unwrap();
    let replica = raft.load_replica(G).unwrap();
    // By default, 256 KiB of entries are loaded.
    assert_eq!(replica.entries, log[log.len() - 8..]);
    assert_eq!(replica.log, LogIndex::from_entries(&log).unwrap());
    assert_eq!(replica.last, log_point(40, 5));
    let state = replica.clone().into_raft_state();
    assert_eq!((state.log, state.entries), (replica.log, replica.entries));
}

#[test]
fn group_history_reader_returns_only_committed_entries() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let body = |index| EntryBody::commands(index, [Bytes::from_static(b"command")]);
    let entry = |index| LogEntry { index, term: 1, data: body(index).encode() };
    append(&raft, G, (2..=9).map(entry).collect()).unwrap();
    let mut batch = RaftBatch::new();
    batch.set_hard_state(G, HardState { term: 1, vote: None, commit: 4 });
    raft.write(batch).unwrap();

    let history = GroupHistory::open(raft, G).unwrap();
    let read = history.entries(2, 4, u64::MAX).unwrap();
    assert_eq!(read.iter().map(|entry| entry.index).collect::<Vec<_>>(), [2, 3, 4]);
    assert_eq!(read[0].body, body(2));
    assert!(history.entries(2, 5, u64::MAX).unwrap_err().to_string().contains("the known commit index is 4"));
    history.committed_through(7);
    history.committed_through(6);
    assert_eq!(history.entries(5, 7, 0).unwrap().len(), 1);
    assert!(history.entries(5, 8, 0).is_err());
    assert!(history.entries(1, 2, 0).is_err());
}

#[test]
fn group_history_read_error_names_the_undecodable_entry() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, vec![LogEntry { index: 2, term: 1, data: Bytes::from_static(&[9, 9]) }]).unwrap();
    let history = GroupHistory::open(raft, G).unwrap();
    history.committed_through(2);
    let fault = history.entries(2, 2, 0).unwrap_err().to_string();
    assert!(fault.contains("entry 2 of group 7"), "{fault}");
}
