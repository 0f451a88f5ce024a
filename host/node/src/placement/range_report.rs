//! Decides what a range's leader reports to the driver's rules for splits and merges.

use crate::LeadingReplica;
use quorate_replica::{KeySample, StoredSize};
use quorate_types::RangeReport;

/// Returns `None` for an unsharded group, while the size predates the current bounds, and while the range does not
/// serve its keys. `size` must be that of the leader's state.
///
/// A full range that has used some of its reserve is not reported either. Each split would give its timers a new one.
#[must_use]
pub fn range_report(
    leader: &LeadingReplica,
    size: StoredSize,
    keys: &KeySample,
    can_reshard: bool,
    keys_crowded_until_ms: u64,
) -> Option<Box<RangeReport>> {
    let range = leader.applied.range.as_ref()?;
    let is_settled = range.closed_through >= range.newest_resharding()
        && !size.is_outdated
        && leader.applied.full.is_none_or(|full| full.growth_bytes <= 0 && full.outgrown.is_none())
        && !leader.applied.is_fenced()
        && !leader.applied.poison.is_frozen();
    is_settled.then(|| {
        Box::new(RangeReport {
            bounds: range.bounds.clone(),
            bytes: size.plugin_bytes,
            can_reshard,
            median: keys.median(range),
            is_ascending: keys.is_ascending(range),
            keys_crowded_until_ms,
        })
    })
}
