//! Caches rewound instances until they are reused, within limits on their number, memory and idle time.

use crate::{EngineConfig, instance::Sandbox};
use quorate_replica::ports::{GroupInfo, GroupLimits};
use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU64, Ordering},
};

/// The maximum number of idle instances. It is low because each slot that was ever used keeps its first pages
/// resident.
const INSTANCES_MAX: usize = 64;
/// The maximum total memory of idle instances.
const BYTES_MAX: u64 = 256 << 20;
/// Idle instances use at most 1/N of the node's limit on instance memory, where N is this value.
const MEMORY_LIMIT_DIVISOR: u64 = 8;
/// An instance is dropped after this many engine ticks without use.
const IDLE_TICKS_MAX: u64 = 30;
/// The maximum number of instances that one tick drops, which bounds its duration.
const EXPIRIES_PER_TICK_MAX: usize = 8;

/// Identifies one loaded plugin, without keeping it loaded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PluginKey(u64);

impl PluginKey {
    pub(super) fn unique() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

pub(crate) struct IdleInstance {
    plugin: PluginKey,
    sandbox: Box<Sandbox>,
    since_tick: u64,
}

/// An LRU cache of rewound instances. Methods return evicted instances, so that the caller can drop them
/// without holding a lock.
pub(crate) struct IdleInstances {
    /// Ordered from least to most recently used.
    instances: VecDeque<IdleInstance>,
    bytes: u64,
    bytes_max: u64,
    tick: u64,
}

impl IdleInstances {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let bytes_max = BYTES_MAX.min(config.instances_memory_bytes_max / MEMORY_LIMIT_DIVISOR);
        Self { instances: VecDeque::new(), bytes: 0, bytes_max, tick: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.instances.len()
    }

    /// Removes the most recently used instance that is equivalent to a new one for this group.
    pub(crate) fn take(
        &mut self,
        plugin: PluginKey,
        group: &GroupInfo,
        limits: &GroupLimits,
    ) -> Option<Box<Sandbox>> {
        let is_match = |idle: &IdleInstance| idle.plugin == plugin && idle.sandbox.can_serve(group, limits);
        let index = self.instances.iter().rposition(is_match)?;
        self.remove(index).map(|idle| idle.sandbox)
    }

    pub(crate) fn push(&mut self, plugin: PluginKey, sandbox: Box<Sandbox>) -> Vec<IdleInstance> {
        self.bytes += sandbox.idle_bytes();
        self.instances.push_back(IdleInstance { plugin, sandbox, since_tick: self.tick });
        let mut evicted = Vec::new();
        while self.instances.len() > INSTANCES_MAX || self.bytes > self.bytes_max {
            evicted.extend(self.remove(0));
        }
        evicted
    }

    pub(crate) fn tick(&mut self) -> Vec<IdleInstance> {
        self.tick += 1;
        let expired = self.instances.partition_point(|idle| self.tick - idle.since_tick >= IDLE_TICKS_MAX);
        self.evict(expired.min(EXPIRIES_PER_TICK_MAX))
    }

    /// Removes up to `count` of the least recently used instances.
    pub(crate) fn evict(&mut self, count: usize) -> Vec<IdleInstance> {
        (0..count).map_while(|_| self.remove(0)).collect()
    }

    fn remove(&mut self, index: usize) -> Option<IdleInstance> {
        self.instances.remove(index).inspect(|idle| self.bytes -= idle.sandbox.idle_bytes())
    }
}
