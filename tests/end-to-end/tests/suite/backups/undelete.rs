//! Tests that deleted groups are retained and can be undeleted.

use super::Fixture;
use quorate_end_to_end::{requests::reason_of, wait};
use quorate_proto::v1::{WatchRequest, commands_client::CommandsClient};
use serde_json::json;

async fn wait_until_listed(fixture: &Fixture, expected: &[&str]) {
    wait::until(&format!("the groups are {expected:?}"), async || {
        let listed = fixture.json("group list --all");
        let names: Vec<_> =
            listed["groups"].as_array().expect("a list").iter().map(|group| &group["name"]).collect();
        if json!(names) == json!(expected) { Ok(()) } else { Err(format!("{names:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_group_can_be_undeleted_after_its_node_is_drained() {
    let fixture = Fixture::start(3).await;
    let cluster = &fixture.cluster;
    cluster.upload("counter").await;
    cluster.create_on("count", "counter", &[3]).await;
    fixture.ok("submit test/count 'add 7'");
    let request = WatchRequest { group: "test/count".to_owned(), ..WatchRequest::default() };
    let mut watch =
        CommandsClient::new(cluster.channel(3).await).watch(request).await.expect("a watch").into_inner();
    watch.message().await.expect("it starts");

    assert!(fixture.json("group delete test/count")["retained_until_ms"].is_u64());
    assert_eq!(reason_of(&watch.message().await.expect_err("the watch ends")), "GROUP_NOT_FOUND");
    fixture.fails("submit test/count 'add 1'", "GROUP_NOT_FOUND");
    fixture.fails("submit test/count~1 'add 1'", "PAUSED");
    assert_eq!(fixture.json("group list")["groups"], json!([]));

    // The catalog has no spare node, so only the group can move.
    fixture.run("node drain 3");
    assert_ne!(
        fixture.json("group describe test/count~1")["members"][0]["node"].as_u64().expect("a node"),
        3
    );
    assert_eq!(fixture.json("group undelete test/count")["id"], 1);
    assert_eq!(fixture.ok("submit test/count 'add 1'"), "8");
}

#[tokio::test(flavor = "multi_thread")]
async fn soft_deleted_group_is_purged_on_request_or_when_over_quota_or_expired() {
    let fixture = Fixture::start(1).await.with_groups().await;
    fixture.ok("group delete test/count");
    fixture.cluster.create("count", "counter").await;
    assert!(fixture.fails("group undelete test/count", "UNDELETE_REFUSED").contains("fork test/count~2"));
    fixture.ok("group delete test/count --purge");
    fixture.ok("group delete test/count~2");
    fixture.fails("group undelete test/count", "GROUP_NOT_FOUND");

    fixture.ok(&format!("submit test/pairs 'put large {}'", "x".repeat(5_000)));
    fixture.ok("group delete test/pairs");
    wait_until_listed(&fixture, &["test/pairs~1"]).await;
    fixture.ok("tenant create test");
    fixture.ok("tenant quota test --stored-bytes 1000");
    wait_until_listed(&fixture, &[]).await;

    fixture.fails("cluster delete-retention 31d", "INVALID_ARGUMENT");
    assert_eq!(fixture.json("cluster delete-retention 1ms"), json!({ "retention_ms": 1 }));
    fixture.cluster.create("count", "counter").await;
    assert!(fixture.json("group delete test/count")["retained_until_ms"].is_u64());
    wait_until_listed(&fixture, &[]).await;
}
