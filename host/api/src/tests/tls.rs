//! Tests of a node with TLS.

use super::{
    authorization::reason_of,
    test_server::{TestServer, serve_with},
};
use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::plain_http::send_request;
use quorate_proto::{
    reason,
    v1::{ListNodesRequest, nodes_client::NodesClient},
};
use quorate_tls::{CertificateAuthority, PlaintextPolicy, TlsSettings, node_name};
use quorate_types::NodeId;
use std::{fs, time::Duration};
use tempfile::TempDir;

/// The certificate files of node 1.
pub(crate) struct TestCertificates {
    pub(crate) settings: TlsSettings,
    /// The certificate of the CA that issued the node's certificate, in PEM format.
    ca_certificate: String,
    _directory: TempDir,
}

/// Creates a CA and the certificate files of node 1, with the given plaintext policy.
pub(crate) fn create_certificates(plain: PlaintextPolicy) -> TestCertificates {
    let directory = TempDir::new().expect("a temporary directory");
    let file = |name: &str| directory.path().join(name);
    let (authority, root) = CertificateAuthority::create("test").expect("the CA is created");
    let names = vec![node_name("test", NodeId(1)), "127.0.0.1".to_owned()];
    let node = authority.issue(names, Duration::from_secs(3600)).expect("a certificate");
    let settings = TlsSettings {
        cluster: "test".to_owned(),
        certificate: file("node.pem"),
        key: file("node.key"),
        authorities: file("authorities.pem"),
        plain,
        public: None,
    };
    fs::write(&settings.certificate, &node.certificate).expect("the file is written");
    fs::write(&settings.key, &node.key).expect("the file is written");
    fs::write(&settings.authorities, &root.certificate).expect("the file is written");
    TestCertificates { settings, ca_certificate: root.certificate, _directory: directory }
}

/// Starts a node with TLS and the given plaintext policy.
async fn serve_tls(plain: PlaintextPolicy) -> (TestServer, TestCertificates) {
    let certificates = create_certificates(plain);
    (serve_with(&[], |config| config.tls = Some(certificates.settings.clone())).await, certificates)
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_client_connects_only_with_trusted_ca() {
    let (server, certificates) = serve_tls(PlaintextPolicy::Everybody).await;
    let client = |pem: String| {
        let address = server.address.clone();
        async move {
            let config = ClientConfig { deadline: Duration::from_secs(5), ..ClientConfig::default() };
            Client::connect_with_tls([address], config, pem.as_bytes(), None).await
        }
    };
    let nodes = client(certificates.ca_certificate)
        .await
        .expect("the node's CA is trusted")
        .list_nodes()
        .await
        .expect("a list")
        .nodes;
    assert_eq!(nodes.len(), 1);
    let (_, other) = CertificateAuthority::create("test").expect("the CA is created");
    let refused = client(other.certificate).await.expect_err("the node's CA is not trusted");
    assert!(
        refused.reason == reason::UNREACHABLE && refused.cause.contains("not signed by a trusted CA"),
        "{refused:?}"
    );
    // The same port still serves clients that have not migrated to TLS.
    let plain = NodesClient::new(server.channel.clone()).list(ListNodesRequest::default()).await;
    assert_eq!(plain.expect("a list").into_inner().nodes.len(), 1);
    let metrics = send_request(&server.address, "GET /metrics", "", b"").await.body;
    for series in [
        "quorate_certificate_expiration_timestamp_seconds{certificate=\"node\"} ",
        "quorate_certificate_expiration_timestamp_seconds{certificate=\"authority\"} ",
        "quorate_certificate_renewal_timestamp_seconds{certificate=\"node\"} ",
        // The two plaintext connections are the gRPC channel above and this metrics request.
        "quorate_plain_connections{by=\"clients\"} 2",
        "quorate_plain_connections{by=\"nodes\"} 0",
    ] {
        assert!(metrics.contains(series), "{series}: {metrics}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_only_node_refuses_plaintext_except_probes() {
    let (server, _certificates) = serve_tls(PlaintextPolicy::Nobody).await;
    let refused = NodesClient::new(server.channel.clone()).list(ListNodesRequest::default()).await;
    assert_eq!(reason_of(&refused.expect_err("plaintext is refused")), reason::TLS_REQUIRED);
    for (path, status) in [("/healthz", 200), ("/readyz", 200), ("/metrics", 409), ("/openapi.json", 409)] {
        assert_eq!(
            send_request(&server.address, &format!("GET {path}"), "", b"").await.status,
            status,
            "{path}"
        );
    }
}
