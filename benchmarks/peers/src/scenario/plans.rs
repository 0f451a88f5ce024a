//! The scenarios that compare Quorate with a peer.

use super::{Plan, Section};
use crate::{
    load::{
        Arrival::{Callers, Poisson},
        Load,
        Operation::{Linearizable, Local, Mixed, Put},
        Protocol::{self, Http, Typed, Unary},
        tpcb::PageMethod::{Lines, Statement},
    },
    systems::{
        BenchConfig,
        Language::{Go, Python, Rust, TypeScript},
        Setup,
        System::{self, Backend, Dragonboat, Etcd, Postgres, Quorate, Restate, Rheakv, Sofajraft},
    },
};
use std::time::Duration;

const PRELOADED_KEYS: usize = 500_000;
/// The key space of the scenarios that only write.
const WRITTEN_KEYS: usize = 100_000;
/// The number of regions and the size of values in RheaKV's published benchmark.
const RANGES: usize = 24;
const RANGES_VALUE_BYTES: u32 = 16;
const ROUND_TRIP: Duration = Duration::from_millis(30);

/// Returns every plan, in execution order. Adjacent plans with the same setup share their clusters.
///
/// The latency scenarios come first, because removing a large cluster can stall a virtual machine long enough
/// to dominate their p99.
pub(super) fn all(base: &BenchConfig) -> Vec<Plan> {
    let sections =
        [distant(base), typed(base), rewinding(base), basic(base), demanding(base), transactions(base)];
    let mut plans: Vec<Plan> = sections.into_iter().flatten().collect();
    // With a common seed, a scenario would read the keys that the previous one left in the caches.
    (0..).zip(&mut plans).for_each(|(seed, plan)| plan.config.seed = seed);
    plans
}

fn plans<const N: usize>(
    section: Section,
    peers: &'static [System],
    rows: [(&str, &str, Load, BenchConfig); N],
) -> Vec<Plan> {
    let plan = |(name, title, load, config): (&str, &str, _, _)| Plan {
        name: name.to_owned(),
        title: title.to_owned(),
        section,
        load,
        config,
        peers,
    };
    rows.map(plan).into()
}

fn template(base: &BenchConfig, setup: Setup) -> BenchConfig {
    BenchConfig { protocol: Typed, setup, ..base.clone() }
}

/// The pages come last, so that they read from a table that the transactions have filled.
fn transactions(base: &BenchConfig) -> Vec<Plan> {
    let loads = [
        ("transact-1", "transaction, 1 caller", Load::new(Put, Callers(1)), Statement),
        ("transact", "transaction, 64 callers", Load::new(Put, Callers(64)), Statement),
        ("page", "page, unchanged", Load::new(Linearizable, Callers(16)), Statement),
        ("page-mapped", "page, mapped", Load::new(Linearizable, Callers(16)), Lines),
    ];
    let in_language = |(language, title): (_, &str)| {
        let config = template(base, Setup { template: Some(language), is_tpcb: true, ..Setup::default() });
        loads.map(|(name, load_title, load, page)| Plan {
            name: format!("{}-{name}", title.to_lowercase()),
            title: format!("{title}: {load_title}"),
            section: Section::Transactions,
            load,
            config: BenchConfig { tpcb: Some(page), ..config.clone() },
            peers: &[Backend, Postgres],
        })
    };
    [(TypeScript, "TypeScript"), (Rust, "Rust")].into_iter().flat_map(in_language).collect()
}

fn typed(base: &BenchConfig) -> Vec<Plan> {
    let plain = |language| template(base, Setup { template: Some(language), ..Setup::default() });
    let keyed = |language| template(base, Setup { has_idempotency_keys: true, ..plain(language).setup });
    let (add, add_alone) = (Load::new(Put, Callers(64)), Load::new(Put, Callers(1)));
    let rows = [
        ("typescript", "TypeScript", add, plain(TypeScript)),
        ("typescript-1", "TypeScript, 1 caller", add_alone, plain(TypeScript)),
        ("typescript-query", "TypeScript, queries", Load::new(Linearizable, Callers(64)), plain(TypeScript)),
        ("typescript-keyed", "TypeScript, idempotency keys", add, keyed(TypeScript)),
        (
            "typescript-groups",
            "TypeScript, 100 groups",
            add,
            BenchConfig { groups: 100, ..plain(TypeScript) },
        ),
        ("go", "Go", add, plain(Go)),
        ("python", "Python", add, plain(Python)),
        ("rust", "Rust", add, plain(Rust)),
        ("rust-keyed", "Rust, idempotency keys", add, keyed(Rust)),
    ];
    plans(Section::Typed, &[Restate], rows)
}

/// Measures the cost of instance rewinding. A single caller is the worst case, because each command has its
/// own entry.
fn rewinding(base: &BenchConfig) -> Vec<Plan> {
    const NO_SCAN: &str = "limits.plugin_page_scan=false";
    const NO_REWIND: &str = "limits.plugin_rewind=false";
    let with = |language, setting| {
        template(base, Setup { template: Some(language), setting: Some(setting), ..Setup::default() })
    };
    let add = Load::new(Put, Callers(1));
    let rows = [
        ("typescript-no-scan", "TypeScript, without the page scan", add, with(TypeScript, NO_SCAN)),
        ("python-no-scan", "Python, without the page scan", add, with(Python, NO_SCAN)),
        ("typescript-no-rewind", "TypeScript, without rewinding", add, with(TypeScript, NO_REWIND)),
    ];
    plans(Section::Rewinding, &[Quorate], rows)
}

fn basic(base: &BenchConfig) -> Vec<Plan> {
    let rows = [
        ("put-1", "Put, 1 caller", Put, Callers(1)),
        ("put-64", "Put, 64 callers", Put, Callers(64)),
        ("put-256", "Put, 256 callers", Put, Callers(256)),
        ("read-linearizable", "Linearizable read, 256 callers", Linearizable, Callers(256)),
        ("read-local", "Local read, 256 callers", Local, Callers(256)),
    ];
    let rows = rows
        .map(|(name, title, operation, arrival)| (name, title, Load::new(operation, arrival), base.clone()));
    plans(Section::Basic, &[Etcd, Sofajraft, Dragonboat], rows)
}

fn random_keys(base: &BenchConfig, protocol: Protocol, keys: usize, setup: Setup) -> BenchConfig {
    BenchConfig { protocol, setup: Setup { random_keys: Some(keys), ..setup }, ..base.clone() }
}

fn distant(base: &BenchConfig) -> Vec<Plan> {
    let setup = Setup { round_trip: Some(ROUND_TRIP), ..Setup::default() };
    let config = random_keys(base, Unary, WRITTEN_KEYS, setup);
    let rows = [
        ("wan-50", "50 writes per second", Load::new(Put, Poisson(50)), config.clone()),
        ("wan-1000", "1,000 writes per second", Load::new(Put, Poisson(1_000)), config),
    ];
    plans(Section::Distant, &[Etcd], rows)
}

fn demanding(base: &BenchConfig) -> Vec<Plan> {
    let preloaded =
        |protocol| random_keys(base, protocol, PRELOADED_KEYS, Setup { preload: true, ..Setup::default() });
    let empty = |setup| random_keys(base, Protocol::Quorate, WRITTEN_KEYS, setup);
    let (mixed, puts) =
        (|percent| Load::new(Mixed(percent), Callers(256)), |callers| Load::new(Put, Callers(callers)));
    let etcd = [
        ("unary", "50% reads, one gRPC call each", mixed(50), preloaded(Unary)),
        ("http", "50% reads, one HTTP request each", mixed(50), preloaded(Http)),
        ("reads", "95% reads, batching client", mixed(95), preloaded(Protocol::Quorate)),
    ];
    let clients = BenchConfig { connections: 16, ..empty(Setup::default()) };
    let groups = |groups| BenchConfig { groups, ..empty(Setup::default()) };
    let dragonboat = [
        ("groups-100", "Writes to 100 groups", puts(1_000), groups(100)),
        ("groups-1000", "Writes to 1,000 groups", puts(1_000), groups(1_000)),
    ];
    let sharded = empty(Setup { ranges: Some(RANGES), ..Setup::default() });
    let sharded = BenchConfig { value_bytes: RANGES_VALUE_BYTES, ..sharded };
    let ranges = ("ranges", "90% writes to 24 ranges", Load::new(Mixed(10), Callers(1_000)), sharded);
    [
        plans(Section::Demanding, &[Etcd], etcd),
        plans(Section::Demanding, &[Sofajraft], [("clients", "Writes from 16 clients", puts(64), clients)]),
        plans(Section::Demanding, &[Dragonboat], dragonboat),
        plans(Section::Demanding, &[Rheakv], [ranges]),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_with_the_same_setup_share_a_cluster() {
        let plans = all(&BenchConfig::default());
        let names = |plans: &[Plan]| plans.iter().map(|plan| &*plan.name).collect::<Vec<_>>().join(",");
        let shared = plans.chunk_by(Plan::shares_cluster_with).filter(|plans| plans.len() > 1);
        assert!(shared.map(names).eq([
            "wan-50,wan-1000",
            "typescript,typescript-1,typescript-query",
            "put-1,put-64,put-256,read-linearizable,read-local",
            "unary,http,reads",
            "typescript-transact-1,typescript-transact,typescript-page,typescript-page-mapped",
            "rust-transact-1,rust-transact,rust-page,rust-page-mapped",
        ]));
    }

    #[test]
    fn compared_systems_run_the_same_operations_as_quorate() {
        let is_key_value = |plan: &&Plan| ![Section::Typed, Section::Transactions].contains(&plan.section);
        for plan in all(&BenchConfig::default()).iter().filter(is_key_value) {
            let is_same =
                |peer: &System| peer.supports(plan.load) && peer.nearest_supported(plan.load) == plan.load;
            assert!(plan.peers.iter().all(is_same), "{}", plan.name);
        }
    }
}
