//! Registers and removes instances. Several owners may register the same address, in which case the newest
//! registration wins.

use crate::budget::Budget;
use crate::keys::{self, Owner};
use crate::record::{HeartbeatTarget, Override, OwnedAddresses, PublishedInstance, parse, read, to_json};
use crate::registry::Registry;
use nacos_rules::naming::{
    Address, Answer, INSTANCES_MAX, Instance, Refusal, Refused, ServiceName, check_metadata, check_weight,
};
use quorate_guest::StoreView;
use std::collections::{BTreeMap, BTreeSet};

/// After a gateway has been silent for this long, its registration of an address is dropped as soon as
/// another gateway publishes or withdraws that address.
const SILENT_GATEWAY_MS: u64 = 15_000;
/// A gateway's silence is measured at the keep-alives of the others, so it shows up to this much later.
const KEEP_ALIVE_INTERVAL_MS: u64 = 5_000;

/// The times without a heartbeat after which an instance becomes unhealthy, and is removed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeartbeatTimeouts {
    pub(crate) unhealthy_after_s: u16,
    pub(crate) gone_after_s: u16,
}

/// Returns the store keys and records of all owners' registrations of an address, oldest first.
pub(crate) fn registrations(
    store: &StoreView,
    service: &ServiceName,
    address: &Address,
    budget: &mut Budget,
) -> Vec<(Vec<u8>, PublishedInstance)> {
    budget.charge_lookup();
    let rows = store.prefix(keys::published_at(service, address)).filter_map(|pair| {
        let published: PublishedInstance = parse(&pair.value)?;
        budget.charge_record(pair.key.len() + pair.value.len(), published.instance.metadata.len());
        Some((pair.key, published))
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_unstable_by_key(|(_, published)| published.order);
    rows
}

impl Registry<'_> {
    /// Returns the most recent registration of an address, among all of its owners.
    pub(crate) fn newest_registration(
        &mut self,
        service: &ServiceName,
        address: &Address,
    ) -> Option<PublishedInstance> {
        registrations(self.store, service, address, &mut self.budget).pop().map(|(_, published)| published)
    }

    /// Replaces or removes an owner's registration of an address. If a client of `active_gateway` requested
    /// this, the registrations by other, silent gateways are dropped too.
    fn update_address(
        &mut self,
        service: &ServiceName,
        address: &Address,
        owner: Owner<'_>,
        instance: Option<Instance>,
        active_gateway: Option<&str>,
    ) {
        let own_key = keys::published(service, address, owner);
        let stored = registrations(self.store, service, address, &mut self.budget);
        let mut newest_other = None;
        for (key, published) in stored.iter().filter(|(key, _)| *key != own_key) {
            match (active_gateway, published.gateway.as_deref()) {
                (Some(active), Some(other)) if active != other && self.is_silent(other) => {
                    self.store.delete(key);
                }
                _ => newest_other = Some(published),
            }
        }
        if let Owner::Connection { gateway, .. } = owner
            && instance.is_none()
            && let Some(position) = stored.iter().position(|(key, _)| *key == own_key)
        {
            // The client has probably moved here from the gateways of older copies, which may not count as silent yet.
            let others = stored[..position].iter().filter_map(|(_, older)| older.gateway.as_deref());
            let others: BTreeSet<_> = others.filter(|other| *other != gateway).collect();
            if let Some(delay_ms) = others.into_iter().map(|other| self.ms_until_silent(other)).max() {
                // The record is smaller than the withdrawn one, so the withdrawal also succeeds at the storage quota.
                let at_ms = self.now_ms() + delay_ms;
                self.store.put(
                    keys::expiration(at_ms, &keys::published_at(service, address)),
                    to_json(&stored[position].1.order),
                );
                self.wake_at(at_ms);
            }
        }
        let own = instance.map(|instance| self.next_registration(owner, instance));
        match &own {
            Some(own) => self.store.put(own_key, to_json(own)),
            None => self.store.delete(own_key),
        }
        let before = stored.last().map(|(_, published)| &published.instance);
        let after = own.as_ref().or(newest_other).map(|published| &published.instance);
        if before != after {
            self.on_instance_changed(service, address, after);
        }
    }

    /// Handles a change of the instance that subscribers see at an address.
    fn on_instance_changed(&mut self, service: &ServiceName, address: &Address, instance: Option<&Instance>) {
        self.changed.insert(service.clone());
        self.index_address(service, address, instance.map(|instance| instance.healthy));
        if instance.is_none() {
            self.on_address_removed(service, address);
        } else if let Some(service) = self.service(service) {
            service.empty_since_ms = None;
        }
    }

    fn next_registration(&mut self, owner: Owner<'_>, instance: Instance) -> PublishedInstance {
        self.clock.published += 1;
        let gateway = match owner {
            Owner::Connection { gateway, .. } => Some(gateway.to_owned()),
            Owner::Heartbeat | Owner::Persistent => None,
        };
        PublishedInstance { order: self.clock.published, gateway, instance }
    }

    fn is_silent(&self, gateway: &str) -> bool {
        self.ms_until_silent(gateway) == 0
    }

    /// Returns the time after which a gateway counts as silent, if it sends no further keep-alive.
    fn ms_until_silent(&self, gateway: &str) -> u64 {
        let silent_at_ms = self.lease(gateway).map_or(0, |lease| lease.served_ms + SILENT_GATEWAY_MS);
        match silent_at_ms.saturating_sub(self.clock.served_ms) {
            0 => 0,
            left_ms => left_ms + KEEP_ALIVE_INTERVAL_MS,
        }
    }

    /// Removes the registrations of an address that precede `order` and belong to silent gateways.
    pub(crate) fn remove_silent_copies(&mut self, service: &ServiceName, address: &Address, order: u64) {
        let stored = registrations(self.store, service, address, &mut self.budget);
        let mut after = None;
        for (key, copy) in &stored {
            if copy.order < order && copy.gateway.as_ref().is_some_and(|gateway| self.is_silent(gateway)) {
                self.store.delete(key);
            } else {
                after = Some(&copy.instance);
            }
        }
        if stored.last().map(|(_, newest)| &newest.instance) != after {
            self.on_instance_changed(service, address, after);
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
        let owner = Owner::Connection { gateway, connection };
        let key = keys::owned(gateway, connection, service);
        let before =
            read::<OwnedAddresses>(self.store, &key).map(|owned| owned.addresses).unwrap_or_default();
        let addresses: BTreeSet<Address> = instances.iter().map(Instance::address).collect();
        if !instances.is_empty() {
            self.check_capacity(service, owner, &before, &addresses)?;
            self.ensure_service(service, false)?;
        }
        for instance in instances {
            let instance = Instance { number: None, ..instance };
            self.update_address(service, &instance.address(), owner, Some(instance), Some(gateway));
        }
        for address in before.iter().filter(|address| !addresses.contains(address)) {
            self.update_address(service, address, owner, None, Some(gateway));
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
            self.update_address(&owned.service, &address, owner, None, None);
        }
    }

    /// Returns the instances that were registered by address at this IP address and port, in any Nacos
    /// cluster.
    pub(crate) fn registered_at(&self, service: &ServiceName, ip: &str, port: u16) -> Vec<Instance> {
        let registrations = self.store.prefix(keys::instances_at(service, ip, port));
        let registrations = registrations.filter_map(|pair| parse::<PublishedInstance>(&pair.value));
        registrations
            .filter(|published| published.gateway.is_none())
            .map(|published| published.instance)
            .collect()
    }

    fn remove_registered(&mut self, service: &ServiceName, instance: &Instance) {
        let owner = if instance.number.is_some() { Owner::Heartbeat } else { Owner::Persistent };
        self.update_address(service, &instance.address(), owner, None, None);
    }

    /// Registers an instance by its address. Without a gateway, the instance is persistent.
    pub(crate) fn register(
        &mut self,
        service: &ServiceName,
        instance: Instance,
        gateway: Option<&str>,
        timeouts: HeartbeatTimeouts,
        registered_ms: u64,
    ) -> Result<Answer, Refused> {
        instance.check().map_err(|message| Refusal::Invalid.with_message(message))?;
        let lease = gateway.map(|gateway| self.require_lease(gateway)).transpose()?;
        let owner = if lease.is_some() { Owner::Heartbeat } else { Owner::Persistent };
        let address = instance.address();
        let before = self.registered_at(service, &instance.ip, instance.port);
        let replaced: Vec<Address> = before.iter().map(Instance::address).collect();
        self.check_capacity(service, owner, &replaced, &BTreeSet::from([address.clone()]))?;
        self.ensure_service(service, lease.is_none())?;
        let heartbeat_id = lease.map(|lease| {
            let heartbeat_id = before.iter().find_map(|instance| instance.number).unwrap_or_else(|| {
                self.clock.last_number += 1;
                self.clock.last_number
            });
            self.track_heartbeats(heartbeat_id, lease.number, timeouts);
            let target =
                HeartbeatTarget { service: service.clone(), address: instance.address(), registered_ms };
            self.store.put(keys::heartbeat_id(heartbeat_id), to_json(&target));
            heartbeat_id
        });
        self.update_address(
            service,
            &address,
            owner,
            Some(Instance { number: heartbeat_id, ..instance }),
            None,
        );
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
        self.update_address(&target.service, &target.address, Owner::Heartbeat, None, None);
    }

    pub(crate) fn set_health(
        &mut self,
        service: &ServiceName,
        address: &Address,
        owner: Owner<'_>,
        healthy: bool,
    ) {
        let own_key = keys::published(service, address, owner);
        let stored = registrations(self.store, service, address, &mut self.budget);
        if let Some((_, own)) = stored.into_iter().find(|(key, _)| *key == own_key)
            && own.instance.healthy != healthy
        {
            self.update_address(service, address, owner, Some(Instance { healthy, ..own.instance }), None);
        }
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
