//! Tracks which incarnation (process) of each peer this node accepts. If a data directory is copied, two
//! processes can vote and acknowledge under one node ID, and Raft would count either of them.

use quorate_types::{Admission, Greeting, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The maximum number of duplicate incarnations remembered per node. The least recently seen is evicted.
const COPIES_MAX: usize = 16;

/// The accepted incarnation of each peer.
#[derive(Debug, Default)]
pub struct Runs {
    nodes: BTreeMap<NodeId, Heard>,
}

/// A peer's accepted incarnation, and other incarnations that claim the same node ID.
#[derive(Debug)]
struct Heard {
    run: u64,
    /// When the last message from the accepted incarnation arrived.
    at: Duration,
    /// Whether the accepted incarnation has disconnected since its last message.
    has_left: bool,
    /// Another incarnation that connected while the accepted one was live, and when it was first seen.
    rival: Option<(u64, Duration)>,
    /// Incarnations that were found to run concurrently with an accepted one, and when each was last seen.
    copies: BTreeMap<u64, Duration>,
}

impl Runs {
    /// Records contact from the peer with this handshake, and decides whether to accept it.
    ///
    /// An incarnation that was in contact within `silence_max` counts as live, so a new one must wait. If the
    /// old one is still in contact `silence_max` later, both are running, and the new one is marked as a
    /// copy.
    pub fn hear(&mut self, greeting: &Greeting, now: Duration, silence_max: Duration) -> Admission {
        let run = greeting.run;
        // Earlier releases do not send an incarnation.
        if run == 0 {
            return Admission::Welcome;
        }
        let heard = self.nodes.entry(greeting.node).or_insert_with(|| Heard::new(run, now));
        if let Some(seen) = heard.copies.get_mut(&run) {
            *seen = now;
            return Admission::RunsTwice;
        }
        if heard.run == run {
            (heard.at, heard.has_left) = (now, false);
            if let Some((rival, _)) = heard.rival.take_if(|(_, since)| now > *since + silence_max) {
                heard.note_copy(rival, now);
            }
            return Admission::Welcome;
        }
        if heard.has_left || now > heard.at + silence_max {
            let copies = std::mem::take(&mut heard.copies);
            *heard = Heard { copies, ..Heard::new(run, now) };
            return Admission::Welcome;
        }
        if heard.rival.is_none_or(|(rival, _)| rival != run) {
            heard.rival = Some((run, now));
        }
        Admission::OtherRun
    }

    /// Records that a peer disconnected. It may be restarting, so its next incarnation is accepted
    /// immediately.
    pub fn leave(&mut self, greeting: &Greeting) {
        if let Some(heard) = self.nodes.get_mut(&greeting.node).filter(|heard| heard.run == greeting.run) {
            heard.has_left = true;
        }
    }

    /// Returns the nodes that have sent a message at or after `since`, and have not disconnected.
    pub fn heard_since(&self, since: Duration) -> impl Iterator<Item = NodeId> {
        self.nodes
            .iter()
            .filter(move |(_, heard)| heard.at >= since && !heard.has_left)
            .map(|(node, _)| *node)
    }

    /// Returns whether a process that runs on a copy of `node`'s data directory was refused at or after
    /// `since`.
    #[must_use]
    pub fn has_copy(&self, node: NodeId, since: Duration) -> bool {
        self.nodes.get(&node).is_some_and(|heard| heard.copies.values().any(|seen| *seen >= since))
    }
}

impl Heard {
    fn new(run: u64, at: Duration) -> Self {
        Self { run, at, has_left: false, rival: None, copies: BTreeMap::new() }
    }

    fn note_copy(&mut self, run: u64, now: Duration) {
        let oldest = self.copies.iter().min_by_key(|(_, seen)| **seen).map(|(run, _)| *run);
        if let Some(oldest) = oldest.filter(|_| self.copies.len() >= COPIES_MAX) {
            self.copies.remove(&oldest);
        }
        self.copies.insert(run, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{FolderId, Level};

    const SILENCE_MAX: Duration = Duration::from_millis(1_000);

    fn greeting(run: u64) -> Greeting {
        Greeting { node: NodeId(3), folder: FolderId(7), cluster: None, reads: Level::READ, run }
    }

    /// Returns the admission for each contact, given as `(incarnation, time in milliseconds)`.
    fn heard(runs: &mut Runs, said: &[(u64, u64)]) -> Vec<Admission> {
        let hear =
            |(run, at): &(u64, u64)| runs.hear(&greeting(*run), Duration::from_millis(*at), SILENCE_MAX);
        said.iter().map(hear).collect()
    }

    #[test]
    fn a_node_that_starts_again_is_heard_once_its_last_run_has_hung_up_or_is_silent() {
        use Admission::{OtherRun, Welcome};
        let mut runs = Runs::default();
        assert_eq!(
            heard(&mut runs, &[(1, 0), (2, 100), (2, 900), (2, 1_100)]),
            [Welcome, OtherRun, OtherRun, Welcome]
        );
        runs.leave(&greeting(1));
        assert_eq!(heard(&mut runs, &[(3, 1_200)]), [OtherRun], "the disconnect of a former incarnation is ignored");
        runs.leave(&greeting(2));
        assert_eq!(heard(&mut runs, &[(3, 1_300), (0, 1_300)]), [Welcome, Welcome]);
        assert!(!runs.has_copy(NodeId(3), Duration::ZERO));
    }

    #[test]
    fn a_run_that_greets_while_another_goes_on_lives_on_a_copy() {
        use Admission::{OtherRun, RunsTwice, Welcome};
        let mut runs = Runs::default();
        let said = [(1, 0), (2, 100), (1, 200), (2, 300), (1, 1_101), (2, 1_200), (1, 1_300)];
        assert_eq!(
            heard(&mut runs, &said),
            [Welcome, OtherRun, Welcome, OtherRun, Welcome, RunsTwice, Welcome]
        );
        let ms = Duration::from_millis;
        assert!(runs.has_copy(NodeId(3), ms(1_200)) && !runs.has_copy(NodeId(3), ms(1_201)));
        assert!(!runs.has_copy(NodeId(2), Duration::ZERO));
        runs.leave(&greeting(1));
        assert_eq!(heard(&mut runs, &[(2, 9_000), (4, 9_000)]), [RunsTwice, Welcome], "a known copy stays refused");
    }

    #[test]
    fn only_some_copies_are_remembered() {
        let mut runs = Runs::default();
        for copy in 2..100 {
            heard(&mut runs, &[(1, copy * 3_000), (copy, copy * 3_000 + 1), (1, copy * 3_000 + 1_100)]);
            heard(&mut runs, &[(1, copy * 3_000 + 2_000)]);
        }
        assert_eq!(runs.nodes[&NodeId(3)].copies.len(), COPIES_MAX);
        assert_eq!(heard(&mut runs, &[(99, 300_000)]), [Admission::RunsTwice]);
    }
}
