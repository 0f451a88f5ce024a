//! The record of a state's measured size: the index and the bytes, each a big-endian 64-bit integer.

use super::{handle::Handle, keys};
use crate::{
    StorageError,
    damage::corruption,
    record::{seal, unseal},
};
use quorate_replica::ports::StateSize;
use rocksdb::WriteBatch;

pub(super) fn read(handle: &Handle) -> Result<Option<StateSize>, StorageError> {
    let (database, group) = (&handle.database, handle.group);
    let key = keys::size(group, handle.require_alive(*handle.lock())?.number);
    let record = database.db.get(&key).map_err(|error| database.convert_read_error(group, error))?;
    let Some(record) = record else { return Ok(None) };
    let payload = unseal(&key, &record).map_err(|reason| corruption(group, None, reason))?;
    let ([index, bytes], []) = payload.as_chunks::<8>() else {
        return Err(corruption(group, None, "the record of its size has the wrong length"));
    };
    Ok(Some(StateSize {
        index: u64::from_be_bytes(*index),
        bytes: u64::from_be_bytes(*bytes),
        table_bytes: None,
    }))
}

pub(super) fn write(handle: &Handle, size: StateSize) -> Result<(), StorageError> {
    let incarnation = handle.lock();
    let key = keys::size(handle.group, handle.require_alive(*incarnation)?.number);
    let mut writes = WriteBatch::default();
    writes.put(&key, seal(&key, &[&size.index.to_be_bytes(), &size.bytes.to_be_bytes()]));
    handle.database.commit(handle.group, writes)
}
