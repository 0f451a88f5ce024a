//! Tests of the catalog plugin running in a real replica, across restarts and checkpoints.

use super::fixtures::{create, publish, register};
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

struct Host {
    handle: CatalogHandle,
    memory: InMemoryReplica,
}

impl Host {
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
fn readers_see_every_change_as_it_is_applied() {
    let mut host = Host::new();
    assert_eq!(host.handle.state().nodes().count(), 0);
    let before = host.handle.state();
    host.change(register(1)).expect("a valid change");
    assert_eq!((host.handle.state().nodes().count(), before.nodes().count()), (1, 0));
}

#[test]
fn refusals_come_as_rejections_and_are_not_published() {
    let mut host = Host::new();
    host.change(register(1)).expect("a valid change");
    let before = host.handle.state();
    let error = host.change(create("acme/a", "acme/kv@1", &[1])).expect_err("no such plugin");
    assert!(matches!(error, CatalogError::PluginUnknown { .. }), "{error}");
    let nonsense = EntryBody::commands(5, [Bytes::from_static(b"nonsense")]);
    assert!(matches!(host.append(nonsense)[0].outcome, Outcome::Rejection(_)));
    assert!(Arc::ptr_eq(&host.handle.state(), &before));
}

#[test]
fn a_checkpoint_never_shows_readers_an_empty_catalog_and_a_restart_finds_everything() {
    let mut host = Host::new();
    for change in
        [register(1), register(2), publish("acme/kv@1", b"kv"), create("acme/a", "acme/kv@1", &[1, 2])]
    {
        host.change(change).expect("a valid change");
    }
    let before = host.handle.state();
    assert!(matches!(host.checkpoint(), CheckpointResult::Taken(_)));
    host.memory.disk.history.compact_through(host.memory.index());
    assert_eq!(host.handle.state(), before);
    host.change(create("acme/b", "acme/kv@1", &[2])).expect("a valid change");

    let restarted = host.restarted();
    assert_eq!(restarted.handle.state(), host.handle.state());
    assert_eq!(restarted.memory.replica.applied(), host.memory.replica.applied());
}

#[test]
fn a_fresh_instance_publishes_nothing_until_it_loads() {
    let mut host = Host::new();
    host.change(register(1)).expect("a valid change");
    let plugin = CatalogPlugin::new(host.handle.clone());
    drop(plugin.start(&catalog_group(), &GroupLimits::default()).expect("no fault"));
    assert_eq!(host.handle.state().nodes().count(), 1);
}

#[test]
fn a_snapshot_that_is_none_is_refused() {
    let mut host = Host::new();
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
fn the_catalog_takes_no_queries_and_no_callbacks() {
    let mut host = Host::new();
    host.change(register(1)).expect("a valid change");
    let plugin = CatalogPlugin::new(CatalogHandle::default());
    assert!(!plugin.has_lifecycle());
    let mut instance = plugin.start(&catalog_group(), &GroupLimits::default()).expect("no fault");
    let point = host.memory.replica.applied().position();
    let store = Arc::new(quorate_replica::ports::EmptyView);
    let call = instance.query(point, &Bytes::new(), store).expect("no fault");
    assert!(matches!(call.outcome, Outcome::Rejection(_)));
}
