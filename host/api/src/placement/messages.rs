//! Converts the catalog's placement records to messages.

use quorate_catalog::CatalogState;
use quorate_proto::v1;
use quorate_runtime::placement::Problem;
use quorate_types::{
    GroupId, GroupName, GroupPlacement, Labels, PlacementAction, PlacementDecision, PlacementMode,
};
use std::{collections::HashMap, fmt::Display, time::UNIX_EPOCH};

pub(crate) fn status(catalog: &CatalogState) -> v1::PlacementStatus {
    let settings = catalog.placement_settings();
    let mode = match settings.mode {
        PlacementMode::Advise => v1::PlacementMode::Advise,
        PlacementMode::Act => v1::PlacementMode::Act,
    };
    let now_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    v1::PlacementStatus {
        settings: Some(v1::PlacementSettings {
            mode: mode.into(),
            dead_after_ms: Some(settings.dead_after_ms),
            settle_ms: Some(settings.settle_ms),
            warm_up_ms: Some(settings.warm_up_ms),
            cooldown_ms: Some(settings.cooldown_ms),
            moves_max: Some(settings.moves_max),
            moves_per_node_max: Some(settings.moves_per_node_max),
            transfers_per_second_max: Some(settings.transfers_per_second_max),
            disk_fill_percent: Some(settings.disk_fill_percent),
            disk_evict_percent: Some(settings.disk_evict_percent),
            tolerance_percent: Some(settings.tolerance_percent),
        }),
        paused_until_ms: catalog.placement_paused_until(now_ms).unwrap_or_default(),
    }
}

pub(crate) fn labels(labels: &Labels) -> HashMap<String, String> {
    labels.iter().map(|label| (label.key.to_string(), label.value.to_string())).collect()
}

pub(crate) fn preferences(placement: &GroupPlacement) -> v1::GroupPlacement {
    let spread = placement.spread.as_ref();
    v1::GroupPlacement {
        spread: spread.map(|keys| v1::Spread { keys: keys.iter().map(ToString::to_string).collect() }),
        lead: placement.leader_label.as_ref().map_or_default(ToString::to_string),
        pinned: placement.is_pinned,
        replicas: placement.replicas.unwrap_or_default(),
    }
}

pub(super) fn note(name: &str, text: &impl Display) -> v1::PlacementNote {
    v1::PlacementNote { name: name.to_owned(), text: text.to_string() }
}

pub(crate) fn problems(problems: &[Problem]) -> Vec<v1::PlacementNote> {
    problems.iter().map(|problem| note(problem.name(), problem)).collect()
}

pub(super) fn decision(decision: &PlacementDecision, group: String) -> v1::PlacementDecision {
    use v1::PlacementAction as Action;
    let (action, from_node, to_node, voters) = match &decision.action {
        PlacementAction::Move { from, to } => (Action::Move, from.0, to.0, Vec::new()),
        PlacementAction::Split { voters, .. } => {
            (Action::Split, 0, 0, voters.iter().map(|node| node.0).collect())
        }
        PlacementAction::Merge { .. } => (Action::Merge, 0, 0, Vec::new()),
        PlacementAction::AddReplica { to } => (Action::AddReplica, 0, to.0, Vec::new()),
        PlacementAction::RemoveReplica { from } => (Action::RemoveReplica, from.0, 0, Vec::new()),
        PlacementAction::CancelMove => (Action::CancelMove, 0, 0, Vec::new()),
        PlacementAction::TransferLeader { from, to } => (Action::TransferLeader, from.0, to.0, Vec::new()),
        PlacementAction::SetCatalogVoters(voters) => {
            (Action::SetCatalogVoters, 0, 0, voters.iter().map(|node| node.0).collect())
        }
    };
    let (action, rule, reason) = (action.into(), decision.rule.to_string(), decision.reason.clone());
    v1::PlacementDecision { group, action, from_node, to_node, voters, rule, reason, time_ms: 0 }
}

/// The last `count` decisions, oldest first.
pub(super) fn history(
    catalog: &CatalogState,
    group: Option<&(GroupId, GroupName)>,
    count: usize,
) -> Vec<v1::PlacementDecision> {
    let records = catalog.placement_history().filter(|record| {
        group.is_none_or(|(id, name)| match catalog.sharded_named(name) {
            // Ranges with lower IDs belonged to an earlier group of that name.
            Some(_) => record.decision.group >= *id && record.name.logical() == name.logical(),
            None => record.decision.group == *id,
        })
    });
    let newest = records.rev().take(count).map(|record| v1::PlacementDecision {
        time_ms: record.time_ms,
        ..decision(&record.decision, record.name.to_string())
    });
    let mut decisions: Vec<_> = newest.collect();
    decisions.reverse();
    decisions
}
