use crate::{
    EventsReplies, EventsRequests, Lane, SnapshotOffer, SnapshotReceiver, SnapshotRefusal, Troubles,
};
use bytes::Bytes;
use quorate_proto::peer::v1::{RaftMessage, RangeReply, RangeRequest};
use quorate_types::{
    Admission, Attestation, Greeting, Met, NodeId, NodeReport, PluginDigest, Survey, TenantShares, TenantUses,
};

/// A plugin's bytes as another node pushes them. The bytes are those of the digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginUpload {
    /// SHA-256 of the bytes.
    pub digest: PluginDigest,
    /// `tenant/name@version`, or empty where the sender does not know it. For logs; not checked.
    pub reference: String,
    pub bytes: Bytes,
}

/// Why a node does not take a plugin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UploadRefusal {
    /// Too many plugins arrive there at once.
    #[error("the node has reached its limit of concurrent plugin transfers; try again later")]
    Busy,
    /// More bytes than the node takes.
    #[error("the plugin exceeds the node's size limit: {0}")]
    TooLarge(String),
    /// Not the announced bytes.
    #[error("the plugin was damaged in transit: {0}")]
    Damaged(String),
    /// No plugin that the node can run.
    #[error("the node cannot run this plugin: {0}")]
    Invalid(String),
    /// The node's own failure.
    #[error("the node could not store the plugin: {0}")]
    Storage(String),
    /// The sender's stream was not of the agreed form.
    #[error("protocol error in the plugin transfer: {0}")]
    Protocol(String),
}

/// The answer of a node to a change of the catalog that was forwarded to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogAnswer {
    /// The change was committed and applied; what it came to, which may be a refusal of the catalog's own.
    Changed(Bytes),
    /// The node does not lead the system group. Nothing was changed.
    NotLeader {
        /// The leader and its address, if the node knows.
        leader: Option<(NodeId, String)>,
    },
    /// The node could not make the change.
    Refused {
        /// A reason of `quorate_proto::reason`.
        reason: String,
        message: String,
        /// Whether the change may have been made, or may yet be made, all the same.
        outcome_unknown: bool,
    },
}

/// The node that peer streams belong to.
#[tonic::async_trait]
pub trait PeerInbound: Send + Sync + 'static {
    /// Takes messages from another node, in the order of its lane. Called on a network thread: must not
    /// block; what does not fit into the shard's inbox is dropped, since raft repeats it.
    fn receive(&self, from: NodeId, lane: Lane, messages: Vec<RaftMessage>);

    /// Messages to that node were lost. Called on a network thread: must not block.
    fn unreachable(&self, node: NodeId);

    /// Whether this node hears another one that greets so. Asked before anything is taken from it or sent to
    /// it, and again with every envelope, since more may be known by then. Called on a network thread: must
    /// not block.
    fn admits(&self, greeting: &Greeting) -> Admission {
        let _ = greeting;
        Admission::Welcome
    }

    /// Another node, which was admitted, has hung up. Called on a network thread: must not block.
    fn left(&self, greeting: &Greeting) {
        let _ = greeting;
    }

    /// Another node, perhaps a stranger, asks to which cluster this one belongs. None: the node has yet to
    /// start. Called on a network thread: must not block.
    fn meet(&self, greeting: &Greeting) -> Option<Met>;

    /// Another node, which is admitted, says where it is reached. Called on a network thread: must not block.
    fn greeted(&self, by: NodeId, address: &str) {
        let _ = (by, address);
    }

    /// Another node, which is admitted, says where clients reach it; empty: where other nodes do. Called on a
    /// network thread: must not block.
    fn serves_clients(&self, node: NodeId, address: &str) {
        let _ = (node, address);
    }

    /// Another node of the cluster does not listen to this one any more, and never will: it knows this node
    /// with another data folder than it lives in, or as removed, or it hears another process in its place.
    fn disowned(&self, by: NodeId, why: Admission) {
        let _ = (by, why);
    }

    /// A snapshot is offered. Called on a thread that may block.
    ///
    /// At most one receiver for a replica is alive at a time; a receiver that is dropped before `finish`
    /// keeps what it has, so that the transfer can be resumed.
    ///
    /// # Errors
    /// Says why the snapshot is not wanted or cannot be stored.
    fn begin_snapshot(
        &self,
        from: NodeId,
        offer: SnapshotOffer,
    ) -> Result<Box<dyn SnapshotReceiver>, SnapshotRefusal>;

    /// Stores a plugin so that it survives a crash, and makes it ready to run if that is wanted.
    async fn store_plugin(&self, from: NodeId, plugin: PluginUpload) -> Result<(), UploadRefusal>;

    /// A plugin's bytes, `None` if this node does not hold them. An error is this node's own failure.
    async fn load_plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, String>;

    /// Takes what replicas of that node have noted of their states. Must not block.
    fn attested(&self, from: NodeId, attestations: Vec<Attestation>);

    /// Takes what is wrong with that node, in the place of what it told before. Must not block.
    fn troubled(&self, from: NodeId, troubles: Troubles) {
        let _ = (from, troubles);
    }

    /// Takes what tenants use on that node, if it says so, and tells what they may use there; none: this node
    /// does not lead the catalog. Must not block.
    fn share_quotas(&self, from: NodeId, uses: Option<TenantUses>) -> Option<TenantShares> {
        let _ = (from, uses);
        None
    }

    /// Serves a call to the leader of a range. Returns `None` while the node is starting or shutting down.
    async fn call_range(&self, request: RangeRequest) -> Option<RangeReply> {
        let _ = request;
        None
    }

    /// Answers the placement driver's survey. Returns `None` while the node is starting or shutting down.
    async fn report(&self, survey: Survey) -> Option<NodeReport> {
        let _ = survey;
        None
    }

    /// Serves the events and consumers of a range. Returns `None` while the node is starting or shutting down.
    fn events(&self, requests: EventsRequests) -> Option<EventsReplies> {
        drop(requests);
        None
    }

    /// Makes a change of the catalog, if this node leads the system group. Must not forward it further.
    async fn change_catalog(
        &self,
        from: NodeId,
        command: Bytes,
        deadline: std::time::Duration,
    ) -> CatalogAnswer;
}
