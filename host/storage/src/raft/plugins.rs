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

/// The largest plugin that is stored. What a node accepts is less, and its own to choose.
pub const PLUGIN_BYTES_MAX: u64 = 256 << 20;

/// A plugin whose bytes this node holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPlugin {
    /// SHA-256 of its bytes.
    pub digest: PluginDigest,
    /// How many there are.
    pub bytes: u64,
}

impl RaftStore {
    /// Stores a plugin; when this returns it survives a power failure. One that is held and whole is not
    /// written again.
    ///
    /// # Errors
    /// When the bytes are not those of the digest, are too many, or the database fails.
    pub fn put_plugin(&self, digest: PluginDigest, bytes: &Bytes) -> Result<(), StorageError> {
        let size = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        if size > PLUGIN_BYTES_MAX {
            return Err(StorageError::TooLarge {
                what: "a plugin",
                bytes: size,
                bytes_max: PLUGIN_BYTES_MAX,
            });
        }
        let found = PluginDigest::of(bytes);
        if found != digest {
            return Err(StorageError::OtherDigest { expected: digest, found });
        }
        if self.has_plugin(digest) && matches!(self.plugin(digest), Ok(Some(_))) {
            return Ok(());
        }
        let mut writes = WriteBatch::default();
        let key = digest.as_bytes();
        writes.put_cf(self.database.family(keys::PLUGINS), key, seal(key, &[bytes]));
        let (key, record) = seal_plugin(digest, size);
        writes.put(key, record);
        self.database.write_synced(writes)?;
        self.plugins.write().unwrap_or_else(PoisonError::into_inner).insert(digest, size);
        Ok(())
    }

    /// The bytes of a plugin, if this node holds them; checked.
    ///
    /// # Errors
    /// When they are damaged, or the database fails.
    pub fn plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, StorageError> {
        let damaged = |what: String| StorageError::DamagedPlugin { digest, what };
        let key = digest.as_bytes();
        let record =
            self.database.db.get_cf(self.database.family(keys::PLUGINS), key).map_err(|error| match error
                .kind()
            {
                ErrorKind::Corruption => damaged(error.into_string()),
                _ => StorageError::database("be read", &self.database.path)(error),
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

    /// Whether this node holds the bytes of a plugin. They are not read for this.
    #[must_use]
    pub fn has_plugin(&self, digest: PluginDigest) -> bool {
        self.plugins.read().unwrap_or_else(PoisonError::into_inner).contains_key(&digest)
    }

    /// The plugins whose bytes this node holds, in the order of their digests.
    #[must_use]
    pub fn plugins(&self) -> Vec<StoredPlugin> {
        let plugins = self.plugins.read().unwrap_or_else(PoisonError::into_inner);
        plugins.iter().map(|(digest, bytes)| StoredPlugin { digest: *digest, bytes: *bytes }).collect()
    }

    /// Forgets the bytes of a plugin. One that is not held is no error. The disk has their room again after
    /// [`free_removed_plugins`](Self::free_removed_plugins).
    ///
    /// # Errors
    /// When the database fails.
    pub fn remove_plugin(&self, digest: PluginDigest) -> Result<(), StorageError> {
        let mut writes = WriteBatch::default();
        writes.delete_cf(self.database.family(keys::PLUGINS), digest.as_bytes());
        writes.delete(keys::plugin(digest));
        self.database.write_synced(writes)?;
        self.plugins.write().unwrap_or_else(PoisonError::into_inner).remove(&digest);
        Ok(())
    }

    /// Gives the disk back the room of plugins that were removed, which the database does by itself only once others
    /// come. A file that they share with plugins that stay may go later. Copies some of those, which takes a while.
    pub fn free_removed_plugins(&self) {
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        self.database.db.compact_range_cf_opt(
            self.database.family(keys::PLUGINS),
            None::<&[u8]>,
            None::<&[u8]>,
            &options,
        );
    }
}

/// The plugins that a database has, with their sizes.
pub(super) fn read_plugins(database: &RaftDatabase) -> Result<BTreeMap<PluginDigest, u64>, StorageError> {
    let mut plugins = BTreeMap::new();
    for record in database.records(keys::PLUGIN) {
        let (key, record) = record?;
        let digest = keys::plugin_digest(&key).ok_or_else(|| database.damaged_record("a plugin's key"))?;
        match unseal_plugin(&key, &record) {
            Ok(bytes) => {
                plugins.insert(digest, bytes);
            }
            // The plugin is as if it were not there: it is fetched again when it is needed.
            Err(what) => tracing::warn!(%digest, what, "plugin record is damaged"),
        }
    }
    Ok(plugins)
}
