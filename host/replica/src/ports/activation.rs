//! Which plugin a group runs, and what came of the last order to run another.

use super::Plugin;
use quorate_types::{CodeId, PluginDigest, SettingsEdit};
use std::sync::Arc;

/// The plugin whose state a group has, since it no longer runs the one it began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActivePlugin {
    pub plugin: PluginDigest,
    /// The version of the state that it keeps.
    pub state_version: u32,
}

/// The outcome of an order to run another plugin or to change the settings. It is the same on every replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActivationRecord {
    /// Number of the upgrade in the group.
    pub number: u64,
    /// The plugin that was to run. For a reconfiguration, the plugin that the group keeps.
    pub plugin: PluginDigest,
    /// The requested change, if the order was a reconfiguration.
    pub edit: Option<SettingsEdit>,
    /// Where the order stands in the log.
    pub index: u64,
    /// When, by the leader's stamp.
    pub time_ms: u64,
    /// Why the group runs what it ran before; none: it runs the plugin from there on. The text is stored
    /// in the applied point, so rewording it changes replicated bytes.
    pub failure: Option<String>,
}

/// The plugins that are compiled on this node and at hand.
pub trait Plugins: Send + Sync {
    /// The plugin with this code; none as long as it is not compiled.
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>>;
}

/// No plugin but the one a replica was opened with: for groups that are never given another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoOtherPlugins;

impl Plugins for NoOtherPlugins {
    fn compiled(&self, _code: CodeId) -> Option<Arc<dyn Plugin>> {
        None
    }
}
