//! Tests of the session rows that are stored together with the state machine's keys.

use super::*;
use crate::{state::commit_buffer::BUFFERED_BYTES_MAX, testing::TestRng};
use quorate_replica::{
    ports::AppliedPoint,
    tables::{TableRows, Tables},
};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

/// Returns a session row in the replica's encoding, with term 2 and the given timeout.
fn row(number: u8, timeout: u8) -> (Bytes, Bytes) {
    let mut session = [0; 16];
    (session[7], session[15]) = (2, number);
    (key(session), key([8, timeout, 24, 1]))
}

fn sessions(rows: &[(Bytes, Bytes)]) -> Tables {
    let mut sessions = Tables::default();
    sessions.load(rows.iter().cloned()).unwrap();
    sessions
}

fn point_with_sessions(index: u64, rows: &[(Bytes, Bytes)]) -> AppliedPoint {
    AppliedPoint { tables: sessions(rows), ..point(index) }
}

/// Returns changes that write the rows in `set`, and delete those in `removed`.
fn changes(set: &[(Bytes, Bytes)], removed: &[(Bytes, Bytes)]) -> StoreChanges {
    let set = set.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
    let removed = removed.iter().map(|(key, _)| (key.clone(), None));
    StoreChanges { rows: set.chain(removed).collect::<TableRows>(), ..puts(&["a"]) }
}

#[test]
fn session_rows_are_committed_with_the_applied_index_and_survive_a_crash() {
    let disk = Disk::new();
    let state = state(&disk);
    let (one, two, other) = (row(1, 5), row(2, 6), row(1, 7));
    state
        .commit(
            changes(&[one.clone(), two.clone()], &[]),
            &point_with_sessions(2, &[one.clone(), two.clone()]),
        )
        .unwrap();
    assert_eq!(all_keys(&state), ["a"], "session rows are hidden from the state machine");
    let expected = point_with_sessions(3, std::slice::from_ref(&other));
    state.commit(changes(&[other], &[two]), &expected).unwrap();
    assert_eq!(state.applied().unwrap(), Some(expected.clone()));
    state.flush().unwrap();
    let crashed = disk.crash();
    assert_eq!(super::state(&crashed).applied().unwrap(), Some(expected));
}

#[test]
fn loading_a_snapshot_replaces_existing_sessions() {
    let disk = Disk::new();
    let state = state(&disk);
    state.commit(changes(&[row(1, 5)], &[]), &point_with_sessions(2, &[row(1, 5)])).unwrap();
    let mut loader = state.begin_load().unwrap();
    assert_eq!(state.applied().unwrap(), None);
    loader.put(vec![(key("b"), key("b"))]).unwrap();
    let expected = point_with_sessions(9, &[row(2, 6), row(3, 7)]);
    loader.finish(&expected).unwrap();
    assert_eq!(state.applied().unwrap(), Some(expected.clone()));
    drop(state);
    let reopened = super::state(&disk.crash());
    assert_eq!((reopened.applied().unwrap(), all_keys(&reopened)), (Some(expected), vec!["b".to_owned()]));
}

#[test]
fn loaded_snapshot_with_only_sessions_survives_a_crash() {
    let disk = Disk::new();
    let state = state(&disk);
    let expected = point_with_sessions(9, &[row(2, 6)]);
    state.begin_load().unwrap().finish(&expected).unwrap();
    assert_eq!(super::state(&disk.crash()).applied().unwrap(), Some(expected));
}

#[test]
fn new_replica_starts_without_sessions() {
    let disk = Disk::new();
    let directory = disk.open();
    let old = directory.state(G, R).unwrap();
    old.commit(changes(&[row(1, 5)], &[]), &point_with_sessions(2, &[row(1, 5)])).unwrap();
    let new = directory.state(G, ReplicaId(79)).unwrap();
    new.commit(puts(&[]), &point(3)).unwrap();
    assert_eq!(new.applied().unwrap(), Some(point(3)));
}

#[test]
fn corrupt_session_row_is_reported_as_an_error() {
    let disk = Disk::new();
    let state = state(&disk);
    let invalid_row = (key("no session"), key("nothing"));
    state.commit(changes(&[invalid_row], &[]), &point(2)).unwrap();
    let error = state.applied().unwrap_err().to_string();
    assert!(error.contains("sessions"), "{error}");
}

#[test]
fn buffering_does_not_change_the_stored_rows() {
    let disk = Disk::new();
    let (state, mut model, mut random) = (state(&disk), BTreeMap::new(), TestRng(3));
    for index in 2..2_000 {
        let mut below = |count| u8::try_from(random.below(count)).unwrap();
        let changed = row(below(3), 1 + below(100));
        let (mut entry, removed) = (changes(&[], &[]), [changed.clone()]);
        if below(2) == 0 {
            model.remove(&changed.0);
            entry = changes(&[], &removed);
        } else if model.insert(changed.0.clone(), changed.1.clone()).is_some() {
            entry = changes(&[changed], &[]);
        } else {
            entry.rows.add(changed);
        }
        let expected = point_with_sessions(index, &Vec::from_iter(model.clone()));
        state.commit(entry, &expected).unwrap();
        match below(20) {
            0 => state.stop_buffering().unwrap(),
            1 => assert_eq!(state.applied().unwrap(), Some(expected)),
            _ => state.start_buffering(),
        }
    }
}

#[test]
fn short_lived_rows_never_fill_the_buffer() {
    let disk = Disk::new();
    let state = state(&disk);
    state.start_buffering();
    for number in 0..2 * BUFFERED_BYTES_MAX / 1_000 {
        let (mut added, row) = (changes(&[], &[]), (key(format!("{number:1000}")), key("")));
        added.rows.add(row.clone());
        state.commit(added, &point(2)).unwrap();
        state.commit(changes(&[], &[row]), &point(2)).unwrap();
    }
    assert_eq!(state.flush().unwrap(), None);
}
