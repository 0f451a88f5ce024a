use quorate_types::PlacementMode;
use std::time::Duration;

/// The numbers by which a node decides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlPolicy {
    /// The pause between looks while something is under way.
    pub step_pause: Duration,
    /// The interval at which all groups are examined, even without changes.
    pub look_interval: Duration,
    /// The pause before something that failed is tried again.
    pub retry_pause: Duration,
    /// How long a node that starts waits for the catalog before it serves the groups that it knows.
    pub catalog_patience: Duration,
    /// How long a plugin is kept that was compiled and is not run, and how long one that the engine has
    /// refused once is not compiled again.
    pub compiled_kept: Duration,
    /// How often plugins that nothing refers to any more are removed from the disk.
    pub removal_interval: Duration,
    /// Whether the node takes new replicas in the place of those that are broken.
    pub rebuild_replicas: bool,
    /// How often the replica of a group is replaced while the node runs. What breaks again and again is the
    /// fault of the node's disk, or its memory.
    pub replaced_per_group_max: u32,
    /// A newcomer may lack so many entries and still be let vote: it gets them in a moment.
    pub catch_up_lag_entries_max: u64,
    /// How long an upgrade waits for nodes that cannot be reached, once all that can be are ready. They catch
    /// up when they are back, and apply nothing behind the activation before they have compiled the plugin.
    pub absent_patience: Duration,
    /// An activation that was proposed and is not applied after so long is proposed again: one of the two
    /// does nothing.
    pub activation_retry_pause: Duration,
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
            step_pause: Duration::from_millis(50),
            look_interval: Duration::from_secs(10),
            retry_pause: Duration::from_secs(1),
            catalog_patience: Duration::from_secs(4),
            compiled_kept: Duration::from_secs(60),
            removal_interval: Duration::from_secs(60 * 60),
            rebuild_replicas: true,
            replaced_per_group_max: 3,
            catch_up_lag_entries_max: 256,
            absent_patience: Duration::from_secs(5),
            activation_retry_pause: Duration::from_secs(2),
            finalizes_upgrades: false,
            group_memory_bytes_max: u64::MAX,
            initial_placement_mode: PlacementMode::Act,
        }
    }
}
