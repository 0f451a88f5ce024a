//! Defines the engine's configuration.

use crate::{Diagnostics, Labels, check::PluginLimits, code_cache::CodeCacheConfig};
use quorate_replica::ports::TABLE_ELEMENTS_MAX;
use std::time::Duration;

const KIB: usize = 1 << 10;
const GIB: u64 = 1 << 30;

/// The configuration of a node's engine.
///
/// These settings bound the engine's resource usage. None of them affects the outcome of a command.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// The limits on a plugin's size and complexity, checked at upload.
    pub plugin: PluginLimits,
    /// The maximum number of live plugin instances. Each needs up to four memory maps, and the engine refuses
    /// to start if the total exceeds `vm.max_map_count` (65,530 by default). An eighth is reserved for
    /// instances that live for one entry, query or checkpoint, and is not available to long-lived memory
    /// machine instances.
    pub instances_max: u32,
    /// The total linear memory of all instances above which no new instance starts. Running instances can
    /// still grow up to their groups' limits.
    pub instances_memory_bytes_max: u64,
    /// How long a new instance waits for capacity when the pool is full. A timeout is a host fault.
    pub instance_wait: Duration,
    /// The address space reserved for each linear memory, which is also the highest memory limit that a group
    /// can have. At 4 GiB, accesses need no bounds checks, which makes code up to 30% faster. It uses no
    /// physical memory: 2,000 instances reserve 9 TiB of a process's 128 TiB, for each machine kind and
    /// execution version.
    pub memory_reservation_bytes: u64,
    /// The maximum number of elements in one table, regardless of the group's limits.
    pub table_elements_max: u32,
    /// The size of the prefix of a store machine's memory that stays resident and is overwritten when the
    /// instance ends. The remainder is returned to the system, and costs the next instance one page fault for
    /// each page that it uses.
    pub memory_keep_resident_bytes: usize,
    /// Whether instances of store machines are rewound (reset to their initial state) and reused where
    /// possible.
    pub rewind_instances: bool,
    /// Whether resetting an instance for reuse may find its modified pages with the `PAGEMAP_SCAN` ioctl of
    /// Linux 6.7.
    pub use_page_scan: bool,
    /// For tests: before reusing an instance that was reset (rewound), compare it with a new one. A
    /// difference is a host fault.
    pub verify_rewinds: bool,
    /// The on-disk cache of compiled code. `None` disables it.
    pub code_cache: Option<CodeCacheConfig>,
    /// The memory limit of the cache of compiled functions, which speeds up compiling a plugin that resembles
    /// an earlier one. `None` disables this cache. All tenants share it, and could detect each other's code
    /// by timing.
    pub function_cache_bytes_max: Option<usize>,
    /// For nodes: lets a trap name its method.
    pub labels: Option<Labels>,
    /// For local runs: explains traps, and can profile fuel.
    pub diagnostics: Option<Diagnostics>,
    /// Whether a plugin is compiled on several threads.
    pub parallel_compilation: bool,
    /// The watchdog timeout for a command, in engine ticks. A timeout is a host fault: a command runs out of
    /// fuel much earlier, unless the node is starved of CPU.
    pub apply_ticks_max: u64,
    /// The timeout for a query, in engine ticks.
    pub query_ticks_max: u64,
    /// The timeout for a lifecycle callback, in engine ticks.
    pub lifecycle_ticks_max: u64,
    /// The watchdog timeout for saving or loading a plugin's state, in engine ticks.
    pub snapshot_ticks_max: u64,
    /// The watchdog timeout for a migration to another plugin version, in engine ticks.
    pub migration_ticks_max: u64,
}

impl Default for EngineConfig {
    /// With a tick every 100 ms, the default timeouts are one minute for a command, ten seconds for a query
    /// or callback, and half an hour for a snapshot or migration.
    fn default() -> Self {
        Self {
            plugin: PluginLimits::default(),
            instances_max: 2_000,
            instances_memory_bytes_max: u64::MAX,
            instance_wait: Duration::from_secs(5),
            memory_reservation_bytes: 4 * GIB,
            table_elements_max: TABLE_ELEMENTS_MAX,
            memory_keep_resident_bytes: 512 * KIB,
            rewind_instances: true,
            use_page_scan: true,
            verify_rewinds: false,
            code_cache: None,
            function_cache_bytes_max: None,
            labels: None,
            diagnostics: None,
            parallel_compilation: true,
            apply_ticks_max: 600,
            query_ticks_max: 100,
            lifecycle_ticks_max: 100,
            snapshot_ticks_max: 18_000,
            migration_ticks_max: 18_000,
        }
    }
}
