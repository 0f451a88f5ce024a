//! A rewound instance of each language's plugin has the memory, globals and tables of a new one.

use crate::{
    components::{config, load, unless_skipped},
    typed::probe::request,
};
use bytes::Bytes;
use quorate_machine::{Engine, EngineConfig};
use quorate_replica::ports::Outcome;
use quorate_script::{ScriptReplica, PluginUnderTest};
use serde_json::json;

/// Enough entries, with a query after each, for the saved pages to be trimmed once.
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

fn leaves_nothing(language: &str, name: &str) {
    if unless_skipped(language, name).is_none() {
        return;
    }
    let run_with = |config: EngineConfig| {
        let engine = Engine::new(&config).unwrap();
        (run(&load(&engine, name), name.starts_with("probe")), engine.instance_stats())
    };
    let (expected, without) = run_with(EngineConfig { rewind_instances: false, ..config() });
    assert_eq!(without.reused, 0);
    for scans_pages in [true, false] {
        let (found, with) = run_with(EngineConfig { use_page_scan: scans_pages, verify_rewinds: true, ..config() });
        assert_eq!(found, expected);
        assert_eq!((with.created, with.reused), (1, without.created - 1));
    }
}

#[test]
fn rust() {
    leaves_nothing("rust", "probe-rust");
}

#[test]
fn c() {
    leaves_nothing("c", "c-dictionary");
}

#[test]
fn typescript() {
    leaves_nothing("js", "probe-typescript");
}

#[test]
fn python() {
    leaves_nothing("python", "probe-python");
}

#[test]
fn go() {
    leaves_nothing("go", "probe-go");
}
