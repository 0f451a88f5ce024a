//! Workload specifications and their text format, which the command line and the load generators share.

use std::{fmt, str::FromStr};

/// The maximum number of callers, or of pipelined commands in flight.
const CONCURRENCY_MAX: u32 = 10_000;
/// The maximum rate of an open loop, in operations per second.
const RATE_MAX: u32 = 1_000_000;

/// The operation that a workload sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    /// A read that sees every previously acknowledged write.
    Linearizable,
    /// A read that is linearizable as long as clocks run at the same rate.
    Lease,
    /// A read that is at most one second stale.
    Bounded,
    /// A read of the contacted node's local state.
    Local,
    /// A random mix of linearizable reads and puts. The value is the percentage of reads.
    Mixed(u8),
}

/// The arrival pattern of a workload's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// A closed loop with this many callers, each of which waits for its response.
    Callers(usize),
    /// A single caller with this many puts in flight.
    Pipeline(usize),
    /// An open loop with this many evenly spaced operations per second.
    Rate(u32),
    /// An open loop with this many operations per second on average, at independent random times.
    Poisson(u32),
}

/// A workload: an operation and its arrival pattern, written as `put:callers:64`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) operation: Operation,
    pub(crate) arrival: Arrival,
}

/// A workload and its measured duration in seconds, written as `put:callers:64:10`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimedLoad {
    pub(crate) load: Load,
    pub(crate) seconds: u32,
}

impl Operation {
    /// Returns the name used in reports.
    fn title(self) -> String {
        match self {
            Self::Put => self.to_string(),
            Self::Linearizable | Self::Lease | Self::Local => format!("{self} read"),
            Self::Bounded => "bounded read (1 s)".to_owned(),
            Self::Mixed(percent) => format!("{percent}% reads"),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        if let Some(percent) = text.strip_prefix("mixed-") {
            return percent.parse().ok().filter(|percent| *percent <= 100).map(Self::Mixed);
        }
        let plain = [Self::Put, Self::Linearizable, Self::Lease, Self::Bounded, Self::Local];
        plain.into_iter().find(|operation| operation.to_string() == text)
    }

    /// Randomly picks a read or a put for a `Mixed` operation. Returns any other operation unchanged.
    pub(super) fn draw(self, random: &mut fastrand::Rng) -> Self {
        match self {
            Self::Mixed(percent) if random.u8(..100) < percent => Self::Linearizable,
            Self::Mixed(_) => Self::Put,
            plain => plain,
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Put => "put",
            Self::Linearizable => "linearizable",
            Self::Lease => "lease",
            Self::Bounded => "bounded",
            Self::Local => "local",
            Self::Mixed(percent) => return write!(formatter, "mixed-{percent}"),
        })
    }
}

impl Load {
    pub(crate) fn new(operation: Operation, arrival: Arrival) -> Self {
        Self { operation, arrival }
    }

    /// Returns the description used in reports.
    pub(crate) fn title(&self) -> String {
        let operation = self.operation.title();
        match self.arrival {
            Arrival::Callers(1) => format!("{operation}, 1 caller"),
            Arrival::Callers(callers) => format!("{operation}, {callers} callers"),
            Arrival::Pipeline(puts) => format!("{operation}, {puts} in flight"),
            Arrival::Rate(rate) => format!("{operation}, {rate} per second"),
            Arrival::Poisson(rate) => format!("{operation}, {rate} per second at random times"),
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:", self.operation)?;
        match self.arrival {
            Arrival::Callers(callers) => write!(formatter, "callers:{callers}"),
            Arrival::Pipeline(puts) => write!(formatter, "pipeline:{puts}"),
            Arrival::Rate(rate) => write!(formatter, "rate:{rate}"),
            Arrival::Poisson(rate) => write!(formatter, "poisson:{rate}"),
        }
    }
}

impl FromStr for Load {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts: Vec<&str> = text.split(':').collect();
        let [operation, arrival, number] = parts[..] else {
            return Err("expected a workload with three parts, such as put:callers:64".to_owned());
        };
        let operation = Operation::parse(operation).ok_or_else(|| {
            format!(
                "unknown operation {operation:?}: expected put, linearizable, lease, bounded, local or \
                 mixed-PERCENT"
            )
        })?;
        let parse_up_to = |max: u32| {
            let number = number.parse::<u32>().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| format!("{arrival}:{} is not between 1 and {max}", parts[2]))
        };
        let concurrency = || parse_up_to(CONCURRENCY_MAX).map(|number| number as usize);
        let arrival = match arrival {
            "callers" => Arrival::Callers(concurrency()?),
            "pipeline" if operation == Operation::Put => Arrival::Pipeline(concurrency()?),
            "pipeline" => return Err("only puts can be pipelined".to_owned()),
            "rate" => Arrival::Rate(parse_up_to(RATE_MAX)?),
            "poisson" => Arrival::Poisson(parse_up_to(RATE_MAX)?),
            _ => {
                return Err(format!("unknown mode {arrival:?}: expected callers, pipeline, rate or poisson"));
            }
        };
        Ok(Self { operation, arrival })
    }
}

impl fmt::Display for TimedLoad {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.load, self.seconds)
    }
}

impl FromStr for TimedLoad {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (load, seconds) = text.rsplit_once(':').ok_or("the duration in seconds is missing")?;
        let seconds = seconds.parse().map_err(|error| format!("{seconds:?} seconds: {error}"))?;
        Ok(Self { load: load.parse()?, seconds })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mixed_workload_has_requested_read_percentage() {
        let mut random = fastrand::Rng::with_seed(1);
        for (percent, expected) in [(0, 0..=0), (95, 9_430..=9_570), (100, 10_000..=10_000)] {
            let drawn = (0..10_000).map(|_| Operation::Mixed(percent).draw(&mut random));
            let reads = drawn.filter(|operation| *operation == Operation::Linearizable).count();
            assert!(expected.contains(&reads), "{percent}%: {reads}");
        }
    }

    #[test]
    fn workloads_round_trip_through_text() {
        for text in
            ["put:callers:64:10", "put:pipeline:1000:1", "lease:rate:1000000:3", "mixed-95:poisson:50:2"]
        {
            assert_eq!(text.parse::<TimedLoad>().expect(text).to_string(), text);
        }
    }

    #[test]
    fn invalid_workloads_are_refused_with_reason() {
        for (text, reason) in [
            ("put:callers", "three parts"),
            ("get:callers:1", "expected put"),
            ("mixed-101:callers:1", "mixed-PERCENT"),
            ("put:threads:1", "expected callers"),
            ("put:callers:0", "between 1 and 10000"),
            ("put:callers:many", "between 1 and 10000"),
            ("put:rate:1000001", "between 1 and 1000000"),
            ("local:pipeline:10", "only puts"),
        ] {
            let refused = text.parse::<Load>().expect_err(text);
            assert!(refused.contains(reason), "{text}: {refused}");
        }
    }
}
