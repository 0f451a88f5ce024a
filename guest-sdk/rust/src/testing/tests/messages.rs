//! Tests of sending and answering messages in both harnesses.

use crate::testing::{MemoryHarness, StoreHarness};
use crate::{
    Answer, Bounds, Context, Host, MemoryAnswers, MemoryMachine, Message, MessageOutcome, Rejection, Reply,
    SnapshotReader, SnapshotWriter, Store, StoreAnswers, StoreMachine, StoreView,
};
use std::io;

fn message() -> Message {
    Message { origin: "ada".into(), to: "stock".into(), tag: "7".into(), ..Message::default() }
}

/// Sends a message, and then misbehaves as the command says.
fn send(context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
    context.send(&message());
    match command {
        b"reject" => return Err("no".into()),
        b"invalid" => context.send(&Message::default()),
        b"many" => (0..256).for_each(|_| context.send(&message())),
        b"large" => (0..16).for_each(|_| context.send(&Message { command: vec![0; 64 << 10], ..message() })),
        _ => {}
    }
    Ok(Reply::empty())
}

/// Emits the tag and sets a timer. Tries to send a refused message again.
fn handle(context: &Context, answer: &Answer) {
    context.set_event_key(&answer.origin);
    context.emit("answered", &answer.tag);
    context.set_timer(1, u64::MAX);
    if answer.outcome == MessageOutcome::Refused {
        context.send(&message());
    }
}

#[derive(Default)]
struct Sender;

impl StoreMachine for Sender {
    fn apply(&self, context: &Context, _: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        send(context, command)
    }

    fn query(&self, _: &Host, _: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }
}

impl StoreAnswers for Sender {
    fn answered(&self, context: &Context, store: &mut Store, answer: &Answer) -> Result<(), Rejection> {
        store.put(&answer.origin, &answer.tag);
        handle(context, answer);
        Ok(())
    }
}

impl MemoryMachine for Sender {
    fn new() -> Self {
        Self
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        send(context, command)
    }

    fn query(&self, _: &Host, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }

    fn save(&self, _: &mut SnapshotWriter) -> io::Result<()> {
        Ok(())
    }

    fn load(_: &mut SnapshotReader) -> io::Result<Self> {
        Ok(Self)
    }
}

impl MemoryAnswers for Sender {
    fn answered(&mut self, context: &Context, answer: &Answer) -> Result<(), Rejection> {
        handle(context, answer);
        Ok(())
    }
}

crate::export_store_machine!(Sender, answers);
crate::export_memory_machine!(Sender, answers);

macro_rules! in_both_harnesses {
    (|$harness:ident| $body:block) => {
        let mut $harness = StoreHarness::<Sender>::new();
        $body
        let mut $harness = MemoryHarness::<Sender>::new();
        $body
    };
}

#[test]
fn only_successful_calls_send() {
    in_both_harnesses!(|harness| {
        drop(harness.apply_entry([""; 300]));
        harness.apply("reject").rejection();
        for (command, problem) in [("invalid", "TENANT/NAME"), ("many", "256"), ("large", "in total")] {
            assert!(harness.apply(command).panic_message().contains(problem), "{command}");
        }
        assert_eq!(harness.take_messages(), vec![message(); 300]);
        assert_eq!(harness.take_messages(), []);
    });
}

#[test]
fn answer_handler_can_emit_and_set_timers_but_cannot_send() {
    in_both_harnesses!(|harness| {
        assert!(harness.answer(&message(), MessageOutcome::Refused).panic_message().contains("can send"));
        assert!(harness.events().is_empty() && harness.timers().is_empty());
        harness.answer(&message(), MessageOutcome::Unknown).reply();
        let event = &harness.events()[0];
        assert_eq!((harness.event_key(event), &event.payload[..]), (Some(&b"ada"[..]), &b"7"[..]));
        assert_eq!(harness.timers(), [(1, u64::MAX)]);
    });
}

#[test]
fn sending_from_a_key_of_another_range_traps() {
    let mut harness = StoreHarness::<Sender>::new().in_range(Bounds { start: "m".into(), end: None });
    assert!(harness.apply("").panic_message().contains("another range"));
}

#[test]
fn validation_enforces_the_limits_of_the_contract() {
    for excess in [0, 1] {
        for message in [
            Message { origin: vec![0; 4096 + excess], ..message() },
            Message { to: "a".repeat(63 + excess), ..message() },
            Message { key: vec![0; 4096 + excess], ..message() },
            Message { command: vec![0; 65_536 + excess], ..message() },
            Message { tag: vec![0; 4096 + excess], ..message() },
        ] {
            assert_eq!(message.validate().is_ok(), excess == 0);
        }
    }
    let valid = ["a-1", "acme/stock", "endpoint:pay"];
    let invalid = ["", "Stock", "-a", "a-", "/a", "a/", "a/b/c", "endpoint:", "endpoint:a/b", "group:a"];
    for to in valid.into_iter().chain(invalid) {
        assert_eq!(Message { to: to.into(), ..message() }.validate().is_ok(), valid.contains(&to), "{to}");
    }
}
