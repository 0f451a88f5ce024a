//! Tests that a typed plugin builds its indexes after an upgrade.

use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_end_to_end::{Cluster, wait};
use quorate_guests::typed_store;
use serde_json::{Value, json};

/// Enough rows for more than 20 steps of the build.
const ROWS: i64 = 2_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn index_build_finishes_without_commands() {
    let cluster = Cluster::start().await;
    cluster.upload("probe-rust").await;
    cluster.upload_bytes(1, "test/editor@1", &typed_store::editor()).await.expect("uploaded");
    cluster.create("orders", "editor").await;
    let client = Client::lazy(cluster.addresses(), ClientConfig::default()).expect("addresses");
    let written = wait::until("the rows are written", || async {
        let command = typed_store::fill_orders(b"r", 0..ROWS);
        client.submit("test/orders", command).await.map_err(|error| error.to_string())
    })
    .await;
    assert!(matches!(written.outcome, Outcome::Reply(_)), "{written:?}");

    let upgraded =
        cluster.quorate(&["group", "upgrade", "test/orders", "test/probe-rust@1", "--timeout", "60s"]);
    assert_eq!(upgraded.code, 0, "{upgraded:?}");
    let last = ROWS - 1;
    let lookup = json!({"method": "orderByCode", "args": {"route": "r", "code": format!("c{last}")}});
    let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).expect("JSON");
    let order = wait::until("the index is built", || async {
        let queried = client.query("test/orders", lookup.to_string(), Consistency::Linearizable).await;
        match queried.map_err(|error| error.to_string())?.outcome {
            Outcome::Reply(order) => Ok(parse(&order)),
            Outcome::Rejection(rejection) if parse(&rejection)["code"] == "INDEX_BUILDING" => {
                Err("it is being built".to_owned())
            }
            other => panic!("{other:?}"),
        }
    })
    .await;
    assert_eq!(order["total"], last.to_string());
    cluster.assert_replicas_converge("orders").await;
}
