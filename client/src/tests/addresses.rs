//! Tests of node addresses, connecting, and the validation of CA certificates.

use super::support::{FakeNode, TEST_TIMEOUT, client, config, unreachable_address, wait_for};
use crate::{Client, ClientConfig, reason};
use std::sync::Arc;
use tonic::Code;

#[tokio::test]
async fn connect_uses_first_reachable_node() {
    let node = FakeNode::start().await;
    node.status.respond_with(|_| Ok(Default::default()));
    let addresses = [unreachable_address().await, node.address.clone()];
    let client = wait_for("connected", Client::connect_with(addresses, config())).await.expect("connected");
    client.node_status().await.expect("answered");
    assert_eq!(node.status.call_count(), 1);
}

#[tokio::test]
async fn connect_error_names_unreachable_address() {
    let address = unreachable_address().await;
    let error = wait_for("the connection fails", Client::connect([&address]))
        .await
        .expect_err("the address is unreachable");
    assert_eq!((error.code, error.reason.as_str()), (Code::Unavailable, reason::UNREACHABLE));
    assert!(error.message.contains(&address), "{error}");
    assert!(!error.cause.is_empty() && !error.cure.is_empty());
}

#[tokio::test]
async fn concurrent_callers_share_a_connection() {
    let node = FakeNode::start().await;
    let client = client([&node]);
    let connect = || client.connect_to(&node.address, TEST_TIMEOUT);
    let (first, second) = wait_for("connected", async { tokio::join!(connect(), connect()) }).await;
    assert!(Arc::ptr_eq(&first.expect("connected"), &second.expect("connected")));
}

#[tokio::test]
async fn missing_or_malformed_addresses_are_refused() {
    for addresses in [vec![], vec!["no address"], vec!["127.0.0.1:7400", "127.0.0.1"]] {
        let error = Client::lazy(&addresses, ClientConfig::default()).expect_err("refused");
        assert_eq!(error.reason, reason::INVALID_ARGUMENT, "{addresses:?}");
    }
}

#[tokio::test]
async fn duplicate_addresses_are_removed() {
    let client = Client::lazy(["a:1", "http://a:1", "b:1"], ClientConfig::default()).expect("addresses");
    assert_eq!(client.addresses(), ["a:1", "b:1"]);
}

#[tokio::test]
async fn pem_without_ca_certificate_is_refused() {
    let client = Client::lazy(["a:1"], ClientConfig::default()).expect("an address");
    for text in ["", "none", "-----BEGIN CERTIFICATE-----\nbm9uZQ==\n-----END CERTIFICATE-----\n"] {
        let error = client.replace_authorities(text.as_bytes()).expect_err("no CA certificate");
        assert_eq!(error.reason, reason::INVALID_ARGUMENT, "{text}");
    }
}
