//! Manages the services and instances in one `naming` group, which is called a registry.

mod addresses;
mod consumers;
mod lease;
mod lease_state;
mod reconcile;
mod refresh;
mod views;

pub(crate) use consumers::ConsumerView;

use crate::connections::Connection;
use crate::guarded::Guarded;
use crate::listener_index::ListenerIndex;
use crate::partitioning::{DataKind, Partition};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Group, Identity};
use lease_state::LeaseState;
use nacos_rules::naming::{Address, Answer, Instance, Operation, ServiceName};
use quorate_nacos_decisions::availability::Phase;
use quorate_nacos_decisions::heartbeats::heartbeat_interval_ms;
use quorate_nacos_decisions::overlay::{Change, Owner};
use quorate_nacos_decisions::services::{Known, SavedNaming};
use reconcile::Sender;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The service, IP address and port of an instance that was registered by its address.
type InstanceKey = (ServiceName, String, u16);

/// A cached heartbeat entry is evicted after this long without a heartbeat. A later heartbeat looks the
/// instance up again.
const HEARTBEAT_CACHE_TTL: Duration = Duration::from_secs(600);

/// The cached state of an instance that sends its heartbeats to this gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct HeartbeatState {
    /// The instance's ID in the registry.
    instance_id: u64,
    /// The ID of the token that was authorized to send the heartbeats.
    token_id: u64,
    last_heartbeat: Instant,
    /// The heartbeat interval that the instance asked for.
    interval_ms: u64,
}

impl HeartbeatState {
    fn new(instance_id: u64, token_id: u64, interval_ms: u64) -> Self {
        Self { instance_id, token_id, last_heartbeat: Instant::now(), interval_ms }
    }

    /// Returns whether to keep this entry, given the IDs that the registry reported as unknown. The gateway
    /// sends the registry only the IDs with a recent heartbeat, so the entries of silent instances must
    /// expire by age.
    fn is_current(&self, unknown_ids: &[u64], now: Instant) -> bool {
        now.duration_since(self.last_heartbeat) < HEARTBEAT_CACHE_TTL
            && !unknown_ids.contains(&self.instance_id)
    }
}

/// The gateway's handle to one registry (a `naming` group), with its lease, subscribers and cached services.
#[derive(Debug)]
pub(crate) struct Naming {
    /// The gateway's own identity, used for background work.
    gateway_identity: Arc<Identity>,
    pub(crate) group: Arc<Group>,
    /// The namespaces that this group holds.
    partition: Partition,
    lease_state: watch::Sender<LeaseState>,
    /// Triggers an immediate keep-alive when the lease may have been lost.
    lease_check: Notify,
    /// The names of all live gateways, as of the last keep-alive.
    gateways: Guarded<Vec<String>>,
    /// The IDs of the instances that sent a heartbeat since the last keep-alive.
    pending_heartbeats: Guarded<BTreeSet<u64>>,
    heartbeats: Guarded<HashMap<InstanceKey, HeartbeatState>>,
    listener_index: ListenerIndex<ServiceName>,
    known: Guarded<Known<Sender>>,
    /// The advertised addresses of the live gateways.
    addresses: Guarded<Vec<String>>,
    /// The cached services that have changed, each with the time at which to read it again.
    refresh_due: Guarded<BTreeMap<ServiceName, Instant>>,
    refresh_scheduled: Notify,
}

impl Naming {
    pub(crate) fn new(gateway_identity: &Arc<Identity>, tenant: &str, partition: Partition) -> Self {
        Self {
            gateway_identity: gateway_identity.clone(),
            group: Arc::new(Group::new(partition.group_name(tenant, DataKind::Naming))),
            partition,
            lease_state: watch::Sender::default(),
            lease_check: Notify::new(),
            gateways: Guarded::default(),
            pending_heartbeats: Guarded::default(),
            heartbeats: Guarded::default(),
            listener_index: ListenerIndex::new(),
            known: Guarded::default(),
            addresses: Guarded::default(),
            refresh_due: Guarded::default(),
            refresh_scheduled: Notify::new(),
        }
    }

    /// Returns the names of all live gateways, as of the last keep-alive.
    pub(crate) fn gateways(&self) -> Vec<String> {
        self.gateways.lock().clone()
    }

    pub(crate) fn listener_index(&self) -> &ListenerIndex<ServiceName> {
        &self.listener_index
    }

    /// Runs the background work for this registry, apart from the lease. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(
            self.group.monitor(&self.gateway_identity),
            self.notify_subscribers(),
            self.follow_labels(),
            self.expire_deferred(),
            self.reconcile()
        );
    }

    pub(crate) fn save(&self) -> SavedNaming {
        let (changed_index, addresses) = (self.group.changed_index(), self.addresses());
        let Known { views, lists, labels, .. } = &*self.known.lock();
        SavedNaming {
            changed_index,
            addresses,
            views: views.save(),
            lists: lists.save(),
            labels: labels.save(),
        }
    }

    pub(crate) fn restore(&self, saved: SavedNaming) {
        self.group.set_changed_index(saved.changed_index);
        *self.addresses.lock() = saved.addresses;
        let (mut known, now) = (self.known.lock(), Instant::now().into_std());
        known.views.restore(saved.views, now);
        known.lists.restore(saved.lists, now);
        known.labels.restore(saved.labels, now);
    }

    /// Replaces the instances that a client publishes for `service`.
    pub(crate) async fn publish(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<(), Refusal> {
        // Recorded instances may be republished or withdrawn with the gateway's own token.
        self.group.authorize(identity, &service.namespace, true)?;
        // Record the instances first, so that they are republished if a new lease is acquired in the
        // meantime.
        let previous = connection.replace_published(service, instances.clone());
        let (is_withdrawal, owner) = (instances.is_empty(), Owner::Connection(connection.local_id()));
        let change =
            Change::Publish { instances, withdrawn: previous.iter().map(Instance::address).collect() };
        match self.apply(identity, Some(connection), service, owner, change).await {
            Ok(_) => Ok(()),
            // Without a lease, the registry has none of this gateway's instances, so there is nothing to
            // withdraw.
            Err(refusal)
                if is_withdrawal
                    && refusal.kind == RefusalKind::OverQuota
                    && self.quota_refusal().is_some() =>
            {
                Ok(())
            }
            Err(refusal) => {
                connection.replace_published(service, previous);
                Err(refusal)
            }
        }
    }

    /// Deregisters all instances of a disconnected client, after its in-flight operations have finished.
    pub(crate) async fn remove_client(&self, connection: &Connection) {
        let mut close = pin!(async {
            connection.wait_for_operations().await;
            let close = Operation::Close { gateway: self.gateway_name(), connection: connection.local_id() };
            self.execute_and_wait(&self.gateway_identity, &close).await
        });
        let (closed, owner) =
            (self.group.while_available(&mut close).await, Owner::Connection(connection.local_id()));
        for (service, instances) in connection.published() {
            if self.partition.contains(&service.namespace)
                && (closed.is_none() || self.is_deferred(&service, &owner))
            {
                let change = Change::Publish {
                    instances: Vec::new(),
                    withdrawn: instances.iter().map(Instance::address).collect(),
                };
                let sender =
                    Sender { writer: self.gateway_identity.writer(&self.group.name), connection: None };
                // If the overlay is full, the instances stay visible until the quorum returns.
                self.defer(&service, owner.clone(), change, sender).ok();
            }
        }
        let closed = match closed {
            Some(closed) => closed,
            None => close.await,
        };
        if let Err(refusal) = closed {
            tracing::warn!(
                group = self.group.name,
                "failed to deregister the instances of a disconnected client: {refusal}"
            );
        }
    }

    /// Registers an instance by its address. Unless it is persistent, it must be kept alive by heartbeats.
    pub(crate) async fn register(
        &self,
        identity: &Identity,
        service: &ServiceName,
        instance: Instance,
        is_persistent: bool,
        (unhealthy_after_s, gone_after_s): (u16, u16),
    ) -> Result<(), Refusal> {
        if is_persistent {
            let register = Operation::Register {
                service: service.clone(),
                instance,
                gateway: None,
                unhealthy_after_s,
                gone_after_s,
            };
            return self.execute(identity, &register).await.map(drop);
        }
        let (timeouts, heard_at) = ((unhealthy_after_s, gone_after_s), Instant::now().into_std());
        let change = Change::Register { instance: instance.clone(), timeouts, heard_at, is_silent: false };
        let owner = Owner::Heartbeat(instance.ip.clone(), instance.port);
        if let Some(Answer::Registered { number: Some(instance_id) }) =
            self.apply(identity, None, service, owner, change).await?
        {
            let heartbeat = HeartbeatState::new(
                instance_id,
                identity.token_id(),
                heartbeat_interval_ms(&instance.metadata),
            );
            self.heartbeats.lock().insert((service.clone(), instance.ip, instance.port), heartbeat);
            self.pending_heartbeats.lock().insert(instance_id);
        }
        Ok(())
    }

    /// Removes an instance that was registered by its address. If `ephemeral` is given, it must match the instance.
    pub(crate) async fn deregister(
        &self,
        identity: &Identity,
        service: &ServiceName,
        ip: &str,
        port: u16,
        ephemeral: Option<bool>,
    ) -> Result<(), Refusal> {
        if let Some(ephemeral) = ephemeral {
            let view = self.view(identity, service).await?;
            let is_target = |candidate: &Instance| {
                candidate.ip == ip
                    && candidate.port == port
                    && (view.persistent || candidate.number.is_some())
            };
            if view.persistent == ephemeral && view.instances.iter().any(is_target) {
                let message = format!(
                    "{ip}:{port} was registered with ephemeral={}; pass the same value to remove it",
                    !ephemeral
                );
                return Err(RefusalKind::Invalid.with_message(message));
            }
        }
        if ephemeral == Some(false) {
            self.execute(
                identity,
                &Operation::Deregister { service: service.clone(), ip: ip.to_owned(), port },
            )
            .await?;
        } else {
            self.apply(identity, None, service, Owner::Heartbeat(ip.to_owned(), port), Change::Deregister)
                .await?;
        }
        self.heartbeats.lock().remove(&(service.clone(), ip.to_owned(), port));
        Ok(())
    }

    /// Records a heartbeat. Returns the instance's heartbeat interval in milliseconds, if it is registered.
    pub(crate) async fn record_heartbeat(
        &self,
        identity: &Identity,
        service: &ServiceName,
        ip: &str,
        port: u16,
    ) -> Result<Option<u64>, Refusal> {
        // This gateway cannot forward heartbeats, but another one may be able to.
        if let Some(refusal) = self.quota_refusal() {
            return Err(RefusalKind::Unavailable.with_message(refusal.message));
        }
        self.group.authorize(identity, &service.namespace, true)?;
        let (owner, now) = (Owner::Heartbeat(ip.to_owned(), port), Instant::now().into_std());
        if let Some(interval_ms) = self.known.lock().overlay.record_heartbeat(service, &owner, now) {
            return Ok(Some(interval_ms));
        }
        let (key, token_id) = ((service.clone(), ip.to_owned(), port), identity.token_id());
        let cached = self.heartbeats.lock().get(&key).copied();
        let found = match cached {
            Some(heartbeat) if heartbeat.token_id == token_id => {
                Some((heartbeat.instance_id, heartbeat.interval_ms))
            }
            _ => {
                let view = match self.view(identity, service).await {
                    // The client then registers again, which needs no quorum.
                    Err(refusal)
                        if refusal.kind == RefusalKind::Unavailable
                            && self.group.phase() == Phase::Outage =>
                    {
                        return Ok(None);
                    }
                    view => view?,
                };
                let is_target = |instance: &&Instance| instance.ip == ip && instance.port == port;
                view.instances.iter().filter(is_target).find_map(|candidate| {
                    Some((candidate.number?, heartbeat_interval_ms(&candidate.metadata)))
                })
            }
        };
        let Some((instance_id, interval_ms)) = found else { return Ok(None) };
        self.heartbeats.lock().insert(key, HeartbeatState::new(instance_id, token_id, interval_ms));
        self.pending_heartbeats.lock().insert(instance_id);
        Ok(Some(interval_ms))
    }

    /// Stores the result of a health check in the registry.
    pub(crate) async fn report_health(
        &self,
        service: ServiceName,
        address: Address,
        healthy: bool,
    ) -> Result<(), Refusal> {
        self.execute(&self.gateway_identity, &Operation::Checked { service, address, healthy })
            .await
            .map(drop)
    }

    /// Executes an operation as `identity`. A refusal by the registry is returned as an error, and so is an
    /// outage.
    pub(crate) async fn execute(
        &self,
        identity: &Identity,
        operation: &Operation,
    ) -> Result<Answer, Refusal> {
        self.group.change(self.execute_and_wait(identity, operation)).await
    }

    /// Like `execute`, but waits through any outage.
    async fn execute_and_wait(&self, identity: &Identity, operation: &Operation) -> Result<Answer, Refusal> {
        identity.writer(&self.group.name).execute_checked(operation).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_heartbeat_expires_when_instance_is_unknown_to_registry_or_stops_sending_heartbeats() {
        let heartbeat = HeartbeatState::new(7, 0, 5_000);
        let is_current = |unknown_ids: &[u64], elapsed: Duration| {
            heartbeat.is_current(unknown_ids, heartbeat.last_heartbeat + elapsed)
        };
        assert!(is_current(&[8], Duration::from_secs(5)));
        assert!(!is_current(&[7], Duration::from_secs(5)), "the registry has no such instance");
        assert!(
            !is_current(&[], HEARTBEAT_CACHE_TTL),
            "the registry never reports a silent instance as unknown"
        );
    }
}
