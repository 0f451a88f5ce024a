//! Identifies tokens without storing them.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;

/// The SHA-256 hash of a token. Used as a map key, so that lookup timing reveals nothing about the tokens.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SecretDigest([u8; 32]);

impl SecretDigest {
    pub fn new(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }
}

impl fmt::Debug for SecretDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SecretDigest(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_distinguishes_tokens_without_revealing_them() {
        let [first, second] = ["quorate_1", "quorate_2"].map(SecretDigest::new);
        assert!(first == SecretDigest::new("quorate_1") && first != second);
        assert!(!first.0.windows(7).any(|part| part == b"quorate"));
        assert_eq!(format!("{first:?}"), "SecretDigest(..)");
    }
}
