//! Stores plugin bytes on this node's disk, and tracks when each plugin was last used.

use bytes::Bytes;
use quorate_storage::{RaftStore, StorageError};
use quorate_types::PluginDigest;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// How long a plugin must be neither stored nor read before it may be removed. An upload stores the bytes
/// before the catalog refers to them, and no request takes longer than an hour (`request_max_ms`).
const UNUSED_MIN: Duration = Duration::from_secs(2 * 60 * 60);
/// Replaces `UNUSED_MIN` on a development node, whose uploads wait for no other node.
const DEVELOPMENT_UNUSED_MIN: Duration = Duration::from_secs(60);

/// The plugin bytes on disk. All methods block, so call them from a blocking thread.
pub(crate) struct StoredPlugins {
    store: Arc<RaftStore>,
    unused_min: Duration,
    /// The assumed last use of plugins without an entry in `last_used`, because uses before a restart are
    /// unknown.
    started: Instant,
    /// When each plugin was last stored or read, within the last `unused_min`.
    last_used: Mutex<BTreeMap<PluginDigest, Instant>>,
}

impl StoredPlugins {
    pub(crate) fn new(store: Arc<RaftStore>, is_development: bool) -> Self {
        let unused_min = if is_development { DEVELOPMENT_UNUSED_MIN } else { UNUSED_MIN };
        Self { store, unused_min, started: Instant::now(), last_used: Mutex::default() }
    }

    fn last_used(&self) -> MutexGuard<'_, BTreeMap<PluginDigest, Instant>> {
        self.last_used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_use(&self, digest: PluginDigest) {
        let (mut last_used, now) = (self.last_used(), Instant::now());
        last_used.retain(|_, at| now.saturating_duration_since(*at) < self.unused_min);
        last_used.insert(digest, now);
    }

    /// Stores a plugin, unless it is already stored.
    pub(super) fn put(&self, digest: PluginDigest, bytes: &Bytes) -> Result<(), StorageError> {
        // Record the use before `put_plugin` checks whether the plugin is already stored, so that it cannot
        // be removed after that check.
        self.record_use(digest);
        self.store.put_plugin(digest, bytes)
    }

    /// Returns the bytes of a plugin, if it is stored.
    pub(super) fn get(&self, digest: PluginDigest) -> Result<Option<Bytes>, StorageError> {
        self.record_use(digest);
        self.store.plugin(digest)
    }

    /// Removes a plugin that was unreferenced at time `at`, unless it was used recently. Returns whether it
    /// was removed.
    pub(crate) fn remove_unused(&self, digest: PluginDigest, at: Instant) -> Result<bool, StorageError> {
        // Hold the lock during the removal, so that a concurrent `put` stores the plugin again.
        let mut last_used = self.last_used();
        let last = last_used.get(&digest).copied().unwrap_or(self.started);
        if at.saturating_duration_since(last) < self.unused_min {
            return Ok(false);
        }
        self.store.remove_plugin(digest)?;
        last_used.remove(&digest);
        Ok(true)
    }

    /// Reclaims the disk space of removed plugins. May be slow.
    pub(crate) fn reclaim_space(&self) {
        self.store.free_removed_plugins();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_storage::{DataDirectory, NodeIdentity};
    use quorate_types::NodeId;
    use std::thread;

    #[test]
    fn plugin_is_removed_only_after_long_disuse() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let store = DataDirectory::open(disk.path().join("data"), identity).expect("opened").raft();
        let bytes = Bytes::from_static(b"plugin");
        let digest = PluginDigest::of(&bytes);
        store.put_plugin(digest, &bytes).expect("stored");

        let plugins = StoredPlugins::new(store.clone(), false);
        let is_removed = |at: Instant| plugins.remove_unused(digest, at).expect("the disk works");

        let unused_since_start = plugins.started + UNUSED_MIN;
        assert!(
            !is_removed(unused_since_start - Duration::from_secs(1)),
            "it may have been stored just before the restart"
        );
        // Let the clock advance.
        thread::sleep(Duration::from_millis(1));
        plugins.put(digest, &bytes).expect("already stored");
        assert!(
            !is_removed(unused_since_start),
            "a repeated put counts as a use, although it writes nothing"
        );
        assert!(is_removed(Instant::now() + UNUSED_MIN));
        assert!(!store.has_plugin(digest));
    }
}
