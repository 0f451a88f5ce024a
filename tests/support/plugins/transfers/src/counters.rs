//! Named counters, which may be negative. `transfers-plain` shares this file.

use quorate_guest::{Rejection, Reply, Store, StoreView};

/// Splits a command at its first space.
pub(crate) fn split(command: &[u8]) -> Result<(&[u8], &[u8]), Rejection> {
    let space = command.iter().position(|byte| *byte == b' ').ok_or("an argument is missing")?;
    Ok((&command[..space], &command[space + 1..]))
}

pub(crate) fn get(store: &StoreView, name: &[u8]) -> i64 {
    store.get(name).and_then(|value| value.try_into().ok()).map_or(0, i64::from_be_bytes)
}

/// Returns the new total, in decimal.
pub(crate) fn add(store: &mut Store, name: &[u8], amount: i64) -> Reply {
    let total = get(store, name) + amount;
    store.put(name, total.to_be_bytes());
    total.to_string().into()
}
