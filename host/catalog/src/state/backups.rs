//! The latest backup of each scope, as reported by backup clients.

use super::{CatalogState, apply::ChangeResult};
use crate::{CatalogError, CatalogReply, ResourceScope, Scoped, wire};
use quorate_proto::catalog::v1;
use quorate_types::{GroupName, NameError, TenantName};
use std::{fmt, str::FromStr, sync::Arc};

/// The part of the cluster that a backup covers. Its string form is a group name, a tenant name, or empty for
/// the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupScope {
    Cluster,
    Tenant(TenantName),
    Group(GroupName),
}

impl BackupScope {
    /// The scope's tenant; `None` for the cluster.
    #[must_use]
    pub fn tenant(&self) -> Option<&str> {
        match self {
            Self::Cluster => None,
            Self::Tenant(tenant) => Some(tenant.as_str()),
            Self::Group(name) => Some(name.tenant()),
        }
    }
}

impl Scoped for BackupScope {
    fn resource_scope(&self) -> ResourceScope<'_> {
        self.tenant().map_or(ResourceScope::Cluster, ResourceScope::Tenant)
    }
}

impl FromStr for BackupScope {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        match text {
            "" => Ok(Self::Cluster),
            _ if text.contains('/') => text.parse().map(Self::Group),
            _ => text.parse().map(Self::Tenant),
        }
    }
}

impl fmt::Display for BackupScope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => Ok(()),
            Self::Tenant(tenant) => tenant.fmt(formatter),
            Self::Group(name) => name.fmt(formatter),
        }
    }
}

/// The latest backup of a scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupRecord {
    pub scope: BackupScope,
    /// The time up to which the scope is archived, in milliseconds since the Unix epoch. In a change, 0 removes the record.
    pub archived_until_ms: u64,
    /// The age at which the next backup is overdue.
    pub overdue_after_ms: u64,
    pub is_continuous: bool,
}

impl CatalogState {
    /// The backups of the scopes that still exist.
    pub fn backups(&self) -> impl Iterator<Item = &BackupRecord> {
        self.backups.values().filter(|record| self.belongs_to_current_scope(record))
    }

    /// Whether neither the scope nor a wider one has a backup that is recent enough.
    #[must_use]
    pub fn is_backup_overdue(&self, scope: &BackupScope, now_ms: u64) -> bool {
        let tenant = scope.tenant().and_then(|tenant| tenant.parse().ok());
        let scopes = [scope, &BackupScope::Cluster].into_iter().chain(tenant.as_ref());
        scopes
            .filter_map(|scope| self.backups.get(scope))
            .all(|record| now_ms.saturating_sub(record.archived_until_ms) > record.overdue_after_ms)
    }

    /// The scope's creation time; `None` if it does not exist.
    fn scope_created_ms(&self, scope: &BackupScope) -> Option<u64> {
        match scope {
            BackupScope::Cluster => Some(0),
            BackupScope::Tenant(name) => match self.access().tenant(name.as_str()) {
                Some(tenant) => Some(tenant.created_ms),
                // In a cluster without tokens, a tenant may be unregistered. It then exists if it has groups
                // or plugins.
                None => (self.tenant_usage(name.as_str()) != (0, 0)).then_some(0),
            },
            BackupScope::Group(name) => self.record_named(name).map(|group| group.created_ms),
        }
    }

    /// A re-created group or tenant does not inherit the record of its predecessor.
    fn belongs_to_current_scope(&self, record: &BackupRecord) -> bool {
        self.scope_created_ms(&record.scope).is_some_and(|created_ms| created_ms <= record.archived_until_ms)
    }

    pub(super) fn record_backup(&mut self, record: &BackupRecord, time_ms: u64) -> ChangeResult {
        let scope = &record.scope;
        if record.archived_until_ms == 0 {
            Arc::make_mut(&mut self.backups).remove(scope);
            return Ok((CatalogReply::Acknowledged, None));
        }
        match (scope, self.scope_created_ms(scope)) {
            (BackupScope::Group(name), None) => _ = self.require_group_named(name)?,
            (BackupScope::Tenant(name), None) => _ = self.require_tenant(name)?,
            _ => {}
        }
        if !self.backups.contains_key(scope) {
            // Dropping the records of deleted scopes bounds the table by the number of groups and tenants.
            self.backups =
                Arc::new(self.backups().map(|retained| (retained.scope.clone(), retained.clone())).collect());
        }
        let archived_until_ms = record.archived_until_ms.min(time_ms);
        if self.backups.get(scope).is_none_or(|existing| existing.archived_until_ms <= archived_until_ms) {
            Arc::make_mut(&mut self.backups)
                .insert(scope.clone(), BackupRecord { archived_until_ms, ..record.clone() });
        }
        Ok((CatalogReply::Acknowledged, None))
    }
}

impl From<&BackupRecord> for v1::BackupRecord {
    fn from(record: &BackupRecord) -> Self {
        let &BackupRecord { ref scope, archived_until_ms, overdue_after_ms, is_continuous } = record;
        Self { scope: scope.to_string(), archived_until_ms, overdue_after_ms, is_continuous }
    }
}

impl TryFrom<v1::BackupRecord> for BackupRecord {
    type Error = CatalogError;

    fn try_from(record: v1::BackupRecord) -> Result<Self, CatalogError> {
        let v1::BackupRecord { scope, archived_until_ms, overdue_after_ms, is_continuous } = record;
        Ok(Self { scope: wire::parse(&scope)?, archived_until_ms, overdue_after_ms, is_continuous })
    }
}
