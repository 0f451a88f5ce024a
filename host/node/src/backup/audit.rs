//! Keeps routine backups from displacing other records in the node's audit log.

use quorate_catalog::RoleHolder;
use quorate_types::GroupId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The period for which a caller's calls are counted.
const PERIOD: Duration = Duration::from_secs(3_600);
/// The number of exports per caller and period whose record names the group.
const NAMED_EXPORTS_MAX: u64 = 100;

/// Rate-limits the audit records of backup calls per token or operator. `None` stands for all other callers.
/// Times are monotonic.
#[derive(Debug, Default)]
pub struct AuditLimiter {
    period_start: Duration,
    calls: BTreeMap<Option<RoleHolder>, Calls>,
}

#[derive(Debug, Default)]
struct Calls {
    exports: u64,
    has_followed: bool,
    scanned_groups: BTreeSet<GroupId>,
}

impl AuditLimiter {
    /// Counts an export, and returns whether its audit record should name the group. Otherwise it names only
    /// the tenant, so that records merge.
    pub fn should_name_export(&mut self, now: Duration, holder: Option<RoleHolder>) -> bool {
        let calls = self.calls(now, holder);
        calls.exports += 1;
        calls.exports <= NAMED_EXPORTS_MAX
    }

    /// Counts a poll for log entries, and returns whether to audit it. Only a caller's first poll in each
    /// hour is audited.
    pub fn should_record_follow(&mut self, now: Duration, holder: Option<RoleHolder>) -> bool {
        !std::mem::replace(&mut self.calls(now, holder).has_followed, true)
    }

    /// Counts a page of a table, and returns whether to audit it. Only a caller's first page of each group in each
    /// hour is audited.
    pub fn should_record_scan(&mut self, now: Duration, holder: Option<RoleHolder>, group: GroupId) -> bool {
        self.calls(now, holder).scanned_groups.insert(group)
    }

    fn calls(&mut self, now: Duration, holder: Option<RoleHolder>) -> &mut Calls {
        if self.calls.is_empty() || now.saturating_sub(self.period_start) >= PERIOD {
            *self = Self { period_start: now, calls: BTreeMap::new() };
        }
        self.calls.entry(holder).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_audit_records_are_rate_limited_per_token_and_period() {
        let mut limiter = AuditLimiter::default();
        for (now, token) in [(PERIOD, 1), (PERIOD, 2), (PERIOD * 2, 1)] {
            let holder = || Some(RoleHolder::Token(token.into()));
            assert_eq!((0..500).filter(|_| limiter.should_record_follow(now, holder())).count(), 1);
            assert_eq!((0..500).filter(|_| limiter.should_name_export(now, holder())).count(), 100);
            assert_eq!(
                (0..500).filter(|page| limiter.should_record_scan(now, holder(), GroupId(page % 3))).count(),
                3
            );
        }
    }
}
