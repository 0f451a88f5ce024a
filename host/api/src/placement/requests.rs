//! Parses placement requests. The catalog checks the ranges of the values.

use crate::{
    ApiError, PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX,
    validate::{self, invalid, parse},
};
use quorate_catalog::PlacementChange;
use quorate_proto::v1;
use quorate_types::{
    GroupPlacement, GroupPlacementEdit, Label, LabelKey, Labels, NodeId, PlacementMode,
    PlacementSettingsEdit, placement_limits::SPREAD_KEYS_MAX,
};

/// The default number of concurrent moves of a drain.
const DRAIN_CONCURRENCY_DEFAULT: u32 = 4;
/// The default limit on the transfers of a rebalance.
const REBALANCE_TRANSFERS_DEFAULT: usize = 64;

/// The kind of plan that a request asks for.
pub(super) enum Scope {
    Cluster,
    Drain(NodeId),
    Rebalance { tenant: Option<String>, transfers_max: usize },
}

pub(super) fn scope(request: v1::PlanPlacementRequest) -> Result<Scope, ApiError> {
    match (request.drain_node, request.rebalance) {
        (None, None) => Ok(Scope::Cluster),
        (Some(node), None) => Ok(Scope::Drain(NodeId(node))),
        (None, Some(scope)) => Ok(Scope::Rebalance {
            tenant: validate::tenant(&scope.tenant)?.map(str::to_owned),
            transfers_max: match scope.transfers_max {
                0 => REBALANCE_TRANSFERS_DEFAULT,
                max => usize::try_from(max).unwrap_or(usize::MAX),
            },
        }),
        (Some(_), Some(_)) => Err(invalid("rebalance", "cannot be combined with `drain_node`")),
    }
}

pub(super) fn history_count(count: u32) -> Result<usize, ApiError> {
    match usize::try_from(count) {
        Ok(0) => Ok(PAGE_SIZE_DEFAULT),
        Ok(count) if count <= PAGE_SIZE_MAX => Ok(count),
        _ => Err(invalid("count", format!("must be at most {PAGE_SIZE_MAX}, got {count}"))),
    }
}

/// Parses a change of the placement driver's settings or pause. Returns `None` for a request that changes
/// nothing.
pub(super) fn control(request: &v1::SetPlacementRequest) -> Result<Option<PlacementChange>, ApiError> {
    let settings = request.settings.filter(|settings| *settings != v1::PlacementSettings::default());
    Ok(match (settings, request.pause_ms) {
        (None, None) => None,
        (None, Some(0)) => Some(PlacementChange::Resume),
        (None, Some(duration_ms)) => Some(PlacementChange::Pause { duration_ms }),
        (Some(settings), None) => Some(PlacementChange::EditSettings(settings_edit(&settings)?)),
        // Settings and a pause would be two separate catalog changes, of which only one might succeed.
        (Some(_), Some(_)) => return Err(invalid("pause_ms", "cannot be combined with `settings`")),
    })
}

fn settings_edit(settings: &v1::PlacementSettings) -> Result<PlacementSettingsEdit, ApiError> {
    Ok(PlacementSettingsEdit {
        mode: match v1::PlacementMode::try_from(settings.mode) {
            Ok(v1::PlacementMode::Unspecified) => None,
            Ok(v1::PlacementMode::Advise) => Some(PlacementMode::Advise),
            Ok(v1::PlacementMode::Act) => Some(PlacementMode::Act),
            Err(unknown) => return Err(invalid("mode", unknown.to_string())),
        },
        dead_after_ms: settings.dead_after_ms,
        settle_ms: settings.settle_ms,
        warm_up_ms: settings.warm_up_ms,
        cooldown_ms: settings.cooldown_ms,
        moves_max: settings.moves_max,
        moves_per_node_max: settings.moves_per_node_max,
        transfers_per_second_max: settings.transfers_per_second_max,
        disk_fill_percent: settings.disk_fill_percent,
        disk_evict_percent: settings.disk_evict_percent,
        tolerance_percent: settings.tolerance_percent,
    })
}

pub(crate) fn drain(request: &v1::DrainNodeRequest) -> PlacementChange {
    let concurrent_moves_max = if request.at_once == 0 { DRAIN_CONCURRENCY_DEFAULT } else { request.at_once };
    PlacementChange::Drain { node: NodeId(request.node), concurrent_moves_max }
}

/// Parses a change of a node's labels. Returns `None` for a request that changes nothing.
pub(super) fn label_edit(request: &v1::SetNodeLabelsRequest) -> Result<Option<PlacementChange>, ApiError> {
    let set: Result<Vec<_>, _> = request.set.iter().map(|(key, value)| Label::new(key, value)).collect();
    let set = set.and_then(Labels::new).map_err(|error| invalid("set", error.to_string()))?;
    let remove = keys("remove", &request.remove, Labels::COUNT_MAX)?;
    let is_empty = set.is_empty() && remove.is_empty();
    Ok((!is_empty).then_some(PlacementChange::EditLabels { node: NodeId(request.node), set, remove }))
}

/// The preferences of a new group. The runtime pins it if the request names nodes.
pub(crate) fn preferences(request: &v1::CreateGroupRequest) -> Result<GroupPlacement, ApiError> {
    let placement = GroupPlacement {
        spread: spread(request.spread.as_ref())?,
        leader_label: lead(&request.lead)?,
        ..GroupPlacement::default()
    };
    placement.validate().map_err(|error| invalid("spread", error.to_string()))?;
    Ok(placement)
}

pub(super) fn group_edit(request: &v1::SetGroupPlacementRequest) -> Result<GroupPlacementEdit, ApiError> {
    Ok(GroupPlacementEdit {
        spread: spread(request.spread.as_ref())?,
        leader_label: request.lead.as_deref().map(lead).transpose()?,
        is_pinned: request.pinned,
        replicas: request.replicas,
    })
}

fn spread(spread: Option<&v1::Spread>) -> Result<Option<Vec<LabelKey>>, ApiError> {
    spread.map(|spread| keys("spread", &spread.keys, SPREAD_KEYS_MAX)).transpose()
}

fn lead(text: &str) -> Result<Option<Label>, ApiError> {
    (!text.is_empty()).then(|| parse("lead", text)).transpose()
}

/// Parses at most `max` label keys. The limit keeps oversized requests out of the catalog's log.
fn keys(field: &'static str, keys: &[String], max: usize) -> Result<Vec<LabelKey>, ApiError> {
    if keys.len() > max {
        return Err(invalid(field, format!("must have at most {max} keys, got {}", keys.len())));
    }
    keys.iter().map(|key| parse(field, key)).collect()
}
