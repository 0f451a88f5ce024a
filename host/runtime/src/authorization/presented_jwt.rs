//! Verifies a client's JWT with the catalog's issuers, and remembers the results.

use quorate_catalog::{AccessState, Denied, Issuer, IssuerName, Principal};
use quorate_jwt::{Jwt, KeySet};
use quorate_types::JwtRefusal;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The maximum number of issuers that are tried for a request that addresses no group.
const CANDIDATES_MAX: usize = 2;
/// The maximum number of issuers that verify one JWT. It bounds the work for a client that addresses many tenants.
const VERIFICATIONS_MAX: usize = 8;
/// The maximum number of values in the claim `aud`.
const AUDIENCES_MAX: usize = 32;

/// A JWT that a client has sent. It does not implement `Debug`, so that it cannot be logged by accident.
pub struct PresentedJwt {
    pub(super) text: Box<str>,
    /// The unverified claim `iss`.
    pub(super) url: String,
    /// The unverified claim `aud`.
    audiences: Vec<String>,
    /// The unverified claim `azp`: the OAuth client that received the JWT.
    client_id: Option<String>,
    verifications: Mutex<Vec<Verification>>,
}

/// One issuer's result, which holds until its settings or keys change. Expiry is checked at each authorization.
struct Verification {
    issuer: IssuerName,
    issuer_id: u64,
    keys_version: u64,
    result: Result<Principal, JwtRefusal>,
}

impl Verification {
    fn is_by(&self, issuer: &Issuer) -> bool {
        (self.issuer_id, self.keys_version) == (issuer.id, issuer.keys_version)
    }
}

impl PresentedJwt {
    pub(super) fn parse(text: &str) -> Result<Self, JwtRefusal> {
        let jwt = Jwt::parse(text)?;
        let claim = jwt.unverified_claim("aud");
        let values = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
        if values.len() > AUDIENCES_MAX {
            return Err(JwtRefusal::Size);
        }
        let audiences = values.iter().filter_map(|value| value.as_str().map(str::to_owned)).collect();
        Ok(Self {
            text: text.into(),
            url: jwt.issuer().to_owned(),
            audiences,
            client_id: jwt.unverified_claim("azp").as_str().map(str::to_owned),
            verifications: Mutex::default(),
        })
    }

    fn verifications(&self) -> MutexGuard<'_, Vec<Verification>> {
        self.verifications.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the JWT claims to be from this issuer, and for its audience.
    fn names(&self, issuer: &Issuer) -> bool {
        let settings = &issuer.settings;
        // Another application that a person signs in to must not get that person's role.
        let is_for_other_client =
            settings.sign_in.is_some() && self.client_id.as_ref().is_some_and(|id| *id != settings.audience);
        settings.url == self.url && self.audiences.contains(&settings.audience) && !is_for_other_client
    }

    /// Whether any issuer has the JWT's URL.
    fn has_known_url(&self, access: &AccessState) -> bool {
        access.issuers().any(|issuer| issuer.settings.url == self.url)
    }

    /// Whether the JWT claims to be an operator's.
    pub(super) fn is_for_operator(&self, access: &AccessState) -> bool {
        access.choose_issuer(None, |issuer| self.names(issuer)).is_some()
    }

    /// Returns the holder of the JWT for a request to `group`. Without a group, a user may be that of any tenant.
    pub(super) fn principal(
        &self,
        access: &AccessState,
        group: Option<&str>,
        now_ms: u64,
    ) -> Result<Principal, Denied> {
        if let Some(issuer) = access.choose_issuer(group, |issuer| self.names(issuer)) {
            return Ok(self.verify(access, issuer, now_ms)?);
        }
        let user = self.user_of_any_tenant(access, now_ms)?;
        if group.is_some() { Err(Denied::UserOfOtherTenant) } else { Ok(user) }
    }

    fn user_of_any_tenant(&self, access: &AccessState, now_ms: u64) -> Result<Principal, JwtRefusal> {
        let accepted_by = (self.verifications().iter())
            .filter(|known| known.result.is_ok())
            .find_map(|known| access.issuer(&known.issuer).filter(|issuer| issuer.id == known.issuer_id));
        if let Some(Ok(user)) = accepted_by.map(|issuer| self.verify(access, issuer, now_ms)) {
            return Ok(user);
        }
        // Oldest first, so that a tenant cannot use up a JWT's verifications by registering further issuers.
        let mut candidates: Vec<_> = access.issuers().filter(|issuer| self.names(issuer)).collect();
        candidates.sort_unstable_by_key(|issuer| issuer.id);
        let mut refusal = if self.has_known_url(access) { JwtRefusal::Audience } else { JwtRefusal::Issuer };
        for issuer in candidates.iter().take(CANDIDATES_MAX) {
            match self.verify(access, issuer, now_ms) {
                // The JWT's times are the same for all issuers.
                result @ (Ok(_) | Err(JwtRefusal::Expired | JwtRefusal::NotYetValid)) => return result,
                Err(other) => refusal = other,
            }
        }
        if candidates.len() > CANDIDATES_MAX { Ok(Principal::UnverifiedUser) } else { Err(refusal) }
    }

    /// Checks that the issuer which authenticated `principal` still exists, and still has the JWT's key.
    pub(super) fn check_key(
        &self,
        access: &AccessState,
        principal: &Principal,
        now_ms: u64,
    ) -> Result<(), JwtRefusal> {
        let (owner, id) = match principal {
            Principal::User(user) => (user.tenant.as_str(), user.issuer_id),
            Principal::Operator(operator) => ("", operator.issuer_id),
            _ => return Err(JwtRefusal::Issuer),
        };
        let issuer = access.issuers_of(owner).find(|issuer| issuer.id == id).ok_or(JwtRefusal::Issuer)?;
        self.verify(access, issuer, now_ms).map(drop)
    }

    fn verify(&self, access: &AccessState, issuer: &Issuer, now_ms: u64) -> Result<Principal, JwtRefusal> {
        let mut verifications = self.verifications();
        if let Some(known) = verifications.iter().find(|known| known.is_by(issuer)) {
            return known.result.clone();
        }
        verifications.retain(|known| access.issuer(&known.issuer).is_some_and(|issuer| known.is_by(issuer)));
        if verifications.len() >= VERIFICATIONS_MAX {
            return Err(JwtRefusal::Issuer);
        }
        let result = self.verify_uncached(issuer, now_ms);
        if result != Err(JwtRefusal::NotYetValid) {
            verifications.push(Verification {
                issuer: issuer.name.clone(),
                issuer_id: issuer.id,
                keys_version: issuer.keys_version,
                result: result.clone(),
            });
        }
        result
    }

    fn verify_uncached(&self, issuer: &Issuer, now_ms: u64) -> Result<Principal, JwtRefusal> {
        let (settings, keys) = (&issuer.settings, KeySet::parse(&issuer.keys).map_err(|_| JwtRefusal::Key)?);
        let jwt = Jwt::parse(&self.text)?.verify(&settings.url, &settings.audience, &keys, now_ms)?;
        if let Some(user) = issuer.user(&jwt.subject, &jwt.select(&settings.claims)?, jwt.expires_ms) {
            return Ok(Principal::User(Arc::new(user)));
        }
        let operator = issuer
            .operator(&jwt.subject, jwt.text("email"), jwt.expires_ms, |claim, value| jwt.has(claim, value));
        operator.map(|operator| Principal::Operator(Arc::new(operator))).ok_or(JwtRefusal::Role)
    }
}
