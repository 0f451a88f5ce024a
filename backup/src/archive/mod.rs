//! Reads and writes archives. `docs/reference/archive.md` specifies the format.
//!
//! Each object is written atomically, after the objects that it refers to. An archive therefore needs no locks or
//! conditional writes, and stays consistent when a process is killed.
//!
//! # Errors
//! Any access can fail with `ARCHIVE_UNAVAILABLE` or `ARCHIVE_CREDENTIALS_INVALID`. Every object is checked before its
//! content is returned, so any read can also fail with `ARCHIVE_OBJECT_MISSING`, `ARCHIVE_CORRUPT`,
//! `ARCHIVE_KEY_MISMATCH`, `ARCHIVE_NOT_ENCRYPTED` or `ARCHIVE_FORMAT_UNSUPPORTED`.

mod base_reader;
mod base_writer;
mod catalogs;
mod chunker;
mod compression;
mod credentials_file;
mod envelope;
mod key;
mod listing;
mod location;
mod logs;
mod objects;
mod plugins;
mod prune;
mod runs;
mod secret_file;
mod sentinel;
mod store;
#[cfg(test)]
mod tests;
mod verify;

#[allow(clippy::all, unreachable_pub, unused_qualifications)]
mod wire {
    include!(concat!(env!("OUT_DIR"), "/quorate.archive.v1.rs"));
}

pub use base_reader::{Base, StateReader};
pub use base_writer::{BaseSummary, BaseWriter, history_of};
pub(crate) use catalogs::{logical_identity, tenant_prefix, without_volatile_fields};
pub use key::Key;
pub use listing::RestorePoint;
pub use location::Credentials;
pub use logs::{LOG_OBJECT_BYTES_TARGET, LogBatch, LogReader};
pub use prune::{PruneResult, Retention};
pub use runs::RunRecord;
pub use verify::Verification;

use crate::{Result, plan::Scope};
use location::{Location, cloud_variables};
use object_store::ObjectStore;
use quorate_types::ClusterId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use store::Store;
use tokio::sync::{Mutex, Semaphore};

/// The location of an archive, and the secrets to access it.
#[derive(Clone)]
pub struct ArchiveOptions {
    /// A directory, or an `s3://`, `gs://` or `az://` URL.
    pub location: String,
    /// The object store's credentials. Required for a URL, and refused for a directory.
    pub credentials: Option<Credentials>,
    /// The key; `None` for an unencrypted archive.
    pub key: Option<Key>,
    /// Whether to create a missing directory.
    pub create: bool,
}

/// An open archive. Clones share its connections and its memory budget.
#[derive(Clone)]
pub struct Archive {
    shared: Arc<SharedState>,
    cluster: Option<ClusterId>,
}

struct SharedState {
    store: Store,
    key: Option<Key>,
    /// Limits the number of buffers being uploaded, across all base writers.
    buffers: Arc<Semaphore>,
    /// The prefixes whose format objects are known to match the key.
    prepared: Mutex<BTreeSet<(ClusterId, Scope)>>,
    /// The digest of the catalog snapshot that was last written for each tenant or group.
    catalogs: Mutex<BTreeMap<(ClusterId, Scope), [u8; 32]>>,
    /// The clusters whose new objects are compressed.
    compressed: Mutex<BTreeSet<ClusterId>>,
}

impl Archive {
    /// Opens an archive, without any network request.
    ///
    /// # Errors
    /// Fails if the location or the credentials are invalid, or if the directory cannot be opened.
    pub fn open(options: ArchiveOptions) -> Result<Self> {
        let location = Location::parse(&options.location, options.credentials.as_ref(), cloud_variables())?;
        Ok(Self::new(Store::open(location, options.create)?, options.key))
    }

    /// Opens the archive at the root of `store`, which must have atomic writes and strongly consistent listings.
    #[must_use]
    pub fn with_store(store: Arc<dyn ObjectStore>, key: Option<Key>) -> Self {
        Self::new(Store::with_client(store), key)
    }

    fn new(store: Store, key: Option<Key>) -> Self {
        let buffers = Arc::new(Semaphore::new(chunker::BUFFERS_IN_FLIGHT_MAX));
        let shared = SharedState {
            store,
            key,
            buffers,
            prepared: Mutex::default(),
            catalogs: Mutex::default(),
            compressed: Mutex::default(),
        };
        Self { shared: Arc::new(shared), cluster: None }
    }

    /// Returns a handle that lists and resolves only the backups of one cluster.
    #[must_use]
    pub fn for_cluster(&self, cluster: ClusterId) -> Self {
        Self { shared: self.shared.clone(), cluster: Some(cluster) }
    }

    /// The largest scope that the key can decrypt.
    #[must_use]
    pub fn key_scope(&self) -> Scope {
        self.shared.key.as_ref().and_then(Key::tenant).cloned().map_or(Scope::Cluster, Scope::Tenant)
    }
}
