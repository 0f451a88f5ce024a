//! Caches this node's shares of the tenants' rate limits, with a fallback for when the catalog's leader does
//! not answer.

use quorate_types::{Rates, TenantName, TenantShares};
use std::time::Duration;

/// How long a node keeps using the shares that it last received.
const SHARES_TTL: Duration = Duration::from_secs(10);

/// This node's shares of the tenants' quotas, as assigned by the catalog's leader.
#[derive(Debug, Default)]
pub(super) struct LocalShares {
    shares: TenantShares,
    /// When the shares were last received, or first requested. `None` while this node has no usage and so
    /// sends no reports.
    updated_at: Option<Duration>,
}

impl LocalShares {
    /// Returns whether to report the usage since the last call, and request new shares. Resets the
    /// shares if there is no usage.
    pub(super) fn should_report(&mut self, now: Duration, is_used: bool) -> bool {
        // Report once more after the usage drops to zero, so that other nodes can take over this node's
        // share.
        let is_due = is_used || self.updated_at.is_some();
        if is_used {
            self.updated_at.get_or_insert(now);
        } else {
            *self = Self::default();
        }
        is_due
    }

    /// Stores the shares that the catalog's leader returned.
    pub(super) fn update(&mut self, now: Duration, shares: TenantShares) {
        if self.updated_at.is_some() {
            *self = Self { shares, updated_at: Some(now) };
        }
    }

    /// Returns the tenant's rate limits on this node, given its cluster-wide limits `max` and the number of
    /// nodes.
    #[must_use]
    pub(super) fn rate_limits(
        &self,
        now: Duration,
        tenant: &TenantName,
        max: Rates<Option<u64>>,
        nodes: usize,
    ) -> Rates<Option<u64>> {
        let Some(updated_at) = self.updated_at else { return max };
        let nodes = u64::try_from(nodes).unwrap_or(u64::MAX).max(1);
        let shares = self.shares.get(tenant).copied().unwrap_or_default();
        let local_limit = |max: Option<u64>, assigned: Option<u64>| {
            // Without recent shares, each node assumes that all nodes have the same demand.
            let is_fresh = now.saturating_sub(updated_at) <= SHARES_TTL;
            max.map(|max| if is_fresh { assigned.unwrap_or(max).min(max) } else { max / nodes })
        };
        Rates {
            commands: local_limit(max.commands, shares.local_shares.commands),
            fuel: local_limit(max.fuel, shares.local_shares.fuel),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::TenantShare;

    #[test]
    fn node_requests_quota_share_while_tenant_is_active_and_uses_equal_split_after_expiry() {
        let acme: TenantName = "acme".parse().expect("a valid name");
        let (at, max) = (Duration::from_secs, Rates { commands: Some(90), fuel: None });
        let mut local_shares = LocalShares::default();
        let command_limit =
            |local_shares: &LocalShares, now| local_shares.rate_limits(now, &acme, max, 3).commands;
        assert!(!local_shares.should_report(at(1), false));
        assert_eq!(command_limit(&local_shares, at(1)), Some(90), "no other node is known to need the quota");
        assert!(local_shares.should_report(at(2), true));
        assert_eq!(
            (command_limit(&local_shares, at(2)), command_limit(&local_shares, at(13))),
            (Some(90), Some(30))
        );
        let shares =
            TenantShare { local_shares: Rates { commands: Some(40), fuel: None }, ..TenantShare::default() };
        local_shares.update(at(3), [(acme.clone(), shares)].into());
        assert!(local_shares.should_report(at(9), true), "reports continue without a response");
        assert_eq!(
            (command_limit(&local_shares, at(13)), command_limit(&local_shares, at(14))),
            (Some(40), Some(30))
        );
        assert!(local_shares.should_report(at(15), false), "a final report announces zero usage");
        assert!(!local_shares.should_report(at(16), false));
        assert_eq!(command_limit(&local_shares, at(16)), Some(90));
    }
}
