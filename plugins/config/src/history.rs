//! Maintains the history of each configuration, bounded by age (30 days), entry count and size.

use crate::configs::Configs;
use crate::keys;
use crate::record::{Kept, Old, line, parse, past, read};
use nacos_rules::config::{ConfigName, Past};
use quorate_guest::{Pair, Range};

/// How long history entries are retained.
pub(crate) const HISTORY_MS: u64 = 30 * 24 * 60 * 60 * 1000;
/// The limits on one configuration's history: the number of entries, and the total size of their contents.
pub(crate) const ENTRIES_MAX: u64 = 1000;
pub(crate) const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The maximum number of expired entries deleted in one timer call.
const FORGOTTEN_PER_CALL_MAX: usize = 100;
/// The page size for scans of the history. It is small because entries may be large.
const PAGE: u32 = 4;

impl Configs<'_> {
    pub(crate) fn add_to_history(&mut self, past: &Past, content: &[u8]) {
        let config = &past.head.config;
        let bytes = content.len() as u64;
        self.store.put(keys::past(config, past.id), [line(past).as_bytes(), b"\n", content].concat());
        self.store.put(keys::old(past.at_ms, past.id), line(&Old { config: config.clone(), bytes }));
        let kept: Kept = read(self.store, &keys::kept(config)).unwrap_or_default();
        let kept = Kept { entries: kept.entries + 1, bytes: kept.bytes + bytes };
        let kept = self.forget_surplus(config, kept);
        self.store.put(keys::kept(config), line(&kept));
        self.wake_at(past.at_ms + HISTORY_MS);
    }

    /// Deletes the oldest entries until the history is within its limits. Returns the new size.
    fn forget_surplus(&mut self, config: &ConfigName, mut kept: Kept) -> Kept {
        let mut surplus = Vec::new();
        for pair in self.store.prefix(keys::history(config)).page(PAGE) {
            if kept.entries <= ENTRIES_MAX && kept.bytes <= BYTES_MAX {
                break;
            }
            let Some(past) = past(&pair.value) else { continue };
            let bytes = crate::split(&pair.value).1.len() as u64;
            kept = Kept { entries: kept.entries - 1, bytes: kept.bytes.saturating_sub(bytes) };
            surplus.extend([pair.key, keys::old(past.at_ms, past.id)]);
        }
        surplus.iter().for_each(|key| self.store.delete(key));
        kept
    }

    /// Iterates over the expiry index, oldest first. Starts after the deleted rows, which the store would
    /// otherwise have to skip.
    fn old(&self) -> Range<'_> {
        let end = keys::old(u64::MAX, u64::MAX);
        self.store.range(keys::old(self.clock.forgotten_ms, 0), Some(&end))
    }

    pub(crate) fn forget_old_history(&mut self) {
        self.clock.timer_ms = None;
        let now_ms = self.context.time_ms();
        let is_old = |pair: &Pair| keys::read_number(&pair.key) + HISTORY_MS <= now_ms;
        let old: Vec<Pair> = self.old().take_while(is_old).take(FORGOTTEN_PER_CALL_MAX).collect();
        for pair in old {
            self.clock.forgotten_ms = keys::read_number(&pair.key);
            self.store.delete(&pair.key);
            let id = pair.key.last_chunk().map_or(0, |id| u64::from_be_bytes(*id));
            let Some(Old { config, bytes }) = parse(&pair.value) else { continue };
            self.store.delete(keys::past(&config, id));
            let kept: Kept = read(self.store, &keys::kept(&config)).unwrap_or_default();
            if kept.entries <= 1 {
                self.store.delete(keys::kept(&config));
            } else {
                let kept = Kept { entries: kept.entries - 1, bytes: kept.bytes.saturating_sub(bytes) };
                self.store.put(keys::kept(&config), line(&kept));
            }
        }
        // If that time has already passed, the timer still waits for the group's minimum delay.
        if let Some(next) = self.old().page(1).next() {
            self.wake_at(keys::read_number(&next.key) + HISTORY_MS);
        }
    }
}
