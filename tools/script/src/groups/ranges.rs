//! Simulates a sharded group in memory. Its ranges apply the same control entries as on a node.

use crate::{GroupSetup, PluginUnderTest, ScriptReplica, data::DisplayBytes};
use bytes::Bytes;
use quorate_replica::{RangeOrder, Release, ReplicaFault, SetBounds, in_memory::group, ports::HostFault};
use quorate_types::{Bounds, GroupId, Partitioning, Slice, SliceId, Verdict};

/// The limits on the length of the top position: a string of `FF` bytes that `has_state_from` assumes to be
/// above all state.
const TOP_POSITION_BYTES_MIN: usize = 32;
const TOP_POSITION_BYTES_MAX: usize = 2048;
/// A slice size that is larger than the whole state of any test.
pub(crate) const WHOLE_STATE_BYTES: u32 = 64 << 20;
/// The number of slices of `WHOLE_STATE_BYTES` after which `release` is assumed never to reach the floor.
const SLICES_MAX: usize = 1024;
/// The distance between the IDs of one group's ranges. It exceeds the number of groups.
const RANGE_ID_STRIDE: u64 = 1000;

/// An error from a test with resharding.
#[derive(Debug, thiserror::Error)]
pub enum ReshardingError {
    /// The plugin failed, or violated the resharding contract.
    #[error("{0}")]
    Plugin(String),
    /// The host failed.
    #[error(transparent)]
    Host(#[from] ReplicaFault),
}

/// The ranges of one group, each with one replica. Every moved slice is checked against the border that the
/// plugin returned. An unsharded group has one range, and cannot be split.
pub struct ScriptRanges {
    pub(super) setup: GroupSetup,
    /// The ranges, sorted by their bounds, which are not empty and together cover all positions.
    pub(super) ranges: Vec<ScriptReplica>,
    /// The ID of the latest resharding operation. Each slice gets a new one.
    resharding_id: u64,
    moved_slices: usize,
}

impl ScriptRanges {
    /// Creates a group with one range.
    ///
    /// # Errors
    /// Fails if the host cannot start the plugin.
    pub fn new(subject: &PluginUnderTest, partitioning: Partitioning) -> Result<Self, ReplicaFault> {
        Self::open(GroupSetup {
            partitioning: Some(partitioning),
            ..GroupSetup::new(group(), subject.clone())
        })
    }

    pub(super) fn open(setup: GroupSetup) -> Result<Self, ReplicaFault> {
        let ranges = vec![ScriptReplica::open(&setup, Bounds::all())?];
        Ok(Self { setup, ranges, resharding_id: 0, moved_slices: 0 })
    }

    pub(super) fn is_sharded(&self) -> bool {
        self.setup.partitioning.is_some()
    }

    /// Returns the ranges, from the lowest positions to the highest.
    pub fn ranges(&mut self) -> &mut [ScriptReplica] {
        &mut self.ranges
    }

    /// Returns the index of the range that owns a routing key.
    #[must_use]
    pub fn owner(&self, key: &[u8]) -> usize {
        let position = self.setup.partitioning.unwrap_or_default().position(key);
        self.ranges.partition_point(|range| !range.range().bounds.ends_above(&position))
    }

    /// Returns the number of slices that have moved.
    pub(crate) fn moved_slices(&self) -> usize {
        self.moved_slices
    }

    /// Moves one slice of about `bytes`, not below `floor`, from the range `source` to a new range.
    ///
    /// # Errors
    /// Fails if the plugin fails, or if the slice does not match its border. The group is then unusable.
    pub fn split(&mut self, source: usize, floor: &Bytes, bytes: u32) -> Result<(), ReshardingError> {
        self.ranges.insert(source + 1, self.open_empty(self.setup.info.id)?);
        self.shift(source, floor, bytes)
    }

    /// Splits at `key`. Unlike in [`split`](Self::split), the new range has its own ID, as on a node. Otherwise it
    /// would repeat the random numbers that its source drew at the same log indexes.
    pub(crate) fn split_at(&mut self, key: &[u8]) -> Result<(), ReshardingError> {
        let (source, id) =
            (self.owner(key), GroupId(self.setup.info.id.0 + RANGE_ID_STRIDE * (self.resharding_id + 1)));
        self.ranges.insert(source + 1, self.open_empty(id)?);
        self.shift(source, &self.setup.partitioning.unwrap_or_default().position(key), WHOLE_STATE_BYTES)
    }

    fn open_empty(&self, id: GroupId) -> Result<ScriptReplica, ReplicaFault> {
        let mut setup = self.setup.clone();
        setup.info.id = id;
        ScriptReplica::open(&setup, Bounds::empty())
    }

    /// Like [`split`](Self::split), but moves the slice to the upper neighbor. Removes the source range if it
    /// becomes empty.
    pub(crate) fn shift(&mut self, source: usize, floor: &Bytes, bytes: u32) -> Result<(), ReshardingError> {
        let target = self.ranges[source + 1].group_id();
        let mut copy = self.open_empty(target)?;
        let (lower, upper) = self.ranges.split_at_mut(source + 1);
        let (from, resharding_id) = (&mut lower[source], &mut self.resharding_id);
        let slice = release(from, target, resharding_id, floor, bytes)?;
        adopt(&mut upper[0], from, &slice)?;
        adopt(&mut copy, from, &slice)?;
        from.apply_order(RangeOrder::Settle { slice: slice.id, verdict: Verdict::Adopted })?;

        let border = &slice.bounds.start;
        let border_error = |problem| {
            ReshardingError::Plugin(format!(
                "`release` returned the border {}, but {problem}",
                DisplayBytes(border)
            ))
        };
        if has_state_from(from, resharding_id, border)? {
            return Err(border_error("kept state at or above it"));
        }
        discard(&mut copy, resharding_id, border)?;
        if has_state_from(&mut copy, resharding_id, &Bytes::new())? {
            return Err(border_error("the slice has state below it"));
        }
        self.ranges.retain(|range| !range.range().bounds.is_empty());
        self.moved_slices += 1;
        Ok(())
    }

    /// Releases a slice and returns it to its source, as if the target had refused it.
    pub(crate) fn release_and_roll_back(
        &mut self,
        source: usize,
        floor: &Bytes,
        bytes: u32,
    ) -> Result<(), ReshardingError> {
        let range = &mut self.ranges[source];
        let slice = release(range, range.group_id(), &mut self.resharding_id, floor, bytes)?.id;
        let state =
            range.apply_order(RangeOrder::Settle { slice, verdict: Verdict::Refused(String::new()) })?;
        if state.outgoing.is_some() { Err(release_error(range)) } else { Ok(()) }
    }

    /// Merges the range that owns `key` with its upper neighbor, or else with its lower one, if it has one.
    pub(crate) fn merge(&mut self, key: &[u8]) -> Result<(), ReshardingError> {
        let count = self.ranges.len();
        let Some(last_source) = count.checked_sub(2) else { return Ok(()) };
        let source = self.owner(key).min(last_source);
        for _ in 0..SLICES_MAX {
            self.shift(source, &Bytes::new(), WHOLE_STATE_BYTES)?;
            if self.ranges.len() < count {
                return Ok(());
            }
        }
        Err(no_progress_error())
    }

    /// Upgrades all ranges, and keeps their limits. Returns the reason if one fails.
    pub(crate) fn upgrade(&mut self, subject: &PluginUnderTest) -> Result<Option<String>, ReplicaFault> {
        for range in &mut self.ranges {
            if let Some(reason) = range.upgrade(subject)? {
                return Ok(Some(reason));
            }
        }
        self.setup.subject = PluginUnderTest { limits: self.setup.subject.limits.clone(), ..subject.clone() };
        Ok(None)
    }

    /// Merges all ranges into the last one.
    ///
    /// # Errors
    /// As [`split`](Self::split).
    pub fn merge_all(&mut self) -> Result<(), ReshardingError> {
        for _ in 0..SLICES_MAX {
            if self.ranges.len() == 1 {
                return Ok(());
            }
            self.shift(0, &Bytes::new(), WHOLE_STATE_BYTES)?;
        }
        Err(no_progress_error())
    }
}

fn release(
    range: &mut ScriptReplica,
    target: GroupId,
    resharding_id: &mut u64,
    floor: &Bytes,
    bytes: u32,
) -> Result<Slice, ReshardingError> {
    *resharding_id += 1;
    let slice = SliceId { resharding: *resharding_id, number: 1 };
    let release = Release {
        slice,
        target,
        floor: floor.clone(),
        bytes,
        may_empty: true,
        is_exempt: false,
        relaxes_timers: false,
    };
    let state = range.apply_order(RangeOrder::Release(release))?;
    state.outgoing.clone().ok_or_else(|| release_error(range))
}

fn adopt(target: &mut ScriptReplica, source: &ScriptReplica, slice: &Slice) -> Result<(), ReshardingError> {
    target.skip_to(0, slice.time_ms)?;
    while let Some(part) = source.replica().applied().outgoing_part(target.range().received_bytes(slice.id)) {
        let received_bytes = target.range().received_bytes(slice.id);
        match target.apply_order(RangeOrder::Adopt(part))?.verdict_on(slice) {
            Some(Verdict::Adopted) => break,
            Some(Verdict::Refused(reason)) => {
                return Err(ReshardingError::Plugin(target.with_whole_stack(reason)));
            }
            None if target.range().received_bytes(slice.id) > received_bytes => {}
            None => {
                let fault = HostFault::from_message("the target ignored a part");
                return Err(ReplicaFault::Host { operation: "moving a slice", fault }.into());
            }
        }
    }
    Ok(())
}

/// Releases and drops everything from `floor` upwards. Returns the size of the largest slice, in bytes.
fn discard(
    range: &mut ScriptReplica,
    resharding_id: &mut u64,
    floor: &Bytes,
) -> Result<u64, ReshardingError> {
    let mut largest = 0;
    for _ in 0..SLICES_MAX {
        if !range.range().bounds.ends_above(floor) {
            return Ok(largest);
        }
        let slice = release(range, range.group_id(), resharding_id, floor, WHOLE_STATE_BYTES)?;
        range.apply_order(RangeOrder::Settle { slice: slice.id, verdict: Verdict::Adopted })?;
        largest = largest.max(slice.state_bytes);
    }
    Err(no_progress_error())
}

/// Returns whether a range has leftover state at or above `floor`, where it owns no positions. Afterwards,
/// the range ends at `floor`.
///
/// State is opaque, and even an empty slice may carry counters. So the range is widened, and the size of the
/// slice for these positions is compared with that of a slice for unused positions.
fn has_state_from(
    range: &mut ScriptReplica,
    resharding_id: &mut u64,
    floor: &Bytes,
) -> Result<bool, ReshardingError> {
    let end =
        Bytes::from(vec![u8::MAX; floor.len().clamp(TOP_POSITION_BYTES_MIN, TOP_POSITION_BYTES_MAX) + 1]);
    let top = end.slice(1..);
    if *floor >= top {
        return Ok(false);
    }
    let state = range.range();
    range.apply_order(RangeOrder::SetBounds(SetBounds {
        expected_generation: state.generation,
        epoch: state.epoch,
        bounds: Bounds { start: floor.min(&state.bounds.start).clone(), end: Some(end) },
        generation: 0,
        closed: 0,
        neighbor: None,
    }))?;
    let empty_bytes = discard(range, resharding_id, &top)?;
    Ok(discard(range, resharding_id, floor)? > empty_bytes)
}

fn release_error(range: &ScriptReplica) -> ReshardingError {
    let failure = range.range().progress.failure.as_ref().map(ToString::to_string);
    let failure = failure.map(|failure| range.with_whole_stack(failure));
    ReshardingError::Plugin(failure.unwrap_or_else(|| "the floor is above the range".into()))
}

fn no_progress_error() -> ReshardingError {
    ReshardingError::Plugin(format!("`release` did not return the floor within {SLICES_MAX} slices"))
}
