//! Tests of choosing the catalog's voters.

use super::*;

fn voters_after_settling(zones: &str, voters: &[u64], edit: impl Fn(&mut Cluster)) -> Vec<u64> {
    let mut cluster = Cluster::new(zones);
    cluster.facts.catalog =
        CatalogFacts { voters: ids(voters), leader: Some(NodeId(voters[0])), ..CatalogFacts::default() };
    edit(&mut cluster);
    cluster.settle();
    cluster.facts.catalog.voters.iter().map(|node| node.0).collect()
}

#[test]
fn voter_count_follows_cluster_size() {
    for (nodes, voters) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (9, 5)] {
        assert_eq!(voters_after_settling(&"-".repeat(nodes), &[1], |_| ()).len(), voters);
    }
    assert_eq!(voters_after_settling("---", &[1], |cluster| cluster.node(3).is_warm = false), [1]);
    assert_eq!(voters_after_settling("---", &[1], |cluster| cluster.facts.catalog.lost = ids(&[3])), [1]);
    assert_eq!(voters_after_settling("---", &[1], |cluster| cluster.facts.catalog.is_pinned = true), [1]);
}

#[test]
fn catalog_voters_span_zones_and_adding_voters_gives_no_zone_a_majority() {
    assert_eq!(voters_after_settling("aabc", &[2, 1, 3], |_| ()), [2, 3, 4]);
    assert_eq!(voters_after_settling("abcaa", &[1, 2, 3], |_| ()), [1, 2, 3]);
    assert_eq!(voters_after_settling("aaabc", &[1, 2, 3], |_| ()), [1, 4, 5]);
    assert_eq!(voters_after_settling("aaabc", &[1], |_| ()), [1, 4, 5]);
    assert_eq!(voters_after_settling("abcaab", &[1, 2, 3], |_| ()), [1, 2, 3, 4, 6]);
}

#[test]
fn dead_voter_is_replaced_but_never_removed_without_replacement() {
    let kill = |cluster: &mut Cluster| cluster.node(3).health = NodeHealth::Dead;
    assert_eq!(voters_after_settling("----", &[1, 2, 3], kill), [1, 2, 4]);
    assert_eq!(voters_after_settling("-----", &[1, 2, 3, 4, 5], kill), [1, 2, 3, 4, 5]);
}

#[test]
fn drain_keeps_at_least_three_catalog_voters() {
    let drain = |cluster: &mut Cluster| cluster.node(2).intent = DRAIN;
    assert_eq!(voters_after_settling("ababc", &[1, 2, 3, 4, 5], drain), [1, 4, 5]);
    assert_eq!(voters_after_settling("------", &[1, 2, 3, 4, 5], drain), [1, 3, 4, 5, 6]);
    assert_eq!(voters_after_settling("---", &[1, 2, 3], drain), [1, 2, 3]);
}

#[test]
fn planner_waits_for_pending_voter_change_unless_new_voter_is_dead() {
    let mut cluster = Cluster::new("---");
    cluster.facts.catalog =
        CatalogFacts { voters: ids(&[1]), wanted: Some(ids(&[1, 2, 3])), ..CatalogFacts::default() };
    assert_eq!(cluster.plan().waits, [Wait::CatalogChange]);
    cluster.node(3).health = NodeHealth::Dead;
    assert_eq!(cluster.plan().decisions[0].action, PlacementAction::SetCatalogVoters(ids(&[1])));
}
