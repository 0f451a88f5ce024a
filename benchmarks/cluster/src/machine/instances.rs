//! Measures instantiation, recovery from a trap, compilation, and loading compiled code.

use super::{
    Subject, Subjects, component, config_with_cache,
    driver::{Driver, commands, group, single_command},
};
use crate::table::{Table, format_microseconds, microseconds};
use quorate_machine::{CodeOrigin, Engine};
use quorate_replica::ports::{GroupLimits, Outcome, Plugin};
use std::time::{Duration, Instant};

/// The number of instances created per round.
const INSTANCES: u32 = 500;
/// The number of commands since the checkpoint, which a memory machine replays after a trap.
const COMMANDS_SINCE_CHECKPOINT: usize = 1_000;

pub(super) fn measure(subjects: &Subjects, rounds: u32) -> Table {
    let mut table = Table::new("Instances and compiled code", &["what", "best"]);
    let mut row =
        |label: String, elapsed: Duration| table.row([label, format_microseconds(microseconds(elapsed))]);
    for subject in [&subjects.store, &subjects.memory] {
        let label = format!("obtain and release an instance: {} machine", subject.kind);
        row(label, best_of(rounds, || time_instantiation(subject)));
    }
    let label = "trap and the next command: store machine".to_owned();
    row(label, best_of(rounds, || time_trap_recovery(&subjects.store, 0)));
    for commands in [0, COMMANDS_SINCE_CHECKPOINT] {
        let label =
            format!("trap and the next command: memory machine, {commands} commands since its checkpoint");
        row(label, best_of(rounds, || time_trap_recovery(&subjects.memory, commands)));
    }
    for name in ["tally-store", "counter", "kv"] {
        let (compiled, loaded) = compile_and_load(&component(name), rounds.min(5));
        row(format!("{name}: check and compile"), compiled);
        row(format!("{name}: check and load compiled code"), loaded);
    }
    table
}

fn best_of(rounds: u32, measure: impl FnMut() -> Duration) -> Duration {
    std::iter::repeat_with(measure)
        .take(usize::try_from(rounds).unwrap_or(usize::MAX))
        .min()
        .unwrap_or_default()
}

fn time_instantiation(subject: &Subject) -> Duration {
    let (group, limits) = (group(), GroupLimits::default());
    let start = Instant::now();
    for _ in 0..INSTANCES {
        drop(subject.component.start(&group, &limits).expect("the instance starts"));
    }
    start.elapsed() / INSTANCES
}

/// Returns the time to apply a trapping command and the next command. For a memory machine, this includes the
/// rebuild from its checkpoint.
fn time_trap_recovery(subject: &Subject, since_checkpoint: usize) -> Duration {
    let mut driver = Driver::new(subject.component.clone());
    driver.apply(quorate_replica::EntryBody::Checkpoint { time_ms: 1_000 });
    for command in commands(since_checkpoint, 64) {
        driver.apply(single_command(command));
    }
    let start = Instant::now();
    let result = driver.apply(single_command(tally::TRAP));
    driver.apply(single_command("ready?"));
    let elapsed = start.elapsed();
    assert!(matches!(result.commands[0].outcome, Outcome::Trapped(_)), "{result:?}");
    elapsed
}

/// Returns the best times to compile a component, and to load it from the code cache.
pub(super) fn compile_and_load(bytes: &[u8], rounds: u32) -> (Duration, Duration) {
    let (mut compiled, mut loaded) = (Duration::MAX, Duration::MAX);
    for _ in 0..rounds {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let engine =
            Engine::new(&config_with_cache(&directory.path().join("code"))).expect("the engine starts");
        let time_compile = |origin| {
            let start = Instant::now();
            let plugin = engine.compile(bytes).expect("the component compiles");
            let elapsed = start.elapsed();
            assert_eq!(plugin.origin(), origin);
            elapsed
        };
        compiled = compiled.min(time_compile(CodeOrigin::Compiled));
        loaded = loaded.min(time_compile(CodeOrigin::Cached));
    }
    (compiled, loaded)
}
