//! Fits the number of plugin instances into the address space of the process.
//!
//! The limit may come from `ulimit -v`, the kernel's page tables or a sandbox, and the engine's needs depend on
//! its settings. So the count is found by trying, not by calculation.

use crate::NodeConfig;
use quorate_machine::EngineError;
use std::ptr;

/// The minimum value of `plugin_instances_max`.
const INSTANCES_MIN: u32 = 16;
/// Address space left for the heap, the databases and compiled code, in addition to the block cache.
const HEADROOM_BYTES: u64 = 8 << 30;
/// Additional headroom for each configured worker thread, for which the pools start several threads with
/// large stacks.
const HEADROOM_BYTES_PER_THREAD: u64 = 256 << 20;

/// Starts the engine. Unless `plugin_instances_max` was set explicitly, lowers it until the engine fits.
pub(super) fn fit<E>(
    config: &mut NodeConfig,
    start: impl Fn(&NodeConfig) -> Result<E, EngineError>,
) -> Result<E, EngineError> {
    if config.plugin_instances_fixed {
        return start(config);
    }
    let threads = (config.apply_threads + config.observer_threads + config.consensus_threads) as u64;
    let _headroom = Reservation::new(
        HEADROOM_BYTES + config.block_cache_bytes as u64 + threads * HEADROOM_BYTES_PER_THREAD,
    );
    let default = config.plugin_instances_max;
    let engine = loop {
        let instances = config.plugin_instances_max;
        match start(config) {
            Err(EngineError::Wasmtime { .. } | EngineError::MapLimit { .. }) if instances > INSTANCES_MIN => {
                config.plugin_instances_max = (instances - instances / 4).max(INSTANCES_MIN);
            }
            started => break started?,
        }
    };
    if config.plugin_instances_max < default {
        tracing::warn!(
            "plugin_instances_max is lowered from {default} to {} to fit the address space (`ulimit -v`) and \
             vm.max_map_count",
            config.plugin_instances_max
        );
    }
    Ok(engine)
}

/// Reserves address space until it is dropped. Uses no memory.
struct Reservation {
    start: *mut libc::c_void,
    bytes: usize,
}

#[allow(unsafe_code)]
impl Reservation {
    fn new(bytes: u64) -> Option<Self> {
        let bytes = usize::try_from(bytes).ok()?;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: the kernel chooses an unused range, so no existing mapping is affected.
        let start = unsafe { libc::mmap(ptr::null_mut(), bytes, libc::PROT_NONE, flags, -1, 0) };
        if start == libc::MAP_FAILED { None } else { Some(Self { start, bytes }) }
    }
}

#[allow(unsafe_code)]
impl Drop for Reservation {
    fn drop(&mut self) {
        // SAFETY: `new` mapped exactly this range, and nothing points into it.
        unsafe { libc::munmap(self.start, self.bytes) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::NodeId;

    /// Returns the instance count with which an engine starts if the address space fits `capacity` instances.
    fn fitted(capacity: u32, is_fixed: bool) -> Option<u32> {
        let mut config = NodeConfig::new("test", NodeId(1), "data".into(), Vec::new());
        config.plugin_instances_fixed = is_fixed;
        let start = |config: &NodeConfig| match config.plugin_instances_max {
            instances if instances <= capacity => Ok(()),
            _ => Err(EngineError::Wasmtime { reason: "out of address space".to_owned() }),
        };
        fit(&mut config, start).ok().map(|()| config.plugin_instances_max)
    }

    #[test]
    fn instance_limit_is_lowered_only_if_not_configured_and_never_below_minimum() {
        assert_eq!(
            [2_000, 1_999, 16, 15].map(|capacity| fitted(capacity, false)),
            [Some(2_000), Some(1_500), Some(16), None]
        );
        assert_eq!([2_000, 1_999].map(|capacity| fitted(capacity, true)), [Some(2_000), None]);
    }
}
