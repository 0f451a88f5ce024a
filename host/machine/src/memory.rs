use quorate_replica::ports::{GroupLimits, HostFault};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use wasmtime::{Error, ResourceLimiter, Result};

/// The linear memory of all instances that live in this process.
static MEMORY_BYTES: AtomicU64 = AtomicU64::new(0);

/// How much linear memory the instances of plugins have in this process, in bytes.
#[must_use]
pub fn memory_bytes() -> u64 {
    MEMORY_BYTES.load(Ordering::Relaxed)
}

/// How much linear memory the instances of plugins have in the groups of each tenant, in bytes. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct MemoryByTenant(Arc<Mutex<BTreeMap<String, Weak<AtomicU64>>>>);

impl MemoryByTenant {
    /// What those of this tenant have, now and later.
    #[must_use]
    pub fn of(&self, tenant: &str) -> Arc<AtomicU64> {
        let mut tenants = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Asked for every instance that is made.
        if let Some(bytes) = tenants.get(tenant).and_then(Weak::upgrade) {
            return bytes;
        }
        // A counter that nobody holds stands at 0, and begins there anew.
        tenants.retain(|_, bytes| bytes.strong_count() > 0);
        let bytes = Arc::new(AtomicU64::new(0));
        tenants.insert(tenant.to_owned(), Arc::downgrade(&bytes));
        bytes
    }
}

/// wasmtime's words for a growth past what the memory's type can address, which is the plugin's doing and
/// which it does not ask [`ResourceLimiter::memory_growing`] about. A test fails if the words change.
const PAST_TYPE: &str = "memory growth exceeds memory type's limits";

/// Holds an instance to its group's limits on memory and tables.
#[derive(Debug)]
pub(crate) struct MemoryLimiter {
    memory_bytes_max: u64,
    memory_bytes: u64,
    /// What all instances of the tenant have, this one among them.
    of_tenant: Arc<AtomicU64>,
    /// Whether the instance is idle, and its memory is left out of the counters.
    is_suspended: bool,
    table_elements_max: u64,
    table_elements: u64,
    /// Whether a growth was refused since the call began. A trap after that is taken for the plugin's running
    /// out of memory, because that is how its allocator says so.
    pub(crate) refused: bool,
    /// A growth that was allowed and failed: this machine is out of memory or address space.
    pub(crate) fault: Option<HostFault>,
}

impl MemoryLimiter {
    pub(crate) fn new(limits: &GroupLimits, of_tenant: Arc<AtomicU64>) -> Self {
        Self {
            memory_bytes_max: limits.memory_bytes_max,
            memory_bytes: 0,
            of_tenant,
            is_suspended: false,
            table_elements_max: limits.table_elements_max,
            table_elements: 0,
            refused: false,
            fault: None,
        }
    }

    /// The total size of the instance's linear memories.
    pub(crate) fn bytes(&self) -> u64 {
        self.memory_bytes
    }

    /// The total size of the instance's tables.
    pub(crate) fn table_bytes(&self) -> u64 {
        self.table_elements * size_of::<usize>() as u64
    }

    /// A limiter for the same instance that does not count its memory until it is [resumed](Self::resume).
    pub(crate) fn suspended(&self) -> Self {
        Self { of_tenant: self.of_tenant.clone(), is_suspended: true, refused: false, fault: None, ..*self }
    }

    pub(crate) fn resume(&mut self) {
        self.is_suspended = false;
        for counter in self.counters() {
            counter.fetch_add(self.memory_bytes, Ordering::Relaxed);
        }
    }

    /// Applies other limits to future growth.
    pub(crate) fn set_limits(&mut self, limits: &GroupLimits) {
        (self.memory_bytes_max, self.table_elements_max) =
            (limits.memory_bytes_max, limits.table_elements_max);
    }

    /// Where the memory of the instance counts.
    fn counters(&self) -> [&AtomicU64; 2] {
        [&MEMORY_BYTES, &self.of_tenant]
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

/// The total after one of its parts grew, if it may.
///
/// The maximum here is the memory's or table's own or the pool's, whichever is less; `Engine` sees to it that
/// the pool's is never less than the group's, so that this does not depend on the node.
fn grown(total: u64, current: usize, desired: usize, maximum: Option<usize>, limit: u64) -> Option<u64> {
    let added = u64::try_from(desired.checked_sub(current)?).ok()?;
    let total = total.checked_add(added)?;
    (total <= limit && maximum.is_none_or(|maximum| desired <= maximum)).then_some(total)
}

impl ResourceLimiter for MemoryLimiter {
    fn memory_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        let total = grown(self.memory_bytes, current, desired, maximum, self.memory_bytes_max);
        match total {
            Some(total) => {
                for counter in self.counters() {
                    counter.fetch_add(total - self.memory_bytes, Ordering::Relaxed);
                }
                self.memory_bytes = total;
            }
            None => self.refused = true,
        }
        Ok(total.is_some())
    }

    fn memory_grow_failed(&mut self, error: Error) -> Result<()> {
        if error.to_string() == PAST_TYPE {
            self.refused = true;
            return Ok(());
        }
        self.fault =
            Some(HostFault::because(format!("growing a plugin's memory within its limits: {error:#}")));
        Err(error)
    }

    fn table_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> Result<bool> {
        let total = grown(self.table_elements, current, desired, maximum, self.table_elements_max);
        match total {
            Some(total) => self.table_elements = total,
            None => self.refused = true,
        }
        Ok(total.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_are_forgotten_that_have_no_instances_any_more() {
        let memory = MemoryByTenant::default();
        let stays = memory.of("stays");
        drop(memory.of("goes"));
        let _comes = memory.of("comes");
        assert!(Arc::ptr_eq(&stays, &memory.of("stays")));
        assert!(memory.0.lock().expect("no panic").keys().eq(["comes", "stays"]));
    }
}
