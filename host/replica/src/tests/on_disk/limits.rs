//! Tests of the sizes of the tables on disk, of lowered limits, and of the tenant's quota.

use super::*;
use crate::ports::StoreGrowth;
use crate::{
    EntryBody, Order,
    ports::{Outcome, StateSize},
    tests::{activation::assert_reproducible, harness::reply_text},
};

/// The most pages or keys that an entry removes because they have expired.
const REMOVED_PER_ENTRY: u64 = 1_024;

fn idle(host: &mut Host, time_ms: u64) {
    host.append(EntryBody::Timers { time_ms });
}

fn add_keys(host: &mut Host, count: u64) {
    host.append(EntryBody::commands(5, (0..count).map(|key| keyed(&key.to_string(), "add a 1"))));
}

#[test]
fn measured_size_is_that_of_a_snapshot() {
    let mut host = host_with(ON_DISK);
    add_keys(&mut host, 100);
    host.apply(&["emit a 90"; 100]);
    let measured = host.replica.current_state().unwrap().unwrap().measure(|_| {}).unwrap();
    assert_eq!(measured, StateSize::from(&host.write_snapshot().unwrap().unwrap()));
    let plugin_bytes = measured.bytes - measured.table_bytes.unwrap();
    assert!(measured.bytes > 20_000 && plugin_bytes < 100, "{measured:?}");
}

#[test]
fn stream_shrinks_to_a_lowered_limit_over_several_entries() {
    const PAGES: u64 = 3 * REMOVED_PER_ENTRY + 100;
    let mut host = host_with(ON_DISK);
    for _ in 0..PAGES {
        host.apply(&["emit a 1"]);
    }
    assert_eq!(host.set_limits(&[("event_retention_bytes_max", 1_024)]), None);
    for entries in 1..=3 {
        assert_eq!(host.events().count(), PAGES - entries * REMOVED_PER_ENTRY);
        assert!(tables(&host).has_expired(5, host.replica.limits()), "an idle group must get entries");
        assert_summary_is_exact(&host);
        host.restart();
        idle(&mut host, 5);
    }
    assert!((800..=1_024).contains(&host.events().bytes()));
    assert!(!tables(&host).has_expired(5, host.replica.limits()));

    // The bound on an entry's work must not let the stream grow.
    host.apply(&["emit a 90"; 3_000]);
    assert!(host.events().bytes() <= 1_024);
    assert_summary_is_exact(&host);
}

#[test]
fn keys_expire_over_several_entries() {
    let mut host = host_with(ON_DISK);
    add_keys(&mut host, 2 * REMOVED_PER_ENTRY + 10);
    idle(&mut host, RETENTION_MS + 5);
    assert_eq!(tables(&host).keys.count(), 2 * REMOVED_PER_ENTRY + 10);
    // This key has expired, but it sorts last, so its record is still there.
    let call = host.apply_at(RETENTION_MS + 6, keyed("999", "add b 1"));
    assert_eq!(reply_text(&call), "1");
    for count in [REMOVED_PER_ENTRY + 10, 10, 1] {
        assert_eq!(tables(&host).keys.count(), count);
        assert_summary_is_exact(&host);
        idle(&mut host, RETENTION_MS + 6);
    }
}

/// Returns a full group whose keys have used up the reserve of 1 MiB, if they are on disk.
fn full_host(place: (&str, u64)) -> Host {
    let mut host = host_with(place);
    assert_eq!(host.set_limits(&[("reply_bytes_max", 100_000)]), None);
    host.apply(&["add a 1", "add b 1", "add c 1", "reply 1", "emit a 1"]);
    host.append(EntryBody::Order { time_ms: 5, order: Order::Full { bytes: 0, covers_messages: false } });
    for key in 0..11 {
        assert_eq!(reply_text(&host.apply_at(5, keyed(&key.to_string(), "reply 100000"))).len(), 100_000);
    }
    host
}

/// Commands that do not grow the plugin's state, but add a key or an event.
fn retaining_commands() -> [Command; 4] {
    [keyed("update", "add a 1"), keyed("reject", "reject"), keyed("trap", "trap"), Command::new("emit a 1")]
}

#[test]
fn full_tenant_can_delete_after_its_reserve_and_recovers_as_keys_expire() {
    let mut host = full_host(ON_DISK);
    let before = host.disk.state.pairs();
    for command in retaining_commands().into_iter().chain([keyed("nothing", "remove missing")]) {
        assert_eq!(host.apply_at(5, command.clone()).outcome, Outcome::Full, "{command:?}");
    }
    assert!(host.apply_at(5, keyed("0", "reply 100000")).duplicate_of.is_some());
    assert!(host.disk.state.pairs() == before);
    assert_eq!(reply_text(&host.apply_one("add a 1")), "2");

    for command in [keyed("b", "remove-and-emit b"), Command::new("remove-and-emit c")] {
        assert_eq!(reply_text(&host.apply_at(5, command)), "");
    }
    assert_eq!((tables(&host).keys.count(), host.events().count()), (12, 3));
    assert_eq!([host.get("b"), host.get("c")], ["0", "0"]);
    assert_reproducible(&mut host);

    idle(&mut host, RETENTION_MS + 6);
    for command in retaining_commands() {
        let call = host.apply_at(RETENTION_MS + 6, command);
        assert!(call.outcome != Outcome::Full && call.duplicate_of.is_none(), "{call:?}");
    }
}

#[test]
fn exhausted_reserve_admits_retained_bytes_in_proportion_to_the_freed_space() {
    let full = full_host(ON_DISK).replica.applied().full.unwrap();
    let admits =
        |pairs, bytes, retained| full.admits_retained(&StoreGrowth { pairs, bytes, written: 0 }, retained);
    assert!(admits(-1, -10, 4_000) && admits(0, -50_000, 100_000) && admits(0, 0, 0));
    assert!(!admits(-1, -10, 5_000) && !admits(0, -1, 300) && !admits(1, 10, 1));
}

#[test]
fn tables_in_memory_do_not_use_the_reserve() {
    let mut host = full_host(IN_MEMORY);
    for command in retaining_commands() {
        assert_ne!(host.apply_at(5, command).outcome, Outcome::Full);
    }
    assert_eq!(host.replica.applied().full.unwrap().growth_bytes, 0);
}

#[test]
fn new_key_under_a_lowered_limit_removes_a_bounded_number_of_expired_keys() {
    let mut host = host_with(ON_DISK);
    add_keys(&mut host, 5 * REMOVED_PER_ENTRY);
    assert_eq!(host.set_limits(&[("idempotency_keys_max", 10)]), None);
    host.apply_at(RETENTION_MS + 6, keyed("new", "add a 1"));
    let count = tables(&host).keys.count();
    assert!(count >= 2 * REMOVED_PER_ENTRY, "one entry left only {count} keys");
}
