//! Tests of a node that needs more plugin instances than `plugin_instances_max` allows.

use super::{
    cluster::{Cluster, command, count, counted, create, name, reference, soon, until},
    machines::{counter, shelf},
};
use crate::{Consistency, ReplicaState};
use quorate_catalog::{AccessChange, Quotas};
use quorate_replica::ports::{GroupInfo, GroupLimits, Outcome, Plugin};
use quorate_types::{GroupId, PerNode};
use std::time::Duration;

const INSTANCES_MAX: u32 = 16;
/// Each group needs an apply instance and an observer, so together they far exceed `INSTANCES_MAX`.
const GROUPS: usize = 10;

async fn all_sleep(cluster: &Cluster) {
    until("no instance lives", || async { (cluster.instances(1) == 0).then_some(()) }).await;
}

/// Submits one command to all groups concurrently, and asserts that each replies with `expected`.
async fn count_everywhere(cluster: &Cluster, groups: &[GroupId], expected: u64) {
    let submits = groups.iter().map(|group| {
        let (node, group) = (cluster.node(1), *group);
        tokio::spawn(async move { node.requests.submit(group, command("a"), soon()).await })
    });
    for submitted in submits.collect::<Vec<_>>() {
        let submitted = submitted.await.expect("no panic").expect("an answer, once an instance is free");
        assert_eq!(count(submitted.outcome), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_wakes_on_a_full_node_waits_until_another_one_goes() {
    let mut cluster = Cluster::start_with(1, |config| {
        config.plugin_instances_max = INSTANCES_MAX;
        config.hibernate_after = None;
    })
    .await;
    let node = cluster.node(1);
    let led = |group| {
        let node = node.clone();
        async move { (counted(&node, group, Consistency::Local).await.1 == 1).then_some(()) }
    };
    let sleeper = cluster.group("acme/counter", counter()).await.id;
    until("its leader is told", || led(sleeper)).await;
    cluster.rest(1, sleeper);
    all_sleep(&cluster).await;
    // At most 14 instances may be long-lived, and each of these groups holds two.
    for number in 1..=7 {
        let group = create(&format!("acme/counter-{number}"), &reference("acme/counter@1"));
        let group = node.groups.create(group, soon()).await.expect("the group is created").id;
        until("its leader is told", || led(group)).await;
        until("the group holds two instances", || async { (cluster.instances(1) == 2 * number).then_some(()) })
            .await;
    }
    let waking = {
        let node = node.clone();
        tokio::spawn(async move { node.requests.submit(sleeper, command("a"), soon()).await })
    };
    until("it says that it waits for room", || async {
        let replica = cluster.replica(1, sleeper).await?;
        matches!(&replica.state, ReplicaState::Starting { why } if why.contains("plugin_instances_max"))
            .then_some(())
    })
    .await;
    assert_eq!(
        counted(&node, sleeper, Consistency::Local).await.0,
        0,
        "the applied state can still be queried"
    );
    node.groups.delete(&name("acme/counter-3"), true, soon()).await.expect("the group is deleted");
    let submitted = waking.await.expect("no panic").expect("an answer, once an instance is free");
    assert_eq!(count(submitted.outcome), 1);
    until("the replica runs", || async {
        cluster.replica(1, sleeper).await.filter(|replica| replica.state == ReplicaState::Running)
    })
    .await;

    // A tenant over its memory quota keeps its instances, but retains no additional instance just for
    // queries.
    let acme = || "acme".parse().expect("a name");
    let per_node_max = PerNode { memory_bytes: Some(1), ..PerNode::default() };
    let quotas = Some(Quotas { per_node_max, ..Quotas::default() });
    for change in [
        AccessChange::CreateTenant { name: acme() },
        AccessChange::ChangeTenant { name: acme(), shares_plugins: None, paused: None, quotas },
    ] {
        node.tenants.change(change, soon()).await.expect("the tenant is changed");
    }
    until("the quota is known", || async {
        let replica = cluster.registry(1).get(sleeper)?;
        replica.shared.meter.exceeds_memory().then_some(())
    })
    .await;
    // The quota also causes checkpoints, which wake the machine. An attempt counts only if no entry interrupts it.
    let applied = || cluster.registry(1).get(sleeper).expect("the replica exists").shared.progress().applied.index;
    until("an attempt is not interrupted", || async {
        let before = applied();
        let only_others = || async {
            if applied() == before {
                (cluster.instances(1) == 2 * 6).then_some(Ok(()))
            } else {
                Some(Err(()))
            }
        };
        cluster.rest(1, sleeper);
        until("the other groups hold two instances each", only_others).await.ok()?;
        assert_eq!(counted(&node, sleeper, Consistency::Local).await.0, 1, "the query is still answered");
        until("the instance of the query is gone", only_others).await.ok()
    })
    .await;
    drop(node);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_that_find_no_room_wait_for_it_and_then_go_on() {
    let mut cluster = Cluster::start_with(1, |config| {
        config.plugin_instances_max = INSTANCES_MAX;
        config.hibernate_after = Some(Duration::from_millis(300));
    })
    .await;
    let first = cluster.group("acme/counter", counter()).await.id;
    let node = cluster.node(1);
    let mut groups = vec![first];
    for number in 1..GROUPS {
        let plugin = reference("acme/counter@1");
        let group = create(&format!("acme/counter-{number}"), &plugin);
        groups.push(node.groups.create(group, soon()).await.expect("the group is created").id);
    }
    all_sleep(&cluster).await;
    count_everywhere(&cluster, &groups, 1).await;
    all_sleep(&cluster).await;
    count_everywhere(&cluster, &groups, 2).await;
    // Queries work too, on both hibernating and active groups.
    for group in &groups {
        let queried = node
            .requests
            .query(*group, command(""), None, Consistency::Local, soon())
            .await
            .expect("an answer");
        assert_eq!(count(queried.outcome), 2);
    }
    // After a restart, all groups try to open concurrently.
    drop(node);
    cluster.stop(1).await;
    cluster.run(1).await;
    for group in &groups {
        assert_eq!(count(cluster.submit(*group, "a").await.outcome), 3);
    }
    let status = cluster.node(1).nodes.status().await.expect("a status");
    let stopped = status.replicas.iter().find(|replica| matches!(replica.state, ReplicaState::Failed { .. }));
    assert!(stopped.is_none(), "{stopped:?}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_that_finds_every_place_taken_is_applied_when_one_is_free() {
    let mut cluster = Cluster::start_with(1, |config| config.plugin_instances_max = INSTANCES_MAX).await;
    let group = cluster.group("acme/shelf", shelf()).await.id;
    assert_eq!(cluster.submit(group, "a1").await.outcome, Outcome::Reply("".into()));
    all_sleep(&cluster).await;
    let plugin = cluster.engine(1).compile(&shelf()).expect("the plugin compiles");
    let info = GroupInfo { id: group, name: name("acme/shelf") };
    let held: Vec<_> = (0..INSTANCES_MAX)
        .map(|_| plugin.start(&info, &GroupLimits::default()).expect("an instance slot is free"))
        .collect();
    let waiting = {
        let node = cluster.node(1);
        tokio::spawn(async move { node.requests.submit(group, command("a2"), soon()).await })
    };
    until("it says that it waits for room", || async {
        let replica = cluster.replica(1, group).await?;
        matches!(&replica.state, ReplicaState::Starting { why } if why.contains("plugin_instances_max"))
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
