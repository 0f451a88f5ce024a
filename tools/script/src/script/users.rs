//! Parses the end user of a step.

use crate::typed::Json;
use quorate_types::Caller;
use serde::Deserialize;
use serde_json::Value;

/// The name of the issuer that `quorate dev --users` registers.
const ISSUER_DEFAULT: &str = "dev";

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "expected a subject, or { subject = TEXT, issuer = TEXT, claims = {...} }")]
pub(crate) enum UserTable {
    Subject(String),
    Full { subject: String, issuer: Option<String>, claims: Option<Json> },
}

impl UserTable {
    /// Returns the caller that plugins see for the `user` of a step, unless that is invalid.
    pub(crate) fn caller_of(table: &Value, tenant: &str) -> Option<Caller> {
        Self::deserialize(table).ok()?.into_caller(tenant).ok()
    }

    pub(super) fn into_caller(self, tenant: &str) -> Result<Caller, String> {
        let (subject, issuer, claims) = match self {
            Self::Subject(subject) => (subject, None, None),
            Self::Full { subject, issuer, claims } => (subject, issuer, claims),
        };
        let issuer = issuer.as_deref().unwrap_or(ISSUER_DEFAULT);
        if subject.is_empty() || issuer.is_empty() || issuer.contains(':') {
            return Err("a user needs a subject, and an issuer name without a colon".into());
        }
        let claims = claims.map_or_else(|| "{}".to_owned(), |claims| claims.0.to_string());
        if !claims.starts_with('{') || claims.len() > Caller::CLAIMS_BYTES_MAX {
            return Err(format!(
                "`claims` must be a table of at most {} bytes as JSON",
                Caller::CLAIMS_BYTES_MAX
            ));
        }
        Ok(Caller::user(tenant, issuer, &subject, &claims))
    }
}
