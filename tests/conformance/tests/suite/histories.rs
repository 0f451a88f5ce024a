//! Runs random histories (sequences of actions on three replicas of one log) on real components. The replicas
//! restart, lose commits, are evicted, install snapshots, take foreground and background checkpoints, and
//! receive queries and lifecycle callbacks. They must agree on all outcomes, fuel and state. One replica of a
//! store machine always creates new plugin instances, instead of resetting (rewinding) used ones.

use crate::components::{component, config, engine, load, subject};
use bytes::Bytes;
use quorate_guests::Guest;
use quorate_machine::{Engine, EngineConfig};
use quorate_replica::{
    CheckpointResult,
    ports::{GroupLimits, Outcome},
};
use quorate_replica_testing::{Random, fuzz::Fuzz};
use quorate_script::PluginUnderTest;
use std::collections::BTreeMap;

/// The number of seeds, and of log entries per seed, for compiled languages. `INTERPRETED_RUNS` has those for
/// the other languages.
const COMPILED_RUNS: (u64, u64) = (6, 120);
const INTERPRETED_RUNS: (u64, u64) = (1, 40);
const SEEDS: u64 = 4;
const ENTRIES: u64 = 120;

/// An `apply` body that stores each command under its first two bytes. After the write, it traps if the
/// command starts with `!`, and rejects it if it starts with `-`.
const STORE_APPLY: &str = "
    (if (i32.and (i32.gt_u (local.get $len) (i32.const 0))
                 (i32.eq (i32.load8_u (local.get $ptr)) (i32.const 33)))
        (then (call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len)) unreachable))
    (call $put (local.get $ptr) (i32.const 2) (local.get $ptr) (local.get $len))
    (if (i32.eq (i32.load8_u (local.get $ptr)) (i32.const 45))
        (then (return (call $err (local.get $ptr) (local.get $len)))))
    (call $ok_u64 (i64.extend_i32_u (call $realloc (i32.const 0) (i32.const 0) (i32.const 1)
        (i32.mul (i32.const 4) (local.get $len)))))";

/// A `query` body that replies with the allocator's next address, which reveals what else has run on the
/// instance.
const STORE_QUERY: &str = "(call $ok_u64 (i64.extend_i32_u (call $realloc (i32.const 0) (i32.const 0) (i32.const 1) (local.get $len))))";

fn balance_command(random: &mut Random) -> Bytes {
    match random.below(16) {
        0 => "trap".into(),
        1 => "subtract 1000000".into(),
        2 => "where".into(),
        3 => "draw".into(),
        4 => format!("note-leader {}", random.below(90)).into(),
        5 => "x".repeat(random.below_usize(3_000)).into(),
        6 => "dance".into(),
        7 => format!("subtract {}", random.below(5)).into(),
        _ => format!("add {}", random.below(100)).into(),
    }
}

fn balance_query(random: &mut Random) -> Bytes {
    match random.below(6) {
        0 => "leaders".into(),
        1 => "y".repeat(random.below_usize(10_000)).into(),
        2 => "add 1".into(),
        _ => "get".into(),
    }
}

fn dictionary_command(random: &mut Random) -> Bytes {
    let key = random.below(6);
    match random.below(16) {
        0 => format!("delete k{key}").into(),
        1 => format!("create k{key} {}", random.below(9)).into(),
        2 => format!("swap k{key} {}", "s".repeat(random.below_usize(2_000))).into(),
        3 => format!("delete-range k{key} k{}", key + 2).into(),
        4 | 5 => format!("expire k{key} {}", 1_000 + random.below(4_000)).into(),
        6 => "dance".into(),
        7 => format!("put {} 1", "n".repeat(random.below_usize(1_100))).into(),
        8 => format!("cas k{key} 1 2").into(),
        _ => format!("put k{key} {}", random.below(9)).into(),
    }
}

fn dictionary_query(random: &mut Random) -> Bytes {
    match random.below(4) {
        0 => "scan k".into(),
        1 => format!("nonsense {}", "z".repeat(random.below_usize(5_000))).into(),
        _ => format!("get k{}", random.below(6)).into(),
    }
}

fn faulty_command(random: &mut Random) -> Bytes {
    let fault = match random.below(10) {
        0 => "trap".into(),
        1 => "spin".into(),
        2 => "panic all is lost".into(),
        3 => "reject no".into(),
        4 => format!("huge-reply {}", random.below(20_000)),
        5 => "log 3".into(),
        _ => format!("allocate {}", random.below(2_500_000)),
    };
    match random.below(12) {
        0 => format!("on-save {}", ["log 1", "log 1", "reject no", "trap", "spin"][random.below_usize(5)])
            .into(),
        1 => format!("on-timer {fault}").into(),
        2 | 3 => format!("set-timer {} {}", random.below(4), random.below(200)).into(),
        4 => format!("cancel-timer {}", random.below(4)).into(),
        5 => format!("set {}", "t".repeat(random.below_usize(6_000))).into(),
        6 => format!("note {}", "n".repeat(random.below_usize(300))).into(),
        7 => format!("on-leader-start {fault}").into(),
        8 => "random".into(),
        _ => format!("set-and text{} {fault}", random.below(9)).into(),
    }
}

fn faulty_query(random: &mut Random) -> Bytes {
    match random.below(6) {
        0 => "trap".into(),
        1 => "spin".into(),
        2 => "recurse".into(),
        _ => harmless_faulty_query(random),
    }
}

fn harmless_faulty_query(random: &mut Random) -> Bytes {
    match random.below(4) {
        0 => format!("allocate {}", random.below(20_000)).into(),
        1 => format!("log {}", random.below(9)).into(),
        2 => "noted".into(),
        _ => "get".into(),
    }
}

fn store_command(random: &mut Random) -> Bytes {
    let prefix = ["!", "-", "+", "+", "+", "+"][random.below_usize(6)];
    // Some values exceed the value size limit or the memory limit.
    let max_length = [9_000, 60_000][random.below_usize(2)];
    format!("{prefix}{} {}", random.below(9), "v".repeat(random.below_usize(max_length))).into()
}

fn store_query(random: &mut Random) -> Bytes {
    "q".repeat(random.below_usize(4_000)).into()
}

fn to_bytes(queries: &[&'static str]) -> Vec<Bytes> {
    queries.iter().copied().map(Bytes::from).collect()
}

fn engine_without_rewinding() -> Engine {
    Engine::new(&EngineConfig { rewind_instances: false, ..config() }).unwrap()
}

fn balance_fuzz(subject: PluginUnderTest, entries: u64) -> Fuzz {
    Fuzz {
        plugin: subject.plugin,
        variant: None,
        digest: subject.digest,
        limits: subject.limits,
        entries,
        command: balance_command,
        query: balance_query,
        harmless_query: balance_query,
        final_queries: to_bytes(&["get", "leaders"]),
    }
}

fn dictionary_fuzz(subject: PluginUnderTest, entries: u64) -> Fuzz {
    let final_queries = to_bytes(&["scan k", "scan n"]);
    Fuzz {
        command: dictionary_command,
        query: dictionary_query,
        harmless_query: dictionary_query,
        final_queries,
        ..balance_fuzz(subject, entries)
    }
}

/// The `faulty` plugin with tight fuel and memory limits, so that whether a command succeeds depends on
/// everything that ran before it.
fn faulty_fuzz() -> Fuzz {
    let limits = GroupLimits {
        fuel_per_command: 2_000_000,
        fuel_per_query: 2_000_000,
        fuel_per_callback: 2_000_000,
        fuel_per_snapshot: 20_000_000,
        memory_bytes_max: 4 << 20,
        reply_bytes_max: 10_000,
        timer_delay_ms_min: 10,
        ..GroupLimits::default()
    };
    let subject = PluginUnderTest { limits, ..component("faulty.wasm") };
    let final_queries = to_bytes(&["get", "noted"]);
    Fuzz {
        command: faulty_command,
        query: faulty_query,
        harmless_query: harmless_faulty_query,
        final_queries,
        ..balance_fuzz(subject, ENTRIES)
    }
}

/// A store machine with a tight memory limit.
fn store_fuzz() -> Fuzz {
    let component = Guest::store().lifecycle("").apply(STORE_APPLY).query(STORE_QUERY).bytes();
    let plugin = engine().compile(&component).unwrap();
    let limits = GroupLimits { memory_bytes_max: 2 << 16, value_bytes_max: 40_000, ..GroupLimits::default() };
    let subject = PluginUnderTest { digest: plugin.digest(), plugin, limits };
    let (query, harmless_query) =
        (store_query as fn(&mut Random) -> Bytes, store_query as fn(&mut Random) -> Bytes);
    Fuzz {
        variant: Some(engine_without_rewinding().compile(&component).unwrap()),
        command: store_command,
        query,
        harmless_query,
        final_queries: to_bytes(&[""]),
        ..balance_fuzz(subject, ENTRIES)
    }
}

/// Runs one history for each seed, and counts how often each action and kind of outcome occurred.
#[track_caller]
fn run(label: &str, fuzz: &Fuzz, seeds: u64) -> BTreeMap<String, u64> {
    let (mut coverage, reused_before) = (BTreeMap::new(), engine().instance_stats().reused);
    for seed in 0..seeds {
        let report = fuzz.run(seed).unwrap_or_else(|error| panic!("{label}, seed {seed}: {error}"));
        for (action, count) in report.actions {
            *coverage.entry(action.to_owned()).or_default() += count;
        }
        for result in report.results.values() {
            let checkpoint = result.checkpoint.as_ref().map(|checkpoint| match checkpoint {
                CheckpointResult::Taken(_) => "checkpoint taken",
                CheckpointResult::InProgress { .. } => "checkpoint in progress",
                CheckpointResult::Failed(_) => "checkpoint failed",
            });
            let calls = result.commands.iter().map(|call| match &call.outcome {
                Outcome::Reply(_) => "reply".to_owned(),
                Outcome::Rejection(_) => "rejection".to_owned(),
                Outcome::Trapped(trap) => trap.kind.to_string(),
                Outcome::Range(refusal) => refusal.to_string(),
                Outcome::Frozen => "frozen".to_owned(),
                Outcome::Message(receipt) => format!("{receipt:?}"),
                Outcome::Retention(answer) => format!("{answer:?}"),
                Outcome::Full => "full".to_owned(),
                Outcome::Session(answer) => format!("of a session: {answer:?}"),
            });
            for label in checkpoint.map(str::to_owned).into_iter().chain(calls) {
                *coverage.entry(label).or_default() += 1;
            }
        }
    }
    let has_rewound = engine().instance_stats().reused > reused_before;
    assert!(has_rewound || fuzz.variant.is_none(), "{label}: no instance was rewound");
    coverage
}

#[track_caller]
fn assert_covered(coverage: &BTreeMap<String, u64>, expected: &[&str]) {
    let missing: Vec<_> = expected.iter().filter(|label| !coverage.contains_key(**label)).collect();
    assert!(missing.is_empty(), "{missing:?} did not occur in {coverage:?}");
}

/// The actions that histories perform on both store machines and memory machines.
const ACTIONS: [&str; 7] =
    ["apply", "call back", "evict", "install a snapshot", "lose commits", "query", "restart"];

pub(crate) fn assert_replicas_agree(language: &str, name: &str) {
    let Some(subject) = subject(language, name) else { return };
    let (seeds, entries) = if matches!(language, "rust" | "c") { COMPILED_RUNS } else { INTERPRETED_RUNS };
    let fuzz = if name == "dictionary" {
        let variant = Some(load(&engine_without_rewinding(), &format!("{language}-{name}")).plugin);
        Fuzz { variant, ..dictionary_fuzz(subject, entries) }
    } else {
        balance_fuzz(subject, entries)
    };
    let coverage = run(&format!("{language}-{name}"), &fuzz, seeds);
    assert_covered(&coverage, &["reply", "rejection", "restart", "query"]);
}

#[test]
fn faulty_memory_machine_replicas_agree_after_random_action_sequences() {
    let coverage = run("faulty", &faulty_fuzz(), SEEDS);
    assert_covered(&coverage, &ACTIONS);
    assert_covered(
        &coverage,
        &["checkpoint failed", "checkpoint in progress", "checkpoint taken", "prepare a checkpoint"],
    );
    assert_covered(
        &coverage,
        &["limit exceeded", "out of fuel", "out of memory", "reply", "rejection", "trap"],
    );
}

#[test]
fn faulty_store_machine_replicas_agree_after_random_action_sequences() {
    let coverage = run("cells", &store_fuzz(), SEEDS);
    assert_covered(&coverage, &ACTIONS);
    assert_covered(
        &coverage,
        &["limit exceeded", "out of memory", "reply", "rejection", "take a snapshot", "trap"],
    );
}

/// Checks that the random histories can detect divergence, by deliberately running some queries on the plugin
/// instance that applies commands.
#[test]
fn divergence_is_detected_when_queries_run_on_instance_that_applies_commands() {
    let rust = |name| subject("rust", name).expect("Rust is never skipped");
    let all = [
        ("faulty", faulty_fuzz()),
        ("cells", store_fuzz()),
        ("balance", balance_fuzz(rust("balance"), ENTRIES)),
        ("dictionary", dictionary_fuzz(rust("dictionary"), ENTRIES)),
    ];
    for (label, fuzz) in all {
        for seed in 0..SEEDS {
            let divergence = fuzz.run_with_misplaced_queries(seed).err();
            let divergence =
                divergence.unwrap_or_else(|| panic!("{label}, seed {seed}: no divergence was detected"));
            assert!(
                divergence.contains("diverged at entry") || divergence.contains("gave different outcomes"),
                "{label}: {divergence}"
            );
        }
    }
}
