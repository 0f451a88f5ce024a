//! Tests that corruption in the Raft database is detected, and confined to the affected group.

use super::*;
use crate::{
    StorageError,
    raft::keys,
    testing::{files, flip, intact_records_bytes},
};
use quorate_consensus::HardState;
use std::fs;

const OTHER: GroupId = GroupId(8);

/// Creates two groups whose logs are entirely in the database.
fn two_groups(disk: &Disk) -> Arc<RaftStore> {
    let raft = with_entries(create_store(disk, &[G, OTHER]));
    purge_all(&raft);
    raft
}

fn with_entries(raft: Arc<RaftStore>) -> Arc<RaftStore> {
    append(&raft, G, entries(2..=9, 1)).unwrap();
    append(&raft, OTHER, entries(2..=9, 1)).unwrap();
    raft
}

fn entry_record(raft: &RaftStore, index: u64) -> Vec<u8> {
    raft.database.db.get_cf(raft.database.family(keys::LOG_FAMILY), keys::entry(G, index)).unwrap().unwrap()
}

fn put_entry_record(raft: &RaftStore, index: u64, record: &[u8]) {
    raft.database.db.put_cf(raft.database.family(keys::LOG_FAMILY), keys::entry(G, index), record).unwrap();
}

/// Asserts that `G` is damaged at this index, and that the other group is intact.
fn assert_damaged(raft: &RaftStore, index: Option<u64>) {
    let loaded = raft.load().unwrap();
    let [damaged] = &loaded.damaged[..] else { panic!("{loaded:?}") };
    let is_expected =
        matches!(damaged.error, StorageError::Corruption { group: G, index: found, .. } if found == index);
    assert!(is_expected && damaged.group == G, "{}", damaged.error);
    assert_eq!(loaded.replicas.len(), 1);
    assert_eq!(loaded.replicas[0].entries, entries(2..=9, 1));
}

#[test]
fn flipped_or_truncated_entry_is_detected() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    let intact = entry_record(&raft, 5);
    for byte in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[byte] ^= 0x10;
        put_entry_record(&raft, 5, &flipped);
        let error = raft.entries(G, 4, 6, usize::MAX).unwrap_err();
        assert!(
            matches!(error, StorageError::Corruption { group: G, index: Some(5), .. }),
            "{byte}: {error}"
        );
    }
    for length in 0..intact.len() {
        put_entry_record(&raft, 5, &intact[..length]);
        assert!(matches!(raft.entries(G, 5, 5, 0), Err(StorageError::Corruption { index: Some(5), .. })));
    }
    assert_damaged(&raft, Some(5));
    put_entry_record(&raft, 5, &intact);
    assert_eq!(all_entries(&raft, G), entries(2..=9, 1));
}

#[test]
fn entry_under_wrong_key_is_detected() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    let other = entry_record(&raft, 6);
    put_entry_record(&raft, 5, &other);
    assert_damaged(&raft, Some(5));
}

#[test]
fn missing_entry_is_detected() {
    for index in [2, 5] {
        let disk = Disk::new();
        let raft = two_groups(&disk);
        raft.database.db.delete_cf(raft.database.family(keys::LOG_FAMILY), keys::entry(G, index)).unwrap();
        assert!(matches!(raft.entries(G, index, 9, 0), Err(StorageError::Corruption { .. })));
        assert_damaged(&raft, Some(index));
    }
}

#[test]
fn missing_last_entry_is_detected() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    raft.database.db.delete_cf(raft.database.family(keys::LOG_FAMILY), keys::entry(G, 9)).unwrap();
    assert!(matches!(raft.entries(G, 9, 9, 0), Err(StorageError::Corruption { index: Some(9), .. })));
    assert_damaged(&raft, Some(9));
}

#[test]
fn decreasing_term_is_detected() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    let entry = LogEntry { index: 5, term: 0, data: Bytes::new() };
    put_entry_record(&raft, 5, &records::seal_entry(G, &entry));
    assert_damaged(&raft, Some(5));
}

#[test]
fn undecodable_configuration_is_detected() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    append(&raft, G, vec![LogEntry { index: 10, term: 1, data: Bytes::from_static(&[1, 3, 0xFF]) }]).unwrap();
    assert_damaged(&raft, Some(10));
}

#[test]
fn damaged_last_entry_affects_only_its_group() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    put_entry_record(&raft, 9, b"nonsense");
    drop(raft);
    let raft = disk.open().raft();
    assert_damaged(&raft, Some(9));
    // The damaged log cannot be trusted, so writes to it are refused.
    let error = append(&raft, G, entries([10], 1)).unwrap_err();
    assert!(matches!(error, StorageError::Corruption { group: G, index: Some(9), .. }), "{error}");
    append(&raft, OTHER, entries([10], 1)).unwrap();
}

#[test]
fn replica_with_damaged_record_is_isolated_and_removable() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    raft.database.db.put(keys::replica(G), b"nonsense").unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert_damaged(&raft, None);
    assert!(raft.replica(G).is_err());
    let mut batch = RaftBatch::new();
    batch.create(NewReplica::joining(G, quorate_types::ReplicaId(79)));
    assert!(matches!(raft.write(batch.clone()), Err(StorageError::Corruption { .. })));

    let mut remove = RaftBatch::new();
    remove.remove(G, R);
    raft.write(remove).unwrap();
    raft.write(batch).unwrap();
    drop(raft);
    let loaded = disk.open().raft().load().unwrap();
    assert!(loaded.damaged.is_empty() && loaded.replicas.len() == 2, "{loaded:?}");
    assert!(loaded.replicas[0].entries.is_empty());
}

#[test]
fn damaged_or_missing_hard_state_is_corruption() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    raft.database.db.put(keys::hard_state(G), b"nonsense").unwrap();
    assert!(matches!(raft.hard_state(G), Err(StorageError::Corruption { .. })));
    assert_damaged(&raft, None);
    raft.database.db.delete(keys::hard_state(G)).unwrap();
    assert!(matches!(raft.hard_state(G), Err(StorageError::Corruption { .. })));
    assert_damaged(&raft, None);
}

#[test]
fn malformed_key_is_reported_as_damaged_record() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    raft.database.db.put(b"R???", b"").unwrap();
    drop(raft);
    let error = disk.try_open().unwrap_err();
    assert!(matches!(error, StorageError::DamagedRecord { .. }), "{error}");
}

#[test]
fn crash_loses_only_the_torn_last_write() {
    let disk = Disk::new();
    let raft = with_entries(create_store_without_joining(&disk, &[G, OTHER]));
    let hard_state = HardState { term: 3, vote: None, commit: 5 };
    let wal_bytes = |disk: &Disk| {
        let wal = files(&disk.path().join("raft"), ".log").pop().unwrap();
        (wal.clone(), intact_records_bytes(&wal))
    };
    let (_, before) = wal_bytes(&disk);
    let mut batch = RaftBatch::new();
    batch.append(G, entries([10], 3));
    batch.set_hard_state(G, hard_state);
    raft.write(batch).unwrap();
    let (_, after) = wal_bytes(&disk);
    assert!(before < after);
    for length in (before..after).step_by(7) {
        let torn = disk.crash();
        let (wal, _) = wal_bytes(&torn);
        fs::File::options().write(true).open(&wal).unwrap().set_len(length).unwrap();
        let raft = torn.open().raft();
        assert_eq!(all_entries(&raft, G), entries(2..=9, 1), "torn at {length}");
        assert_eq!(raft.hard_state(G).unwrap().term, 1);
    }
    let raft = disk.crash();
    assert_eq!(raft.open().raft().hard_state(G).unwrap(), hard_state);
}

#[test]
fn damaged_wal_is_not_mistaken_for_shorter_log() {
    let disk = Disk::new();
    let _raft = with_entries(create_store_without_joining(&disk, &[G, OTHER]));
    let wal = files(&disk.path().join("raft"), ".log").pop().unwrap();
    let length = usize::try_from(intact_records_bytes(&wal)).unwrap();
    let mut refused = 0;
    for offset in (0..length).step_by(length / 20) {
        let damaged = disk.crash();
        flip(&files(&damaged.path().join("raft"), ".log").pop().unwrap(), offset);
        match damaged.try_open() {
            Err(error) => {
                assert!(matches!(error, StorageError::DamagedDatabase { .. }), "{offset}: {error}");
                refused += 1;
            }
            // The flipped byte was unused.
            Ok(directory) => assert_eq!(all_entries(&directory.raft(), G), entries(2..=9, 1), "{offset}"),
        }
    }
    assert!(refused > 10, "{refused}");
}

#[test]
fn damaged_table_files_cause_no_panic_or_wrong_data() {
    let disk = Disk::new();
    let raft = two_groups(&disk);
    raft.database.db.flush().unwrap();
    raft.database.db.flush_cf(raft.database.family(keys::LOG_FAMILY)).unwrap();
    drop(raft);
    let tables = files(&disk.path().join("raft"), ".sst").len();
    assert!(tables >= 2);
    for table in 0..tables {
        for part in 0..10 {
            let damaged = disk.crash();
            let path = files(&damaged.path().join("raft"), ".sst").remove(table);
            let length = usize::try_from(fs::metadata(&path).unwrap().len()).unwrap();
            flip(&path, length * part / 10);
            let Ok(directory) = damaged.try_open() else { continue };
            if let Ok(loaded) = directory.raft().load() {
                for replica in loaded.replicas {
                    assert_eq!(replica.entries, entries(2..=9, 1), "table {table}, part {part}");
                }
            }
        }
    }
}
