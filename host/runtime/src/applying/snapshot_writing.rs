//! Writes snapshots of a store machine's state, measures its size, and flushes it to disk, all in the
//! background.

use crate::{
    pool::{Workers, panic_message},
    replicas::{Caller, ReplicaShared},
};
use quorate_node::applying::ApplyInput;
use quorate_replica::{StateSync, StoreSnapshot, ports::SnapshotInfo};
use quorate_storage::GroupState;
use quorate_transport::spawn_blocking_on;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use tokio::runtime::Handle;

/// After a throttled tenant's snapshot, its next one is delayed by this multiple of the time taken, up to
/// `SNAPSHOT_PAUSE_MAX`. Thread priorities alone would not limit its disk I/O.
const SNAPSHOT_PAUSE_FACTOR: u32 = 15;
const SNAPSHOT_PAUSE_MAX: Duration = Duration::from_millis(500);

/// The first bytes of a snapshot, up to this size, are written at full speed.
const UNTHROTTLED_BYTES: u64 = 16 << 20;
/// The delay after a chunk is this multiple of the time taken to write it, up to `CHUNK_PAUSE_MAX`.
const CHUNK_PAUSE_FACTOR: u32 = 7;
const CHUNK_PAUSE_MAX: Duration = Duration::from_millis(50);
/// A snapshot is slowed down only while it has written more than this many bytes per byte of log growth since
/// it started.
const BYTES_PER_LOG_BYTE_MIN: u64 = 4;

/// Spreads the snapshot of a busy group over time. At full speed it would fill the disk's queue and delay
/// every log sync.
#[derive(Default)]
struct SnapshotThrottle {
    /// The log growth at the previous chunk, in bytes.
    log_bytes: u64,
}

impl SnapshotThrottle {
    /// Returns the delay after a chunk that took `elapsed` to write. `bytes` is the snapshot's size so far,
    /// and `log_bytes` the log's growth.
    fn delay_after_chunk(&mut self, elapsed: Duration, bytes: u64, log_bytes: u64) -> Duration {
        let is_busy = std::mem::replace(&mut self.log_bytes, log_bytes) != log_bytes;
        let is_ahead = bytes > UNTHROTTLED_BYTES.max(log_bytes.saturating_mul(BYTES_PER_LOG_BYTE_MIN));
        if is_busy && is_ahead { (elapsed * CHUNK_PAUSE_FACTOR).min(CHUNK_PAUSE_MAX) } else { Duration::ZERO }
    }
}

/// Writes a snapshot in the background, and reports the outcome to the applier.
pub(super) fn write_snapshot(workers: &Arc<Workers>, shared: &Arc<ReplicaShared>, snapshot: StoreSnapshot) {
    spawn_scan(workers, shared, move |shared, pause| {
        ApplyInput::SnapshotWritten(
            catch_failure(|| write_durably(snapshot, &shared.state, pause)).map(Box::new),
        )
    });
}

/// Measures the size of a state in the background, and reports the outcome to the applier.
pub(super) fn measure_state(workers: &Arc<Workers>, shared: &Arc<ReplicaShared>, state: StoreSnapshot) {
    spawn_scan(workers, shared, move |_, pause| {
        ApplyInput::StateMeasured(catch_failure(|| state.measure(pause)))
    });
}

/// Flushes a state to disk, and reports the outcome to the applier. Runs on tokio's blocking pool, because on
/// the snapshot-writing pool it would wait behind long scans.
pub(super) fn sync_state(runtime: &Handle, shared: &Arc<ReplicaShared>, sync: StateSync) {
    let shared = shared.clone();
    drop(spawn_blocking_on(runtime, move || {
        shared.send_to_apply(ApplyInput::StateSynced(catch_failure(|| sync.run())));
    }));
}

/// Runs `work`, and converts an error or a panic into its message.
fn catch_failure<T, E: ToString>(work: impl FnOnce() -> Result<T, E>) -> Result<T, String> {
    let outcome = catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panic_message(panic.as_ref()))?;
    outcome.map_err(|error| error.to_string())
}

/// Runs a rate-limited scan of a whole state on the write pool, and sends its result to the applier.
fn spawn_scan(
    workers: &Arc<Workers>,
    shared: &Arc<ReplicaShared>,
    scan: impl FnOnce(&ReplicaShared, &mut dyn FnMut(u64)) -> ApplyInput<Caller> + Send + 'static,
) {
    let (pools, tenant) = (&workers.write, shared.info.name.tenant());
    let (load, workers, shared) = (shared.meter.load(), workers.clone(), shared.clone());
    pools.spawn(tenant, load, move || {
        let started = Instant::now();
        shared.send_to_apply(scan(&shared, &mut throttle_callback(&workers, &shared)));
        let is_throttled = shared.meter.load().is_throttled();
        drop((workers, shared));
        if is_throttled {
            thread::sleep((started.elapsed() * SNAPSHOT_PAUSE_FACTOR).min(SNAPSHOT_PAUSE_MAX));
        }
    });
}

/// Returns a callback that sleeps as needed after each chunk of this replica's snapshot.
fn throttle_callback(workers: &Workers, shared: &ReplicaShared) -> impl FnMut(u64) {
    let (mut throttle, mut started) = (SnapshotThrottle::default(), Instant::now());
    move |bytes| {
        let pause = throttle.delay_after_chunk(started.elapsed(), bytes, shared.progress().log_bytes);
        // Do not sleep while other snapshots wait for this thread, because their groups' logs keep growing.
        if !pause.is_zero() && workers.write.queued_mailboxes() == 0 {
            thread::sleep(pause);
        }
        started = Instant::now();
    }
}

/// Writes a snapshot, and flushes the live state up to at least the snapshot's index. The flush is needed
/// because the log is compacted after a snapshot, so state changes lost in a power failure could not be
/// applied again.
pub(crate) fn write_durably(
    snapshot: StoreSnapshot,
    state: &GroupState,
    after_chunk: impl FnMut(u64),
) -> Result<SnapshotInfo, String> {
    let info = snapshot.write_with_progress(after_chunk).map_err(|fault| fault.to_string())?;
    let index = info.header.point.index;
    match state.flush().map_err(|error| error.to_string())? {
        Some(durable) if durable.index >= index => Ok(info),
        // A snapshot from another node is replacing the state.
        _ => Err(format!("the state was replaced while the snapshot at entry {index} was being written")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_write_is_slowed_only_if_large_and_outpacing_log_of_busy_group() {
        let (mut throttle, elapsed, large) =
            (SnapshotThrottle::default(), Duration::from_millis(2), 4 * UNTHROTTLED_BYTES);
        assert_eq!(throttle.delay_after_chunk(elapsed, UNTHROTTLED_BYTES, 1), Duration::ZERO, "small");
        assert_eq!(throttle.delay_after_chunk(elapsed, large, 2), elapsed * CHUNK_PAUSE_FACTOR);
        assert_eq!(throttle.delay_after_chunk(elapsed, large, 2), Duration::ZERO, "idle");
        assert_eq!(throttle.delay_after_chunk(Duration::from_secs(1), large, 3), CHUNK_PAUSE_MAX);
        assert_eq!(
            throttle.delay_after_chunk(elapsed, large, UNTHROTTLED_BYTES),
            Duration::ZERO,
            "the log grows as fast as the snapshot"
        );
    }
}
