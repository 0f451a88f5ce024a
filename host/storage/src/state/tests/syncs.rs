//! Tests of state syncs, the recorded state size, and commits that bypass the WAL.

use super::*;
use quorate_replica::ports::StateSize;

const SIZE: StateSize = StateSize { index: 2, bytes: 1 << 40, table_bytes: None };

#[test]
fn sync_makes_buffered_commits_and_the_recorded_state_size_durable() {
    let disk = Disk::new();
    let before = state(&disk);
    before.start_buffering();
    before.commit(puts(&["a"]), &point(2)).unwrap();
    before.record_size(SIZE).unwrap();
    before.sync().unwrap();
    let crashed = disk.crash();
    let after = state(&crashed);
    assert_eq!((after.applied().unwrap(), after.recorded_size().unwrap()), (Some(point(2)), Some(SIZE)));
    assert_eq!(all_keys(&after), ["a"]);
}

#[test]
fn loading_a_snapshot_clears_the_recorded_state_size() {
    let disk = Disk::new();
    let state = state(&disk);
    state.record_size(SIZE).unwrap();
    state.begin_load().unwrap().finish(&point(9)).unwrap();
    assert_eq!(state.recorded_size().unwrap(), None);
}

#[test]
fn crash_reverts_commits_that_bypass_the_wal_to_the_last_sync() {
    let disk = Disk::new();
    let directory = disk.open();
    let open = || directory.state(G, R).unwrap();
    let state_after_crash = || all_keys(&state(&disk.crash()));
    open().commit(puts(&["a"]), &point(2)).unwrap();
    open().sync().unwrap();
    open().commit(puts(&["b"]), &point(3)).unwrap();
    open().commit(puts(&["c"]), &point(4)).unwrap();
    assert_eq!(state_after_crash(), ["a"]);
    open().sync().unwrap();
    assert_eq!(state_after_crash(), ["a", "b", "c"]);
    open().commit(puts(&["d"]), &point(5)).unwrap();
    assert_eq!(open().flush().unwrap(), Some(point(5)));
    assert_eq!(state_after_crash(), ["a", "b", "c", "d"]);
}
