//! Accepts changes of ephemeral instances without a quorum, and submits them when it returns.

use super::{Naming, execution::checked};
use crate::connections::Connection;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Identity, Writer};
use nacos_rules::naming::{Answer, INSTANCES_MAX, ServiceName};
use quorate_nacos_decisions::availability::Phase;
use quorate_nacos_decisions::overlay::{Change, Entry, Full, Owner};
use quorate_nacos_decisions::reconciliation::{Plan, Recovery, operation};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const INTERVAL: Duration = Duration::from_millis(500);
/// Coalesces a burst of deferred changes, each of which would otherwise send every subscriber the whole list.
const PUSH_DELAY_MS: u64 = 500;

/// Submits a deferred change.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    /// The caller's usual queue, so that the change follows any operation that the outage caught in flight.
    pub(super) writer: Writer,
    pub(super) connection: Option<Arc<Connection>>,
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
        let accepted_ms = self.group.environment.unix_ms();
        // A connection's changes must keep their order, which a repetition would break. Its `Close` follows them anyway.
        let time = matches!(owner, Owner::Heartbeat(..)).then_some(accepted_ms);
        let submit = async || match self.submit(&sender, service, &owner, &change, time).await? {
            // The client is still waiting, so no other wish is later, whatever the clocks say.
            Answer::Overdue | Answer::Superseded => {
                self.submit(&sender, service, &owner, &change, None).await
            }
            answer => Ok(answer),
        };
        // A change must not overtake a deferred one.
        if !self.is_deferred(service, &owner)
            && let Some(answer) = self.group.while_available(submit()).await
        {
            let (answer, mut known) = (answer?, self.known.lock());
            if known.overlay.confirm(service, change.instances()) {
                known.touch(service, self.group.environment.unix_ms());
                self.push(service, |_| true);
            }
            return Ok(Some(answer));
        }
        permission()?;
        if let Some(refusal) = self.group.own_token_refusal().filter(|_| !change.instances().is_empty()) {
            return Err(refusal);
        }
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
            return self.group.change(submit()).await.map(Some);
        }
        self.defer(service, owner, change, sender, accepted_ms).map(|()| None)
    }

    /// Submits a change, which is timed if it has `accepted_ms`. If the lease was lost, retries under the gateway's new name.
    async fn submit(
        &self,
        sender: &Sender,
        service: &ServiceName,
        owner: &Owner,
        change: &Change,
        accepted_ms: Option<u64>,
    ) -> Result<Answer, Refusal> {
        loop {
            let name = self.gateway_name();
            let Some(operation) = operation(name.clone(), service.clone(), owner.clone(), change.clone())
            else {
                return Ok(Answer::Done);
            };
            let (writer, client) = (&sender.writer, sender.connection.as_deref());
            let answer = match accepted_ms {
                Some(accepted_ms) => self.send_timed(writer, &operation, client, accepted_ms).await?,
                None => self.send(writer, &operation, client).await?,
            };
            self.group.record_answer();
            match answer {
                Answer::Refused(refused)
                    if refused.reason == nacos_rules::naming::Refusal::UnknownGateway =>
                {
                    if matches!(owner, Owner::Former(..)) {
                        return Ok(Answer::Done);
                    }
                    self.wait_for_new_lease(&name).await?;
                }
                answer => return checked(answer),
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
        accepted_ms: u64,
    ) -> Result<(), Refusal> {
        let mut known = self.known.lock();
        // Checked under the lock, so that the cleanup after a disconnect comes last.
        if sender.connection.as_ref().is_some_and(|connection| connection.closed().is_cancelled()) {
            return Err(RefusalKind::Unavailable.with_message("the client disconnected"));
        }
        known.overlay.record(service, owner, change, sender, accepted_ms).map_err(|Full| {
            RefusalKind::Unavailable.with_message(
                "this gateway cannot hold more registrations until the cluster is available; try another one",
            )
        })?;
        known.touch(service, self.group.environment.unix_ms());
        drop(known);
        self.push_after(PUSH_DELAY_MS, service, |_| true);
        Ok(())
    }

    /// Applies the heartbeat timeouts of deferred registrations. Never returns.
    pub(super) async fn expire_deferred(&self) {
        loop {
            self.group.sleep(INTERVAL).await;
            let mut known = self.known.lock();
            for service in known.overlay.expire(self.group.now()) {
                known.touch(&service, self.group.environment.unix_ms());
                self.push(&service, |_| true);
            }
        }
    }

    /// Submits the deferred changes whenever the registry is available. Never returns.
    pub(super) async fn reconcile(self: &Arc<Self>) {
        let mut had_silent_gateways_at = Duration::ZERO;
        loop {
            self.group.wait_until(|phase| phase == Phase::Available).await;
            let now = self.group.now();
            if self.peers.lock().has_silent(now) {
                had_silent_gateways_at = now;
            }
            let recovery = Recovery { since: self.group.available_since(), had_silent_gateways_at };
            let Plan { submissions, dropped: mut answered, reads } = self.known.lock().plan(recovery, now);
            let submit = |(service, owner, entry): (_, _, Entry<Sender>)| {
                let naming = self.clone();
                async move {
                    naming.submit_deferred(&service, &owner, &entry).await.then_some((
                        service,
                        owner,
                        entry.sequence,
                    ))
                }
            };
            answered.extend(
                submissions
                    .into_iter()
                    .map(submit)
                    .collect::<JoinSet<_>>()
                    .join_all()
                    .await
                    .into_iter()
                    .flatten(),
            );
            let services: BTreeSet<_> = answered.iter().map(|(service, ..)| service.clone()).collect();
            // Read the result before dropping the changes, so that subscribers never miss an instance.
            if !self.refresh(services.union(&reads).cloned().collect()).await || services.is_empty() {
                self.group.sleep(INTERVAL).await;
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
        let refusal =
            match self.submit(&entry.sender, service, owner, &entry.change, Some(entry.accepted_ms)).await {
                Ok(answer) => return answer != Answer::Overdue,
                Err(refusal) => refusal,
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
