//! Builds the planner's facts from the catalog and from the driver's observations.

use super::{
    DriverPolicy, DriverView,
    group_stats::GroupStats,
    liveness::{Liveness, ObservedNode},
    moves::Moves,
    schedule::PlanClock,
    transfers::Transfers,
};
use crate::planted::planted;
use quorate_catalog::{Group, Node, NodeStatus, Phase};
use quorate_consensus::Configuration;
use quorate_placement::{
    CatalogFacts, ChangeFacts, ClusterFacts, GroupFacts, GroupPhase, LeaderHold, NodeFacts, NodeHealth,
    NodeIntent,
};
use quorate_types::{Member, MemberRole, NodeId, PlacementSettings};
use std::time::Duration;

/// Balancing does not move a new leader for this many rounds, because the former leader may yet report that
/// an operator requested the transfer.
const NEW_LEADER_ROUNDS: u32 = 3;

/// Everything that a driver has observed during its term.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) liveness: Liveness,
    pub(super) stats: GroupStats,
    pub(super) moves: Moves,
    pub(super) transfers: Transfers,
}

impl Observations {
    /// Builds the planner's facts. They stay valid until the earliest deadline recorded in `clock`, unless an
    /// observation or the catalog changes.
    pub(super) fn facts(
        &self,
        driver: NodeId,
        view: &DriverView<'_>,
        policy: &DriverPolicy,
        clock: &mut PlanClock,
    ) -> ClusterFacts {
        let mut settings = view.catalog.placement_settings();
        if planted!(NoBalancingTolerance) {
            (settings.tolerance_percent, settings.cooldown_ms) = (0, 0);
        }
        let groups = view.catalog.groups().map(|group| {
            let mut facts = self.group_facts(group, &settings, policy, clock);
            // A resharding is changing the range's size, so balancing would act on a wrong value.
            facts.is_cooling_down |= view
                .catalog
                .sharded_of(group)
                .is_some_and(|sharded| sharded.resharding_of(group.id).is_some());
            facts
        });
        ClusterFacts {
            settings,
            nodes: view.catalog.nodes().map(|node| self.node_facts(node, &settings)).collect(),
            groups: groups.collect(),
            catalog: catalog_facts(driver, view),
        }
    }

    fn node_facts(&self, node: &Node, settings: &PlacementSettings) -> NodeFacts {
        let unknown = ObservedNode::default();
        let observed = self.liveness.node(node.id).unwrap_or(&unknown);
        let correct =
            |disk| self.moves.correct_disk(node.id, disk, observed.reported_at, settings.disk_evict_percent);
        NodeFacts {
            disk: observed.disk().map(correct),
            can_lead: observed.can_lead(),
            is_warm: observed.is_up_for(settings.warm_up_ms),
            is_settled: observed.is_up_for(settings.settle_ms),
            ..registered_facts(node, observed.health(settings))
        }
    }

    fn group_facts(
        &self,
        group: &Group,
        settings: &PlacementSettings,
        policy: &DriverPolicy,
        clock: &mut PlanClock,
    ) -> GroupFacts {
        let reported = self.stats.group(group.id);
        let leader = reported.and_then(|reported| reported.leader(&self.liveness));
        let (term, leader) = leader.filter(|(_, node)| group.replica_on(*node).is_some()).unzip();
        let (command_load, query_load) = reported.map_or((0, 0), |reported| reported.loads(clock));
        let elected_at = reported.and_then(|reported| reported.elected_at);
        let has_new_leader =
            elected_at.is_some_and(|at| clock.is_before(at + policy.rounds(NEW_LEADER_ROUNDS)));
        let hold = self.transfers.hold(group.id, Duration::from_millis(settings.cooldown_ms), clock);
        let change = group.pending_change.as_ref().filter(|_| !planted!(IgnoreMovesInFlight));
        GroupFacts {
            id: group.id,
            changes: group.membership_changes,
            members: group.members.clone(),
            change: change.map(|change| ChangeFacts {
                wanted: change.desired.clone(),
                leaving: change.leaving.iter().map(|member| member.node).collect(),
                rule: change.driven.map(|driven| driven.rule),
                is_stalled: self.moves.is_stalled(group.id),
            }),
            phase: match group.phase {
                Phase::Active => GroupPhase::Active,
                Phase::Importing(_) => GroupPhase::Importing,
                Phase::Deleted { .. } => GroupPhase::Deleted,
            },
            placement: group.placement.clone(),
            engine_fingerprint: group.required_engine().map(str::to_owned),
            leader: self.transfers.target(group.id, term).filter(|to| self.liveness.is_live(*to)).or(leader),
            leader_hold: if hold == LeaderHold::Free && has_new_leader { LeaderHold::Manual } else { hold },
            outranked: reported
                .map_or_else(Vec::new, |reported| self.outranked(group, &reported.latest.priorities)),
            lagging: self.lagging(group, leader),
            failed_targets: self.moves.failed_targets(group.id, clock),
            is_cooling_down: group.moved_ms > 0
                && clock.is_before_wall(group.moved_ms.saturating_add(settings.cooldown_ms)),
            bytes: reported.map_or(0, |reported| reported.latest.bytes),
            command_load,
            query_load,
        }
    }

    /// Returns the voters whose priority is too low to lead: they would refuse the leadership or transfer it
    /// back.
    fn outranked(&self, group: &Group, priorities: &[(NodeId, u32)]) -> Vec<NodeId> {
        if priorities.is_empty() || planted!(IgnorePriorities) {
            return Vec::new();
        }
        let priority = |voter: NodeId| {
            let explicit = priorities.iter().find(|(node, _)| *node == voter);
            explicit.map_or(Configuration::DEFAULT_PRIORITY, |(_, priority)| *priority)
        };
        let voters =
            group.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.node);
        let highest =
            voters.clone().filter(|voter| self.liveness.is_live(*voter)).map(priority).fold(1, u32::max);
        voters.filter(|voter| priority(*voter) < highest).collect()
    }

    /// Returns the members that are broken, or that the leader's node has no contact with. Raft's own
    /// progress is not used, because it is outdated while a group hibernates.
    fn lagging(&self, group: &Group, leader: Option<NodeId>) -> Vec<NodeId> {
        let observed = leader.and_then(|leader| self.liveness.node(leader));
        let is_unreachable =
            |node| Some(node) != leader && observed.is_some_and(|leader| !leader.has_contact_with(node));
        let lagging = group
            .members
            .iter()
            .filter(|member| group.has_alarm(member.replica) || is_unreachable(member.node));
        lagging.map(|member| member.node).collect()
    }
}

/// Builds a node's facts from the catalog alone. The node counts as up for longer than `warm_up_ms` and
/// `settle_ms`, and its disk usage is unknown.
pub(super) fn registered_facts(node: &Node, health: NodeHealth) -> NodeFacts {
    NodeFacts {
        labels: node.labels(),
        health,
        intent: match (&node.drain, node.status) {
            (Some(drain), _) => NodeIntent::Drain { concurrent_moves_max: drain.concurrent_moves_max },
            (None, NodeStatus::Draining) => NodeIntent::Closed,
            (None, NodeStatus::Active) => NodeIntent::Open,
        },
        engine_fingerprint: node.engine_fingerprint.clone(),
        ..NodeFacts::new(node.id)
    }
}

fn catalog_facts(driver: NodeId, view: &DriverView<'_>) -> CatalogFacts {
    let catalog_members = view.catalog.catalog_members();
    let voter = |member: &Member| member.role.is_voting().then_some(member.node);
    let mut voters: Vec<NodeId> = view.catalog_members.iter().filter_map(voter).collect();
    voters.sort_unstable();
    CatalogFacts {
        wanted: (!catalog_members.voters.is_empty() && catalog_members.voters != voters)
            .then(|| catalog_members.voters.clone()),
        voters,
        changes: catalog_members.changes,
        leader: Some(driver),
        is_pinned: catalog_members.is_pinned,
        lost: catalog_members.lost.clone(),
    }
}
