//! Tests of moving queues between ranges in splits and merges.

use super::{FIRST_ID, RECEIPT, SECOND_ID, events, queue};

#[test]
fn messages_in_every_state_move_with_their_queue_when_ranges_split_or_merge() {
    for mut lower in [queue(), queue().hashed()] {
        let mut names = ["a", "bb", "c"];
        names.sort_by_key(|name| lower.position_of(name));
        let make_dead_letter = format!("return Q {FIRST_ID} {RECEIPT}");
        let script = [
            "configure Q 1 500",
            "enqueue Q 1",
            "enqueue Q 2",
            "enqueue Q 3",
            "dequeue Q",
            &make_dead_letter,
            "dequeue Q",
        ];
        for name in names {
            lower.apply_entry(script.map(|command| command.replace('Q', name)));
        }
        let (before, moved) = (lower.pairs(), names[1]);
        let mut upper = lower.split_off(lower.position_of(moved)).unwrap();
        assert_eq!(upper.query(format!("depth {moved}")).reply_text(), "ready 1 hidden 1 dead 1");
        assert!(lower.apply(format!("enqueue {moved} 4")).rejection_text().contains("another range"));
        assert!(lower.query(format!("depth {moved}")).rejection_text().contains("another range"));
        lower.merge_into(&mut upper).unwrap();
        assert_eq!((upper.pairs(), lower.pairs().len()), (before, 1));
        assert_eq!(upper.apply(format!("ack {moved} {SECOND_ID} {RECEIPT}")).reply_text(), "ok");
    }
}

#[test]
fn message_moved_by_range_merge_becomes_ready_even_if_target_processed_later_deadlines() {
    let mut lower = queue();
    lower.apply_entry(["enqueue a 1 100", "enqueue z 1 200"]);
    let mut upper = lower.split_off("m").unwrap();
    upper.advance_ms(200);
    upper.fire_timers();
    lower.merge_into(&mut upper).unwrap();
    upper.advance_ms(10);
    upper.fire_timers();
    assert_eq!(events(&upper), ["ready z", "ready a"]);
}
