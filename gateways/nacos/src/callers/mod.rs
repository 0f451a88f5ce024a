//! Who asks for something, and by what right. Whatever a caller asks for is asked of the cluster with the caller's
//! own token, so the cluster decides; only what nobody asked for is done with the gateway's.

mod identity;
mod secret;

pub(crate) use identity::Identity;
pub(crate) use secret::{Secret, SecretDigest};

use crate::connections::Connections;
use crate::guarded::Guarded;
use crate::nodes::Nodes;
use crate::refusal::{Kind, Refusal, is_of_rights};
use nacos_rules::config::By;
use quorate_client::ClientError;
use quorate_client::mask_tokens;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// How often it is looked whether tokens are still of use. One that is not must end what it has open within five
/// seconds, as at a node.
const PERIOD: Duration = Duration::from_secs(2);
/// Whoever asks for nothing for so long, and has no connection, is forgotten.
const IDLE: Duration = Duration::from_secs(600);

/// Somebody who asks for something.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) identity: Arc<Identity>,
    /// The name that the client gives its user.
    pub(crate) user: String,
    /// The address that the request came from.
    pub(crate) ip: String,
}

impl From<Caller> for By {
    /// A token's name is certain, and what a client says of itself is not.
    fn from(Caller { identity, user, ip }: Caller) -> Self {
        Self { user: identity.name().unwrap_or(&mask_tokens(&user)).to_owned(), ip }
    }
}

/// Everybody who asks, by the tokens that they show.
#[derive(Debug)]
pub(crate) struct Callers {
    nodes: Nodes,
    /// The gateway.
    itself: Arc<Identity>,
    /// Whoever shows no token.
    anyone: Arc<Identity>,
    /// Whether the cluster refuses whoever shows no token, once that was asked.
    refuses_anyone: Guarded<Option<bool>>,
    known: Guarded<HashMap<SecretDigest, Arc<Identity>>>,
}

impl Callers {
    /// The callers of a gateway with this token of its own, in the cluster of these nodes.
    pub(crate) fn new(nodes: Nodes, own: Option<&Secret>) -> Result<Self, ClientError> {
        let itself = Identity::new(nodes.client()?, None);
        let anyone = match own {
            None => itself.clone(),
            Some(token) => {
                itself.client().replace_token(token.reveal())?;
                Identity::new(nodes.client()?, None)
            }
        };
        Ok(Self { nodes, itself, anyone, refuses_anyone: Guarded::default(), known: Guarded::default() })
    }

    /// The gateway.
    pub(crate) fn itself(&self) -> &Arc<Identity> {
        &self.itself
    }

    /// Whoever shows this. As for the cluster's nodes, a text that is not meant to be a token of theirs is none: an
    /// open cluster serves clients whatever they log in with.
    pub(crate) async fn find(&self, shown: Option<&str>) -> Result<Arc<Identity>, Refusal> {
        let Some(text) = shown.filter(|text| Secret::is_token(text)) else {
            return self.anyone().await;
        };
        let digest = SecretDigest::of(text);
        let known = self.known.lock().get(&digest).cloned();
        if let Some(known) = known {
            known.is_used();
            return Ok(known);
        }
        let client = self.nodes.client()?;
        client.replace_token(text)?;
        let token = client.caller().await?;
        let identity = Identity::new(client, token);
        Ok(self.known.lock().entry(digest).or_insert(identity).clone())
    }

    async fn anyone(&self) -> Result<Arc<Identity>, Refusal> {
        self.anyone.is_used();
        if !self.has_token() {
            return Ok(self.anyone.clone());
        }
        let known = *self.refuses_anyone.lock();
        let is_refused = match known {
            Some(is_refused) => is_refused,
            None => match self.anyone.client().caller().await {
                Err(error) if !is_of_rights(&error) => return Err(error.into()),
                answered => *self.refuses_anyone.lock().insert(answered.is_err()),
            },
        };
        if is_refused {
            return Err(
                Kind::Forbidden.because("authentication required; log in with a username and password")
            );
        }
        Ok(self.anyone.clone())
    }

    /// Whether the gateway has a token of its own.
    fn has_token(&self) -> bool {
        !Arc::ptr_eq(&self.anyone, &self.itself)
    }

    /// Whoever logs in with this password, which is a token, and the name of that.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Result<Arc<Identity>, Refusal> {
        let wrong = || {
            Kind::Forbidden
                .because("unknown user, or wrong password; the username must be the name of a token")
        };
        let identity = self.find(Some(password)).await.map_err(|refusal| match refusal.kind {
            Kind::Forbidden => wrong(),
            _ => refusal,
        })?;
        match identity.name() {
            Some(name) if name == user => Ok(identity),
            Some(_) => Err(wrong()),
            // An open cluster has no users.
            None => match identity.client().caller().await {
                Err(error) if is_of_rights(&error) => Err(wrong()),
                Ok(_) | Err(_) => Ok(identity),
            },
        }
    }

    /// Looks whether tokens that were shown are still of use, and sends away who has shown one that is not, or of less
    /// than before; for ever.
    pub(crate) async fn keep_current(&self, connections: &Connections) {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // A cluster that is about to ask for tokens lists who calls without one: it is asked only for others.
            let is_used = Arc::strong_count(&self.anyone) > 1 || self.anyone.was_used_within(2 * PERIOD);
            if is_used && self.has_token() {
                let is_refused = self.is_refused(&self.anyone, connections).await;
                *self.refuses_anyone.lock() = Some(is_refused);
            }
            let known: Vec<_> = self.known.lock().iter().map(|(token, one)| (*token, one.clone())).collect();
            for (token, identity) in known {
                // Beside this one and the map, those of connections and of requests.
                let is_held = Arc::strong_count(&identity) > 2;
                if self.is_refused(&identity, connections).await
                    || !is_held && !identity.was_used_within(IDLE)
                {
                    self.known.lock().remove(&token);
                }
            }
        }
    }

    /// Whether the cluster refuses somebody, or what it let that one do before, who then hears of nothing any more.
    async fn is_refused(&self, identity: &Arc<Identity>, connections: &Connections) -> bool {
        let is_refused = match identity.client().caller().await {
            Ok(token) => token.is_some_and(|token| identity.takes_weaker_role(token.role())),
            Err(error) => is_of_rights(&error),
        };
        if is_refused {
            connections.end_those_of(identity);
        }
        is_refused
    }
}
