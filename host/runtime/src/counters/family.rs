//! The data model in which metrics are passed to the exporter.

/// The labels of one series.
pub type Labels = Vec<(&'static str, String)>;

/// A metric with all its series.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// The metric's name, including its unit, and the suffix `_total` for a counter.
    pub name: &'static str,
    /// The one-sentence help text.
    pub help: &'static str,
    pub kind: MetricKind,
    /// One sample per series.
    pub samples: Vec<Sample>,
}

/// The Prometheus type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that only increases during the life of the process.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// Counts of observations in buckets.
    Histogram,
}

/// The value of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels that distinguish this series from the metric's other series.
    pub labels: Labels,
    pub value: SampleValue,
}

/// The value of a sample.
#[derive(Clone, Debug, PartialEq)]
pub enum SampleValue {
    /// An integer value.
    Count(u64),
    /// A floating-point value.
    Number(f64),
    /// A histogram's buckets and sum.
    Distribution(Distribution),
}

/// A snapshot of a histogram.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Distribution {
    /// The upper bound and the count of each bucket. The counts are not cumulative.
    pub buckets: Vec<(f64, u64)>,
    /// The sum of all observed values.
    pub sum: f64,
}

impl From<u64> for SampleValue {
    fn from(count: u64) -> Self {
        Self::Count(count)
    }
}

impl From<usize> for SampleValue {
    fn from(count: usize) -> Self {
        Self::Count(u64::try_from(count).unwrap_or(u64::MAX))
    }
}

impl From<f64> for SampleValue {
    fn from(number: f64) -> Self {
        Self::Number(number)
    }
}

impl Family {
    fn new<V: Into<SampleValue>>(
        kind: MetricKind,
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        let sample = |(labels, value): (Labels, V)| Sample { labels, value: value.into() };
        Self { name, help, kind, samples: samples.into_iter().map(sample).collect() }
    }

    /// Creates a counter with a single, unlabeled series.
    #[must_use]
    pub fn counter(name: &'static str, help: &'static str, value: impl Into<SampleValue>) -> Self {
        Self::counters(name, help, [(Labels::new(), value)])
    }

    /// Creates a counter with one series per label set.
    pub fn counters<V: Into<SampleValue>>(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        Self::new(MetricKind::Counter, name, help, samples)
    }

    /// Creates a gauge with a single, unlabeled series.
    #[must_use]
    pub fn gauge(name: &'static str, help: &'static str, value: impl Into<SampleValue>) -> Self {
        Self::gauges(name, help, [(Labels::new(), value)])
    }

    /// Creates a gauge with one series per label set.
    pub fn gauges<V: Into<SampleValue>>(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        Self::new(MetricKind::Gauge, name, help, samples)
    }

    /// Creates a histogram with one series per label set.
    pub(crate) fn histograms(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, Distribution)>,
    ) -> Self {
        let samples = samples
            .into_iter()
            .map(|(labels, distribution)| (labels, SampleValue::Distribution(distribution)));
        Self::new(MetricKind::Histogram, name, help, samples)
    }
}

/// Creates a label set with a single label.
pub(crate) fn label(name: &'static str, value: impl Into<String>) -> Labels {
    vec![(name, value.into())]
}
