//! Holds the gateway's state for one token: its link to the cluster, its role and its command queues.

use super::{Writer, into_reply};
use crate::environment::{Link, Retries};
use crate::guarded::Guarded;
use crate::refusal::Refusal;
use bytes::Bytes;
use quorate_client::TokenRole;
use quorate_nacos_decisions::verified::Verified;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The holder of a token, or the anonymous caller, with the link and queues that carry its
/// requests.
#[derive(Debug)]
pub(crate) struct Identity {
    link: Arc<dyn Link>,
    name: Option<String>,
    /// The token, as last described by the cluster.
    token: Guarded<Option<Verified>>,
    /// By the name of their group.
    writers: Guarded<HashMap<String, Writer>>,
    last_used: Guarded<Option<Duration>>,
}

impl Identity {
    /// `token` is the description of the link's token, if one was looked up.
    pub(crate) fn new(link: Arc<dyn Link>, token: Option<Verified>) -> Arc<Self> {
        Arc::new(Self {
            link,
            name: token.as_ref().map(|token| token.name.clone()),
            token: Guarded::new(token),
            writers: Guarded::default(),
            last_used: Guarded::default(),
        })
    }

    pub(crate) fn link(&self) -> &dyn Link {
        &*self.link
    }

    /// Returns the token's name, or `None` without a token.
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns the token's ID, or 0 without a token.
    pub(crate) fn token_id(&self) -> u64 {
        self.token.lock().as_ref().map_or(0, |token| token.id)
    }

    /// Returns the token's expiry time in milliseconds since the Unix epoch, if it has one.
    pub(crate) fn expires_ms(&self) -> Option<u64> {
        self.token.lock().as_ref()?.expires_ms
    }

    /// Returns whether the token has the admin role for the whole cluster.
    pub(crate) fn is_admin(&self) -> bool {
        self.token
            .lock()
            .as_ref()
            .is_some_and(|token| token.tenant.is_empty() && token.role() == TokenRole::Admin)
    }

    /// Returns whether the token is limited to namespaces.
    pub(crate) fn is_limited(&self) -> bool {
        self.token.lock().as_ref().is_some_and(|token| token.role() == TokenRole::Namespaces)
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms().is_some_and(|expires_ms| expires_ms <= now_ms)
    }

    /// Stores the token's current description. Returns whether the token has lost a permission.
    pub(crate) fn update(&self, current: Verified) -> bool {
        let mut token = self.token.lock();
        let has_lost = token.as_ref().is_some_and(|previous| previous.exceeds(&current));
        *token = Some(current);
        has_lost
    }

    /// Returns whether the token may read a namespace of `tenant`, and also write it if `is_write` is set.
    /// Callers without a token get an identity only if the cluster admits them.
    pub(crate) fn permits(&self, is_write: bool, tenant: &str, namespace: &str) -> bool {
        self.token.lock().as_ref().is_none_or(|token| token.permits(is_write, tenant, namespace))
    }

    /// Submits a command, and waits through any outage. Returns its reply and its log index.
    pub(crate) async fn submit(
        &self,
        group: &str,
        command: Bytes,
        is_idempotent: bool,
    ) -> Result<(Bytes, u64), Refusal> {
        let answered =
            self.link.submit(group, command, Retries { uses_key: self.is_limited(), is_idempotent }).await?;
        Ok((into_reply(answered.outcome)?, answered.index))
    }

    /// Returns the queue of this identity's operations for a registry.
    pub(crate) fn writer(&self, group: &str) -> Writer {
        self.writers.lock().entry(group.to_owned()).or_insert_with(|| self.separate_writer(group)).clone()
    }

    /// Starts a queue that no backlog of the usual one delays.
    pub(crate) fn separate_writer(&self, group: &str) -> Writer {
        Writer::start(self.link.clone(), group, Retries { uses_key: self.is_limited(), is_idempotent: true })
    }

    /// Records that the identity has just made a request.
    pub(crate) fn mark_used(&self, now: Duration) {
        *self.last_used.lock() = Some(now);
    }

    pub(crate) fn was_used_within(&self, time: Duration, now: Duration) -> bool {
        self.last_used.lock().is_some_and(|at| now < at + time)
    }
}
