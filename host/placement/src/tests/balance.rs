//! Tests of balancing bytes, replica counts and load across nodes.

use super::*;

#[test]
fn new_nodes_are_filled_with_near_minimal_moves() {
    let cases =
        [("---", "-"), ("------", "-"), ("----", "----"), ("abcabc", "abc"), ("abcab", "c"), ("abc", "d")];
    for (seed, (zones, joining)) in (0..).zip(cases) {
        for has_weights in [false, true] {
            let (mut cluster, mut random) = (Cluster::new(zones), Random(seed));
            cluster.create(240);
            for group in cluster.facts.groups.iter_mut().filter(|_| has_weights) {
                (group.bytes, group.command_load, group.query_load) =
                    (random.below(GIB), random.below(20_000), random.below(20_000));
            }
            cluster.settle();
            (cluster.moves, cluster.transfers) = (0, 0);
            cluster.join(joining);
            cluster.settle();
            assert_near_mean(&cluster.stats(|node| node.replicas));
            assert_near_mean(&cluster.stats(|node| node.bytes));
            assert_near_mean(&cluster.stats(|node| node.leaders));
            // The new nodes need at least 90% of the mean.
            let fewest = 0.9 * (240 * joining.len()) as f64 / cluster.facts.nodes.len() as f64;
            let Cluster { moves, transfers, .. } = cluster;
            assert!(moves as f64 <= 1.2 * 3.0 * fewest, "{zones}+{joining}: {moves} moves");
            assert!(transfers as f64 <= 2.0 * fewest, "{zones}+{joining}: {transfers} transfers");
        }
    }
}

#[test]
fn replicas_are_balanced_within_each_zone_when_zone_sizes_differ() {
    let mut cluster = Cluster::new("abbccc");
    cluster.add_many(120, &[1, 2, 4], |_| ());
    cluster.settle();
    let replicas = cluster.stats(|node| node.replicas);
    assert_eq!(replicas[0], 120);
    assert_near_mean(&replicas[1..3]);
    assert_near_mean(&replicas[3..]);
    assert_near_mean(&cluster.stats(|node| node.leaders));
    assert!(cluster.moves <= 60 + 80, "{}", cluster.moves);
}

#[test]
fn large_or_busy_replicas_are_swapped_with_small_idle_ones() {
    let edits: [fn(&mut GroupFacts); 2] = [|group| group.bytes = GIB, |group| group.command_load = 200_000];
    for edit in edits {
        let mut cluster = Cluster::new("--");
        cluster.add_many(4, &[1], edit);
        cluster.add_many(4, &[2], |_| ());
        cluster.settle();
        assert_near_mean(&cluster.stats(|node| node.bytes + node.command_load));
        assert_eq!((cluster.stats(|node| node.replicas), cluster.moves), (vec![4, 4], 4));
    }
}

#[test]
fn imbalance_that_is_small_or_due_to_one_huge_group_causes_no_moves() {
    for (bytes, load) in [(100 * GIB, 0), (0, 900_000), (20 * MIB, 20_000)] {
        let mut cluster = Cluster::new("--");
        (1..=2).for_each(|node| {
            cluster.add_many(20, &[node], |group| (group.bytes, group.command_load) = (MIB, 100));
        });
        (cluster.group(1).bytes, cluster.group(1).command_load) = (bytes, load);
        assert_eq!(cluster.next_moves(), []);
    }
}

#[test]
fn balancing_waits_for_cooldowns() {
    let mut cluster = Cluster::new("--");
    cluster.add_many(10, &[1], |group| group.is_cooling_down = true);
    cluster.group(7).is_cooling_down = false;
    assert_eq!((cluster.next_moves(), cluster.plan().waits), (vec![(7, 1, 2)], vec![Wait::Cooldown]));
}

#[test]
fn balancing_converges_under_noisy_load() {
    for seed in 0..10 {
        let (mut cluster, mut random) = (Cluster::new("abcabc"), Random(seed));
        cluster.create(90);
        let loads: Vec<u64> =
            (0..90).map(|_| if random.percent(15) { 200_000 } else { random.below(20_000) }).collect();
        let mut late_decisions = Vec::new();
        for round in 0..200 {
            for (group, load) in cluster.facts.groups.iter_mut().zip(&loads) {
                group.command_load = load * (90 + random.below(21)) / 100;
                group.query_load = load * (90 + random.below(21)) / 100;
            }
            if round >= 100 {
                late_decisions.extend(cluster.plan().decisions);
            }
            cluster.step();
            cluster.finish(|| true);
        }
        assert_eq!(late_decisions, [], "seed {seed}");
    }
}
