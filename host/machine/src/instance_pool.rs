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
    rewind::{Idle, IdleInstances, PluginKey},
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
const SHORT_LIVED_SHARE: u32 = 8;
/// How often a waiting thread checks whether memory has become available. There is no notification when usage
/// drops.
const MEMORY_LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Admission control for the instances of one engine, and its cache of idle instances.
pub(crate) struct InstancePool {
    instances_max: u32,
    memory_machines_max: u32,
    /// The total linear memory above which no instance is created.
    memory_bytes_max: u64,
    wait: Duration,
    taken: Mutex<Taken>,
    freed: Condvar,
    idle: Mutex<IdleInstances>,
    created: AtomicU64,
    reused: AtomicU64,
}

/// Counts of the group instances that an engine has created and reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceStats {
    /// The total number of new instances.
    pub created: u64,
    /// The total number of times that a rewound instance replaced a new one.
    pub reused: u64,
    /// The number of rewound instances that wait to be reused.
    pub idle: u64,
}

#[derive(Default)]
struct Taken {
    all: u32,
    memory_machines: u32,
    /// The total number of instances that have ended. A change signals that a slot was freed.
    ended: u64,
    /// The number of threads that are waiting for an instance to end.
    waiting: u32,
}

/// A permit for one live instance, released on drop.
pub(crate) struct InstancePermit {
    pool: Arc<InstancePool>,
    kind: MachineKind,
    used: bool,
}

impl InstancePool {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let instances_max = config.instances_max;
        Self {
            instances_max,
            memory_machines_max: (instances_max - instances_max / SHORT_LIVED_SHARE).max(1),
            memory_bytes_max: config.instances_memory_bytes_max,
            wait: config.instance_wait,
            taken: Mutex::default(),
            freed: Condvar::new(),
            idle: Mutex::new(IdleInstances::new(config)),
            created: AtomicU64::new(0),
            reused: AtomicU64::new(0),
        }
    }

    /// Whether there is memory for another instance, leaving `reserved_bytes` for others.
    fn has_memory(&self, left: u64) -> bool {
        self.memory_bytes_max == u64::MAX || memory_bytes() < self.memory_bytes_max.saturating_sub(left)
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for capacity, and then calls `create`. That returns `None` if wasmtime's own pool has run out of
    /// another resource, such as memories. It is then retried after an instance has ended.
    pub(crate) fn make<T>(
        self: &Arc<Self>,
        kind: MachineKind,
        mut make: impl FnMut() -> Result<Option<T>, HostFault>,
    ) -> Result<(T, InstancePermit), HostFault> {
        let begun = Instant::now();
        let mut seen = None;
        loop {
            let (permit, ended) = self.take(kind, begun, seen)?;
            if let Some(made) = make()? {
                return Ok((made, permit));
            }
            permit.leave_unused();
            seen = Some(ended);
            self.evict(|idle| idle.evict(1));
        }
    }

    /// Takes a rewound instance that is equivalent to a new one for this group. The caller must hold a
    /// permit.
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

    pub(crate) fn keep_idle(&self, plugin: PluginKey, sandbox: Box<Sandbox>) {
        self.evict(|idle| idle.push(plugin, sandbox));
    }

    /// Drops instances that have been idle for too long.
    pub(crate) fn tick(&self) {
        self.evict(IdleInstances::tick);
    }

    /// Drops the instances that `select` removes, and wakes the threads that wait for a slot.
    fn evict(&self, select: impl FnOnce(&mut IdleInstances) -> Vec<Idle>) {
        let evicted = select(&mut self.idle());
        if !evicted.is_empty() {
            drop(evicted);
            self.lock().ended += 1;
            self.freed.notify_all();
        }
    }

    fn idle(&self) -> MutexGuard<'_, IdleInstances> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_created(&self) {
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
    fn take(
        self: &Arc<Self>,
        kind: MachineKind,
        begun: Instant,
        seen: Option<u64>,
    ) -> Result<(InstancePermit, u64), HostFault> {
        let mut taken = self.lock();
        loop {
            let no_news = seen.is_some_and(|seen| taken.ended == seen);
            if !no_news && taken.all < self.instances_max && self.has_memory(0) {
                taken.all += 1;
                taken.memory_machines += u32::from(kind == MachineKind::Memory);
                return Ok((InstancePermit { pool: self.clone(), kind, used: true }, taken.ended));
            }
            let patience = self.wait.saturating_sub(begun.elapsed());
            if patience.is_zero() {
                return Err(self.full(&taken, kind));
            }
            let patience = if self.has_memory(0) { patience } else { patience.min(MEMORY_LOOK_INTERVAL) };
            taken.waiting += 1;
            let waited = self.freed.wait_timeout(taken, patience);
            taken = waited.unwrap_or_else(PoisonError::into_inner).0;
            taken.waiting -= 1;
        }
    }

    /// Whether another instance of this kind can start and live for its normal lifetime. A memory machine
    /// must leave the share of short-lived instances free.
    pub(crate) fn has_room_to_stay(&self, kind: MachineKind) -> bool {
        let taken = self.lock();
        let (fits, left) = match kind {
            MachineKind::Store => (true, 0),
            MachineKind::Memory => (
                taken.memory_machines < self.memory_machines_max,
                self.memory_bytes_max / u64::from(SHORT_LIVED_SHARE),
            ),
        };
        fits && taken.all < self.instances_max && self.has_memory(left)
    }

    fn full(&self, taken: &Taken, kind: MachineKind) -> HostFault {
        if !self.has_memory(0) {
            let (bytes, max) = (memory_bytes(), self.memory_bytes_max);
            return HostFault::out_of_capacity(format!(
                "this node has no memory for another {kind} machine instance: running instances use {bytes} \
                bytes, and the limit is {max}; raise plugin_memory_bytes_max or move groups to other nodes"
            ));
        }
        let Taken { all, memory_machines, .. } = taken;
        let max = self.instances_max;
        HostFault::out_of_capacity(format!(
            "this node cannot start another {kind} machine instance: {all} instances are running \
            ({memory_machines} for memory machines), and the limit is {max}; raise plugin_instances_max or move \
            groups to other nodes"
        ))
    }

    fn give_back(&self, kind: MachineKind, used: bool) {
        let mut taken = self.lock();
        taken.all = taken.all.saturating_sub(1);
        taken.memory_machines = taken.memory_machines.saturating_sub(u32::from(kind == MachineKind::Memory));
        taken.ended += u64::from(used);
        let is_awaited = taken.waiting > 0;
        drop(taken);
        // Notifying costs a system call even if no thread is waiting, and this runs for every entry and
        // query.
        if is_awaited {
            // Wake all waiters, because the freed capacity may not help the first one.
            self.freed.notify_all();
        }
    }

    /// The number of live instances, excluding idle ones.
    pub(crate) fn instances(&self) -> u32 {
        self.lock().all
    }
}

impl InstancePermit {
    /// Releases the permit without counting an ended instance, because none was created.
    fn leave_unused(mut self) {
        self.used = false;
    }
}

impl Drop for InstancePermit {
    fn drop(&mut self) {
        self.pool.give_back(self.kind, self.used);
    }
}
