//! Limits the per-node resources that tenants may hold indefinitely, such as watches and connections.

use crate::RequestError;
use quorate_types::shares::SharedRoom;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The slots for one kind of resource, such as watches, shared by all tenants.
#[derive(Debug)]
pub(super) struct Holdings {
    /// The name of the per-tenant quota, for error messages.
    quota: &'static str,
    /// The name of the pool, for the error when it is exhausted.
    what: &'static str,
    max: AtomicUsize,
    room: Mutex<SharedRoom>,
}

impl Holdings {
    pub(super) fn new(quota: &'static str, what: &'static str, max: usize) -> Arc<Self> {
        Arc::new(Self { quota, what, max: max.into(), room: Mutex::default() })
    }

    /// Changes the limit. Slots that are already held stay valid.
    pub(super) fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    fn room(&self) -> MutexGuard<'_, SharedRoom> {
        self.room.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Acquires a slot for a tenant that is below its `quota`. If the pool is exhausted, only tenants that
    /// already hold their fair share are refused.
    pub(super) fn take(self: &Arc<Self>, tenant: &str, quota: Option<u64>) -> Result<Held, RequestError> {
        self.take_under(tenant, tenant, quota)
    }

    /// Like [`acquire`](Self::acquire), but counts the slot under `key` instead of the tenant's name.
    pub(super) fn take_under(
        self: &Arc<Self>,
        key: &str,
        tenant: &str,
        quota: Option<u64>,
    ) -> Result<Held, RequestError> {
        let mut room = self.room();
        if let Some(max) = quota.filter(|max| count(room.taken_by(key)) >= *max) {
            let what = self.quota;
            let why =
                format!("tenant {tenant} has reached its per-node quota of {max} for {what} on this node");
            return Err(RequestError::QuotaExceeded { quota: what.to_owned(), max: Some(max), why });
        }
        let max = self.max.load(Ordering::Relaxed);
        if room.taken() >= max && !room.is_below_its_part(key, max) {
            return Err(RequestError::Overloaded { queue: self.what });
        }
        room.take(key, 1);
        let place = room.taken_by(key);
        drop(room);
        Ok(Held { holdings: self.clone(), tenant: key.to_owned(), place })
    }

    /// Returns the number of slots that a tenant holds.
    pub(super) fn of(&self, tenant: &str) -> u64 {
        count(self.room().taken_by(tenant))
    }

    /// Returns the number of slots that all tenants hold.
    pub(super) fn count(&self) -> usize {
        self.room().taken()
    }

    /// Sets the tenants' weights; unlisted tenants get the default.
    pub(super) fn set_weights(&self, weights: BTreeMap<String, u32>) {
        self.room().set_weights(weights);
    }
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// A slot that a tenant holds until this guard is dropped.
#[derive(Debug)]
pub struct Held {
    holdings: Arc<Holdings>,
    tenant: String,
    /// The number of slots that the tenant held when it acquired this slot, including this slot.
    pub(super) place: usize,
}

impl Drop for Held {
    fn drop(&mut self) {
        self.holdings.room().give_back(&self.tenant, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_that_has_all_leaves_others_their_part() {
        let holdings = Holdings::new("watches", "the number of watches", 4);
        let take = |tenant| std::iter::from_fn(|| holdings.take(tenant, None).ok()).collect::<Vec<Held>>();
        let busy = take("busy");
        let other = take("other");
        assert_eq!((busy.len(), other.len(), holdings.count()), (4, 2, 6));
        assert!(matches!(holdings.take("busy", None), Err(RequestError::Overloaded { .. })));
        drop(busy);
        let more = take("other");
        assert_eq!((more.len(), holdings.count()), (2, 4), "a single tenant may use the whole pool");
    }

    #[test]
    fn a_quota_that_is_lowered_takes_nothing_away_and_lets_no_more_be_taken() {
        let holdings = Holdings::new("watches", "the number of watches", 100);
        let take = |quota| holdings.take("acme", Some(quota));
        let held = [take(2), take(2)].map(|held| held.expect("the quota allows two"));
        let refused = take(1).expect_err("the tenant exceeds the lowered quota").to_string();
        assert!(refused.contains("1 for watches"), "{refused}");
        assert_eq!(holdings.of("acme"), 2);
        drop(held);
        take(1).expect("the tenant holds no slot");
    }
}
