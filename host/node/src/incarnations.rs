//! Tracks which incarnation (process) of each peer this node accepts. If a data directory is copied, two
//! processes can vote and acknowledge under one node ID, and Raft would count either of them.

use quorate_types::{Admission, Handshake, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The maximum number of duplicate incarnations remembered per node. The least recently seen is evicted.
const COPIES_MAX: usize = 16;

/// The accepted incarnation of each peer.
#[derive(Debug, Default)]
pub struct Incarnations {
    nodes: BTreeMap<NodeId, PeerIncarnation>,
}

/// A peer's accepted incarnation, and other incarnations that claim the same node ID.
#[derive(Debug)]
struct PeerIncarnation {
    incarnation: u64,
    /// When the last message from the accepted incarnation arrived.
    last_contact: Duration,
    /// Whether the accepted incarnation has disconnected since its last message.
    is_disconnected: bool,
    /// Another incarnation that connected while the accepted one was live, and when it was first seen.
    rival: Option<(u64, Duration)>,
    /// Incarnations that were found to run concurrently with an accepted one, and when each was last seen.
    copies: BTreeMap<u64, Duration>,
}

impl Incarnations {
    /// Records contact from the peer with this handshake, and decides whether to accept it.
    ///
    /// An incarnation that was in contact within `silence_max` counts as live, so a new one must wait. If the
    /// old one is still in contact `silence_max` later, both are running, and the new one is marked as a
    /// copy.
    pub fn admit(&mut self, handshake: &Handshake, now: Duration, silence_max: Duration) -> Admission {
        let incarnation = handshake.incarnation;
        // Earlier releases do not send an incarnation.
        if incarnation == 0 {
            return Admission::Accepted;
        }
        let peer = self.nodes.entry(handshake.node).or_insert_with(|| PeerIncarnation::new(incarnation, now));
        if let Some(seen) = peer.copies.get_mut(&incarnation) {
            *seen = now;
            return Admission::DuplicateProcess;
        }
        if peer.incarnation == incarnation {
            (peer.last_contact, peer.is_disconnected) = (now, false);
            if let Some((rival, _)) = peer.rival.take_if(|(_, since)| now > *since + silence_max) {
                peer.record_copy(rival, now);
            }
            return Admission::Accepted;
        }
        if peer.is_disconnected || now > peer.last_contact + silence_max {
            let copies = std::mem::take(&mut peer.copies);
            *peer = PeerIncarnation { copies, ..PeerIncarnation::new(incarnation, now) };
            return Admission::Accepted;
        }
        if peer.rival.is_none_or(|(rival, _)| rival != incarnation) {
            peer.rival = Some((incarnation, now));
        }
        Admission::OtherIncarnation
    }

    /// Records that a peer disconnected. It may be restarting, so its next incarnation is accepted
    /// immediately.
    pub fn record_disconnect(&mut self, handshake: &Handshake) {
        if let Some(peer) =
            self.nodes.get_mut(&handshake.node).filter(|peer| peer.incarnation == handshake.incarnation)
        {
            peer.is_disconnected = true;
        }
    }

    /// Returns the nodes that have sent a message at or after `since`, and have not disconnected.
    pub fn contacted_since(&self, since: Duration) -> impl Iterator<Item = NodeId> {
        self.nodes
            .iter()
            .filter(move |(_, peer)| peer.last_contact >= since && !peer.is_disconnected)
            .map(|(node, _)| *node)
    }

    /// Returns whether a process that runs on a copy of `node`'s data directory was refused at or after
    /// `since`.
    #[must_use]
    pub fn has_copy(&self, node: NodeId, since: Duration) -> bool {
        self.nodes.get(&node).is_some_and(|peer| peer.copies.values().any(|seen| *seen >= since))
    }
}

impl PeerIncarnation {
    fn new(incarnation: u64, last_contact: Duration) -> Self {
        Self { incarnation, last_contact, is_disconnected: false, rival: None, copies: BTreeMap::new() }
    }

    fn record_copy(&mut self, incarnation: u64, now: Duration) {
        let oldest = self.copies.iter().min_by_key(|(_, seen)| **seen).map(|(incarnation, _)| *incarnation);
        if let Some(oldest) = oldest.filter(|_| self.copies.len() >= COPIES_MAX) {
            self.copies.remove(&oldest);
        }
        self.copies.insert(incarnation, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{DirectoryId, Level};

    const SILENCE_MAX: Duration = Duration::from_millis(1_000);

    fn handshake(incarnation: u64) -> Handshake {
        Handshake {
            node: NodeId(3),
            directory: DirectoryId(7),
            cluster: None,
            max_level: Level::SUPPORTED_MAX,
            incarnation,
        }
    }

    /// Returns the admission for each contact, given as `(incarnation, time in milliseconds)`.
    fn admissions(incarnations: &mut Incarnations, contacts: &[(u64, u64)]) -> Vec<Admission> {
        let admit = |(incarnation, at): &(u64, u64)| {
            incarnations.admit(&handshake(*incarnation), Duration::from_millis(*at), SILENCE_MAX)
        };
        contacts.iter().map(admit).collect()
    }

    #[test]
    fn restarted_node_is_accepted_after_disconnect_or_silence() {
        use Admission::{Accepted, OtherIncarnation};
        let mut incarnations = Incarnations::default();
        assert_eq!(
            admissions(&mut incarnations, &[(1, 0), (2, 100), (2, 900), (2, 1_100)]),
            [Accepted, OtherIncarnation, OtherIncarnation, Accepted]
        );
        incarnations.record_disconnect(&handshake(1));
        assert_eq!(
            admissions(&mut incarnations, &[(3, 1_200)]),
            [OtherIncarnation],
            "the disconnect of a former incarnation is ignored"
        );
        incarnations.record_disconnect(&handshake(2));
        assert_eq!(admissions(&mut incarnations, &[(3, 1_300), (0, 1_300)]), [Accepted, Accepted]);
        assert!(!incarnations.has_copy(NodeId(3), Duration::ZERO));
    }

    #[test]
    fn second_running_process_with_the_same_node_id_is_refused_as_duplicate() {
        use Admission::{Accepted, DuplicateProcess, OtherIncarnation};
        let mut incarnations = Incarnations::default();
        let contacts = [(1, 0), (2, 100), (1, 200), (2, 300), (1, 1_101), (2, 1_200), (1, 1_300)];
        assert_eq!(
            admissions(&mut incarnations, &contacts),
            [Accepted, OtherIncarnation, Accepted, OtherIncarnation, Accepted, DuplicateProcess, Accepted]
        );
        let ms = Duration::from_millis;
        assert!(incarnations.has_copy(NodeId(3), ms(1_200)) && !incarnations.has_copy(NodeId(3), ms(1_201)));
        assert!(!incarnations.has_copy(NodeId(2), Duration::ZERO));
        incarnations.record_disconnect(&handshake(1));
        assert_eq!(
            admissions(&mut incarnations, &[(2, 9_000), (4, 9_000)]),
            [DuplicateProcess, Accepted],
            "a known copy stays refused"
        );
    }

    #[test]
    fn number_of_remembered_duplicate_processes_per_node_is_bounded() {
        let mut incarnations = Incarnations::default();
        for copy in 2..100 {
            admissions(
                &mut incarnations,
                &[(1, copy * 3_000), (copy, copy * 3_000 + 1), (1, copy * 3_000 + 1_100)],
            );
            admissions(&mut incarnations, &[(1, copy * 3_000 + 2_000)]);
        }
        assert_eq!(incarnations.nodes[&NodeId(3)].copies.len(), COPIES_MAX);
        assert_eq!(admissions(&mut incarnations, &[(99, 300_000)]), [Admission::DuplicateProcess]);
    }
}
