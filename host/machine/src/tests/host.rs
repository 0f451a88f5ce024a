//! Tests of the `host` interface: group identity, logging, events and random numbers.

use super::kit::{Guest, GuestExt as _, apply, data_segment, expect_reply, expect_trap, position_at, query};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Event, GroupLimits, LogLevel, LogLine, Outcome, TrapKind},
};
use quorate_types::Position;

#[test]
fn plugin_reads_group_id_and_name() {
    let guest = Guest::store().apply(
        "(call $group (i32.const 64))
        (if (i64.ne (i64.load (i32.const 64)) (i64.const 7)) (then unreachable))
        (call $ok (i32.load (i32.const 72)) (i32.load (i32.const 76)))",
    );
    assert_eq!(expect_reply(apply(guest.start().as_mut(), b"")), "acme/orders");
}

#[test]
fn log_lines_keep_their_level() {
    let guest = Guest::store().module(&data_segment(512, "warned")).apply(
        "(call $log (i32.const 3) (i32.const 512) (i32.const 6))
        (call $log (i32.const 0) (i32.const 512) (i32.const 4))
        (call $err (i32.const 0) (i32.const 0))",
    );
    let call = apply(guest.start().as_mut(), b"");
    let line = |level, message: &str| LogLine { level, message: message.into() };
    assert_eq!(call.logs, [line(LogLevel::Warn, "warned"), line(LogLevel::Trace, "warn")]);
    assert_eq!(call.outcome, Outcome::Rejection(Bytes::new()), "a rejection keeps the log");
}

#[test]
fn log_limits_truncate_and_drop_lines() {
    let guest = Guest::store().module(&data_segment(512, "0123456789")).apply(
        "(local.set $i (i32.const 10))
        (loop $again
            (call $log (i32.const 2) (i32.const 512) (i32.const 10))
            (br_if $again (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
        (call $ok (i32.const 0) (i32.const 0))",
    );
    let limits =
        GroupLimits { log_line_bytes_max: 4, log_lines_per_command_max: 3, ..GroupLimits::default() };
    let call = apply(guest.start_with(&limits).as_mut(), b"");
    let lines: Vec<&str> = call.logs.iter().map(|line| line.message.as_str()).collect();
    assert_eq!(lines, ["0123"; 3]);
}

#[test]
fn log_line_control_characters_are_escaped() {
    let guest = Guest::store().module(&data_segment(512, "a\\n\\1b[2Jb")).apply(
        "(call $log (i32.const 2) (i32.const 512) (i32.const 7)) (call $ok (i32.const 0) (i32.const 0))",
    );
    let call = apply(guest.start().as_mut(), b"");
    assert_eq!(call.logs[0].message, "a\\n\\u{1b}[2Jb");
}

#[test]
fn log_lines_written_before_a_trap_are_kept() {
    let guest = Guest::store()
        .module(&data_segment(512, "about to break"))
        .apply("(call $log (i32.const 4) (i32.const 512) (i32.const 14)) unreachable");
    let call = apply(guest.start().as_mut(), b"");
    assert!(expect_trap(&call).1.ends_with("the plugin logged: about to break"), "{call:?}");
    assert_eq!(call.logs[0].message, "about to break");
}

#[test]
fn log_lines_do_not_leak_into_next_call() {
    let guest = Guest::store().module(&data_segment(512, "once")).apply(
        "(if (local.get $len) (then (call $log (i32.const 2) (i32.const 512) (i32.const 4))))
        (call $ok (i32.const 0) (i32.const 0))",
    );
    let mut instance = guest.start();
    assert_eq!(apply(instance.as_mut(), b"x").logs.len(), 1);
    assert_eq!(apply(instance.as_mut(), b"").logs.len(), 0);
}

/// A plugin that emits the command as an event on `topic`. It then traps if the first byte is `!`, rejects if
/// it is `-`, and otherwise replies.
fn emitter() -> Guest {
    Guest::store().module(&data_segment(512, "topic")).apply(
        "(call $emit (i32.const 512) (i32.const 5) (local.get $ptr) (local.get $len))
        (if (i32.eq (i32.load8_u (local.get $ptr)) (i32.const 0x21)) (then unreachable))
        (call $answer (i32.eq (i32.load8_u (local.get $ptr)) (i32.const 0x2d)) (i32.const 0) (i32.const 0))",
    )
}

#[test]
fn events_are_kept_when_the_command_succeeds() {
    let call = apply(emitter().start().as_mut(), b"+payload");
    assert_eq!(call.events, [Event { topic: "topic".into(), payload: "+payload".into() }]);
}

#[test]
fn events_are_discarded_when_the_command_is_rejected_or_traps() {
    let call = apply(emitter().start().as_mut(), b"-payload");
    assert!(matches!(call.outcome, Outcome::Rejection(_)));
    assert_eq!(call.events, []);
    let call = apply(emitter().start().as_mut(), b"!payload");
    expect_trap(&call);
    assert_eq!(call.events, []);
}

#[test]
fn oversized_event_traps() {
    let limits = GroupLimits { event_bytes_max: 8, ..GroupLimits::default() };
    let call = apply(emitter().start_with(&limits).as_mut(), b"+++");
    assert_eq!(call.events.len(), 1, "5 bytes of topic and 3 of payload");
    let call = apply(emitter().start_with(&limits).as_mut(), b"++++");
    assert_eq!(
        expect_trap(&call),
        (
            TrapKind::LimitExceeded,
            "an event is 9 bytes, but the group's limit is 8; raise it with `quorate group set GROUP --limit \
             event_bytes_max=VALUE`"
        )
    );
}

#[test]
fn too_many_events_trap() {
    let limits = GroupLimits { events_per_command_max: 0, ..GroupLimits::default() };
    let call = apply(emitter().start_with(&limits).as_mut(), b"+");
    assert_eq!(expect_trap(&call).0, TrapKind::LimitExceeded);
}

#[test]
fn emit_in_query_traps() {
    let guest = Guest::store().query(
        "(call $emit (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0)) (call $ok (i32.const 0) (i32.const 0))",
    );
    let call = query(guest.start().as_mut(), b"");
    assert_eq!(
        expect_trap(&call),
        (TrapKind::NotAllowed, "host.emit may not be called in query, only in apply")
    );
}

#[test]
fn propose_in_command_traps() {
    let guest = Guest::store()
        .apply("(call $propose (i32.const 0) (i32.const 0)) (call $ok (i32.const 0) (i32.const 0))");
    let call = apply(guest.start().as_mut(), b"");
    assert_eq!(expect_trap(&call).0, TrapKind::NotAllowed);
    assert!(expect_trap(&call).1.contains("only in a lifecycle callback"));
}

/// A plugin that generates one random number per byte of the request, and replies with the last.
fn random_guest() -> Guest {
    let body = "(loop $again (result i64)
            (call $random)
            (local.set $len (i32.sub (local.get $len) (i32.const 1)))
            (if (param i64) (result i64) (local.get $len) (then drop (br $again)) (else)))
        (call $ok_u64)";
    Guest::store().apply(body).query(body)
}

fn nth_random(position: Position, count: usize) -> Bytes {
    let command = Bytes::from(vec![0; count]);
    let (call, _) = random_guest().start().apply(position, &command, Overlay::empty()).expect("no fault");
    expect_reply(call)
}

#[test]
fn random_numbers_are_deterministic() {
    // Golden values: replicas on different releases must agree on them.
    let numbers = [1, 2].map(|count| {
        u64::from_le_bytes(nth_random(position_at(10), count).as_ref().try_into().expect("eight bytes"))
    });
    assert_eq!(numbers, [15_722_212_022_720_613_074, 18_168_463_139_138_816_410]);
    assert_eq!(nth_random(position_at(10), 2), nth_random(position_at(10), 2));
}

#[test]
fn random_numbers_depend_on_log_position() {
    assert_ne!(nth_random(position_at(10), 1), nth_random(position_at(11), 1));
    assert_ne!(nth_random(position_at(10), 1), nth_random(Position { ordinal: 1, ..position_at(10) }, 1));
    assert_ne!(nth_random(position_at(10), 1), nth_random(position_at(10), 2));
}

#[test]
fn each_call_restarts_random_stream() {
    let mut instance = random_guest().start();
    let first = expect_reply(apply(instance.as_mut(), b"x"));
    assert_eq!(expect_reply(apply(instance.as_mut(), b"x")), first, "same position, same stream");
    assert_eq!(
        expect_reply(query(instance.as_mut(), b"x")),
        first,
        "a query uses the stream of the last applied position"
    );
}
