//! The counters and histograms that workers update. The `metrics` module reads them for a scrape.

mod activity;
mod atomics;
pub(crate) mod calls;
mod events;
mod family;
mod messages;

pub use family::{Distribution, Family, Labels, MetricKind, Sample, SampleValue};

pub(crate) use activity::{ActiveGroups, Activity, CpuAccount};
pub(crate) use atomics::{Counter, DurationHistogram};
pub(crate) use calls::{CallKind, CallTally, GroupCounters};
pub(crate) use events::TrappedCall;
pub(crate) use family::label;

use calls::CallCounters;
use events::ReplicaEvents;
use messages::MessageCounters;
use quorate_consensus::Role;
use quorate_proto::errors;
use std::{
    sync::atomic::AtomicUsize,
    time::{Instant, SystemTime},
};

/// The node-wide counters and histograms.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Whether commands and queries are counted and timed.
    pub(crate) measures_requests: bool,
    pub(crate) started: SystemTime,
    pub(crate) calls: [CallCounters; CallKind::ALL.len()],
    pub(crate) messages: MessageCounters,
    pub(crate) events: ReplicaEvents,
    /// The number of error responses for each reason, in the order of `errors::ALL`.
    pub(crate) refusals: Vec<Counter>,
    /// The error responses that are not redirects.
    pub(crate) failures: Counter,
    /// The time from receiving a command to answering it. `query_latency` is the same for queries.
    pub(crate) command_latency: DurationHistogram,
    pub(crate) query_latency: DurationHistogram,
    /// The duration of one synced log write, which includes the pending entries of all groups.
    pub(crate) log_write_latency: DurationHistogram,
    /// The time from submitting an entry to the log writer until a quorum has it.
    pub(crate) commit_latency: DurationHistogram,
    /// The time to apply a batch of a group's entries that were committed together.
    pub(crate) apply_latency: DurationHistogram,
    pub(crate) elections_started: Counter,
    pub(crate) elections_won: Counter,
    pub(crate) snapshots_taken: Counter,
    pub(crate) snapshot_bytes: Counter,
    pub(crate) snapshots_failed: Counter,
    pub(crate) snapshots_restored: Counter,
    pub(crate) state_syncs: Counter,
    /// Comparisons in which a group's digests differed, and none had a majority.
    pub(crate) undecided_divergences: Counter,
    /// The number of open live queries.
    pub(crate) live_queries: AtomicUsize,
    pub(crate) live_reruns: Counter,
    /// Audit records that could not be written, such as those of denied requests.
    pub(crate) audit_records_lost: Counter,
}

impl Metrics {
    pub(crate) fn new(measures_requests: bool) -> Self {
        Self {
            measures_requests,
            started: SystemTime::now(),
            calls: Default::default(),
            messages: MessageCounters::default(),
            events: ReplicaEvents::default(),
            refusals: errors::ALL.iter().map(|_| Counter::default()).collect(),
            failures: Counter::default(),
            command_latency: DurationHistogram::default(),
            query_latency: DurationHistogram::default(),
            log_write_latency: DurationHistogram::default(),
            commit_latency: DurationHistogram::default(),
            apply_latency: DurationHistogram::default(),
            elections_started: Counter::default(),
            elections_won: Counter::default(),
            snapshots_taken: Counter::default(),
            snapshot_bytes: Counter::default(),
            snapshots_failed: Counter::default(),
            snapshots_restored: Counter::default(),
            state_syncs: Counter::default(),
            undecided_divergences: Counter::default(),
            live_queries: AtomicUsize::new(0),
            live_reruns: Counter::default(),
            audit_records_lost: Counter::default(),
        }
    }

    /// Returns the start time for a latency measurement, or `None` if request metrics are disabled.
    pub(crate) fn start_timer(&self) -> Option<Instant> {
        self.measures_requests.then(Instant::now)
    }

    /// Records the outcomes of plugin calls.
    pub(crate) fn record_calls(&self, kind: CallKind, tally: &CallTally) {
        self.calls[kind as usize].record(tally);
    }

    /// Counts elections started and won, given a replica's new role.
    pub(crate) fn record_role(&self, role: Role) {
        match role {
            Role::Leader => self.elections_won.add(1),
            Role::Candidate => self.elections_started.add(1),
            Role::Follower | Role::PreCandidate => {}
        }
    }

    /// Records a completed snapshot and its size.
    pub(crate) fn record_snapshot(&self, bytes: u64) {
        self.snapshots_taken.add(1);
        self.snapshot_bytes.add(bytes);
    }

    /// Counts an error response with this reason code.
    pub(crate) fn record_refusal(&self, reason: &str) {
        // The error table is sorted by reason.
        if let Ok(index) = errors::ALL.binary_search_by_key(&reason, |kind| kind.reason) {
            self.refusals[index].add(1);
        }
    }
}
