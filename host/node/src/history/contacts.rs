//! Derives events from this node's contact with the others, and tells their failures from its own pauses.

use super::events::event;
use quorate_catalog::CatalogState;
use quorate_consensus::Now;
use quorate_proto::v1::{TimelineEvent, TimelineKind as Kind};
use quorate_types::NodeId;
use std::{collections::BTreeSet, time::Duration};

/// A gap of this length between two observations is a pause of this node. Connections survive a shorter one.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// The time that a node gets to connect to its peers after a start or a pause.
const CONNECT_TIME: Duration = Duration::from_secs(10);

/// The nodes with which this node is in contact.
#[derive(Debug)]
pub struct Contacts {
    /// Includes this node.
    pub reachable: BTreeSet<NodeId>,
    /// Whether they include a quorum of the catalog.
    pub has_quorum: bool,
}

/// Remembers the contacts that have been recorded. Its times are monotonic.
#[derive(Debug)]
pub struct ContactTracker {
    node: NodeId,
    started_at: Duration,
    observed_at: Duration,
    /// Until this time, a missing connection is a result of this node's own pause.
    resuming_until: Duration,
    reachable: BTreeSet<NodeId>,
    lost: BTreeSet<NodeId>,
    is_quorum_lost: bool,
}

impl ContactTracker {
    #[must_use]
    pub fn new(node: NodeId, now: Duration) -> Self {
        Self {
            node,
            started_at: now,
            observed_at: now,
            resuming_until: now,
            reachable: BTreeSet::new(),
            lost: BTreeSet::new(),
            is_quorum_lost: false,
        }
    }

    /// Returns whether the node has had time to connect since its start and its last pause.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.observed_at >= self.resuming_until.max(self.started_at + CONNECT_TIME)
    }

    /// Returns what has changed. Must be called about once a second, with a time that was read after `contacts`.
    /// `lost_ms` returns when a node's connection ended, if that is known.
    pub fn observe(
        &mut self,
        now: Now,
        contacts: &Contacts,
        state: &CatalogState,
        lost_ms: impl Fn(NodeId) -> Option<u64>,
    ) -> Vec<TimelineEvent> {
        let of_node = |kind, node: NodeId, time_ms| TimelineEvent { node: node.0, ..event(kind, time_ms) };
        let mut events = Vec::new();
        let gap = now.monotonic.saturating_sub(std::mem::replace(&mut self.observed_at, now.monotonic));
        if gap >= PAUSE_MIN {
            self.resuming_until = now.monotonic + CONNECT_TIME;
            let time_ms = now.wall_ms.saturating_sub(u64::try_from(gap.as_millis()).unwrap_or(u64::MAX));
            events.push(TimelineEvent { time_ms, ..of_node(Kind::NodePaused, self.node, now.wall_ms) });
        }
        let is_resuming = now.monotonic < self.resuming_until;
        let missing =
            self.reachable.extract_if(.., |node| !is_resuming && !contacts.reachable.contains(node));
        for node in missing.filter(|node| !state.was_removed(*node)) {
            self.lost.insert(node);
            events.push(of_node(Kind::NodeLost, node, lost_ms(node).unwrap_or(now.wall_ms)));
        }
        self.reachable.extend(&contacts.reachable);
        let returned = self.lost.extract_if(.., |node| contacts.reachable.contains(node));
        events.extend(returned.map(|node| of_node(Kind::NodeReturned, node, now.wall_ms)));

        let is_credible = self.is_quorum_lost || self.is_settled() || (!is_resuming && !self.lost.is_empty());
        let is_lost = !contacts.has_quorum && is_credible;
        if std::mem::replace(&mut self.is_quorum_lost, is_lost) != is_lost {
            events.push(event(if is_lost { Kind::QuorumLost } else { Kind::QuorumRestored }, now.wall_ms));
        }
        events
    }
}
