//! Holds the changes of ephemeral instances that the gateway has accepted without a quorum.

use crate::heartbeats::heartbeat_interval_ms;
use crate::last_known::Weigh;
use nacos_rules::naming::{Address, Instance, ServiceName, ServiceView};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const BYTES_MAX: usize = 512 * 1024 * 1024;
const NAMESPACE_BYTES_MAX: usize = BYTES_MAX / 4;
/// Charged for the bookkeeping of each entry, and of each withdrawn address.
const ENTRY_BYTES: usize = 256;

/// The overlay has reached a size limit.
#[derive(Debug)]
pub struct Full;

/// What keeps a registration alive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Owner {
    Connection(u64),
    /// A connection from before the gateway's restart, with the name of its lease. Nothing shows that its remaining
    /// instances are still alive, so the overlay does not add them, and the submission removes them too.
    Former(String, u64),
    /// The heartbeats for this IP address and port.
    Heartbeat(String, u16),
}

/// An owner's latest change to one service.
#[derive(Clone, Debug)]
pub enum Change {
    /// Replaces a connection's instances.
    Publish {
        instances: Vec<Instance>,
        withdrawn: BTreeSet<Address>,
    },
    /// `timeouts` are the seconds of silence until the instance is unhealthy, and until it expires.
    Register {
        instance: Instance,
        timeouts: (u16, u16),
        /// `None` if it has been silent since before the gateway's restart.
        heard_at: Option<Duration>,
        liveness: Liveness,
    },
    Deregister,
}

/// What this gateway concludes from an instance's heartbeats. Other gateways may receive later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    Heard,
    /// It is shown as unhealthy.
    Silent,
    /// It is not shown, and neither is its stored copy.
    Expired,
}

impl Change {
    pub fn instances(&self) -> &[Instance] {
        match self {
            Self::Publish { instances, .. } => instances,
            Self::Deregister | Self::Register { liveness: Liveness::Expired, .. } => &[],
            Self::Register { instance, .. } => std::slice::from_ref(instance),
        }
    }
}

/// A change, with the `Sender` that will submit it.
#[derive(Clone, Debug)]
pub struct Entry<Sender> {
    pub change: Change,
    pub sender: Sender,
    /// When the gateway accepted it, in milliseconds since the Unix epoch.
    pub accepted_ms: u64,
    pub sequence: u64,
    bytes: usize,
}

/// A change for the cache file. After a restart, clients repeat their registrations, but nothing repeats a deregistration, a
/// disconnect or the gateway's verdict on a silent instance.
#[derive(Debug, Serialize, Deserialize)]
pub struct Removal {
    service: ServiceName,
    owner: Owner,
    withdrawn: BTreeSet<Address>,
    /// The connection's other instances.
    remaining: Vec<Instance>,
    /// A registration whose heartbeats have stopped, with its timeouts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    silent: Option<(Instance, (u16, u16))>,
    accepted_ms: u64,
}

/// The changes that the registry has not confirmed yet.
#[derive(Debug)]
pub struct Overlay<Sender> {
    services: BTreeMap<ServiceName, BTreeMap<Owner, Entry<Sender>>>,
    bytes_by_namespace: BTreeMap<String, usize>,
    bytes: usize,
    /// Increases with every visible change.
    sequence: u64,
}

impl<Sender> Default for Overlay<Sender> {
    fn default() -> Self {
        Self { services: BTreeMap::new(), bytes_by_namespace: BTreeMap::new(), bytes: 0, sequence: 0 }
    }
}

impl<Sender> Overlay<Sender> {
    pub fn affects(&self, service: &ServiceName) -> bool {
        self.services.contains_key(service)
    }

    pub fn get(&self, service: &ServiceName, owner: &Owner) -> Option<&Entry<Sender>> {
        self.services.get(service)?.get(owner)
    }

    pub fn entries(&self) -> impl Iterator<Item = (&ServiceName, &Owner, &Entry<Sender>)> {
        self.services
            .iter()
            .flat_map(|(service, owners)| owners.iter().map(move |(owner, entry)| (service, owner, entry)))
    }

    pub fn namespaces(&self) -> impl Iterator<Item = &String> {
        self.bytes_by_namespace.keys()
    }

    /// Returns a number that increases with every change.
    pub fn revision(&self) -> u64 {
        self.sequence
    }

    /// Returns the changes that remove or hide instances. `lease` is the gateway's current name.
    pub fn removals(&self, lease: &str) -> Vec<Removal> {
        let removal = |(service, owner, entry): (&ServiceName, &Owner, &Entry<Sender>)| {
            let (mut withdrawn, mut remaining, mut silent) = (BTreeSet::new(), Vec::new(), None);
            match &entry.change {
                Change::Publish { instances, withdrawn: all } => {
                    withdrawn = all - &instances.iter().map(Instance::address).collect();
                    if withdrawn.is_empty() {
                        return None;
                    }
                    remaining.clone_from(instances);
                }
                Change::Register { liveness: Liveness::Heard, .. } => return None,
                Change::Register { instance, timeouts, .. } => silent = Some((instance.clone(), *timeouts)),
                Change::Deregister => {}
            }
            let owner = match owner {
                Owner::Connection(id) => Owner::Former(lease.to_owned(), *id),
                owner => owner.clone(),
            };
            Some(Removal {
                service: service.clone(),
                owner,
                withdrawn,
                remaining,
                silent,
                accepted_ms: entry.accepted_ms,
            })
        };
        self.entries().filter_map(removal).collect()
    }

    pub fn restore(
        &mut self,
        Removal { service, owner, withdrawn, remaining, silent, accepted_ms }: Removal,
        sender: Sender,
    ) {
        let change = match (&owner, silent) {
            (_, Some((instance, timeouts))) => {
                Change::Register { instance, timeouts, heard_at: None, liveness: Liveness::Expired }
            }
            (Owner::Heartbeat(..), None) => Change::Deregister,
            _ => Change::Publish { instances: remaining, withdrawn },
        };
        // They fitted when they were saved.
        self.record(&service, owner, change, sender, accepted_ms).ok();
    }

    /// Replaces the owner's earlier change.
    ///
    /// # Errors
    /// Fails if that would exceed a size limit.
    pub fn record(
        &mut self,
        service: &ServiceName,
        owner: Owner,
        mut change: Change,
        sender: Sender,
        accepted_ms: u64,
    ) -> Result<(), Full> {
        let previous = self.get(service, &owner);
        let mut bytes = ENTRY_BYTES + change.instances().iter().map(Weigh::bytes).sum::<usize>();
        if let Change::Publish { withdrawn, .. } = &mut change {
            if let Some(Entry { change: Change::Publish { withdrawn: earlier, .. }, .. }) = previous {
                withdrawn.extend(earlier.iter().cloned());
            }
            bytes += withdrawn.len() * ENTRY_BYTES;
        }
        let freed = previous.map_or(0, |entry| entry.bytes);
        let in_namespace = self.bytes_by_namespace.get(&service.namespace).unwrap_or(&0) + bytes - freed;
        let total = self.bytes + bytes - freed;
        if in_namespace > NAMESPACE_BYTES_MAX || total > BYTES_MAX {
            return Err(Full);
        }
        self.bytes = total;
        self.bytes_by_namespace.insert(service.namespace.clone(), in_namespace);
        self.sequence += 1;
        let entry = Entry { change, sender, accepted_ms, sequence: self.sequence, bytes };
        self.services.entry(service.clone()).or_default().insert(owner, entry);
        Ok(())
    }

    /// Removes a change that the registry has answered, unless a newer one has replaced it.
    pub fn settle(&mut self, service: &ServiceName, owner: &Owner, sequence: u64) {
        let Some(owners) = self.services.get_mut(service) else { return };
        if owners.get(owner).is_none_or(|entry| entry.sequence != sequence) {
            return;
        }
        let Some(Entry { change, bytes, .. }) = owners.remove(owner) else { return };
        if owners.is_empty() {
            self.services.remove(service);
        }
        self.confirm(service, change.instances());
        self.bytes -= bytes;
        self.sequence += 1;
        if let Some((namespace, used)) = self.bytes_by_namespace.remove_entry(&service.namespace)
            && used > bytes
        {
            self.bytes_by_namespace.insert(namespace, used - bytes);
        }
    }

    /// Records that the registry has these instances, so that former connections neither hide them nor wait for them. Returns
    /// whether that changed anything.
    pub fn confirm(&mut self, service: &ServiceName, confirmed: &[Instance]) -> bool {
        let Some(owners) = self.services.get_mut(service) else { return false };
        let addresses: BTreeSet<_> = confirmed.iter().map(Instance::address).collect();
        let mut has_changed = false;
        for (_, former) in
            owners.range_mut(Owner::Former(String::new(), 0)..Owner::Heartbeat(String::new(), 0))
        {
            if let Change::Publish { instances, withdrawn } = &mut former.change {
                let before = (withdrawn.len(), instances.len());
                withdrawn.retain(|address| !addresses.contains(address));
                instances.retain(|instance| !addresses.contains(&instance.address()));
                has_changed |= before != (withdrawn.len(), instances.len());
            }
        }
        self.sequence += u64::from(has_changed);
        has_changed
    }

    /// Records a heartbeat. Returns the instance's interval in milliseconds, if it is registered here.
    pub fn record_heartbeat(&mut self, service: &ServiceName, owner: &Owner, now: Duration) -> Option<u64> {
        let change = &mut self.services.get_mut(service)?.get_mut(owner)?.change;
        let Change::Register { instance, heard_at, .. } = change else { return None };
        *heard_at = Some(now);
        Some(heartbeat_interval_ms(&instance.metadata))
    }

    /// Applies the heartbeat timeouts, and returns the services that changed.
    pub fn expire(&mut self, now: Duration) -> BTreeSet<ServiceName> {
        let mut changed = BTreeSet::new();
        for (service, owners) in &mut self.services {
            for Entry { change, sequence, .. } in owners.values_mut() {
                let Change::Register { timeouts: (unhealthy_s, gone_s), heard_at, liveness, .. } = change
                else {
                    continue;
                };
                let next = match heard_at.map_or(u64::MAX, |heard_at| now.saturating_sub(heard_at).as_secs())
                {
                    silent_s if silent_s >= u64::from(*gone_s) => Liveness::Expired,
                    silent_s if silent_s >= u64::from(*unhealthy_s) => Liveness::Silent,
                    _ => Liveness::Heard,
                };
                if std::mem::replace(liveness, next) != next {
                    // An answer to its earlier state, which an outage has delayed, must not settle it.
                    self.sequence += 1;
                    *sequence = self.sequence;
                    changed.insert(service.clone());
                }
            }
        }
        changed
    }

    /// Returns the view with this overlay's changes, or `None` if it has none for the service.
    pub fn apply(&self, service: &ServiceName, known: Option<&ServiceView>) -> Option<ServiceView> {
        let owners = self.services.get(service)?;
        let mut view = known.cloned().unwrap_or_else(|| ServiceView {
            service: service.clone(),
            exists: true,
            persistent: false,
            // Lower than any real time, so that a client with a complete list can discard this one.
            changed_ms: self.sequence,
            settings: None,
            selector: None,
            clusters: BTreeMap::new(),
            instances: Vec::new(),
        });
        let stored: BTreeMap<_, _> =
            view.instances.drain(..).map(|instance| (instance.address(), instance)).collect();
        let mut shown = stored.clone();
        shown.retain(|_, instance| {
            instance.number.is_none()
                || !owners.contains_key(&Owner::Heartbeat(instance.ip.clone(), instance.port))
        });
        let mut entries: Vec<_> = owners.iter().collect();
        entries.sort_unstable_by_key(|(_, entry)| entry.sequence);
        // Withdraw first, because a client may reconnect before its old connection closes.
        for (_, entry) in &entries {
            if let Change::Publish { withdrawn, .. } = &entry.change {
                for address in withdrawn {
                    shown.remove(address);
                }
            }
        }
        entries.retain(|(owner, _)| !matches!(owner, Owner::Former(..)));
        for (_, Entry { change, .. }) in entries {
            for mut instance in change.instances().iter().cloned() {
                instance.healthy &= !matches!(change, Change::Register { liveness: Liveness::Silent, .. });
                // The stored values may be an operator's overrides, which a registration must not undo.
                if let Some(stored) = stored.get(&instance.address()) {
                    instance.enabled &= stored.enabled;
                    instance.weight = stored.weight;
                }
                shown.insert(instance.address(), instance);
            }
        }
        view.exists |= !shown.is_empty();
        view.instances = shown.into_values().collect();
        Some(view)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use serde_json::json;

    pub(crate) fn view(changed_ms: u64, ports: &[u16]) -> ServiceView {
        let instances: Vec<_> = ports.iter().map(|port| Instance::new("::1", *port)).collect();
        let view = json!({
            "service": { "name": "a" }, "exists": true, "persistent": false,
            "changed_ms": changed_ms, "instances": instances,
        });
        serde_json::from_value(view).unwrap()
    }

    pub(crate) fn publish(ports: &[u16], previous: &[u16]) -> Change {
        let withdrawn = view(0, previous).instances.iter().map(Instance::address).collect();
        Change::Publish { instances: view(0, ports).instances, withdrawn }
    }

    #[test]
    fn withdrawals_accumulate_and_spare_a_reconnected_client() {
        let (mut overlay, known) = (Overlay::default(), view(1, &[1, 2]));
        for (connection, change, expected) in [
            (7, publish(&[3], &[2]), [1, 3]),
            (7, publish(&[4], &[3]), [1, 4]),
            (8, publish(&[4], &[]), [1, 4]),
            (7, publish(&[], &[4]), [1, 4]),
        ] {
            overlay.record(&known.service, Owner::Connection(connection), change, (), 0).unwrap();
            assert_eq!(overlay.apply(&known.service, Some(&known)), Some(view(1, &expected)));
        }
        for (connection, sequence, remaining) in [(7, 2, 2), (7, 4, 1), (8, 3, 0)] {
            overlay.settle(&known.service, &Owner::Connection(connection), sequence);
            assert_eq!(overlay.entries().count(), remaining);
        }
        assert_eq!((overlay.bytes, overlay.bytes_by_namespace.len()), (0, 0));
    }

    #[test]
    fn late_answer_does_not_settle_a_registration_that_has_expired_since() {
        let (mut overlay, (owner, change), service) = (Overlay::default(), register(1), view(0, &[]).service);
        overlay.record(&service, owner.clone(), change, (), 0).unwrap();
        overlay.expire(Duration::from_secs(30));
        overlay.settle(&service, &owner, 1);
        assert!(overlay.affects(&service));
    }

    #[test]
    fn only_removals_survive_a_restart_and_no_new_connection_replaces_them() {
        let (mut before, mut after, known) = (Overlay::default(), Overlay::default(), view(1, &[1, 2]));
        before.record(&known.service, Owner::Connection(7), publish(&[1], &[1, 2]), (), 0).unwrap();
        before.record(&known.service, Owner::Connection(8), publish(&[3], &[]), (), 0).unwrap();
        before.removals("old").into_iter().for_each(|removal| after.restore(removal, ()));
        after.record(&known.service, Owner::Connection(7), publish(&[4], &[]), (), 0).unwrap();
        assert_eq!(after.apply(&known.service, Some(&known)), Some(view(1, &[1, 4])));
        assert!(after.get(&known.service, &Owner::Former("old".to_owned(), 7)).is_some());
    }

    #[test]
    fn rest_of_a_batch_from_before_a_restart_is_neither_added_nor_protected() {
        let (mut before, mut after, known) = (Overlay::default(), Overlay::default(), view(1, &[1, 2]));
        before.record(&known.service, Owner::Connection(7), publish(&[1, 3], &[1, 2]), (), 0).unwrap();
        before.removals("old").into_iter().for_each(|removal| after.restore(removal, ()));
        assert_eq!(after.apply(&known.service, Some(&known)), Some(view(1, &[1])));
        after.record(&known.service, Owner::Connection(1), publish(&[], &[1]), (), 0).unwrap();
        assert_eq!(after.apply(&known.service, Some(&known)), Some(view(1, &[])));
        after.record(&known.service, Owner::Connection(1), publish(&[1, 2], &[]), (), 0).unwrap();
        after.settle(&known.service, &Owner::Connection(1), after.revision());
        assert_eq!(after.apply(&known.service, Some(&known)), Some(known), "2 is registered again");
    }

    #[test]
    fn silent_instance_stays_hidden_after_a_restart_until_its_next_heartbeat() {
        let (mut before, mut after, mut known) = (Overlay::default(), Overlay::default(), view(1, &[1]));
        known.instances[0].number = Some(7);
        let (owner, change) = register(1);
        before.record(&known.service, owner.clone(), change, (), 0).unwrap();
        before.expire(Duration::from_secs(15));
        before.removals("old").into_iter().for_each(|removal| after.restore(removal, ()));
        for expected in [view(1, &[]), view(1, &[1])] {
            after.expire(Duration::ZERO);
            assert_eq!(after.apply(&known.service, Some(&known)), Some(expected));
            after.record_heartbeat(&known.service, &owner, Duration::ZERO);
        }
    }

    #[test]
    fn registration_does_not_undo_an_override() {
        let (mut overlay, mut known) = (Overlay::default(), view(1, &[1]));
        (known.instances[0].enabled, known.instances[0].weight) = (false, 0.0);
        overlay.record(&known.service, Owner::Connection(1), publish(&[1], &[1]), (), 0).unwrap();
        assert_eq!(overlay.apply(&known.service, Some(&known)), Some(known));
    }

    pub(crate) fn register(port: u16) -> (Owner, Change) {
        let (instance, heard_at) = (Instance::new("::1", port), Some(Duration::ZERO));
        let change = Change::Register { instance, timeouts: (15, 30), heard_at, liveness: Liveness::Heard };
        (Owner::Heartbeat("::1".to_owned(), port), change)
    }

    #[test]
    fn instance_without_heartbeats_becomes_unhealthy_and_expires_with_its_stored_copy() {
        let (mut overlay, mut stored, (owner, change)) = (Overlay::default(), view(0, &[1]), register(1));
        stored.instances[0].number = Some(7);
        let service = &stored.service;
        overlay.record(service, owner.clone(), change, (), 0).unwrap();
        for (seconds, beats, healthy) in
            [(15, false, Some(false)), (20, true, Some(true)), (50, false, None), (60, true, Some(true))]
        {
            let now = Duration::from_secs(seconds);
            assert!(!beats || overlay.record_heartbeat(service, &owner, now).is_some());
            assert_eq!([overlay.expire(now).len(), overlay.expire(now).len()], [1, 0]);
            let shown = overlay.apply(service, Some(&stored)).unwrap();
            assert_eq!(shown.instances.first().map(|first| first.healthy), healthy);
        }
    }

    #[test]
    fn full_namespace_can_withdraw_and_leaves_room_for_others() {
        let (mut overlay, service) = (Overlay::default(), view(0, &[]).service);
        overlay.record(&service, Owner::Connection(1), publish(&[1], &[]), (), 0).unwrap();
        overlay.bytes_by_namespace.insert(service.namespace.clone(), NAMESPACE_BYTES_MAX);
        assert!(overlay.record(&service, Owner::Connection(2), publish(&[2], &[]), (), 0).is_err());
        overlay.record(&service, Owner::Connection(1), publish(&[], &[1]), (), 0).unwrap();
        let other = ServiceName { namespace: "dev".to_owned(), ..service };
        overlay.record(&other, Owner::Connection(2), publish(&[2], &[]), (), 0).unwrap();
    }
}
