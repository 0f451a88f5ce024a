//! Upgrades nodes, rolls them back to the previous release, and finalizes the upgrade, as an operator would.

use crate::cluster::Simulation;
use quorate_node::finalization::{blockers, raise_level};
use quorate_types::{GroupId, Level, NodeId, PlacementMode};

/// The share of restarts that upgrade a node to the newest release.
const UPGRADED_PER_MILLE: u64 = 400;
/// The share of restarts that roll a node back to the previous release, while that is still allowed.
const ROLLED_BACK_PER_MILLE: u64 = 150;
/// The share of actions that also try to finalize the upgrade.
const FINALIZED_PER_MILLE: u64 = 15;

impl Simulation {
    /// Decides which release a node starts with.
    pub(crate) fn choose_release(&mut self, id: NodeId) {
        if self.nodes[&id].supported_level < Level::SUPPORTED_MAX {
            if self.is_healing || self.random.levels.chance(UPGRADED_PER_MILLE) {
                self.node(id).supported_level = Level::SUPPORTED_MAX;
                self.coverage.nodes_upgraded += 1;
            }
        } else if !self.is_healing && self.may_roll_back && self.random.settings.chance(ROLLED_BACK_PER_MILLE)
        {
            self.node(id).supported_level = Level::AUTOMATIC_MAX;
            self.coverage.nodes_rolled_back += 1;
        }
    }

    /// Occasionally requests the finalization of the upgrade from the catalog's leader.
    pub(super) fn maybe_finalize(&mut self) {
        let is_due = self.plan.starts_on_old_release && self.random.settings.chance(FINALIZED_PER_MILLE);
        let Some(leader) = self.leader_of(GroupId::CATALOG).filter(|_| is_due) else { return };
        let catalog = self.node_catalog(leader);
        let supported_levels =
            self.reachable(leader).into_iter().map(|id| (id, self.nodes[&id].supported_level)).collect();
        if catalog.level() == Level::AUTOMATIC_MAX
            && blockers(catalog.nodes().map(|node| node.id), &supported_levels).is_empty()
        {
            self.may_roll_back = false;
            self.coverage.finalizations += 1;
            self.change_catalog(raise_level(
                &catalog,
                Level::SUPPORTED_MAX,
                self.nodes[&leader].cluster,
                "simulated",
                PlacementMode::Act,
            ));
        }
    }
}
