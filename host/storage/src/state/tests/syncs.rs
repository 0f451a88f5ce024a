//! Tests of state syncs, the recorded state size, and commits that bypass the WAL.

use super::*;
use quorate_replica::ports::StateSize;

const SIZE: StateSize = StateSize { index: 2, bytes: 1 << 40, table_bytes: None };

#[test]
fn a_sync_includes_buffered_commits_and_the_recorded_size() {
    let disk = Disk::new();
    let before = state(&disk);
    before.gather();
    before.commit(puts(&["a"]), &point(2)).unwrap();
    before.record_size(SIZE).unwrap();
    before.sync().unwrap();
    let crashed = disk.crash();
    let after = state(&crashed);
    assert_eq!((after.applied().unwrap(), after.recorded_size().unwrap()), (Some(point(2)), Some(SIZE)));
    assert_eq!(all_keys(&after), ["a"]);
}

#[test]
fn a_load_forgets_the_recorded_size() {
    let disk = Disk::new();
    let state = state(&disk);
    state.record_size(SIZE).unwrap();
    state.begin_load().unwrap().finish(&point(9)).unwrap();
    assert_eq!(state.recorded_size().unwrap(), None);
}

#[test]
fn commits_after_a_sync_bypass_the_wal_and_a_kill_leaves_no_gap() {
    let disk = Disk::new();
    let folder = disk.open();
    let open = || folder.state(G, R).unwrap();
    let after_a_kill = || all_keys(&state(&disk.crash()));
    open().commit(puts(&["a"]), &point(2)).unwrap();
    open().sync().unwrap();
    open().commit(puts(&["b"]), &point(3)).unwrap();
    open().commit(puts(&["c"]), &point(4)).unwrap();
    assert_eq!(after_a_kill(), ["a"]);
    open().sync().unwrap();
    assert_eq!(after_a_kill(), ["a", "b", "c"]);
    open().commit(puts(&["d"]), &point(5)).unwrap();
    assert_eq!(open().flush().unwrap(), Some(point(5)));
    assert_eq!(after_a_kill(), ["a", "b", "c", "d"]);
}
