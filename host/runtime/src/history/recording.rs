//! Collects samples and events. Only the check for problems visits the replicas.

use super::History;
use crate::{
    clock,
    counters::{CallKind, DurationHistogram, calls::CallCounters},
    spawn_blocking,
};
use quorate_node::history::{
    ChangeTracker, ContactTracker, Contacts, ProblemTracker, SAMPLE_MS, Timeline, event, increase,
};
use quorate_proto::v1::{HistorySample, TimelineEvent, TimelineKind};
use quorate_storage::HistoryFile;
use quorate_types::has_lost_quorum;
use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The interval at which events are collected and saved.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// How long a shutdown waits for the last write.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(3);

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn unix_ms(time: SystemTime) -> u64 {
    millis(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// What the previous tick saw.
struct Previous {
    changes: ChangeTracker,
    contacts: ContactTracker,
    problems: ProblemTracker,
    counters: HistorySample,
}

impl History {
    /// Loads the stored history once it is enabled, and records until the node stops.
    pub(crate) async fn run(self: Arc<Self>, stopping: CancellationToken) {
        let start = async {
            while !self.config.current().history {
                self.metrics.events.take().for_each(drop);
                sleep(TICK).await;
            }
            let history = self.clone();
            spawn_blocking(move || history.start()).await
        };
        let Some(Ok(mut previous)) = stopping.run_until_cancelled(start).await else { return };
        let stopped = CancellationToken::new();
        let writer = tokio::spawn(self.clone().save_until(stopped.clone()));
        while !stopping.is_cancelled() {
            stopping.run_until_cancelled(sleep(TICK)).await;
            let (history, stopping) = (self.clone(), stopping.clone());
            // After an election in every group, a tick is too long for an async worker.
            let Ok(seen) = spawn_blocking(move || history.tick(previous, &stopping)).await else { break };
            previous = seen;
        }
        let stop = event(TimelineKind::NodeStopped, clock::now().wall_ms);
        self.add(None, [TimelineEvent { node: self.cluster.node().0, ..stop }]);
        self.save_problems();
        stopped.cancel();
        let _ = timeout(LAST_WRITE_TIMEOUT, writer).await;
    }

    fn start(&self) -> Previous {
        self.load();
        let (version, time_ms) = (env!("CARGO_PKG_VERSION"), unix_ms(self.metrics.started));
        let start = self.records().timeline.start_event(self.cluster.node(), version, time_ms);
        self.add(None, [start]);
        Previous {
            changes: ChangeTracker::default(),
            contacts: ContactTracker::new(self.cluster.node(), clock::monotonic()),
            problems: ProblemTracker::default(),
            counters: self.read_counters(),
        }
    }

    fn tick(&self, mut previous: Previous, stopping: &CancellationToken) -> Previous {
        let Self { cluster, metrics, .. } = self;
        let (reported, state, reachable) =
            (metrics.events.take(), cluster.catalog_state(), cluster.reachable());
        let has_quorum = !has_lost_quorum(&self.monitor.catalog.raft_configuration().members, &reachable);
        let (contacts, now) = (Contacts { reachable, has_quorum }, clock::now());
        let now_ms = now.wall_ms;
        let mut events = previous.changes.catalog(&state);
        events.extend(reported.filter_map(|event| event.resolve(cluster.node(), &state)));
        // After a restart, replicas apply entries again whose events are already recorded.
        events.retain(|event| event.last_ms >= unix_ms(metrics.started));
        // A node that shuts down closes its own connections.
        if !stopping.is_cancelled() {
            let lost_ms = |node| cluster.last_contact(node).map(unix_ms);
            events.extend(previous.contacts.observe(now, &contacts, &state, lost_ms));
        }
        let is_enabled = self.config.current().history;
        let checks = is_enabled
            && previous.contacts.is_settled()
            && previous.problems.start_check(now.monotonic, &state);
        if checks {
            events.extend(self.check_problems(&mut previous.problems, &state, &contacts, now_ms));
        }
        let sample = (now_ms / SAMPLE_MS != previous.counters.time_ms / SAMPLE_MS).then(|| {
            self.records().timeline.expire(now_ms);
            let before = std::mem::replace(&mut previous.counters, self.read_counters());
            increase(&before, &previous.counters)
        });
        if is_enabled {
            self.add(sample, events);
        }
        if checks || !is_enabled {
            self.records().checked_ms = checks.then_some(now_ms);
        }
        previous
    }

    fn add(&self, sample: Option<HistorySample>, events: impl IntoIterator<Item = TimelineEvent>) {
        // Coalesce first, so that a burst is also one record in the file.
        let mut batch = Timeline::default();
        batch.add(events);
        let mut records = self.records();
        let encoded =
            HistoryFile::encode(&sample, batch.iter().filter(|event| records.timeline.needs_saving(event)));
        records.unsaved.push(&encoded);
        records.timeline.add(batch.iter().cloned());
        if let Some(sample) = sample {
            records.samples.push(sample);
        }
    }

    /// Saves the exact ends of the problems, so that a restart does not split the entry of one that lasts.
    fn save_problems(&self) {
        let mut records = self.records();
        let encoded =
            HistoryFile::encode([], records.timeline.iter().filter(|event| event.problem.is_some()));
        records.unsaved.push(&encoded);
    }

    /// Reads the gauges, and the cumulative values of the counters.
    fn read_counters(&self) -> HistorySample {
        let (metrics, now) = (&self.metrics, clock::now());
        let (disk_free_bytes, disk_bytes) = self.records().disk;
        let counts =
            |latency: &DurationHistogram| latency.read().buckets.iter().map(|bucket| bucket.1).collect();
        HistorySample {
            time_ms: now.wall_ms,
            duration_ms: millis(now.monotonic),
            commands: metrics.calls[CallKind::Command as usize].total(),
            queries: metrics.calls[CallKind::Query as usize].total(),
            errors: metrics.failures.get(),
            traps: metrics.calls.iter().map(CallCounters::trapped).sum(),
            cpu_ms: quorate_os::cpu_time().map_or(0, millis),
            memory_bytes: quorate_os::resident_bytes().unwrap_or(0),
            disk_free_bytes,
            disk_bytes,
            command_latency: counts(&metrics.command_latency),
            query_latency: counts(&metrics.query_latency),
        }
    }
}
