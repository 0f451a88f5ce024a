//! Orders the registrations and deregistrations of an instance by when gateways accepted them.
//!
//! After an outage, gateways submit their changes in any order. If a client deregistered at one gateway at 10:00, and
//! registered at another at 10:01, the deregistration either comes first, or is superseded.

use crate::keys;
use crate::record::{Deregistration, Expiration, HeartbeatTarget, read, to_json};
use crate::registry::Registry;
use nacos_rules::naming::{Instance, ServiceName};

impl Registry<'_> {
    /// Returns whether the registry knows of a later wish than an operation's. An untimed operation is the latest.
    pub(crate) fn is_superseded(
        &self,
        service: &ServiceName,
        ip: &str,
        port: u16,
        accepted_ms: Option<u64>,
    ) -> bool {
        let Some(accepted_ms) = accepted_ms else { return false };
        let ids = self.registered_at(service, ip, port).into_iter().filter_map(|instance| instance.number);
        let targets = ids.filter_map(|id| read::<HeartbeatTarget>(self.store, &keys::heartbeat_id(id)));
        let deregistered = read::<Deregistration>(self.store, &keys::deregistration(service, ip, port));
        let mut times =
            targets.map(|target| target.registered_ms).chain(deregistered.map(|last| last.accepted_ms));
        times.any(|time_ms| time_ms > accepted_ms)
    }

    pub(crate) fn record_deregistration(
        &mut self,
        service: &ServiceName,
        ip: &str,
        port: u16,
        accepted_ms: u64,
    ) {
        let address = Instance::new(ip, port).address();
        // Nothing can be registered under such names, and they might not fit into a key.
        if service.check().is_err() || address.check().is_err() {
            return;
        }
        let key = keys::deregistration(service, ip, port);
        self.store.put(&key, to_json(&Deregistration { accepted_ms, applied_ms: self.now_ms() }));
        self.schedule_expiry(&key, &Expiration { service: service.clone(), address: Some(address) });
    }
}
