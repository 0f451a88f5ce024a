//! Measures a store machine with many idempotency keys and retained events on disk: the node's memory, the
//! throughput of new keys, command latency while a watcher catches up, and the restart time.

mod restarts;
mod side;
mod throughput;
mod watcher;
mod workload;

use crate::{
    figures::{log_progress, print_line},
    goals::Goals,
    process::{peak_bytes, resident_bytes, wait_until_idle},
    table::Table,
};
use clap::{Args, value_parser};
use futures::{StreamExt, future, stream};
use side::Side;
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};
use workload::Workload;

/// The number of concurrent callers during the fill. Many commands then share a log entry.
const FILL_CALLERS: u16 = 1_024;
/// The fill reports its progress this many times.
const FILL_STEPS: u64 = 10;
/// The baseline runs at most this many of the fill's commands, to save time. Fewer commands can only lower its
/// peak memory, which makes the goal harder to meet.
const BASELINE_COMMANDS_MAX: u64 = 1_000_000;
/// The number of old keys that are repeated, and how many of them at once.
const SAMPLED_KEYS: u64 = 1_000;
const SAMPLED_KEYS_IN_FLIGHT: usize = 32;
/// The goal for the additional peak memory.
const ADDITIONAL_MIB_MAX: f64 = 256.0;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of idempotency keys to fill the group with
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(SAMPLED_KEYS..=100_000_000))]
    keys: u64,
    /// Minimum size of the events to fill the group with, in MB. Every key's command emits at least 31 bytes
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u64).range(1..=10_000))]
    event_megabytes: u64,
    /// Number of rounds, in which the variants alternate, and of each kind of restart
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..=100))]
    rounds: u16,
    /// Duration of the load on each variant per round, in seconds
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u16).range(1..=30))]
    seconds: u16,
    /// Number of concurrent callers while throughput is measured
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u16).range(1..=4_096))]
    callers: u16,
    /// Commands per second while latency is measured
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=100_000))]
    rate: u32,
}

impl Arguments {
    fn event_bytes(&self) -> u64 {
        self.event_megabytes * 1_000_000
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let mut goals = Goals::default();
    let mut sides = [Side::start(false).await, Side::start(true).await];
    let workload = Workload::with_event_bytes(arguments.event_bytes().div_ceil(arguments.keys));
    let idle = memory(&sides, resident_bytes);
    let events = fill(arguments, &mut sides, &workload).await;
    let fill_peak = memory(&sides, peak_bytes);

    let without_keys = throughput::run(arguments, &mut sides, &mut goals).await;
    watcher::run(arguments, &sides[1], events, &mut goals).await;
    let (peak, after_load) = (memory(&sides, peak_bytes), memory(&sides, resident_bytes));
    let restart_peak = restarts::run(arguments, &mut sides, &workload, &mut goals).await.map(to_mebibytes);

    let rows = [
        ("idle, before any command", idle),
        ("peak until the end of the fill", fill_peak),
        ("peak until the end of all loads", peak),
        ("after all loads", after_load),
        ("peak of the restarts", restart_peak),
        ("after a restart", memory(&sides, resident_bytes)),
    ];
    let mut table = Table::new("Resident memory in MiB", &["", "baseline", "full", "difference"]);
    for (label, [baseline, full]) in rows {
        let cells = [baseline, full, full - baseline].map(|mebibytes| format!("{mebibytes:.0}"));
        table.row([label.to_owned()].into_iter().chain(cells));
    }
    table.print();
    print_line("additional peak memory of the full node, in MiB:");
    goals.require_at_most("over the baseline's peak", peak[1] - peak[0], ADDITIONAL_MIB_MAX, 0);
    let after_restart = restart_peak[1] - restart_peak[0];
    goals.require_at_most("over the baseline's peak, after a restart", after_restart, ADDITIONAL_MIB_MAX, 0);
    print_line(&format!("  over an idle node: {:.0}", peak[1].max(restart_peak[1]) - idle[1]));

    check_keys(&sides[1], &workload, arguments.keys, &mut goals).await;
    // This comes last, because `check_keys` expects that no key has expired.
    throughput::run_with_expiry(arguments, &mut sides[1], without_keys).await;
    goals.finish()
}

/// Returns the memory of both nodes, in MiB.
fn memory(sides: &[Side; 2], bytes: fn(u32) -> u64) -> [f64; 2] {
    sides.each_ref().map(|side| to_mebibytes(bytes(side.process())))
}

fn to_mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Fills the full side, and sends the first of the same commands to the baseline. Returns the number of
/// retained events.
async fn fill(arguments: &Arguments, sides: &mut [Side; 2], workload: &Workload) -> u64 {
    let ([baseline, full], keys) = (sides, arguments.keys);
    let commands = keys.max(arguments.event_bytes().div_ceil(workload.event_bytes()));
    let baseline_commands = commands.min(BASELINE_COMMANDS_MAX);
    log_progress(&format!("baseline: {baseline_commands} commands"));
    let baseline_rate = baseline.submit(workload, baseline_commands, FILL_CALLERS, false).await;

    let start = Instant::now();
    let mut last_rate = 0.0;
    for step in 1..=FILL_STEPS {
        let count = keys * step / FILL_STEPS - full.keys();
        last_rate = full.submit(workload, count, FILL_CALLERS, true).await;
        log_progress(&format!("fill: {} of {keys} keys, at {last_rate:.0} per second", full.keys()));
    }
    full.submit(workload, commands - keys, FILL_CALLERS, false).await;
    let seconds = start.elapsed().as_secs_f64();
    wait_until_idle(&[baseline.process(), full.process()]).await;

    let status = full.status().await;
    let events = status.retained_events.expect("the group retains events");
    print_line(&format!(
        "filled the group in {seconds:.0} s with {} keys, and {} events of {:.0} MB",
        status.idempotency_keys,
        events.events,
        events.bytes as f64 / 1e6
    ));
    let without_keys = full.submit(workload, keys / FILL_STEPS, FILL_CALLERS, false).await;
    wait_until_idle(&[full.process()]).await;
    print_line(&format!("sustained throughput, over the last tenth of the keys: {last_rate:.0} commands/s"));
    print_line(&format!("  relative to no keys in the full group: {:.2}", last_rate / without_keys));
    print_line(&format!("  relative to the baseline: {:.2}", last_rate / baseline_rate));
    assert!(events.bytes >= arguments.event_bytes(), "the group lost events: {events:?}");
    events.events
}

/// Repeats commands from the whole fill, which used `workload` and the first `filled` keys.
async fn check_keys(full: &Side, workload: &Workload, filled: u64, goals: &mut Goals) {
    let group = full.group();
    let repeats = stream::iter(0..SAMPLED_KEYS)
        .map(|sample| workload.submit(&group, sample * filled / SAMPLED_KEYS, true))
        .buffer_unordered(SAMPLED_KEYS_IN_FLIGHT);
    let applied_again = repeats
        .filter(|result| future::ready(!result.as_ref().expect("acknowledged").repeated))
        .count()
        .await;
    print_line("keys after the restarts:");
    goals.require_zero(&format!("of {SAMPLED_KEYS} old keys, not deduplicated"), applied_again);
    let (retained, sent) = (full.status().await.idempotency_keys, full.keys());
    goals.require(&format!("retained: {retained} (goal: {sent})"), retained == sent);
}
