//! Describes verified tokens, and decides what they permit without asking the cluster.

use quorate_proto::v1::{Token, TokenRole};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster's description of a token. It does not contain the secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verified {
    pub id: u64,
    pub name: String,
    /// Empty for a token of the whole cluster.
    pub tenant: String,
    /// In milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    role: i32,
    /// Whether each granted namespace is writable.
    namespaces: BTreeMap<String, bool>,
}

impl From<Token> for Verified {
    fn from(Token { id, name, tenant, role, expires_ms, namespaces, .. }: Token) -> Self {
        let namespaces = namespaces.into_iter().map(|grant| (grant.namespace, grant.writable)).collect();
        Self { id, name, tenant, role, expires_ms: (expires_ms > 0).then_some(expires_ms), namespaces }
    }
}

impl Verified {
    pub fn role(&self) -> TokenRole {
        TokenRole::try_from(self.role).unwrap_or(TokenRole::Unspecified)
    }

    pub fn permits(&self, is_write: bool, tenant: &str, namespace: &str) -> bool {
        let role_permits = match self.role() {
            TokenRole::Read => !is_write,
            TokenRole::Write | TokenRole::Publish | TokenRole::Admin => true,
            TokenRole::Namespaces => {
                self.namespaces.get(namespace).is_some_and(|writable| *writable || !is_write)
            }
            TokenRole::Operator | TokenRole::Backup | TokenRole::Gateway | TokenRole::Unspecified => false,
        };
        role_permits && (self.tenant.is_empty() || self.tenant == tenant)
    }

    /// Returns whether this token permits something that `other` does not.
    pub fn exceeds(&self, other: &Self) -> bool {
        // The empty name stands for all namespaces without a grant.
        self.namespaces.keys().map(String::as_str).chain([""]).any(|namespace| {
            [false, true].into_iter().any(|is_write| {
                self.permits(is_write, &self.tenant, namespace)
                    && !other.permits(is_write, &self.tenant, namespace)
            })
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn token(tenant: &str, role: TokenRole) -> Verified {
        Token { tenant: tenant.to_owned(), role: role.into(), ..Token::default() }.into()
    }

    pub(crate) fn limited(namespace: &str, writable: bool) -> Verified {
        Verified {
            namespaces: [(namespace.to_owned(), writable)].into(),
            ..token("nacos", TokenRole::Namespaces)
        }
    }

    #[test]
    fn role_applies_only_in_its_tenant_and_namespaces() {
        for (token, expected) in [
            (token("nacos", TokenRole::Read), [true, false]),
            (token("nacos", TokenRole::Write), [true, true]),
            (token("other", TokenRole::Admin), [false, false]),
            (token("", TokenRole::Admin), [true, true]),
            (token("", TokenRole::Operator), [false, false]),
            (limited("dev", true), [true, true]),
            (limited("dev", false), [true, false]),
            (limited("prod", true), [false, false]),
        ] {
            assert_eq!(
                [false, true].map(|is_write| token.permits(is_write, "nacos", "dev")),
                expected,
                "{token:?}"
            );
        }
    }

    #[test]
    fn lost_permissions_are_detected() {
        let (write, dev) = (token("nacos", TokenRole::Write), limited("dev", true));
        assert!(!write.exceeds(&token("nacos", TokenRole::Publish)) && !dev.exceeds(&write));
        assert!(write.exceeds(&token("nacos", TokenRole::Read)) && write.exceeds(&dev));
        assert!(dev.exceeds(&limited("dev", false)) && dev.exceeds(&limited("prod", true)));
    }
}
