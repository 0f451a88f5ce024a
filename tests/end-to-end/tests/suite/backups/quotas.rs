//! Tests of restores and undeletions under a tenant's quotas.

use super::Fixture;
use quorate_client::{ClientConfig, reason};
use quorate_end_to_end::{Settings, wait};

const GROUP_BYTES: u64 = 25_000;

/// Starts a tenant that has room for one filled group.
async fn tenant() -> Fixture {
    let fixture = Fixture::start(1).await.with_groups().await;
    fixture.ok("tenant create test");
    fixture.ok("tenant quota test --stored-bytes 30000");
    fixture
}

async fn await_usage(fixture: &Fixture) {
    await_stored_bytes(fixture, GROUP_BYTES).await;
}

async fn await_stored_bytes(fixture: &Fixture, bytes_min: u64) {
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    wait::until("the usage is reported", async || {
        let bytes = client.list_tenants(None).await.map_err(|error| error.to_string())?[0].stored_bytes;
        (bytes >= Some(bytes_min)).then_some(()).ok_or(format!("{bytes:?}"))
    })
    .await;
}

/// Returns the first command that a message suggests.
fn suggested(message: &str) -> String {
    message.split('`').nth(1).expect("a remedy").trim_start_matches("quorate ").to_owned()
}

fn fill(fixture: &Fixture, group: &str) {
    put_large_value(fixture, group, "large");
}

fn put_large_value(fixture: &Fixture, group: &str, key: &str) {
    let value: String = (0..GROUP_BYTES).map(|_| 'x').collect();
    fixture.ok(&format!("submit test/{group} 'put {key} {value}'"));
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_is_replaced_only_if_all_groups_fit() {
    let fixture = tenant().await;
    fill(&fixture, "pairs");
    fixture.ok("backup create ARCHIVE --tenant test");
    await_usage(&fixture).await;
    let refusal = |restore: &str| {
        let error = fixture.fails(restore, reason::QUOTA_EXCEEDED);
        assert_eq!(fixture.json("group describe test/count")["id"], 2, "{error}");
        suggested(&error)
    };
    let restore = "backup restore ARCHIVE --tenant test --replace";
    fixture.ok("tenant quota test --update --groups 1 --limit timers_max=5");
    assert_eq!(refusal(restore), "tenant quota test --update --groups 2");
    fixture.ok("tenant quota test --update --groups 2");
    assert_eq!(refusal(restore), "--limit timers_max=5");
    let restore = format!("{restore} --limit timers_max=5");
    fixture.ok(&refusal(&restore));
    fixture.ok(&restore);
}

#[tokio::test(flavor = "multi_thread")]
async fn undelete_is_refused_only_if_the_quota_has_no_room() {
    let fixture = tenant().await;
    // These are purged first, which takes a minute.
    for number in 0..15 {
        fixture.ok(&format!("group create test/old-{number} --plugin test/kv@1"));
        fixture.ok(&format!("group delete test/old-{number}"));
    }
    fill(&fixture, "pairs");
    fixture.ok("group delete test/pairs");
    fixture.cluster.create("other", "kv").await;
    fill(&fixture, "other");
    fixture.fails("group undelete test/pairs", reason::QUOTA_EXCEEDED);
    fixture.ok("group delete test/other");
    fixture.ok("group undelete test/pairs");
    fixture.fails("group undelete test/other", reason::QUOTA_EXCEEDED);
    fixture.ok("tenant quota test --stored-bytes 60000");
    fixture.ok("group undelete test/other");

    // The tenant is already a little above its quota when it deletes both groups.
    fixture.ok("tenant quota test --stored-bytes 50000");
    for command in ["delete test/pairs", "delete test/other", "undelete test/pairs", "undelete test/other"] {
        fixture.ok(&format!("group {command}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_fork_names_a_quota_that_suffices() {
    for is_sharded in [false, true] {
        let fixture = tenant().await;
        fill(&fixture, "pairs");
        if is_sharded {
            fixture.ok("group shard test/pairs");
        }
        await_usage(&fixture).await;
        let fork = "group fork test/pairs test/copy";
        fixture.ok(&suggested(&fixture.fails(fork, reason::QUOTA_EXCEEDED)));
        fixture.ok(fork);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn early_purge_is_announced_and_audited() {
    let (lower, delete) = ("tenant quota test --stored-bytes 20000", "group delete test/pairs");
    for [first, second] in [[lower, delete], [delete, lower]] {
        let fixture = tenant().await;
        fill(&fixture, "pairs");
        await_usage(&fixture).await;
        let warned =
            [first, second].map(|line| fixture.run(line).stderr.contains("can be purged within seconds"));
        assert_eq!(warned, [false, true], "{second}");
        wait::until("the tenant's audit log has the purge", async || {
            let log = fixture.ok("audit list --tenant test");
            if log.contains("purged") { Ok(()) } else { Err(log) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resuming_a_group_names_its_paused_tenant() {
    let fixture = tenant().await;
    fixture.ok("tenant pause test");
    assert_eq!(suggested(&fixture.run("group resume test/pairs").stderr), "tenant resume test");
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_makes_room_for_a_restore_at_once() {
    let fixture = tenant().await;
    fill(&fixture, "pairs");
    fixture.ok("backup create ARCHIVE --tenant test");
    await_usage(&fixture).await;
    fixture.ok("group delete test/pairs --purge");
    fixture.ok("backup restore ARCHIVE test/pairs");
}

/// Starts a tenant whose group `pairs` has lost its quorum. Returns a node that still has a replica of it.
async fn tenant_with_lost_group(values: u64) -> (Fixture, u64) {
    // A new leader of the catalog would not know the group's size.
    let configuration = "[timeouts]\nelection_ms = 10000\n".to_owned();
    let mut fixture = Fixture::start_with(Settings { nodes: 3, configuration, ..Settings::default() }).await;
    let survivor = fixture.cluster.catalog_leader().await;
    let lost = survivor % 3 + 1;
    fixture.cluster.upload("kv").await;
    fixture.cluster.create_on("pairs", "kv", &[lost, survivor]).await;
    fixture.cluster.transfer_leadership("pairs", lost).await;
    fixture.ok("tenant create test");
    fixture.ok(&format!("tenant quota test --stored-bytes {}", values * 30_000));
    fill(&fixture, "pairs");
    (1..values).for_each(|index| put_large_value(&fixture, "pairs", &format!("key{index}")));
    fixture.ok("backup create ARCHIVE --tenant test");
    await_stored_bytes(&fixture, values * GROUP_BYTES).await;
    fixture.cluster.node_mut(lost).kill();
    wait::until("the tenant has a group without a leader", async || {
        let tenant = fixture.ok("tenant describe test");
        if tenant.contains("iB in groups without a leader") { Ok(()) } else { Err(tenant) }
    })
    .await;
    let client = fixture.cluster.client(ClientConfig::default()).expect("a client");
    wait::until("the node is known to be down", async || {
        let nodes = client.list_nodes().await.map_err(|error| error.to_string())?.nodes;
        if nodes.iter().all(|node| node.reachable) { Err(format!("{nodes:?}")) } else { Ok(()) }
    })
    .await;
    (fixture, survivor)
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_group_counts_but_does_not_prevent_its_replacement() {
    let (fixture, survivor) = tenant_with_lost_group(1).await;
    let report = fixture.json(&format!("backup restore ARCHIVE --tenant test --replace --nodes {survivor}"));
    assert!(report.to_string().contains("whose nodes are down: test/pairs~1;"), "{report}");
    assert_eq!(fixture.ok("query test/pairs 'get large'").len() as u64, GROUP_BYTES);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_group_does_not_prevent_its_restore_under_another_name() {
    let (fixture, survivor) = tenant_with_lost_group(1).await;
    let report =
        fixture.json(&format!("backup restore ARCHIVE test/pairs --as test/copy --nodes {survivor}"));
    assert!(report.to_string().contains("whose nodes are down: test/pairs;"), "{report}");
    fixture.ok(&suggested(report.to_string().split("nodes are down").nth(1).expect("a warning")));
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_group_beyond_the_reserve_does_not_prevent_a_new_one() {
    let (fixture, survivor) = tenant_with_lost_group(45).await;
    fixture.ok("tenant quota test --stored-bytes 30000");
    fixture.ok(&format!("group create test/new --plugin test/kv@1 --nodes {survivor}"));
}
