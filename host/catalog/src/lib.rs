//! The catalog: the state machine of group 0, which records the cluster's nodes, plugins, groups, tenants and
//! tokens.
//!
//! A [`CatalogCommand`] is proposed to group 0, whose replicas run [`CatalogPlugin`]. Readers access the
//! locally applied state through a [`CatalogHandle`]. [`reconcile()`] computes the steps that bring a node in
//! line with that state.

mod access;
mod command;
mod declarations;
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
pub mod wording;

pub use access::{
    AccessChange, AccessState, Action, Allowed, AnyResource, AuditView, AuthContext, Caller, Denied, Grant,
    GroupPattern, InvalidGrants, InvalidSetting, Issuer, IssuerName, IssuerSettings, ManagementKind,
    MessageGrant, NamespaceGrants, NewIssuer, NewToken, Operator, Principal, Quotas, Requester, Requirement,
    ResourceScope, RoleHolder, RoleRule, Scoped, SignInSettings, Tenant, TenantRole, Token, User,
};
pub use command::{CatalogCommand, CatalogReply, Change, MembersEdit, NewGroup, PluginToPublish};
pub use error::CatalogError;
pub use lifecycle::{Import, ImportOrigin, ImportSource, LifecycleChange, NewImport, Phase};
pub use placement::{Drain, DrivenMove, PlacementChange, PlacementRecord};
pub use plugin::{CatalogHandle, CatalogPlugin, catalog_digest, catalog_group};
pub use ranges::{
    FailureRecord, FinishedResharding, NewRange, NewSharded, NewShardedImport, Range, RangeChange,
    RangeNodes, RangeOrigin, RangePolicy, RangePolicyEdit, Resharding, ReshardingEnd, ReshardingGoal,
    RetiredRange, ShardedGroup,
};
pub use reconcile::{Instruction, NodeInventory, plugin_sources, reconcile, unused_plugins};
pub use record::{
    Alarm, AuditRecord, CatalogMembers, Group, MembersChange, Node, NodeStatus, PublishedPlugin, Tombstone,
    Upgrade, UpgradeOutcome,
};
pub use replacement::ReplacementPlan;
pub use state::{BackupRecord, BackupScope, CatalogState};
