//! Enforces each namespace's limits on connections and request rate.

mod ledger;

use crate::guarded::Guarded;
use crate::refusal::Refusal;
use ledger::Ledger;
use nacos_rules::limits::Limits;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

/// Beyond this many namespaces, a connection is counted only in those that have limits.
const SLOTS_PER_CONNECTION_MAX: usize = 16;

/// The shared ledger of one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Admission(Arc<Guarded<Ledger>>);

impl Admission {
    /// Counts a request, and with `slots` also its connection.
    pub(crate) fn charge(&self, namespace: &str, slots: Option<&mut Slots>) -> Result<(), Refusal> {
        let mut ledger = self.0.lock();
        if let Some(slots) = slots.map(|slots| &mut slots.0)
            && !slots.contains_key(namespace)
            && (slots.len() < SLOTS_PER_CONNECTION_MAX || ledger.limits.contains_key(namespace))
        {
            ledger.connect(namespace)?;
            slots.insert(namespace.to_owned(), self.clone());
        }
        ledger.charge_request(namespace, Instant::now())
    }

    pub(crate) fn limits(&self) -> BTreeMap<String, Limits> {
        self.0.lock().limits.clone()
    }

    pub(crate) fn set_limits(&self, limits: BTreeMap<String, Limits>) {
        self.0.lock().set_limits(limits);
    }
}

/// The namespaces in which a gRPC connection or a long poll is counted, until this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct Slots(BTreeMap<String, Admission>);

impl Drop for Slots {
    fn drop(&mut self) {
        for (namespace, admission) in &self.0 {
            admission.0.lock().disconnect(namespace);
        }
    }
}
