//! Tracks the liveness of other nodes, and wakes the hibernating groups that depend on them.
//!
//! In every tick, a node sends one beat (a coalesced heartbeat message) to each node with which it shares
//! hibernating groups. If a peer is silent for an election timeout, the groups that it leads wake, as do
//! locally led groups that lose their quorum. They wake a few at a time and in random order, so that they do
//! not all campaign together.

use crate::{
    RaftWorkerConfig, clock_reading::ClockReading, random::mix, replica::HibernatedGroup,
    round_trips::RoundTrips,
};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The age at which a reading of a peer's clock is replaced by the next reading, even if that one is further
/// behind.
const READING_AGE_MAX: Duration = Duration::from_secs(10);

/// The information about a peer that its messages have provided.
#[derive(Clone, Copy, Default)]
pub(crate) struct Contact {
    /// When the peer's last coalesced heartbeat (`Beat`) arrived.
    last_beat_at: Duration,
    /// The random process ID that the peer sent in its last `Beat` message, or 0 before the first one. It
    /// changes when the peer restarts.
    incarnation: u64,
    /// The peer's wall clock, according to the recent message with the lowest latency.
    wall_clock: Option<ClockReading>,
}

impl Contact {
    /// Merges in what another Raft worker has recorded about the same peer.
    pub(crate) fn merge(&mut self, other: Self) {
        if other.last_beat_at >= self.last_beat_at {
            (self.last_beat_at, self.incarnation) = (other.last_beat_at, other.incarnation);
        }
        if let Some(reading) = other.wall_clock {
            self.record_wall_clock(reading);
        }
    }

    /// Records a reading of the peer's wall clock. A reading is behind by its message's latency, so the
    /// reading that is furthest ahead is retained until it is too old.
    fn record_wall_clock(&mut self, reading: ClockReading) {
        let current = self.wall_clock.unwrap_or(reading);
        let (older, newer) =
            if current.read_at() <= reading.read_at() { (current, reading) } else { (reading, current) };
        let now = newer.read_at();
        let is_older_better = older.at(now) > newer.at(now) && now < older.read_at() + READING_AGE_MAX;
        self.wall_clock = Some(if is_older_better { older } else { newer });
    }
}

#[derive(Default)]
struct Peer {
    contact: Contact,
    is_alive: bool,
    /// Whether both the peer and this node host a replica of the catalog.
    shares_catalog: bool,
    /// The hibernating groups that have a member on the peer.
    groups: BTreeSet<GroupId>,
}

/// One Raft worker's view of the other nodes, and of the hibernating groups that depend on them.
pub(crate) struct Peers {
    local_node: NodeId,
    incarnation: u64,
    timeout: Duration,
    wakes_per_tick_max: usize,
    peers: BTreeMap<NodeId, Peer>,
    hibernated: BTreeMap<GroupId, HibernatedGroup>,
    /// The groups that are waiting to wake, ordered by a random key.
    wake_queue: BTreeSet<(u64, GroupId)>,
    pub(crate) round_trips: RoundTrips,
}

impl Peers {
    pub(crate) fn new(config: &RaftWorkerConfig) -> Self {
        Self {
            local_node: config.node,
            // 0 means "unknown".
            incarnation: mix(&[config.seed, config.node.0]).max(1),
            timeout: config.election_timeout,
            wakes_per_tick_max: config.wakes_per_tick_max,
            peers: BTreeMap::new(),
            hibernated: BTreeMap::new(),
            wake_queue: BTreeSet::new(),
            round_trips: RoundTrips::default(),
        }
    }

    /// A random ID that distinguishes this process from earlier and later processes of the same node.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    pub(crate) fn is_hibernating(&self, group: GroupId) -> bool {
        self.hibernated.contains_key(&group)
    }

    pub(crate) fn hibernating_count(&self) -> usize {
        self.hibernated.len()
    }

    /// Whether a coalesced heartbeat (`Beat`) from `node` has arrived within the last election timeout.
    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_alive)
    }

    /// Whether the last coalesced heartbeat (`Beat`) from `node` arrived at or after `time`.
    pub(crate) fn has_beat_since(&self, node: NodeId, time: Duration) -> bool {
        self.contact(node).last_beat_at >= time
    }

    /// Returns the current wall clock of every peer that has reported it recently.
    pub(crate) fn wall_clocks(&self, now: Duration) -> BTreeMap<NodeId, Duration> {
        let clock_of = |node: &NodeId| Some((*node, self.wall_clock(*node, now)?));
        self.peers.keys().filter_map(clock_of).collect()
    }

    /// Returns the extrapolated wall clock of `node`, if the node has reported it recently.
    pub(crate) fn wall_clock(&self, node: NodeId, now: Duration) -> Option<Duration> {
        let reading = self.peers.get(&node)?.contact.wall_clock?;
        (now < reading.read_at() + 2 * READING_AGE_MAX).then(|| reading.at(now))
    }

    /// Records the wall clock that `node` reported in a message.
    pub(crate) fn record_wall_clock(&mut self, node: NodeId, wall_ms: u64, now: Duration) {
        // Earlier releases do not send their wall clock.
        if wall_ms == 0 {
            return;
        }
        let reading = ClockReading::new(Duration::from_millis(wall_ms), now);
        self.peers.entry(node).or_default().contact.record_wall_clock(reading);
    }

    pub(crate) fn contact(&self, node: NodeId) -> Contact {
        self.peers.get(&node).map_or_default(|peer| peer.contact)
    }

    /// Merges in the latest information about `node` that any Raft worker has recorded.
    pub(crate) fn merge(&mut self, node: NodeId, contact: Contact) {
        let known = self.contact(node);
        if contact.last_beat_at > known.last_beat_at
            || (contact.last_beat_at == known.last_beat_at && contact.incarnation != known.incarnation)
        {
            self.record_beat(node, contact.incarnation, contact.last_beat_at);
        }
        self.peers.entry(node).or_default().contact.merge(contact);
    }

    /// Whether any hibernating group is queued to wake.
    pub(crate) fn has_pending_wakes(&self) -> bool {
        !self.wake_queue.is_empty()
    }

    /// The earliest time after which a live peer could count as dead.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        self.peers
            .values()
            .filter(|peer| peer.is_alive)
            .map(|peer| peer.contact.last_beat_at + self.timeout)
            .min()
    }

    /// Sets the nodes that host the catalog's members.
    pub(crate) fn set_catalog_nodes(&mut self, nodes: &BTreeSet<NodeId>) {
        for node in nodes.iter().filter(|node| **node != self.local_node) {
            self.peers.entry(*node).or_default();
        }
        for (node, peer) in &mut self.peers {
            peer.shares_catalog = nodes.contains(node);
        }
    }

    /// Returns the peers that need a coalesced heartbeat (`Beat`) in every tick, even without heartbeats of
    /// awake groups. These are the peers that share hibernating groups and, so that clocks can be compared,
    /// those that are alive or, like this node, host a catalog replica.
    pub(crate) fn beat_targets(&self) -> impl Iterator<Item = NodeId> {
        let is_due = |peer: &Peer| peer.is_alive || peer.shares_catalog || !peer.groups.is_empty();
        self.peers.iter().filter(move |(_, peer)| is_due(peer)).map(|(node, _)| *node)
    }

    fn wake_key(&self, group: GroupId) -> (u64, GroupId) {
        (mix(&[self.incarnation, group.0]), group)
    }

    /// Records a coalesced heartbeat (`Beat`) from the given incarnation of `node`, and queues the groups
    /// that must wake if the node has restarted or reconnected.
    pub(crate) fn record_beat(&mut self, node: NodeId, incarnation: u64, now: Duration) {
        let peer = self.peers.entry(node).or_default();
        let (was_alive, previous_incarnation) = (peer.is_alive, peer.contact.incarnation);
        (peer.contact.last_beat_at, peer.contact.incarnation, peer.is_alive) = (now, incarnation, true);
        let restarted = previous_incarnation != 0 && previous_incarnation != incarnation;
        if was_alive && !restarted {
            return;
        }
        // The replicas of a restarted node no longer lead, and know no leader. If the node has merely
        // reconnected, the only groups that must wake are those that began to hibernate without the agreement
        // of its replica.
        let woken = self.groups_on(node).filter(|(_, hibernated)| {
            let leads_there = hibernated.leader == Some(node);
            if restarted {
                leads_there || hibernated.leader == Some(self.local_node)
            } else {
                hibernated.absent_nodes.contains(&node)
            }
        });
        let woken: Vec<_> = woken.map(|(group, _)| self.wake_key(group)).collect();
        self.wake_queue.extend(woken);
    }

    fn groups_on(&self, node: NodeId) -> impl Iterator<Item = (GroupId, &HibernatedGroup)> {
        let groups = self.peers.get(&node).into_iter().flat_map(|peer| &peer.groups);
        groups.filter_map(|group| Some((*group, self.hibernated.get(group)?)))
    }

    /// Detects peers that have timed out, and returns the groups to wake in this tick.
    pub(crate) fn tick(&mut self, now: Duration) -> Vec<GroupId> {
        let timeout = self.timeout;
        let silent = self
            .peers
            .iter_mut()
            .filter(|(_, peer)| peer.is_alive && now > peer.contact.last_beat_at + timeout);
        let silent: Vec<NodeId> = silent
            .map(|(node, peer)| {
                peer.is_alive = false;
                *node
            })
            .collect();
        for node in silent {
            let lost = self.groups_on(node).filter(|(_, hibernated)| !self.has_live_leader(hibernated));
            let lost: Vec<_> = lost.map(|(group, _)| self.wake_key(group)).collect();
            self.wake_queue.extend(lost);
        }
        let count = self.wake_queue.len().min(self.wakes_per_tick_max);
        (0..count).filter_map(|_| self.wake_queue.pop_first().map(|(_, group)| group)).collect()
    }

    /// Whether the leader's node is alive or, if that is this node, whether it is still in contact with a
    /// quorum. An isolated leader must wake to step down; otherwise its watchers would wait while the other
    /// members continue.
    fn has_live_leader(&self, hibernated: &HibernatedGroup) -> bool {
        if hibernated.leader != Some(self.local_node) {
            return hibernated.leader.is_some_and(|leader| self.is_alive(leader));
        }
        let other_voters =
            hibernated.other_nodes.iter().filter(|node| !hibernated.learner_nodes.contains(node));
        2 * other_voters.clone().filter(|node| self.is_alive(**node)).count() >= other_voters.count()
    }

    /// Schedules all hibernating groups that this node leads to wake, a few at a time.
    pub(crate) fn wake_local_leaders(&mut self) {
        let led = self.hibernated.iter().filter(|(_, hibernated)| hibernated.leader == Some(self.local_node));
        let led: Vec<_> = led.map(|(group, _)| self.wake_key(*group)).collect();
        self.wake_queue.extend(led);
    }

    /// Registers a group as hibernating.
    pub(crate) fn hibernate(&mut self, group: GroupId, hibernated: HibernatedGroup) {
        let local_node = self.local_node;
        for node in &hibernated.other_nodes {
            if *node != local_node {
                self.peers.entry(*node).or_default().groups.insert(group);
            }
        }
        if !self.has_live_leader(&hibernated) {
            // There is no leader, or its node has already timed out, so no later timeout would wake the
            // group.
            self.wake_queue.insert(self.wake_key(group));
        }
        self.hibernated.insert(group, hibernated);
    }

    /// Unregisters a group that has woken or been closed.
    pub(crate) fn wake(&mut self, group: GroupId) {
        let Some(hibernated) = self.hibernated.remove(&group) else { return };
        self.wake_queue.remove(&self.wake_key(group));
        for node in hibernated.other_nodes {
            if let Some(peer) = self.peers.get_mut(&node) {
                peer.groups.remove(&group);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL_NODE: NodeId = NodeId(1);

    fn peers() -> Peers {
        let mut config = RaftWorkerConfig::new(LOCAL_NODE, 1);
        config.wakes_per_tick_max = 3;
        Peers::new(&config)
    }

    fn group(leader: u64, absent: &[u64]) -> HibernatedGroup {
        let absent_nodes = absent.iter().copied().map(NodeId).collect();
        HibernatedGroup {
            leader: (leader > 0).then_some(NodeId(leader)),
            other_nodes: vec![NodeId(2), NodeId(3)],
            learner_nodes: Vec::new(),
            absent_nodes,
        }
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns three live nodes that each lead ten hibernating groups.
    fn hibernating_peers() -> Peers {
        let mut peers = peers();
        peers.record_beat(NodeId(2), 20, ms(0));
        peers.record_beat(NodeId(3), 30, ms(0));
        for number in 0..30 {
            peers.hibernate(GroupId(number), group(1 + number / 10, &[]));
        }
        assert!(peers.tick(ms(100)).is_empty());
        peers
    }

    #[test]
    fn peer_failure_gradually_wakes_only_the_groups_that_the_peer_led() {
        let mut peers = hibernating_peers();
        peers.record_beat(NodeId(3), 30, ms(1_000));
        let mut woken = Vec::new();
        for tick in 0..5 {
            let now = peers.tick(ms(1_100 + tick * 100));
            assert!(now.len() <= 3);
            woken.extend(now);
        }
        assert!(!peers.is_alive(NodeId(2)) && peers.is_alive(NodeId(3)));
        assert_ne!(woken, (10..20).map(GroupId).collect::<Vec<_>>(), "groups wake in random order");
        woken.sort_unstable();
        assert_eq!(woken, (10..20).map(GroupId).collect::<Vec<_>>());
    }

    #[test]
    fn isolated_node_also_wakes_the_groups_that_it_leads() {
        let mut peers = hibernating_peers();
        let woken: BTreeSet<_> = (0..10).flat_map(|tick| peers.tick(ms(1_100 + tick * 100))).collect();
        assert_eq!(woken, (0..30).map(GroupId).collect());
    }

    #[test]
    fn peer_restart_wakes_groups_led_by_that_peer_or_this_node() {
        let mut peers = hibernating_peers();
        peers.record_beat(NodeId(3), 31, ms(200));
        let mut woken: Vec<u64> = (0..8).flat_map(|_| peers.tick(ms(200))).map(|group| group.0).collect();
        woken.sort_unstable();
        assert_eq!(woken, (0..10).chain(20..30).collect::<Vec<_>>());
    }

    #[test]
    fn returning_peer_wakes_groups_that_hibernated_without_it() {
        let mut peers = peers();
        peers.record_beat(NodeId(2), 20, ms(0));
        peers.hibernate(GroupId(1), group(1, &[3]));
        peers.hibernate(GroupId(2), group(1, &[]));
        peers.record_beat(NodeId(3), 30, ms(100));
        assert_eq!(peers.tick(ms(100)), [GroupId(1)]);
    }

    #[test]
    fn group_hibernating_under_a_dead_leader_wakes_again() {
        let mut peers = peers();
        peers.hibernate(GroupId(1), group(2, &[]));
        assert_eq!(peers.tick(ms(100)), [GroupId(1)]);
    }

    #[test]
    fn leaderless_groups_wake_gradually() {
        let mut peers = peers();
        for number in 0..4 {
            peers.hibernate(GroupId(number), group(0, &[]));
        }
        assert_eq!((peers.tick(ms(100)).len(), peers.tick(ms(200)).len()), (3, 1));
    }

    #[test]
    fn peer_wall_clock_estimate_uses_the_least_delayed_message() {
        let mut peers = peers();
        peers.record_wall_clock(NodeId(2), 50_000, ms(1_000));
        peers.record_wall_clock(NodeId(2), 50_100, ms(1_300));
        assert_eq!(
            peers.wall_clock(NodeId(2), ms(1_300)),
            Some(ms(50_300)),
            "the delayed reading is ignored"
        );
        peers.record_wall_clock(NodeId(2), 50_450, ms(1_400));
        assert_eq!(peers.wall_clock(NodeId(2), ms(1_400)), Some(ms(50_450)));
        peers.record_wall_clock(NodeId(2), 40_000, ms(11_300));
        assert_eq!(
            peers.wall_clock(NodeId(2), ms(11_300)),
            Some(ms(60_350)),
            "the reading may be delayed, too"
        );
        peers.record_wall_clock(NodeId(2), 40_100, ms(11_400));
        assert_eq!(peers.wall_clock(NodeId(2), ms(11_400)), Some(ms(40_100)), "the clock was set back");
        assert_eq!(peers.wall_clock(NodeId(2), ms(31_400)), None, "the reading has expired");
        peers.record_wall_clock(NodeId(3), 0, ms(11_400));
        assert_eq!(peers.wall_clock(NodeId(3), ms(11_400)), None);
    }

    #[test]
    fn node_heartbeats_go_to_peers_in_hibernating_groups_or_the_catalog_group() {
        let mut peers = peers();
        assert_eq!(peers.beat_targets().count(), 0);
        peers.hibernate(GroupId(1), group(1, &[]));
        assert_eq!(peers.beat_targets().collect::<Vec<_>>(), [NodeId(2), NodeId(3)]);
        peers.wake(GroupId(1));
        assert_eq!((peers.beat_targets().count(), peers.hibernating_count()), (0, 0));
        peers.set_catalog_nodes(&BTreeSet::from([LOCAL_NODE, NodeId(3)]));
        assert_eq!(peers.beat_targets().collect::<Vec<_>>(), [NodeId(3)]);
        peers.set_catalog_nodes(&BTreeSet::new());
        assert_eq!(peers.beat_targets().count(), 0);
    }
}
