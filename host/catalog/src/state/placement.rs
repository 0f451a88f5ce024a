//! Applies changes to the placement driver's inputs: settings, pauses, labels, drains and preferences.

use super::{CatalogState, apply::ChangeResult, journal::Journal, members::check_voters};
use crate::{
    CatalogError, CatalogReply, Drain, Group, MembersEdit, Node, NodeStatus, PlacementChange,
    PlacementRecord, catalog_group,
};
use quorate_types::{
    GroupName, GroupPlacementEdit, LabelKey, Labels, Level, MemberRole, NodeId, PlacementMode,
    PlacementSettings, PlacementSettingsEdit, Position,
    placement_limits::{DRAIN_CONCURRENCY, PAUSE_MS, check},
};
use std::{fmt::Display, mem, sync::Arc};

/// The driver's cluster-wide state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PlacementState {
    pub(super) settings: PlacementSettings,
    pub(super) paused_until_ms: u64,
    pub(super) history: Journal<PlacementRecord>,
}

pub(super) fn invalid_placement(cause: impl Display) -> CatalogError {
    CatalogError::InvalidPlacement { cause: cause.to_string() }
}

impl CatalogState {
    /// The driver's settings. Below [`Level::PLACEMENT`], these are the defaults.
    #[must_use]
    pub fn placement_settings(&self) -> PlacementSettings {
        self.placement.settings
    }

    /// The end of the pause, if the driver is paused at `now_ms`. Both are in milliseconds since the Unix epoch.
    #[must_use]
    pub fn placement_paused_until(&self, now_ms: u64) -> Option<u64> {
        (now_ms < self.placement.paused_until_ms).then_some(self.placement.paused_until_ms)
    }

    /// The most recent accepted decisions, the oldest first.
    pub fn placement_history(&self) -> impl DoubleEndedIterator<Item = &PlacementRecord> {
        self.placement.history.iter()
    }

    /// Whether the cluster's level enables placement. Until it does, every command must have the same effect
    /// as in releases without a placement driver.
    pub(super) fn is_placement_enabled(&self) -> bool {
        self.level >= Level::PLACEMENT
    }

    pub(super) fn start_placement(&mut self, mode: PlacementMode) {
        self.placement.settings.mode = mode;
        // Earlier releases did not record who changed the voters, so assume that an operator did.
        self.set_catalog_pinned(self.catalog_members.changes > 0);
    }

    pub(super) fn change_placement(
        &mut self,
        change: &PlacementChange,
        actor: &str,
        position: Position,
    ) -> ChangeResult {
        if !self.is_placement_enabled() {
            return Err(CatalogError::Malformed { cause: "placement requires a finalized cluster".into() });
        }
        match change {
            PlacementChange::ConfigureLabels { node, labels } => {
                let audit_text = format!("configured labels of node {node} set to [{labels}]");
                Ok(self.put_node(
                    Node { configured_labels: labels.clone(), ..self.require_node(*node)?.clone() },
                    audit_text,
                ))
            }
            PlacementChange::EditLabels { node, set, remove } => self.edit_labels(*node, set, remove),
            PlacementChange::EditSettings(edit) => self.edit_placement_settings(*edit),
            PlacementChange::Pause { duration_ms } => {
                check("pause_ms", *duration_ms, &PAUSE_MS).map_err(invalid_placement)?;
                self.placement.paused_until_ms = position.time_ms.saturating_add(*duration_ms);
                Ok((CatalogReply::Acknowledged, Some(format!("placement paused for {duration_ms} ms"))))
            }
            PlacementChange::Resume => {
                let was_paused = mem::take(&mut self.placement.paused_until_ms) > position.time_ms;
                Ok((CatalogReply::Acknowledged, was_paused.then(|| "placement resumed".to_owned())))
            }
            PlacementChange::EditGroup { name, edit } if *name == catalog_group().name => {
                self.edit_catalog_placement(edit)
            }
            PlacementChange::EditGroup { name, edit } => self.edit_group_placement(name, edit),
            PlacementChange::Drain { node, concurrent_moves_max } => {
                self.request_drain(*node, *concurrent_moves_max)
            }
            PlacementChange::GrowCatalogVoters { voters, changes } => {
                self.change_catalog_voters(voters, *changes)
            }
            PlacementChange::Decide(decisions) => self.apply_decisions(decisions, actor, position),
        }
    }

    fn edit_labels(&mut self, id: NodeId, set: &Labels, remove: &[LabelKey]) -> ChangeResult {
        let node = self.require_node(id)?;
        for key in remove.iter().map(LabelKey::as_str) {
            if set.get(key).is_some() {
                return Err(invalid_placement(format_args!("label {key} is both set and removed")));
            }
            if node.assigned_labels.get(key).is_none() && node.configured_labels.get(key).is_some() {
                return Err(invalid_placement(format_args!(
                    "label {key} comes from the configuration of node {id}, and can only be removed there"
                )));
            }
        }
        let merged = node.assigned_labels.overridden_by(set);
        let remaining = merged.iter().filter(|label| !remove.contains(&label.key));
        let node = Node {
            assigned_labels: Labels::new(remaining.cloned()).map_err(invalid_placement)?,
            ..node.clone()
        };
        let audit_text = format!("labels of node {id} set to [{}]", node.labels());
        Ok(self.put_node(node, audit_text))
    }

    fn request_drain(&mut self, id: NodeId, concurrent_moves_max: u32) -> ChangeResult {
        check("at_once", concurrent_moves_max.into(), &DRAIN_CONCURRENCY).map_err(invalid_placement)?;
        let node = Node {
            status: NodeStatus::Draining,
            drain: Some(Drain { concurrent_moves_max }),
            ..self.require_node(id)?.clone()
        };
        Ok(self.put_node(node, format!("drain of node {id} requested, {concurrent_moves_max} at once")))
    }

    fn edit_placement_settings(&mut self, edit: PlacementSettingsEdit) -> ChangeResult {
        let after = edit.applied_to(self.placement.settings).map_err(invalid_placement)?;
        let before = mem::replace(&mut self.placement.settings, after);
        Ok((
            CatalogReply::Acknowledged,
            (after != before).then(|| format!("placement settings changed: {edit}")),
        ))
    }

    fn edit_group_placement(&mut self, name: &GroupName, edit: &GroupPlacementEdit) -> ChangeResult {
        let (group, is_changed) = self.edit_with_ranges(name, |group| {
            if let Some(replicas) = edit.replicas {
                check_voters(replicas as usize, group.desired_nodes(MemberRole::Witness).count())?;
            }
            Ok(Group {
                placement: edit.applied_to(&group.placement).map_err(invalid_placement)?,
                ..group.clone()
            })
        })?;
        let audit_text = is_changed.then(|| format!("placement of group {name} changed: {edit}"));
        Ok((CatalogReply::Group(group), audit_text))
    }

    fn edit_catalog_placement(&mut self, edit: &GroupPlacementEdit) -> ChangeResult {
        if edit.spread.is_some() || edit.leader_label.is_some() {
            return Err(invalid_placement(
                "the catalog takes no spread or leader preference; it can only be pinned or unpinned",
            ));
        }
        if edit.replicas.is_some() {
            return Err(invalid_placement("the catalog's number of voters follows the size of the cluster"));
        }
        let is_changed = edit.is_pinned.is_some_and(|is_pinned| self.set_catalog_pinned(is_pinned));
        let audit_text = is_changed.then(|| format!("placement of the catalog changed: {edit}"));
        Ok((CatalogReply::CatalogMembers(self.catalog_members().clone()), audit_text))
    }

    /// Returns whether the pin changed.
    fn set_catalog_pinned(&mut self, is_pinned: bool) -> bool {
        mem::replace(&mut Arc::make_mut(&mut self.catalog_members).is_pinned, is_pinned) != is_pinned
    }

    /// An operator's membership change pins the group, so that the driver does not undo it.
    pub(super) fn change_members_manually(
        &mut self,
        name: &GroupName,
        edit: &MembersEdit,
        time_ms: u64,
    ) -> ChangeResult {
        self.check_has_state(name)?;
        let voters = self.require_group_named(name)?.desired_nodes(MemberRole::Voter).count();
        let (mut group, mut audit_text) = self.change_members(name, edit, &[], time_ms)?;
        if matches!(edit, MembersEdit::Full(_))
            && !group.placement.is_pinned
            && self.level >= Level::RELEASE_0_4
        {
            audit_text.get_or_insert_with(|| format!("group {name} pinned to its nodes"));
        }
        if audit_text.is_some() && self.is_placement_enabled() {
            group.placement.is_pinned = true;
            if group.compare_replicas().is_ne() && group.desired_nodes(MemberRole::Voter).count() != voters {
                group.placement.replicas = None;
            }
            self.put_group(&group);
        }
        Ok((CatalogReply::Group(group), audit_text))
    }

    /// An operator's change pins the catalog's voters, so that the driver does not undo it.
    pub(super) fn change_catalog_voters_manually(&mut self, voters: &[NodeId], changes: u64) -> ChangeResult {
        let (_, audit_text) = self.change_catalog_voters(voters, changes)?;
        if audit_text.is_some() && self.is_placement_enabled() {
            self.set_catalog_pinned(true);
        }
        Ok((CatalogReply::CatalogMembers(self.catalog_members().clone()), audit_text))
    }
}
