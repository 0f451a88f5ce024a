//! Tests of loads, which replace a group's entire state.

use super::*;
use quorate_replica::ports::StateLoader;

fn pairs(keys: &[&str]) -> Vec<(Bytes, Bytes)> {
    keys.iter().map(|text| (key(text), key("loaded"))).collect()
}

fn start_load(state: &GroupState, keys: &[&str]) -> Box<dyn StateLoader> {
    let mut load = state.begin_load().unwrap();
    load.put(pairs(keys)).unwrap();
    load
}

#[test]
fn loading_a_snapshot_replaces_the_whole_state() {
    let disk = Disk::new();
    let state = state(&disk);
    state.commit(puts(&["a", "b"]), &point(2)).unwrap();
    let mut load = start_load(&state, &["b", "c"]);
    load.put(pairs(&["d"])).unwrap();
    load.put(Vec::new()).unwrap();
    load.finish(&point(50)).unwrap();
    assert_eq!(all_keys(&state), ["b", "c", "d"]);
    assert_eq!(state.view().unwrap().get(b"b").unwrap(), Some(key("loaded")));
    assert_eq!(state.applied().unwrap(), Some(point(50)));
    state.commit(puts(&["e"]), &point(51)).unwrap();
    assert_eq!(all_keys(&state), ["b", "c", "d", "e"]);
}

#[test]
fn loading_an_empty_snapshot_creates_an_empty_state() {
    let disk = Disk::new();
    let state = state(&disk);
    state.begin_load().unwrap().finish(&point(1)).unwrap();
    assert_eq!(state.applied().unwrap(), Some(point(1)));
    assert!(all_keys(&state).is_empty());
}

#[test]
fn finished_snapshot_load_survives_a_crash() {
    let disk = Disk::new();
    let state = state(&disk);
    state.commit(puts(&["a"]), &point(2)).unwrap();
    start_load(&state, &["b"]).finish(&point(50)).unwrap();
    let crashed = disk.crash();
    let reopened = super::state(&crashed);
    assert_eq!(reopened.applied().unwrap(), Some(point(50)));
    assert_eq!(all_keys(&reopened), ["b"]);
}

#[test]
fn unfinished_snapshot_load_leaves_no_applied_index() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a"]), &point(2)).unwrap();
    let load = start_load(&first, &["b"]);
    assert_eq!(first.applied().unwrap(), None);
    drop(load);
    // Check the running state and the state after a crash, and then the state after a clean shutdown.
    let crashed = disk.crash();
    for state in [first, state(&crashed)] {
        assert_eq!(state.applied().unwrap(), None);
        let fault = state.commit(puts(&["c"]), &point(3)).unwrap_err();
        assert!(fault.to_string().contains("load a snapshot first"), "{fault}");
    }
    let reopened = state(&disk);
    assert_eq!(reopened.applied().unwrap(), None);
    assert!(reopened.commit(puts(&["c"]), &point(3)).is_err());
    start_load(&reopened, &["d"]).finish(&point(60)).unwrap();
    assert_eq!(all_keys(&reopened), ["d"]);
    reopened.commit(puts(&["e"]), &point(61)).unwrap();
}

#[test]
fn snapshot_load_fails_once_another_starts_or_the_state_is_destroyed() {
    let disk = Disk::new();
    let directory = disk.open();
    let state = directory.state(G, R).unwrap();
    let mut old = start_load(&state, &["old"]);
    let new = start_load(&state, &["new"]);
    assert!(old.put(pairs(&["older"])).is_err());
    assert!(old.finish(&point(40)).is_err());
    new.finish(&point(50)).unwrap();
    assert_eq!((all_keys(&state), state.applied().unwrap()), (vec!["new".to_owned()], Some(point(50))));

    let mut lost = start_load(&state, &["lost"]);
    directory.destroy(G).unwrap();
    assert!(lost.put(pairs(&["x"])).is_err());
    assert!(lost.finish(&point(60)).is_err());
}

#[test]
fn commits_of_other_groups_during_a_snapshot_load_survive_a_crash() {
    let disk = Disk::new();
    let directory = disk.open();
    let other = directory.state(quorate_types::GroupId(8), R).unwrap();
    let state = directory.state(G, R).unwrap();
    let load = start_load(&state, &["b"]);
    other.commit(puts(&["o"]), &point(2)).unwrap();
    let crashed = disk.crash();
    drop(load);
    let directory = crashed.open();
    let other = directory.state(quorate_types::GroupId(8), R).unwrap();
    assert_eq!((all_keys(&other), other.applied().unwrap()), (vec!["o".to_owned()], Some(point(2))));
    assert_eq!(directory.state(G, R).unwrap().applied().unwrap(), None);
}

/// Returns `count` pairs of 64 KiB each, for loads that are too large for a single write batch.
fn large_pairs(begin: usize, count: usize) -> Vec<(Bytes, Bytes)> {
    let pair = |number: usize| {
        let value = vec![u8::try_from(number % 251).unwrap(); 64 << 10];
        (key(format!("key-{number:06}")), Bytes::from(value))
    };
    (begin..begin + count).map(pair).collect()
}

fn all_pairs(state: &GroupState) -> Vec<(Bytes, Bytes)> {
    state.view().unwrap().scan(&ScanRange::everything()).unwrap()
}

/// Counts the entries in the staging directory for loads.
fn staged_loads(disk: &Disk) -> usize {
    std::fs::read_dir(disk.path().join("state.loading")).map_or(0, Iterator::count)
}

#[test]
fn loading_a_large_snapshot_replaces_the_whole_state_and_survives_a_crash() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a", "key-000003", "z"]), &point(2)).unwrap();
    let before = first.view().unwrap();
    let mut load = first.begin_load().unwrap();
    // The batches of pairs vary in size, and together fill more than one table file.
    for (begin, count) in [(0, 1), (1, 40), (41, 0), (41, 700)] {
        load.put(large_pairs(begin, count)).unwrap();
    }
    load.finish(&point(50)).unwrap();
    first.commit(puts(&["key-000003", "last"]), &point(51)).unwrap();
    let mut expected = large_pairs(0, 741);
    expected[3].1 = key("key-000003");
    expected.push((key("last"), key("last")));
    assert!(all_pairs(&first) == expected);
    assert_eq!(
        scan_keys(&*before, &ScanRange::everything()),
        ["a", "key-000003", "z"],
        "a view never changes"
    );
    assert_eq!(staged_loads(&disk), 0);
    let crashed = disk.crash();
    let reopened = state(&crashed);
    assert!(reopened.applied().unwrap().unwrap().index >= 50);
    assert!(all_pairs(&reopened)[4..741] == expected[4..741]);
    // A second large load replaces the first.
    let mut load = reopened.begin_load().unwrap();
    load.put(large_pairs(100, 30)).unwrap();
    load.finish(&point(60)).unwrap();
    assert!(all_pairs(&reopened) == large_pairs(100, 30));
}

#[test]
fn unfinished_load_of_large_snapshot_leaves_no_files() {
    let disk = Disk::new();
    let first = state(&disk);
    first.commit(puts(&["a"]), &point(2)).unwrap();
    let mut load = first.begin_load().unwrap();
    load.put(large_pairs(0, 60)).unwrap();
    assert_eq!((first.applied().unwrap(), staged_loads(&disk)), (None, 1));
    let crashed = disk.crash();
    drop(load);
    assert_eq!(staged_loads(&disk), 0);
    let reopened = state(&crashed);
    assert_eq!((reopened.applied().unwrap(), staged_loads(&crashed)), (None, 0));
    let mut load = reopened.begin_load().unwrap();
    load.put(large_pairs(30, 60)).unwrap();
    load.finish(&point(60)).unwrap();
    assert!(all_pairs(&reopened) == large_pairs(30, 60));
}

#[test]
fn load_of_large_snapshot_fails_once_another_load_starts() {
    let disk = Disk::new();
    let state = state(&disk);
    let mut old = state.begin_load().unwrap();
    old.put(large_pairs(0, 60)).unwrap();
    let mut new = state.begin_load().unwrap();
    new.put(large_pairs(10, 60)).unwrap();
    assert!(old.put(large_pairs(60, 1)).is_err());
    assert!(old.finish(&point(40)).is_err());
    new.finish(&point(50)).unwrap();
    assert!(all_pairs(&state) == large_pairs(10, 60));
}

#[test]
fn loading_a_large_snapshot_fails_unless_keys_ascend() {
    let disk = Disk::new();
    let state = state(&disk);
    let mut load = state.begin_load().unwrap();
    load.put(large_pairs(100, 60)).unwrap();
    // The writer thread detects the error, which is returned by `finish` at the latest.
    let result = load.put(large_pairs(0, 60)).and_then(|()| load.finish(&point(50)));
    assert!(result.is_err());
    assert_eq!(state.applied().unwrap(), None);
}

#[test]
fn destroyed_state_of_any_size_leaves_no_keys() {
    let disk = Disk::new();
    let directory = disk.open();
    for count in [1, 62, 63, 64, 65, 200] {
        let keys: Vec<_> = (0..count).map(|number| number.to_string()).collect();
        let keys: Vec<_> = keys.iter().map(String::as_str).collect();
        directory.state(G, R).unwrap().commit(puts(&keys), &point(2)).unwrap();
        // Compact away the tombstones of earlier iterations, so that only the number of keys determines how
        // `destroy` deletes them.
        directory.state(G, R).unwrap().database().db.compact_range(None::<&[u8]>, None::<&[u8]>);
        directory.destroy(G).unwrap();
        let successor = directory.state(G, R).unwrap();
        assert_eq!((all_keys(&successor), successor.applied().unwrap()), (Vec::new(), None), "{count} keys");
    }
}
