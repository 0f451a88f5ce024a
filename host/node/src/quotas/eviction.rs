//! Purges deleted groups early while their tenant needs the storage.

use quorate_types::GroupName;

/// The number of consecutive measurements that must call for an eviction. This is fewer than it takes to mark
/// groups as full, but enough for the previous eviction to show in the tenant's usage.
const MEASUREMENTS_MIN: u32 = 4;

/// Decides when a tenant's next deleted group is purged.
#[derive(Clone, Debug, Default)]
pub(super) struct Eviction {
    candidate: Option<GroupName>,
    measurements: u32,
}

impl Eviction {
    /// Records a measurement, and returns the group to purge. `candidate` is the deleted group that expires first, if
    /// the tenant needs storage.
    pub(super) fn measure(&mut self, candidate: Option<GroupName>) -> Option<GroupName> {
        if candidate != self.candidate {
            *self = Self { candidate, measurements: 0 };
        }
        self.measurements = self.measurements.saturating_add(1);
        self.candidate.clone().filter(|_| self.measurements >= MEASUREMENTS_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_measured_again_before_purging_each_further_deleted_group() {
        let mut eviction = Eviction::default();
        let mut evicts = |name: &str| eviction.measure(name.parse().ok()).is_some();
        assert_eq!(["a/b~1"; 4].map(&mut evicts), [false, false, false, true]);
        assert_eq!(["a/b~2", "a/b~2", "a/b~2", "", "a/b~2"].map(&mut evicts), [false; 5]);
    }
}
