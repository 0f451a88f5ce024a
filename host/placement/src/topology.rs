//! Failure domains, and the measure of how well a group is spread over them.
//!
//! A node without a label might be in any domain, so it is assumed to share one with every other node.

use crate::NodeFacts;
use quorate_types::{GroupPlacement, LabelKey, MemberRole};
use std::collections::BTreeMap;

/// A score for the pairs of voters that share a failure domain. Lower is better.
///
/// Each level has 16 bits, and the widest level is the most significant. The upper byte counts all pairs, and
/// the lower byte the pairs without a witness. The quorum is therefore protected first, and the data second.
pub(crate) type Crowding = u128;

const BITS_PER_LEVEL: usize = 16;
const LEVELS_MAX: usize = Crowding::BITS as usize / BITS_PER_LEVEL;
/// The capacity of `Peers`, which exceeds the number of voters that the catalog allows in a group.
const PEERS_MAX: usize = 8;
pub const DEFAULT_SPREAD: [&str; 2] = ["zone", "rack"];
/// The fewest domains with which a group keeps its quorum when any one of them fails.
pub(crate) const SAFE_DOMAINS_MIN: usize = 3;
/// The domain of a node that lacks the label.
pub(crate) const UNLABELED: usize = 0;

/// Returns the label keys over which a group is spread, the widest first.
pub(crate) fn spread_keys(placement: &GroupPlacement) -> Vec<&str> {
    match &placement.spread {
        Some(keys) => keys.iter().map(LabelKey::as_str).collect(),
        None => DEFAULT_SPREAD.to_vec(),
    }
}

/// The voters with which a replica should not share a failure domain.
#[derive(Clone, Copy, Default)]
pub(crate) struct Peers {
    nodes: [usize; PEERS_MAX],
    /// The cost of sharing a domain with each node.
    costs: [u16; PEERS_MAX],
    count: usize,
}

/// A subset of [`Peers`], with one bit for each.
pub(crate) type PeerSet = u8;

impl Peers {
    /// Collects the peers of a replica with `role` from `others`. A learner has no peers.
    pub(crate) fn new(role: MemberRole, others: impl IntoIterator<Item = (usize, MemberRole)>) -> Self {
        let mut peers = Self::default();
        for (node, other) in others {
            if role.is_voting() && other.is_voting() && peers.count < PEERS_MAX {
                peers.nodes[peers.count] = node;
                peers.costs[peers.count] = 0x100 + u16::from(!role.is_witness() && !other.is_witness());
                peers.count += 1;
            }
        }
        peers
    }
}

/// The domains of one label key.
pub(crate) struct DomainLevel<'a> {
    pub(crate) key: &'a str,
    /// The domain ID of each node, by node index.
    pub(crate) domains: Vec<usize>,
}

/// The nested domains of the nodes under one list of label keys.
pub(crate) struct Topology<'a> {
    /// The levels, the widest first. Keys with fewer than two values are omitted, because they separate no
    /// nodes.
    pub(crate) levels: Vec<DomainLevel<'a>>,
}

impl<'a> Topology<'a> {
    pub(crate) fn new<'n>(nodes: impl Iterator<Item = &'n NodeFacts>, keys: &[&'a str]) -> Self {
        let nodes: Vec<_> = nodes.collect();
        let levels = keys.iter().filter_map(|key| {
            let mut values = BTreeMap::new();
            let domains = nodes.iter().map(|node| {
                let next = values.len() + 1;
                node.label(key).map_or(UNLABELED, |value| *values.entry(value).or_insert(next))
            });
            let domains = domains.collect();
            (values.len() > 1).then_some(DomainLevel { key, domains })
        });
        Self { levels: levels.take(LEVELS_MAX).collect() }
    }

    /// Returns the subset of the `near` peers that may be in `domain`, and the crowding that they add at this
    /// level.
    pub(crate) fn narrow(
        &self,
        level: usize,
        domain: usize,
        peers: &Peers,
        near: PeerSet,
    ) -> (PeerSet, Crowding) {
        let domains = &self.levels[level].domains;
        let (mut still_near, mut cost) = (0, 0);
        for peer in 0..peers.count {
            let peer_domain = domains[peers.nodes[peer]];
            if near & (1 << peer) != 0
                && (peer_domain == domain || peer_domain == UNLABELED || domain == UNLABELED)
            {
                still_near |= 1 << peer;
                cost += peers.costs[peer];
            }
        }
        (still_near, Crowding::from(cost) << (BITS_PER_LEVEL * (LEVELS_MAX - 1 - level)))
    }

    /// Returns the crowding that a replica on `node` adds to its group.
    pub(crate) fn crowding(&self, node: usize, peers: &Peers) -> Crowding {
        let (mut near, mut crowding) = (PeerSet::MAX, 0);
        for (index, level) in self.levels.iter().enumerate() {
            let (still_near, cost) = self.narrow(index, level.domains[node], peers, near);
            if still_near == 0 {
                break;
            }
            (near, crowding) = (still_near, crowding + cost);
        }
        crowding
    }

    /// Returns the widest label key at which two crowding scores differ.
    pub(crate) fn differing_key(&self, left: Crowding, right: Crowding) -> Option<&'a str> {
        self.levels.get((left ^ right).leading_zeros() as usize / BITS_PER_LEVEL).map(|level| level.key)
    }

    /// Whether the node lacks the widest label.
    pub(crate) fn is_unlabeled(&self, node: usize) -> bool {
        self.levels.first().is_some_and(|level| level.domains[node] == UNLABELED)
    }

    /// Whether the labels prove that two nodes share their widest domain.
    pub(crate) fn share_domain(&self, node: usize, other: usize) -> bool {
        !self.is_unlabeled(node)
            && self.levels.first().is_some_and(|level| level.domains[node] == level.domains[other])
    }
}
