//! Manages services: whether they are persistent or ephemeral, their settings, and their expiry.

use crate::keys;
use crate::record::{Deregistration, Expiration, Override, Service, parse, read, to_json};
use crate::registry::Registry;
use nacos_rules::clusters::ClusterSettings;
use nacos_rules::naming::{Address, Refusal, Refused, ServiceName, Settings, check_metadata};
use nacos_rules::selector::Selector;
use quorate_guest::{Pair, Range};

/// How long a service that has neither instances nor settings is kept. A removed instance's overridden values
/// (its `Override`) and its `Deregistration` are kept equally long.
pub(crate) const UNUSED_RETENTION_MS: u64 = 60_000;
/// The maximum number of expirations that one call processes.
const EXPIRATIONS_PER_CALL_MAX: usize = 500;
/// The maximum size of a service's cluster settings as JSON. Every change of an instance rewrites them.
const CLUSTERS_BYTES_MAX: usize = 16 * 1024;

fn check_settings(settings: &Settings, selector: Option<&str>) -> Result<(), Refused> {
    Selector::parse(selector.unwrap_or_default())
        .map_err(|message| Refusal::Invalid.with_message(message))?;
    check_metadata(&settings.metadata).map_err(|message| Refusal::Invalid.with_message(message))?;
    if (0.0..=1.0).contains(&settings.threshold) {
        return Ok(());
    }
    Err(Refusal::Invalid.with_message(format!("a threshold must be from 0 to 1, not {}", settings.threshold)))
}

fn no_such_service(name: &ServiceName) -> Refused {
    Refusal::NoSuchService
        .with_message(format!("there is no service {} in the group {}", name.name, name.group))
}

impl Registry<'_> {
    /// Creates the service if necessary, and checks that it accepts this kind of instance. The first instance
    /// determines whether a service is persistent or ephemeral.
    pub(crate) fn ensure_service(&mut self, name: &ServiceName, persistent: bool) -> Result<(), Refused> {
        if self.service(name).is_none() {
            self.count_service(name, true);
        }
        let service = self.service(name).get_or_insert_with(|| Service { persistent, ..Service::default() });
        if service.persistent == persistent {
            return Ok(());
        }
        let kind = if service.persistent { "persistent" } else { "ephemeral" };
        Err(Refusal::OtherKind.with_message(format!("the instances of {} are {kind}", name.name)))
    }

    pub(crate) fn create_service(
        &mut self,
        name: &ServiceName,
        settings: Settings,
        selector: Option<String>,
        persistent: bool,
    ) -> Result<(), Refused> {
        check_settings(&settings, selector.as_deref())?;
        let service = self.service(name);
        if service.as_ref().is_some_and(|service| service.is_configured() || service.empty_since_ms.is_none())
        {
            return Err(
                Refusal::ServiceExists.with_message(format!("the service {} already exists", name.name))
            );
        }
        self.check_service_capacity(name)?;
        if self.service(name).is_none() {
            self.count_service(name, true);
        }
        let service = self.service(name);
        // An empty service that is waiting to expire may change between persistent and ephemeral.
        let before = service.take().unwrap_or_default();
        let selector = selector.filter(|expression| !expression.trim().is_empty());
        *service = Some(Service { persistent, settings: Some(settings), selector, ..before });
        self.changed.insert(name.clone());
        Ok(())
    }

    pub(crate) fn update_service(
        &mut self,
        name: &ServiceName,
        settings: Settings,
        selector: Option<String>,
    ) -> Result<(), Refused> {
        check_settings(&settings, selector.as_deref())?;
        self.check_service_exists(name)?;
        self.check_service_capacity(name)?;
        let Some(service) = self.service(name) else { return Err(no_such_service(name)) };
        service.settings = Some(settings);
        service.selector =
            selector.or(service.selector.take()).filter(|expression| !expression.trim().is_empty());
        self.changed.insert(name.clone());
        Ok(())
    }

    pub(crate) fn update_cluster(
        &mut self,
        name: &ServiceName,
        cluster: String,
        settings: ClusterSettings,
    ) -> Result<(), Refused> {
        settings.check(&cluster).map_err(|message| Refusal::Invalid.with_message(message))?;
        if settings != ClusterSettings::default() && self.service(name).is_some() {
            self.check_service_capacity(name)?;
        }
        let Some(service) = self.service(name) else { return Err(no_such_service(name)) };
        let mut clusters = service.clusters.clone();
        if settings == ClusterSettings::default() {
            clusters.remove(&cluster);
        } else {
            clusters.insert(cluster, settings);
        }
        if to_json(&clusters).len() > CLUSTERS_BYTES_MAX {
            let message =
                format!("the cluster settings of a service are limited to {CLUSTERS_BYTES_MAX} bytes");
            return Err(Refusal::Invalid.with_message(message));
        }
        service.clusters = clusters;
        if !service.is_configured() && service.empty_since_ms.is_some() {
            self.schedule_expiry(&keys::service(name), &Expiration { service: name.clone(), address: None });
        }
        self.changed.insert(name.clone());
        Ok(())
    }

    pub(crate) fn remove_service(&mut self, name: &ServiceName) -> Result<(), Refused> {
        if self.service(name).is_none() {
            return Err(no_such_service(name));
        }
        if self.has_instances(name) {
            return Err(Refusal::ServiceInUse.with_message(format!("{} has instances", name.name)));
        }
        self.delete_service(name);
        Ok(())
    }

    pub(crate) fn check_service_exists(&mut self, name: &ServiceName) -> Result<(), Refused> {
        if self.service(name).is_some() { Ok(()) } else { Err(no_such_service(name)) }
    }

    fn has_instances(&self, name: &ServiceName) -> bool {
        self.store.prefix(keys::instances(name)).page(1).next().is_some()
    }

    /// Deletes an empty service. No change is published, because subscribers already see no instances.
    fn delete_service(&mut self, name: &ServiceName) {
        if let Some(service) = self.service(name).take() {
            self.count_service(name, false);
            self.clock.revisions.evict(self.store, &keys::name(name), service.revision);
        }
    }

    fn read_override(&mut self, key: &[u8]) -> Option<Override> {
        let value = self.store.get(key)?;
        let found: Override = parse(&value)?;
        self.budget.charge_record(value.len(), found.metadata.len());
        Some(found)
    }

    /// Handles the removal of an address's last registration. Schedules the deletion of the address's
    /// overridden values (its `Override`), and of the service if it is now empty.
    pub(crate) fn on_address_removed(&mut self, name: &ServiceName, address: &Address) {
        let now_ms = self.now_ms();
        let key = keys::instance_override(name, address);
        if let Some(unused) = self.read_override(&key) {
            self.store.put(&key, to_json(&Override { unused_since_ms: Some(now_ms), ..unused }));
            self.schedule_override_expiry(name, address);
        }
        if !self.has_instances(name)
            && let Some(service) = self.service(name)
        {
            service.empty_since_ms = Some(now_ms);
            self.schedule_expiry(&keys::service(name), &Expiration { service: name.clone(), address: None });
        }
    }

    pub(crate) fn schedule_override_expiry(&mut self, service: &ServiceName, address: &Address) {
        let expiration = Expiration { service: service.clone(), address: Some(address.clone()) };
        self.schedule_expiry(&keys::instance_override(service, address), &expiration);
    }

    pub(crate) fn schedule_expiry(&mut self, key: &[u8], expiration: &Expiration) {
        let at_ms = self.now_ms() + UNUSED_RETENTION_MS;
        self.store.put(keys::expiration(at_ms, key), to_json(expiration));
        self.wake_at(at_ms);
    }

    /// Returns the scheduled expirations. The scan starts at the last processed time, so that the store need
    /// not step over tombstones.
    fn expirations(&self) -> Range<'_> {
        let end = keys::expiration(u64::MAX, &[]);
        self.store.range(keys::expiration(self.clock.ended_ms, &[]), Some(&end))
    }

    /// Deletes the empty services, and the overridden values of removed instances, whose retention period has
    /// ended, unless they are in use again.
    pub(crate) fn expire_unused(&mut self) {
        let now_ms = self.now_ms();
        let is_due = |pair: &Pair| keys::read_number(&pair.key) <= now_ms;
        let due: Vec<_> = self.expirations().take_while(is_due).take(EXPIRATIONS_PER_CALL_MAX).collect();
        self.has_pending_cleanup |= due.len() == EXPIRATIONS_PER_CALL_MAX;
        for pair in due {
            if self.defers_cleanup() {
                break;
            }
            self.store.delete(&pair.key);
            self.clock.ended_ms = keys::read_number(&pair.key);
            let has_expired =
                |since_ms: Option<u64>| since_ms.is_some_and(|since| since + UNUSED_RETENTION_MS <= now_ms);
            if let Some((service, address)) = keys::read_expiring_address(&pair.key) {
                self.remove_silent_copies(&service, &address, parse(&pair.value).unwrap_or(0));
                continue;
            }
            match parse::<Expiration>(&pair.value) {
                Some(Expiration { service, address: Some(address) }) => {
                    let key = keys::deregistration(&service, &address.ip, address.port);
                    if has_expired(read::<Deregistration>(self.store, &key).map(|last| last.applied_ms)) {
                        self.store.delete(&key);
                    }
                    let key = keys::instance_override(&service, &address);
                    if self.newest_registration(&service, &address).is_none()
                        && self.read_override(&key).is_some_and(|unused| has_expired(unused.unused_since_ms))
                    {
                        self.store.delete(&key);
                    }
                }
                Some(Expiration { service: name, address: None }) => {
                    let is_unused =
                        |service: &Service| !service.is_configured() && has_expired(service.empty_since_ms);
                    if self.service(&name).as_ref().is_some_and(is_unused) {
                        self.delete_service(&name);
                    }
                }
                None => {}
            }
        }
        if let Some(next) = self.expirations().page(1).next() {
            self.wake_at(keys::read_number(&next.key));
        }
    }
}
