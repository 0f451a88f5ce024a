//! Tests of the applied point (the last applied log position and its metadata), and of reopening, replacing
//! and destroying a state.

use super::*;
use crate::{StorageError, state::keys};
use quorate_types::{GroupId, ReplicaId};

#[test]
fn a_new_state_is_empty_and_nothing_is_applied() {
    let disk = Disk::new();
    let state = state(&disk);
    assert_eq!(state.applied().unwrap(), None);
    assert_eq!(state.flush().unwrap(), None);
    assert!(all_keys(&state).is_empty());
    assert_eq!((state.group(), state.replica()), (G, R));
}

#[test]
fn changes_and_applied_index_survive_reopening() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a", "b"]), &point(2)).unwrap();
    first.commit(puts(&["c"]), &point(3)).unwrap();
    drop(first);
    let reopened = state(&disk);
    assert_eq!(reopened.applied().unwrap(), Some(point(3)));
    assert_eq!(all_keys(&reopened), ["a", "b", "c"]);
}

#[test]
fn flushed_changes_and_applied_index_survive_a_crash() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a"]), &point(2)).unwrap();
    assert_eq!(first.flush().unwrap(), Some(point(2)));
    let crashed = disk.crash();
    let reopened = state(&crashed);
    assert_eq!((reopened.applied().unwrap(), all_keys(&reopened)), (Some(point(2)), vec!["a".to_owned()]));
}

#[test]
fn applied_index_matches_stored_keys_after_wal_truncation() {
    let disk = Disk::new();
    let first = state(&disk);
    for index in 2..40 {
        first.commit(puts(&[&format!("{index:03}")]), &point(index)).unwrap();
    }
    drop(first);
    // Truncate the unsynced WAL file at many different offsets.
    let wal = |disk: &Disk| {
        let files = crate::testing::files(&disk.path().join("state"), ".log");
        files.into_iter().max_by_key(|file| std::fs::metadata(file).unwrap().len()).unwrap()
    };
    let length = std::fs::metadata(wal(&disk)).unwrap().len();
    let mut seen = std::collections::BTreeSet::new();
    for truncated_length in (0..length).step_by(501) {
        let crashed = disk.crash();
        std::fs::File::options().write(true).open(wal(&crashed)).unwrap().set_len(truncated_length).unwrap();
        let reopened = state(&crashed);
        let applied = reopened.applied().unwrap().map_or(1, |point| point.index);
        let expected: Vec<_> = (2..=applied).map(|index| format!("{index:03}")).collect();
        assert_eq!(all_keys(&reopened), expected, "truncated at {truncated_length}");
        seen.insert(applied);
    }
    assert!(seen.len() > 5, "{seen:?}");
}

#[test]
fn new_replica_starts_empty_and_invalidates_the_old_state() {
    let disk = Disk::new();
    let directory = disk.open();
    let old = directory.state(G, R).unwrap();
    old.commit(puts(&["a"]), &point(2)).unwrap();
    let view = old.view().unwrap();
    let new = directory.state(G, ReplicaId(79)).unwrap();
    assert_eq!(new.applied().unwrap(), None);
    assert!(all_keys(&new).is_empty());
    assert!(old.commit(puts(&["b"]), &point(3)).is_err());
    assert!(matches!(old.flush(), Err(StorageError::StaleHandle { group: G, .. })));
    assert_eq!(scan_keys(&*view, &ScanRange::everything()), ["a"]);
    new.commit(puts(&["n"]), &point(9)).unwrap();
    drop((directory, old, view, new));
    let new = disk.open().state(G, ReplicaId(79)).unwrap();
    assert_eq!((all_keys(&new), new.applied().unwrap()), (vec!["n".to_owned()], Some(point(9))));
}

#[test]
fn destroying_a_state_leaves_other_groups_intact() {
    let disk = Disk::new();
    let directory = disk.open();
    let neighbors = [GroupId(6), GroupId(8), GroupId(u64::MAX), GroupId(0)];
    for group in neighbors {
        directory.state(group, R).unwrap().commit(puts(&["kept"]), &point(2)).unwrap();
    }
    let destroyed = directory.state(G, R).unwrap();
    destroyed.commit(puts(&["a"]), &point(2)).unwrap();
    directory.destroy(G).unwrap();
    assert!(destroyed.view().is_err() && destroyed.applied().is_err() && destroyed.begin_load().is_err());
    assert!(destroyed.commit(puts(&["b"]), &point(3)).is_err());
    let reopened = directory.state(G, R).unwrap();
    assert!(all_keys(&reopened).is_empty());
    drop((directory, destroyed, reopened));
    let directory = disk.open();
    assert!(all_keys(&directory.state(G, R).unwrap()).is_empty());
    for group in neighbors {
        assert_eq!(all_keys(&directory.state(group, R).unwrap()), ["kept"]);
    }
}

#[test]
fn corrupt_applied_index_record_is_reported_as_an_error() {
    let disk = Disk::new();
    let state = state(&disk);
    state.commit(puts(&["a"]), &point(2)).unwrap();
    let database = &state.handle().database;
    let point_key = keys::point(G, 1);
    let intact = database.db.get(&point_key).unwrap().unwrap();
    for byte in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[byte] ^= 1;
        database.db.put(&point_key, flipped).unwrap();
        assert!(matches!(state.flush(), Err(StorageError::Corruption { group: G, .. })), "{byte}");
    }
    database.db.put(&point_key, intact).unwrap();
    assert_eq!(state.applied().unwrap(), Some(point(2)));
}

#[test]
fn corrupt_group_record_affects_only_that_group() {
    let disk = Disk::new();
    let first = state(&disk);
    first.handle().database.db.put(keys::group(G), b"nonsense").unwrap();
    drop(first);
    let directory = disk.open();
    assert!(matches!(directory.state(G, R), Err(StorageError::Corruption { group: G, .. })));
    directory.state(GroupId(8), R).unwrap();
    // The corrupt group's replica can still be removed.
    directory.destroy(G).unwrap();
    directory.state(G, R).unwrap();
}
