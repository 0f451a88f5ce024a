//! Sizes the keys that are set to `"auto"`.

use super::machine::Machine;
use crate::NodeConfig;

const MIB: u64 = 1 << 20;
/// With fewer threads, one slow command or query would hold up all others of its tenant.
const THREADS_MIN: u64 = 2;
/// Consensus takes about a fifth of a node's CPU time under writes to many groups.
const CORES_PER_CONSENSUS_THREAD: u64 = 4;
/// Beyond this, other stages limit the node, and more threads only make batches smaller.
const CONSENSUS_THREADS_MAX: u64 = 8;
/// The block cache and the plugins each get the memory divided by their divisor. The rest is for write
/// buffers, Raft logs and the compiler.
const BLOCK_CACHE_DIVISOR: u64 = 8;
const PLUGIN_MEMORY_DIVISOR: u64 = 2;
/// Compiled code gets the disk size divided by this, within the bounds below. An interpreter compiles to tens
/// of MiB.
const COMPILED_DIVISOR: u64 = 20;
const COMPILED_BYTES_MIN: u64 = 256 * MIB;
const COMPILED_BYTES_MAX: u64 = 16 * 1024 * MIB;

/// Gives each `"auto"` key its value on this machine. A key keeps its default if the capacity is unknown.
pub(super) fn resolve(config: &mut NodeConfig, machine: Machine) {
    for key in NodeConfig::KEYS {
        let value = match key.name {
            "consensus_threads" if config.consensus_threads == 0 || config.auto.contains(key.name) => {
                Some(machine.cores.div_ceil(CORES_PER_CONSENSUS_THREAD).min(CONSENSUS_THREADS_MAX))
            }
            name if !config.auto.contains(name) => None,
            "apply_threads" | "observer_threads" => Some(machine.cores.max(THREADS_MIN)),
            "block_cache_bytes" => machine.memory_bytes.map(|bytes| bytes / BLOCK_CACHE_DIVISOR),
            "plugin_memory_bytes_max" => machine.memory_bytes.map(|bytes| bytes / PLUGIN_MEMORY_DIVISOR),
            "compiled_bytes_max" => machine
                .disk_bytes
                .map(|bytes| (bytes / COMPILED_DIVISOR).clamp(COMPILED_BYTES_MIN, COMPILED_BYTES_MAX)),
            // The instance count is found by reserving address space.
            _ => None,
        };
        if let Some(value) = value {
            key.set_clamped(config, value);
        }
    }
}

/// Logs the capacity that was found, and the sizes that the node runs with.
pub(super) fn log(config: &NodeConfig, machine: Machine) {
    tracing::info!(
        cores = machine.cores,
        memory_bytes = machine.memory_bytes,
        apply_threads = config.apply_threads,
        observer_threads = config.observer_threads,
        consensus_threads = config.consensus_threads,
        block_cache_bytes = config.block_cache_bytes,
        compiled_bytes_max = config.compiled_bytes_max,
        plugin_memory_bytes_max = config.plugin_memory_bytes_max.unwrap_or_default(),
        plugin_instances_max = config.plugin_instances_max,
        "resource limits"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Value;
    use quorate_types::NodeId;

    /// Returns the resolved numbers of apply and observer threads, followed by the MiB of block cache, plugin
    /// memory and compiled code.
    fn sizes(auto: bool, cores: u64, memory_mib: Option<u64>, disk_mib: Option<u64>) -> [u64; 5] {
        let mut config = NodeConfig::new("test", NodeId(1), "data".into(), Vec::new());
        for key in NodeConfig::KEYS.iter().filter(|key| auto && key.accepts_auto) {
            key.set(&mut config, Value::Auto).expect("the key accepts auto");
        }
        let bytes = |mebibytes: Option<u64>| mebibytes.map(|mebibytes| mebibytes * MIB);
        resolve(&mut config, Machine { cores, memory_bytes: bytes(memory_mib), disk_bytes: bytes(disk_mib) });
        [
            config.apply_threads as u64,
            config.observer_threads as u64,
            config.block_cache_bytes as u64 / MIB,
            config.plugin_memory_bytes_max.unwrap_or_default() / MIB,
            config.compiled_bytes_max / MIB,
        ]
    }

    #[test]
    fn automatic_settings_scale_with_hardware_within_their_allowed_ranges() {
        assert_eq!(sizes(true, 8, Some(4096), Some(40_000)), [8, 8, 512, 2048, 2000]);
        assert_eq!(sizes(true, 1, Some(32), Some(100)), [2, 2, 8, 64, 256]);
        assert_eq!(sizes(true, 512, Some(1 << 24), Some(1 << 30)), [256, 256, 1 << 20, 1 << 20, 16_384]);
    }

    #[test]
    fn consensus_thread_count_scales_with_cores_unless_configured() {
        for (set, cores, expected) in [(0, 1, 1), (0, 2, 1), (0, 6, 2), (0, 16, 4), (0, 512, 8), (3, 16, 3)] {
            let mut config = NodeConfig::new("test", NodeId(1), "data".into(), Vec::new());
            config.consensus_threads = set;
            resolve(&mut config, Machine { cores, memory_bytes: None, disk_bytes: None });
            assert_eq!(config.consensus_threads, expected, "{cores} cores");
        }
    }

    #[test]
    fn defaults_are_kept_if_automatic_sizing_is_off_or_capacity_is_unknown() {
        assert_eq!(sizes(false, 8, Some(4096), Some(40_000)), [2, 2, 128, 0, 1024]);
        assert_eq!(sizes(true, 8, None, None), [8, 8, 128, 0, 1024]);
    }
}
