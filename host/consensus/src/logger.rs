//! Provides the `slog` logger that raft-rs requires.

use slog::{Discard, Logger, o};
use std::sync::LazyLock;

/// The root logger, from which each replica derives a child.
static DISCARDING_LOGGER: LazyLock<Logger> = LazyLock::new(|| Logger::root(Discard, o!()));

/// Returns a logger that discards everything. Important raft-rs events also surface as panics, errors and
/// role changes, which reach the host as effects. The rest is noise with thousands of groups.
pub(crate) fn discarding_logger() -> Logger {
    DISCARDING_LOGGER.clone()
}
