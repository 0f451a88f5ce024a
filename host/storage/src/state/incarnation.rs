//! Reads and writes the record that identifies the current incarnation (generation) of a group's state.

use super::{database::OpenDatabase, keys};
use crate::{
    StorageError,
    damage::corruption,
    record::{seal, unseal},
};
use prost::Message;
use quorate_proto::storage::v1::StateRecord;
use quorate_types::{GroupId, ReplicaId};
use rocksdb::WriteBatch;

/// One generation of a group's state. The number is part of every key, and each load of a snapshot starts a
/// new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Incarnation {
    pub(super) number: u64,
    pub(super) loading: bool,
}

impl Incarnation {
    /// The placeholder that precedes a group's first incarnation.
    pub(super) const NONE: Self = Self { number: 0, loading: false };

    /// Reads the group's current incarnation and the replica that owns it.
    pub(super) fn read(
        database: &OpenDatabase,
        group: GroupId,
    ) -> Result<Option<(ReplicaId, Self)>, StorageError> {
        let key = keys::group(group);
        let record = database.db.get(&key).map_err(|error| database.convert_read_error(group, error))?;
        let Some(record) = record else { return Ok(None) };
        let payload = unseal(&key, &record).map_err(|reason| corruption(group, None, reason))?;
        let StateRecord { replica, incarnation, loading } =
            StateRecord::decode(payload).map_err(|error| corruption(group, None, error.to_string()))?;
        Ok(Some((ReplicaId(replica), Self { number: incarnation, loading })))
    }

    /// Returns the number of the next incarnation.
    pub(super) fn next_number(self, group: GroupId) -> Result<u64, StorageError> {
        let number = self.number.checked_add(1).filter(|number| *number < u64::MAX);
        number.ok_or_else(|| corruption(group, None, "its state has run out of incarnation numbers"))
    }

    /// Starts the next incarnation, which is empty, and deletes all earlier ones.
    pub(super) fn begin(
        self,
        database: &OpenDatabase,
        group: GroupId,
        replica: ReplicaId,
        loading: bool,
    ) -> Result<Self, StorageError> {
        self.begin_with_number(self.next_number(group)?, database, group, replica, loading)
    }

    /// Like `begin`, but with the given `number`, which must be higher than the current one.
    pub(super) fn begin_with_number(
        self,
        number: u64,
        database: &OpenDatabase,
        group: GroupId,
        replica: ReplicaId,
        loading: bool,
    ) -> Result<Self, StorageError> {
        let next = Self { number, loading };
        let mut writes = WriteBatch::default();
        next.put(&mut writes, group, replica);
        if self == Self::NONE {
            database.write(writes)?;
        } else {
            let earlier = keys::incarnations_before(group, number);
            database.write_and_delete(writes, group, &earlier)?;
            database.reclaim(&earlier);
        }
        Ok(next)
    }

    pub(super) fn put(self, writes: &mut WriteBatch, group: GroupId, replica: ReplicaId) {
        let key = keys::group(group);
        let message = StateRecord { replica: replica.0, incarnation: self.number, loading: self.loading };
        let record = seal(&key, &[&message.encode_to_vec()]);
        writes.put(key, record);
    }
}
