//! All nodes stop at once, come back at other addresses, and go on serving.

use crate::{DemoError, groups::COUNTER, queries};
use quorate_client::{ClientConfig, Consistency};
use quorate_cluster::{Cluster, Node};
use std::time::{Duration, Instant};

/// Far more than one command takes.
const SESSION_TIMEOUT: Duration = Duration::from_secs(600);

/// What came of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moved {
    /// The number of the counter afterwards, after one command more.
    pub(crate) total: u64,
    /// From the start of the first node to the answer.
    pub(crate) pause: Duration,
}

/// Moves all nodes. Only the first one's file says where the others are: it greets them.
pub(crate) async fn move_all(cluster: &mut Cluster, config: ClientConfig) -> Result<Moved, DemoError> {
    let before = cluster.addresses();
    let nodes: Vec<u64> = cluster.nodes().iter().map(Node::id).collect();
    nodes.iter().for_each(|node| cluster.node_mut(*node).kill());
    let last = nodes.last().copied().unwrap_or_default();
    nodes.iter().for_each(|node| cluster.move_node(*node, last + node));
    for (old, new) in before.iter().zip(cluster.addresses()).skip(1) {
        cluster.node(1).reconfigure(old, &new);
    }
    let began = Instant::now();
    nodes.iter().try_for_each(|node| cluster.node_mut(*node).try_start())?;
    cluster.ready().await?;
    let client = cluster.client(config)?;
    // Whatever is lost on the way, it is applied once.
    client.open_session(COUNTER, SESSION_TIMEOUT).await?.submit("add 1").await?;
    let total = queries::total(&client, COUNTER, Consistency::Linearizable).await?;
    Ok(Moved { total, pause: began.elapsed() })
}
