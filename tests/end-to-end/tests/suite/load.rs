//! Generates client load while a test operates on the cluster.

use quorate_client::{Client, ClientConfig, Outcome, Session};
use quorate_end_to_end::wait;
use quorate_proto::reason;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinHandle;

/// The number of clients that submit concurrently.
const CLIENTS: usize = 3;
/// The number of commands that must be applied between two steps of a test.
const COMMANDS_PER_PHASE: u64 = 30;
/// The delay between a client's commands, so that the load leaves CPU time for concurrent tests.
const COMMAND_INTERVAL: Duration = Duration::from_millis(25);

/// Clients that increment a counter in sessions until they are stopped. Each command must be applied exactly
/// once.
pub(crate) struct Load {
    pub(crate) client: Client,
    group: &'static str,
    applied: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

/// Returns a client whose deadline is as long as a test's wait timeout.
pub(crate) fn long_deadline_client(addresses: impl IntoIterator<Item = impl AsRef<str>>) -> Client {
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    Client::lazy(addresses, config).expect("addresses")
}

/// Waits until the client's only node knows the catalog's leader and reaches all other nodes.
pub(crate) async fn wait_until_participating(client: &Client) {
    wait::until(&format!("{:?} participates in the cluster", client.addresses()), || async {
        let status = client.node_status().await.map_err(|error| error.to_string())?;
        let nodes = client.list_nodes().await.map_err(|error| error.to_string())?.nodes;
        let is_participating = status.catalog_leader_node != 0 && nodes.iter().all(|node| node.reachable);
        if is_participating { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await;
}

impl Load {
    pub(crate) async fn start(client: Client, group: &'static str) -> Self {
        let (applied, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let mut load = Self { client, group, applied, stop, clients: Vec::new() };
        for _ in 0..CLIENTS {
            let session = load.client.open_session(group, Duration::from_secs(300)).await;
            let task =
                run_client(session.expect("the session opens"), load.applied.clone(), load.stop.clone());
            load.clients.push(tokio::spawn(task));
        }
        load
    }

    pub(crate) async fn wait_for_progress(&self) {
        let count = self.applied.load(Ordering::Relaxed) + COMMANDS_PER_PHASE;
        wait::until("clients make progress", || async {
            let applied = self.applied.load(Ordering::Relaxed);
            if applied >= count { Ok(()) } else { Err(format!("{applied} of {count}")) }
        })
        .await;
    }

    /// Stops the clients, asserts that the counter equals the number of acknowledged commands, and returns
    /// that number.
    pub(crate) async fn stop_and_verify(self) -> String {
        self.stop.store(true, Ordering::Relaxed);
        for client in self.clients {
            client.await.expect("every command is applied");
        }
        let submitted = self.client.submit(self.group, "add 0").await.expect("the command is applied");
        let sum = self.applied.load(Ordering::Relaxed).to_string();
        assert_eq!(submitted.outcome, Outcome::Reply(sum.clone().into()));
        sum
    }
}

async fn run_client(session: Session, applied: Arc<AtomicU64>, stop: Arc<AtomicBool>) {
    while !stop.load(Ordering::Relaxed) {
        let mut command = session.command("add 1").await;
        while let Err(error) = command.submit().await {
            assert!(error.reason == reason::PAUSED || error.outcome_unknown(), "{error}");
            tokio::time::sleep(COMMAND_INTERVAL).await;
        }
        applied.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(COMMAND_INTERVAL).await;
    }
}
