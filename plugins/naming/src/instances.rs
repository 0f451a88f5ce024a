//! Registers and removes instances. Several owners may register the same address, in which case the newest
//! registration wins.

use crate::keys::{self, Owner};
use crate::record::{HeartbeatTarget, Override, OwnedAddresses, PublishedInstance, parse, read, to_json};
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
pub(crate) struct HeartbeatTimeouts {
    pub(crate) unhealthy_after_s: u16,
    pub(crate) gone_after_s: u16,
}

impl Registry<'_> {
    /// Returns the most recent registration of an address, among all of its owners.
    pub(crate) fn newest_registration(
        &mut self,
        service: &ServiceName,
        address: &Address,
    ) -> Option<PublishedInstance> {
        self.budget.charge_lookup();
        let registrations = self.store.prefix(keys::published_at(service, address)).filter_map(|pair| {
            let published: PublishedInstance = parse(&pair.value)?;
            self.budget.charge_record(pair.key.len() + pair.value.len(), published.instance.metadata.len());
            Some(published)
        });
        registrations.max_by_key(|published| published.order)
    }

    /// Runs `change` on the registrations of an address. Marks the service as changed if the newest
    /// registration now has different values, and updates the service's records if the address gained its
    /// first registration or lost its last.
    fn update_address(&mut self, service: &ServiceName, address: &Address, change: impl FnOnce(&mut Self)) {
        let before = self.newest_registration(service, address);
        change(self);
        let after = self.newest_registration(service, address);
        if before.as_ref().map(|published| &published.instance)
            != after.as_ref().map(|published| &published.instance)
        {
            self.changed.insert(service.clone());
        }
        match (before, after) {
            (Some(_), None) => self.on_address_removed(service, address),
            (None, Some(_)) => {
                if let Some(service) = self.service(service) {
                    service.empty_since_ms = None;
                }
            }
            _ => {}
        }
    }

    fn put_registration(&mut self, service: &ServiceName, owner: Owner<'_>, instance: Instance) {
        self.clock.published += 1;
        let gateway = match owner {
            Owner::Connection { gateway, .. } => Some(gateway.to_owned()),
            Owner::Heartbeat | Owner::Persistent => None,
        };
        let key = keys::published(service, &instance.address(), owner);
        self.store.put(key, to_json(&PublishedInstance { order: self.clock.published, gateway, instance }));
    }

    /// Drops the registrations of an address by gateways that have been silent for `SILENT_GATEWAY_MS`,
    /// except those by `current_gateway`.
    fn drop_stale_registrations(&mut self, service: &ServiceName, address: &Address, current_gateway: &str) {
        let served_ms = self.clock.served_ms;
        for pair in self.store.prefix(keys::published_at(service, address)).collect::<Vec<_>>() {
            let gateway = parse::<PublishedInstance>(&pair.value).and_then(|published| published.gateway);
            let Some(gateway) = gateway.filter(|gateway| gateway != current_gateway) else { continue };
            let last_keep_alive = self.lease(&gateway).map(|lease| lease.served_ms);
            if last_keep_alive.is_none_or(|keep_alive_ms| keep_alive_ms + SILENT_GATEWAY_MS <= served_ms) {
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
            let message = format!(
                "{} instances were published in one operation; the limit is {INSTANCES_MAX}",
                instances.len()
            );
            return Err(Refusal::Invalid.with_message(message));
        }
        instances
            .iter()
            .try_for_each(Instance::check)
            .map_err(|message| Refusal::Invalid.with_message(message))?;
        self.require_lease(gateway)?;
        if !instances.is_empty() {
            self.ensure_service(service, false)?;
        }
        let owner = Owner::Connection { gateway, connection };
        let key = keys::owned(gateway, connection, service);
        let before =
            read::<OwnedAddresses>(self.store, &key).map(|owned| owned.addresses).unwrap_or_default();
        let mut addresses = BTreeSet::new();
        for instance in instances {
            let address = instance.address();
            self.update_address(service, &address, |registry| {
                registry.put_registration(service, owner, Instance { number: None, ..instance });
                registry.drop_stale_registrations(service, &address, gateway);
            });
            addresses.insert(address);
        }
        for address in before.iter().filter(|address| !addresses.contains(address)) {
            self.update_address(service, address, |registry| {
                registry.store.delete(keys::published(service, address, owner));
                registry.drop_stale_registrations(service, address, gateway);
            });
        }
        if addresses.is_empty() {
            self.store.delete(key);
        } else {
            let (service, gateway) = (service.clone(), gateway.to_owned());
            let addresses = addresses.into_iter().collect();
            self.store.put(key, to_json(&OwnedAddresses { service, connection, gateway, addresses }));
        }
        Ok(())
    }

    /// Removes the instances of a closed connection. If this call's cleanup work budget runs out, the
    /// remaining addresses stay in `owned`.
    pub(crate) fn remove_connection_instances(&mut self, owned: &mut OwnedAddresses) {
        let owner = Owner::Connection { gateway: &owned.gateway, connection: owned.connection };
        while !self.defers_cleanup()
            && let Some(address) = owned.addresses.pop()
        {
            self.update_address(&owned.service, &address, |registry| {
                registry.store.delete(keys::published(&owned.service, &address, owner));
            });
        }
    }

    /// Returns the instances that were registered by address at this IP address and port, in any Nacos
    /// cluster.
    fn registered_at(&self, service: &ServiceName, ip: &str, port: u16) -> Vec<Instance> {
        let registrations = self.store.prefix(keys::instances_at(service, ip, port));
        let registrations = registrations.filter_map(|pair| parse::<PublishedInstance>(&pair.value));
        registrations
            .filter(|published| published.gateway.is_none())
            .map(|published| published.instance)
            .collect()
    }

    fn remove_registered(&mut self, service: &ServiceName, instance: &Instance) {
        let owner = if instance.number.is_some() { Owner::Heartbeat } else { Owner::Persistent };
        let address = instance.address();
        self.update_address(service, &address, |registry| {
            registry.store.delete(keys::published(service, &address, owner));
        });
    }

    /// Registers an instance by its address. Without a gateway, the instance is persistent.
    pub(crate) fn register(
        &mut self,
        service: &ServiceName,
        instance: Instance,
        gateway: Option<&str>,
        timeouts: HeartbeatTimeouts,
    ) -> Result<Answer, Refused> {
        instance.check().map_err(|message| Refusal::Invalid.with_message(message))?;
        let lease = gateway.map(|gateway| self.require_lease(gateway)).transpose()?;
        self.ensure_service(service, lease.is_none())?;
        let before = self.registered_at(service, &instance.ip, instance.port);
        let heartbeat_id = lease.map(|lease| {
            let heartbeat_id = before.iter().find_map(|instance| instance.number).unwrap_or_else(|| {
                self.clock.last_number += 1;
                self.clock.last_number
            });
            self.track_heartbeats(heartbeat_id, lease.number, timeouts);
            let target = HeartbeatTarget { service: service.clone(), address: instance.address() };
            self.store.put(keys::heartbeat_id(heartbeat_id), to_json(&target));
            heartbeat_id
        });
        let owner = if heartbeat_id.is_some() { Owner::Heartbeat } else { Owner::Persistent };
        let address = instance.address();
        self.update_address(service, &address, |registry| {
            registry.put_registration(service, owner, Instance { number: heartbeat_id, ..instance });
        });
        for moved in before.iter().filter(|before| before.cluster != address.cluster) {
            self.remove_registered(service, moved);
        }
        Ok(Answer::Registered { number: heartbeat_id })
    }

    pub(crate) fn deregister(&mut self, service: &ServiceName, ip: &str, port: u16) {
        for instance in self.registered_at(service, ip, port) {
            self.remove_registered(service, &instance);
            if let Some(heartbeat_id) = instance.number {
                self.untrack_heartbeats(heartbeat_id);
            }
        }
    }

    /// Sets the health of an instance that is kept alive by heartbeats.
    pub(crate) fn set_heartbeat_health(&mut self, target: &HeartbeatTarget, healthy: bool) {
        self.set_health(&target.service, &target.address, Owner::Heartbeat, healthy);
    }

    pub(crate) fn remove_heartbeat_instance(&mut self, target: &HeartbeatTarget) {
        self.update_address(&target.service, &target.address, |registry| {
            registry.store.delete(keys::published(&target.service, &target.address, Owner::Heartbeat));
        });
    }

    pub(crate) fn set_health(
        &mut self,
        service: &ServiceName,
        address: &Address,
        owner: Owner<'_>,
        healthy: bool,
    ) {
        let Some(published) =
            read::<PublishedInstance>(self.store, &keys::published(service, address, owner))
        else {
            return;
        };
        // Call `update_address` even if the health is unchanged, so that reading the record counts against
        // this call's work budget.
        self.update_address(service, address, |registry| {
            if published.instance.healthy != healthy {
                registry.put_registration(service, owner, Instance { healthy, ..published.instance });
            }
        });
    }

    /// Stores an operator's override of an instance's published values. The instance need not exist yet.
    pub(crate) fn override_instance(
        &mut self,
        service: &ServiceName,
        address: &Address,
        requested: Override,
        replace_all: bool,
    ) -> Result<(), Refused> {
        let check = || {
            address.check()?;
            requested.weight.map_or(Ok(()), check_weight)?;
            check_metadata(&requested.metadata)
        };
        check().map_err(|message| Refusal::Invalid.with_message(message))?;
        self.check_service_exists(service)?;
        let key = keys::instance_override(service, address);
        let before: Override = read(self.store, &key).unwrap_or_default();
        let retained = if replace_all { Override::default() } else { before.clone() };
        let metadata: BTreeMap<_, _> = retained.metadata.into_iter().chain(requested.metadata).collect();
        check_metadata(&metadata).map_err(|message| Refusal::Invalid.with_message(message))?;
        let instance_exists = self.newest_registration(service, address).is_some();
        let next = Override {
            weight: requested.weight.or(retained.weight),
            enabled: requested.enabled.or(retained.enabled),
            metadata,
            unused_since_ms: (!instance_exists).then(|| self.now_ms()),
        };
        if instance_exists && next != before {
            self.changed.insert(service.clone());
        }
        self.store.put(&key, to_json(&next));
        if !instance_exists {
            self.schedule_override_expiry(service, address);
        }
        Ok(())
    }
}
