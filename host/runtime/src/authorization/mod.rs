//! Authenticates clients and authorizes their calls, based on this node's copy of the catalog.
//!
//! The API identifies each caller with [`Authorizer::identify`], and checks [`Authorizer::allow`] before it
//! passes a request on. Permissions are never checked during apply.

mod anonymous_clients;
mod audit_log;
mod background_refresh;
mod freshness;
mod jwt_cache;
mod jwt_callers;
mod presented_jwt;
mod tenants;

pub use anonymous_clients::AnonymousClient;
pub use audit_log::{AuditLog, PendingAuditRecord};
pub use jwt_callers::UserStreamGuard;
pub use presented_jwt::PresentedJwt;
pub use tenants::{Tenants, TokenSpec};

use crate::{
    Deadline, RequestError, catalog::Catalog, clock, cluster::Cluster, replicas::Registry, requests::Requests,
};
use anonymous_clients::AnonymousClients;
use freshness::{CONFIRM_TIMEOUT, CatalogFreshness};
use jwt_cache::JwtCache;
use quorate_catalog::{
    Action, Allowed, AnyResource, AuthContext, Caller, CatalogState, Denied, Principal, Scoped, Token,
};
use quorate_node::{JwtFreshness, quotas::UserLimits};
use quorate_storage::DataDirectory;
use quorate_types::{PluginReference, SecurityState, SecurityStep, TenantName, TokenText};
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// How often the permissions of a client with an open stream are checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Authenticates callers and checks their permissions.
pub struct Authorizer {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    directory: Arc<DataDirectory>,
    /// The authentication mode that is stored in the data directory. `None` until the node has learned it.
    persisted_security: Mutex<Option<SecurityState>>,
    freshness: CatalogFreshness,
    jwt_freshness: Mutex<JwtFreshness>,
    anonymous_clients: AnonymousClients,
    jwts: Mutex<JwtCache>,
    user_limits: Arc<Mutex<UserLimits>>,
    /// The audit log of this node.
    pub audit_log: Arc<AuditLog>,
}

crate::thread_safety::impl_send_sync!(Authorizer {
    cluster,
    catalog,
    directory,
    persisted_security,
    freshness,
    jwt_freshness,
    anonymous_clients,
    jwts,
    user_limits,
    audit_log
});

impl Authorizer {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        catalog: Arc<Catalog>,
        requests: Arc<Requests>,
        registry: Arc<Registry>,
        directory: Arc<DataDirectory>,
        audit_log: Arc<AuditLog>,
        persisted_security: Option<SecurityState>,
    ) -> Self {
        Self {
            freshness: CatalogFreshness::new(cluster.clone(), requests, registry),
            cluster,
            audit_log,
            catalog,
            directory,
            persisted_security: Mutex::new(persisted_security),
            jwt_freshness: Mutex::default(),
            anonymous_clients: AnonymousClients::default(),
            jwts: Mutex::default(),
            user_limits: Arc::default(),
        }
    }

    fn persisted_security(&self) -> Option<SecurityState> {
        *self.persisted_security.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the inputs of an authorization decision other than the catalog. Reads the clock only for
    /// tokens and JWTs, since nothing else expires.
    fn access_context(&self, principal: &Principal) -> AuthContext {
        let time_ms = if matches!(principal, Principal::Anonymous | Principal::Local) {
            0
        } else {
            clock::now().wall_ms
        };
        AuthContext { time_ms, persisted_security: self.persisted_security().unwrap_or_default() }
    }

    fn state(&self) -> Arc<CatalogState> {
        self.cluster.catalog_state()
    }

    /// Identifies the caller by the token that came with the request, if any. A token that is newer than the
    /// local catalog is looked up with a quorum read.
    ///
    /// # Errors
    /// If the token is invalid, or cannot be verified.
    pub async fn identify(
        &self,
        token_text: Option<&str>,
        from: Option<SocketAddr>,
        action: Action,
        deadline: Deadline,
    ) -> Result<Caller, RequestError> {
        let principal = match token_text {
            Some(text) => {
                let holder = self.authenticate_token(text, deadline).await;
                holder.inspect_err(|error| self.audit_log.record_failed_login(from, action, error))?
            }
            None => {
                self.ensure_security_known(action, deadline).await?;
                self.record_anonymous_call(from, action, 1);
                Principal::Anonymous
            }
        };
        Ok(Caller { principal, address: from })
    }

    fn record_anonymous_call(&self, from: Option<SocketAddr>, action: Action, calls: u64) {
        if self.security().step == SecurityStep::Listed {
            self.anonymous_clients.record(from, action, clock::now().wall_ms, calls);
        }
    }

    async fn authenticate_token(&self, text: &str, deadline: Deadline) -> Result<Principal, RequestError> {
        let invalid = |detail| RequestError::from(Denied::TokenInvalid { cause: detail });
        let text: TokenText = text.parse().map_err(|_| invalid("it is truncated or malformed"))?;
        self.freshness.refresh(deadline).await?;
        let digest = text.secret.digest();
        let secret_matches = || self.state().access().token(text.token).map(|token| token.secret == digest);
        let mut is_match = secret_matches();
        if is_match.is_none() {
            if self.freshness.applied_index() < text.index {
                self.freshness.catch_up(text.index, deadline).await?;
            }
            // Even without a wait, the token may have been applied since the first look-up.
            is_match = secret_matches();
        }
        match is_match {
            Some(true) => Ok(Principal::Token(text.token)),
            _ => Err(invalid("it was revoked or belongs to another cluster")),
        }
    }

    /// Ensures that this node knows whether clients must authenticate. The mode on its disk may be outdated.
    async fn ensure_security_known(&self, action: Action, deadline: Deadline) -> Result<(), RequestError> {
        let persisted_security = self.persisted_security();
        let never_required_tokens = persisted_security == Some(SecurityState::default());
        let requires_tokens = persisted_security
            .is_some_and(|persisted_security| persisted_security.step == SecurityStep::Required);
        // Before the node is in a cluster, these calls reveal nothing but the node itself.
        let is_node_level_action = matches!(
            action,
            Action::ListNodes
                | Action::NodeStatus
                | Action::ReadMetrics
                | Action::Reflect
                | Action::ReflectAlpha
        );
        let reveals_only_this_node = is_node_level_action && self.state().nodes().next().is_none();
        if self.freshness.is_confirmed() || reveals_only_this_node || requires_tokens {
            return Ok(());
        }
        if never_required_tokens {
            // The cluster may have begun to require tokens while this node was down. Without a quorum, the
            // node keeps its stored mode. That is safe because the cluster starts to require tokens only
            // after every node has acknowledged that this may happen.
            return self.freshness.wait_for_first_attempt(deadline).await;
        }
        self.freshness.confirm(deadline).await
    }

    /// Returns the authentication mode, which determines how this node treats clients without a token.
    pub fn security(&self) -> SecurityState {
        self.state().security(&self.access_context(&Principal::Anonymous))
    }

    /// Returns this node's time, in milliseconds since the Unix epoch.
    pub fn time_ms(&self) -> u64 {
        clock::now().wall_ms
    }

    /// Whether the current authentication mode is stored on this node's disk.
    pub fn is_security_persisted(&self) -> bool {
        self.persisted_security() == Some(self.security())
    }

    /// Returns when this node began to list unauthenticated clients, in milliseconds since the Unix epoch,
    /// and the clients that it has served.
    pub fn anonymous_clients(&self) -> (Option<u64>, Vec<AnonymousClient>) {
        self.anonymous_clients.list()
    }

    /// Checks whether `caller` may perform `action` on `target`. A denial is recorded in the audit log.
    ///
    /// # Errors
    /// If the call is denied.
    pub fn allow<T: Scoped>(
        &self,
        caller: &Caller,
        action: Action,
        target: T,
    ) -> Result<Allowed<T>, RequestError> {
        let state = self.state();
        state.allow_or_return(caller, action, target, &self.access_context(&caller.principal)).map_err(
            |(denied, target)| {
                self.audit_log.record_denial(&state, caller, action, target.resource_scope(), &denied);
                denied.into()
            },
        )
    }

    /// Starts the audit record of an authorized action.
    pub fn audit_action(&self, caller: &Caller, action: Action, target: &impl Scoped) -> PendingAuditRecord {
        self.audit_log.start_action(&self.state(), caller, action, target.resource_scope())
    }

    /// Whether `caller` would be allowed to perform `action`. Records nothing in the audit log.
    pub fn is_allowed(&self, caller: &Caller, action: Action) -> bool {
        self.state().allow(caller, action, AnyResource, &self.access_context(&caller.principal)).is_ok()
    }

    /// Checks whether `caller` may make a group run `plugin`. A denial is recorded in the audit log under
    /// `action`.
    ///
    /// # Errors
    /// If the call is denied.
    pub fn allow_plugin(
        &self,
        caller: &Caller,
        action: Action,
        plugin: &PluginReference,
    ) -> Result<(), RequestError> {
        let state = self.state();
        state.allow_plugin(caller, plugin, &self.access_context(&caller.principal)).map_err(|denied| {
            self.audit_log.record_denial(&state, caller, action, plugin.resource_scope(), &denied);
            denied.into()
        })
    }

    /// Whether `plugin` is listed for `caller` as a plugin that its groups may run.
    pub fn is_plugin_visible(&self, caller: &Caller, plugin: &PluginReference) -> bool {
        self.state().allow_plugin(caller, plugin, &self.access_context(&caller.principal)).is_ok()
    }

    /// Returns the only tenant that `caller` may see, or `None` if it may see all tenants.
    ///
    /// # Errors
    /// If the caller's token is no longer valid.
    pub fn visible_tenant(&self, caller: &Caller) -> Result<Option<TenantName>, RequestError> {
        let state = self.state();
        Ok(state
            .grant(caller, &self.access_context(&caller.principal))?
            .and_then(|grant| grant.tenant().cloned()))
    }

    /// The caller as plugins see it; `None` without a token.
    ///
    /// # Errors
    /// If the token has been revoked.
    pub fn identity(&self, caller: &Caller) -> Result<Option<quorate_types::Caller>, RequestError> {
        Ok(self.state().identity(caller)?)
    }

    /// Whether the caller's token is limited to Nacos namespaces.
    pub fn is_namespace_token(&self, caller: &Caller) -> bool {
        let Principal::Token(id) = caller.principal else { return false };
        self.state().access().token(id).is_some_and(|token| token.grant.namespaces().is_some())
    }

    /// Returns the caller's token, if it authenticated with one.
    pub fn token_of(&self, caller: &Caller) -> Option<Token> {
        let Principal::Token(id) = caller.principal else { return None };
        self.state().access().token(id).cloned()
    }

    /// Waits until a caller with an open stream is no longer authorized, and returns the reason.
    pub async fn wait_until_unauthorized(
        &self,
        caller: Caller,
        jwt: Option<&PresentedJwt>,
        action: Action,
    ) -> RequestError {
        loop {
            tokio::time::sleep(RECHECK_INTERVAL).await;
            let refreshed = match caller.principal {
                Principal::Token(_)
                | Principal::Operator(_)
                | Principal::User(_)
                | Principal::UnverifiedUser => self.freshness.refresh(Deadline::after(CONFIRM_TIMEOUT)).await,
                Principal::Anonymous => {
                    // Keep the client on the list of clients without a token, because requiring tokens would
                    // cut off its stream too.
                    self.record_anonymous_call(caller.address, action, 0);
                    Ok(())
                }
                Principal::Local => Ok(()),
            };
            if let Some(Err(refusal)) =
                jwt.map(|jwt| jwt.check_key(self.state().access(), &caller.principal, self.time_ms()))
            {
                return Denied::from(refusal).into();
            }
            if let Err(error) = refreshed.and_then(|()| self.allow(&caller, action, AnyResource)) {
                return error;
            }
        }
    }
}
