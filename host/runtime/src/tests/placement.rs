//! Tests of the placement driver with real measurements, peer calls and transfers.

use super::{
    cluster::{Cluster, create_request, query_counter, test_deadline, wait_until},
    machines::counter,
};
use crate::{Consistency, CreateGroup, NodeConfig, metrics::SampleValue};
use futures::future::join_all;
use quorate_catalog::PlacementChange;
use quorate_placement::ClusterFacts;
use quorate_types::{GroupId, GroupPlacement, LeaderTransfer, NodeId, PlacementMode, PlacementSettingsEdit};
use std::{collections::BTreeSet, time::Duration};

/// A fixed disk capacity, so that the tests do not depend on how full the machine's disk is.
const CAPACITY_BYTES: u64 = 1 << 30;

/// Puts nodes 1 and 2 into zone z2, and each further node into its own zone. Also fixes the disk capacity.
fn configure_zones(config: &mut NodeConfig) {
    config.labels = format!("zone=z{}", config.node.0.max(2)).parse().expect("labels");
    config.disk_capacity_bytes = Some(CAPACITY_BYTES);
}

/// Waits until the placement driver's view of the cluster, built from fresh node reports, satisfies
/// `is_satisfied`.
async fn wait_for_facts(
    cluster: &Cluster,
    condition: &str,
    is_satisfied: impl Fn(&ClusterFacts) -> bool,
) -> ClusterFacts {
    wait_until(condition, || async {
        let node = cluster.node(cluster.leader(GroupId::CATALOG).await);
        node.placement
            .inspect(test_deadline(), |inspection| inspection.facts.clone())
            .await
            .ok()
            .filter(&is_satisfied)
    })
    .await
}

async fn wait_for_labels(cluster: &Cluster) {
    let count = |facts: &ClusterFacts| facts.nodes.iter().filter(|node| !node.labels.is_empty()).count();
    wait_for_facts(cluster, "all nodes have labels", |facts| count(facts) == cluster.running_nodes().len())
        .await;
    wait_until("node 1 has the current catalog", || async {
        cluster.node(1).placement.current(test_deadline()).await.ok()
    })
    .await;
}

/// The sum over all nodes of the series with this label value.
async fn metric_sum(cluster: &Cluster, name: &str, label: &str) -> u64 {
    let mut sum = 0;
    for node_number in cluster.running_nodes() {
        let families = cluster.node(node_number).write_metrics(|families| families).await.expect("metrics");
        let family = families.into_iter().find(|family| family.name == name).expect("a metric");
        for sample in family.samples.iter().filter(|sample| sample.labels[0].1 == label) {
            let SampleValue::Count(count) = sample.value else { panic!("{name} is not a count") };
            sum += count;
        }
    }
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn node_reports_carry_real_measurements_and_wake_no_group() {
    let mut cluster = Cluster::start_with(3, |config| {
        configure_zones(config);
        config.hibernate_after = Some(Duration::from_secs(1));
    })
    .await;
    let written = cluster.create_group("acme/written", counter()).await.id;
    let read = cluster.create_group("acme/read", counter()).await.id;
    let facts = wait_until("each group shows its kind of load", || async {
        let reader = cluster.node(cluster.leader(read).await);
        for _ in 0..5 {
            cluster.submit(written, "a").await;
            query_counter(&reader, read, Consistency::Linearizable).await;
        }
        let facts = wait_for_facts(&cluster, "both groups are known", |facts| facts.groups.len() == 2).await;
        let (written, read) = (&facts.groups[0], &facts.groups[1]);
        (written.command_load > written.query_load && read.query_load > read.command_load).then_some(facts)
    })
    .await;
    cluster.submit(written, "a".repeat(100_000).leak()).await;
    wait_for_facts(&cluster, "the size follows the writes", |facts| facts.groups[0].bytes >= 100_000).await;
    for node in &facts.nodes {
        let disk = node.disk.expect("a disk");
        assert!(disk.used_bytes > 0 && disk.capacity_bytes <= CAPACITY_BYTES, "{disk:?}");
    }

    wait_until("the group hibernates although surveys continue", || async {
        wait_for_facts(&cluster, "all nodes can lead", |facts| facts.nodes.iter().all(|node| node.can_lead))
            .await;
        cluster.replica(cluster.leader(read).await, read).await?.is_hibernating.then_some(())
    })
    .await;

    cluster.node(2).leadership.hand_over().await;
    wait_for_facts(&cluster, "node 2 declines leadership", |facts| !facts.nodes[1].can_lead).await;
    cluster.node(2).leadership.resume();
    wait_for_facts(&cluster, "node 2 accepts leadership", |facts| facts.nodes[1].can_lead).await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrently_created_groups_spread_over_nodes_and_zones() {
    let mut cluster = Cluster::start_with(4, |config| {
        configure_zones(config);
        config.election_timeout = Duration::from_secs(2);
    })
    .await;
    wait_for_labels(&cluster).await;
    let plugin = cluster.create_group("acme/first", counter()).await.plugin;
    let node = cluster.node(1);
    let creations = (0..11).map(|node_number| {
        node.groups.create(create_request(&format!("acme/g{node_number}"), &plugin), test_deadline())
    });
    let mut first_members = BTreeSet::new();
    for group in join_all(creations).await {
        let group = group.expect("created");
        assert!(node.placement.warnings(&group).is_empty() && !group.placement.is_pinned);
        first_members.insert(group.members[0].node);
    }
    assert_eq!(node.nodes.list().iter().map(|node| node.replicas).collect::<Vec<_>>(), [6, 6, 12, 12]);
    assert_eq!(first_members.len(), 4);

    let placement =
        GroupPlacement { leader_label: Some("zone=none".parse().expect("a label")), ..Default::default() };
    let named = CreateGroup { nodes: vec![NodeId(1)], placement, ..create_request("acme/named", &plugin) };
    let group = node.groups.create(named.clone(), test_deadline()).await.expect("created");
    assert!(group.placement.is_pinned && node.placement.warnings(&group).len() == 1);
    assert_eq!(node.groups.create(named.clone(), test_deadline()).await.expect("a retry").id, group.id);
    let other = CreateGroup { placement: GroupPlacement::default(), ..named };
    assert_eq!(
        node.groups.create(other, test_deadline()).await.expect_err("the request differs").reason(),
        "NAME_TAKEN"
    );
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_to_relabeled_node_and_new_placement_driver_replaces_dead_replicas() {
    let mut cluster = Cluster::start_with(4, |config| {
        configure_zones(config);
        config.initial_placement_mode = PlacementMode::Act;
    })
    .await;
    wait_for_labels(&cluster).await;
    let plugin = cluster.create_group("acme/first", counter()).await.plugin;
    let placement =
        GroupPlacement { leader_label: Some("tier=fast".parse().expect("a label")), ..Default::default() };
    let request = CreateGroup { placement, ..create_request("acme/led", &plugin) };
    let node = cluster.node(1);
    let group = wait_until("the group is created", || async {
        node.groups.create(request.clone(), test_deadline()).await.ok()
    })
    .await
    .id;
    let quick = PlacementChange::EditSettings(PlacementSettingsEdit {
        dead_after_ms: Some(2_000),
        warm_up_ms: Some(0),
        ..Default::default()
    });
    wait_until("the settings apply", || async {
        node.placement.change(quick.clone(), test_deadline()).await.ok()
    })
    .await;

    // Every group has a replica on nodes 3 and 4.
    let leader = cluster.leader(group).await;
    let target = cluster.node(if leader == 3 { 4 } else { 3 });
    let mut config = NodeConfig::clone(&target.config.current());
    let to = config.node;
    let outdated = LeaderTransfer { group, term: 0, to };
    cluster.node(leader).leadership.transfer_for_driver(outdated).await.expect_err("an earlier term");
    config.labels = format!("{},tier=fast", config.labels).parse().expect("labels");
    target.reloader.enable(Vec::new(), move || Ok((config.clone(), Vec::new())));
    target.reloader.reload().expect("reloaded");
    wait_for_facts(&cluster, "the labelled node leads", |facts| facts.groups[1].leader == Some(to)).await;

    let driver = cluster.leader(GroupId::CATALOG).await;
    let dead = cluster.node(driver).config.current().node;
    cluster.halt(driver).await;
    wait_for_facts(&cluster, "the replicas are replaced", |facts| {
        facts.groups.iter().flat_map(|group| &group.members).all(|member| member.node != dead)
    })
    .await;
    assert!(metric_sum(&cluster, "quorate_placement_decisions_total", "repair").await > 0);
    wait_until("one node exports the dead node", || async {
        (metric_sum(&cluster, "quorate_placement_nodes", "dead").await == 1).then_some(())
    })
    .await;
    cluster.stop_all().await;
}
