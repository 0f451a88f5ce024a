//! Tests of deduplication, ordering, floors and the inbox's limits.

use super::{Group, KINDS, delivery};
use crate::{
    Delivery, Floor, MessageAction, MessageOutcome, Obstacle, OutcomeKind, Random, Receipt,
    ports::{ANSWER_BYTES_MAX, Outcome},
    tables::{Messages, TableRows},
};
use bytes::Bytes;
use quorate_types::MachineKind;

fn reply(text: &'static str) -> Receipt {
    Outcome::Reply(text.into()).receipt()
}

fn floor(sender: &str, number: u64) -> Floor {
    Floor { sender: sender.into(), start: Bytes::new(), end: None, number }
}

#[test]
fn messages_run_once_and_in_order() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        assert_eq!(group.deliver(7, 5, "second"), Receipt::Blocked(Obstacle::OutOfOrder));
        for _ in 0..2 {
            assert_eq!(group.deliver(5, 0, "first"), reply("first"));
            assert_eq!(group.deliver(7, 5, "second"), reply("second"));
            assert_eq!(group.history(), "first second");
            group.restart();
        }
        assert_eq!(group.deliver(6, 0, "overtaken"), OutcomeKind::Unknown.into());
        assert_eq!(group.deliver(7, 0, "different"), OutcomeKind::Unknown.into());
        group.act(MessageAction::Floor(floor("east", 8)));
        group.restart();
        assert_eq!(group.messages().received_count(), 0);
        assert_eq!(group.deliver(7, 0, "second"), OutcomeKind::Unknown.into());
        assert_eq!(group.deliver(9, 7, "third"), reply("third"));
        assert_eq!(group.history(), "first second third");
    }
}

#[test]
fn long_reply_is_omitted() {
    let mut group = Group::new(MachineKind::Store);
    let Receipt::Outcome(longest) = group.deliver(1, 0, "reply 32768") else { panic!("not run") };
    assert_eq!((longest.kind(), longest.payload.len()), (OutcomeKind::Reply, ANSWER_BYTES_MAX));
    for _ in 0..2 {
        assert_eq!(group.deliver(2, 0, "reply 32769"), OutcomeKind::LongReply.into());
    }
}

#[test]
fn expired_message_does_not_run_again_after_its_record_is_removed() {
    let mut group = Group::new(MachineKind::Store);
    group.act(MessageAction::Floor(floor("east", 1_000_000)));
    group.deliver(1_000_000, 0, "old");
    for (days, expected, rows) in [(29, reply("old"), 3), (31, OutcomeKind::Unknown.into(), 1)] {
        group.time_ms = days * 24 * 3_600_000;
        group.act(MessageAction::Floor(floor("north", group.time_ms * 1_000)));
        assert_eq!(group.host.replica.applied().tables.rows().len(), rows);
        assert_eq!(group.deliver(1_000_000, 0, "old"), expected);
    }
}

#[test]
fn full_inbox_admits_the_message_at_the_floor_and_other_senders() {
    let (mut inbox, rows) = (Messages::default().inbox, &mut TableRows::default());
    let outcome =
        MessageOutcome { kind: OutcomeKind::Reply.into(), payload: vec![0; ANSWER_BYTES_MAX].into() };
    inbox.apply_floor(&floor("east", 5), rows);
    (10..1_034).for_each(|number| inbox.record(&delivery(number, 0, ""), b"busy", outcome.clone(), rows));
    assert_eq!(inbox.check(&delivery(2_000, 0, ""), b"", 0), Some(Receipt::Blocked(Obstacle::InboxFull)));
    assert_eq!(inbox.check(&delivery(5, 0, ""), b"", 0), None);
    assert_eq!(inbox.check(&Delivery { sender: "north".into(), ..delivery(2_000, 0, "") }, b"", 0), None);
    inbox.apply_floor(&floor("east", 1_000), rows);
    assert_eq!(inbox.check(&delivery(2_000, 0, ""), b"", 0), None);
}

#[test]
fn overlapping_floors_agree_with_one_number_per_origin() {
    const ORIGINS: [&[u8]; 7] = [b"", b"\0", b"\0\0", b"a", b"a\0", b"a\xff", b"b"];
    const RECORDED: u64 = 4;
    let from = |origin: &'static [u8], number| Delivery { origin: origin.into(), ..delivery(number, 0, "") };
    for seed in 0..100 {
        let mut random = Random::new(seed);
        let (mut messages, rows, mut expected) = (Messages::default(), &mut TableRows::default(), [0; 7]);
        for origin in ORIGINS {
            messages.inbox.record(&from(origin, RECORDED), b"other", MessageOutcome::default(), rows);
        }
        for _ in 0..8 {
            let [start, end] = [7, 8].map(|bound| random.below_usize(bound));
            let raised = Floor {
                start: ORIGINS[start].into(),
                end: ORIGINS.get(end).map(|end| Bytes::from_static(end)),
                ..floor("east", random.below(8))
            };
            messages.inbox.apply_floor(&raised, rows);
            (start..end).for_each(|origin| expected[origin] = raised.number.max(expected[origin]));
            let lowest_admitted =
                |origin| (1..9).find(|number| messages.inbox.check(&from(origin, *number), b"", 0).is_none());
            assert_eq!(ORIGINS.map(lowest_admitted), expected.map(|floor| Some(floor.max(1))), "seed {seed}");
            assert_eq!(
                messages.received_count(),
                expected.iter().filter(|floor| **floor <= RECORDED).count()
            );
        }
    }
}
