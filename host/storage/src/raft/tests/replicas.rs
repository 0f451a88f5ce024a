//! Tests of creating and removing replicas, and of their stored metadata.

use super::*;
use crate::StorageError;
use quorate_consensus::{Configuration, HardState};
use quorate_types::{PluginDigest, ReplicaId};

fn create(raft: &RaftStore, group: GroupId, replica: ReplicaId) -> Result<(), StorageError> {
    let mut batch = RaftBatch::new();
    batch.create(NewReplica::joining(group, replica));
    raft.write(batch)
}

fn remove(raft: &RaftStore, group: GroupId, replica: ReplicaId) {
    let mut batch = RaftBatch::new();
    batch.remove(group, replica);
    raft.write(batch).unwrap();
}

#[test]
fn created_replicas_survive_reopening() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let plugin = PluginDigest::of(b"plugin");
    let mut batch = RaftBatch::new();
    batch.create(NewReplica { plugin: Some(plugin), ..NewReplica::joining(GroupId(3), ReplicaId(31)) });
    raft.write(batch).unwrap();
    drop(raft);

    let loaded = disk.open().raft().load().unwrap();
    assert!(loaded.damaged.is_empty());
    let [joining, bootstrap] = &loaded.replicas[..] else { panic!("{loaded:?}") };
    assert_eq!((joining.group, joining.replica), (GroupId(3), ReplicaId(31)));
    assert_eq!((joining.truncated, joining.hard_state), (log_point(0, 0), HardState::default()));
    assert_eq!(joining.configuration, Configuration::default());
    assert_eq!(joining.plugin, Some(plugin));
    assert_eq!((bootstrap.group, bootstrap.replica), (G, R));
    assert_eq!(bootstrap.configuration, Configuration::new(members(&[71, 72, 73])));
    assert_eq!((bootstrap.truncated, bootstrap.last), (log_point(1, 1), log_point(1, 1)));
    assert_eq!(bootstrap.hard_state, HardState { term: 1, vote: None, commit: 1 });
}

#[test]
fn second_replica_of_a_group_is_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=5, 1)).unwrap();
    assert!(matches!(create(&raft, G, R), Err(StorageError::ReplicaExists { .. })));
    let error = create(&raft, G, ReplicaId(79)).unwrap_err();
    assert!(matches!(error, StorageError::ReplicaMismatch { found: R, .. }), "{error}");
    assert_eq!(all_entries(&raft, G), entries(2..=5, 1));
}

#[test]
fn removed_replica_cannot_be_recreated() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G, GroupId(8)]);
    append(&raft, G, entries(2..=5, 1)).unwrap();
    append(&raft, GroupId(8), entries(2..=5, 1)).unwrap();
    remove(&raft, G, R);
    for _ in 0..2 {
        assert!(raft.is_removed(G, R).unwrap());
        assert!(matches!(create(&raft, G, R), Err(StorageError::ReplicaRemoved { .. })));
    }
    drop(raft);
    let raft = disk.open().raft();
    assert!(matches!(create(&raft, G, R), Err(StorageError::ReplicaRemoved { group: G, replica: R })));
    assert!(matches!(raft.log_bounds(G), Err(StorageError::NoReplica { group: G })));
    assert!(matches!(raft.hard_state(G), Err(StorageError::NoReplica { .. })));
    assert_eq!(all_entries(&raft, GroupId(8)), entries(2..=5, 1));

    let next = ReplicaId(79);
    create(&raft, G, next).unwrap();
    assert_eq!(raft.replica(G).unwrap(), Some(next));
    assert_eq!(raft.log_bounds(G).unwrap(), (log_point(0, 0), log_point(0, 0)));
    drop(raft);
    assert!(disk.open().raft().load_replica(G).unwrap().entries.is_empty());
}

#[test]
fn removing_unknown_replica_leaves_a_tombstone() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    remove(&raft, G, ReplicaId(70));
    assert!(raft.is_removed(G, ReplicaId(70)).unwrap());
    assert!(!raft.is_removed(G, R).unwrap());
    assert_eq!(raft.replica(G).unwrap(), Some(R));
}

#[test]
fn batch_can_replace_a_replica_only_with_a_different_replica_id() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    append(&raft, G, entries(2..=5, 1)).unwrap();
    let mut batch = RaftBatch::new();
    batch.remove(G, R);
    batch.create(NewReplica::joining(G, R));
    assert!(matches!(raft.write(batch), Err(StorageError::ReplicaRemoved { .. })));
    assert_eq!(all_entries(&raft, G), entries(2..=5, 1));

    let mut batch = RaftBatch::new();
    batch.remove(G, R);
    batch.create(NewReplica::bootstrap(G, ReplicaId(79), members(&[79])));
    batch.append(G, entries([2], 1));
    raft.write(batch).unwrap();
    drop(raft);
    let raft = disk.open().raft();
    assert_eq!(raft.replica(G).unwrap(), Some(ReplicaId(79)));
    assert_eq!(all_entries(&raft, G), entries([2], 1));
}

#[test]
fn changes_to_unknown_group_are_refused() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let mut changes: [RaftBatch; 4] = Default::default();
    changes[0].append(G, entries([2], 1));
    changes[1].set_hard_state(G, HardState::default());
    changes[2].compact(G, log_point(2, 1), Configuration::default());
    changes[3].restore(G, log_point(2, 1), Configuration::default());
    for batch in changes {
        assert!(matches!(raft.write(batch), Err(StorageError::NoReplica { group: G })));
    }
    assert!(matches!(raft.entries(G, 1, 2, 3), Err(StorageError::NoReplica { .. })));
}

#[test]
fn plugin_digest_survives_compaction_and_restore() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[]);
    let plugin = PluginDigest::of(b"version 2");
    let mut batch = RaftBatch::new();
    let replica = NewReplica::bootstrap(G, R, members(&[71, 72, 73]));
    batch.create(NewReplica { plugin: Some(plugin), ..replica });
    batch.append(G, entries(2..=9, 1));
    batch.compact(G, log_point(5, 1), Configuration::new(members(&[71])));
    batch.restore(G, log_point(20, 2), Configuration::new(members(&[71, 72])));
    raft.write(batch).unwrap();
    drop(raft);
    let replica = disk.open().raft().load_replica(G).unwrap();
    assert_eq!(replica.plugin, Some(plugin));
    assert_eq!(replica.configuration, Configuration::new(members(&[71, 72])));
    assert_eq!(replica.last, log_point(20, 2));
}

#[test]
fn joint_configuration_survives_reopening() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let joint = Configuration { outgoing: members(&[73]), ..Configuration::new(members(&[71, 72])) };
    let mut batch = RaftBatch::new();
    batch.restore(G, log_point(9, 2), joint.clone());
    raft.write(batch).unwrap();
    drop(raft);
    assert_eq!(disk.open().raft().load_replica(G).unwrap().configuration, joint);
}

#[test]
fn vote_survives_a_crash() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G]);
    let voted = HardState { term: 8, vote: Some(ReplicaId(0)), commit: 1 };
    let mut batch = RaftBatch::new();
    batch.set_hard_state(G, voted);
    raft.write(batch).unwrap();
    let after = disk.crash();
    assert_eq!(after.open().raft().hard_state(G).unwrap(), voted);
}

#[test]
fn invalid_changes_of_one_group_do_not_fail_other_groups_in_the_batch() {
    let disk = Disk::new();
    let raft = create_store(&disk, &[G, GroupId(8), GroupId(9)]);
    let mut batch = RaftBatch::new();
    batch.append(GroupId(1), entries(2..=3, 1));
    batch.append(G, entries(2..=3, 1));
    batch.append(GroupId(8), entries(2..=3, 1));
    batch.append(GroupId(8), entries(9..=9, 1));
    batch.append(GroupId(9), entries(5..=5, 1));
    batch.remove(GroupId(9), R);
    let refused = raft.write_by_group(batch).unwrap();
    assert_eq!(refused.keys().copied().collect::<Vec<_>>(), [GroupId(1), GroupId(8), GroupId(9)]);
    assert!(matches!(refused[&GroupId(1)], StorageError::NoReplica { .. }));
    assert!(matches!(refused[&GroupId(8)], StorageError::InvalidLogOperation { .. }));
    drop(raft);
    let raft = disk.open().raft();
    assert_eq!(all_entries(&raft, G), entries(2..=3, 1));
    assert_eq!(all_entries(&raft, GroupId(8)), []);
    assert!(raft.is_removed(GroupId(9), R).unwrap());
}
