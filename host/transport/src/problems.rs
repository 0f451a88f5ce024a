//! Reports to peers the problems of this node, and of the groups that it leads.

use crate::{CallError, PeersHandle};
use quorate_proto::peer::v1::{self, TroublesRequest, node_failure::Kind};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::time::Duration;

/// A node's current problems. Usually empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeProblems {
    /// Why the node is unavailable, or `None` if it is available.
    pub failure: Option<NodeFailure>,
    /// The groups that the node leads and whose snapshots fail.
    pub snapshot_failures: Vec<SnapshotFailure>,
}

/// The reason that a node is unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeFailure {
    /// The disk is full.
    DiskFull(String),
    /// The disk is unusable for another reason.
    DiskFailed(String),
    /// Disk writes are not completing. The disk may recover.
    DiskStalled,
}

/// Describes a replica that cannot take a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFailure {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub cause: String,
    /// When the failures began, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

impl NodeProblems {
    /// Returns whether there are no problems.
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
            cause: failure.why,
            since_ms: failure.since_ms,
        });
        Self { failure, snapshot_failures: snapshots.collect() }
    }

    fn to_wire(&self, hello: v1::Hello) -> TroublesRequest {
        let failure = self.failure.clone().map(|failure| {
            let (kind, cause) = match failure {
                NodeFailure::DiskFull(cause) => (Kind::DiskFull, cause),
                NodeFailure::DiskFailed(cause) => (Kind::DiskFailed, cause),
                // The message is for nodes of older releases, which do not know `Kind::DiskStalled`.
                NodeFailure::DiskStalled => (Kind::DiskStalled, "disk writes are stalled".to_owned()),
            };
            v1::NodeFailure { kind: kind.into(), why: cause }
        });
        let snapshots = self.snapshot_failures.iter().map(|failure| v1::SnapshotFailure {
            group: failure.group.0,
            replica: failure.replica.0,
            why: failure.cause.clone(),
            since_ms: failure.since_ms,
        });
        TroublesRequest { hello: Some(hello), failure, snapshots: snapshots.collect() }
    }
}

impl PeersHandle {
    /// Sends this node's problems to `node`.
    ///
    /// # Errors
    /// If the node is unreachable, does not reply within `timeout`, or runs a release without this call.
    pub async fn report_problems(
        &self,
        node: NodeId,
        problems: &NodeProblems,
        timeout: Duration,
    ) -> Result<(), CallError> {
        let target = self.inner.target(node)?;
        let call = async {
            let mut client = target.connect(&self.inner.config).await?;
            let request = problems.to_wire(self.inner.identity.hello(target.node));
            client.tell_troubles(request).await.map_err(|status| target.status_error(&status))?;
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
