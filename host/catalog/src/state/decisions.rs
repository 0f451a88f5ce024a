//! Accepts or rejects the placement driver's decisions.
//!
//! The driver may have planned on an outdated state, so everything that the catalog knows is checked again in log
//! order. Node health, disk usage and the transfer rate are known only to the driver.

use super::{
    CatalogState,
    apply::{ChangeResult, truncate_text},
};
use crate::{
    AuditRecord, CatalogError, CatalogReply, DrivenMove, Group, MembersEdit, PlacementRecord, RangeNodes,
    Resharding, ReshardingGoal, ShardedGroup, catalog_group,
    limits::{
        DECISION_REASON_BYTES_MAX, DECISIONS_PER_CHANGE_MAX, DRIVEN_RESHARDINGS_MAX, PLACEMENT_HISTORY_MAX,
    },
};
use quorate_types::{
    GroupName, Level, MemberRole, NodeId, PlacementAction, PlacementDecision, PlacementMode, PlacementRule,
    Position,
};
use std::cmp::Ordering;

impl CatalogState {
    pub(super) fn apply_decisions(
        &mut self,
        decisions: &[PlacementDecision],
        actor: &str,
        position: Position,
    ) -> ChangeResult {
        if decisions.len() > DECISIONS_PER_CHANGE_MAX {
            let cause = format!("a change has at most {DECISIONS_PER_CHANGE_MAX} placement decisions");
            return Err(CatalogError::Malformed { cause });
        }
        let mut accepted = Vec::with_capacity(decisions.len());
        for decision in decisions {
            let executed = self.execute_decision(decision, position.time_ms);
            accepted.push(executed.is_some());
            if let Some((name, action)) = executed {
                self.record_decision(decision, name, &action, actor, position);
            }
        }
        Ok((CatalogReply::Decided { accepted }, None))
    }

    /// Executes a decision, and returns the group's name and a description of the action. Returns `None`, and
    /// changes nothing, if the decision is rejected.
    fn execute_decision(
        &mut self,
        decision: &PlacementDecision,
        time_ms: u64,
    ) -> Option<(GroupName, String)> {
        let is_enabled = self.placement.settings.mode == PlacementMode::Act
            || decision.rule == PlacementRule::Drain
            || decision.action == PlacementAction::CancelMove;
        if !is_enabled || self.placement_paused_until(time_ms).is_some() {
            return None;
        }
        if decision.group.is_catalog() {
            return Some((catalog_group().name, self.set_catalog_voters(decision)?));
        }
        let group = self
            .group(decision.group)
            .filter(|group| group.membership_changes == decision.membership_changes)?
            .clone();
        let action = match decision.action {
            PlacementAction::Move { from, to } => {
                self.start_move(&group, DrivenMove { from, to, rule: decision.rule }, time_ms)
            }
            PlacementAction::CancelMove => self.cancel_move(&group, time_ms),
            PlacementAction::AddReplica { to } => {
                let edit = MembersEdit::Partial {
                    add: vec![(to, MemberRole::Voter)],
                    remove: Vec::new(),
                    promote: Vec::new(),
                };
                self.resize(&group, Ordering::Less, &edit, time_ms)
                    .then(|| format!("add a replica on node {to}"))
            }
            PlacementAction::RemoveReplica { from } => {
                let edit = MembersEdit::Partial { add: Vec::new(), remove: vec![from], promote: Vec::new() };
                self.resize(&group, Ordering::Greater, &edit, time_ms)
                    .then(|| format!("remove the replica on node {from}"))
            }
            PlacementAction::TransferLeader { from, to } => {
                let can_lead =
                    group.members.iter().any(|member| (member.node, member.role) == (to, MemberRole::Voter));
                let is_still_needed =
                    decision.rule != PlacementRule::Drain || self.node(from)?.drain.is_some();
                (can_lead && is_still_needed)
                    .then(|| format!("transfer the leadership from node {from} to node {to}"))
            }
            PlacementAction::SetCatalogVoters(_) => None,
            PlacementAction::Split { generation, ref at, bytes, ref voters, ref witnesses } => {
                let nodes = RangeNodes { voters: voters.clone(), witnesses: witnesses.clone() };
                let goal = at.clone().map_or(ReshardingGoal::Bytes(bytes), ReshardingGoal::At);
                self.start_resharding(&group, generation, &goal, &nodes, time_ms)
            }
            PlacementAction::Merge { generation, target } => {
                self.sharded_of(&group)?
                    .upper_neighbor(group.id)
                    .filter(|above| above.group == target && !above.is_manual)?;
                self.start_resharding(
                    &group,
                    generation,
                    &ReshardingGoal::Merge,
                    &RangeNodes::default(),
                    time_ms,
                )
            }
        }?;
        Some((group.name, action))
    }

    /// Returns how many more groups the driver may start to resize, by adding or removing a replica.
    #[must_use]
    pub fn free_resizing_slots(&self) -> usize {
        let is_resizing =
            |group: &&Group| group.placement.replicas.is_some() && group.driven_move().is_none();
        (self.placement.settings.moves_max as usize)
            .saturating_sub(self.changing_groups().filter(is_resizing).count())
    }

    /// Changes the members of an active group that has no pending change, if it still has too few or too many
    /// replicas. Returns whether it did.
    fn resize(&mut self, group: &Group, expected: Ordering, edit: &MembersEdit, time_ms: u64) -> bool {
        group.compare_replicas() == expected
            && group.pending_change.is_none()
            && group.phase.is_active()
            && self.free_resizing_slots() > 0
            && matches!(self.change_members(&group.name, edit, &[], time_ms), Ok((_, Some(_))))
    }

    /// The driver's splits and merges in flight.
    pub fn driven_reshardings(&self) -> impl Iterator<Item = &Resharding> {
        let all = self.sharded_groups().flat_map(|sharded| &sharded.reshardings);
        all.filter(|resharding| !resharding.is_manual && !resharding.is_stopping)
    }

    /// Returns how many more splits and merges the driver may start in a group. Only the driver knows which
    /// ones are stalled, so from level 17 on it enforces the limit across groups itself.
    #[must_use]
    pub fn free_resharding_slots(&self, sharded: &ShardedGroup) -> usize {
        let counts = |resharding: &&Resharding| {
            self.level() < Level::RELEASE_0_4 || sharded.reshardings.contains(resharding)
        };
        DRIVEN_RESHARDINGS_MAX.saturating_sub(self.driven_reshardings().filter(counts).count())
    }

    fn start_resharding(
        &mut self,
        source: &Group,
        generation: u64,
        goal: &ReshardingGoal,
        nodes: &RangeNodes,
        time_ms: u64,
    ) -> Option<String> {
        let sharded = self.sharded_of(source)?;
        if sharded.policy.is_fixed || self.free_resharding_slots(sharded) == 0 {
            return None;
        }
        self.begin_resharding(source, generation, goal, nodes, false, time_ms).ok()?.1
    }

    fn start_move(&mut self, group: &Group, driven: DrivenMove, time_ms: u64) -> Option<String> {
        let DrivenMove { from, to, rule } = driven;
        let may_move = match rule {
            // Repairs and drains may amend a pending membership change, which could otherwise wait for a dead
            // node indefinitely.
            PlacementRule::Repair | PlacementRule::Drain => {
                group.driven_move().is_none() && !group.phase.awaits_state()
            }
            _ => group.pending_change.is_none() && group.phase.is_active() && !group.placement.is_pinned,
        };
        if !may_move || group.replica_on(to).is_some() || !self.has_move_slot(driven) {
            return None;
        }
        let mut group = self.replace_member(group, from, to, time_ms)?;
        // Replacing a joining replica adds no extra copy to an operator's change. Such a move does not count
        // towards the concurrency limits, so that the change's other dead joining replicas can be replaced
        // too.
        let replaces_member = group.members.iter().any(|member| member.node == from);
        if let Some(change) = group.pending_change.as_mut().filter(|_| replaces_member) {
            change.driven = Some(driven);
        }
        group.moved_ms = time_ms;
        self.put_group(&group);
        Some(format!("move the replica on node {from} to node {to}"))
    }

    /// Whether the concurrency limits allow another move. They apply to all rules equally, and count only the
    /// driver's moves. The planner decides which moves come first.
    fn has_move_slot(&self, new: DrivenMove) -> bool {
        let (mut all, mut incoming, mut outgoing) = (0, 0, 0);
        for other in self.changing_groups().filter_map(Group::driven_move) {
            all += 1;
            incoming += u32::from(other.to == new.to);
            outgoing += u32::from(other.from == new.from);
        }
        let (settings, drain) = (&self.placement.settings, self.node(new.from).and_then(|node| node.drain));
        all < settings.moves_max
            && incoming < settings.moves_per_node_max
            && (new.rule != PlacementRule::Drain
                || drain.is_some_and(|drain| outgoing < drain.concurrent_moves_max))
    }

    /// Reverts the group's move in flight. The reverse change does not count towards the concurrency limits,
    /// because a group without a quorum would never complete it.
    fn cancel_move(&mut self, group: &Group, time_ms: u64) -> Option<String> {
        let DrivenMove { from, to, .. } = group.driven_move()?;
        self.replace_member(group, to, from, time_ms)?;
        Some(format!("cancel the move from node {from} to node {to}"))
    }

    fn replace_member(&mut self, group: &Group, old: NodeId, new: NodeId, time_ms: u64) -> Option<Group> {
        let role = group.desired_members().iter().find(|member| member.node == old)?.role;
        let edit = MembersEdit::Partial { add: vec![(new, role)], remove: vec![old], promote: Vec::new() };
        self.change_members(&group.name, &edit, &[], time_ms).ok().map(|(group, _)| group)
    }

    fn set_catalog_voters(&mut self, decision: &PlacementDecision) -> Option<String> {
        let PlacementAction::SetCatalogVoters(voters) = &decision.action else { return None };
        // The initial voters are not recorded, so any node may be one of them.
        let loses_vote = |node| {
            (self.catalog_members.voters.is_empty() || self.catalog_members.voters.contains(&node))
                && !voters.contains(&node)
        };
        let is_allowed = match decision.rule {
            PlacementRule::Repair => true,
            PlacementRule::Drain => self.nodes().any(|node| node.drain.is_some() && loses_vote(node.id)),
            _ => !self.catalog_members.is_pinned,
        };
        if !is_allowed {
            return None;
        }
        let (_, changed) = self.change_catalog_voters(voters, decision.membership_changes).ok()?;
        let nodes: Vec<String> = self.catalog_members.voters.iter().map(NodeId::to_string).collect();
        changed.map(|_| format!("set the voters to nodes {}", nodes.join(", ")))
    }

    fn record_decision(
        &mut self,
        decision: &PlacementDecision,
        name: GroupName,
        action: &str,
        actor: &str,
        position: Position,
    ) {
        let reason = truncate_text(&decision.reason, DECISION_REASON_BYTES_MAX);
        self.append_audit_record(AuditRecord {
            position,
            actor: format!("placement driver on {actor}"),
            description: format!("group {name}: {action} ({}: {reason})", decision.rule),
            requester: None,
            tenant: if decision.group.is_catalog() { String::new() } else { name.tenant().to_owned() },
        });
        let decision = PlacementDecision { reason, ..decision.clone() };
        let record = PlacementRecord { time_ms: position.time_ms, name, decision };
        self.placement.history.push_bounded(record, PLACEMENT_HISTORY_MAX);
    }
}
