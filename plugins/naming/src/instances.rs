//! Registers and removes instances. Several owners may register the same address, in which case the newest
//! registration wins.

use crate::keys::{self, Owner};
use crate::record::{Heard, Override, Owned, Published, line, parse, read};
use crate::registry::Registry;
use nacos_rules::naming::{
    Address, Answer, INSTANCES_MAX, Instance, Refusal, Refused, ServiceName, check_metadata, check_weight,
};
use std::collections::{BTreeMap, BTreeSet};

/// After a gateway has been silent for this long, its registration of an address is dropped as soon as
/// another gateway publishes or withdraws that address.
const SILENT_GATEWAY_MS: u64 = 15_000;

/// The times without a heartbeat after which an instance becomes unhealthy, and is removed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    pub(crate) unhealthy_after_s: u16,
    pub(crate) gone_after_s: u16,
}

impl Registry<'_> {
    /// Returns the most recent registration of an address, among all of its owners.
    pub(crate) fn newest(&mut self, service: &ServiceName, address: &Address) -> Option<Published> {
        self.budget.charge_lookup();
        let all = self.store.prefix(keys::published_at(service, address)).filter_map(|pair| {
            let published: Published = parse(&pair.value)?;
            self.budget.charge_record(pair.key.len() + pair.value.len(), published.instance.metadata.len());
            Some(published)
        });
        all.max_by_key(|published| published.order)
    }

    /// Runs `change` on the registrations of an address. Marks the service as changed if the newest
    /// registration now has different values, and handles the address's first or last registration.
    fn change_at(&mut self, service: &ServiceName, address: &Address, change: impl FnOnce(&mut Self)) {
        let before = self.newest(service, address);
        change(self);
        let after = self.newest(service, address);
        if before.as_ref().map(|one| &one.instance) != after.as_ref().map(|one| &one.instance) {
            self.changed.insert(service.clone());
        }
        match (before, after) {
            (Some(_), None) => self.has_lost(service, address),
            (None, Some(_)) => {
                if let Some(service) = self.service(service) {
                    service.empty_since_ms = None;
                }
            }
            _ => {}
        }
    }

    fn put(&mut self, service: &ServiceName, owner: Owner<'_>, instance: Instance) {
        self.clock.published += 1;
        let gateway = match owner {
            Owner::Connection { gateway, .. } => Some(gateway.to_owned()),
            Owner::Heard | Owner::Persistent => None,
        };
        let key = keys::published(service, &instance.address(), owner);
        self.store.put(key, line(&Published { order: self.clock.published, gateway, instance }));
    }

    /// Drops the registrations of an address by gateways that have been silent for `SILENT_GATEWAY_MS`,
    /// except those by `current_gateway`.
    fn forget_silent(&mut self, service: &ServiceName, address: &Address, told: &str) {
        let served_ms = self.clock.served_ms;
        for pair in self.store.prefix(keys::published_at(service, address)).collect::<Vec<_>>() {
            let gateway = parse::<Published>(&pair.value).and_then(|published| published.gateway);
            let Some(gateway) = gateway.filter(|gateway| gateway != told) else { continue };
            let heard = self.lease(&gateway).map(|lease| lease.served_ms);
            if heard.is_none_or(|heard_ms| heard_ms + SILENT_GATEWAY_MS <= served_ms) {
                self.store.delete(pair.key);
            }
        }
    }

    /// Replaces the instances that a connection publishes for a service.
    pub(crate) fn publish(
        &mut self,
        gateway: &str,
        connection: u64,
        service: &ServiceName,
        instances: Vec<Instance>,
    ) -> Result<(), Refused> {
        if instances.len() > INSTANCES_MAX {
            let why =
                format!("{} instances are published at once; the most is {INSTANCES_MAX}", instances.len());
            return Err(Refusal::Invalid.because(why));
        }
        instances.iter().try_for_each(Instance::check).map_err(|why| Refusal::Invalid.because(why))?;
        self.known_lease(gateway)?;
        if !instances.is_empty() {
            self.open_service(service, false)?;
        }
        let owner = Owner::Connection { gateway, connection };
        let key = keys::owned(gateway, connection, service);
        let before = read::<Owned>(self.store, &key).map(|owned| owned.addresses).unwrap_or_default();
        let mut addresses = BTreeSet::new();
        for instance in instances {
            let address = instance.address();
            self.change_at(service, &address, |registry| {
                registry.put(service, owner, Instance { number: None, ..instance });
                registry.forget_silent(service, &address, gateway);
            });
            addresses.insert(address);
        }
        for address in before.iter().filter(|address| !addresses.contains(address)) {
            self.change_at(service, address, |registry| {
                registry.store.delete(keys::published(service, address, owner));
                registry.forget_silent(service, address, gateway);
            });
        }
        if addresses.is_empty() {
            self.store.delete(key);
        } else {
            let (service, gateway) = (service.clone(), gateway.to_owned());
            let addresses = addresses.into_iter().collect();
            self.store.put(key, line(&Owned { service, connection, gateway, addresses }));
        }
        Ok(())
    }

    /// Removes the instances of a closed connection. Addresses that exceed the budget remain in `owned`.
    pub(crate) fn remove_owned(&mut self, owned: &mut Owned) {
        let owner = Owner::Connection { gateway: &owned.gateway, connection: owned.connection };
        while !self.defers_cleanup()
            && let Some(address) = owned.addresses.pop()
        {
            self.change_at(&owned.service, &address, |registry| {
                registry.store.delete(keys::published(&owned.service, &address, owner));
            });
        }
    }

    /// Returns the instances that were registered by address at this IP address and port, in any Nacos
    /// cluster.
    fn registered_at(&self, service: &ServiceName, ip: &str, port: u16) -> Vec<Instance> {
        let all = self.store.prefix(keys::instances_at(service, ip, port));
        let all = all.filter_map(|pair| parse::<Published>(&pair.value));
        all.filter(|published| published.gateway.is_none()).map(|published| published.instance).collect()
    }

    fn remove_registered(&mut self, service: &ServiceName, instance: &Instance) {
        let owner = if instance.number.is_some() { Owner::Heard } else { Owner::Persistent };
        let address = instance.address();
        self.change_at(service, &address, |registry| {
            registry.store.delete(keys::published(service, &address, owner));
        });
    }

    /// Registers an instance by its address. Without a gateway, the instance is persistent.
    pub(crate) fn register(
        &mut self,
        service: &ServiceName,
        instance: Instance,
        gateway: Option<&str>,
        patience: Patience,
    ) -> Result<Answer, Refused> {
        instance.check().map_err(|why| Refusal::Invalid.because(why))?;
        let lease = gateway.map(|gateway| self.known_lease(gateway)).transpose()?;
        self.open_service(service, lease.is_none())?;
        let before = self.registered_at(service, &instance.ip, instance.port);
        let number = lease.map(|lease| {
            let number = before.iter().find_map(|instance| instance.number).unwrap_or_else(|| {
                self.clock.last_number += 1;
                self.clock.last_number
            });
            self.begin_to_hear(number, lease.number, patience);
            let heard = Heard { service: service.clone(), address: instance.address() };
            self.store.put(keys::number(number), line(&heard));
            number
        });
        let owner = if number.is_some() { Owner::Heard } else { Owner::Persistent };
        let address = instance.address();
        self.change_at(service, &address, |registry| {
            registry.put(service, owner, Instance { number, ..instance });
        });
        for moved in before.iter().filter(|before| before.cluster != address.cluster) {
            self.remove_registered(service, moved);
        }
        Ok(Answer::Registered { number })
    }

    pub(crate) fn deregister(&mut self, service: &ServiceName, ip: &str, port: u16) {
        for instance in self.registered_at(service, ip, port) {
            self.remove_registered(service, &instance);
            if let Some(number) = instance.number {
                self.stop_hearing(number);
            }
        }
    }

    /// Sets the health of an instance that is kept alive by heartbeats.
    pub(crate) fn set_heard_health(&mut self, heard: &Heard, healthy: bool) {
        self.set_health(&heard.service, &heard.address, Owner::Heard, healthy);
    }

    pub(crate) fn remove_heard(&mut self, heard: &Heard) {
        self.change_at(&heard.service, &heard.address, |registry| {
            registry.store.delete(keys::published(&heard.service, &heard.address, Owner::Heard));
        });
    }

    pub(crate) fn set_health(
        &mut self,
        service: &ServiceName,
        address: &Address,
        owner: Owner<'_>,
        healthy: bool,
    ) {
        let Some(published) = read::<Published>(self.store, &keys::published(service, address, owner)) else {
            return;
        };
        // Call `update_address` even if the health is unchanged, so that the record is charged to the budget.
        self.change_at(service, address, |registry| {
            if published.instance.healthy != healthy {
                registry.put(service, owner, Instance { healthy, ..published.instance });
            }
        });
    }

    /// Stores an operator's override of an instance's published values. The instance need not exist yet.
    pub(crate) fn override_instance(
        &mut self,
        service: &ServiceName,
        address: &Address,
        wanted: Override,
        whole: bool,
    ) -> Result<(), Refused> {
        let check = || {
            address.check()?;
            wanted.weight.map_or(Ok(()), check_weight)?;
            check_metadata(&wanted.metadata)
        };
        check().map_err(|why| Refusal::Invalid.because(why))?;
        self.check_service_exists(service)?;
        let key = keys::overridden(service, address);
        let before: Override = read(self.store, &key).unwrap_or_default();
        let kept = if whole { Override::default() } else { before.clone() };
        let metadata: BTreeMap<_, _> = kept.metadata.into_iter().chain(wanted.metadata).collect();
        check_metadata(&metadata).map_err(|why| Refusal::Invalid.because(why))?;
        let is_there = self.newest(service, address).is_some();
        let next = Override {
            weight: wanted.weight.or(kept.weight),
            enabled: wanted.enabled.or(kept.enabled),
            metadata,
            unused_since_ms: (!is_there).then(|| self.now_ms()),
        };
        if is_there && next != before {
            self.changed.insert(service.clone());
        }
        self.store.put(&key, line(&next));
        if !is_there {
            self.end_override_later(service, address);
        }
        Ok(())
    }
}
