//! Tests of the `store-text` interface.

use super::kit::{Guest, GuestExt as _, MapView, data_segment, expect_reply, expect_trap, position_at};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, GroupLimits, Outcome, TrapKind},
};
use std::sync::Arc;

const NUMBERED: &str = "text {\"key\":\ninteger -9 9999\ntext ,\"value\":\nstring 0 2000000\ntext }";
const REPLY: &str = "(call $ok (i32.load (i32.const 64)) (i32.load (i32.const 68)))";
/// Replies with the `option<string>` at address 64, or rejects.
const REPLY_IF_SOME: &str = "(if (result i32) (i32.load8_u (i32.const 64))
    (then (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72))))
    (else (call $err (i32.const 0) (i32.const 0))))";

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// Runs a command whose body can use the keys `t` and `u` at the addresses 512 and 513.
fn run(body: &str, pairs: Pairs, command: &[u8]) -> Call {
    let guest = Guest::store().store_text().pages(4).module(&data_segment(512, "tu")).apply(body);
    let view = MapView(pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect());
    let overlay = Overlay::new(Arc::new(view), &GroupLimits::default());
    guest.start().apply(position_at(10), &Bytes::copy_from_slice(command), overlay).expect("no fault").0
}

fn key(number: i64) -> Vec<u8> {
    [&b"t\x01"[..], &(number ^ i64::MIN).to_be_bytes()].concat()
}

/// Returns rows with the keys from 0, whose values are strings of these sizes.
fn numbered(value_bytes: &[usize]) -> Pairs {
    (0..)
        .zip(value_bytes)
        .map(|(number, bytes)| (key(number), format!("\"{}\"", "v".repeat(bytes - 2)).into()))
        .collect()
}

fn scan_call(pairs: Pairs, limit: u32, reverse: bool, shape: &str, reply: &str) -> Call {
    let body = format!(
        "(call $text-scan (i32.const 512) (i32.const 1) (i32.const 513) (i32.const 1) (i32.const {limit})
            (i32.const {}) (i32.const 1) (local.get $ptr) (local.get $len) (i32.const 64)) {reply}",
        u8::from(reverse)
    );
    run(&body, pairs, shape.as_bytes())
}

/// Returns the page's rows and its `next`.
fn scan(pairs: &Pairs, limit: u32, reverse: bool, shape: &str) -> Option<(String, Option<Vec<u8>>)> {
    let part = |reply: &str| match scan_call(pairs.clone(), limit, reverse, shape, reply).outcome {
        Outcome::Reply(bytes) => Some(bytes.to_vec()),
        Outcome::Rejection(_) => None,
        other => panic!("{other:?}"),
    };
    let next = REPLY_IF_SOME
        .replace("const 64", "const 76")
        .replace("const 68", "const 80")
        .replace("const 72", "const 84");
    Some((String::from_utf8(part(REPLY_IF_SOME)?).unwrap(), part(&next)))
}

#[test]
fn values_and_conversions_are_utf8_or_empty() {
    let get = format!("(call $text-get (i32.const 512) (i32.const 1) (i32.const 64)) {REPLY_IF_SOME}");
    let stored = |value: &[u8]| vec![(b"t".to_vec(), value.to_vec())];
    assert_eq!(expect_reply(run(&get, stored("é".as_bytes()), b"")), "é");
    assert_eq!(expect_reply(run(&get, stored(b"a\xff"), b"")), "");
    assert_eq!(run(&get, Vec::new(), b"").outcome, Outcome::Rejection(Bytes::new()));
    let put =
        format!("(call $text-put (i32.const 512) (i32.const 1) (local.get $ptr) (local.get $len)) {get}");
    assert_eq!(expect_reply(run(&put, Vec::new(), "名".as_bytes())), "名");

    let convert = |function: &str, input: &[u8]| {
        run(
            &format!("(call $text-{function} (local.get $ptr) (local.get $len) (i32.const 64)) {REPLY}"),
            Vec::new(),
            input,
        )
    };
    assert_eq!(expect_reply(convert("encode", "\u{feff}é".as_bytes())), "\u{feff}é");
    assert_eq!(expect_reply(convert("decode", "\u{feff}é".as_bytes())), "\u{feff}é");
    assert_eq!(expect_reply(convert("decode", b"\xed\xa0\x80")), "");
    expect_trap(&convert("encode", b"\xff"));
}

#[test]
fn a_query_cannot_put() {
    let guest = Guest::store()
        .store_text()
        .query(&format!("(call $text-put (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 0)) {REPLY}"));
    let call = super::kit::query(&mut *guest.start(), b"");
    let (kind, message) = expect_trap(&call);
    assert!(kind == TrapKind::NotAllowed && message.contains("store-text.put"), "{message}");
}

#[test]
fn a_page_has_a_next_key_exactly_if_more_rows_follow() {
    let pairs = numbered(&[3, 4, 2]);
    let [first, second, third] =
        [r#"{"key":0,"value":"v"}"#, r#"{"key":1,"value":"vv"}"#, r#"{"key":2,"value":""}"#];
    assert_eq!(scan(&pairs, 2, false, NUMBERED), Some((format!("[{first},{second}]"), Some(key(1)))));
    assert_eq!(scan(&pairs, 3, true, NUMBERED), Some((format!("[{third},{second},{first}]"), None)));
    assert_eq!(scan(&pairs, 0, true, NUMBERED), Some((format!("[{third}]"), Some(key(2)))));
    assert_eq!(scan(&Vec::new(), u32::MAX, false, NUMBERED), Some(("[]".to_owned(), None)));
}

#[test]
fn a_page_ends_at_64_kib_of_values() {
    let next = |value_bytes: &[usize], reverse| scan(&numbered(value_bytes), 9, reverse, NUMBERED).unwrap().1;
    assert_eq!(next(&[65_534, 2], false), None);
    assert_eq!(next(&[65_534, 3], false), Some(key(0)));
    assert_eq!(next(&[70_000, 2], false), Some(key(0)));
    // The first scan of the store stops before the large row.
    assert_eq!(next(&[2, 2, 1 << 20], false), Some(key(1)));
    assert_eq!(next(&[1 << 20, 2, 2], true), Some(key(1)));
}

#[test]
fn a_page_can_end_with_a_key_of_the_maximum_length() {
    let text = "k".repeat(usize::try_from(GroupLimits::default().key_bytes_max).unwrap() - 4);
    let pairs = vec![([b"t\x02", text.as_bytes(), b"\0\x01"].concat(), b"1".to_vec())];
    let shape = "text {\"key\":\nstring 0 4096\ntext ,\"value\":1}";
    for reverse in [false, true] {
        assert_eq!(
            scan(&pairs, 2, reverse, shape),
            Some((format!(r#"[{{"key":"{text}","value":1}}]"#), None))
        );
    }
}

#[test]
fn keys_are_rendered_as_json() {
    let rendered = |parts: &[u8], json: &str| {
        let pairs = vec![([b"t", parts].concat(), b"1".to_vec())];
        scan(&pairs, 1, false, &format!("text {{\"key\":{json},\"value\":1}}")).is_some()
    };
    assert!(rendered(&key(-5)[1..], "-5"));
    assert!(rendered(b"\x02\xc3\xa9\"\n\0\x01", r#""é\"\n""#));
    assert!(rendered(&[b"\x02\0\x01", &key(7)[1..]].concat(), r#"["",7]"#));
    for parts in [&b""[..], b"\x02a", b"\x02a\0\xff\0\x01", b"\x02a\0\x01\x03", b"\x02a\0\x01\x01\x80"] {
        assert!(!rendered(parts, r#""a""#), "{parts:?}");
    }
    assert!(!rendered(b"\x02a\0\xff\x02b\0\x01", r#"["a","b"]"#), "an escaped zero does not end a part");
}

#[test]
fn one_row_that_does_not_match_declines_its_page() {
    for damaged in [&b"7"[..], b"\"\xff\"", b"\"\"},{\"key\":9,\"value\":\"\"", b""] {
        let mut pairs = numbered(&[3, 3, 3]);
        pairs[2].1 = damaged.to_vec();
        assert_eq!(scan(&pairs, 3, false, NUMBERED), None);
        assert!(scan(&pairs, 2, false, NUMBERED).is_some(), "a later page has that row");
    }
}

#[test]
fn an_invalid_shape_traps() {
    let call = scan_call(Vec::new(), 1, false, "time\nfloat", REPLY_IF_SOME);
    let (kind, message) = expect_trap(&call);
    assert!(kind == TrapKind::NotAllowed && message.contains("line 2 of the shape"), "{message}");
}

/// Replicas must agree on these costs, so changing one needs a new execution version.
#[test]
fn fuel_is_unchanged() {
    let stored = || vec![(b"t".to_vec(), b"value".to_vec())];
    let fuel = |call: &str| run(&format!("({call}) {REPLY_IF_SOME}"), stored(), b"command").fuel;
    let found = [
        fuel("call $text-get (i32.const 512) (i32.const 1) (i32.const 64)"),
        fuel("call $text-put (i32.const 512) (i32.const 1) (local.get $ptr) (local.get $len)"),
        fuel("call $text-encode (local.get $ptr) (local.get $len) (i32.const 80)"),
        fuel("call $text-decode (local.get $ptr) (local.get $len) (i32.const 80)"),
        scan_call(numbered(&[3, 30, 300]), 2, false, NUMBERED, REPLY_IF_SOME).fuel,
        scan_call(numbered(&[3, 30, 300]), 3, false, NUMBERED, REPLY_IF_SOME).fuel,
        scan_call(numbered(&[3, 30, 300]), 3, false, "time", REPLY_IF_SOME).fuel,
    ];
    assert_eq!(found, [2_195, 1_178, 201, 201, 4_345, 9_193, 5_281]);
}
