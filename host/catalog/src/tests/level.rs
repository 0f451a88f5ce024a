//! Tests of raising the cluster's protocol level.

use super::{
    changes::expect_refused,
    fixtures::{ENGINE, apply_all, cluster_id, raise_level, register, register_as, try_apply},
};
use crate::{CatalogError, CatalogReply, CatalogState, Change};
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_types::{Level, NodeId, PlacementMode};

fn two_nodes() -> CatalogState {
    let mut state = CatalogState::default();
    apply_all(&mut state, [register(1), register(2)]);
    state
}

#[test]
fn raising_protocol_version_records_cluster_id_only_the_first_time() {
    let mut state = two_nodes();
    assert_eq!((state.level(), state.cluster_id()), (Level::FIRST, None));
    assert_eq!(try_apply(&mut state, raise_level(&[1, 2])), Ok(CatalogReply::Level(Level::SUPPORTED_MAX)));
    assert_eq!((state.level(), state.cluster_id()), (Level::SUPPORTED_MAX, Some(cluster_id(7))));
    let raised = state.clone();
    let level = Level(Level::SUPPORTED_MAX.0 + 1);
    apply_all(&mut state, [raise_level(&[1, 2])]);
    assert_eq!(state, raised);
    apply_all(
        &mut state,
        [Change::RaiseLevel {
            level,
            cluster: cluster_id(8),
            supported_by: vec![NodeId(1), NodeId(2)],
            is_new_cluster: false,
            placement_mode: PlacementMode::Advise,
        }],
    );
    assert_eq!((state.level(), state.cluster_id()), (level, Some(cluster_id(7))));
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn protocol_version_is_not_raised_without_support_of_newly_registered_node() {
    let mut state = two_nodes();
    apply_all(&mut state, [register(3)]);
    let before = state.clone();
    apply_all(&mut state, [raise_level(&[1, 2])]);
    assert_eq!(state, before);
}

#[test]
fn nodes_can_swap_addresses_only_after_protocol_version_is_raised() {
    let mut state = two_nodes();
    let swap = || [register_as(1, "10.0.0.2:7600", ENGINE), register_as(2, "10.0.0.1:7600", ENGINE)];
    for registration in swap() {
        let error = expect_refused(&mut state, registration);
        assert!(matches!(error, CatalogError::AddressTaken { .. }), "{error}");
    }
    apply_all(&mut state, [raise_level(&[1, 2])]);
    apply_all(&mut state, swap());
    let addresses: Vec<_> = state.nodes().map(|node| node.address.as_str()).collect();
    assert_eq!(addresses, ["10.0.0.2:7600", "10.0.0.1:7600"]);
}

#[test]
fn snapshot_at_first_protocol_version_omits_version_and_cluster_id() {
    let encoded = v1::State::decode(&two_nodes().encode()[..]).expect("just written");
    assert_eq!((encoded.level, encoded.cluster_id.len()), (0, 0));
}
