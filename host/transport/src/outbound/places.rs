//! Where another node is looked for. An address proves nothing: whoever answers there has to be that node.

/// Places of a node that are remembered beside the first; the oldest is forgotten.
const OTHERS_MAX: usize = 7;

/// The places at which a node is looked for, as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Places {
    first: String,
    /// The newest first.
    others: Vec<String>,
    /// What the node itself said last.
    said: Option<String>,
}

impl Places {
    pub(crate) fn new(first: String) -> Self {
        Self { first, others: Vec::new(), said: None }
    }

    /// Where the node was last met, or says that it is.
    pub(crate) fn first(&self) -> &str {
        &self.first
    }

    /// The place to try after so many attempts in vain.
    pub(crate) fn after(&self, attempts: usize) -> &str {
        match attempts % (self.others.len() + 1) {
            0 => &self.first,
            other => &self.others[other - 1],
        }
    }

    /// Takes a place that somebody has named, to be tried when the node is not at the first. Whether it is
    /// new.
    pub(crate) fn add(&mut self, address: &str) -> bool {
        let is_new = self.first != address && !self.others.iter().any(|other| other == address);
        if is_new {
            self.others.insert(0, address.to_owned());
            self.others.truncate(OTHERS_MAX);
        }
        is_new
    }

    /// The node says itself that it is there. Whether it has not said so before: a place at which it was not
    /// met then is no better now.
    pub(crate) fn say(&mut self, address: &str) -> bool {
        let is_new = self.said.as_deref() != Some(address);
        if is_new {
            self.said = Some(address.to_owned());
            self.put_first(address);
        }
        is_new
    }

    /// The node was met there, by an attempt that began when `first` was the first place. Whether that is news: it is
    /// not if the node has said since that it is elsewhere.
    pub(crate) fn meet(&mut self, address: &str, first: &str) -> bool {
        self.first == first && self.put_first(address)
    }

    /// Whether the node was looked for elsewhere first.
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
        assert!(!places.add("a") && !places.add("b"), "they are known");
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
        assert!(places.say("b") && places.say("wrong"), "it has moved since");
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
