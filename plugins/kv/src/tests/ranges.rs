//! Tests of sharded groups: requests at range borders, splits and merges.

use super::{Kv, StoreHarness, kv, kv_with};

/// Returns the two ranges that result from splitting the keys `a`, `b`, `m` and `n` at `m`.
fn split_ranges() -> (StoreHarness<Kv>, StoreHarness<Kv>) {
    let mut lower = kv_with(&[("a", "1"), ("b", "2"), ("m", "3"), ("n", "4")]);
    let upper = lower.split_off("m").unwrap();
    (lower, upper)
}

#[test]
fn values_sequences_and_deadlines_move_with_their_key_when_ranges_split_or_merge() {
    for mut lower in [kv(), kv().hashed()] {
        let mut keys = ["a", "bb", "c", "dd"];
        keys.sort_by_key(|key| lower.position_of(key));
        for key in keys {
            let reply = lower.apply(format!("batch put-expiring {key} v 100 ; allocate {key} 5"));
            assert_eq!(reply.reply_text(), "ok\n1 5");
        }
        let before = lower.pairs();
        let mut upper = lower.split_off(lower.position_of(keys[2])).unwrap();
        assert_eq!(upper.query(r#"scan """#).reply_text(), format!("{} v\n{} v", keys[2], keys[3]));
        assert_eq!(upper.query(format!("sequence {}", keys[2])).reply_text(), "5");
        lower.merge_into(&mut upper).unwrap();
        assert_eq!(upper.pairs(), before);
        assert!(lower.pairs().iter().all(|pair| pair.key.len() == 1), "{:?}", lower.pairs());
        upper.advance_ms(100);
        upper.fire_timers();
        assert!(upper.events().iter().map(|event| &event.payload).eq(keys.map(str::as_bytes)));
    }
}

#[test]
fn keys_of_other_ranges_are_rejected() {
    let (mut lower, mut upper) = split_ranges();
    let before = lower.pairs();
    for command in ["batch put a 9 ; put m 9", "delete-range a z", r#"batch delete-range a """#] {
        assert!(lower.apply(command).rejection_text().starts_with("BATCH_CROSSES_RANGES: m "), "{command}");
    }
    assert!(lower.apply("put m 9").rejection_text().contains("another range"));
    for query in ["get m", "contains m", "sequence m", "multi-get a m", "range m z", "reverse-range a n"] {
        assert!(lower.query(query).rejection_text().contains("another range"), "{query}");
    }
    assert!(upper.query("reverse-range a m").rejection_text().contains("another range"));
    assert_eq!(lower.pairs(), before);
}

#[test]
fn range_local_requests_skip_and_report_keys_owned_by_other_ranges() {
    let (mut lower, _) = split_ranges();
    assert_eq!(lower.apply("local-batch put a # ; put m 9 ; delete b").reply_text(), "ok\n#\nok");
    assert_eq!(lower.query("local-get a m b").reply_text(), "\"#\"\n#\n");
    assert_eq!(lower.apply("local-delete-range a z").reply_text(), "# more: m");
    assert_eq!(lower.events().last().unwrap().payload, b"a m");
    assert_eq!(lower.apply("local-delete-range a m").reply_text(), "ok");
    assert!(lower.pairs().is_empty());
}

#[test]
fn next_page_starts_at_the_next_key_or_the_range_boundary() {
    let (mut lower, mut upper) = split_ranges();
    assert_eq!(lower.query("range a z 1").reply_text(), "a 1\n# more: b");
    assert_eq!(lower.query("range b z 1").reply_text(), "b 2\n# more: m");
    assert_eq!(lower.query("range b m").reply_text(), "b 2");
    assert_eq!(upper.query(r#"reverse-range a "" 1 keys"#).reply_text(), "n\n# more: \"m\\x00\"");
    assert_eq!(upper.query(r#"reverse-range a "m\x00""#).reply_text(), "m 3\n# more: m");
    assert_eq!(lower.query("reverse-range a m").reply_text(), "b 2\na 1");
    assert_eq!(upper.query("range z a").reply_text(), "");
}

#[test]
fn hash_partitioned_range_with_old_key_layout_works_but_refuses_resharding() {
    let mut kv = kv().hashed();
    kv.put("kold", "1");
    assert_eq!(kv.apply("batch cas old 1 2 ; put new 3").reply_text(), "ok\nok");
    assert_eq!(kv.query("multi-get old new").reply_text(), "old 2\nnew 3");
    assert!(kv.release("", 1).unwrap_err().contains("without resharding"));
}

#[test]
fn range_merge_fails_rather_than_discard_a_key_stored_in_the_wrong_range() {
    let (mut lower, mut upper) = split_ranges();
    lower.put("kz", "1");
    assert!(lower.merge_into(&mut upper).unwrap_err().contains("other ranges"));
}
