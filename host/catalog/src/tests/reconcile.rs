//! Tests of the steps that bring a node in line with the catalog.

use super::fixtures::{
    ENGINE, apply_all, create_group, delete_group, group, node_ids, publish, reconcile, sample_catalog,
};
use crate::{CatalogState, Instruction, NodeInventory};
use quorate_types::{GroupId, NodeId, PluginDigest, ReplicaId};

fn inventory(replicas: &[(u64, u64)], plugins: &[&[u8]]) -> NodeInventory {
    NodeInventory {
        engine_fingerprint: ENGINE.into(),
        replicas: replicas.iter().map(|(group, replica)| (GroupId(*group), ReplicaId(*replica))).collect(),
        plugins: plugins.iter().map(|bytes| PluginDigest::of(bytes)).collect(),
    }
}

/// Returns a catalog with group 1 as replicas 1, 2, 3 on nodes 1, 2, 3, and group 2 as replicas 4, 5 on nodes
/// 3, 4.
fn two_groups() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [publish("acme/lock@1", b"lock")]);
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1, 2, 3]), create_group("acme/b", "acme/lock@1", &[3, 4])],
    );
    state
}

#[test]
fn empty_node_fetches_plugins_and_creates_replicas() {
    let state = two_groups();
    let instructions = reconcile(&state, NodeId(3), &inventory(&[], &[]));
    let fetch = |bytes: &[u8], from: &[u64]| Instruction::Fetch {
        digest: PluginDigest::of(bytes),
        from: node_ids(from),
    };
    let create =
        |name, replica| Instruction::Create { group: group(&state, name), replica: ReplicaId(replica) };
    assert_eq!(
        instructions,
        [fetch(b"kv 1", &[1, 2, 4]), create("acme/a", 3), fetch(b"lock", &[1, 2, 4]), create("acme/b", 4)]
    );
}

#[test]
fn up_to_date_node_has_nothing_to_do() {
    let state = two_groups();
    let up_to_date = inventory(&[(1, 3), (2, 4)], &[b"kv 1", b"lock", b"something else"]);
    assert_eq!(reconcile(&state, NodeId(3), &up_to_date), []);
    assert_eq!(reconcile(&state, NodeId(9), &inventory(&[], &[])), [], "an unknown node");
    assert_eq!(reconcile(&CatalogState::default(), NodeId(1), &inventory(&[], &[])), []);
}

#[test]
fn missing_plugin_is_fetched_once_even_for_existing_replicas() {
    let mut state = two_groups();
    apply_all(&mut state, [create_group("acme/c", "acme/kv@1", &[1])]);
    let fetches = |inventory: &NodeInventory| {
        let instructions = reconcile(&state, NodeId(1), inventory);
        instructions.iter().filter(|instruction| matches!(instruction, Instruction::Fetch { .. })).count()
    };
    assert_eq!(fetches(&inventory(&[], &[])), 1);
    assert_eq!(
        fetches(&inventory(&[(1, 1), (3, 6)], &[])),
        1,
        "the node crashed before it had fetched the plugin"
    );
    assert_eq!(fetches(&inventory(&[], &[b"kv 1"])), 0);
}

#[test]
fn replicas_of_deleted_groups_are_removed() {
    let mut state = two_groups();
    apply_all(&mut state, [delete_group("acme/a")]);
    let local = inventory(&[(1, 3), (2, 4)], &[b"kv 1", b"lock"]);
    let remove = Instruction::Remove { group: GroupId(1), replica: ReplicaId(3) };
    assert_eq!(reconcile(&state, NodeId(3), &local), [remove]);
}

#[test]
fn former_member_is_removed_before_its_successor_is_created() {
    let state = two_groups();
    // Pretend that node 3 hosted replica 2 before it was assigned replica 3.
    let local = inventory(&[(1, 2), (2, 4)], &[b"kv 1", b"lock"]);
    let instructions = reconcile(&state, NodeId(3), &local);
    let remove = Instruction::Remove { group: GroupId(1), replica: ReplicaId(2) };
    let create = Instruction::Create { group: group(&state, "acme/a"), replica: ReplicaId(3) };
    assert_eq!(instructions, [remove, create]);
    // On a node that is no longer in the group, the replica is only removed.
    let removal = reconcile(&state, NodeId(4), &inventory(&[(1, 2), (2, 5)], &[b"lock"]));
    assert_eq!(removal, [Instruction::Remove { group: GroupId(1), replica: ReplicaId(2) }]);
}

#[test]
fn stale_catalog_state_causes_no_replica_removal() {
    let later = two_groups();
    let local = inventory(&[(1, 3), (2, 4)], &[b"kv 1", b"lock"]);
    assert_eq!(reconcile(&later, NodeId(3), &local), []);
    // The node's catalog replica restarts from an early checkpoint.
    for early in [CatalogState::default(), sample_catalog()] {
        assert_eq!(reconcile(&early, NodeId(3), &local), []);
    }
    let mut before_b = sample_catalog();
    apply_all(&mut before_b, [create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    assert_eq!(reconcile(&before_b, NodeId(3), &local), []);
    // The group is known, but the replica comes from a later membership change.
    assert_eq!(reconcile(&before_b, NodeId(3), &inventory(&[(1, 7)], &[b"kv 1"])), []);
}

#[test]
fn replica_is_stopped_if_nodes_wasm_engine_differs_from_groups_engine() {
    let state = two_groups();
    let mismatch = Instruction::EngineMismatch {
        group: GroupId(1),
        replica: ReplicaId(1),
        engine_fingerprint: ENGINE.into(),
    };
    for replicas in [&[][..], &[(1, 1)]] {
        let local = NodeInventory { engine_fingerprint: "another engine".into(), ..inventory(replicas, &[]) };
        assert_eq!(reconcile(&state, NodeId(1), &local), std::slice::from_ref(&mismatch));
    }
}
