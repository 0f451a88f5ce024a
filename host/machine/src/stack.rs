//! Guarantees that plugins have enough native stack, on whichever thread they run.

use crate::execution::ExecutionRules;
use quorate_types::ExecutionVersion;

/// The stack for host functions that a plugin calls from its deepest frame.
const HOST_RESERVE_BYTES: usize = 512 << 10;
/// The stack for the caller's frames above the plugin.
const CALLER_RESERVE_BYTES: usize = 2 << 20;

/// The stack size for threads that call plugins often. This is address space: only touched pages use memory.
///
/// A smaller stack is safe, but each call then maps a temporary one, which takes several microseconds.
pub const THREAD_STACK_BYTES: usize = needed_bytes(ExecutionVersion::LATEST) + CALLER_RESERVE_BYTES;

const fn needed_bytes(version: ExecutionVersion) -> usize {
    ExecutionRules::for_version(version).stack_bytes + HOST_RESERVE_BYTES
}

/// Runs work that makes many plugin calls on one stack of [`THREAD_STACK_BYTES`], instead of one stack for each call.
pub fn on_plugin_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(THREAD_STACK_BYTES, work)
}

/// Makes one call into a plugin, on a temporary stack if the thread's own is too small.
pub(crate) fn call<T>(version: ExecutionVersion, call: impl FnOnce() -> T) -> T {
    let needed = needed_bytes(version);
    stacker::maybe_grow(needed, needed + CALLER_RESERVE_BYTES, call)
}
