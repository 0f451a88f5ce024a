//! Defines the grants that let groups send messages to another tenant.

use super::{AccessState, ResourceScope, Scoped};
use quorate_types::{GroupName, NameError, TenantName, check_name_part};
use std::{fmt, str::FromStr};

/// One group name, `tenant/name`, or all group names of a tenant, `tenant/*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupPattern {
    tenant: TenantName,
    /// `None` matches every name.
    name: Option<String>,
}

impl GroupPattern {
    #[must_use]
    pub fn tenant(&self) -> &TenantName {
        &self.tenant
    }

    /// Returns the two patterns that match a group, or one of its ranges.
    fn matching(group: &GroupName) -> impl Iterator<Item = Self> {
        let names = [None, Some(group.logical().name().to_owned())];
        names.into_iter().filter_map(|name| Some(Self { tenant: group.tenant().parse().ok()?, name }))
    }
}

impl FromStr for GroupPattern {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        if let Some(tenant) = text.strip_suffix("/*") {
            return Ok(Self { tenant: tenant.parse()?, name: None });
        }
        let group: GroupName = text.parse()?;
        // A message cannot name a range or a deleted group.
        check_name_part(group.name())?;
        Ok(Self { tenant: group.tenant().parse()?, name: Some(group.name().to_owned()) })
    }
}

impl fmt::Display for GroupPattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.tenant, self.name.as_deref().unwrap_or("*"))
    }
}

impl Scoped for GroupPattern {
    fn resource_scope(&self) -> ResourceScope<'_> {
        ResourceScope::Tenant(self.tenant.as_str())
    }
}

/// Permission for groups to send messages to groups of another tenant. It belongs to the receiving tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageGrant {
    pub receiver: GroupPattern,
    pub sender: GroupPattern,
}

impl AccessState {
    /// Returns the message grants, sorted by receiver and then by sender.
    pub fn message_grants(&self) -> impl Iterator<Item = &MessageGrant> {
        self.message_grants.iter()
    }

    /// Whether `sender` may send messages to `receiver`. The result does not depend on whether either exists.
    #[must_use]
    pub fn allows_messages(&self, sender: &GroupName, receiver: &GroupName) -> bool {
        let is_granted = |sender: GroupPattern| {
            GroupPattern::matching(receiver).any(|receiver| {
                self.message_grants.contains(&MessageGrant { receiver, sender: sender.clone() })
            })
        };
        sender.tenant() == receiver.tenant() || GroupPattern::matching(sender).any(is_granted)
    }
}
