//! The version of the `naming` and `config` plugins.

/// The answer to the `version` query, and the version under which a gateway uploads the plugins. Increase it when a
/// released component changes. Versions 1 and 2 reject that query.
pub const VERSION: u32 = 4;
/// The first version with timed operations.
pub const TIMED_VERSION: u32 = 4;
