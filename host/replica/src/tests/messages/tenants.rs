//! Tests of senders and destinations that are written with a tenant.

use super::{Group, delivery};
use crate::{
    Cause, Command, Delivery, Floor, MessageAction, MessageOutcome, Obstacle, OutcomeKind, Receipt,
    ports::ANSWER_BYTES_MAX,
    tables::{Messages, TableRows},
};
use quorate_types::MachineKind;

fn from(sender: &str, number: u64) -> Delivery {
    Delivery { sender: sender.into(), ..delivery(number, 0, sender) }
}

fn floor(sender: &str, number: u64) -> Floor {
    Floor { sender: sender.into(), number, ..Floor::default() }
}

#[test]
fn senders_with_the_same_name_share_neither_records_nor_floors() {
    let mut group = Group::new(MachineKind::Store);
    group.act(MessageAction::Floor(floor("mall/east", 9)));
    for _ in 0..2 {
        for sender in ["east", "shop/east", "mall/east"] {
            group.act(MessageAction::Deliver(from(sender, 5)));
        }
        group.apply(Command::message(MessageAction::Deliver(from("own/east", 5)), Some(Cause::default())));
        assert_eq!(group.history(), "east shop/east own/east");
        group.restart();
    }
    assert!(group.messages().causes().map(|cause| cause.partner.as_str()).eq(["east"]));
    group.act(MessageAction::Floor(floor("shop/east", 9)));
    group.restart();
    assert_eq!(group.messages().received_count(), 2);
}

#[test]
fn tenant_that_fills_its_inbox_budget_blocks_only_itself() {
    let (mut inbox, rows) = (Messages::default().inbox, &mut TableRows::default());
    let outcome =
        MessageOutcome { kind: OutcomeKind::Reply.into(), payload: vec![0; ANSWER_BYTES_MAX].into() };
    for (sender, count) in [("shop/east", 1_024), ("east", 100), ("mall/east", 100)] {
        (1..=count).for_each(|number| inbox.record(&from(sender, number), b"", outcome.clone(), rows));
    }
    inbox.apply_floor(&floor("shop/at-floor", 2_000), rows);
    for sender in ["shop/east", "shop/north"] {
        assert_eq!(inbox.check(&from(sender, 2_000), b"", 0), Some(Receipt::Blocked(Obstacle::InboxFull)));
    }
    for sender in ["east", "mall/east", "shop/at-floor"] {
        assert_eq!(inbox.check(&from(sender, 2_000), b"", 0), None, "{sender}");
    }
    inbox.apply_floor(&floor("shop/east", 1_000), rows);
    assert_eq!(inbox.check(&from("shop/north", 2_000), b"", 0), None);
}

#[test]
fn copy_in_another_tenant_keeps_only_messages_between_plain_names() {
    let mut group = Group::new(MachineKind::Store);
    for destination in ["bank/west", "endpoint:pay", "west"] {
        group.submit(&format!("send a {destination} 1 1"));
    }
    for sender in ["east", "shop/east"] {
        group.act(MessageAction::Floor(floor(sender, 5)));
        group.act(MessageAction::Deliver(from(sender, 5)));
    }
    let copy = group.messages().for_other_tenant();
    assert!(copy.outbox.is_held());
    assert!(copy.outbox.messages().map(|message| message.is_dropped).eq([true, true, false]));
    assert_eq!(copy.received_count(), 1);
    assert_eq!(copy.inbox.check(&from("shop/east", 4), b"", 0), None);
}
