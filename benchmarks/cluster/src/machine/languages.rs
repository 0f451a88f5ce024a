//! Compares the `balance` example in other languages with the Rust version.

use super::{
    component, config,
    driver::{Driver, group},
    instances::compile_and_load,
};
use crate::table::{Table, format_microseconds, microseconds};
use bytes::Bytes;
use quorate_machine::Engine;
use quorate_replica::ports::{GroupLimits, Plugin};
use std::time::{Duration, Instant};

/// Each language's display name and directory name. The latter is also the prefix of its plugins' names.
pub(super) const LANGUAGES: [(&str, &str); 5] =
    [("Rust", "rust"), ("C", "c"), ("Go", "go"), ("JavaScript", "js"), ("Python", "python")];
const COMMANDS_PER_ENTRY: usize = 100;
const ENTRIES_PER_ROUND: usize = 20;
/// Limits the rounds, because some languages are slow.
const ROUNDS_MAX: u32 = 5;

pub(super) fn measure(rounds: u32) -> Table {
    let rounds = rounds.min(ROUNDS_MAX);
    let head = ["language", "size", "one command", "vs. Rust", "instance", "compile", "load"];
    let mut table = Table::new("The example balance in other languages", &head);
    let engine = Engine::new(&config()).expect("the engine starts");
    let mut rust = None;
    for (language, directory) in LANGUAGES {
        if plugin_file_exists(&format!("{directory}.skipped")) {
            // The marker file records why this machine cannot build the language's plugins.
            table.row([language.into(), "skipped".into()]);
            continue;
        }
        let bytes = component(&format!("{directory}-balance"));
        let plugin = engine.compile(&bytes).expect("the component compiles");
        let (mut command, mut instance) = (Duration::MAX, Duration::MAX);
        let mut driver = Driver::new(plugin.clone());
        let add = vec![Bytes::from_static(b"add 1"); COMMANDS_PER_ENTRY];
        for _ in 0..rounds {
            command = command.min(driver.time_per_command(ENTRIES_PER_ROUND, &add));
            let start = Instant::now();
            drop(plugin.start(&group(), &GroupLimits::default()).expect("the instance starts"));
            instance = instance.min(start.elapsed());
        }
        let (compiled, loaded) = compile_and_load(&bytes, 1);
        let rust = *rust.get_or_insert(command);
        table.row([
            language.into(),
            format!("{} KiB", bytes.len() / 1024),
            format_microseconds(microseconds(command)),
            format!("{:.1} times", crate::figures::ratio(command, rust)),
            format_microseconds(microseconds(instance)),
            format_microseconds(microseconds(compiled)),
            format_microseconds(microseconds(loaded)),
        ]);
    }
    table
}

pub(super) fn plugin_file_exists(file: &str) -> bool {
    let directory = std::env::var_os("QUORATE_PLUGINS").map_or_default(std::path::PathBuf::from);
    directory.join(file).exists()
}
