//! Reports the groups whose work keeps being refused or delayed because of their tenant's load.

use quorate_types::GroupName;
use std::time::Duration;

/// A group is reported once it has been throttled for this long. Bursts are what rate limits are for.
const DURATION_MIN: Duration = Duration::from_secs(10);
/// The throttling has ended once nothing was refused or delayed for this long. It exceeds a courier's backoff.
const GAP_MAX: Duration = Duration::from_secs(7);

/// Why a group's commands, queries, timers or calls are refused or delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThrottleCause {
    FuelQuota,
    CommandQuota,
    /// The node protects a tenant with a much lighter load.
    Neighbours,
}

impl ThrottleCause {
    /// In the order in which they are reported.
    pub const ALL: [Self; 3] = [Self::FuelQuota, Self::CommandQuota, Self::Neighbours];

    /// Returns the stable name in the API and the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::FuelQuota => "fuel_per_second",
            Self::CommandQuota => "commands_per_second",
            Self::Neighbours => "neighbours",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.name() == name)
    }

    /// Returns the group's state, and the remedy. A name's prefix is throttled even if no such tenant was created.
    pub(super) fn describe(self, group: &GroupName, has_tenant: bool) -> (String, String) {
        let (tenant, quota) = (group.tenant(), self.name());
        let (cause, option) = match self {
            Self::Neighbours => {
                ("is far busier than another tenant on its nodes".to_owned(), "weight".to_owned())
            }
            _ => (format!("has used up its {quota} quota"), quota.replace('_', "-")),
        };
        let create =
            if has_tenant { String::new() } else { format!("`quorate tenant create {tenant}` and then ") };
        let remedy = format!(
            "Reduce the load, which may come from timers or messages, or raise the tenant's share with \
             {create}`quorate tenant quota {tenant} --update --{option} NUMBER`."
        );
        (format!("is throttled, because tenant {tenant} {cause}"), remedy)
    }
}

/// The first and the last monotonic time of one replica's current throttling, for each cause.
#[derive(Debug, Default)]
pub(crate) struct ThrottledPeriods([Option<(Duration, Duration)>; 3]);

impl ThrottledPeriods {
    fn period(&self, now: Duration, cause: ThrottleCause) -> Option<(Duration, Duration)> {
        self.0[cause as usize].filter(|(_, last)| now <= *last + GAP_MAX)
    }

    pub(crate) fn record(&mut self, now: Duration, cause: ThrottleCause) {
        self.0[cause as usize] = Some((self.period(now, cause).map_or(now, |(first, _)| first), now));
    }

    pub(crate) fn lasting_cause(&self, now: Duration) -> Option<ThrottleCause> {
        let has_lasted = |(first, last)| first + DURATION_MIN <= last;
        ThrottleCause::ALL.into_iter().find(|cause| self.period(now, *cause).is_some_and(has_lasted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_throttling_is_reported() {
        let mut periods = ThrottledPeriods::default();
        let reported = [0, 8, 14, 16, 18, 26].map(Duration::from_secs).map(|now| {
            periods.record(now, ThrottleCause::FuelQuota);
            periods.lasting_cause(now).is_some()
        });
        assert_eq!(reported, [false, false, false, false, true, false]);
    }
}
