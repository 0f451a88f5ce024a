//! Caches this node's shares of the tenants' rate limits, with a fallback for when the catalog's leader does
//! not answer.

use quorate_types::{Rates, TenantName, TenantShares, TenantUse, TenantUses};
use std::time::Duration;

/// How long a node keeps using the shares that it last received.
const KEPT_MAX: Duration = Duration::from_secs(10);

/// This node's shares of the tenants' quotas, as assigned by the catalog's leader.
#[derive(Debug, Default)]
pub struct Parts {
    shares: TenantShares,
    /// When the shares were last received, or first requested. `None` while this node has no usage and so
    /// sends no reports.
    since: Option<Duration>,
}

impl Parts {
    /// Returns whether to report `uses`, the usage since the last call, and request new shares. Resets the
    /// shares if there is no usage.
    pub fn are_due(&mut self, now: Duration, uses: &TenantUses) -> bool {
        let is_used = uses.values().any(|uses| *uses != TenantUse::default());
        // Report once more after the usage drops to zero, so that other nodes can take over this node's
        // share.
        let is_due = is_used || self.since.is_some();
        if is_used {
            self.since.get_or_insert(now);
        } else {
            *self = Self::default();
        }
        is_due
    }

    /// Stores the shares that the catalog's leader returned.
    pub fn tell(&mut self, now: Duration, shares: TenantShares) {
        if self.since.is_some() {
            *self = Self { shares, since: Some(now) };
        }
    }

    /// Returns the tenants' cluster-wide usage and shares, or `None` if no recent response contained any.
    #[must_use]
    pub fn shares(&self, now: Duration) -> Option<&TenantShares> {
        let since = self.since?;
        (now.saturating_sub(since) <= KEPT_MAX && !self.shares.is_empty()).then_some(&self.shares)
    }

    /// Returns the tenant's rate limits on this node, given its cluster-wide limits `max` and the number of
    /// nodes.
    #[must_use]
    pub fn of(
        &self,
        now: Duration,
        tenant: &TenantName,
        max: Rates<Option<u64>>,
        nodes: usize,
    ) -> Rates<Option<u64>> {
        let Some(since) = self.since else { return max };
        let nodes = u64::try_from(nodes).unwrap_or(u64::MAX).max(1);
        let shares = self.shares.get(tenant).copied().unwrap_or_default();
        let part = |max: Option<u64>, told: Option<u64>| {
            // Without recent shares, each node assumes that all nodes have the same demand.
            let is_known = now.saturating_sub(since) <= KEPT_MAX;
            max.map(|max| if is_known { told.unwrap_or(max).min(max) } else { max / nodes })
        };
        Rates { commands: part(max.commands, shares.parts.commands), fuel: part(max.fuel, shares.parts.fuel) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{RateUse, TenantShare};

    #[test]
    fn parts_are_asked_for_while_anything_is_used_and_kept_for_a_time_without_an_answer() {
        let acme: TenantName = "acme".parse().expect("a valid name");
        let (at, max) = (Duration::from_secs, Rates { commands: Some(90), fuel: None });
        let idle = TenantUses::from([(acme.clone(), TenantUse::default())]);
        let rates = Rates { commands: RateUse { used: 1, is_short: false }, ..Rates::default() };
        let busy = TenantUses::from([(acme.clone(), TenantUse { rates, ..TenantUse::default() })]);
        let mut parts = Parts::default();
        let of = |parts: &Parts, now| parts.of(now, &acme, max, 3).commands;
        assert!(!parts.are_due(at(1), &idle));
        assert_eq!(of(&parts, at(1)), Some(90), "no other node is known to need the quota");
        assert!(parts.are_due(at(2), &busy));
        assert_eq!((of(&parts, at(2)), of(&parts, at(13))), (Some(90), Some(30)));
        let shares =
            TenantShare { parts: Rates { commands: Some(40), fuel: None }, ..TenantShare::default() };
        parts.tell(at(3), [(acme.clone(), shares)].into());
        assert!(parts.are_due(at(9), &busy), "reports continue without a response");
        assert_eq!((of(&parts, at(13)), of(&parts, at(14))), (Some(40), Some(30)));
        assert!(parts.are_due(at(15), &idle), "a final report announces zero usage");
        assert!(!parts.are_due(at(16), &idle));
        assert_eq!(of(&parts, at(16)), Some(90));
    }
}
