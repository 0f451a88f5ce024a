//! The quotas scenario, in which commands, timers and messages grow a tenant's sharded store machine.
//!
//! Each node runs the real quota enforcer, and the real driver splits and merges the ranges by their counted sizes.
//! Amid the faults, quotas change, and every count and decision is compared with the pairs that are really stored.
//! Bounds in time hold only without faults, so the stages afterwards check those.

mod enforcing;
mod sizes;
mod stages;
mod workload;

pub(crate) use enforcing::NodeQuotas;

use crate::{Scenario, cluster::Simulation};
use quorate_catalog::limits::SPLIT_BYTES_MIN;
use quorate_consensus::RequestId;
use quorate_node::quotas::WritesInFlight;
use quorate_types::GroupId;
use std::collections::BTreeMap;

const TENANT: &str = "acme";
const GROUP: &str = "blobs";
const BLOBS: u64 = 10;
const SPLIT_BYTES: u64 = SPLIT_BYTES_MIN;
/// Neighbors are merged if together they are smaller than this.
const MERGE_BYTES: u64 = SPLIT_BYTES / 4;

/// The state of the scenario. Other scenarios leave it unused.
#[derive(Default)]
pub(super) struct Quotas {
    /// The size of each range's pairs after its newest entry.
    bytes: BTreeMap<GroupId, u64>,
    /// The smallest and the largest size that each range has had, by the text of its bounds.
    extremes: BTreeMap<(GroupId, String), (u64, u64)>,
    /// The number of times that a range became full.
    marks: u64,
    timers_fired: u64,
    /// The commands that a stage repeats until they succeed, by key.
    unconfirmed: BTreeMap<String, String>,
    /// The proposals that count against their ranges' throttles.
    pub(super) writes: BTreeMap<RequestId, WritesInFlight>,
}

fn blob_key(number: u64) -> String {
    format!("blob{number}")
}

impl Simulation {
    pub(crate) fn has_quotas(&self) -> bool {
        self.settings.scenario == Scenario::Quotas
    }

    pub(super) fn tick_quotas(&mut self) {
        for node in self.plan.node_ids() {
            self.run_enforcer(node);
        }
        self.start_resharders();
        if self.set_up_tenant() && !self.is_healing {
            self.run_tenant_action();
        }
    }
}
