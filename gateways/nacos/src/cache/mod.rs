//! Keeps the last known data for an outage, and saves it in `--cache-dir` for a restart.

mod file;

use crate::configs::SavedConfigs;
use crate::gateway::Gateway;
use crate::log_throttle::LogThrottle;
use crate::partitioning::Partitioning;
use file::CacheFile;
use quorate_nacos_decisions::services::SavedNaming;
use quorate_nacos_decisions::trust::{SavedCallers, Trust};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// Identifies the deployment that a cache belongs to, as far as that is possible without a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Scope {
    pub(crate) tenant: String,
    pub(crate) nodes: Vec<String>,
    /// A gateway without a token serves anyone, so it must not load data that was read with one.
    pub(crate) has_token: bool,
}

impl Scope {
    fn matches(&self, other: &Self) -> bool {
        self.tenant == other.tenant
            && self.has_token == other.has_token
            && self.nodes.iter().any(|node| other.nodes.contains(node))
    }
}

/// The content of the cache file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    scope: Scope,
    callers: SavedCallers,
    partitions: Vec<(SavedNaming, SavedConfigs)>,
}

impl Snapshot {
    pub(crate) fn take(gateway: &Gateway, scope: Scope) -> Self {
        let partitions = gateway.partitions().map(|(naming, configs)| (naming.save(), configs.save()));
        let callers = gateway.callers.trust().save();
        Self { scope, callers, partitions: partitions.collect() }
    }

    pub(crate) fn partitioning(&self) -> Partitioning {
        Partitioning::new(u32::try_from(self.partitions.len()).unwrap_or(u32::MAX))
    }

    /// Fills a new gateway that has the same partitioning.
    pub(crate) fn restore(self, gateway: &Gateway) {
        *gateway.callers.trust() = Trust::restore(self.callers);
        gateway.callers.groups.iter().for_each(|group| group.start_from_cache());
        for ((naming, configs), (saved_naming, saved_configs)) in gateway.partitions().zip(self.partitions) {
            naming.restore(saved_naming);
            configs.restore(saved_configs);
        }
    }
}

/// A gateway's cache directory.
#[derive(Debug)]
pub(crate) struct CacheDirectory {
    file: CacheFile,
    scope: Scope,
}

impl CacheDirectory {
    pub(crate) fn open(path: &Path, scope: Scope) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self { file: CacheFile::open(path)?, scope }))
    }

    /// Returns the saved snapshot, unless it is missing, damaged or from another deployment.
    pub(crate) fn load(&self) -> Option<Snapshot> {
        let cause = match self.file.read::<Snapshot>() {
            Ok(snapshot) if snapshot.scope.matches(&self.scope) => return Some(snapshot),
            Ok(_) => "it was written with another --tenant, --server or authentication mode".to_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => error.to_string(),
        };
        tracing::warn!(path = %self.file.path.display(), "ignoring the cache: {cause}");
        None
    }

    pub(crate) fn discard(&self) {
        if let Err(error) = fs::remove_file(&self.file.path) {
            tracing::warn!(path = %self.file.path.display(), "failed to delete the cache: {error}");
        }
    }

    pub(crate) async fn keep_saving(self: Arc<Self>, gateway: Arc<Gateway>, stopped: CancellationToken) {
        let save = || {
            let (cache, gateway) = (self.clone(), gateway.clone());
            async move {
                let path = cache.file.path.clone();
                let saved =
                    spawn_blocking(move || cache.file.write(&Snapshot::take(&gateway, cache.scope.clone())))
                        .await;
                saved
                    .unwrap_or_else(|error| Err(error.into()))
                    .map_err(|error| format!("{}: {error}", path.display()))
            }
        };
        save_changes(&gateway, &stopped, save).await;
    }
}

/// Calls `save` if the cache has changed: periodically, when a token loses
/// permissions, and a last time when the gateway has `stopped` acknowledging changes.
pub(crate) async fn save_changes<F: Future<Output = Result<(), String>>>(
    gateway: &Gateway,
    stopped: &CancellationToken,
    save: impl Fn() -> F,
) {
    let (mut saved, mut log_throttle, mut is_last) = (None, LogThrottle::default(), false);
    while !is_last {
        let due =
            gateway.callers.environment.timeout(SAVE_INTERVAL, gateway.callers.trust_withdrawn.notified());
        is_last = stopped.run_until_cancelled(due).await.is_none();
        let partitions =
            gateway.partitions().map(|(naming, configs)| (naming.revision(), configs.revision()));
        let revision = Some((Vec::from_iter(partitions), gateway.callers.trust().revision()));
        if saved == revision {
            continue;
        }
        match save().await {
            Ok(()) => saved = revision,
            Err(error) if log_throttle.should_log() => tracing::warn!("failed to save the cache in {error}"),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_survives_a_replaced_node_but_not_a_move_to_another_deployment() {
        let scope = |tenant: &str, nodes: [&str; 2], has_token| Scope {
            tenant: tenant.to_owned(),
            nodes: nodes.map(str::to_owned).into(),
            has_token,
        };
        let saved = scope("nacos", ["a", "b"], true);
        assert!(saved.matches(&scope("nacos", ["b", "c"], true)));
        assert!(!saved.matches(&scope("nacos", ["c", "d"], true)));
        assert!(!saved.matches(&scope("other", ["a", "b"], true)));
        assert!(!saved.matches(&scope("nacos", ["a", "b"], false)));
    }
}
