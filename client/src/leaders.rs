//! Caches the address of each group's leader.

use rustc_hash::FxHashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of groups in the cache.
const GROUPS_MAX: usize = 10_000;

/// The last known leader address of each group.
#[derive(Debug, Default)]
pub(crate) struct LeaderCache {
    addresses: Mutex<FxHashMap<String, String>>,
}

impl LeaderCache {
    fn addresses(&self) -> MutexGuard<'_, FxHashMap<String, String>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, group: &str) -> Option<String> {
        self.with_address(group, str::to_owned)
    }

    /// Calls `f` with the cached address of the group's leader, if there is one.
    pub(crate) fn with_address<T>(&self, group: &str, f: impl FnOnce(&str) -> T) -> Option<T> {
        self.addresses().get(group).map(|address| f(address))
    }

    pub(crate) fn insert(&self, group: &str, address: &str) {
        let mut addresses = self.addresses();
        if addresses.get(group).is_some_and(|known| known == address) {
            return;
        }
        if addresses.len() >= GROUPS_MAX && !addresses.contains_key(group) {
            // Clearing the cache costs only one redirect per group.
            addresses.clear();
        }
        addresses.insert(group.to_owned(), address.to_owned());
    }

    /// Removes the group's entry, but only if it still names `address`.
    pub(crate) fn invalidate(&self, group: &str, address: &str) {
        let mut addresses = self.addresses();
        if addresses.get(group).is_some_and(|known| known == address) {
            addresses.remove(group);
        }
    }

    /// Removes the group's entry, whichever address it names.
    pub(crate) fn remove(&self, group: &str) {
        self.addresses().remove(group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalidate_removes_only_matching_address() {
        let leaders = LeaderCache::default();
        leaders.insert("a/b", "one:1");
        leaders.insert("a/b", "two:1");
        leaders.invalidate("a/b", "one:1");
        assert_eq!(leaders.get("a/b"), Some("two:1".to_owned()));
        leaders.invalidate("a/b", "two:1");
        assert_eq!(leaders.get("a/b"), None);
    }

    #[test]
    fn cache_is_bounded_and_keeps_newest_entry() {
        let leaders = LeaderCache::default();
        for group in 0..2 * GROUPS_MAX {
            leaders.insert(&group.to_string(), "one:1");
        }
        assert!(leaders.addresses().len() <= GROUPS_MAX);
        assert_eq!(leaders.get(&(2 * GROUPS_MAX - 1).to_string()), Some("one:1".to_owned()));
    }
}
