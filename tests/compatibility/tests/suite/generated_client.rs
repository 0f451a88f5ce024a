//! The Rust client that 0.4.0 generated. The other languages test their copies in their own suites.

#[path = "../../released/probe_0_4.rs"]
mod released;

use quorate_client::ClientConfig;
use quorate_end_to_end::{Cluster, Settings, wait::WAIT_TIMEOUT};
use released::{AddArgs, Probe, ProbeRejection, Values};

#[tokio::test]
async fn a_client_that_0_4_generated_works_and_sends_the_same_bytes() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("probe-rust").await;
    cluster.create_on("probe", "probe-rust", &[1]).await;
    let client = cluster.client(ClientConfig::default()).unwrap().with_deadline(WAIT_TIMEOUT);
    let probe = Probe::new(client.group("test/probe"));

    let values = Values { float: Some(3.0), ..Values::default() };
    assert_eq!(probe.echo(&values).idempotency_key("k").await.unwrap(), values);
    let request = r#"{"method":"echo","args":{"float":3}}"#;
    assert!(probe.group().for_key("").submit_with_key("k", request).await.unwrap().repeated);
    let error = probe.add(&AddArgs { name: "a".into(), amount: -1 }).await.unwrap_err();
    assert!(matches!(error.rejection(), Some(ProbeRejection::Negative(_))), "{error}");
}
