//! Checks that the system's limit on memory maps is high enough for the configured number of instances.

use crate::EngineError;

/// The memory maps of one live instance: its linear memory, its initial image and their guard regions.
pub(crate) const MAPS_PER_INSTANCE: u64 = 4;
/// The memory maps reserved for the rest of the process: code, threads, databases and the allocator.
const OTHER_MAPS: u64 = 8_192;

/// Fails if `instances_max` instances would exceed `vm.max_map_count`.
pub(crate) fn check(instances_max: u32) -> Result<(), EngineError> {
    quorate_os::memory_maps_max().map_or(Ok(()), |limit| check_against(instances_max, limit))
}

fn check_against(instances_max: u32, limit: u64) -> Result<(), EngineError> {
    let needed = u64::from(instances_max) * MAPS_PER_INSTANCE + OTHER_MAPS;
    if needed <= limit { Ok(()) } else { Err(EngineError::MapLimit { instances_max, needed, limit }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The default `vm.max_map_count` on Linux.
    const LINUX_DEFAULT: u64 = 65_530;

    #[test]
    fn instance_count_needing_more_mappings_than_vm_max_map_count_is_refused() {
        assert!(check_against(14_000, LINUX_DEFAULT).is_ok());
        let error = check_against(15_000, LINUX_DEFAULT).expect_err("the instances alone need 60,000 maps");
        let message = error.to_string();
        assert!(message.contains("vm.max_map_count=68192"), "{message}");
        assert!(message.contains("instances_max"), "{message}");
    }
}
