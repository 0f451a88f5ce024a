//! Watchers, which move between replicas and resume after the last event that they received.

use crate::{checks::Invariant, cluster::Simulation, planted::Bug};
use quorate_consensus::{Command, STALL_ELECTION_TIMEOUTS};
use quorate_node::{
    applying::PluginOutput,
    watching::{EventId, GroupEvent, RecentEvents},
};
use quorate_types::{GroupId, GroupName, NodeId};
use std::{mem, time::Duration};

const WATCHERS_PER_REPLICA_MAX: usize = 2;
/// An isolated leader needs one election timeout to wake, and up to two more to step down.
const ISOLATION_TIMEOUTS_MAX: u32 = STALL_ELECTION_TIMEOUTS + 3;
/// Extra time for groups that wake a few at a time, and for messages that were in flight.
const ISOLATION_MARGIN: Duration = Duration::from_millis(1_500);

/// The watches on one replica.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    recent: RecentEvents,
    watchers: Vec<Watcher>,
    is_stalled: bool,
    /// How long the node has been cut off from all other voters of the group.
    isolated_for: Duration,
}

#[derive(Debug)]
pub(crate) struct Watcher {
    name: GroupName,
    last_event: EventId,
    /// The group, index and ordinal after which the watcher expects every event. `None` after a reported gap.
    expects_after: Option<(GroupId, (u64, u32))>,
}

impl Simulation {
    /// Submits a command that emits an event, or connects or disconnects watchers.
    pub(super) fn use_watch(&mut self, group: GroupId) {
        let Some(name) = self.catalog().group(group).map(|group| group.name.clone()) else { return };
        let nodes: Vec<NodeId> = self.replica_nodes(group).into_iter().collect();
        let Some(node) = self.random.watches.pick(&nodes) else { return };
        match self.random.watches.below(10) {
            0..5 => {
                _ = self.submit_command(
                    self.leader_of(group).unwrap_or(node),
                    group,
                    Command::new("emit news 1"),
                );
            }
            5..9 => self.connect_watcher(node, group, name),
            _ => self.end_watches(node, group),
        }
    }

    fn connect_watcher(&mut self, node: NodeId, group: GroupId, name: GroupName) {
        let is_exempt = self.is_exempt_from_checks(node, group);
        let Some(local) = self.local_replica(node, group).filter(|_| !is_exempt) else { return };
        if local.feed.is_stalled || local.feed.watchers.len() >= WATCHERS_PER_REPLICA_MAX {
            return;
        }
        let expects_after = Some((group, (local.applied().index, u32::MAX)));
        let watcher = match self.disconnected_watchers.iter().position(|watcher| watcher.name == name) {
            Some(index) => {
                let watcher = self.disconnected_watchers.remove(index);
                self.resume_watch(node, group, watcher)
            }
            None => Watcher { name, last_event: EventId::default(), expects_after },
        };
        if let Some(local) = self.local_replica(node, group) {
            local.feed.watchers.push(watcher);
        }
    }

    fn resume_watch(&mut self, node: NodeId, group: GroupId, mut watcher: Watcher) -> Watcher {
        let missed = self
            .local_replica(node, group)
            .and_then(|local| local.feed.recent.after(watcher.last_event, |_| true));
        let Some(missed) = missed else { return Watcher { expects_after: None, ..watcher } };
        self.coverage.watches_resumed += 1;
        missed.iter().for_each(|event| self.deliver_event(group, &mut watcher, event));
        watcher
    }

    fn deliver_event(&mut self, group: GroupId, watcher: &mut Watcher, event: &GroupEvent) {
        let position = (event.position.index, event.position.ordinal);
        if let Some((watched, after)) = watcher.expects_after.replace((group, position)) {
            let next = self.checks.next_event(watched, after);
            if (watched, next) != (group, Some(position)) {
                let description = format!(
                    "a watcher expects {next:?} of group {watched}, and gets {position:?} of group {group}"
                );
                self.checks.violate(Invariant::GapsReported, description);
            }
        }
        watcher.last_event = EventId::next(None, event.position);
    }

    pub(crate) fn publish_events(&mut self, node: NodeId, group: GroupId, output: &PluginOutput) {
        if self.is_exempt_from_checks(node, group) {
            return self.skip_events(node, group);
        }
        let Some(local) = self.local_replica(node, group) else { return };
        let events = GroupEvent::from_command(output.position, output.key.as_ref(), &output.events);
        local.feed.recent.push(&events);
        let mut watchers = mem::take(&mut local.feed.watchers);
        for watcher in &mut watchers {
            events.iter().for_each(|event| self.deliver_event(group, watcher, event));
        }
        if let Some(local) = self.local_replica(node, group) {
            local.feed.watchers = watchers;
        }
    }

    pub(crate) fn skip_events(&mut self, node: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(node, group) else { return };
        local.feed.recent.clear();
        local.feed.watchers.iter_mut().for_each(|watcher| watcher.expects_after = None);
        let watchers = local.feed.watchers.len() as u64;
        self.coverage.gaps_reported += watchers;
    }

    pub(crate) fn end_watches(&mut self, node: NodeId, group: GroupId) {
        let watchers = self.local_replica(node, group).map(|local| mem::take(&mut local.feed.watchers));
        self.disconnected_watchers.extend(watchers.into_iter().flatten());
    }

    pub(crate) fn replication_stalled(&mut self, node: NodeId, group: GroupId, is_stalled: bool) {
        let is_ignored = self.settings.bug == Some(Bug::IsolatedWatch);
        let Some(local) = self.local_replica(node, group).filter(|_| !is_ignored) else { return };
        local.feed.is_stalled = is_stalled;
        let watchers = local.feed.watchers.len() as u64;
        if is_stalled {
            self.coverage.watches_stalled += watchers;
            self.end_watches(node, group);
        }
    }

    /// Checks, at each tick of a node, that no watch outlasts a long isolation.
    pub(crate) fn check_isolated_watches(&mut self, node: NodeId) {
        let is_isolated =
            self.plan.node_ids().all(|other| other == node || !self.network.can_reach(other, node));
        let (tick, max) =
            (self.plan.heartbeat(), self.plan.election_timeout() * ISOLATION_TIMEOUTS_MAX + ISOLATION_MARGIN);
        let Some(running) = self.nodes.get_mut(&node).and_then(|node| node.running.as_mut()) else { return };
        for (group, local) in &mut running.replicas {
            let is_cut_off =
                is_isolated && local.applied().configuration.voters().any(|voter| voter != local.replica_id);
            local.feed.isolated_for =
                if is_cut_off { local.feed.isolated_for + tick } else { Duration::ZERO };
            if local.feed.isolated_for > max && !local.feed.watchers.is_empty() {
                let description = format!(
                    "node {node} has been isolated for {max:?}, and still serves a watch of group {group}"
                );
                self.checks.violate(Invariant::IsolatedWatchesEnd, description);
            }
        }
    }
}
