//! Generates continuous load on a few groups, so that the dashboard has data to show.

use quorate_client::{Client, ClientConfig, Consistency};
use quorate_end_to_end::Cluster;
use std::time::Duration;
use tokio::{task::JoinSet, time::sleep};

/// For each group: name, plugin, command, query and number of callers.
const GROUPS: [(&str, &str, &str, &str, usize); 3] = [
    ("orders", "kv", "put latest 42", "get latest", 8),
    ("stock", "kv", "put tea 12", "get tea", 4),
    ("visits", "counter", "add 1", "get", 2),
];
/// Each caller's delay between rounds of requests, which keeps the load from saturating the machine.
const REQUEST_DELAY: Duration = Duration::from_millis(10);

/// Starts the load. Dropping the returned set stops it.
pub(super) async fn start(cluster: &Cluster) -> JoinSet<()> {
    let client = cluster.client(ClientConfig::default()).expect("valid addresses");
    for plugin in ["kv", "counter"] {
        cluster.upload(plugin).await;
    }
    let quota = ["tenant", "quota", "test", "--groups", "4", "--commands-per-second", "2000"];
    for arguments in [&["tenant", "create", "test"][..], &quota] {
        let output = cluster.quorate(arguments);
        assert_eq!(output.code, 0, "{output:?}");
    }
    let mut callers = JoinSet::new();
    for (group, plugin, command, query, count) in GROUPS {
        cluster.create(group, plugin).await;
        for _ in 0..count {
            callers.spawn(run_caller(client.clone(), format!("test/{group}"), command, query));
        }
    }
    callers
}

async fn run_caller(client: Client, group: String, command: &'static str, query: &'static str) {
    loop {
        // Errors are expected while a node is down, and should show in the dashboard.
        let _ = client.submit(&group, command).await;
        let _ = client.query(&group, query, Consistency::Linearizable).await;
        sleep(REQUEST_DELAY).await;
    }
}
