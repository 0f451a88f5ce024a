//! Defines the control entries that change the bounds of a range. A stale or duplicate entry has no effect.

use super::{EntryError, command::damaged};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::{Bounds, GroupId, Slice, SliceId, Verdict};

/// The maximum amount of slice data in one log entry, in bytes.
pub const SLICE_PART_BYTES_MAX: usize = 4 << 20;

/// A step of a resharding or of a recovery. Its result is the range's next [state](quorate_types::RangeState).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RangeOrder {
    /// Makes an unsharded group an ordered range that owns all positions.
    Shard,
    /// In the source's log: detaches the next slice of keys, to be moved to the target.
    Release(Release),
    /// In the target's log: delivers a part of a slice. After the last part, the target adopts or refuses the
    /// slice.
    Adopt(SlicePart),
    /// In the source's log: drops the outgoing slice if the target adopted it, and otherwise takes it back
    /// and closes the resharding. If the plugin fails to take it back, the slice stays outgoing, and the
    /// entry can be proposed again.
    Settle {
        /// The slice to settle, which must be the range's outgoing slice.
        slice: SliceId,
        /// The target's decision to adopt or refuse the slice.
        verdict: Verdict,
    },
    /// Closes all reshardings up to and including `resharding`. An outgoing slice must still be settled.
    Close {
        /// The number of the last resharding to close.
        resharding: u64,
    },
    /// Aligns a range's bounds with those of its neighbors after a recovery or a restore.
    SetBounds(SetBounds),
}

/// Detaches the highest positions of a range as a slice. A failure leaves the range unchanged, and closes the
/// resharding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// Must be the range's [next slice](quorate_types::RangeState::next_slice).
    pub slice: SliceId,
    /// The only range that may adopt the slice.
    pub target: GroupId,
    /// The slice starts at or above this position, and never below the range's start.
    pub floor: Bytes,
    /// The approximate size of the slice, in bytes.
    pub bytes: u32,
    /// Whether the slice may take all remaining positions, as in a merge.
    pub may_empty: bool,
    /// See [`Slice::is_exempt_from_limits`]. Recorded in the log, because nodes before level 17 enforce the limits.
    pub is_exempt: bool,
    /// Whether the slice gets a [`Slice::pending_timers_max`], which nodes before level 18 do not know.
    pub relaxes_timers: bool,
}

/// A part of a slice's data. Parts are applied in order, and an out-of-order part is ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlicePart {
    /// The slice that this part belongs to.
    pub slice: Slice,
    /// The offset of `data` within the slice's data, in bytes.
    pub offset: u64,
    /// The content of this part, at most [`SLICE_PART_BYTES_MAX`] bytes.
    pub data: Bytes,
}

/// Replaces the bounds of a range that has no outgoing slice. Also unfences a recovered range, which serves
/// no requests until its bounds are confirmed.
///
/// Added positions have no state. The state above the new end is discarded, one slice per entry, so the entry
/// must be repeated until the range has the new bounds. The start cannot rise, but empty bounds discard
/// everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetBounds {
    /// Must be the range's current generation.
    pub expected_generation: u64,
    /// Must be the group's current recovery epoch.
    pub epoch: u64,
    /// The new bounds.
    pub bounds: Bounds,
    /// The minimum for the new generation, which should exceed those of all other ranges.
    pub generation: u64,
    /// The highest resharding number to close. All lower ones are closed too.
    pub closed: u64,
    /// The range above the new bounds.
    pub neighbor: Option<GroupId>,
}

impl From<&SlicePart> for wire::SlicePart {
    fn from(SlicePart { slice, offset, data }: &SlicePart) -> Self {
        Self { slice: Some(slice.into()), offset: *offset, data: data.clone() }
    }
}

impl From<wire::SlicePart> for SlicePart {
    fn from(wire::SlicePart { slice, offset, data }: wire::SlicePart) -> Self {
        Self { slice: slice.unwrap_or_default().into(), offset, data }
    }
}

impl From<&RangeOrder> for wire::RangeOrder {
    fn from(order: &RangeOrder) -> Self {
        use wire::range_order::Step;
        let step = match order {
            RangeOrder::Shard => Step::Shard(wire::Shard {}),
            RangeOrder::Release(release) => Step::Release(wire::Release {
                slice: Some(release.slice.into()),
                target: release.target.0,
                floor: release.floor.clone(),
                bytes: release.bytes,
                may_empty: release.may_empty,
                is_exempt: release.is_exempt,
                relaxes_timers: release.relaxes_timers,
            }),
            RangeOrder::Adopt(part) => Step::Adopt(part.into()),
            RangeOrder::Settle { slice, verdict } => Step::Settle((*slice, verdict.clone()).into()),
            RangeOrder::Close { resharding } => Step::Close(*resharding),
            RangeOrder::SetBounds(set) => Step::SetBounds(wire::SetBounds {
                expected_generation: set.expected_generation,
                epoch: set.epoch,
                bounds: Some((&set.bounds).into()),
                generation: set.generation,
                closed: set.closed,
                neighbor: set.neighbor.map(|group| group.0),
            }),
        };
        Self { step: Some(step) }
    }
}

impl TryFrom<wire::RangeOrder> for RangeOrder {
    type Error = EntryError;

    fn try_from(message: wire::RangeOrder) -> Result<Self, EntryError> {
        use wire::range_order::Step;
        Ok(match message.step.ok_or_else(|| damaged("unknown range operation"))? {
            Step::Shard(wire::Shard {}) => Self::Shard,
            Step::Release(wire::Release {
                slice,
                target,
                floor,
                bytes,
                may_empty,
                is_exempt,
                relaxes_timers,
            }) => {
                let slice = slice.unwrap_or_default().into();
                Self::Release(Release {
                    slice,
                    target: GroupId(target),
                    floor,
                    bytes,
                    may_empty,
                    is_exempt,
                    relaxes_timers,
                })
            }
            Step::Adopt(part) => Self::Adopt(part.into()),
            Step::Settle(settled) => {
                let (slice, verdict) = settled.into();
                Self::Settle { slice, verdict }
            }
            Step::Close(resharding) => Self::Close { resharding },
            Step::SetBounds(set) => Self::SetBounds(SetBounds {
                expected_generation: set.expected_generation,
                epoch: set.epoch,
                bounds: set.bounds.ok_or_else(|| damaged("a SetBounds entry has no bounds"))?.into(),
                generation: set.generation,
                closed: set.closed,
                neighbor: set.neighbor.map(GroupId),
            }),
        })
    }
}
