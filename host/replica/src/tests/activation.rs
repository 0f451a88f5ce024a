//! Tests of plugin upgrades, which take effect at one log entry.

use super::harness::{Host, KINDS, commands_entry, reply_text};
use crate::{
    Activation, EntryBody, EntryResult, Order, ReplicaFault,
    in_memory::{CompiledPlugins, InMemoryReplica, MemoryDisk, MemorySnapshots, MemoryStore},
    ports::{
        ActivationRecord, ActivePlugin, AppliedPoint, GroupInfo, GroupLimits, HostFault, Instance, Plugin,
        QuotaFull, SnapshotHeader, Snapshots,
    },
    testing::NativePlugin,
};
use quorate_types::{MachineKind, PluginDigest};
use std::sync::Arc;

fn digest(version: u32) -> PluginDigest {
    PluginDigest::of(format!("version {version}").as_bytes())
}

fn activate(number: u64, plugin: PluginDigest) -> EntryBody {
    EntryBody::Order { time_ms: 7, order: Order::Activate(Activation { number, plugin }) }
}

/// Creates a replica whose node has compiled plugins with these state versions.
fn host(kind: MachineKind, versions: &[u32]) -> Host {
    let host = Host::new(kind);
    for version in versions {
        host.disk.plugins.add(digest(*version), Arc::new(NativePlugin::with_state_version(kind, *version)));
    }
    // Add the initial plugin too, which reopening the replica needs.
    host.disk.plugins.add(PluginDigest::of(b"native"), Arc::new(NativePlugin::new(kind)));
    host
}

fn record(result: &EntryResult) -> &ActivationRecord {
    result.activation.as_deref().expect("an upgrade entry has an activation record")
}

/// Checks that a restart, a replay of the whole log on a new disk, and a snapshot installed on a new disk all
/// reach the same applied point as `host`.
pub(super) fn assert_reproducible(host: &mut Host) {
    let applied = host.replica.applied().clone();
    let plugin = host.replica.plugin_digest();
    host.restart();
    assert_eq!(*host.replica.applied(), applied);
    assert_eq!(host.replica.plugin_digest(), plugin);

    let MemoryDisk { history, plugins, .. } = host.disk.clone();
    let disk = MemoryDisk { history, plugins: plugins.clone(), ..MemoryDisk::default() };
    let mut replayed = Host::open_with_disk(host.kind, disk).expect("an empty disk opens");
    replayed.catch_up().expect("no fault");
    assert_eq!(*replayed.replica.applied(), applied, "after replaying the whole log");

    if host.kind == MachineKind::Store {
        let snapshot = host.replica.snapshot().expect("no fault").expect("something was applied");
        snapshot.write().expect("no fault");
    }
    let newest = host.disk.snapshots.newest().expect("no fault");
    if let Some(newest) = newest {
        let disk = MemoryDisk { plugins, ..MemoryDisk::default() };
        let mut new = Host::open_with_disk(host.kind, disk).expect("an empty disk opens");
        new.disk.snapshots.receive_newest(&host.disk.snapshots);
        new.replica.install_snapshot(newest.header.point.index).expect("the plugin is compiled");
        for entry in (newest.header.point.index + 1..).map_while(|index| host.disk.history.entry(index)) {
            InMemoryReplica::apply(&mut new, &entry).expect("no fault");
        }
        assert_eq!(*new.replica.applied(), applied, "after installing a snapshot");
        assert_eq!(new.replica.plugin_digest(), plugin);
    }
}

#[test]
fn upgrade_keeps_the_state() {
    for kind in KINDS {
        let mut host = host(kind, &[0]);
        host.apply(&["add a 1", "trap"]);
        let result = host.append(activate(1, digest(0)));
        assert_eq!(record(&result).failure, None);
        assert_eq!(
            result.checkpoint.is_some(),
            kind == MachineKind::Memory,
            "an upgrade of a memory machine is also a checkpoint"
        );
        assert_eq!(host.replica.plugin_digest(), digest(0));
        let applied = host.replica.applied();
        assert_eq!(applied.active_plugin, Some(ActivePlugin { plugin: digest(0), state_version: 0 }));
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2", "nothing is migrated");
        assert_eq!(host.get("a"), "2", "the observer uses the new plugin's state");
        assert_reproducible(&mut host);
    }
}

#[test]
fn upgrade_migrates_a_different_state_version() {
    for kind in KINDS {
        let mut host = host(kind, &[2, 3]);
        host.apply(&["add a 1"]);
        assert_eq!(record(&host.append(activate(1, digest(2)))).failure, None);
        assert_eq!((host.get("a"), host.get("migrated-from")), ("10".into(), "0".into()));
        host.apply(&["add a 1", "trap"]);
        assert_eq!(record(&host.append(activate(2, digest(3)))).failure, None);
        assert_eq!((host.get("a"), host.get("migrated-from")), ("110".into(), "2".into()));
        assert_reproducible(&mut host);
    }
}

#[test]
fn upgrade_fails_if_new_plugin_does_not_read_entire_saved_state() {
    let activation = |must_read_all| {
        let activation = Activation { number: 1, plugin: digest(0) };
        let order =
            if must_read_all { Order::ActivateWhole(activation) } else { Order::Activate(activation) };
        EntryBody::Order { time_ms: 7, order }
    };
    let mut host = host(MachineKind::Memory, &[0]);
    host.apply(&["add a 1", "half-load"]);
    let failure = record(&host.append(activation(true))).failure.clone().expect("the upgrade fails");
    assert!(failure.contains("did not read the state to its end"), "{failure}");
    assert_eq!(host.replica.plugin_digest(), PluginDigest::of(b"native"));
    assert_eq!(host.get("a"), "1");
    assert_reproducible(&mut host);

    // Older logs contain `Activate`, which does not require the new plugin to read the whole state. Replaying
    // such a log must give the original result.
    let mut old = self::host(MachineKind::Memory, &[0]);
    old.apply(&["add a 1", "half-load"]);
    assert_eq!(record(&old.append(activation(false))).failure, None);

    // If the plugin reads the whole state, `Activate` and `ActivateWhole` give the same digest, so old and
    // new nodes agree.
    let digest_after = |must_read_all| {
        let mut host = self::host(MachineKind::Memory, &[0]);
        host.apply(&["add a 1"]);
        assert_eq!(record(&host.append(activation(must_read_all))).failure, None);
        host.replica.applied().digest
    };
    assert_eq!(digest_after(true), digest_after(false));
}

#[test]
fn failed_upgrade_keeps_the_old_plugin() {
    let failure_cases: [(&str, u32, &str); 4] = [
        ("break-migrate", 2, "broken as asked"),
        ("refuse-migrate", 2, "refused as asked"),
        ("break-save", 0, "broken as asked"),
        ("break-load", 0, "broken as asked"),
    ];
    for kind in KINDS {
        for (command, version, reason) in failure_cases {
            if kind == MachineKind::Store && version == 0 {
                continue;
            }
            let mut host = host(kind, &[version]);
            host.apply(&["add a 1", command]);
            let result = host.append(activate(1, digest(version)));
            let failure = record(&result).failure.clone().expect("the upgrade fails");
            assert!(failure.contains(reason), "{failure}");
            assert_eq!(host.replica.plugin_digest(), PluginDigest::of(b"native"));
            assert_eq!(host.replica.applied().active_plugin, None);
            assert_eq!(reply_text(&host.apply_one("add a 1")), "2", "{command}");
            assert_eq!(host.get("migrated-from"), "0");
            host.apply(&["mend", "remove break-migrate", "remove refuse-migrate"]);
            assert_reproducible(&mut host);
        }
    }
}

#[test]
fn upgrade_to_incompatible_plugin_fails() {
    for kind in KINDS {
        let mut host = host(kind, &[0, 2]);
        let other = match kind {
            MachineKind::Memory => MachineKind::Store,
            MachineKind::Store => MachineKind::Memory,
        };
        host.disk.plugins.add(PluginDigest::of(b"other"), Arc::new(NativePlugin::new(other)));
        let result = host.append(activate(1, PluginDigest::of(b"other")));
        let failure = record(&result).failure.clone().expect("the plugin is a different kind of machine");
        assert!(failure.contains("machine"), "{failure}");

        assert_eq!(record(&host.append(activate(2, digest(2)))).failure, None);
        host.apply(&["add a 1"]);
        let result = host.append(activate(3, digest(0)));
        let failure = record(&result).failure.clone().expect("the plugin cannot migrate");
        assert!(failure.contains("its state has version 0, the group's has version 2"), "{failure}");
        assert_eq!(host.replica.plugin_digest(), digest(2));
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
        assert_reproducible(&mut host);
    }
}

#[test]
fn plugin_activation_with_stale_sequence_number_is_ignored() {
    for kind in KINDS {
        let mut host = host(kind, &[0, 2]);
        host.append(activate(3, digest(0)));
        let before = host.replica.applied().activation.clone();
        for number in [3, 2] {
            let result = host.append(activate(number, digest(2)));
            assert!(record(&result).failure.is_some());
            assert_eq!(host.replica.plugin_digest(), digest(0));
            assert_eq!(host.replica.applied().activation, before);
        }
        assert_reproducible(&mut host);
    }
}

#[test]
fn a_replica_waits_for_a_plugin_that_is_not_compiled() {
    for kind in KINDS {
        let mut host = host(kind, &[0]);
        host.apply(&["add a 1"]);
        host.append(activate(1, digest(0)));
        host.apply(&["add a 1"]);

        let lagging = Host::with_history(kind, host.disk.history.clone());
        let order = activate(1, digest(0));
        assert_eq!(lagging.replica.missing_code_for(&order).map(|code| code.plugin), Some(digest(0)));
        assert_eq!(lagging.replica.missing_code_for(&commands_entry(&["add a 1"])), None);
        // The state on disk belongs to a plugin that is not compiled.
        let disk = MemoryDisk { plugins: CompiledPlugins::default(), ..host.disk.clone() };
        let fault = Host::open_with_disk(kind, disk).err().expect("the upgraded plugin is missing");
        assert!(matches!(fault, ReplicaFault::PluginMissing { code } if code.plugin == digest(0)));
        let mut lagging = Host::open_with_disk(kind, host.disk.clone()).expect("the plugin is compiled now");
        lagging.catch_up().expect("no fault");
        assert_eq!(lagging.replica.applied(), host.replica.applied());
    }
}

/// Simulates a crash after the old plugin has saved its state, but before the new plugin has migrated it.
#[test]
fn crash_during_migration_discards_intermediate_snapshot() {
    let kind = MachineKind::Memory;
    let mut host = host(kind, &[2]);
    host.apply(&["add a 1"]);
    host.append(activate(1, digest(2)));
    let applied = host.replica.applied().clone();

    let disk = MemoryDisk {
        state: MemoryStore::default(),
        snapshots: MemorySnapshots::default(),
        ..host.disk.clone()
    };
    let mut crashed = Host::open_with_disk(kind, disk).expect("an empty disk opens");
    let header = SnapshotHeader {
        point: AppliedPoint { ..applied.clone() },
        kind,
        plugin: PluginDigest::of(b"native"),
        state_version: 0,
        tail: None,
    };
    let mut intermediate = crashed.disk.snapshots.begin(&header).expect("no fault");
    std::io::Write::write_all(&mut intermediate, b"a 1\n").expect("no fault");
    intermediate.finish().expect("no fault");
    crashed.restart();
    assert_eq!(*crashed.replica.applied(), applied);
    assert_eq!(crashed.get("a"), "10");
}

/// A plugin that simulates a node crash as soon as an instance is started.
struct CrashingPlugin;

impl Plugin for CrashingPlugin {
    fn kind(&self) -> MachineKind {
        MachineKind::Memory
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn start(&self, _group: &GroupInfo, _limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Err(HostFault::from_message("simulated crash"))
    }
}

#[test]
fn crash_during_upgrade_does_not_bypass_unread_state_check() {
    let mut host = host(MachineKind::Memory, &[]);
    host.disk.plugins.add(digest(0), Arc::new(CrashingPlugin));
    host.apply(&["add a 1", "half-load"]);
    let order = Order::ActivateWhole(Activation { number: 1, plugin: digest(0) });
    InMemoryReplica::append(&mut host, EntryBody::Order { time_ms: 7, order }).expect_err("the node crashes");

    host.disk.plugins.add(digest(0), Arc::new(NativePlugin::new(MachineKind::Memory)));
    host.restart();
    assert_eq!(
        host.replica.plugin_digest(),
        PluginDigest::of(b"native"),
        "the upgrade must fail, as on the other replicas"
    );
    assert_reproducible(&mut host);
}

/// A successful upgrade abandons a background checkpoint in progress. After a failed upgrade, the checkpoint
/// continues.
#[test]
fn upgrade_during_background_checkpoint() {
    for (fails, trap_between) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut host = host(MachineKind::Memory, &[2]);
        host.apply(&["add a 1"]);
        host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 });
        let checkpoint = host.replica.applied().index;
        host.apply(&[if fails { "refuse-migrate" } else { "add a 1" }]);
        if trap_between {
            host.apply(&["trap"]);
        }
        let result = host.append(activate(1, digest(2)));
        assert_eq!(record(&result).failure.is_some(), fails);
        host.apply(&["add b 1"]);
        let checkpoint_result = host.append(EntryBody::TakeOver { time_ms: 8, checkpoint }).checkpoint;
        assert_eq!(checkpoint_result.is_some(), fails, "{checkpoint_result:?}");
        host.apply(&["add b 1", "trap", "add b 1"]);
        assert_eq!(host.get("b"), "3");
        assert_reproducible(&mut host);
    }
}

/// An instance that replays the log entries stored in a snapshot (its tail) must not run the commands that
/// were refused while the group was frozen.
#[test]
fn replay_of_entries_stored_in_snapshot_skips_commands_refused_while_frozen() {
    let mut host = host(MachineKind::Memory, &[0]);
    host.append(EntryBody::Order { time_ms: 7, order: Order::FreezeAfter { traps: 1 } });
    host.apply(&["add a 1", "timer 20 50"]);
    host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 });
    let checkpoint = host.replica.applied().index;
    host.apply(&["add a 1", "trap", "add a 1"]);
    host.fire_timers(1_000);
    host.append(EntryBody::TakeOver { time_ms: 8, checkpoint });
    host.append(EntryBody::Order { time_ms: 9, order: Order::Unfreeze });
    host.apply(&["add a 1", "trap"]);
    host.append(EntryBody::Order { time_ms: 9, order: Order::Unfreeze });
    assert_eq!(reply_text(&host.apply_one("add a 1")), "4");
    assert_eq!(host.fire_timers(2_000).len(), 1);
    assert_reproducible(&mut host);
}

#[test]
fn migration_cannot_grow_a_full_memory_machine_beyond_its_reserve_from_level_18() {
    for (covers_messages, name_bytes, numbers, fails) in [
        (true, 2 << 20, 5_000, true),
        (true, 2 << 20, 1, false),
        (true, 10, 5_000, false),
        (false, 2 << 20, 5_000, false),
    ] {
        let mut host = host(MachineKind::Memory, &[2]);
        assert_eq!(host.set_limits(&[("fuel_per_command", 1 << 30), ("command_bytes_max", 4 << 20)]), None);
        host.apply_one(&format!("add {} 1", "x".repeat(name_bytes)));
        // The migration appends a digit to each number.
        (0..numbers).for_each(|number| _ = host.apply_one(&format!("add {number} 1")));
        host.append(EntryBody::Order { time_ms: 7, order: Order::Full { bytes: 0, covers_messages } });
        let result = host.append(activate(100, digest(2)));
        assert_eq!(
            record(&result).failure.as_ref().map(|failure| failure.contains("quota")),
            fails.then_some(true)
        );
        let applied = host.replica.applied().clone();
        host.restart();
        assert_eq!(*host.replica.applied(), applied);
    }
}

#[test]
fn migration_of_a_full_group_must_fit_into_the_reserve_from_level_18() {
    for (covers_messages, growth_bytes, fails) in
        [(true, 0, false), (true, 1 << 20, true), (false, 1 << 20, false)]
    {
        let (disk, plugin) = (MemoryDisk::default(), |version| {
            Arc::new(NativePlugin::with_state_version(MachineKind::Store, version))
        });
        disk.plugins.add(digest(2), plugin(2));
        let mut start = disk.start(plugin(1), digest(1), GroupLimits::default());
        start.initial.full = Some(QuotaFull { growth_bytes, covers_messages, ..QuotaFull::new(0) });
        // The migration appends a digit to each value.
        let mut loader = start.state.begin_load().unwrap();
        loader.put((0..5_000).map(|key| (format!("{key:04}").into(), "1".into())).collect()).unwrap();
        loader.finish(&start.initial).unwrap();
        let result = InMemoryReplica::open_on(start, disk).unwrap().append(activate(1, digest(2))).unwrap();
        assert_eq!(
            record(&result).failure.as_ref().map(|failure| failure.contains("storage quota")),
            fails.then_some(true)
        );
    }
}

#[test]
fn upgrade_timer_of_a_full_group_must_fit_into_twice_the_reserve() {
    let fails = |growth_bytes| {
        let (disk, plugin) = (MemoryDisk::default(), NativePlugin::new(MachineKind::Store));
        disk.plugins.add(digest(2), Arc::new(plugin.with_upgrade_timer()));
        let mut start = disk.start(Arc::new(plugin), digest(1), GroupLimits::default());
        start.initial.full = Some(QuotaFull { growth_bytes, covers_messages: true, ..QuotaFull::new(0) });
        let result = InMemoryReplica::open_on(start, disk).unwrap().append(activate(1, digest(2))).unwrap();
        record(&result).failure.as_ref().map(|failure| failure.contains("storage quota"))
    };
    assert_eq!([1 << 20, 2 << 20].map(fails), [None, Some(true)]);
}
