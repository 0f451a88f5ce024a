//! Calls the plugin's `release` and `adopt` functions, and checks that they keep their contract.

use crate::{
    CommittedEntry, EntryBody, Overlay, ReplicaStart,
    execution::{self, LogCalls},
    ports::{Call, GroupLimits, HostFault, Outcome, PendingTimers},
    sink::LentReader,
};
use bytes::Bytes;
use quorate_types::{POSITION_BYTES_MAX, Position, RangeState, ReshardingFailure};
use std::{
    io::{self, Cursor, Write},
    mem,
    sync::{Arc, Mutex, PoisonError},
};

/// The length to which a plugin's error message is truncated, because it is stored with every applied point.
const FAILURE_BYTES_MAX: usize = 512;
/// The maximum size of a slice's state. A slice is held in memory, and shares a snapshot's table section with
/// sessions, events and idempotency keys.
const STATE_BYTES_MAX: u64 = 256 << 20;

/// A call that moves state out of a plugin or into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SliceCall {
    Release { floor: Bytes, bytes: u32 },
    Adopt { state: Bytes },
}

/// The effect of a `RangeOrder` on a memory machine's instance, recorded so that a rebuild can repeat it. The
/// log entry alone is not enough: the `RangeOrder` may have been stale, or may have completed a slice whose
/// first parts arrived before the last checkpoint.
#[derive(Clone, Debug)]
pub(crate) struct RangeChange {
    /// The range after the control entry.
    pub(crate) range: Arc<RangeState>,
    /// The log time of the control entry.
    pub(crate) time_ms: u64,
    /// The call that succeeded, and its reply. To save memory, an adopted state is left empty if it is [in
    /// the entry](state_in_entry).
    pub(crate) call: Option<(SliceCall, Bytes)>,
}

/// Returns the plugin state of a slice, if `entry` contains all of that state.
pub(crate) fn state_in_entry(entry: &CommittedEntry) -> Option<Bytes> {
    let EntryBody::Order { order, .. } = &entry.body else { return None };
    let part = order.slice_part().filter(|part| part.offset == 0)?;
    Some(part.data.slice_ref(part.data.get(..usize::try_from(part.slice.state_bytes).ok()?)?))
}

/// The result of a [`SliceCall`].
pub(crate) struct SliceOutput {
    pub(crate) call: Call,
    /// The released state. Incomplete if it exceeds the limit.
    pub(crate) state: Vec<u8>,
    /// The full length of the released state.
    state_bytes: u64,
    has_unread: bool,
}

/// Returns the maximum size of a released state. It is half of what a call may change, so that the state
/// still fits when `adopt` adds prefixes and indexes.
fn state_bytes_max(limits: &GroupLimits) -> u64 {
    (limits.changed_bytes_per_migration_max / 2).min(STATE_BYTES_MAX)
}

impl SliceCall {
    /// Makes the call, and checks its timers against `timers_max`. With `None`, only that limit's upper bound applies,
    /// also in the instance, which counts the changed timers itself.
    pub(crate) fn perform(
        &self,
        start: &ReplicaStart,
        timers_max: Option<u64>,
        instance: &mut dyn LogCalls,
        position: Position,
        store: Overlay,
        timers: &PendingTimers,
    ) -> Result<(SliceOutput, Overlay), HostFault> {
        let sink = SliceSink { written: Arc::default(), bytes_max: state_bytes_max(&start.limits) };
        let is_exempt = timers_max.is_none();
        let timers_max = timers_max.unwrap_or_else(|| start.limits.relaxed_for_existing_state().timers_max);
        if is_exempt {
            instance.set_limits(&GroupLimits { timers_max, ..start.limits.clone() });
        }
        let ((call, store), has_unread) = match self {
            Self::Release { floor, bytes } => {
                // Request at most half of the limit, because the last key can take a slice past the requested
                // size.
                let bytes = u32::try_from(sink.bytes_max / 2).unwrap_or(u32::MAX).min(*bytes).max(1);
                (instance.release(position, floor, bytes, Box::new(sink.clone()), store)?, false)
            }
            Self::Adopt { state } => {
                let reader = LentReader::new(Box::new(Cursor::new(state.clone())), u64::MAX);
                (instance.adopt(position, reader.source(), store)?, !reader.finish()?.were_all_read)
            }
        };
        if is_exempt {
            instance.set_limits(&start.limits);
        }
        // The reply is the range's new boundary or an error message, so the limit for replies to clients does
        // not apply.
        let limits = GroupLimits { reply_bytes_max: u64::MAX, timers_max, ..start.limits.clone() };
        let call = execution::check_call(start, call, timers, &limits, limits.fuel_per_migration, true)?;
        let (state, state_bytes) =
            mem::take(&mut *sink.written.lock().unwrap_or_else(PoisonError::into_inner));
        Ok((SliceOutput { call, state, state_bytes, has_unread }, store))
    }
}

impl SliceOutput {
    fn reply(&self, function: &str) -> Result<&Bytes, ReshardingFailure> {
        Err(plugin_failure(match &self.call.outcome {
            _ if !self.call.messages.is_empty() => format!("`{function}` must not send messages"),
            Outcome::Reply(reply) if self.call.events.is_empty() => return Ok(reply),
            Outcome::Rejection(text) => format!("`{function}` failed: {}", String::from_utf8_lossy(text)),
            Outcome::Trapped(trap) => format!("`{function}` trapped: {trap}"),
            _ => format!("`{function}` must not emit events"),
        }))
    }

    /// Validates the reply of a `release` call, and returns it as the new end of `range`.
    pub(super) fn border(&self, range: &RangeState, floor: &Bytes) -> Result<Bytes, ReshardingFailure> {
        let border = self.reply("release")?;
        let problem = if border.len() > POSITION_BYTES_MAX {
            "longer than any position"
        } else if border < floor {
            "below the floor"
        } else if range.bounds.ends_above(border) {
            return Ok(Bytes::copy_from_slice(border));
        } else {
            "not below the end of the range"
        };
        let escaped = border[..border.len().min(FAILURE_BYTES_MAX)].escape_ascii();
        Err(plugin_failure(format!("`release` returned a border that is {problem}: \"{escaped}\"")))
    }

    /// Fails if the state that was released from `key` onward is too large to move.
    pub(super) fn check_size(&self, key: &[u8], limits: &GroupLimits) -> Result<(), ReshardingFailure> {
        let (bytes, bytes_max) = (self.state_bytes, state_bytes_max(limits));
        if bytes > bytes_max {
            return Err(ReshardingFailure::KeyTooLarge {
                key: Bytes::copy_from_slice(key),
                bytes,
                bytes_max,
            });
        }
        Ok(())
    }

    /// Fails if the call would take the `pending` timers over `max`, because commands that set timers would then trap.
    pub(super) fn check_timers(&self, pending: &PendingTimers, max: u64) -> Result<(), ReshardingFailure> {
        let after = pending.count_after(&self.call.timers) as u64;
        if pending.len() as u64 <= max && after > max {
            return Err(plugin_failure(format!(
                "the merged range would have {after} timers, but the limit is {max}; raise `timers_max`"
            )));
        }
        Ok(())
    }

    pub(super) fn check_adopted(&self) -> Result<(), ReshardingFailure> {
        self.reply("adopt")?;
        if self.has_unread {
            return Err(plugin_failure(
                "`adopt` did not read the whole slice, so state would be lost".to_owned(),
            ));
        }
        Ok(())
    }
}

pub(super) fn plugin_failure(mut cause: String) -> ReshardingFailure {
    cause.truncate(cause.floor_char_boundary(FAILURE_BYTES_MAX));
    ReshardingFailure::Plugin(cause)
}

/// Collects released state. Beyond the limit it only counts the bytes, so that the call can finish and the
/// error can name the oversized key.
#[derive(Clone)]
struct SliceSink {
    written: Arc<Mutex<(Vec<u8>, u64)>>,
    bytes_max: u64,
}

impl Write for SliceSink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (state, total) = &mut *self.written.lock().unwrap_or_else(PoisonError::into_inner);
        *total = total.saturating_add(bytes.len() as u64);
        if *total <= self.bytes_max {
            state.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
