//! Bounds the number of concurrent transfers to backup clients, and with it their memory.

use quorate_types::TenantName;

/// All tenants together may run as many transfers as this many tenants at their own limit.
const TENANT_SHARES_MAX: usize = 2;

/// The content of a transfer. Each kind has its own limit, so that long exports do not block log archiving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferKind {
    /// A group's state.
    Export,
    /// The new entries of many groups.
    Follow,
    /// Only the applied positions of many groups.
    Positions,
    /// Catalog records.
    Catalog,
    /// A plugin, which is held in memory as a whole.
    Plugin,
    /// One page of a table.
    Rows,
}

impl TransferKind {
    fn per_owner_max(self) -> usize {
        match self {
            Self::Follow | Self::Positions | Self::Rows => 8,
            Self::Export | Self::Catalog => 4,
            Self::Plugin => 1,
        }
    }
}

/// The transfers in progress. An owner is a tenant, or `None` for cluster-wide callers, whom tenants cannot block.
#[derive(Debug, Default)]
pub struct Transfers(Vec<(TransferKind, Option<TenantName>)>);

impl Transfers {
    /// Counts a new transfer. Returns `false` if a limit is reached.
    #[must_use]
    pub fn begin(&mut self, kind: TransferKind, owner: Option<&TenantName>) -> bool {
        let owners = || self.0.iter().filter(|(other, _)| *other == kind).map(|(_, owner)| owner.as_ref());
        let max = kind.per_owner_max();
        let is_admitted = owners().filter(|other| *other == owner).count() < max
            && (owner.is_none() || owners().flatten().count() < max * TENANT_SHARES_MAX);
        if is_admitted {
            self.0.push((kind, owner.cloned()));
        }
        is_admitted
    }

    /// Ends a transfer that [`Self::begin`] admitted.
    pub fn end(&mut self, kind: TransferKind, owner: Option<&TenantName>) {
        if let Some(position) = self.0.iter().position(|other| (other.0, other.1.as_ref()) == (kind, owner)) {
            self.0.swap_remove(position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{TransferKind::*, *};

    #[test]
    fn tenants_at_transfer_limit_block_neither_cluster_level_callers_nor_other_transfer_kinds() {
        let [a, b, c] = ["a", "b", "c"].map(|name| name.parse::<TenantName>().expect("a name"));
        let mut transfers = Transfers::default();
        let owners = [Some(&a), Some(&a), Some(&b), Some(&c), None, None];
        assert_eq!(
            owners.map(|owner| transfers.begin(Plugin, owner)),
            [true, false, true, false, true, false]
        );
        assert!(transfers.begin(Follow, Some(&c)));
        transfers.end(Plugin, Some(&a));
        assert!(transfers.begin(Plugin, Some(&c)));
    }
}
