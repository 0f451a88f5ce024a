//! Tests of `quorate group outbox`, and of the metrics of messages.

use super::{cluster, create_bank, expect_account, submit};
use crate::api::retained_events::{assert_fails, json, run};
use quorate_client::{ClientConfig, DropMessagesRequest};
use quorate_end_to_end::{Cluster, plain_http::send_request, wait};
use quorate_proto::reason;
use serde_json::{Value, json};

/// Waits until the outbox of `test/from` satisfies `condition`, and returns it.
pub(super) async fn outbox_when(cluster: &Cluster, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, async || {
        let outbox = json(cluster, "group outbox test/from");
        if condition(&outbox) { Ok(outbox) } else { Err(outbox.to_string()) }
    })
    .await
}

/// Waits until the oldest backlog has this length and obstacle. Returns the last command of its remedy, if any.
pub(super) async fn expect_backlog(cluster: &Cluster, messages: u64, obstacle: &str) -> String {
    let outbox = outbox_when(cluster, &format!("{messages} messages wait: {obstacle}"), |outbox| {
        let backlog = &outbox["backlogs"][0];
        backlog["messages"] == messages && backlog["obstacle"]["kind"] == obstacle
    })
    .await;
    let remedy = outbox["backlogs"][0]["obstacle"]["remedy"].as_str().expect("a remedy");
    wait::until("the text shows the remedy", async || {
        let printed = run(cluster, "group outbox test/from").stdout;
        if printed.contains(remedy) { Ok(()) } else { Err(printed) }
    })
    .await;
    remedy.rsplit('`').find_map(|part| part.strip_prefix("quorate ")).unwrap_or_default().to_owned()
}

async fn expect_metric(cluster: &Cluster, sample: &str) {
    wait::until(sample, async || {
        let page = send_request(cluster.node(1).address(), "GET /metrics", "", b"").await.body;
        if page.lines().any(|line| line == sample) { Ok(()) } else { Err(page) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backlog_shows_each_obstacle_until_its_remedy_is_applied() {
    let cluster = cluster(1).await;
    for group in ["from", "to"] {
        create_bank(&cluster, group, "");
        submit(&cluster, group, "open a 10").await;
    }
    json(&cluster, "group outbox test/from --hold");
    submit(&cluster, "from", "transfer a to a 3").await;
    expect_metric(&cluster, "quorate_outbox_messages 1").await;
    expect_metric(&cluster, r#"quorate_group_outbox_messages{tenant="test",group="test/from"} 1"#).await;
    json(&cluster, "group pause test/to");
    json(&cluster, "group pause test/from");
    for obstacle in ["held", "sender_paused", "paused"] {
        json(&cluster, &expect_backlog(&cluster, 1, obstacle).await);
    }
    expect_account(&cluster, "to", "a", "13 0 0").await;
    expect_account(&cluster, "from", "a", "7 0 0").await;

    submit(&cluster, "from", "transfer a nowhere a 2").await;
    json(&cluster, &expect_backlog(&cluster, 1, "no_such_group").await);
    expect_account(&cluster, "from", "a", "5 0 2").await;
    expect_metric(&cluster, "quorate_outbox_messages 0").await;
    expect_metric(&cluster, r#"quorate_message_outcomes_total{outcome="reply"} 1"#).await;
    expect_metric(&cluster, r#"quorate_message_outcomes_total{outcome="unknown"} 1"#).await;
    assert_eq!(run(&cluster, "group outbox test/from").stdout.trim(), "test/from has no pending messages");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_and_drop_reach_every_key_while_ranges_split_and_merge() {
    let cluster = cluster(3).await;
    create_bank(&cluster, "from", "--ordered --fixed --split-at h");
    let accounts = ["a", "k", "z"];
    for account in accounts {
        submit(&cluster, "from", &format!("open {account} 10")).await;
        submit(&cluster, "from", &format!("transfer {account} nowhere a 1")).await;
    }
    expect_backlog(&cluster, 3, "no_such_group").await;

    json(&cluster, "group split test/from --at p --no-wait");
    json(&cluster, "group outbox test/from --hold");
    let outbox = outbox_when(&cluster, "the split ends", |outbox| {
        outbox["resharding"] == false && outbox["ranges"] == 3
    })
    .await;
    assert_eq!(outbox["held_ranges"], 3);
    submit(&cluster, "from", "transfer z from a 4").await;

    json(&cluster, "group merge test/from --at h --no-wait");
    json(&cluster, "group outbox test/from --drop nowhere --accept-loss");
    for (account, expected) in accounts.into_iter().zip(["9 0 1", "9 0 1", "5 4 1"]) {
        expect_account(&cluster, "from", account, expected).await;
    }
    json(&cluster, &expect_backlog(&cluster, 1, "held").await);
    expect_account(&cluster, "from", "a", "13 0 1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_range_is_reported_and_fails_a_change() {
    let mut cluster = cluster(3).await;
    create_bank(&cluster, "from", "--nodes 3");
    cluster.node_mut(3).kill();
    wait::until("a hold is incomplete", async || {
        let output = cluster.quorate(&["group", "outbox", "test/from", "--hold", "--timeout", "3s"]);
        assert_ne!(output.code, 0, "{output:?}");
        if output.stderr.contains(reason::OUTBOX_CHANGE_INCOMPLETE) { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    let printed = run(&cluster, "group outbox test/from").stdout;
    assert!(printed.starts_with("warning: test/from did not respond"), "{printed}");

    cluster.node_mut(3).start();
    json(&cluster, "group outbox test/from --hold");
    let outbox = outbox_when(&cluster, "the group responds", |outbox| outbox["missing"] == json!([])).await;
    assert_eq!(outbox["held"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_and_unconfirmed_requests_are_refused() {
    let cluster = cluster(1).await;
    create_bank(&cluster, "from", "--ordered");
    let outbox = |arguments: &str| run(&cluster, &format!("group outbox {arguments}"));
    for options in ["--drop to", "--accept-loss", "--hold --release", "--release --drop to --accept-loss"] {
        assert_eq!(outbox(&format!("test/from {options}")).code, 2, "{options}");
    }
    assert_fails(&outbox("test/from --drop test/to/1 --accept-loss"), reason::INVALID_ARGUMENT);
    assert_fails(&outbox("test/from:1 --hold"), reason::INVALID_ARGUMENT);
    assert_fails(&outbox("test/none"), reason::GROUP_NOT_FOUND);

    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let request =
        DropMessagesRequest { name: "test/from".into(), destination: "to".into(), accept_loss: false };
    let refused = cluster.client(config).expect("valid addresses").drop_messages(request).await;
    assert_eq!(refused.expect_err("it is not confirmed").reason, reason::INVALID_ARGUMENT);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drop_refuses_a_misspelled_destination_but_can_be_repeated() {
    let cluster = cluster(1).await;
    create_bank(&cluster, "from", "");
    for command in ["open a 10", "transfer a endpoint:pay a 1", "transfer a nowhere a 2"] {
        submit(&cluster, "from", command).await;
    }
    let drop_to = |to: &str| run(&cluster, &format!("group outbox test/from --drop {to} --accept-loss"));
    for (wrong, right) in [("pay", "endpoint:pay"), ("test/pay", "endpoint:pay")] {
        assert_fails(&drop_to(wrong), &format!("--drop {right} "));
    }
    create_bank(&cluster, "pay", "");
    assert_eq!(drop_to("pay").code, 0, "the group may have had messages");
    assert!(drop_to("endpoint:pay").stdout.starts_with("dropped 1 message from"));
    expect_account(&cluster, "from", "a", "7 2 1").await;
    let repeated = drop_to("endpoint:pay");
    let expected = "nothing matched: test/from had no pending messages to endpoint:pay\nmessages are still pending to nowhere";
    assert_eq!((repeated.code, repeated.stdout.trim()), (0, expected));
}
