//! Runs a resharder at the leader of each range that has work, in place of the runtime.

use super::calls::{CallOrigin, Payload, RangeEvent, Reply};
use crate::{Bug, cluster::Simulation, random::mix};
use quorate_catalog::CatalogCommand;
use quorate_consensus::Command;
use quorate_node::{
    LeadingReplica,
    resharding::{Facts, MoveRate, Resharder, Step, StepOutcome, has_work},
};
use quorate_replica::RangeOrder;
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// The slice size limits. At these sizes, a slice holds about one to four keys.
const SLICE_BYTES: [u32; 3] = [1, 60, 130];
/// The share of slice parts that are cut in half, so that small slices also arrive in several entries.
const HALVED_PER_MILLE: u64 = 200;

/// A replica that considers itself the leader, in one incarnation of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Leader {
    pub(super) node: NodeId,
    pub(super) incarnation: u64,
    pub(super) group: GroupId,
}

impl Simulation {
    /// Returns the replica's state, or `None` if it may not act as the leader.
    pub(super) fn leading(&mut self, leader: Leader) -> Option<LeadingReplica> {
        let is_alive = self.nodes[&leader.node].incarnation == leader.incarnation;
        let local = self.local_replica(leader.node, leader.group)?;
        local.leading(leader.group).filter(|_| is_alive)
    }

    /// Calls `decide` with the resharder's view of the replica. Returns `None` if the replica no longer
    /// leads.
    fn with_facts<T>(
        &mut self,
        leader: Leader,
        decide: impl FnOnce(&mut Self, &Facts<'_>) -> T,
    ) -> Option<T> {
        let (node, state) = (leader.node, self.leading(leader)?);
        let (catalog, wall_ms) = (self.node_catalog(node), self.clocks(node).wall_ms);
        let slice_bytes = SLICE_BYTES[(mix(&[self.plan.seed, node.0]) % 3) as usize];
        let is_throttled = self.local_replica(node, leader.group)?.limiter.throttle().is_active();
        let move_rate = MoveRate { slice_bytes, time_percent: if is_throttled { 100 } else { 80 } };
        Some(decide(self, &Facts::new(&catalog, &state, wall_ms, move_rate)))
    }

    pub(super) fn start_resharders(&mut self) {
        let leaders = self.nodes.values().flat_map(|node| {
            let led = node
                .running
                .iter()
                .flat_map(|running| &running.replicas)
                .filter(|(_, local)| local.is_leader());
            led.map(|(&group, _)| Leader { node: node.id, incarnation: node.incarnation, group })
        });
        for leader in
            leaders.filter(|leader| !self.ranges.resharders.contains_key(leader)).collect::<Vec<_>>()
        {
            if self.with_facts(leader, |_, facts| has_work(facts)) == Some(true) {
                self.ranges.resharders.insert(leader, Resharder::default());
                self.step_resharder(leader);
            }
        }
    }

    pub(super) fn step_resharder(&mut self, leader: Leader) {
        if self.now < self.ranges.resharders_stalled_until {
            return self
                .push_range_event(self.ranges.resharders_stalled_until - self.now, RangeEvent::Step(leader));
        }
        let now = self.clocks(leader.node).monotonic;
        let step = self.with_facts(leader, |this, facts| {
            this.ranges.resharders.entry(leader).or_default().next(now, facts)
        });
        if self.trace.keeps_lines() {
            self.trace.log(format_args!("    resharder {leader:?}: {step:?}"));
        }
        let (group, payload) = match step.unwrap_or(Step::Done) {
            Step::Done => return drop(self.ranges.resharders.remove(&leader)),
            Step::Wait(delay) => {
                return self.push_range_event(delay + Duration::from_millis(1), RangeEvent::Step(leader));
            }
            Step::Refresh => {
                return self.start_range_call(
                    CallOrigin::CatalogBarrier(leader),
                    Some(leader.node),
                    GroupId::CATALOG,
                    Payload::Barrier,
                );
            }
            // The step is skipped, because no invariant depends on the inherited settings.
            Step::Inherit(_) => {
                self.ranges.resharders.entry(leader).or_default().record_outcome(now, StepOutcome::Done);
                return self.push_range_event(Duration::from_millis(1), RangeEvent::Step(leader));
            }
            Step::Change(change) => {
                let command = CatalogCommand { actor: "resharder".into(), change, requester: None };
                (GroupId::CATALOG, Payload::Command(Command::new(command.encode())))
            }
            Step::Call { group, order: Some(RangeOrder::Adopt(mut part)) } => {
                // The bugs that change a slice's data need it in one part.
                let stays_whole =
                    self.settings.bug.is_some_and(|bug| bug == Bug::AdoptTwice || self.has_messages());
                if self.ranges.random.chance(HALVED_PER_MILLE) && !stays_whole {
                    part.data.truncate(part.data.len().div_ceil(2));
                }
                (group, Payload::Order(RangeOrder::Adopt(part)))
            }
            Step::Call { group, order } => (group, order.map_or(Payload::Barrier, Payload::Order)),
        };
        let node = if group == leader.group { Some(leader.node) } else { self.leader_of(group) };
        let node = node.filter(|node| *node == leader.node || self.can_deliver(leader.node, *node));
        self.start_range_call(CallOrigin::Resharder(leader), node, group, payload);
    }

    pub(super) fn handle_resharder_reply(&mut self, leader: Leader, reply: Reply) {
        let outcome = match reply {
            Reply::State(Some(range)) => StepOutcome::Range(range),
            Reply::Outcome(_) => StepOutcome::Done,
            Reply::State(None) | Reply::Failed => StepOutcome::Failed,
        };
        let now = self.clocks(leader.node).monotonic;
        self.ranges.resharders.entry(leader).or_default().record_outcome(now, outcome);
        self.step_resharder(leader);
    }
}
