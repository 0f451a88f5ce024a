//! Sums up the tenants' usage over all nodes, and divides each rate limit among the nodes by max-min
//! fairness.
//!
//! Under a storage quota, nodes also report the size of each group. A group then counts once while two nodes report it,
//! keeps its last size while it has no leader, and stops counting as soon as it is purged.

use quorate_catalog::CatalogState;
use quorate_types::{
    GroupId, NodeId, PerNodeResources, RateUsage, Rates, StoredBytes, TenantName, TenantShare, TenantUsage,
    UsageByTenant,
};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A node's usage report expires after this time, and only the sizes of its groups still count.
const REPORT_TTL: Duration = Duration::from_secs(3);
/// The time in which a new leader hears from all nodes: a little more than one pass.
const FIRST_REPORTS_TIME: Duration = Duration::from_millis(1_500);
/// A node's demand is its usage plus `1 / HEADROOM_DIVISOR` of it, so that usage can grow before it hits the
/// limit.
const HEADROOM_DIVISOR: u64 = 4;
/// Every node, even an idle one, gets at least `1 / MIN_SHARE_DIVISOR` of an equal share.
const MIN_SHARE_DIVISOR: u64 = 10;

/// Collects the nodes' usage reports on the catalog's leader, and computes each node's share of the tenants'
/// quotas.
#[derive(Debug, Default)]
pub struct QuotaAllocator {
    term: u64,
    first_report_at: Option<Duration>,
    reported_at: BTreeMap<NodeId, Duration>,
    tenants: BTreeMap<TenantName, TenantReports>,
}

#[derive(Debug, Default)]
struct TenantReports {
    /// Omits idle nodes. Every node reports every tenant with a quota, so they would make each response quadratic.
    by_node: BTreeMap<NodeId, TenantUsage>,
    /// Empty without a storage quota.
    groups: BTreeMap<GroupId, GroupSize>,
}

/// The last size that any node has reported for a group.
#[derive(Debug)]
struct GroupSize {
    reporter: NodeId,
    bytes: u64,
}

/// One tenant's part of the unexpired reports.
type Uses<'a> = BTreeMap<NodeId, &'a TenantUsage>;

impl QuotaAllocator {
    /// Returns the allocator for the catalog's `term`. What it knew in an earlier term is discarded, because the nodes
    /// have reported to other leaders since.
    pub fn in_term(&mut self, term: u64) -> &mut Self {
        if term != self.term {
            *self = Self { term, ..Self::default() };
        }
        self
    }

    /// Records a node's usage for all tenants, replacing its previous report.
    pub fn record_report(
        &mut self,
        now: Duration,
        catalog: &CatalogState,
        node: NodeId,
        usage: UsageByTenant,
    ) {
        self.first_report_at.get_or_insert(now);
        self.reported_at.retain(|_, at| now.saturating_sub(*at) <= REPORT_TTL);
        self.reported_at.insert(node, now);
        self.tenants.retain(|name, reports| {
            reports.by_node.remove(&node);
            if catalog.storage_quota(name.as_str()).is_none() {
                reports.groups.clear();
            }
            catalog.access().tenant(name.as_str()).is_some()
        });
        for (tenant, used) in usage {
            let reports = self.tenants.entry(tenant).or_default();
            if used == TenantUsage::default() {
                continue;
            }
            reports.groups.retain(|group, _| catalog.group(*group).is_some());
            let sizes =
                used.group_bytes.iter().map(|(&group, &bytes)| (group, GroupSize { reporter: node, bytes }));
            reports.groups.extend(sizes);
            reports.by_node.insert(node, used);
        }
    }

    /// Returns the tenants that any node has reported in this term, sorted by name.
    #[must_use]
    pub fn tenants(&self) -> Vec<TenantName> {
        self.tenants.keys().cloned().collect()
    }

    /// Returns the tenant's cluster-wide usage, and the share of its rate limits that `node` may use.
    #[must_use]
    pub fn shares(
        &self,
        now: Duration,
        catalog: &CatalogState,
        node: NodeId,
        tenant: &TenantName,
    ) -> TenantShare {
        let max = catalog.access().tenant(tenant.as_str()).map_or_default(|tenant| tenant.quotas.rates_max);
        let unreported = TenantReports::default();
        let reports = self.tenants.get(tenant).unwrap_or(&unreported);
        let is_current =
            |node| self.reported_at.get(node).is_some_and(|at| now.saturating_sub(*at) <= REPORT_TTL);
        let uses: Uses<'_> = reports
            .by_node
            .iter()
            .filter(|(node, _)| is_current(node))
            .map(|(node, used)| (*node, used))
            .collect();
        let usage_by_node = |item: fn(&Rates<RateUsage>) -> RateUsage| {
            uses.iter().map(|(node, used)| (*node, item(&used.rates))).collect::<BTreeMap<_, _>>()
        };
        let (commands, fuel) = (usage_by_node(|uses| uses.commands), usage_by_node(|uses| uses.fuel));
        let max_over_nodes = |item: fn(&PerNodeResources<u64>) -> u64| {
            uses.values().map(|used| item(&used.resources)).max().unwrap_or_default()
        };
        let share = |max, uses| node_share(max, node, uses, self.reported_at.len());
        let is_partial = self.first_report_at.is_none_or(|at| now < at + FIRST_REPORTS_TIME);
        TenantShare {
            peak_resources: PerNodeResources {
                watches: max_over_nodes(|held| held.watches),
                connections: max_over_nodes(|held| held.connections),
                memory_bytes: max_over_nodes(|held| held.memory_bytes),
            },
            stored: StoredBytes { is_partial, ..stored(catalog, &uses, &reports.groups) },
            used: Rates { commands: sum(&commands), fuel: sum(&fuel) },
            local_shares: Rates {
                commands: max.commands.map(|max| share(max, &commands)),
                fuel: max.fuel.map(|max| share(max, &fuel)),
            },
        }
    }
}

fn stored(catalog: &CatalogState, uses: &Uses<'_>, sizes: &BTreeMap<GroupId, GroupSize>) -> StoredBytes {
    let mut sum = StoredBytes::default();
    for used in uses.values() {
        if sizes.is_empty() || used.group_bytes.is_empty() {
            sum.counted = sum.counted.saturating_add(used.stored.counted);
        }
        sum.unverified = sum.unverified.saturating_add(used.stored.unverified);
        sum.outdated = sum.outdated.saturating_add(used.stored.outdated);
        sum.is_full |= used.stored.is_full;
    }
    let groups = || sizes.iter().filter_map(|(id, size)| Some((catalog.group(*id)?, size)));
    let replaced = LazyCell::new(|| {
        groups().filter_map(|(group, _)| group.origin.as_ref()?.replaces).collect::<BTreeSet<_>>()
    });
    for (group, size) in groups() {
        if !uses.get(&size.reporter).is_some_and(|used| used.group_bytes.contains_key(&group.id)) {
            // Deleting or replacing a lost group must free its space.
            let whole = catalog.top_level_record(group).id;
            if catalog.is_detached(group.id) || replaced.contains(&whole) {
                continue;
            }
            sum.leaderless = sum.leaderless.saturating_add(size.bytes);
        }
        sum.counted = sum.counted.saturating_add(size.bytes);
    }
    sum
}

fn sum(uses: &BTreeMap<NodeId, RateUsage>) -> u64 {
    uses.values().fold(0, |sum, usage| sum.saturating_add(usage.used))
}

fn demand(usage: RateUsage) -> u64 {
    if usage.was_limited { u64::MAX } else { usage.used.saturating_add(usage.used / HEADROOM_DIVISOR) }
}

/// Returns the share of the rate limit `max` for `node`, which is one of `nodes`, by max-min fairness.
///
/// A node whose demand is below an equal share gets its demand, and the other nodes split the rest. Spare
/// capacity is offered to every node in full: a node that starts to use it reports that within a second.
fn node_share(max: u64, node: NodeId, uses: &BTreeMap<NodeId, RateUsage>, nodes: usize) -> u64 {
    let own_demand = uses.get(&node).copied().map_or(0, demand);
    let mut demands: Vec<u64> = uses.values().copied().map(demand).collect();
    demands.sort_unstable();
    let nodes = to_u64_saturating(nodes).max(1);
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
    use crate::{
        placement::tests::cluster::Cluster,
        quotas::{Meter, Traffic, enforcer::tests::cluster_with},
    };
    use quorate_catalog::{Change, ImportSource, LifecycleChange, NewImport, Quotas};
    use quorate_replica::ports::StateDigest;

    fn acme() -> TenantName {
        "acme".parse().expect("a valid name")
    }

    fn node_shares(max: u64, uses: &[(u64, bool)]) -> Vec<u64> {
        let uses =
            (1..).map(NodeId).zip(uses.iter().map(|&(used, was_limited)| RateUsage { used, was_limited }));
        let uses: BTreeMap<_, _> = uses.collect();
        uses.keys().map(|node| node_share(max, *node, &uses, uses.len())).collect()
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
        let stored =
            StoredBytes { counted: 100, unverified: 1, outdated: 3, is_full: true, ..StoredBytes::default() };
        let held = PerNodeResources { watches: 3, connections: 4, memory_bytes: 5 };
        let uses = TenantUsage { rates, stored, resources: held, ..TenantUsage::default() };
        let max = Rates { commands: Some(10), fuel: None };
        let catalog = cluster_with(Quotas { rates_max: max, ..Quotas::default() }).catalog;
        allocator.record_report(second, &catalog, NodeId(1), [(acme(), uses.clone())].into());
        allocator.record_report(second * 3, &catalog, NodeId(2), [(acme(), uses)].into());
        let shares = |now, node| allocator.shares(now, &catalog, NodeId(node), &acme());
        assert_eq!(shares(second * 3, 1).used.commands, 14);
        assert_eq!(
            shares(second * 3, 1).stored,
            StoredBytes { counted: 200, unverified: 2, outdated: 6, is_full: true, ..StoredBytes::default() }
        );
        assert_eq!(
            shares(second * 3, 1).peak_resources,
            held,
            "per-node resources report the maximum, not the sum"
        );
        assert_eq!(shares(second * 3, 1).local_shares, Rates { commands: Some(5), fuel: None });
        assert_eq!(shares(second * 5, 2).used.commands, 7);
        assert_eq!(shares(second * 5, 2).local_shares.commands, Some(10));
        assert_eq!(shares(second * 7, 2).stored, StoredBytes::default());
    }

    #[test]
    fn silent_node_does_not_lower_the_minimum_share() {
        let max = Rates { commands: Some(600), fuel: None };
        let catalog = cluster_with(Quotas { rates_max: max, ..Quotas::default() }).catalog;
        let rates = Rates { commands: RateUsage { used: 600, was_limited: true }, ..Rates::default() };
        let busy = UsageByTenant::from([(acme(), TenantUsage { rates, ..TenantUsage::default() })]);
        let mut allocator = QuotaAllocator::default();
        allocator.record_report(Duration::ZERO, &catalog, NodeId(3), UsageByTenant::new());
        let idle_share = |now| {
            allocator.record_report(now, &catalog, NodeId(1), busy.clone());
            allocator.record_report(now, &catalog, NodeId(2), UsageByTenant::new());
            allocator.shares(now, &catalog, NodeId(2), &acme()).local_shares.commands
        };
        assert_eq!([REPORT_TTL, REPORT_TTL * 2].map(idle_share), [Some(20), Some(30)]);
    }

    /// Three nodes start one after another, and each is then saturated with commands.
    #[test]
    fn rate_limit_holds_across_nodes() {
        const MAX: u64 = 3_000;
        let max = Rates { commands: Some(MAX), fuel: None };
        let catalog = cluster_with(Quotas { rates_max: max, ..Quotas::default() }).catalog;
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
                let rates = meter.take_usage(now, Duration::from_secs(1));
                let uses = TenantUsage { rates, ..TenantUsage::default() };
                allocator.record_report(now, &catalog, *node, [(acme(), uses)].into());
                meter.set_rate_limits(max, allocator.shares(now, &catalog, *node, &acme()).local_shares);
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

    #[test]
    fn nodes_that_receive_no_requests_repay_their_debts_at_one_common_rate() {
        const MAX: u64 = 900;
        let max = Rates { commands: None, fuel: Some(MAX) };
        let catalog = cluster_with(Quotas { rates_max: max, ..Quotas::default() }).catalog;
        let meters = [1, 2, 3].map(|node| (NodeId(node), Meter::default()));
        for (_, meter) in &meters {
            meter.set_rate_limits(max, max);
            meter.record_usage(Traffic::Client, 1, 100 * MAX);
        }
        let mut allocator = QuotaAllocator::default();
        for now in (1..5).map(Duration::from_secs) {
            for (node, meter) in &meters {
                let uses = TenantUsage {
                    rates: meter.take_usage(now, Duration::from_secs(1)),
                    ..TenantUsage::default()
                };
                allocator.record_report(now, &catalog, *node, [(acme(), uses)].into());
                meter.set_rate_limits(max, allocator.shares(now, &catalog, *node, &acme()).local_shares);
            }
        }
        assert_eq!(meters.map(|(_, meter)| meter.local_fuel_rate()), [Some(MAX / 3); 3]);
    }

    #[test]
    fn group_counts_once_until_it_is_purged_even_without_a_leader() {
        let mut cluster = cluster_with(Quotas { stored_bytes_max: Some(100), ..Quotas::default() });
        let mut allocator = QuotaAllocator::default();
        for (node, group, counted) in [(1, 1, 30), (2, 1, 40), (3, 2, 5)] {
            let stored = StoredBytes { counted, outdated: u64::from(node == 2), ..StoredBytes::default() };
            let used = TenantUsage {
                stored,
                group_bytes: [(GroupId(group), counted)].into(),
                ..TenantUsage::default()
            };
            allocator.record_report(Duration::ZERO, &cluster.catalog, NodeId(node), [(acme(), used)].into());
        }
        let sizes = |allocator: &QuotaAllocator, catalog: &CatalogState| {
            [REPORT_TTL, REPORT_TTL * 2].map(|now| {
                let stored = allocator.shares(now, catalog, NodeId(1), &acme()).stored;
                (stored.counted, stored.outdated, stored.leaderless)
            })
        };
        assert_eq!(sizes(&allocator, &cluster.catalog), [(45, 1, 0), (40, 0, 40)]);
        cluster.apply(Change::Lifecycle(LifecycleChange::Evict("acme/g2~2".parse().unwrap())));
        assert_eq!(sizes(&allocator, &cluster.catalog), [(40, 1, 0), (40, 0, 40)]);
        allocator.in_term(0).record_report(REPORT_TTL * 2, &cluster.catalog, NodeId(1), UsageByTenant::new());
        assert_eq!(sizes(&allocator, &cluster.catalog)[1], (40, 0, 40), "after a stall");
        assert_eq!(sizes(allocator.in_term(1), &cluster.catalog), [(0, 0, 0); 2]);
    }

    #[test]
    fn lost_group_stops_counting_once_its_replacement_does() {
        let counted = |replace, name| {
            let mut cluster = cluster_with(Quotas { stored_bytes_max: Some(100), ..Quotas::default() });
            let group = Cluster::new_group(name, [1, 2, 3]);
            let source = ImportSource {
                cluster: "old".into(),
                group: GroupId(1),
                name: group.name.clone(),
                index: 1,
                term: 1,
                time_ms: 1,
                digest: StateDigest([0; 32]),
                previous_plugins: Vec::new(),
            };
            let import = NewImport { group, source, replace, paused: false };
            cluster.apply(Change::Lifecycle(LifecycleChange::BeginImport(Box::new(import))));
            let mut allocator = QuotaAllocator::default();
            for (group, bytes) in [(1, 60), (3, 50)] {
                let used =
                    TenantUsage { group_bytes: [(GroupId(group), bytes)].into(), ..TenantUsage::default() };
                allocator.record_report(Duration::ZERO, &cluster.catalog, NodeId(1), [(acme(), used)].into());
            }
            allocator.shares(Duration::ZERO, &cluster.catalog, NodeId(1), &acme()).stored.counted
        };
        assert_eq!([counted(true, 1), counted(false, 9)], [50, 110]);
    }
}
