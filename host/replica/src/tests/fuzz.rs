//! Checks that replicas agree on random histories. The native test plugin simulates how an instance's earlier
//! allocations affect fuel and memory, which keeps these tests fast.

use super::harness::{FUEL, KINDS, MEMORY_BYTES, limits, trap_kind};
use crate::{
    CheckpointResult,
    testing::{
        NativePlugin, Random,
        fuzz::{Fuzz, FuzzReport},
    },
};
use bytes::Bytes;
use quorate_types::{MachineKind, PluginDigest};
use std::{collections::BTreeMap, sync::Arc};

const ENTRIES: u64 = 150;
const SEEDS: u64 = 20;

fn command(random: &mut Random) -> Bytes {
    let name = random.below(5);
    let text = match random.below(24) {
        0 => "trap".into(),
        1 => "reject".into(),
        2 => format!("remove n{name}"),
        3 => "clear".into(),
        // Close to the fuel budget, so whether the command fits depends on the instance's earlier
        // allocations.
        4 | 5 => format!("burn {}", FUEL - 200 + random.below(100)),
        6 | 7 => format!("take {}", random.below(MEMORY_BYTES / 2)),
        8 => format!("reply {}", random.below(130)),
        9 => format!("emit topic {}", random.below(130)),
        10 => format!("add {} 1", "n".repeat(random.below_usize(70))),
        11 => ["break-save", "break-load", "mend", "mend"][random.below_usize(4)].into(),
        12 => "time".into(),
        13..=15 => format!("timer {} {}", random.below(12), random.below(300)),
        16 => format!("cancel {}", random.below(12)),
        _ => format!("add n{name} {}", random.below(100)),
    };
    text.into()
}

fn query(random: &mut Random) -> Bytes {
    match random.below(8) {
        0 => "trap".into(),
        1 => format!("burn {}", FUEL - 100).into(),
        _ => harmless_query(random),
    }
}

fn harmless_query(random: &mut Random) -> Bytes {
    match random.below(6) {
        0 => format!("take {}", random.below(MEMORY_BYTES)).into(),
        1 => "sum".into(),
        _ => format!("get n{}", random.below(5)).into(),
    }
}

fn fuzz(kind: MachineKind) -> Fuzz {
    let names = ["n0", "n1", "n2", "n3", "n4", "replied", "emitted", "rejected", "trapped"];
    Fuzz {
        plugin: Arc::new(NativePlugin::new(kind)),
        variant: None,
        digest: PluginDigest::of(b"native"),
        limits: limits(),
        entries: ENTRIES,
        command,
        query,
        harmless_query,
        final_queries: names.iter().map(|name| format!("get {name}").into()).collect(),
    }
}

/// Runs every seed, and returns the reports. Panics at the first difference between replicas.
fn reports(kind: MachineKind) -> Vec<FuzzReport> {
    let report = |seed| {
        fuzz(kind).run(seed).unwrap_or_else(|difference| panic!("{kind} machine, seed {seed}: {difference}"))
    };
    (0..SEEDS).map(report).collect()
}

#[test]
fn store_replicas_with_different_histories_agree() {
    reports(MachineKind::Store);
}

#[test]
fn fuzzer_detects_queries_wrongly_run_on_the_instance_that_applies_commands() {
    for kind in KINDS {
        for seed in 0..SEEDS {
            let result = fuzz(kind).run_with_misplaced_queries(seed);
            assert!(result.is_err(), "{kind} machine, seed {seed}");
        }
    }
}

#[test]
fn memory_machine_replicas_agree_and_fuzzing_covers_every_outcome() {
    let mut seen = BTreeMap::new();
    for report in reports(MachineKind::Memory) {
        for result in report.results.values() {
            match &result.checkpoint {
                Some(CheckpointResult::Taken(_)) => {
                    *seen.entry("checkpoint taken".to_owned()).or_insert(0) += 1;
                }
                Some(CheckpointResult::Failed(failure)) => {
                    let label = if failure.to_string().contains("trapped") { "save" } else { "load" };
                    *seen.entry(format!("{label} failed")).or_insert(0) += 1;
                }
                Some(CheckpointResult::InProgress { .. }) => {
                    *seen.entry("checkpoint in progress".to_owned()).or_insert(0) += 1;
                }
                None => {}
            }
            for call in &result.commands {
                let label = match trap_kind(call) {
                    Some(kind) => kind.to_string(),
                    None => "answered".to_owned(),
                };
                *seen.entry(label).or_insert(0) += 1;
            }
        }
    }
    let expected = [
        "answered",
        "checkpoint in progress",
        "checkpoint taken",
        "limit exceeded",
        "load failed",
        "out of fuel",
        "out of memory",
        "save failed",
        "trap",
    ];
    assert_eq!(seen.keys().map(String::as_str).collect::<Vec<_>>(), expected, "{seen:?}");
    assert!(seen.values().all(|count| *count >= 5), "{seen:?}");
}
