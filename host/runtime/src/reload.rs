//! Applies a changed configuration to a running node, all or nothing.

use crate::{
    LiveConfig, NodeConfig, controller::ControllerHandle, inbox::RaftInbox, mutex::lock, quotas::TenantQuotas,
};
use quorate_storage::DataDirectory;
use quorate_transport::{PeerServer, PeersHandle};
use std::{
    fmt,
    sync::{Arc, Mutex},
};

/// The value of one key, as an operator would write it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The dotted name, such as `snapshots.entries`.
    pub key: String,
    /// The value in TOML.
    pub value: String,
    /// Whether a running node can change it.
    pub is_reloadable: bool,
}

/// A key whose value differs from the one in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The dotted name.
    pub key: String,
    /// The value before the reload, in TOML.
    pub old: String,
    /// The value that was loaded, in TOML.
    pub new: String,
}

impl fmt::Display for KeyChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ({} -> {})", self.key, self.old, self.new)
    }
}

/// Why a reload changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReloadError {
    /// The configuration cannot be read, or is invalid.
    #[error("nothing was reloaded: {0}")]
    Invalid(String),
    /// These keys have changed and are not reloadable.
    #[error("nothing was reloaded, because these keys need a restart: {}", list(.0))]
    RestartRequired(Vec<KeyChange>),
}

fn list(changes: &[KeyChange]) -> String {
    changes.iter().map(KeyChange::to_string).collect::<Vec<_>>().join(", ")
}

/// Reads and validates the configuration. It returns the values of all keys, always in the same order.
type ConfigLoader = Box<dyn Fn() -> Result<(NodeConfig, Vec<KeyValue>), String> + Send>;

/// Reloads a node's configuration.
pub struct Reloader {
    /// The configuration loader, and the values in effect. Locked during a reload, so that reloads do not
    /// interleave.
    source: Mutex<Option<(ConfigLoader, Vec<KeyValue>)>>,
    targets: ReloadTargets,
}

crate::thread_safety::impl_send_sync!(Reloader { source, targets });

/// The components that keep their own copy of a reloadable limit. All others read [`LiveConfig`].
pub(crate) struct ReloadTargets {
    pub(crate) config: LiveConfig,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) quotas: Arc<TenantQuotas>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) peers: PeersHandle,
    pub(crate) peer_server: PeerServer,
}

impl Reloader {
    pub(crate) fn new(targets: ReloadTargets) -> Self {
        Self { source: Mutex::default(), targets }
    }

    /// Enables reloads. `values` are those that the node was started with, and `load` reads them again.
    pub fn enable(
        &self,
        values: Vec<KeyValue>,
        load: impl Fn() -> Result<(NodeConfig, Vec<KeyValue>), String> + Send + 'static,
    ) {
        *lock(&self.source) = Some((Box::new(load), values));
    }

    /// Returns the values in effect, or none if reloads are not enabled. Blocks during a reload.
    pub fn values(&self) -> Vec<KeyValue> {
        lock(&self.source).as_ref().map_or_default(|(_, values)| values.clone())
    }

    /// Loads the configuration, applies it, and returns the keys that changed. Blocks on the file system.
    ///
    /// # Errors
    /// If the configuration is invalid, or changes a key that needs a restart. Nothing is applied then.
    pub fn reload(&self) -> Result<Vec<KeyChange>, ReloadError> {
        let mut source = lock(&self.source);
        let Some((load, in_effect)) = source.as_mut() else {
            return Err(ReloadError::Invalid("reloads are not enabled".to_owned()));
        };
        let (config, values) = load().map_err(ReloadError::Invalid)?;
        let changes = |is_reloadable: bool| -> Vec<KeyChange> {
            let pairs = in_effect.iter().zip(&values);
            let changed = pairs.filter(|(old, new)| old != new && old.is_reloadable == is_reloadable);
            let change = |(old, new): (&KeyValue, &KeyValue)| KeyChange {
                key: old.key.clone(),
                old: old.value.clone(),
                new: new.value.clone(),
            };
            changed.map(change).collect()
        };
        let (applied, refused) = (changes(true), changes(false));
        if !refused.is_empty() {
            return Err(ReloadError::RestartRequired(refused));
        }
        self.targets.apply(&config);
        *in_effect = values;
        tracing::info!(changed = list(&applied), "configuration reloaded");
        Ok(applied)
    }
}

impl ReloadTargets {
    /// Applies the loaded configuration. No step can fail, so a reload is never applied in part.
    fn apply(&self, loaded: &NodeConfig) {
        let config = self.config.reload(loaded);
        self.inbox.set_requests_max(config.shard_inbox_max);
        self.control.lock().set_policy(config.control_policy());
        self.control.lock().set_labels(config.labels.clone());
        self.control.wake();
        self.quotas.set_node_limits(config.watchers_max, config.uploads_max);
        self.directory.set_snapshots_kept(config.snapshots_kept);
        self.peers.set_snapshot_limits(
            config.snapshot_sends_max,
            config.snapshot_bytes_per_second_max,
            config.snapshot_total_bytes_per_second_max,
        );
        self.peer_server.set_snapshot_receives_max(config.snapshot_receives_max);
    }
}
