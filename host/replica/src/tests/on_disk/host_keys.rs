//! Tests that the host's pairs are separate from the plugin's, and of the move to disk.

use super::*;
use crate::{
    Activation, EntryBody, Order,
    ports::{LifecycleEvent, TrapKind},
    testing::NativePlugin,
    tests::{
        activation::assert_reproducible,
        harness::{reply_text, set_initial_limits, trap_kind},
    },
};
use quorate_types::PluginDigest;
use std::sync::Arc;

/// Returns the name by which the test plugin refers to a binary key.
fn name_of(key: &[u8]) -> String {
    key.iter().fold("0x".to_owned(), |name, byte| format!("{name}{byte:02x}"))
}

/// Returns a replica with one idempotency key and one event on disk, and their three pairs.
fn host_with_pairs() -> (Host, Pairs) {
    let mut host = host_with(ON_DISK);
    assert_eq!(host.set_limits(&[("command_bytes_max", 1_000)]), None);
    host.apply_at(5, keyed("key", "emit a 1"));
    let pairs = split_pairs(&host).0;
    assert_eq!(pairs.len(), 3);
    (host, pairs)
}

#[test]
fn commands_cannot_read_or_change_the_hosts_pairs() {
    let (mut host, pairs) = host_with_pairs();
    for name in pairs.keys().map(|key| name_of(key)).chain([name_of(HOST_KEY_PREFIX)]) {
        assert!(reply_text(&host.apply_one(&format!("get-at {name}"))).starts_with("0 at"));
        assert_eq!(trap_kind(&host.apply_one(&format!("add {name} 1"))), Some(TrapKind::LimitExceeded));
        assert_eq!(reply_text(&host.apply_one(&format!("remove {name}"))), "");
    }
    assert_eq!(split_pairs(&host).0, pairs);
    assert_reproducible(&mut host);
}

#[test]
fn scans_and_range_deletions_cover_the_plugins_keys_on_both_sides() {
    let (mut host, pairs) = host_with_pairs();
    let stem = &HOST_KEY_PREFIX[..HOST_KEY_PREFIX.len() - 1];
    for key in [stem, &[stem, &[1]].concat()] {
        assert_eq!(reply_text(&host.apply_one(&format!("add {} 10", name_of(key)))), "10");
    }
    // The test plugin scans the whole store for each of these calls, and faults if a value is not a number.
    assert_eq!(reply_text(&host.query("sum")), "21");
    let callback = host.run_callback(&LifecycleEvent::LeaderStart { term: 1 }).unwrap();
    assert!(callback.logs[0].message.ends_with("with 3 numbers"), "{callback:?}");

    host.apply(&["clear"]);
    assert_eq!(split_pairs(&host), (pairs, Pairs::new()));
    host.append(EntryBody::commands(5, [keyed("before", "emit b 1"), keyed("clear", "clear")]));
    assert_eq!((tables(&host).keys.count(), host.events().count()), (3, 2));
    assert_summary_is_exact(&host);
}

#[test]
fn migration_sees_only_the_plugins_pairs() {
    let (mut host, pairs) = host_with_pairs();
    let plugin = PluginDigest::of(b"next");
    host.disk.plugins.add(plugin, Arc::new(NativePlugin::with_state_version(MachineKind::Store, 2)));
    let order = Order::Activate(Activation { number: host.index(), plugin });
    assert_eq!(host.append(EntryBody::Order { time_ms: 5, order }).activation.unwrap().failure, None);
    assert_eq!((host.get("emitted"), split_pairs(&host).0), ("10".to_owned(), pairs));
}

#[test]
fn new_group_reserves_the_prefix_in_its_first_entry() {
    let mut host = Host::new(MachineKind::Store);
    let limits = GroupLimits { idempotency_keys_max: ON_DISK.1, ..host.replica.limits().clone() };
    set_initial_limits(&mut host.start, limits);
    host.restart();
    let call = host.apply_at(5, keyed("key", &format!("add {} 1", name_of(HOST_KEY_PREFIX))));
    assert_eq!((trap_kind(&call), tables(&host).keys.count()), (Some(TrapKind::LimitExceeded), 1));
    assert_summary_is_exact(&host);
}

#[test]
fn each_limit_above_memory_moves_the_tables_for_good() {
    for (name, in_memory_max) in GroupLimits::IN_MEMORY_MAX {
        let mut host = host_with((name, in_memory_max));
        let first = host.apply_at(5, keyed("key", "emit a 1"));
        let (start, events) = (host.events().oldest(), host.events_after(host.events().oldest()));
        assert!(!tables(&host).is_on_disk() && first.duplicate_of.is_none());
        for value in [in_memory_max + 1, in_memory_max] {
            assert_eq!(host.set_limits(&[(name, value)]), None);
            host.restart();
            assert_summary_is_exact(&host);
            assert_eq!(host.events_after(start), events);
            assert!(host.apply_at(5, keyed("key", "emit a 1")).duplicate_of.is_some());
        }
        assert_reproducible(&mut host);
    }
}

#[test]
fn reconfiguration_that_cannot_move_the_tables_changes_nothing() {
    let reserved = name_of(&[HOST_KEY_PREFIX, b"mine"].concat());
    for kind in [MachineKind::Store, MachineKind::Memory] {
        let mut host = Host::with_limits(kind, &[("event_retention_ms", RETENTION_MS)]);
        host.append(EntryBody::commands(
            5,
            [keyed("1", "emit a 1"), keyed("2", &format!("add {reserved} 1"))],
        ));
        let state =
            |host: &Host| (tables(host).clone(), host.replica.limits().clone(), host.disk.state.pairs());
        let before = state(&host);
        let failure = host.set_limits(&[ON_DISK, ("event_retention_ms", 0)]).unwrap();
        assert!(failure.contains("on disk"), "{failure}");
        assert_eq!(state(&host), before);
        assert_eq!(reply_text(&host.apply_one(&format!("add {reserved} 1"))), "2");
        assert_reproducible(&mut host);

        host.apply(&[&format!("remove {reserved}")]);
        assert_eq!(host.set_limits(&[ON_DISK]).is_none(), kind == MachineKind::Store);
        assert_eq!(tables(&host).is_on_disk(), kind == MachineKind::Store);
    }
}
