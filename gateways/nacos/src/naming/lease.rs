//! Maintains the gateway's lease in the registry, with keep-alives that also forward the heartbeats of
//! instances.

use super::{Naming, standing::Standing, write::Answered};
use crate::connections::{Connection, Connections};
use crate::log_interval::LogInterval;
use crate::refusal::{Kind, Refusal};
use nacos_rules::naming::{Answer, Instance, Operation, ServiceName};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How often the gateway renews its lease.
const PERIOD: Duration = Duration::from_secs(5);
/// The delay before another attempt to acquire a lease.
const PAUSE: Duration = Duration::from_millis(200);

/// Generates a random, unique gateway name.
pub(crate) fn new_name() -> String {
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}

/// Formats IDs as comma-separated ranges, such as `1-40,57`.
fn ranges(numbers: &BTreeSet<u64>) -> String {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *number => *last = *number,
            _ => ranges.push((*number, *number)),
        }
    }
    let range = |(first, last): &(u64, u64)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    ranges.iter().map(range).collect::<Vec<_>>().join(",")
}

impl Naming {
    /// Renews the gateway's lease periodically, and acquires a new one whenever it is lost. Never returns.
    pub(crate) async fn keep_lease(&self, connections: &Connections) {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.is_forgotten.notified() => {}
            }
            if !self.say_alive().await {
                self.begin(connections).await;
            }
        }
    }

    /// Sends a keep-alive with the pending heartbeats. Returns `false` if the gateway needs a new lease. A
    /// failed request does not count as a lost lease.
    async fn say_alive(&self) -> bool {
        let gateway = self.name();
        if gateway.is_empty() {
            return false;
        }
        let heard = std::mem::take(&mut *self.heard.lock());
        let alive = Operation::Alive { gateway, first: false, heard: ranges(&heard) };
        match self.operate(&self.itself, &alive).await {
            Ok(Answer::Alive { known, unknown, gateways }) => {
                let now = Instant::now();
                self.beating.lock().retain(|_, beating| beating.is_current(&unknown, now));
                *self.gateways.lock() = gateways;
                self.standing.send_if_modified(Standing::has_said);
                known
            }
            Ok(_) => true,
            Err(refusal) => {
                tracing::warn!("failed to send a keep-alive to the registry: {refusal}");
                self.heard.lock().extend(heard);
                // A quota error alone does not make the registry drop the gateway, so it is not counted as a
                // failure.
                if refusal.kind != Kind::OverQuota {
                    self.standing.send_if_modified(|standing| standing.could_not_say(refusal));
                }
                true
            }
        }
    }

    /// Acquires a lease under a new gateway name, and republishes the instances of all connected clients.
    async fn begin(&self, connections: &Connections) {
        let name = new_name();
        let alive = Operation::Alive { gateway: name.clone(), first: true, heard: String::new() };
        let (mut refused, mut log_interval) = (None, LogInterval::default());
        while let Err(refusal) = self.operate(&self.itself, &alive).await {
            let is_new = refused.replace(refusal.kind) != Some(refusal.kind);
            if log_interval.is_over() || is_new {
                tracing::warn!(
                    group = self.group,
                    "instance registration is unavailable on this gateway: {refusal}"
                );
            }
            // Retry less often after a quota error, which only an operator can resolve.
            let pause = if refusal.kind == Kind::OverQuota { PERIOD } else { PAUSE };
            self.standing.send_modify(|standing| standing.refusal = Some(refusal));
            sleep(pause).await;
        }
        if refused.is_some() {
            tracing::info!(group = self.group, "instance registration is available on this gateway");
        }
        // A re-created group assigns the same IDs to different instances.
        self.beating.lock().clear();
        self.heard.lock().clear();
        self.standing.send_replace(Standing::begun(name));
        self.publish_again(connections).await;
    }

    /// Enqueues a `Publish` operation on behalf of a client, using the gateway's own identity.
    async fn publish_for(
        &self,
        connection: &Connection,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<Answered, Refusal> {
        let (gateway, number, service) = (self.name(), connection.number(), service.clone());
        let publish = Operation::Publish { gateway, connection: number, service, instances };
        self.itself.writer(&self.group).enqueue(&publish, Some(connection)).await
    }

    async fn publish_again(&self, connections: &Connections) {
        let mut all = Vec::new();
        for connection in connections.all() {
            for (service, instances) in connection.published() {
                if !self.part.holds(&service.namespace) {
                    continue;
                }
                if let Ok(answered) = self.publish_for(&connection, &service, instances.clone()).await {
                    all.push((connection.clone(), service, instances, answered));
                }
            }
        }
        for (connection, service, mut told, mut answered) in all {
            // Except for quota errors, an operation that is refused now was also refused originally. A
            // receive error means that the client has disconnected.
            while let Ok(answer) = answered.await {
                if answer.is_err_and(|refusal| refusal.kind == Kind::OverQuota) {
                    // The client assumes that it is still registered. Disconnect it, so that it registers
                    // again and receives the error.
                    connection.end();
                    break;
                }
                // The client's own updates use a different queue, so this operation may have overwritten a
                // newer one.
                let newest = connection.published_of(&service);
                if newest == told {
                    break;
                }
                let Ok(next) = self.publish_for(&connection, &service, newest.clone()).await else { break };
                (told, answered) = (newest, next);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_told_as_ranges() {
        assert_eq!(ranges(&[1, 2, 3, 7, 9, 10].into()), "1-3,7,9-10");
        assert_eq!(ranges(&BTreeSet::new()), "");
    }
}
