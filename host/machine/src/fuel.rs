//! Defines the fuel costs of host calls.
//!
//! One unit of fuel is one WebAssembly instruction, and wasmtime charges bulk instructions by the byte. Host
//! calls are charged for the bytes that they copy and the work that they cause, so that a loop of host calls
//! runs out of fuel about as quickly as any other loop. Every value here determines where commands trap, so
//! changing a cost requires a new [execution version](crate::execution).

use crate::state::HostState;
use wasmtime::{AsContextMut, Result, Trap};

/// The base cost of every host call.
pub(crate) const CALL: u64 = 100;
/// The cost of each byte copied into or out of the plugin's memory.
const BYTE: u64 = 1;
/// The cost of each byte of a shape that the host parses, and of a pair that it checks against a shape.
const CHECKED_BYTE: u64 = 8;
/// The cost of a store read, which may access the disk.
pub(crate) const STORE_READ: u64 = 2_000;
/// The cost of a store write, which every replica buffers in memory and then persists.
pub(crate) const STORE_WRITE: u64 = 1_000;
/// The cost of each key-value pair that a scan returns.
pub(crate) const STORE_PAIR: u64 = 200;
/// The cost of a log line, an event, a message, a proposal or a timer change, which the host processes after
/// the call.
pub(crate) const EFFECT: u64 = 1_000;

/// The cost of each 64-byte block that SHA-256 processes to compute a key's position in a hash-partitioned
/// group.
pub(crate) const HASH_BLOCK: u64 = 500;

/// The fuel budget for instantiating a plugin. The group's limits do not apply, because instantiation is not
/// part of any command.
pub(crate) const START: u64 = 100_000_000;

/// Returns the cost of copying `count` bytes.
pub(crate) fn bytes(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX).saturating_mul(BYTE)
}

/// Returns the cost of parsing or checking `count` bytes.
pub(crate) fn checked_bytes(count: usize) -> u64 {
    bytes(count).saturating_mul(CHECKED_BYTE)
}

/// Deducts `cost` from the current call's fuel. Traps if not enough is left.
pub(crate) fn charge(mut context: impl AsContextMut<Data = HostState>, cost: u64) -> Result<()> {
    let mut context = context.as_context_mut();
    match context.get_fuel()?.checked_sub(cost) {
        Some(remaining) => context.set_fuel(remaining),
        None => {
            context.set_fuel(0)?;
            Err(Trap::OutOfFuel.into())
        }
    }
}
