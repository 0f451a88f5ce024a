//! Tests of the stacks and profiles of local runs.

use super::kit::{Guest, MapView, apply, expect_trap, group, position_at, small_config};
use crate::{Diagnostics, Engine, EngineConfig, Labels, Profile, Profiled};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, GroupLimits, Instance, Outcome, Plugin},
};
use quorate_types::ExecutionVersion;

/// A command is the name of its method, and the first byte of a key is its table.
const LABELS: Labels = Labels {
    method: |request| Some(String::from_utf8_lossy(request).into_owned()),
    scheduled_request: |_, _, _| None,
    table: |key| key.first().map(|table| char::from(*table).to_string()),
};

fn start(
    guest: &Guest,
    diagnostics: Option<&Diagnostics>,
    version: ExecutionVersion,
    fuel: u64,
) -> Box<dyn Instance> {
    let engine =
        Engine::new(&EngineConfig { diagnostics: diagnostics.cloned(), ..small_config() }).expect("starts");
    let limits = GroupLimits { fuel_per_command: fuel, ..GroupLimits::default() };
    engine.load(&guest.bytes(), version).expect("compiles").start(&group(), &limits).expect("starts")
}

/// Returns a function that counts down from its parameter, and runs `body` each time.
fn repeating(name: &str, body: &str) -> String {
    format!(
        "(func ${name} (param $left i32) (loop $again {body}
            (br_if $again (local.tee $left (i32.sub (local.get $left) (i32.const 1))))))"
    )
}

/// Returns a guest that runs `rounds` times a loop of `3 * iterations` and one of `iterations`.
fn two_loops(body: &str, rounds: u32, iterations: u32) -> Guest {
    let both = format!("(call $heavy (i32.const {})) (call $light (i32.const {iterations}))", 3 * iterations);
    let functions = [repeating("heavy", body), repeating("light", body), repeating("both", &both)].concat();
    Guest::store()
        .module(&format!("(func $leaf (result i32) (i32.const 1)) {functions}"))
        .apply(&format!("(call $both (i32.const {rounds})) unreachable"))
}

fn fuel_in(profile: &Profile, function: &str) -> u64 {
    let stacks =
        profile.stacks.iter().filter(|(stack, _)| stack.iter().any(|frame| &*frame.function == function));
    stacks.map(|(_, fuel)| fuel).sum()
}

#[test]
fn trap_shows_its_stack_method_and_table_operations() {
    let functions = r#"(data (i32.const 0) "t1")
        (func $spin (loop $again (br $again)))
        (func $outer (call $put (i32.const 0) (i32.const 2) (i32.const 0) (i32.const 2))
            (call $get (i32.const 0) (i32.const 2) (i32.const 64)) (call $spin))"#;
    let guest = Guest::store().module(functions).apply("(call $outer) unreachable");
    for version in ExecutionVersion::ALL {
        let mut instance =
            start(&guest, Some(&Diagnostics::new(LABELS, Profiled::Nothing)), version, 100_000);
        let store = Overlay::new(MapView::from_pairs(&[]), &GroupLimits::default());
        let (call, _) = instance.apply(position_at(10), &Bytes::from("wait"), store).expect("no fault");
        let lines: Vec<_> = expect_trap(&call).1.lines().skip(1).map(str::trim).collect();
        let table = "table t: 1 read, 4 bytes read, 1 write, 4 bytes written";
        assert_eq!(
            (&lines[..2], &lines[lines.len() - 2..]),
            (&["at spin", "at outer"][..], &["in method wait", table][..])
        );
    }
}

#[test]
fn two_loops_show_their_ratio_of_three_to_one() {
    for body in ["", "(drop (call $leaf))", "(drop (call $random))"] {
        for (rounds, iterations) in [(1, 20_000), (1_000, 50)] {
            let diagnostics = Diagnostics::new(LABELS, Profiled::Everything);
            let guest = two_loops(body, rounds, iterations);
            let call =
                apply(start(&guest, Some(&diagnostics), ExecutionVersion::LATEST, 1 << 30).as_mut(), b"run");
            let profile = diagnostics.take_profiles().remove(0);
            assert_eq!(fuel_in(&profile, "method run"), call.fuel_used());
            let percent = 100 * fuel_in(&profile, "heavy") / fuel_in(&profile, "light");
            assert!((270..=330).contains(&percent), "{percent}% for {rounds} rounds of {body:?}");
        }
    }
}

#[test]
fn diagnostics_change_neither_outcomes_nor_fuel() {
    let working = Guest::store()
        .module(&repeating("work", "(drop (call $random))"))
        .apply("(call $work (i32.const 100)) (call $ok_u64 (call $random))");
    let summary = |call: Call| match &call.outcome {
        Outcome::Trapped(trap) => (Err(trap.kind), call.fuel_used()),
        _ => (Ok(call.outcome.clone()), call.fuel_used()),
    };
    for version in ExecutionVersion::ALL {
        let run =
            |diagnostics, fuel| summary(apply(start(&working, diagnostics, version, fuel).as_mut(), b"run"));
        let (diagnostics, (_, needed)) = (Diagnostics::new(LABELS, Profiled::Everything), run(None, 1 << 30));
        for fuel in [needed / 2, needed, needed + 1] {
            assert_eq!(run(Some(&diagnostics), fuel), run(None, fuel), "with {fuel} of {needed}");
        }
    }
}

#[test]
fn replay_profiles_each_command_from_the_first_index_once() {
    let diagnostics = Diagnostics::new(LABELS, Profiled::Replay { first_index: 11 });
    // The second instance is rebuilt, and then goes on.
    for commands in [&["early", "late"][..], &["early", "late", "last"]] {
        let mut instance = start(&Guest::store(), Some(&diagnostics), ExecutionVersion::LATEST, 100_000);
        for (index, command) in (10..).zip(commands) {
            instance.apply(position_at(index), &Bytes::from(*command), Overlay::empty()).expect("no fault");
        }
    }
    let calls = diagnostics.take_profiles().remove(0).calls;
    assert_eq!(Vec::from_iter(calls), [("method last".to_owned(), 1), ("method late".to_owned(), 1)]);
}
