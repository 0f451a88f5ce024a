//! Tests of commits that are buffered in memory.

use super::*;
use crate::{state::commit_buffer::BUFFERED_BYTES_MAX, testing::TestRng};
use quorate_replica::in_memory::MemoryStore;

/// Returns the applied index and the keys that would survive if the process were killed now.
fn state_after_crash(disk: &Disk) -> (Option<u64>, Vec<String>) {
    let reopened = state(&disk.crash());
    (reopened.applied().unwrap().map(|point| point.index), all_keys(&reopened))
}

#[test]
fn crash_loses_only_buffered_commits() {
    let disk = Disk::new();
    let state = state(&disk);
    state.commit(puts(&["a"]), &point(2)).unwrap();
    state.start_buffering();
    state.commit(puts(&["b"]), &point(3)).unwrap();
    assert_eq!(state.flush().unwrap(), Some(point(2)), "the log must keep the buffered entry");
    assert_eq!(state_after_crash(&disk), (Some(2), vec!["a".to_owned()]));
    state.stop_buffering().unwrap();
    assert_eq!(state_after_crash(&disk).0, Some(3));
    state.commit(puts(&["c"]), &point(4)).unwrap();
    assert_eq!(state_after_crash(&disk), (Some(4), ["a", "b", "c"].map(str::to_owned).to_vec()));
}

#[test]
fn flush_makes_durable_all_commits_visible_to_a_read_view() {
    let disk = Disk::new();
    let state = state(&disk);
    state.start_buffering();
    state.commit(puts(&["a"]), &point(2)).unwrap();
    drop(state.view().unwrap());
    assert_eq!(state.flush().unwrap(), Some(point(2)));
}

#[test]
fn buffer_limit_counts_an_overwritten_key_once() {
    let disk = Disk::new();
    let state = state(&disk);
    state.start_buffering();
    let large = |name: &str| StoreChanges {
        keys: [(key(name), Some(key(vec![7; BUFFERED_BYTES_MAX * 2 / 5])))].into(),
        ..StoreChanges::default()
    };
    for index in 2..10 {
        state.commit(large("a"), &point(index)).unwrap();
    }
    state.commit(large("b"), &point(10)).unwrap();
    assert_eq!(state.flush().unwrap(), None);
    state.commit(large("c"), &point(11)).unwrap();
    assert_eq!(state.flush().unwrap(), Some(point(11)));
}

#[test]
fn loading_a_snapshot_discards_buffered_commits() {
    let disk = Disk::new();
    let state = state(&disk);
    state.start_buffering();
    state.commit(puts(&["a"]), &point(2)).unwrap();
    state.begin_load().unwrap().finish(&point(9)).unwrap();
    assert_eq!(state.writer_view().unwrap().get(b"a").unwrap(), None);
    assert_eq!((all_keys(&state), state.applied().unwrap()), (Vec::new(), Some(point(9))));
}

#[test]
fn buffering_commits_does_not_change_what_read_views_see() {
    const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
    let disk = Disk::new();
    let (state, model) = (state(&disk), MemoryStore::default());
    let mut random = TestRng(7);
    let name = |random: &mut TestRng| NAMES[usize::try_from(random.below(6)).unwrap()];
    let all = |view: &Arc<dyn StoreView>| view.scan(&ScanRange::everything()).unwrap();
    let mut earlier = (state.view().unwrap(), model.view().unwrap());
    for index in 2..2_000 {
        let mut changes = StoreChanges::default();
        if random.below(20) == 0 {
            changes.removed_ranges.push(range(name(&mut random), Some("g")));
        }
        for _ in 0..random.below(3) {
            let value = (random.below(4) > 0).then(|| key(index.to_string()));
            changes.keys.insert(key(name(&mut random)), value);
        }
        state.commit(changes.clone(), &point(index)).unwrap();
        model.commit(changes, &point(index)).unwrap();
        let (writer_view, expected) = (state.writer_view().unwrap(), model.view().unwrap());
        match random.below(20) {
            0 => state.stop_buffering().unwrap(),
            1 => assert_eq!(all(&writer_view), all(&expected), "entry {index}"),
            2 => earlier = (state.view().unwrap(), expected.clone()),
            3 => assert_eq!(state.applied().unwrap(), Some(point(index))),
            _ => state.start_buffering(),
        }
        for name in NAMES.map(str::as_bytes) {
            assert_eq!(writer_view.get(name).unwrap(), expected.get(name).unwrap(), "entry {index}");
        }
        assert_eq!(all(&earlier.0), all(&earlier.1), "entry {index}");
    }
}

#[test]
fn batched_lookup_reports_only_keys_that_are_neither_written_nor_buffered() {
    let disk = Disk::new();
    let state = state(&disk);
    let names: Vec<String> = (0..100).map(|number| format!("{number:02}")).collect();
    let every_third = |first| names.iter().skip(first).step_by(3).map(String::as_str).collect::<Vec<_>>();
    state.commit(puts(&every_third(0)), &point(2)).unwrap();
    state.start_buffering();
    state.commit(puts(&every_third(1)), &point(3)).unwrap();
    let absent = state.writer_view().unwrap().absent_keys(names.iter().map(key).collect()).unwrap();
    assert_eq!(absent, every_third(2));
}
