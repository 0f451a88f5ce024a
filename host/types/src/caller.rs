//! The identity of a client, as plugins see it.

use crate::GroupName;
use std::{fmt, sync::Arc};

/// The token that authenticated a command or a query. Clones share their memory.
///
/// Displays as `tenant/name`, or as `/name` for a token of the whole cluster. Tenant names contain no slash, so this text
/// is unambiguous. Replicas store it with cached outcomes, so it must not change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(Arc<Identity>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    tenant: Option<Box<str>>,
    name: Box<str>,
    role: Box<str>,
}

impl Caller {
    /// Creates a caller from a token's tenant, name and role.
    #[must_use]
    pub fn new(tenant: Option<&str>, name: &str, role: &str) -> Self {
        Self(Arc::new(Identity { tenant: tenant.map(Into::into), name: name.into(), role: role.into() }))
    }

    /// Returns the caller that a plugin sees for a message from the group `sender`. No token has its role.
    #[must_use]
    pub fn group(sender: &GroupName) -> Self {
        Self::new(Some(sender.tenant()), &format!("group:{}", sender.name()), "group")
    }

    /// Like [`group`](Self::group), for a receiver in another tenant. The name includes the sender's tenant, so a
    /// plugin that checks only the role and the name cannot mistake the sender for a group of its own tenant.
    #[must_use]
    pub fn foreign_group(sender: &GroupName) -> Self {
        Self::new(Some(sender.tenant()), &format!("group:{sender}"), "group")
    }

    /// The token's tenant, or `None` for a token of the whole cluster.
    #[must_use]
    pub fn tenant(&self) -> Option<&str> {
        self.0.tenant.as_deref()
    }

    /// Returns the token's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The token's role when the request was accepted.
    #[must_use]
    pub fn role(&self) -> &str {
        &self.0.role
    }

    /// The combined length of the tenant, name and role, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.tenant().map_or(0, str::len) + self.name().len() + self.role().len()
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.tenant().unwrap_or_default(), self.name())
    }
}
