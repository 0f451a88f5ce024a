//! Tokens that are limited to namespaces, such as those of Nacos.
//!
//! Nodes never parse a command, so the plugins enforce the grants. Such a token reaches them as an end user with the
//! grants as claims, which keeps it away from plugin versions that do not check their callers.

use super::{Action, Denied, ResourceScope, User};
use crate::CatalogState;
use quorate_types::{Caller, TenantName, TokenId};
use std::{collections::BTreeMap, fmt, sync::Arc};

const NAMESPACE_CHARACTERS_MAX: usize = 128;
/// At this rate, one token holds under a third of the idempotency keys that a group has by default.
const COMMANDS_PER_SECOND_MAX: u32 = 100;
/// Gateways forward the reads of all of a token's clients, so this is much higher.
const QUERIES_PER_SECOND_MAX: u32 = 5_000;
/// The IDs of real issuers start at 1.
const TOKEN_ISSUER_ID: u64 = 0;

/// A token's namespaces, each with whether it is writable. Never empty, and always fits into a caller's claims.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NamespaceGrants(Arc<BTreeMap<String, bool>>);

/// The reason why a list of grants is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidGrants {
    #[error("specify at least one namespace")]
    Empty,
    #[error(
        "a namespace ID has 1 to {NAMESPACE_CHARACTERS_MAX} letters, digits or characters of `_-.:`; the default \
         namespace is `public`"
    )]
    Name,
    #[error("the namespace {0} is listed twice")]
    Duplicate(String),
    #[error("the grants exceed {} bytes as JSON; divide them among several tokens", Caller::CLAIMS_BYTES_MAX)]
    TooLarge,
}

/// Replicas decode grants, so this must not depend on the compiler's Unicode tables. None of these characters needs
/// escaping in JSON.
fn is_namespace_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-.:".contains(character) || character > '\u{a0}'
}

fn access_name(is_writable: bool) -> &'static str {
    if is_writable { "write" } else { "read" }
}

impl NamespaceGrants {
    /// Validates pairs of a namespace ID and whether it is writable.
    pub fn new<'a>(grants: impl IntoIterator<Item = (&'a str, bool)>) -> Result<Self, InvalidGrants> {
        let mut namespaces = BTreeMap::new();
        for (namespace, is_writable) in grants {
            let has_valid_length = (1..=NAMESPACE_CHARACTERS_MAX).contains(&namespace.chars().count());
            if !has_valid_length || !namespace.chars().all(is_namespace_character) {
                return Err(InvalidGrants::Name);
            }
            if namespaces.insert(namespace.to_owned(), is_writable).is_some() {
                return Err(InvalidGrants::Duplicate(namespace.to_owned()));
            }
        }
        if namespaces.is_empty() {
            return Err(InvalidGrants::Empty);
        }
        let grants = Self(Arc::new(namespaces));
        if grants.claims().len() > Caller::CLAIMS_BYTES_MAX {
            Err(InvalidGrants::TooLarge)
        } else {
            Ok(grants)
        }
    }

    /// Returns each namespace and whether it is writable, sorted by namespace.
    pub fn iter(&self) -> impl Iterator<Item = (&str, bool)> {
        self.0.iter().map(|(namespace, is_writable)| (namespace.as_str(), *is_writable))
    }

    fn claims(&self) -> String {
        let member = |(namespace, is_writable)| format!(r#""{namespace}":"{}""#, access_name(is_writable));
        format!(r#"{{"namespaces":{{{}}}}}"#, self.iter().map(member).collect::<Vec<_>>().join(","))
    }

    /// Returns the caller that plugins see. No JWT can imitate it, because a user's name starts with `user:`.
    pub(super) fn identity(&self, tenant: &TenantName, token_name: &str) -> Caller {
        let name = format!("token:{token_name}");
        Caller::with_claims(Some(tenant.as_str()), &name, Caller::USER_ROLE, Some(&self.claims()))
    }

    /// Whether the grants permit an action that needs a role. Sessions and batches get their own error, which makes
    /// clients fall back to the calls of end users.
    pub(super) fn permit(&self, action: Action) -> Result<bool, Denied> {
        match action {
            // Any holder of a session can close those of others.
            Action::OpenSession | Action::Batch => Err(Denied::SessionsClosedToNamespaceTokens),
            Action::Submit => Ok(self.iter().any(|(_, is_writable)| is_writable)),
            _ => Ok(action.allows_namespaces_role()),
        }
    }
}

/// Audit records store this text, so it must not change.
impl fmt::Display for NamespaceGrants {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let grant = |(namespace, is_writable)| format!("{namespace}:{}", access_name(is_writable));
        formatter.write_str(&self.iter().map(grant).collect::<Vec<_>>().join(", "))
    }
}

impl User {
    /// Whether this stands for a namespace token; see [`CatalogState::metered_user`].
    #[must_use]
    pub fn is_namespace_token(&self) -> bool {
        self.issuer_id == TOKEN_ISSUER_ID
    }
}

impl CatalogState {
    /// Returns the end user whose limits a namespace token's action counts against, or `None` for any other token.
    /// Commands and queries are counted separately. The result is for accounting only, and authorizes nothing.
    #[must_use]
    pub fn metered_user(&self, id: TokenId, action: Action) -> Option<User> {
        let token = self.access().token(id)?;
        let (namespaces, tenant) = (token.grant.namespaces()?, token.grant.tenant()?);
        let (kind, requests_per_second_max) = match action {
            Action::Submit => ("commands", COMMANDS_PER_SECOND_MAX),
            _ => ("queries", QUERIES_PER_SECOND_MAX),
        };
        Some(User {
            tenant: tenant.clone(),
            issuer_id: TOKEN_ISSUER_ID,
            subject: format!("{}:{kind}", id.0).into(),
            expires_ms: 0,
            requests_per_second_max,
            identity: namespaces.identity(tenant, &token.name),
        })
    }

    /// Keeps a namespace token away from the tenant's other applications, which may admit any end user.
    pub(super) fn check_namespaces_scope(&self, scope: ResourceScope<'_>) -> Result<(), Denied> {
        match scope {
            ResourceScope::Group(name) if !self.declarations(name).enforces_namespaces => {
                Err(Denied::GroupClosedToNamespaceTokens)
            }
            _ => Ok(()),
        }
    }
}
