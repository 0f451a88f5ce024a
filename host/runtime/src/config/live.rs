//! The configuration of a running node, which a reload replaces.

use super::NodeConfig;
use std::sync::Arc;
use tokio::sync::watch;

/// The current configuration of a running node. Clones share it.
///
/// Reloadable keys must be read from here at each use. An `Arc<NodeConfig>` that a component retains from
/// startup is valid only for the other keys.
#[derive(Clone, Debug)]
pub struct LiveConfig(watch::Sender<Arc<NodeConfig>>);

impl LiveConfig {
    pub(crate) fn new(config: Arc<NodeConfig>) -> Self {
        Self(watch::Sender::new(config))
    }

    /// Returns the current values, which a later reload does not update.
    #[must_use]
    pub fn current(&self) -> Arc<NodeConfig> {
        self.0.borrow().clone()
    }

    /// Returns a receiver that sees the current values as a change, so that it cannot miss a concurrent
    /// reload.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<NodeConfig>> {
        let mut receiver = self.0.subscribe();
        receiver.mark_changed();
        receiver
    }

    /// Copies the reloadable keys from `loaded`, and returns the new configuration.
    pub(crate) fn reload(&self, loaded: &NodeConfig) -> Arc<NodeConfig> {
        self.0.send_modify(|config| {
            let config = Arc::make_mut(config);
            config.http_hosts.clone_from(&loaded.http_hosts);
            config.http_origins.clone_from(&loaded.http_origins);
            config.http_trusted_proxies.clone_from(&loaded.http_trusted_proxies);
            config.labels.clone_from(&loaded.labels);
            config.disk_capacity_bytes = loaded.disk_capacity_bytes;
            NodeConfig::KEYS.iter().filter(|key| key.is_reloadable).for_each(|key| key.copy(loaded, config));
        });
        self.current()
    }
}

/// Returns the configuration if it has changed since the last call. Cheap enough for a hot path.
pub(crate) fn changed(receiver: &mut watch::Receiver<Arc<NodeConfig>>) -> Option<Arc<NodeConfig>> {
    receiver.has_changed().unwrap_or(false).then(|| receiver.borrow_and_update().clone())
}
