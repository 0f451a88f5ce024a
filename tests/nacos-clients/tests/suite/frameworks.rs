//! Tests of applications that use Nacos through Spring Cloud Alibaba, Dubbo or the Rust client.

use super::programs::{assert_program_passes, java, rust};
use quorate_nacos_clients::{Deployment, http_request};
use std::thread;

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_spring_and_dubbo_discover_services() {
    // Install the frameworks before starting the cluster, because installation can be slow.
    let (spring, dubbo) = (java("spring", "clients.Shop"), java("dubbo", "clients.Greeting"));
    if let (Err(reason), _) | (_, Err(reason)) = (&spring, &dubbo) {
        return quorate_skip::report_skipped("the Spring and Dubbo applications", reason);
    }
    let deployment = Deployment::start(2).await;
    let publish =
        "/nacos/v1/cs/configs?dataId=shop.properties&group=DEFAULT_GROUP&type=properties&content=price%3D5";
    assert_eq!(http_request(deployment.port(0), "POST", publish), Ok((200, "true".to_owned())));
    // Each application uses its own gateway.
    let servers = [0, 1].map(|gateway| format!("127.0.0.1:{}", deployment.port(gateway)));
    let directory = deployment.cluster.directory();
    thread::scope(|scope| {
        scope.spawn(|| {
            assert_program_passes(
                "the Spring Cloud Alibaba application",
                spring,
                &[&servers[0]],
                &directory.join("spring"),
            );
        });
        assert_program_passes("the Dubbo application", dubbo, &[&servers[1]], &directory.join("dubbo"));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_rust_client_use_configs_and_services() {
    let program = rust();
    let deployment = Deployment::start(2).await;
    let servers = format!("127.0.0.1:{},127.0.0.1:{}", deployment.port(0), deployment.port(1));
    assert_program_passes(
        "the Rust client",
        program,
        &[&servers],
        &deployment.cluster.directory().join("rust"),
    );
}
