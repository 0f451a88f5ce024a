//! The program in `programs/`, as each guest SDK builds it.

use crate::{
    record::Results,
    subject::{Subject, short_hash},
};
use lzma_rust2::LzmaReader;
use quorate_replica::ports::GroupLimits;
use quorate_types::ExecutionVersion;
use std::{
    env,
    fs::{self, File},
    io::{BufReader, Read},
    path::{Path, PathBuf},
};

const COMMANDS: [&str; 8] = [
    "work 0",
    "work 2000",
    "recurse 50",
    "recurse-host 50",
    "allocate 3000000",
    "allocate 300000000",
    "trap 0",
    "unknown 0",
];

fn committed_component(language: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("components/{language}.wasm.lzma"));
    let mut component = Vec::new();
    let packed = BufReader::new(File::open(path).unwrap());
    LzmaReader::new_mem_limit(packed, u32::MAX, None).unwrap().read_to_end(&mut component).unwrap();
    component
}

fn check_committed_component(language: &str) {
    run(&committed_component(language), |results, version| results.check(language, version));
}

fn run(component: &[u8], check: impl Fn(Results, ExecutionVersion)) {
    let mut native_depth = 0;
    // Newest first, so that an engine that fails version 1 has been checked against the others.
    for version in ExecutionVersion::ALL.into_iter().rev() {
        let (subject, mut results) = (Subject::compile(component, version), Results::default());
        for command in COMMANDS {
            results.add(command, subject.measure(command.as_bytes(), &GroupLimits::default()));
        }
        let depth = |verb: &str| subject.least_trapping_depth(|depth| format!("{verb} {depth}").into_bytes());
        let (plain, with_host) = (depth("recurse"), depth("recurse-host"));
        if version.depends_on_engine() {
            // Not recorded: it varies with the engine's release, the build profile and the processor.
            native_depth = plain;
        } else {
            assert!(
                plain >= native_depth,
                "version {version} traps at depth {plain}, and version 1 at {native_depth}"
            );
            results.add("depth", format!("traps at {plain}, and with a host call at {with_host}"));
        }
        check(results, version);
    }
}

#[test]
fn rust_plugin_results_match_golden_file() {
    check_committed_component("rust");
}

#[test]
fn c_plugin_results_match_golden_file() {
    check_committed_component("c");
}

#[test]
fn go_plugin_results_match_golden_file() {
    check_committed_component("go");
}

#[test]
fn javascript_plugin_results_match_golden_file() {
    check_committed_component("js");
}

#[test]
fn python_plugin_results_match_golden_file() {
    let built = PathBuf::from(env::var_os("QUORATE_PLUGINS").expect("run `cargo xtask test`"));
    if let Ok(reason) = fs::read_to_string(built.join("python.skipped")) {
        return quorate_skip::report_skipped("the corpus in Python", &reason);
    }
    let component = fs::read(built.join("python-corpus.wasm")).unwrap();
    run(&component, |results, version| {
        results.check_local_build("python", version, &built, &short_hash(&component));
    });
}
