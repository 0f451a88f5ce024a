//! The driver's rule that adds or removes one replica at a time, until a group has its desired number.

use quorate_catalog::Group;
use quorate_placement::{Candidate, GroupFacts, NodeHealth, Requirements, place};
use quorate_types::{MemberRole, NodeId, PlacementAction};

/// Returns the next step for a group that has too few or too many replicas. The error describes what prevents
/// it.
pub(super) fn next_step(
    candidates: &[Candidate],
    group: &Group,
    facts: &GroupFacts,
    disk_fill_percent: u32,
) -> Result<PlacementAction, String> {
    let voters: Vec<NodeId> = group.desired_nodes(MemberRole::Voter).collect();
    let wanted = Requirements {
        replicas: 1,
        engine_fingerprint: group.required_engine(),
        placement: &group.placement,
        bytes: facts.bytes,
        disk_fill_percent,
    };
    if group.compare_replicas().is_lt() {
        // A node hosts at most one replica of a group, whatever its role.
        let is_usable = |candidate: &&Candidate| {
            voters.contains(&candidate.node.id) || group.replica_on(candidate.node.id).is_none()
        };
        let usable: Vec<_> = candidates.iter().filter(is_usable).cloned().collect();
        let chosen = place(&usable, &voters, wanted).ok().and_then(|nodes| nodes.first().copied());
        let to = chosen.ok_or("every node has a replica of it, is unreachable or is draining")?;
        return Ok(PlacementAction::AddReplica { to });
    }
    let current: Vec<_> =
        candidates.iter().filter(|candidate| voters.contains(&candidate.node.id)).cloned().collect();
    let kept = place(&current, &[], Requirements { replicas: voters.len() - 1, bytes: 0, ..wanted })
        .unwrap_or_default();
    // Removing a live replica while another one is down could cost the quorum.
    let victim = current.iter().max_by_key(|candidate| {
        let node = &candidate.node;
        (
            node.health != NodeHealth::Live,
            facts.lagging.contains(&node.id),
            facts.outranked.contains(&node.id),
            !kept.contains(&node.id),
        )
    });
    Ok(PlacementAction::RemoveReplica { from: victim.ok_or("its nodes are not registered")?.node.id })
}
