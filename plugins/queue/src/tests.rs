//! Tests of delivery, visibility timeouts, delays and dead letters, and helpers for the other test modules.

use super::*;
use quorate_guest::testing::StoreHarness;

mod model;
mod resharding;

type Harness = StoreHarness<Queue>;

/// The first message ID that is issued at the harness's start time.
const FIRST_ID: u64 = 1_720_000_000_000_000;
const SECOND_ID: u64 = FIRST_ID + 1;
const RECEIPT: u64 = receipt(0, 1);
const SECOND_RECEIPT: u64 = receipt(1000, 2);
const DELAYED_RECEIPT: u64 = receipt(500, 1);
const REVIVED_RECEIPT: u64 = receipt(2000, 1);

const fn receipt(elapsed_ms: u64, deliveries: u64) -> u64 {
    FIRST_ID + elapsed_ms * 1000 + deliveries
}

fn queue() -> Harness {
    StoreHarness::new()
}

fn events(queue: &Harness) -> Vec<String> {
    let events = queue.events().iter();
    events.map(|event| format!("{} {}", event.topic, event.payload.escape_ascii())).collect()
}

#[test]
fn acknowledged_messages_are_delivered_once_in_order() {
    let mut queue = queue();
    assert_eq!(queue.apply("dequeue jobs").reply_text(), "", "the queue is empty");
    assert_eq!(queue.apply("enqueue jobs \"first job\"").reply_text(), FIRST_ID.to_string());
    assert_eq!(queue.apply("enqueue jobs second").reply_text(), SECOND_ID.to_string());
    assert_eq!(queue.apply("enqueue other third").reply_text(), FIRST_ID.to_string());
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{FIRST_ID} {RECEIPT} \"first job\""));
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{SECOND_ID} {RECEIPT} second"));
    assert_eq!(queue.apply("dequeue jobs").reply_text(), "");
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 0 hidden 2 dead 0");
    assert_eq!(queue.apply(format!("ack jobs {FIRST_ID} {RECEIPT}")).reply_text(), "ok");
    assert_eq!(queue.apply(format!("ack jobs {SECOND_ID} {RECEIPT}")).reply_text(), "ok");
    assert!(
        queue
            .apply(format!("ack jobs {FIRST_ID} {RECEIPT}"))
            .rejection_text()
            .contains("has ended, or never began")
    );
    assert_eq!(
        queue.query("queues").reply_text(),
        "jobs ready 0 hidden 0 dead 0\nother ready 1 hidden 0 dead 0"
    );
    queue.advance_ms(60_000);
    let _ = queue.fire_timers();
    assert!(queue.timers().is_empty(), "no deadline remains");
    assert_eq!(events(&queue), ["ready jobs", "ready jobs", "ready other"]);
}

#[test]
fn timer_requeues_unacknowledged_message() {
    let mut queue = queue();
    let start = queue.position().time_ms;
    let _ = queue.apply("enqueue jobs a");
    let _ = queue.apply("dequeue jobs 1000");
    assert_eq!(queue.timers(), [(0, start + 1000)]);
    queue.advance_ms(1000);
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 0 hidden 1 dead 0");
    assert_eq!(queue.fire_timers().len(), 1);
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 1 hidden 0 dead 0");
    assert_eq!(events(&queue), ["ready jobs", "ready jobs"], "waiting consumers are notified");
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{FIRST_ID} {SECOND_RECEIPT} a"));
    let stale_ack = queue.apply(format!("ack jobs {FIRST_ID} {RECEIPT}")).rejection_text();
    assert_eq!(
        stale_ack,
        format!("delivery {RECEIPT} of message {FIRST_ID} of jobs has ended, or never began")
    );
    assert_eq!(queue.apply(format!("ack jobs {FIRST_ID} {SECOND_RECEIPT}")).reply_text(), "ok");
}

#[test]
fn delivery_expires_even_before_timer_fires() {
    let mut queue = queue();
    let _ = queue.apply("enqueue jobs a");
    let _ = queue.apply("dequeue jobs 1000");
    queue.advance_ms(1000);
    for command in [
        format!("ack jobs {FIRST_ID} {RECEIPT}"),
        format!("extend jobs {FIRST_ID} {RECEIPT} 1000"),
        format!("return jobs {FIRST_ID} {RECEIPT}"),
    ] {
        assert!(queue.apply(&command).rejection_text().contains("has ended"), "{command}");
    }
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{FIRST_ID} {SECOND_RECEIPT} a"));
    assert!(queue.fire_timers().is_empty());
}

#[test]
fn delivered_message_can_have_its_timeout_extended_and_be_returned_to_the_queue() {
    let mut queue = queue();
    let start = queue.position().time_ms;
    let _ = (queue.apply("enqueue jobs a"), queue.apply("enqueue jobs b"));
    let _ = queue.apply("dequeue jobs 1000");
    queue.advance_ms(900);
    assert_eq!(
        queue.apply(format!("extend jobs {FIRST_ID} {RECEIPT} 1000")).reply_text(),
        (start + 1900).to_string()
    );
    queue.advance_ms(900);
    let _ = queue.fire_timers();
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 1 hidden 1 dead 0");
    assert_eq!(queue.apply(format!("return jobs {FIRST_ID} {RECEIPT}")).reply_text(), "ok");
    assert_eq!(
        queue.query("peek jobs").reply_text(),
        format!("{FIRST_ID} 1 a\n{SECOND_ID} 0 b"),
        "a returned message keeps its place in the queue"
    );
}

#[test]
fn delayed_message_is_delivered_after_its_delay() {
    let mut queue = queue();
    assert_eq!(queue.apply("enqueue jobs later 500").reply_text(), FIRST_ID.to_string());
    assert_eq!(queue.apply("enqueue jobs now").reply_text(), SECOND_ID.to_string());
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{SECOND_ID} {RECEIPT} now"));
    assert_eq!(queue.apply("dequeue jobs").reply_text(), "");
    queue.advance_ms(500);
    let _ = queue.fire_timers();
    assert_eq!(queue.apply("dequeue jobs").reply_text(), format!("{FIRST_ID} {DELAYED_RECEIPT} later"));
}

#[test]
fn dead_letters_can_be_revived_or_discarded() {
    let mut queue = queue();
    assert_eq!(queue.apply("configure jobs 2 1000").reply_text(), "ok");
    let _ = (queue.apply("enqueue jobs a"), queue.apply("enqueue jobs b"));
    for _ in 0..2 {
        let _ = (queue.apply("dequeue jobs"), queue.apply("dequeue jobs"));
        queue.advance_ms(1000);
        let _ = queue.fire_timers();
    }
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 0 hidden 0 dead 2");
    assert_eq!(queue.query("dead jobs").reply_text(), format!("{FIRST_ID} 2 a\n{SECOND_ID} 2 b"));
    assert_eq!(events(&queue)[4..], [format!("dead jobs {FIRST_ID}"), format!("dead jobs {SECOND_ID}")]);
    assert_eq!(queue.apply("dequeue jobs").reply_text(), "");
    assert_eq!(queue.apply(format!("revive jobs {FIRST_ID}")).reply_text(), "ok");
    assert_eq!(queue.apply(format!("forget jobs {SECOND_ID}")).reply_text(), "ok");
    assert_eq!(
        queue.apply(format!("forget jobs {SECOND_ID}")).rejection_text(),
        format!("message {SECOND_ID} of jobs is not a dead letter")
    );
    assert_eq!(
        queue.apply("dequeue jobs").reply_text(),
        format!("{FIRST_ID} {REVIVED_RECEIPT} a"),
        "the delivery count was reset"
    );
    assert_eq!(queue.apply(format!("ack jobs {FIRST_ID} {REVIVED_RECEIPT}")).reply_text(), "ok");
    assert_eq!(queue.pairs().len(), 2, "only the queue record and the clock should remain");
}

#[test]
fn mass_requeue_stays_within_event_limit() {
    let mut queue = queue();
    let count = queues::REQUEUES_PER_CALL_MAX * 2 + 10;
    for _ in 0..count {
        let _ = queue.apply("enqueue jobs x 1000");
    }
    queue.advance_ms(1000);
    for _ in 0..3 {
        let before = queue.events().len();
        assert_eq!(queue.fire_timers().len(), 1);
        assert!(queue.events().len() - before <= 256, "a call must stay within the group's event limit");
        queue.advance_ms(10);
    }
    assert_eq!(queue.query("depth jobs").reply_text(), format!("ready {count} hidden 0 dead 0"));
    assert!(queue.timers().is_empty());
}

#[test]
fn busy_queue_still_requeues_due_messages() {
    let mut queue = queue();
    for _ in 0..1000 {
        let _ = queue.apply("enqueue jobs x 10");
        queue.advance_ms(1);
        let _ = queue.fire_timers();
    }
    assert_eq!(queue.query("depth jobs").reply_text(), "ready 990 hidden 10 dead 0");
}

#[test]
fn invalid_requests_are_rejected_with_reason() {
    let mut queue = queue();
    for command in ["", "enqueue", "enqueue jobs", "dequeue jobs 100 100", "ack jobs 1", "purge jobs"] {
        assert!(
            queue.apply(command).rejection_text().contains("expected one of `enqueue QUEUE"),
            "{command}"
        );
    }
    assert_eq!(queue.apply("enqueue \"\" a").rejection_text(), "a name must not be empty");
    let large = "x".repeat(keys::PAYLOAD_BYTES_MAX + 1);
    assert!(queue.apply(format!("enqueue jobs {large}")).rejection_text().contains("262145 bytes"));
    assert!(queue.apply("dequeue jobs 9").rejection_text().contains("from 10 to 86400000"));
    assert!(queue.apply("configure jobs 0 1000").rejection_text().contains("from 1 to 1000 times"));
    assert!(queue.query("peek jobs 0").rejection_text().contains("from 1 to 1000"));
    assert!(queue.query("list").rejection_text().starts_with("unknown query `list`"));
}

#[test]
fn message_ids_and_receipts_from_entries_lost_in_a_recovery_are_refused() {
    let dequeue = |queue: &mut Harness| queue.apply("dequeue jobs").reply_text().replace(" x", "");
    // Simulate two histories of one queue: one that was lost in a recovery from quorum loss, and the one that
    // replaced it. They share the first message. Each then enqueues a second one and delivers both, at a
    // different time.
    let [(_, lost), (mut recovered, current)] = [1, 2].map(|elapsed_ms| {
        let mut queue = queue();
        let _ = queue.apply("enqueue jobs x");
        queue.advance_ms(elapsed_ms);
        let _ = queue.apply("enqueue jobs x");
        let deliveries = [dequeue(&mut queue), dequeue(&mut queue)];
        (queue, deliveries)
    });
    assert_ne!(lost[1].split(' ').next(), current[1].split(' ').next());
    for (lost, current) in lost.iter().zip(current) {
        assert!(recovered.apply(format!("ack jobs {lost}")).rejection_text().contains("has ended"));
        assert_eq!(recovered.apply(format!("ack jobs {current}")).reply_text(), "ok");
    }
}

#[test]
fn message_delivered_by_an_earlier_plugin_version_accepts_timeout_extension_and_acknowledgment() {
    let mut queue = queue();
    let visible_at_ms = queue.position().time_ms + 1000;
    queue.put(
        keys::queue(b"jobs"),
        record::QueueRecord { last_id: 7, hidden: 1, ..Default::default() }.encode(),
    );
    let message = record::Message { deliveries: 2, visible_at_ms, payload: Vec::new() };
    queue.put(keys::message_key(keys::MESSAGE, b"jobs", 7), message.encode());
    queue.put(keys::deadline(visible_at_ms, b"jobs", 7), []);
    assert_eq!(queue.apply("extend jobs 7 2 2000").reply_text(), (visible_at_ms + 1000).to_string());
    assert_eq!(queue.apply("ack jobs 7 2").reply_text(), "ok");
}
