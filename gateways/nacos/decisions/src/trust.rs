//! Decides which tokens the gateway trusts.
//!
//! Any node can describe a token, but one without a quorum may have missed a revocation. So a node's word suffices to
//! take permissions away, while it takes a quorum to grant any.
//!
//! The cache file has only the hashes of tokens, with which no node can be asked. Those tokens are therefore trusted only
//! while the outage in which the gateway started lasts.

use crate::token_digest::SecretDigest;
use crate::verified::Verified;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The callers' part of the cache file.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedCallers {
    refuses_anonymous: Option<bool>,
    tokens: Vec<(SecretDigest, Verified)>,
}

#[derive(Debug, Default)]
pub struct Trust {
    tokens: BTreeMap<SecretDigest, Verified>,
    /// The tokens from the cache file that no client has presented since.
    restored: BTreeSet<SecretDigest>,
    /// Whether the cluster refuses callers without a token, if that is known.
    refuses_anonymous: Option<bool>,
    revision: u64,
}

impl Trust {
    #[must_use]
    pub fn restore(SavedCallers { refuses_anonymous, tokens }: SavedCallers) -> Self {
        let restored = tokens.iter().map(|(digest, _)| *digest).collect();
        Self { tokens: tokens.into_iter().collect(), restored, refuses_anonymous, revision: 0 }
    }

    #[must_use]
    pub fn save(&self) -> SavedCallers {
        SavedCallers {
            refuses_anonymous: self.refuses_anonymous,
            tokens: self.tokens.clone().into_iter().collect(),
        }
    }

    /// Returns a number that increases whenever there is something new to save.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    #[must_use]
    pub fn known(&self, digest: &SecretDigest) -> Option<&Verified> {
        self.tokens.get(digest)
    }

    /// Whether a node's description gives a token more than the gateway knows it to have.
    #[must_use]
    pub fn needs_quorum(&self, digest: &SecretDigest, described: &Verified) -> bool {
        self.known(digest).is_none_or(|known| described.exceeds(known))
    }

    /// Records a node's description, and returns the permissions that now apply, if any. `has_quorum` says whether a
    /// quorum has answered since.
    pub fn record_description(
        &mut self,
        digest: SecretDigest,
        described: Verified,
        has_quorum: bool,
    ) -> Option<Verified> {
        let token = if has_quorum || !self.needs_quorum(&digest, &described) {
            Some(described)
        } else {
            // If each has a permission that the other lacks, neither can be trusted.
            self.known(&digest).filter(|known| !known.exceeds(&described)).cloned()
        };
        self.revision += u64::from(self.known(&digest) != token.as_ref());
        self.restored.remove(&digest);
        self.tokens.remove(&digest);
        self.tokens.extend(token.clone().map(|token| (digest, token)));
        token
    }

    /// Forgets a token that is revoked or no longer revalidated. Returns whether it was trusted.
    pub fn forget(&mut self, digest: &SecretDigest) -> bool {
        let was_trusted = self.tokens.remove(digest).is_some();
        self.revision += u64::from(was_trusted);
        was_trusted
    }

    /// Forgets the restored tokens, whose revocation the gateway would now miss. Returns whether there were any.
    pub fn record_quorum(&mut self) -> bool {
        std::mem::take(&mut self.restored).iter().filter(|digest| self.forget(digest)).count() > 0
    }

    #[must_use]
    pub fn refuses_anonymous(&self) -> Option<bool> {
        self.refuses_anonymous
    }

    pub fn set_refuses_anonymous(&mut self, refuses: Option<bool>) {
        self.revision += u64::from(std::mem::replace(&mut self.refuses_anonymous, refuses) != refuses);
    }

    /// Whether no caller would be accepted without a quorum. A gateway without a token of its own assumes that none is
    /// required.
    #[must_use]
    pub fn admits_nobody(&self, has_token: bool) -> bool {
        self.tokens.is_empty() && self.refuses_anonymous.unwrap_or(has_token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verified::tests::limited;

    fn restarted(trust: &Trust) -> Trust {
        Trust::restore(serde_json::from_slice(&serde_json::to_vec(&trust.save()).unwrap()).unwrap())
    }

    #[test]
    fn only_a_quorum_grants_permissions() {
        let (mut trust, [read, write]) = (Trust::default(), [false, true].map(|write| limited("dev", write)));
        for (described, has_quorum, expected) in [
            (&read, false, None),
            (&write, true, Some(&write)),
            (&read, false, Some(&read)),
            (&write, false, Some(&read)),
            (&limited("prod", true), false, None),
        ] {
            let token = trust.record_description(SecretDigest::new("a"), described.clone(), has_quorum);
            assert_eq!((token.as_ref(), trust.admits_nobody(true)), (expected, expected.is_none()));
        }
    }

    #[test]
    fn restored_token_is_trusted_until_a_quorum_answers_unless_it_is_presented() {
        let (mut trust, digests) = (Trust::default(), ["idle", "used"].map(SecretDigest::new));
        for digest in digests {
            trust.record_description(digest, limited("dev", true), true);
        }
        let mut trust = restarted(&trust);
        assert!(digests.iter().all(|digest| trust.known(digest).is_some()));
        trust.record_description(digests[1], limited("dev", true), false);
        assert!(trust.record_quorum());
        assert_eq!(digests.map(|digest| restarted(&trust).known(&digest).is_some()), [false, true]);
    }
}
