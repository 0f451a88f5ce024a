//! Maps keys to slots, under which they are stored, and checks that the range owns them.
//!
//! A key's slot is its position. The exception is a hashed range that was filled by a version without resharding: there
//! the slot is the key, until the range is empty.

use crate::keys;
use quorate_guest::{Host, Store, StoreView};
use std::{borrow::Cow, cell::Cell, thread::LocalKey};

/// The length of the hash with which a position starts in a hashed group.
const HASH_BYTES: usize = 8;

/// Returns the cached value of `flag`, and calls `read` only if there is none. The cache lasts for one log
/// entry, because each entry runs on its own instance. Native tests have no instances, so they always call
/// `read`.
pub(crate) fn cached(flag: &'static LocalKey<Cell<Option<bool>>>, read: impl FnOnce() -> bool) -> bool {
    let value = flag.get().filter(|_| cfg!(target_arch = "wasm32")).unwrap_or_else(read);
    flag.set(Some(value));
    value
}

/// Returns whether the slots of this hashed range are positions, and makes them so if it is empty.
pub(crate) fn claim_positions(store: &mut Store) -> bool {
    thread_local! { static IS_MARKED: Cell<Option<bool>> = const { Cell::new(None) }; }
    // The flag is cached before this log entry can write the `HASHED` marker, so a rejected command cannot
    // leave it set.
    if cached(&IS_MARKED, || store.contains(keys::HASHED)) || store.contains(keys::HASHED) {
        return true;
    }
    let is_empty = is_empty(store);
    if is_empty {
        store.put(keys::HASHED, []);
    }
    is_empty
}

/// Returns the slot in which a command writes `key`.
pub(crate) fn claim_slot<'key>(store: &mut Store, key: &'key [u8], position: &'key [u8]) -> &'key [u8] {
    if position.len() == key.len() || claim_positions(store) { position } else { key }
}

/// Whether the range has no values and no sequences.
pub(crate) fn is_empty(store: &StoreView) -> bool {
    [keys::ENTRY, keys::SEQUENCE].iter().all(|prefix| store.prefix([*prefix]).page(1).next().is_none())
}

/// Returns the number of bytes that precede the key in a slot.
pub(crate) fn key_offset(host: &Host, store: &StoreView) -> usize {
    if host.is_hashed() && store.contains(keys::HASHED) { HASH_BYTES } else { 0 }
}

/// Returns the slot from which a query reads `key`.
pub(crate) fn slot<'key>(store: &StoreView, key: &'key [u8]) -> Cow<'key, [u8]> {
    let position = store.position_of(key);
    if position.len() == key.len() || store.contains(keys::HASHED) { position } else { key.into() }
}

pub(crate) fn owns(host: &Host, key: &[u8]) -> bool {
    host.bounds().contains(&host.position_of(key))
}

pub(crate) fn outside_range_error(key: &[u8]) -> String {
    format!("{} belongs to another range; use it as the routing key", words::format_word(key))
}

pub(crate) fn crosses_ranges_error(key: &[u8]) -> String {
    format!(
        "BATCH_CROSSES_RANGES: {} belongs to another range, and a command is atomic only within one; \
         send one command for each range",
        words::format_word(key)
    )
}

pub(crate) fn require_order(host: &Host) -> Result<(), String> {
    if host.is_hashed() {
        return Err("a hashed group has no key order; use an ordered group for prefixes and intervals".into());
    }
    Ok(())
}

/// The part of an interval of keys that this range owns.
pub(crate) struct Interval {
    pub(crate) start: Vec<u8>,
    pub(crate) end: Option<Vec<u8>>,
    /// The border at which the interval continues in another range.
    pub(crate) border: Option<Vec<u8>>,
}

impl Interval {
    /// Clips an interval to this range. An empty `end` is unbounded. The range must own the interval's first
    /// keys, or in reverse, its last keys.
    pub(crate) fn clip(host: &Host, start: &[u8], end: &[u8], reverse: bool) -> Result<Self, String> {
        require_order(host)?;
        let (start, end, bounds) = (start.to_vec(), (!end.is_empty()).then(|| end.to_vec()), host.bounds());
        if end.as_ref().is_some_and(|end| *end <= start) {
            return Ok(Self { end: Some(start.clone()), start, border: None });
        }
        let upper_border = bounds.end.clone().filter(|border| end.as_ref().is_none_or(|end| end > border));
        if !reverse {
            if !bounds.contains(&start) {
                return Err(outside_range_error(&start));
            }
            return Ok(Self { start, end: upper_border.clone().or(end), border: upper_border });
        }
        if upper_border.is_some() || end.as_ref().is_some_and(|end| *end <= bounds.start) {
            return Err("the interval ends in another range; route the query to before its end".into());
        }
        let lower_border = Some(bounds.start).filter(|border| *border > start);
        Ok(Self { start: lower_border.clone().unwrap_or(start), end, border: lower_border })
    }

    /// Returns the interval's bounds as store keys that begin with `prefix`.
    pub(crate) fn store_bounds(&self, prefix: u8) -> (Vec<u8>, Vec<u8>) {
        // A border can exceed the store's limit on keys. Its excess cannot affect a comparison with a valid key.
        let bound = |key: &Vec<u8>| [&[prefix], &key[..key.len().min(keys::KEY_BYTES_MAX + 1)]].concat();
        (bound(&self.start), self.end.as_ref().map_or_else(|| vec![prefix + 1], bound))
    }
}

/// Formats the last line of a reply, which tells the client to continue at `key`.
pub(crate) fn continuation_line(key: &[u8]) -> String {
    format!("# more: {}", words::format_word(key))
}

/// The reply line for a skipped key, which the client must send again.
pub(crate) const SKIPPED: &str = "#";
