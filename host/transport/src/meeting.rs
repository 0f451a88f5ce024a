//! Asks a peer which cluster it belongs to. Unknown nodes may ask too, because this is how a node bootstraps
//! or joins a cluster.

use crate::{
    CallError, PeersHandle,
    connection::Target,
    hello::{id_from_wire, id_to_wire},
};
use quorate_proto::peer::v1::{self, Founder, MeetReply, MeetRequest};
use quorate_types::{Acquaintance, ClusterIdentity, FolderId, Met, NodeId};
use std::time::Duration;
use tonic::Code;

/// The maximum number of initial nodes that is accepted in a reply.
const FOUNDERS_MAX: usize = 1_000;

impl PeersHandle {
    /// Asks the node at `address` which cluster it belongs to. Returns `None` if its release does not
    /// implement the call.
    ///
    /// # Errors
    /// If the node is unreachable, does not reply within `timeout`, or has a different node ID.
    pub async fn meet(
        &self,
        node: NodeId,
        address: &str,
        deadline: Duration,
    ) -> Result<Option<Met>, CallError> {
        let target = Target { node, address: address.to_owned() };
        let call = async {
            let mut client = target.connect(&self.inner.config).await?;
            let request = MeetRequest { hello: Some(self.inner.identity.hello(node)) };
            match client.meet(request).await {
                Ok(reply) => match from_wire(&reply.into_inner()) {
                    Ok(met) => Ok(Some(met)),
                    Err(cause) => Err(CallError::Answer { node, cause }),
                },
                Err(status) if status.code() == Code::Unimplemented => Ok(None),
                Err(status) => Err(target.ended(&status)),
            }
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(deadline) => Err(CallError::TimedOut { node, waited: deadline }),
            answer = call => answer,
        }
    }
}

pub(crate) fn to_wire(met: &Met) -> MeetReply {
    let founders = met.cluster.iter().flat_map(|cluster| &cluster.founders);
    let knows = match met.knows {
        Acquaintance::None => v1::Acquaintance::Unspecified,
        Acquaintance::Known => v1::Acquaintance::Known,
        Acquaintance::OtherFolder => v1::Acquaintance::OtherFolder,
        Acquaintance::Removed => v1::Acquaintance::Removed,
    };
    MeetReply {
        folder: met.folder.0,
        lists: met.listed.iter().map(|node| node.0).collect(),
        is_member: met.is_member,
        cluster_id: id_to_wire(met.cluster.as_ref().map(|cluster| cluster.id)),
        founders: founders.map(|(node, folder)| Founder { node: node.0, folder: folder.0 }).collect(),
        knows: knows.into(),
    }
}

fn from_wire(reply: &MeetReply) -> Result<Met, String> {
    let id = id_from_wire(&reply.cluster_id).map_err(|error| error.to_string())?;
    if reply.founders.len() > FOUNDERS_MAX {
        return Err(format!("invalid number of bootstrap nodes: {}", reply.founders.len()));
    }
    let founders = || reply.founders.iter().map(|founder| (NodeId(founder.node), FolderId(founder.folder)));
    let knows = match v1::Acquaintance::try_from(reply.knows).map_err(|error| error.to_string())? {
        v1::Acquaintance::Unspecified => Acquaintance::None,
        v1::Acquaintance::Known => Acquaintance::Known,
        v1::Acquaintance::OtherFolder => Acquaintance::OtherFolder,
        v1::Acquaintance::Removed => Acquaintance::Removed,
    };
    Ok(Met {
        folder: FolderId(reply.folder),
        listed: reply.lists.iter().copied().map(NodeId).collect(),
        is_member: reply.is_member,
        cluster: id.map(|id| ClusterIdentity { id, founders: founders().collect() }),
        knows,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ClusterId;

    #[test]
    fn what_a_node_answers_survives_the_wire() {
        let founders = [(NodeId(1), FolderId(7)), (NodeId(2), FolderId(8))].into();
        let cluster = ClusterIdentity { id: ClusterId::of("blue", &founders), founders };
        let stranger = Met {
            folder: FolderId(9),
            listed: [NodeId(1), NodeId(2)].into(),
            is_member: false,
            cluster: None,
            knows: Acquaintance::None,
        };
        for knows in [Acquaintance::Known, Acquaintance::OtherFolder, Acquaintance::Removed] {
            let member = Met { is_member: true, cluster: Some(cluster.clone()), knows, ..stranger.clone() };
            assert_eq!(from_wire(&to_wire(&member)), Ok(member));
        }
        assert_eq!(from_wire(&to_wire(&stranger)), Ok(stranger));
    }

    #[test]
    fn an_answer_that_makes_no_sense_is_none() {
        let founders = vec![Founder::default(); FOUNDERS_MAX + 1];
        assert!(from_wire(&MeetReply { founders, ..MeetReply::default() }).is_err());
        assert!(from_wire(&MeetReply { cluster_id: vec![1].into(), ..MeetReply::default() }).is_err());
        assert!(from_wire(&MeetReply { knows: 99, ..MeetReply::default() }).is_err());
    }
}
