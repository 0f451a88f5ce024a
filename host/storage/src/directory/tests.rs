//! Tests of the data directory's identity, locking, initialization and cleanup.

use super::*;
use crate::{
    NewReplica, RaftBatch,
    testing::{Disk, G, R, cluster_identity, identity, members, point},
};
use quorate_replica::ports::Snapshots;
use quorate_replica::ports::{StateStore, StoreChanges};
use quorate_types::{ClusterId, NodeId};
use std::{collections::BTreeMap, fs};

fn identity_file(disk: &Disk) -> PathBuf {
    disk.path().join("identity")
}

fn edit_identity(disk: &Disk, from: &str, to: &str) {
    let text = fs::read_to_string(identity_file(disk)).unwrap();
    assert!(text.contains(from));
    fs::write(identity_file(disk), text.replace(from, to)).unwrap();
}

#[test]
fn empty_directory_is_initialized_and_reopens() {
    let disk = Disk::new();
    fs::create_dir(disk.path()).unwrap();
    drop(disk.open());
    let directory = disk.open();
    assert_eq!(directory.identity(), &identity());
    assert_eq!(directory.path(), disk.path());
}

#[test]
fn directory_id_is_stable_and_unique() {
    let disk = Disk::new();
    let first = disk.open().id();
    assert_eq!(disk.open().id(), first);
    fs::remove_dir_all(disk.path()).unwrap();
    let again = disk.open().id();
    assert_ne!(again, first);
    assert_eq!(disk.open().id(), again);
}

#[test]
fn joining_a_cluster_is_permanent() {
    for cluster in
        [cluster_identity(), ClusterIdentity { initial_nodes: BTreeMap::new(), ..cluster_identity() }]
    {
        let disk = Disk::new();
        assert_eq!(disk.open().cluster(), None);
        let before = fs::read_to_string(identity_file(&disk)).unwrap();
        assert!(
            before.contains("\nformat = 1\n"),
            "older releases must still be able to open the directory: {before}"
        );
        assert!(!disk.path().join("raft/segments").exists());
        disk.open().join(&cluster).unwrap();
        let after = fs::read_to_string(identity_file(&disk)).unwrap();
        assert!(after.contains("\nformat = 3\n"), "older releases would ignore the log segments: {after}");
        let directory = disk.open();
        assert_eq!(directory.cluster(), Some(cluster.clone()));
        directory.join(&cluster).unwrap();
        let other = ClusterIdentity { id: ClusterId::derive("test", &BTreeMap::new()), ..cluster_identity() };
        assert!(matches!(directory.join(&other), Err(StorageError::ClusterMismatch { .. })));
        assert_eq!(directory.cluster(), Some(cluster));
    }
}

#[test]
fn upgrade_from_format_2_keeps_replicas_and_creates_log_segment_directory() {
    let (disk, joined) = (Disk::new(), Disk::new());
    let mut batch = RaftBatch::new();
    batch.create(NewReplica::bootstrap(G, R, members(&[71, 72, 73])));
    disk.open().raft().write(batch).unwrap();
    let before = disk.open().raft().load_replica(G).unwrap();
    joined.open().join(&cluster_identity()).unwrap();
    fs::copy(identity_file(&joined), identity_file(&disk)).unwrap();
    edit_identity(&disk, "format = 3", "format = 2");
    assert_eq!(disk.open().raft().load_replica(G).unwrap(), before);
    assert!(fs::read_to_string(identity_file(&disk)).unwrap().contains("\nformat = 3\n"));
    assert!(disk.path().join("raft/segments").is_dir());
}

#[test]
fn missing_directory_is_created_with_parents() {
    let disk = Disk::new();
    let path = disk.path().join("deep").join("er");
    DataDirectory::open(&path, identity()).unwrap();
    assert!(path.join("identity").is_file());
}

#[test]
fn directory_creation_fails_until_sync_succeeds() {
    let disk = Disk::new();
    let path = disk.path().join("deep").join("er");
    for attempt in 0..3 {
        disk.fail_sync(0);
        assert!(create_directory(&path).is_err(), "{attempt}");
    }
    create_directory(&path).unwrap();
}

#[test]
fn directory_with_only_lost_and_found_counts_as_empty() {
    let disk = Disk::new();
    fs::create_dir_all(disk.path().join("lost+found")).unwrap();
    disk.open();
}

#[test]
fn directory_format_version_increases_only_when_an_upgrade_is_finalized() {
    let disk = Disk::new();
    let has_format = |format: u32| {
        assert!(fs::read_to_string(identity_file(&disk)).unwrap().contains(&format!("format = {format}\n")));
        assert_eq!(disk.open().format(), format);
    };
    disk.open().join(&cluster_identity()).unwrap();
    disk.open().finalize(Level::AUTOMATIC_MAX).unwrap();
    has_format(3);
    disk.open().finalize(Level::EXECUTION).unwrap();
    has_format(4);
    disk.open().finalize(Level::AUTOMATIC_MAX).unwrap();
    has_format(4);
    assert_eq!(disk.open().level(), Level::EXECUTION);
}

#[test]
fn directory_of_another_node_is_refused() {
    let disk = Disk::new();
    drop(disk.open());
    let other = NodeIdentity { node: NodeId(2), ..identity() };
    let error = DataDirectory::open(disk.path(), other).unwrap_err();
    assert!(
        matches!(error, StorageError::NodeMismatch { found: NodeId(1), expected: NodeId(2), .. }),
        "{error}"
    );
    assert!(
        error.to_string().contains("belongs to node 1 of cluster \"test\", but this is node 2"),
        "{error}"
    );
    assert!(
        error.to_string().contains("use an empty directory only for a node that has never run"),
        "{error}"
    );
}

#[test]
fn directory_of_another_cluster_is_refused() {
    let disk = Disk::new();
    drop(disk.open());
    let other = NodeIdentity { cluster: "production".into(), ..identity() };
    let error = DataDirectory::open(disk.path(), other).unwrap_err();
    assert!(matches!(&error, StorageError::ClusterMismatch { found, .. } if found == "test"), "{error}");
}

#[test]
fn newer_format_is_refused_regardless_of_other_fields() {
    let disk = Disk::new();
    drop(disk.open());
    fs::write(identity_file(&disk), "quorate data folder\nformat = 99\nzone = moon\n").unwrap();
    let error = disk.try_open().unwrap_err();
    assert!(
        matches!(error, StorageError::UnsupportedFormat { found: 99, supported: DIRECTORY_FORMAT, .. }),
        "{error}"
    );
}

#[test]
fn directory_with_unrelated_files_is_refused_and_left_unchanged() {
    let disk = Disk::new();
    fs::create_dir(disk.path()).unwrap();
    fs::write(disk.path().join("thesis.tex"), "years of work").unwrap();
    let error = disk.try_open().unwrap_err();
    assert!(matches!(&error, StorageError::ForeignContent { found, .. } if found == "thesis.tex"), "{error}");
    assert_eq!(list_names(&disk.path()).unwrap(), ["thesis.tex"]);
}

#[test]
fn directory_without_identity_file_is_refused() {
    let disk = Disk::new();
    drop(disk.open());
    fs::remove_file(identity_file(&disk)).unwrap();
    let error = disk.try_open().unwrap_err();
    assert!(matches!(error, StorageError::ForeignContent { .. }), "{error}");
}

#[test]
fn regular_file_is_refused_as_data_directory() {
    let disk = Disk::new();
    fs::write(disk.path(), "").unwrap();
    let error = disk.try_open().unwrap_err();
    assert!(matches!(error, StorageError::NotADirectory { .. }), "{error}");
}

#[test]
fn locked_directory_is_refused_with_holder_pid() {
    let disk = Disk::new();
    let directory = disk.open();
    let error = disk.try_open().unwrap_err();
    let own_pid = std::process::id();
    assert!(matches!(error, StorageError::InUse { holder_pid: Some(pid), .. } if pid == own_pid), "{error}");
    drop(directory);
    disk.open();
}

#[test]
fn open_stores_keep_the_directory_locked() {
    let disk = Disk::new();
    let raft = disk.open().raft();
    assert!(matches!(disk.try_open(), Err(StorageError::InUse { .. })));
    drop(raft);
    let state = disk.open().state(G, R).unwrap();
    assert!(matches!(disk.try_open(), Err(StorageError::InUse { .. })));
    let view = state.view().unwrap();
    drop(state);
    assert!(matches!(disk.try_open(), Err(StorageError::InUse { .. })));
    drop(view);
    let snapshots = disk.open().snapshots(G).unwrap();
    assert!(matches!(disk.try_open(), Err(StorageError::InUse { .. })));
    drop(snapshots);
    disk.open();
}

#[test]
fn truncated_or_corrupt_identity_file_is_refused() {
    let disk = Disk::new();
    disk.open().join(&cluster_identity()).unwrap();
    let intact = fs::read(identity_file(&disk)).unwrap();
    for length in 0..intact.len() {
        fs::write(identity_file(&disk), &intact[..length]).unwrap();
        let error = disk.try_open().unwrap_err();
        // A file truncated within a name or ID may parse as another node's or cluster's.
        let is_expected = matches!(
            error,
            StorageError::DamagedIdentity { .. }
                | StorageError::ClusterMismatch { .. }
                | StorageError::NodeMismatch { .. }
        );
        assert!(is_expected, "{length}: {error}");
    }
    for byte in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[byte] ^= 0xFF;
        fs::write(identity_file(&disk), flipped).unwrap();
        let error = disk.try_open().unwrap_err();
        assert!(matches!(error, StorageError::DamagedIdentity { .. }), "{byte}: {error}");
    }
    fs::write(identity_file(&disk), vec![b'x'; 1 << 20]).unwrap();
    assert!(matches!(disk.try_open(), Err(StorageError::DamagedIdentity { .. })));
    fs::write(identity_file(&disk), intact).unwrap();
    disk.open();
}

#[test]
fn lost_raft_or_snapshot_directory_is_not_recreated() {
    for lost in ["raft", "snapshots"] {
        let disk = Disk::new();
        drop(disk.open());
        fs::remove_dir_all(disk.path().join(lost)).unwrap();
        let error = disk.try_open().unwrap_err();
        assert!(matches!(&error, StorageError::Missing { path } if path.ends_with(lost)), "{lost}: {error}");
        assert!(!disk.path().join(lost).join("CURRENT").exists());
    }
}

#[test]
fn lost_or_damaged_state_database_is_recreated() {
    let disk = Disk::new();
    drop(disk.open());
    let (states, quarantined) = (disk.path().join("state"), disk.path().join("state.damaged"));
    fs::remove_dir_all(&states).unwrap();
    drop(disk.open());
    assert!(states.join("CURRENT").exists() && !quarantined.exists());
    for round in ["first", "second"] {
        fs::write(states.join("DAMAGED"), round).unwrap();
        drop(disk.open());
        assert!(states.join("CURRENT").exists() && !states.join("DAMAGED").exists());
        assert_eq!(fs::read_to_string(quarantined.join("DAMAGED")).unwrap(), round);
    }
}

#[test]
fn interrupted_initialization_is_completed() {
    for lost in [&["raft", "state", "snapshots"][..], &["state", "snapshots"], &[]] {
        let disk = Disk::new();
        drop(disk.open());
        edit_identity(&disk, "complete = true", "complete = false");
        for lost in lost {
            fs::remove_dir_all(disk.path().join(lost)).unwrap();
        }
        drop(disk.open());
        assert!(fs::read_to_string(identity_file(&disk)).unwrap().contains("complete = true"));
    }
}

#[test]
fn directory_opens_after_crash_during_first_identity_write() {
    let disk = Disk::new();
    fs::create_dir(disk.path()).unwrap();
    fs::write(disk.path().join("lock"), "123\n").unwrap();
    fs::write(disk.path().join("identity.tmp"), "quorate da").unwrap();
    disk.open();
}

#[test]
fn invalid_cluster_name_is_refused() {
    let disk = Disk::new();
    for cluster in [String::new(), "a\nnode = 2".into(), "x".repeat(CLUSTER_NAME_BYTES_MAX + 1)] {
        let error = DataDirectory::open(disk.path(), NodeIdentity { cluster, ..identity() }).unwrap_err();
        assert!(matches!(error, StorageError::InvalidClusterName { .. }), "{error}");
    }
    assert!(!disk.path().exists());
    let longest = NodeIdentity { cluster: "ü ".repeat(CLUSTER_NAME_BYTES_MAX / 3), ..identity() };
    drop(DataDirectory::open(disk.path(), longest.clone()).unwrap());
    DataDirectory::open(disk.path(), longest).unwrap();
}

#[test]
fn orphaned_states_and_snapshots_are_destroyed() {
    let disk = Disk::new();
    let directory = disk.open();
    let (live, orphan) = (GroupId(8), G);
    for group in [live, orphan] {
        directory.state(group, R).unwrap().commit(StoreChanges::default(), &point(5)).unwrap();
        fs::create_dir_all(disk.path().join("snapshots").join(group.to_string())).unwrap();
    }
    assert_eq!(directory.destroy_orphans(&BTreeSet::from([live])).unwrap(), [orphan]);
    assert_eq!(directory.destroy_orphans(&BTreeSet::from([live])).unwrap(), []);
    assert_eq!(list_names(&disk.path().join("snapshots")).unwrap(), ["8"]);
    assert_eq!(directory.state(live, R).unwrap().applied().unwrap(), Some(point(5)));
    assert_eq!(directory.state(orphan, R).unwrap().applied().unwrap(), None);
}

#[test]
fn callers_share_one_state_store() {
    let disk = Disk::new();
    let directory = disk.open();
    let (first_handle, second_handle) = (directory.state(G, R).unwrap(), directory.state(G, R).unwrap());
    let mut load = first_handle.begin_load().unwrap();
    load.put(vec![("k".into(), "v".into())]).unwrap();
    load.finish(&point(3)).unwrap();
    assert_eq!(second_handle.applied().unwrap(), Some(point(3)));
    assert_eq!(second_handle.view().unwrap().get(b"k").unwrap(), Some("v".into()));
}

#[test]
fn written_data_survives_a_crash() {
    let disk = Disk::new();
    let directory = disk.open();
    let mut batch = RaftBatch::new();
    batch.create(NewReplica::bootstrap(G, R, members(&[71, 72, 73])));
    directory.raft().write(batch).unwrap();
    directory.state(G, R).unwrap().commit(StoreChanges::default(), &point(5)).unwrap();

    let after = disk.crash();
    let directory = after.open();
    assert_eq!(directory.raft().replica(G).unwrap(), Some(R));
    assert_eq!(directory.state(G, R).unwrap().applied().unwrap(), Some(point(5)));
}

#[test]
fn snapshots_of_a_bounded_number_of_faulty_replicas_are_kept_for_diagnosis() {
    let disk = Disk::new();
    let directory = disk.open();
    let store = directory.snapshots(G).unwrap();
    let header = quorate_replica::ports::SnapshotHeader {
        point: point(5),
        kind: quorate_types::MachineKind::Store,
        plugin: quorate_types::PluginDigest::of(b"plugin"),
        state_version: 1,
        tail: None,
    };
    store.begin(&header).unwrap().finish().unwrap();
    let evidence = directory.preserve_evidence(G, ReplicaId(1), "it has diverged").unwrap();
    assert_eq!(fs::read_to_string(evidence.join("why.txt")).unwrap(), "it has diverged\n");
    assert_eq!(fs::read_dir(&evidence).unwrap().count(), 2, "the snapshot and the reason");
    assert!(store.begin(&header).is_err(), "open handles are invalidated");
    assert!(directory.snapshots(G).unwrap().list().is_empty(), "a new replica starts without snapshots");
    directory.preserve_evidence(G, ReplicaId(1), "it has no snapshots").unwrap();
    assert_eq!(fs::read_dir(&evidence).unwrap().count(), 3, "the original evidence is preserved");
    assert_eq!(fs::read_to_string(evidence.join("why.txt")).unwrap(), "it has diverged\n");
    assert_eq!(directory.evidence_paths(G), [evidence]);
    assert_eq!(directory.evidence_paths(GroupId(99)), Vec::<PathBuf>::new());
    for replica in 2..=12 {
        directory.preserve_evidence(G, ReplicaId(replica), "it has no snapshots").unwrap();
    }
    let mut names: Vec<_> = directory
        .evidence_paths(G)
        .iter()
        .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
        .collect();
    names.sort_by_key(String::len);
    assert_eq!((names.len(), names[0].as_str()), (EVIDENCE_REPLICAS_MAX, format!("{G}-5").as_str()));
}
