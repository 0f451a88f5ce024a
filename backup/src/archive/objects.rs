//! Writes, reads, lists and deletes individual archive objects.

use super::{
    Archive,
    envelope::{self, OVERHEAD_BYTES, corrupt},
};
use crate::{
    BackupError, RecoveryHint, Result,
    error::UNTRUSTED_CERTIFICATE,
    plan::{HistoryPart, ObjectName, Scope},
};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use object_store::{Error as StoreError, ObjectStoreExt, path::Path};
use prost::Message;
use quorate_proto::errors;
use quorate_tls::reword_tls_error;
use quorate_types::{ClusterId, Level};
use std::{error::Error, fmt::Display, io, iter};
use tokio::task::spawn_blocking;

/// The largest plugin that a node can be configured to accept.
const PLUGIN_BYTES_MAX: u64 = 256 << 20;
/// The size limit for manifests, log objects and catalog snapshots. A manifest of this size describes over 2
/// TiB of state.
const RECORD_BYTES_MAX: u64 = 128 << 20;

impl Archive {
    /// Checks that the key and format match the scope's earlier backups, or records them if there are none.
    pub async fn prepare(&self, cluster: ClusterId, scope: &Scope) -> Result<()> {
        let mut prepared = self.shared.prepared.lock().await;
        let mut absent = Vec::new();
        for scope in self.format_scopes(scope)? {
            if prepared.contains(&(cluster, scope.clone())) {
                continue;
            }
            match none_if_missing(self.get(&ObjectName::Format(cluster, scope.clone())).await)? {
                Some(_) => _ = prepared.insert((cluster, scope)),
                None => absent.push(scope),
            }
        }
        for scope in absent {
            self.put_unchecked(&ObjectName::Format(cluster, scope.clone()), BytesMut::new()).await?;
            prepared.insert((cluster, scope));
        }
        Ok(())
    }

    /// Whether the format objects of `scope` exist. If not, nothing was backed up yet, or the archive was emptied.
    pub(crate) async fn is_prepared(&self, cluster: ClusterId, scope: &Scope) -> Result<bool> {
        for scope in self.format_scopes(scope)? {
            if !self.exists(&ObjectName::Format(cluster, scope)).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Clears the cache of written format objects and catalog snapshots, so that any that were lost are
    /// written again.
    pub(crate) async fn clear_write_cache(&self) {
        self.shared.prepared.lock().await.clear();
        self.shared.catalogs.lock().await.clear();
    }

    /// The scopes whose format objects apply to `scope`, largest first. Fails if the key does not cover `scope`.
    pub(super) fn format_scopes(&self, scope: &Scope) -> Result<Vec<Scope>> {
        if let Some(key) = &self.shared.key {
            key.for_tenant(scope.tenant().as_ref())?;
        }
        let mut scopes: Vec<_> =
            iter::once(self.key_scope()).chain(scope.tenant().map(Scope::Tenant)).collect();
        scopes.dedup();
        Ok(scopes)
    }

    /// Writes an object atomically and durably, and returns its size.
    pub(super) async fn put(&self, name: &ObjectName, content: BytesMut) -> Result<u64> {
        self.prepare(name.cluster(), &name.tenant().map_or(Scope::Cluster, Scope::Tenant)).await?;
        self.put_unchecked(name, content).await
    }

    async fn put_unchecked(&self, name: &ObjectName, content: BytesMut) -> Result<u64> {
        if content.len() as u64 > bytes_max(name) {
            let message = format!("object {name} would exceed the limit of {} bytes", bytes_max(name));
            return Err(BackupError::new(errors::BACKUP_INCOMPLETE, message));
        }
        let (key, owned_name) = (self.shared.key.clone(), name.clone());
        let may_compress = self.may_compress(name).await;
        let parts = spawn_blocking(move || envelope::seal(key.as_ref(), &owned_name, content, may_compress))
            .await??;
        let size = parts.iter().map(|part| part.len() as u64).sum();
        let written = self.shared.store.put(&path(name), parts.into_iter().collect()).await;
        written.map_err(|error| store_error("write", name, &error))?;
        Ok(size)
    }

    pub(super) async fn put_message(&self, name: &ObjectName, message: &impl Message) -> Result<u64> {
        self.put(name, Bytes::from(message.encode_to_vec()).into()).await
    }

    /// Reads and checks an object, and returns its content.
    pub(super) async fn get(&self, name: &ObjectName) -> Result<Bytes> {
        let map_error = |error| match error {
            StoreError::NotFound { .. } => missing_object(name),
            error => store_error("read", name, &error),
        };
        let response = self.shared.store.current().await.get(&path(name)).await.map_err(map_error)?;
        if response.meta.size > bytes_max(name) + OVERHEAD_BYTES {
            return Err(corrupt(name, format!("it exceeds the limit of {} bytes", bytes_max(name))));
        }
        let object = response.bytes().await.map_err(map_error)?;
        let (key, name) = (self.shared.key.clone(), name.clone());
        spawn_blocking(move || envelope::open(key.as_ref(), &name, object.into(), bytes_max(&name))).await?
    }

    pub(super) async fn get_message<M: Message + Default>(&self, name: &ObjectName) -> Result<M> {
        M::decode(self.get(name).await?).map_err(|error| corrupt(name, error))
    }

    pub(super) async fn exists(&self, name: &ObjectName) -> Result<bool> {
        match self.shared.store.current().await.head(&path(name)).await {
            Ok(_) => Ok(true),
            Err(StoreError::NotFound { .. }) => Ok(false),
            Err(error) => Err(store_error("read", name, &error)),
        }
    }

    /// Deletes objects in any order, and returns their number. An object that is already gone is not an error.
    pub(super) async fn delete(&self, names: Vec<ObjectName>) -> Result<u64> {
        let count = names.len() as u64;
        let store = self.shared.store.current().await;
        let mut results = store.delete_stream(stream::iter(names).map(|name| Ok(path(&name))).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(StoreError::NotFound { .. }) => {}
                Err(error) => return Err(store_error("delete", "expired objects", &error)),
            }
        }
        Ok(count)
    }

    /// Passes the name and size of each object under `prefix` to `visit`. Foreign files are skipped.
    pub(super) async fn list(&self, prefix: String, mut visit: impl FnMut(ObjectName, u64)) -> Result<()> {
        let mut objects = self.shared.store.current().await.list(Some(&prefix.as_str().into()));
        while let Some(object) = objects.next().await {
            let object = object.map_err(|error| store_error("list", &prefix, &error))?;
            if let Some(name) = ObjectName::parse(object.location.as_ref()) {
                visit(name, object.size);
            }
        }
        Ok(())
    }
}

fn path(name: &ObjectName) -> Path {
    name.to_string().into()
}

/// The size limit for an object's uncompressed content.
fn bytes_max(name: &ObjectName) -> u64 {
    match name {
        ObjectName::Plugin(..) => PLUGIN_BYTES_MAX,
        ObjectName::Part(_, HistoryPart::Chunk(_)) => super::chunker::CHUNK_BYTES_MAX as u64,
        _ => RECORD_BYTES_MAX,
    }
}

fn missing_object(name: &ObjectName) -> BackupError {
    BackupError::new(errors::ARCHIVE_OBJECT_MISSING, format!("object {name} is missing"))
}

/// Whether the error is a problem with one object, rather than a failure to access the store.
pub(super) fn is_damage(error: &BackupError) -> bool {
    ![errors::ARCHIVE_UNAVAILABLE, errors::ARCHIVE_CREDENTIALS_INVALID, errors::INTERNAL]
        .iter()
        .any(|kind| error.is(kind))
}

/// Turns a missing object into `None`.
pub(super) fn none_if_missing<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is(errors::ARCHIVE_OBJECT_MISSING) => Ok(None),
        result => result.map(Some),
    }
}

/// Refuses data from a cluster with a higher protocol level, whose formats this release may misread.
pub(super) fn check_level(subject: impl Display, level: u32) -> Result<()> {
    if Level(level) <= Level::SUPPORTED_MAX {
        return Ok(());
    }
    let message = format!(
        "{subject} has format level {level}, but this release reads up to level {}",
        Level::SUPPORTED_MAX
    );
    Err(BackupError::new(errors::ARCHIVE_FORMAT_UNSUPPORTED, message))
}

/// The HTTP statuses of a store that is overloaded or temporarily down.
const OUTAGE_STATUSES: [u16; 6] = [408, 429, 500, 502, 503, 504];
/// The text with which the TLS library reports an answer in plain text.
const STORE_WITHOUT_TLS: &str = "InvalidContentType";

pub(super) fn store_error(action: &str, subject: impl Display, error: &StoreError) -> BackupError {
    let text = error_chain(error).last().map_or_default(ToString::to_string);
    // A response body can echo the request, including its session token, so only the error code is kept.
    let summary = text.split(['<', '{', '\n']).next().unwrap_or_default();
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
    let detail = format!("{}{code}", reword_tls_error(summary)).replace(char::is_control, " ");
    // `object_store` does not classify the failures of listings, so also match the HTTP status text.
    let is_denied = matches!(error, StoreError::PermissionDenied { .. } | StoreError::Unauthenticated { .. })
        || ["401 Unauthorized", "403 Forbidden"].iter().any(|status| summary.contains(status));
    let is_full = error_chain(error)
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| matches!(cause.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
        || summary.contains("507 Insufficient Storage")
        || code.ends_with("QuotaExceeded");
    let is_outage = error_chain(error)
        .filter_map(|cause| cause.downcast_ref::<reqwest::Error>())
        .any(|cause| !cause.is_builder())
        || OUTAGE_STATUSES.iter().any(|status| summary.contains(&format!("status code: {status}")));
    let message = format!("cannot {action} {subject}: {}", detail.trim_end_matches([':', ' ']));
    let unavailable = BackupError::new(errors::ARCHIVE_UNAVAILABLE, &message);
    if is_full {
        BackupError { recovery_hint: Some(RecoveryHint::FreeSpace.into()), ..unavailable }
            .with_cause("the archive's volume or bucket is full")
            .with_remedy(
                "enlarge it, or free space with `quorate backup prune --immediate` and a shorter --keep",
            )
    } else if is_denied {
        BackupError::new(errors::ARCHIVE_CREDENTIALS_INVALID, message)
            .with_cause("the store does not accept the credentials, or they do not permit this access")
            .with_remedy("check the access key, its secret and expiry, the region, and the bucket's policy")
    } else if summary.contains(UNTRUSTED_CERTIFICATE) {
        unavailable
            .with_cause(
                "the store's TLS certificate is expired, names another host, or comes from an unknown CA",
            )
            .with_remedy(
                "check the endpoint; for a private CA, name its certificate in the variable SSL_CERT_FILE",
            )
    } else if summary.contains(STORE_WITHOUT_TLS) {
        unavailable
            .with_cause("the store does not speak TLS")
            .with_remedy("check the endpoint's scheme and port")
    } else if error_chain(error).filter_map(|cause| cause.downcast_ref()).any(hyper::Error::is_parse) {
        unavailable
            .with_cause("the endpoint does not speak HTTP/1.1")
            .with_remedy("check the endpoint's scheme and port")
    } else {
        BackupError { recovery_hint: is_outage.then(|| RecoveryHint::Wait.into()), ..unavailable }
    }
}

/// The error and its sources, outermost first.
pub(super) fn error_chain(error: &StoreError) -> impl Iterator<Item = &(dyn Error + 'static)> {
    iter::successors(Some(error as &(dyn Error + 'static)), |&error| error.source())
}
