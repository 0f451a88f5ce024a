//! Tests of the liveness and readiness probes that Kubernetes and load balancers use.

use super::{
    authorization::reason_of,
    test_server::{serve, serve_with},
};
use crate::{health::Health, http::probe_response};
use quorate_end_to_end::plain_http::send_request;
use quorate_proto::{
    reason,
    v1::{
        ChangeTenantRequest, CreateTenantRequest, Quotas, WatchRequest, access_client::AccessClient,
        commands_client::CommandsClient,
    },
};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

#[tokio::test(flavor = "multi_thread")]
async fn probes_answer_ok_and_allow_only_get_and_head() {
    let server = serve(&[]).await;
    for path in ["/healthz", "/readyz"] {
        let response = send_request(&server.address, &format!("GET {path}"), "", b"").await;
        assert_eq!((response.status, response.body.as_str()), (200, "ok\n"), "{path}");
        let response = send_request(&server.address, &format!("HEAD {path}"), "", b"").await;
        assert_eq!((response.status, response.body.as_str()), (200, ""), "{path}");
        let response = send_request(&server.address, &format!("POST {path}"), "", b"x").await;
        assert_eq!((response.status, response.header("allow")), (405, Some("get, head, options")), "{path}");
        let response = send_request(&server.address, &format!("OPTIONS {path}"), "", b"").await;
        assert_eq!((response.status, response.header("allow")), (204, Some("get, head, options")), "{path}");
    }
    assert_eq!(send_request(&server.address, "GET /nothing", "", b"").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_stays_ready_when_limits_or_quotas_refuse_requests() {
    let server = serve_with(&["acme/there"], |config| config.watchers_max = 1).await;
    let watch = async || {
        let request = WatchRequest { group: "acme/there".to_owned(), ..Default::default() };
        CommandsClient::new(server.channel.clone()).watch(request).await
    };
    let assert_healthy_when_refused = async |expected_reason: &str| {
        let refused = watch().await.map(drop).expect_err("the limit is one watch");
        assert_eq!(reason_of(&refused), expected_reason, "{refused:?}");
        for path in ["/healthz", "/readyz"] {
            let response = send_request(&server.address, &format!("GET {path}"), "", b"").await;
            assert_eq!((response.status, response.body.as_str()), (200, "ok\n"), "{path}: {expected_reason}");
        }
    };
    let _only = watch().await.expect("the first watch is within the limit");
    assert_healthy_when_refused(reason::OVERLOADED).await;

    let mut access = AccessClient::new(server.channel.clone());
    let name = "acme".to_owned();
    access.create_tenant(CreateTenantRequest { name: name.clone() }).await.expect("created");
    let quotas = Some(Quotas { watches_max: Some(1), ..Quotas::default() });
    let request = ChangeTenantRequest { name, quotas, ..ChangeTenantRequest::default() };
    access.change_tenant(request).await.expect("changed");
    assert_healthy_when_refused(reason::QUOTA_EXCEEDED).await;
}

#[tokio::test]
async fn grpc_and_http_readiness_agree() {
    let (reporter, service) = tonic_health::server::health_reporter();
    let health = Health::new(reporter);
    assert!(!health.is_ready(), "a node is not ready initially");
    let mut client = HealthClient::new(service);
    for is_ready in [true, false] {
        health.set(is_ready).await;
        let request = HealthCheckRequest::default();
        let status = client.check(request).await.expect("an answer").into_inner().status();
        assert_eq!(status == ServingStatus::Serving, is_ready);
        assert_eq!((health.is_ready(), probe_response(is_ready).status() == 200), (is_ready, is_ready));
    }
}
