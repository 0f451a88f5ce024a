//! Finds the addresses for calls that must reach a specific node.

use crate::Result;
use quorate_client::{Client, Node};
use std::collections::BTreeMap;

/// The address of each node, by ID.
pub(crate) async fn addresses(client: &Client) -> Result<BTreeMap<u64, String>> {
    let nodes = client.list_nodes().await?.nodes;
    Ok(nodes.iter().map(|node| (node.id, address(node, &nodes, client.addresses()).to_owned())).collect())
}

/// Returns the address at which a client with the `configured` addresses reaches `node`, one of the cluster's
/// `nodes`.
pub(crate) fn address<'a>(node: &'a Node, nodes: &[Node], configured: &'a [String]) -> &'a str {
    match (nodes, configured) {
        // A single node is often behind a forwarded port, where its advertised address does not work.
        ([_], [address]) => address,
        _ => &node.address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_address_is_used_only_for_single_node_cluster() {
        let nodes = [1, 2].map(|id| Node { id, address: format!("node-{id}:7400"), ..Node::default() });
        let configured = ["localhost:17400".to_owned()];
        assert_eq!(address(&nodes[0], &nodes[..1], &configured), "localhost:17400");
        assert_eq!(address(&nodes[0], &nodes, &configured), "node-1:7400");
    }
}
