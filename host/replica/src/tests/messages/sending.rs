//! Tests of sending, answers and back pressure.

use super::{Group, KINDS, SendingPlugin};
use crate::{
    EntryBody, MessageAction, MessageAnswer, Order, OutcomeKind, Receipt,
    ports::{GroupLimits, Outcome},
    tables::{DESTINATIONS_MAX, RetentionRefusal, Tables},
};
use bytes::Bytes;
use quorate_types::{Bounds, MachineKind, Partitioning, RangeState};

/// Sends a little more than 1 MiB, as the outbox counts it.
const SEND_MEBIBYTE: &str = "send a west 16 65500";

impl Group {
    fn numbers(&self) -> Vec<u64> {
        self.messages().outbox.pending("west").map(|message| message.number).collect()
    }

    fn oldest_answer(&self, kind: OutcomeKind) -> MessageAction {
        let oldest = self.messages().outbox.pending("west").next().unwrap().clone();
        MessageAction::Answer(MessageAnswer {
            destination: oldest.sent.destination,
            number: oldest.number,
            origin: oldest.sent.origin,
            tag: oldest.sent.tag,
            kind: kind.into(),
            payload: Bytes::new(),
        })
    }

    /// Returns the number of timers that fired.
    fn fire(&mut self) -> usize {
        self.time_ms += 1_000;
        self.host.append(EntryBody::Timers { time_ms: self.time_ms }).unwrap().commands.len()
    }
}

#[test]
fn only_successful_calls_send_and_each_message_is_answered_once() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        for command in ["send a west 1 1 tag", "reject a west 1 1 tag", "send a west 1 1"] {
            group.submit(command);
            group.host.drop_instances();
        }
        group.restart();
        assert_eq!(group.numbers(), [1_000_000, 1_000_001]);
        let answer = group.oldest_answer(OutcomeKind::Trapped);
        group.act(answer.clone());
        assert_eq!(group.act(answer), Receipt::Done);
        assert_eq!(group.act(group.oldest_answer(OutcomeKind::Reply)), Receipt::Done, "it has no tag");
        assert_eq!(group.history(), "send send trapped");
        group.restart();
        assert_eq!((group.messages().bytes(), group.messages().outbox.floor("west")), (0, 1_000_002));
    }
}

#[test]
fn message_stays_pending_after_a_failed_answer_until_it_is_dropped() {
    for (kind, tag) in KINDS.into_iter().flat_map(|kind| [(kind, "fail"), (kind, "send")]) {
        let mut group = Group::new(kind);
        group.submit(&format!("send a west 1 1 {tag}"));
        group.act(group.oldest_answer(OutcomeKind::Reply));
        assert_eq!(group.numbers(), [1_000_000]);
        assert_eq!(group.host.replica.applied().poison.traps_in_a_row, 0);
        group.act(MessageAction::Drop("west".into()));
        group.act(group.oldest_answer(OutcomeKind::Unknown));
        assert!(group.messages().outbox.is_empty());
        assert_eq!(group.history(), "send");
    }
}

#[test]
fn invalid_message_traps_and_changes_nothing() {
    let range = RangeState::new(Partitioning::Ordered, Bounds { start: Bytes::new(), end: Some("m".into()) });
    for kind in KINDS {
        let mut group = Group::open(SendingPlugin { kind, has_answers: false }, Some(range.clone()));
        for (command, expected) in [
            ("send z west 1 1", "does not own"),
            ("send a acme/west/1 1 1", "TENANT/GROUP"),
            ("send a west:7 1 1", "invalid name"),
            ("send a west 1 65537", "command is 65537 bytes"),
            ("send a west 257 1", "257 messages"),
            ("send a west 17 65500", "17 messages"),
            ("send a west 1 1 tag", "does not export `answers`"),
        ] {
            let Outcome::Trapped(trap) = group.submit(command) else { panic!("{command} did not trap") };
            assert!(trap.message.contains(expected), "{trap}");
        }
        assert_eq!((group.history(), group.messages().bytes()), (String::new(), 0));
    }
}

#[test]
fn backlog_refuses_clients_first_then_messages_and_finally_holds_timers() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        let outcomes = [(); 3].map(|()| group.submit(SEND_MEBIBYTE) == RetentionRefusal::OutboxFull.into());
        assert_eq!(outcomes, [false, false, true]);
        assert!(matches!(group.submit("send a north 1 1"), Outcome::Reply(_)), "another backlog has room");
        let refused = Receipt::from(OutcomeKind::Refused);
        assert_eq!(
            [1, 2, 3].map(|number| group.deliver(number, 0, SEND_MEBIBYTE) == refused),
            [false, false, true]
        );
        assert_eq!(group.history(), "send send send send send");

        let fired = [(); 13].map(|()| {
            group.submit("arm");
            group.fire()
        });
        assert_eq!((fired.iter().sum::<usize>(), fired[12]), (12, 0));
        assert!(group.host.replica.applied().holds_timers(&GroupLimits::default()));
        group.act(MessageAction::Drop("west".into()));
        assert_eq!(group.fire(), 1);
        assert_eq!(group.deliver(3, 0, SEND_MEBIBYTE), refused, "a refusal is final");
    }
}

#[test]
fn number_of_destinations_is_limited() {
    let mut group = Group::new(MachineKind::Memory);
    let refused = (0..DESTINATIONS_MAX)
        .find(|number| group.submit(&format!("send a g{number} 1 1")) == RetentionRefusal::OutboxFull.into());
    assert_eq!(refused, Some(DESTINATIONS_MAX / 2));
}

#[test]
fn export_carries_messages_and_a_fork_drops_them() {
    let mut group = Group::new(MachineKind::Store);
    group.deliver(1, 0, "send a west 2 1 tag");
    let import = |bytes| Tables::import(bytes, 1_000, &GroupLimits::default());
    let exported = group.host.replica.applied().tables.export(true);
    assert_eq!(&import(exported.clone()).unwrap().messages, group.messages());

    let mut damaged = exported.to_vec();
    let name = damaged.windows(4).position(|window| window == b"west").unwrap();
    damaged[name] = b'b';
    assert!(import(damaged.into()).is_err(), "a row's key must match its value");

    let fork = group.messages().for_fork();
    assert_eq!((fork.outbox.is_held(), fork.received_count()), (true, 0));
    assert_eq!(fork.outbox.pending("west").filter(|message| message.is_dropped).count(), 2);
}

#[test]
fn full_group_logs_outcomes_and_limits_new_messages_from_level_18() {
    for covers_messages in [false, true] {
        let mut group = Group::new(MachineKind::Store);
        group.submit("send a west 1 1000 tag");
        group.submit("arm");
        group
            .host
            .append(EntryBody::Order { time_ms: 1_000, order: Order::Full { bytes: 0, covers_messages } })
            .unwrap();
        // The timer's messages use up the reserve, if they count.
        assert_eq!(group.fire(), 1);
        group.restart();
        assert_eq!(group.submit("send a west 1 1") == Outcome::Full, covers_messages);
        group.act(group.oldest_answer(OutcomeKind::Reply));
        assert!(group.history().ends_with("reply"), "the outcome is smaller than its message");
    }
}

#[test]
fn clients_cannot_fill_the_outbox_of_a_full_group() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        group.submit("arm");
        group
            .host
            .append(EntryBody::Order {
                time_ms: 1_000,
                order: Order::Full { bytes: 0, covers_messages: true },
            })
            .unwrap();
        assert_eq!((0..20).position(|_| group.submit("send a west 1 65500") == Outcome::Full), Some(4));
    }
}
