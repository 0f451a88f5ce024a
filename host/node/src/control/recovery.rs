//! Groups that have lost a majority of their voters for good, and go on with those that are left because an
//! operator says so.
//!
//! Raft does it, by what the survivors have. The catalog learns of it from whoever leads the group then, so
//! that a crash in between leaves nothing undone: no member is added or removed before the catalog knows.

use super::{ChangeId, LeadingReplica, Look, View};
use crate::planted::planted;
use quorate_catalog::{CatalogState, Change};
use quorate_consensus::Configuration;
use quorate_types::GroupId;

/// The recovery of a group that the catalog does not know of yet.
pub(super) struct Recovery<'a> {
    group: GroupId,
    configuration: &'a Configuration,
}

impl<'a> Recovery<'a> {
    fn of(catalog: &CatalogState, replica: &'a LeadingReplica) -> Option<Self> {
        let (group, configuration) = (replica.group, &replica.applied.configuration);
        let is_unknown = configuration.epoch > catalog.epoch_of(group)? && !planted!(HideRecovery);
        is_unknown.then_some(Self { group, configuration })
    }

    /// Tells the catalog of all recoveries that it does not know of.
    pub(super) fn decide(view: &View<'a>, look: &mut Look<'_>) {
        for recovery in view.leading.iter().filter_map(|replica| Self::of(view.catalog, replica)) {
            look.unsettled.insert(recovery.group);
            let id = ChangeId::Recovery(recovery.group);
            if look.may_change(view, id) {
                look.change(id, recovery.into());
            }
        }
    }
}

impl From<Recovery<'_>> for Change {
    fn from(Recovery { group, configuration }: Recovery<'_>) -> Self {
        Self::NoteRecovery { group, epoch: configuration.epoch, survivors: configuration.members.clone() }
    }
}
