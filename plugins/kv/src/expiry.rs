//! Key expiry. A key exists until a sweep deletes it, so commands and queries, which have no clock, always agree.

use crate::{
    keys,
    layout::{self, Interval},
};
use quorate_guest::{Context, Store, StoreView};
use std::cell::Cell;

const TIMER: u64 = 0;

/// The maximum time to live: ten years.
const TTL_MS_MAX: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// The default of `events_per_command_max`. Each expired key emits an event.
pub(crate) const EVENTS_MAX: usize = 256;

/// The maximum number of index entries that a range deletion removes immediately. Sweeps discard the rest
/// when they are due.
const INDEX_DELETIONS_MAX: usize = 4096;

thread_local! {
    /// Caches whether any key has a deadline, which saves a read per command in groups without deadlines. A
    /// rejected command may leave it set, which is harmless.
    static MAY_HAVE_DEADLINES: Cell<Option<bool>> = const { Cell::new(None) };
}

pub(crate) fn parse_ttl(word: &[u8]) -> Result<u64, String> {
    match words::parse_number(word)? {
        ttl_ms @ 1..=TTL_MS_MAX => Ok(ttl_ms),
        ttl_ms => Err(format!("the time to live must be from 1 to {TTL_MS_MAX} milliseconds, not {ttl_ms}")),
    }
}

pub(crate) fn parse_deadline(context: &Context, word: &[u8]) -> Result<u64, String> {
    let at_ms = words::parse_number(word)?;
    if at_ms.saturating_sub(context.time_ms()) > TTL_MS_MAX {
        return Err(format!("the deadline {at_ms} is more than ten years ahead; use Unix milliseconds"));
    }
    Ok(at_ms)
}

fn may_have_deadlines(store: &StoreView) -> bool {
    layout::cached(&MAY_HAVE_DEADLINES, || store.contains(keys::EARLIEST_DEADLINE))
}

fn read_time(store: &StoreView, key: &[u8]) -> Option<u64> {
    store.get(key).map(|read_time| keys::decode_u64(&read_time))
}

pub(crate) fn set(context: &Context, store: &mut Store, slot: &[u8], ttl_ms: u64) {
    set_at(context, store, slot, context.time_ms().saturating_add(ttl_ms));
}

pub(crate) fn set_at(context: &Context, store: &mut Store, slot: &[u8], at_ms: u64) {
    clear(store, slot);
    store.put(keys::deadline(slot), at_ms.to_be_bytes());
    store.put(keys::deadline_index(at_ms, slot), []);
    wake_at(context, store, at_ms);
}

/// Makes the timer fire no later than `at_ms`.
pub(crate) fn wake_at(context: &Context, store: &mut Store, at_ms: u64) {
    MAY_HAVE_DEADLINES.set(Some(true));
    if read_time(store, keys::EARLIEST_DEADLINE).is_none_or(|earliest_ms| earliest_ms > at_ms) {
        store.put(keys::EARLIEST_DEADLINE, at_ms.to_be_bytes());
        context.set_timer(TIMER, at_ms);
    }
}

pub(crate) fn get(store: &StoreView, slot: &[u8]) -> Option<u64> {
    if may_have_deadlines(store) { read_time(store, &keys::deadline(slot)) } else { None }
}

pub(crate) fn clear(store: &mut Store, slot: &[u8]) {
    if let Some(at_ms) = get(store, slot) {
        store.delete(keys::deadline(slot));
        store.delete(keys::deadline_index(at_ms, slot));
    }
}

pub(crate) fn clear_interval(store: &mut Store, interval: &Interval) {
    if may_have_deadlines(store) {
        let (start, end) = interval.store_bounds(keys::DEADLINE);
        let deadlines = store.range(&start, Some(&end)).take(INDEX_DELETIONS_MAX);
        for index_key in deadlines.filter_map(|pair| keys::deadline_index_for(&pair)).collect::<Vec<_>>() {
            store.delete(index_key);
        }
        store.delete_range(start, Some(&end));
    }
}

pub(crate) fn on_timer(context: &Context, store: &mut Store) {
    if let Some(at_ms) = sweep(context, store, EVENTS_MAX) {
        context.set_timer(TIMER, at_ms);
    }
}

/// Deletes up to `limit` expired keys, and returns when the next sweep is due.
pub(crate) fn sweep(context: &Context, store: &mut Store, limit: usize) -> Option<u64> {
    let earliest_ms = read_time(store, keys::EARLIEST_DEADLINE)?;
    if earliest_ms > context.time_ms() {
        return Some(earliest_ms);
    }
    // Starting at the earliest deadline avoids the tombstones of earlier sweeps.
    let index = store.range(keys::deadline_index(earliest_ms, &[]), Some(&[keys::DEADLINE_INDEX + 1]));
    let page = u32::try_from(limit + 1).unwrap_or(u32::MAX);
    let entries: Vec<_> = index.page(page).take(limit + 1).collect();
    let offset = layout::key_offset(context, store);
    for (swept, (at_ms, slot)) in
        entries.iter().filter_map(|entry| keys::parse_deadline_index(&entry.key)).enumerate()
    {
        if swept == limit || at_ms > context.time_ms() {
            store.put(keys::EARLIEST_DEADLINE, at_ms.to_be_bytes());
            return Some(at_ms);
        }
        store.delete(keys::deadline_index(at_ms, slot));
        if read_time(store, &keys::deadline(slot)) == Some(at_ms) {
            store.delete(keys::deadline(slot));
            store.delete(keys::entry(slot));
            context.emit("expired", &slot[offset..]);
        }
    }
    store.delete(keys::EARLIEST_DEADLINE);
    None
}
