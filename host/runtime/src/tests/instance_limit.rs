//! Tests of a node that needs more plugin instances than `plugin_instances_max` allows.

use super::{
    cluster::{
        Cluster, command, count, create_request, name, query_counter, reference, test_deadline, wait_until,
    },
    machines::{counter, key_value_store},
};
use crate::{Consistency, ReplicaState};
use quorate_catalog::{AccessChange, Quotas};
use quorate_replica::ports::{GroupInfo, GroupLimits, Outcome, Plugin};
use quorate_types::{GroupId, PerNodeResources};
use std::time::Duration;

const INSTANCES_MAX: u32 = 16;
/// Each group needs one plugin instance for commands and one for queries, so together the groups far exceed
/// `INSTANCES_MAX`.
const GROUPS: usize = 10;

async fn wait_for_no_instances(cluster: &Cluster) {
    wait_until("all instances are released", || async { (cluster.instances(1) == 0).then_some(()) }).await;
}

/// Submits one command to all groups concurrently, and asserts that each replies with `expected`.
async fn submit_to_all(cluster: &Cluster, groups: &[GroupId], expected: u64) {
    let submits = groups.iter().map(|group| {
        let (node, group) = (cluster.node(1), *group);
        tokio::spawn(async move { node.requests.submit(group, command("a"), test_deadline()).await })
    });
    for submitted in submits.collect::<Vec<_>>() {
        let submitted = submitted.await.expect("no panic").expect("an answer, once an instance is free");
        assert_eq!(count(submitted.outcome), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_waking_from_hibernation_waits_for_a_free_instance() {
    let mut cluster = Cluster::start_with(1, |config| {
        config.plugin_instances_max = INSTANCES_MAX;
        config.hibernate_after = None;
    })
    .await;
    let node = cluster.node(1);
    let has_led = |group| {
        let node = node.clone();
        async move { (query_counter(&node, group, Consistency::Local).await.1 == 1).then_some(()) }
    };
    let hibernating = cluster.create_group("acme/counter", counter()).await.id;
    wait_until("the leader-start callback has run", || has_led(hibernating)).await;
    cluster.release_instances(1, hibernating);
    wait_for_no_instances(&cluster).await;
    // At most 14 instances may be long-lived, and each of these groups holds two.
    for number in 1..=7 {
        let group = create_request(&format!("acme/counter-{number}"), &reference("acme/counter@1"));
        let group = node.groups.create(group, test_deadline()).await.expect("the group is created").id;
        wait_until("the leader-start callback has run", || has_led(group)).await;
        wait_until("the group holds two instances", || async {
            (cluster.instances(1) == 2 * number).then_some(())
        })
        .await;
    }
    let waking = {
        let node = node.clone();
        tokio::spawn(async move { node.requests.submit(hibernating, command("a"), test_deadline()).await })
    };
    wait_until("the replica reports that it waits for an instance", || async {
        let replica = cluster.replica(1, hibernating).await?;
        matches!(&replica.state, ReplicaState::Starting { reason } if reason.contains("plugin_instances_max"))
            .then_some(())
    })
    .await;
    assert_eq!(
        query_counter(&node, hibernating, Consistency::Local).await.0,
        0,
        "the applied state can still be queried"
    );
    node.groups.delete(&name("acme/counter-3"), true, test_deadline()).await.expect("the group is deleted");
    let submitted = waking.await.expect("no panic").expect("an answer, once an instance is free");
    assert_eq!(count(submitted.outcome), 1);
    wait_until("the replica runs", || async {
        cluster.replica(1, hibernating).await.filter(|replica| replica.state == ReplicaState::Running)
    })
    .await;

    // A tenant over its memory quota keeps its instances, but retains no additional instance just for
    // queries.
    let acme = || "acme".parse().expect("a name");
    let per_node_max = PerNodeResources { memory_bytes: Some(1), ..PerNodeResources::default() };
    let quotas = Some(Quotas { per_node_max, ..Quotas::default() });
    for change in [
        AccessChange::CreateTenant { name: acme() },
        AccessChange::ChangeTenant { name: acme(), shares_plugins: None, paused: None, quotas },
    ] {
        node.tenants.change(change, test_deadline()).await.expect("the tenant is changed");
    }
    wait_until("the quota is known", || async {
        let replica = cluster.registry(1).get(hibernating)?;
        replica.shared.meter.exceeds_memory().then_some(())
    })
    .await;
    // The memory quota also causes checkpoint entries, which make the group start a plugin instance again. So
    // retry until an attempt completes without any entry being applied.
    let applied =
        || cluster.registry(1).get(hibernating).expect("the replica exists").shared.progress().applied.index;
    wait_until("an attempt is not interrupted", || async {
        let before = applied();
        let only_others_have_instances = || async {
            if applied() == before {
                (cluster.instances(1) == 2 * 6).then_some(Ok(()))
            } else {
                Some(Err(()))
            }
        };
        cluster.release_instances(1, hibernating);
        wait_until("the other groups hold two instances each", only_others_have_instances).await.ok()?;
        assert_eq!(
            query_counter(&node, hibernating, Consistency::Local).await.0,
            1,
            "the query is still answered"
        );
        wait_until("the instance of the query is gone", only_others_have_instances).await.ok()
    })
    .await;
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_take_turns_when_instances_run_out() {
    let mut cluster = Cluster::start_with(1, |config| {
        config.plugin_instances_max = INSTANCES_MAX;
        config.hibernate_after = Some(Duration::from_millis(300));
    })
    .await;
    let first = cluster.create_group("acme/counter", counter()).await.id;
    let node = cluster.node(1);
    let mut groups = vec![first];
    for number in 1..GROUPS {
        let plugin = reference("acme/counter@1");
        let group = create_request(&format!("acme/counter-{number}"), &plugin);
        groups.push(node.groups.create(group, test_deadline()).await.expect("the group is created").id);
    }
    wait_for_no_instances(&cluster).await;
    submit_to_all(&cluster, &groups, 1).await;
    wait_for_no_instances(&cluster).await;
    submit_to_all(&cluster, &groups, 2).await;
    // Queries work too, on both hibernating and active groups.
    for group in &groups {
        let queried = node
            .requests
            .query(*group, command(""), None, Consistency::Local, test_deadline())
            .await
            .expect("an answer");
        assert_eq!(count(queried.outcome), 2);
    }
    // After a restart, all groups try to open concurrently.
    drop(node);
    cluster.stop(1).await;
    cluster.start_node(1).await;
    for group in &groups {
        assert_eq!(count(cluster.submit(*group, "a").await.outcome), 3);
    }
    let status = cluster.node(1).nodes.status().await.expect("a status");
    let stopped = status.replicas.iter().find(|replica| matches!(replica.state, ReplicaState::Failed { .. }));
    assert!(stopped.is_none(), "{stopped:?}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_is_applied_once_an_instance_slot_is_free() {
    let mut cluster = Cluster::start_with(1, |config| config.plugin_instances_max = INSTANCES_MAX).await;
    let group = cluster.create_group("acme/shelf", key_value_store()).await.id;
    assert_eq!(cluster.submit(group, "a1").await.outcome, Outcome::Reply("".into()));
    wait_for_no_instances(&cluster).await;
    let plugin = cluster.engine(1).compile(&key_value_store()).expect("the plugin compiles");
    let info = GroupInfo { id: group, name: name("acme/shelf") };
    let held: Vec<_> = (0..INSTANCES_MAX)
        .map(|_| plugin.start(&info, &GroupLimits::default()).expect("an instance slot is free"))
        .collect();
    let waiting = {
        let node = cluster.node(1);
        tokio::spawn(async move { node.requests.submit(group, command("a2"), test_deadline()).await })
    };
    wait_until("the replica reports that it waits for an instance", || async {
        let replica = cluster.replica(1, group).await?;
        matches!(&replica.state, ReplicaState::Starting { reason } if reason.contains("plugin_instances_max"))
            .then_some(())
    })
    .await;
    drop(held);
    let submitted = waiting.await.expect("no panic").expect("an answer, once an instance is free");
    assert_eq!(submitted.outcome, Outcome::Reply("a1".into()));
    let replica = cluster.replica(1, group).await.expect("the replica");
    assert_eq!(replica.state, ReplicaState::Running);
    cluster.stop_all().await;
}
