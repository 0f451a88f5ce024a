//! A sorted table of decoded rows, which records its changes and tracks its size.

use crate::{
    ports::HostFault,
    tables::{RowKind, TableRows, damaged},
};
use bytes::Bytes;
use prost::Message;
use quorate_types::Destination;
use rpds::RedBlackTreeMapSync;
use std::ops::RangeBounds;

/// The approximate memory that a row needs in addition to its key and value. Replicas must agree on it.
const ROW_OVERHEAD_BYTES: usize = 256;

/// Returns the tenant of a sender or destination that is written `TENANT/NAME`.
pub(super) fn tenant_of(name: &str) -> Option<&str> {
    name.split_once('/').map(|(tenant, _)| tenant)
}

/// A value that determines its own row key. Rows are sorted by the other group's name, and then by their suffix.
pub(super) trait Row: Message + Default + Clone {
    const KIND: RowKind;

    /// The name of the group at the other end.
    fn group(&self) -> &str;

    fn suffix(&self) -> Vec<u8>;

    /// Whether the fields are within their limits. Imported rows are untrusted.
    fn is_valid(&self) -> bool;

    fn row_key(&self) -> Bytes {
        Self::key_in(self.group(), &self.suffix())
    }

    fn key_in(group: &str, suffix: &[u8]) -> Bytes {
        Self::KIND.key(&[group.as_bytes(), &[0], suffix].concat())
    }

    /// Returns the lowest key above all rows of `group`.
    fn end_of(group: &str) -> Bytes {
        Self::KIND.key(&[group.as_bytes(), &[1]].concat())
    }

    /// Decodes and validates a stored row.
    fn load(key: &[u8], value: &[u8]) -> Result<Self, HostFault> {
        let row = Self::decode(value).map_err(damaged)?;
        let is_valid = Destination::parse(row.group()).is_ok() && row.is_valid() && row.row_key() == key;
        if is_valid { Ok(row) } else { Err(damaged("the row of a message is malformed")) }
    }
}

/// The rows of one kind. Clones share their contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RowMap<R> {
    map: RedBlackTreeMapSync<Bytes, R>,
    bytes: u64,
    /// The size of the rows whose group is written with a tenant, by that tenant. No value is 0.
    tenant_bytes: RedBlackTreeMapSync<String, u64>,
}

fn size(key: &[u8], row: &impl Message) -> u64 {
    (ROW_OVERHEAD_BYTES + key.len() + row.encoded_len()) as u64
}

impl<R: Row> RowMap<R> {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The size of the rows whose group is written with this tenant, or without any.
    pub(super) fn bytes_of(&self, tenant: Option<&str>) -> u64 {
        match tenant {
            Some(tenant) => self.tenant_bytes.get(tenant).copied().unwrap_or(0),
            None => self.bytes - self.tenant_bytes.values().sum::<u64>(),
        }
    }

    /// Accounts for a row whose size changes from `old` to `new` bytes.
    fn resize(&mut self, tenant: Option<String>, old: u64, new: u64) {
        self.bytes = self.bytes - old + new;
        let Some(tenant) = tenant else { return };
        match self.bytes_of(Some(&tenant)) - old + new {
            0 => _ = self.tenant_bytes.remove_mut(&tenant),
            bytes => self.tenant_bytes.insert_mut(tenant, bytes),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.map.size()
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&R> {
        self.map.get(key)
    }

    pub(super) fn range(&self, keys: impl RangeBounds<Bytes>) -> impl DoubleEndedIterator<Item = &R> {
        self.map.range(keys).map(|(_, row)| row)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &R> {
        self.map.values()
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.map.iter().map(|(key, row)| (key.clone(), row.encode_to_vec().into()))
    }

    /// Adds or replaces a row. `changes` is `None` if the row needs no write.
    pub(super) fn insert(&mut self, row: R, changes: Option<&mut TableRows>) {
        let key = row.row_key();
        let old = self.map.get(&key).map(|replaced| size(&key, replaced));
        if let Some(changes) = changes {
            let write = if old.is_some() { TableRows::set } else { TableRows::add };
            write(changes, (key.clone(), row.encode_to_vec().into()));
        }
        self.resize(tenant_of(row.group()).map(str::to_owned), old.unwrap_or(0), size(&key, &row));
        self.map.insert_mut(key, row);
    }

    pub(super) fn remove(&mut self, key: Bytes, changes: &mut TableRows) {
        let Some(row) = self.map.get(&key) else { return };
        let (tenant, old) = (tenant_of(row.group()).map(str::to_owned), size(&key, row));
        self.resize(tenant, old, 0);
        self.map.remove_mut(&key);
        changes.remove(key);
    }

    /// Removes the rows within `keys` that `is_selected` accepts.
    pub(super) fn remove_if(
        &mut self,
        keys: impl RangeBounds<Bytes>,
        mut is_selected: impl FnMut(&R) -> bool,
        changes: &mut TableRows,
    ) {
        let selected = self.map.range(keys).filter(|(_, row)| is_selected(row));
        for key in selected.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.remove(key, changes);
        }
    }
}
