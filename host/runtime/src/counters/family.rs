//! Metrics as whoever serves them gets them.

/// The labels of one series.
pub type Labels = Vec<(&'static str, String)>;

/// A metric with all its series.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// Its name, with its unit, and `_total` if it only grows.
    pub name: &'static str,
    /// What it says, in a sentence.
    pub help: &'static str,
    /// How its values are meant.
    pub kind: Kind,
    /// Its series.
    pub samples: Vec<Sample>,
}

/// How the values of a metric are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// They only grow, until the process ends.
    Counter,
    /// They go up and down.
    Gauge,
    /// They say how many events there were of which size.
    Histogram,
}

/// The value of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// What tells it from the others of its metric.
    pub labels: Labels,
    /// What it is.
    pub value: Value,
}

/// A value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A number of things.
    Count(u64),
    /// Any other number.
    Number(f64),
    /// Sizes.
    Distribution(Distribution),
}

/// How many events there were of which size.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Distribution {
    /// The upper bound of each bucket, and how many are in it and not in one before.
    pub buckets: Vec<(f64, u64)>,
    /// All sizes together.
    pub sum: f64,
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        Self::Count(count)
    }
}

impl From<usize> for Value {
    fn from(count: usize) -> Self {
        Self::Count(u64::try_from(count).unwrap_or(u64::MAX))
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::Number(number)
    }
}

impl Family {
    fn new<V: Into<Value>>(
        kind: Kind,
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        let sample = |(labels, value): (Labels, V)| Sample { labels, value: value.into() };
        Self { name, help, kind, samples: samples.into_iter().map(sample).collect() }
    }

    /// One that only grows, with a single series.
    #[must_use]
    pub fn counter(name: &'static str, help: &'static str, value: impl Into<Value>) -> Self {
        Self::counters(name, help, [(Labels::new(), value)])
    }

    /// One that only grows.
    pub fn counters<V: Into<Value>>(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        Self::new(Kind::Counter, name, help, samples)
    }

    /// One that goes up and down, with a single series.
    #[must_use]
    pub fn gauge(name: &'static str, help: &'static str, value: impl Into<Value>) -> Self {
        Self::gauges(name, help, [(Labels::new(), value)])
    }

    /// One that goes up and down.
    pub fn gauges<V: Into<Value>>(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, V)>,
    ) -> Self {
        Self::new(Kind::Gauge, name, help, samples)
    }

    /// One that tells sizes.
    pub(crate) fn histograms(
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (Labels, Distribution)>,
    ) -> Self {
        let samples = samples.into_iter().map(|(labels, sizes)| (labels, Value::Distribution(sizes)));
        Self::new(Kind::Histogram, name, help, samples)
    }
}

/// The labels of a series that one label tells from the others.
pub(crate) fn label(name: &'static str, value: impl Into<String>) -> Labels {
    vec![(name, value.into())]
}
