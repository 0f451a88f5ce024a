//! Defines the part of a cluster that a backup operation covers.

use quorate_types::{ClusterId, GroupName, TenantName};
use std::fmt;

/// A cluster, a tenant or a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// All tenants.
    Cluster,
    /// All groups of a tenant.
    Tenant(TenantName),
    /// All groups that have had this name, with their ranges.
    Group(GroupName),
}

impl Scope {
    /// Whether the group is in this scope. A deleted group counts under its former name.
    #[must_use]
    pub fn contains(&self, group: &GroupName) -> bool {
        match self {
            Self::Cluster => true,
            Self::Tenant(tenant) => tenant.as_str() == group.tenant(),
            Self::Group(name) => name.base() == group.base() || name.base() == group.logical(),
        }
    }

    /// Whether all of `other` is in this scope.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        match other {
            Self::Group(name) => self.contains(name),
            _ => *self == Self::Cluster || self == other,
        }
    }

    /// The scope's tenant; `None` for a cluster.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantName> {
        match self {
            Self::Cluster => None,
            Self::Tenant(tenant) => Some(tenant.clone()),
            Self::Group(name) => Some(tenant_of(name)),
        }
    }

    /// The name of the group or tenant; empty for a cluster.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Cluster => String::new(),
            Self::Tenant(tenant) => tenant.to_string(),
            Self::Group(name) => name.to_string(),
        }
    }

    /// Returns the enclosing scope: a group's tenant, or a tenant's cluster.
    #[must_use]
    pub fn parent(&self) -> Option<Self> {
        match self {
            Self::Cluster => None,
            Self::Tenant(_) => Some(Self::Cluster),
            Self::Group(name) => Some(Self::Tenant(tenant_of(name))),
        }
    }

    /// The path under which the scope's objects are stored.
    #[must_use]
    pub fn prefix(&self, cluster: ClusterId) -> String {
        match self {
            Self::Cluster => cluster.to_string(),
            Self::Tenant(tenant) => format!("{cluster}/tenants/{tenant}"),
            Self::Group(name) => {
                format!("{cluster}/tenants/{}/groups/{}", name.tenant(), name.logical().name())
            }
        }
    }
}

pub(crate) fn tenant_of(group: &GroupName) -> TenantName {
    group.tenant().parse().expect("a group name starts with a valid tenant name")
}

impl fmt::Display for Scope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => formatter.write_str("the cluster"),
            Self::Tenant(tenant) => write!(formatter, "tenant {tenant}"),
            Self::Group(name) => write!(formatter, "group {name}"),
        }
    }
}
