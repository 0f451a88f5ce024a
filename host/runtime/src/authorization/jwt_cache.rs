//! Keeps recently used JWTs, so that a request needs neither parsing nor a signature check.

use super::PresentedJwt;
use std::{collections::HashMap, mem, sync::Arc};

/// The estimated size of each of the two generations.
const GENERATION_BYTES_MAX: usize = 32 << 20;
/// The estimated size of an entry, without the JWT's text.
const ENTRY_BYTES: usize = 2 << 10;

/// The end of a JWT's signature, which is much cheaper to hash than the whole JWT.
type Key = [u8; 32];

/// Evicts the JWTs that were not used during a whole generation.
#[derive(Default)]
pub(super) struct JwtCache {
    current: HashMap<Key, Arc<PresentedJwt>>,
    current_bytes: usize,
    previous: HashMap<Key, Arc<PresentedJwt>>,
}

impl JwtCache {
    /// Returns the entry with exactly this text.
    pub(super) fn get(&mut self, text: &str) -> Option<Arc<PresentedJwt>> {
        let key: &Key = text.as_bytes().last_chunk()?;
        let is_same = |jwt: &&Arc<PresentedJwt>| *jwt.text == *text;
        if let Some(jwt) = self.current.get(key).filter(is_same) {
            return Some(jwt.clone());
        }
        let jwt = self.previous.get(key).filter(is_same)?.clone();
        self.insert(jwt.clone());
        Some(jwt)
    }

    pub(super) fn insert(&mut self, jwt: Arc<PresentedJwt>) {
        let Some(&key) = jwt.text.as_bytes().last_chunk() else { return };
        if self.current_bytes >= GENERATION_BYTES_MAX {
            (self.previous, self.current_bytes) = (mem::take(&mut self.current), 0);
        }
        self.current_bytes += ENTRY_BYTES + jwt.text.len();
        self.current.insert(key, jwt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_is_bounded_and_keeps_used_jwts() {
        // The header is `{"alg":"EdDSA"}`, and the claims are `{"iss":"a"}`.
        let text = |number: usize| format!("eyJhbGciOiJFZERTQSJ9.eyJpc3MiOiJhIn0.{number:032}");
        let mut cache = JwtCache::default();
        for number in 0..2 * GENERATION_BYTES_MAX / ENTRY_BYTES {
            cache.insert(Arc::new(PresentedJwt::parse(&text(number)).unwrap()));
            assert!(cache.get(&text(0)).is_some());
        }
        assert!(cache.get(&text(1)).is_none());
        assert!(
            cache.get(&text(0).replace("JhIn0", "JiIn0")).is_none(),
            "other claims with the same signature"
        );
    }
}
