//! Decides whether an imported or undeleted group fits into its tenant's storage quota.

use quorate_catalog::{CatalogState, Group, Phase};
use quorate_types::{GroupId, NodeId, has_lost_quorum};
use std::collections::BTreeSet;

/// Groups of up to `1 / NEGLIGIBLE_DIVISOR` of the quota are admitted without measuring the others. A restore of
/// thousands of groups would otherwise take quadratic time.
const NEGLIGIBLE_DIVISOR: u64 = 100;
/// An undeletion tolerates growth of `1 / TOLERANCE_DIVISOR` of the quota, as the reserves of full groups do.
const TOLERANCE_DIVISOR: u64 = 4;

/// Whether a group of `bytes` is admitted whatever the others store.
#[must_use]
pub fn is_negligible(bytes: u64, quota_bytes: u64) -> bool {
    bytes <= quota_bytes / NEGLIGIBLE_DIVISOR
}

/// How a group with an existing state enters service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entrance {
    Import,
    Undelete,
}

impl Entrance {
    /// Whether a group of `bytes` fits beside the tenant's `other_bytes`.
    #[must_use]
    pub fn fits(self, bytes: u64, other_bytes: u64, quota_bytes: u64) -> bool {
        let excess = bytes.saturating_add(other_bytes).saturating_sub(quota_bytes);
        match self {
            Self::Import => excess == 0,
            // A tenant that has not used the space again gains nothing.
            Self::Undelete => {
                excess <= quota_bytes / TOLERANCE_DIVISOR || is_negligible(other_bytes, quota_bytes)
            }
        }
    }
}

/// The groups and ranges that must fit into the quota together.
#[derive(Debug, Default)]
pub struct Occupants {
    /// The entering group, or its ranges.
    pub entering: Vec<GroupId>,
    pub others: Vec<GroupId>,
}

impl Occupants {
    /// Selects those for the group `entering`. Of two concurrent imports, the one that began first has priority.
    #[must_use]
    pub fn new(
        catalog: &CatalogState,
        entering: &Group,
        entrance: Entrance,
        reachable: &BTreeSet<NodeId>,
    ) -> Self {
        let replaced = entering.origin.as_ref().and_then(|origin| origin.replaces);
        let mut occupants = Self::default();
        for group in catalog.groups().filter(|group| group.name.tenant() == entering.name.tenant()) {
            let id = catalog.top_level_record(group).id;
            // An outage must not prevent a restore.
            let is_exempt = entrance == Entrance::Import && has_lost_quorum(&group.members, reachable);
            let counts = match group.phase {
                Phase::Active => Some(id) != replaced,
                Phase::Importing(_) => id < entering.id && !group.phase.awaits_state(),
                Phase::Deleted { .. } => false,
            };
            if id == entering.id {
                occupants.entering.push(group.id);
            } else if counts && !is_exempt {
                occupants.others.push(group.id);
            }
        }
        occupants
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::tests::cluster::Cluster;

    #[test]
    fn only_an_import_leaves_out_groups_without_a_quorum() {
        let catalog = Cluster::new(4, &[[1, 2, 3], [1, 2, 4], [1, 3, 4]]).catalog;
        let (entering, reachable) = (catalog.group(GroupId(1)).unwrap(), [NodeId(1), NodeId(2)].into());
        let others = |entrance| Occupants::new(&catalog, entering, entrance, &reachable).others;
        assert_eq!(others(Entrance::Import), [GroupId(2)]);
        assert_eq!(others(Entrance::Undelete), [GroupId(2), GroupId(3)]);
    }

    #[test]
    fn only_an_undeletion_may_exceed_the_quota() {
        let fits = |entrance: Entrance| {
            [(60, 40), (60, 65), (60, 66), (300, 1)].map(|(bytes, others)| entrance.fits(bytes, others, 100))
        };
        assert_eq!(fits(Entrance::Import), [true, false, false, false]);
        assert_eq!(fits(Entrance::Undelete), [true, true, false, true]);
    }
}
