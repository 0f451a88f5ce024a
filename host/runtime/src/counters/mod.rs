//! The counters and histograms that workers update. The `metrics` module reads them for a scrape.

mod activity;
pub(crate) mod calls;
mod counting;
mod family;

pub use family::{Distribution, Family, Kind, Labels, Sample, Value};

pub(crate) use activity::{ActiveGroups, Activity, CpuAccount};
pub(crate) use calls::{CallKind, GroupCounters, CallTally};
pub(crate) use counting::{Counter, Durations};
pub(crate) use family::label;

use calls::CallCounters;
use quorate_consensus::Role;
use quorate_proto::errors;
use std::time::{Instant, SystemTime};

/// The node-wide counters and histograms.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Whether commands and queries are counted and timed.
    pub(crate) of_requests: bool,
    pub(crate) started: SystemTime,
    pub(crate) calls: [CallCounters; CallKind::ALL.len()],
    /// The number of error responses for each reason, in the order of `errors::ALL`.
    pub(crate) refusals: Vec<Counter>,
    /// The time from receiving a command to answering it. `query_latency` is the same for queries.
    pub(crate) commands_took: Durations,
    pub(crate) queries_took: Durations,
    /// The duration of one synced log write, which includes the pending entries of all groups.
    pub(crate) disk: Durations,
    /// The time from submitting an entry to the log writer until a quorum has it.
    pub(crate) majority: Durations,
    /// The time to apply a batch of a group's entries that were committed together.
    pub(crate) apply: Durations,
    pub(crate) elections_begun: Counter,
    pub(crate) elections_won: Counter,
    pub(crate) snapshots_taken: Counter,
    pub(crate) snapshot_bytes: Counter,
    pub(crate) snapshots_failed: Counter,
    pub(crate) snapshots_restored: Counter,
    pub(crate) state_syncs: Counter,
    /// Audit records that could not be written, such as those of denied requests.
    pub(crate) refusals_lost: Counter,
}

impl Metrics {
    pub(crate) fn new(of_requests: bool) -> Self {
        Self {
            of_requests,
            started: SystemTime::now(),
            calls: Default::default(),
            refusals: errors::ALL.iter().map(|_| Counter::default()).collect(),
            commands_took: Durations::default(),
            queries_took: Durations::default(),
            disk: Durations::default(),
            majority: Durations::default(),
            apply: Durations::default(),
            elections_begun: Counter::default(),
            elections_won: Counter::default(),
            snapshots_taken: Counter::default(),
            snapshot_bytes: Counter::default(),
            snapshots_failed: Counter::default(),
            snapshots_restored: Counter::default(),
            state_syncs: Counter::default(),
            refusals_lost: Counter::default(),
        }
    }

    /// Returns the start time for a latency measurement, or `None` if request metrics are disabled.
    pub(crate) fn begin(&self) -> Option<Instant> {
        self.of_requests.then(Instant::now)
    }

    /// Records the outcomes of plugin calls.
    pub(crate) fn note_calls(&self, called: CallKind, tally: &CallTally) {
        self.calls[called as usize].record(tally);
    }

    /// Counts elections started and won, given a replica's new role.
    pub(crate) fn note_role(&self, role: Role) {
        match role {
            Role::Leader => self.elections_won.add(1),
            Role::Candidate => self.elections_begun.add(1),
            Role::Follower | Role::PreCandidate => {}
        }
    }

    /// Records a completed snapshot and its size.
    pub(crate) fn note_snapshot(&self, bytes: u64) {
        self.snapshots_taken.add(1);
        self.snapshot_bytes.add(bytes);
    }

    /// Counts an error response with this reason code.
    pub(crate) fn note_refusal(&self, reason: &str) {
        // The error table is sorted by reason.
        if let Ok(place) = errors::ALL.binary_search_by_key(&reason, |kind| kind.reason) {
            self.refusals[place].add(1);
        }
    }
}
