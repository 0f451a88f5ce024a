//! The floor of a store machine: the calls of `tally-store` into and out of the sandbox, and nothing between them.

use quorate_guests::Guest;

/// Gets the value of the command's first eight bytes, puts the rest there, and replies with eight zeros.
const APPLY: &str = "
    (if (i32.lt_u (local.get $len) (i32.const 8)) (then unreachable))
    (call $get (local.get $ptr) (i32.const 8) (i32.const 64))
    (call $put (local.get $ptr) (i32.const 8)
        (i32.add (local.get $ptr) (i32.const 8)) (i32.sub (local.get $len) (i32.const 8)))
    (call $ok (i32.const 128) (i32.const 8))";

/// It frees nothing: these hold what the largest entry of small commands needs.
const PAGES: u32 = 2;

pub(super) fn component() -> Vec<u8> {
    Guest::store().apply(APPLY).pages(PAGES).bytes()
}
