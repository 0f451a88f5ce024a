//! Holds the Prometheus metrics of the webhooks and endpoints.

use prometheus_client::{
    encoding::prometheus_text,
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};
use std::fmt;

const DURATION_BUCKETS_SECONDS: [f64; 12] =
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];

type Labels = Vec<(&'static str, String)>;

/// The metrics of a gateway. Clones share their values. No metric contains a URL or a secret.
#[derive(Clone, Debug)]
pub struct Metrics {
    deliveries: Family<Labels, Counter>,
    failures: Family<Labels, Counter>,
    failing: Family<Labels, Gauge>,
    durations: Family<Labels, Histogram>,
    call_outcomes: Family<Labels, Counter>,
    call_failures: Family<Labels, Counter>,
    calls_in_flight: Family<Labels, Gauge>,
    call_durations: Family<Labels, Histogram>,
}

/// The series of one webhook.
pub(crate) struct WebhookMetrics {
    pub(crate) deliveries: Counter,
    pub(crate) receiver_failures: Counter,
    pub(crate) cluster_failures: Counter,
    pub(crate) failing: Gauge,
    pub(crate) durations: Histogram,
}

/// The series of one endpoint.
pub(crate) struct EndpointMetrics {
    pub(crate) replies: Counter,
    pub(crate) rejections: Counter,
    pub(crate) unknown: Counter,
    pub(crate) server_failures: Counter,
    pub(crate) cluster_failures: Counter,
    pub(crate) in_flight: Gauge,
    pub(crate) durations: Histogram,
}

impl Default for Metrics {
    fn default() -> Self {
        let histogram: fn() -> Histogram = || Histogram::new(DURATION_BUCKETS_SECONDS);
        Self {
            deliveries: Family::default(),
            failures: Family::default(),
            failing: Family::default(),
            durations: Family::new_with_constructor(histogram),
            call_outcomes: Family::default(),
            call_failures: Family::default(),
            calls_in_flight: Family::default(),
            call_durations: Family::new_with_constructor(histogram),
        }
    }
}

impl Metrics {
    /// Creates all series of a webhook, so that they are exported before its first event.
    pub(crate) fn webhook(&self, name: &str) -> WebhookMetrics {
        let labels: Labels = vec![("webhook", name.to_owned())];
        let failures = |source: &str| {
            let labels: Labels = vec![("webhook", name.to_owned()), ("source", source.to_owned())];
            self.failures.get_or_create_owned(&labels)
        };
        WebhookMetrics {
            deliveries: self.deliveries.get_or_create_owned(&labels),
            receiver_failures: failures("receiver"),
            cluster_failures: failures("cluster"),
            failing: self.failing.get_or_create_owned(&labels),
            durations: self.durations.get_or_create_owned(&labels),
        }
    }

    /// Creates all series of an endpoint. The label is `name`, because the Prometheus Operator sets `endpoint`.
    pub(crate) fn endpoint(&self, name: &str) -> EndpointMetrics {
        let labels: Labels = vec![("name", name.to_owned())];
        let counter = |family: &Family<Labels, Counter>, label: &'static str, value: &str| {
            family.get_or_create_owned(&vec![("name", name.to_owned()), (label, value.to_owned())])
        };
        EndpointMetrics {
            replies: counter(&self.call_outcomes, "outcome", "reply"),
            rejections: counter(&self.call_outcomes, "outcome", "rejection"),
            unknown: counter(&self.call_outcomes, "outcome", "unknown"),
            server_failures: counter(&self.call_failures, "source", "server"),
            cluster_failures: counter(&self.call_failures, "source", "cluster"),
            in_flight: self.calls_in_flight.get_or_create_owned(&labels),
            durations: self.call_durations.get_or_create_owned(&labels),
        }
    }

    /// Returns the metrics in the Prometheus text format.
    ///
    /// # Errors
    /// If a value cannot be formatted.
    pub fn encode(&self) -> Result<String, fmt::Error> {
        let mut root = Registry::with_prefix("quorate_gateway");
        let registry = root.sub_registry_with_prefix("webhook");
        registry.register("deliveries", "Requests that got a 2xx status", self.deliveries.clone());
        registry.register("failures", "Failed attempts, which are retried", self.failures.clone());
        registry.register("failing", "1 from a failure until the webhook recovers", self.failing.clone());
        registry.register(
            "request_duration_seconds",
            "Duration of requests, including failed ones",
            self.durations.clone(),
        );
        let registry = root.sub_registry_with_prefix("endpoint");
        registry.register("calls", "Calls that got an outcome", self.call_outcomes.clone());
        registry.register("failures", "Failed requests and streams", self.call_failures.clone());
        registry.register(
            "requests_in_flight",
            "Requests that await a response",
            self.calls_in_flight.clone(),
        );
        registry.register(
            "request_duration_seconds",
            "Duration of requests, including failed ones",
            self.call_durations.clone(),
        );
        let mut text = String::new();
        prometheus_text::encode(&mut text, &root)?;
        Ok(text)
    }
}
