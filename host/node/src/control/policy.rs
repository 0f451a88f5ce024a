//! Defines the intervals, timeouts and limits of the `Controller`.

use quorate_types::PlacementMode;
use std::time::Duration;

/// The tuning parameters of a node's controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlPolicy {
    /// The interval between reconciliation passes while work is in progress.
    pub step_interval: Duration,
    /// The interval at which all groups are examined, even without changes.
    pub sweep_interval: Duration,
    /// The delay before a failed operation is retried.
    pub retry_delay: Duration,
    /// How long a starting node waits for a fresh catalog before it serves the groups that it already knows.
    pub catalog_timeout: Duration,
    /// How long an unused compiled plugin stays cached. Also the initial backoff after the engine refuses a
    /// plugin.
    pub compiled_plugin_ttl: Duration,
    /// The interval at which unreferenced plugins are removed from the disk.
    pub removal_interval: Duration,
    /// Whether the node hosts new replicas to replace its broken ones.
    pub rebuild_replicas: bool,
    /// The maximum number of times that a group's replica is replaced during one run of the node. Repeated
    /// failures indicate a faulty disk or memory.
    pub replacements_per_group_max: u32,
    /// The maximum number of entries by which a new member may lag and still be promoted to voter.
    pub catch_up_lag_entries_max: u64,
    /// How long a plugin upgrade waits for unreachable nodes once all reachable ones are ready. When such a
    /// node returns, it compiles the plugin before it applies any entry after the switch to that plugin.
    pub unreachable_node_timeout: Duration,
    /// The delay after which an entry that activates a plugin upgrade is proposed again if it has not been
    /// applied. A duplicate has no effect.
    pub activation_retry_delay: Duration,
    /// Whether an upgrade of Quorate is finalized without an operator, as soon as all nodes run the new release.
    pub finalizes_upgrades: bool,
    /// The largest `memory_bytes_max` that this node's engine can give a group.
    pub group_memory_bytes_max: u64,
    /// The placement driver's mode in a new cluster.
    pub initial_placement_mode: PlacementMode,
}

impl Default for ControlPolicy {
    fn default() -> Self {
        Self {
            step_interval: Duration::from_millis(50),
            sweep_interval: Duration::from_secs(10),
            retry_delay: Duration::from_secs(1),
            catalog_timeout: Duration::from_secs(4),
            compiled_plugin_ttl: Duration::from_secs(60),
            removal_interval: Duration::from_secs(60 * 60),
            rebuild_replicas: true,
            replacements_per_group_max: 3,
            catch_up_lag_entries_max: 256,
            unreachable_node_timeout: Duration::from_secs(5),
            activation_retry_delay: Duration::from_secs(2),
            finalizes_upgrades: false,
            group_memory_bytes_max: u64::MAX,
            initial_placement_mode: PlacementMode::Act,
        }
    }
}
