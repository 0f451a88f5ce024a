//! Tests of choosing the nodes of a new group.

use super::*;

pub(super) fn requirements(replicas: usize, placement: &GroupPlacement) -> Requirements<'_> {
    Requirements { replicas, engine_fingerprint: Some(""), placement, bytes: 0, disk_fill_percent: 80 }
}

fn place_three(cluster: &Cluster) -> Vec<NodeId> {
    place(&cluster.candidates(), &[], requirements(3, &GroupPlacement::default())).unwrap()
}

#[test]
fn emptiest_nodes_are_chosen_regardless_of_order() {
    let mut candidates = Cluster::new("-----").candidates();
    candidates
        .iter_mut()
        .zip([5, 1, 9, 0, 5])
        .for_each(|(candidate, replicas)| candidate.replicas = replicas);
    for _ in 0..candidates.len() {
        candidates.rotate_left(1);
        assert_eq!(place(&candidates, &[], requirements(3, &GroupPlacement::default())), Ok(ids(&[4, 2, 1])));
    }
}

#[test]
fn new_groups_need_no_further_move() {
    for zones in ["-----", "abcabc", "aabb", "abbccc", "aaabcd", "abc-"] {
        let mut cluster = Cluster::new(zones);
        cluster.create(120);
        assert_eq!(cluster.next_moves(), [], "{zones}");
    }
}

#[test]
fn initial_leaders_rotate_over_nodes() {
    let mut cluster = Cluster::new("---");
    cluster.create(9);
    assert_eq!(cluster.stats(|node| node.leaders), [3, 3, 3]);
}

#[test]
fn node_choice_considers_disk_space_then_zone_spread_then_replica_count() {
    let mut cluster = Cluster::new("-aabc");
    cluster.add_many(5, &[5], |_| ());
    assert_eq!(place_three(&cluster), ids(&[2, 4, 5]));
    cluster.node(5).disk = disk(81);
    assert_eq!(place_three(&cluster), ids(&[2, 4, 3]));
}

#[test]
fn a_full_disk_is_the_last_resort_and_causes_a_warning() {
    let mut cluster = Cluster::new("---");
    cluster.node(1).disk = disk(85);
    assert_eq!(place_three(&cluster), ids(&[2, 3, 1]));
    let members = cluster.add(&[2, 3, 1]).members.clone();
    assert_eq!(
        disk_warnings(&cluster.facts.nodes, &members, 80),
        [Problem::FullDisk { node: NodeId(1), limit_percent: 80 }]
    );
}

#[test]
fn node_matching_leader_preference_is_listed_first() {
    let mut cluster = Cluster::new("abcd");
    cluster.add_many(5, &[4], |_| ());
    assert_eq!(
        place(&cluster.candidates(), &[], requirements(3, &prefer_leader("zone=d"))),
        Ok(ids(&[4, 1, 2]))
    );
}

#[test]
fn witness_is_placed_in_another_zone_regardless_of_node_engine_fingerprint() {
    let mut cluster = Cluster::new("abac");
    cluster.node(4).engine_fingerprint = "other".into();
    let witnesses = |count| {
        place_witnesses(&cluster.candidates(), &ids(&[1, 2]), requirements(count, &GroupPlacement::default()))
    };
    assert_eq!(witnesses(0), Ok(ids(&[])));
    assert_eq!(witnesses(2), Ok(ids(&[4, 3])));
    assert_eq!(witnesses(3).unwrap_err().eligible_count(), 2);
}

#[test]
fn group_that_needs_no_particular_engine_is_placed_on_different_ones() {
    let (mut cluster, placement) = (Cluster::new("---"), GroupPlacement::default());
    cluster.node(3).engine_fingerprint = "other".into();
    let wanted = Requirements { engine_fingerprint: None, ..requirements(3, &placement) };
    assert_eq!(place(&cluster.candidates(), &[], wanted), Ok(ids(&[1, 2, 3])));
}

#[test]
fn error_explains_why_nodes_are_ineligible() {
    let mut cluster = Cluster::new("------");
    cluster.node(1).health = NodeHealth::Silent;
    cluster.node(2).intent = NodeIntent::Closed;
    cluster.node(3).engine_fingerprint = "other".into();
    assert_eq!(place_three(&cluster), ids(&[4, 5, 6]));
    let error = |count| {
        place(&cluster.candidates(), &[], requirements(count, &GroupPlacement::default())).unwrap_err()
    };
    assert_eq!(error(0), PlacementError::ZeroReplicas);
    assert_eq!(
        error(4).to_string(),
        "not enough nodes for 4 replicas: 3 of 6 nodes are eligible: node 1 cannot be reached; node 2 is \
        draining; node 3 runs a version with a different engine"
    );
}

#[test]
fn most_common_engine_fingerprint_among_nodes_accepting_replicas_is_chosen() {
    assert_eq!(most_common_engine(&[]), None);
    let mut cluster = Cluster::new("---");
    cluster.node(1).engine_fingerprint = "old".into();
    assert_eq!(most_common_engine(&cluster.candidates()), Some(""));
    cluster.node(3).health = NodeHealth::Silent;
    assert_eq!(most_common_engine(&cluster.candidates()), Some("old"), "the lowest ID breaks the tie");
}

#[test]
fn only_preferences_that_cannot_be_met_cause_warnings() {
    let pinned = |placement| GroupPlacement { is_pinned: true, ..placement };
    let cases: [(_, _, &[&str]); 11] = [
        ("---", GroupPlacement::default(), &[]),
        ("aaa", GroupPlacement::default(), &[]),
        ("aab", GroupPlacement::default(), &["too-few-domains"]),
        ("ab-c", GroupPlacement::default(), &["unlabelled-voters"]),
        ("aaa", spread_over(&["zone"]), &["too-few-domains"]),
        ("abc", spread_over(&["zone", "row"]), &["unknown-label"]),
        ("aabc", spread_over(&["zone"]), &[]),
        ("aabc", pinned(spread_over(&["zone"])), &["shared-domain", "pinned"]),
        ("abc", prefer_leader("zone=d"), &["no-preferred-node"]),
        ("abcd", prefer_leader("zone=d"), &[]),
        ("abcd", pinned(prefer_leader("zone=d")), &["no-preferred-voter", "pinned"]),
    ];
    for (zones, placement, expected) in cases {
        let mut cluster = Cluster::new(zones);
        let members = cluster.add(&[1, 2, 3]).members.clone();
        assert_eq!(
            names(&placement_warnings(&cluster.facts.nodes, &members, &placement)),
            expected,
            "{zones} {placement:?}"
        );
    }
}
