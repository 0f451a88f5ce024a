//! Tests of the operations other than put, get, delete and forward scans.

use super::{kv, kv_with};

#[test]
fn swap_returns_previous_value_quoted() {
    let mut kv = kv();
    assert_eq!(kv.apply("swap colour \"light blue\"").reply_text(), "");
    assert_eq!(kv.apply("swap colour \"\"").reply_text(), "\"light blue\"");
    assert_eq!(kv.apply("swap colour red").reply_text(), "\"\"", "an empty value differs from a missing one");
    assert_eq!(kv.query("get colour").reply_text(), "red");
}

#[test]
fn merge_inserts_separator_only_between_values() {
    let mut kv = kv();
    for command in ["merge tags a ,", "merge tags b ,", "merge log x", "merge log y"] {
        assert_eq!(kv.apply(command).reply_text(), "ok");
    }
    assert_eq!(kv.query("multi-get tags log").reply_text(), "tags a,b\nlog xy");
}

#[test]
fn merge_beyond_value_limit_is_rejected() {
    let mut kv = kv();
    let half = "v".repeat(crate::keys::VALUE_BYTES_MAX / 2);
    let _ = kv.apply(format!("put a {half}"));
    assert_eq!(kv.apply(format!("merge a {half}")).reply_text(), "ok");
    assert_eq!(kv.apply("merge a x").rejection_text(), "the value has 1048577 bytes; the limit is 1048576");
}

#[test]
fn delete_range_end_is_exclusive_or_unbounded() {
    let mut kv = kv_with(&[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4")]);
    let _ = kv.apply("note-leader 5");
    let _ = kv.apply("allocate ids 7");
    assert_eq!(kv.apply("delete-range b d").reply_text(), "ok");
    assert_eq!(kv.query("scan \"\"").reply_text(), "a 1\nd 4");
    assert_eq!(kv.apply("delete-range d b").reply_text(), "ok", "an empty range");
    assert_eq!(kv.apply("delete-range \"\" \"\"").reply_text(), "ok");
    assert_eq!(kv.query("scan \"\"").reply_text(), "");
    assert_eq!(kv.query("sequence ids").reply_text(), "7", "deleting keys must not affect sequences");
    assert!(kv.query("leaders").reply_text().starts_with("term 5"));
    let events = kv.events();
    let payloads: Vec<_> = events.iter().map(|event| event.payload.escape_ascii().to_string()).collect();
    assert_eq!(payloads[4..], ["b d", "d b", "\\\"\\\" \\\"\\\""]);
}

#[test]
fn multi_get_lists_missing_keys_without_value() {
    let mut kv = kv_with(&[("a", "\"two words\""), ("c", "\"\"")]);
    assert_eq!(kv.query("multi-get a b c a").reply_text(), "a \"two words\"\nb\nc \"\"\na \"two words\"");
    assert_eq!(kv.query("multi-get a \"\"").rejection_text(), "a key must not be empty");
}

#[test]
fn reverse_scan_paginates_in_descending_order() {
    let mut kv = kv_with(&[("a/1", "1"), ("a/2", "2"), ("a/3", "3"), ("b/1", "4")]);
    assert_eq!(kv.query("reverse-scan a/ 2").reply_text(), "a/3 3\na/2 2\n# more: reverse-scan a/ 2 a/2");
    assert_eq!(kv.query("reverse-scan a/ 2 a/2").reply_text(), "a/1 1");
    assert_eq!(kv.query("reverse-scan a/ 1 b").reply_text(), "a/3 3\n# more: reverse-scan a/ 1 a/3");
    assert_eq!(kv.query("reverse-scan a/ 1 a").reply_text(), "");
}

#[test]
fn sequence_allocates_each_number_once_until_reset() {
    let mut kv = kv();
    assert_eq!(kv.query("sequence orders").reply_text(), "0");
    assert_eq!(kv.apply("allocate orders 10").reply_text(), "1 10");
    assert_eq!(kv.apply("allocate orders 1").reply_text(), "11 11");
    assert_eq!(kv.apply("allocate bills 1").reply_text(), "1 1");
    assert_eq!(kv.query("sequence orders").reply_text(), "11");
    assert_eq!(kv.apply("allocate orders 0").rejection_text(), "the count must be at least 1");
    let rejection = kv.apply(format!("allocate orders {}", u64::MAX)).rejection_text();
    assert_eq!(rejection, "the sequence orders is at 11 and cannot exceed 18446744073709551615");
    assert_eq!(kv.apply("reset orders").reply_text(), "ok");
    assert_eq!(kv.apply("allocate orders 2").reply_text(), "1 2");
}

#[test]
fn batch_replies_with_one_line_per_command() {
    let mut kv = kv();
    let reply = kv.apply("batch put a 1 ; allocate ids 3 ; swap a 2 ; cas a 2 \";\"").reply_text();
    assert_eq!(reply, "ok\n1 3\n1\nok");
    assert_eq!(kv.query("get a").reply_text(), ";");
    assert_eq!(
        kv.apply("batch put b ;; ; put c d;").reply_text(),
        "ok\nok",
        "only a standalone `;` separates commands"
    );
    assert_eq!(kv.query("multi-get b c").reply_text(), "b ;;\nc d;");
}

#[test]
fn rejected_batch_changes_and_emits_nothing() {
    let mut kv = kv_with(&[("a", "1")]);
    let rejection = kv.apply("batch put b 2 ; cas a 5 6 ; put c 3").rejection_text();
    assert_eq!(rejection, "command 2 of the batch: a is 1");
    assert_eq!(kv.query("scan \"\"").reply_text(), "a 1");
    assert_eq!(kv.events().len(), 1);
}

#[test]
fn batch_rejects_nested_batches_and_the_command_that_records_a_leader() {
    let mut kv = kv();
    for inner in ["batch put a 1", "note-leader 1", ""] {
        let rejection = kv.apply(format!("batch {inner}")).rejection_text();
        assert!(rejection.starts_with("command 1 of the batch: unknown command"), "{rejection}");
    }
    assert!(kv.apply("batches").rejection_text().starts_with("unknown command `batches`"));
}
