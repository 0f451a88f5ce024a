//! Validates a batch of changes against the stored replicas, and converts it into updates.

use super::{
    RaftStore,
    batch::{Change, NewReplica},
    records::{ReplicaMetadata, hard_state_record},
    slots::{IntactReplica, ReplicaSlot},
    updates::Updates,
};
use crate::StorageError;
use quorate_consensus::{Configuration, LogEntry, LogPoint};
use quorate_proto::storage::v1::{RemovedReplica, ReplicaRecord, replica_update::Update};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, PoisonError},
};

pub(super) struct Staging<'a> {
    store: &'a RaftStore,
    updates: Updates<'a>,
    /// The state of each changed replica after this batch. `None` means removed.
    slots: BTreeMap<GroupId, Option<ReplicaSlot>>,
    /// The replicas that this batch removes, whose tombstones are not on disk yet.
    removed: BTreeSet<(GroupId, ReplicaId)>,
}

impl<'a> Staging<'a> {
    pub(super) fn new(store: &'a RaftStore) -> Self {
        Self { store, updates: Updates::default(), slots: BTreeMap::new(), removed: BTreeSet::new() }
    }

    pub(super) fn finish(self) -> (Updates<'a>, BTreeMap<GroupId, Option<ReplicaSlot>>) {
        (self.updates, self.slots)
    }

    pub(super) fn add(&mut self, change: &'a Change) -> Result<(), StorageError> {
        match change {
            Change::Create(replica) => self.create(replica.clone()),
            Change::Restore { group, truncated, configuration } => {
                self.restore(*group, *truncated, configuration.clone())
            }
            Change::Append { group, entries } => self.append(*group, entries),
            Change::HardState { group, hard_state } => {
                self.intact_replica(*group)?;
                self.updates.push(*group, Update::HardState(hard_state_record(*hard_state)));
                Ok(())
            }
            Change::Compact { group, truncated, configuration } => {
                self.compact(*group, *truncated, configuration.clone())
            }
            Change::Remove { group, replica } => {
                self.remove(*group, *replica);
                Ok(())
            }
        }
    }

    fn create(&mut self, new: NewReplica) -> Result<(), StorageError> {
        let NewReplica { group, replica, truncated, configuration, hard_state, plugin } = new;
        match self.slot(group) {
            None => {}
            Some(slot) if slot.intact(group)?.metadata.replica == replica => {
                return Err(StorageError::ReplicaExists { group, replica });
            }
            Some(slot) => {
                let found = slot.intact(group)?.metadata.replica;
                return Err(StorageError::ReplicaMismatch { group, found, expected: replica });
            }
        }
        if self.removed.contains(&(group, replica)) || self.store.is_removed(group, replica)? {
            return Err(StorageError::ReplicaRemoved { group, replica });
        }
        self.updates.push(group, Update::HardState(hard_state_record(hard_state)));
        let metadata = ReplicaMetadata { replica, truncated, configuration, plugin };
        self.put_replica(group, metadata, truncated, Update::Begun);
        Ok(())
    }

    fn restore(
        &mut self,
        group: GroupId,
        truncated: LogPoint,
        configuration: Configuration,
    ) -> Result<(), StorageError> {
        let current = self.intact_replica(group)?;
        if truncated.index < current.metadata.truncated.index {
            return Err(StorageError::InvalidLogOperation {
                group,
                detail: format!(
                    "a snapshot at index {} cannot replace a log that starts after index {}",
                    truncated.index, current.metadata.truncated.index
                ),
            });
        }
        let metadata =
            ReplicaMetadata { truncated, configuration, ..ReplicaMetadata::clone(&current.metadata) };
        self.put_replica(group, metadata, truncated, Update::Begun);
        Ok(())
    }

    fn append(&mut self, group: GroupId, entries: &'a [LogEntry]) -> Result<(), StorageError> {
        let IntactReplica { metadata, last } = self.intact_replica(group)?;
        let invalid = |detail: String| Err(StorageError::InvalidLogOperation { group, detail });
        let (Some(first), Some(new_last)) = (entries.first(), entries.last()) else { return Ok(()) };
        if first.index <= metadata.truncated.index || first.index - 1 > last.index {
            return invalid(format!(
                "entries from index {} are not contiguous with a log that starts after index {} and ends at index {}",
                first.index, metadata.truncated.index, last.index
            ));
        }
        if let Some([before, after]) = entries.array_windows().find(|[before, after]| {
            before.index.checked_add(1) != Some(after.index) || after.term < before.term
        }) {
            return invalid(format!("{:?} does not follow {:?}", after.point(), before.point()));
        }
        // Key ranges have an exclusive end, so `u64::MAX` is reserved as the end of a whole log.
        if new_last.index == u64::MAX {
            return invalid(format!("invalid log index {}", u64::MAX));
        }
        self.updates.append(group, entries);
        self.slots
            .insert(group, Some(ReplicaSlot::Intact(IntactReplica { metadata, last: new_last.point() })));
        Ok(())
    }

    fn compact(
        &mut self,
        group: GroupId,
        truncated: LogPoint,
        configuration: Configuration,
    ) -> Result<(), StorageError> {
        let IntactReplica { metadata, last } = self.intact_replica(group)?;
        if truncated.index <= metadata.truncated.index {
            return Ok(());
        }
        if truncated.index > last.index {
            return Err(StorageError::InvalidLogOperation {
                group,
                detail: format!(
                    "cannot compact through index {}, because the log ends at index {}",
                    truncated.index, last.index
                ),
            });
        }
        let metadata = ReplicaMetadata { truncated, configuration, ..ReplicaMetadata::clone(&metadata) };
        // If the last entry itself is compacted, the compaction point stands in for it.
        self.put_replica(group, metadata, last.max(truncated), Update::Cut);
        Ok(())
    }

    fn remove(&mut self, group: GroupId, replica: ReplicaId) {
        let is_present = match self.slot(group) {
            Some(ReplicaSlot::Intact(current)) => current.metadata.replica == replica,
            // Assume that a replica with an unreadable ID is the requested one, because no other could be
            // created while it remains.
            Some(ReplicaSlot::Damaged { replica: known, .. }) => known.is_none_or(|known| known == replica),
            None => false,
        };
        if is_present {
            self.updates.push(group, Update::Removed(RemovedReplica {}));
            self.slots.insert(group, None);
        }
        self.updates.push(group, Update::Tombstone(replica.0));
        self.removed.insert((group, replica));
    }

    fn slot(&self, group: GroupId) -> Option<ReplicaSlot> {
        match self.slots.get(&group) {
            Some(slot) => slot.clone(),
            None => self.store.replicas.read().unwrap_or_else(PoisonError::into_inner).get(&group).cloned(),
        }
    }

    fn intact_replica(&self, group: GroupId) -> Result<IntactReplica, StorageError> {
        self.slot(group).ok_or(StorageError::NoReplica { group })?.intact(group).cloned()
    }

    fn put_replica(
        &mut self,
        group: GroupId,
        metadata: ReplicaMetadata,
        last: LogPoint,
        update: fn(ReplicaRecord) -> Update,
    ) {
        self.updates.push(group, update(metadata.to_record(group)));
        self.slots
            .insert(group, Some(ReplicaSlot::Intact(IntactReplica { metadata: Arc::new(metadata), last })));
    }
}
