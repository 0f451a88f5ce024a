//! Sends attestations (the state digests that replicas have recorded) to the leaders of their groups.

use crate::{CallError, PeersHandle};
use quorate_proto::peer::v1::{self, AttestRequest};
use quorate_types::{Attestation, GroupId, NodeId, ReplicaId};
use std::time::Duration;

impl PeersHandle {
    /// Sends the attestations of local replicas to `node`, without retrying.
    ///
    /// # Errors
    /// If the node is unreachable, or does not reply within `timeout`.
    pub async fn send_attestations(
        &self,
        node: NodeId,
        attestations: &[Attestation],
        timeout: Duration,
    ) -> Result<(), CallError> {
        let target = self.inner.target(node)?;
        let call = async {
            let mut client = target.connect(&self.inner.config).await?;
            let request = AttestRequest {
                hello: Some(self.inner.identity.hello(target.node)),
                attestations: attestations.iter().map(to_wire).collect(),
            };
            client.attest(request).await.map_err(|status| target.status_error(&status))?;
            Ok(())
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(timeout) => Err(CallError::TimedOut { node, waited: timeout }),
            result = call => result,
        }
    }
}

fn to_wire(attestation: &Attestation) -> v1::Attestation {
    let Attestation { group, replica, index, digest } = *attestation;
    v1::Attestation { group: group.0, replica: replica.0, index, digest: digest.to_vec().into() }
}

/// Decodes an attestation. Returns `None` if its digest has the wrong length.
pub(crate) fn from_wire(attestation: &v1::Attestation) -> Option<Attestation> {
    Some(Attestation {
        group: GroupId(attestation.group),
        replica: ReplicaId(attestation.replica),
        index: attestation.index,
        digest: attestation.digest.as_ref().try_into().ok()?,
    })
}
