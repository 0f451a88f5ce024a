//! Measures the lowest possible cost of a plugin that uses the key-value store, with a component that makes
//! the same host calls as `tally-store` and does nothing else.

use quorate_guests::Guest;

/// The body of `apply`. Uses the command's first eight bytes as the key: gets its value, puts the rest of the
/// command, and replies with eight zero bytes.
const APPLY: &str = "
    (if (i32.lt_u (local.get $len) (i32.const 8)) (then unreachable))
    (call $get (local.get $ptr) (i32.const 8) (i32.const 64))
    (call $put (local.get $ptr) (i32.const 8)
        (i32.add (local.get $ptr) (i32.const 8)) (i32.sub (local.get $len) (i32.const 8)))
    (call $ok (i32.const 128) (i32.const 8))";

/// The guest never frees memory, so these pages must hold the largest entry of small commands.
const PAGES: u32 = 2;

pub(super) fn component() -> Vec<u8> {
    Guest::store().apply(APPLY).pages(PAGES).bytes()
}
