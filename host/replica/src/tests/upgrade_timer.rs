//! Tests of the timer that fires in the log entry of an upgrade.

use super::{
    activation::assert_reproducible,
    harness::{Host, set_initial_limits},
};
use crate::{Activation, EntryBody, Order, in_memory::MemoryLog, ports::GroupLimits, testing::NativePlugin};
use quorate_types::{MachineKind, PluginDigest};
use std::sync::Arc;

const UPGRADE_MS: u64 = 1_000;

fn plugin(state_version: u32) -> NativePlugin {
    NativePlugin::with_state_version(MachineKind::Store, state_version)
}

/// Makes `plugin` available under a new digest, and returns that.
fn compile(host: &Host, plugin: NativePlugin) -> PluginDigest {
    let digest = PluginDigest::of(&host.index().to_le_bytes());
    host.disk.plugins.add(digest, Arc::new(plugin));
    digest
}

/// Upgrades the group, and returns the reason if that fails.
fn upgrade(host: &mut Host, plugin: NativePlugin) -> Option<String> {
    let activation = Activation { number: host.index(), plugin: compile(host, plugin) };
    let body = EntryBody::Order { time_ms: UPGRADE_MS, order: Order::ActivateWhole(activation) };
    host.append(body).activation.expect("an outcome").failure.clone()
}

/// Returns how often the upgrade timer has fired with the IDs 2³¹ − 2 and 2³¹ − 1.
fn firings(host: &mut Host) -> [String; 2] {
    ["fired-2147483646", "fired-2147483647"].map(|name| host.get(name))
}

fn pending_timers(host: &Host) -> Vec<(u64, u64)> {
    host.replica.applied().timers.iter().collect()
}

#[test]
fn id_tells_whether_the_previous_plugin_requested_the_timer() {
    let mut host = Host::new(MachineKind::Store);
    let (plain, requesting) = (plugin(0), plugin(0).with_upgrade_timer());
    for (next, expected) in [
        (plain, ["0", "0"]),
        (requesting, ["1", "0"]),
        (requesting, ["1", "1"]),
        (plain, ["1", "1"]),
        (requesting, ["2", "1"]),
    ] {
        assert_eq!(upgrade(&mut host, next), None);
        assert_eq!(firings(&mut host), expected);
    }
    assert_reproducible(&mut host);
}

#[test]
fn timer_changes_are_kept() {
    let mut host = Host::new(MachineKind::Store);
    assert_eq!(upgrade(&mut host, plugin(0).with_upgrade_timer()), None);
    host.restart();
    assert_eq!(pending_timers(&host), [(7, UPGRADE_MS + 100)]);
    host.fire_timers(UPGRADE_MS + 100);
    assert_eq!(host.get("fired-7"), "1");
}

#[test]
fn migration_follows_the_timer_and_sees_its_writes() {
    let (mut host, log) = (Host::new(MachineKind::Store), MemoryLog::default());
    host.start.log_sink = Arc::new(log.clone());
    host.reopen().expect("the replica reopens");
    assert_eq!(upgrade(&mut host, plugin(1).with_upgrade_timer()), None);
    assert_eq!(firings(&mut host), ["10", "0"], "the migration multiplies all numbers by ten");
    let lines: Vec<_> = log.take().into_iter().map(|line| line.message).collect();
    assert_eq!(lines, ["upgrading", "migrating"]);
    assert_reproducible(&mut host);
}

#[test]
fn failed_timer_or_migration_leaves_everything_unchanged() {
    for (command, expected) in [
        ("add upgrade-flaw 1", "the plugin refused: its upgrade timer failed: as asked"),
        ("add upgrade-flaw 2", "in its upgrade timer: unreachable executed"),
        ("add upgrade-flaw 3", "its upgrade timer must not emit events"),
        ("add upgrade-flaw 4", "in its upgrade timer: 101 timers were set or canceled"),
        ("refuse-migrate", "refused as asked"),
    ] {
        let mut host = Host::new(MachineKind::Store);
        host.apply(&["add a 1", command]);
        let failure = upgrade(&mut host, plugin(1).with_upgrade_timer()).expect("the upgrade fails");
        assert!(failure.contains(expected), "{failure}");
        assert_eq!(host.replica.plugin_digest(), PluginDigest::of(b"native"));
        assert_eq!(firings(&mut host), ["0", "0"], "{command}");
        assert_eq!((host.get("a").as_str(), pending_timers(&host)), ("1", vec![]), "{command}");
        assert_reproducible(&mut host);
    }
}

#[test]
fn write_limit_of_a_command_applies_to_the_timer_but_not_to_the_migration() {
    let upgrade_with_limit = |changed_bytes_per_command_max| {
        let mut host = Host::new(MachineKind::Store);
        let limits = GroupLimits { changed_bytes_per_command_max, ..GroupLimits::default() };
        set_initial_limits(&mut host.start, limits);
        host.reopen().expect("the replica reopens");
        upgrade(&mut host, plugin(1).with_upgrade_timer())
    };
    // The timer writes 17 bytes, and the migration 32.
    assert_eq!(upgrade_with_limit(17), None);
    let failure = upgrade_with_limit(16).expect("the upgrade fails");
    assert!(failure.contains("in its upgrade timer: the command's write set is 17 bytes"), "{failure}");
}

#[test]
fn reconfiguration_does_not_fire_the_timer() {
    let mut host = Host::new(MachineKind::Store);
    assert_eq!(upgrade(&mut host, plugin(0).with_upgrade_timer()), None);
    assert_eq!(host.set_limits(&[("timer_retry_ms_max", 5_000)]), None);
    assert_eq!(firings(&mut host), ["1", "0"]);
}

#[test]
fn switching_a_copy_to_another_plugin_fires_the_timer() {
    let mut host = Host::new(MachineKind::Store);
    let index = host.append(EntryBody::Timers { time_ms: UPGRADE_MS }).index;
    let next = compile(&host, plugin(0).with_upgrade_timer());
    assert_eq!(host.replica.activate_in_place(next).expect("no fault"), None);
    assert_eq!(firings(&mut host), ["1", "0"]);
    assert_eq!((host.index(), pending_timers(&host)), (index, vec![(7, UPGRADE_MS + 100)]));
}
