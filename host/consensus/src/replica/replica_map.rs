//! Provides a compact map keyed by replica ID.

use quorate_types::ReplicaId;

/// A map for a handful of replicas, stored as a sorted vector.
///
/// A `BTreeMap` allocates eleven slots for its first element, and a node has thousands of idle groups with
/// three members.
#[derive(Clone, Debug)]
pub(super) struct ReplicaMap<T>(Vec<(ReplicaId, T)>);

impl<T> Default for ReplicaMap<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> ReplicaMap<T> {
    fn search(&self, replica: ReplicaId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&replica, |(known, _)| *known)
    }

    pub(super) fn get(&self, replica: ReplicaId) -> Option<&T> {
        self.search(replica).ok().and_then(|position| self.0.get(position)).map(|(_, value)| value)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }

    pub(super) fn contains(&self, replica: ReplicaId) -> bool {
        self.search(replica).is_ok()
    }

    pub(super) fn insert(&mut self, replica: ReplicaId, value: T) {
        match self.search(replica) {
            Ok(position) => self.0[position].1 = value,
            Err(position) => {
                self.0.reserve_exact(1);
                self.0.insert(position, (replica, value));
            }
        }
    }

    pub(super) fn remove(&mut self, replica: ReplicaId) {
        if let Ok(position) = self.search(replica) {
            self.0.remove(position);
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(ReplicaId) -> bool) {
        self.0.retain(|(replica, _)| keep(*replica));
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn map_holds_one_value_per_replica_without_spare_capacity() {
        let mut values = ReplicaMap::default();
        for (replica, value) in [(7, 'a'), (3, 'b'), (5, 'c'), (3, 'd')] {
            values.insert(ReplicaId(replica), value);
        }
        let lookup =
            |values: &ReplicaMap<char>| [1, 3, 5, 7].map(|replica| values.get(ReplicaId(replica)).copied());
        assert_eq!(lookup(&values), [None, Some('d'), Some('c'), Some('a')]);
        assert_eq!(values.0.capacity(), 3);
        values.remove(ReplicaId(5));
        values.retain(|replica| replica.0 != 7);
        assert_eq!(lookup(&values), [None, Some('d'), None, None]);
        assert!(values.contains(ReplicaId(3)) && !values.contains(ReplicaId(5)));
        values.clear();
        assert!(!values.contains(ReplicaId(3)));
    }
}
