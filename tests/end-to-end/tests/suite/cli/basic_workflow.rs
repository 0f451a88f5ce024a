//! Tests of the basic workflow, from uploading a plugin to receiving replies.

use quorate_end_to_end::{
    Cluster, component,
    requests::{reason_of, reply},
    wait,
};
use quorate_proto::{
    reason,
    v1::{
        Consistency, DeleteGroupRequest, ListGroupsRequest, ListPluginsRequest, MachineKind,
        SubmitStreamRequest, commands_client::CommandsClient, groups_client::GroupsClient, outcome,
        plugins_client::PluginsClient, submit_stream_response::Result as StreamResult,
    },
};
use std::fs;

#[tokio::test]
async fn scenarios_without_faults() {
    let cluster = Cluster::start().await;
    cluster.run(an_uploaded_plugin_is_listed_on_every_node).await;
    cluster.run(commands_change_state_and_every_node_answers_queries).await;
    cluster.run(rejected_command_changes_nothing).await;
    cluster.run(group_continues_after_trapped_command).await;
    cluster.run(stream_commands_are_applied_in_order).await;
    cluster.run(a_group_is_described_with_every_replica).await;
    cluster.run(deleted_group_is_removed_and_name_is_reusable).await;
}

async fn an_uploaded_plugin_is_listed_on_every_node(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    for node in cluster.nodes() {
        let listed = wait::until("the plugins are listed", || async {
            let mut client = PluginsClient::new(cluster.channel(node.id()).await);
            let listed =
                client.list(ListPluginsRequest::default()).await.map_err(|status| status.to_string())?;
            let plugins = listed.into_inner().plugins;
            if plugins.len() == 2 { Ok(plugins) } else { Err(format!("{plugins:?}")) }
        })
        .await;
        let seen: Vec<_> = listed.iter().map(|plugin| (plugin.reference.as_str(), plugin.kind())).collect();
        assert_eq!(seen, [("test/counter@1", MachineKind::Memory), ("test/kv@1", MachineKind::Store)]);
        assert_eq!(listed[0].size_bytes, fs::metadata(component("counter")).expect("a file").len());
    }
}

async fn commands_change_state_and_every_node_answers_queries(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    assert_eq!(cluster.submit_reply("count", "add 5").await, "5");
    assert_eq!(cluster.submit_reply("count", "subtract 2").await, "3");
    assert_eq!(cluster.submit_reply("pairs", "put city Berlin").await, "ok");
    for node in [1, 2, 3] {
        for (group, request, expected) in [("count", "get", "3"), ("pairs", "get city", "Berlin")] {
            let answer = wait::until("a node answers", || async {
                let answer = cluster.query_at(node, group, request, Consistency::Linearizable).await;
                answer.map_err(|status| status.to_string())
            })
            .await;
            assert_eq!(reply(answer.outcome.as_ref()), expected, "{group} at node {node}");
        }
    }
    cluster.assert_replicas_converge("count").await;
    cluster.assert_replicas_converge("pairs").await;
}

async fn rejected_command_changes_nothing(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    let rejected = cluster.submit("count", "subtract 2").await.outcome.expect("an outcome");
    let Some(outcome::Result::Rejection(message)) = rejected.result else { panic!("{rejected:?}") };
    assert!(String::from_utf8_lossy(&message).contains("cannot subtract 2"), "{message:?}");
    assert_eq!(cluster.query_reply("count", "get").await, "1");
}

async fn group_continues_after_trapped_command(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 7").await;
    let trapped = cluster.submit("count", "trap").await.outcome.expect("an outcome");
    assert!(matches!(trapped.result, Some(outcome::Result::Trapped(_))), "{trapped:?}");
    assert_eq!(cluster.submit_reply("count", "add 1").await, "8");
    cluster.assert_replicas_converge("count").await;
}

async fn stream_commands_are_applied_in_order(cluster: &Cluster) {
    const COMMANDS: u64 = 500;
    cluster.upload("kv").await;
    cluster.create("pairs", "kv").await;
    cluster.submit_reply("pairs", "put last none").await;
    cluster.assert_replicas_converge("pairs").await;
    wait::until("one leader answers all commands", async || {
        let leader = cluster.leader("pairs").await;
        let commands = (0..COMMANDS).map(|sequence| SubmitStreamRequest {
            group: "test/pairs".to_owned(),
            sequence,
            command: format!("put last {sequence}").into_bytes().into(),
            ..Default::default()
        });
        let mut client = CommandsClient::new(cluster.channel(leader).await);
        let mut answers =
            client.submit_stream(tokio_stream::iter(commands)).await.expect("a stream").into_inner();
        let mut before = None;
        for sequence in 0..COMMANDS {
            let answer = answers.message().await.expect("no failure").expect("a response to each command");
            assert_eq!(answer.sequence, sequence);
            let applied = match answer.result.expect("a result") {
                StreamResult::Applied(applied) => applied,
                StreamResult::Failure(failure) => {
                    // Only an election may interrupt the stream.
                    let reasons = [reason::NOT_LEADER, reason::OUTCOME_UNKNOWN];
                    assert!(reasons.contains(&failure.reason.as_str()), "{failure:?}");
                    return Err(failure.message);
                }
            };
            let position = applied.position.expect("a position");
            let order = (position.index, position.ordinal);
            assert!(before < Some(order), "{before:?} came before {order:?}");
            before = Some(order);
        }
        assert!(answers.message().await.expect("the stream ends cleanly").is_none());
        Ok(())
    })
    .await;
    assert_eq!(cluster.query_reply("pairs", "get last").await, (COMMANDS - 1).to_string());
}

async fn a_group_is_described_with_every_replica(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    cluster.assert_replicas_converge("count").await;
    let replicas = wait::until("all replicas follow one leader", async || {
        let mut replicas = Vec::new();
        for node in [1, 2, 3] {
            replicas.push(cluster.replica(node, "count").await?);
        }
        let leader = replicas[0].leader_node;
        let has_one_leader = leader != 0 && replicas.iter().all(|replica| replica.leader_node == leader);
        if has_one_leader { Ok(replicas) } else { Err(format!("{replicas:?}")) }
    })
    .await;
    let mut replica_ids = Vec::new();
    for (node, replica) in (1..).zip(replicas) {
        assert_eq!(replica.node, node);
        assert!(
            replica.term > 0 && replica.committed >= replica.applied && replica.applied > 0,
            "{replica:?}"
        );
        assert_eq!(replica.group_name, "test/count");
        replica_ids.push(replica.replica);
    }
    replica_ids.dedup();
    assert_eq!(replica_ids.len(), 3, "each replica has its own ID");
}

async fn deleted_group_is_removed_and_name_is_reusable(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 5").await;
    let mut client = GroupsClient::new(cluster.channel(2).await);
    let deleted = client
        .delete(DeleteGroupRequest { name: "test/count".to_owned(), purge: true })
        .await
        .expect("deleted");
    let group_id = deleted.into_inner().id;
    for node in [1, 2, 3] {
        let not_found = wait::until("the group is gone", || async {
            match cluster.submit_to(node, "count", "add 1").await {
                Err(status) if reason_of(&status) == reason::GROUP_NOT_FOUND => Ok(status),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
        assert_eq!(not_found.code(), tonic::Code::NotFound);
        wait::until("its replica is gone", || async {
            let status = cluster.status(node).await?;
            let remaining = status.replicas.iter().find(|replica| replica.group == group_id);
            remaining.map_or(Ok(()), |replica| Err(format!("{replica:?}")))
        })
        .await;
    }
    cluster.create("count", "counter").await;
    assert_eq!(
        cluster.query_reply("count", "get").await,
        "0",
        "the new group does not inherit the old state"
    );
    let groups = client.list(ListGroupsRequest::default()).await.expect("listed").into_inner().groups;
    assert!(groups.iter().all(|group| group.id != group_id), "{groups:?}");
}
