//! Tracks which nodes are live, silent or dead.
//!
//! Silence is counted in the driver's own rounds, so neither a stalled driver nor a new one declares a node
//! dead early. It counts only while no reporting node has contact with the silent node, and while the driver
//! itself is not isolated.

use super::{DriverEffect, millis, schedule::Staleness};
use crate::planted::planted;
use quorate_catalog::CatalogState;
use quorate_placement::{DiskFacts, NodeHealth};
use quorate_types::{Member, NodeId, NodeVitals, PlacementSettings};
use std::{collections::BTreeMap, time::Duration};

/// After this many rounds, silence counts as an outage: the node's uptime for `warm_up_ms` and `settle_ms`
/// starts again, as after a restart.
const OUTAGE_ROUNDS: u32 = 3;
/// A node's own report of a failure overrides its peers' contact with it, until it has missed this many
/// surveys.
const FAILURE_MISSES_MAX: u32 = 3;
/// Disk usage triggers a new plan when it crosses a multiple of `1 / DISK_STEPS` of the capacity.
const DISK_STEPS: u64 = 200;

#[derive(Debug, Default)]
pub(super) struct Liveness {
    nodes: BTreeMap<NodeId, ObservedNode>,
}

/// The driver's observations of one node.
#[derive(Debug, Default)]
pub(super) struct ObservedNode {
    /// The vitals from the node's last report, with `reachable_peers` sorted.
    vitals: Option<NodeVitals>,
    pub(super) reported_at: Duration,
    /// The number of surveys that have failed since the last report.
    misses: u32,
    pub(super) is_failed: bool,
    pub(super) silence: Duration,
    is_in_outage: bool,
    /// The time at which the node's last outage ended.
    returned_at: Option<Duration>,
    /// The health that was last logged.
    announced: Option<NodeHealth>,
}

impl ObservedNode {
    /// Returns the node's vitals, if it is live.
    pub(super) fn live_vitals(&self) -> Option<&NodeVitals> {
        self.vitals.as_ref().filter(|_| self.misses == 0 && !self.is_failed)
    }

    pub(super) fn health(&self, settings: &PlacementSettings) -> NodeHealth {
        match self.live_vitals() {
            Some(_) => NodeHealth::Live,
            None if millis(self.silence) >= settings.dead_after_ms => NodeHealth::Dead,
            None => NodeHealth::Silent,
        }
    }

    /// Whether the node is live, and has had neither a restart nor an outage for this long.
    pub(super) fn is_up_for(&self, duration_ms: u64) -> bool {
        self.live_vitals().is_some_and(|vitals| vitals.uptime_ms >= duration_ms)
            && self.returned_at.is_none_or(|at| millis(self.reported_at.saturating_sub(at)) >= duration_ms)
    }

    pub(super) fn can_lead(&self) -> bool {
        self.live_vitals().is_some_and(|vitals| vitals.is_ready && !vitals.is_clock_wrong)
    }

    pub(super) fn has_contact_with(&self, node: NodeId) -> bool {
        self.live_vitals().is_some_and(|vitals| vitals.reachable_peers.binary_search(&node).is_ok())
    }

    pub(super) fn disk(&self) -> Option<DiskFacts> {
        let vitals = self.vitals.as_ref().filter(|vitals| vitals.disk_total_bytes > 0)?;
        Some(DiskFacts { capacity_bytes: vitals.disk_total_bytes, used_bytes: vitals.disk_used_bytes })
    }

    /// Returns the disk usage in units of `1 / parts` of the capacity, rounded down.
    fn disk_usage(&self, parts: u64) -> Option<u128> {
        self.disk()
            .map(|disk| u128::from(disk.used_bytes) * u128::from(parts) / u128::from(disk.capacity_bytes))
    }

    /// Whether the last survey failed or showed a failure.
    fn is_missing(&self) -> bool {
        self.misses > 0 || self.is_failed
    }

    fn planning_status(&self, settings: &PlacementSettings) -> (NodeHealth, [bool; 3]) {
        let flags =
            [self.can_lead(), self.is_up_for(settings.warm_up_ms), self.is_up_for(settings.settle_ms)];
        (self.health(settings), flags)
    }
}

impl Liveness {
    pub(super) fn sync_with_catalog(&mut self, catalog: &CatalogState) {
        self.nodes.retain(|node, _| catalog.node(*node).is_some());
    }

    pub(super) fn node(&self, node: NodeId) -> Option<&ObservedNode> {
        self.nodes.get(&node)
    }

    pub(super) fn is_live(&self, node: NodeId) -> bool {
        self.node(node).is_some_and(|node| node.live_vitals().is_some())
    }

    /// Returns whether a majority of the catalog's voters reports. If not, the driver itself is probably
    /// partitioned.
    pub(super) fn has_quorum(&self, catalog_members: &[Member]) -> bool {
        let voters = || catalog_members.iter().filter(|member| member.role.is_voting());
        voters().filter(|voter| self.is_live(voter.node)).count() * 2 > voters().count()
    }

    /// Records the result of a survey. `vitals` is `None` if the survey failed.
    pub(super) fn observe(
        &mut self,
        now: Duration,
        id: NodeId,
        vitals: Option<NodeVitals>,
        catalog: &CatalogState,
    ) -> Staleness {
        let (node, settings) = (self.nodes.entry(id).or_default(), catalog.placement_settings());
        let (planning_status, disk_step) = (node.planning_status(&settings), node.disk_usage(DISK_STEPS));
        let Some(mut vitals) = vitals else {
            node.misses = node.misses.saturating_add(1);
            node.is_failed &= node.misses < FAILURE_MISSES_MAX;
            return Staleness::Changed.when(node.planning_status(&settings) != planning_status);
        };
        vitals.reachable_peers.sort_unstable();
        let contacts_changed =
            node.vitals.as_ref().is_none_or(|last| last.reachable_peers != vitals.reachable_peers);
        node.is_failed = vitals.is_failed
            || catalog.node(id).is_none_or(|registered| registered.directory != vitals.directory)
            || catalog.is_excluded(id);
        (node.vitals, node.reported_at, node.misses) = (Some(vitals), now, 0);
        if !node.is_failed {
            if node.is_in_outage {
                node.returned_at = Some(now);
            }
            (node.silence, node.is_in_outage) = (Duration::ZERO, false);
        }
        if contacts_changed || node.planning_status(&settings) != planning_status {
            return Staleness::Changed;
        }
        Staleness::Drifted.when(node.disk_usage(DISK_STEPS) != disk_step)
    }

    /// Adds one round to the silence of each missing node that no peer has contact with.
    pub(super) fn count_round(&mut self, now: Duration, round: Duration) {
        let has_contact = |id: NodeId| {
            !planted!(IgnorePeerContact) && self.nodes.values().any(|other| other.has_contact_with(id))
        };
        let missing = self.nodes.iter().filter(|(_, node)| node.is_missing());
        let contacts: Vec<bool> = missing.map(|(id, node)| !node.is_failed && has_contact(*id)).collect();
        for (node, has_contact) in self.nodes.values_mut().filter(|node| node.is_missing()).zip(contacts) {
            node.silence = match has_contact {
                true => Duration::ZERO,
                false if planted!(CountDriverStall) => now.saturating_sub(node.reported_at),
                false => node.silence + round,
            };
            node.is_in_outage |= node.silence >= round * OUTAGE_ROUNDS;
        }
    }

    /// Emits `HealthChanged` for each node whose health has changed.
    pub(super) fn announce(
        &mut self,
        settings: &PlacementSettings,
        effects: &mut Vec<DriverEffect>,
    ) -> Staleness {
        let before = effects.len();
        for (id, node) in &mut self.nodes {
            let health = node.health(settings);
            if node.announced.replace(health).unwrap_or(NodeHealth::Live) != health {
                effects.push(DriverEffect::HealthChanged { node: *id, health });
            }
        }
        Staleness::Changed.when(effects.len() > before)
    }

    /// Returns the nodes whose disks have reached the fill limit.
    pub(super) fn full_nodes(&self, settings: &PlacementSettings) -> Vec<NodeId> {
        let limit = Some(u128::from(settings.disk_fill_percent));
        self.nodes.iter().filter(|(_, node)| node.disk_usage(100) >= limit).map(|(id, _)| *id).collect()
    }

    pub(super) fn count(&self, health: NodeHealth, settings: &PlacementSettings) -> usize {
        self.nodes.values().filter(|node| node.health(settings) == health).count()
    }
}
