//! Tests of storing, removing and verifying plugins.

use super::*;
use crate::{
    StorageError,
    raft::keys,
    testing::{TestRng, files, flip},
};
use quorate_types::PluginDigest;
use std::fs;

/// Returns a plugin that is large enough for a RocksDB blob file.
fn plugin() -> (PluginDigest, Bytes) {
    let bytes = Bytes::from(TestRng(5).bytes(200_000));
    (PluginDigest::of(&bytes), bytes)
}

#[test]
fn plugin_survives_a_crash() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    let small = Bytes::from_static(b"small");
    assert_eq!(raft.plugin(digest).unwrap(), None);
    assert!(!raft.has_plugin(digest));
    raft.put_plugin(digest, &bytes).unwrap();
    raft.put_plugin(PluginDigest::of(&small), &small).unwrap();
    let after = disk.crash();
    let raft = after.open().raft();
    assert!(raft.has_plugin(digest));
    assert_eq!(raft.plugin(digest).unwrap(), Some(bytes));
    assert_eq!(raft.plugin(PluginDigest::of(&small)).unwrap(), Some(small));
    assert_eq!(raft.plugins().iter().map(|plugin| plugin.bytes).sum::<u64>(), 200_005);
}

#[test]
fn digest_mismatch_is_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, _) = plugin();
    let error = raft.put_plugin(digest, &Bytes::from_static(b"other")).unwrap_err();
    assert!(matches!(error, StorageError::DigestMismatch { expected, .. } if expected == digest), "{error}");
    assert!(!raft.has_plugin(digest));
}

#[test]
fn removed_plugin_stays_removed() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    raft.put_plugin(digest, &bytes).unwrap();
    raft.remove_plugin(digest).unwrap();
    raft.remove_plugin(digest).unwrap();
    assert!(!raft.has_plugin(digest));
    drop(raft);
    let raft = disk.open().raft();
    assert!(raft.plugins().is_empty());
    assert_eq!(raft.plugin(digest).unwrap(), None);
}

#[test]
fn blob_file_of_removed_plugin_is_deleted() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    raft.put_plugin(digest, &bytes).unwrap();
    raft.database.db.flush_cf(raft.database.family(keys::PLUGINS_FAMILY)).unwrap();
    let blobs = || files(&disk.path().join("raft"), ".blob").len();
    assert_eq!(blobs(), 1);
    raft.remove_plugin(digest).unwrap();
    raft.free_removed_plugins();
    // RocksDB deletes obsolete files at the latest when the database is opened.
    drop(raft);
    drop(disk.open());
    assert_eq!(blobs(), 0);
}

#[test]
fn damaged_plugin_is_detected_and_can_be_replaced() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    raft.put_plugin(digest, &bytes).unwrap();
    let family = raft.database.family(keys::PLUGINS_FAMILY);
    let other = crate::record::seal(digest.as_bytes(), &[b"other"]);
    for damage in [Some(b"nonsense".to_vec()), Some(other), None] {
        match damage {
            Some(record) => raft.database.db.put_cf(family, digest.as_bytes(), record).unwrap(),
            None => raft.database.db.delete_cf(family, digest.as_bytes()).unwrap(),
        }
        let error = raft.plugin(digest).unwrap_err();
        assert!(
            matches!(error, StorageError::DamagedPlugin { digest: found, .. } if found == digest),
            "{error}"
        );
        raft.put_plugin(digest, &bytes).unwrap();
        assert_eq!(raft.plugin(digest).unwrap(), Some(bytes.clone()));
    }
}

#[test]
fn plugin_with_damaged_record_counts_as_absent() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    raft.put_plugin(digest, &bytes).unwrap();
    raft.database.db.put(keys::plugin(digest), b"nonsense").unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert!(!raft.has_plugin(digest));
    raft.put_plugin(digest, &bytes).unwrap();
    drop(raft);
    assert!(disk.open().raft().has_plugin(digest));
}

#[test]
fn damaged_blob_file_is_detected() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let (digest, bytes) = plugin();
    raft.put_plugin(digest, &bytes).unwrap();
    raft.database.db.flush_cf(raft.database.family(keys::PLUGINS_FAMILY)).unwrap();
    drop(raft);
    let [blob] = &files(&disk.path().join("raft"), ".blob")[..] else {
        panic!("expected exactly one blob file")
    };
    let length = usize::try_from(fs::metadata(blob).unwrap().len()).unwrap();
    flip(blob, length / 2);
    let raft = disk.open().raft();
    let error = raft.plugin(digest).unwrap_err();
    assert!(matches!(error, StorageError::DamagedPlugin { .. }), "{error}");
    raft.put_plugin(digest, &bytes).unwrap();
    assert_eq!(raft.plugin(digest).unwrap(), Some(bytes));
}
