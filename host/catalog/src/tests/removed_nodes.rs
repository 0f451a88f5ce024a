//! Tests of removing nodes from the cluster.

use super::{
    changes::expect_refused,
    fixtures::{
        apply_all, create_group, delete_group, raise_level, register, remove_node, sample_catalog, try_apply,
    },
};
use crate::{CatalogError, CatalogReply, CatalogState, Change};
use quorate_types::NodeId;

#[test]
fn removed_node_id_cannot_be_reused() {
    let mut state = sample_catalog();
    apply_all(&mut state, [raise_level(&[1, 2, 3, 4])]);
    let removed = Ok(CatalogReply::NodeRemoved(NodeId(4)));
    assert_eq!(try_apply(&mut state, remove_node(4)), removed);
    assert!(state.node(NodeId(4)).is_none() && state.was_removed(NodeId(4)));
    let after = state.clone();
    assert_eq!(try_apply(&mut state, remove_node(4)), removed, "removal is idempotent");
    assert_eq!(expect_refused(&mut state, register(4)), CatalogError::NodeRemoved { node: NodeId(4) });
    assert_eq!(expect_refused(&mut state, remove_node(9)), CatalogError::NodeUnknown { node: NodeId(9) });
    assert_eq!(state, after);
    assert!(
        state.desired_catalog_members(&[]).iter().all(|member| member.node != NodeId(4)),
        "the node is no longer a catalog member"
    );
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn node_with_replicas_or_catalog_vote_cannot_be_removed() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2])]);
    apply_all(&mut state, [Change::ChangeCatalogVoters { voters: vec![NodeId(2), NodeId(3)], changes: 0 }]);
    for (node, name) in [(1, "acme/a"), (2, "quorate/catalog"), (3, "quorate/catalog")] {
        let group = name.parse().expect("a name");
        assert_eq!(
            expect_refused(&mut state, remove_node(node)),
            CatalogError::NodeInUse { node: NodeId(node), group }
        );
    }
    apply_all(&mut state, [delete_group("acme/a"), remove_node(1)]);
}
