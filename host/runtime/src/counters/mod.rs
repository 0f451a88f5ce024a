//! The counters and histograms that workers update. The `metrics` module reads them for a scrape.

mod activity;
pub(crate) mod calls;
mod counting;
mod family;

pub use family::{Distribution, Family, Kind, Labels, Sample, Value};

pub(crate) use activity::{ActiveGroups, Activity, CpuAccount};
pub(crate) use calls::{Called, GroupCounters, Tally};
pub(crate) use counting::{Counter, Durations};
pub(crate) use family::label;

use calls::Calls;
use quorate_consensus::Role;
use quorate_proto::errors;
use std::time::{Instant, SystemTime};

/// What the workers of a node count and measure.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Whether commands and queries are counted and timed.
    pub(crate) of_requests: bool,
    pub(crate) started: SystemTime,
    pub(crate) calls: [Calls; Called::ALL.len()],
    /// How often each error of the table was the answer.
    pub(crate) refusals: Vec<Counter>,
    /// The time from a client's command to its answer, and from a query to its.
    pub(crate) commands_took: Durations,
    pub(crate) queries_took: Durations,
    /// The time of one synced write to the log's disk, with the entries of all groups that waited.
    pub(crate) disk: Durations,
    /// The time from an entry's way to the disk until a majority has it.
    pub(crate) majority: Durations,
    /// The time to apply the entries of a group that were committed together.
    pub(crate) apply: Durations,
    pub(crate) elections_begun: Counter,
    pub(crate) elections_won: Counter,
    pub(crate) snapshots_taken: Counter,
    pub(crate) snapshot_bytes: Counter,
    pub(crate) snapshots_failed: Counter,
    pub(crate) snapshots_restored: Counter,
    pub(crate) state_syncs: Counter,
    /// Refusals that could not be written down.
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

    /// When something begins whose time is measured.
    pub(crate) fn begin(&self) -> Option<Instant> {
        self.of_requests.then(Instant::now)
    }

    /// A plugin was called.
    pub(crate) fn note_calls(&self, called: Called, tally: &Tally) {
        self.calls[called as usize].note(tally);
    }

    /// A replica has another role.
    pub(crate) fn note_role(&self, role: Role) {
        match role {
            Role::Leader => self.elections_won.add(1),
            Role::Candidate => self.elections_begun.add(1),
            Role::Follower | Role::PreCandidate => {}
        }
    }

    /// A snapshot of so many bytes was taken.
    pub(crate) fn note_snapshot(&self, bytes: u64) {
        self.snapshots_taken.add(1);
        self.snapshot_bytes.add(bytes);
    }

    /// A request was answered with an error of this reason.
    pub(crate) fn note_refusal(&self, reason: &str) {
        // The table stands in the order of the alphabet.
        if let Ok(place) = errors::ALL.binary_search_by_key(&reason, |kind| kind.reason) {
            self.refusals[place].add(1);
        }
    }
}
