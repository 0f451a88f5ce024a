//! Tests of node addresses, connecting, and the validation of CA certificates.

use super::support::{FakeNode, GUARD, client, config, nobody, soon};
use crate::{Client, ClientConfig, reason};
use std::sync::Arc;
use tonic::Code;

#[tokio::test]
async fn connecting_takes_the_first_node_that_is_there() {
    let node = FakeNode::start().await;
    node.status.answers(|_| Ok(Default::default()));
    let addresses = [nobody().await, node.address.clone()];
    let client = soon("connected", Client::connect_with(addresses, config())).await.expect("connected");
    client.node_status().await.expect("answered");
    assert_eq!(node.status.calls(), 1);
}

#[tokio::test]
async fn connecting_to_nobody_says_where_nobody_was() {
    let address = nobody().await;
    let error = soon("the connection fails", Client::connect([&address])).await.expect_err("the address is unreachable");
    assert_eq!((error.code, error.reason.as_str()), (Code::Unavailable, reason::UNREACHABLE));
    assert!(error.message.contains(&address), "{error}");
    assert!(!error.cause.is_empty() && !error.cure.is_empty());
}

#[tokio::test]
async fn callers_at_once_share_a_connection() {
    let node = FakeNode::start().await;
    let client = client([&node]);
    let connect = || client.connect_to(&node.address, GUARD);
    let (one, other) = soon("connected", async { tokio::join!(connect(), connect()) }).await;
    assert!(Arc::ptr_eq(&one.expect("connected"), &other.expect("connected")));
}

#[tokio::test]
async fn no_address_and_no_real_address_are_refused() {
    for addresses in [vec![], vec!["no address"], vec!["127.0.0.1:7400", "127.0.0.1"]] {
        let error = Client::lazy(&addresses, ClientConfig::default()).expect_err("refused");
        assert_eq!(error.reason, reason::INVALID_ARGUMENT, "{addresses:?}");
    }
}

#[tokio::test]
async fn the_same_address_twice_is_one() {
    let client = Client::lazy(["a:1", "http://a:1", "b:1"], ClientConfig::default()).expect("addresses");
    assert_eq!(client.addresses(), ["a:1", "b:1"]);
}

#[tokio::test]
async fn a_text_without_an_authority_is_refused() {
    let client = Client::lazy(["a:1"], ClientConfig::default()).expect("an address");
    for text in ["", "none", "-----BEGIN CERTIFICATE-----\nbm9uZQ==\n-----END CERTIFICATE-----\n"] {
        let error = client.replace_authorities(text.as_bytes()).expect_err("no CA certificate");
        assert_eq!(error.reason, reason::INVALID_ARGUMENT, "{text}");
    }
}
