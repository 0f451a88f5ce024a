//! Computes how much the current command grows the store. This reads every changed key, so it is done only
//! when needed.

use super::{EmptyRangeCache, Layer, Overlay, length, scan};
use crate::ports::{HostFault, SCAN_BYTES_MAX, ScanRange, StoreGrowth};
use bytes::Bytes;

/// The maximum number of pairs counted for each range that a command deletes. Further pairs are deleted too,
/// but do not count as freed space.
const REMOVED_PAIRS_MAX: usize = 1_000;

fn to_i64_saturating(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

fn pair_bytes(key: &Bytes, value: &Bytes) -> i64 {
    to_i64_saturating(length(key).saturating_add(length(value)))
}

impl Overlay {
    /// Returns the current command's net effect on the store, relative to the state that earlier commands
    /// left.
    pub(crate) fn command_growth(&self) -> Result<StoreGrowth, HostFault> {
        let mut growth = StoreGrowth::default();
        for (key, value) in &self.0.command.keys {
            let before = match self.0.entry.get(key) {
                Some(value) => value.cloned(),
                None => self.0.view.get(key)?,
            };
            if let Some(before) = before {
                growth.pairs -= 1;
                growth.bytes = growth.bytes.saturating_sub(pair_bytes(key, &before));
            }
            if let Some(value) = value {
                growth.pairs += 1;
                growth.written += 1;
                growth.bytes = growth.bytes.saturating_add(pair_bytes(key, value));
            }
        }
        for keys in self.0.command.removed.ranges() {
            let range =
                ScanRange { keys, limit: REMOVED_PAIRS_MAX, bytes_max: SCAN_BYTES_MAX, reverse: false };
            let (empty_layer, mut empty_ranges) = (Layer::default(), EmptyRangeCache::default());
            let removed =
                scan::scan(self.0.view.as_ref(), &self.0.entry, &empty_layer, &mut empty_ranges, &range)?;
            // Keys that the command wrote again were counted above.
            let removed = removed.iter().filter(|(key, _)| !self.0.command.keys.contains_key(key));
            for (key, value) in removed {
                growth.pairs -= 1;
                growth.bytes = growth.bytes.saturating_sub(pair_bytes(key, value));
            }
        }
        Ok(growth)
    }
}
