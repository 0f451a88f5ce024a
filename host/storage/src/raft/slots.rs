//! The in-memory metadata of this node's replicas, and how it is rebuilt at startup.

use super::{
    database::RaftDatabase,
    entries::read_entry,
    keys,
    overlay::{GroupOverlay, ReplicaOverlay},
    records::{ReplicaMetadata, unseal_message},
};
use crate::{StorageError, damage::corruption};
use quorate_consensus::LogPoint;
use quorate_types::{GroupId, ReplicaId};
use rocksdb::ReadOptions;
use std::{collections::BTreeMap, sync::Arc};

/// The state of a group's replica on this node.
#[derive(Clone, Debug)]
pub(super) enum ReplicaSlot {
    Intact(IntactReplica),
    /// A replica whose records cannot be read. `replica` is set if its ID is readable.
    Damaged {
        replica: Option<ReplicaId>,
        index: Option<u64>,
        detail: String,
    },
}

#[derive(Clone, Debug)]
pub(super) struct IntactReplica {
    pub(super) metadata: Arc<ReplicaMetadata>,
    /// The last entry, or the compaction point if the log is empty.
    pub(super) last: LogPoint,
}

impl ReplicaSlot {
    pub(super) fn intact(&self, group: GroupId) -> Result<&IntactReplica, StorageError> {
        match self {
            Self::Intact(replica) => Ok(replica),
            Self::Damaged { index, detail, .. } => Err(corruption(group, *index, detail.clone())),
        }
    }
}

pub(super) fn read_slots(database: &RaftDatabase) -> Result<BTreeMap<GroupId, ReplicaSlot>, StorageError> {
    // Hold the overlay's lock throughout. Otherwise a segment purge could move data from the overlay into the
    // database after the database is read below, and the data would be missed in both.
    let overlay = database.overlay();
    let mut records = BTreeMap::new();
    for record in database.records(keys::REPLICA_TAG) {
        let (key, record) = record?;
        let group = keys::replica_group(&key).ok_or_else(|| database.damaged_record("a replica's key"))?;
        records.insert(group, unseal_message(&key, &record));
    }
    for (group, overlay) in overlay.groups() {
        match &overlay.replica {
            Some(ReplicaOverlay::Present(record)) => records.insert(group, Ok(record.as_ref().clone())),
            Some(ReplicaOverlay::Removed) => records.remove(&group),
            None => continue,
        };
    }
    let slot = |group, metadata: ReplicaMetadata| {
        let overlay = overlay.group(group);
        let end = overlay.and_then(GroupOverlay::stored_end).unwrap_or(u64::MAX);
        match overlay
            .and_then(GroupOverlay::last)
            .map_or_else(|| last_stored(database, group, metadata.truncated, end), Ok)
        {
            Ok(last) => ReplicaSlot::Intact(IntactReplica { metadata: Arc::new(metadata), last }),
            Err(StorageError::Corruption { index, detail, .. }) => {
                ReplicaSlot::Damaged { replica: Some(metadata.replica), index, detail }
            }
            Err(error) => ReplicaSlot::Damaged {
                replica: Some(metadata.replica),
                index: None,
                detail: error.to_string(),
            },
        }
    };
    let slots =
        records.into_iter().map(|(group, record)| match record.and_then(ReplicaMetadata::from_record) {
            Ok(metadata) => (group, slot(group, metadata)),
            Err(detail) => (group, ReplicaSlot::Damaged { replica: None, index: None, detail }),
        });
    Ok(slots.collect())
}

/// Returns the last entry in the database before index `end`, or `truncated` if there is none.
fn last_stored(
    database: &RaftDatabase,
    group: GroupId,
    truncated: LogPoint,
    end: u64,
) -> Result<LogPoint, StorageError> {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(keys::entry(group, truncated.index.saturating_add(1)));
    let mut stored = database.db.raw_iterator_cf_opt(database.family(keys::LOG_FAMILY), options);
    stored.seek_for_prev(keys::entry(group, end.saturating_sub(1)));
    Ok(read_entry(database, &stored, group, None)?.map_or(truncated, |entry| entry.point()))
}
