//! Manages the services and instances in one `naming` group, which is called a registry.

mod consumers;
mod execution;
mod lease;
mod lease_state;
mod peers;
mod reconcile;
mod refresh;
mod views;

pub(crate) use consumers::ConsumerView;

use crate::connections::Connection;
use crate::guarded::Guarded;
use crate::listener_index::ListenerIndex;
use crate::partitioning::Partition;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Group, Identity};
use crate::watched::Watched;
use lease_state::LeaseState;
use nacos_rules::naming::{Address, Answer, Instance, Operation, ServiceName};
use quorate_nacos_decisions::availability::Phase;
use quorate_nacos_decisions::heartbeats::{Heartbeats, Source, heartbeat_interval_ms};
use quorate_nacos_decisions::overlay::{Change, Liveness, Owner};
use quorate_nacos_decisions::peers::Peers;
use quorate_nacos_decisions::services::{Known, SavedNaming};
use reconcile::Sender;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::Notify;

/// The gateway's handle to one registry (a `naming` group), with its lease, subscribers and cached services.
#[derive(Debug)]
pub(crate) struct Naming {
    /// The gateway's own identity, used for background work.
    gateway_identity: Arc<Identity>,
    pub(crate) group: Arc<Group>,
    /// The namespaces that this group holds.
    partition: Partition,
    lease_state: Watched<LeaseState>,
    /// Triggers an immediate keep-alive when the lease may have been lost.
    lease_check: Notify,
    /// Whether the plugin takes timed operations, as far as is known.
    takes_times: AtomicBool,
    /// The highest ID and epoch that the group has had.
    incarnation: Guarded<Option<(u64, u64)>>,
    peers: Guarded<Peers>,
    heartbeats: Guarded<Heartbeats>,
    listener_index: ListenerIndex<ServiceName>,
    known: Guarded<Known<Sender>>,
    /// The advertised addresses of the live gateways.
    addresses: Guarded<Vec<String>>,
    /// The cached services that have changed, each with the time at which to read it again.
    refresh_due: Guarded<BTreeMap<ServiceName, Duration>>,
    refresh_scheduled: Notify,
}

impl Naming {
    pub(crate) fn new(gateway_identity: &Arc<Identity>, group: Group, partition: Partition) -> Self {
        Self {
            gateway_identity: gateway_identity.clone(),
            group: Arc::new(group),
            partition,
            lease_state: Watched::default(),
            lease_check: Notify::new(),
            takes_times: AtomicBool::new(true),
            incarnation: Guarded::default(),
            peers: Guarded::default(),
            heartbeats: Guarded::default(),
            listener_index: ListenerIndex::new(),
            known: Guarded::default(),
            addresses: Guarded::default(),
            refresh_due: Guarded::default(),
            refresh_scheduled: Notify::new(),
        }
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
            self.refresh_lists(),
            self.expire_deferred(),
            self.reconcile()
        );
    }

    /// Returns a value that differs whenever there is something new to save.
    pub(crate) fn revision(&self) -> (u64, u64, Vec<String>) {
        (self.group.floor(), self.known.lock().revision(), self.addresses())
    }

    pub(crate) fn save(&self) -> SavedNaming {
        let (changed_index, addresses) = (self.group.watermark.lock().index(), self.addresses());
        let (floor, lease) = (self.group.floor(), self.gateway_name());
        let Known { views, lists, labels, overlay } = &*self.known.lock();
        SavedNaming {
            changed_index,
            addresses,
            views: views.save(floor),
            lists: lists.save(floor),
            labels: labels.save(floor),
            removals: overlay.removals(&lease),
        }
    }

    pub(crate) fn restore(&self, saved: SavedNaming) {
        *self.addresses.lock() = saved.addresses;
        let mut known = self.known.lock();
        known.views.restore(saved.views);
        known.lists.restore(saved.lists);
        known.labels.restore(saved.labels);
        for removal in saved.removals {
            known.overlay.restore(
                removal,
                Sender { writer: self.gateway_identity.writer(&self.group.name), connection: None },
            );
        }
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
            self.send_checked(&self.gateway_identity.writer(&self.group.name), &close).await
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
                self.defer(&service, owner.clone(), change, sender, self.group.environment.unix_ms()).ok();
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
        let (timeouts, heard_at) = ((unhealthy_after_s, gone_after_s), self.group.now());
        let change = Change::Register {
            instance: instance.clone(),
            timeouts,
            heard_at: Some(heard_at),
            liveness: Liveness::Heard,
        };
        let owner = Owner::Heartbeat(instance.ip.clone(), instance.port);
        if let Some(Answer::Registered { number: Some(instance_id) }) =
            self.apply(identity, None, service, owner, change).await?
        {
            let interval_ms = heartbeat_interval_ms(&instance.metadata);
            let source = Source { instance_id, token_id: identity.token_id(), interval_ms };
            self.heartbeats.lock().record((service.clone(), instance.ip, instance.port), source, heard_at);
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
        self.heartbeats.lock().forget(&(service.clone(), ip.to_owned(), port));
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
        let (owner, now) = (Owner::Heartbeat(ip.to_owned(), port), self.group.now());
        if let Some(interval_ms) = self.known.lock().overlay.record_heartbeat(service, &owner, now) {
            return Ok(Some(interval_ms));
        }
        let (key, token_id) = ((service.clone(), ip.to_owned(), port), identity.token_id());
        let cached = self.heartbeats.lock().source(&key, token_id);
        let found = match cached {
            Some(source) => Some(source),
            None => {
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
                    let interval_ms = heartbeat_interval_ms(&candidate.metadata);
                    Some(Source { instance_id: candidate.number?, token_id, interval_ms })
                })
            }
        };
        let Some(source) = found else { return Ok(None) };
        self.heartbeats.lock().record(key, source, now);
        Ok(Some(source.interval_ms))
    }

    /// Stores the result of a health check in the registry, unless an outage delays it.
    pub(crate) async fn report_health(
        &self,
        service: ServiceName,
        address: Address,
        healthy: bool,
    ) -> Result<(), Refusal> {
        let (writer, checked) = (
            self.gateway_identity.writer(&self.group.name),
            Operation::Checked { service, address, healthy },
        );
        let now_ms = self.group.environment.unix_ms();
        self.group.change(self.send_timed(&writer, &checked, None, now_ms)).await.map(drop)
    }

    /// Executes an operation as `identity`. A refusal by the registry is returned as an error, and so is an
    /// outage.
    pub(crate) async fn execute(
        &self,
        identity: &Identity,
        operation: &Operation,
    ) -> Result<Answer, Refusal> {
        self.group.change(self.send_checked(&identity.writer(&self.group.name), operation)).await
    }
}
