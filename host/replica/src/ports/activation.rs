//! Records which plugin a group runs, and the outcome of its last upgrade or reconfiguration.

use super::Plugin;
use quorate_types::{CodeId, PluginDigest, SettingsEdit};
use std::sync::Arc;

/// The plugin that a group runs after it has been upgraded from its initial plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActivePlugin {
    pub plugin: PluginDigest,
    /// The version of the plugin's state format.
    pub state_version: u32,
}

/// The outcome of a control entry that upgrades the plugin or changes the settings. It is the same on every
/// replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActivationRecord {
    /// The sequence number of the upgrade within the group.
    pub number: u64,
    /// The plugin that was to be activated. For a reconfiguration, the plugin that the group keeps.
    pub plugin: PluginDigest,
    /// The requested change, if the entry was a reconfiguration.
    pub edit: Option<SettingsEdit>,
    /// The log index of the control entry.
    pub index: u64,
    /// The log time of the control entry, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Why the upgrade or reconfiguration failed and left the group unchanged, or `None` if it succeeded. The
    /// text is part of the replicated state, so rewording a message changes that state's bytes.
    pub failure: Option<String>,
}

/// Looks up the plugins that have been compiled on this node.
pub trait Plugins: Send + Sync {
    /// Returns the plugin with this code ID, or `None` if it has not been compiled yet.
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>>;
}

/// An empty set of plugins, for groups that are never upgraded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoOtherPlugins;

impl Plugins for NoOtherPlugins {
    fn compiled(&self, _code: CodeId) -> Option<Arc<dyn Plugin>> {
        None
    }
}
