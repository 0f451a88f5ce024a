//! Protobuf conversions for the placement driver's changes and records.

use super::{malformed, nodes, parse, wire_nodes};
use crate::{CatalogError, DrivenMove, PlacementChange, PlacementRecord};
use quorate_proto::catalog::v1::{self, change_placement::Change as Wire, placement_decision::Action};
use quorate_types::{
    GroupId, GroupPlacement, GroupPlacementEdit, Label, LabelKey, NodeId, PlacementAction, PlacementDecision,
    PlacementMode, PlacementRule, PlacementSettings, PlacementSettingsEdit,
};

pub(super) fn mode(acts: bool) -> PlacementMode {
    if acts { PlacementMode::Act } else { PlacementMode::Advise }
}

fn rule(name: &str) -> Result<PlacementRule, CatalogError> {
    let known = PlacementRule::ALL.into_iter().find(|rule| rule.name() == name);
    known.ok_or_else(|| malformed("the placement rule is unknown"))
}

fn wire_keys(keys: &[LabelKey]) -> v1::LabelKeys {
    v1::LabelKeys { keys: keys.iter().map(LabelKey::to_string).collect() }
}

fn keys(wire: &v1::LabelKeys) -> Result<Vec<LabelKey>, CatalogError> {
    wire.keys.iter().map(|key| parse(key)).collect()
}

fn wire_leader_label(leader_label: Option<&Label>) -> String {
    leader_label.map_or_default(Label::to_string)
}

fn leader_label(text: &str) -> Result<Option<Label>, CatalogError> {
    (!text.is_empty()).then(|| parse(text)).transpose()
}

/// Returns `None` for the defaults, so that the encoding matches that of earlier releases.
pub(super) fn wire_preferences(placement: &GroupPlacement) -> Option<v1::GroupPlacement> {
    (*placement != GroupPlacement::default()).then(|| v1::GroupPlacement {
        spread: placement.spread.as_deref().map(wire_keys),
        lead: wire_leader_label(placement.leader_label.as_ref()),
        is_pinned: placement.is_pinned,
        replicas: placement.replicas,
    })
}

pub(super) fn preferences(wire: Option<v1::GroupPlacement>) -> Result<GroupPlacement, CatalogError> {
    let wire = wire.unwrap_or_default();
    Ok(GroupPlacement {
        spread: wire.spread.as_ref().map(keys).transpose()?,
        leader_label: leader_label(&wire.lead)?,
        is_pinned: wire.is_pinned,
        replicas: wire.replicas,
    })
}

pub(crate) fn wire_settings(edit: PlacementSettingsEdit) -> v1::PlacementSettings {
    v1::PlacementSettings {
        acts: edit.mode.map(|mode| mode == PlacementMode::Act),
        dead_after_ms: edit.dead_after_ms,
        settle_ms: edit.settle_ms,
        warm_up_ms: edit.warm_up_ms,
        cooldown_ms: edit.cooldown_ms,
        moves_max: edit.moves_max,
        moves_per_node_max: edit.moves_per_node_max,
        transfers_per_second_max: edit.transfers_per_second_max,
        disk_fill_percent: edit.disk_fill_percent,
        disk_evict_percent: edit.disk_evict_percent,
        tolerance_percent: edit.tolerance_percent,
    }
}

fn settings_edit(wire: v1::PlacementSettings) -> PlacementSettingsEdit {
    PlacementSettingsEdit {
        mode: wire.acts.map(mode),
        dead_after_ms: wire.dead_after_ms,
        settle_ms: wire.settle_ms,
        warm_up_ms: wire.warm_up_ms,
        cooldown_ms: wire.cooldown_ms,
        moves_max: wire.moves_max,
        moves_per_node_max: wire.moves_per_node_max,
        transfers_per_second_max: wire.transfers_per_second_max,
        disk_fill_percent: wire.disk_fill_percent,
        disk_evict_percent: wire.disk_evict_percent,
        tolerance_percent: wire.tolerance_percent,
    }
}

pub(crate) fn settings(wire: Option<v1::PlacementSettings>) -> Result<PlacementSettings, CatalogError> {
    settings_edit(wire.unwrap_or_default()).applied_to(PlacementSettings::default()).map_err(malformed)
}

fn wire_decision(decision: &PlacementDecision) -> v1::PlacementDecision {
    let action = match &decision.action {
        PlacementAction::Move { from, to } => Action::MoveReplica(v1::NodePair { from: from.0, to: to.0 }),
        PlacementAction::CancelMove => Action::CancelMove(true),
        PlacementAction::AddReplica { to } => Action::AddReplica(to.0),
        PlacementAction::RemoveReplica { from } => Action::RemoveReplica(from.0),
        PlacementAction::Split { generation, at, bytes, voters, witnesses } => {
            Action::Split(v1::SplitDecision {
                generation: *generation,
                at: at.clone(),
                bytes: *bytes,
                voters: wire_nodes(voters),
                witnesses: wire_nodes(witnesses),
            })
        }
        PlacementAction::Merge { generation, target } => {
            Action::Merge(v1::MergeDecision { generation: *generation, target: target.0 })
        }
        PlacementAction::TransferLeader { from, to } => {
            Action::TransferLeader(v1::NodePair { from: from.0, to: to.0 })
        }
        PlacementAction::SetCatalogVoters(voters) => {
            Action::SetCatalogVoters(v1::NodeList { nodes: wire_nodes(voters) })
        }
    };
    v1::PlacementDecision {
        group: decision.group.0,
        changes: decision.membership_changes,
        rule: decision.rule.to_string(),
        reason: decision.reason.clone(),
        action: Some(action),
    }
}

fn decision(wire: v1::PlacementDecision) -> Result<PlacementDecision, CatalogError> {
    let action = match wire.action.ok_or_else(|| malformed("a placement decision has no action"))? {
        Action::MoveReplica(pair) => PlacementAction::Move { from: NodeId(pair.from), to: NodeId(pair.to) },
        Action::CancelMove(_) => PlacementAction::CancelMove,
        Action::AddReplica(to) => PlacementAction::AddReplica { to: NodeId(to) },
        Action::RemoveReplica(from) => PlacementAction::RemoveReplica { from: NodeId(from) },
        Action::Split(v1::SplitDecision { generation, at, bytes, voters, witnesses }) => {
            PlacementAction::Split {
                generation,
                at,
                bytes,
                voters: nodes(voters),
                witnesses: nodes(witnesses),
            }
        }
        Action::Merge(v1::MergeDecision { generation, target }) => {
            PlacementAction::Merge { generation, target: GroupId(target) }
        }
        Action::TransferLeader(pair) => {
            PlacementAction::TransferLeader { from: NodeId(pair.from), to: NodeId(pair.to) }
        }
        Action::SetCatalogVoters(voters) => PlacementAction::SetCatalogVoters(nodes(voters.nodes)),
    };
    Ok(PlacementDecision {
        group: GroupId(wire.group),
        membership_changes: wire.changes,
        action,
        rule: rule(&wire.rule)?,
        reason: wire.reason,
    })
}

impl From<DrivenMove> for v1::DrivenMove {
    fn from(driven: DrivenMove) -> Self {
        Self { from: driven.from.0, to: driven.to.0, rule: driven.rule.to_string() }
    }
}

impl TryFrom<&v1::DrivenMove> for DrivenMove {
    type Error = CatalogError;

    fn try_from(driven: &v1::DrivenMove) -> Result<Self, CatalogError> {
        Ok(Self { from: NodeId(driven.from), to: NodeId(driven.to), rule: rule(&driven.rule)? })
    }
}

impl From<&PlacementRecord> for v1::PlacementRecord {
    fn from(record: &PlacementRecord) -> Self {
        Self {
            time_ms: record.time_ms,
            name: record.name.to_string(),
            decision: Some(wire_decision(&record.decision)),
        }
    }
}

impl TryFrom<v1::PlacementRecord> for PlacementRecord {
    type Error = CatalogError;

    fn try_from(record: v1::PlacementRecord) -> Result<Self, CatalogError> {
        Ok(Self {
            time_ms: record.time_ms,
            name: parse(&record.name)?,
            decision: decision(record.decision.unwrap_or_default())?,
        })
    }
}

impl From<&PlacementChange> for v1::ChangePlacement {
    fn from(change: &PlacementChange) -> Self {
        let change = match change {
            PlacementChange::ConfigureLabels { node, labels } => {
                Wire::ConfigureLabels(v1::ConfigureLabels { node: node.0, labels: labels.to_string() })
            }
            PlacementChange::EditLabels { node, set, remove } => Wire::EditLabels(v1::EditLabels {
                node: node.0,
                set: set.to_string(),
                remove: Some(wire_keys(remove)),
            }),
            PlacementChange::EditSettings(edit) => Wire::EditSettings(wire_settings(*edit)),
            PlacementChange::Pause { duration_ms } => Wire::PauseMs(*duration_ms),
            PlacementChange::Resume => Wire::Resume(true),
            PlacementChange::EditGroup { name, edit } => Wire::EditGroup(v1::EditGroupPlacement {
                name: name.to_string(),
                spread: edit.spread.as_deref().map(wire_keys),
                lead: edit.leader_label.as_ref().map(|leader_label| wire_leader_label(leader_label.as_ref())),
                is_pinned: edit.is_pinned,
                replicas: edit.replicas,
            }),
            PlacementChange::Drain { node, concurrent_moves_max } => {
                Wire::Drain(v1::DrainNode { node: node.0, at_once: *concurrent_moves_max })
            }
            PlacementChange::GrowCatalogVoters { voters, changes } => {
                Wire::GrowOwnVoters(v1::ChangeOwnVoters { voters: wire_nodes(voters), changes: *changes })
            }
            PlacementChange::Decide(decisions) => {
                Wire::Decide(v1::Decide { decisions: decisions.iter().map(wire_decision).collect() })
            }
        };
        Self { change: Some(change) }
    }
}

impl TryFrom<v1::ChangePlacement> for PlacementChange {
    type Error = CatalogError;

    fn try_from(change: v1::ChangePlacement) -> Result<Self, CatalogError> {
        Ok(match change.change.ok_or_else(|| malformed("the change is empty"))? {
            Wire::ConfigureLabels(wire) => {
                Self::ConfigureLabels { node: NodeId(wire.node), labels: parse(&wire.labels)? }
            }
            Wire::EditLabels(wire) => Self::EditLabels {
                node: NodeId(wire.node),
                set: parse(&wire.set)?,
                remove: keys(&wire.remove.unwrap_or_default())?,
            },
            Wire::EditSettings(wire) => Self::EditSettings(settings_edit(wire)),
            Wire::PauseMs(duration_ms) => Self::Pause { duration_ms },
            Wire::Resume(_) => Self::Resume,
            Wire::EditGroup(wire) => Self::EditGroup {
                name: parse(&wire.name)?,
                edit: GroupPlacementEdit {
                    spread: wire.spread.as_ref().map(keys).transpose()?,
                    leader_label: wire.lead.as_deref().map(leader_label).transpose()?,
                    is_pinned: wire.is_pinned,
                    replicas: wire.replicas,
                },
            },
            Wire::Drain(wire) => Self::Drain { node: NodeId(wire.node), concurrent_moves_max: wire.at_once },
            Wire::GrowOwnVoters(wire) => {
                Self::GrowCatalogVoters { voters: nodes(wire.voters), changes: wire.changes }
            }
            Wire::Decide(wire) => {
                Self::Decide(wire.decisions.into_iter().map(decision).collect::<Result<_, _>>()?)
            }
        })
    }
}
