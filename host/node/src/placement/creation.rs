//! The facts for placing a new group, which any node can build without asking the driver.

use super::facts::registered_facts;
use quorate_catalog::{CatalogState, Node};
use quorate_placement::{Candidate, DiskFacts, NodeFacts, NodeHealth};
use quorate_types::NodeId;
use std::collections::BTreeSet;

/// Surveys say only which disks have reached the fill limit, not how large they are.
const FULL_DISK: DiskFacts = DiskFacts { capacity_bytes: 100, used_bytes: 100 };

/// All registered nodes as candidates for a new group. `full` is [`Reporter::full_nodes`](super::Reporter::full_nodes).
#[must_use]
pub fn creation_facts(
    catalog: &CatalogState,
    reachable: &BTreeSet<NodeId>,
    full: &[NodeId],
) -> Vec<Candidate> {
    let replicas = catalog.replicas_by_node();
    let first_choices = catalog.first_choices_by_node();
    let candidate = |node: &Node| {
        let health = if reachable.contains(&node.id) { NodeHealth::Live } else { NodeHealth::Silent };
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
