//! Provides the time and random names.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::UNIX_EPOCH;

/// Returns the time in milliseconds since the Unix epoch.
pub(crate) fn unix_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// Generates a unique name for a lease or a command.
pub(crate) fn random_id() -> String {
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}
