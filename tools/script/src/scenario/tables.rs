//! Reads the descriptions and tables of groups, as `quorate table` does on a node.

use super::{Scenario, StepError, ViolationKind, parse};
use crate::{PluginUnderTest, ScriptReplica};
use bytes::Bytes;
use quorate_replica::{ReplicaFault, ports::Outcome};
use quorate_schema::browse::{
    BrowseError, KV_PROBE_QUERY, Layout, Pair, Positions, Selection, Store, is_kv_rejection,
};
use quorate_schema::{DESCRIBE_QUERY, Description};
use quorate_types::{PluginDigest, RangeState};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex, PoisonError};

/// The layout of a plugin's data, or `None` if it is opaque.
type SharedLayout = Arc<Option<Layout>>;

/// A cache of the plugins' layouts, which all cases and seeds share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layouts(Arc<Mutex<BTreeMap<PluginDigest, SharedLayout>>>);

impl Layouts {
    pub(crate) fn get(&self, subject: &PluginUnderTest) -> Result<SharedLayout, ReplicaFault> {
        let mut layouts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(layout) = layouts.get(&subject.digest) {
            return Ok(layout.clone());
        }
        let mut replica = ScriptReplica::new(subject.plugin.clone(), subject.digest, subject.limits.clone())?;
        let mut query = |request| replica.query(&Bytes::from_static(request)).map(|call| call.outcome);
        let layout = if let Outcome::Reply(json) = query(DESCRIBE_QUERY)? {
            Description::parse(&json).ok().map(|description| Layout::Typed(Box::new(description)))
        } else {
            matches!(query(KV_PROBE_QUERY)?, Outcome::Rejection(text) if is_kv_rejection(&text))
                .then_some(Layout::Kv)
        };
        Ok(layouts.entry(subject.digest).or_insert(Arc::new(layout)).clone())
    }
}

pub(crate) fn description_of(layout: &SharedLayout) -> Option<&Description> {
    if let Some(Layout::Typed(description)) = &**layout { Some(description) } else { None }
}

pub(super) struct RangeStore {
    pub(super) pairs: BTreeMap<Bytes, Bytes>,
    pub(super) range: Arc<RangeState>,
}

impl RangeStore {
    /// Returns the rows of a table, as objects with `routing_key`, `key` and `value`.
    pub(super) fn rows(&self, layout: &Layout, table: &str) -> Result<Vec<Value>, BrowseError> {
        let selection = Selection { table: table.to_owned(), ..Selection::default() };
        let (mut rows, mut cursor) = (Vec::new(), None);
        loop {
            let page = layout.scan(self, &selection, cursor.as_ref(), usize::MAX)?;
            rows.extend(page.rows.into_iter().map(|row| {
                Value::from_iter([
                    ("routing_key", String::from_utf8_lossy(&row.routing_key.unwrap_or_default()).into()),
                    ("key", parse(row.key.as_bytes())),
                    ("value", parse(row.value.as_bytes())),
                ])
            }));
            cursor = page.next.filter(|next| self.range.bounds.ends_above(&next.position));
            if cursor.is_none() {
                return Ok(rows);
            }
        }
    }
}

impl Store for RangeStore {
    fn bounds(&self) -> Positions {
        let bounds = &self.range.bounds;
        Positions { start: bounds.start.to_vec(), end: bounds.end.clone().map(Vec::from) }
    }

    fn position(&self, routing_key: &[u8]) -> Vec<u8> {
        self.range.partitioning.position(routing_key).into()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BrowseError> {
        Ok(self.pairs.get(key).cloned().map(Vec::from))
    }

    fn scan(&self, keys: &Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Pair>, BrowseError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let pairs =
            self.pairs.range::<[u8], _>((Bound::Included(&keys.start[..]), Bound::Excluded(&keys.end[..])));
        let pairs = pairs.map(|(key, value)| (key.to_vec(), value.to_vec()));
        Ok(if reverse { pairs.rev().take(limit).collect() } else { pairs.take(limit).collect() })
    }

    fn fuel_used(&self) -> u64 {
        0
    }
}

impl Scenario<'_> {
    /// Returns the layout of the plugin that a group runs now.
    pub(crate) fn layout(&self, group: usize) -> Result<SharedLayout, ReplicaFault> {
        self.script.layouts.get(&self.groups.setup(group).subject)
    }

    /// Returns the [rows](RangeStore::rows) of a table in one range.
    pub(super) fn rows(&mut self, group: usize, range: usize, table: &str) -> Result<Vec<Value>, StepError> {
        let (name, layout) = (self.name(group), self.layout(group)?);
        let unreadable =
            |reason: &str| ViolationKind::Step.error(name, format!("cannot read {name}.{table}: {reason}"));
        let layout =
            (*layout).as_ref().ok_or_else(|| unreadable("only typed plugins and `kv` have tables"))?;
        let replica = &self.groups.group(group).ranges()[range];
        let store = RangeStore { pairs: replica.pairs(), range: replica.range() };
        store.rows(layout, table).map_err(|error| match error {
            BrowseError::NotFound(_) => unreadable("the plugin has no such table"),
            BrowseError::Invalid { detail, .. } | BrowseError::Store(detail) => unreadable(&detail),
        })
    }
}
