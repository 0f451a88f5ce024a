//! Property tests on random clusters. [`Cluster`] checks each decision as it is executed.

use super::*;

const SEEDS: u64 = 300;

fn random_cluster(seed: u64) -> Cluster {
    let mut random = Random(seed);
    let (nodes, zones) = (5 + random.below(8), 1 + random.below(4));
    let mut cluster = Cluster::default();
    for id in 1..=nodes {
        cluster.join("-");
        let (node, zone, rack) = (cluster.node(id), random.below(zones), random.below(3));
        match random.below(12) {
            0 => {}
            1 => node.labels = format!("zone=z{zone}").parse().unwrap(),
            _ => node.labels = format!("zone=z{zone},rack=r{rack}").parse().unwrap(),
        }
        match random.below(24) {
            0 | 1 => node.health = NodeHealth::Dead,
            2 => node.intent = DRAIN,
            3 => node.intent = NodeIntent::Closed,
            4 => node.engine_fingerprint = "other".into(),
            5 => node.is_warm = false,
            6..10 => node.disk = disk(50 + random.below(50)),
            _ => {}
        }
    }
    cluster.facts.catalog.voters = ids(&random.distinct(3, nodes));
    let settings = &mut cluster.facts.settings;
    let mut up_to = |max| 1 + u32::try_from(random.below(max)).unwrap();
    (settings.moves_max, settings.moves_per_node_max) = (up_to(12), up_to(4));
    (settings.transfers_per_second_max, settings.tolerance_percent) = (up_to(6), up_to(20));
    let used = 5 + random.below(nodes - 4);
    for _ in 0..random.below(60) {
        let size = 1 + random.below(5);
        let group = cluster.add(&random.distinct(size, used));
        if size > 2 && random.percent(30) {
            group.members[2].role =
                if random.percent(50) { MemberRole::Witness } else { MemberRole::Learner };
        }
        match random.below(20) {
            0 => group.placement.is_pinned = true,
            1 => group.phase = GroupPhase::Deleted,
            2 => group.placement = spread_over(&["rack"]),
            3..6 => group.placement = prefer_leader(&format!("zone=z{}", random.below(4))),
            6 => group.placement = prefer_leader("rack=r0"),
            _ => {}
        }
        group.engine_fingerprint = random.percent(30).then(String::new);
        group.outranked =
            group.members[1..].iter().map(|member| member.node).filter(|_| random.percent(5)).collect();
        let mut skewed =
            |max: u64, bit: u64| if seed & bit == 0 { 0 } else { random.below(max) >> random.below(8) };
        (group.bytes, group.command_load, group.query_load) =
            (skewed(2 * GIB, 1), skewed(500_000, 2), skewed(500_000, 4));
    }
    cluster
}

/// Asserts that no repair, drain or better spread remains, by trying every move of a member to a node that
/// could certainly take it.
fn assert_no_move_remains(cluster: &Cluster, seed: u64) {
    let nodes = &cluster.facts.nodes;
    let node = |id: NodeId| nodes.iter().find(|node| node.id == id).unwrap();
    for group in &cluster.facts.groups {
        let voters: Vec<_> = group
            .members
            .iter()
            .filter(|member| member.role.is_voting())
            .map(|member| node(member.node))
            .collect();
        if voters.iter().filter(|node| node.is_live()).count() * 2 <= voters.len() {
            continue;
        }
        let is_spread = group.phase == GroupPhase::Active
            && !group.placement.is_pinned
            && group.placement.spread.is_none()
            && voters.iter().all(|node| node.accepts_replicas() && node.label("zone").is_some());
        let eligible = nodes.iter().filter(|node| {
            node.accepts_replicas() && node.disk.is_none() && node.engine_fingerprint.is_empty()
        });
        for target in eligible.filter(|node| group.members.iter().all(|member| member.node != node.id)) {
            for (index, member) in group.members.iter().enumerate() {
                assert!(
                    !node(member.node).is_dead() && !node(member.node).is_draining(),
                    "seed {seed}: {group:?}"
                );
                let mut moved = group.members.clone();
                moved[index].node = target.id;
                assert!(
                    !is_spread || cluster.zone_pairs(&moved) >= cluster.zone_pairs(&group.members),
                    "seed {seed}: {group:?}"
                );
            }
        }
    }
}

#[test]
fn planner_converges_to_repaired_drained_and_spread_cluster() {
    for seed in 0..SEEDS {
        let settled = std::panic::catch_unwind(|| {
            let mut cluster = random_cluster(seed);
            cluster.settle();
            cluster
        });
        let cluster = settled.unwrap_or_else(|_| panic!("seed {seed}"));
        assert_no_move_remains(&cluster, seed);
        assert!(!cluster.plan().waits.contains(&Wait::MoveSlots), "seed {seed}");
    }
}

#[test]
fn input_order_does_not_matter() {
    for seed in 0..SEEDS {
        let mut cluster = random_cluster(seed);
        cluster.step();
        let results = |facts: &ClusterFacts| {
            let plan = plan(facts, PlanOptions::all(&facts.settings));
            (
                plan,
                explain(facts, GroupId(1)),
                plan_drain(facts, NodeId(1)),
                rebalance_leaders(facts, |_| true, 9),
            )
        };
        let expected = results(&cluster.facts);
        cluster.facts.nodes.reverse();
        cluster.facts.groups.reverse();
        assert_eq!(results(&cluster.facts), expected, "seed {seed}");
    }
}

#[test]
fn extreme_values_do_not_overflow() {
    assert_eq!(Cluster::default().plan(), Plan::default());
    let mut cluster = Cluster::new("-----");
    cluster.add_many(9, &[1, 2, 3], |group| {
        (group.bytes, group.command_load, group.query_load) = (u64::MAX, u64::MAX, u64::MAX);
    });
    cluster.node(1).disk = Some(DiskFacts { capacity_bytes: 0, used_bytes: u64::MAX });
    cluster.node(4).disk = Some(DiskFacts { capacity_bytes: u64::MAX, used_bytes: 0 });
    assert_eq!(cluster.next_moves(), [(1, 1, 5)]);
}
