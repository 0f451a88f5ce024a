//! Assigns node IDs to Kubernetes pods, which keep their name and address when they lose their volume.
//!
//! A node ID is never used with a second data directory. So the pod with ordinal `n` starts as node `n + 1`,
//! and adds 1,000 whenever the cluster knows its ID with another directory or has removed it.

use quorate_types::NodeId;

/// The difference between a pod's successive node IDs.
const ID_STRIDE: u64 = 1_000;

/// Returns the first ID that the pod with this ordinal tries, or `None` if it could collide with another
/// pod's later ID.
#[must_use]
pub fn first_id(ordinal: u64) -> Option<NodeId> {
    (ordinal < ID_STRIDE - 1).then(|| NodeId(ordinal + 1))
}

/// Returns the ID that a pod tries when `id` can no longer be used.
#[must_use]
pub fn next_id(id: NodeId) -> Option<NodeId> {
    id.0.checked_add(ID_STRIDE).map(NodeId)
}

/// Whether two IDs belong to the same pod.
#[must_use]
pub fn is_same_pod(one: NodeId, other: NodeId) -> bool {
    one.0 % ID_STRIDE == other.0 % ID_STRIDE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_kubernetes_pods_share_a_node_id() {
        assert_eq!([0, 998, 999].map(first_id), [Some(NodeId(1)), Some(NodeId(999)), None]);
        assert_eq!([1, u64::MAX].map(NodeId).map(next_id), [Some(NodeId(1_001)), None]);
        assert!(is_same_pod(NodeId(2), NodeId(3_002)) && !is_same_pod(NodeId(2), NodeId(1_001)));
    }
}
