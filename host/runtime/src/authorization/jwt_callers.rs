//! Identifies the callers that present a JWT, and enforces the limits of end users.

use super::{Authorizer, PresentedJwt};
use crate::{Deadline, RequestError, clock, mutex::lock};
use quorate_catalog::{Action, Caller, CatalogState, Denied, Principal, User};
use quorate_node::{JwtFacts, quotas::UserLimits};
use quorate_types::SecurityStep;
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

/// Counts as one of a user's open streams until it is dropped.
pub struct UserStreamGuard {
    limits: Arc<Mutex<UserLimits>>,
    user: Arc<User>,
}

impl Drop for UserStreamGuard {
    fn drop(&mut self) {
        lock(&self.limits).close_stream(&self.user);
    }
}

impl Authorizer {
    /// Identifies the caller of a request to `group` by its JWT. Returns `None` if the JWT is not meant for this
    /// cluster, so that the request counts as having no token.
    ///
    /// # Errors
    /// If the JWT is refused, or this node's copy of the catalog is outdated.
    pub async fn identify_jwt(
        &self,
        text: &str,
        group: Option<&str>,
        from: Option<SocketAddr>,
        action: Action,
        deadline: Deadline,
    ) -> Result<Option<(Caller, Arc<PresentedJwt>)>, RequestError> {
        let cached = lock(&self.jwts).get(text);
        let is_cached = cached.is_some();
        let jwt = match cached.map_or_else(|| PresentedJwt::parse(text).map(Arc::new), Ok) {
            Ok(jwt) => jwt,
            Err(_) if self.jwt_facts(&self.state(), None).is_foreign() => return Ok(None),
            Err(refusal) => return Err(Denied::from(refusal).into()),
        };
        let has_issuers = self.state().access().has_issuers();
        let freshness = if has_issuers { self.freshness.refresh(deadline).await } else { Ok(()) };
        let mut result = self.principal_for(&jwt, group);
        if result.is_err() && !self.freshness.is_confirmed() {
            // A node that has just joined would take every JWT for a foreign one.
            self.ensure_security_known(action, deadline).await?;
            result = self.principal_for(&jwt, group);
        }
        let state = self.state();
        let facts = self.jwt_facts(&state, Some(&jwt));
        if lock(&self.jwt_freshness).should_catch_up(clock::monotonic(), &facts, &result) {
            Box::pin(self.freshness.try_catch_up(deadline)).await;
            let may_refuse = facts.may_refuse(self.freshness.is_confirmed());
            result = self.principal_for(&jwt, group);
            if result.is_err() && !may_refuse {
                return Err(RequestError::PermissionsOutdated { node: self.cluster.node() });
            }
        }
        let principal = match result {
            Ok(principal) => freshness.map(|()| Some(principal))?,
            Err(_) if self.jwt_facts(&self.state(), Some(&jwt)).is_foreign() => None,
            Err(denied) => {
                freshness?;
                let error = denied.into();
                if jwt.is_for_operator(self.state().access()) {
                    self.audit_log.record_failed_login(from, action, &error);
                }
                return Err(error);
            }
        };
        // Forged JWTs must not evict verified ones.
        let is_verified = matches!(principal, Some(Principal::User(_) | Principal::Operator(_)));
        if !is_cached && is_verified {
            lock(&self.jwts).insert(jwt.clone());
        }
        Ok(principal.map(|principal| (Caller { principal, address: from }, jwt)))
    }

    fn jwt_facts<'a>(&self, catalog: &'a CatalogState, jwt: Option<&'a PresentedJwt>) -> JwtFacts<'a> {
        let requires_tokens = self.security().step == SecurityStep::Required;
        JwtFacts { catalog, requires_tokens, issuer_url: jwt.map(|jwt| jwt.url.as_str()) }
    }

    fn principal_for(&self, jwt: &PresentedJwt, group: Option<&str>) -> Result<Principal, Denied> {
        jwt.principal(self.state().access(), group, self.time_ms())
    }

    fn metered_user(&self, caller: &Caller, action: Action) -> Option<Arc<User>> {
        match &caller.principal {
            Principal::User(user) => Some(user.clone()),
            Principal::Token(id) => self.state().metered_user(*id, action).map(Arc::new),
            _ => None,
        }
    }

    /// Counts a request against the caller's rate limit, if the caller is an end user or a namespace token.
    ///
    /// # Errors
    /// If the user has reached the limit.
    pub fn admit_user_request(&self, caller: &Caller, action: Action) -> Result<(), RequestError> {
        let Some(user) = self.metered_user(caller, action) else { return Ok(()) };
        lock(&self.user_limits)
            .admit_request(&user, action, clock::monotonic())
            .map_err(RequestError::UserRateExceeded)
    }

    /// Reverts [`admit_user_request`](Self::admit_user_request).
    pub fn refund_user_request(&self, caller: &Caller, action: Action) {
        if let Some(user) = self.metered_user(caller, action) {
            lock(&self.user_limits).refund_request(&user);
        }
    }

    /// Counts a stream against the caller's limit. Returns `None` unless it is an end user or a namespace token.
    /// `capacity` is the number of streams that the tenant can have on this node.
    ///
    /// # Errors
    /// If the user has reached the limit.
    pub fn admit_user_stream(
        &self,
        caller: &Caller,
        capacity: u64,
    ) -> Result<Option<UserStreamGuard>, RequestError> {
        let Some(user) = self.metered_user(caller, Action::LiveQuery) else { return Ok(None) };
        lock(&self.user_limits)
            .open_stream(&user, capacity)
            .map_err(|max| RequestError::UserStreamsExceeded { max })?;
        Ok(Some(UserStreamGuard { limits: self.user_limits.clone(), user }))
    }
}
