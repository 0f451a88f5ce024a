//! Authenticates callers by their tokens. A caller's requests are forwarded with the caller's own token, so
//! the cluster authorizes them. Only background work uses the gateway's token.

mod identity;
mod secret;

pub(crate) use identity::Identity;
pub(crate) use secret::{Secret, SecretDigest};

use crate::connections::Connections;
use crate::guarded::Guarded;
use crate::nodes::Nodes;
use crate::refusal::{Refusal, RefusalKind, is_auth_error};
use nacos_rules::config::By;
use quorate_client::ClientError;
use quorate_client::mask_tokens;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// How often cached tokens are revalidated. As on a node, a revoked token must lose its open connections
/// within five seconds.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(2);
/// An identity without a connection is evicted from the cache after this long without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) identity: Arc<Identity>,
    /// The user name that the client claims, which is not verified.
    pub(crate) user: String,
    /// The IP address that the request came from.
    pub(crate) ip: String,
}

impl From<Caller> for By {
    /// Prefers the token's name, which is verified, to the user name that the client claims.
    fn from(Caller { identity, user, ip }: Caller) -> Self {
        Self { user: identity.name().unwrap_or(&mask_tokens(&user)).to_owned(), ip }
    }
}

/// The identities of all callers, cached by token.
#[derive(Debug)]
pub(crate) struct Callers {
    nodes: Nodes,
    /// The gateway's own identity.
    gateway_identity: Arc<Identity>,
    /// The identity shared by all callers without a token.
    anonymous: Arc<Identity>,
    /// Whether the cluster refuses callers without a token, or `None` until that has been checked.
    refuses_anonymous: Guarded<Option<bool>>,
    by_token: Guarded<HashMap<SecretDigest, Arc<Identity>>>,
}

impl Callers {
    /// Creates an empty cache for the cluster at `nodes`. `gateway_token` is the gateway's own token, if it
    /// has one.
    pub(crate) fn new(nodes: Nodes, gateway_token: Option<&Secret>) -> Result<Self, ClientError> {
        let gateway_identity = Identity::new(nodes.client()?, None);
        let anonymous = match gateway_token {
            None => gateway_identity.clone(),
            Some(token) => {
                gateway_identity.client().replace_token(token.reveal())?;
                Identity::new(nodes.client()?, None)
            }
        };
        Ok(Self {
            nodes,
            gateway_identity,
            anonymous,
            refuses_anonymous: Guarded::default(),
            by_token: Guarded::default(),
        })
    }

    pub(crate) fn gateway_identity(&self) -> &Arc<Identity> {
        &self.gateway_identity
    }

    /// Returns the identity for a credential. As on a node, a credential without the token prefix counts as
    /// absent, so that a cluster without authentication serves clients regardless of their login.
    pub(crate) async fn authenticate(&self, credential: Option<&str>) -> Result<Arc<Identity>, Refusal> {
        let Some(text) = credential.filter(|text| Secret::is_token(text)) else {
            return self.anonymous().await;
        };
        let digest = SecretDigest::new(text);
        let cached = self.by_token.lock().get(&digest).cloned();
        if let Some(cached) = cached {
            cached.mark_used();
            return Ok(cached);
        }
        let client = self.nodes.client()?;
        client.replace_token(text)?;
        let token = client.caller().await?;
        let identity = Identity::new(client, token);
        Ok(self.by_token.lock().entry(digest).or_insert(identity).clone())
    }

    async fn anonymous(&self) -> Result<Arc<Identity>, Refusal> {
        self.anonymous.mark_used();
        if !self.has_token() {
            return Ok(self.anonymous.clone());
        }
        let cached = *self.refuses_anonymous.lock();
        let is_refused = match cached {
            Some(is_refused) => is_refused,
            None => match self.anonymous.client().caller().await {
                Err(error) if !is_auth_error(&error) => return Err(error.into()),
                result => *self.refuses_anonymous.lock().insert(result.is_err()),
            },
        };
        if is_refused {
            return Err(RefusalKind::Forbidden
                .with_message("authentication required; log in with a username and password"));
        }
        Ok(self.anonymous.clone())
    }

    /// Returns whether the gateway has its own token.
    fn has_token(&self) -> bool {
        !Arc::ptr_eq(&self.anonymous, &self.gateway_identity)
    }

    /// Authenticates a login. The password is a token, and the user name must be that token's name.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Result<Arc<Identity>, Refusal> {
        let invalid_login = || {
            RefusalKind::Forbidden
                .with_message("unknown user, or wrong password; the username must be the name of a token")
        };
        let identity = self.authenticate(Some(password)).await.map_err(|refusal| match refusal.kind {
            RefusalKind::Forbidden => invalid_login(),
            _ => refusal,
        })?;
        match identity.name() {
            Some(name) if name == user => Ok(identity),
            Some(_) => Err(invalid_login()),
            // A cluster without authentication has no users, so it accepts any login.
            None => match identity.client().caller().await {
                Err(error) if is_auth_error(&error) => Err(invalid_login()),
                Ok(_) | Err(_) => Ok(identity),
            },
        }
    }

    /// Revalidates cached tokens periodically, and disconnects clients whose token is invalid or has lost
    /// permissions. Never returns.
    pub(crate) async fn run_revalidation(&self, connections: &Connections) {
        let mut ticks = interval(REVALIDATION_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // The cluster lists its anonymous callers for an operator who is about to require tokens. To stay
            // off that list, the gateway sends this anonymous check only while it has anonymous clients.
            let is_used = Arc::strong_count(&self.anonymous) > 1
                || self.anonymous.was_used_within(2 * REVALIDATION_INTERVAL);
            if is_used && self.has_token() {
                let is_refused = self.disconnect_if_revoked(&self.anonymous, connections).await;
                *self.refuses_anonymous.lock() = Some(is_refused);
            }
            let cached: Vec<_> =
                self.by_token.lock().iter().map(|(token, entry)| (*token, entry.clone())).collect();
            for (token, identity) in cached {
                // Any reference other than this clone and the map's belongs to a connection or a request.
                let is_referenced = Arc::strong_count(&identity) > 2;
                if self.disconnect_if_revoked(&identity, connections).await
                    || !is_referenced && !identity.was_used_within(IDLE_TIMEOUT)
                {
                    self.by_token.lock().remove(&token);
                }
            }
        }
    }

    /// Returns whether the cluster now refuses the identity or has reduced its permissions. If so, closes its
    /// connections.
    async fn disconnect_if_revoked(&self, identity: &Arc<Identity>, connections: &Connections) -> bool {
        let is_refused = match identity.client().caller().await {
            Ok(token) => token.is_some_and(|token| identity.update_role(token.role())),
            Err(error) => is_auth_error(&error),
        };
        if is_refused {
            connections.close_for_identity(identity);
        }
        is_refused
    }
}
