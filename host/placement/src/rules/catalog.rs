//! Chooses the catalog's voters. Every node already has a catalog replica, so these changes move no data and
//! use no move slot.

use crate::{
    NodeFacts, Obstacle, Problem, Wait,
    model::Model,
    plan::Planner,
    reasons::count_text,
    targets::node_obstacle,
    topology::{Crowding, DEFAULT_SPREAD, Peers, SAFE_DOMAINS_MIN, Topology},
};
use quorate_types::{GroupId, MemberRole, PlacementAction, PlacementDecision, PlacementRule};
use std::collections::BTreeSet;

/// The possible numbers of catalog voters, in descending order. A cluster uses the largest number for which
/// it has enough nodes.
const VOTER_COUNTS: [usize; 2] = [5, 3];

pub(crate) fn plan(planner: &mut Planner<'_>, is_stable: bool) {
    let (model, catalog) = (&planner.model, &planner.model.facts.catalog);
    let voters = Voters::new(model);
    let may_improve = !planner.drains_only
        && !catalog.is_pinned
        && catalog.wanted.is_none()
        && !voters.nodes.is_empty()
        && voters.nodes.iter().all(|node| voters.facts(*node).is_live());
    let mut change = if planner.drains_only { None } else { voters.repair() }.or_else(|| voters.drain());
    if change.is_none() && may_improve {
        change = voters.grow().or_else(|| voters.spread().filter(|_| is_stable));
    }
    if let Some(Change { mut nodes, rule, reason }) = change {
        nodes.sort_unstable();
        let action =
            PlacementAction::SetCatalogVoters(nodes.into_iter().map(|node| model.id(node)).collect());
        planner.plan.decisions.push(PlacementDecision {
            group: GroupId::CATALOG,
            membership_changes: catalog.changes,
            action,
            rule,
            reason,
        });
    } else if catalog.wanted.is_some() {
        planner.record_wait(Wait::CatalogChange);
    } else if let Some(node) = voters.nodes.iter().find(|node| {
        voters.facts(**node).is_draining() || (voters.facts(**node).is_dead() && !planner.drains_only)
    }) {
        planner.record_wait(Wait::NoCatalogVoter { replacing: model.id(*node) });
    }
}

struct Change {
    nodes: Vec<usize>,
    rule: PlacementRule,
    reason: String,
}

/// The catalog's desired voters.
pub(crate) struct Voters<'a> {
    model: &'a Model<'a>,
    topology: Topology<'a>,
    pub(crate) nodes: Vec<usize>,
}

impl<'a> Voters<'a> {
    pub(crate) fn new(model: &'a Model<'a>) -> Self {
        let catalog = &model.facts.catalog;
        let mut nodes: Vec<_> = catalog
            .wanted
            .as_ref()
            .unwrap_or(&catalog.voters)
            .iter()
            .filter_map(|id| model.index(*id))
            .collect();
        nodes.sort_unstable();
        Self {
            model,
            nodes,
            topology: Topology::new(model.nodes.iter().map(|node| &*node.facts), &DEFAULT_SPREAD),
        }
    }

    fn facts(&self, node: usize) -> &NodeFacts {
        &self.model.nodes[node].facts
    }

    fn is_leader(&self, node: usize) -> bool {
        self.model.facts.catalog.leader == Some(self.model.id(node))
    }

    /// Returns whether the node was requested as a voter but has not been promoted yet.
    fn is_pending_voter(&self, node: usize) -> bool {
        !self.model.facts.catalog.voters.contains(&self.model.id(node))
    }

    /// Returns the reason why the node cannot become a voter.
    pub(crate) fn obstacle(&self, node: usize) -> Option<Obstacle> {
        let facts = self.facts(node);
        if self.model.facts.catalog.lost.contains(&facts.id) {
            return Some(Obstacle::Lost);
        }
        node_obstacle(facts).or((!(facts.is_warm && facts.can_lead)).then_some(Obstacle::Cold))
    }

    pub(crate) fn no_target(&self, voter: usize) -> Problem {
        let others = (0..self.model.nodes.len())
            .filter(|node| self.model.nodes[*node].is_registered && !self.nodes.contains(node));
        Problem::no_target(
            self.model.id(voter),
            others.filter_map(|node| Some((self.model.id(node), self.obstacle(node)?))),
        )
    }

    fn crowding(&self, node: usize, voters: &[usize]) -> Crowding {
        let staying =
            voters.iter().filter(|voter| **voter != node && !self.model.nodes[**voter].is_leaving());
        self.topology
            .crowding(node, &Peers::new(MemberRole::Voter, staying.map(|voter| (*voter, MemberRole::Voter))))
    }

    fn without(&self, voter: usize) -> Vec<usize> {
        self.nodes.iter().copied().filter(|node| *node != voter).collect()
    }

    /// Returns the best node to add to `voters`.
    fn best_candidate(&self, voters: &[usize], accepts_cold: bool) -> Option<usize> {
        let others =
            (0..self.model.nodes.len()).filter(|node| !voters.contains(node) && !self.nodes.contains(node));
        let eligible = others.filter(|node| {
            self.obstacle(*node).is_none_or(|obstacle| accepts_cold && obstacle == Obstacle::Cold)
        });
        eligible.min_by_key(|node| (self.crowding(*node, voters), self.obstacle(*node).is_some()))
    }

    fn replace(&self, voter: usize, accepts_cold: bool) -> Option<Vec<usize>> {
        let mut nodes = self.without(voter);
        nodes.push(self.best_candidate(&nodes, accepts_cold)?);
        Some(nodes)
    }

    /// Replaces a dead voter, and never reduces the number of voters. A change that waits for a dead node's
    /// promotion is amended or withdrawn.
    fn repair(&self) -> Option<Change> {
        let catalog = &self.model.facts.catalog;
        let dead = *self.nodes.iter().find(|node| {
            self.facts(**node).is_dead() && (catalog.wanted.is_none() || self.is_pending_voter(**node))
        })?;
        let current = || catalog.voters.iter().filter_map(|id| self.model.index(*id)).collect();
        let nodes = self.replace(dead, false).or_else(|| self.is_pending_voter(dead).then(current))?;
        let live = self.nodes.iter().filter(|node| self.facts(**node).is_live()).count();
        let reason =
            format!("node {} is dead; {live} of {} voters are live", self.model.id(dead), self.nodes.len());
        Some(Change { nodes, rule: PlacementRule::Repair, reason })
    }

    fn drain(&self) -> Option<Change> {
        let is_changing = self.model.facts.catalog.wanted.is_some();
        let voter = *self.nodes.iter().find(|node| {
            self.facts(**node).is_draining() && (!is_changing || self.is_pending_voter(**node))
        })?;
        let nodes = self.after_drain(voter)?;
        let reason = format!(
            "node {} is draining; the catalog continues with {}",
            self.model.id(voter),
            count_text(nodes.len() as u64, "voter")
        );
        Some(Change { nodes, rule: PlacementRule::Drain, reason })
    }

    /// Returns the voters after `voter` is drained: the same number if a node can replace it, or else the
    /// number that suits the smaller cluster.
    pub(crate) fn after_drain(&self, voter: usize) -> Option<Vec<usize>> {
        let replaced = self.replace(voter, true);
        if replaced.is_some() || self.model.facts.catalog.is_pinned {
            return replaced;
        }
        let mut nodes = self.without(voter);
        let count = VOTER_COUNTS.into_iter().find(|count| *count <= nodes.len())?;
        while nodes.len() > count {
            let worst = nodes.iter().copied().max_by_key(|node| {
                let facts = self.facts(*node);
                (!facts.is_live(), facts.is_draining(), self.crowding(*node, &nodes), !self.is_leader(*node))
            })?;
            nodes.retain(|node| *node != worst);
        }
        nodes.iter().all(|node| self.facts(*node).is_live()).then_some(nodes)
    }

    fn grow(&self) -> Option<Change> {
        VOTER_COUNTS.into_iter().filter(|count| *count > self.nodes.len()).find_map(|count| {
            let mut nodes = self.nodes.clone();
            while nodes.len() < count {
                nodes.push(self.best_candidate(&nodes, false)?);
            }
            let widest = self.topology.levels.first();
            let labelled = nodes.iter().filter(|node| !self.topology.is_unlabeled(**node));
            let zones: BTreeSet<_> = labelled.filter_map(|node| Some(widest?.domains[*node])).collect();
            // Five voters of which three share a zone are less safe than three voters in three zones.
            if zones.len() >= SAFE_DOMAINS_MIN && !self.survives_any_zone(&nodes) {
                return None;
            }
            let reason = format!(
                "the cluster has enough nodes for {count} catalog voters, and has {}",
                self.nodes.len()
            );
            Some(Change { nodes, rule: PlacementRule::CatalogVoters, reason })
        })
    }

    fn voters_in_zone(&self, node: usize, voters: &[usize]) -> usize {
        voters.iter().filter(|voter| self.topology.share_domain(node, **voter)).count()
    }

    fn survives_any_zone(&self, voters: &[usize]) -> bool {
        voters.iter().all(|node| self.voters_in_zone(*node, voters) * 2 < voters.len())
    }

    fn spread(&self) -> Option<Change> {
        let crowded = self.nodes.iter().copied().filter(|node| {
            self.facts(*node).accepts_replicas() && self.voters_in_zone(*node, &self.nodes) > 1
        });
        let swaps = crowded.filter_map(|voter| {
            let nodes = self.replace(voter, false)?;
            let (before, after) = (self.crowding(voter, &self.nodes), self.crowding(*nodes.last()?, &nodes));
            Some((
                before.checked_sub(after)?,
                !self.is_leader(voter),
                voter,
                self.topology.differing_key(before, after)?,
                nodes,
            ))
        });
        let (_, _, voter, key, nodes) = swaps.max()?;
        let reason =
            format!("the catalog voter on node {} shares its {key} with another voter", self.model.id(voter));
        Some(Change { nodes, rule: PlacementRule::CatalogVoters, reason })
    }
}
