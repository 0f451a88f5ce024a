//! Sums up the tenants' usage over all nodes, and divides each rate limit among the nodes by max-min
//! fairness.

use quorate_types::{NodeId, PerNode, RateUse, Rates, StoredBytes, TenantName, TenantShare, TenantUses};
use std::{collections::BTreeMap, time::Duration};

/// A node's usage report expires after this time, and the node then counts as using nothing.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A node's demand is its usage plus `1 / HEADROOM_DIVISOR` of it, so that usage can grow before it hits the
/// limit.
const GROWTH_PART: u64 = 4;
/// Every node, even an idle one, gets at least `1 / MIN_SHARE_DIVISOR` of an equal share.
const BEGINNING_PART: u64 = 10;

/// Collects the nodes' usage reports on the catalog's leader, and computes each node's share of the tenants'
/// quotas.
#[derive(Debug, Default)]
pub struct Division {
    nodes: BTreeMap<NodeId, Told>,
}

#[derive(Debug)]
struct Told {
    at: Duration,
    uses: TenantUses,
}

impl Division {
    /// Records a node's usage for all tenants, replacing its previous report.
    pub fn tell(&mut self, now: Duration, node: NodeId, uses: TenantUses) {
        self.nodes.retain(|_, told| now.saturating_sub(told.at) <= SILENCE_MAX);
        self.nodes.insert(node, Told { at: now, uses });
    }

    /// Returns the tenants that appear in any unexpired report, sorted by name.
    #[must_use]
    pub fn tenants(&self, now: Duration) -> Vec<TenantName> {
        let mut tenants: Vec<_> = self.told(now).flat_map(|(_, told)| told.uses.keys().cloned()).collect();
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
        let of = |one: fn(&Rates<RateUse>) -> RateUse| {
            let uses =
                self.told(now).filter_map(|(node, told)| Some((*node, one(&told.uses.get(tenant)?.rates))));
            uses.collect::<BTreeMap<_, _>>()
        };
        let (commands, fuel) = (of(|uses| uses.commands), of(|uses| uses.fuel));
        let uses = || self.told(now).filter_map(move |(_, told)| told.uses.get(tenant));
        let stored = uses().map(|uses| uses.stored);
        let most =
            |one: fn(&PerNode<u64>) -> u64| uses().map(|uses| one(&uses.held)).max().unwrap_or_default();
        TenantShare {
            held: PerNode {
                watches: most(|held| held.watches),
                connections: most(|held| held.connections),
                memory_bytes: most(|held| held.memory_bytes),
            },
            stored: stored.fold(StoredBytes::default(), |sum, one| StoredBytes {
                measured: sum.measured.saturating_add(one.measured),
                since: sum.since.saturating_add(one.since),
            }),
            used: Rates { commands: sum(&commands), fuel: sum(&fuel) },
            parts: Rates {
                commands: max.commands.map(|max| part(max, node, &commands)),
                fuel: max.fuel.map(|max| part(max, node, &fuel)),
            },
        }
    }

    fn told(&self, now: Duration) -> impl Iterator<Item = (&NodeId, &Told)> {
        self.nodes.iter().filter(move |(_, told)| now.saturating_sub(told.at) <= SILENCE_MAX)
    }
}

fn sum(uses: &BTreeMap<NodeId, RateUse>) -> u64 {
    uses.values().fold(0, |sum, one| sum.saturating_add(one.used))
}

fn need(one: RateUse) -> u64 {
    if one.is_short { u64::MAX } else { one.used.saturating_add(one.used / GROWTH_PART) }
}

/// Returns the share of the rate limit `max` for `node`, by max-min fairness.
///
/// A node whose demand is below an equal share gets its demand, and the other nodes split the rest. Spare
/// capacity is offered to every node in full: a node that starts to use it reports that within a second.
fn part(max: u64, node: NodeId, uses: &BTreeMap<NodeId, RateUse>) -> u64 {
    let own = uses.get(&node).copied().map_or(0, need);
    let mut needs: Vec<u64> = uses.values().copied().map(need).collect();
    needs.sort_unstable();
    let nodes = count(needs.len()).max(1);
    let mut left = max;
    for (place, need) in needs.iter().enumerate() {
        let equal = left / count(needs.len() - place);
        if *need > equal {
            return own.min(equal).max(beginning(max, nodes));
        }
        left -= need;
    }
    own.saturating_add(left).max(beginning(max, nodes))
}

/// Returns the minimum share of a node, which lets an idle node admit enough requests to detect new demand.
fn beginning(max: u64, nodes: u64) -> u64 {
    (max / nodes / BEGINNING_PART).max(1)
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::{super::Meter, *};
    use quorate_types::TenantUse;

    fn acme() -> TenantName {
        "acme".parse().expect("a valid name")
    }

    fn parts(max: u64, uses: &[(u64, bool)]) -> Vec<u64> {
        let uses = (1..).map(NodeId).zip(uses.iter().map(|&(used, is_short)| RateUse { used, is_short }));
        let uses: BTreeMap<_, _> = uses.collect();
        uses.keys().map(|node| part(max, *node, &uses)).collect()
    }

    #[test]
    fn each_node_gets_what_it_needs_and_those_that_are_short_share_the_rest() {
        assert_eq!(parts(900, &[(500, true)]), [900], "a single node gets the whole quota");
        assert_eq!(parts(900, &[(0, false), (0, false), (900, true)]), [30, 30, 900]);
        assert_eq!(parts(900, &[(80, false), (900, true), (10, true)]), [100, 400, 400]);
        assert_eq!(parts(900, &[(80, false), (400, false)]), [400, 800], "every node may use the spare capacity");
        assert_eq!(parts(1, &[(9, true), (9, true), (9, true)]), [1, 1, 1], "no share is zero");
    }

    #[test]
    fn who_is_silent_uses_nothing() {
        let (mut division, second) = (Division::default(), Duration::from_secs(1));
        let rates = Rates { commands: RateUse { used: 7, is_short: true }, ..Rates::default() };
        let stored = StoredBytes { measured: 100, since: 1 };
        let held = PerNode { watches: 3, connections: 4, memory_bytes: 5 };
        let uses = TenantUse { rates, stored, held };
        let max = Rates { commands: Some(10), fuel: None };
        division.tell(second, NodeId(1), [(acme(), uses)].into());
        division.tell(second * 3, NodeId(2), [(acme(), uses)].into());
        let shares = |now, node| division.shares(now, NodeId(node), &acme(), max);
        assert_eq!(shares(second * 3, 1).used.commands, 14);
        assert_eq!(shares(second * 3, 1).stored, StoredBytes { measured: 200, since: 2 });
        assert_eq!(shares(second * 3, 1).held, held, "per-node resources report the maximum, not the sum");
        assert_eq!(shares(second * 3, 1).parts, Rates { commands: Some(5), fuel: None });
        assert_eq!(shares(second * 5, 2).used.commands, 7);
        assert_eq!(shares(second * 5, 2).parts.commands, Some(10));
        assert!(division.tenants(second * 7).is_empty());
    }

    /// Three nodes start one after another, and each is then saturated with commands.
    #[test]
    fn a_quota_is_kept_over_several_nodes() {
        const MAX: u64 = 3_000;
        let max = Rates { commands: Some(MAX), fuel: None };
        let meters: Vec<(NodeId, Meter)> = (1..=3).map(|node| (NodeId(node), Meter::default())).collect();
        meters.iter().for_each(|(_, meter)| meter.limit(max, max));
        let (mut division, mut by_second) = (Division::default(), Vec::new());
        for second in 0..30 {
            let mut let_through = 0;
            for ms in 0..1_000 {
                let now = Duration::from_millis(1_000_000 + second * 1_000 + ms);
                for (node, meter) in &meters {
                    while node.0 * 5 <= second && meter.take_command(|| now).is_ok() {
                        meter.note(1, 0);
                        let_through += 1;
                    }
                }
            }
            by_second.push(let_through);
            let now = Duration::from_secs(1_000 + second + 1);
            for (node, meter) in &meters {
                let rates = meter.take_use(Duration::from_secs(1));
                let uses = TenantUse { rates, ..TenantUse::default() };
                division.tell(now, *node, [(acme(), uses)].into());
                meter.limit(max, division.shares(now, *node, &acme(), max).parts);
            }
        }
        for (second, let_through) in by_second.iter().enumerate().skip(5) {
            // A node that starts has a burst of one second at its minimum share, or at the whole quota if no
            // other node was using it.
            let is_beginning = second % 5 <= 2 && second < 18;
            let most = if is_beginning { MAX * 3 } else { MAX * 11 / 10 };
            assert!((MAX * 9 / 10..=most).contains(let_through), "{second}: {by_second:?}");
        }
    }
}
