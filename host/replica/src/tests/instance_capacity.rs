//! Tests of a node that has no capacity for another instance. Each instance start is refused in turn, and
//! retrying the entry must give the same results.

use super::harness::{Host, KINDS, commands_entry};
use crate::{
    Activation, CheckpointResult, EntryBody, EntryResult, Order, Replica,
    ports::{GroupInfo, GroupLimits, HostFault, Instance, Plugin},
    testing::NativePlugin,
};
use quorate_types::{MachineKind, PluginDigest};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// Counts instance starts, and selects the one to refuse (1-based, or 0 for none).
#[derive(Default)]
struct InstanceStarts {
    count: AtomicU64,
    refused_start: AtomicU64,
}

/// A plugin that fails one instance start for lack of capacity.
struct CapacityLimitedPlugin {
    plugin: NativePlugin,
    starts: Arc<InstanceStarts>,
}

impl Plugin for CapacityLimitedPlugin {
    fn kind(&self) -> MachineKind {
        self.plugin.kind()
    }

    fn has_lifecycle(&self) -> bool {
        self.plugin.has_lifecycle()
    }

    fn has_timers(&self) -> bool {
        self.plugin.has_timers()
    }

    fn state_version(&self) -> u32 {
        self.plugin.state_version()
    }

    fn migrates(&self) -> bool {
        self.plugin.migrates()
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        let count = self.starts.count.fetch_add(1, Ordering::Relaxed) + 1;
        if count == self.starts.refused_start.load(Ordering::Relaxed) {
            return Err(HostFault::out_of_capacity("the instance limit is reached"));
        }
        self.plugin.start(group, limits)
    }
}

fn next_version() -> PluginDigest {
    PluginDigest::of(b"next")
}

/// Returns a log with every kind of entry that starts an instance.
fn log(kind: MachineKind) -> Vec<EntryBody> {
    let mut log = vec![
        commands_entry(&["add a 1", "timer 2 20", "trap", "add a 2", "burn 990", "add b 1"]),
        commands_entry(&["burn 500", "burn 600", "trap", "trap"]),
        EntryBody::Timers { time_ms: 100 },
    ];
    if kind == MachineKind::Memory {
        // The index of the `BackgroundCheckpoint` entry below, given that the first entry has index 2.
        let checkpoint = 8;
        log.extend([
            EntryBody::Checkpoint { time_ms: 101 },
            commands_entry(&["add a 3", "trap", "add a 4"]),
            commands_entry(&["break-load", "mend", "trap"]),
            EntryBody::BackgroundCheckpoint { time_ms: 102 },
            commands_entry(&["add c 1", "trap"]),
            EntryBody::TakeOver { time_ms: 103, checkpoint },
            commands_entry(&["add a 5", "break-load"]),
            EntryBody::Checkpoint { time_ms: 104 },
            commands_entry(&["mend", "add a 6"]),
        ]);
    }
    log.push(EntryBody::Order {
        time_ms: 105,
        order: Order::Activate(Activation { number: 1, plugin: next_version() }),
    });
    log.push(commands_entry(&["add a 7", "trap", "add a 8"]));
    log
}

/// Creates a replica whose node refuses instance start number `refused`.
fn host(kind: MachineKind, refused: u64) -> (Host, Arc<InstanceStarts>) {
    let starts = Arc::<InstanceStarts>::default();
    let limited = |plugin| CapacityLimitedPlugin { plugin, starts: starts.clone() };
    let mut host = Host::new(kind);
    host.disk.plugins.add(next_version(), Arc::new(limited(NativePlugin::with_state_version(kind, 1))));
    host.disk.plugins.add(PluginDigest::of(b"native"), Arc::new(limited(NativePlugin::new(kind))));
    let mut start = host.start.clone();
    start.plugin = Arc::new(limited(NativePlugin::new(kind)));
    // Start without an instance, as after hibernation.
    host.replica = Replica::open(start).expect("an empty disk opens");
    host.replica.release_instance();
    starts.count.store(0, Ordering::Relaxed);
    starts.refused_start.store(refused, Ordering::Relaxed);
    (host, starts)
}

#[test]
fn entry_retried_after_running_out_of_instances_gives_same_result() {
    for kind in KINDS {
        let (mut unlimited, starts) = host(kind, 0);
        let results: Vec<_> = log(kind).into_iter().map(|body| unlimited.append(body)).collect();
        let is_taken = |result: &&EntryResult| matches!(result.checkpoint, Some(CheckpointResult::Taken(_)));
        // Three checkpoints succeed: a synchronous one, a background one, and the one that the plugin upgrade
        // takes. A fourth fails to load.
        let checkpoints = if kind == MachineKind::Memory { 3 } else { 0 };
        assert_eq!(results.iter().filter(is_taken).count(), checkpoints);
        let expected = unlimited.replica.applied().clone();
        let instances = starts.count.load(Ordering::Relaxed);
        assert!(instances > 6, "{instances}");
        for refused in 1..=instances {
            let (mut host, starts) = host(kind, refused);
            let mut refusals = 0;
            for (body, expected) in log(kind).into_iter().zip(&results) {
                let entry = host.disk.history.push(1, body);
                let result = match host.replica.apply(&entry) {
                    Err(fault) => {
                        assert!(fault.is_out_of_capacity(), "{fault}");
                        assert_eq!(host.replica.applied().index, entry.index - 1);
                        refusals += 1;
                        host.replica.apply(&entry).expect("the retry has capacity")
                    }
                    Ok(result) => result,
                };
                assert_eq!(result.commands, expected.commands, "{kind}, {refused}: {entry:?}");
                assert_eq!(result.checkpoint, expected.checkpoint, "{kind}, {refused}");
            }
            assert_eq!(refusals, 1, "{kind}: {refused} of {instances}");
            assert!(starts.count.load(Ordering::Relaxed) > instances, "the retry starts more instances");
            assert_eq!(*host.replica.applied(), expected, "{kind}: {refused} of {instances}");
            assert_eq!(host.disk.snapshots.indexes(), unlimited.disk.snapshots.indexes());
            host.restart();
            assert_eq!(*host.replica.applied(), expected, "after a restart");
        }
    }
}

#[test]
fn snapshot_install_can_be_retried_after_running_out_of_instances() {
    let mut other = Host::new(MachineKind::Memory);
    other.apply(&["add a 1"]);
    other.checkpoint();
    let (mut host, _) = host(MachineKind::Memory, 1);
    host.disk.snapshots.receive_newest(&other.disk.snapshots);
    let index = other.replica.applied().index;
    let fault = host.replica.install_snapshot(index).expect_err("the node has no capacity");
    assert!(fault.is_out_of_capacity(), "{fault}");
    host.replica.install_snapshot(index).expect("the retry has capacity");
    assert_eq!(host.replica.applied(), other.replica.applied());
}
