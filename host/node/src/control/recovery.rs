//! Reports recoveries to the catalog. In a recovery, an operator forces a group that has permanently lost its
//! quorum to continue with the surviving replicas.
//!
//! Raft performs the recovery from the survivors' data. The group's next leader reports it, so a crash in
//! between cannot lose the report. No member is added or removed until the catalog has recorded the recovery.

use super::{ChangeId, Pass, View};
use crate::{LeadingReplica, planted::planted};
use quorate_catalog::{CatalogState, Change};
use quorate_consensus::Configuration;
use quorate_types::GroupId;

/// A group's recovery from quorum loss that the catalog has not recorded yet.
pub(super) struct Recovery<'a> {
    group: GroupId,
    configuration: &'a Configuration,
}

impl<'a> Recovery<'a> {
    fn unrecorded(catalog: &CatalogState, replica: &'a LeadingReplica) -> Option<Self> {
        let (group, configuration) = (replica.group, &replica.applied.configuration);
        let is_unrecorded = configuration.epoch > catalog.epoch_of(group)? && !planted!(HideRecovery);
        is_unrecorded.then_some(Self { group, configuration })
    }

    /// Reports to the catalog all recoveries from quorum loss that it has not recorded yet.
    pub(super) fn decide(view: &View<'a>, pass: &mut Pass<'_>) {
        for recovery in view.leading.iter().filter_map(|replica| Self::unrecorded(view.catalog, replica)) {
            pass.unsettled.insert(recovery.group);
            let id = ChangeId::Recovery(recovery.group);
            if pass.may_change(view, id) {
                pass.propose_change(id, recovery.into());
            }
        }
    }
}

impl From<Recovery<'_>> for Change {
    fn from(Recovery { group, configuration }: Recovery<'_>) -> Self {
        Self::RecordRecovery { group, epoch: configuration.epoch, survivors: configuration.members.clone() }
    }
}
