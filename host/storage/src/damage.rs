//! Distinguishes corruption of one group's data from a failure of the whole database.

use crate::StorageError;
use quorate_types::GroupId;
use rocksdb::ErrorKind;
use std::path::Path;

/// Converts the error of a read of this group's data. A corrupt block affects only the groups that have data
/// in it, so it is reported as corruption of this group.
pub(crate) fn read_error(
    group: GroupId,
    index: Option<u64>,
    path: &Path,
    error: rocksdb::Error,
) -> StorageError {
    match error.kind() {
        ErrorKind::Corruption => corruption(group, index, format!("database error: {}", error.into_string())),
        _ => StorageError::database("be read", path)(error),
    }
}

pub(crate) fn corruption(group: GroupId, index: Option<u64>, detail: impl Into<String>) -> StorageError {
    StorageError::Corruption { group, index, detail: detail.into() }
}
