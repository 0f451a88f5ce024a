//! The definition of each scenario.

use crate::{
    load::{
        Arrival::{Callers, Poisson},
        Load,
        Operation::{Mixed, Put},
        Protocol::{Http, Quorate, Unary},
    },
    systems::{
        Setup, Shape,
        System::{self, Dragonboat, Etcd, Rheakv, Sofajraft},
    },
};
use clap::ValueEnum;
use std::time::Duration;

const PRELOADED_KEYS: usize = 500_000;
/// The key space of the scenarios that only write.
const WRITTEN_KEYS: usize = 100_000;
/// The number of regions and the size of values in RheaKV's published benchmark.
const RANGES: usize = 24;
const RANGES_VALUE_BYTES: u32 = 16;
const ROUND_TRIP: Duration = Duration::from_millis(30);

/// Scenarios run in this order, so those that can share a cluster are adjacent. The latency scenarios come
/// first, because removing a large cluster can stall a virtual machine long enough to dominate their p99.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// Latency of 50 writes per second with a 30 ms round trip between nodes; against etcd
    #[value(name = "wan-50")]
    Wan50,
    /// The same with 1,000 writes per second
    #[value(name = "wan-1000")]
    Wan1000,
    /// 50% reads of 500,000 keys, 256 callers, one gRPC call per operation; against etcd
    Unary,
    /// The same over HTTP/1.1; against etcd's gRPC
    Http,
    /// 95% reads of 500,000 keys, 256 callers, the batching client; against etcd
    Reads,
    /// Writes from 64 callers over 16 separate clients; against SOFAJRaft
    Clients,
    /// Writes from 1,000 callers to 100 groups; against dragonboat
    #[value(name = "groups-100")]
    Groups100,
    /// Writes from 1,000 callers to 1,000 groups; against dragonboat
    #[value(name = "groups-1000")]
    Groups1000,
    /// 90% writes of 16 bytes from 1,000 callers to 24 ranges; against RheaKV with 24 regions
    Ranges,
    /// CPU time by thread in groups-100, and the core count at which each serial thread saturates
    Threads,
    /// Disk usage and bytes written for loading 1.1 GB
    Load,
    /// Every scenario
    All,
}

/// A workload, the cluster that it runs on, and the system to compare with.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(super) name: String,
    pub(crate) load: Load,
    pub(crate) shape: Shape,
    pub(super) peer: System,
}

impl Plan {
    pub(super) fn shares_cluster_with(&self, other: &Self) -> bool {
        let cluster = |plan: &Self| (plan.peer, plan.shape.groups, plan.shape.setup);
        cluster(self) == cluster(other)
    }
}

impl Scenario {
    /// Resolves `all`, removes duplicates and sorts.
    pub(crate) fn expand(named: &[Self]) -> Vec<Self> {
        let every = Self::value_variants().iter().copied().filter(|scenario| *scenario != Self::All);
        every.filter(|scenario| named.contains(scenario) || named.contains(&Self::All)).collect()
    }

    /// Returns `None` for `load` and `all`, which are not timed workloads.
    pub(crate) fn plan(self, base: &Shape) -> Option<Plan> {
        let empty = Setup { random_keys: Some(WRITTEN_KEYS), ..Setup::default() };
        let preloaded = Setup { random_keys: Some(PRELOADED_KEYS), preload: true, ..empty };
        let sharded = Setup { ranges: Some(RANGES), ..empty };
        let distant = Setup { round_trip: Some(ROUND_TRIP), ..empty };
        let (operation, arrival, protocol, connections, groups, setup, peer) = match self {
            // etcd is faster over one connection than over several.
            Self::Unary => (Mixed(50), Callers(256), Unary, 1, 1, preloaded, Etcd),
            Self::Http => (Mixed(50), Callers(256), Http, 1, 1, preloaded, Etcd),
            Self::Reads => (Mixed(95), Callers(256), Quorate, 1, 1, preloaded, Etcd),
            Self::Clients => (Put, Callers(64), Quorate, 16, 1, empty, Sofajraft),
            Self::Groups100 | Self::Threads => (Put, Callers(1_000), Quorate, 1, 100, empty, Dragonboat),
            Self::Groups1000 => (Put, Callers(1_000), Quorate, 1, 1_000, empty, Dragonboat),
            Self::Ranges => (Mixed(10), Callers(1_000), Quorate, 1, 1, sharded, Rheakv),
            Self::Wan50 => (Put, Poisson(50), Unary, 1, 1, distant, Etcd),
            Self::Wan1000 => (Put, Poisson(1_000), Unary, 1, 1, distant, Etcd),
            Self::Load | Self::All => return None,
        };
        let value_bytes = if self == Self::Ranges { RANGES_VALUE_BYTES } else { base.value_bytes };
        // With a common seed, a scenario would read the keys that the previous one left in the caches.
        let shape =
            Shape { value_bytes, connections, groups, protocol, setup, seed: self as u64, ..base.clone() };
        let name = self.to_possible_value()?.get_name().to_owned();
        Some(Plan { name, load: Load { operation, arrival }, shape, peer })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_of_the_same_shape_share_a_cluster() {
        let all = Scenario::expand(&[Scenario::Reads, Scenario::All]);
        let plans: Vec<Plan> = all.iter().filter_map(|scenario| scenario.plan(&Shape::default())).collect();
        assert!(plans.iter().all(|plan| plan.peer.supports(plan.load)));
        let names = |plans: &[Plan]| plans.iter().map(|plan| &*plan.name).collect::<Vec<_>>().join(",");
        let clusters: Vec<String> = plans.chunk_by(Plan::shares_cluster_with).map(names).collect();
        assert_eq!(
            clusters.join(" "),
            "wan-50,wan-1000 unary,http,reads clients groups-100 groups-1000 ranges threads"
        );
    }
}
