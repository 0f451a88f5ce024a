//! Tests that a rewound instance of each language's plugin has the same memory, globals and tables as a new
//! instance.

use crate::{
    components::{component_unless_skipped, config, load},
    typed::probe::request,
};
use bytes::Bytes;
use quorate_machine::{Engine, EngineConfig};
use quorate_replica::ports::Outcome;
use quorate_script::{PluginUnderTest, ScriptReplica};
use serde_json::json;

/// Enough entries, with a query after each, for the engine to trim the memory pages that it has saved for
/// rewinding once.
const ENTRIES: u64 = 10;

/// Applies entries of varying sizes with a query after each, and returns the reply and fuel of every call.
fn run(subject: &PluginUnderTest, is_typed: bool) -> Vec<(Bytes, u64)> {
    let mut replica =
        ScriptReplica::new(subject.plugin.clone(), subject.digest, subject.limits.clone()).unwrap();
    let mut calls = Vec::new();
    for entry in 0..ENTRIES {
        let (command, query) = if is_typed {
            (
                request("add", &json!({"name": "tea", "amount": entry + 1})),
                request("list", &json!({"route": "tea"})),
            )
        } else {
            (format!("put k{entry} v").into(), format!("get k{entry}").into())
        };
        calls.extend(replica.apply_entry((0..=entry % 4).map(|_| command.clone()).collect()).unwrap());
        calls.push(replica.query(&query).unwrap());
    }
    let replies = calls.into_iter().map(|call| match call.outcome {
        Outcome::Reply(reply) => (reply, call.fuel),
        other => panic!("{other:?}"),
    });
    replies.collect()
}

fn assert_rewind_is_clean(language: &str, name: &str) {
    if component_unless_skipped(language, name).is_none() {
        return;
    }
    let run_with = |config: EngineConfig| {
        let engine = Engine::new(&config).unwrap();
        (run(&load(&engine, name), name.starts_with("probe")), engine.instance_stats())
    };
    let (expected, baseline_stats) = run_with(EngineConfig { rewind_instances: false, ..config() });
    assert_eq!(baseline_stats.reused, 0);
    for use_page_scan in [true, false] {
        let (found, rewind_stats) =
            run_with(EngineConfig { use_page_scan, verify_rewinds: true, ..config() });
        assert_eq!(found, expected);
        assert_eq!((rewind_stats.created, rewind_stats.reused), (1, baseline_stats.created - 1));
    }
}

#[test]
fn rewound_rust_instance_matches_new_instance() {
    assert_rewind_is_clean("rust", "probe-rust");
}

#[test]
fn rewound_c_instance_matches_new_instance() {
    assert_rewind_is_clean("c", "c-dictionary");
}

#[test]
fn rewound_typescript_instance_matches_new_instance() {
    assert_rewind_is_clean("js", "probe-typescript");
}

#[test]
fn rewound_python_instance_matches_new_instance() {
    assert_rewind_is_clean("python", "probe-python");
}

#[test]
fn rewound_go_instance_matches_new_instance() {
    assert_rewind_is_clean("go", "probe-go");
}
