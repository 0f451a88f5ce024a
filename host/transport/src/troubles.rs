//! What is wrong with a node and with the groups that it leads, on its way to the others.

use crate::{CallError, PeersHandle};
use quorate_proto::peer::v1::{self, TroublesRequest, node_failure::Kind};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::time::Duration;

/// What is wrong with a node. Nothing, most of the time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Troubles {
    /// The reason why it takes no part, if it takes none.
    pub failure: Option<NodeFailure>,
    /// Groups led by it of which no snapshot can be taken.
    pub snapshots: Vec<SnapshotFailure>,
}

/// Why a node takes no part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeFailure {
    /// Its disk has no room.
    DiskFull(String),
    /// Its disk cannot be used for another reason.
    DiskFailed(String),
    /// Its disk finishes no write, and may go on.
    DiskStalled,
}

/// Why no snapshot of a replica can be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFailure {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub why: String,
    /// In milliseconds since the Unix epoch.
    pub since_ms: u64,
}

impl Troubles {
    /// Whether nothing is wrong.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn from_wire(request: TroublesRequest) -> Self {
        let failure = request.failure.map(|failure| match failure.kind() {
            Kind::DiskFull => NodeFailure::DiskFull(failure.why),
            Kind::DiskStalled => NodeFailure::DiskStalled,
            Kind::DiskFailed | Kind::Unspecified => NodeFailure::DiskFailed(failure.why),
        });
        let snapshots = request.snapshots.into_iter().map(|failure| SnapshotFailure {
            group: GroupId(failure.group),
            replica: ReplicaId(failure.replica),
            why: failure.why,
            since_ms: failure.since_ms,
        });
        Self { failure, snapshots: snapshots.collect() }
    }

    fn to_wire(&self, hello: v1::Hello) -> TroublesRequest {
        let failure = self.failure.clone().map(|failure| {
            let (kind, why) = match failure {
                NodeFailure::DiskFull(why) => (Kind::DiskFull, why),
                NodeFailure::DiskFailed(why) => (Kind::DiskFailed, why),
                // For nodes that know no stalled disks.
                NodeFailure::DiskStalled => (Kind::DiskStalled, "disk writes are stalled".to_owned()),
            };
            v1::NodeFailure { kind: kind.into(), why }
        });
        let snapshots = self.snapshots.iter().map(|failure| v1::SnapshotFailure {
            group: failure.group.0,
            replica: failure.replica.0,
            why: failure.why.clone(),
            since_ms: failure.since_ms,
        });
        TroublesRequest { hello: Some(hello), failure, snapshots: snapshots.collect() }
    }
}

impl PeersHandle {
    /// Tells a node what is wrong with this one.
    ///
    /// # Errors
    /// When the node cannot be reached, does not answer in time, or is of a version that does not listen.
    pub async fn tell_troubles(
        &self,
        node: NodeId,
        troubles: &Troubles,
        deadline: Duration,
    ) -> Result<(), CallError> {
        let target = self.inner.target(node)?;
        let call = async {
            let mut client = target.connect(&self.inner.config).await?;
            let request = troubles.to_wire(self.inner.identity.hello(target.node));
            client.tell_troubles(request).await.map_err(|status| target.ended(&status))?;
            Ok(())
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(deadline) => Err(CallError::TimedOut { node, waited: deadline }),
            answer = call => answer,
        }
    }
}
