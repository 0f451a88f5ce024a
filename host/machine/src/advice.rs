//! Adds the limit, the likely cause and a remedy to a trap's message. The kind never changes, because it is stored with
//! idempotency keys, and can be hashed.

use crate::{
    call_log::CallLog,
    outcome::log_excerpt,
    state::{HostState, Phase},
};
use quorate_replica::ports::{Trap, TrapKind, limit_remedy};
use std::num::NonZeroUsize;
use wasmtime::{Error, WasmBacktrace};

/// The start of wasmtime's description of an access outside of a memory, up to the address. A test fails if it changes.
const MEMORY_FAULT_PREFIX: &str = "memory fault at wasm address 0x";
/// Toolchains put the stack at the start of the memory, so one that overflows wraps around to this address or a higher one.
const WRAPPED_STACK_ADDRESS_MIN: u64 = (1 << 32) - (16 << 20);

/// A call that runs out of fuel is taken to be waiting if it read a clock at least once for this much fuel. A sleeping Go
/// program reads it once for about 6,000 units.
const WAITING_FUEL_PER_CLOCK_READ_MAX: u64 = 12_000;
/// Fewer reads of a clock say nothing, however little fuel the call had.
const WAITING_CLOCK_READS_MIN: u64 = 100;

/// A call that runs out of fuel or memory with this many frames is taken to be recursing. That is how recursion ends in
/// Go, whose stack grows on the heap.
pub(crate) const RECURSING_FRAMES_MIN: NonZeroUsize = NonZeroUsize::new(256).unwrap();
const RECURSION_REMEDY: &str = "look for endless recursion, or replace deep recursion with a loop";

/// Returns the text to append to the message of `trap`, which `error` caused in a call with `budget` units of fuel.
pub(crate) fn for_trap(trap: &Trap, error: &Error, state: &HostState, budget: u64) -> String {
    match trap.kind {
        TrapKind::OutOfFuel => format!(" of {budget}{}", fuel_advice(error, state, budget)),
        TrapKind::OutOfMemory => exhaustion_advice(error, "memory_bytes_max"),
        TrapKind::StackOverflow => format!("; {RECURSION_REMEDY}"),
        TrapKind::LimitExceeded => state.exceeded_limit.map_or_default(limit_remedy),
        // The plugin has exited, as some runtimes do when they are out of memory.
        TrapKind::Instruction if state.memory.growth_denied => {
            let (max, advice) = (state.limits.memory_bytes_max, exhaustion_advice(error, "memory_bytes_max"));
            format!("; it had tried to grow its memory beyond the group's limit of {max} bytes{advice}")
        }
        TrapKind::Instruction if fault_address(error) >= Some(WRAPPED_STACK_ADDRESS_MIN) => {
            format!(" below address 0, so the plugin has probably overflowed its stack; {RECURSION_REMEDY}")
        }
        TrapKind::Instruction if state.log.dropped > 0 => dropped_lines_advice(&state.log),
        TrapKind::Instruction | TrapKind::NotAllowed | TrapKind::EntryFull | TrapKind::Watchdog => {
            String::new()
        }
    }
}

fn dropped_lines_advice(log: &CallLog) -> String {
    let last = log_excerpt(&log.last_errors).map_or_default(|excerpt| format!(", and ended with: {excerpt}"));
    format!("; its log was cut at the group's limit (log_lines_per_command_max){last}")
}

fn fuel_advice(error: &Error, state: &HostState, budget: u64) -> String {
    let limit = match state.phase {
        Phase::Start => return String::new(),
        Phase::Apply | Phase::Answer => "fuel_per_command",
        Phase::Query | Phase::StateVersion => "fuel_per_query",
        Phase::Save | Phase::Load => "fuel_per_snapshot",
        Phase::Migrate(_) | Phase::Release | Phase::Adopt => "fuel_per_migration",
        Phase::Lifecycle { .. } => "fuel_per_callback",
    };
    let reads = state.clock_reads;
    if reads < WAITING_CLOCK_READS_MIN.max(budget / WAITING_FUEL_PER_CLOCK_READ_MAX) {
        return exhaustion_advice(error, limit);
    }
    format!(
        " ({limit}), and read the clock {reads} times, so it probably sleeps or waits; time does not pass during a call, \
         so use a scheduled call or a timer instead"
    )
}

fn exhaustion_advice(error: &Error, limit: &str) -> String {
    let frames = error.downcast_ref::<WasmBacktrace>().map_or(0, |backtrace| backtrace.frames().len());
    if frames < RECURSING_FRAMES_MIN.get() {
        return limit_remedy(limit);
    }
    format!(" ({limit}), at least {RECURSING_FRAMES_MIN} calls deep; {RECURSION_REMEDY}")
}

/// Returns the address of an access outside of a memory. It is unknown if the engine checks bounds, which it does only
/// with limited address space.
fn fault_address(error: &Error) -> Option<u64> {
    error.chain().find_map(|cause| {
        let cause = cause.to_string();
        u64::from_str_radix(cause.strip_prefix(MEMORY_FAULT_PREFIX)?.split(' ').next()?, 16).ok()
    })
}
