//! Builds the wasmtime configuration.

use crate::{
    EngineConfig, WASMTIME_VERSION, advice,
    check::FEATURES,
    diagnostics,
    execution::{ExecutionRules, operator_costs},
};
use quorate_types::ExecutionVersion;
use wasmparser::WasmFeatures;
use wasmtime::{Config, Enabled, ModuleVersionStrategy, PoolingAllocationConfig, Result};

/// The compilation target: the baseline CPU of the architecture, so that nodes with different CPUs run the
/// same instructions. `None` on other platforms, which are for development only and compile for the host CPU.
pub(crate) const TARGET: Option<&str> = if cfg!(all(target_arch = "x86_64", target_os = "linux")) {
    Some("x86_64-unknown-linux-gnu")
} else if cfg!(all(target_arch = "aarch64", target_os = "linux")) {
    Some("aarch64-unknown-linux-gnu")
} else if cfg!(all(target_arch = "aarch64", target_os = "macos")) {
    Some("aarch64-apple-darwin")
} else {
    None
};

/// The core instances in a typical plugin built by wasm-tools: its module, a shim, a fixup, and one for the
/// host.
const CORE_INSTANCES_PER_PLUGIN: u32 = 4;
/// The tables in a typical plugin: one for its module and one for the shim.
const TABLES_PER_PLUGIN: u32 = 2;
/// The maximum size of wasmtime's metadata for one instance, which grows with a plugin's imports, types,
/// globals and functions.
const INSTANCE_BYTES_MAX: usize = 8 << 20;
/// The table memory that stays resident in a slot after its instance ends.
const TABLE_KEEP_RESIDENT_BYTES: usize = 64 << 10;

/// Returns the wasmtime configuration for one version of the deterministic execution rules, without the
/// instance [`pool`].
pub(crate) fn config(config: &EngineConfig, version: ExecutionVersion) -> Result<Config> {
    let rules = ExecutionRules::for_version(version);
    let mut settings = Config::new();
    // By default wasmtime loads the code of any release with its major version, including code that lacks a security fix.
    settings.module_version(ModuleVersionStrategy::Custom(format!("{WASMTIME_VERSION}/{version}")))?;
    if rules.pins_fuel {
        settings.operator_cost(operator_costs());
    }
    if let Some(target) = TARGET {
        settings.target(target)?;
    }
    settings
        .wasm_features(WasmFeatures::all().difference(FEATURES), false)
        .wasm_features(FEATURES, true)
        .concurrency_support(false)
        .consume_fuel(true)
        .epoch_interruption(true)
        .cranelift_nan_canonicalization(true)
        .max_wasm_stack(rules.stack_bytes)
        // No async stack is ever allocated, but wasmtime requires that it could hold the WebAssembly stack.
        .async_stack_size(rules.stack_bytes)
        .memory_reservation(config.memory_reservation_bytes)
        .memory_may_move(false)
        .parallel_compilation(config.parallel_compilation)
        .native_unwind_info(false)
        .wasm_backtrace_max_frames(match config.diagnostics {
            Some(_) => Some(diagnostics::FRAMES_MAX),
            // The innermost frame distinguishes an exceeded call depth from other traps.
            None => rules.counts_depth.then_some(advice::RECURSING_FRAMES_MIN),
        });
    Ok(settings)
}

/// Returns the pooling allocator's configuration. When an instance ends, the first `keep_resident_bytes` of
/// its memory are overwritten, and the remainder is returned to the system.
pub(crate) fn pool(config: &EngineConfig, keep_resident_bytes: usize) -> PoolingAllocationConfig {
    let instances = config.instances_max;
    let plugin = &config.plugin;
    let mut pool = PoolingAllocationConfig::new();
    pool.total_component_instances(instances)
        // Capacity for one large plugin in addition to a full pool of typical ones.
        .total_core_instances(
            instances.saturating_mul(CORE_INSTANCES_PER_PLUGIN).saturating_add(plugin.instances_max),
        )
        .total_memories(instances.saturating_add(plugin.memories_max))
        .total_tables(instances.saturating_mul(TABLES_PER_PLUGIN).saturating_add(plugin.tables_max))
        .max_core_instances_per_component(plugin.instances_max)
        .max_memories_per_component(plugin.memories_max)
        .max_memories_per_module(plugin.memories_max)
        .max_tables_per_component(plugin.tables_max)
        .max_tables_per_module(plugin.tables_max)
        .max_core_instance_size(INSTANCE_BYTES_MAX)
        .max_component_instance_size(INSTANCE_BYTES_MAX)
        .max_memory_size(usize::try_from(config.memory_reservation_bytes).unwrap_or(usize::MAX))
        .table_elements(usize::try_from(config.table_elements_max).unwrap_or(usize::MAX))
        .linear_memory_keep_resident(keep_resident_bytes)
        .table_keep_resident(TABLE_KEEP_RESIDENT_BYTES)
        // The page scan in wasmtime 48.0.8 missed pages that are swapped out, or being migrated by memory
        // compaction. The next instance would see the previous one's data, and the host pointers in its
        // tables.
        .pagemap_scan(Enabled::No);
    pool
}
