//! Tests of key deadlines and of the sweeps that delete expired keys.

use super::{Kv, StoreHarness, kv};
use crate::keys;

fn apply_batch(kv: &mut StoreHarness<Kv>, commands: &str) -> String {
    kv.apply(format!("batch {commands}")).reply_text()
}

fn keys_after(kv: &mut StoreHarness<Kv>, milliseconds: u64) -> String {
    kv.advance_ms(milliseconds);
    kv.fire_timers();
    kv.query(r#"range "" "" 1000 keys"#).reply_text().replace('\n', " ")
}

#[test]
fn keys_expire_at_their_deadlines_and_leave_nothing_behind() {
    let mut kv = kv();
    apply_batch(&mut kv, "put-expiring late 1 200 ; put-expiring early 1 100");
    assert_eq!(kv.query("deadline late").reply_text(), (kv.position().time_ms + 200).to_string());
    assert_eq!(keys_after(&mut kv, 99), "early late");
    assert_eq!(keys_after(&mut kv, 1), "late");
    assert_eq!(keys_after(&mut kv, 100), "");
    let expired = kv.events().iter().filter(|event| event.topic == "expired");
    assert_eq!(expired.map(|event| &event.payload[..]).collect::<Vec<_>>(), [&b"early"[..], b"late"]);
    assert!(kv.pairs().is_empty() && kv.timers().is_empty());
}

#[test]
fn replacing_a_value_clears_its_expiry_but_the_merge_command_keeps_it() {
    let removing = ["put k 2", "swap k 2", "cas k 1 2", "persist k", "expire k 900", "delete k ; merge k 2"];
    let keeping = ["merge k 2", "put-if-absent k 2", "expect k 1"];
    for (commands, remaining) in
        [(&removing[..], "k"), (&["delete-range a z ; merge k 2"], "k"), (&keeping, "")]
    {
        for command in commands {
            let mut kv = kv();
            apply_batch(&mut kv, &format!("put-expiring k 1 100 ; {command}"));
            assert_eq!(keys_after(&mut kv, 100), remaining, "{command}");
        }
    }
}

#[test]
fn deadline_requires_existing_key_and_valid_ttl() {
    let mut kv = kv();
    assert_eq!(apply_batch(&mut kv, "expire k 10 ; persist k"), "false\nfalse");
    for ttl in [0, u64::MAX] {
        assert!(kv.apply(format!("put-expiring k 1 {ttl}")).rejection_text().contains("time to live"));
    }
    assert!(kv.pairs().is_empty());
}

#[test]
fn stale_entry_in_the_expiry_index_does_not_delete_its_key() {
    let mut kv = kv();
    apply_batch(&mut kv, "put k 1 ; put-expiring other 1 100");
    kv.put(keys::deadline_index(kv.position().time_ms + 100, b"k"), []);
    assert_eq!(keys_after(&mut kv, 100), "k");
}

#[test]
fn timer_and_writes_each_delete_a_bounded_number_of_expired_keys() {
    let mut kv = kv();
    for key in 100..359 {
        apply_batch(&mut kv, &format!("put-expiring {key} 1 100"));
    }
    assert_eq!(keys_after(&mut kv, 100), "356 357 358");
    apply_batch(&mut kv, "put-expiring new 1 100");
    assert_eq!(keys_after(&mut kv, 0), "358 new");
    assert_eq!(keys_after(&mut kv, 10), "new");
}
