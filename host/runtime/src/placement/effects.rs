//! Executes the driver's effects.

use super::Placement;
use crate::Deadline;
use quorate_catalog::{CatalogReply, Change, PlacementChange, catalog_group};
use quorate_node::placement::{DriverEffect, DriverInput};
use quorate_placement::NodeHealth;
use quorate_types::{NodeId, NodeReport, PlacementAction, PlacementDecision, Survey};
use std::{sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::timeout};

const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts an effect of the driver of `term`. Its result, if it has one, arrives through `calls`.
pub(super) fn execute(
    placement: &Arc<Placement>,
    term: u64,
    effect: DriverEffect,
    calls: &mut JoinSet<DriverInput>,
) {
    let placement = placement.clone();
    match effect {
        DriverEffect::Survey { node, survey } => {
            calls.spawn(async move {
                DriverInput::Reported { node, report: survey_node(&placement, node, survey).await }
            });
        }
        DriverEffect::Decide(decisions) => {
            calls.spawn(async move {
                DriverInput::Decided { accepted: propose(&placement, term, decisions).await }
            });
        }
        DriverEffect::HealthChanged { node, health } => match health {
            NodeHealth::Live => tracing::info!(%node, "node is reporting to the placement driver"),
            NodeHealth::Silent => tracing::info!(%node, "node is not reporting to the placement driver"),
            NodeHealth::Dead => {
                tracing::warn!(%node, "node is considered dead; see `quorate placement plan`");
            }
        },
    }
}

async fn survey_node(placement: &Placement, node: NodeId, survey: Survey) -> Option<NodeReport> {
    let cluster = &placement.cluster;
    if node == cluster.node() {
        return timeout(SURVEY_TIMEOUT, placement.reports.clone().respond(survey)).await.ok().flatten();
    }
    let report = cluster.peers.survey(node, &survey, SURVEY_TIMEOUT).await;
    report.inspect_err(|error| tracing::debug!(%node, %error, "placement survey failed")).ok()
}

async fn propose(placement: &Placement, term: u64, decisions: Vec<PlacementDecision>) -> Option<Vec<bool>> {
    // The node may have lost and regained the leadership while the driver planned.
    if placement.leading_term() != Some(term) {
        return None;
    }
    let change = Change::Placement(PlacementChange::Decide(decisions.clone()));
    let reply = placement.catalog.change_as_leader(change, Deadline::after(PROPOSAL_TIMEOUT)).await;
    let reply = reply.inspect_err(|error| tracing::warn!(%error, "failed to commit placement decisions"));
    let Ok(CatalogReply::Decided { accepted: verdicts }) = reply else { return None };
    for (decision, is_accepted) in decisions.iter().zip(&verdicts) {
        placement.stats().record_decision(decision, *is_accepted);
        if *is_accepted {
            log_accepted(placement, decision);
        } else {
            tracing::debug!(?decision, "the catalog rejected a placement decision");
        }
    }
    Some(verdicts)
}

fn log_accepted(
    placement: &Placement,
    PlacementDecision { group, action, rule, reason, .. }: &PlacementDecision,
) {
    let group = match placement.cluster.catalog_state().group(*group) {
        Some(group) => group.name.to_string(),
        None if group.is_catalog() => catalog_group().name.to_string(),
        None => group.to_string(),
    };
    match action {
        PlacementAction::Move { from, to } => {
            tracing::info!(%group, %from, %to, %rule, reason, "moving a replica");
        }
        PlacementAction::AddReplica { to } => tracing::info!(%group, %to, %rule, reason, "adding a replica"),
        PlacementAction::RemoveReplica { from } => {
            tracing::info!(%group, %from, %rule, reason, "removing a replica");
        }
        PlacementAction::Split { .. } => tracing::info!(%group, %rule, reason, "splitting a range"),
        PlacementAction::Merge { .. } => tracing::info!(%group, %rule, reason, "merging a range"),
        PlacementAction::CancelMove => tracing::warn!(%group, %rule, reason, "cancelling a replica move"),
        PlacementAction::TransferLeader { from, to } => {
            tracing::info!(%group, %from, %to, %rule, reason, "transferring leadership");
        }
        PlacementAction::SetCatalogVoters(voters) => {
            let voters: Vec<u64> = voters.iter().map(|node| node.0).collect();
            tracing::info!(?voters, %rule, reason, "changing the catalog's voters");
        }
    }
}
