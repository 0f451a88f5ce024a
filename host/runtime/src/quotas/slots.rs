//! Limits the per-node resources that tenants may hold indefinitely, such as watches and connections.

use crate::RequestError;
use quorate_node::quotas::streams_for_users;
use quorate_types::shares::SharedCapacity;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The slots for one kind of resource, such as watches, shared by all tenants.
#[derive(Debug)]
pub(super) struct SlotPool {
    /// The name of the per-tenant quota, for error messages.
    quota_name: &'static str,
    /// The name of the pool, for the error when it is exhausted.
    name: &'static str,
    max: AtomicUsize,
    usage: Mutex<SharedCapacity>,
}

impl SlotPool {
    pub(super) fn new(quota_name: &'static str, name: &'static str, max: usize) -> Arc<Self> {
        Arc::new(Self { quota_name, name, max: max.into(), usage: Mutex::default() })
    }

    /// Changes the limit. Slots that are already held stay valid.
    pub(super) fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    /// The most slots that a tenant with `quota` can hold.
    pub(super) fn capacity(&self, quota: Option<u64>) -> u64 {
        to_u64(self.max.load(Ordering::Relaxed)).min(quota.unwrap_or(u64::MAX))
    }

    fn usage(&self) -> MutexGuard<'_, SharedCapacity> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Acquires a slot for a tenant that is below its `quota`. If the pool is exhausted, only tenants that
    /// already hold their fair share are refused.
    pub(super) fn acquire(
        self: &Arc<Self>,
        tenant: &str,
        quota: Option<u64>,
    ) -> Result<SlotGuard, RequestError> {
        self.acquire_under(tenant, tenant, quota)
    }

    /// Like [`acquire`](Self::acquire), but counts the slot under `key` instead of the tenant's name.
    pub(super) fn acquire_under(
        self: &Arc<Self>,
        key: &str,
        tenant: &str,
        quota: Option<u64>,
    ) -> Result<SlotGuard, RequestError> {
        let mut usage = self.usage();
        if let Some(max) = quota.filter(|max| to_u64(usage.used_by(key)) >= *max) {
            let quota_name = self.quota_name;
            let detail = format!(
                "tenant {tenant} has reached its per-node quota of {max} for {quota_name} on this node"
            );
            return Err(RequestError::QuotaExceeded { quota: quota_name.to_owned(), max: Some(max), detail });
        }
        let max = self.max.load(Ordering::Relaxed);
        if usage.used() >= max && !usage.is_below_fair_share(key, max) {
            return Err(RequestError::Overloaded { queue: self.name });
        }
        usage.acquire(key, 1);
        let ordinal = usage.used_by(key);
        drop(usage);
        Ok(SlotGuard { pool: self.clone(), tenant: key.to_owned(), ordinal })
    }

    /// Like [`acquire`](Self::acquire), but leaves the last part of the quota and of the pool to callers with tokens.
    pub(super) fn acquire_for_user(
        self: &Arc<Self>,
        tenant: &str,
        quota: Option<u64>,
    ) -> Result<SlotGuard, RequestError> {
        let slot = self.acquire(tenant, quota)?;
        if let Some(max) = quota.filter(|max| to_u64(slot.ordinal) > streams_for_users(*max)) {
            let quota = self.quota_name.to_owned();
            let detail = format!(
                "the rest of tenant {tenant}'s per-node quota of {max} for {quota} is reserved for tokens"
            );
            return Err(RequestError::QuotaExceeded { quota, max: Some(max), detail });
        }
        let max = self.max.load(Ordering::Relaxed);
        let unreserved = usize::try_from(streams_for_users(to_u64(max))).unwrap_or(max);
        let has_room =
            self.total_held() <= unreserved || self.usage().is_below_fair_share(tenant, unreserved);
        if has_room { Ok(slot) } else { Err(RequestError::Overloaded { queue: self.name }) }
    }

    /// Returns the number of slots that a tenant holds.
    pub(super) fn held_by(&self, tenant: &str) -> u64 {
        to_u64(self.usage().used_by(tenant))
    }

    /// Returns the number of slots that all tenants hold.
    pub(super) fn total_held(&self) -> usize {
        self.usage().used()
    }

    /// Sets the tenants' weights; unlisted tenants get the default.
    pub(super) fn set_weights(&self, weights: BTreeMap<String, u32>) {
        self.usage().set_weights(weights);
    }
}

fn to_u64(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// A slot that a tenant holds until this guard is dropped.
#[derive(Debug)]
pub struct SlotGuard {
    pool: Arc<SlotPool>,
    tenant: String,
    /// The number of slots that the tenant held when it acquired this slot, including this slot.
    pub(super) ordinal: usize,
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.pool.usage().release(&self.tenant, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_leave_room_for_tokens() {
        let pool = SlotPool::new("watches", "the number of watches", 20);
        for (quota, expected) in [(None, 18), (Some(4), 3)] {
            let users: Vec<_> = std::iter::from_fn(|| pool.acquire_for_user("acme", quota).ok()).collect();
            assert_eq!(users.len(), expected);
            pool.acquire("acme", quota).expect("a token gets a slot");
        }
    }

    #[test]
    fn pool_exhausted_by_one_tenant_still_grants_other_tenants_their_fair_share() {
        let pool = SlotPool::new("watches", "the number of watches", 4);
        let take =
            |tenant| std::iter::from_fn(|| pool.acquire(tenant, None).ok()).collect::<Vec<SlotGuard>>();
        let busy = take("busy");
        let other = take("other");
        assert_eq!((busy.len(), other.len(), pool.total_held()), (4, 2, 6));
        assert!(matches!(pool.acquire("busy", None), Err(RequestError::Overloaded { .. })));
        drop(busy);
        let more = take("other");
        assert_eq!((more.len(), pool.total_held()), (2, 4), "a single tenant may use the whole pool");
    }

    #[test]
    fn lowered_quota_keeps_held_slots_and_refuses_new_ones() {
        let pool = SlotPool::new("watches", "the number of watches", 100);
        let take = |quota| pool.acquire("acme", Some(quota));
        let held = [take(2), take(2)].map(|held| held.expect("the quota allows two"));
        let refused = take(1).expect_err("the tenant exceeds the lowered quota").to_string();
        assert!(refused.contains("1 for watches"), "{refused}");
        assert_eq!(pool.held_by("acme"), 2);
        drop(held);
        take(1).expect("the tenant holds no slot");
    }
}
