//! An interval tree from keys to the live queries that have read them.

use super::LiveId;
use bytes::Bytes;
use quorate_replica::{Random, ports::KeyRange};
use std::{cmp::Ordering, ops::Bound};

type Tree = Option<Box<Node>>;

/// A treap, ordered by start and query. An update takes O(log n), and so does each result of a search.
pub(super) struct IntervalIndex {
    root: Tree,
    priorities: Random,
}

struct Node {
    keys: KeyRange,
    query: LiveId,
    priority: u64,
    /// The highest end in this subtree; `None` is unbounded.
    end_max: Option<Bytes>,
    left: Tree,
    right: Tree,
}

impl Node {
    fn position(&self) -> (&Bytes, LiveId) {
        (&self.keys.start, self.query)
    }

    fn updated(mut self: Box<Self>) -> Tree {
        let children = self.left.iter().chain(&self.right);
        let end = self.keys.end.as_ref().and_then(|end| {
            children.map(|child| child.end_max.as_ref()).try_fold(end, |end, other| Some(end.max(other?)))
        });
        if end != self.end_max.as_ref() {
            self.end_max = end.cloned();
        }
        Some(self)
    }
}

impl IntervalIndex {
    pub(super) fn new() -> Self {
        Self { root: None, priorities: Random::new(1) }
    }

    /// Adds an interval. Those of one query must be disjoint.
    pub(super) fn insert(&mut self, keys: KeyRange, query: LiveId) {
        let priority = self.priorities.below(u64::MAX);
        let node = Box::new(Node { keys, query, priority, end_max: None, left: None, right: None });
        self.root = insert(self.root.take(), node);
    }

    pub(super) fn remove(&mut self, start: &Bytes, query: LiveId) {
        self.root = remove(self.root.take(), (start, query));
    }

    /// Returns a query that has read a key between `start` (inclusive) and `end`.
    pub(super) fn find(&self, start: &Bytes, end: Bound<&Bytes>) -> Option<LiveId> {
        let reaches = |end: &Option<Bytes>| end.as_ref().is_none_or(|end| end > start);
        let mut node = self.root.as_deref()?;
        // If the first interval that ends after `start` begins too late, then so do all that follow it.
        loop {
            node = match node.left.as_deref() {
                Some(left) if reaches(&left.end_max) => left,
                _ if reaches(&node.keys.end) => break,
                _ => node.right.as_deref()?,
            };
        }
        let overlaps = match end {
            Bound::Included(end) => node.keys.start <= *end,
            Bound::Excluded(end) => node.keys.start < *end,
            Bound::Unbounded => true,
        };
        overlaps.then_some(node.query)
    }
}

fn insert(tree: Tree, mut new: Box<Node>) -> Tree {
    match tree {
        Some(mut node) if node.priority >= new.priority => {
            let child = if new.position() < node.position() { &mut node.left } else { &mut node.right };
            *child = insert(child.take(), new);
            node.updated()
        }
        tree => {
            (new.left, new.right) = split(tree, new.position());
            new.updated()
        }
    }
}

fn remove(tree: Tree, position: (&Bytes, LiveId)) -> Tree {
    let mut node = tree?;
    match position.cmp(&node.position()) {
        Ordering::Less => node.left = remove(node.left.take(), position),
        Ordering::Greater => node.right = remove(node.right.take(), position),
        Ordering::Equal => return join(node.left, node.right),
    }
    node.updated()
}

/// Returns the nodes below `position`, and the others.
fn split(tree: Tree, position: (&Bytes, LiveId)) -> (Tree, Tree) {
    let Some(mut node) = tree else { return (None, None) };
    if node.position() < position {
        let (lower, upper) = split(node.right.take(), position);
        node.right = lower;
        (node.updated(), upper)
    } else {
        let (lower, upper) = split(node.left.take(), position);
        node.left = upper;
        (lower, node.updated())
    }
}

fn join(lower: Tree, upper: Tree) -> Tree {
    match (lower, upper) {
        (None, tree) | (tree, None) => tree,
        (Some(mut lower), Some(upper)) if lower.priority >= upper.priority => {
            lower.right = join(lower.right.take(), Some(upper));
            lower.updated()
        }
        (lower, Some(mut upper)) => {
            upper.left = join(lower, upper.left.take());
            upper.updated()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u64) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    #[test]
    fn search_agrees_with_a_list() {
        let (mut random, mut index, mut list) = (Random::new(2), IntervalIndex::new(), Vec::new());
        for id in (0..3_000).map(LiveId) {
            let start = random.below(300);
            let end = (random.below(100) > 0).then(|| key(start + 1 + random.below(12)));
            let keys = KeyRange { start: key(start), end };
            let first = |matches: &dyn Fn(&KeyRange) -> bool| {
                let found = list.iter().filter(|(other, _): &&(KeyRange, LiveId)| matches(other));
                found.map(|(other, id)| (&other.start, *id)).min().map(|(_, id)| id)
            };
            assert_eq!(
                index.find(&keys.start, Bound::Included(&keys.start)),
                first(&|other| other.contains(&keys.start))
            );
            assert_eq!(
                index.find(&keys.start, keys.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded)),
                first(&|other| other.contains(&keys.start) || keys.contains(&other.start))
            );
            index.insert(keys.clone(), id);
            list.push((keys, id));
            if list.len() > 40 {
                let (keys, id) = list.swap_remove(random.below_usize(40));
                index.remove(&keys.start, id);
            }
        }
    }

    #[test]
    fn sorted_insertions_keep_the_tree_shallow() {
        fn depth(tree: &Tree) -> usize {
            tree.as_ref().map_or(0, |node| 1 + depth(&node.left).max(depth(&node.right)))
        }
        let mut index = IntervalIndex::new();
        (0..5_000)
            .for_each(|id| index.insert(KeyRange { start: key(id), end: Some(key(id + 1)) }, LiveId(id)));
        assert!(depth(&index.root) < 45);
    }
}
