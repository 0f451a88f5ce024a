//! Limits the number and the memory of an engine's live instances, and blocks callers until there is
//! capacity.
//!
//! A store machine's instance lives for one entry or one batch of queries, so it is worth waiting for one to
//! end. A memory machine's instance lives until its replica hibernates. These long-lived instances never fill
//! the pool, because a caller that can postpone its start first checks `has_long_lived_capacity`. The
//! remaining capacity serves store machines, replacement instances and other short-lived ones, so that a
//! machine that trapped or received a query does not have to wait for another group to hibernate.
//!
//! Idle instances hold no permit. They are evicted as soon as another instance needs their slots.

use crate::{
    EngineConfig,
    instance::Sandbox,
    memory::memory_bytes,
    rewind::{IdleInstance, IdleInstances, PluginKey},
};
use quorate_replica::ports::{GroupInfo, GroupLimits, HostFault};
use quorate_types::MachineKind;
use std::{
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// Short-lived instances have 1/N of the instance limit and of the memory limit reserved for them, where N is
/// this value.
const SHORT_LIVED_RESERVE_DIVISOR: u32 = 8;
/// How often a waiting thread checks whether memory has become available. There is no notification when usage
/// drops.
const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Admission control for the instances of one engine, and its cache of idle instances.
pub(crate) struct InstancePool {
    instances_max: u32,
    memory_machines_max: u32,
    /// The total linear memory above which no instance is created.
    memory_bytes_max: u64,
    acquire_timeout: Duration,
    usage: Mutex<Usage>,
    slot_freed: Condvar,
    idle: Mutex<IdleInstances>,
    created: AtomicU64,
    reused: AtomicU64,
}

/// Counts of the plugin instances that an engine has created and reused for groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceStats {
    /// The total number of instances that were created from scratch.
    pub created: u64,
    /// The total number of times that an instance was reset and reused instead of creating a new one.
    pub reused: u64,
    /// The number of instances that have been reset and wait to be reused.
    pub idle: u64,
}

#[derive(Default)]
struct Usage {
    instances: u32,
    memory_machines: u32,
    /// The total number of instances that have ended. A change signals that a slot was freed.
    ended_count: u64,
    /// The number of threads that are waiting for an instance to end.
    waiters: u32,
}

/// A permit for one live instance, released on drop.
pub(crate) struct InstancePermit {
    pool: Arc<InstancePool>,
    kind: MachineKind,
    was_used: bool,
}

impl InstancePool {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let instances_max = config.instances_max;
        Self {
            instances_max,
            memory_machines_max: (instances_max - instances_max / SHORT_LIVED_RESERVE_DIVISOR).max(1),
            memory_bytes_max: config.instances_memory_bytes_max,
            acquire_timeout: config.instance_wait,
            usage: Mutex::default(),
            slot_freed: Condvar::new(),
            idle: Mutex::new(IdleInstances::new(config)),
            created: AtomicU64::new(0),
            reused: AtomicU64::new(0),
        }
    }

    /// Whether there is memory for another instance, leaving `reserved_bytes` for others.
    fn has_memory(&self, reserved_bytes: u64) -> bool {
        self.memory_bytes_max == u64::MAX
            || memory_bytes() < self.memory_bytes_max.saturating_sub(reserved_bytes)
    }

    fn lock(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for capacity, and then calls `create`. `create` returns `None` if wasmtime's own pool has run
    /// out of another resource, such as memories, and is then retried after an instance has ended.
    pub(crate) fn create_instance<T>(
        self: &Arc<Self>,
        kind: MachineKind,
        mut create: impl FnMut() -> Result<Option<T>, HostFault>,
    ) -> Result<(T, InstancePermit), HostFault> {
        let started_at = Instant::now();
        let mut seen_ended = None;
        loop {
            let (permit, ended_count) = self.acquire_permit(kind, started_at, seen_ended)?;
            if let Some(instance) = create()? {
                return Ok((instance, permit));
            }
            permit.release_unused();
            seen_ended = Some(ended_count);
            self.evict(|idle| idle.evict(1));
        }
    }

    /// Takes an idle instance that has been reset, and is equivalent to a new one for this group. The caller
    /// must hold a permit.
    pub(crate) fn take_idle(
        &self,
        plugin: PluginKey,
        group: &GroupInfo,
        limits: &GroupLimits,
    ) -> Option<Box<Sandbox>> {
        let sandbox = self.idle().take(plugin, group, limits)?;
        self.reused.fetch_add(1, Ordering::Relaxed);
        Some(sandbox)
    }

    pub(crate) fn put_idle(&self, plugin: PluginKey, sandbox: Box<Sandbox>) {
        self.evict(|idle| idle.push(plugin, sandbox));
    }

    /// Drops instances that have been idle for too long.
    pub(crate) fn tick(&self) {
        self.evict(IdleInstances::tick);
    }

    /// Drops the instances that `select` removes, and wakes the threads that wait for a slot.
    fn evict(&self, select: impl FnOnce(&mut IdleInstances) -> Vec<IdleInstance>) {
        let evicted = select(&mut self.idle());
        if !evicted.is_empty() {
            drop(evicted);
            self.lock().ended_count += 1;
            self.slot_freed.notify_all();
        }
    }

    fn idle(&self) -> MutexGuard<'_, IdleInstances> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_created(&self) {
        self.created.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> InstanceStats {
        InstanceStats {
            created: self.created.load(Ordering::Relaxed),
            reused: self.reused.load(Ordering::Relaxed),
            idle: self.idle().len() as u64,
        }
    }

    /// Waits for a permit, and returns it with the current `ended_count`. If `seen_ended` is set, also waits
    /// until the count has advanced past it.
    fn acquire_permit(
        self: &Arc<Self>,
        kind: MachineKind,
        started_at: Instant,
        seen_ended: Option<u64>,
    ) -> Result<(InstancePermit, u64), HostFault> {
        let mut usage = self.lock();
        loop {
            let nothing_freed = seen_ended.is_some_and(|seen_ended| usage.ended_count == seen_ended);
            if !nothing_freed && usage.instances < self.instances_max && self.has_memory(0) {
                usage.instances += 1;
                usage.memory_machines += u32::from(kind == MachineKind::Memory);
                return Ok((InstancePermit { pool: self.clone(), kind, was_used: true }, usage.ended_count));
            }
            let timeout = self.acquire_timeout.saturating_sub(started_at.elapsed());
            if timeout.is_zero() {
                return Err(self.exhausted_fault(&usage, kind));
            }
            let timeout = if self.has_memory(0) { timeout } else { timeout.min(MEMORY_POLL_INTERVAL) };
            usage.waiters += 1;
            let waited = self.slot_freed.wait_timeout(usage, timeout);
            usage = waited.unwrap_or_else(PoisonError::into_inner).0;
            usage.waiters -= 1;
        }
    }

    /// Whether another instance of this kind can start and live for its normal lifetime. A memory machine
    /// must not use the capacity that is reserved for short-lived instances.
    pub(crate) fn has_long_lived_capacity(&self, kind: MachineKind) -> bool {
        let usage = self.lock();
        let (fits, reserved_bytes) = match kind {
            MachineKind::Store => (true, 0),
            MachineKind::Memory => (
                usage.memory_machines < self.memory_machines_max,
                self.memory_bytes_max / u64::from(SHORT_LIVED_RESERVE_DIVISOR),
            ),
        };
        fits && usage.instances < self.instances_max && self.has_memory(reserved_bytes)
    }

    fn exhausted_fault(&self, usage: &Usage, kind: MachineKind) -> HostFault {
        if !self.has_memory(0) {
            let (bytes, max) = (memory_bytes(), self.memory_bytes_max);
            return HostFault::out_of_capacity(format!(
                "this node has no memory for another {kind} machine instance: running instances use {bytes} \
                bytes, and the limit is {max}; raise plugin_memory_bytes_max or move groups to other nodes"
            ));
        }
        let Usage { instances, memory_machines, .. } = usage;
        let max = self.instances_max;
        HostFault::out_of_capacity(format!(
            "this node cannot start another {kind} machine instance: {instances} instances are running \
            ({memory_machines} for memory machines), and the limit is {max}; raise plugin_instances_max or move \
            groups to other nodes"
        ))
    }

    fn release_permit(&self, kind: MachineKind, was_used: bool) {
        let mut usage = self.lock();
        usage.instances = usage.instances.saturating_sub(1);
        usage.memory_machines = usage.memory_machines.saturating_sub(u32::from(kind == MachineKind::Memory));
        usage.ended_count += u64::from(was_used);
        let has_waiters = usage.waiters > 0;
        drop(usage);
        // Notifying costs a system call even if no thread is waiting, and this runs for every entry and
        // query.
        if has_waiters {
            // Wake all waiters, because the freed capacity may not help the first one.
            self.slot_freed.notify_all();
        }
    }

    /// The number of live instances, excluding idle ones.
    pub(crate) fn instances(&self) -> u32 {
        self.lock().instances
    }
}

impl InstancePermit {
    /// Releases the permit without counting an ended instance, because none was created.
    fn release_unused(mut self) {
        self.was_used = false;
    }
}

impl Drop for InstancePermit {
    fn drop(&mut self) {
        self.pool.release_permit(self.kind, self.was_used);
    }
}
