//! The placement scenario, in which the real driver runs on the simulated cluster.
//!
//! 1. Amid the usual faults, nodes die, join and drain, disks fill up, and an operator changes labels and settings.
//! 2. The faults end. Repairs and drains must finish, and the decisions must cease.
//! 3. The cluster goes through restarts, stalls and partitions that must not move a replica.

mod bounds;
mod convergence;
mod disturbances;
mod driving;
mod operator;
mod profile;
mod reporting;

pub(crate) use driving::{DriverEvent, LocalDriver};
pub(crate) use profile::Profile;

use crate::cluster::Simulation;
use quorate_types::NodeId;
use std::{collections::BTreeMap, time::Duration};

/// The state of the scenario. Other scenarios leave it unused.
#[derive(Debug)]
pub(crate) struct Placement {
    pub(crate) profile: Profile,
    /// The disk space that other programs use on each node.
    external_disk_bytes: BTreeMap<NodeId, u64>,
    /// When the sizes of the groups stopped fluctuating.
    sizes_fixed_at: Option<Duration>,
    /// Whether the settings and the first groups exist.
    is_set_up: bool,
    /// The disturbance in progress, which must not move a replica.
    disturbance: Option<disturbances::Disturbance>,
    decisions: bounds::Decisions,
    /// The time until which a new driver is stalled from its start.
    pub(crate) new_drivers_stalled_until: Duration,
}

impl Placement {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            profile: Profile::draw(seed),
            external_disk_bytes: BTreeMap::new(),
            sizes_fixed_at: None,
            is_set_up: false,
            disturbance: None,
            decisions: bounds::Decisions::default(),
            new_drivers_stalled_until: Duration::ZERO,
        }
    }
}

impl Simulation {
    /// Runs the second and the third phase.
    pub(crate) fn finish_placement(&mut self) {
        self.end_faults();
        self.converge();
        // A change of size can justify a move, which the third phase would blame on its disturbance.
        self.placement.sizes_fixed_at = Some(self.now);
        self.converge();
        self.run_disturbances();
    }

    /// Returns the nodes that have neither died nor been removed.
    fn surviving_nodes(&self) -> Vec<NodeId> {
        self.plan.node_ids().filter(|id| !self.removed_nodes.contains(id)).collect()
    }
}
