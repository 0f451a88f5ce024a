//! The units of storage and fuel. `careless-memory` shares this file.

use std::hint::black_box;

pub(crate) const ROW_BYTES: usize = 100_000;

/// Uses fuel in proportion to `steps`.
pub(crate) fn burn(steps: i64) {
    (0..steps).fold(1_i64, |state, step| black_box(state.wrapping_mul(state) ^ step));
}
