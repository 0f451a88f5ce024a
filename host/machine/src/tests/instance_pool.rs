//! Tests of the instance pool's limits, and of waiting for capacity.

use super::kit::{Guest, apply, expect_reply, group, small_config};
use crate::{Engine, EngineConfig, instance_pool::InstancePool, map_limit::MAPS_PER_INSTANCE};
use quorate_replica::ports::{GroupLimits, HostFault, Instance, Plugin};
use quorate_types::MachineKind;
use std::{
    fs,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

/// A timeout that no test reaches.
const LONG_WAIT: Duration = Duration::from_secs(600);

fn engine(instances_max: u32, instance_wait: Duration) -> Engine {
    Engine::new(&EngineConfig { instances_max, instance_wait, ..small_config() }).expect("starts")
}

fn start(plugin: &dyn Plugin) -> Result<Box<dyn Instance>, HostFault> {
    plugin.start(&group(), &GroupLimits::default())
}

#[test]
fn full_pool_blocks_until_an_instance_ends() {
    let engine = engine(1, LONG_WAIT);
    let plugin = engine.compile(&Guest::store().bytes()).expect("compiles");
    let held = start(plugin.as_ref()).expect("the pool has capacity");
    let (sender, receiver) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut instance = start(plugin.as_ref()).expect("the instance starts once a slot is free");
            sender.send(expect_reply(apply(instance.as_mut(), b"x"))).expect("the receiver is alive");
        });
        assert!(receiver.recv_timeout(Duration::from_millis(50)).is_err(), "the only slot is taken");
        drop(held);
        assert_eq!(receiver.recv().expect("the reply arrives"), "x");
    });
    assert_eq!(engine.instances(), 0);
}

#[test]
fn pool_wait_timeout_is_a_host_fault() {
    let engine = engine(2, Duration::from_millis(20));
    let plugin = engine.compile(&Guest::store().bytes()).expect("compiles");
    let held: Vec<_> = (0..2).map(|_| start(plugin.as_ref()).expect("the pool has capacity")).collect();
    let fault = start(plugin.as_ref()).err().expect("both slots are taken");
    assert!(fault.to_string().contains("2 instances are running"), "{fault}");
    assert!(fault.to_string().contains("raise plugin_instances_max"), "{fault}");
    drop(held);
    assert!(start(plugin.as_ref()).is_ok());
}

#[test]
fn plugins_with_in_memory_state_leave_pool_slots_free_for_short_lived_instances() {
    let engine = engine(16, Duration::from_millis(20));
    let memory = engine.compile(&Guest::memory().bytes()).expect("compiles");
    let store = engine.compile(&Guest::store().bytes()).expect("compiles");
    let mut held: Vec<_> = (0..14).map(|_| start(memory.as_ref()).expect("the pool has capacity")).collect();
    assert!(!memory.has_capacity(), "the remaining slots are reserved for short-lived instances");
    assert!(store.has_capacity());
    // A short-lived instance, such as a replacement or one for a single query.
    let short_lived = start(memory.as_ref()).expect("the pool has capacity");
    held.push(start(store.as_ref()).expect("the pool has capacity"));
    let fault = start(memory.as_ref()).err().expect("the pool is completely full");
    assert!(fault.is_out_of_capacity(), "{fault}");
    assert!(
        fault.to_string().contains("16 instances are running (15 for memory machines), and the limit is 16"),
        "{fault}"
    );
    assert!(!store.has_capacity());
    drop(short_lived);
    engine.compile(&Guest::memory().apply("(call $ok_u64 (i64.const 1))").bytes()).expect("compiles");
}

#[test]
fn running_out_of_memory_slots_is_a_capacity_fault() {
    // The pool has slots for four instances with one memory each, plus the 32 memories of one large plugin.
    let engine = engine(4, Duration::from_millis(20));
    let modules: String = (0..17)
        .map(|number| format!("(core module $M{number} (memory 1)) (core instance (instantiate $M{number}))"))
        .collect();
    let large = engine.compile(&Guest::store().component_items(&modules).bytes()).expect("compiles");
    let first = start(large.as_ref()).expect("18 of 36 memories");
    let second = start(large.as_ref()).expect("the other 18");
    let fault = start(large.as_ref()).err().expect("no memory slot is left");
    assert!(fault.to_string().contains("cannot start another"), "{fault}");
    assert_eq!(engine.instances(), 2, "a failed start must release its permit");
    drop((first, second));
    assert!(start(large.as_ref()).is_ok());
}

#[test]
fn instance_stays_within_memory_map_estimate() {
    let Ok(before) = fs::read_to_string("/proc/self/maps") else {
        return quorate_skip::report_skipped("memory maps", "/proc/self/maps cannot be read");
    };
    let engine = engine(256, LONG_WAIT);
    let guest = Guest::memory().apply("(drop (memory.grow (i32.const 3))) (call $ok_u64 (i64.const 0))");
    let plugin = engine.compile(&guest.bytes()).expect("compiles");
    let mut held: Vec<_> = (0..200).map(|_| start(plugin.as_ref()).expect("the pool has capacity")).collect();
    for instance in &mut held {
        expect_reply(apply(instance.as_mut(), b""));
    }
    let after = fs::read_to_string("/proc/self/maps").expect("/proc/self/maps is still readable");
    let added_maps = after.lines().count().saturating_sub(before.lines().count());
    // Allow for the maps of other tests that run concurrently in this process.
    let slack = 1_000;
    assert!(
        u64::try_from(added_maps).expect("the count fits in u64") <= 200 * MAPS_PER_INSTANCE + slack,
        "{added_maps}"
    );
}

#[test]
fn memory_limit_prevents_new_instances() {
    let pool = |instances_memory_bytes_max| {
        let instance_wait = Duration::from_millis(1);
        Arc::new(InstancePool::new(&EngineConfig {
            instances_memory_bytes_max,
            instance_wait,
            ..small_config()
        }))
    };
    let create = |pool: &Arc<InstancePool>| pool.create_instance(MachineKind::Store, || Ok(Some(())));
    let no_memory = pool(0);
    let fault = create(&no_memory).err().expect("the memory limit is zero");
    assert!(
        fault.is_out_of_capacity() && fault.to_string().contains("raise plugin_memory_bytes_max"),
        "{fault}"
    );
    assert!(!no_memory.has_long_lived_capacity(MachineKind::Memory));
    assert!(create(&pool(u64::MAX - 1)).is_ok());
}
