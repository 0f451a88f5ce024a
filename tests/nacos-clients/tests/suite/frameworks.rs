//! Tests of applications that use Nacos through Spring Cloud Alibaba, Dubbo or the Rust client.

use super::programs::{accepts, java, rust};
use quorate_nacos_clients::{Running, ask};
use std::thread;

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_spring_and_with_dubbo_find_each_other() {
    // Install the frameworks before starting the cluster, because installation can be slow.
    let (spring, dubbo) = (java("spring", "clients.Shop"), java("dubbo", "clients.Greeting"));
    if let (Err(why), _) | (_, Err(why)) = (&spring, &dubbo) {
        return quorate_skip::say_skipped("the Spring and Dubbo applications", why);
    }
    let running = Running::start(2).await;
    let publish =
        "/nacos/v1/cs/configs?dataId=shop.properties&group=DEFAULT_GROUP&type=properties&content=price%3D5";
    assert_eq!(ask(running.port(0), "POST", publish), Ok((200, "true".to_owned())));
    // Each application uses its own gateway.
    let servers = [0, 1].map(|gateway| format!("127.0.0.1:{}", running.port(gateway)));
    let folder = running.cluster.directory();
    thread::scope(|scope| {
        scope.spawn(|| {
            accepts("the Spring Cloud Alibaba application", spring, &[&servers[0]], &folder.join("spring"));
        });
        accepts("the Dubbo application", dubbo, &[&servers[1]], &folder.join("dubbo"));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_the_client_in_rust_are_served() {
    let program = rust();
    let running = Running::start(2).await;
    let servers = format!("127.0.0.1:{},127.0.0.1:{}", running.port(0), running.port(1));
    accepts("the client in Rust", program, &[&servers], &running.cluster.directory().join("rust"));
}
