//! Tracks the liveness of other nodes, and wakes the hibernating groups that depend on them.
//!
//! In every tick, a node sends one beat to each node with which it shares hibernating groups. If a peer is
//! silent for an election timeout, the groups that it leads wake, as do locally led groups that lose their
//! quorum. They wake a few at a time and in random order, so that they do not all campaign together.

use crate::{
    ShardConfig, clock_reading::ClockReading, random::mix, replica::HibernatedGroup, round_trips::RoundTrips,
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
    /// When the peer's last beat arrived.
    heard: Duration,
    /// The incarnation of the peer that sent the last beat, or 0 before the first beat.
    run: u64,
    /// The peer's wall clock, according to the recent message with the lowest latency.
    wall_clock: Option<ClockReading>,
}

impl Contact {
    /// Merges the contact that another Raft worker has recorded.
    pub(crate) fn merge(&mut self, other: Self) {
        if other.heard >= self.heard {
            (self.heard, self.run) = (other.heard, other.run);
        }
        if let Some(reading) = other.wall_clock {
            self.note_wall_clock(reading);
        }
    }

    /// A reading is behind by the message's latency, so the one that is furthest ahead is kept until it is too old.
    fn note_wall_clock(&mut self, reading: ClockReading) {
        let kept = self.wall_clock.unwrap_or(reading);
        let (older, newer) = if kept.taken() <= reading.taken() { (kept, reading) } else { (reading, kept) };
        let now = newer.taken();
        let is_older_better = older.at(now) > newer.at(now) && now < older.taken() + READING_AGE_MAX;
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
    own: NodeId,
    run: u64,
    timeout: Duration,
    wakes_per_tick_max: usize,
    peers: BTreeMap<NodeId, Peer>,
    hibernated: BTreeMap<GroupId, HibernatedGroup>,
    /// The groups that are waiting to wake, ordered by a random key.
    waking: BTreeSet<(u64, GroupId)>,
    pub(crate) round_trips: RoundTrips,
}

impl Peers {
    pub(crate) fn new(config: &ShardConfig) -> Self {
        Self {
            own: config.node,
            // 0 means "unknown".
            run: mix(&[config.seed, config.node.0]).max(1),
            timeout: config.election_timeout,
            wakes_per_tick_max: config.wakes_per_tick_max,
            peers: BTreeMap::new(),
            hibernated: BTreeMap::new(),
            waking: BTreeSet::new(),
            round_trips: RoundTrips::default(),
        }
    }

    /// A random ID that distinguishes this process from earlier and later processes of the same node.
    pub(crate) fn run(&self) -> u64 {
        self.run
    }

    pub(crate) fn is_hibernating(&self, group: GroupId) -> bool {
        self.hibernated.contains_key(&group)
    }

    pub(crate) fn hibernating(&self) -> usize {
        self.hibernated.len()
    }

    /// Whether a beat from `node` has arrived within the last election timeout.
    pub(crate) fn is_alive(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_alive)
    }

    /// Returns the current wall clock of every peer that has reported it recently.
    pub(crate) fn wall_clocks(&self, now: Duration) -> BTreeMap<NodeId, Duration> {
        let shown = |node: &NodeId| Some((*node, self.wall_clock(*node, now)?));
        self.peers.keys().filter_map(shown).collect()
    }

    /// Returns the extrapolated wall clock of `node`, if the node has reported it recently.
    pub(crate) fn wall_clock(&self, node: NodeId, now: Duration) -> Option<Duration> {
        let reading = self.peers.get(&node)?.contact.wall_clock?;
        (now < reading.taken() + 2 * READING_AGE_MAX).then(|| reading.at(now))
    }

    /// Records the wall clock that `node` reported in a message.
    pub(crate) fn note_wall_clock(&mut self, node: NodeId, wall_ms: u64, now: Duration) {
        // Earlier releases do not send their wall clock.
        if wall_ms == 0 {
            return;
        }
        let said = ClockReading::new(Duration::from_millis(wall_ms), now);
        self.peers.entry(node).or_default().contact.note_wall_clock(said);
    }

    pub(crate) fn contact(&self, node: NodeId) -> Contact {
        self.peers.get(&node).map(|peer| peer.contact).unwrap_or_default()
    }

    /// Merges the latest contact of any Raft worker with `node`.
    pub(crate) fn merge(&mut self, node: NodeId, contact: Contact) {
        let known = self.contact(node);
        if contact.heard > known.heard || (contact.heard == known.heard && contact.run != known.run) {
            self.heartbeat(node, contact.run, contact.heard);
        }
        self.peers.entry(node).or_default().contact.merge(contact);
    }

    /// Whether any hibernated group is waiting for its turn to wake.
    pub(crate) fn is_waking(&self) -> bool {
        !self.waking.is_empty()
    }

    /// The earliest time after which a live peer could count as dead.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        self.peers.values().filter(|peer| peer.is_alive).map(|peer| peer.contact.heard + self.timeout).min()
    }

    /// Sets the nodes that host the catalog's members.
    pub(crate) fn share_catalog(&mut self, nodes: &BTreeSet<NodeId>) {
        for node in nodes.iter().filter(|node| **node != self.own) {
            self.peers.entry(*node).or_default();
        }
        for (node, peer) in &mut self.peers {
            peer.shares_catalog = nodes.contains(node);
        }
    }

    /// Returns the peers that need a beat in every tick, even without heartbeats of awake groups. These are
    /// the peers that share hibernating groups and, so that clocks can be compared, those that are alive or
    /// share the catalog.
    pub(crate) fn heartbeats_due(&self) -> impl Iterator<Item = NodeId> {
        let is_due = |peer: &Peer| peer.is_alive || peer.shares_catalog || !peer.groups.is_empty();
        self.peers.iter().filter(move |(_, peer)| is_due(peer)).map(|(node, _)| *node)
    }

    fn order(&self, group: GroupId) -> (u64, GroupId) {
        (mix(&[self.run, group.0]), group)
    }

    /// Records a beat from the given incarnation of `node`.
    pub(crate) fn heartbeat(&mut self, node: NodeId, run: u64, now: Duration) {
        let peer = self.peers.entry(node).or_default();
        let (was_alive, ran) = (peer.is_alive, peer.contact.run);
        (peer.contact.heard, peer.contact.run, peer.is_alive) = (now, run, true);
        let restarted = ran != 0 && ran != run;
        if was_alive && !restarted {
            return;
        }
        // The replicas of a restarted node no longer lead, and know no leader. If the node has merely
        // reconnected, only the groups that hibernated without it must wake.
        let woken = self.groups_on(node).filter(|(_, hibernated)| {
            let leads_there = hibernated.leader == Some(node);
            if restarted {
                leads_there || hibernated.leader == Some(self.own)
            } else {
                hibernated.absent.contains(&node)
            }
        });
        let woken: Vec<_> = woken.map(|(group, _)| self.order(group)).collect();
        self.waking.extend(woken);
    }

    fn groups_on(&self, node: NodeId) -> impl Iterator<Item = (GroupId, &HibernatedGroup)> {
        let groups = self.peers.get(&node).into_iter().flat_map(|peer| &peer.groups);
        groups.filter_map(|group| Some((*group, self.hibernated.get(group)?)))
    }

    /// Detects peers that have timed out, and returns the groups to wake in this tick.
    pub(crate) fn tick(&mut self, now: Duration) -> Vec<GroupId> {
        let timeout = self.timeout;
        let silent =
            self.peers.iter_mut().filter(|(_, peer)| peer.is_alive && now > peer.contact.heard + timeout);
        let silent: Vec<NodeId> = silent
            .map(|(node, peer)| {
                peer.is_alive = false;
                *node
            })
            .collect();
        for node in silent {
            let lost = self.groups_on(node).filter(|(_, hibernated)| !self.has_live_leader(hibernated));
            let lost: Vec<_> = lost.map(|(group, _)| self.order(group)).collect();
            self.waking.extend(lost);
        }
        let count = self.waking.len().min(self.wakes_per_tick_max);
        (0..count).filter_map(|_| self.waking.pop_first().map(|(_, group)| group)).collect()
    }

    /// Whether the leader's node is alive or, if that is this node, whether it is still in contact with a
    /// quorum. An isolated leader must wake to step down; otherwise its watchers would wait while the other
    /// members continue.
    fn has_live_leader(&self, hibernated: &HibernatedGroup) -> bool {
        if hibernated.leader != Some(self.own) {
            return hibernated.leader.is_some_and(|leader| self.is_alive(leader));
        }
        let other_voters = hibernated.others.iter().filter(|node| !hibernated.learners.contains(node));
        2 * other_voters.clone().filter(|node| self.is_alive(**node)).count() >= other_voters.count()
    }

    /// Schedules all hibernating groups that this node leads to wake, a few at a time.
    pub(crate) fn wake_led(&mut self) {
        let led = self.hibernated.iter().filter(|(_, hibernated)| hibernated.leader == Some(self.own));
        let led: Vec<_> = led.map(|(group, _)| self.order(*group)).collect();
        self.waking.extend(led);
    }

    /// Registers a group as hibernating.
    pub(crate) fn hibernate(&mut self, group: GroupId, hibernated: HibernatedGroup) {
        let own = self.own;
        for node in &hibernated.others {
            if *node != own {
                self.peers.entry(*node).or_default().groups.insert(group);
            }
        }
        if !self.has_live_leader(&hibernated) {
            // There is no leader, or its node has already timed out, so no later timeout would wake the
            // group.
            self.waking.insert(self.order(group));
        }
        self.hibernated.insert(group, hibernated);
    }

    /// Unregisters a group that has woken or been closed.
    pub(crate) fn wake(&mut self, group: GroupId) {
        let Some(hibernated) = self.hibernated.remove(&group) else { return };
        self.waking.remove(&self.order(group));
        for node in hibernated.others {
            if let Some(peer) = self.peers.get_mut(&node) {
                peer.groups.remove(&group);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: NodeId = NodeId(1);

    fn peers() -> Peers {
        let mut config = ShardConfig::new(OWN, 1);
        config.wakes_per_tick_max = 3;
        Peers::new(&config)
    }

    fn group(leader: u64, absent: &[u64]) -> HibernatedGroup {
        let absent = absent.iter().copied().map(NodeId).collect();
        HibernatedGroup {
            leader: (leader > 0).then_some(NodeId(leader)),
            others: vec![NodeId(2), NodeId(3)],
            learners: Vec::new(),
            absent,
        }
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns three live nodes that each lead ten hibernating groups.
    fn hibernating() -> Peers {
        let mut peers = peers();
        peers.heartbeat(NodeId(2), 20, ms(0));
        peers.heartbeat(NodeId(3), 30, ms(0));
        for number in 0..30 {
            peers.hibernate(GroupId(number), group(1 + number / 10, &[]));
        }
        assert!(peers.tick(ms(100)).is_empty());
        peers
    }

    #[test]
    fn a_dead_node_wakes_only_the_groups_it_led_and_only_some_at_a_time() {
        let mut peers = hibernating();
        peers.heartbeat(NodeId(3), 30, ms(1_000));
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
    fn an_isolated_node_also_wakes_the_groups_that_it_leads() {
        let mut peers = hibernating();
        let woken: BTreeSet<_> = (0..10).flat_map(|tick| peers.tick(ms(1_100 + tick * 100))).collect();
        assert_eq!(woken, (0..30).map(GroupId).collect());
    }

    #[test]
    fn a_node_that_begins_anew_wakes_what_it_led_and_what_is_led_here() {
        let mut peers = hibernating();
        peers.heartbeat(NodeId(3), 31, ms(200));
        let mut woken: Vec<u64> = (0..8).flat_map(|_| peers.tick(ms(200))).map(|group| group.0).collect();
        woken.sort_unstable();
        assert_eq!(woken, (0..10).chain(20..30).collect::<Vec<_>>());
    }

    #[test]
    fn a_node_that_comes_back_wakes_what_it_has_missed() {
        let mut peers = peers();
        peers.heartbeat(NodeId(2), 20, ms(0));
        peers.hibernate(GroupId(1), group(1, &[3]));
        peers.hibernate(GroupId(2), group(1, &[]));
        peers.heartbeat(NodeId(3), 30, ms(100));
        assert_eq!(peers.tick(ms(100)), [GroupId(1)]);
    }

    #[test]
    fn a_group_that_hibernates_behind_a_dead_leader_is_woken_again() {
        let mut peers = peers();
        peers.hibernate(GroupId(1), group(2, &[]));
        assert_eq!(peers.tick(ms(100)), [GroupId(1)]);
    }

    #[test]
    fn groups_without_a_leader_wake_in_turn() {
        let mut peers = peers();
        for number in 0..4 {
            peers.hibernate(GroupId(number), group(0, &[]));
        }
        assert_eq!((peers.tick(ms(100)).len(), peers.tick(ms(200)).len()), (3, 1));
    }

    #[test]
    fn the_wall_clock_of_a_node_is_what_its_quickest_message_says() {
        let mut peers = peers();
        peers.note_wall_clock(NodeId(2), 50_000, ms(1_000));
        peers.note_wall_clock(NodeId(2), 50_100, ms(1_300));
        assert_eq!(peers.wall_clock(NodeId(2), ms(1_300)), Some(ms(50_300)), "the delayed reading is ignored");
        peers.note_wall_clock(NodeId(2), 50_450, ms(1_400));
        assert_eq!(peers.wall_clock(NodeId(2), ms(1_400)), Some(ms(50_450)));
        peers.note_wall_clock(NodeId(2), 40_000, ms(11_300));
        assert_eq!(peers.wall_clock(NodeId(2), ms(11_300)), Some(ms(60_350)), "the reading may be delayed, too");
        peers.note_wall_clock(NodeId(2), 40_100, ms(11_400));
        assert_eq!(peers.wall_clock(NodeId(2), ms(11_400)), Some(ms(40_100)), "the clock was set back");
        assert_eq!(peers.wall_clock(NodeId(2), ms(31_400)), None, "the reading has expired");
        peers.note_wall_clock(NodeId(3), 0, ms(11_400));
        assert_eq!(peers.wall_clock(NodeId(3), ms(11_400)), None);
    }

    #[test]
    fn heartbeats_are_due_as_long_as_a_group_hibernates_or_the_catalog_is_shared() {
        let mut peers = peers();
        assert_eq!(peers.heartbeats_due().count(), 0);
        peers.hibernate(GroupId(1), group(1, &[]));
        assert_eq!(peers.heartbeats_due().collect::<Vec<_>>(), [NodeId(2), NodeId(3)]);
        peers.wake(GroupId(1));
        assert_eq!((peers.heartbeats_due().count(), peers.hibernating()), (0, 0));
        peers.share_catalog(&BTreeSet::from([OWN, NodeId(3)]));
        assert_eq!(peers.heartbeats_due().collect::<Vec<_>>(), [NodeId(3)]);
        peers.share_catalog(&BTreeSet::new());
        assert_eq!(peers.heartbeats_due().count(), 0);
    }
}
