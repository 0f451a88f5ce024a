//! Manages the services and instances in one `naming` group, which is called a registry.

mod lease;
mod news;
mod standing;
mod views;
mod write;

pub(crate) use lease::new_name;
pub(crate) use write::Writer;

use crate::audience::Audience;
use crate::callers::Identity;
use crate::connections::Connection;
use crate::division::{Data, Part};
use crate::fields::beat_interval_ms;
use crate::guarded::Guarded;
use crate::refusal::{Kind, Refusal};
use nacos_rules::naming::{
    Address, Answer, Instance, Operation, Refusal as Reason, Refused, ServiceName, View,
};
use standing::Standing;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The service, IP address and port of an instance that was registered by its address.
type Registered = (ServiceName, String, u16);

/// A cached heartbeat entry is evicted after this long without a heartbeat. A later heartbeat looks the
/// instance up again.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// The cached state of an instance that sends its heartbeats to this gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Beating {
    /// The instance's ID in the registry.
    number: u64,
    /// The ID of the token that was authorized to send the heartbeats.
    token: u64,
    heard: Instant,
    /// The heartbeat interval that the instance asked for.
    interval_ms: u64,
}

impl Beating {
    fn now(number: u64, token: u64, interval_ms: u64) -> Self {
        Self { number, token, heard: Instant::now(), interval_ms }
    }

    /// Returns whether to keep this entry, given the IDs that the registry reported as unknown. The registry
    /// reports only IDs with a recent heartbeat, so entries of silent instances must expire by age.
    fn is_current(&self, unknown: &[u64], now: Instant) -> bool {
        now.duration_since(self.heard) < SILENCE_MAX && !unknown.contains(&self.number)
    }
}

/// The gateway's handle to one registry (a `naming` group), with its lease, subscribers and cached services.
#[derive(Debug)]
pub(crate) struct Naming {
    /// The gateway's own identity, used for background work.
    itself: Arc<Identity>,
    group: String,
    /// The namespaces that this group holds.
    part: Part,
    standing: watch::Sender<Standing>,
    /// Triggers an immediate keep-alive when the lease may have been lost.
    is_forgotten: Notify,
    /// The names of all live gateways, as of the last keep-alive.
    gateways: Guarded<Vec<String>>,
    /// The IDs of the instances that sent a heartbeat since the last keep-alive.
    heard: Guarded<BTreeSet<u64>>,
    beating: Guarded<HashMap<Registered, Beating>>,
    audience: Audience<ServiceName>,
    /// The cached views of the services that have subscribers.
    views: Guarded<HashMap<ServiceName, Arc<View>>>,
    /// The subscribed services that have changed, each with the time at which to read it again.
    due: Guarded<BTreeMap<ServiceName, Instant>>,
    is_due: Notify,
}

impl Naming {
    pub(crate) fn new(itself: &Arc<Identity>, tenant: &str, part: Part) -> Self {
        Self {
            itself: itself.clone(),
            group: part.group(tenant, Data::Naming),
            part,
            standing: watch::Sender::default(),
            is_forgotten: Notify::new(),
            gateways: Guarded::default(),
            heard: Guarded::default(),
            beating: Guarded::default(),
            audience: Audience::new(),
            views: Guarded::default(),
            due: Guarded::default(),
            is_due: Notify::new(),
        }
    }

    /// Returns the names of all live gateways, as of the last keep-alive.
    pub(crate) fn gateways(&self) -> Vec<String> {
        self.gateways.lock().clone()
    }

    pub(crate) fn audience(&self) -> &Audience<ServiceName> {
        &self.audience
    }

    /// Checks locally whether `identity` may read this group, and also write to it if `is_write` is set.
    fn lets(&self, identity: &Identity, writes: bool) -> bool {
        identity.may(writes, self.group.split('/').next().unwrap_or_default())
    }

    /// Replaces the instances that a client publishes for `service`.
    pub(crate) async fn publish(
        &self,
        identity: &Identity,
        connection: &Connection,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<(), Refusal> {
        // Record the instances first, so that they are republished if a new lease is acquired in the
        // meantime.
        let before = connection.publishes(service, instances.clone());
        let operation = |gateway: String| Operation::Publish {
            gateway,
            connection: connection.number(),
            service: service.clone(),
            instances: instances.clone(),
        };
        match self.operate_as_gateway(identity, operation, Some(connection)).await {
            Ok(_) => Ok(()),
            // Without a lease, the registry has none of this gateway's instances, so there is nothing to
            // withdraw.
            Err(refusal)
                if instances.is_empty() && refusal.kind == Kind::OverQuota && self.no_room().is_some() =>
            {
                Ok(())
            }
            Err(refusal) => {
                connection.publishes(service, before);
                Err(refusal)
            }
        }
    }

    /// Deregisters all instances of a disconnected client, after its in-flight operations have finished.
    pub(crate) async fn close(&self, connection: &Connection) {
        connection.is_through().await;
        let (gateway, connection) = (self.name(), connection.number());
        let close = Operation::Close { gateway, connection };
        if let Err(refusal) = self.operate(&self.itself, &close).await {
            tracing::warn!(
                group = self.group,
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
        let operation = |gateway: Option<String>| Operation::Register {
            service: service.clone(),
            instance: instance.clone(),
            gateway,
            unhealthy_after_s,
            gone_after_s,
        };
        if is_persistent {
            return self.operate(identity, &operation(None)).await.map(drop);
        }
        let operation = |gateway| operation(Some(gateway));
        let answer = self.operate_as_gateway(identity, operation, None).await?;
        if let Answer::Registered { number: Some(number) } = answer {
            let beating = Beating::now(number, identity.number(), beat_interval_ms(&instance.metadata));
            self.beating.lock().insert((service.clone(), instance.ip, instance.port), beating);
            self.heard.lock().insert(number);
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
            let is_target = |one: &Instance| {
                one.ip == ip && one.port == port && (view.persistent || one.number.is_some())
            };
            if view.persistent == ephemeral && view.instances.iter().any(is_target) {
                let why = format!(
                    "{ip}:{port} was registered with ephemeral={}; pass the same value to remove it",
                    !ephemeral
                );
                return Err(Kind::Invalid.because(why));
            }
        }
        let deregister = Operation::Deregister { service: service.clone(), ip: ip.to_owned(), port };
        self.operate(identity, &deregister).await?;
        self.beating.lock().remove(&(service.clone(), ip.to_owned(), port));
        Ok(())
    }

    /// Records a heartbeat. Returns the instance's heartbeat interval in milliseconds, if it is registered.
    pub(crate) async fn beat(
        &self,
        identity: &Identity,
        service: &ServiceName,
        ip: &str,
        port: u16,
    ) -> Result<Option<u64>, Refusal> {
        // This gateway cannot forward heartbeats, but another one may be able to.
        if let Some(refusal) = self.no_room() {
            return Err(Kind::Unavailable.because(refusal.message));
        }
        let (registered, token) = ((service.clone(), ip.to_owned(), port), identity.number());
        let known = self.beating.lock().get(&registered).copied();
        let found = match known {
            Some(beating) if beating.token == token && self.lets(identity, true) => {
                Some((beating.number, beating.interval_ms))
            }
            _ => {
                let view = self.view(identity, service).await?;
                if !self.lets(identity, true) {
                    return Err(Kind::Forbidden.because("the token has no write permission"));
                }
                let is_it = |instance: &&Instance| instance.ip == ip && instance.port == port;
                view.instances
                    .iter()
                    .filter(is_it)
                    .find_map(|one| Some((one.number?, beat_interval_ms(&one.metadata))))
            }
        };
        let Some((number, interval_ms)) = found else { return Ok(None) };
        self.beating.lock().insert(registered, Beating::now(number, token, interval_ms));
        self.heard.lock().insert(number);
        Ok(Some(interval_ms))
    }

    /// Stores the result of a health check in the registry.
    pub(crate) async fn checked(
        &self,
        service: ServiceName,
        address: Address,
        healthy: bool,
    ) -> Result<(), Refusal> {
        self.operate(&self.itself, &Operation::Checked { service, address, healthy }).await.map(drop)
    }

    /// Executes an operation as `identity`. A refusal by the registry is returned as an error.
    pub(crate) async fn operate(
        &self,
        identity: &Identity,
        operation: &Operation,
    ) -> Result<Answer, Refusal> {
        match identity.writer(&self.group).answer(operation, None).await? {
            Answer::Refused(refused) => Err(refused.into()),
            answer => Ok(answer),
        }
    }

    /// Executes an operation that includes the gateway's name. If the lease was lost, retries under the new
    /// name.
    async fn operate_as_gateway(
        &self,
        identity: &Identity,
        operation: impl Fn(String) -> Operation,
        client: Option<&Connection>,
    ) -> Result<Answer, Refusal> {
        let writer = identity.writer(&self.group);
        loop {
            let name = self.name();
            match writer.answer(&operation(name.clone()), client).await? {
                Answer::Refused(Refused { reason: Reason::UnknownGateway, .. }) => {
                    self.has_begun_anew(&name).await?;
                }
                Answer::Refused(refused) => return Err(refused.into()),
                answer => return Ok(answer),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_that_beats_no_more_is_forgotten() {
        let beating = Beating::now(7, 0, 5_000);
        let is_current =
            |unknown: &[u64], later: Duration| beating.is_current(unknown, beating.heard + later);
        assert!(is_current(&[8], Duration::from_secs(5)));
        assert!(!is_current(&[7], Duration::from_secs(5)), "the registry has no such instance");
        assert!(!is_current(&[], SILENCE_MAX), "the registry never reports a silent instance as unknown");
    }
}
