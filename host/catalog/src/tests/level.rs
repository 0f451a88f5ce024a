//! Tests of raising the cluster's protocol level.

use super::{
    changes::refused,
    fixtures::{ENGINE, change, cluster, must, raise, register, register_as},
};
use crate::{CatalogError, CatalogReply, CatalogState, Change};
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_types::{Level, NodeId, PlacementMode};

fn two_nodes() -> CatalogState {
    let mut state = CatalogState::default();
    must(&mut state, [register(1), register(2)]);
    state
}

#[test]
fn what_all_nodes_read_is_made_use_of_and_the_first_id_stays() {
    let mut state = two_nodes();
    assert_eq!((state.level(), state.cluster()), (Level::FIRST, None));
    assert_eq!(change(&mut state, raise(&[1, 2])), Ok(CatalogReply::Level(Level::READ)));
    assert_eq!((state.level(), state.cluster()), (Level::READ, Some(cluster(7))));
    let named = state.clone();
    let level = Level(Level::READ.0 + 1);
    must(&mut state, [raise(&[1, 2])]);
    assert_eq!(state, named);
    must(
        &mut state,
        [Change::RaiseLevel {
            level,
            cluster: cluster(8),
            readers: vec![NodeId(1), NodeId(2)],
            is_new: false,
            placement_mode: PlacementMode::Advise,
        }],
    );
    assert_eq!((state.level(), state.cluster()), (level, Some(cluster(7))));
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn a_node_that_registered_meanwhile_keeps_all_as_it_was() {
    let mut state = two_nodes();
    must(&mut state, [register(3)]);
    let before = state.clone();
    must(&mut state, [raise(&[1, 2])]);
    assert_eq!(state, before);
}

#[test]
fn nodes_may_exchange_their_addresses_once_all_read_that() {
    let mut state = two_nodes();
    let exchange = || [register_as(1, "10.0.0.2:7600", ENGINE), register_as(2, "10.0.0.1:7600", ENGINE)];
    for refuse in exchange() {
        let error = refused(&mut state, refuse);
        assert!(matches!(error, CatalogError::AddressTaken { .. }), "{error}");
    }
    must(&mut state, [raise(&[1, 2])]);
    must(&mut state, exchange());
    let addresses: Vec<_> = state.nodes().map(|node| node.address.as_str()).collect();
    assert_eq!(addresses, ["10.0.0.2:7600", "10.0.0.1:7600"]);
}

#[test]
fn a_catalog_that_makes_use_of_nothing_new_is_written_as_in_the_first_release() {
    let written = v1::State::decode(&two_nodes().encode()[..]).expect("just written");
    assert_eq!((written.level, written.cluster_id.len()), (0, 0));
}
