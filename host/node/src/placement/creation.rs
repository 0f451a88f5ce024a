//! Builds the facts for placing a new group or range. Any node can do this without contacting the driver.

use super::facts::registered_facts;
use quorate_catalog::{CatalogState, Group, Node, RangeNodes};
use quorate_placement::{Candidate, DiskFacts, NodeFacts, NodeHealth, Requirements, place, place_witnesses};
use quorate_types::{MemberRole, NodeId};
use std::collections::BTreeSet;

/// A placeholder for a full disk. Surveys report only which disks have reached the fill limit, not their
/// sizes.
const FULL_DISK: DiskFacts = DiskFacts { capacity_bytes: 100, used_bytes: 100 };

/// Returns all registered nodes as candidates for a new group. `full` is
/// [`Reporter::full_nodes`](super::Reporter::full_nodes).
#[must_use]
pub fn creation_facts(
    catalog: &CatalogState,
    reachable: &BTreeSet<NodeId>,
    full: &[NodeId],
) -> Vec<Candidate> {
    let replicas = catalog.replicas_by_node();
    let first_choices = catalog.initial_leaders_by_node();
    let candidate = |node: &Node| {
        // A node that a recovery has excluded from the catalog would never learn of its replicas.
        let health = if catalog.is_excluded(node.id) {
            NodeHealth::Dead
        } else if reachable.contains(&node.id) {
            NodeHealth::Live
        } else {
            NodeHealth::Silent
        };
        Candidate {
            node: NodeFacts {
                disk: full.contains(&node.id).then_some(FULL_DISK),
                ..registered_facts(node, health)
            },
            replicas: replicas.get(&node.id).copied().unwrap_or_default(),
            first_choices: first_choices.get(&node.id).copied().unwrap_or_default(),
        }
    };
    catalog.nodes().map(candidate).collect()
}

/// Chooses the nodes for a new range of about `bytes`, with as many voters and witnesses as the group
/// `model`. If `model` is pinned, only its nodes are eligible.
///
/// # Errors
/// Returns a message if too few nodes are eligible.
pub fn range_nodes(
    candidates: &[Candidate],
    model: &Group,
    bytes: u64,
    disk_fill_percent: u32,
) -> Result<RangeNodes, String> {
    let choose = |role: MemberRole, taken: &[NodeId]| {
        let model_nodes: Vec<NodeId> = model.desired_nodes(role).collect();
        let wanted = Requirements {
            replicas: model_nodes.len(),
            engine_fingerprint: model.required_engine(),
            placement: &model.placement,
            bytes,
            disk_fill_percent,
        };
        let place_among = |nodes: &[Candidate]| {
            if role.is_witness() {
                place_witnesses(nodes, taken, wanted)
            } else {
                place(nodes, taken, wanted)
            }
        };
        if !model.placement.is_pinned {
            return place_among(candidates).map_err(|error| error.to_string());
        }
        let pinned: Vec<_> = candidates
            .iter()
            .filter(|candidate_node| model_nodes.contains(&candidate_node.node.id))
            .cloned()
            .collect();
        place_among(&pinned).map_err(|error| format!("it is pinned to its nodes, and there are {error}"))
    };
    let voters = choose(MemberRole::Voter, &[])?;
    Ok(RangeNodes { witnesses: choose(MemberRole::Witness, &voters)?, voters })
}
