//! Decides whether an imported or undeleted group fits into its tenant's storage quota.
//!
//! A deleted group is purged within seconds if its tenant exceeds the quota, so a refusal usually loses it. A tenant
//! may therefore always return to what it stored at the deletion, but may not use the same space twice.

use quorate_catalog::{CatalogState, Group, Phase};
use quorate_types::{GroupId, TenantName};
use std::collections::{BTreeMap, BTreeSet};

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

/// Iterates over a tenant's groups and ranges, each with the ID of its whole group.
fn groups_of<'a>(catalog: &'a CatalogState, tenant: &'a str) -> impl Iterator<Item = (GroupId, &'a Group)> {
    let groups = catalog.groups().filter(move |group| group.name.tenant() == tenant);
    groups.map(|group| (catalog.sharded_of(group).map_or(group.id, |sharded| sharded.record.id), group))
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
    pub fn new(catalog: &CatalogState, entering: &Group) -> Self {
        let replaced = entering.origin.as_ref().and_then(|origin| origin.replaces);
        let mut occupants = Self::default();
        for (id, group) in groups_of(catalog, entering.name.tenant()) {
            let counts = match group.phase {
                Phase::Active => Some(id) != replaced,
                Phase::Importing(_) => id < entering.id && !group.phase.awaits_state(),
                Phase::Deleted { .. } => false,
            };
            if id == entering.id {
                occupants.entering.push(group.id);
            } else if counts {
                occupants.others.push(group.id);
            }
        }
        occupants
    }
}

/// The most that each tenant has stored at a deletion, for as long as it can undelete a group.
#[derive(Debug, Default)]
pub struct UsageAtDeletion {
    tenants: BTreeMap<TenantName, TenantDeletions>,
}

#[derive(Debug, Default)]
struct TenantDeletions {
    measured: BTreeSet<GroupId>,
    bytes: u64,
}

impl UsageAtDeletion {
    /// Returns each tenant that has deleted a group since the last call, with the groups that were in service before.
    /// Pass their total size to [`record`](Self::record).
    pub fn take_unmeasured(&mut self, catalog: &CatalogState) -> Vec<(TenantName, Vec<GroupId>)> {
        let (mut previous, mut unmeasured) = (std::mem::take(&mut self.tenants), Vec::new());
        for tenant in catalog.access().tenants().filter(|tenant| tenant.quotas.stored_bytes_max.is_some()) {
            let names = catalog.deleted_groups(tenant.name.as_str());
            let deleted: BTreeSet<_> = (names.iter().filter_map(|name| catalog.record_named(name)))
                .filter(|group| matches!(group.phase, Phase::Deleted { is_superseded: false, .. }))
                .map(|group| group.id)
                .collect();
            if deleted.is_empty() {
                continue;
            }
            let TenantDeletions { measured, bytes } = previous.remove(&tenant.name).unwrap_or_default();
            let new = &deleted - &measured;
            if !new.is_empty() {
                let in_service = groups_of(catalog, tenant.name.as_str())
                    .filter(|(id, group)| group.phase.is_active() || new.contains(id));
                unmeasured.push((tenant.name.clone(), in_service.map(|(_, group)| group.id).collect()));
            }
            self.tenants.insert(tenant.name.clone(), TenantDeletions { measured: deleted, bytes });
        }
        unmeasured
    }

    pub fn record(&mut self, tenant: TenantName, bytes: u64) {
        let deletions = self.tenants.entry(tenant).or_default();
        deletions.bytes = deletions.bytes.max(bytes);
    }

    /// Returns the most that the tenant may store after an undeletion.
    #[must_use]
    pub fn bytes_max(&self, tenant: &str, quota_bytes: u64) -> u64 {
        let before = self.tenants.get(tenant).map_or(0, |deletions| deletions.bytes);
        before.max(quota_bytes).saturating_add(quota_bytes / TOLERANCE_DIVISOR)
    }
}
