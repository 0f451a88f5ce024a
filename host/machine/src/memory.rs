//! Enforces a group's limits on memory and tables, and tracks linear memory usage per process and per tenant.

use quorate_replica::ports::{GroupLimits, HostFault};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use wasmtime::{Error, ResourceLimiter, Result};

/// The total linear memory of all live instances in this process.
static MEMORY_BYTES: AtomicU64 = AtomicU64::new(0);

/// Returns the total linear memory of all live plugin instances in this process, in bytes.
#[must_use]
pub fn memory_bytes() -> u64 {
    MEMORY_BYTES.load(Ordering::Relaxed)
}

/// The linear memory of each tenant's plugin instances, in bytes. Clones share the same counters.
#[derive(Clone, Debug, Default)]
pub struct MemoryByTenant(Arc<Mutex<BTreeMap<String, Weak<AtomicU64>>>>);

impl MemoryByTenant {
    /// Returns the live counter of a tenant's linear memory, in bytes.
    #[must_use]
    pub fn counter(&self, tenant: &str) -> Arc<AtomicU64> {
        let mut tenants = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // The fast path: this runs for every new instance.
        if let Some(bytes) = tenants.get(tenant).and_then(Weak::upgrade) {
            return bytes;
        }
        // A counter without references was at zero, so it can be dropped and recreated later.
        tenants.retain(|_, bytes| bytes.strong_count() > 0);
        let bytes = Arc::new(AtomicU64::new(0));
        tenants.insert(tenant.to_owned(), Arc::downgrade(&bytes));
        bytes
    }
}

/// wasmtime's error message for growth beyond what the memory's type can address. The plugin is at fault, but
/// wasmtime does not call [`ResourceLimiter::memory_growing`] in this case. A test fails if the message
/// changes.
const TYPE_LIMIT_MESSAGE: &str = "memory growth exceeds memory type's limits";

/// Enforces the group's memory and table limits on one instance.
#[derive(Debug)]
pub(crate) struct MemoryLimiter {
    memory_bytes_max: u64,
    memory_bytes: u64,
    /// The number of the instance's memories that are not empty.
    memories: u32,
    /// The total linear memory of the tenant's instances, including this one.
    tenant_bytes: Arc<AtomicU64>,
    /// Whether the instance is idle, so that its memory is excluded from the counters.
    is_suspended: bool,
    table_elements_max: u64,
    table_elements: u64,
    /// Whether a growth request was denied during the current call. A later trap is then reported as out of
    /// memory, because trapping is how the plugin's allocator signals that.
    pub(crate) growth_denied: bool,
    /// Set if a growth within the limits failed, which means that the node is out of memory or address space.
    pub(crate) fault: Option<HostFault>,
}

impl MemoryLimiter {
    pub(crate) fn new(limits: &GroupLimits, tenant_bytes: Arc<AtomicU64>) -> Self {
        Self {
            memory_bytes_max: limits.memory_bytes_max,
            memory_bytes: 0,
            memories: 0,
            tenant_bytes,
            is_suspended: false,
            table_elements_max: limits.table_elements_max,
            table_elements: 0,
            growth_denied: false,
            fault: None,
        }
    }

    /// The total size of the instance's linear memories.
    pub(crate) fn bytes(&self) -> u64 {
        self.memory_bytes
    }

    /// The size of the instance's only memory that is not empty, or `None` if it has several.
    pub(crate) fn sole_memory_bytes(&self) -> Option<usize> {
        usize::try_from(self.memory_bytes).ok().filter(|_| self.memories == 1)
    }

    /// The total size of the instance's tables.
    pub(crate) fn table_bytes(&self) -> u64 {
        self.table_elements * size_of::<usize>() as u64
    }

    /// Returns a limiter for the same instance that does not count its memory until it is
    /// [resumed](Self::resume).
    pub(crate) fn suspended(&self) -> Self {
        Self {
            tenant_bytes: self.tenant_bytes.clone(),
            is_suspended: true,
            growth_denied: false,
            fault: None,
            ..*self
        }
    }

    pub(crate) fn resume(&mut self) {
        self.is_suspended = false;
        for counter in self.counters() {
            counter.fetch_add(self.memory_bytes, Ordering::Relaxed);
        }
    }

    /// Sets the limits for future growth.
    pub(crate) fn set_limits(&mut self, limits: &GroupLimits) {
        (self.memory_bytes_max, self.table_elements_max) =
            (limits.memory_bytes_max, limits.table_elements_max);
    }

    /// The process and tenant counters that include this instance's memory.
    fn counters(&self) -> [&AtomicU64; 2] {
        [&MEMORY_BYTES, &self.tenant_bytes]
    }
}

impl Drop for MemoryLimiter {
    fn drop(&mut self) {
        if self.is_suspended {
            return;
        }
        for counter in self.counters() {
            counter.fetch_sub(self.memory_bytes, Ordering::Relaxed);
        }
    }
}

/// Returns the new total after one memory or table grows from `current` to `desired`, or `None` if that
/// exceeds a limit.
///
/// `maximum` is the lower of the declared maximum and the pool's. An instance starts only if the pool's
/// maximum is at least the group's limit, so the result is the same on every node.
fn total_after_growth(
    total: u64,
    current: usize,
    desired: usize,
    maximum: Option<usize>,
    limit: u64,
) -> Option<u64> {
    let added = u64::try_from(desired.checked_sub(current)?).ok()?;
    let total = total.checked_add(added)?;
    (total <= limit && maximum.is_none_or(|maximum| desired <= maximum)).then_some(total)
}

impl ResourceLimiter for MemoryLimiter {
    fn memory_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        let total = total_after_growth(self.memory_bytes, current, desired, maximum, self.memory_bytes_max);
        match total {
            Some(total) => {
                for counter in self.counters() {
                    counter.fetch_add(total - self.memory_bytes, Ordering::Relaxed);
                }
                self.memory_bytes = total;
                self.memories += u32::from(current == 0 && desired > 0);
            }
            None => self.growth_denied = true,
        }
        Ok(total.is_some())
    }

    fn memory_grow_failed(&mut self, error: Error) -> Result<()> {
        if error.to_string() == TYPE_LIMIT_MESSAGE {
            self.growth_denied = true;
            return Ok(());
        }
        self.fault =
            Some(HostFault::from_message(format!("growing a plugin's memory within its limits: {error:#}")));
        Err(error)
    }

    fn table_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        let total =
            total_after_growth(self.table_elements, current, desired, maximum, self.table_elements_max);
        match total {
            Some(total) => self.table_elements = total,
            None => self.growth_denied = true,
        }
        Ok(total.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_tenant_counters_are_dropped() {
        let memory = MemoryByTenant::default();
        let retained = memory.counter("stays");
        drop(memory.counter("goes"));
        let _added = memory.counter("comes");
        assert!(Arc::ptr_eq(&retained, &memory.counter("stays")));
        assert!(memory.0.lock().expect("no panic").keys().eq(["comes", "stays"]));
    }
}
