//! Stores the catalog's groups and their secondary indexes. The collections are persistent data structures,
//! so a change copies only a small part.

use super::CatalogState;
use crate::Group;
use quorate_types::{GroupId, NodeId};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The number of consecutive IDs per page. A change copies one page, and a comparison skips shared pages.
const PAGE_IDS: u64 = 128;

type Page = BTreeMap<GroupId, Arc<Group>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GroupTable {
    /// No page is empty and no count is zero, so that equal contents compare equal.
    pages: RedBlackTreeMapSync<u64, Arc<Page>>,
    len: usize,
    replicas: RedBlackTreeMapSync<NodeId, usize>,
    first_choices: RedBlackTreeMapSync<NodeId, usize>,
    /// The number of groups that are not deleted, by tenant.
    live: RedBlackTreeMapSync<String, usize>,
    changing: RedBlackTreeSetSync<GroupId>,
    /// Deleted groups and imports, by expiry time.
    expiries: RedBlackTreeSetSync<(u64, GroupId)>,
    /// Deleted groups and imports, by tenant and then by expiry time.
    detached: RedBlackTreeSetSync<(String, u64, GroupId)>,
}

#[derive(Clone, Copy)]
enum Edit {
    Add,
    Remove,
}

impl Edit {
    fn count<K: Ord + Clone>(self, counts: &mut RedBlackTreeMapSync<K, usize>, key: K) {
        match (self, counts.get(&key).copied().unwrap_or_default()) {
            (Self::Add, count) => counts.insert_mut(key, count + 1),
            (Self::Remove, 0 | 1) => _ = counts.remove_mut(&key),
            (Self::Remove, count) => counts.insert_mut(key, count - 1),
        }
    }

    fn mark<K: Ord + Clone>(self, set: &mut RedBlackTreeSetSync<K>, key: K) {
        match self {
            Self::Add => set.insert_mut(key),
            Self::Remove => _ = set.remove_mut(&key),
        }
    }
}

impl GroupTable {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, id: GroupId) -> Option<&Group> {
        self.pages.get(&(id.0 / PAGE_IDS))?.get(&id).map(Arc::as_ref)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Group> {
        self.pages.values().flat_map(|page| page.values()).map(Arc::as_ref)
    }

    /// Adds a group, or replaces the one with its ID.
    pub(super) fn insert(&mut self, group: Group) {
        self.remove(group.id);
        self.index(&group, Edit::Add);
        self.len += 1;
        let (number, id, group) = (group.id.0 / PAGE_IDS, group.id, Arc::new(group));
        match self.pages.get_mut(&number) {
            Some(page) => _ = Arc::make_mut(page).insert(id, group),
            None => self.pages.insert_mut(number, Arc::new(Page::from([(id, group)]))),
        }
    }

    pub(super) fn remove(&mut self, id: GroupId) {
        let number = id.0 / PAGE_IDS;
        let Some(page) = self.pages.get_mut(&number) else { return };
        let Some(group) = Arc::make_mut(page).remove(&id) else { return };
        if page.is_empty() {
            self.pages.remove_mut(&number);
        }
        self.index(&group, Edit::Remove);
        self.len -= 1;
    }

    /// The number of groups that count towards a tenant's quota.
    pub(super) fn live_count(&self, tenant: &str) -> usize {
        self.live.get(tenant).copied().unwrap_or_default()
    }

    /// A tenant's deleted groups and imports, by expiry time and then by ID.
    pub(super) fn detached_of<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = &'a Group> {
        let keys = self.detached.range((tenant.to_owned(), 0, GroupId(0))..);
        keys.take_while(move |(owner, ..)| owner == tenant).filter_map(|(.., id)| self.get(*id))
    }

    fn index(&mut self, group: &Group, edit: Edit) {
        let tenant = group.name.tenant();
        group.placed().for_each(|member| edit.count(&mut self.replicas, member.node));
        if let Some(first) = group.members.first() {
            edit.count(&mut self.first_choices, first.node);
        }
        if !group.phase.is_deleted() {
            edit.count(&mut self.live, tenant.to_owned());
        }
        if group.change.is_some() {
            edit.mark(&mut self.changing, group.id);
        }
        if let Some(at_ms) = group.phase.expires_ms() {
            edit.mark(&mut self.expiries, (at_ms, group.id));
            edit.mark(&mut self.detached, (tenant.to_owned(), at_ms, group.id));
        }
    }

    /// The groups that `other` lacks, or has with a different record.
    fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = GroupId> {
        let pages = self.pages.iter().map(|(number, page)| (page, other.pages.get(number)));
        let unshared = pages.filter(|(page, theirs)| theirs.is_none_or(|theirs| !Arc::ptr_eq(page, theirs)));
        unshared.flat_map(|(page, theirs)| {
            let differing =
                page.iter().filter(move |(id, group)| theirs.and_then(|page| page.get(*id)) != Some(*group));
            differing.map(|(id, _)| *id)
        })
    }
}

impl CatalogState {
    /// Whether both states share their groups, in constant time. May be false for equal groups, as after a snapshot.
    #[must_use]
    pub fn has_same_groups(&self, other: &Self) -> bool {
        self.groups.pages.ptr_eq(&other.groups.pages)
    }

    /// The groups that were added, changed or removed since `older`, by ID. Exact for any two states, and cheap if one
    /// was derived from the other.
    #[must_use]
    pub fn changed_groups(&self, older: &Self) -> Vec<GroupId> {
        if self.has_same_groups(older) {
            return Vec::new();
        }
        let changed = self.groups.difference(&older.groups).chain(older.groups.difference(&self.groups));
        changed.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The groups with a membership change in flight, by ID.
    pub fn changing_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.changing.iter().filter_map(|id| self.group(*id))
    }

    /// When the next deleted group or stalled import expires, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn next_expiry_ms(&self) -> Option<u64> {
        self.groups.expiries.first().map(|(at_ms, _)| *at_ms)
    }

    /// The number of replicas on every node, including those that join or leave, but not the catalog's own.
    #[must_use]
    pub fn replicas_by_node(&self) -> BTreeMap<NodeId, usize> {
        self.by_node(&self.groups.replicas)
    }

    /// For every node, the number of groups whose first member it hosts. The first member is a new group's
    /// initial leader.
    #[must_use]
    pub fn first_choices_by_node(&self) -> BTreeMap<NodeId, usize> {
        self.by_node(&self.groups.first_choices)
    }

    fn by_node(&self, counts: &RedBlackTreeMapSync<NodeId, usize>) -> BTreeMap<NodeId, usize> {
        self.nodes.keys().map(|node| (*node, counts.get(node).copied().unwrap_or_default())).collect()
    }
}
