//! Compares the host's pairs in a store, which hold the events and idempotency keys on disk, with their summary.

use bytes::Bytes;
use quorate_replica::{
    HOST_KEY_PREFIX,
    portable::PairFramer,
    ports::{GroupLimits, HostFault},
    tables::Tables,
};
use std::collections::BTreeMap;

pub(crate) fn is_host_key(key: &[u8]) -> bool {
    key.starts_with(HOST_KEY_PREFIX)
}

/// Fails unless the host's pairs among a store's `pairs` are exactly those that `tables` describes.
pub(crate) fn compare_host_pairs(tables: &Tables, pairs: &BTreeMap<Bytes, Bytes>) -> Result<(), HostFault> {
    let mut exported: Vec<u8> = Vec::new();
    for part in pairs.iter().filter(|(key, _)| is_host_key(key)).flat_map(|(key, value)| [key, value]) {
        exported.extend(u32::try_from(part.len()).expect("a small pair").to_le_bytes());
        exported.extend_from_slice(part);
    }
    if !tables.is_on_disk() && !exported.is_empty() {
        return Err(HostFault::from_message("the store has pairs of the host, but its tables are in memory"));
    }
    compare_exported_pairs(tables, &exported)
}

/// Like `compare_host_pairs`, for a state in the format of an export. Accepts any state whose tables are in memory.
pub(crate) fn compare_exported_pairs(tables: &Tables, exported: &[u8]) -> Result<(), HostFault> {
    if !tables.is_on_disk() {
        return Ok(());
    }
    let mut framer = PairFramer::default().with_tables(tables, &GroupLimits::default(), 0);
    framer.push(exported)?;
    framer.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{machine::digest, plan::DISK_KEY_BYTES_MAX};
    use quorate_replica::{Command, EntryBody, in_memory::InMemoryReplica};
    use quorate_replica_testing::NativePlugin;
    use quorate_types::MachineKind;
    use std::sync::Arc;

    #[test]
    fn missing_and_surplus_pairs_of_the_host_are_detected() {
        let limits = GroupLimits {
            event_retention_ms: 1_000,
            idempotency_bytes_max: DISK_KEY_BYTES_MAX,
            ..GroupLimits::default()
        };
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let mut copy = InMemoryReplica::open(plugin, digest(MachineKind::Store, 1), limits).unwrap();
        let mut emit = |key: &str| {
            let command = Command::keyed("emit orders 8", key.parse().unwrap());
            copy.append(EntryBody::commands(1, [command])).unwrap();
            (copy.replica.applied().tables.clone(), copy.disk.state.pairs())
        };
        let (earlier, _) = emit("first");
        let (tables, pairs) = emit("second");
        compare_host_pairs(&tables, &pairs).unwrap();
        assert!(compare_host_pairs(&earlier, &pairs).is_err());
        assert!(compare_host_pairs(&Tables::default(), &pairs).is_err());
        let host_keys: Vec<&Bytes> = pairs.keys().filter(|key| is_host_key(key)).collect();
        assert_eq!(host_keys.len(), 6, "each command adds a page, a record and its expiry time");
        for key in host_keys {
            let mut incomplete = pairs.clone();
            incomplete.remove(key);
            assert!(compare_host_pairs(&tables, &incomplete).is_err(), "{key:?}");
        }
    }
}
