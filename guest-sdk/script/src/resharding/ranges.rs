//! Simulates a sharded group in memory. Its ranges apply the same control entries as on a node.

use crate::{ScriptReplica, Subject, data::Shown};
use bytes::Bytes;
use quorate_replica::{RangeOrder, Release, ReplicaFault, SetBounds, in_memory::group};
use quorate_types::{Bounds, Partitioning, RangeState, Slice, SliceId, Verdict};

/// The limits on the length of the probe position, which consists of `FF` bytes and is assumed to be above
/// all state.
const TOP_BYTES_MIN: usize = 32;
const TOP_BYTES_MAX: usize = 2048;
/// A slice size that is larger than the whole state of any test.
pub(super) const WHOLE_STATE_BYTES: u32 = 64 << 20;
/// The number of whole-state slices after which `release` is assumed never to reach the floor.
const SLICES_MAX: usize = 1024;

/// An error from a test with resharding.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// The plugin failed, or violated the resharding contract.
    #[error("{0}")]
    Plugin(String),
    /// The host failed.
    #[error(transparent)]
    Host(#[from] ReplicaFault),
}

/// The ranges of one group, each with one replica. Every moved slice is checked against the border that the
/// plugin returned.
pub struct ScriptRanges {
    subject: Subject,
    partitioning: Partitioning,
    /// The ranges, sorted by their bounds, which are not empty and together cover all positions.
    ranges: Vec<ScriptReplica>,
    /// The ID of the latest resharding operation. Each slice gets a new one.
    resharding: u64,
    slices: usize,
}

impl ScriptRanges {
    /// Creates a group with one range.
    ///
    /// # Errors
    /// Fails if the host cannot start the plugin.
    pub fn new(subject: &Subject, partitioning: Partitioning) -> Result<Self, ReplicaFault> {
        let ranges = vec![open(subject, partitioning, Bounds::all())?];
        Ok(Self { subject: subject.clone(), partitioning, ranges, resharding: 0, slices: 0 })
    }

    /// Returns the ranges, from the lowest positions to the highest.
    pub fn ranges(&mut self) -> &mut [ScriptReplica] {
        &mut self.ranges
    }

    /// Returns the index of the range that owns a routing key.
    #[must_use]
    pub fn owner(&self, key: &[u8]) -> usize {
        let position = self.partitioning.position(key);
        self.ranges.partition_point(|range| !range.range().bounds.ends_above(&position))
    }

    /// Returns the number of slices that have moved.
    pub(super) fn slices(&self) -> usize {
        self.slices
    }

    /// Moves one slice of about `bytes`, not below `floor`, from the range `source` to a new range.
    ///
    /// # Errors
    /// Fails if the plugin fails, or if the slice does not match its border. The group is then unusable.
    pub fn split(&mut self, source: usize, floor: &Bytes, bytes: u32) -> Result<(), MoveError> {
        self.ranges.insert(source + 1, open(&self.subject, self.partitioning, Bounds::empty())?);
        self.shift(source, floor, bytes)
    }

    /// Like [`split`](Self::split), but moves the slice to the upper neighbor. Removes the source range if it
    /// becomes empty.
    pub(super) fn shift(&mut self, source: usize, floor: &Bytes, bytes: u32) -> Result<(), MoveError> {
        let mut copy = open(&self.subject, self.partitioning, Bounds::empty())?;
        let (lower, upper) = self.ranges.split_at_mut(source + 1);
        let (from, number) = (&mut lower[source], &mut self.resharding);
        let slice = release(from, number, floor, bytes)?;
        adopt(&mut upper[0], from, &slice)?;
        adopt(&mut copy, from, &slice)?;
        from.order(RangeOrder::Settle { slice: slice.id, verdict: Verdict::Adopted })?;

        let border = &slice.bounds.start;
        let wrong = |problem| {
            MoveError::Plugin(format!("`release` returned the border {}, but {problem}", Shown(border)))
        };
        if has_state_from(from, number, border)? {
            return Err(wrong("kept state at or above it"));
        }
        discard(&mut copy, number, border)?;
        if has_state_from(&mut copy, number, &Bytes::new())? {
            return Err(wrong("the slice has state below it"));
        }
        self.ranges.retain(|range| !range.range().bounds.is_empty());
        self.slices += 1;
        Ok(())
    }

    /// Releases a slice and returns it to its source, as if the target had refused it.
    pub(super) fn take_back(&mut self, source: usize, floor: &Bytes, bytes: u32) -> Result<(), MoveError> {
        let range = &mut self.ranges[source];
        let slice = release(range, &mut self.resharding, floor, bytes)?.id;
        let state = range.order(RangeOrder::Settle { slice, verdict: Verdict::Refused(String::new()) })?;
        if state.outgoing.is_some() { Err(failure(&state)) } else { Ok(()) }
    }

    /// Merges all ranges into the last one.
    ///
    /// # Errors
    /// As [`split`](Self::split).
    pub fn merge_all(&mut self) -> Result<(), MoveError> {
        for _ in 0..SLICES_MAX {
            if self.ranges.len() == 1 {
                return Ok(());
            }
            self.shift(0, &Bytes::new(), WHOLE_STATE_BYTES)?;
        }
        Err(no_progress())
    }
}

pub(super) fn open(
    subject: &Subject,
    partitioning: Partitioning,
    bounds: Bounds,
) -> Result<ScriptReplica, ReplicaFault> {
    let Subject { plugin, digest, limits } = subject.clone();
    ScriptReplica::open(plugin, digest, limits, Some(RangeState::new(partitioning, bounds)))
}

fn release(
    range: &mut ScriptReplica,
    resharding: &mut u64,
    floor: &Bytes,
    bytes: u32,
) -> Result<Slice, MoveError> {
    *resharding += 1;
    let slice = SliceId { resharding: *resharding, number: 1 };
    let release =
        Release { slice, target: group().id, floor: floor.clone(), bytes, may_empty: true, is_exempt: false };
    let state = range.order(RangeOrder::Release(release))?;
    state.outgoing.clone().ok_or_else(|| failure(&state))
}

fn adopt(target: &mut ScriptReplica, source: &ScriptReplica, slice: &Slice) -> Result<(), MoveError> {
    target.skip_to(0, slice.time_ms)?;
    while let Some(part) = source.replica().applied().outgoing_part(target.range().received_bytes(slice.id)) {
        match target.order(RangeOrder::Adopt(part))?.verdict_on(slice) {
            Some(Verdict::Adopted) => break,
            Some(Verdict::Refused(reason)) => return Err(MoveError::Plugin(reason)),
            None => {}
        }
    }
    Ok(())
}

/// Releases and drops everything from `floor` upwards. Returns the size of the largest slice, in bytes.
fn discard(range: &mut ScriptReplica, resharding: &mut u64, floor: &Bytes) -> Result<u64, MoveError> {
    let mut largest = 0;
    for _ in 0..SLICES_MAX {
        if !range.range().bounds.ends_above(floor) {
            return Ok(largest);
        }
        let slice = release(range, resharding, floor, WHOLE_STATE_BYTES)?;
        range.order(RangeOrder::Settle { slice: slice.id, verdict: Verdict::Adopted })?;
        largest = largest.max(slice.state_bytes);
    }
    Err(no_progress())
}

/// Returns whether a range has leftover state at or above `floor`, where it owns no positions. Afterwards,
/// the range ends at `floor`.
///
/// State is opaque, and even an empty slice may carry counters. So the range is widened, and the size of the
/// slice for these positions is compared with that of a slice for unused positions.
fn has_state_from(range: &mut ScriptReplica, resharding: &mut u64, floor: &Bytes) -> Result<bool, MoveError> {
    let end = Bytes::from(vec![u8::MAX; floor.len().clamp(TOP_BYTES_MIN, TOP_BYTES_MAX) + 1]);
    let top = end.slice(1..);
    if *floor >= top {
        return Ok(false);
    }
    let state = range.range();
    range.order(RangeOrder::SetBounds(SetBounds {
        expected_generation: state.generation,
        epoch: state.epoch,
        bounds: Bounds { start: floor.min(&state.bounds.start).clone(), end: Some(end) },
        generation: 0,
        closed: 0,
        neighbor: None,
    }))?;
    let empty_bytes = discard(range, resharding, &top)?;
    Ok(discard(range, resharding, floor)? > empty_bytes)
}

fn failure(range: &RangeState) -> MoveError {
    let failure = range.progress.failure.as_ref();
    MoveError::Plugin(failure.map_or_else(|| "the floor is above the range".into(), ToString::to_string))
}

fn no_progress() -> MoveError {
    MoveError::Plugin(format!("`release` did not return the floor within {SLICES_MAX} slices"))
}
