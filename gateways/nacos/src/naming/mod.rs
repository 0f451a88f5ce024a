//! Services and instances, as the plugin `naming` has them in one group.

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

/// An instance that was registered by its address, and where.
type Registered = (ServiceName, String, u16);

/// An instance that is silent for so long is looked up again if it beats after all.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// How an instance is heard of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Beating {
    /// Its number in the registry.
    number: u64,
    /// The token by whose right it beats.
    token: u64,
    /// When it was last heard.
    heard: Instant,
    /// The heartbeat interval that the instance asked for.
    interval_ms: u64,
}

impl Beating {
    fn now(number: u64, token: u64, interval_ms: u64) -> Self {
        Self { number, token, heard: Instant::now(), interval_ms }
    }

    /// Whether it is of use, when the registry does not know these numbers. It is only asked for those that were heard,
    /// and says nothing of an instance that went silently.
    fn is_current(&self, unknown: &[u64], now: Instant) -> bool {
        now.duration_since(self.heard) < SILENCE_MAX && !unknown.contains(&self.number)
    }
}

/// A registry, as clients of this gateway use it.
#[derive(Debug)]
pub(crate) struct Naming {
    /// The gateway, which does what nobody asks for.
    itself: Arc<Identity>,
    group: String,
    /// What of all data is here.
    part: Part,
    standing: watch::Sender<Standing>,
    /// Somebody was told that the registry does not know the gateway.
    is_forgotten: Notify,
    /// All gateways that are there, as far as was heard.
    gateways: Guarded<Vec<String>>,
    /// Numbers of instances that were heard since that was last said.
    heard: Guarded<BTreeSet<u64>>,
    beating: Guarded<HashMap<Registered, Beating>>,
    audience: Audience<ServiceName>,
    /// The services that somebody subscribed to.
    views: Guarded<HashMap<ServiceName, Arc<View>>>,
    /// Which of them changed, and when to read them again.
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

    /// All gateways that are there, as far as was heard.
    pub(crate) fn gateways(&self) -> Vec<String> {
        self.gateways.lock().clone()
    }

    pub(crate) fn audience(&self) -> &Audience<ServiceName> {
        &self.audience
    }

    /// Whether somebody may read, and perhaps write, what is here, as far as that can be told without the cluster.
    fn lets(&self, identity: &Identity, writes: bool) -> bool {
        identity.may(writes, self.group.split('/').next().unwrap_or_default())
    }

    /// What a client publishes of a service is this from now on.
    pub(crate) async fn publish(
        &self,
        identity: &Identity,
        connection: &Connection,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<(), Refusal> {
        // Whoever begins anew in the meantime has to know of it.
        let before = connection.publishes(service, instances.clone());
        let operation = |gateway: String| Operation::Publish {
            gateway,
            connection: connection.number(),
            service: service.clone(),
            instances: instances.clone(),
        };
        match self.operate_as_gateway(identity, operation, Some(connection)).await {
            Ok(_) => Ok(()),
            // What is taken back is not there.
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

    /// A client has gone, and all that it published goes, also what is on its way.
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

    /// Registers an instance by its address: persistent, or kept by beats.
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
        // The registry cannot be told by this gateway, and perhaps by another one.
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

    /// What a health check found.
    pub(crate) async fn checked(
        &self,
        service: ServiceName,
        address: Address,
        healthy: bool,
    ) -> Result<(), Refusal> {
        self.operate(&self.itself, &Operation::Checked { service, address, healthy }).await.map(drop)
    }

    /// Does an operation for somebody; one that the registry refuses is an error.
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

    /// Does an operation under the gateway's name, which may have to be a new one.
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
        assert!(!is_current(&[], SILENCE_MAX), "nobody would ever ask the registry for it");
    }
}
