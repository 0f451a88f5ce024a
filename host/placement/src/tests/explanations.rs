//! Tests of placement explanations.

use super::*;

fn verdicts(explanation: &Explanation) -> Vec<&'static str> {
    let name = |node: &NodeVerdict| {
        node.obstacle.as_ref().map_or(if node.role.is_some() { "member" } else { "chosen" }, Obstacle::name)
    };
    explanation.nodes.iter().map(name).collect()
}

#[test]
fn repair_explains_every_skipped_node() {
    let mut cluster = Cluster::new("abccccca-cc");
    cluster.add(&[1, 2, 3]).engine_fingerprint = Some(String::new());
    cluster.node(3).health = NodeHealth::Dead;
    cluster.node(4).health = NodeHealth::Silent;
    cluster.node(5).intent = NodeIntent::Closed;
    cluster.node(6).engine_fingerprint = "other".into();
    cluster.node(7).disk = disk(85);
    let explanation = explain(&cluster.facts, GroupId(1)).unwrap();
    assert_eq!(
        verdicts(&explanation)[2..],
        [
            "member",
            "silent",
            "closed",
            "other-engine",
            "no-room",
            "worse-spread",
            "unlabelled",
            "chosen",
            "runner-up"
        ]
    );
    assert_eq!((names(&explanation.problems), explanation.replacing), (vec!["dead-member"], Some(NodeId(3))));
    assert_eq!(explanation.decision.unwrap().reason, "node 3 is dead; 2 of 3 voters are live");

    cluster.facts.nodes.truncate(5);
    assert_eq!(
        explain(&cluster.facts, GroupId(1)).unwrap().problems[1].to_string(),
        "no node can accept the replica from node 3; node 4: the node cannot be reached; node 5: the node \
        accepts no new replicas"
    );
}

#[test]
fn a_well_placed_group_has_no_problems() {
    let mut cluster = Cluster::new("abcabc");
    cluster.add(&[1, 2, 3, 4, 5]);
    let explanation = explain(&cluster.facts, GroupId(1)).unwrap();
    assert_eq!((names(&explanation.problems), verdicts(&explanation)[5]), (vec![], "no-move-needed"));
    assert_eq!(explain(&cluster.facts, GroupId(2)), None);
}

#[test]
fn explanation_of_delayed_move_states_what_it_waits_for() {
    let mut cluster = Cluster::new("aabc");
    cluster.add(&[1, 2, 3]);
    cluster.node(4).is_settled = false;
    let explanation = explain(&cluster.facts, GroupId(1)).unwrap();
    assert_eq!(explanation.problems[0].to_string(), "the voters on nodes 1, 2 share zone=a");
    assert_eq!(
        (verdicts(&explanation)[3], explanation.waits),
        ("move-waits", vec![Wait::UnsettledNodes(ids(&[4]))])
    );
}

#[test]
fn zone_spread_and_replica_priorities_take_precedence_over_leader_preference() {
    let mut cluster = Cluster::new("abcc");
    cluster.add(&[1, 2, 3]).placement = prefer_leader("zone=c");
    let mut with_witness = cluster.clone();
    with_witness.group(1).members[2].role = MemberRole::Witness;
    cluster.group(1).outranked = ids(&[3]);
    for (cluster, cause) in [(cluster, "priorities"), (with_witness, "no-preferred-voter")] {
        let explanation = explain(&cluster.facts, GroupId(1)).unwrap();
        assert_eq!(
            (names(&explanation.problems), explanation.decision),
            (vec!["misplaced-leader", cause], None)
        );
    }
}

#[test]
fn catalog_placement_is_explained() {
    let mut cluster = Cluster::new("----");
    cluster.facts.catalog.voters = ids(&[1, 2, 3]);
    cluster.node(3).health = NodeHealth::Dead;
    cluster.node(4).is_warm = false;
    let explanation = explain(&cluster.facts, GroupId::CATALOG).unwrap();
    assert_eq!(
        (names(&explanation.problems), verdicts(&explanation)[3]),
        (vec!["dead-member", "no-target"], "cold")
    );
}
