//! Golden tests of the exact fuel that each kind of call consumes on fixed components.
//!
//! Replicas agree on outcomes only if they count fuel identically, so groups depend on these values.

use super::kit::{Guest, MapView, SharedBuffer, data_segment, engine, group, position_at};
use crate::{CompiledPlugin, fuel, instance::WasmInstance};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{GroupLimits, Instance, LifecycleEvent, Outcome},
};
use quorate_types::{ExecutionVersion, Member, MemberRole, NodeId, ReplicaId};
use std::{io::Cursor, sync::Arc};

const MISMATCH_MESSAGE: &str = "fuel accounting has changed, so commands near their fuel limit may have \
    different outcomes. Execution version 1 must not change: different costs need a new execution version";

const BUDGET: u64 = 1_000_000_000;

/// A loop of a thousand iterations, with branches and with integer, float and bulk memory instructions.
const WORK: &str = "(local.set $i (i32.const 1000))
    (loop $again
        (i64.store (i32.const 512) (i64.add (i64.load (i32.const 512)) (i64.mul (i64.extend_i32_u (local.get $i)) (i64.const 31))))
        (f64.store (i32.const 520) (f64.sqrt (f64.convert_i32_u (local.get $i))))
        (if (i32.and (local.get $i) (i32.const 1)) (then (memory.fill (i32.const 528) (i32.const 7) (i32.const 16))))
        (br_if $again (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))";
const EFFECTS: &str = "(call $log (i32.const 2) (i32.const 600) (i32.const 5))
    (call $emit (i32.const 600) (i32.const 5) (i32.const 600) (i32.const 5))
    (drop (call $random))
    (call $group (i32.const 64))
    (call $set-timer (i64.const 7) (i64.const 5000))
    (call $cancel-timer (i64.const 8))";
const READS: &str = "(call $get (i32.const 600) (i32.const 5) (i32.const 64))
    (call $scan (i32.const 600) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 10) (i32.const 0) (i32.const 64))";
const WRITES: &str = "(call $put (i32.const 600) (i32.const 5) (i32.const 600) (i32.const 5))
    (call $delete (i32.const 600) (i32.const 5))
    (call $delete-range (i32.const 600) (i32.const 5) (i32.const 0) (i32.const 0) (i32.const 0))";
const PROPOSES: &str =
    "(if (i32.or (i32.eq (local.get $which) (i32.const 0)) (i32.eq (local.get $which) (i32.const 4)))
        (then (call $propose (i32.const 600) (i32.const 5))))
    (call $log (i32.const 2) (i32.const 600) (local.get $count))";
const OK: &str = "(call $ok (i32.const 600) (i32.const 5))";
const DONE: &str = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";

/// Returns module fields that put "hello" at address 600, and run `WORK` during instantiation.
fn module_fields() -> String {
    let hello = data_segment(600, "hello");
    format!("{hello} (func $begin (local $i i32) {WORK}) (start $begin)")
}

fn store_guest() -> Guest {
    Guest::store()
        .module(&module_fields())
        .apply(&format!("{EFFECTS} {READS} {WRITES} {WORK} {OK}"))
        .query(&format!("{READS} {WORK} {OK}"))
        .lifecycle(&format!("{READS} {PROPOSES}"))
        .timers(&format!("{EFFECTS} {WRITES} {DONE}"))
}

fn memory_guest() -> Guest {
    Guest::memory()
        .module(&module_fields())
        .apply(&format!("{EFFECTS} {WORK} {OK}"))
        .query(&format!("{WORK} {OK}"))
        .save(&format!("{WORK} (call $write (i32.const 512) (i32.const 32)) {DONE}"))
        .load(&format!("(call $read (i32.const 32) (i32.const 64)) {WORK} {DONE}"))
        .lifecycle(PROPOSES)
        .timers(&format!("{EFFECTS} {DONE}"))
}

fn compile_v1(guest: &Guest) -> Arc<CompiledPlugin> {
    engine().load(&guest.bytes(), ExecutionVersion::V1).expect("it compiles")
}

fn limits() -> GroupLimits {
    GroupLimits {
        fuel_per_command: BUDGET,
        fuel_per_query: BUDGET,
        fuel_per_callback: BUDGET,
        fuel_per_snapshot: BUDGET,
        ..GroupLimits::default()
    }
}

fn lifecycle_events() -> Vec<LifecycleEvent> {
    let member = |replica, role| Member { replica: ReplicaId(replica), node: NodeId(1), role };
    vec![
        LifecycleEvent::LeaderStart { term: 5 },
        LifecycleEvent::LeaderStop { term: 6 },
        LifecycleEvent::StartFollowing { leader: ReplicaId(2), term: 7 },
        LifecycleEvent::StopFollowing { leader: ReplicaId(3), term: 8 },
        LifecycleEvent::ConfigurationCommitted {
            index: 9,
            members: vec![member(1, MemberRole::Voter), member(2, MemberRole::Learner)],
        },
        LifecycleEvent::Error { message: "disk".into() },
        LifecycleEvent::Shutdown,
    ]
}

/// Makes each kind of call on one instance, and returns the name and fuel consumption of each.
fn fuel_per_call(guest: &Guest) -> Vec<(String, u64)> {
    let view = || MapView::from_pairs(&[("hello", "world"), ("help", "me")]);
    let mut instance = compile_v1(guest).start_measured(&group(), &limits());
    let mut usage = vec![("start".to_owned(), fuel::START - instance.fuel_left())];
    let mut record = |name: &str, instance: &WasmInstance| {
        usage.push((name.to_owned(), BUDGET - instance.fuel_left()));
    };
    // The second command sees the memory that the first one left behind.
    for name in ["first command", "second command"] {
        let overlay = Overlay::new(view(), &limits());
        let (call, _) =
            instance.apply(position_at(10), &Bytes::from_static(b"command"), overlay).expect("no fault");
        assert_eq!(call.outcome, Outcome::Reply("hello".into()), "{name}");
        record(name, &instance);
        assert_eq!(
            call.fuel,
            BUDGET - instance.fuel_left(),
            "the reported fuel must equal the consumed fuel"
        );
    }
    let (call, _) = instance.fired(position_at(11), 7, Overlay::new(view(), &limits())).expect("no fault");
    assert_eq!(call.outcome, Outcome::Reply(Bytes::new()));
    record("timer", &instance);
    let call = instance.query(position_at(11), &Bytes::from_static(b"request"), view()).expect("no fault");
    assert_eq!(call.outcome, Outcome::Reply("hello".into()));
    record("query", &instance);
    for event in lifecycle_events() {
        let callback = instance.lifecycle(position_at(11), &event, view()).expect("no fault");
        assert_eq!(callback.failure, None, "{event:?}");
        let name = format!("{event:?}");
        record(name.split(' ').next().unwrap_or_default(), &instance);
    }
    usage
}

fn assert_golden(actual: &[(String, u64)], expected: &[(&str, u64)]) {
    let actual: Vec<_> = actual.iter().map(|(name, fuel)| (name.as_str(), *fuel)).collect();
    assert_eq!(actual, expected, "{MISMATCH_MESSAGE}");
}

#[test]
fn store_machine_fuel_is_unchanged() {
    assert_golden(
        &fuel_per_call(&store_guest()),
        &[
            ("start", 33_011),
            ("first command", 45_782),
            ("second command", 45_782),
            ("timer", 8_011),
            ("query", 37_787),
            ("LeaderStart", 6_974),
            ("LeaderStop", 5_866),
            ("StartFollowing", 5_866),
            ("StopFollowing", 5_866),
            ("ConfigurationCommitted", 7_012),
            ("Error", 5_888),
            ("Shutdown", 5_866),
        ],
    );
}

#[test]
fn memory_machine_fuel_is_unchanged() {
    assert_golden(
        &fuel_per_call(&memory_guest()),
        &[
            ("start", 33_011),
            ("first command", 37_701),
            ("second command", 37_701),
            ("timer", 4_677),
            ("query", 33_040),
            ("LeaderStart", 2_227),
            ("LeaderStop", 1_119),
            ("StartFollowing", 1_119),
            ("StopFollowing", 1_119),
            ("ConfigurationCommitted", 2_265),
            ("Error", 1_141),
            ("Shutdown", 1_119),
        ],
    );
}

#[test]
fn save_and_load_fuel_is_unchanged() {
    let plugin = compile_v1(&memory_guest());
    let mut instance = plugin.start_measured(&group(), &limits());
    let sink = SharedBuffer::default();
    instance.save(position_at(20), Box::new(sink.clone())).expect("no fault").expect("it saves");
    let save = BUDGET - instance.fuel_left();
    let saved = sink.0.lock().expect("not poisoned").clone();
    assert_eq!(saved.len(), 32);
    let mut instance = plugin.start_measured(&group(), &limits());
    instance.load(position_at(20), Box::new(Cursor::new(saved))).expect("no fault").expect("it loads");
    let load = BUDGET - instance.fuel_left();
    assert_golden(
        &[("save".to_owned(), save), ("load".to_owned(), load)],
        &[("save", 33_153), ("load", 33_171)],
    );
}
