//! Writes rows in the layout of typed plugins, as a version of a plugin without indexes would.

use crate::Guest;
use std::ops::Range;

/// The state version of the probe that `tests/typed/README.md` describes.
const PROBE_STATE_VERSION: u32 = 1;

const EDIT: &str = r"
    (func $edit (param $at i32) (param $end i32) (local $key i32) (local $key_len i32) (local $value_len i32)
        (block $done (loop $next
            (br_if $done (i32.ge_u (local.get $at) (local.get $end)))
            (local.set $key_len (i32.load (local.get $at)))
            (local.set $value_len (i32.load offset=4 (local.get $at)))
            (local.set $key (i32.add (local.get $at) (i32.const 8)))
            (local.set $at (i32.add (local.get $key) (local.get $key_len)))
            (if (local.get $value_len)
                (then (call $put (local.get $key) (local.get $key_len) (local.get $at) (local.get $value_len)))
                (else (call $delete (local.get $key) (local.get $key_len))))
            (local.set $at (i32.add (local.get $at) (local.get $value_len)))
            (br $next))))
";

/// Returns a store machine whose commands are concatenations of [`edit`]s. It rejects queries and ignores
/// timers. A group can upgrade between it and the probe without a migration.
#[must_use]
pub fn editor() -> Vec<u8> {
    editor_of_version(PROBE_STATE_VERSION).query("(call $err (i32.const 0) (i32.const 0))").bytes()
}

/// Returns an [`editor`] that answers every query with a description. Its migration changes nothing.
#[must_use]
pub fn described_editor(state_version: u32, description: &str) -> Vec<u8> {
    /// Above all that a call allocates.
    const ADDRESS: u32 = 16 << 16;
    editor_of_version(state_version)
        .pages(18)
        .module(&format!("{EDIT} (data (i32.const {ADDRESS}) {description:?})"))
        .query(&format!("(call $ok (i32.const {ADDRESS}) (i32.const {}))", description.len()))
        .bytes()
}

fn editor_of_version(state_version: u32) -> Guest {
    const OK: &str = "(call $ok (i32.const 0) (i32.const 0))";
    Guest::store()
        .module(EDIT)
        .apply(&format!("(call $edit (local.get $ptr) (i32.add (local.get $ptr) (local.get $len))) {OK}"))
        .timers(OK)
        .upgrade(&format!("(i32.const {state_version})"), OK)
}

/// Returns the command of the [`editor`] that puts a pair, or deletes the key if `value` is empty.
///
/// # Panics
/// If the key or the value has 4 GiB or more.
#[must_use]
pub fn edit(key: &[u8], value: &[u8]) -> Vec<u8> {
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("less than 4 GiB").to_le_bytes();
    [&length(key)[..], &length(value), key, value].concat()
}

/// Returns the command of the [`editor`] that writes the same rows as the probe's `fillOrders`.
#[must_use]
pub fn fill_orders(position: &[u8], ids: Range<i64>) -> Vec<u8> {
    let put = |id: i64| {
        let (status, paid) = (id % 10, id % 2 == 0);
        let row = format!(r#"{{"status":"s{status}","total":"{id}","paid":{paid},"code":"c{id}"}}"#);
        edit(&order_key(position, id), row.as_bytes())
    };
    ids.map(put).collect::<Vec<_>>().concat()
}

/// Returns the command of the [`editor`] that stores a scheduled call. It does not set the dispatcher.
#[must_use]
pub fn scheduled_call(position: &[u8], id: &str, due_ms: u64, attempts: u32, request: &[u8]) -> Vec<u8> {
    let (id, due) = (text(id.as_bytes()), due_ms.to_be_bytes());
    let key = [&route_prefix(position)[..], &[2], &id].concat();
    let call = edit(&key, &[&due[..], &attempts.to_be_bytes(), request].concat());
    // The editor cannot write an empty value, and nothing reads that of an index entry.
    [call, edit(&[&[0xFE, 2][..], &due, &text(position), &id].concat(), &[0])].concat()
}

/// Returns the store key of a row of the probe's table `orders`.
#[must_use]
pub fn order_key(position: &[u8], id: i64) -> Vec<u8> {
    [route_prefix(position), vec![1], text(b"orders"), integer(id)].concat()
}

/// Returns the prefix of all store keys under the routing key with this position.
#[must_use]
pub fn route_prefix(position: &[u8]) -> Vec<u8> {
    [vec![0xFE, 1], text(position)].concat()
}

/// Escapes and terminates a string.
#[must_use]
pub fn text(bytes: &[u8]) -> Vec<u8> {
    let mut encoded = bytes.split(|byte| *byte == 0).collect::<Vec<_>>().join(&[0, 0xFF][..]);
    encoded.extend([0, 1]);
    encoded
}

/// Encodes an integer as a part of a key.
#[must_use]
pub fn integer(value: i64) -> Vec<u8> {
    [&[1][..], &(value ^ i64::MIN).to_be_bytes()].concat()
}
