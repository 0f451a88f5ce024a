//! Maintains the history of each configuration, bounded by age (30 days), entry count and size.
//! [`history_budget`](crate::history_budget) bounds that of a whole namespace.

use crate::configs::Configs;
use crate::keys;
use crate::record::{ChargedEntry, HistoryExpiry, HistorySize, json_line, parse_history_entry, read};
use nacos_rules::config::{ConfigName, HistoryEntry};
use quorate_guest::{Pair, Range};

/// How long history entries are retained.
pub(crate) const RETENTION_MS: u64 = 30 * 24 * 60 * 60 * 1000;
/// The limits on one configuration's history: the number of entries, and the total size of their contents.
pub(crate) const ENTRIES_MAX: u64 = 1000;
pub(crate) const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The maximum number of expired entries deleted in one timer call.
const EXPIRED_PER_CALL_MAX: usize = 100;

impl Configs<'_> {
    pub(crate) fn add_to_history(&mut self, entry: &HistoryEntry, content: &[u8]) {
        let head = &entry.head;
        let config = if head.gray.is_some() { &keys::gray_history_name(&head.config) } else { &head.config };
        let bytes = content.len() as u64;
        let value = [json_line(entry).as_bytes(), b"\n", content].concat();
        let charged = ChargedEntry { at_ms: entry.at_ms, id: entry.id, bytes: value.len() as u64 };
        self.store.put(keys::history_entry(config, entry.id), value);
        self.store.put(
            keys::history_expiry(entry.at_ms, entry.id),
            json_line(&HistoryExpiry { config: config.clone(), bytes }),
        );
        let size: HistorySize = read(self.store, &keys::history_size(config)).unwrap_or_default();
        let size = HistorySize { entries: size.entries + 1, bytes: size.bytes + bytes };
        let size = self.trim_history(config, size);
        self.store.put(keys::history_size(config), json_line(&size));
        self.schedule_history_expiry(entry.at_ms + RETENTION_MS);
        self.charge_history(&head.config.namespace, &charged);
    }

    /// Deletes the oldest entries until the history is within its limits. Returns the new size.
    fn trim_history(&mut self, config: &ConfigName, mut size: HistorySize) -> HistorySize {
        let mut surplus = Vec::new();
        let mut oldest = self.store.prefix(keys::history(config)).page(1);
        while (size.entries > ENTRIES_MAX || size.bytes > BYTES_MAX)
            && let Some(pair) = oldest.next()
        {
            let Some(entry) = parse_history_entry(&pair.value) else { continue };
            let bytes = crate::split_first_line(&pair.value).1.len() as u64;
            size = HistorySize { entries: size.entries - 1, bytes: size.bytes.saturating_sub(bytes) };
            surplus.push((entry.at_ms, entry.id));
        }
        for (at_ms, id) in surplus {
            self.delete_history_rows(config, at_ms, id);
        }
        size
    }

    fn delete_history_rows(&mut self, config: &ConfigName, at_ms: u64, id: u64) {
        self.store.delete(keys::history_entry(config, id));
        self.store.delete(keys::history_expiry(at_ms, id));
        self.refund_history(config.namespace.trim_start_matches('~'), id);
    }

    /// Deletes an entry, if it still exists.
    pub(crate) fn delete_history_entry(&mut self, at_ms: u64, id: u64) {
        let key = keys::history_expiry(at_ms, id);
        let Some(HistoryExpiry { config, bytes }) = read(self.store, &key) else {
            return self.store.delete(key);
        };
        self.delete_history_rows(&config, at_ms, id);
        let size: HistorySize = read(self.store, &keys::history_size(&config)).unwrap_or_default();
        if size.entries <= 1 {
            self.store.delete(keys::history_size(&config));
        } else {
            let size = HistorySize { entries: size.entries - 1, bytes: size.bytes.saturating_sub(bytes) };
            self.store.put(keys::history_size(&config), json_line(&size));
        }
    }

    /// Iterates over the expiry index, oldest first. Starts after the deleted rows, which the store would
    /// otherwise have to skip.
    fn expiry_rows(&self) -> Range<'_> {
        let end = keys::history_expiry(u64::MAX, u64::MAX);
        self.store.range(keys::history_expiry(self.globals.forgotten_ms, 0), Some(&end))
    }

    pub(crate) fn expire_history(&mut self) {
        self.globals.timer_ms = None;
        let now_ms = self.context.time_ms();
        let is_expired = |pair: &Pair| keys::read_timestamp(&pair.key) + RETENTION_MS <= now_ms;
        let expired: Vec<Pair> =
            self.expiry_rows().take_while(is_expired).take(EXPIRED_PER_CALL_MAX).collect();
        for pair in expired {
            self.globals.forgotten_ms = keys::read_timestamp(&pair.key);
            let id = pair.key.last_chunk().map_or(0, |id| u64::from_be_bytes(*id));
            self.delete_history_entry(self.globals.forgotten_ms, id);
        }
        self.continue_evictions();
        // If that time has already passed, the timer still waits for the group's minimum delay.
        if let Some(next) = self.expiry_rows().page(1).next() {
            self.schedule_history_expiry(keys::read_timestamp(&next.key) + RETENTION_MS);
        }
    }
}
