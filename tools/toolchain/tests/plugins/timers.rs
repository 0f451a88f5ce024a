//! Tests of timers in store and memory machines, on the real engine.

use crate::replica::{TestReplica, rejection, reply, trap};
use quorate_replica::CheckpointResult;
use quorate_replica::ports::{Call, GroupLimits, Outcome, TrapKind};

fn pending_timers(replica: &TestReplica) -> Vec<(u64, u64)> {
    replica.applied().timers.iter().collect()
}

#[test]
fn expired_lease_passes_lock_to_next_waiter() {
    let mut lock = TestReplica::start("plugins/lock");
    let calls = lock.apply_entry(["acquire a ada 1000", "acquire a ben 1000 60000", "acquire a cid 1000"]);
    assert_eq!(reply(&calls[0]), "held 1001000 2001");
    assert_eq!(reply(&calls[1]), "waiting 1");
    assert_eq!(rejection(&calls[2]), "a is held by ada until 2001");
    assert_eq!(pending_timers(&lock), [(0, 2001)]);
    assert!(lock.advance_time(999).is_empty());
    let calls = lock.advance_time(1);
    let events: Vec<_> = calls[0].events.iter().map(|event| &*event.topic).collect();
    assert_eq!(events, ["expired", "granted"]);
    assert!(calls[0].fuel > 0);
    let mut lock = lock.restart();
    assert_eq!(reply(&lock.query("holder a")), "ben 2001000 3001");
    assert_eq!(pending_timers(&lock), [(0, 3001)]);
    assert_eq!(reply(&lock.apply("release a 2001000")), "ok");
    assert_eq!(pending_timers(&lock), [(0, 3001)], "the pending timer is unchanged");
    assert!(lock.advance_time(1000).iter().all(|call| call.events.is_empty()));
    assert!(pending_timers(&lock).is_empty());
}

#[test]
fn largest_batch_of_delayed_messages_fits_default_limits() {
    let mut queue = TestReplica::start("plugins/queue");
    for _ in 0..3 {
        let calls = queue.apply_entry((0..50).map(|number| format!("enqueue jobs {number} 5000")));
        assert!(calls.iter().all(|call| matches!(call.outcome, Outcome::Reply(_))));
    }
    assert_eq!(reply(&queue.query("depth jobs")), "ready 0 hidden 150 dead 0");
    let calls = queue.advance_time(5000);
    assert_eq!(calls[0].events.len(), 100);
    let fuel_headroom = GroupLimits::default().fuel_per_command / calls[0].fuel;
    assert!(fuel_headroom > 4, "the timer used {} fuel", calls[0].fuel);
    assert_eq!(queue.advance_time(9).len(), 0);
    assert_eq!(queue.advance_time(1).len(), 1);
    assert_eq!(reply(&queue.query("depth jobs")), "ready 150 hidden 0 dead 0");
    assert_eq!(reply(&queue.apply("dequeue jobs 1000")), "1001000 6014001 0");
    assert_eq!(reply(&queue.apply("ack jobs 1001000 6014001")), "ok");
}

#[test]
fn largest_delayed_messages_fit_default_limits() {
    let mut queue = TestReplica::start("plugins/queue");
    // Together, the messages exceed `changed_bytes_per_command_max`.
    let command = format!("enqueue jobs {} 5000", "x".repeat(256 * 1024));
    queue.apply_entry(vec![command; 70]);
    let events: Vec<_> =
        (0..5).map(|_| queue.advance_time(5000).first().map_or(0, |call| call.events.len())).collect();
    assert_eq!(events, [16, 16, 16, 16, 6]);
    assert_eq!(reply(&queue.query("depth jobs")), "ready 70 hidden 0 dead 0");
}

#[test]
fn largest_batch_of_lease_expiries_fits_default_limits() {
    let mut lock = TestReplica::start("plugins/lock");
    let events = |calls: &[Call]| calls.iter().map(|call| call.events.len()).sum::<usize>();
    let mut granted_or_timed_out = 0;
    for number in 0..110 {
        let calls = lock.apply_entry([
            format!("acquire n{number} ada 50000"),
            format!("acquire n{number} ben 60000 60000"),
            format!("acquire n{number} cid 60000 100"),
        ]);
        assert!(calls.iter().all(|call| matches!(call.outcome, Outcome::Reply(_))));
        granted_or_timed_out += events(&calls);
    }
    // First let the lock requests with a short timeout expire. Some already did during the commands above.
    while granted_or_timed_out < 220 {
        granted_or_timed_out += events(&lock.advance_time(150));
    }
    let calls = lock.advance_time(50_000);
    assert_eq!(calls[0].events.len(), 200, "each expired lease passes the lock to the next waiter");
    let fuel_headroom = GroupLimits::default().fuel_per_command / calls[0].fuel;
    assert!(fuel_headroom > 4, "the timer used {} fuel", calls[0].fuel);
}

#[test]
fn memory_machine_timers_survive_checkpoint_and_restart() {
    let mut faulty = TestReplica::start("tests/support/plugins/faulty");
    faulty.apply_entry(["set-timer 1 100", "set-timer 2 200", "set-timer 3 300"]);
    assert_eq!(faulty.advance_time(100)[0].events[0].payload, "1");
    faulty.apply("set-and x trap");
    assert!(matches!(faulty.checkpoint(), CheckpointResult::Taken(_)));
    assert_eq!(faulty.advance_time(100).len(), 1);
    let mut faulty = faulty.restart();
    assert_eq!(pending_timers(&faulty), [(3, 1301)]);
    assert_eq!(faulty.advance_time(100).len(), 1);
    assert_eq!(reply(&faulty.query("noted")), "timer 1\ntimer 2\ntimer 3");
}

#[test]
fn faulty_timer_traps_like_a_command() {
    let limits = GroupLimits { fuel_per_command: 20_000_000, ..GroupLimits::default() };
    for (fault, kind) in [
        ("trap", TrapKind::Instruction),
        ("spin", TrapKind::OutOfFuel),
        ("allocate 2000000000", TrapKind::OutOfMemory),
        ("huge-rejection 5000000", TrapKind::LimitExceeded),
    ] {
        let mut faulty = TestReplica::start_with("tests/support/plugins/faulty", limits.clone());
        faulty.apply(format!("on-timer {fault}"));
        faulty.apply("set-timer 1 100");
        let calls = faulty.advance_time(100);
        assert_eq!(trap(&calls[0]).kind, kind, "{fault}");
        assert_eq!(calls[0].fuel, limits.fuel_per_command, "{fault}");
        assert!(pending_timers(&faulty).is_empty(), "{fault}");
        assert_eq!(reply(&faulty.apply("set after")), "ok", "{fault}");
        let _ = faulty.restart();
    }
    let mut faulty = TestReplica::start("tests/support/plugins/faulty");
    faulty.apply_entry(["on-timer reject no", "set-timer 1 100"]);
    assert_eq!(rejection(&faulty.advance_time(100)[0]), "no");
}

#[test]
fn command_exceeding_timer_limit_traps() {
    let limits = GroupLimits { timers_max: 1, ..GroupLimits::default() };
    let mut faulty = TestReplica::start_with("tests/support/plugins/faulty", limits);
    let calls =
        faulty.apply_entry(["set-timer 1 100", "set-timer 2 100", "cancel-timer 1", "set-timer 2 100"]);
    assert_eq!(trap(&calls[1]).kind, TrapKind::LimitExceeded);
    assert_eq!(reply(&calls[3]), "ok");
    assert_eq!(pending_timers(&faulty), [(2, 1101)]);
}
