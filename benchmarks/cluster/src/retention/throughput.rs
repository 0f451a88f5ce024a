//! Compares the throughput of commands with new idempotency keys and without keys, also while keys expire.

use super::{Arguments, side::Side, workload::Workload};
use crate::{
    figures::{format_spread, log_progress, median, order, print_line, ratios},
    goals::Goals,
    process::{cpu_time, wait_until_idle},
    table::{Table, microseconds},
};
use std::time::{Duration, Instant};

/// The goal for the throughput with new keys, relative to that without keys in the same group.
const RATIO_MIN: f64 = 0.6;
/// Each variant's name, the index of its side, and whether its commands have keys.
const VARIANTS: [(&str, usize, bool); 3] =
    [("baseline, no keys", 0, false), ("full group, no keys", 1, false), ("full group, new keys", 1, true)];
/// The shortest `idempotency_retention_ms` that a group can have.
const SHORT_RETENTION: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Turns {
    per_second: Vec<f64>,
    commands: u64,
    cpu_time: Duration,
}

/// Returns the median number of commands per second without keys in the full group.
pub(super) async fn run(arguments: &Arguments, sides: &mut [Side; 2], goals: &mut Goals) -> f64 {
    let (workload, callers) = (Workload::smallest(), arguments.callers);
    let mut measured = VARIANTS.map(|_| Turns::default());
    for round in 0..arguments.rounds {
        log_progress(&format!("throughput: round {} of {}", round + 1, arguments.rounds));
        for index in order(round, VARIANTS.len()) {
            let (_, side, has_keys) = VARIANTS[index];
            let (side, turns) = (&mut sides[side], &mut measured[index]);
            let (start, cpu_before) = (Instant::now(), cpu_time(side.process()));
            let commands =
                side.submit_until(&workload, start + arguments.duration(), callers, has_keys).await;
            turns.per_second.push(commands as f64 / start.elapsed().as_secs_f64());
            turns.commands += commands;
            // The compactions that new keys cause must not slow down the commands without keys.
            wait_until_idle(&[side.process()]).await;
            turns.cpu_time += cpu_time(side.process()).saturating_sub(cpu_before);
        }
    }
    let mut table = Table::new(
        &format!("Throughput of {callers} callers; median (min to max)"),
        &["", "commands/s", "node's CPU time per command in µs"],
    );
    for ((name, ..), turns) in VARIANTS.iter().zip(&measured) {
        let cpu_us = microseconds(turns.cpu_time) / turns.commands as f64;
        table.row([(*name).to_owned(), format_spread(&turns.per_second, 0), format!("{cpu_us:.1}")]);
    }
    table.print();
    let [baseline, without_keys, with_keys] = measured.map(|turns| turns.per_second);
    print_line("throughput with new keys:");
    let relative = ratios(&with_keys, &without_keys);
    goals.require(
        &format!(
            "relative to no keys in the full group: {} (goal: at least {RATIO_MIN})",
            format_spread(&relative, 2)
        ),
        median(&relative) >= RATIO_MIN,
    );
    print_line(&format!("  relative to the baseline: {}", format_spread(&ratios(&with_keys, &baseline), 2)));
    median(&without_keys)
}

/// Measures the steady state, in which keys expire as fast as they are added. `without_keys` is the result of [`run`].
/// The fill's keys keep their expiry times.
pub(super) async fn run_with_expiry(arguments: &Arguments, full: &mut Side, without_keys: f64) {
    log_progress("throughput: expiring keys");
    let (workload, callers) = (Workload::smallest(), arguments.callers);
    full.set_key_retention(SHORT_RETENTION);
    full.submit_until(&workload, Instant::now() + SHORT_RETENTION, callers, true).await;
    let keys_before = full.status().await.idempotency_keys;
    // The turns have no pauses, so that deleted keys accumulate and compactions count.
    let (mut added, mut relative) = (0_u64, Vec::new());
    for _ in 0..arguments.rounds {
        let start = Instant::now();
        let commands = full.submit_until(&workload, start + arguments.duration(), callers, true).await;
        relative.push(commands as f64 / start.elapsed().as_secs_f64() / without_keys);
        added += commands;
    }
    let expired = (keys_before + added).saturating_sub(full.status().await.idempotency_keys);
    print_line(&format!("throughput while {added} keys were added and {expired} expired:"));
    print_line(&format!("  relative to no keys in the full group: {}", format_spread(&relative, 2)));
}
