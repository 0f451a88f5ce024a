//! Compares a store machine's count of stored bytes with its pairs.

use super::LocalReplica;
use crate::{
    checks::{Invariant, is_host_key},
    cluster::Simulation,
};
use quorate_types::{GroupId, NodeId};

/// The two lengths that are stored with each pair.
const PAIR_FRAME_BYTES: usize = 8;
/// A measurement also counts the framing of a snapshot: 8 bytes for each chunk of 1 MiB, and for its end. No
/// simulated state has more than 11 chunks.
pub(crate) const FRAMING_BYTES_MAX: u64 = 96;

impl LocalReplica {
    /// Returns the size of the plugin's pairs in the store.
    pub(crate) fn pair_bytes(&self) -> u64 {
        let pairs = self.state.pairs().into_iter().filter(|(key, _)| !is_host_key(key));
        pairs.map(|(key, value)| (PAIR_FRAME_BYTES + key.len() + value.len()) as u64).sum()
    }
}

impl Simulation {
    pub(crate) fn check_stored_size(&mut self, id: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(id, group) else { return };
        let size = local.replica().stored_size();
        if size.is_outdated {
            return;
        }
        let (index, bytes) = (local.applied().index, local.pair_bytes());
        self.coverage.sizes_checked += 1;
        let is_too_low = size.plugin_bytes + size.unverified_bytes < bytes;
        if is_too_low || (!size.is_estimate() && size.plugin_bytes > bytes + FRAMING_BYTES_MAX) {
            let description =
                format!("node {id}, group {group}, entry {index}: {bytes} bytes count as {size:?}");
            self.checks.violate(Invariant::SizesCounted, description);
        }
    }
}
