//! Holds management calls until the [`ManagementQueue`] admits them.

use super::{LEADER_CALL_TIMEOUT, SlotGuard, TenantQuotas, enforcement::weight, slots::SlotPool};
use crate::{Deadline, LiveConfig, RequestError, clock};
use quorate_catalog::ManagementKind;
use quorate_node::quotas::{Admitted, ManagementQueue};
use quorate_types::Rates;
use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};
use tokio::{sync::oneshot, time::timeout};

/// The maximum number of calls that may wait on a node. Beyond that, tenants that have used their share are
/// refused.
const WAITING_CALLS_MAX: usize = 1_024;
/// The share of its deadline that a call may spend waiting. The rest is kept for the call itself, because a change
/// that times out halfway has an unknown outcome.
const WAIT_PERCENT_MAX: u32 = 75;
const QUEUE_NAME: &str = "the queue of management calls";

struct WaitingCall {
    /// Receives [`Admitted::is_charged`].
    admit: oneshot::Sender<bool>,
    _slot: SlotGuard,
}

pub(super) struct ManagementLimiter {
    config: LiveConfig,
    queue: Mutex<ManagementQueue<WaitingCall>>,
    slots: Arc<SlotPool>,
    /// Whether a call has arrived since the activity on other nodes was last fetched.
    has_calls: AtomicBool,
}

impl ManagementLimiter {
    pub(super) fn new(config: LiveConfig) -> Self {
        let slots = SlotPool::new("management calls", QUEUE_NAME, WAITING_CALLS_MAX);
        Self { config, queue: Mutex::default(), slots, has_calls: AtomicBool::new(false) }
    }

    /// Records the active tenants. Must be called periodically, since it also starts the calls that are due.
    pub(super) fn record_active<'a>(&self, tenants: impl Iterator<Item = &'a str>) {
        self.update(|queue| tenants.for_each(|tenant| queue.mark_active(tenant)));
    }

    fn update(&self, change: impl FnOnce(&mut ManagementQueue<WaitingCall>)) {
        let percent = self.config.current().management_time_percent;
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.advance(clock::monotonic(), percent);
        change(&mut queue);
        while let Some(Admitted { call, is_charged }) = queue.pop(|call| call.admit.is_closed()) {
            // The caller may have just timed out.
            let _ = call.admit.send(is_charged);
        }
    }
}

/// Permission to run one management call. Drop it when the call ends.
pub struct ManagementPermit<'a> {
    management: &'a ManagementLimiter,
    /// Set for a read that is charged by its duration.
    read_started: Option<Instant>,
}

impl Drop for ManagementPermit<'_> {
    fn drop(&mut self) {
        if let Some(started) = self.read_started {
            self.management.update(|queue| queue.finish_read(started.elapsed()));
        }
    }
}

impl TenantQuotas {
    /// Waits until a management call of `tenant` may start. There is no wait while no other tenant is active.
    ///
    /// # Errors
    /// [`RequestError::Overloaded`] if the queue is full or the call is not admitted in time. It is safe to retry.
    pub async fn admit_management(
        &self,
        tenant: &str,
        kind: ManagementKind,
        deadline: Deadline,
    ) -> Result<ManagementPermit<'_>, RequestError> {
        let management = &self.management;
        management.has_calls.store(true, Relaxed);
        let (admit, admitted) = oneshot::channel();
        let call = WaitingCall { admit, _slot: management.slots.acquire(tenant, None)? };
        let weight = weight(&self.cluster.catalog_state(), tenant);
        management.update(|queue| queue.push(tenant, weight, call));
        let Ok(Ok(is_charged)) = timeout(deadline.remaining() * WAIT_PERCENT_MAX / 100, admitted).await
        else {
            return Err(RequestError::Overloaded { queue: QUEUE_NAME });
        };
        let read_started = (is_charged && kind == ManagementKind::Read).then(Instant::now);
        Ok(ManagementPermit { management, read_started })
    }

    /// Records the tenants that are active on other nodes, since a call to this node causes work there too.
    pub(super) async fn record_remote_activity(&self) {
        let has_calls =
            self.management.has_calls.swap(false, Relaxed) || self.management.slots.total_held() > 0;
        let has_tenants = self.cluster.catalog_state().access().tenants().next().is_some();
        if has_calls && has_tenants && self.cluster.config.neighbour_delay_max.is_some() {
            let shares = self.cluster_usage(Deadline::after(LEADER_CALL_TIMEOUT)).await.unwrap_or_default();
            let active = shares.iter().filter(|(_, share)| share.used != Rates::default());
            self.management.record_active(active.map(|(tenant, _)| tenant.as_str()));
        }
    }
}
