//! The limits and usage of namespaces. An absent limit means that there is none.

use serde::{Deserialize, Serialize};

/// The topic of the event that the `config` plugin emits when limits change. Its payload is
/// `{"namespace":"ID"}`.
pub const TOPIC: &str = "limits";

/// The limits that the `config` plugin stores for a namespace. The `naming` plugin stores the instance limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The maximum number of configurations. The plugin enforces it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configs: Option<u32>,
    /// The maximum number of client connections. Each gateway enforces it separately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// The maximum request rate. Each gateway enforces it separately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<u32>,
}

/// A field of [`Limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LimitName {
    /// [`Limits::configs`]
    Configs,
    /// [`Limits::connections`]
    Connections,
    /// [`Limits::requests_per_second`]
    RequestsPerSecond,
}

impl LimitName {
    /// Returns the names of the limits for which `changes` has a value, in the order of their fields.
    #[must_use]
    pub fn of_given<T>(changes: [Option<T>; 3]) -> Vec<Self> {
        let names = [Self::Configs, Self::Connections, Self::RequestsPerSecond];
        names.into_iter().zip(changes).filter_map(|(name, change)| change.map(|_| name)).collect()
    }
}

/// The size of the history of a namespace's configurations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryUsage {
    /// The stored size of the entries. Those from before version 4 do not count.
    pub bytes: u64,
    /// The size beyond which the oldest entries are deleted.
    pub bytes_max: u64,
}

impl Default for HistoryUsage {
    fn default() -> Self {
        Self { bytes: 0, bytes_max: 256 * 1024 * 1024 }
    }
}

/// The number of services and instances in a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// The number of services, including empty ones.
    pub services: u64,
    /// The number of instances. An address counts once per service, however many clients register it.
    pub instances: u64,
    /// The number of healthy instances.
    pub healthy: u64,
}

/// A namespace's usage of the `naming` plugin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The current totals.
    pub totals: Totals,
    /// The maximum number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances_max: Option<u32>,
    /// Whether the totals are incomplete, because the plugin is still counting an earlier version's data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counting: bool,
}
