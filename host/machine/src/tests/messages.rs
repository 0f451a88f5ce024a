//! Tests of sending messages, and of receiving their outcomes.

use super::kit::{Guest, GuestExt as _, apply, expect_trap, group, position_at, query, small_config, wat};
use crate::{Engine, PluginLimits, PluginRefusal, check::check};
use bytes::Bytes;
use quorate_replica::{
    MessageAnswer, OutcomeKind, Overlay,
    ports::{Call, GroupLimits, Instance, Plugin, SentMessage, TrapKind},
};
use std::io;

const OK: &str = "(call $ok (i32.const 0) (i32.const 0))";
const REJECT: &str = "(call $err (i32.const 0) (i32.const 0))";
const SMALL: [u32; 5] = [1, 2, 3, 4, 5];

/// Returns WAT that sends a message whose fields have these lengths. Each is a prefix of the data of `sender`.
fn send(lengths: [u32; 5]) -> String {
    format!(
        "(call $send {})",
        lengths.map(|length| format!("(i32.const 512) (i32.const {length})")).join(" ")
    )
}

fn sender(guest: Guest) -> Guest {
    guest.outbox().pages(2).module(r#"(data (i32.const 512) "acme/stock")"#)
}

fn send_repeatedly(lengths: [u32; 5], count: usize) -> Call {
    apply(sender(Guest::store()).apply(&(send(lengths).repeat(count) + OK)).start().as_mut(), b"")
}

fn answer(instance: &mut dyn Instance, kind: OutcomeKind) -> (Call, Overlay) {
    let (origin, tag, payload) = ("ada".into(), "tag".into(), "payload".into());
    let answer = MessageAnswer { origin, tag, kind: kind.into(), payload, ..MessageAnswer::default() };
    instance.answered(position_at(10), &answer, Overlay::empty()).expect("no fault")
}

#[test]
fn commands_and_timers_send_messages() {
    let expected = [SentMessage {
        origin: "a".into(),
        destination: "ac".into(),
        key: "acm".into(),
        command: "acme".into(),
        tag: "acme/".into(),
    }];
    let body = send(SMALL) + OK;
    for guest in [Guest::store(), Guest::memory()] {
        let mut instance = sender(guest).apply(&body).timers(&body).start();
        let sent = apply(instance.as_mut(), b"").messages;
        assert_eq!(sent, expected);
        let SentMessage { origin, key, command, tag, .. } = &sent[0];
        assert!([origin, key, command, tag].into_iter().all(Bytes::is_unique), "a field shares its buffer");
        let (fired, _) = instance.fired(position_at(11), 1, Overlay::empty()).expect("no fault");
        assert_eq!(fired.messages, expected);
    }
}

#[test]
fn rejection_and_trap_discard_messages() {
    for ending in [REJECT, "unreachable"] {
        let guest = sender(Guest::store()).apply(&(send(SMALL) + ending));
        assert!(apply(guest.start().as_mut(), b"").messages.is_empty());
    }
}

#[test]
fn sending_costs_a_fixed_amount_of_fuel_plus_one_per_byte() {
    const INSTRUCTIONS: u64 = 11;
    assert_eq!(send_repeatedly(SMALL, 2).fuel - send_repeatedly(SMALL, 1).fuel, INSTRUCTIONS + 1_100 + 15);
}

#[test]
fn messages_may_reach_each_limit_but_not_exceed_it() {
    for (lengths, count) in [([4096, 10, 4096, 65_536, 4096], 1), (SMALL, 256), ([0, 1, 0, 65_535, 0], 16)] {
        assert_eq!(send_repeatedly(lengths, count).messages.len(), count);
    }
    for (lengths, count, problem) in [
        ([4097, 1, 0, 0, 0], 1, "origin is 4097 bytes"),
        ([0, 5, 0, 0, 0], 1, "TENANT/GROUP"),
        ([0, 1, 4097, 0, 0], 1, "key is 4097 bytes"),
        ([0, 1, 0, 65_537, 0], 1, "command is 65537 bytes"),
        ([0, 1, 0, 0, 4097], 1, "tag is 4097 bytes"),
        (SMALL, 257, "257 messages"),
        ([0, 1, 0, 65_536, 0], 16, "of 1048592 bytes"),
    ] {
        let call = send_repeatedly(lengths, count);
        let (kind, message) = expect_trap(&call);
        assert!(kind == TrapKind::LimitExceeded && message.contains(problem), "{problem}: {message}");
    }
}

#[test]
fn sending_outside_commands_and_timers_traps() {
    let body = send(SMALL) + OK;
    let guest = sender(Guest::store()).query(&body).answers(&body).resharding(OK, &body);
    let adopted = guest.start().adopt(position_at(10), Box::new(io::empty()), Overlay::empty());
    let queried = query(guest.start().as_mut(), b"");
    let (answered, _) = answer(guest.start().as_mut(), OutcomeKind::Reply);
    for (phase, call) in [("adopt", adopted.expect("no fault").0), ("query", queried), ("answered", answered)]
    {
        let expected =
            format!("outbox.send may not be called in {phase}, only in apply and when a timer fires");
        assert_eq!(expect_trap(&call), (TrapKind::NotAllowed, expected.as_str()));
    }
}

#[test]
fn answer_handler_receives_each_outcome_and_can_emit_write_and_set_timers() {
    use OutcomeKind::{LongReply, Refused, Rejection, Reply, Trapped, Unknown};
    let guest = Guest::store().answers(&format!(
        "(call $emit (local.get $origin) (local.get $origin_len) (local.get $ptr) (local.get $len))
        (call $emit (local.get $tag) (local.get $tag_len) (i32.const 0) (i32.const 0))
        (call $put (local.get $tag) (local.get $tag_len) (i32.const 0) (i32.const 0))
        (call $set-timer (local.get $index) (local.get $time))
        (call $cancel-timer (i64.extend_i32_u (local.get $outcome))) {OK}"
    ));
    let engine = Engine::new(&small_config()).expect("the engine starts");
    let plugin = engine.compile(&guest.bytes()).expect("it compiles");
    for (number, kind) in (0..).zip([Unknown, Reply, LongReply, Rejection, Trapped, Refused]) {
        let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("it starts");
        let (call, mut overlay) = answer(instance.as_mut(), kind);
        let events: Vec<_> = call.events.iter().map(|event| (&*event.topic, &event.payload[..])).collect();
        assert_eq!(events, [("ada", &b"payload"[..]), ("tag", &b""[..])]);
        assert_eq!(call.timers, [(number, None), (10, Some(1_000))].into());
        overlay.commit_command();
        assert_eq!(overlay.into_changes().keys.len(), 1);
    }
    #[cfg(target_os = "linux")]
    assert_eq!(engine.instance_stats().reused, 5, "the instance is rewound after each answer");
}

#[test]
fn answer_to_a_plugin_that_cannot_start_is_a_trap() {
    let limits = GroupLimits { memory_bytes_max: 65_536, ..GroupLimits::default() };
    let mut instance = Guest::memory().answers(OK).pages(2).start_with(&limits);
    let (call, _) = answer(instance.as_mut(), OutcomeKind::Reply);
    assert!(expect_trap(&call).1.contains("failed to start"));
}

#[test]
fn check_detects_each_interface_and_refuses_other_outcomes() {
    for (guest, expected) in
        [(Guest::store().outbox(), (true, false)), (Guest::store().answers(OK), (false, true))]
    {
        let plugin = guest.compile();
        assert_eq!((plugin.checked().imports_outbox, plugin.has_answers()), expected);
    }
    let reordered = Guest::store().answers(OK).text().replace(r#""unknown" "reply""#, r#""reply" "unknown""#);
    assert!(matches!(
        check(&wat(&reordered), &PluginLimits::default()),
        Err(PluginRefusal::WrongType { .. })
    ));
}
