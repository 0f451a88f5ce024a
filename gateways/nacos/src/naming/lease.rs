//! Maintains the gateway's lease in the registry, with keep-alives that also forward the heartbeats of
//! instances.

use super::{Naming, lease_state::LeaseState};
use crate::connections::{Connection, Connections};
use crate::environment::random_id;
use crate::log_throttle::LogThrottle;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{AnswerReceiver, Writer};
use nacos_rules::naming::{Answer, Instance, Operation, ServiceName};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How often the gateway renews its lease.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before another attempt to acquire a lease.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Formats IDs as comma-separated ranges, such as `1-40,57`.
fn format_ranges(ids: &BTreeSet<u64>) -> String {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for id in ids {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *id => *last = *id,
            _ => ranges.push((*id, *id)),
        }
    }
    let range = |(first, last): &(u64, u64)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    ranges.iter().map(range).collect::<Vec<_>>().join(",")
}

impl Naming {
    /// Renews the gateway's lease periodically, and acquires a new one whenever it is lost. Never returns.
    pub(crate) async fn maintain_lease(&self, connections: &Connections) {
        // A separate queue, so that a backlog of registrations cannot make the lease or heartbeats expire.
        let writer = Writer::start(self.gateway_identity.submitter(&self.group.name));
        let mut ticks = interval(KEEP_ALIVE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.lease_check.notified() => {}
            }
            if !self.send_keep_alive(&writer).await {
                self.acquire_lease(&writer).await;
                // Republishing may take longer than the new lease lasts.
                tokio::select! {
                    () = self.republish_all(connections) => {}
                    () = self.renew_until_lost(&writer) => {}
                }
            }
        }
    }

    async fn renew_until_lost(&self, writer: &Writer) {
        loop {
            sleep(KEEP_ALIVE_INTERVAL).await;
            if !self.send_keep_alive(writer).await {
                return;
            }
        }
    }

    /// Sends a keep-alive with the pending heartbeats. Returns `false` if the gateway needs a new lease. A
    /// failed request does not count as a lost lease.
    async fn send_keep_alive(&self, writer: &Writer) -> bool {
        let gateway = self.gateway_name();
        if gateway.is_empty() {
            return false;
        }
        let instance_ids = std::mem::take(&mut *self.pending_heartbeats.lock());
        let alive = Operation::Alive { gateway, first: false, heard: format_ranges(&instance_ids) };
        match writer.execute_checked(&alive).await {
            Ok(Answer::Alive { known, unknown, gateways, .. }) => {
                let now = Instant::now();
                self.heartbeats.lock().retain(|_, heartbeat| heartbeat.is_current(&unknown, now));
                *self.gateways.lock() = gateways;
                self.lease_state.send_if_modified(LeaseState::record_success);
                known
            }
            Ok(_) => true,
            Err(refusal) => {
                tracing::warn!("failed to send a keep-alive to the registry: {refusal}");
                self.pending_heartbeats.lock().extend(instance_ids);
                // A quota error alone does not make the registry drop the gateway, so it is not counted as a
                // failure.
                if refusal.kind != RefusalKind::OverQuota {
                    self.lease_state.send_if_modified(|state| state.record_failure(refusal));
                }
                true
            }
        }
    }

    /// Acquires a lease under a new gateway name.
    async fn acquire_lease(&self, writer: &Writer) {
        let name = random_id();
        let alive = Operation::Alive { gateway: name.clone(), first: true, heard: String::new() };
        let (mut last_refusal, mut log_throttle) = (None, LogThrottle::default());
        while let Err(refusal) = writer.execute_checked(&alive).await {
            let is_new = last_refusal.replace(refusal.kind) != Some(refusal.kind);
            if log_throttle.should_log() || is_new {
                tracing::warn!(
                    group = self.group.name,
                    "instance registration is unavailable on this gateway: {refusal}"
                );
            }
            // Retry less often after a quota error, which only an operator can resolve.
            let delay =
                if refusal.kind == RefusalKind::OverQuota { KEEP_ALIVE_INTERVAL } else { RETRY_DELAY };
            self.lease_state.send_modify(|state| state.refusal = Some(refusal));
            sleep(delay).await;
        }
        if last_refusal.is_some() {
            tracing::info!(group = self.group.name, "instance registration is available on this gateway");
        }
        // Forget the cached instance IDs: if the group was re-created, it assigns the same IDs to different
        // instances.
        self.heartbeats.lock().clear();
        self.pending_heartbeats.lock().clear();
        self.lease_state.send_replace(LeaseState::acquired(name));
    }

    /// Enqueues a `Publish` operation on behalf of a client, using the gateway's own identity.
    async fn publish_for(
        &self,
        connection: &Connection,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<AnswerReceiver, Refusal> {
        let (gateway, connection_id, service) = (self.gateway_name(), connection.local_id(), service.clone());
        let publish = Operation::Publish { gateway, connection: connection_id, service, instances };
        self.gateway_identity
            .writer(&self.group.name)
            .enqueue(&publish, Some(connection.begin_operation()))
            .await
    }

    async fn republish_all(&self, connections: &Connections) {
        let mut pending = Vec::new();
        for connection in connections.all() {
            for (service, instances) in connection.published() {
                if !self.partition.contains(&service.namespace) {
                    continue;
                }
                if let Ok(receiver) = self.publish_for(&connection, &service, instances.clone()).await {
                    pending.push((connection.clone(), service, instances, receiver));
                }
            }
        }
        for (connection, service, mut sent, mut receiver) in pending {
            // Only quota errors need handling, because any other refusal also occurred when the client first
            // published these instances. A receive error means that the client has disconnected.
            while let Ok(answer) = receiver.await {
                if matches!(&answer, Ok(Answer::Refused(refused)) if refused.over_limit)
                    || answer.is_err_and(|refusal| refusal.kind == RefusalKind::OverQuota)
                {
                    // The client assumes that it is still registered. Disconnect it, so that it registers
                    // again and receives the error.
                    connection.close();
                    break;
                }
                // The client's own updates use a different queue, so this operation may have overwritten a
                // newer one.
                let newest = connection.published_instances(&service);
                if newest == sent {
                    break;
                }
                let Ok(next) = self.publish_for(&connection, &service, newest.clone()).await else { break };
                (sent, receiver) = (newest, next);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_ids_are_formatted_as_ranges() {
        assert_eq!(format_ranges(&[1, 2, 3, 7, 9, 10].into()), "1-3,7,9-10");
        assert_eq!(format_ranges(&BTreeSet::new()), "");
    }
}
