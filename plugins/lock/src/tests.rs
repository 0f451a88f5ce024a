//! Tests of leases, fencing tokens, wait queues and expiry, and helpers for the other test modules.

use super::*;
use quorate_guest::testing::StoreHarness;

mod model;
mod resharding;

type Harness = StoreHarness<Lock>;

/// The first fencing token that is issued at the harness's start time.
const FIRST_TOKEN: u64 = 1_720_000_000_000_000;
const SECOND_TOKEN: u64 = FIRST_TOKEN + 1;
const THIRD_TOKEN: u64 = FIRST_TOKEN + 2;
const TOKEN_AT_500_MS: u64 = FIRST_TOKEN + 500_000;
const TOKEN_AT_1000_MS: u64 = FIRST_TOKEN + 1_000_000;
const TOKEN_AT_1500_MS: u64 = FIRST_TOKEN + 1_500_000;

fn lock() -> Harness {
    StoreHarness::new()
}

fn events(lock: &Harness) -> Vec<String> {
    lock.events().iter().map(|event| format!("{} {}", event.topic, event.payload.escape_ascii())).collect()
}

/// Rewrites the timestamps in `answer` as offsets from `start_ms`, such as `+1000`.
fn with_relative_times(start_ms: u64, answer: &str) -> String {
    let words = answer.split(' ').map(|word| match word.parse::<u64>() {
        Ok(number) if (start_ms..FIRST_TOKEN).contains(&number) => format!("+{}", number - start_ms),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn acquiring_free_locks_issues_increasing_fencing_tokens() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let answer = lock.apply("acquire a ada 1000").reply_text();
    assert_eq!(with_relative_times(start, &answer), format!("held {FIRST_TOKEN} +1000"));
    assert_eq!(lock.apply("acquire a ada 5000").reply_text(), answer, "a retry gets the same reply");
    assert!(lock.apply("acquire a ben 1000").rejection_text().starts_with("a is held by ada until "));
    assert!(lock.apply("acquire b ben 1000").reply_text().starts_with(&format!("held {SECOND_TOKEN} ")));
    assert_eq!(lock.apply(format!("release a {FIRST_TOKEN}")).reply_text(), "ok");
    assert_eq!(lock.query("holder a").rejection_text(), "a is free");
    assert!(lock.apply("acquire a ben 1000").reply_text().starts_with(&format!("held {THIRD_TOKEN} ")));
    assert_eq!(lock.query(format!("check a {THIRD_TOKEN}")).reply_text(), "ok");
    assert_eq!(
        lock.query(format!("check a {FIRST_TOKEN}")).rejection_text(),
        format!("a is held with the token {THIRD_TOKEN}, not {FIRST_TOKEN}")
    );
}

#[test]
fn timer_expires_lease_and_grants_the_lock_to_the_oldest_waiter() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let _ = lock.apply("acquire a ada 1000");
    assert_eq!(lock.apply("acquire a ben 500 9000").reply_text(), "waiting 1");
    assert_eq!(lock.apply("acquire a \"c d\" 500 9000").reply_text(), "waiting 2");
    assert_eq!(
        lock.apply("acquire a ben 500 9000").reply_text(),
        "waiting 1",
        "a retry keeps its place in the queue"
    );
    assert_eq!(lock.timers(), [(0, start + 1000)]);
    lock.advance_ms(999);
    assert!(lock.fire_timers().is_empty());
    lock.advance_ms(1);
    assert_eq!(lock.fire_timers().len(), 1);
    let holder = lock.query("holder a").reply_text();
    assert_eq!(with_relative_times(start, &holder), format!("ben {TOKEN_AT_1000_MS} +1500"));
    lock.advance_ms(500);
    let _ = lock.fire_timers();
    let list = lock.query("list").reply_text();
    assert_eq!(with_relative_times(start, &list), format!("a \"c d\" {TOKEN_AT_1500_MS} +2000"));
    lock.advance_ms(500);
    let _ = lock.fire_timers();
    assert_eq!(lock.query("list").reply_text(), "");
    assert!(lock.timers().is_empty(), "no deadline remains");
    assert_eq!(lock.pairs().len(), 1, "only the clock should remain in the store: {:?}", lock.pairs());
    assert_eq!(
        events(&lock),
        [
            format!("granted a ada {FIRST_TOKEN}"),
            format!("expired a ada {FIRST_TOKEN}"),
            format!("granted a ben {TOKEN_AT_1000_MS}"),
            format!("expired a ben {TOKEN_AT_1000_MS}"),
            format!("granted a \\\"c d\\\" {TOKEN_AT_1500_MS}"),
            format!("expired a \\\"c d\\\" {TOKEN_AT_1500_MS}"),
        ]
    );
}

#[test]
fn command_sees_expired_lease_before_timer_fires() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 1000");
    let _ = lock.apply("acquire a ben 1000 9000");
    lock.advance_ms(1000);
    assert_eq!(
        lock.apply(format!("renew a {FIRST_TOKEN} 1000")).rejection_text(),
        format!("a is held with the token {TOKEN_AT_1000_MS}, not {FIRST_TOKEN}")
    );
    assert_eq!(lock.query("waiters a").reply_text().lines().count(), 1, "a rejection changes nothing");
    assert!(lock.apply("acquire a cid 1000").rejection_text().starts_with("a is held by ben"));
    assert!(lock.apply("acquire a ben 1000").reply_text().starts_with(&format!("held {TOKEN_AT_1000_MS} ")));
    assert!(lock.fire_timers().is_empty(), "the timer was rescheduled");
}

#[test]
fn renew_extends_lease_and_fails_after_expiry() {
    let mut lock = lock();
    let start = lock.position().time_ms;
    let _ = lock.apply("acquire a ada 1000");
    lock.advance_ms(900);
    let renewed = lock.apply(format!("renew a {FIRST_TOKEN} 1000")).reply_text();
    assert_eq!(with_relative_times(start, &renewed), format!("held {FIRST_TOKEN} +1900"));
    lock.advance_ms(999);
    let _ = lock.fire_timers();
    assert_eq!(lock.query(format!("check a {FIRST_TOKEN}")).reply_text(), "ok");
    lock.advance_ms(1);
    let rejection = lock.apply(format!("renew a {FIRST_TOKEN} 1000")).rejection_text();
    assert_eq!(rejection, format!("a is free: the lease of the token {FIRST_TOKEN} has ended"));
    lock.advance_ms(10);
    assert_eq!(lock.fire_timers().len(), 1);
    assert_eq!(lock.apply(format!("release a {FIRST_TOKEN}")).rejection_text(), rejection);
}

#[test]
fn waiter_leaves_queue_on_timeout_or_cancellation() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 10000");
    for owner in ["ben", "cid", "dan"] {
        let _ = lock.apply(format!("acquire a {owner} 1000 {}", if owner == "ben" { 500 } else { 9000 }));
    }
    assert_eq!(lock.apply("give-up a cid").reply_text(), "ok");
    assert_eq!(lock.apply("give-up a cid").rejection_text(), "cid is not waiting for a");
    lock.advance_ms(500);
    assert_eq!(lock.fire_timers().len(), 1);
    assert_eq!(events(&lock).last().unwrap(), "gave-up a ben");
    assert_eq!(lock.apply(format!("release a {FIRST_TOKEN}")).reply_text(), "ok");
    assert!(lock.query("holder a").reply_text().starts_with(&format!("dan {TOKEN_AT_500_MS} ")));
}

#[test]
fn mass_expiry_stays_within_event_limit() {
    let mut lock = lock();
    for number in 0..locks::EXPIRATIONS_PER_CALL_MAX * 2 + 10 {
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
fn busy_group_still_expires_leases() {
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
fn wait_queue_is_bounded() {
    let mut lock = lock();
    let _ = lock.apply("acquire a ada 10000");
    for number in 0..locks::WAITERS_MAX {
        let _ = lock.apply(format!("acquire a w{number} 1000 1000"));
    }
    assert_eq!(
        lock.apply("acquire a late 1000 1000").rejection_text(),
        "the limit of 1000 waiters for a is reached"
    );
    lock.advance_ms(1000);
    assert_eq!(
        lock.apply("acquire a late 1000 1000").reply_text(),
        "waiting 1",
        "all other waiters have timed out"
    );
}

#[test]
fn invalid_requests_are_rejected_with_reason() {
    let mut lock = lock();
    for command in ["", "acquire a", "acquire a b", "release a", "ACQUIRE a b 1000"] {
        assert!(lock.apply(command).rejection_text().contains("expected one of `acquire NAME"), "{command}");
    }
    assert_eq!(lock.apply("acquire \"\" a 1000").rejection_text(), "a name must not be empty");
    assert!(lock.apply(format!("acquire a {} 1000", "o".repeat(257))).rejection_text().contains("257 bytes"));
    for time in ["9", "86400001"] {
        let rejection = lock.apply(format!("acquire a b {time}")).rejection_text();
        assert_eq!(rejection, format!("a duration must be from 10 to 86400000 milliseconds, not {time}"));
    }
    assert!(lock.query("owner a").rejection_text().starts_with("unknown query `owner`"));
}

#[test]
fn counter_based_fencing_tokens_from_earlier_plugin_versions_stay_valid() {
    let mut lock = lock();
    let until_ms = lock.position().time_ms + 1000;
    lock.put(keys::CLOCK, 7_u64.to_be_bytes());
    lock.put(keys::holder(b"a"), record::Holder { token: 7, until_ms, owner: b"ada".to_vec() }.encode());
    assert_eq!(lock.apply("renew a 7 1000").reply_text(), format!("held 7 {until_ms}"));
    assert_eq!(lock.apply("release a 7").reply_text(), "ok");
    assert_eq!(lock.apply("acquire a ben 1000").reply_text(), format!("held {FIRST_TOKEN} {until_ms}"));
}

#[test]
fn one_timer_call_scans_a_bounded_number_of_timed_out_waiters() {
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
