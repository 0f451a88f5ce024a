//! Finds the placement preferences that the cluster's nodes cannot meet.

use crate::{
    NodeFacts, NodeIntent, Problem,
    topology::{SAFE_DOMAINS_MIN, spread_keys},
};
use quorate_types::{GroupPlacement, Member, MemberRole, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the preferences of a group with these members that the driver will not be able to meet.
///
/// A group without preferences gets no warning in a cluster without labels, or with a single zone.
#[must_use]
pub fn placement_warnings<'a>(
    nodes: impl IntoIterator<Item = &'a NodeFacts>,
    members: &[Member],
    placement: &GroupPlacement,
) -> Vec<Problem> {
    let role =
        |node: &NodeFacts| members.iter().find(|member| member.node == node.id).map(|member| member.role);
    let is_usable =
        |node: &&NodeFacts| !node.is_dead() && (node.intent == NodeIntent::Open || role(node).is_some());
    let mut usable: Vec<_> = nodes.into_iter().filter(is_usable).collect();
    usable.sort_by_key(|node| node.id);
    let voters: Vec<_> =
        usable.iter().copied().filter(|node| role(node).is_some_and(MemberRole::is_voting)).collect();
    let mut problems = spread_warnings(
        &usable,
        &voters,
        members.iter().filter(|member| member.role.is_voting()).count(),
        placement,
    );
    let mut unmet = Vec::new();
    if placement.spread.is_some() {
        unmet = shared_domains(&voters, &spread_keys(placement));
    }
    if let Some(label) = &placement.leader_label {
        let labelled: Vec<_> =
            usable.iter().filter(|node| node.has_label(label)).map(|node| role(node)).collect();
        if labelled.is_empty() {
            problems.push(Problem::NoPreferredNode { label: label.clone() });
        } else if !labelled.contains(&Some(MemberRole::Voter)) {
            // A data voter joins a witness's domain only at the expense of spread.
            let has_witness = labelled.contains(&Some(MemberRole::Witness))
                && spread_keys(placement).contains(&label.key.as_str());
            let list = if has_witness || !labelled.contains(&None) { &mut problems } else { &mut unmet };
            list.push(Problem::NoPreferredVoter { label: label.clone() });
        }
    }
    if placement.is_pinned && !unmet.is_empty() {
        problems.extend(unmet.into_iter().chain([Problem::Pinned]));
    }
    problems
}

fn spread_warnings(
    usable: &[&NodeFacts],
    voting: &[&NodeFacts],
    voters: usize,
    placement: &GroupPlacement,
) -> Vec<Problem> {
    let (keys, is_explicit) = (spread_keys(placement), placement.spread.is_some());
    let mut problems = Vec::new();
    for (level, key) in keys.iter().enumerate() {
        let domains =
            usable.iter().filter_map(|node| domain(node, &keys[..=level])).collect::<BTreeSet<_>>().len();
        if !is_explicit && domains < 2 {
            continue;
        }
        if domains == 0 {
            problems.push(Problem::UnknownLabel { key: (*key).to_owned() });
            continue;
        }
        if domains < if is_explicit { voters } else { voters.min(SAFE_DOMAINS_MIN) } {
            problems.push(Problem::TooFewDomains { key: (*key).to_owned(), domains, voters });
        }
        let nodes: Vec<_> =
            voting.iter().filter(|node| node.label(key).is_none()).map(|node| node.id).collect();
        if !nodes.is_empty() && voters > 1 {
            problems.push(Problem::UnlabelledVoters { key: (*key).to_owned(), nodes });
        }
        // The operator did not request the default spread, so only its widest level is worth a warning.
        if !is_explicit {
            break;
        }
    }
    problems
}

/// Returns the node's values for `keys`, or `None` if it lacks the last key. Racks of the same name in two
/// zones are distinct.
fn domain<'n>(node: &'n NodeFacts, keys: &[&str]) -> Option<Vec<Option<&'n str>>> {
    node.label(keys.last()?)?;
    Some(keys.iter().map(|key| node.label(key)).collect())
}

/// Returns a problem for each domain that holds more than one of the voters.
pub(crate) fn shared_domains(voters: &[&NodeFacts], keys: &[&str]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (level, key) in keys.iter().enumerate() {
        let mut domains: BTreeMap<_, BTreeSet<NodeId>> = BTreeMap::new();
        for node in voters {
            if let Some(domain) = domain(node, &keys[..=level]) {
                domains.entry(domain).or_default().insert(node.id);
            }
        }
        problems.extend(domains.into_iter().filter(|(_, nodes)| nodes.len() > 1).map(|(domain, nodes)| {
            Problem::SharedDomain {
                key: (*key).to_owned(),
                value: domain[level].unwrap_or_default().to_owned(),
                nodes: nodes.into_iter().collect(),
            }
        }));
    }
    problems
}

/// Returns a warning for each member whose disk is fuller than `limit_percent`.
#[must_use]
pub fn disk_warnings<'a>(
    nodes: impl IntoIterator<Item = &'a NodeFacts>,
    members: &[Member],
    limit_percent: u32,
) -> Vec<Problem> {
    let used = nodes.into_iter().filter(|node| members.iter().any(|member| member.node == node.id));
    let full = used.filter(|node| node.disk.is_some_and(|disk| disk.headroom(limit_percent).is_none()));
    let full: BTreeSet<_> = full.map(|node| node.id).collect();
    full.into_iter().map(|node| Problem::FullDisk { node, limit_percent }).collect()
}
