//! Authenticates callers by their tokens. A caller's requests are forwarded with the caller's own token, so
//! the cluster authorizes them. The gateway checks permissions itself where it answers from its cache or
//! acts with its own token.

mod secret;

pub(crate) use secret::Secret;

use crate::connections::Connections;
use crate::environment::unix_ms;
use crate::guarded::Guarded;
use crate::nodes::Nodes;
use crate::refusal::{Refusal, RefusalKind, is_auth_error};
use crate::upstream::{Group, Identity, is_outage};
use nacos_rules::config::By;
use quorate_client::{Client, ClientError, Token, mask_tokens};
use quorate_nacos_decisions::availability::Phase;
use quorate_nacos_decisions::token_digest::SecretDigest;
use quorate_nacos_decisions::verified::{SavedCallers, Verified};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// How often cached tokens are revalidated. As on a node, a revoked token must lose its open connections
/// within five seconds.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(2);
/// An identity without a connection is evicted from the cache after this long without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a surviving node has to object to a known caller during an outage.
const OUTAGE_CHECK_TIMEOUT: Duration = Duration::from_millis(500);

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
    /// The tokens from the cache file. They cannot be revalidated until a client presents them, so they are
    /// forgotten like idle identities.
    restored: Guarded<BTreeMap<SecretDigest, Verified>>,
    /// The cluster counts as unavailable while all of these groups are.
    pub(crate) groups: Vec<Arc<Group>>,
}

impl Callers {
    /// Creates an empty cache for the cluster at `nodes`. `gateway_token` is the gateway's own token, if it
    /// has one.
    pub(crate) fn new(nodes: Nodes, gateway_token: Option<&Secret>) -> Result<Self, ClientError> {
        let gateway_identity = Identity::new(nodes.client(gateway_token.map(Secret::reveal))?, None);
        let anonymous = match gateway_token {
            None => gateway_identity.clone(),
            Some(_) => Identity::new(nodes.client(None)?, None),
        };
        Ok(Self {
            nodes,
            gateway_identity,
            anonymous,
            refuses_anonymous: Guarded::default(),
            restored: Guarded::default(),
            groups: Vec::new(),
            by_token: Guarded::default(),
        })
    }

    pub(crate) fn gateway_identity(&self) -> &Arc<Identity> {
        &self.gateway_identity
    }

    pub(crate) fn save(&self) -> SavedCallers {
        let mut tokens = self.restored.lock().clone();
        tokens.extend(
            self.by_token.lock().iter().filter_map(|(digest, identity)| Some((*digest, identity.token()?))),
        );
        SavedCallers {
            refuses_anonymous: *self.refuses_anonymous.lock(),
            tokens: tokens.into_iter().collect(),
        }
    }

    pub(crate) fn restore(&self, saved: SavedCallers) {
        *self.refuses_anonymous.lock() = saved.refuses_anonymous;
        self.restored.lock().extend(saved.tokens);
    }

    fn is_cut_off(&self) -> bool {
        !self.groups.is_empty() && self.groups.iter().all(|group| group.phase() == Phase::Outage)
    }

    /// Asks a node to describe the client's token.
    async fn describe(&self, client: &Client) -> Result<Option<Token>, ClientError> {
        let client =
            if self.is_cut_off() { client.with_deadline(OUTAGE_CHECK_TIMEOUT) } else { client.clone() };
        client.caller().await
    }

    /// Returns the identity for a credential. As on a node, a credential without the token prefix counts as
    /// absent, so that a cluster without authentication serves clients regardless of their login.
    pub(crate) async fn authenticate(&self, credential: Option<&str>) -> Result<Arc<Identity>, Refusal> {
        let Some(text) = credential.filter(|text| Secret::is_token(text)) else {
            return self.anonymous().await;
        };
        let digest = SecretDigest::new(text);
        let cached = self.by_token.lock().get(&digest).cloned();
        let identity = match cached {
            Some(cached) => cached,
            None => Box::pin(self.verify(text, digest)).await?,
        };
        if identity.is_expired(unix_ms()) {
            return Err(RefusalKind::Forbidden.with_message("the token has expired; log in with a new one"));
        }
        identity.mark_used();
        Ok(identity)
    }

    async fn verify(&self, text: &str, digest: SecretDigest) -> Result<Arc<Identity>, Refusal> {
        let restored = self.restored.lock().get(&digest).cloned();
        // A node without a quorum may have missed a revocation.
        if restored.is_none() && self.is_cut_off() {
            return Err(RefusalKind::Unavailable.with_message(
                "this gateway has not verified the token, or it has expired; retry when the cluster is available",
            ));
        }
        let client = self.nodes.client(Some(text))?;
        let token = match self.describe(&client).await {
            Ok(token) => token.map(Verified::from),
            Err(error) if restored.is_some() && is_outage(&error) => restored,
            Err(error) => {
                if is_auth_error(&error) {
                    self.restored.lock().remove(&digest);
                }
                return Err(error.into());
            }
        };
        Ok(self.by_token.lock().entry(digest).or_insert(Identity::new(client, token)).clone())
    }

    async fn anonymous(&self) -> Result<Arc<Identity>, Refusal> {
        self.anonymous.mark_used();
        if !self.has_token() {
            return Ok(self.anonymous.clone());
        }
        let cached = *self.refuses_anonymous.lock();
        let is_refused = match cached {
            Some(is_refused) => is_refused,
            None => match self.describe(self.anonymous.client()).await {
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
    pub(crate) fn has_token(&self) -> bool {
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
            None => match self.describe(identity.client()).await {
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
        let mut available_for = Duration::ZERO;
        loop {
            ticks.tick().await;
            // Idle callers are kept during an outage, because they could not be verified again.
            let may_forget = self.groups.iter().any(|group| group.phase() == Phase::Available);
            if may_forget {
                available_for += REVALIDATION_INTERVAL;
            }
            if available_for >= IDLE_TIMEOUT {
                self.restored.lock().clear();
            }
            // The cluster lists its anonymous callers for an operator who is about to require tokens. To stay
            // off that list, the gateway sends this anonymous check only while it has anonymous clients.
            let is_used = Arc::strong_count(&self.anonymous) > 1
                || self.anonymous.was_used_within(2 * REVALIDATION_INTERVAL);
            if is_used && self.has_token() {
                if let Some(is_refused) = self.is_revoked(&self.anonymous).await {
                    *self.refuses_anonymous.lock() = Some(is_refused);
                    if is_refused {
                        connections.close_for_identity(&self.anonymous);
                    }
                }
            } else if may_forget && !self.anonymous.was_used_within(IDLE_TIMEOUT) {
                *self.refuses_anonymous.lock() = None;
            }
            self.revalidate_tokens(connections, may_forget).await;
        }
    }

    async fn revalidate_tokens(&self, connections: &Connections, may_forget: bool) {
        let cached = self.by_token.lock().clone();
        let mut is_reachable = true;
        for (digest, identity) in cached {
            // Any reference other than this clone and the map's belongs to a connection or a request.
            let is_idle = Arc::strong_count(&identity) <= 2 && !identity.was_used_within(IDLE_TIMEOUT);
            // One timeout per round, so that expiry is noticed in time without a node.
            let verdict = if is_reachable { self.is_revoked(&identity).await } else { None };
            is_reachable = verdict.is_some() || !self.is_cut_off();
            let is_revoked = verdict == Some(true) || identity.is_expired(unix_ms());
            if is_revoked {
                connections.close_for_identity(&identity);
            }
            if is_revoked || is_idle && may_forget {
                self.restored.lock().remove(&digest);
                self.by_token.lock().remove(&digest);
            }
        }
    }

    /// Returns whether the cluster now refuses the identity or has reduced its permissions, or `None` if no
    /// node can tell.
    async fn is_revoked(&self, identity: &Identity) -> Option<bool> {
        match self.describe(identity.client()).await {
            Ok(token) => Some(token.is_some_and(|token| identity.update(token.into()))),
            Err(error) => is_auth_error(&error).then_some(true),
        }
    }
}
