//! Tests of the typed `kv` and lock clients, across splits and merges.

mod demo;
mod keys;
mod locks;

use quorate_client::{Client, ClientConfig, GroupHandle};
use quorate_end_to_end::{Cluster, Output, Settings, wait};
use std::time::Duration;
use tokio::task::block_in_place;

const HOUR: Duration = Duration::from_secs(3600);

struct Fixture {
    cluster: Cluster,
    client: Client,
}

impl Fixture {
    async fn start(settings: Settings) -> Self {
        let cluster = Cluster::start_with(settings).await;
        cluster.upload("kv").await;
        let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
        Self { client: cluster.client(config).expect("valid addresses"), cluster }
    }

    /// Runs a `quorate` command that must succeed. The Rust client's cached range map does not learn of
    /// changes made this way.
    fn run(&self, line: &str) -> Output {
        let arguments: Vec<_> = line.split_whitespace().chain(["--timeout", "60s"]).collect();
        let output = block_in_place(|| self.cluster.quorate(&arguments));
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    fn create(&self, name: &str, plugin: &str, options: &str) -> GroupHandle {
        self.run(&format!("group create {name} --plugin test/{plugin}@1 --replicas 1 {options}"));
        self.client.group(name)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn typed_clients_work_across_splits_and_merges() {
    let mut fixture = Fixture::start(Settings { nodes: 1, ..Settings::default() }).await;
    fixture.cluster.upload("lock").await;
    keys::single_keys_in_a_hashed_group(&fixture).await;
    keys::lists_and_scans(&fixture).await;
    keys::large_binary_values(&fixture).await;
    let group = fixture.create("test/locks", "lock", "--hashed 1");
    locks::reentry_and_waiting(&fixture, &group).await;
    locks::renewal_and_loss(&mut fixture, &group).await;
}
