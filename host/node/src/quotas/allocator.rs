//! Sums up the tenants' usage over all nodes, and divides each rate limit among the nodes by max-min
//! fairness.

use quorate_types::{
    NodeId, PerNodeResources, RateUsage, Rates, StoredBytes, TenantName, TenantShare, UsageByTenant,
};
use std::{collections::BTreeMap, time::Duration};

/// A node's usage report expires after this time, and the node then counts as using nothing.
const REPORT_TTL: Duration = Duration::from_secs(3);
/// A node's demand is its usage plus `1 / HEADROOM_DIVISOR` of it, so that usage can grow before it hits the
/// limit.
const HEADROOM_DIVISOR: u64 = 4;
/// Every node, even an idle one, gets at least `1 / MIN_SHARE_DIVISOR` of an equal share.
const MIN_SHARE_DIVISOR: u64 = 10;

/// Collects the nodes' usage reports on the catalog's leader, and computes each node's share of the tenants'
/// quotas.
#[derive(Debug, Default)]
pub struct QuotaAllocator {
    reports: BTreeMap<NodeId, UsageReport>,
}

#[derive(Debug)]
struct UsageReport {
    received_at: Duration,
    usage: UsageByTenant,
}

impl QuotaAllocator {
    /// Records a node's usage for all tenants, replacing its previous report.
    pub fn record_report(&mut self, now: Duration, node: NodeId, usage: UsageByTenant) {
        self.reports.retain(|_, report| now.saturating_sub(report.received_at) <= REPORT_TTL);
        self.reports.insert(node, UsageReport { received_at: now, usage });
    }

    /// Returns the tenants that appear in any unexpired report, sorted by name.
    #[must_use]
    pub fn tenants(&self, now: Duration) -> Vec<TenantName> {
        let mut tenants: Vec<_> =
            self.current_reports(now).flat_map(|(_, report)| report.usage.keys().cloned()).collect();
        tenants.sort_unstable();
        tenants.dedup();
        tenants
    }

    /// Returns the tenant's cluster-wide usage, and the share of its rate limits `max` that `node` may use.
    #[must_use]
    pub fn shares(
        &self,
        now: Duration,
        node: NodeId,
        tenant: &TenantName,
        max: Rates<Option<u64>>,
    ) -> TenantShare {
        let usage_by_node = |item: fn(&Rates<RateUsage>) -> RateUsage| {
            let uses = self
                .current_reports(now)
                .filter_map(|(node, report)| Some((*node, item(&report.usage.get(tenant)?.rates))));
            uses.collect::<BTreeMap<_, _>>()
        };
        let (commands, fuel) = (usage_by_node(|uses| uses.commands), usage_by_node(|uses| uses.fuel));
        let uses = || self.current_reports(now).filter_map(move |(_, report)| report.usage.get(tenant));
        let stored = uses().map(|uses| uses.stored);
        let max_over_nodes = |item: fn(&PerNodeResources<u64>) -> u64| {
            uses().map(|uses| item(&uses.resources)).max().unwrap_or_default()
        };
        TenantShare {
            peak_resources: PerNodeResources {
                watches: max_over_nodes(|held| held.watches),
                connections: max_over_nodes(|held| held.connections),
                memory_bytes: max_over_nodes(|held| held.memory_bytes),
            },
            stored: stored.fold(StoredBytes::default(), |sum, item| StoredBytes {
                counted: sum.counted.saturating_add(item.counted),
                unverified: sum.unverified.saturating_add(item.unverified),
                outdated: sum.outdated.saturating_add(item.outdated),
                is_full: sum.is_full || item.is_full,
            }),
            used: Rates { commands: sum(&commands), fuel: sum(&fuel) },
            local_shares: Rates {
                commands: max.commands.map(|max| node_share(max, node, &commands)),
                fuel: max.fuel.map(|max| node_share(max, node, &fuel)),
            },
        }
    }

    fn current_reports(&self, now: Duration) -> impl Iterator<Item = (&NodeId, &UsageReport)> {
        self.reports.iter().filter(move |(_, report)| now.saturating_sub(report.received_at) <= REPORT_TTL)
    }
}

fn sum(uses: &BTreeMap<NodeId, RateUsage>) -> u64 {
    uses.values().fold(0, |sum, usage| sum.saturating_add(usage.used))
}

fn demand(usage: RateUsage) -> u64 {
    if usage.was_limited { u64::MAX } else { usage.used.saturating_add(usage.used / HEADROOM_DIVISOR) }
}

/// Returns the share of the rate limit `max` for `node`, by max-min fairness.
///
/// A node whose demand is below an equal share gets its demand, and the other nodes split the rest. Spare
/// capacity is offered to every node in full: a node that starts to use it reports that within a second.
fn node_share(max: u64, node: NodeId, uses: &BTreeMap<NodeId, RateUsage>) -> u64 {
    let own_demand = uses.get(&node).copied().map_or(0, demand);
    let mut demands: Vec<u64> = uses.values().copied().map(demand).collect();
    demands.sort_unstable();
    let nodes = to_u64_saturating(demands.len()).max(1);
    let mut remaining = max;
    for (index, demand) in demands.iter().enumerate() {
        let equal_share = remaining / to_u64_saturating(demands.len() - index);
        if *demand > equal_share {
            return own_demand.min(equal_share).max(min_share(max, nodes));
        }
        remaining -= demand;
    }
    own_demand.saturating_add(remaining).max(min_share(max, nodes))
}

/// Returns the minimum share of a node, which lets an idle node admit enough requests to detect new demand.
fn min_share(max: u64, nodes: u64) -> u64 {
    (max / nodes / MIN_SHARE_DIVISOR).max(1)
}

fn to_u64_saturating(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quotas::{Meter, Traffic};
    use quorate_types::TenantUsage;

    fn acme() -> TenantName {
        "acme".parse().expect("a valid name")
    }

    fn node_shares(max: u64, uses: &[(u64, bool)]) -> Vec<u64> {
        let uses =
            (1..).map(NodeId).zip(uses.iter().map(|&(used, was_limited)| RateUsage { used, was_limited }));
        let uses: BTreeMap<_, _> = uses.collect();
        uses.keys().map(|node| node_share(max, *node, &uses)).collect()
    }

    #[test]
    fn rate_limited_nodes_split_the_unused_quota() {
        assert_eq!(node_shares(900, &[(500, true)]), [900], "a single node gets the whole quota");
        assert_eq!(node_shares(900, &[(0, false), (0, false), (900, true)]), [30, 30, 900]);
        assert_eq!(node_shares(900, &[(80, false), (900, true), (10, true)]), [100, 400, 400]);
        assert_eq!(
            node_shares(900, &[(80, false), (400, false)]),
            [400, 800],
            "every node may use the spare capacity"
        );
        assert_eq!(node_shares(1, &[(9, true), (9, true), (9, true)]), [1, 1, 1], "no share is zero");
    }

    #[test]
    fn expired_reports_are_ignored() {
        let (mut allocator, second) = (QuotaAllocator::default(), Duration::from_secs(1));
        let rates = Rates { commands: RateUsage { used: 7, was_limited: true }, ..Rates::default() };
        let stored = StoredBytes { counted: 100, unverified: 1, outdated: 3, is_full: true };
        let held = PerNodeResources { watches: 3, connections: 4, memory_bytes: 5 };
        let uses = TenantUsage { rates, stored, resources: held };
        let max = Rates { commands: Some(10), fuel: None };
        allocator.record_report(second, NodeId(1), [(acme(), uses)].into());
        allocator.record_report(second * 3, NodeId(2), [(acme(), uses)].into());
        let shares = |now, node| allocator.shares(now, NodeId(node), &acme(), max);
        assert_eq!(shares(second * 3, 1).used.commands, 14);
        assert_eq!(
            shares(second * 3, 1).stored,
            StoredBytes { counted: 200, unverified: 2, outdated: 6, is_full: true }
        );
        assert_eq!(
            shares(second * 3, 1).peak_resources,
            held,
            "per-node resources report the maximum, not the sum"
        );
        assert_eq!(shares(second * 3, 1).local_shares, Rates { commands: Some(5), fuel: None });
        assert_eq!(shares(second * 5, 2).used.commands, 7);
        assert_eq!(shares(second * 5, 2).local_shares.commands, Some(10));
        assert!(allocator.tenants(second * 7).is_empty());
    }

    /// Three nodes start one after another, and each is then saturated with commands.
    #[test]
    fn rate_limit_holds_across_nodes() {
        const MAX: u64 = 3_000;
        let max = Rates { commands: Some(MAX), fuel: None };
        let meters: Vec<(NodeId, Meter)> = (1..=3).map(|node| (NodeId(node), Meter::default())).collect();
        meters.iter().for_each(|(_, meter)| meter.set_rate_limits(max, max));
        let (mut allocator, mut by_second) = (QuotaAllocator::default(), Vec::new());
        for second in 0..30 {
            let mut admitted = 0;
            for ms in 0..1_000 {
                let now = Duration::from_millis(1_000_000 + second * 1_000 + ms);
                for (node, meter) in &meters {
                    while node.0 * 5 <= second && meter.check_command(Traffic::Client, || now).is_ok() {
                        meter.charge_commands(Traffic::Client, 1);
                        meter.record_usage(Traffic::Client, 1, 0);
                        admitted += 1;
                    }
                }
            }
            by_second.push(admitted);
            let now = Duration::from_secs(1_000 + second + 1);
            for (node, meter) in &meters {
                let rates = meter.take_usage(Duration::from_secs(1));
                let uses = TenantUsage { rates, ..TenantUsage::default() };
                allocator.record_report(now, *node, [(acme(), uses)].into());
                meter.set_rate_limits(max, allocator.shares(now, *node, &acme(), max).local_shares);
            }
        }
        for (second, admitted) in by_second.iter().enumerate().skip(5) {
            // A node that starts to receive commands admits a burst of one second's worth of its minimum
            // share, or of the whole quota if no other node was using it.
            let is_ramping_up = second % 5 <= 2 && second < 18;
            let upper_bound = if is_ramping_up { MAX * 3 } else { MAX * 11 / 10 };
            assert!((MAX * 9 / 10..=upper_bound).contains(admitted), "{second}: {by_second:?}");
        }
    }
}
