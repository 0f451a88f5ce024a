//! Manages the client of an archive's object store. The client is replaced when the credentials file changes,
//! or when the store refuses checksums.

#[cfg(test)]
mod tests;

use super::{
    location::{Bucket, Location, open_directory},
    objects::error_chain,
};
use crate::{BackupError, Result};
use object_store::{Error as StoreError, ObjectStore, ObjectStoreExt, PutPayload, path::Path};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Mutex, task::spawn_blocking};

/// How often the credentials file is read while requests are made.
const REREAD_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Store(Mutex<State>);

struct State {
    client: Arc<dyn ObjectStore>,
    /// The settings from which `client` was built; `None` for a directory.
    bucket: Option<Arc<Bucket>>,
    read_at: Instant,
    /// The last error from reloading the credentials file, remembered so that it is logged only once.
    last_error: Option<BackupError>,
}

impl Store {
    pub(super) fn open(location: Location, create: bool) -> Result<Self> {
        Ok(match location {
            Location::Directory(path) => Self::with_client(open_directory(&path, create)?),
            Location::Bucket(bucket) => Self::new(bucket.connect()?, Some(bucket.into())),
        })
    }

    pub(super) fn with_client(client: Arc<dyn ObjectStore>) -> Self {
        Self::new(client, None)
    }

    fn new(client: Arc<dyn ObjectStore>, bucket: Option<Arc<Bucket>>) -> Self {
        Self(Mutex::new(State { client, bucket, read_at: Instant::now(), last_error: None }))
    }

    /// Returns the client for the next request, after reloading the credentials if that is due.
    pub(super) async fn current(&self) -> Arc<dyn ObjectStore> {
        self.refresh().await.0
    }

    async fn refresh(&self) -> (Arc<dyn ObjectStore>, Option<Arc<Bucket>>) {
        let mut state = self.0.lock().await;
        if let Some(bucket) = state.bucket.clone().filter(|_| state.read_at.elapsed() >= REREAD_INTERVAL) {
            state.read_at = Instant::now();
            match reconnect(move || bucket.reload_credentials()).await {
                Ok(None) => state.last_error = None,
                Ok(Some((client, bucket))) => {
                    (state.client, state.bucket, state.last_error) = (client, Some(bucket), None);
                }
                // Keep the previous credentials: they may still be valid, and the file may be only half
                // written.
                Err(error) => {
                    if state.last_error.replace(error.clone()).as_ref() != Some(&error) {
                        tracing::warn!("{error}; keeping the previous credentials");
                    }
                }
            }
        }
        (state.client.clone(), state.bucket.clone())
    }

    /// Writes an object. A bucket with Object Lock requires a checksum, but some stores refuse its header.
    pub(super) async fn put(&self, path: &Path, payload: PutPayload) -> Result<(), StoreError> {
        let (client, bucket) = self.refresh().await;
        let Err(error) = client.put(path, payload.clone()).await else { return Ok(()) };
        if let Some(bucket) = bucket.filter(|_| may_be_checksum_refusal(&error))
            && let Ok(Some((client, bucket))) = reconnect(move || Ok(bucket.without_checksums())).await
            && client.put(path, payload).await.is_ok()
        {
            let mut state = self.0.lock().await;
            (state.client, state.bucket) = (client, Some(bucket));
            return Ok(());
        }
        Err(error)
    }
}

/// Builds a client if `change` returns a bucket. Runs on a blocking thread, because both steps read files.
async fn reconnect(
    change: impl FnOnce() -> Result<Option<Bucket>> + Send + 'static,
) -> Result<Option<(Arc<dyn ObjectStore>, Arc<Bucket>)>> {
    spawn_blocking(|| change()?.map(|bucket| Ok((bucket.connect()?, Arc::new(bucket)))).transpose()).await?
}

fn may_be_checksum_refusal(error: &StoreError) -> bool {
    let text = error_chain(error).last().map_or_default(ToString::to_string);
    ["400 Bad Request", "501 Not Implemented"].iter().any(|status| text.contains(status))
}
