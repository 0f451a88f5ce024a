//! Tracks the candidate addresses of a peer. An address is only a hint: the handshake verifies which node
//! answers there.

/// The maximum number of fallback addresses. The oldest is evicted first.
const OTHERS_MAX: usize = 7;

/// The addresses at which a peer may be reachable, as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Places {
    first: String,
    /// The other candidate addresses, newest first.
    others: Vec<String>,
    /// The address that the peer itself advertised most recently.
    said: Option<String>,
}

impl Places {
    pub(crate) fn new(first: String) -> Self {
        Self { first, others: Vec::new(), said: None }
    }

    /// Returns the address to try first: the one at which the peer was last reached, or which it newly
    /// advertised.
    pub(crate) fn first(&self) -> &str {
        &self.first
    }

    /// Returns the address to try after `attempts` failed attempts.
    pub(crate) fn after(&self, attempts: usize) -> &str {
        match attempts % (self.others.len() + 1) {
            0 => &self.first,
            other => &self.others[other - 1],
        }
    }

    /// Adds a fallback address, to be tried if the preferred one fails. Returns whether it is new.
    pub(crate) fn add(&mut self, address: &str) -> bool {
        let is_new = self.first != address && !self.others.iter().any(|other| other == address);
        if is_new {
            self.others.insert(0, address.to_owned());
            self.others.truncate(OTHERS_MAX);
        }
        is_new
    }

    /// Prefers an address that the peer itself advertises, and returns `true`. Returns `false` and changes
    /// nothing if the peer repeats its last advertisement, because that address may already have failed.
    pub(crate) fn say(&mut self, address: &str) -> bool {
        let is_new = self.said.as_deref() != Some(address);
        if is_new {
            self.said = Some(address.to_owned());
            self.put_first(address);
        }
        is_new
    }

    /// Prefers `address`, at which an attempt reached the peer. Does nothing if `preferred`, the preferred
    /// address at the start of the attempt, has been replaced since. Returns whether anything changed.
    pub(crate) fn meet(&mut self, address: &str, first: &str) -> bool {
        self.first == first && self.put_first(address)
    }

    /// Makes `address` the preferred address, and the previous one a fallback. Returns whether anything
    /// changed.
    fn put_first(&mut self, address: &str) -> bool {
        let is_other = self.first != address;
        if is_other {
            self.others.retain(|other| other != address);
            let before = std::mem::replace(&mut self.first, address.to_owned());
            self.others.insert(0, before);
            self.others.truncate(OTHERS_MAX);
        }
        is_other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(places: &Places) -> Vec<&str> {
        (0..=places.others.len()).map(|attempts| places.after(attempts)).collect()
    }

    #[test]
    fn all_places_are_tried_one_after_the_other_and_then_again() {
        let mut places = Places::new("a".to_owned());
        assert!(places.add("b") && places.add("c"));
        assert!(!places.add("a") && !places.add("b"), "duplicates are ignored");
        assert_eq!(tried(&places), ["a", "c", "b"]);
        assert_eq!(places.after(3), "a");
    }

    #[test]
    fn where_a_node_was_met_it_is_looked_for_first() {
        let mut places = Places::new("a".to_owned());
        places.add("b");
        assert!(places.meet("b", "a") && !places.meet("b", "b"));
        assert_eq!(tried(&places), ["b", "a"]);
    }

    #[test]
    fn what_a_node_says_again_does_not_turn_those_away_that_met_it_elsewhere() {
        let mut places = Places::new("a".to_owned());
        assert!(places.say("wrong"));
        assert_eq!(places.first(), "wrong");
        places.meet("a", "wrong");
        assert!(!places.say("wrong"));
        assert_eq!(places.first(), "a");
        assert!(places.say("b") && places.say("wrong"), "the peer advertised another address in between");
    }

    #[test]
    fn a_connection_that_was_begun_before_a_node_moved_does_not_turn_lanes_back() {
        let mut places = Places::new("old".to_owned());
        places.say("new");
        assert!(!places.meet("old", "old"));
        assert_eq!(tried(&places), ["new", "old"]);
    }

    #[test]
    fn the_oldest_place_is_forgotten() {
        let mut places = Places::new("first".to_owned());
        let names: Vec<String> = (0..OTHERS_MAX + 2).map(|number| number.to_string()).collect();
        names.iter().for_each(|name| assert!(places.add(name)));
        assert_eq!(places.others.len(), OTHERS_MAX);
        assert_eq!((places.after(1), places.first()), (names[OTHERS_MAX + 1].as_str(), "first"));
    }
}
