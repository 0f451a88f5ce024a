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
const IDS_PER_PAGE: u64 = 128;

type Page = BTreeMap<GroupId, Arc<Group>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GroupTable {
    /// No page is empty and no count is zero, so that equal contents compare equal.
    pages: RedBlackTreeMapSync<u64, Arc<Page>>,
    len: usize,
    replica_counts: RedBlackTreeMapSync<NodeId, usize>,
    initial_leaders: RedBlackTreeMapSync<NodeId, usize>,
    /// The number of groups that are not deleted, by tenant.
    live_counts: RedBlackTreeMapSync<String, usize>,
    changing: RedBlackTreeSetSync<GroupId>,
    /// Deleted groups and imports, by expiry time.
    expiries: RedBlackTreeSetSync<(u64, GroupId)>,
    /// Deleted groups and imports, by tenant and then by expiry time.
    detached: RedBlackTreeSetSync<(String, u64, GroupId)>,
}

#[derive(Clone, Copy)]
enum IndexOp {
    Add,
    Remove,
}

impl IndexOp {
    fn update_count<K: Ord + Clone>(self, counts: &mut RedBlackTreeMapSync<K, usize>, key: K) {
        match (self, counts.get(&key).copied().unwrap_or_default()) {
            (Self::Add, count) => counts.insert_mut(key, count + 1),
            (Self::Remove, 0 | 1) => _ = counts.remove_mut(&key),
            (Self::Remove, count) => counts.insert_mut(key, count - 1),
        }
    }

    fn update_set<K: Ord + Clone>(self, set: &mut RedBlackTreeSetSync<K>, key: K) {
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
        self.pages.get(&(id.0 / IDS_PER_PAGE))?.get(&id).map(Arc::as_ref)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Group> {
        self.pages.values().flat_map(|page| page.values()).map(Arc::as_ref)
    }

    /// Adds a group, or replaces the one with its ID.
    pub(super) fn insert(&mut self, group: Group) {
        self.remove(group.id);
        self.update_indexes(&group, IndexOp::Add);
        self.len += 1;
        let (page_index, id, group) = (group.id.0 / IDS_PER_PAGE, group.id, Arc::new(group));
        match self.pages.get_mut(&page_index) {
            Some(page) => _ = Arc::make_mut(page).insert(id, group),
            None => self.pages.insert_mut(page_index, Arc::new(Page::from([(id, group)]))),
        }
    }

    pub(super) fn remove(&mut self, id: GroupId) {
        let page_index = id.0 / IDS_PER_PAGE;
        let Some(page) = self.pages.get_mut(&page_index) else { return };
        let Some(group) = Arc::make_mut(page).remove(&id) else { return };
        if page.is_empty() {
            self.pages.remove_mut(&page_index);
        }
        self.update_indexes(&group, IndexOp::Remove);
        self.len -= 1;
    }

    /// The number of groups that count towards a tenant's quota.
    pub(super) fn live_count(&self, tenant: &str) -> usize {
        self.live_counts.get(tenant).copied().unwrap_or_default()
    }

    /// A tenant's deleted groups and imports, by expiry time and then by ID.
    pub(super) fn detached_of<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = &'a Group> {
        let keys = self.detached.range((tenant.to_owned(), 0, GroupId(0))..);
        keys.take_while(move |(owner, ..)| owner == tenant).filter_map(|(.., id)| self.get(*id))
    }

    fn update_indexes(&mut self, group: &Group, op: IndexOp) {
        let tenant = group.name.tenant();
        group.placed_members().for_each(|member| op.update_count(&mut self.replica_counts, member.node));
        if let Some(first) = group.members.first() {
            op.update_count(&mut self.initial_leaders, first.node);
        }
        if !group.phase.is_deleted() {
            op.update_count(&mut self.live_counts, tenant.to_owned());
        }
        if group.pending_change.is_some() {
            op.update_set(&mut self.changing, group.id);
        }
        if let Some(expires_ms) = group.phase.expires_ms() {
            op.update_set(&mut self.expiries, (expires_ms, group.id));
            op.update_set(&mut self.detached, (tenant.to_owned(), expires_ms, group.id));
        }
    }

    /// The groups that `other` lacks, or has with a different record.
    fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = GroupId> {
        let pages = self.pages.iter().map(|(page_index, page)| (page, other.pages.get(page_index)));
        let unshared = pages
            .filter(|(page, other_page)| other_page.is_none_or(|other_page| !Arc::ptr_eq(page, other_page)));
        unshared.flat_map(|(page, other_page)| {
            let differing = page
                .iter()
                .filter(move |(id, group)| other_page.and_then(|page| page.get(*id)) != Some(*group));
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
        self.groups.expiries.first().map(|(expires_ms, _)| *expires_ms)
    }

    /// The number of replicas on every node, including those that join or leave, but not the catalog's own.
    #[must_use]
    pub fn replicas_by_node(&self) -> BTreeMap<NodeId, usize> {
        self.by_node(&self.groups.replica_counts)
    }

    /// For every node, the number of groups whose first member it hosts. The first member is a new group's
    /// initial leader.
    #[must_use]
    pub fn initial_leaders_by_node(&self) -> BTreeMap<NodeId, usize> {
        self.by_node(&self.groups.initial_leaders)
    }

    fn by_node(&self, counts: &RedBlackTreeMapSync<NodeId, usize>) -> BTreeMap<NodeId, usize> {
        self.nodes.keys().map(|node| (*node, counts.get(node).copied().unwrap_or_default())).collect()
    }
}
