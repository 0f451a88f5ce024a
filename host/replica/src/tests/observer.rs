//! Tests of observers, which run queries and lifecycle callbacks without affecting the apply instance.

use super::harness::{FUEL, Host, KINDS, MEMORY_BYTES, commands_entry, limits, reply_text, trap_kind};
use crate::{
    Observer, ReadPoint, ReplicaFault,
    observer::QUERIES_PER_INSTANCE_MAX,
    ports::{Call, LifecycleEvent, Outcome, TrapKind},
    replica::READ_POINTS_PER_VIEW_MAX,
};
use bytes::Bytes;
use quorate_types::MachineKind;
use std::sync::Arc;

fn query(observer: &mut Observer, point: &ReadPoint, request: &'static str) -> String {
    reply_text(&observer.query(point, &Bytes::from_static(request.as_bytes())).expect("no fault"))
}

/// Runs one query of a batch whose queries may share an instance.
fn query_batched(observer: &mut Observer, point: &ReadPoint, request: &str) -> Call {
    observer.query_sharing(point, &Bytes::copy_from_slice(request.as_bytes()), None, None).expect("no fault")
}

#[test]
fn query_sees_applied_state_and_changes_nothing() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        assert_eq!(host.get("a"), "0", "{kind}");
        host.apply(&["add a 1"]);
        assert_eq!(host.get("a"), "1", "{kind}");
        let applied = host.replica.applied().clone();
        assert!(matches!(host.query("add a 1").outcome, Outcome::Rejection(_)), "{kind}");
        assert_eq!((host.get("a"), host.replica.applied()), ("1".into(), &applied), "{kind}");
    }
}

#[test]
fn queries_do_not_affect_command_fuel() {
    for kind in KINDS {
        let (mut baseline, mut queried) = (Host::new(kind), Host::new(kind));
        for _ in 0..5 {
            for request in ["sum", "take 300", "trap", "burn 2000"] {
                queried.query(request);
            }
            assert_eq!(
                baseline.apply(&["add a 1", "take 150"]),
                queried.apply(&["add a 1", "take 150"]),
                "{kind}"
            );
        }
        assert_eq!(baseline.replica.applied(), queried.replica.applied(), "{kind}");
    }
}

#[test]
fn trapped_query_affects_neither_replica_nor_next_query() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        assert_eq!(trap_kind(&host.query("trap")), Some(TrapKind::Instruction), "{kind}");
        let call = host.query(&format!("burn {FUEL}"));
        assert_eq!((trap_kind(&call), call.fuel), (Some(TrapKind::OutOfFuel), FUEL), "{kind}");
        assert_eq!(host.get("a"), "1", "{kind}");
    }
}

#[test]
fn oversized_query_traps_without_running() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let call = host.query(&format!("get {}", "a".repeat(64)));
        assert_eq!(trap_kind(&call), Some(TrapKind::LimitExceeded), "{kind}");
    }
}

#[test]
fn store_query_sees_state_as_of_when_its_read_point_was_taken() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    let point = host.replica.read_point().expect("no fault");
    host.apply(&["add a 1"]);
    assert_eq!(query(&mut host.observer, &point, "get a"), "1");
    let mut other_observer = host.replica.observer();
    assert_eq!(query(&mut other_observer, &point, "get a"), "1");
    assert_eq!(host.get("a"), "2");
}

#[test]
fn reads_share_one_store_view_until_an_entry_is_applied() {
    let mut host = Host::new(MachineKind::Store);
    let point = |host: &Host| host.replica.read_point().expect("no fault");
    let share_view = |left: &ReadPoint, right: &ReadPoint| Arc::ptr_eq(&left.view, &right.view);
    let first = point(&host);
    for _ in 1..READ_POINTS_PER_VIEW_MAX {
        assert!(share_view(&first, &point(&host)));
    }
    let second = point(&host);
    assert!(!share_view(&first, &second), "a view is not shared indefinitely");
    assert!(share_view(&second, &point(&host)));
    host.apply(&["add a 1"]);
    let third = point(&host);
    assert!(!share_view(&second, &third));
    assert_eq!(query(&mut host.observer, &second, "get a"), "0");
    assert_eq!(query(&mut host.observer, &third, "get a"), "1");
}

#[test]
fn batched_store_queries_share_an_instance() {
    let mut host = Host::new(MachineKind::Store);
    let point = host.replica.read_point().expect("no fault");
    // A call's fuel depends on the earlier calls on its instance, so it reveals whether the instance is
    // fresh.
    let fresh = host.query("get a").fuel;
    assert_eq!(query_batched(&mut host.observer, &point, "get a").fuel, fresh);
    assert_ne!(query_batched(&mut host.observer, &point, "get a").fuel, fresh);
    host.observer.end_sharing();
    for _ in 0..QUERIES_PER_INSTANCE_MAX {
        query_batched(&mut host.observer, &point, "get a");
    }
    assert_eq!(
        query_batched(&mut host.observer, &point, "get a").fuel,
        fresh,
        "an instance answers a limited number of queries"
    );
    host.restart();
    let mut observer = host.replica.observer();
    assert_eq!(query_batched(&mut observer, &point, "get a").fuel, fresh);
    let point = host.replica.read_point().expect("no fault");
    assert_eq!(
        query_batched(&mut observer, &point, "get a").fuel,
        fresh,
        "the plugin may have changed, so the instance is not reused"
    );
}

#[test]
fn batched_queries_each_see_state_at_their_own_applied_index() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    let older = host.replica.read_point().expect("no fault");
    host.apply(&["add a 1"]);
    let newer = host.replica.read_point().expect("no fault");
    for (point, sum) in [(&older, "1"), (&newer, "2"), (&older, "1")] {
        assert_eq!(reply_text(&query_batched(&mut host.observer, point, "get a")), sum);
    }
}

#[test]
fn sharing_an_instance_does_not_change_answers() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1"]);
    let point = host.replica.read_point().expect("no fault");
    // Each of these queries just fits on a fresh instance, and traps on a used one.
    let (memory, fuel) = (format!("take {MEMORY_BYTES}"), format!("burn {}", FUEL - 100));
    for greedy in [&memory, &memory, &fuel, &fuel] {
        assert_eq!(reply_text(&query_batched(&mut host.observer, &point, greedy)), "", "{greedy}");
    }
    let (too_much, too_long) = (format!("take {}", MEMORY_BYTES + 1), format!("burn {FUEL}"));
    for (failing, kind) in [
        (too_much.as_str(), TrapKind::OutOfMemory),
        (too_long.as_str(), TrapKind::OutOfFuel),
        ("trap", TrapKind::Instruction),
    ] {
        let call = query_batched(&mut host.observer, &point, failing);
        assert_eq!((trap_kind(&call), call.fuel), (Some(kind), FUEL), "{failing}");
        assert_eq!(reply_text(&query_batched(&mut host.observer, &point, "get a")), "1", "after {failing}");
    }
}

#[test]
fn memory_machine_queries_stay_current_across_entries_checkpoints_and_traps() {
    let mut host = Host::new(MachineKind::Memory);
    for round in 1..=5_u32 {
        host.apply(&["add a 1", "trap", "add a 1"]);
        assert_eq!(host.get("a"), (4 * round - 2).to_string());
        host.checkpoint();
        host.disk.history.compact_through(host.replica.applied().index);
        host.apply(&["trap", "add a 2", "reply 101"]);
        assert_eq!(host.get("a"), (4 * round).to_string());
        assert_eq!(host.get("replied"), "0");
    }
}

#[test]
fn query_instance_of_memory_machine_never_returns_to_older_state() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    let older = host.replica.read_point().expect("no fault");
    host.apply(&["add a 1"]);
    assert_eq!(host.get("a"), "2");
    assert_eq!(
        query(&mut host.observer, &older, "get a"),
        "2",
        "a state newer than the read point is acceptable"
    );
    let mut other_observer = host.replica.observer();
    assert_eq!(query(&mut other_observer, &older, "get a"), "1");
    assert_eq!(older.applied().index, 2);
}

#[test]
fn query_instance_is_rebuilt_when_out_of_memory() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    reply_text(&host.query(&format!("take {}", MEMORY_BYTES - 10)));
    // The instance that applies commands has enough free memory for this command, but the instance that runs
    // queries does not.
    reply_text(&host.apply_one("take 100"));
    assert_eq!(host.get("a"), "1");
}

#[test]
fn query_that_needs_discarded_snapshot_fails_as_stale() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    host.checkpoint();
    let base = host.replica.applied().index;
    let point = host.replica.read_point().expect("no fault");
    host.apply(&["add a 1"]);
    host.checkpoint();
    crate::ports::Snapshots::discard(&host.disk.snapshots, base).expect("no fault");
    let request = Bytes::from_static(b"get a");
    let fault = host.observer.query(&point, &request).expect_err("the read point's snapshot was discarded");
    assert!(matches!(fault, ReplicaFault::StaleReadPoint { index } if index == base), "{fault}");
    assert_eq!(host.get("a"), "2");
}

#[test]
fn query_that_needs_compacted_entries_fails_as_stale() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    assert_eq!(host.get("a"), "1");
    host.apply(&["add a 1"]);
    let point = host.replica.read_point().expect("no fault");
    host.checkpoint();
    host.disk.history.compact_through(host.replica.applied().index);
    let fault =
        host.observer.query(&point, &Bytes::from_static(b"get a")).expect_err("entry 3 was compacted");
    assert!(matches!(fault, ReplicaFault::StaleReadPoint { index: 3 }), "{fault}");
    assert_eq!(host.get("a"), "2");
}

#[test]
fn missing_log_without_newer_snapshot_is_a_host_fault() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1"]);
    host.disk.history.compact_through(2);
    let point = host.replica.read_point().expect("no fault");
    let fault = host.observer.query(&point, &Bytes::from_static(b"get a")).expect_err("entry 2 is missing");
    assert!(matches!(fault, ReplicaFault::Host { .. }), "{fault}");
}

#[test]
fn lifecycle_callbacks_return_proposals_without_affecting_applied_state() {
    for kind in KINDS {
        let (mut baseline, mut notified) = (Host::new(kind), Host::new(kind));
        for host in [&mut baseline, &mut notified] {
            host.apply(&["add a 1"]);
        }
        let point = notified.replica.read_point().expect("no fault");
        let event = LifecycleEvent::LeaderStart { term: 3 };
        let callback = notified.observer.lifecycle(&point, &event).expect("no fault");
        assert_eq!(callback.proposals, [Bytes::from_static(b"add leaders 3")], "{kind}");
        assert!(callback.logs[0].message.contains("with 1 numbers"), "{kind}: {callback:?}");
        let callback = notified.observer.lifecycle(&point, &LifecycleEvent::Shutdown).expect("no fault");
        assert!(callback.proposals.is_empty(), "{kind}");
        assert_eq!(baseline.apply(&["add a 1"]), notified.apply(&["add a 1"]), "{kind}");
        assert_eq!(baseline.replica.applied(), notified.replica.applied(), "{kind}");
    }
}

#[test]
fn trapped_callback_has_no_effect() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add break-lifecycle 1"]);
        let point = host.replica.read_point().expect("no fault");
        let event = LifecycleEvent::LeaderStart { term: 3 };
        let callback = host.observer.lifecycle(&point, &event).expect("no fault");
        assert_eq!(callback.failure.expect("the callback traps").kind, TrapKind::Instruction, "{kind}");
        assert!(callback.proposals.is_empty(), "{kind}");
        assert_eq!(host.get("break-lifecycle"), "1", "{kind}");
        assert_eq!(reply_text(&host.apply_one("add a 1")), "1", "{kind}");
    }
}

#[test]
fn trapped_query_is_charged_the_query_budget() {
    let mut host = Host::new(MachineKind::Memory);
    let mut start = host.start.clone();
    super::harness::set_initial_limits(
        &mut start,
        crate::ports::GroupLimits { fuel_per_query: 50, ..limits() },
    );
    host.replica = crate::Replica::open(start).expect("empty");
    host.observer = host.replica.observer();
    let call = host.query("sum");
    assert_eq!((trap_kind(&call), call.fuel), (Some(TrapKind::OutOfFuel), 50));
    host.append(commands_entry(&["add a 1"]));
}
