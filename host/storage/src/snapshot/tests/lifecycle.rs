//! Tests of the lifecycle of local snapshots: writing, reading, retention and removal.

use super::*;
use crate::StorageOptions;
use std::fs;

#[test]
fn snapshot_of_any_size_round_trips() {
    let disk = Disk::new();
    for (number, length) in [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK + 17].into_iter().enumerate() {
        let index = 10 + u64::try_from(number).unwrap();
        let content = content(index, length);
        let (directory, store) = open_snapshots(&disk);
        let info = take_snapshot(&store, index, &content);
        assert_eq!(
            info,
            SnapshotInfo { header: header(index), bytes: u64::try_from(length).unwrap(), table_bytes: 0 }
        );
        assert_eq!(read_snapshot(&store, index).unwrap(), content);
        drop((directory, store));
        let (_directory, store) = open_snapshots(&disk);
        assert_eq!(store.newest().unwrap(), Some(info));
        let (found, mut reader) = store.open(index).unwrap();
        assert_eq!(found, header(index));
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).unwrap();
        assert_eq!(bytes, content);
    }
}

#[test]
fn reads_and_writes_accept_any_buffer_size() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let content = content(5, 2 * CHUNK + 1000);
    let mut writer = store.begin(&header(5)).unwrap();
    for chunk in content.chunks(700_001) {
        writer.write_all(chunk).unwrap();
        writer.flush().unwrap();
    }
    writer.finish().unwrap();
    let mut reader = store.read(5).unwrap();
    assert_eq!(reader.read(&mut []).unwrap(), 0);
    let mut bytes = Vec::new();
    let mut buffer = vec![0; 333_333];
    loop {
        let length = reader.read(&mut buffer).unwrap();
        if length == 0 {
            break;
        }
        bytes.extend_from_slice(&buffer[..length]);
    }
    assert_eq!(bytes, content);
    assert_eq!(reader.read(&mut buffer).unwrap(), 0);
}

#[test]
fn unfinished_snapshot_leaves_no_files() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let mut writer = store.begin(&header(5)).unwrap();
    writer.write_all(&content(5, 3 * CHUNK)).unwrap();
    assert_eq!(entry_names(&disk).len(), 1);
    drop(writer);
    assert!(entry_names(&disk).is_empty());
    assert_eq!(store.newest().unwrap(), None);
    assert!(matches!(store.read(5), Err(StorageError::NoSnapshot { index: 5, .. })));
}

#[test]
fn group_without_snapshots_has_no_directory() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    assert!(store.list().is_empty());
    store.discard(5).unwrap();
    assert!(!group_directory(&disk).exists());
}

#[test]
fn only_finished_snapshots_survive_a_crash() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    let mut writer = store.begin(&header(6)).unwrap();
    writer.write_all(&content(6, CHUNK + 5)).unwrap();
    let after = disk.crash();
    drop(writer);
    assert_eq!(entry_names(&after).len(), 2);
    let (_directory, store) = open_snapshots(&after);
    assert_eq!(indexes(&store), [5]);
    assert_eq!(entry_names(&after).len(), 1);
    assert_eq!(read_snapshot(&store, 5).unwrap(), b"five");
}

#[test]
fn newest_snapshots_are_retained() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    for index in [5, 6, 7, 8] {
        take_snapshot(&store, index, b"content");
    }
    assert_eq!(indexes(&store), [7, 8]);
    drop((directory, store));
    // At least two are retained, because the snapshot that a machine was loaded from must outlive the next
    // one.
    for (configured, expected) in [(0, &[8, 9][..]), (1, &[9, 10]), (3, &[9, 10, 11])] {
        let options = StorageOptions { snapshots_kept: configured, ..StorageOptions::default() };
        let directory = DataDirectory::open_with(disk.path(), crate::testing::identity(), &options).unwrap();
        let store = directory.snapshots(G).unwrap();
        let next = *expected.last().unwrap();
        take_snapshot(&store, next, b"content");
        assert_eq!(indexes(&store), expected, "snapshots_kept = {configured}");
        assert_eq!(entry_names(&disk).len(), expected.len());
    }
}

#[test]
fn just_installed_snapshot_is_kept_even_if_newer_snapshots_exist() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    for index in [20, 21, 5] {
        take_snapshot(&store, index, b"content");
    }
    assert_eq!(indexes(&store), [5, 20, 21]);
    take_snapshot(&store, 22, b"content");
    assert_eq!(indexes(&store), [21, 22]);
}

#[test]
fn snapshot_replaces_another_at_the_same_index() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"first");
    let mut reader = store.read(5).unwrap();
    take_snapshot(&store, 5, b"second");
    assert_eq!(entry_names(&disk).len(), 1);
    assert_eq!(read_snapshot(&store, 5).unwrap(), b"second");
    let mut first = Vec::new();
    reader.read_to_end(&mut first).unwrap();
    assert_eq!(first, b"first");
    drop((directory, store));
    let (_directory, store) = open_snapshots(&disk);
    assert_eq!(read_snapshot(&store, 5).unwrap(), b"second");
}

#[test]
fn crash_while_replacing_a_snapshot_keeps_only_the_replacement() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"first");
    let after = disk.crash();
    take_snapshot(&store, 5, b"second");
    let second = entry_names(&disk).remove(0);
    let target = group_directory(&after).join(&second);
    fs::create_dir(&target).unwrap();
    for file in ["data", "manifest"] {
        fs::copy(group_directory(&disk).join(&second).join(file), target.join(file)).unwrap();
    }
    assert_eq!(entry_names(&after).len(), 2);
    let (_directory, store) = open_snapshots(&after);
    assert_eq!(read_snapshot(&store, 5).unwrap(), b"second");
    assert_eq!(entry_names(&after), [second]);
}

#[test]
fn leftover_temporary_directories_are_removed_on_open() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    drop((directory, store));
    fs::create_dir(group_directory(&disk).join("removed-900")).unwrap();
    fs::create_dir(group_directory(&disk).join("taking-901")).unwrap();
    fs::write(group_directory(&disk).join("removed-900").join("data"), "x").unwrap();
    let (_directory, store) = open_snapshots(&disk);
    assert_eq!(entry_names(&disk).len(), 1);
    // Generation numbers continue after the highest number in any directory name.
    take_snapshot(&store, 5, b"again");
    assert!(entry_names(&disk)[0].ends_with("-903"), "{:?}", entry_names(&disk));
}

#[test]
fn unrelated_files_are_left_alone() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    drop((directory, store));
    fs::write(group_directory(&disk).join("notes.txt"), "mine").unwrap();
    let (_directory, store) = open_snapshots(&disk);
    for index in [6, 7, 8] {
        take_snapshot(&store, index, b"content");
    }
    assert!(entry_names(&disk).contains(&"notes.txt".to_owned()));
}

#[test]
fn open_readers_outlive_a_discarded_snapshot() {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    let content = content(5, 2 * CHUNK);
    take_snapshot(&store, 5, &content);
    let (mut reader, mut sent) = (store.read(5).unwrap(), store.send(5).unwrap());
    store.discard(5).unwrap();
    assert!(entry_names(&disk).is_empty());
    assert!(store.open(5).is_err());
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).unwrap();
    assert_eq!(bytes, content);
    assert_eq!(sent.read_at(0, 10).unwrap(), content[..10]);
}

#[test]
fn destroying_a_group_invalidates_its_snapshot_handles() {
    let disk = Disk::new();
    let (directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, b"five");
    let mut writer = store.begin(&header(6)).unwrap();
    writer.write_all(b"six").unwrap();
    directory.destroy(G).unwrap();
    assert!(writer.finish().is_err());
    assert!(store.begin(&header(7)).is_err());
    assert!(store.list().is_empty());
    assert!(!group_directory(&disk).exists());
    let store = directory.snapshots(G).unwrap();
    take_snapshot(&store, 8, b"eight");
    assert_eq!(indexes(&store), [8]);
}
