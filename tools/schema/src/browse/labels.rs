//! Names the method of a request and the table of a store key, for traps and profiles. It needs no description.

use super::keys::{take_byte, take_text};
use crate::naming::printable;
use serde::Deserialize;

/// A longer text is not a name, so it is not shown.
const NAME_BYTES_MAX: usize = 128;
/// The timers below this ID each run one scheduled call.
const DISPATCHER_TIMER: u64 = 32;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// The label of the scheduler's keys. No table has parentheses in its name.
const SCHEDULER: &str = "(scheduled calls)";

// The kinds of pairs under a routing key.
const ENTRY: u8 = 0;
const ROW: u8 = 1;
const CALL: u8 = 2;

/// Returns the method that a typed request calls.
#[must_use]
pub fn method(request: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Request {
        method: String,
    }
    let request = request.strip_prefix(BYTE_ORDER_MARK).unwrap_or(request).trim_ascii_start();
    // Serde would also accept an array.
    let object = request.starts_with(b"{").then_some(request)?;
    name(serde_json::from_slice::<Request>(object).ok()?.method.as_bytes())
}

/// Returns the scheduled method or callback that `timer` runs, if this pair, which it has read, holds the call.
#[must_use]
pub fn scheduled_method(timer: u64, key: &[u8], value: &[u8]) -> Option<String> {
    if timer >= DISPATCHER_TIMER || split_routed(key)?.0 != CALL {
        return None;
    }
    // The due time and the attempts come first.
    match value.get(size_of::<u64>() + size_of::<u32>()..)? {
        [0, _outcome, answer @ ..] => {
            let (length, rest) = answer.split_first_chunk()?;
            method(rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?)
        }
        request => method(request),
    }
}

/// Returns the table that a store key belongs to, or `TABLE.INDEX` for an index.
#[must_use]
pub fn table(key: &[u8]) -> Option<String> {
    match key {
        [0xfe, 2..=4 | 6, ..] => return Some(SCHEDULER.to_owned()),
        [0xfe, 5, ..] => return Some("(index state)".to_owned()),
        _ => {}
    }
    let (kind, mut rest) = split_routed(key)?;
    let mut next_name = || name(&take_text(&mut rest)?);
    match kind {
        ENTRY => Some(format!("{}.{}", next_name()?, next_name()?)),
        ROW => next_name(),
        CALL => Some(SCHEDULER.to_owned()),
        _ => None,
    }
}

/// Returns the kind of a pair under a routing key, and the rest of its store key.
fn split_routed(key: &[u8]) -> Option<(u8, &[u8])> {
    let mut rest = key.strip_prefix(b"\xfe\x01")?;
    take_text(&mut rest)?;
    Some((take_byte(&mut rest)?, rest))
}

fn name(bytes: &[u8]) -> Option<String> {
    str::from_utf8(bytes).ok().filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len())).map(printable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_typed_request_has_a_method() {
        assert_eq!(method(br#"{"args": {"method": "no"}, "method": "add"}"#).as_deref(), Some("add"));
        assert_eq!(method("\u{feff} {\"method\":\"add\"}".as_bytes()).as_deref(), Some("add"));
        assert!(!method(br#"{"method":"a\nb"}"#).expect("a method").contains('\n'));
        let long = format!(r#"{{"method":"{}"}}"#, "m".repeat(NAME_BYTES_MAX + 1));
        for raw in ["add 1", r#"["add"]"#, r#"{"method":1}"#, "", &long] {
            assert_eq!(method(raw.as_bytes()), None, "{raw}");
        }
    }

    #[test]
    fn store_keys_name_their_table_or_index() {
        assert_eq!(table(b"\xfe\x01ada\0\x01\x01seats\0\x01\x02A1\0\x01").as_deref(), Some("seats"));
        assert_eq!(table(b"\xfe\x01\0\x01\0seats\0\x01by_row\0\x01").as_deref(), Some("seats.by_row"));
        assert_eq!(table(b"\xfe\x04").as_deref(), Some(SCHEDULER));
        assert_eq!((table(b"price"), table(b"\xfe\x01ada")), (None, None));
    }

    #[test]
    fn a_slot_timer_names_its_scheduled_method_or_callback() {
        let (key, request) = (b"\xfe\x01\0\x01\x02id\0\x01", br#"{"method":"expire"}"#);
        let call = [&[7; 12][..], request].concat();
        let answer = [&[7; 12][..], &[0, 1, 0, 0, 0, 19], request, b"payload"].concat();
        for value in [&call, &answer] {
            assert_eq!(scheduled_method(0, key, value).as_deref(), Some("expire"));
        }
        assert_eq!(scheduled_method(DISPATCHER_TIMER, key, &call), None);
    }
}
