//! Tests of leases, fencing tokens, wait queues and expiry, and helpers for the other test modules.

use super::*;
use quorate_guest::testing::StoreHarness;

mod model;
mod resharding;

type Harness = StoreHarness<Lock>;

/// The first fencing token that is issued at the harness's start time.
const FIRST: u64 = 1_720_000_000_000_000;
const SECOND: u64 = FIRST + 1;
const THIRD: u64 = FIRST + 2;
const AFTER_500_MS: u64 = FIRST + 500_000;
const AFTER_1000_MS: u64 = FIRST + 1_000_000;
const AFTER_1500_MS: u64 = FIRST + 1_500_000;

fn lock() -> Harness {
    StoreHarness::new()
}

fn events(lock: &Harness) -> Vec<String> {
    lock.events().iter().map(|event| format!("{} {}", event.topic, event.payload.escape_ascii())).collect()
}

/// Rewrites the timestamps in `answer` as offsets from `start_ms`, such as `+1000`.
fn relative(start_ms: u64, answer: &str) -> String {
    let words = answer.split(' ').map(|word| match word.parse::<u64>() {
        Ok(number) if (start_ms..FIRST).contains(&number) => format!("+{}", number - start_ms),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_free_lock_is_held_and_its_tokens_rise() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let answer = lock.apply("acquire a ada 1000").reply_text();
    assert_eq!(relative(start, &answer), format!("held {FIRST} +1000"));
    assert_eq!(lock.apply("acquire a ada 5000").reply_text(), answer, "a retry gets the same reply");
    assert!(lock.apply("acquire a ben 1000").rejection_text().starts_with("a is held by ada until "));
    assert!(lock.apply("acquire b ben 1000").reply_text().starts_with(&format!("held {SECOND} ")));
    assert_eq!(lock.apply(format!("release a {FIRST}")).reply_text(), "ok");
    assert_eq!(lock.query("holder a").rejection_text(), "a is free");
    assert!(lock.apply("acquire a ben 1000").reply_text().starts_with(&format!("held {THIRD} ")));
    assert_eq!(lock.query(format!("check a {THIRD}")).reply_text(), "ok");
    assert_eq!(
        lock.query(format!("check a {FIRST}")).rejection_text(),
        format!("a is held with the token {THIRD}, not {FIRST}")
    );
}

#[test]
fn a_lease_ends_by_a_timer_and_the_lock_goes_to_who_has_waited_longest() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let _ = lock.apply("acquire a ada 1000");
    assert_eq!(lock.apply("acquire a ben 500 9000").reply_text(), "waiting 1");
    assert_eq!(lock.apply("acquire a \"c d\" 500 9000").reply_text(), "waiting 2");
    assert_eq!(lock.apply("acquire a ben 500 9000").reply_text(), "waiting 1", "a retry keeps its place in the queue");
    assert_eq!(lock.timers(), [(0, start + 1000)]);
    lock.advance_ms(999);
    assert!(lock.fire_timers().is_empty());
    lock.advance_ms(1);
    assert_eq!(lock.fire_timers().len(), 1);
    let holder = lock.query("holder a").reply_text();
    assert_eq!(relative(start, &holder), format!("ben {AFTER_1000_MS} +1500"));
    lock.advance_ms(500);
    let _ = lock.fire_timers();
    let list = lock.query("list").reply_text();
    assert_eq!(relative(start, &list), format!("a \"c d\" {AFTER_1500_MS} +2000"));
    lock.advance_ms(500);
    let _ = lock.fire_timers();
    assert_eq!(lock.query("list").reply_text(), "");
    assert!(lock.timers().is_empty(), "no deadline remains");
    assert_eq!(lock.pairs().len(), 1, "only the clock should remain in the store: {:?}", lock.pairs());
    assert_eq!(
        events(&lock),
        [
            format!("granted a ada {FIRST}"),
            format!("expired a ada {FIRST}"),
            format!("granted a ben {AFTER_1000_MS}"),
            format!("expired a ben {AFTER_1000_MS}"),
            format!("granted a \\\"c d\\\" {AFTER_1500_MS}"),
            format!("expired a \\\"c d\\\" {AFTER_1500_MS}"),
        ]
    );
}

#[test]
fn a_command_sees_that_a_lease_has_ended_also_before_the_timer() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 1000");
    let _ = lock.apply("acquire a ben 1000 9000");
    lock.advance_ms(1000);
    assert_eq!(
        lock.apply(format!("renew a {FIRST} 1000")).rejection_text(),
        format!("a is held with the token {AFTER_1000_MS}, not {FIRST}")
    );
    assert_eq!(lock.query("waiters a").reply_text().lines().count(), 1, "a rejection changes nothing");
    assert!(lock.apply("acquire a cid 1000").rejection_text().starts_with("a is held by ben"));
    assert!(lock.apply("acquire a ben 1000").reply_text().starts_with(&format!("held {AFTER_1000_MS} ")));
    assert!(lock.fire_timers().is_empty(), "the timer was rescheduled");
}

#[test]
fn renewing_puts_the_end_of_a_lease_off_and_ends_with_the_lease() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let _ = lock.apply("acquire a ada 1000");
    lock.advance_ms(900);
    let renewed = lock.apply(format!("renew a {FIRST} 1000")).reply_text();
    assert_eq!(relative(start, &renewed), format!("held {FIRST} +1900"));
    lock.advance_ms(999);
    let _ = lock.fire_timers();
    assert_eq!(lock.query(format!("check a {FIRST}")).reply_text(), "ok");
    lock.advance_ms(1);
    let rejection = lock.apply(format!("renew a {FIRST} 1000")).rejection_text();
    assert_eq!(rejection, format!("a is free: the lease of the token {FIRST} has ended"));
    lock.advance_ms(10);
    assert_eq!(lock.fire_timers().len(), 1);
    assert_eq!(lock.apply(format!("release a {FIRST}")).rejection_text(), rejection);
}

#[test]
fn who_waits_gives_up_when_patience_ends_or_by_command() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 10000");
    for owner in ["ben", "cid", "dan"] {
        let _ = lock.apply(format!("acquire a {owner} 1000 {}", if owner == "ben" { 500 } else { 9000 }));
    }
    assert_eq!(lock.apply("give-up a cid").reply_text(), "ok");
    assert_eq!(lock.apply("give-up a cid").rejection_text(), "cid does not wait for a");
    lock.advance_ms(500);
    assert_eq!(lock.fire_timers().len(), 1);
    assert_eq!(events(&lock).last().unwrap(), "gave-up a ben");
    assert_eq!(lock.apply(format!("release a {FIRST}")).reply_text(), "ok");
    assert!(lock.query("holder a").reply_text().starts_with(&format!("dan {AFTER_500_MS} ")));
}

#[test]
fn any_number_of_locks_may_end_at_once() {
    let mut lock = lock();
    for number in 0..locks::ENDS_PER_CALL_MAX * 2 + 10 {
        let _ = lock.apply(format!("acquire n{number} ada 1000"));
    }
    lock.advance_ms(1000);
    for _ in 0..3 {
        let before = lock.events().len();
        assert_eq!(lock.fire_timers().len(), 1);
        assert!(lock.events().len() - before <= 256, "a call must stay within the group's event limit");
        lock.advance_ms(10);
    }
    assert_eq!(lock.query("list").reply_text(), "");
    assert!(lock.timers().is_empty());
}

#[test]
fn a_group_that_is_never_idle_ends_what_is_due() {
    let mut lock = lock();
    for number in 0..1000 {
        let _ = lock.apply(format!("acquire n{number} ada 10"));
        lock.advance_ms(1);
        let _ = lock.fire_timers();
    }
    let held = lock.query("list").reply_text().lines().count();
    assert!(held <= 11, "{held} of 1000 locks are still held, although each lease lasted 10 ms");
}

#[test]
fn many_may_wait_for_a_lock_and_not_more() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 10000");
    for number in 0..locks::WAITERS_MAX {
        let _ = lock.apply(format!("acquire a w{number} 1000 1000"));
    }
    assert_eq!(lock.apply("acquire a late 1000 1000").rejection_text(), "1000 wait for a already");
    lock.advance_ms(1000);
    assert_eq!(lock.apply("acquire a late 1000 1000").reply_text(), "waiting 1", "all other waiters have timed out");
}

#[test]
fn what_cannot_be_is_rejected_with_the_reason() {
    let mut lock = lock();
    for command in ["", "acquire a", "acquire a b", "release a", "ACQUIRE a b 1000"] {
        assert!(lock.apply(command).rejection_text().contains("known are `acquire NAME"), "{command}");
    }
    assert_eq!(lock.apply("acquire \"\" a 1000").rejection_text(), "a name has at least one byte");
    assert!(lock.apply(format!("acquire a {} 1000", "o".repeat(257))).rejection_text().contains("257 bytes"));
    for time in ["9", "86400001"] {
        let rejection = lock.apply(format!("acquire a b {time}")).rejection_text();
        assert_eq!(rejection, format!("a time is from 10 to 86400000 milliseconds, not {time}"));
    }
    assert!(lock.query("owner a").rejection_text().starts_with("unknown query `owner`"));
}

#[test]
fn tokens_that_earlier_versions_counted_stay_valid() {
    let mut lock = lock();
    let until_ms = lock.position().time_ms + 1000;
    lock.put(keys::CLOCK, 7_u64.to_be_bytes());
    lock.put(keys::holder(b"a"), record::Holder { token: 7, until_ms, owner: b"ada".to_vec() }.write());
    assert_eq!(lock.apply("renew a 7 1000").reply_text(), format!("held 7 {until_ms}"));
    assert_eq!(lock.apply("release a 7").reply_text(), "ok");
    assert_eq!(lock.apply("acquire a ben 1000").reply_text(), format!("held {FIRST} {until_ms}"));
}

#[test]
fn one_firing_scans_a_bounded_number_of_timed_out_waiters() {
    let mut lock = lock();
    for name in 0..12 {
        let _ = lock.apply(format!("acquire n{name} ada 1000"));
        let _ = lock.apply_entry((0..100).map(|owner| format!("acquire n{name} w{owner} 1000 2000")));
    }
    lock.advance_ms(2000);
    let _ = lock.fire_timers();
    assert_eq!(lock.query("list").reply_text().lines().count(), 2);
    for _ in 0..13 {
        lock.advance_ms(10);
        let _ = lock.fire_timers();
    }
    assert_eq!(lock.pairs().len(), 1, "later firings expire the rest");
}
