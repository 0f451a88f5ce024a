//! Measures command latency at a fixed rate, while a watcher reads old events from disk.

use super::{
    Arguments,
    side::{GROUP, Side},
};
use crate::{
    figures::{format_spread, log_progress, median, milliseconds, order, print_line, ratios},
    goals::Goals,
    load::{Loop, Subject},
    process::watcher_runtime,
};
use quorate_client::{Client, ClientConfig, WatchItem, WatchOptions, WatchStart};
use rustix::fs::{Advice, fadvise, sync};
use std::{
    fs::{self, File},
    path::Path,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// The goal for the p99 latency with a watcher, relative to that without.
const RATIO_MAX: f64 = 2.0;
const STORE_KEYS: u64 = 10;
const VALUE_BYTES: usize = 256;
/// The duration of the unmeasured load before each measurement, during which the watch starts.
const SETTLING_TIME: Duration = Duration::from_millis(300);

/// The watcher's progress. Each round continues it, so that the node's block cache does not hold the events.
#[derive(Default)]
struct Progress {
    /// Empty before the first event.
    cursor: String,
    events: u64,
}

/// `backlog` is the number of events of the fill, after which the watcher starts over.
pub(super) async fn run(arguments: &Arguments, full: &Side, backlog: u64, goals: &mut Goals) {
    let subject = Subject {
        clients: vec![full.client().clone()],
        groups: vec![GROUP.to_owned()],
        keys: STORE_KEYS,
        value: "v".repeat(VALUE_BYTES),
        nodes: vec![full.process()],
    };
    let load = Loop::Open { rate: arguments.rate };
    let measure = async || {
        subject.round(load, true, SETTLING_TIME).await;
        milliseconds(subject.round(load, true, arguments.duration()).await.p99)
    };
    let (runtime, mut progress) = (watcher_runtime(), Progress::default());
    let (mut without, mut with, mut events_per_second) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..arguments.rounds {
        log_progress(&format!("watcher: round {} of {}", round + 1, arguments.rounds));
        for has_watcher in order(round, 2).map(|index| index == 1) {
            // Only clean pages can be evicted.
            sync();
            evict_from_page_cache(&full.node().data_directory());
            if !has_watcher {
                without.push(measure().await);
                continue;
            }
            let (start, before, stop) = (Instant::now(), progress.events, CancellationToken::new());
            let address = full.node().address().to_owned();
            let watcher = runtime.spawn(watch(address, progress, backlog, stop.clone()));
            with.push(measure().await);
            stop.cancel();
            progress = watcher.await.expect("the watcher does not fail");
            assert!(progress.events > before, "the watcher read no event");
            events_per_second.push((progress.events - before) as f64 / start.elapsed().as_secs_f64());
        }
    }
    runtime.shutdown_background();
    print_line(&format!("p99 latency at {} commands/s; median (min to max):", arguments.rate));
    print_line(&format!("  without a watcher: {} ms", format_spread(&without, 2)));
    print_line(&format!(
        "  with a watcher: {} ms, while it reads {} events/s",
        format_spread(&with, 2),
        format_spread(&events_per_second, 0)
    ));
    let relative = ratios(&with, &without);
    goals.require(
        &format!("ratio: {} (goal: at most {RATIO_MAX})", format_spread(&relative, 2)),
        median(&relative) <= RATIO_MAX,
    );
}

/// Reads events on its own connection until `stop`.
async fn watch(address: String, mut progress: Progress, backlog: u64, stop: CancellationToken) -> Progress {
    let group = Client::lazy([address], ClientConfig::default()).expect("the address is valid").group(GROUP);
    let read = async {
        loop {
            let remaining = backlog - progress.events % backlog;
            let start = if remaining == backlog {
                WatchStart::Oldest
            } else {
                WatchStart::After(progress.cursor.clone())
            };
            let mut stream =
                group.watch(WatchOptions::default().start(start)).await.expect("the watch starts");
            for _ in 0..remaining {
                match stream.next().await {
                    Some(Ok(WatchItem::Event(event))) => progress.cursor = event.cursor,
                    other => panic!("the watch broke: {other:?}"),
                }
                progress.events += 1;
            }
        }
    };
    let _: Option<()> = stop.run_until_cancelled(read).await;
    progress
}

/// Makes the next reads of the files under `path` go to the disk. Skips files that the node removes meanwhile.
fn evict_from_page_cache(path: &Path) {
    if path.is_dir() {
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            evict_from_page_cache(&entry.path());
        }
    } else if let Ok(file) = File::open(path) {
        fadvise(&file, 0, None, Advice::DontNeed).expect("the file is a regular file");
    }
}
