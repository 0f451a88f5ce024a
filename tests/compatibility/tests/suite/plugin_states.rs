//! The stored states of the `naming` and `config` plugins.
//!
//! The released plugin writes a state by running the first case of a script in `released/`. The second case then runs
//! on that state twice: with the released plugin, and with the plugin built from today's source. Today's plugin must
//! give exactly the same replies and events. Fields with default values are omitted from replies, so an additional
//! field may mean a misread state.

use crate::data::{Release, archive};
use quorate_end_to_end::component;
use quorate_machine::{CodeCacheConfig, Engine, EngineConfig};
use quorate_replica::{
    EntryBody,
    in_memory::InMemoryReplica,
    ports::{Call, GroupLimits, Outcome},
};
use quorate_script::{Case, INITIAL_TIME_MS, Script, Step};
use std::{env, fs, path::Path};

/// The reply of a call, followed by its events.
fn observed(step: &Step, call: &Call) -> String {
    // A timer may reject, and is then retried.
    assert!(
        matches!(
            (step, &call.outcome),
            (_, Outcome::Reply(_)) | (Step::AdvanceTime(_), Outcome::Rejection(_))
        ),
        "{step:?}: {:?}",
        call.outcome
    );
    format!("{:?} {:?}", call.outcome, call.events)
}

/// Runs the steps of a case and returns the result of each.
fn run(replica: &mut InMemoryReplica, time_ms: &mut u64, case: &Case) -> Vec<Vec<String>> {
    let mut results = Vec::new();
    for (step, _) in &case.steps {
        let calls = match step {
            Step::Apply(commands) => {
                *time_ms += 1;
                replica.append(EntryBody::commands(*time_ms, commands.clone())).map(|result| result.commands)
            }
            Step::AdvanceTime(milliseconds) => {
                *time_ms += milliseconds;
                replica.append(EntryBody::Timers { time_ms: *time_ms }).map(|result| result.commands)
            }
            Step::Query(request) => replica.query(request).map(|call| vec![call]),
            other => panic!("{other:?} is not supported here"),
        };
        results.push(calls.expect("the host works").iter().map(|call| observed(step, call)).collect());
    }
    results
}

/// Returns what today's plugin `name` replied to the second case of the script `released/FILE`.
pub(crate) fn assert_reads_state(released: &Path, name: &str, file: &str) -> String {
    let script = Script::parse(&archive::read_text(file)).expect("a script");
    let [write, read] = &script.cases[..] else { panic!("{file} must have two cases") };
    let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
    let config = EngineConfig { instances_max: 16, code_cache, ..EngineConfig::default() };
    let engine = Engine::new(&config).expect("an engine");
    let compile =
        |path: &Path| engine.compile(&fs::read(path).expect("a built plugin")).expect("it compiles");
    let released = compile(released);

    let [released_result, current_result] = [released.clone(), compile(&component(name))].map(|reader| {
        let opened =
            InMemoryReplica::open(released.clone(), released.checked().digest, GroupLimits::default());
        let (mut replica, mut time_ms) = (opened.expect("a replica"), INITIAL_TIME_MS);
        let written = run(&mut replica, &mut time_ms, write).concat().concat();
        assert!(!written.contains("refused"), "the script does not write its whole state: {written}");
        replica.start.plugin = reader;
        replica.reopen().expect("the replica opens with the other plugin");
        run(&mut replica, &mut time_ms, read)
    });
    for (((step, _), released_result), current_result) in
        read.steps.iter().zip(&released_result).zip(&current_result)
    {
        assert_eq!(current_result, released_result, "today (left) and released (right) differ at {step:?}");
    }
    current_result.concat().concat()
}

fn assert_reads_nacos_state(name: &str) {
    for release in Release::ALL.into_iter().filter(|release| *release >= Release::V0_2) {
        let released = archive::unpack(release);
        assert_reads_state(
            &released.path().join(format!("plugins/{name}.wasm")),
            name,
            &format!("{name}.toml"),
        );
    }
}

#[test]
fn naming_plugin_reads_state_written_by_its_released_versions() {
    assert_reads_nacos_state("naming");
}

#[test]
fn config_plugin_reads_state_written_by_its_released_versions() {
    assert_reads_nacos_state("config");
}
