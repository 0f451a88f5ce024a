//! Collects the heartbeats of stored instances for the next keep-alive.

use nacos_rules::naming::ServiceName;
use std::collections::BTreeMap;
use std::time::Duration;

pub const DEFAULT_HEARTBEAT_INTERVAL_MS: u64 = 5_000;
/// How often the gateway renews its lease.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// An instance is forgotten after this long without a heartbeat. A later one looks it up again.
const RETENTION: Duration = Duration::from_secs(600);

/// The service, IP address and port of an instance that was registered by its address.
pub type InstanceKey = (ServiceName, String, u16);

/// What the gateway has looked up about an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The instance's ID in the registry.
    pub instance_id: u64,
    /// The ID of the token that was authorized to send the heartbeats.
    pub token_id: u64,
    pub interval_ms: u64,
}

/// The IDs of instances, each with the time until which its heartbeat shows that it is alive.
#[derive(Debug, Default)]
pub struct Report(BTreeMap<u64, Duration>);

#[derive(Debug, Default)]
pub struct Heartbeats {
    sources: BTreeMap<InstanceKey, (Source, Duration)>,
    unreported: Report,
}

impl Heartbeats {
    #[must_use]
    pub fn source(&self, key: &InstanceKey, token_id: u64) -> Option<Source> {
        self.sources.get(key).map(|(source, _)| *source).filter(|source| source.token_id == token_id)
    }

    pub fn record(&mut self, key: InstanceKey, source: Source, now: Duration) {
        self.sources.insert(key, (source, now));
        let valid_until = now.saturating_add(Duration::from_millis(source.interval_ms) + KEEP_ALIVE_INTERVAL);
        self.unreported.0.insert(source.instance_id, valid_until);
    }

    pub fn forget(&mut self, key: &InstanceKey) {
        self.sources.remove(key);
    }

    /// Takes the unreported heartbeats. One that has waited through an outage would revive an instance that has died since.
    pub fn take_report(&mut self, now: Duration) -> Report {
        let mut report = std::mem::take(&mut self.unreported);
        report.0.retain(|_, valid_until| *valid_until >= now);
        report
    }

    /// Takes back a report that did not reach the registry.
    pub fn put_back(&mut self, mut report: Report) {
        report.0.append(&mut self.unreported.0);
        self.unreported = report;
    }

    /// Forgets the instances that the registry does not know, and the silent ones, about which it is never asked.
    pub fn prune(&mut self, unknown_ids: &[u64], now: Duration) {
        self.sources.retain(|_, (source, heard_at)| {
            now < *heard_at + RETENTION && unknown_ids.binary_search(&source.instance_id).is_err()
        });
    }
}

impl Report {
    /// Formats the IDs as comma-separated ranges, such as `1-40,57`.
    #[must_use]
    pub fn ranges(&self) -> String {
        let ids = Vec::from_iter(self.0.keys());
        let range = |run: &[&u64]| match run {
            [first, .., last] => format!("{first}-{last}"),
            _ => run[0].to_string(),
        };
        Vec::from_iter(ids.chunk_by(|one, next| **one + 1 == **next).map(range)).join(",")
    }
}

/// Returns the heartbeat interval in an instance's metadata, or the default.
pub fn heartbeat_interval_ms(metadata: &BTreeMap<String, String>) -> u64 {
    let interval = metadata.get("preserved.heart.beat.interval");
    interval.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_HEARTBEAT_INTERVAL_MS)
}
#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlay::tests::view;

    fn key(port: u16) -> InstanceKey {
        (view(0, &[]).service, "::1".to_owned(), port)
    }

    fn heard(ports: &[u16]) -> Heartbeats {
        let mut heartbeats = Heartbeats::default();
        for &port in ports {
            let source = Source { instance_id: port.into(), token_id: 0, interval_ms: 5_000 };
            heartbeats.record(key(port), source, Duration::ZERO);
        }
        heartbeats
    }

    #[test]
    fn heartbeat_is_reported_until_the_next_one_is_overdue() {
        let mut heartbeats = heard(&[1, 2, 3, 7, 9, 10]);
        for (seconds, expected) in [(0, "1-3,7,9-10"), (10, "1-3,7,9-10"), (11, "")] {
            let report = heartbeats.take_report(Duration::from_secs(seconds));
            assert_eq!(report.ranges(), expected);
            heartbeats.put_back(report);
        }
    }

    #[test]
    fn instance_is_forgotten_if_the_registry_lacks_it_or_it_stays_silent() {
        let mut heartbeats = heard(&[7, 8]);
        heartbeats.prune(&[8], KEEP_ALIVE_INTERVAL);
        assert_eq!(
            [(7, 0), (7, 1), (8, 0)].map(|(port, token)| heartbeats.source(&key(port), token).is_some()),
            [true, false, false]
        );
        heartbeats.prune(&[], RETENTION);
        assert_eq!(heartbeats.source(&key(7), 0), None);
    }
}
