//! Tests of misbehaving plugins, and of the diagnostics that authors and operators see.

use crate::replica::{TestReplica, rejection, reply, trap};
use quorate_replica::CheckpointResult;
use quorate_replica::ports::{GroupLimits, LifecycleEvent, LogLevel, TrapKind};

const FAULTY: &str = "tests/support/plugins/faulty";

#[test]
fn panic_message_is_logged() {
    let mut faulty = TestReplica::start(FAULTY);
    let call = faulty.apply("panic all is lost");
    trap(&call);
    assert_eq!(call.logs.len(), 1);
    assert_eq!(call.logs[0].level, LogLevel::Error);
    let message = &call.logs[0].message;
    assert!(message.starts_with("panicked at faulty/src/fault.rs:"), "{message}");
    assert!(message.ends_with(": all is lost"), "{message}");
}

#[test]
fn each_fault_traps_with_its_kind_and_leaves_state_unchanged() {
    let limits = GroupLimits { fuel_per_command: 20_000_000, ..GroupLimits::default() };
    let mut faulty = TestReplica::start_with(FAULTY, limits);
    assert_eq!(reply(&faulty.apply("set before")), "ok");
    for (command, kind) in [
        ("set-and after trap", TrapKind::Instruction),
        ("set-and after panic oh", TrapKind::Instruction),
        ("set-and after spin", TrapKind::OutOfFuel),
        ("set-and after allocate 2000000000", TrapKind::OutOfMemory),
    ] {
        assert_eq!(trap(&faulty.apply(command)).kind, kind, "{command}");
        assert_eq!(reply(&faulty.query("get")), "before", "{command}");
    }
    trap(&faulty.apply("recurse"));
    trap(&faulty.apply("huge-reply 100000000"));
    assert_eq!(reply(&faulty.apply("set-and after log 3")), "3");
    assert_eq!(reply(&faulty.query("get")), "after");
}

#[test]
fn replica_keeps_working_after_query_traps() {
    let mut faulty = TestReplica::start(FAULTY);
    faulty.apply("set text");
    for request in ["trap", "spin", "recurse", "panic oh", "allocate 2000000000"] {
        trap(&faulty.query(request));
        assert_eq!(reply(&faulty.query("get")), "text", "{request}");
    }
}

#[test]
fn host_functions_work_through_the_sdk() {
    let mut faulty = TestReplica::start(FAULTY);
    assert_eq!(reply(&faulty.apply("group")), "7 acme/seven");
    let calls = faulty.apply_entry(["position", "time", "position", "random", "random"]);
    assert_eq!(reply(&calls[0]), "3 0");
    assert_eq!(reply(&calls[1]), "1002");
    assert_eq!(reply(&calls[2]), "3 2");
    assert_ne!(reply(&calls[3]), reply(&calls[4]));
    let call = faulty.apply("emit topic a payload");
    assert_eq!((&*call.events[0].topic, &call.events[0].payload[..]), ("topic", &b"a payload"[..]));
}

#[test]
fn lifecycle_callbacks_change_query_instance_but_not_replicated_state() {
    let mut faulty = TestReplica::start(FAULTY);
    faulty.run_callback(&LifecycleEvent::LeaderStart { term: 2 });
    faulty.run_callback(&LifecycleEvent::LeaderStop { term: 2 });
    faulty.run_callback(&LifecycleEvent::Shutdown);
    assert_eq!(reply(&faulty.query("lifecycle")), "leader-start 2\nleader-stop 2\nshutdown");
    assert_eq!(reply(&faulty.query("noted")), "");
}

#[test]
fn trapping_callback_does_not_affect_the_replica() {
    let mut faulty = TestReplica::start(FAULTY);
    faulty.apply("on-leader-start trap");
    faulty.apply("set text");
    let callback = faulty.run_callback(&LifecycleEvent::LeaderStart { term: 2 });
    assert_eq!(callback.failure.unwrap().kind, TrapKind::Instruction);
    assert_eq!(reply(&faulty.query("get")), "text");
    assert_eq!(reply(&faulty.apply("set more")), "ok");
}

#[test]
fn failed_checkpoint_reports_reason_and_group_continues() {
    let mut faulty = TestReplica::start(FAULTY);
    faulty.apply("set text");
    faulty.apply("on-save reject no room");
    let CheckpointResult::Failed(failure) = faulty.checkpoint() else { panic!("the checkpoint should fail") };
    assert!(failure.to_string().contains("no room"), "{failure}");
    assert_eq!(reply(&faulty.query("get")), "text");
    assert!(rejection(&faulty.apply("dance")).starts_with("unknown `dance`"));
}
