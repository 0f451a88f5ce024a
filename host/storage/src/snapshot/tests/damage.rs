//! Tests that corrupt snapshot data and manifests are detected.

use super::*;
use crate::testing::flip;
use std::fs;

/// Returns the directory of the only finished snapshot.
fn snapshot_path(disk: &Disk) -> PathBuf {
    let names = entry_names(disk);
    assert_eq!(names.len(), 1);
    group_directory(disk).join(&names[0])
}

fn disk_with_snapshot(content: &[u8]) -> Disk {
    let disk = Disk::new();
    let (_directory, store) = open_snapshots(&disk);
    take_snapshot(&store, 5, content);
    disk
}

#[test]
fn damaged_chunk_is_detected_before_it_is_returned() {
    let content = content(5, 2 * CHUNK + 100);
    let disk = disk_with_snapshot(&content);
    for offset in [0, CHUNK - 1, CHUNK, 2 * CHUNK + 99] {
        let damaged = disk.crash();
        flip(&snapshot_path(&damaged).join("data"), offset);
        let (_directory, store) = open_snapshots(&damaged);
        let mut reader = store.read(5).unwrap();
        let mut returned = Vec::new();
        for _ in 0..2 {
            let error = reader.read_to_end(&mut returned).unwrap_err();
            assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
            assert!(
                error.to_string().contains("group 7") && error.to_string().contains("index 5"),
                "{error}"
            );
            assert_eq!(returned, content[..offset / CHUNK * CHUNK], "{offset}");
        }
        let mut sent = store.send(5).unwrap();
        let error = sent.read_at(u64::try_from(offset).unwrap(), 1).unwrap_err();
        assert!(matches!(error, StorageError::Corruption { group: G, index: Some(5), .. }), "{error}");
    }
}

#[test]
fn snapshot_with_wrong_data_length_is_ignored() {
    let disk = disk_with_snapshot(b"content");
    for length in [0, 6, 8] {
        let damaged = disk.crash();
        let file = fs::File::options().write(true).open(snapshot_path(&damaged).join("data")).unwrap();
        file.set_len(length).unwrap();
        let (_directory, store) = open_snapshots(&damaged);
        assert_eq!(store.newest().unwrap(), None);
    }
}

#[test]
fn length_change_after_opening_is_detected() {
    let content = content(5, CHUNK);
    for length in [CHUNK - 1, CHUNK + 1] {
        let disk = disk_with_snapshot(&content);
        let (_directory, store) = open_snapshots(&disk);
        let file = fs::File::options().write(true).open(snapshot_path(&disk).join("data")).unwrap();
        file.set_len(u64::try_from(length).unwrap()).unwrap();
        assert!(read_snapshot(&store, 5).is_err());
    }
}

#[test]
fn flipped_or_truncated_manifest_is_detected() {
    let disk = disk_with_snapshot(b"content");
    let path = snapshot_path(&disk).join("manifest");
    let intact = fs::read(&path).unwrap();
    for byte in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[byte] ^= 4;
        assert!(manifest::Manifest::read(G, flipped.into()).is_err(), "{byte}");
        assert!(manifest::Manifest::read(G, intact[..byte].to_vec().into()).is_err(), "{byte}");
    }
    flip(&path, 20);
    let (_directory, store) = open_snapshots(&disk);
    assert_eq!(store.newest().unwrap(), None);
}

#[test]
fn damaged_snapshot_is_retained_until_next_install() {
    let disk = disk_with_snapshot(b"content");
    flip(&snapshot_path(&disk).join("manifest"), 20);
    let (_directory, store) = open_snapshots(&disk);
    assert_eq!(entry_names(&disk).len(), 1);
    take_snapshot(&store, 5, b"again");
    assert_eq!(entry_names(&disk).len(), 1);
    assert_eq!(read_snapshot(&store, 5).unwrap(), b"again");
}

#[test]
fn snapshot_of_another_index_or_group_is_ignored() {
    let disk = disk_with_snapshot(b"content");
    let directory = snapshot_path(&disk);
    fs::rename(&directory, group_directory(&disk).join("00000000000000000006-1")).unwrap();
    let other = disk.path().join("snapshots").join("8");
    fs::create_dir(&other).unwrap();
    fs::rename(group_directory(&disk).join("00000000000000000006-1"), other.join("00000000000000000005-1"))
        .unwrap();
    let directory = disk.open();
    assert!(directory.snapshots(quorate_types::GroupId(8)).unwrap().list().is_empty());
    fs::rename(other.join("00000000000000000005-1"), group_directory(&disk).join("00000000000000000006-1"))
        .unwrap();
    assert!(directory.snapshots(G).unwrap().list().is_empty());
}
