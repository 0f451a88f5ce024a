//! Maintains an index, in a plugin's store, of the names of the items (such as configurations or services)
//! that have changed since a given revision.
//!
//! A watcher may miss events. To catch up, it remembers the last revision that it has seen completely, and
//! queries the names that changed after it.
//!
//! Each key consists of `r`, an 8-byte revision and the name's own key, and its value is the name. Each name
//! has one row, which is rewritten under the new revision with every change.
//!
//! Revisions are consecutive, except that the first change after a restore from backup skips the revisions of
//! the changes that the restore discarded.

use nacos_rules::changes::{ChangeEvent, Changes, TOPIC};
use quorate_guest::{Context, Store, StoreView};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The limit on the total size of the names in one event. A group's default event size limit is 64 KiB.
const EVENT_BYTES_MAX: usize = 32 * 1024;
/// A reply ends after this many names, but always includes all names of its last revision.
const NAMES_PER_REPLY: usize = 1000;

const PREFIX: &[u8] = b"r";

/// The lowest log index that indicates a restore from backup. A restored group's first log index is the time
/// of the restore in microseconds, a value that the log of a group that was never restored does not reach.
const RESTORED_INDEX_MIN: u64 = 1_000_000_000_000_000;
/// The smallest jump of the log index between two changes that counts as a restore. A group that is restored
/// into another cluster can get the same ID again, but a restore takes over a second, so the index jumps at
/// least this far. A run of this many entries without a change is mistaken for a restore, which only makes
/// readers reload.
const RESTORE_JUMP_ENTRIES_MIN: u64 = 1_000_000;

/// The range of revisions that the index covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revisions {
    /// The latest revision, or 0 before the first change.
    #[serde(default)]
    pub last: u64,
    /// Changes up to this revision may be missing from the index.
    #[serde(default)]
    pub floor: u64,
    /// The log position of the latest change. `None` unless the group has been restored from backup, so that
    /// all other groups store the same bytes as with earlier plugin versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    changed_at: Option<LogPosition>,
}

/// An entry in the log of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LogPosition {
    group: u64,
    index: u64,
}

/// A change to one name.
#[derive(Clone, Debug)]
pub struct Entry<'name, Name> {
    /// The name as it is reported to watchers.
    pub name: &'name Name,
    /// The bytes that uniquely identify the name.
    pub key: &'name [u8],
    /// The revision of the name's previous change, or 0 if there was none.
    pub previous_revision: u64,
    /// Whether the named item still exists after the change.
    pub exists: bool,
}

fn row_key(revision: u64, key: &[u8]) -> Vec<u8> {
    [PREFIX, &revision.to_be_bytes(), key].concat()
}

impl Revisions {
    /// Returns the revision that [`record_change`](Self::record_change) assigns next during this command.
    #[must_use]
    pub fn next_revision(mut self, context: &Context) -> u64 {
        self.advance(context.position().index, || context.group().id);
        self.last
    }

    /// Moves to the next revision, for a change at `index`.
    fn advance(&mut self, index: u64, group: impl FnOnce() -> u64) {
        if index >= RESTORED_INDEX_MIN {
            let now = LogPosition { group: group(), index };
            let is_same_history = self.changed_at.replace(now).is_some_and(|previous| {
                previous.group == now.group && index.saturating_sub(previous.index) < RESTORE_JUMP_ENTRIES_MIN
            });
            if !is_same_history {
                // Readers may have seen changes that the restore discarded, so all of them must reload.
                self.last = self.last.max(index);
                self.floor = self.last;
            }
        }
        self.last += 1;
    }

    /// Assigns the next revision to `entries`, which must be distinct, and emits the change event.
    pub fn record_change<Name: Serialize + Clone>(
        &mut self,
        context: &Context,
        store: &mut Store,
        entries: &[Entry<'_, Name>],
    ) {
        if entries.is_empty() {
            return;
        }
        self.advance(context.position().index, || context.group().id);
        let mut bytes = 0;
        let mut names = Vec::new();
        for entry in entries {
            let name = serde_json::to_vec(entry.name).unwrap_or_default();
            if entry.previous_revision != 0 {
                store.delete(row_key(entry.previous_revision, entry.key));
            }
            if entry.exists {
                store.put(row_key(self.last, entry.key), &name);
            } else {
                self.floor = self.last;
            }
            bytes += name.len();
            if bytes <= EVENT_BYTES_MAX {
                names.push(entry.name.clone());
            }
        }
        let more = names.len() < entries.len();
        let event = ChangeEvent { revision: self.last, names, more };
        context.emit(TOPIC, serde_json::to_vec(&event).unwrap_or_default());
    }

    /// Removes the row of a name that last changed in `revision`. Watchers that have not seen that revision
    /// must reload everything.
    pub fn evict(&mut self, store: &mut Store, key: &[u8], revision: u64) {
        store.delete(row_key(revision, key));
        self.floor = self.floor.max(revision);
    }

    /// Returns the names that changed after revision `since`.
    #[must_use]
    pub fn changes_since<Name: DeserializeOwned>(&self, store: &StoreView, since: u64) -> Changes<Name> {
        // A future revision comes from before the group was re-created or restored.
        if since < self.floor || since > self.last {
            return Changes { revision: self.last, names: Vec::new(), all: true, more: false };
        }
        let mut names = Vec::new();
        let mut revision = since;
        let end = row_key(u64::MAX, &[]);
        for pair in store.range(row_key(since + 1, &[]), Some(&end)) {
            let row_revision =
                pair.key.get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes);
            if names.len() >= NAMES_PER_REPLY && row_revision != revision {
                return Changes { revision, names, all: false, more: true };
            }
            revision = row_revision;
            names.extend(serde_json::from_slice::<Name>(&pair.value).ok());
        }
        Changes { revision: self.last, names, all: false, more: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn never_restored_group_has_consecutive_revisions_and_stores_no_log_position() {
        let mut revisions = Revisions::default();
        revisions.advance(2, || 7);
        revisions.advance(50_000_000, || 7);
        assert_eq!(serde_json::to_string(&revisions).expect("JSON"), r#"{"last":2,"floor":0}"#);
    }

    #[test]
    fn revision_numbers_skip_ahead_once_after_each_restore_from_backup() {
        const START: u64 = 1_800_000_000_000_000;
        let mut revisions = Revisions { last: 40, ..Revisions::default() };
        for (case, group, index, last, floor) in [
            ("first restore", 7, 0, 1, 0),
            ("same entry", 7, 0, 2, 0),
            ("later entry", 7, 900, 3, 0),
            ("immediate second restore", 8, 5_000, 5_001, 5_000),
            ("same ID in another cluster", 8, 9_000_000, 9_000_001, 9_000_000),
        ] {
            revisions.advance(START + index, || group);
            assert_eq!((revisions.last, revisions.floor), (START + last, START + floor), "{case}");
        }
    }
}
