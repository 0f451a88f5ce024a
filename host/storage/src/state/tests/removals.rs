//! Tests of tombstone overhead and its compaction, mainly in queue-like workloads.

use super::*;
use crate::{DataDirectory, database::MEMTABLE_RANGE_TOMBSTONES_MAX};
use quorate_replica::{
    Command, EntryBody, Overlay, Replica, ReplicaStart, Ticket,
    in_memory::MemoryDisk,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Outcome,
        Plugin,
    },
    tables::SESSION_TIMEOUT_MS_MIN,
};
use quorate_types::{GroupId, MachineKind, PluginDigest, Position, SessionId};
use rocksdb::{
    perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats},
    properties,
};
use std::{
    io::{Read, Write},
    thread,
    time::{Duration, Instant},
};

/// The number of keys that are live at any time.
const LIVE_KEYS: u64 = 5;

/// The store operations of one command, given the index of its entry.
type Step = fn(&mut Overlay, u64);

/// Appends a key after all others, and deletes the first key if there are more than [`LIVE_KEYS`].
fn queue(store: &mut Overlay, index: u64) {
    store.put(key(index.to_be_bytes()), key("waits")).unwrap();
    let first = store.scan(&ScanRange { limit: 1, ..ScanRange::everything() }).unwrap();
    let first = first[0].0.clone();
    let number = u64::from_be_bytes(first.as_ref().try_into().unwrap());
    if index - number >= LIVE_KEYS {
        store.delete(first).unwrap();
    }
}

/// Starts a lease, deletes the expired leases, and finds the next one to expire. Like the `lock` plugin, it
/// scans only from the lease that expired last.
fn leases(store: &mut Overlay, index: u64) {
    let end = |at: u64| key([b"e".as_slice(), &at.to_be_bytes()].concat());
    let scan = |store: &Overlay, start: &Bytes, end: Bytes, limit: usize| {
        let keys = KeyRange { start: start.clone(), end: Some(end) };
        store.scan(&ScanRange { keys, limit, ..ScanRange::everything() }).unwrap()
    };
    store.put(end(index + LIVE_KEYS), key("held")).unwrap();
    let mut last_expired = store.get(b"t").unwrap().unwrap_or_else(|| key("e"));
    for (expired, _) in scan(store, &last_expired, end(index + 1), usize::MAX) {
        store.delete(expired.clone()).unwrap();
        last_expired = expired;
    }
    assert_eq!(scan(store, &last_expired, key("f"), 1).len(), 1, "the newest lease has not expired");
    store.put(key("t"), last_expired).unwrap();
}

#[derive(Clone, Copy)]
struct Machine(Step);

impl Plugin for Machine {
    fn kind(&self) -> MachineKind {
        MachineKind::Store
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn start(&self, _group: &GroupInfo, _limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(*self))
    }
}

impl Instance for Machine {
    fn apply(
        &mut self,
        position: Position,
        _command: &Bytes,
        mut store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        (self.0)(&mut store, position.index);
        Ok((Call::from_outcome(Outcome::Reply(Bytes::new())), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        unreachable!("these tests run no queries")
    }

    fn save(&mut self, _: Position, _: Box<dyn Write + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        unreachable!("a store machine is never saved")
    }

    fn load(&mut self, _: Position, _: Box<dyn Read + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        unreachable!("a store machine is never loaded")
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        unreachable!("the plugin has no lifecycle callback")
    }
}

/// Counts the deleted keys that scans on this thread skip.
struct SkipCounter(PerfContext);

impl SkipCounter {
    fn begin() -> Self {
        set_perf_stats(PerfStatsLevel::EnableCount);
        let mut context = PerfContext::default();
        context.reset();
        Self(context)
    }

    /// Returns the number of keys skipped since the previous call.
    fn take_count(&mut self) -> u64 {
        let metrics = [PerfMetric::InternalDeleteSkippedCount, PerfMetric::InternalKeySkippedCount];
        let keys = metrics.map(|metric| self.0.metric(metric)).iter().sum();
        self.0.reset();
        keys
    }
}

/// Returns the commands of the entry with this number, starting at 1. The last command must be for the state
/// machine.
type Commands = fn(u64) -> Vec<Command>;

fn without_session(_: u64) -> Vec<Command> {
    vec![Bytes::new().into()]
}

/// Closes the previous entry's session, and opens a new one for a single command.
fn in_sessions(number: u64) -> Vec<Command> {
    // Sessions are numbered in the order in which they are opened.
    let session = |number| SessionId { term: 1, number };
    let ticket = Ticket { session: session(number), sequence: 1, answered_below: 0 };
    vec![
        Command::CloseSession { session: session(number - 1) },
        Command::OpenSession { timeout_ms: SESSION_TIMEOUT_MS_MIN, scope: 0 },
        Command::ticketed(Bytes::new(), Some(ticket)),
    ]
}

struct MachineReplica {
    disk: MemoryDisk,
    replica: Replica,
    commands: Commands,
    applied: u64,
}

impl MachineReplica {
    fn open(directory: &DataDirectory, step: Step, commands: Commands) -> Self {
        let disk = MemoryDisk::default();
        let start = disk.start(Arc::new(Machine(step)), PluginDigest::of(b"machine"), GroupLimits::default());
        let start = ReplicaStart { state: directory.state(G, R).unwrap(), ..start };
        Self { disk, replica: Replica::open(start).unwrap(), commands, applied: 0 }
    }

    fn apply(&mut self, entries: u64) {
        for _ in 0..entries {
            self.applied += 1;
            let body = EntryBody::commands(0, (self.commands)(self.applied));
            let result = self.replica.apply(&self.disk.history.push(1, body)).unwrap();
            let outcome = result.commands.last().map(|call| &call.outcome);
            assert!(matches!(outcome, Some(Outcome::Reply(_))), "{outcome:?}");
        }
    }
}

/// The number of entries in one measurement.
const ENTRIES: u64 = 100;

/// Returns how many deleted keys [`ENTRIES`] entries skip at the start of a long run, and how many at its
/// end.
fn count_skipped_keys(step: Step, commands: Commands) -> (u64, u64) {
    let disk = Disk::new();
    let directory = disk.open();
    let mut replica = MachineReplica::open(&directory, step, commands);
    replica.apply(ENTRIES);
    let mut skipped = SkipCounter::begin();
    replica.apply(ENTRIES);
    let at_start = skipped.take_count();
    replica.apply(30_000);
    skipped.take_count();
    replica.apply(ENTRIES);
    (at_start, skipped.take_count())
}

#[track_caller]
fn assert_scan_cost_is_stable(commands: Commands) {
    let (at_start, at_end) = count_skipped_keys(queue, commands);
    assert!(
        at_start > 0 && at_end <= at_start,
        "100 commands skipped {at_start} keys at the start, and {at_end} at the end"
    );
}

#[test]
fn tombstones_skipped_per_queue_command_do_not_grow_over_time() {
    assert_scan_cost_is_stable(without_session);
}

#[test]
fn tombstones_skipped_per_queue_command_do_not_grow_with_short_lived_sessions() {
    assert_scan_cost_is_stable(in_sessions);
}

#[test]
fn expired_leases_are_not_scanned_again() {
    let (at_start, at_end) = count_skipped_keys(leases, without_session);
    // `at_start` may be zero, because each scan starts at the most recently expired lease.
    assert!(
        at_end <= at_start.max(ENTRIES),
        "100 commands skipped {at_start} keys at the start, and {at_end} at the end"
    );
}

#[test]
fn scans_trigger_compaction_of_tombstones() {
    /// Half of the database entries that the deleted keys leave behind. Each key leaves two: its old value
    /// and its tombstone.
    const SKIPPED_MAX: u64 = 50_000;
    let disk = Disk::new();
    let state = state(&disk);
    let mut skipped = SkipCounter::begin();
    // Scan with a fresh view each time, as queries do, so that no scan benefits from an earlier one.
    let mut scan = || {
        assert_eq!(state.view().unwrap().scan(&ScanRange::everything()).unwrap().len(), 1);
        skipped.take_count()
    };
    for index in 2..50_000_u64 {
        let keys = [(key(index.to_be_bytes()), Some(key("waits"))), (key((index - 1).to_be_bytes()), None)];
        state.commit(StoreChanges { keys: keys.into(), ..StoreChanges::default() }, &point(index)).unwrap();
        if index.is_multiple_of(1_000) {
            scan();
        }
    }
    // Compaction runs in the background.
    let deadline = Instant::now() + Duration::from_secs(60);
    while scan() > SKIPPED_MAX {
        assert!(Instant::now() < deadline, "the tombstones were never compacted");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Commits the changes, and writes them to a table file of their own.
fn flush(state: &GroupState, changes: StoreChanges, index: u64) {
    state.commit(changes, &point(index)).unwrap();
    state.database().db.flush().unwrap();
    state.database().db.wait_for_compact(&Default::default()).unwrap();
}

#[test]
fn tombstones_are_compacted_only_once_they_have_slowed_down_scans() {
    const KEYS: u64 = 20_000;
    for (is_new, reverse) in [(true, false), (false, false), (false, true)] {
        let disk = Disk::new();
        let state = state(&disk);
        let db = &state.database().db;
        let all = |value: Option<Bytes>| StoreChanges {
            keys: (0..KEYS).map(|number| (key(number.to_be_bytes()), value.clone())).collect(),
            ..StoreChanges::default()
        };
        flush(&state, all(Some(key("waits"))), 1);
        if !is_new {
            db.compact_range(None::<&[u8]>, None::<&[u8]>);
        }
        flush(&state, all(None), 2);
        let (view, mut skipped) = (state.writer_view().unwrap(), SkipCounter::begin());
        let slow_scans = (0..200).position(|_| {
            assert!(view.scan(&ScanRange { reverse, ..ScanRange::everything() }).unwrap().is_empty());
            db.wait_for_compact(&Default::default()).unwrap();
            skipped.take_count() == 0
        });
        assert!(slow_scans > Some(10), "{slow_scans:?}, new: {is_new}, reverse: {reverse}");
    }
}

#[test]
fn a_sync_compacts_tombstones_unless_that_would_rewrite_much_live_data() {
    const KEYS: u64 = 3_000;
    for (live, remaining) in [(1, 0), (4 * KEYS, KEYS)] {
        let disk = Disk::new();
        let state = state(&disk);
        let db = &state.database().db;
        db.set_options(&[("compression", "kNoCompression")]).unwrap();
        let keys =
            (KEYS..KEYS + live).map(|number| (key(number.to_be_bytes()), Some(key([7; 100])))).collect();
        flush(&state, StoreChanges { keys, ..StoreChanges::default() }, 1);
        let keys = (0..KEYS).map(|number| (key(number.to_be_bytes()), None)).collect();
        flush(&state, StoreChanges { keys, ..StoreChanges::default() }, 2);
        state.flush().unwrap();
        db.wait_for_compact(&Default::default()).unwrap();
        assert_eq!(db.live_files().unwrap().iter().map(|file| file.num_deletions).sum::<u64>(), remaining);
    }
}

#[test]
fn destroyed_or_replaced_state_frees_disk_space_when_idle() {
    for (is_compacted, is_replaced) in [(false, false), (true, false), (true, true)] {
        let disk = Disk::new();
        let directory = disk.open();
        let (state, other) = (directory.state(G, R).unwrap(), directory.state(GroupId(8), R).unwrap());
        let db = &other.database().db;
        db.set_options(&[("compression", "kNoCompression")]).unwrap();
        other.commit(puts(&["kept"]), &point(1)).unwrap();
        let keys =
            (0..200_u64).map(|number| (key(number.to_be_bytes()), Some(key(vec![7; 100_000])))).collect();
        flush(&state, StoreChanges { keys, ..StoreChanges::default() }, 1);
        if is_compacted {
            db.compact_range(None::<&[u8]>, None::<&[u8]>);
        }
        let stored = || db.live_files().unwrap().iter().map(|file| file.size).sum::<usize>();
        assert!(stored() > 20_000_000);
        if is_replaced {
            state.begin_load().unwrap().finish(&point(9)).unwrap();
        } else {
            directory.destroy(G).unwrap();
        }
        db.wait_for_compact(&Default::default()).unwrap();
        assert!(stored() < 100_000, "{} bytes, compacted: {is_compacted}, replaced: {is_replaced}", stored());
        assert_eq!(all_keys(&other), ["kept"]);
    }
}

#[test]
fn range_tombstones_do_not_accumulate_in_the_memtable() {
    let disk = Disk::new();
    let state = state(&disk);
    for index in 1..=4 * MEMTABLE_RANGE_TOMBSTONES_MAX {
        let range = range(&format!("{index}a"), Some(&format!("{index}b")));
        state.commit(removes(&[range]), &point(index)).unwrap();
    }
    // Each commit has written two entries: a tombstone and the applied log position.
    let entries = state.database().db.property_int_value(properties::NUM_ENTRIES_ACTIVE_MEM_TABLE).unwrap();
    assert!(entries <= Some(2 * MEMTABLE_RANGE_TOMBSTONES_MAX), "{entries:?}");
}
