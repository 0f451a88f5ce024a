//! Checks that moves respect the bounds, pauses and disk limits.
//!
//! The driver and the catalog are checked separately, so that neither hides a bug in the other.

use super::profile::DISK_BYTES;
use crate::{Scenario, checks::Invariant, cluster::Simulation};
use quorate_catalog::{CatalogCommand, CatalogReply, CatalogState, Change, Group, PlacementChange};
use quorate_consensus::EntryBody;
use quorate_types::{
    GroupId, NodeId, PlacementAction, PlacementDecision, PlacementMode, PlacementRule, Position,
};
use std::time::Duration;

/// An incoming state needs this multiple of its size, because of its snapshots.
const DISK_BYTES_PER_STATE_BYTE: u64 = 3;

/// The state of the checks on placement decisions, which follows the catalog's log.
#[derive(Debug, Default)]
pub(super) struct Decisions {
    catalog: CatalogState,
    index: u64,
    /// The last decision that a driver proposed, and when.
    pub(super) last: Option<(Duration, PlacementDecision)>,
}

#[derive(Clone, Copy, Debug)]
struct Move {
    group: GroupId,
    from: NodeId,
    to: NodeId,
}

fn moves_in_flight(catalog: &CatalogState) -> Vec<Move> {
    let move_of = |group: &Group| {
        let driven = group.driven_move()?;
        Some(Move { group: group.id, from: driven.from, to: driven.to })
    };
    catalog.groups().filter_map(move_of).collect()
}

/// Checks one decision of a batch against the catalog before that batch, and updates the moves in flight.
fn check_decision_limits(
    catalog: &CatalogState,
    time_ms: u64,
    moves: &mut Vec<Move>,
    decision: &PlacementDecision,
) -> Result<(), String> {
    let (settings, group) = (catalog.placement_settings(), decision.group);
    if catalog.placement_paused_until(time_ms).is_some() {
        return Err("placement is paused".into());
    }
    let is_requested =
        decision.rule == PlacementRule::Drain || decision.action == PlacementAction::CancelMove;
    if settings.mode == PlacementMode::Advise && !is_requested {
        return Err("the mode is advise".into());
    }
    let changes = if group.is_catalog() {
        Some(catalog.catalog_members().changes)
    } else {
        catalog.group(group).map(|group| group.membership_changes)
    };
    if changes != Some(decision.membership_changes) {
        return Err(format!("the group has had {changes:?} membership changes"));
    }
    match decision.action {
        PlacementAction::Move { from, to } => {
            if moves.len() >= settings.moves_max as usize
                || moves.iter().filter(|other| other.to == to).count() >= settings.moves_per_node_max as usize
                || moves.iter().any(|other| other.group == group)
            {
                return Err(format!("these moves are in flight: {moves:?}"));
            }
            // Replacing a member that is still joining amends an operator's change, which does not count
            // toward the limit on moves.
            if catalog
                .group(group)
                .is_some_and(|group| group.members.iter().any(|member| member.node == from))
            {
                moves.push(Move { group, from, to });
            }
        }
        PlacementAction::CancelMove => moves.retain(|other| other.group != group),
        PlacementAction::TransferLeader { .. } | PlacementAction::SetCatalogVoters(_) => {}
        PlacementAction::AddReplica { .. } | PlacementAction::RemoveReplica { .. } => {
            if catalog.group(group).is_none_or(|group| group.compare_replicas().is_eq()) {
                return Err("the group already has its target number of replicas".into());
            }
        }
        PlacementAction::Split { .. } | PlacementAction::Merge { .. } => {
            if catalog.group(group).and_then(|group| catalog.sharded_of(group)).is_none() {
                return Err("the group is not sharded".into());
            }
        }
    }
    Ok(())
}

impl Simulation {
    /// Checks a driver's decisions against its node's catalog and the reports that it has received.
    pub(super) fn check_proposal(&mut self, id: NodeId, decisions: &[PlacementDecision]) {
        let (catalog, wall_ms) = (self.node_catalog(id), self.clocks(id).wall_ms);
        let mut moves = moves_in_flight(&catalog);
        for decision in decisions {
            self.placement.decisions.last = Some((self.now, decision.clone()));
            self.check_resharding_decision(&catalog, decision);
            let result = check_decision_limits(&catalog, wall_ms, &mut moves, decision);
            if let Err(reason) = result.and_then(|()| self.check_disk(id, &catalog, &moves, decision)) {
                self.checks.violate(
                    Invariant::MovesBounded,
                    format!("node {id} proposes {decision:?}, but {reason}"),
                );
            }
        }
    }

    fn check_disk(
        &mut self,
        id: NodeId,
        catalog: &CatalogState,
        moves: &[Move],
        decision: &PlacementDecision,
    ) -> Result<(), String> {
        let PlacementAction::Move { to, .. } = decision.action else { return Ok(()) };
        let used = self.driver(id).and_then(|local| local.reported_disk_bytes.get(&to).copied());
        let used = used.ok_or("the target has never reported")?;
        let carries_state = |candidate: &&Move| {
            let mut members = catalog.group(candidate.group).into_iter().flat_map(Group::placed_members);
            candidate.to == to
                && members.any(|member| member.node == candidate.from && !member.role.is_witness())
        };
        let incoming: u64 = moves
            .iter()
            .filter(carries_state)
            .map(|candidate| self.placement.profile.workload(candidate.group).bytes)
            .sum();
        let limit = DISK_BYTES * u64::from(catalog.placement_settings().disk_fill_percent) / 100;
        if used + incoming * DISK_BYTES_PER_STATE_BYTE > limit {
            return Err(format!(
                "the target uses {used} of {limit} allowed bytes, and {moves:?} bring {incoming} bytes of state"
            ));
        }
        Ok(())
    }

    /// Checks the decisions that an entry of the catalog accepts, when the first node applies it.
    pub(crate) fn check_decisions(&mut self, body: &EntryBody, index: u64) {
        let EntryBody::Commands { commands, time_ms } = body else { return };
        if self.settings.scenario != Scenario::Placement || index <= self.placement.decisions.index {
            return;
        }
        self.placement.decisions.index = index;
        for (ordinal, command) in (0..).zip(commands) {
            let Some(Ok(command)) = command.bytes().map(CatalogCommand::decode) else { continue };
            let before = self.placement.decisions.catalog.clone();
            let reply = self
                .placement
                .decisions
                .catalog
                .apply(Position { index, ordinal, time_ms: *time_ms }, &command);
            let (
                Change::Placement(PlacementChange::Decide(decisions)),
                Ok(CatalogReply::Decided { accepted }),
            ) = (command.change, reply)
            else {
                continue;
            };
            let mut moves = moves_in_flight(&before);
            for (decision, is_accepted) in decisions.iter().zip(accepted) {
                if !is_accepted {
                    self.coverage.decisions_rejected += 1;
                    continue;
                }
                if let Err(reason) = check_decision_limits(&before, *time_ms, &mut moves, decision) {
                    self.checks.violate(
                        Invariant::MovesBounded,
                        format!("the catalog accepts {decision:?}, but {reason}"),
                    );
                }
                self.check_no_needless_move(decision);
                self.count_decision(decision);
            }
        }
    }

    fn count_decision(&mut self, decision: &PlacementDecision) {
        let coverage = &mut self.coverage;
        *match (&decision.action, decision.rule) {
            (PlacementAction::CancelMove, _) => &mut coverage.moves_cancelled,
            (PlacementAction::SetCatalogVoters(_), _) => &mut coverage.catalog_voter_decisions,
            (_, PlacementRule::LeaderPreference) => &mut coverage.preference_decisions,
            (PlacementAction::TransferLeader { .. }, _) => &mut coverage.balancing_transfers,
            (_, PlacementRule::Repair) => &mut coverage.repair_moves,
            (_, PlacementRule::Drain) => &mut coverage.drain_moves,
            (_, PlacementRule::Disk) => &mut coverage.disk_moves,
            (_, PlacementRule::Spread) => &mut coverage.spread_moves,
            _ => &mut coverage.balancing_moves,
        } += 1;
    }
}
