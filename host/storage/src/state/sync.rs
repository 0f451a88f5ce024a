//! Serializes and coalesces the syncs of the state database, which all groups of a node share.

use std::sync::{Mutex, PoisonError};

/// How the writes so far are made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncMethod {
    /// Sync all live write-ahead files.
    Wal,
    /// Write the memtables to table files. After a failed fsync, the kernel may have dropped the dirty pages of a
    /// write-ahead file, and a second fsync would report success without them.
    Rewrite,
}

/// Runs one sync at a time. Callers that arrive during a sync share the next one.
#[derive(Default)]
pub(super) struct SharedSync(Mutex<LastSync>);

#[derive(Clone, Copy, Default)]
enum LastSync {
    #[default]
    None,
    Covered {
        sequence: u64,
    },
    Failed,
}

impl SharedSync {
    /// Returns once all earlier writes are durable. `latest` returns the sequence number of the last write.
    pub(super) fn run<E>(
        &self,
        latest: impl Fn() -> u64,
        sync: impl FnOnce(SyncMethod) -> Result<(), E>,
    ) -> Result<(), E> {
        let needed = latest();
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let method = match *last {
            LastSync::Covered { sequence } if sequence >= needed => return Ok(()),
            LastSync::None | LastSync::Covered { .. } => SyncMethod::Wal,
            LastSync::Failed => SyncMethod::Rewrite,
        };
        let sequence = latest();
        *last = LastSync::Failed;
        sync(method)?;
        *last = LastSync::Covered { sequence };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    /// Returns the method of the sync that a caller triggers, if any. Another write arrives during that sync.
    fn method(shared: &SharedSync, sequence: u64, outcome: Result<(), ()>) -> Option<SyncMethod> {
        let (latest, mut used) = (Cell::new(sequence), None);
        let sync = |method| {
            latest.set(sequence + 1);
            used = Some(method);
            outcome
        };
        assert_eq!(shared.run(|| latest.get(), sync), outcome);
        used
    }

    #[test]
    fn a_sync_covers_exactly_the_writes_before_it() {
        let shared = SharedSync::default();
        assert_eq!(method(&shared, 5, Ok(())), Some(SyncMethod::Wal));
        assert_eq!(method(&shared, 5, Ok(())), None);
        assert_eq!(method(&shared, 6, Ok(())), Some(SyncMethod::Wal));
    }

    #[test]
    fn a_failed_fsync_is_not_retried() {
        let shared = SharedSync::default();
        assert_eq!(method(&shared, 5, Err(())), Some(SyncMethod::Wal));
        assert_eq!(method(&shared, 5, Err(())), Some(SyncMethod::Rewrite));
        assert_eq!(method(&shared, 5, Ok(())), Some(SyncMethod::Rewrite));
        assert_eq!(method(&shared, 6, Ok(())), Some(SyncMethod::Wal));
    }
}
