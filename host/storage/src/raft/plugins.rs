//! Stores plugin files in the Raft database, keyed by digest.

use super::{
    RaftStore,
    database::RaftDatabase,
    keys,
    records::{seal_plugin, unseal_plugin},
};
use crate::{
    StorageError,
    record::{seal, unseal},
};
use bytes::Bytes;
use quorate_types::PluginDigest;
use rocksdb::{BottommostLevelCompaction, CompactOptions, ErrorKind, WriteBatch};
use std::{collections::BTreeMap, sync::PoisonError};

/// The storage layer's size limit for a plugin. A node applies its own, lower limit to uploads.
pub const PLUGIN_BYTES_MAX: u64 = 256 << 20;

/// A plugin that is stored on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPlugin {
    /// The SHA-256 hash of the plugin's file.
    pub digest: PluginDigest,
    /// The size of the plugin's file.
    pub bytes: u64,
}

impl RaftStore {
    /// Stores a plugin durably. Does nothing if an intact copy is already stored.
    ///
    /// # Errors
    /// If the bytes do not match the digest, the plugin is too large, or the database fails.
    pub fn put_plugin(&self, digest: PluginDigest, bytes: &Bytes) -> Result<(), StorageError> {
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if size > PLUGIN_BYTES_MAX {
            return Err(StorageError::TooLarge {
                subject: "a plugin",
                bytes: size,
                bytes_max: PLUGIN_BYTES_MAX,
            });
        }
        let found = PluginDigest::of(bytes);
        if found != digest {
            return Err(StorageError::DigestMismatch { expected: digest, found });
        }
        if self.has_plugin(digest) && matches!(self.plugin(digest), Ok(Some(_))) {
            return Ok(());
        }
        let mut writes = WriteBatch::default();
        let key = digest.as_bytes();
        writes.put_cf(self.database.family(keys::PLUGINS_FAMILY), key, seal(key, &[bytes]));
        let (key, record) = seal_plugin(digest, size);
        writes.put(key, record);
        self.database.write_synced(writes)?;
        self.plugins.write().unwrap_or_else(PoisonError::into_inner).insert(digest, size);
        Ok(())
    }

    /// Reads and verifies a plugin. Returns `None` if it is not stored on this node.
    ///
    /// # Errors
    /// If the plugin is damaged, or the database fails.
    pub fn plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, StorageError> {
        let damaged = |detail: String| StorageError::DamagedPlugin { digest, detail };
        let key = digest.as_bytes();
        let record =
            self.database.db.get_cf(self.database.family(keys::PLUGINS_FAMILY), key).map_err(|error| {
                match error.kind() {
                    ErrorKind::Corruption => damaged(error.into_string()),
                    _ => StorageError::database("be read", &self.database.path)(error),
                }
            })?;
        let Some(record) = record.map(Bytes::from) else {
            return match self.has_plugin(digest) {
                true => Err(damaged("the data is missing".into())),
                false => Ok(None),
            };
        };
        let bytes = record.slice_ref(unseal(key, &record).map_err(damaged)?);
        if PluginDigest::of(&bytes) != digest {
            return Err(damaged("digest mismatch".into()));
        }
        Ok(Some(bytes))
    }

    /// Whether a plugin is stored on this node. Does not read or verify it.
    #[must_use]
    pub fn has_plugin(&self, digest: PluginDigest) -> bool {
        self.plugins.read().unwrap_or_else(PoisonError::into_inner).contains_key(&digest)
    }

    /// Lists the stored plugins, ordered by digest.
    #[must_use]
    pub fn plugins(&self) -> Vec<StoredPlugin> {
        let plugins = self.plugins.read().unwrap_or_else(PoisonError::into_inner);
        plugins.iter().map(|(digest, bytes)| StoredPlugin { digest: *digest, bytes: *bytes }).collect()
    }

    /// Removes a plugin, and succeeds if it is not stored.
    /// [`free_removed_plugins`](Self::free_removed_plugins) reclaims its disk space.
    ///
    /// # Errors
    /// If the database fails.
    pub fn remove_plugin(&self, digest: PluginDigest) -> Result<(), StorageError> {
        let mut writes = WriteBatch::default();
        writes.delete_cf(self.database.family(keys::PLUGINS_FAMILY), digest.as_bytes());
        writes.delete(keys::plugin(digest));
        self.database.write_synced(writes)?;
        self.plugins.write().unwrap_or_else(PoisonError::into_inner).remove(&digest);
        Ok(())
    }

    /// Reclaims the disk space of removed plugins, which RocksDB would otherwise do only after further
    /// plugins are written. A file that also holds live plugins may be freed later. This can be slow, because
    /// it copies some live plugins.
    pub fn free_removed_plugins(&self) {
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        self.database.db.compact_range_cf_opt(
            self.database.family(keys::PLUGINS_FAMILY),
            None::<&[u8]>,
            None::<&[u8]>,
            &options,
        );
    }
}

/// Reads the digests and sizes of the plugins in the database.
pub(super) fn read_plugins(database: &RaftDatabase) -> Result<BTreeMap<PluginDigest, u64>, StorageError> {
    let mut plugins = BTreeMap::new();
    for record in database.records(keys::PLUGIN_TAG) {
        let (key, record) = record?;
        let digest = keys::plugin_digest(&key).ok_or_else(|| database.damaged_record("a plugin's key"))?;
        match unseal_plugin(&key, &record) {
            Ok(bytes) => {
                plugins.insert(digest, bytes);
            }
            // Treat the plugin as absent, so that it is fetched again when needed.
            Err(detail) => tracing::warn!(%digest, what = detail, "plugin record is damaged"),
        }
    }
    Ok(plugins)
}
