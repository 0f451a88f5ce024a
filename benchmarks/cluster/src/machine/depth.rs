//! Measures the cost of counting call depth, by running the same commands on execution versions 1 and 2 in
//! every language.

use super::{
    component, config,
    driver::Driver,
    languages::{LANGUAGES, plugin_file_exists},
};
use crate::{
    figures::ratio,
    table::{Goal, Table, format_microseconds, microseconds},
};
use bytes::Bytes;
use quorate_machine::Engine;
use quorate_types::ExecutionVersion;
use std::time::Duration;

/// The examples that exist in every language, a memory machine and a store machine, with a command for each.
const WORKLOADS: [(&str, &str); 2] = [("balance", "add 1"), ("dictionary", "put colour green")];
const COMMANDS_PER_ENTRY: usize = 100;
/// The versions alternate after every entry, so that noise affects both equally.
const ENTRIES_PER_ROUND: u32 = 20;
const GOAL: Goal = Goal::RatioAtMost(1.1);

pub(super) fn measure(rounds: u32) -> Table {
    let head = ["one command", "version 1", "version 2", "ratio", "goal"];
    let mut table = Table::new("Counted call depth", &head);
    let engine = Engine::new(&config()).expect("the engine starts");
    for (language, prefix) in LANGUAGES {
        if plugin_file_exists(&format!("{prefix}.skipped")) {
            table.row([language.into(), "skipped".into()]);
            continue;
        }
        for (example, command) in WORKLOADS {
            let bytes = component(&format!("{prefix}-{example}"));
            let mut drivers = [ExecutionVersion::V1, ExecutionVersion::V2]
                .map(|version| Driver::new(engine.load(&bytes, version).expect("it compiles")));
            let commands = vec![Bytes::from_static(command.as_bytes()); COMMANDS_PER_ENTRY];
            let mut best = [Duration::MAX; 2];
            for _ in 0..rounds * ENTRIES_PER_ROUND {
                for (driver, best) in drivers.iter_mut().zip(&mut best) {
                    *best = driver.time_per_command(1, &commands).min(*best);
                }
            }
            let ([first, second], cost) =
                (best.map(|best| format_microseconds(microseconds(best))), ratio(best[1], best[0]));
            table.row_with_goal(
                [format!("{language}, {example}"), first, second],
                cost,
                format!("{cost:.3}"),
                GOAL,
            );
        }
    }
    table
}
