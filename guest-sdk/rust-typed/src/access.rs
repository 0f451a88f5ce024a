//! Decides who may call a method, and identifies end users.

use crate::{Plugin, decode, raw, wire};
use serde::de::DeserializeOwned;

/// An end user, who authenticated with a JWT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The name of the issuer within the tenant.
    pub issuer: String,
    /// The JWT's `sub`, which is unique within its issuer.
    pub subject: String,
    claims: String,
}

impl User {
    pub(crate) fn current(host: &raw::Host) -> Option<Self> {
        let (claims, caller) = (host.claims()?, host.caller()?);
        let (issuer, subject) = caller.name.strip_prefix("user:")?.split_once(':')?;
        Some(Self { issuer: issuer.to_owned(), subject: subject.to_owned(), claims })
    }

    /// Returns the claims that the issuer selects, as a JSON object.
    #[must_use]
    pub fn claims(&self) -> &str {
        &self.claims
    }

    /// Decodes one claim. Returns `None` if it is absent, or has another type.
    #[must_use]
    pub fn claim<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        decode::lenient(wire::parse(self.claims.as_bytes()).ok()?.get(name)?).ok()
    }
}

/// Rejects a caller whose kind `access` lacks. Without `access`, it rejects only users.
pub(crate) fn check<P: Plugin>(
    host: &raw::Host,
    method: &str,
    access: Option<&[&str]>,
) -> Result<(), raw::Rejection> {
    let kind = if host.claims().is_some() {
        "user"
    } else if access.is_none() {
        return Ok(());
    } else if P::CHECKS_ROLES && host.caller().is_some_and(|caller| caller.role == "group") {
        // The constant keeps other plugins from importing `caller`, which changes who may retry a command.
        "group"
    } else {
        "token"
    };
    if access.is_some_and(|kinds| kinds.contains(&kind)) {
        return Ok(());
    }
    Err(wire::rejection("FORBIDDEN", &format!("a {kind} may not call {method}"), None))
}
