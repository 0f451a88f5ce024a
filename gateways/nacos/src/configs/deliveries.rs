//! Reports which client received which version of a configuration, for the push traces.

use super::Configs;
use crate::log_throttle::LogThrottle;
use nacos_rules::config::{Command, Head};
use nacos_rules::listeners::Profile;
use nacos_rules::pushes::{PUSHES_PER_REPORT_MAX, Push};
use std::collections::{HashSet, VecDeque};
use std::hash::BuildHasher;
use std::time::Duration;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Further deliveries are not traced until the queue has room.
const QUEUED_MAX: usize = 20_000;
/// Forgetting deliveries only causes reports that the plugin ignores.
const REMEMBERED_MAX: usize = 200_000;

/// The deliveries that await a report.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    queue: VecDeque<Push>,
    /// The hashes of earlier deliveries, so that a polling client causes no writes.
    seen: HashSet<u64>,
}

impl Deliveries {
    fn record(&mut self, head: &Head, client: &Profile, at_ms: u64) {
        if self.seen.len() >= REMEMBERED_MAX {
            self.seen.clear();
        }
        let Profile { labels, app, agent } = client;
        let hash = self.seen.hasher().hash_one((
            &head.config,
            head.revision,
            head.modified_ms,
            &labels.ip,
            &labels.tag,
            app,
            agent,
        ));
        if self.queue.len() < QUEUED_MAX && self.seen.insert(hash) {
            self.queue.push_back(Push {
                config: head.config.clone(),
                md5: head.md5.clone(),
                client: client.clone(),
                at_ms,
            });
        }
    }

    fn take_report(&mut self) -> Vec<Push> {
        self.queue.drain(..self.queue.len().min(PUSHES_PER_REPORT_MAX)).collect()
    }
}

impl Configs {
    /// Records that a client is being sent this version's content.
    pub(crate) fn record_delivery(&self, head: &Head, client: &Profile) {
        self.deliveries.lock().record(head, client, self.group.environment.unix_ms());
    }

    /// Reports deliveries under the gateway's `address`. A report waits through an outage, and is dropped if
    /// it is refused. Never returns.
    pub(super) async fn report_deliveries(&self, address: &str) {
        let mut log_throttle = LogThrottle::default();
        loop {
            let pushes = self.deliveries.lock().take_report();
            let count = pushes.len();
            let report = Command::ReportPushes { gateway: address.to_owned(), pushes };
            if count > 0
                && let Err(refusal) = self.submit_and_wait(&self.gateway_identity, &report, "", true).await
                && !refusal.needs_upgrade()
                && log_throttle.should_log()
            {
                tracing::warn!("failed to report push traces: {refusal}");
            }
            if count < PUSHES_PER_REPORT_MAX {
                self.group.sleep(REPORT_INTERVAL).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(revision: u64) -> Head {
        let head = serde_json::json!({
            "config": { "data_id": "a" }, "id": 1, "md5": "", "bytes": 0,
            "created_ms": 0, "modified_ms": 0, "revision": revision,
        });
        serde_json::from_value(head).unwrap()
    }

    #[test]
    fn only_the_first_delivery_of_a_version_to_a_client_is_reported() {
        let mut deliveries = Deliveries::default();
        for (revision, app, at_ms) in [(1, "a", 10), (1, "a", 11), (1, "b", 12), (2, "a", 13)] {
            deliveries.record(&head(revision), &Profile { app: app.to_owned(), ..Profile::default() }, at_ms);
        }
        assert_eq!(Vec::from_iter(deliveries.take_report().iter().map(|push| push.at_ms)), [10, 12, 13]);
        assert!(deliveries.take_report().is_empty());
    }
}
