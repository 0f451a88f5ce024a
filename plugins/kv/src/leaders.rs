//! Records the history of leader changes, which each new leader proposes to the log.

use crate::keys;
use quorate_guest::{Store, StoreView};

/// The number of leader changes that are retained. Older ones are evicted.
pub(crate) const LEADERS_MAX: u32 = 100;

/// Records a leader change. A term has one leader, so a repeated term is ignored.
pub(crate) fn record(store: &mut Store, term: u64, index: u64) {
    let key = keys::leader(term);
    if store.contains(key) {
        return;
    }
    // Scan from the newest, and evict all but `LEADERS_MAX - 1` records to leave space for the new one.
    let retained = usize::try_from(LEADERS_MAX).unwrap_or(usize::MAX) - 1;
    let records = store.prefix([keys::LEADER]).page(LEADERS_MAX).reversed();
    let evicted: Vec<_> = records.skip(retained).map(|pair| pair.key).collect();
    for key in evicted {
        store.delete(key);
    }
    store.put(key, index.to_be_bytes());
}

/// Formats the history with one line per leader change, oldest first.
pub(crate) fn format_history(store: &StoreView) -> String {
    let lines = store.prefix([keys::LEADER]).map(|pair| {
        format!("term {} at index {}", keys::decode_u64(&pair.key), keys::decode_u64(&pair.value))
    });
    lines.collect::<Vec<_>>().join("\n")
}
