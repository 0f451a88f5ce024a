//! Encodes a range's state, for storage with the applied index and for messages between nodes.

use crate::log::v1::{self as wire, resharding_progress::Failure};
use bytes::Bytes;
use quorate_types::{
    Bounds, GroupId, Partitioning, RangeState, ReshardingFailure, ReshardingProgress, Slice, SliceId, Verdict,
};

impl From<&Bounds> for wire::Bounds {
    fn from(Bounds { start, end }: &Bounds) -> Self {
        Self { start: start.clone(), end: end.clone() }
    }
}

impl From<wire::Bounds> for Bounds {
    /// Copies the positions, which would otherwise keep the buffer of a whole slice alive.
    fn from(wire::Bounds { start, end }: wire::Bounds) -> Self {
        Self { start: Bytes::copy_from_slice(&start), end: end.as_deref().map(Bytes::copy_from_slice) }
    }
}

impl From<SliceId> for wire::SliceId {
    fn from(SliceId { resharding, number }: SliceId) -> Self {
        Self { resharding, number }
    }
}

impl From<wire::SliceId> for SliceId {
    fn from(wire::SliceId { resharding, number }: wire::SliceId) -> Self {
        Self { resharding, number }
    }
}

impl From<&Slice> for wire::Slice {
    fn from(slice: &Slice) -> Self {
        Self {
            id: Some(slice.id.into()),
            source: slice.source.0,
            target: slice.target.0,
            bounds: Some((&slice.bounds).into()),
            generation: slice.generation,
            index: slice.index,
            time_ms: slice.time_ms,
            state_version: slice.state_version,
            bytes: slice.bytes,
            state_bytes: slice.state_bytes,
            is_exempt: slice.is_exempt_from_limits,
            pending_timers_max: slice.pending_timers_max,
        }
    }
}

impl From<wire::Slice> for Slice {
    fn from(slice: wire::Slice) -> Self {
        Self {
            id: slice.id.unwrap_or_default().into(),
            source: GroupId(slice.source),
            target: GroupId(slice.target),
            bounds: slice.bounds.map_or(Bounds::empty(), Into::into),
            generation: slice.generation,
            index: slice.index,
            time_ms: slice.time_ms,
            state_version: slice.state_version,
            bytes: slice.bytes,
            state_bytes: slice.state_bytes,
            is_exempt_from_limits: slice.is_exempt,
            pending_timers_max: slice.pending_timers_max,
        }
    }
}

impl From<(SliceId, Verdict)> for wire::SliceVerdict {
    fn from((slice, verdict): (SliceId, Verdict)) -> Self {
        let refusal = match verdict {
            Verdict::Adopted => None,
            Verdict::Refused(reason) => Some(reason),
        };
        Self { slice: Some(slice.into()), refusal }
    }
}

impl From<wire::SliceVerdict> for (SliceId, Verdict) {
    fn from(wire::SliceVerdict { slice, refusal }: wire::SliceVerdict) -> Self {
        (slice.unwrap_or_default().into(), refusal.map_or(Verdict::Adopted, Verdict::Refused))
    }
}

impl From<ReshardingProgress> for wire::ReshardingProgress {
    fn from(ReshardingProgress { resharding, slices, bytes, failure }: ReshardingProgress) -> Self {
        let failure = failure.map(|failure| match failure {
            ReshardingFailure::Plugin(cause) => Failure::Plugin(cause),
            ReshardingFailure::KeyTooLarge { key, bytes, bytes_max } => {
                Failure::KeyTooLarge(wire::KeyTooLarge { key, bytes, bytes_max })
            }
            ReshardingFailure::Indivisible => Failure::Indivisible(wire::Indivisible {}),
            ReshardingFailure::Refused(reason) => Failure::Refused(reason),
        });
        Self { resharding, slices, bytes, failure }
    }
}

impl From<wire::ReshardingProgress> for ReshardingProgress {
    fn from(
        wire::ReshardingProgress { resharding, slices, bytes, failure }: wire::ReshardingProgress,
    ) -> Self {
        let failure = failure.map(|failure| match failure {
            Failure::Plugin(cause) => ReshardingFailure::Plugin(cause),
            Failure::KeyTooLarge(wire::KeyTooLarge { key, bytes, bytes_max }) => {
                ReshardingFailure::KeyTooLarge { key, bytes, bytes_max }
            }
            Failure::Indivisible(wire::Indivisible {}) => ReshardingFailure::Indivisible,
            Failure::Refused(reason) => ReshardingFailure::Refused(reason),
        });
        Self { resharding, slices, bytes, failure }
    }
}

impl From<&RangeState> for wire::RangeState {
    fn from(range: &RangeState) -> Self {
        Self {
            hashed: range.partitioning == Partitioning::Hashed,
            bounds: Some((&range.bounds).into()),
            generation: range.generation,
            epoch: range.epoch,
            neighbor: range.neighbor.map(|group| group.0),
            closed: range.closed_through,
            resized_at: range.resized_at_index,
            progress: Some(range.progress.clone().into()),
            outgoing: range.outgoing.as_ref().map(Into::into),
            incoming: range.incoming.map(|(id, _)| id.into()),
            incoming_bytes: range.incoming.map_or(0, |(_, bytes)| bytes),
            last_verdict: range.last_verdict.clone().map(Into::into),
        }
    }
}

impl From<wire::RangeState> for RangeState {
    fn from(range: wire::RangeState) -> Self {
        Self {
            partitioning: if range.hashed { Partitioning::Hashed } else { Partitioning::Ordered },
            bounds: range.bounds.map_or(Bounds::empty(), Into::into),
            generation: range.generation,
            epoch: range.epoch,
            neighbor: range.neighbor.map(GroupId),
            closed_through: range.closed,
            resized_at_index: range.resized_at,
            progress: range.progress.unwrap_or_default().into(),
            outgoing: range.outgoing.map(Into::into),
            incoming: range.incoming.map(|id| (id.into(), range.incoming_bytes)),
            last_verdict: range.last_verdict.map(Into::into),
        }
    }
}
