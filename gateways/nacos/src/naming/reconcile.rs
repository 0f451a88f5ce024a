//! Accepts changes of ephemeral instances without a quorum, and submits them when it returns.

use super::Naming;
use crate::connections::Connection;
use crate::environment::unix_ms;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Identity, Writer};
use nacos_rules::naming::{Answer, INSTANCES_MAX, Operation, ServiceName};
use quorate_nacos_decisions::availability::Phase;
use quorate_nacos_decisions::overlay::{Change, Entry, Full, Owner};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_millis(500);
const CHANGES_PER_ROUND: usize = 2000;
/// Coalesces a burst of deferred changes, each of which would otherwise send every subscriber the whole list.
const PUSH_DELAY_MS: u64 = 500;

/// Submits a deferred change.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    /// The caller's usual queue, so that the change follows any operation that the outage caught in flight.
    pub(super) writer: Writer,
    pub(super) connection: Option<Arc<Connection>>,
}

fn operation(gateway: String, service: ServiceName, owner: Owner, change: Change) -> Option<Operation> {
    match (owner, change) {
        (Owner::Connection(connection), Change::Publish { instances, .. }) => {
            Some(Operation::Publish { gateway, connection, service, instances })
        }
        (_, Change::Register { instance, timeouts: (unhealthy_after_s, gone_after_s), .. }) => {
            Some(Operation::Register {
                service,
                instance,
                gateway: Some(gateway),
                unhealthy_after_s,
                gone_after_s,
            })
        }
        (Owner::Heartbeat(ip, port), Change::Deregister) => Some(Operation::Deregister { service, ip, port }),
        _ => None,
    }
}

impl Naming {
    pub(super) fn is_deferred(&self, service: &ServiceName, owner: &Owner) -> bool {
        self.known.lock().overlay.get(service, owner).is_some()
    }

    /// Applies a change of ephemeral instances. Returns the registry's answer, or `None` if it was deferred.
    pub(super) async fn apply(
        &self,
        identity: &Identity,
        connection: Option<&Arc<Connection>>,
        service: &ServiceName,
        owner: Owner,
        change: Change,
    ) -> Result<Option<Answer>, Refusal> {
        let permission = || self.group.authorize(identity, &service.namespace, true);
        // The plugin does not let a limited token use a gateway's lease.
        let author =
            if identity.is_limited() { permission().map(|()| &*self.gateway_identity)? } else { identity };
        let sender = Sender { writer: author.writer(&self.group.name), connection: connection.cloned() };
        // A change must not overtake a deferred one.
        if !self.is_deferred(service, &owner)
            && let Some(answer) =
                self.group.while_available(self.submit(&sender, service, &owner, &change)).await
        {
            return answer.map(Some);
        }
        permission()?;
        let is_persistent = self.is_persistent(identity, service).await?;
        let needs_registry = match change {
            Change::Deregister => is_persistent.unwrap_or(true) && !self.is_deferred(service, &owner),
            _ => {
                is_persistent == Some(true)
                    || change.instances().len() > INSTANCES_MAX
                    || self.quota_refusal().is_some()
            }
        };
        if needs_registry {
            return self.group.change(self.submit(&sender, service, &owner, &change)).await.map(Some);
        }
        self.defer(service, owner, change, sender).map(|()| None)
    }

    /// Submits a change. If the lease was lost, retries under the gateway's new name.
    async fn submit(
        &self,
        sender: &Sender,
        service: &ServiceName,
        owner: &Owner,
        change: &Change,
    ) -> Result<Answer, Refusal> {
        loop {
            let name = self.gateway_name();
            let Some(operation) = operation(name.clone(), service.clone(), owner.clone(), change.clone())
            else {
                return Ok(Answer::Done);
            };
            let answer = sender
                .writer
                .execute(&operation, sender.connection.as_deref().map(Connection::begin_operation))
                .await?;
            self.group.record_answer();
            match answer {
                Answer::Refused(refused)
                    if refused.reason == nacos_rules::naming::Refusal::UnknownGateway =>
                {
                    self.wait_for_new_lease(&name).await?;
                }
                Answer::Refused(refused) => return Err(refused.into()),
                answer => return Ok(answer),
            }
        }
    }

    /// Adds a change to the overlay, and shows it to this gateway's subscribers.
    pub(super) fn defer(
        &self,
        service: &ServiceName,
        owner: Owner,
        change: Change,
        sender: Sender,
    ) -> Result<(), Refusal> {
        let mut known = self.known.lock();
        // Checked under the lock, so that the cleanup after a disconnect comes last.
        if sender.connection.as_ref().is_some_and(|connection| connection.closed().is_cancelled()) {
            return Err(RefusalKind::Unavailable.with_message("the client disconnected"));
        }
        known.overlay.record(service, owner, change, sender).map_err(|Full| {
            RefusalKind::Unavailable.with_message(
                "this gateway cannot hold more registrations until the cluster is available; try another one",
            )
        })?;
        known.touch(service, unix_ms());
        drop(known);
        self.push_after(PUSH_DELAY_MS, service, |_| true);
        Ok(())
    }

    /// Applies the heartbeat timeouts of deferred registrations. Never returns.
    pub(super) async fn expire_deferred(&self) {
        loop {
            sleep(INTERVAL).await;
            let mut known = self.known.lock();
            for service in known.overlay.expire(Instant::now()) {
                known.touch(&service, unix_ms());
                self.push(&service, |_| true);
            }
        }
    }

    /// Submits the deferred changes whenever the registry is available. Never returns.
    pub(super) async fn reconcile(self: &Arc<Self>) {
        loop {
            self.group.wait_until(|phase| phase == Phase::Available).await;
            let mut submissions = tokio::task::JoinSet::new();
            for (service, owner, entry) in self.known.lock().overlay.entries().take(CHANGES_PER_ROUND) {
                let (naming, service, owner, entry) =
                    (self.clone(), service.clone(), owner.clone(), entry.clone());
                submissions.spawn(async move {
                    naming.submit_deferred(&service, &owner, &entry).await.then_some((
                        service,
                        owner,
                        entry.sequence,
                    ))
                });
            }
            let answered: Vec<_> = submissions.join_all().await.into_iter().flatten().collect();
            let services: BTreeSet<_> = answered.iter().map(|(service, ..)| service.clone()).collect();
            // Read the result before dropping the changes, so that subscribers never miss an instance.
            if services.is_empty() || !self.refresh(services.iter().cloned().collect()).await {
                sleep(INTERVAL).await;
                continue;
            }
            let mut known = self.known.lock();
            for (service, owner, sequence) in &answered {
                known.overlay.settle(service, owner, *sequence);
            }
            for service in &services {
                known.touch(service, 0);
                self.push(service, |_| true);
            }
        }
    }

    /// Returns `false` if the change must be submitted again.
    async fn submit_deferred(&self, service: &ServiceName, owner: &Owner, entry: &Entry<Sender>) -> bool {
        let Err(refusal) = self.submit(&entry.sender, service, owner, &entry.change).await else {
            return true;
        };
        let connection = entry.sender.connection.as_ref();
        if refusal.kind == RefusalKind::Unavailable {
            return connection.is_some_and(|connection| connection.closed().is_cancelled());
        }
        tracing::warn!(service = service.name, "dropping a change that was accepted in an outage: {refusal}");
        // The client then registers again and receives the error, as an HTTP client does after a heartbeat.
        if let Some(connection) = connection {
            connection.close();
        }
        true
    }
}
