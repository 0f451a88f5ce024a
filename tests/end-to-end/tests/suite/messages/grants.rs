//! Tests of messages between tenants, and of `quorate tenant allow`.

use super::{backups::archive, cluster, create_bank, expect_account, submit};
use crate::api::retained_events::{assert_fails, json, run};
use quorate_end_to_end::{Cluster, wait};
use quorate_proto::reason;
use serde_json::json;

const GRANT: &str = "--from test/east --to other/*";

/// Waits until the backlogs of `test/east` are exactly these destinations, in name order, with these obstacles.
async fn expect_obstacles(cluster: &Cluster, expected: &[(&str, &str)]) {
    wait::until(&format!("the obstacles are {expected:?}"), async || {
        let outbox = json(cluster, "group outbox test/east");
        let backlogs = outbox["backlogs"].as_array().expect("a list").iter();
        let mut found: Vec<_> = backlogs
            .map(|backlog| [&backlog["destination"], &backlog["obstacle"]["kind"]])
            .map(|[name, kind]| (name.as_str().unwrap_or_default(), kind.as_str().unwrap_or_default()))
            .collect();
        found.sort_unstable();
        if found == expected { Ok(()) } else { Err(outbox.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_cross_tenants_only_while_the_receiver_allows_them() {
    let cluster = cluster(1).await;
    let [as_sender, as_receiver] = ["test", "other"].map(|tenant| {
        let file = cluster.directory().join(format!("{tenant}.token")).display().to_string();
        json(&cluster, &format!("tenant create {tenant}"));
        json(&cluster, &format!("token create ada --tenant {tenant} --role admin --out {file}"));
        format!("--token-file {file}")
    });
    for group in ["east", "west"] {
        create_bank(&cluster, group, "");
        submit(&cluster, group, "open a 100").await;
    }
    json(&cluster, "tenant share test");
    json(&cluster, "group create other/west --plugin test/bank@1 --ordered --split-at m");
    assert_eq!(
        cluster.quorate(&["submit", "other/west", "--key", "a", "open a 0", "--timeout", "1min"]).code,
        0
    );
    let received = || run(&cluster, "query other/west --key a a").stdout.trim().to_owned();

    // The hold makes both spellings of `test/west` pending at once. Neither needs a grant.
    json(&cluster, "group outbox test/east --hold");
    for destination in ["test/west", "west", "test/west", "other/west", "other/none", "none/west"] {
        submit(&cluster, "east", &format!("transfer a {destination} a 1")).await;
    }
    json(&cluster, "group outbox test/east --release");
    expect_account(&cluster, "west", "a", "103 0 0").await;
    let refused = ["none/west", "other/none", "other/west"].map(|destination| (destination, "not_allowed"));
    expect_obstacles(&cluster, &refused).await;

    assert_fails(&run(&cluster, &format!("tenant allow {GRANT} {as_sender}")), reason::PERMISSION_DENIED);
    assert_fails(&run(&cluster, "tenant allow --from test/east --to test/*"), reason::INVALID_ARGUMENT);
    let grant = json(&cluster, &format!("tenant allow {GRANT} {as_receiver}"));
    assert_eq!(grant, json!({ "from": "test/east", "to": "other/*" }));
    assert_eq!(json(&cluster, &format!("tenant grants {as_receiver}"))["grants"], json!([grant]));
    assert_eq!(json(&cluster, &format!("tenant grants {as_sender}"))["grants"], json!([]));
    expect_obstacles(&cluster, &[("none/west", "not_allowed"), ("other/none", "no_such_group")]).await;
    assert_eq!(received(), "1 0 0");

    assert_fails(&run(&cluster, "tenant disallow --from test/east --to other/west"), "there is no grant");
    assert_eq!(json(&cluster, &format!("tenant disallow {GRANT} {as_receiver}"))["remaining"], json!([]));
    submit(&cluster, "east", "transfer a other/west a 10").await;
    expect_obstacles(&cluster, &refused).await;

    // The sending tenant is restored alone, with its pending messages.
    let archive = archive(&cluster, "archive");
    json(&cluster, &format!("backup create {archive} --tenant test"));
    let report = json(&cluster, &format!("backup restore {archive} --tenant test --replace")).to_string();
    assert!(!report.contains("other/") && report.contains("outside the consistent cut"), "{report}");
    json(&cluster, &format!("tenant allow {GRANT}"));
    expect_account(&cluster, "east", "a", "84 2 0").await;
    assert_eq!(received(), "11 0 0");

    json(&cluster, "tenant delete other --yes");
    assert_eq!(json(&cluster, "tenant grants")["grants"], json!([]));
}
