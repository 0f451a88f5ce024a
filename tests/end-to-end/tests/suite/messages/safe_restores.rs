//! Tests that a restore keeps a hold or warns about it, and that the manual's steps prevent repeated calls.

use super::{
    backups::archive,
    cluster, create_bank,
    outbox::{expect_backlog, outbox_when},
    submit,
};
use crate::api::retained_events::{handle, json, run};
use quorate_client::{CallOutcome, ClientConfig};
use quorate_end_to_end::{Cluster, component, precompile, skip_if_unbuildable, wait};
use serde_json::json;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacement_keeps_the_hold() {
    let cluster = cluster(1).await;
    let archive = archive(&cluster, "archive");
    for options in ["", "--ordered --split-at m"] {
        create_bank(&cluster, "from", options);
        submit(&cluster, "from", "open z 10").await;
        submit(&cluster, "from", "transfer z endpoint:pay a 1").await;
        json(&cluster, &format!("backup create {archive} --tenant test"));
        json(&cluster, "group outbox test/from --hold");
        for scope in ["test/from", "--tenant test"] {
            let report = json(&cluster, &format!("backup restore {archive} {scope} --replace"));
            let outbox =
                outbox_when(&cluster, "all ranges respond", |outbox| outbox["missing"] == json!([])).await;
            assert_eq!(outbox["held_ranges"], outbox["ranges"]);
            assert!(report.to_string().contains("outbox test/from --release"), "{report}");
        }
        json(&cluster, "group outbox test/from --release");
        json(&cluster, &format!("backup restore {archive} test/from --replace"));
        expect_backlog(&cluster, 1, "no_gateway").await;
        json(&cluster, "group delete test/from");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_reports_no_hold_that_was_released_after_a_merge() {
    let cluster = cluster(1).await;
    let archive = archive(&cluster, "archive");
    cluster.upload("probe-rust").await;
    json(&cluster, "group create test/from --plugin test/probe-rust@1 --ordered --split-at m --fixed");
    // The emptied range is restored only if it retains events.
    json(&cluster, "group keep-events test/from --for 1h");
    for name in ["a", "z"] {
        json(&cluster, &format!("call test/from add name={name} amount=1"));
    }
    for line in ["outbox test/from --hold", "merge test/from --at m", "outbox test/from --release"] {
        json(&cluster, &format!("group {line}"));
    }
    json(&cluster, &format!("backup create {archive} --tenant test"));
    let report = json(&cluster, &format!("backup restore {archive} --tenant test --replace"));
    assert!(!report.to_string().contains("is held"), "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacement_of_an_unavailable_sender_warns_about_its_hold() {
    let mut cluster = cluster(3).await;
    let archive = archive(&cluster, "archive");
    create_bank(&cluster, "from", "--nodes 3");
    json(&cluster, &format!("backup create {archive} test/from"));
    json(&cluster, "group outbox test/from --hold");
    cluster.node_mut(3).terminate();
    let report = json(&cluster, &format!("backup restore {archive} test/from --replace --nodes 1"));
    assert!(report.to_string().contains("test/from --hold"), "{report}");
    let outbox = outbox_when(&cluster, "the group responds", |outbox| outbox["missing"] == json!([])).await;
    assert_eq!(outbox["held"], false);
}

/// Acts as the gateway until the outbox is empty, and checks that its only call is the payout `id`.
async fn pay_only(cluster: &Cluster, id: u64) {
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let mut worker = cluster.client(config).expect("valid addresses").serve_endpoint("test/payments", 1);
    let call = timeout(wait::WAIT_TIMEOUT, worker.next()).await.expect("in time").expect("a call");
    assert!(call.request().command.ends_with(format!("\n{id}").as_bytes()), "{:?}", call.request());
    call.finish(CallOutcome::Reply("paid".into())).expect("it is short");
    outbox_when(cluster, "the outbox is empty", |outbox| outbox["backlogs"] == json!([])).await;
}

/// Follows the manual's steps for a saga whose pending message leads to a call without a key of its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn javascript_saga_pays_once_if_restored_without_a_gateway() {
    if skip_if_unbuildable("js") {
        return;
    }
    precompile(&component("js-relay"));
    let cluster = cluster(1).await;
    let archive = archive(&cluster, "archive");
    for (group, plugin) in [("orders", "js-relay"), ("from", "payouts")] {
        cluster.upload(plugin).await;
        cluster.create(group, plugin).await;
    }
    // The relay splits its command at spaces only.
    let order = async |id: u64| {
        let command = format!("a from pay\t{id}\t0 a tag");
        handle(&cluster, "orders").submit(command).await.expect("the command is applied");
    };
    json(&cluster, "group pause test/from");
    order(1).await;
    json(&cluster, &format!("backup create {archive} --tenant test"));
    json(&cluster, "group resume test/from");
    pay_only(&cluster, 1).await;

    let report = json(&cluster, &format!("backup restore {archive} --tenant test --replace"));
    assert!(report.to_string().contains("keep the gateways stopped"), "{report}");
    json(&cluster, "group resume test/from");
    json(&cluster, &expect_backlog(&cluster, 1, "no_gateway").await);
    order(2).await;
    pay_only(&cluster, 2).await;
    assert_eq!(run(&cluster, "query test/from payouts").stdout.trim(), "1 unknown\n2 paid");
}
