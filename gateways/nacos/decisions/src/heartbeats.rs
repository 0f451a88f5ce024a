//! Tracks the heartbeats of instances.

use std::collections::BTreeMap;

pub const DEFAULT_HEARTBEAT_INTERVAL_MS: u64 = 5_000;

/// Returns the heartbeat interval in an instance's metadata, or the default.
pub fn heartbeat_interval_ms(metadata: &BTreeMap<String, String>) -> u64 {
    let interval = metadata.get("preserved.heart.beat.interval");
    interval.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_HEARTBEAT_INTERVAL_MS)
}
