//! Tests of removing nodes from the cluster.

use super::{
    changes::expect_refused,
    fixtures::{change, create, delete, furnished, must, raise, register, remove_node},
};
use crate::{CatalogError, CatalogReply, CatalogState, Change};
use quorate_types::NodeId;

#[test]
fn removed_node_id_cannot_be_reused() {
    let mut state = furnished();
    must(&mut state, [raise(&[1, 2, 3, 4])]);
    let removed = Ok(CatalogReply::NodeRemoved(NodeId(4)));
    assert_eq!(change(&mut state, remove_node(4)), removed);
    assert!(state.node(NodeId(4)).is_none() && state.was_removed(NodeId(4)));
    let after = state.clone();
    assert_eq!(change(&mut state, remove_node(4)), removed, "removal is idempotent");
    assert_eq!(expect_refused(&mut state, register(4)), CatalogError::NodeRemoved { node: NodeId(4) });
    assert_eq!(expect_refused(&mut state, remove_node(9)), CatalogError::NodeUnknown { node: NodeId(9) });
    assert_eq!(state, after);
    assert!(state.own_wanted(&[]).iter().all(|member| member.node != NodeId(4)), "the node is no longer a catalog member");
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn node_with_replicas_or_catalog_vote_cannot_be_removed() {
    let mut state = furnished();
    must(&mut state, [create("acme/a", "acme/kv@1", &[1, 2])]);
    must(&mut state, [Change::ChangeCatalogVoters { voters: vec![NodeId(2), NodeId(3)], changes: 0 }]);
    for (node, name) in [(1, "acme/a"), (2, "quorate/catalog"), (3, "quorate/catalog")] {
        let group = name.parse().expect("a name");
        assert_eq!(
            expect_refused(&mut state, remove_node(node)),
            CatalogError::NodeInUse { node: NodeId(node), group }
        );
    }
    must(&mut state, [delete("acme/a"), remove_node(1)]);
}
