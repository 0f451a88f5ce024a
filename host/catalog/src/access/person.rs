//! End users and operators: the callers that an issuer has authenticated. The runtime verifies their JWTs, and
//! this module decides what they may do, and for how long.

use super::{AccessState, Action, Denied, Grant, Issuer, ResourceScope};
use crate::limits::{ACTOR_BYTES_MAX, USER_REQUESTS_PER_SECOND_DEFAULT};
use quorate_types::{Caller, JwtRefusal, TenantName};
use std::sync::Arc;

/// An end user of one tenant's application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub tenant: TenantName,
    pub issuer_id: u64,
    pub subject: Arc<str>,
    /// The time from which the JWT is refused, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The user's rate limit on each node. Never 0.
    pub requests_per_second_max: u32,
    /// The caller as plugins see it.
    pub identity: Caller,
}

/// A person who has a role through single sign-on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    pub issuer_id: u64,
    /// For display only, because the provider may not have verified it.
    pub email: Option<String>,
    pub grant: Grant,
    /// The time from which the JWT is refused, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// The caller as plugins see it, with the name `sso:ISSUER:SUBJECT`.
    pub identity: Caller,
}

impl Operator {
    /// The person's name in audit records: `sso:ISSUER:SUBJECT (EMAIL)`, truncated to the limit for actors.
    #[must_use]
    pub fn actor(&self) -> String {
        let name = self.identity.name();
        let mut actor =
            self.email.as_ref().map_or_else(|| name.to_owned(), |email| format!("{name} ({email})"));
        while actor.len() > ACTOR_BYTES_MAX {
            actor.pop();
        }
        actor
    }

    /// The name of the issuer.
    #[must_use]
    pub fn issuer(&self) -> &str {
        self.identity.name().split(':').nth(1).unwrap_or_default()
    }
}

impl Issuer {
    /// Returns the user of a verified JWT, or `None` if this is an issuer of operators. `claims` is the JSON
    /// object of the selected claims.
    #[must_use]
    pub fn user(&self, subject: &str, claims: &str, expires_ms: u64) -> Option<User> {
        let (tenant, rate) = (self.name.tenant()?, self.settings.requests_per_second_max);
        Some(User {
            tenant: tenant.clone(),
            issuer_id: self.id,
            subject: subject.into(),
            expires_ms,
            requests_per_second_max: if rate == 0 { USER_REQUESTS_PER_SECOND_DEFAULT } else { rate },
            identity: Caller::user(tenant.as_str(), self.name.name(), subject, claims),
        })
    }

    /// Returns the operator of a verified JWT, with the role of the first rule that `matches`, if there is one.
    pub fn operator(
        &self,
        subject: &str,
        email: Option<&str>,
        expires_ms: u64,
        matches: impl Fn(&str, &str) -> bool,
    ) -> Option<Operator> {
        let grant = self.settings.roles.iter().find(|rule| matches(&rule.claim, &rule.value))?.grant.clone();
        let identity = grant.identity(&format!("sso:{}:{subject}", self.name));
        let email = email.filter(|email| email.len() <= ACTOR_BYTES_MAX && !email.contains(char::is_control));
        Some(Operator { issuer_id: self.id, email: email.map(str::to_owned), grant, expires_ms, identity })
    }
}

impl AccessState {
    /// Checks that a JWT has not expired, and returns its issuer unless that was deleted or replaced.
    fn current_issuer(&self, owner: &str, id: u64, expires_ms: u64, now_ms: u64) -> Result<&Issuer, Denied> {
        if expires_ms <= now_ms {
            return Err(JwtRefusal::Expired.into());
        }
        self.issuers_of(owner).find(|issuer| issuer.id == id).ok_or(Denied::JwtInvalid(JwtRefusal::Issuer))
    }

    pub(super) fn check_operator(&self, operator: &Operator, now_ms: u64) -> Result<(), Denied> {
        self.current_issuer("", operator.issuer_id, operator.expires_ms, now_ms).map(drop)
    }

    /// The decision never depends on whether a group exists.
    pub(super) fn check_user(
        &self,
        user: &User,
        action: Action,
        scope: ResourceScope<'_>,
        now_ms: u64,
    ) -> Result<(), Denied> {
        let issuer = self.current_issuer(user.tenant.as_str(), user.issuer_id, user.expires_ms, now_ms)?;
        match scope {
            _ if !action.allows_users() => Err(Denied::ActionClosedToUsers),
            ResourceScope::Any => Ok(()),
            ResourceScope::Group(name) if name.tenant() != user.tenant.as_str() => {
                Err(Denied::UserOfOtherTenant)
            }
            ResourceScope::Group(name) => {
                // A request that names a range bypasses routing by key.
                let is_plain = name.range_id().is_none() && name.detached_id().is_none();
                let is_open = is_plain && issuer.settings.covers_name(name.name());
                if is_open { Ok(()) } else { Err(Denied::GroupClosedToUsers) }
            }
            ResourceScope::Tenant(_) | ResourceScope::Cluster => Err(Denied::ActionClosedToUsers),
        }
    }
}
