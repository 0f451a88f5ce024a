//! Tests of the liveness and readiness probes that Kubernetes and load balancers use.

use super::{
    rights::reason_of,
    served::{serve, serve_with},
};
use crate::{health::Health, http::told};
use quorate_end_to_end::plain_http::ask;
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
async fn a_node_says_that_it_is_alive_and_ready_and_nothing_else() {
    let served = serve(&[]).await;
    for path in ["/healthz", "/readyz"] {
        let told = ask(&served.address, &format!("GET {path}"), "", b"").await;
        assert_eq!((told.status, told.body.as_str()), (200, "ok\n"), "{path}");
        let told = ask(&served.address, &format!("HEAD {path}"), "", b"").await;
        assert_eq!((told.status, told.body.as_str()), (200, ""), "{path}");
        let told = ask(&served.address, &format!("POST {path}"), "", b"x").await;
        assert_eq!((told.status, told.header("allow")), (405, Some("get, head, options")), "{path}");
        let told = ask(&served.address, &format!("OPTIONS {path}"), "", b"").await;
        assert_eq!((told.status, told.header("allow")), (204, Some("get, head, options")), "{path}");
    }
    assert_eq!(ask(&served.address, "GET /nothing", "", b"").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_refuses_requests_for_its_limit_or_a_quota_is_alive_and_ready() {
    let served = serve_with(&["acme/there"], |config| config.watchers_max = 1).await;
    let watch = async || {
        let request = WatchRequest { group: "acme/there".to_owned(), ..Default::default() };
        CommandsClient::new(served.channel.clone()).watch(request).await
    };
    let answers_while = async |why: &str| {
        let refused = watch().await.map(drop).expect_err("the limit is one watch");
        assert_eq!(reason_of(&refused), why, "{refused:?}");
        for path in ["/healthz", "/readyz"] {
            let told = ask(&served.address, &format!("GET {path}"), "", b"").await;
            assert_eq!((told.status, told.body.as_str()), (200, "ok\n"), "{path}: {why}");
        }
    };
    let _only = watch().await.expect("the first watch is within the limit");
    answers_while(reason::OVERLOADED).await;

    let mut access = AccessClient::new(served.channel.clone());
    let name = "acme".to_owned();
    access.create_tenant(CreateTenantRequest { name: name.clone() }).await.expect("created");
    let quotas = Some(Quotas { watches_max: Some(1), ..Quotas::default() });
    let request = ChangeTenantRequest { name, quotas, ..ChangeTenantRequest::default() };
    access.change_tenant(request).await.expect("changed");
    answers_while(reason::QUOTA_EXCEEDED).await;
}

#[tokio::test]
async fn both_health_services_say_the_same() {
    let (reporter, service) = tonic_health::server::health_reporter();
    let health = Health::new(reporter);
    assert!(!health.is_ready(), "a node is not ready initially");
    let mut client = HealthClient::new(service);
    for is_ready in [true, false] {
        health.set(is_ready).await;
        let request = HealthCheckRequest::default();
        let status = client.check(request).await.expect("an answer").into_inner().status();
        assert_eq!(status == ServingStatus::Serving, is_ready);
        assert_eq!((health.is_ready(), told(is_ready).status() == 200), (is_ready, is_ready));
    }
}
