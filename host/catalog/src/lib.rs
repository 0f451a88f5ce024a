//! The catalog: the state machine of group 0, which records the cluster's nodes, plugins, groups, tenants and
//! tokens.
//!
//! A [`CatalogCommand`] is proposed to group 0, whose replicas run [`CatalogPlugin`]. Readers access the
//! locally applied state through a [`CatalogHandle`]. [`reconcile()`] computes the steps that bring a node in
//! line with that state.

mod access;
mod command;
mod error;
mod lifecycle;
pub mod limits;
mod placement;
mod plugin;
mod ranges;
mod reconcile;
mod record;
mod replacement;
mod state;
#[cfg(test)]
mod tests;
mod wire;

pub use access::{
    AccessState, AccessChange, Action, Allowed, AnyResource, AuthContext, AuditView, Caller, Denied, Grant, ManagementKind,
    Scoped, Requirement, NewToken, ResourceScope, Quotas, Requester, Tenant, TenantRole, Token, Principal,
};
pub use command::{CatalogCommand, CatalogReply, Change, MembersEdit, NewGroup, PluginToPublish};
pub use error::CatalogError;
pub use lifecycle::{Import, LifecycleChange, NewImport, ImportOrigin, Phase, ImportSource};
pub use placement::{Drain, DrivenMove, PlacementChange, PlacementRecord};
pub use plugin::{CatalogHandle, CatalogPlugin, catalog_digest, catalog_group};
pub use ranges::{
    FailureRecord, FinishedResharding, ReshardingGoal, NewRange, NewSharded, NewShardedImport, Range, RangeChange, RangeNodes,
    RangeOrigin, RangePolicy, RangePolicyEdit, Resharding, ReshardingEnd, RetiredRange, ShardedGroup,
};
pub use reconcile::{NodeInventory, Instruction, plugin_sources, reconcile, unused_plugins};
pub use record::{
    Alarm, AuditRecord, Group, MembersChange, Node, NodeStatus, CatalogMembers, PublishedPlugin, Tombstone,
    Upgrade, UpgradeOutcome,
};
pub use replacement::ReplacementPlan;
pub use state::{BackupRecord, BackupScope, CatalogState};
