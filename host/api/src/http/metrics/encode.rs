//! Encodes metric families in the Prometheus text format.

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text},
    metrics::MetricType,
    registry::Registry,
};
use quorate_runtime::metrics::{Family, MetricKind, SampleValue};
use std::fmt;

/// The suffix of a counter's name. It is stripped before encoding, because the library appends it.
const COUNTER_SUFFIX: &str = "_total";

/// Adapts metrics that are already collected to the library's `Collector` interface.
#[derive(Debug)]
struct MetricsSnapshot(Vec<Family>);

pub(super) fn encode(families: Vec<Family>) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(MetricsSnapshot(families)));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry)?;
    Ok(text)
}

impl Collector for MetricsSnapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Family { name, help, kind, samples } in &self.0 {
            let (name, metric_type) = match kind {
                MetricKind::Counter => {
                    (name.strip_suffix(COUNTER_SUFFIX).unwrap_or(name), MetricType::Counter)
                }
                MetricKind::Gauge => (*name, MetricType::Gauge),
                MetricKind::Histogram => (*name, MetricType::Histogram),
            };
            let mut metric = encoder.encode_descriptor(name, help, None, metric_type)?;
            for sample in samples {
                if sample.labels.is_empty() {
                    encode_value(&mut metric, *kind, &sample.value)?;
                } else {
                    encode_value(&mut metric.encode_family(&sample.labels)?, *kind, &sample.value)?;
                }
            }
        }
        Ok(())
    }
}

fn encode_value(metric: &mut MetricEncoder<'_>, kind: MetricKind, value: &SampleValue) -> fmt::Result {
    match (kind, value) {
        (_, SampleValue::Distribution(sizes)) => {
            let count = sizes.buckets.iter().map(|(_, count)| count).sum();
            metric.encode_histogram::<NoLabelSet>(sizes.sum, count, &sizes.buckets, None)
        }
        (MetricKind::Counter, SampleValue::Count(count)) => {
            metric.encode_counter::<NoLabelSet, _, f64>(count, None)
        }
        (MetricKind::Counter, SampleValue::Number(number)) => {
            metric.encode_counter::<NoLabelSet, _, f64>(number, None)
        }
        (_, SampleValue::Count(count)) => metric.encode_gauge(count),
        (_, SampleValue::Number(number)) => metric.encode_gauge(number),
    }
}
