//! Fuzz targets. See `tests/fuzz/README.md`.

pub mod http_request;
pub mod identifiers;
