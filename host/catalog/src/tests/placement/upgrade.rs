//! Tests of upgrading a cluster to the protocol level that enables placement.

use super::{TestCatalog, pause, raise_level};
use crate::{
    Change,
    tests::fixtures::{
        complete_change, create_group, drain, edit_members, node_ids, register, report_broken, voters,
    },
};
use quorate_types::{
    Level,
    PlacementMode::{Act, Advise},
    PluginDigest,
};

/// The digest of the replies and snapshots that a build without the driver produces for the log below.
const LEVEL_14_DIGEST: &str = "466c3da5787e69d16b8c9db645c721f1d4d9a7c6b715a30990a82bba9e2edb51";

#[test]
fn replies_and_snapshots_match_earlier_builds_until_protocol_version_enables_placement() {
    let mut catalog = TestCatalog::unfinalized();
    let Change::CreateGroup(mut pinned) = create_group("acme/5", "acme/kv@1", &[1]) else { unreachable!() };
    pinned.placement.is_pinned = true;
    let mut bytes = Vec::new();
    for change in [
        raise_level(Level::SYNCED_STATE, true, Act),
        Change::CreateGroup(pinned),
        edit_members("acme/2", &voters(&[4]), &[3], &[]),
        complete_change(2, 1),
        Change::ChangeCatalogVoters { voters: node_ids(&[1, 2, 4]), changes: 0 },
        drain(3),
        drain(3),
        register(3),
        report_broken(3, 3, true),
        complete_change(1, 1),
    ] {
        bytes.extend(catalog.apply(change).expect("a valid change").encode());
        bytes.extend(catalog.state.encode());
    }
    assert_eq!(PluginDigest::of(&bytes).to_string(), LEVEL_14_DIGEST);
    assert_eq!(pause(1).level(), Level::PLACEMENT);
    assert!(catalog.apply(pause(1)).is_err());
}

#[test]
fn only_new_cluster_starts_with_automatic_placement_enabled() {
    for (is_new, requested, expected) in [(true, Act, Act), (true, Advise, Advise), (false, Act, Advise)] {
        let mut catalog = TestCatalog::unfinalized();
        catalog.apply_ok(raise_level(Level::PLACEMENT, is_new, requested));
        catalog.apply_ok(raise_level(Level(Level::PLACEMENT.0 + 1), false, Advise));
        assert_eq!(catalog.state.placement_settings().mode, expected);
        assert!(!catalog.state.catalog_members().is_pinned);
    }
}

#[test]
fn finalizing_cluster_upgrade_marks_previously_changed_catalog_voters_as_manually_placed() {
    let mut catalog = TestCatalog::unfinalized();
    catalog.apply_ok(Change::ChangeCatalogVoters { voters: node_ids(&[1, 2, 4]), changes: 0 });
    catalog.apply_ok(raise_level(Level::PLACEMENT, false, Advise));
    assert!(catalog.state.catalog_members().is_pinned);
}
