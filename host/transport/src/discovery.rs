//! Asks a peer which cluster it belongs to. Unknown nodes may ask too, because this is how a node bootstraps
//! or joins a cluster.

use crate::{
    CallError, PeersHandle,
    connection::Target,
    handshake::{cluster_id_from_wire, cluster_id_to_wire},
};
use quorate_proto::peer::v1::{self, Founder, MeetReply, MeetRequest};
use quorate_types::{ClusterIdentity, DirectoryId, DiscoveryReply, NodeId, RegistrationStatus};
use std::time::Duration;
use tonic::Code;

/// The maximum number of initial nodes that is accepted in a reply.
const INITIAL_NODES_MAX: usize = 1_000;

impl PeersHandle {
    /// Asks the node at `address` which cluster it belongs to. Returns `None` if its release does not
    /// implement the call.
    ///
    /// # Errors
    /// If the node is unreachable, does not reply within `timeout`, or has a different node ID.
    pub async fn discover_cluster(
        &self,
        node: NodeId,
        address: &str,
        timeout: Duration,
    ) -> Result<Option<DiscoveryReply>, CallError> {
        let target = Target { node, address: address.to_owned() };
        let call = async {
            let mut client = target.connect(&self.inner.config).await?;
            let request = MeetRequest { hello: Some(self.inner.identity.hello(node)) };
            match client.meet(request).await {
                Ok(reply) => match from_wire(&reply.into_inner()) {
                    Ok(discovery) => Ok(Some(discovery)),
                    Err(cause) => Err(CallError::InvalidResponse { node, cause }),
                },
                Err(status) if status.code() == Code::Unimplemented => Ok(None),
                Err(status) => Err(target.status_error(&status)),
            }
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(timeout) => Err(CallError::TimedOut { node, waited: timeout }),
            result = call => result,
        }
    }
}

pub(crate) fn to_wire(discovery: &DiscoveryReply) -> MeetReply {
    let initial_nodes = discovery.cluster.iter().flat_map(|cluster| &cluster.initial_nodes);
    let caller_status = match discovery.caller_status {
        RegistrationStatus::Unknown => v1::Acquaintance::Unspecified,
        RegistrationStatus::Registered => v1::Acquaintance::Known,
        RegistrationStatus::OtherDirectory => v1::Acquaintance::OtherFolder,
        RegistrationStatus::Removed => v1::Acquaintance::Removed,
    };
    MeetReply {
        folder: discovery.directory.0,
        lists: discovery.configured_nodes.iter().map(|node| node.0).collect(),
        is_member: discovery.is_member,
        cluster_id: cluster_id_to_wire(discovery.cluster.as_ref().map(|cluster| cluster.id)),
        founders: initial_nodes
            .map(|(node, directory)| Founder { node: node.0, folder: directory.0 })
            .collect(),
        knows: caller_status.into(),
    }
}

fn from_wire(reply: &MeetReply) -> Result<DiscoveryReply, String> {
    let id = cluster_id_from_wire(&reply.cluster_id).map_err(|error| error.to_string())?;
    if reply.founders.len() > INITIAL_NODES_MAX {
        return Err(format!("invalid number of bootstrap nodes: {}", reply.founders.len()));
    }
    let initial_nodes = || {
        reply
            .founders
            .iter()
            .map(|initial_node| (NodeId(initial_node.node), DirectoryId(initial_node.folder)))
    };
    let caller_status = match v1::Acquaintance::try_from(reply.knows).map_err(|error| error.to_string())? {
        v1::Acquaintance::Unspecified => RegistrationStatus::Unknown,
        v1::Acquaintance::Known => RegistrationStatus::Registered,
        v1::Acquaintance::OtherFolder => RegistrationStatus::OtherDirectory,
        v1::Acquaintance::Removed => RegistrationStatus::Removed,
    };
    Ok(DiscoveryReply {
        directory: DirectoryId(reply.folder),
        configured_nodes: reply.lists.iter().copied().map(NodeId).collect(),
        is_member: reply.is_member,
        cluster: id.map(|id| ClusterIdentity { id, initial_nodes: initial_nodes().collect() }),
        caller_status,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ClusterId;

    #[test]
    fn discovery_replies_round_trip() {
        let initial_nodes = [(NodeId(1), DirectoryId(7)), (NodeId(2), DirectoryId(8))].into();
        let cluster = ClusterIdentity { id: ClusterId::derive("blue", &initial_nodes), initial_nodes };
        let non_member = DiscoveryReply {
            directory: DirectoryId(9),
            configured_nodes: [NodeId(1), NodeId(2)].into(),
            is_member: false,
            cluster: None,
            caller_status: RegistrationStatus::Unknown,
        };
        for caller_status in
            [RegistrationStatus::Registered, RegistrationStatus::OtherDirectory, RegistrationStatus::Removed]
        {
            let member = DiscoveryReply {
                is_member: true,
                cluster: Some(cluster.clone()),
                caller_status,
                ..non_member.clone()
            };
            assert_eq!(from_wire(&to_wire(&member)), Ok(member));
        }
        assert_eq!(from_wire(&to_wire(&non_member)), Ok(non_member));
    }

    #[test]
    fn malformed_reply_is_rejected() {
        let initial_nodes = vec![Founder::default(); INITIAL_NODES_MAX + 1];
        assert!(from_wire(&MeetReply { founders: initial_nodes, ..MeetReply::default() }).is_err());
        assert!(from_wire(&MeetReply { cluster_id: vec![1].into(), ..MeetReply::default() }).is_err());
        assert!(from_wire(&MeetReply { knows: 99, ..MeetReply::default() }).is_err());
    }
}
