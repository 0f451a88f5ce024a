//! Tests of moving locks between ranges in splits and merges.

use super::{FIRST_TOKEN, SECOND_TOKEN, TOKEN_AT_500_MS, events, lock};

#[test]
fn holders_waiters_and_deadlines_move_with_their_lock_when_ranges_split_or_merge() {
    for mut lower in [lock(), lock().hashed()] {
        let mut names = ["a", "bb", "c"];
        names.sort_by_key(|name| lower.position_of(name));
        for name in names {
            assert!(lower.apply(format!("acquire {name} ada 500")).reply_text().starts_with("held"));
            assert_eq!(lower.apply(format!("acquire {name} ben 500 900")).reply_text(), "waiting 1");
        }
        let (before, moved) = (lower.pairs(), names[1]);
        let mut upper = lower.split_off(lower.position_of(moved)).unwrap();
        assert_eq!(upper.query(format!("check {moved} {SECOND_TOKEN}")).reply_text(), "ok");
        assert!(lower.apply(format!("acquire {moved} eve 500")).rejection_text().contains("another range"));
        assert!(lower.query(format!("holder {moved}")).rejection_text().contains("another range"));
        lower.merge_into(&mut upper).unwrap();
        assert_eq!((upper.pairs(), lower.pairs().len()), (before, 1));
        upper.advance_ms(500);
        upper.fire_timers();
        assert_eq!(events(&upper)[1], format!("granted a ben {TOKEN_AT_500_MS}"));
    }
}

#[test]
fn fencing_tokens_of_a_released_lock_keep_increasing_after_range_split() {
    let mut lower = lock();
    lower.apply_entry(["acquire z ada 500".to_owned(), format!("release z {FIRST_TOKEN}")]);
    let reply = lower.split_off("m").unwrap().apply("acquire z ben 500").reply_text();
    assert!(reply.starts_with(&format!("held {SECOND_TOKEN} ")), "{reply}");
}

#[test]
fn lease_moved_by_range_merge_expires_even_if_target_already_processed_later_deadlines() {
    let mut lower = lock();
    lower.apply_entry(["acquire a ada 100", "acquire z ada 200"]);
    let mut upper = lower.split_off("m").unwrap();
    upper.advance_ms(200);
    upper.fire_timers();
    lower.merge_into(&mut upper).unwrap();
    upper.advance_ms(10);
    upper.fire_timers();
    assert_eq!(
        events(&upper),
        [format!("expired z ada {SECOND_TOKEN}"), format!("expired a ada {FIRST_TOKEN}")]
    );
}

#[test]
fn range_merge_fails_rather_than_discard_a_lock_stored_in_the_wrong_range() {
    let mut lower = lock();
    let mut upper = lower.split_off("m").unwrap();
    lower.put("hz", [1_u8; 17]);
    assert!(lower.merge_into(&mut upper).unwrap_err().contains("other ranges"));
}
