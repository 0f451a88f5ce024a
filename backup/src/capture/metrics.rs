//! Holds the Prometheus metrics of a backup service.

use super::ServiceOptions;
use prometheus_client::{
    encoding::prometheus_text,
    metrics::{
        counter::Counter,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};
use std::{
    fmt,
    sync::atomic::AtomicU64,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// The metrics of a [`BackupService`](super::BackupService).
#[derive(Debug)]
pub struct Metrics {
    /// The last measured lag, and when it was measured. A scrape adds the time since then, so that a stuck
    /// service shows growing lag.
    lag: watch::Sender<(Duration, Instant)>,
    lag_limit: Duration,
    pub(super) last_success: Gauge<f64, AtomicU64>,
    pub(super) failures: Counter,
    pub(super) gaps: Counter,
}

impl Metrics {
    pub(super) fn new(options: &ServiceOptions) -> Self {
        Self {
            lag: watch::Sender::new((Duration::ZERO, Instant::now())),
            lag_limit: options.lag_limit(),
            last_success: Gauge::default(),
            failures: Counter::default(),
            gaps: Counter::default(),
        }
    }

    pub(super) fn set_lag(&self, lag: Duration) {
        self.lag.send_replace((lag, Instant::now()));
    }

    /// Returns the metrics in the Prometheus text format. No metric names a tenant or group.
    ///
    /// # Errors
    /// If a value cannot be formatted.
    pub fn encode(&self) -> Result<String, fmt::Error> {
        let (lag, measured) = *self.lag.borrow();
        let seconds = |duration: Duration| ConstGauge::new(duration.as_secs_f64());
        let mut registry = Registry::with_prefix("quorate_backup");
        registry.register(
            "lag_seconds",
            "Upper bound on the age of the oldest unarchived change",
            seconds(lag + measured.elapsed()),
        );
        registry.register(
            "lag_limit_seconds",
            "The highest lag that is normal for this service's options",
            seconds(self.lag_limit),
        );
        registry.register(
            "last_success_timestamp_seconds",
            "Time of the last complete backup; 0 before the first",
            self.last_success.clone(),
        );
        registry.register("failures", "Failed operations, which are retried", self.failures.clone());
        registry.register("gaps", "Gaps in archived logs, each followed by a new base", self.gaps.clone());
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry)?;
        Ok(text)
    }
}
