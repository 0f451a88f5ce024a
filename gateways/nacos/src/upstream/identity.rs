//! Holds the gateway's state for one token: its cluster client, its role and its command queues.

use super::{Submitter, Writer};
use crate::guarded::Guarded;
use quorate_client::{Client, TokenRole};
use quorate_nacos_decisions::verified::Verified;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The holder of a token, or the anonymous caller, with the cluster client and queues that carry its
/// requests.
#[derive(Debug)]
pub(crate) struct Identity {
    client: Client,
    name: Option<String>,
    /// The token, as last described by the cluster.
    token: Guarded<Option<Verified>>,
    /// The `Submitter` that sends this identity's commands to each group, by group name.
    submitters: Guarded<HashMap<String, Arc<Submitter>>>,
    writers: Guarded<HashMap<String, Writer>>,
    last_used: Guarded<Instant>,
}

impl Identity {
    /// Creates an identity whose requests go through `client`. `token` is the cluster's description of the
    /// client's token, if one was looked up.
    pub(crate) fn new(client: Client, token: Option<Verified>) -> Arc<Self> {
        Arc::new(Self {
            client,
            name: token.as_ref().map(|token| token.name.clone()),
            token: Guarded::new(token),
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

    pub(crate) fn token(&self) -> Option<Verified> {
        self.token.lock().clone()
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

    /// Returns this identity's command submitter for `group`, creating it on first use.
    pub(crate) fn submitter(&self, group: &str) -> Arc<Submitter> {
        let mut submitters = self.submitters.lock();
        let new = || Arc::new(Submitter::new(&self.client, group, self.is_limited()));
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
