//! The corpus that records the exact behavior of each execution version. The tests are in `tests/suite`.
