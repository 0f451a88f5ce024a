//! Tests of automatic range splits and merges.

use super::cluster::{Cluster, GIB, sample};
use quorate_catalog::{
    Change, FailureRecord, PlacementChange, RangeChange, RangeNodes, RangePolicyEdit, ReshardingEnd,
    ReshardingGoal, ShardedGroup,
};
use quorate_types::{
    GroupId, NodeId, PlacementAction, PlacementDecision, PlacementMode, PlacementRule, RangeReport,
    ReshardingFailure,
};
use std::time::Duration;

const FIRST: GroupId = GroupId(1);

impl Cluster {
    fn with_range(bytes: u64) -> Self {
        let mut cluster = Self::new(5, &[[1, 2, 3]]);
        cluster.set_fixed(false);
        cluster.measure(bytes);
        cluster
    }

    /// Returns a cluster with two ranges, of which the lower has begun to split again.
    fn in_second_split() -> Self {
        let mut cluster = Self::with_range(2 * GIB);
        cluster.run(2);
        cluster.finish(None);
        cluster.measure(0);
        cluster.report().bytes = 2 * GIB;
        assert_eq!(cluster.goals_after(10, 0), [ReshardingGoal::Bytes(GIB)]);
        cluster
    }

    fn set_fixed(&mut self, is_fixed: bool) {
        let edit =
            RangePolicyEdit { is_fixed: Some(is_fixed), merge_after_ms: Some(30_000), ..Default::default() };
        self.apply(Change::Ranges(RangeChange::Shard { name: "acme/g1".parse().unwrap(), edit }));
    }

    fn sharded(&self) -> &ShardedGroup {
        self.catalog.sharded(FIRST).unwrap()
    }

    /// Reports `bytes` as the size of every range.
    fn measure(&mut self, bytes: u64) {
        for range in self.sharded().ranges.clone() {
            let (_, sample) = self.groups.entry(range.group).or_insert((NodeId(1), sample(range.group)));
            sample.range = Some(Box::new(RangeReport {
                bounds: range.bounds,
                bytes,
                can_reshard: true,
                median: None,
                is_ascending: false,
                keys_crowded_until_ms: 0,
            }));
        }
    }

    fn report(&mut self) -> &mut RangeReport {
        self.groups.get_mut(&FIRST).unwrap().1.range.as_mut().unwrap()
    }

    fn finish(&mut self, failure: Option<&str>) {
        let border = if self.sharded().ranges.len() == 1 { "m" } else { "g" };
        let (number, border) =
            (self.sharded().reshardings[0].number, failure.is_none().then(|| border.into()));
        let generation = self.sharded().ranges[0].generation + 1;
        let failure = failure.map(|cause| FailureRecord { is_key_too_large: true, cause: cause.into() });
        let end = ReshardingEnd { source: FIRST, number, border, generation, moved_bytes: 1, failure };
        self.apply(Change::Ranges(RangeChange::Finish(end)));
    }

    fn goals_after(&mut self, seconds: u64, busy_ms_per_second: u64) -> Vec<ReshardingGoal> {
        for _ in 0..seconds {
            self.groups.get_mut(&FIRST).unwrap().1.command_time += Duration::from_millis(busy_ms_per_second);
            self.run(1);
        }
        self.sharded().reshardings.iter().map(|resharding| resharding.goal.clone()).collect()
    }

    #[track_caller]
    fn assert_explains(&mut self, text: &str) {
        let problems = self.inspect().explain_sharded(self.sharded()).unwrap().explanation.problems;
        let matching = problems.iter().filter(|problem| problem.to_string().contains(text));
        assert_eq!(matching.count(), 1, "{problems:?}");
    }
}

#[test]
fn large_range_splits_once_onto_emptiest_nodes_and_merges_when_small() {
    let mut cluster = Cluster::with_range(2 * GIB);
    assert_eq!(cluster.goals_after(2, 0), [ReshardingGoal::Bytes(GIB)]);
    assert_eq!([4, 5].map(|node| cluster.replicas_on(node)), [1, 1]);
    cluster.finish(None);
    assert_eq!(cluster.goals_after(10, 0), [], "the reported size belongs to the former bounds");
    cluster.measure(GIB / 8);
    assert_eq!(cluster.goals_after(40, 0), []);
    cluster.measure(GIB / 9);
    cluster.report().keys_crowded_until_ms = u64::MAX;
    assert_eq!(cluster.goals_after(40, 0), []);
    cluster.assert_explains("the merged range could run out of idempotency keys");
    cluster.report().keys_crowded_until_ms = 1;
    assert_eq!(cluster.goals_after(25, 0), []);
    assert_eq!(cluster.goals_after(10, 0), [ReshardingGoal::Merge]);
}

#[test]
fn ranges_split_at_operator_chosen_key_are_not_merged_automatically() {
    let mut cluster = Cluster::with_range(0);
    let nodes = RangeNodes { voters: vec![NodeId(1)], witnesses: Vec::new() };
    let split = RangeChange::Begin {
        range: "acme/g1:1".parse().unwrap(),
        generation: 1,
        goal: ReshardingGoal::At("m".into()),
        nodes,
    };
    cluster.apply(Change::Ranges(split));
    cluster.finish(None);
    cluster.measure(0);
    assert_eq!(cluster.goals_after(40, 0), []);
}

#[test]
fn sustained_load_splits_range_at_median_key_unless_load_is_on_one_key() {
    let mut cluster = Cluster::with_range(0);
    cluster.report().median = Some("k".into());
    assert_eq!(cluster.goals_after(55, 700), []);
    cluster.report().median = None;
    assert_eq!(cluster.goals_after(30, 700), []);
    cluster.assert_explains("one key");
    cluster.report().median = Some("k".into());
    assert_eq!(cluster.goals_after(10, 700), [ReshardingGoal::At("k".into())]);
}

#[test]
fn obstacles_to_a_split_are_respected_and_explained() {
    let mut cluster = Cluster::with_range(2 * GIB);
    cluster.set_fixed(true);
    assert_eq!(cluster.goals_after(2, 0), []);
    cluster.set_fixed(false);
    cluster.set_mode(PlacementMode::Advise);
    assert_eq!(cluster.goals_after(2, 0), []);
    assert_eq!(cluster.inspect().overview().decisions[0].rule, PlacementRule::SplitSize);

    cluster.report().can_reshard = false;
    cluster.run(2);
    cluster.assert_explains("does not export");
    cluster.measure(60 * GIB);
    cluster.run(2);
    cluster.assert_explains("full");

    cluster.measure(2 * GIB);
    cluster.set_mode(PlacementMode::Act);
    cluster.run(3);
    cluster.finish(Some("key \"whale\" is too large"));
    assert_eq!(cluster.goals_after(590, 0), []);
    cluster.assert_explains("whale");
    assert_eq!(cluster.goals_after(20, 0), [ReshardingGoal::Bytes(GIB)]);
}

#[test]
fn failed_split_does_not_delay_a_merge() {
    for cause in [&ReshardingFailure::Indivisible.to_string(), "a key is too large"] {
        let mut cluster = Cluster::in_second_split();
        cluster.finish(Some(cause));
        cluster.measure(0);
        assert_eq!(cluster.goals_after(40, 0), [ReshardingGoal::Merge], "{cause}");
    }
}

#[test]
fn failed_merge_delays_merges_but_not_a_split() {
    let mut cluster = Cluster::with_range(2 * GIB);
    cluster.run(2);
    cluster.finish(None);
    cluster.measure(0);
    assert_eq!(cluster.goals_after(40, 0), [ReshardingGoal::Merge]);
    cluster.finish(Some("the target refused a slice"));
    assert_eq!(cluster.goals_after(100, 0), []);
    cluster.assert_explains("`quorate group merge` does not wait");
    cluster.report().bytes = 2 * GIB;
    assert_eq!(cluster.goals_after(10, 0), [ReshardingGoal::Bytes(GIB)]);
}

#[test]
fn merge_waits_for_a_silent_or_restarted_node_and_says_so_once() {
    let mut cluster = Cluster::in_second_split();
    cluster.finish(None);
    cluster.measure(0);
    cluster.node(5).is_up = false;
    assert_eq!(cluster.goals_after(40, 0), []);
    cluster.assert_explains("node 5 to respond");
    (cluster.node(5).is_up, cluster.node(5).vitals.uptime_ms) = (true, 0);
    assert_eq!(cluster.goals_after(10, 0), []);
    cluster.assert_explains("node 5 to settle");
}

#[test]
fn stopped_split_also_delays_a_merge() {
    let mut cluster = Cluster::in_second_split();
    cluster.apply(Change::Ranges(RangeChange::Stop("acme/g1".parse().unwrap())));
    cluster.finish(Some(&ReshardingFailure::Indivisible.to_string()));
    cluster.measure(0);
    assert_eq!(cluster.goals_after(590, 0), []);
    assert_eq!(cluster.goals_after(20, 0), [ReshardingGoal::Merge]);
}

#[test]
fn split_that_found_too_few_keys_is_retried_early_only_once() {
    let mut cluster = Cluster::with_range(2 * GIB);
    cluster.run(2);
    for quiet_seconds in [5, 1_190] {
        cluster.finish(Some(&ReshardingFailure::Indivisible.to_string()));
        assert_eq!(cluster.goals_after(quiet_seconds, 0), []);
        cluster.assert_explains("waits after a failure");
        assert_eq!(cluster.goals_after(20, 0), [ReshardingGoal::Bytes(GIB)]);
    }
}

#[test]
fn needless_splits_that_are_far_apart_do_not_lengthen_the_backoff() {
    let mut cluster = Cluster::with_range(2 * GIB);
    cluster.run(2);
    let needless = ReshardingFailure::Indivisible.to_string();
    for (cause, quiet_seconds) in
        [("a key is too large", 1_300), (&needless, 700), (&needless, 700), (&needless, 10)]
    {
        cluster.finish(Some(cause));
        cluster.measure(0);
        assert_eq!(cluster.goals_after(quiet_seconds, 0), []);
        cluster.measure(2 * GIB);
        assert_eq!(cluster.goals_after(10, 0), [ReshardingGoal::Bytes(GIB)]);
    }
}

#[test]
fn idempotency_keys_count_toward_the_disk_space_of_a_split_and_a_merge() {
    let set_group_bytes = |cluster: &mut Cluster, bytes| {
        cluster.groups.values_mut().for_each(|(_, sample)| sample.bytes = bytes);
    };
    let mut cluster = Cluster::with_range(2 * GIB);
    set_group_bytes(&mut cluster, 200 * GIB);
    assert_eq!(cluster.goals_after(2, 0), []);
    cluster.assert_explains("full");
    set_group_bytes(&mut cluster, 2 * GIB);
    assert_eq!(cluster.goals_after(10, 0), [ReshardingGoal::Bytes(GIB)]);

    cluster.finish(None);
    cluster.measure(0);
    set_group_bytes(&mut cluster, 200 * GIB);
    assert_eq!(cluster.goals_after(40, 0), []);
    cluster.assert_explains("full");
    set_group_bytes(&mut cluster, 0);
    assert_eq!(cluster.goals_after(40, 0), [ReshardingGoal::Merge]);
}

#[test]
fn range_with_ascending_keys_splits_near_its_end_and_never_because_of_load() {
    let mut cluster = Cluster::with_range(0);
    (cluster.report().is_ascending, cluster.report().median) = (true, Some("k".into()));
    assert_eq!(cluster.goals_after(90, 700), []);
    cluster.assert_explains("use a hashed group");
    cluster.report().bytes = GIB + 100;
    assert_eq!(cluster.goals_after(2, 0), [ReshardingGoal::Bytes(100 + GIB / 10)]);
}

#[test]
fn a_range_is_not_merged_into_one_with_fewer_replicas() {
    for (voters, expected) in [(&[1][..], &[][..]), (&[1, 2, 3], &[ReshardingGoal::Merge])] {
        let mut cluster = Cluster::with_range(0);
        let (voters, witnesses) = (voters.iter().copied().map(NodeId).collect(), Vec::new());
        let action =
            PlacementAction::Split { generation: 1, at: Some("m".into()), bytes: 0, voters, witnesses };
        let (rule, reason) = (PlacementRule::SplitLoad, String::new());
        let decision = PlacementDecision { group: FIRST, membership_changes: 0, action, rule, reason };
        cluster.change(PlacementChange::Decide(vec![decision]));
        cluster.finish(None);
        cluster.measure(0);
        assert_eq!(cluster.goals_after(40, 0), expected);
        if expected.is_empty() {
            cluster.assert_explains("would lose replicas");
        }
    }
}

#[test]
fn splits_without_quorum_do_not_count_toward_concurrent_split_limit() {
    let mut cluster = Cluster::new(6, &[[4, 5, 6], [4, 5, 6], [4, 5, 6], [4, 5, 6], [1, 2, 3]]);
    let last = GroupId(5);
    // While a node has just started, no replica is moved for balance.
    cluster.node(3).vitals.uptime_ms = 0;
    for group in (1..=5).map(GroupId) {
        let edit = RangePolicyEdit { is_fixed: Some(false), ..Default::default() };
        let name = format!("acme/g{}", group.0).parse().unwrap();
        cluster.apply(Change::Ranges(RangeChange::Shard { name, edit }));
        cluster.groups.get_mut(&group).unwrap().1.range = Some(Box::new(RangeReport {
            bounds: cluster.catalog.sharded(group).unwrap().ranges[0].bounds.clone(),
            bytes: 2 * GIB,
            can_reshard: true,
            median: None,
            is_ascending: false,
            keys_crowded_until_ms: 0,
        }));
        cluster.run(3);
    }
    for (bytes, obstacle) in [(600 * GIB, "full"), (2 * GIB, "waits for one of the 4")] {
        cluster.groups.get_mut(&last).unwrap().1.range.as_mut().unwrap().bytes = bytes;
        cluster.run(3);
        let explained = cluster.inspect().explain_sharded(cluster.catalog.sharded(last).unwrap()).unwrap();
        let problems = explained.explanation.problems;
        assert!(problems.iter().any(|problem| problem.to_string().contains(obstacle)), "{problems:?}");
    }
    [5, 6].into_iter().for_each(|node| cluster.node(node).is_up = false);
    cluster.run(20);
    let explained = cluster.inspect().explain_sharded(cluster.catalog.sharded(last).unwrap());
    assert_eq!(cluster.catalog.sharded(last).unwrap().reshardings.len(), 1, "{explained:?}");
}

#[test]
fn unfinished_manual_merge_leaves_the_border_to_the_driver() {
    let mut cluster = Cluster::with_range(2 * GIB);
    cluster.run(2);
    cluster.finish(None);
    cluster.apply(Change::Ranges(RangeChange::Begin {
        range: "acme/g1:1".parse().unwrap(),
        generation: cluster.sharded().ranges[0].generation,
        goal: ReshardingGoal::Merge,
        nodes: RangeNodes::default(),
    }));
    cluster.apply(Change::Ranges(RangeChange::Stop("acme/g1".parse().unwrap())));
    cluster.finish(None);
    assert_eq!(cluster.sharded().ranges[1].bounds.start, "g");
    cluster.measure(0);
    assert_eq!(cluster.goals_after(610, 0), [ReshardingGoal::Merge]);
}
