//! Decides whether a node's copy of the catalog is recent enough to refuse or ignore a JWT.
//!
//! Unlike a token, a JWT does not say how recent the catalog must be. For example, an admin may register a key at
//! node 1, and a user may then present a JWT with that key to node 2, which has not applied the change. So a node
//! catches up with a quorum read before it refuses a JWT, and verifies it again.

use crate::planted::planted;
use quorate_catalog::{CatalogState, Denied, Principal};
use quorate_types::JwtRefusal;
use std::time::Duration;

/// How often a JWT of an unknown provider makes a node of an open cluster look for a new issuer.
const FOREIGN_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// What a node knows about a JWT, apart from its verification.
#[derive(Clone, Copy, Debug)]
pub struct JwtFacts<'a> {
    pub catalog: &'a CatalogState,
    pub requires_tokens: bool,
    /// The unverified claim `iss`, or `None` if the JWT is malformed.
    pub issuer_url: Option<&'a str>,
}

impl JwtFacts<'_> {
    /// Whether a refusal is final, after an attempt to catch up. Until a quorum has confirmed the catalog of a node that
    /// has just started, the client should try another node instead of signing its user out.
    #[must_use]
    pub fn may_refuse(&self, is_confirmed: bool) -> bool {
        is_confirmed || (!self.requires_tokens && self.is_foreign())
    }

    /// Whether the JWT is not meant for this cluster, so that its request counts as having no token.
    #[must_use]
    pub fn is_foreign(&self) -> bool {
        let access = self.catalog.access();
        // After the last issuer is deleted, its JWTs must be refused as invalid, so that clients stop retrying.
        (!self.requires_tokens || !access.has_ever_had_issuers())
            && access.issuers().all(|issuer| Some(issuer.settings.url.as_str()) != self.issuer_url)
    }
}

/// Decides which JWTs cause a quorum read on one node.
#[derive(Debug, Default)]
pub struct JwtFreshness {
    /// The monotonic time from which a foreign JWT may cause one again.
    foreign_check_due: Duration,
}

impl JwtFreshness {
    /// Whether to catch up with the catalog and verify the JWT again, after the local copy has given `result`.
    pub fn should_catch_up(
        &mut self,
        now: Duration,
        facts: &JwtFacts<'_>,
        result: &Result<Principal, Denied>,
    ) -> bool {
        match result {
            Ok(Principal::UnverifiedUser) => true,
            Ok(_) | Err(Denied::JwtInvalid(JwtRefusal::Expired)) => false,
            Err(_) if planted!(RefuseJwtWhileLagging) => false,
            // A proxy may add its own JWT to every request, and those must not all wait for a quorum.
            Err(_) if !facts.requires_tokens && facts.is_foreign() => {
                let is_due = self.foreign_check_due <= now;
                if is_due {
                    self.foreign_check_due = now + FOREIGN_CHECK_INTERVAL;
                }
                is_due
            }
            Err(_) => true,
        }
    }
}
