//! Tracks the candidate addresses of a peer. An address is only a hint: the handshake verifies which node
//! answers there.

/// The maximum number of fallback addresses. The oldest is evicted first.
const FALLBACKS_MAX: usize = 7;

/// The addresses at which a peer may be reachable, as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerAddresses {
    preferred: String,
    /// The other candidate addresses, newest first.
    fallbacks: Vec<String>,
    /// The address that the peer itself advertised most recently.
    advertised: Option<String>,
}

impl PeerAddresses {
    pub(crate) fn new(preferred: String) -> Self {
        Self { preferred, fallbacks: Vec::new(), advertised: None }
    }

    /// Returns the address to try first: the one at which the peer was last reached, or which it newly
    /// advertised.
    pub(crate) fn preferred(&self) -> &str {
        &self.preferred
    }

    /// Returns the address to try after `attempts` failed attempts.
    pub(crate) fn for_attempt(&self, attempts: usize) -> &str {
        match attempts % (self.fallbacks.len() + 1) {
            0 => &self.preferred,
            other => &self.fallbacks[other - 1],
        }
    }

    /// Adds a fallback address, to be tried if the preferred one fails. Returns whether it is new.
    pub(crate) fn add(&mut self, address: &str) -> bool {
        let is_new = self.preferred != address && !self.fallbacks.iter().any(|other| other == address);
        if is_new {
            self.fallbacks.insert(0, address.to_owned());
            self.fallbacks.truncate(FALLBACKS_MAX);
        }
        is_new
    }

    /// Prefers an address that the peer itself advertises, and returns `true`. Returns `false` and changes
    /// nothing if the peer repeats its last advertisement, because that address may already have failed.
    pub(crate) fn advertise(&mut self, address: &str) -> bool {
        let is_new = self.advertised.as_deref() != Some(address);
        if is_new {
            self.advertised = Some(address.to_owned());
            self.prefer(address);
        }
        is_new
    }

    /// Prefers `address`, at which an attempt reached the peer. Does nothing if `preferred`, the preferred
    /// address at the start of the attempt, has been replaced since. Returns whether anything changed.
    pub(crate) fn confirm(&mut self, address: &str, preferred: &str) -> bool {
        self.preferred == preferred && self.prefer(address)
    }

    /// Makes `address` the preferred address, and the previous one a fallback. Returns whether anything
    /// changed.
    fn prefer(&mut self, address: &str) -> bool {
        let is_changed = self.preferred != address;
        if is_changed {
            self.fallbacks.retain(|other| other != address);
            let previous = std::mem::replace(&mut self.preferred, address.to_owned());
            self.fallbacks.insert(0, previous);
            self.fallbacks.truncate(FALLBACKS_MAX);
        }
        is_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt_order(addresses: &PeerAddresses) -> Vec<&str> {
        (0..=addresses.fallbacks.len()).map(|attempts| addresses.for_attempt(attempts)).collect()
    }

    #[test]
    fn addresses_are_tried_round_robin() {
        let mut addresses = PeerAddresses::new("a".to_owned());
        assert!(addresses.add("b") && addresses.add("c"));
        assert!(!addresses.add("a") && !addresses.add("b"), "duplicates are ignored");
        assert_eq!(attempt_order(&addresses), ["a", "c", "b"]);
        assert_eq!(addresses.for_attempt(3), "a");
    }

    #[test]
    fn confirmed_address_is_tried_first() {
        let mut addresses = PeerAddresses::new("a".to_owned());
        addresses.add("b");
        assert!(addresses.confirm("b", "a") && !addresses.confirm("b", "b"));
        assert_eq!(attempt_order(&addresses), ["b", "a"]);
    }

    #[test]
    fn readvertised_address_does_not_override_one_confirmed_by_a_connection() {
        let mut addresses = PeerAddresses::new("a".to_owned());
        assert!(addresses.advertise("wrong"));
        assert_eq!(addresses.preferred(), "wrong");
        addresses.confirm("a", "wrong");
        assert!(!addresses.advertise("wrong"));
        assert_eq!(addresses.preferred(), "a");
        assert!(
            addresses.advertise("b") && addresses.advertise("wrong"),
            "the peer advertised another address in between"
        );
    }

    #[test]
    fn connection_to_old_address_does_not_override_newly_advertised_address() {
        let mut addresses = PeerAddresses::new("old".to_owned());
        addresses.advertise("new");
        assert!(!addresses.confirm("old", "old"));
        assert_eq!(attempt_order(&addresses), ["new", "old"]);
    }

    #[test]
    fn oldest_fallback_address_is_evicted_at_the_limit() {
        let mut addresses = PeerAddresses::new("first".to_owned());
        let names: Vec<String> = (0..FALLBACKS_MAX + 2).map(|number| number.to_string()).collect();
        names.iter().for_each(|name| assert!(addresses.add(name)));
        assert_eq!(addresses.fallbacks.len(), FALLBACKS_MAX);
        assert_eq!(
            (addresses.for_attempt(1), addresses.preferred()),
            (names[FALLBACKS_MAX + 1].as_str(), "first")
        );
    }
}
