//! Simulates a store machine's state database. A crash loses an arbitrary suffix of the commits since the
//! last flush.

use super::lock;
use crate::{checks::is_host_key, planted::Bug, random::Random};
use bytes::Bytes;
use quorate_replica::{
    in_memory::MemoryStore,
    ports::{AppliedPoint, HostFault, StateLoader, StateSize, StateStore, StoreChanges, StoreView},
};
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

/// The number of recent `AppliedPoint`s (records of the last applied entry) to which `Bug::ApplyTwice` can
/// revert after a crash.
const RECENT_POINTS_MAX: usize = 4;

/// The state database of one replica.
#[derive(Clone, Debug)]
pub(crate) struct StateDatabase {
    store: MemoryStore,
    bug: Option<Bug>,
    /// The commits since the last flush, in order.
    unflushed: Arc<Mutex<Vec<(StoreChanges, AppliedPoint)>>>,
    /// While writes are buffered: how many of the last commits are only in memory. Every crash loses them.
    buffered: Arc<Mutex<Option<usize>>>,
    /// The highest applied index that is durable, and so survives any crash.
    durable_index: Arc<AtomicU64>,
    /// For `Bug::ApplyTwice`: the recent records of the last applied entry, and the outdated record that
    /// replaces the newest after a crash.
    recent_points: Arc<Mutex<(VecDeque<AppliedPoint>, Option<AppliedPoint>)>>,
    /// Whether all commits fail until the node restarts.
    is_failing: Arc<AtomicBool>,
}

impl StateDatabase {
    pub(crate) fn new(bug: Option<Bug>) -> Self {
        Self {
            store: MemoryStore::default(),
            bug,
            unflushed: Arc::default(),
            durable_index: Arc::default(),
            buffered: Arc::default(),
            recent_points: Arc::default(),
            is_failing: Arc::default(),
        }
    }

    /// Starts or stops buffering commits in memory. Either way, the commits so far are written out of the
    /// buffer.
    pub(crate) fn set_buffering(&self, buffers: bool) {
        *lock(&self.buffered) = buffers.then_some(0);
    }

    pub(crate) fn buffered_commits(&self) -> usize {
        lock(&self.buffered).unwrap_or(0)
    }

    fn drain_buffer(&self) {
        if let Some(commits) = &mut *lock(&self.buffered) {
            *commits = 0;
        }
    }

    /// Makes all commits durable, unless some are still in the buffer.
    pub(crate) fn flush(&self) {
        if self.buffered_commits() > 0 {
            return;
        }
        if let Some((_, point)) = mem::take(&mut *lock(&self.unflushed)).last() {
            self.durable_index.store(point.index, Ordering::Relaxed);
        }
        self.store.flush();
    }

    pub(crate) fn durable_index(&self) -> u64 {
        self.durable_index.load(Ordering::Relaxed)
    }

    fn write(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault> {
        lock(&self.unflushed).push((changes.clone(), point.clone()));
        if let Some(commits) = &mut *lock(&self.buffered) {
            *commits += 1;
        }
        self.store.commit(changes, point)
    }

    /// Applies the planted bugs that lose changes to the events and idempotency keys on disk.
    fn drop_host_changes(&self, changes: &mut StoreChanges, point: &AppliedPoint) {
        let generation = |point: &AppliedPoint| point.range.as_ref().map(|range| range.generation);
        let changes_bounds = || {
            self.store.applied().ok().flatten().is_some_and(|before| generation(&before) != generation(point))
        };
        match self.bug {
            Some(Bug::KeepDeletedHostPairs) => {
                changes.keys.retain(|key, value| value.is_some() || !is_host_key(key));
            }
            Some(Bug::AdoptWithoutHostPairs) if changes_bounds() => {
                changes.keys.retain(|key, value| value.is_none() || !is_host_key(key));
            }
            _ => {}
        }
    }

    pub(crate) fn pairs(&self) -> BTreeMap<Bytes, Bytes> {
        self.store.pairs()
    }

    /// Silently adds `delta` to the stored counter `name`. Returns `false` if there is no state to corrupt
    /// yet.
    pub(crate) fn corrupt(&self, name: &'static str, delta: i64, point: &AppliedPoint) -> bool {
        let name = Bytes::from_static(name.as_bytes());
        let number =
            self.pairs().get(&name).and_then(|number| std::str::from_utf8(number).ok()?.parse().ok());
        let corrupted: i64 = number.unwrap_or(0) + delta;
        let mut changes = StoreChanges::default();
        changes.keys.insert(name, Some(corrupted.to_string().into()));
        let has_state = matches!(self.store.applied(), Ok(Some(_)));
        has_state && self.write(changes, point).is_ok()
    }

    /// Makes all commits fail from now on.
    pub(crate) fn start_failing(&self) {
        self.is_failing.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    /// Simulates a power failure. Without `tears`, all commits since the last flush are lost. With `tears`,
    /// at most one random commit is torn, and the state ends before it. The real database behaves in the same
    /// way, because its commits build on each other. Returns whether intact commits after the torn commit
    /// were discarded.
    pub(crate) fn crash(&self, tears: Option<&mut Random>) -> bool {
        self.is_failing.store(false, Ordering::Relaxed);
        let buffered = lock(&self.buffered).take().unwrap_or(0);
        if self.bug == Some(Bug::ApplyTwice) {
            // Simulate that the changes reached the disk, but the record of the last applied entry did not.
            self.flush();
            let mut points = lock(&self.recent_points);
            points.1 = points.0.pop_front();
            points.0.clear();
            return false;
        }
        let mut unflushed = mem::take(&mut *lock(&self.unflushed));
        unflushed.truncate(unflushed.len() - buffered);
        self.store.crash();
        let Some(random) = tears else { return false };
        let commits = unflushed.len() as u64;
        // `torn == commits` means that no commit is torn.
        let torn = random.below(commits + 1);
        let skips = self.bug == Some(Bug::SkipTornCommit);
        for (position, (changes, point)) in (0..).zip(unflushed) {
            if position < torn || (position > torn && skips) {
                // The in-memory store cannot refuse a commit that it has accepted before.
                let _ = self.write(changes, &point);
            }
        }
        self.flush();
        torn + 1 < commits
    }

    /// Simulates a crash while a snapshot is being loaded, which leaves neither the old state nor the new
    /// state.
    pub(crate) fn crash_while_loading(&self) {
        self.forget_commits();
        drop(self.store.begin_load());
    }

    /// Forgets all commits, because another state replaces this state.
    fn forget_commits(&self) {
        self.drain_buffer();
        lock(&self.unflushed).clear();
        self.durable_index.store(0, Ordering::Relaxed);
        *lock(&self.recent_points) = Default::default();
    }
}

impl StateStore for StateDatabase {
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.drain_buffer();
        self.store.view()
    }

    fn writer_view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.store.view()
    }

    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault> {
        match &lock(&self.recent_points).1 {
            Some(earlier) => Ok(Some(earlier.clone())),
            None => self.store.applied(),
        }
    }

    fn commit(&self, mut changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault> {
        if self.has_failed() {
            return Err(HostFault::from_message("the disk fails"));
        }
        if self.bug == Some(Bug::ApplyTwice) {
            let mut points = lock(&self.recent_points);
            points.1 = None;
            points.0.push_back(point.clone());
            if points.0.len() > RECENT_POINTS_MAX {
                points.0.pop_front();
            }
        }
        self.drop_host_changes(&mut changes, point);
        self.write(changes, point)
    }

    fn sync(&self) -> Result<(), HostFault> {
        if self.bug != Some(Bug::SyncSkipsBuffer) {
            self.drain_buffer();
        }
        self.flush();
        Ok(())
    }

    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault> {
        self.store.recorded_size()
    }

    fn record_size(&self, size: StateSize) -> Result<(), HostFault> {
        self.store.record_size(size)
    }

    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault> {
        self.forget_commits();
        Ok(Box::new(Loader {
            inner: self.store.begin_load()?,
            durable_index: self.durable_index.clone(),
            bug: self.bug,
        }))
    }
}

/// Loads a snapshot into the state database, and marks the loaded state as durable when it finishes.
struct Loader {
    inner: Box<dyn StateLoader>,
    durable_index: Arc<AtomicU64>,
    bug: Option<Bug>,
}

impl StateLoader for Loader {
    fn put(&mut self, mut pairs: Vec<(Bytes, Bytes)>) -> Result<(), HostFault> {
        if self.bug == Some(Bug::LoadWithoutHostPairs) {
            pairs.retain(|(key, _)| !is_host_key(key));
        }
        self.inner.put(pairs)
    }

    fn finish(self: Box<Self>, point: &AppliedPoint) -> Result<(), HostFault> {
        self.durable_index.store(point.index, Ordering::Relaxed);
        self.inner.finish(point)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::RandomStream;
    use quorate_replica::Configuration;
    use std::collections::BTreeSet;

    /// Makes four commits, flushes only the first, and crashes. Returns the commits that survive.
    fn surviving_commits(tears: Option<u64>, bug: Option<Bug>) -> Vec<u8> {
        let state = StateDatabase::new(bug);
        for number in 0..4_u8 {
            let mut changes = StoreChanges::default();
            changes.keys.insert(Bytes::copy_from_slice(&[number]), Some(Bytes::new()));
            let initial = AppliedPoint::initial(Configuration::default());
            state.commit(changes, &AppliedPoint { index: number.into(), ..initial }).unwrap();
            if number == 0 {
                state.flush();
            }
        }
        state.crash(tears.map(|seed| Random::new(seed, RandomStream::TornWrites)).as_mut());
        state.pairs().keys().map(|key| key[0]).collect()
    }

    #[test]
    fn crash_with_torn_writes_keeps_a_prefix_of_state_commits() {
        assert_eq!(surviving_commits(None, None), [0]);
        let seen: BTreeSet<Vec<u8>> = (0..100).map(|seed| surviving_commits(Some(seed), None)).collect();
        assert_eq!(seen, BTreeSet::from([vec![0], vec![0, 1], vec![0, 1, 2], vec![0, 1, 2, 3]]));
    }

    #[test]
    fn injected_bug_loses_a_middle_commit_in_crash_with_torn_writes() {
        assert!((0..100).any(|seed| surviving_commits(Some(seed), Some(Bug::SkipTornCommit)) == [0, 2, 3]));
    }
}
