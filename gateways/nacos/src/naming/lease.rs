//! The gateway says that it is there, and whom it heard.

use super::{Naming, standing::Standing, write::Answered};
use crate::connections::{Connection, Connections};
use crate::log_interval::LogInterval;
use crate::refusal::{Kind, Refusal};
use nacos_rules::naming::{Answer, Instance, Operation, ServiceName};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How often the gateway says that it is there.
const PERIOD: Duration = Duration::from_secs(5);
/// How long to wait before the registry is asked again.
const PAUSE: Duration = Duration::from_millis(200);

/// A name that no gateway had before.
pub(crate) fn new_name() -> String {
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}

/// Numbers as ranges, such as `1-40,57`.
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
    /// Keeps the gateway's lease, for ever.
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

    /// Returns whether the registry knows the gateway.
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
                // For want of room alone the registry does not forget the gateway.
                if refusal.kind != Kind::OverQuota {
                    self.standing.send_if_modified(|standing| standing.could_not_say(refusal));
                }
                true
            }
        }
    }

    /// Begins under a new name, and publishes again all that clients published.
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
            // Room is made by people, and takes them longer.
            let pause = if refusal.kind == Kind::OverQuota { PERIOD } else { PAUSE };
            self.standing.send_modify(|standing| standing.refusal = Some(refusal));
            sleep(pause).await;
        }
        if refused.is_some() {
            tracing::info!(group = self.group, "instance registration is available on this gateway");
        }
        // A re-created group assigns the same numbers to other instances.
        self.beating.lock().clear();
        self.heard.lock().clear();
        self.standing.send_replace(Standing::begun(name));
        self.publish_again(connections).await;
    }

    /// Has a client publish this of a service, by the gateway's own right.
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
            // What is refused now was so before, unless for lack of room. An error says that the client has gone.
            while let Ok(answer) = answered.await {
                if answer.is_err_and(|refusal| refusal.kind == Kind::OverQuota) {
                    // The client believes that it is there. It comes back, registers again and hears why not.
                    connection.end();
                    break;
                }
                // What the client publishes itself goes another way, and this may have overtaken it.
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
