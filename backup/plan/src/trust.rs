//! Decides which archived issuers and message grants a restore brings back.
//!
//! Both give access to a tenant. If a tenant that is in use lacks one, its admin has probably revoked it.

use std::collections::BTreeMap;

/// Returns the tenant of an issuer or of one side of a grant, or `None` for an issuer of operators.
#[must_use]
pub fn owner(name: &str) -> Option<&str> {
    name.split_once('/').map(|(tenant, _)| tenant)
}

/// A tenant of the target cluster, before the restore.
#[derive(Clone, Copy, Debug)]
pub struct ExistingTenant {
    /// Whether it has existed since the backup, in the same cluster.
    pub is_original: bool,
    pub has_groups: bool,
}

/// The circumstances of a restore.
#[derive(Clone, Debug, Default)]
pub struct TrustPolicy {
    pub tenants: BTreeMap<String, ExistingTenant>,
    pub is_whole_cluster: bool,
    pub imports_tokens: bool,
}

impl TrustPolicy {
    /// Whether to register a missing issuer. One of operators grants roles, so it returns only with the tokens.
    #[must_use]
    pub fn restores_issuer(&self, name: &str) -> bool {
        owner(name).map_or(self.imports_tokens, |tenant| self.is_new(tenant))
    }

    /// Whether to add a missing grant. The name of the sending tenant must not have passed to someone else.
    #[must_use]
    pub fn restores_grant(&self, sender: &str, receiver: &str) -> bool {
        let is_same = |tenant: &str| {
            self.tenants.get(tenant).is_some_and(|tenant| tenant.is_original)
                || self.is_whole_cluster && self.is_new(tenant)
        };
        owner(receiver).is_some_and(|tenant| self.is_new(tenant)) && owner(sender).is_some_and(is_same)
    }

    /// An interrupted restore may already have created the tenant.
    fn is_new(&self, tenant: &str) -> bool {
        self.tenants.get(tenant).is_none_or(|tenant| !tenant.is_original && !tenant.has_groups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issuers_and_grants_return_only_to_new_tenants_and_never_to_strangers() {
        let tenants = [("original", true, false), ("empty", false, false), ("stranger", false, true)].map(
            |(name, is_original, has_groups)| (name.to_owned(), ExistingTenant { is_original, has_groups }),
        );
        let tenant = TrustPolicy { tenants: tenants.into(), ..TrustPolicy::default() };
        let cluster = TrustPolicy { is_whole_cluster: true, imports_tokens: true, ..tenant.clone() };
        let names = ["missing/a", "empty/a", "original/a", "stranger/a"];
        assert_eq!(names.map(|name| cluster.restores_issuer(name)), [true, true, false, false]);
        assert_eq!(names.map(|name| cluster.restores_grant("new/*", name)), [true, true, false, false]);
        assert_eq!(names.map(|name| cluster.restores_grant(name, "new/*")), [true, true, true, false]);
        assert_eq!(names.map(|name| tenant.restores_grant(name, "new/*")), [false, false, true, false]);
        assert!(cluster.restores_issuer("staff") && !tenant.restores_issuer("staff"));
    }
}
