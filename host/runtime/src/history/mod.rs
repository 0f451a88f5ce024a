//! Keeps this node's samples and events. They are served from memory, so a failing disk affects only what survives
//! a restart.

mod problems;
mod recording;
mod saving;

pub use quorate_node::history::{EventFilter, SAMPLE_MS, SAMPLES_MAX, keep_newest, merge, step_ms};

use crate::{
    LiveConfig, cluster::Cluster, counters::Metrics, monitor::Monitor, mutex::lock, quotas::TenantQuotas,
};
use quorate_catalog::CatalogState;
use quorate_node::history::{Samples, Timeline};
use quorate_proto::v1::{HistorySample, TimelineEvent};
use saving::Unsaved;
use std::{
    ops::RangeInclusive,
    sync::{Arc, Mutex, MutexGuard},
};

/// The history of one node. Callers must have checked the client's permissions.
pub struct History {
    config: LiveConfig,
    cluster: Arc<Cluster>,
    metrics: Arc<Metrics>,
    monitor: Monitor,
    quotas: Arc<TenantQuotas>,
    /// Never held during I/O, and never taken by the write path.
    records: Mutex<Records>,
}

#[derive(Default)]
struct Records {
    samples: Samples,
    timeline: Timeline,
    unsaved: Unsaved,
    /// The time of the latest check for problems, unless recording is disabled.
    checked_ms: Option<u64>,
    /// The free space and the size of the disk, in bytes. The writer measures them, because that can hang.
    disk: (u64, u64),
}

impl History {
    pub(crate) fn new(
        config: LiveConfig,
        cluster: Arc<Cluster>,
        metrics: Arc<Metrics>,
        monitor: Monitor,
        quotas: Arc<TenantQuotas>,
    ) -> Self {
        Self { config, cluster, metrics, monitor, quotas, records: Mutex::default() }
    }

    fn records(&self) -> MutexGuard<'_, Records> {
        lock(&self.records)
    }

    /// Returns one sample for each step that starts in `period` and has data, oldest first.
    #[must_use]
    pub fn samples(&self, period: &RangeInclusive<u64>, step_ms: u64) -> Vec<HistorySample> {
        self.records().samples.steps(period, step_ms)
    }

    /// The finite upper bounds of the samples' latency buckets, in seconds.
    #[must_use]
    pub fn latency_bounds(&self) -> Vec<f64> {
        let buckets = self.metrics.command_latency.read().buckets;
        buckets.into_iter().map(|(bound, _)| bound).filter(|bound| bound.is_finite()).collect()
    }

    /// Returns the matching events, unsorted, with this node as their observer.
    #[must_use]
    pub fn events(&self, state: &CatalogState, filter: &EventFilter) -> Vec<TimelineEvent> {
        let records = self.records();
        let observed = |event: TimelineEvent| TimelineEvent {
            observers: vec![self.cluster.node().0],
            ongoing: event.problem.is_some()
                && records.checked_ms.is_some_and(|checked_ms| event.last_ms >= checked_ms),
            ..event
        };
        records.timeline.iter().filter(|event| filter.matches(state, event)).cloned().map(observed).collect()
    }
}
