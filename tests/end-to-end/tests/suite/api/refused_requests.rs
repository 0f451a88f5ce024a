//! Tests of invalid requests and the reasons with which they are refused.

use quorate_end_to_end::{Cluster, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{Consistency, CreateGroupRequest, DeleteGroupRequest, GroupLimits, groups_client::GroupsClient},
};
use tonic::Code;

#[tokio::test]
async fn scenarios_without_faults() {
    let cluster = Cluster::start().await;
    cluster.run(unknown_duplicate_and_invalid_names_get_specific_error_codes).await;
    cluster.run(command_size_limit_is_exact).await;
    cluster.run(follower_refuses_command_and_returns_leader_address).await;
}

async fn unknown_duplicate_and_invalid_names_get_specific_error_codes(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;

    let unknown = cluster.submit_to(1, "nothing", "add 1").await.expect_err("no such group");
    assert_eq!((reason_of(&unknown).as_str(), unknown.code()), (reason::GROUP_NOT_FOUND, Code::NotFound));
    let unknown = cluster.query_at(2, "nothing", "get", Consistency::Local).await.expect_err("no such group");
    assert_eq!(reason_of(&unknown), reason::GROUP_NOT_FOUND);

    let mut client = GroupsClient::new(cluster.channel(1).await);
    let create = |name: &str, plugin: &str, nodes: Vec<u64>| CreateGroupRequest {
        name: name.to_owned(),
        plugin: plugin.to_owned(),
        nodes,
        ..Default::default()
    };
    let cases = [
        (create("test/other", "test/nothing@1", vec![]), reason::PLUGIN_NOT_FOUND),
        (create("test/other", "test/counter@2", vec![]), reason::PLUGIN_NOT_FOUND),
        (create("test/other", "test/counter@1", vec![1, 2, 77]), reason::NODE_NOT_FOUND),
        (create("test/count", "test/counter@1", vec![1]), reason::NAME_TAKEN),
        (create("no tenant", "test/counter@1", vec![]), reason::INVALID_NAME),
        (create("test/other", "counter", vec![]), reason::INVALID_NAME),
    ];
    for (request, expected) in cases {
        let description = format!("{request:?}");
        let refused = client.create(request).await.expect_err(&description);
        assert_eq!(reason_of(&refused), expected, "{description}: {refused:?}");
    }
    let refused = client
        .delete(DeleteGroupRequest { name: "test/nothing".to_owned(), purge: false })
        .await
        .expect_err("no such group");
    assert_eq!(reason_of(&refused), reason::GROUP_NOT_FOUND);
    assert_eq!(
        cluster.submit_reply("count", "add 1").await,
        "1",
        "the refused requests did not change the group"
    );
}

/// The highest allowed value of a group's `command_bytes_max`.
const MAX_COMMAND_BYTES: u64 = 16 << 20;

async fn command_size_limit_is_exact(cluster: &Cluster) {
    cluster.upload("kv").await;
    let limits = GroupLimits { command_bytes_max: Some(100), ..Default::default() };
    cluster.create_with("pairs", "kv", limits).await;
    let command = |bytes: usize| format!("put key {}", "x".repeat(bytes - "put key ".len()));
    assert_eq!(cluster.submit_reply("pairs", &command(100)).await, "ok");
    let leader = cluster.leader("pairs").await;
    let refused = cluster.submit_to(leader, "pairs", &command(101)).await.expect_err("too large");
    assert_eq!(reason_of(&refused), reason::COMMAND_TOO_LARGE, "{refused:?}");

    let limits = GroupLimits { command_bytes_max: Some(MAX_COMMAND_BYTES), ..Default::default() };
    cluster.create_with("large", "kv", limits).await;
    let leader = cluster.leader("large").await;
    let mut largest = "x".repeat(usize::try_from(MAX_COMMAND_BYTES).expect("fits in usize"));
    wait::until("the plugin answers", || async {
        let leader = cluster.leader("large").await;
        cluster.submit_to(leader, "large", &largest).await.map_err(|status| status.to_string())
    })
    .await;
    largest.push('x');
    let refused = cluster.submit_to(leader, "large", &largest).await.expect_err("too large");
    assert_eq!(reason_of(&refused), reason::COMMAND_TOO_LARGE, "{refused:?}");
}

async fn follower_refuses_command_and_returns_leader_address(cluster: &Cluster) {
    use quorate_proto::reason::metadata;
    use tonic_types::StatusExt;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    cluster.assert_replicas_converge("count").await;
    wait::until("a follower returns the leader's address", || async {
        let leader = cluster.leader("count").await;
        let follower = if leader == 1 { 2 } else { 1 };
        let Err(refused) = cluster.submit_to(follower, "count", "add 1").await else {
            return Err(format!("node {follower} has become the leader"));
        };
        assert_eq!(reason_of(&refused), reason::NOT_LEADER, "{refused:?}");
        let info = refused.get_details_error_info().expect("an ErrorInfo");
        let leader_address = info.metadata.get(metadata::LEADER_ADDRESS).map(String::as_str);
        if leader_address == Some(cluster.node(leader).address()) {
            Ok(())
        } else {
            Err(format!("{refused:?}"))
        }
    })
    .await;
}
