//! Splits one large range in the middle, under load.

use super::{
    Arguments, Nodes, fixed_sharding, key,
    split_load::{self, KEYS_PER_MIB, Operation},
};
use crate::{
    figures::{log_progress, milliseconds, percentile, print_line},
    goals::Goals,
    process::resident_bytes,
};
use futures::StreamExt;
use quorate_client::{
    Partitioning, SplitRangeRequest,
    kv::{Kv, Scan},
};
use std::{
    ops::Range,
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLLS_PER_PROGRESS: u64 = 50;
/// The baseline must include compactions, as the split does. They can be 40 s apart, and halve the throughput.
const BASELINE_PERIODS: u32 = 9;
const MIB: f64 = 1_048_576.0;

pub(super) async fn run(arguments: &Arguments, goals: &mut Goals) {
    log_progress("split: starting three nodes");
    let nodes = Nodes::start(arguments, 3, false).await;
    let group = nodes.create("large", fixed_sharding(Partitioning::Ordered, [])).await;
    let (kv, keys) = (Kv::new(group.clone()), arguments.mebibytes * KEYS_PER_MIB);
    split_load::fill(&kv, keys).await;
    rustix::fs::sync();

    let (stop, period) = (CancellationToken::new(), Duration::from_secs(arguments.seconds.into()));
    let call = |caller| split_load::run_caller(kv.clone(), caller, arguments.callers, keys, stop.clone());
    let callers: JoinSet<_> = (0..arguments.callers).map(call).collect();
    let baseline_time = BASELINE_PERIODS * period;
    log_progress(&format!(
        "split: warming up for {period:?}, and measuring the baseline for {baseline_time:?}"
    ));
    sleep(period + baseline_time).await;
    let started_at = Instant::now();
    let (is_split, growth_bytes) = split(&nodes, group.name(), keys / 2, arguments).await;
    let ended = Instant::now();
    sleep(period / 2).await;
    stop.cancel();
    let operations: Vec<_> = callers.join_all().await.into_iter().flatten().collect();

    print_line(&format!("Splitting {} MiB, with {} callers", arguments.mebibytes, arguments.callers));
    let (baseline, _) = report("before", &operations, started_at - baseline_time..started_at);
    let (throughput, slowest) = report("during", &operations, started_at..ended);
    report("after", &operations, ended..ended + period / 2);
    goals.require("the split reaches its border", is_split);
    goals.require_at_most("duration in s", (ended - started_at).as_secs_f64(), 90.0, 1);
    goals.require_at_most("slowest operation in ms", slowest, 250.0, 0);
    let share = throughput / baseline;
    goals.require(&format!("relative throughput: {share:.2} (goal: above 0.5)"), share > 0.5);
    goals.require_at_most("additional memory of a node in MiB", growth_bytes as f64 / MIB, 128.0, 0);
    goals.require_zero(
        "failed operations and wrong values",
        operations.iter().filter(|each| !each.is_correct).count(),
    );
    goals.require("a scan returns every key once", has_all_keys(&kv, keys).await);
}

/// Returns whether the split succeeded in time, and the largest growth of a node's resident memory.
async fn split(nodes: &Nodes, name: &str, middle: u64, arguments: &Arguments) -> (bool, u64) {
    let memory = || nodes.processes().into_iter().map(resident_bytes);
    let (before, started_at, mut growth) = (memory().collect::<Vec<_>>(), Instant::now(), 0);
    let request = SplitRangeRequest { name: name.to_owned(), at: Some(key(middle)) };
    nodes.client.split_group(request).await.expect("the split starts");
    for poll in (1_u64..).take_while(|_| started_at.elapsed().as_secs() < arguments.timeout) {
        sleep(POLL_INTERVAL).await;
        growth =
            memory().zip(&before).map(|(now, before)| now.saturating_sub(*before)).fold(growth, u64::max);
        let shows_progress = poll.is_multiple_of(POLLS_PER_PROGRESS);
        let listed = nodes.client.list_ranges(name, shows_progress).await.expect("the ranges");
        if let Some(finished) = listed.finished.first() {
            log_progress(&format!("split: ended after {:.1?} {}", started_at.elapsed(), finished.failure));
            let mut bounds = listed.ranges.iter().filter_map(|range| range.bounds.as_ref());
            return (bounds.any(|bounds| bounds.start == key(middle)), growth);
        }
        if let Some(split) = listed.reshardings.first().filter(|_| shows_progress) {
            let (moved, grown) = (split.moved_bytes >> 20, growth >> 20);
            log_progress(&format!(
                "split: moved {moved} MiB in {:.0?}, with {grown} MiB more memory",
                started_at.elapsed()
            ));
        }
    }
    (false, growth)
}

/// Prints the operations that overlap a period. Returns their rate per second, and the highest latency in milliseconds.
fn report(label: &str, operations: &[Operation], period: Range<Instant>) -> (f64, f64) {
    let overlapping = operations
        .iter()
        .filter(|each| each.started_at < period.end && each.started_at + each.latency >= period.start);
    let latencies: Vec<_> = overlapping.map(|each| each.latency).collect();
    let rate = latencies.len() as f64 / (period.end - period.start).as_secs_f64();
    let [p50, p99, max] = [50, 99, 100].map(|percent| milliseconds(percentile(&latencies, percent)));
    print_line(&format!(
        "  {label}: {rate:.0} operations/s, p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.0} ms"
    ));
    (rate, max)
}

async fn has_all_keys(kv: &Kv, keys: u64) -> bool {
    let (mut pairs, mut expected) = (kv.iter(Scan::all().keys_only().page_size(256)), (0..keys).map(key));
    while let Some(pair) = pairs.next().await {
        if Some(pair.expect("the scan succeeds").0) != expected.next() {
            return false;
        }
    }
    expected.next().is_none()
}
