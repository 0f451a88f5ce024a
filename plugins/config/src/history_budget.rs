//! Bounds the history of each namespace, so that one namespace cannot fill the tenant's quota with it.

use crate::configs::Configs;
use crate::keys::{self, HISTORY_USAGES, LAST_EVICTED, OVER_BUDGET, in_namespace};
use crate::record::{ChargedEntry, json_line, parse, read};
use nacos_rules::check_namespace;
use nacos_rules::config::{Refusal, Refused};
use nacos_rules::limits::HistoryUsage;
use quorate_guest::StoreView;

/// The number of entries that one call evicts. The timer continues.
const EVICTED_PER_CALL_MAX: usize = 100;

pub(crate) fn usage(store: &StoreView, namespace: &str) -> HistoryUsage {
    read(store, &in_namespace(HISTORY_USAGES, namespace)).unwrap_or_default()
}

impl Configs<'_> {
    fn update_usage(&mut self, namespace: &str, update: impl FnOnce(&mut HistoryUsage)) {
        let (key, mut usage) = (in_namespace(HISTORY_USAGES, namespace), usage(self.store, namespace));
        update(&mut usage);
        if usage == HistoryUsage::default() {
            self.store.delete(key);
        } else {
            self.store.put(key, json_line(&usage));
        }
    }

    pub(crate) fn limit_history(&mut self, namespace: &str, bytes_max: Option<u64>) -> Result<(), Refused> {
        check_namespace(namespace).map_err(|message| Refusal::Invalid.with_message(message))?;
        self.update_usage(namespace, |usage| {
            usage.bytes_max = bytes_max.unwrap_or(HistoryUsage::default().bytes_max);
        });
        self.evict(namespace);
        Ok(())
    }

    pub(crate) fn charge_history(&mut self, namespace: &str, entry: &ChargedEntry) {
        self.store.put(keys::charged_entry(namespace, entry.id), json_line(entry));
        self.update_usage(namespace, |usage| usage.bytes += entry.bytes);
        self.evict(namespace);
    }

    /// Does nothing for an entry from before version 4.
    pub(crate) fn refund_history(&mut self, namespace: &str, id: u64) {
        let key = keys::charged_entry(namespace, id);
        if let Some(ChargedEntry { bytes, .. }) = read(self.store, &key) {
            self.store.delete(key);
            self.update_usage(namespace, |usage| usage.bytes = usage.bytes.saturating_sub(bytes));
        }
    }

    /// Deletes the oldest entries of a namespace that is over its budget.
    fn evict(&mut self, namespace: &str) {
        let cursor = in_namespace(LAST_EVICTED, namespace);
        for _ in 0..EVICTED_PER_CALL_MAX {
            let HistoryUsage { bytes, bytes_max } = usage(self.store, namespace);
            // Starting at the last evicted entry spares the store from stepping over all earlier tombstones.
            let oldest = || {
                let start = keys::charged_entry(namespace, read(self.store, &cursor).unwrap_or_default());
                self.store.range(start, Some(&keys::charged_entry(namespace, u64::MAX))).page(1).next()
            };
            let Some(ChargedEntry { at_ms, id, .. }) =
                (bytes > bytes_max).then(oldest).flatten().and_then(|pair| parse(&pair.value))
            else {
                return;
            };
            self.store.put(&cursor, json_line(&id));
            self.delete_history_entry(at_ms, id);
            // After a rollback, an earlier version may have deleted the entry alone.
            self.refund_history(namespace, id);
        }
        self.store.put([OVER_BUDGET, namespace.as_bytes()].concat(), []);
        self.schedule_history_expiry(self.context.time_ms());
    }

    pub(crate) fn continue_evictions(&mut self) {
        let Some(marker) = self.store.prefix(OVER_BUDGET).page(1).next() else { return };
        self.store.delete(&marker.key);
        self.evict(&String::from_utf8_lossy(&marker.key[OVER_BUDGET.len()..]));
        self.schedule_history_expiry(self.context.time_ms());
    }
}
