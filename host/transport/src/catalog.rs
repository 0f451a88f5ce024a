//! Forwards changes of the catalog (the Raft group that holds the cluster's metadata) to its leader.

use crate::{CallError, CatalogResponse, PeersHandle, connection::Target};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    CatalogChanged, CatalogRefused, ChangeCatalogReply, ChangeCatalogRequest, NotCatalogLeader,
    change_catalog_reply::Reply,
};
use quorate_types::NodeId;
use std::time::Duration;

impl PeersHandle {
    /// Asks `node` to change the catalog (the cluster's metadata), without retrying. After an error,
    /// [`CallError::outcome_unknown`] tells whether the change may have been applied.
    ///
    /// # Errors
    /// If the command is too large, or the node is unreachable or does not reply within `timeout`.
    pub async fn change_catalog(
        &self,
        node: NodeId,
        command: Bytes,
        timeout: Duration,
    ) -> Result<CatalogResponse, CallError> {
        let bytes_max = self.inner.config.catalog_change_bytes_max;
        if command.len() > bytes_max {
            return Err(CallError::TooLarge { bytes: command.len(), bytes_max });
        }
        let target = self.inner.target(node)?;
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(timeout) => Err(CallError::TimedOut { node, waited: timeout }),
            response = self.send_catalog_change(target, command, timeout) => response,
        }
    }

    async fn send_catalog_change(
        &self,
        target: Target,
        command: Bytes,
        timeout: Duration,
    ) -> Result<CatalogResponse, CallError> {
        let mut client = target.connect(&self.inner.config).await?;
        let request = ChangeCatalogRequest {
            hello: Some(self.inner.identity.hello(target.node)),
            command,
            deadline_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
        };
        let reply = client.change_catalog(request).await.map_err(|status| target.status_error(&status))?;
        let empty = || CallError::InvalidResponse { node: target.node, cause: "empty response".to_owned() };
        reply.into_inner().reply.map(from_wire).ok_or_else(empty)
    }
}

fn from_wire(reply: Reply) -> CatalogResponse {
    match reply {
        Reply::Changed(changed) => CatalogResponse::Changed(changed.outcome),
        Reply::NotLeader(NotCatalogLeader { node: 0, .. }) => CatalogResponse::NotLeader { leader: None },
        Reply::NotLeader(NotCatalogLeader { node, address }) => {
            CatalogResponse::NotLeader { leader: Some((NodeId(node), address)) }
        }
        Reply::Refused(CatalogRefused { reason, message, outcome_unknown }) => {
            CatalogResponse::Refused { reason, message, outcome_unknown }
        }
    }
}

pub(crate) fn to_wire(response: CatalogResponse) -> ChangeCatalogReply {
    let reply = match response {
        CatalogResponse::Changed(outcome) => Reply::Changed(CatalogChanged { outcome }),
        CatalogResponse::NotLeader { leader } => {
            let (node, address) = leader.unwrap_or((NodeId(0), String::new()));
            Reply::NotLeader(NotCatalogLeader { node: node.0, address })
        }
        CatalogResponse::Refused { reason, message, outcome_unknown } => {
            Reply::Refused(CatalogRefused { reason, message, outcome_unknown })
        }
    };
    ChangeCatalogReply { reply: Some(reply) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catalog_responses_round_trip() {
        let refused = |outcome_unknown| CatalogResponse::Refused {
            reason: "OVERLOADED".to_owned(),
            message: "later".to_owned(),
            outcome_unknown,
        };
        for response in [
            CatalogResponse::Changed(Bytes::from_static(b"outcome")),
            CatalogResponse::NotLeader { leader: None },
            CatalogResponse::NotLeader { leader: Some((NodeId(3), "c:1".to_owned())) },
            refused(true),
            refused(false),
        ] {
            assert_eq!(to_wire(response.clone()).reply.map(from_wire), Some(response));
        }
    }
}
