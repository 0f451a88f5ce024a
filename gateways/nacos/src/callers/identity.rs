//! Holds the gateway's state for one token: its cluster client, its role and its command queues.

use crate::guarded::Guarded;
use crate::naming::Writer;
use crate::upstream::Submitter;
use quorate_client::{Client, Token, TokenRole};
use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The holder of a token, or the anonymous caller, with the cluster client and queues that carry its
/// requests.
#[derive(Debug)]
pub(crate) struct Identity {
    client: Client,
    token: Option<Token>,
    /// The token's role, as last reported by the cluster.
    role: Guarded<TokenRole>,
    /// The `Submitter` that sends this identity's commands to each group, by group name.
    submitters: Guarded<HashMap<String, Arc<Submitter>>>,
    writers: Guarded<HashMap<String, Writer>>,
    last_used: Guarded<Instant>,
}

/// Returns whether `role` permits reading the data of its tenant, and also writing if `is_write` is set.
fn role_permits(role: TokenRole, is_write: bool) -> bool {
    match role {
        TokenRole::Read => !is_write,
        TokenRole::Write | TokenRole::Publish | TokenRole::Admin => true,
        TokenRole::Operator | TokenRole::Backup | TokenRole::Gateway | TokenRole::Unspecified => false,
    }
}

impl Identity {
    /// Creates an identity whose requests go through `client`. `token` is the cluster's description of the
    /// client's token, if one was looked up.
    pub(crate) fn new(client: Client, token: Option<Token>) -> Arc<Self> {
        let role = Guarded::new(token.as_ref().map_or(TokenRole::Unspecified, Token::role));
        Arc::new(Self {
            client,
            token,
            role,
            submitters: Guarded::default(),
            writers: Guarded::default(),
            last_used: Guarded::new(Instant::now()),
        })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the token's name, or `None` without a token.
    pub(crate) fn name(&self) -> Option<&str> {
        self.token.as_ref().map(|token| token.name.as_str())
    }

    /// Returns the token's ID, or 0 without a token.
    pub(crate) fn token_id(&self) -> u64 {
        self.token.as_ref().map_or(0, |token| token.id)
    }

    /// Returns the token's expiry time in milliseconds since the Unix epoch, if it has one.
    pub(crate) fn expires_ms(&self) -> Option<u64> {
        self.token.as_ref().map(|token| token.expires_ms).filter(|expires_ms| *expires_ms > 0)
    }

    /// Returns whether the token has the admin role for the whole cluster.
    pub(crate) fn is_admin(&self) -> bool {
        let is_cluster_wide = self.token.as_ref().is_some_and(|token| token.tenant.is_empty());
        is_cluster_wide && *self.role.lock() == TokenRole::Admin
    }

    /// Stores the token's current role. Returns whether the token has lost read or write permission.
    pub(crate) fn update_role(&self, role: TokenRole) -> bool {
        let previous = mem::replace(&mut *self.role.lock(), role);
        [false, true]
            .into_iter()
            .any(|is_write| role_permits(previous, is_write) && !role_permits(role, is_write))
    }

    /// Returns whether the token may read the data of `tenant`, and also write it if `is_write` is set. Used
    /// only for requests that do not reach the cluster with this token; the cluster authorizes all others.
    pub(crate) fn permits(&self, is_write: bool, tenant: &str) -> bool {
        let Some(token) = &self.token else { return true };
        role_permits(*self.role.lock(), is_write) && (token.tenant.is_empty() || token.tenant == tenant)
    }

    /// Returns this identity's command submitter for `group`, creating it on first use.
    pub(crate) fn submitter(&self, group: &str) -> Arc<Submitter> {
        let mut submitters = self.submitters.lock();
        let new = || Arc::new(Submitter::new(&self.client, group));
        submitters.entry(group.to_owned()).or_insert_with(new).clone()
    }

    /// Returns the `Writer` that queues this identity's service registry operations for `group`, starting it
    /// on first use.
    pub(crate) fn writer(&self, group: &str) -> Writer {
        let submitter = self.submitter(group);
        self.writers.lock().entry(group.to_owned()).or_insert_with(|| Writer::start(submitter)).clone()
    }

    /// Records that the identity has just made a request.
    pub(crate) fn mark_used(&self) {
        *self.last_used.lock() = Instant::now();
    }

    pub(crate) fn was_used_within(&self, time: Duration) -> bool {
        self.last_used.lock().elapsed() < time
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::ClientConfig;

    #[test]
    fn role_applies_only_in_its_tenant() {
        let client = Client::lazy(["127.0.0.1:1"], ClientConfig::default()).expect("an address");
        let permits = |tenant: &str, role: TokenRole| {
            let token = Token { tenant: tenant.to_owned(), role: role.into(), ..Token::default() };
            let identity = Identity::new(client.clone(), Some(token));
            [identity.permits(false, "nacos"), identity.permits(true, "nacos")]
        };
        assert_eq!(permits("nacos", TokenRole::Read), [true, false]);
        assert_eq!(permits("nacos", TokenRole::Write), [true, true]);
        assert_eq!(permits("other", TokenRole::Admin), [false, false]);
        assert_eq!(permits("", TokenRole::Admin), [true, true]);
        assert_eq!(permits("", TokenRole::Operator), [false, false]);
        assert!(
            Identity::new(client, None).permits(true, "nacos"),
            "the cluster, not the gateway, authorizes anonymous callers"
        );
    }

    #[test]
    fn role_downgrade_reduces_permissions() {
        let client = Client::lazy(["127.0.0.1:1"], ClientConfig::default()).expect("an address");
        let token = Token { role: TokenRole::Write.into(), ..Token::default() };
        let identity = Identity::new(client, Some(token));
        assert!(!identity.update_role(TokenRole::Publish), "no permission is lost, so connections stay open");
        assert!(identity.update_role(TokenRole::Read));
        assert_eq!([identity.permits(false, "nacos"), identity.permits(true, "nacos")], [true, false]);
    }
}
