//! The bytes of plugins on this node's disk, and since when nobody has asked for them.

use bytes::Bytes;
use quorate_storage::{RaftStore, StorageError};
use quorate_types::PluginDigest;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// A plugin is removed only after nobody has brought or asked for it for so long. An upload has nodes hold the bytes
/// before the catalog knows of them, and no request takes longer than an hour (`request_max_ms`).
const UNUSED_MIN: Duration = Duration::from_secs(2 * 60 * 60);
/// The same for a development node, whose uploads wait for no other node.
const DEVELOPMENT_UNUSED_MIN: Duration = Duration::from_secs(60);

/// The bytes of plugins on the disk. To be called where blocking holds up nobody.
pub(crate) struct StoredPlugins {
    store: Arc<RaftStore>,
    unused_min: Duration,
    /// What was asked for before nobody knows.
    started: Instant,
    /// When each was last brought or asked for, of the last `unused_min`.
    asked: Mutex<BTreeMap<PluginDigest, Instant>>,
}

impl StoredPlugins {
    pub(crate) fn new(store: Arc<RaftStore>, develops_plugin: bool) -> Self {
        let unused_min = if develops_plugin { DEVELOPMENT_UNUSED_MIN } else { UNUSED_MIN };
        Self { store, unused_min, started: Instant::now(), asked: Mutex::default() }
    }

    fn asked(&self) -> MutexGuard<'_, BTreeMap<PluginDigest, Instant>> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, digest: PluginDigest) {
        let (mut asked, now) = (self.asked(), Instant::now());
        asked.retain(|_, at| now.saturating_duration_since(*at) < self.unused_min);
        asked.insert(digest, now);
    }

    /// Stores a plugin, unless it is there.
    pub(super) fn put(&self, digest: PluginDigest, bytes: &Bytes) -> Result<(), StorageError> {
        // Before it is found to be there: from now on it is not removed.
        self.note(digest);
        self.store.put_plugin(digest, bytes)
    }

    /// The bytes of a plugin, if they are there.
    pub(super) fn get(&self, digest: PluginDigest) -> Result<Option<Bytes>, StorageError> {
        self.note(digest);
        self.store.plugin(digest)
    }

    /// Removes a plugin to which nothing referred at this time, unless somebody had asked for it lately. Whether it is
    /// gone.
    pub(crate) fn remove_unused(&self, digest: PluginDigest, at: Instant) -> Result<bool, StorageError> {
        // Locked until it is gone: who brings it meanwhile stores it anew.
        let mut asked = self.asked();
        let last = asked.get(&digest).copied().unwrap_or(self.started);
        if at.saturating_duration_since(last) < self.unused_min {
            return Ok(false);
        }
        self.store.remove_plugin(digest)?;
        asked.remove(&digest);
        Ok(true)
    }

    /// Gives the disk back the room of what was removed. Takes a while.
    pub(crate) fn free_removed(&self) {
        self.store.free_removed_plugins();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_storage::{DataFolder, NodeIdentity};
    use quorate_types::NodeId;
    use std::thread;

    #[test]
    fn a_plugin_is_removed_only_when_nobody_has_asked_for_it_in_a_long_while() {
        let disk = tempfile::tempdir().expect("a folder");
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let store = DataFolder::open(disk.path().join("data"), identity).expect("opened").raft();
        let bytes = Bytes::from_static(b"plugin");
        let digest = PluginDigest::of(&bytes);
        store.put_plugin(digest, &bytes).expect("there is room");

        let plugins = StoredPlugins::new(store.clone(), false);
        let is_removed = |at: Instant| plugins.remove_unused(digest, at).expect("the disk works");

        let unused_since_start = plugins.started + UNUSED_MIN;
        assert!(!is_removed(unused_since_start - Duration::from_secs(1)), "it came just before the restart");
        // So that the clock goes on.
        thread::sleep(Duration::from_millis(1));
        plugins.put(digest, &bytes).expect("it is there");
        assert!(!is_removed(unused_since_start), "it was brought again, though not written again");
        assert!(is_removed(Instant::now() + UNUSED_MIN));
        assert!(!store.has_plugin(digest));
    }
}
