//! Measures the network round-trip time to other nodes, using heartbeats.

use crate::{RaftMessage, RaftMessageType};
use quorate_types::NodeId;
use std::{collections::BTreeMap, mem, time::Duration};

/// A minimum round-trip time is retained for one to two periods of this length. That outlasts a burst of
/// load, whose queuing delay would otherwise be mistaken for network distance.
const PERIOD: Duration = Duration::from_secs(300);

/// The shortest recent round trip to each node. The minimum excludes the time spent in queues.
#[derive(Default)]
pub(crate) struct RoundTrips {
    current: BTreeMap<NodeId, Duration>,
    previous: BTreeMap<NodeId, Duration>,
    period_start: Duration,
}

impl RoundTrips {
    /// Records a sample if `message` answers a heartbeat.
    pub(crate) fn observe(&mut self, message: &RaftMessage, now: Duration) {
        if message.r#type() == RaftMessageType::HeartbeatResponse
            && message.sent_stamp > 0
            && let Some(sample) = now.checked_sub(Duration::from_micros(message.sent_stamp))
        {
            self.record(NodeId(message.from_node), sample, now);
        }
    }

    fn record(&mut self, node: NodeId, sample: Duration, now: Duration) {
        if now >= self.period_start + PERIOD {
            (self.previous, self.period_start) = (mem::take(&mut self.current), now);
        }
        let shortest = self.current.entry(node).or_insert(sample);
        *shortest = sample.min(*shortest);
    }

    /// Returns the round-trip time to the nearest majority of `voters`, or zero until a majority has
    /// responded.
    pub(crate) fn to_quorum(&self, local_node: NodeId, voters: impl Iterator<Item = NodeId>) -> Duration {
        let shortest =
            |node| self.current.get(&node).into_iter().chain(self.previous.get(&node)).min().copied();
        let mut times: Vec<_> = voters
            .map(|node| if node == local_node { Some(Duration::ZERO) } else { shortest(node) })
            .collect();
        times.sort_unstable_by_key(|time| time.unwrap_or(Duration::MAX));
        times.get(times.len() / 2).copied().flatten().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum_ms(trips: &RoundTrips, voters: u64) -> u128 {
        trips.to_quorum(NodeId(1), (1..=voters).map(NodeId)).as_millis()
    }

    #[test]
    fn quorum_round_trip_uses_the_nearest_majority() {
        let mut trips = RoundTrips::default();
        for (node, ms) in [(2, 80), (3, 30), (3, 500)] {
            trips.record(NodeId(node), Duration::from_millis(ms), Duration::ZERO);
        }
        assert_eq!([1, 2, 3, 5, 7].map(|voters| quorum_ms(&trips, voters)), [0, 80, 30, 80, 0]);
    }

    #[test]
    fn longer_round_trip_time_replaces_the_minimum_after_two_measurement_periods() {
        let mut trips = RoundTrips::default();
        let seen = [(0, 1), (1, 30), (2, 30)].map(|(periods, ms)| {
            trips.record(NodeId(2), Duration::from_millis(ms), PERIOD * periods);
            quorum_ms(&trips, 2)
        });
        assert_eq!(seen, [1, 1, 30]);
    }
}
