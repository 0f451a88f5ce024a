//! Fuzzes the parsers of tickets, idempotency keys, cursors, names and trace contexts. The first line of an
//! input is given to every parser.

use crate::{
    http::{audit, commands, events::last_event_id},
    idempotency,
};
use quorate_runtime::{EventId, WatchCursor};
use quorate_types::{
    ConsumerName, GroupName, IdempotencyKey, PluginDigest, PluginReference, SessionId, TraceContext,
};
use std::{fmt::Debug, str::FromStr};
use tonic::codegen::http::{HeaderMap, HeaderValue};

const U32: u64 = u32::MAX as u64;
const U64: u64 = u64::MAX;

/// Returns valid inputs for the initial corpus. A second line is the value of `Quorate-Answered-Below` or
/// `tracestate`.
pub fn seeds() -> Vec<Vec<u8>> {
    let digest = PluginDigest::of(b"plugin").to_string();
    let seeds = [
        "5.17.3\n2",
        "18446744073709551615.4294967295.4294967295",
        "12.0",
        "12.0.1.1700000000000",
        "e1-00000000000000ab-1f-ffffffffffffffff",
        r#""order \"7\"""#,
        "3-17",
        "shop/orders",
        "shop/kv@1.0.0",
        "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\nvendor=1",
        digest.as_str(),
    ];
    seeds.into_iter().map(Vec::from).collect()
}

/// Returns whether any parser accepted the input. Panics if a property is violated.
pub fn run(input: &[u8]) -> bool {
    let input = String::from_utf8_lossy(input);
    let mut lines = input.split('\n');
    let (text, second) = (lines.next().unwrap_or_default(), lines.next());
    let trace = TraceContext::parse(text, second.unwrap_or_default());
    if let Some(trace) = &trace {
        assert_eq!(TraceContext::parse(&trace.to_string(), trace.state()).as_ref(), Some(trace));
    }
    trace.is_some()
        | check_headers(text, second).unwrap_or(false)
        | check_key(text)
        | round_trip::<WatchCursor>(text)
        | round_trip::<ConsumerName>(text)
        | round_trip::<SessionId>(text)
        | round_trip::<GroupName>(text)
        | round_trip::<PluginReference>(text)
        | round_trip::<PluginDigest>(text)
}

fn round_trip<T: FromStr + ToString + PartialEq + Debug>(text: &str) -> bool {
    let Ok(value) = text.parse::<T>() else { return false };
    assert_eq!(value.to_string().parse::<T>().ok(), Some(value));
    true
}

/// Checks that every idempotency key survives quoting, and that its header is never ignored. Returns whether
/// `text` is a valid quoted key.
fn check_key(text: &str) -> bool {
    let quote = |key: &str| format!("\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\""));
    let read = |value: &str| {
        let mut headers = HeaderMap::new();
        headers.insert(idempotency::IDEMPOTENCY_KEY, HeaderValue::from_str(value).ok()?);
        idempotency::key(&headers, "").ok()
    };
    assert_eq!(read(&quote(text)), text.parse::<IdempotencyKey>().ok().map(|key| key.to_string()));
    let Some(key) = read(text) else { return false };
    assert!(!key.is_empty() && (key == text || quote(&key) == text));
    key != text
}

/// The reference parser to compare against: parses dot-separated numbers, one for each upper bound in
/// `limits`.
fn numbers(text: &str, limits: &[u64]) -> Option<Vec<u64>> {
    let numbers: Vec<u64> = text.split('.').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let fits = numbers.len() == limits.len() && numbers.iter().zip(limits).all(|(number, max)| number <= max);
    fits.then_some(numbers)
}

/// Compares the parsers of tickets and event IDs with `numbers`, and returns whether any accepted `text`.
/// Returns `None` if the text cannot be a header value.
fn check_headers(text: &str, answered_below: Option<&str>) -> Option<bool> {
    let mut headers = HeaderMap::new();
    headers.insert("quorate-ticket", HeaderValue::from_str(text).ok()?);
    headers.insert("last-event-id", HeaderValue::from_str(text).ok()?);
    if let Some(below) = answered_below {
        headers.insert("quorate-answered-below", HeaderValue::from_str(below).ok()?);
    }

    let ticket = commands::parse_ticket(&headers).ok().map(|ticket| {
        let ticket = ticket.expect("a ticket is never ignored");
        let session = ticket.session.unwrap_or_default();
        vec![session.term, session.number, ticket.sequence, ticket.answered_below]
    });
    let expected = numbers(text, &[U64; 3]).and_then(|mut fields| {
        fields.push(answered_below.map_or(Some(fields[2]), |below| below.parse().ok())?);
        Some(fields)
    });
    assert_eq!(ticket, expected);

    let change =
        last_event_id(&headers, audit::parse_change_id).ok().map(|id| id.expect("an ID is never ignored"));
    assert_eq!(change.map(|(index, ordinal)| vec![index, u64::from(ordinal)]), numbers(text, &[U64, U32]));

    let event_fields =
        |text: &str| numbers(text, &[U64, U32, U32]).or_else(|| numbers(text, &[U64, U32, U32, U64]));
    let event = text.parse::<EventId>().ok().map(|id| event_fields(&id.to_string()).expect("a valid ID"));
    assert_eq!(event, event_fields(text));
    Some(ticket.is_some() || change.is_some() || event.is_some())
}

#[test]
fn each_fuzz_seed_input_is_accepted_by_some_parser() {
    for seed in seeds() {
        assert!(run(&seed), "{}", seed.escape_ascii());
    }
}
