//! Exercises the gateway with the `nacos-sdk` crate. Arguments: the server addresses and a cache directory.

use nacos_sdk::api::config::{ConfigChangeListener, ConfigResponse, ConfigService, ConfigServiceBuilder};
use nacos_sdk::api::naming::{
    NamingChangeEvent, NamingEventListener, NamingService, NamingServiceBuilder, ServiceInstance,
};
use nacos_sdk::api::{error::Error, props::ClientProps};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const TIMEOUT: Duration = Duration::from_secs(120);
const GROUP: &str = "clients";

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Polls until `holds` returns true. The timeout only ends a test that would otherwise hang.
async fn wait_until(description: &str, holds: impl AsyncFn() -> bool) {
    let start = Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "timed out waiting until {description}");
        sleep(Duration::from_millis(300)).await;
    }
}

/// A listener that records the latest notification.
#[derive(Default)]
struct RecordingListener {
    content: Mutex<String>,
    instances: Mutex<usize>,
}

impl ConfigChangeListener for RecordingListener {
    fn notify(&self, config: ConfigResponse) {
        *self.content.lock().expect("the lock is not poisoned") = config.content().clone();
    }
}

impl NamingEventListener for RecordingListener {
    fn event(&self, event: Arc<NamingChangeEvent>) {
        *self.instances.lock().expect("the lock is not poisoned") =
            event.instances.as_ref().map_or(0, Vec::len);
    }
}

async fn check_configs(service: &ConfigService, other: &ConfigService) -> Result<()> {
    let (id, group) = (|| "rust.yaml".to_owned(), || GROUP.to_owned());
    let publish = async |content: &str| {
        service.publish_config(id(), group(), content.to_owned(), Some("yaml".to_owned())).await
    };
    assert!(publish("a: 1").await?);
    wait_until("the config is readable", async || {
        service.get_config(id(), group()).await.is_ok_and(|config| config.content() == "a: 1")
    })
    .await;
    let listener = Arc::new(RecordingListener::default());
    service.add_listener(id(), group(), listener.clone()).await?;
    assert!(publish("a: 2").await?);
    wait_until("the listener is notified", async || {
        *listener.content.lock().expect("the lock is not poisoned") == "a: 2"
    })
    .await;
    let md5 = "0cc175b9c0f1b6a831c399e269772661".to_owned();
    let refused = service.publish_config_cas(id(), group(), "a: 3".to_owned(), None, md5).await;
    assert!(!refused.is_ok_and(|published| published), "a publish with a mismatched MD5 must be refused");
    assert!(service.remove_config(id(), group()).await?);
    // Read through the other client, because one that listens to a config answers from its cache.
    wait_until("the config is removed", async || {
        matches!(other.get_config(id(), group()).await, Err(Error::ConfigNotFound(_)))
    })
    .await;
    Ok(())
}

fn instance(port: i32) -> ServiceInstance {
    ServiceInstance { ip: "127.0.0.1".to_owned(), port, ..ServiceInstance::default() }
}

async fn check_naming(service: &NamingService, other: &NamingService) -> Result<()> {
    let group = || Some(GROUP.to_owned());
    let count = async |name: &str| {
        let all = other.get_all_instances(name.to_owned(), group(), Vec::new(), false).await;
        all.map_or(0, |all| all.len())
    };
    let listener = Arc::new(RecordingListener::default());
    service.subscribe("rust".to_owned(), group(), Vec::new(), listener.clone()).await?;
    service.register_instance("rust".to_owned(), group(), instance(80)).await?;
    other.register_instance("rust".to_owned(), group(), instance(81)).await?;
    wait_until("the subscriber sees both instances", async || {
        *listener.instances.lock().expect("the lock is not poisoned") == 2
    })
    .await;
    let batch = vec![instance(1), instance(2), instance(3)];
    service.batch_register_instance("rust-batch".to_owned(), group(), batch).await?;
    wait_until("all three instances are listed", async || count("rust-batch").await == 3).await;
    let (services, _) = other.get_service_list(1, 100, group()).await?;
    assert!(services.contains(&"rust-batch".to_owned()), "{services:?}");
    service.deregister_instance("rust".to_owned(), group(), instance(80)).await?;
    wait_until("the deregistered instance is removed", async || count("rust").await == 1).await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let properties = ClientProps::new()
        .server_addr(&arguments[1])
        .cache_dir(&arguments[2])
        .app_name("clients")
        .auth_username("ada")
        .auth_password("secret");
    let config_service =
        async || ConfigServiceBuilder::new(properties.clone()).enable_auth_plugin_http().build().await;
    check_configs(&config_service().await?, &config_service().await?).await?;
    let service = NamingServiceBuilder::new(properties.clone()).enable_auth_plugin_http().build().await?;
    let other = NamingServiceBuilder::new(properties).enable_auth_plugin_http().build().await?;
    check_naming(&service, &other).await?;
    println!("accepted");
    Ok(())
}
