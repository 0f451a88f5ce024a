//! Tests of the catalog plugin running in a real replica, across restarts and checkpoints.

use super::fixtures::{create_group, publish, register};
use crate::{
    CatalogCommand, CatalogError, CatalogHandle, CatalogPlugin, CatalogReply, Change, catalog_digest,
    catalog_group,
};
use bytes::Bytes;
use quorate_replica::{
    CheckpointResult, EntryBody, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{Call, GroupLimits, Outcome, Plugin, Snapshots},
};
use std::sync::Arc;

struct TestReplica {
    handle: CatalogHandle,
    memory: InMemoryReplica,
}

impl TestReplica {
    fn new() -> Self {
        Self::open(MemoryDisk::default())
    }

    fn open(disk: MemoryDisk) -> Self {
        let handle = CatalogHandle::default();
        let plugin = Arc::new(CatalogPlugin::new(handle.clone()));
        let start = disk.start(plugin, catalog_digest(), GroupLimits::default());
        let memory = InMemoryReplica::open_on(ReplicaStart { group: catalog_group(), ..start }, disk);
        Self { handle, memory: memory.expect("the disk holds this replica's data") }
    }

    /// Reopens the replica from its disk, with a new, empty handle.
    fn restarted(&self) -> Self {
        let mut host = Self::open(self.memory.disk.clone());
        host.memory.catch_up().expect("no fault");
        host
    }

    fn append(&mut self, body: EntryBody) -> Vec<Call> {
        self.memory.append(body).expect("no fault").commands
    }

    fn change(&mut self, change: Change) -> Result<CatalogReply, CatalogError> {
        let command = CatalogCommand { actor: "ada".into(), change, requester: None }.encode();
        let calls = self.append(EntryBody::commands(5, [command]));
        CatalogReply::from_outcome(&calls[0].outcome)
    }

    fn checkpoint(&mut self) -> CheckpointResult {
        let result = self.memory.append(EntryBody::Checkpoint { time_ms: 6 }).expect("no fault");
        result.checkpoint.expect("a memory machine")
    }
}

#[test]
fn readers_see_each_applied_change() {
    let mut host = TestReplica::new();
    assert_eq!(host.handle.state().nodes().count(), 0);
    let before = host.handle.state();
    host.change(register(1)).expect("a valid change");
    assert_eq!((host.handle.state().nodes().count(), before.nodes().count()), (1, 0));
}

#[test]
fn invalid_change_is_rejected_and_readers_see_no_new_state() {
    let mut host = TestReplica::new();
    host.change(register(1)).expect("a valid change");
    let before = host.handle.state();
    let error = host.change(create_group("acme/a", "acme/kv@1", &[1])).expect_err("no such plugin");
    assert!(matches!(error, CatalogError::PluginUnknown { .. }), "{error}");
    let garbage = EntryBody::commands(5, [Bytes::from_static(b"nonsense")]);
    assert!(matches!(host.append(garbage)[0].outcome, Outcome::Rejection(_)));
    assert!(Arc::ptr_eq(&host.handle.state(), &before));
}

#[test]
fn state_survives_checkpoint_and_restart() {
    let mut host = TestReplica::new();
    for change in
        [register(1), register(2), publish("acme/kv@1", b"kv"), create_group("acme/a", "acme/kv@1", &[1, 2])]
    {
        host.change(change).expect("a valid change");
    }
    let before = host.handle.state();
    assert!(matches!(host.checkpoint(), CheckpointResult::Taken(_)));
    host.memory.disk.history.compact_through(host.memory.index());
    assert_eq!(host.handle.state(), before);
    host.change(create_group("acme/b", "acme/kv@1", &[2])).expect("a valid change");

    let restarted = host.restarted();
    assert_eq!(restarted.handle.state(), host.handle.state());
    assert_eq!(restarted.memory.replica.applied(), host.memory.replica.applied());
}

#[test]
fn starting_new_instance_does_not_replace_catalog_state_visible_to_readers() {
    let mut host = TestReplica::new();
    host.change(register(1)).expect("a valid change");
    let plugin = CatalogPlugin::new(host.handle.clone());
    drop(plugin.start(&catalog_group(), &GroupLimits::default()).expect("no fault"));
    assert_eq!(host.handle.state().nodes().count(), 1);
}

#[test]
fn corrupt_snapshot_is_rebuilt_from_the_log() {
    let mut host = TestReplica::new();
    host.change(register(1)).expect("a valid change");
    assert!(matches!(host.checkpoint(), CheckpointResult::Taken(_)));
    let index =
        host.memory.disk.snapshots.newest().expect("no fault").expect("just taken").header.point.index;
    host.memory.disk.snapshots.replace_content(index, Bytes::from_static(b"nonsense"));
    let restarted = host.restarted();
    assert_eq!(restarted.memory.disk.snapshots.indexes(), [index], "the snapshot is rebuilt from the log");
    assert_eq!(restarted.handle.state(), host.handle.state());
}

#[test]
fn catalog_has_no_queries_or_callbacks() {
    let mut host = TestReplica::new();
    host.change(register(1)).expect("a valid change");
    let plugin = CatalogPlugin::new(CatalogHandle::default());
    assert!(!plugin.has_lifecycle());
    let mut instance = plugin.start(&catalog_group(), &GroupLimits::default()).expect("no fault");
    let point = host.memory.replica.applied().position();
    let store = Arc::new(quorate_replica::ports::EmptyView);
    let call = instance.query(point, &Bytes::new(), store).expect("no fault");
    assert!(matches!(call.outcome, Outcome::Rejection(_)));
}
