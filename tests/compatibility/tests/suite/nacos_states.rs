//! The stored states of the `naming` and `config` plugins.
//!
//! The released plugin writes a state by running the first case of `released/NAME.toml`. The second case then runs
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
use quorate_script::{Case, Script, Step, TIME_MS};
use std::{env, fs, path::Path};

/// The reply of a call, followed by its events.
fn observed(step: &Step, call: &Call) -> String {
    let Outcome::Reply(reply) = &call.outcome else { panic!("{step:?}: {:?}", call.outcome) };
    format!("{reply:?} {:?}", call.events)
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
            Step::Pass(milliseconds) => {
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

fn assert_reads_released_state(name: &str) {
    let script = Script::parse(&archive::text(&format!("{name}.toml"))).expect("a script");
    let [write, read] = &script.cases[..] else { panic!("{name}.toml must have two cases") };
    let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
    let config = EngineConfig { instances_max: 16, code_cache, ..EngineConfig::default() };
    let engine = Engine::new(&config).expect("an engine");
    let compile =
        |path: &Path| engine.compile(&fs::read(path).expect("a built plugin")).expect("it compiles");
    let released = compile(&archive::unpack(Release::V0_2).path().join(format!("plugins/{name}.wasm")));

    let [then, now] = [released.clone(), compile(&component(name))].map(|reader| {
        let opened =
            InMemoryReplica::open(released.clone(), released.checked().digest, GroupLimits::default());
        let (mut replica, mut time_ms) = (opened.expect("a replica"), TIME_MS);
        let written = run(&mut replica, &mut time_ms, write).concat().concat();
        assert!(!written.contains("refused"), "the script does not write its whole state: {written}");
        replica.start.plugin = reader;
        replica.reopen().expect("the replica opens with the other plugin");
        run(&mut replica, &mut time_ms, read)
    });
    for (((step, _), then), now) in read.steps.iter().zip(then).zip(now) {
        assert_eq!(now, then, "today (left) and released (right) differ at {step:?}");
    }
}

#[test]
fn naming_reads_the_state_of_the_released_plugin() {
    assert_reads_released_state("naming");
}

#[test]
fn config_reads_the_state_of_the_released_plugin() {
    assert_reads_released_state("config");
}
