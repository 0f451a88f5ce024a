//! Reads and changes the rows of the idempotency keys, whether they are in memory or on disk.

use super::{
    IdempotencyKeys,
    record::{Expiry, Record},
};
use crate::{
    ports::HostFault,
    tables::{RowKind, TableWriter, damaged},
};
use bytes::Bytes;
use prost::Message;
use rpds::RedBlackTreeMapSync;

type Rows = RedBlackTreeMapSync<Bytes, Bytes>;

/// Where the records, their index by expiry time and the users' shares are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Only the records are stored and hashed. The other rows are rebuilt when they are loaded.
    Memory(Rows),
    Disk(DiskKeys),
}

impl Default for Place {
    fn default() -> Self {
        Self::Memory(Rows::default())
    }
}

/// The facts about the keys on disk that are needed without reading it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(in crate::tables) struct DiskKeys {
    /// The size that the rows add to a snapshot.
    #[prost(uint64, tag = "1")]
    pub(super) stored_bytes: u64,
    /// The size of the keys without a routing key, as `idempotency_bytes_max` counts it.
    #[prost(uint64, tag = "2")]
    pub(super) unrouted_bytes: u64,
    /// No key expires earlier. Scans start here, which skips the tombstones of expired keys.
    #[prost(uint64, tag = "3")]
    pub(super) first_expiry_ms: u64,
    /// No key expires later.
    #[prost(uint64, tag = "4")]
    pub(super) last_expiry_ms: u64,
    /// Whether an outcome may be restricted to its caller.
    #[prost(bool, tag = "5")]
    pub(super) has_owners: bool,
    /// The number of users who have keys in their share.
    #[prost(uint64, tag = "6")]
    pub(super) shares: u64,
}

/// Iterates over the records in memory.
pub(super) fn records(rows: &Rows) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    rows.range(..RowKind::Expiry.key(&[]))
}

/// Iterates over the index in memory, in the order of expiry.
pub(super) fn expiries(rows: &Rows) -> impl DoubleEndedIterator<Item = Expiry> {
    rows.range(RowKind::Expiry.key(&[])..RowKind::Expiry.end())
        .filter_map(|(key, value)| Expiry::decode(key, value).ok())
}

impl IdempotencyKeys {
    pub(super) fn row(&self, key: &Bytes, writer: &mut TableWriter) -> Result<Option<Bytes>, HostFault> {
        match &self.place {
            Place::Memory(rows) => Ok(rows.get(key).cloned()),
            Place::Disk(_) => writer.get(key),
        }
    }

    /// Returns a record, with its entry in the index.
    pub(super) fn get(
        &self,
        key: &Bytes,
        writer: &mut TableWriter,
    ) -> Result<Option<(Record, Expiry)>, HostFault> {
        let Some(value) = self.row(key, writer)? else { return Ok(None) };
        let record = Record::decode(&value)?;
        let expiry = Expiry::new(key.clone(), &record, &value);
        Ok(Some((record, expiry)))
    }

    /// Returns the first rows from `start` to `end`: `limit` of them in memory, and possibly fewer on disk.
    pub(super) fn scan(
        &self,
        (start, end): (&Bytes, &Bytes),
        limit: usize,
        writer: &mut TableWriter,
    ) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        match &self.place {
            Place::Memory(_) if start >= end => Ok(Vec::new()),
            Place::Memory(rows) => {
                let found = rows.range::<Bytes, _>(start..end).take(limit);
                Ok(found.map(|(key, value)| (key.clone(), value.clone())).collect())
            }
            Place::Disk(_) => writer.scan((start, end), limit, false),
        }
    }

    /// Adds a record whose key is not in use.
    pub(super) fn insert(
        &mut self,
        key: Bytes,
        record: &Record,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        let value = record.encode();
        let expiry = Expiry::new(key, record, &value);
        self.update_share(&expiry, u64::checked_add, writer)?;
        if self.is_on_disk() {
            writer.write(&expiry.key, Some(value))?;
            writer.write(&expiry.row_key(), Some(expiry.row_value()))?;
            self.add(record, expiry, Bytes::new());
        } else {
            writer.rows.set((expiry.key.clone(), value.clone()));
            self.add(record, expiry, value);
        }
        Ok(())
    }

    /// Counts a record, and holds it unless the rows are on disk.
    fn add(&mut self, record: &Record, expiry: Expiry, value: Bytes) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + expiry.bytes);
        if expiry.is_from_user() {
            self.user_count += 1;
            self.user_bytes += expiry.bytes;
        }
        match &mut self.place {
            Place::Memory(rows) => {
                rows.insert_mut(expiry.row_key(), expiry.row_value());
                rows.insert_mut(expiry.key, value);
            }
            Place::Disk(disk) => {
                disk.stored_bytes += expiry.stored_bytes();
                disk.unrouted_bytes += if expiry.is_unrouted() { expiry.bytes } else { 0 };
                if self.count == 1 || expiry.expires_ms < disk.first_expiry_ms {
                    disk.first_expiry_ms = expiry.expires_ms;
                }
                disk.last_expiry_ms = disk.last_expiry_ms.max(expiry.expires_ms);
                disk.has_owners |= record.cached.owner.is_some();
            }
        }
    }

    pub(super) fn remove(&mut self, expiry: &Expiry, writer: &mut TableWriter) -> Result<(), HostFault> {
        let subtract = |total: &mut u64, part: u64| -> Result<(), HostFault> {
            *total = total.checked_sub(part).ok_or_else(|| damaged("an idempotency key was not counted"))?;
            Ok(())
        };
        self.update_share(expiry, u64::checked_sub, writer)?;
        subtract(&mut self.count, 1)?;
        subtract(&mut self.bytes, expiry.bytes)?;
        if expiry.is_from_user() {
            subtract(&mut self.user_count, 1)?;
            subtract(&mut self.user_bytes, expiry.bytes)?;
        }
        match &mut self.place {
            Place::Memory(rows) => {
                rows.remove_mut(&expiry.key);
                rows.remove_mut(&expiry.row_key());
                writer.rows.remove(expiry.key.clone());
            }
            Place::Disk(disk) => {
                subtract(&mut disk.stored_bytes, expiry.stored_bytes())?;
                subtract(&mut disk.unrouted_bytes, if expiry.is_unrouted() { expiry.bytes } else { 0 })?;
                if self.count == 0 {
                    *disk = DiskKeys::default();
                }
                writer.write(&expiry.key, None)?;
                writer.write(&expiry.row_key(), None)?;
            }
        }
        Ok(())
    }

    /// Returns the records that are in memory, sorted by key.
    pub(in crate::tables) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let rows = if let Place::Memory(rows) = &self.place { Some(rows) } else { None };
        rows.into_iter().flat_map(records).map(|(key, value)| (key.clone(), value.clone()))
    }

    /// Loads a stored record into memory.
    pub(in crate::tables) fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        if !matches!(&self.place, Place::Memory(rows) if !rows.contains_key(key)) {
            return Err(damaged("an idempotency key is duplicated"));
        }
        let record = Record::decode(value)?;
        let value = record.encode();
        let expiry = Expiry::new(Bytes::copy_from_slice(key), &record, &value);
        self.load_share(&expiry)?;
        self.add(&record, expiry, value);
        Ok(())
    }

    /// Counts an imported record that goes to disk, and returns the entry that the index must have for it.
    pub(in crate::tables) fn count_row(&mut self, key: Bytes, value: &[u8]) -> Result<Expiry, HostFault> {
        let record = Record::decode(value)?;
        // No limit would count the padding.
        if record.encode().len() != value.len() {
            return Err(damaged("an idempotency key has unknown fields"));
        }
        let expiry = Expiry::new(key, &record, value);
        self.add(&record, expiry.clone(), Bytes::new());
        Ok(expiry)
    }

    /// Whether this summary of keys on disk holds for the keys that [`count_row`](Self::count_row) has counted.
    pub(in crate::tables) fn describes(&self, counted: &Self) -> bool {
        let (Place::Disk(own), Place::Disk(actual)) = (&self.place, &counted.place) else { return false };
        (self.count, self.bytes) == (counted.count, counted.bytes)
            && (self.user_count, self.user_bytes) == (counted.user_count, counted.user_bytes)
            && (own.stored_bytes, own.unrouted_bytes) == (actual.stored_bytes, actual.unrouted_bytes)
            && own.shares == actual.shares
            && own.first_expiry_ms <= actual.first_expiry_ms
    }

    pub(in crate::tables) fn move_to_disk(&mut self, writer: &mut TableWriter) -> Result<(), HostFault> {
        let in_memory = std::mem::replace(self, Self::on_disk(0, 0, DiskKeys::default()));
        for (key, value) in in_memory.rows() {
            writer.rows.remove(key.clone());
            self.insert(key, &Record::decode(&value)?, writer)?;
        }
        Ok(())
    }

    pub(in crate::tables) fn on_disk(count: u64, bytes: u64, disk: DiskKeys) -> Self {
        Self { count, bytes, user_count: 0, user_bytes: 0, place: Place::Disk(disk) }
    }

    /// Returns the facts about the keys on disk, or `None` if they are in memory.
    pub(in crate::tables) fn disk(&self) -> Option<DiskKeys> {
        if let Place::Disk(disk) = self.place { Some(disk) } else { None }
    }

    pub(in crate::tables) fn is_on_disk(&self) -> bool {
        self.disk().is_some()
    }
}
