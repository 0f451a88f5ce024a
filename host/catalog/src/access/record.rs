//! What the catalog keeps of tenants and tokens.

use quorate_types::{GroupId, NodeId, PerNode, Rates, SecretDigest, Security, TenantName, TokenId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The role of a token in its tenant. Each may do what the one before it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TenantRole {
    /// Queries, watches and lists.
    Read,
    /// Submits commands.
    Write,
    /// Uploads plugins; creates, upgrades, pauses and deletes groups.
    Publish,
    /// Makes and revokes the tenant's tokens, and sees what was changed.
    Admin,
}

/// What a token may do, and where.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Grant {
    /// It has a role in one tenant, and knows no other.
    Tenant {
        /// The tenant.
        tenant: TenantName,
        /// The role.
        role: TenantRole,
    },
    /// It tends nodes, members, leaders and snapshots, and sees no tenant's data.
    Operator,
    /// It lists and exports groups and plugins, and changes nothing.
    Backup {
        /// The tenant; `None` for all tenants.
        tenant: Option<TenantName>,
    },
    /// It may do everything.
    Admin,
}

impl TenantRole {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Publish => "publish",
            Self::Admin => "admin",
        }
    }
}

impl Grant {
    /// The name of the role, without the tenant.
    pub(super) fn role_name(&self) -> &'static str {
        match self {
            Self::Tenant { role, .. } => role.name(),
            Self::Operator => "operator",
            Self::Backup { .. } => "backup",
            Self::Admin => "admin",
        }
    }

    /// The tenant outside of which it may do nothing.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantName> {
        match self {
            Self::Tenant { tenant, .. } => Some(tenant),
            Self::Backup { tenant } => tenant.as_ref(),
            Self::Operator | Self::Admin => None,
        }
    }
}

impl fmt::Display for TenantRole {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tenant { tenant, role } => write!(formatter, "{role} in the tenant {tenant}"),
            Self::Backup { tenant: Some(tenant) } => write!(formatter, "backup in the tenant {tenant}"),
            Self::Backup { tenant: None } => formatter.write_str("backup of the cluster"),
            Self::Operator => formatter.write_str("operator of the cluster"),
            Self::Admin => formatter.write_str("admin of the cluster"),
        }
    }
}

/// How much a tenant may have. What is missing is not limited.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    /// Groups.
    pub groups_max: Option<u64>,
    /// Bytes of all versions of its plugins together.
    pub plugin_bytes_max: Option<u64>,
    /// The largest limits that its groups may ask for, by name.
    pub limits_max: BTreeMap<String, u64>,
    /// Bytes that its groups store.
    pub stored_bytes_max: Option<u64>,
    /// What it may use in a second on all nodes together.
    pub rates_max: Rates<Option<u64>>,
    /// Its share of a busy node beside those of others, of which 100 is the weight if nothing is said.
    pub weight: Option<u32>,
    /// What it may hold on each node.
    pub per_node_max: PerNode<Option<u64>>,
}

/// A team with groups, plugins and tokens of its own, whose names begin with its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenant {
    pub name: TenantName,
    /// Whether groups of all tenants may run its plugins.
    pub shares_plugins: bool,
    /// Whether its groups take no commands and no queries.
    pub paused: bool,
    pub quotas: Quotas,
    /// When it was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
}

/// A token, by which clients say who they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// Its number, never used again.
    pub id: TokenId,
    /// What people call it.
    pub name: String,
    /// What it may do, and where.
    pub grant: Grant,
    /// By this its secret is known.
    pub secret: SecretDigest,
    /// From when on it is of no use, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// When it was made, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Who had it made.
    pub created_by: String,
    /// Where the catalog's log says that there is such a token.
    pub index: u64,
}

/// Tenants, tokens, and whether clients have to show one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    pub(crate) last_token: u64,
    pub(crate) tenants: BTreeMap<TenantName, Tenant>,
    pub(crate) tokens: BTreeMap<TokenId, Token>,
    pub(crate) security: Security,
    pub(crate) paused_groups: BTreeSet<GroupId>,
    pub(crate) security_kept_by: BTreeSet<NodeId>,
}

impl Access {
    /// The tenants, by name. Names of groups may begin otherwise, too.
    pub fn tenants(&self) -> impl Iterator<Item = &Tenant> {
        self.tenants.values()
    }

    #[must_use]
    pub fn tenant(&self, name: &str) -> Option<&Tenant> {
        self.tenants.get(name)
    }

    /// The tokens, by number.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.values()
    }

    #[must_use]
    pub fn token(&self, id: TokenId) -> Option<&Token> {
        self.tokens.get(&id)
    }

    /// What the cluster does with clients that show no token.
    #[must_use]
    pub fn security(&self) -> Security {
        self.security
    }

    /// Whether a node has on its disk that clients may be asked for tokens. It never again takes its cluster for
    /// one that has not come to that.
    #[must_use]
    pub fn is_security_kept_by(&self, node: NodeId) -> bool {
        self.security_kept_by.contains(&node)
    }

    /// The groups that are paused by themselves, rather than only through their tenant.
    #[must_use]
    pub fn paused_groups(&self) -> &BTreeSet<GroupId> {
        &self.paused_groups
    }
}
