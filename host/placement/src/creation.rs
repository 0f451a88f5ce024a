//! Chooses the nodes of a new group, in time linear in the number of nodes.

use crate::{
    NodeFacts,
    topology::{Peers, Topology, spread_keys},
};
use quorate_types::{GroupPlacement, MemberRole, NodeId};
use std::{cmp::Reverse, collections::BTreeMap};

/// A node that may receive a replica of a new group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub node: NodeFacts,
    /// The number of replicas on the node.
    pub replicas: usize,
    /// The number of groups that list this node as their first member, and so start with their leader on it.
    pub first_choices: usize,
}

/// The placement requirements of a new group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requirements<'a> {
    /// The number of nodes to choose.
    pub replicas: usize,
    /// The fingerprint of the WebAssembly engine that data replicas must run, or `None` if any engine will do.
    pub engine_fingerprint: Option<&'a str>,
    pub placement: &'a GroupPlacement,
    /// The size of the group's initial state.
    pub bytes: u64,
    /// A node is chosen last if the state would fill its disk beyond this percentage.
    pub disk_fill_percent: u32,
}

/// Why a group cannot be placed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// Zero replicas were requested.
    #[error("a group needs at least one replica")]
    ZeroReplicas,
    /// Fewer nodes are eligible than replicas were requested.
    #[error("not enough nodes for {wanted} replicas: {eligible_count} of \
        {known} nodes are eligible{}", describe_ineligible(.not_live, .not_open, .other_engine))]
    TooFewNodes {
        /// The requested number of replicas.
        wanted: usize,
        /// The number of eligible nodes.
        eligible_count: usize,
        /// The number of nodes that were considered, eligible or not.
        known: usize,
        /// The nodes that are silent or dead.
        not_live: Vec<NodeId>,
        /// The live nodes that accept no new replicas.
        not_open: Vec<NodeId>,
        /// The live nodes that accept new replicas, but run a different engine.
        other_engine: Vec<NodeId>,
    },
}

impl PlacementError {
    /// Returns the number of eligible nodes.
    #[must_use]
    pub fn eligible_count(&self) -> usize {
        match self {
            Self::TooFewNodes { eligible_count, .. } => *eligible_count,
            Self::ZeroReplicas => 0,
        }
    }
}

/// Formats the ineligible nodes and the reasons as a suffix for the error message.
fn describe_ineligible(not_live: &[NodeId], not_open: &[NodeId], other_engine: &[NodeId]) -> String {
    let reasons = [
        (not_live, "cannot be reached"),
        (not_open, "is draining"),
        (other_engine, "runs a version with a different engine"),
    ];
    let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    let parts = reasons.iter().filter(|(nodes, _)| !nodes.is_empty());
    let parts: Vec<String> = parts.map(|(nodes, reason)| format!("node {} {reason}", list(nodes))).collect();
    if parts.is_empty() { String::new() } else { format!(": {}", parts.join("; ")) }
}

/// Chooses the nodes for a new group's data voters, in addition to the voters on `taken`.
///
/// The criteria, in order of precedence, are free disk space, the best spread, one node with the preferred
/// leader label, the fewest replicas and the lowest IDs. The first node of the result is the intended leader.
///
/// # Errors
///
/// Fails if zero replicas are requested, or if too few nodes are live, open and on the required engine.
pub fn place(
    candidates: &[Candidate],
    taken: &[NodeId],
    requirements: Requirements<'_>,
) -> Result<Vec<NodeId>, PlacementError> {
    if requirements.replicas == 0 {
        return Err(PlacementError::ZeroReplicas);
    }
    let mut chosen = choose(candidates, taken, requirements, MemberRole::Voter)?;
    chosen.sort_by_key(|candidate| {
        (!candidate.node.can_lead, !is_preferred(candidate, requirements), candidate.first_choices)
    });
    Ok(chosen.iter().map(|candidate| candidate.node.id).collect())
}

/// Like [`place`], for the witnesses of a group with voters on `data`. A witness needs no particular engine.
///
/// # Errors
///
/// Fails if too few of the other nodes are live and open.
pub fn place_witnesses(
    candidates: &[Candidate],
    data: &[NodeId],
    requirements: Requirements<'_>,
) -> Result<Vec<NodeId>, PlacementError> {
    let chosen = choose(candidates, data, Requirements { bytes: 0, ..requirements }, MemberRole::Witness)?;
    Ok(chosen.iter().map(|candidate| candidate.node.id).collect())
}

fn is_preferred(candidate: &Candidate, requirements: Requirements<'_>) -> bool {
    requirements.placement.leader_label.as_ref().is_some_and(|label| candidate.node.has_label(label))
}

fn choose<'a>(
    candidates: &'a [Candidate],
    taken: &[NodeId],
    requirements: Requirements<'_>,
    role: MemberRole,
) -> Result<Vec<&'a Candidate>, PlacementError> {
    let mut eligible = eligible(candidates, taken, requirements, role)?;
    let topology = Topology::new(
        candidates.iter().map(|candidate| &candidate.node),
        &spread_keys(requirements.placement),
    );
    let taken = (0..candidates.len()).filter(|index| taken.contains(&candidates[*index].node.id));
    let mut voters: Vec<_> = taken.map(|index| (index, MemberRole::Voter)).collect();
    let mut chosen: Vec<&Candidate> = Vec::new();
    while chosen.len() < requirements.replicas {
        let peers = Peers::new(role, voters.iter().copied());
        let needs_leader =
            !role.is_witness() && !chosen.iter().any(|candidate| is_preferred(candidate, requirements));
        let best = eligible.iter().copied().min_by_key(|index| {
            let candidate = &candidates[*index];
            let is_full = candidate
                .node
                .disk
                .is_some_and(|disk| disk.headroom(requirements.disk_fill_percent) < Some(requirements.bytes));
            let cannot_lead = needs_leader && !is_preferred(candidate, requirements);
            // The first node chosen has no peers to conflict with, but if it is unlabeled, it counts as
            // sharing a domain with every later node.
            let is_unlabeled = requirements.replicas > 1 && topology.is_unlabeled(*index);
            (
                is_full,
                topology.crowding(*index, &peers),
                cannot_lead,
                is_unlabeled,
                candidate.replicas,
                candidate.node.id,
            )
        });
        let Some(best) = best else { break };
        eligible.retain(|index| *index != best);
        voters.push((best, role));
        chosen.push(&candidates[best]);
    }
    Ok(chosen)
}

/// Returns the indexes of the eligible candidates, or an error if there are too few.
fn eligible(
    candidates: &[Candidate],
    taken: &[NodeId],
    wanted: Requirements<'_>,
    role: MemberRole,
) -> Result<Vec<usize>, PlacementError> {
    let (mut not_live, mut not_open, mut other_engine) = (Vec::new(), Vec::new(), Vec::new());
    let mut eligible = Vec::new();
    let nodes = candidates.iter().map(|candidate| &candidate.node).enumerate();
    for (index, node) in nodes.filter(|(_, node)| !taken.contains(&node.id)) {
        if !node.is_live() {
            not_live.push(node.id);
        } else if !node.accepts_replicas() {
            not_open.push(node.id);
        } else if !role.is_witness()
            && wanted.engine_fingerprint.is_some_and(|engine| engine != node.engine_fingerprint)
        {
            other_engine.push(node.id);
        } else {
            eligible.push(index);
        }
    }
    let (wanted, eligible_count) = (wanted.replicas, eligible.len());
    if eligible_count >= wanted {
        return Ok(eligible);
    }
    let mut known = eligible_count;
    for nodes in [&mut not_live, &mut not_open, &mut other_engine] {
        nodes.sort_unstable();
        known += nodes.len();
    }
    Err(PlacementError::TooFewNodes { wanted, eligible_count, known, not_live, not_open, other_engine })
}

/// Returns the engine for a new group: the most common engine among the live nodes that accept new replicas.
/// The lowest node ID breaks a tie. A cluster has two engines during a rolling upgrade.
#[must_use]
pub fn most_common_engine(candidates: &[Candidate]) -> Option<&str> {
    let nodes = candidates.iter().map(|candidate| &candidate.node).filter(|node| node.accepts_replicas());
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in nodes.clone() {
        *counts.entry(&node.engine_fingerprint).or_default() += 1;
    }
    let best = nodes.max_by_key(|node| (counts[node.engine_fingerprint.as_str()], Reverse(node.id)))?;
    Some(&best.engine_fingerprint)
}
