//! A mock `PeerInbound` that records its calls, and whose responses tests can configure.

use super::{SnapshotStore, with_timeout};
use crate::{
    CatalogResponse, Lane, NodeProblems, PeerInbound, PluginUpload, SnapshotOffer, SnapshotReceiver,
    SnapshotRefusal, UploadRefusal,
};
use bytes::Bytes;
use quorate_proto::peer::v1::RaftMessage;
use quorate_types::{Admission, Attestation, DirectoryId, DiscoveryReply, Handshake, NodeId, PluginDigest};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{Semaphore, mpsc};

/// A recorded call of the mock.
#[derive(Debug, PartialEq)]
pub(in crate::tests) enum InboundCall {
    Message(NodeId, Lane, Box<RaftMessage>),
    Unreachable(NodeId),
    Excluded(NodeId, Admission),
}

impl InboundCall {
    pub(in crate::tests) fn message(from: NodeId, lane: Lane, message: RaftMessage) -> Self {
        Self::Message(from, lane, Box::new(message))
    }
}

/// The mock's configurable responses and recorded data, shared with the test.
#[derive(Default)]
pub(in crate::tests) struct MockState {
    pub(in crate::tests) snapshots: SnapshotStore,
    pub(in crate::tests) plugins: Mutex<BTreeMap<PluginDigest, Bytes>>,
    pub(in crate::tests) plugin_refusal: Mutex<Option<UploadRefusal>>,
    pub(in crate::tests) catalog_response: Mutex<Option<CatalogResponse>>,
    pub(in crate::tests) admission_override: Mutex<Option<(NodeId, Admission)>>,
    /// The reply to cluster discovery requests.
    pub(in crate::tests) discovery_reply: Mutex<Option<DiscoveryReply>>,
    /// A node, and the only data directory with which it is admitted.
    pub(in crate::tests) registered_directory: Mutex<Option<(NodeId, DirectoryId)>>,
    pub(in crate::tests) catalog_changes: Mutex<Vec<(NodeId, Bytes, Duration)>>,
    pub(in crate::tests) problems: Mutex<Vec<(NodeId, NodeProblems)>>,
    /// The addresses that peers have advertised.
    pub(in crate::tests) advertised_addresses: Mutex<BTreeMap<NodeId, String>>,
    pub(in crate::tests) attestations: Mutex<Vec<(NodeId, Vec<Attestation>)>>,
}

/// The test's end of a mock `PeerInbound`, which yields the recorded calls.
pub(in crate::tests) struct Recorder {
    sender: mpsc::UnboundedSender<InboundCall>,
    calls: mpsc::UnboundedReceiver<InboundCall>,
    pub(in crate::tests) mock: Arc<MockState>,
    /// Gains a permit for each catalog change. Such a call hangs unless `catalog_response` is set.
    pub(in crate::tests) catalog_calls: Arc<Semaphore>,
}

impl Recorder {
    pub(in crate::tests) fn new() -> Self {
        let (sender, calls) = mpsc::unbounded_channel();
        Self { sender, calls, mock: Arc::default(), catalog_calls: Arc::new(Semaphore::new(0)) }
    }

    pub(in crate::tests) fn inbound(&self) -> MockInbound {
        MockInbound {
            sender: self.sender.clone(),
            mock: self.mock.clone(),
            catalog_calls: self.catalog_calls.clone(),
        }
    }

    pub(in crate::tests) async fn next(&mut self) -> InboundCall {
        with_timeout("a call is recorded", self.calls.recv()).await.expect("the recorder holds a sender")
    }

    /// Waits for the next message, skipping other calls.
    pub(in crate::tests) async fn next_message(&mut self) -> (NodeId, Lane, RaftMessage) {
        loop {
            if let InboundCall::Message(from, lane, message) = self.next().await {
                return (from, lane, *message);
            }
        }
    }

    /// Waits until a node is reported unreachable, skipping other calls.
    pub(in crate::tests) async fn next_unreachable(&mut self) -> NodeId {
        loop {
            if let InboundCall::Unreachable(node) = self.next().await {
                return node;
            }
        }
    }

    /// Waits until a peer has permanently refused this node, skipping other calls.
    pub(in crate::tests) async fn next_exclusion(&mut self) -> (NodeId, Admission) {
        loop {
            if let InboundCall::Excluded(node, reason) = self.next().await {
                return (node, reason);
            }
        }
    }

    /// Returns the calls recorded so far, without waiting.
    pub(in crate::tests) fn drain(&mut self) -> Vec<InboundCall> {
        std::iter::from_fn(|| self.calls.try_recv().ok()).collect()
    }
}

pub(in crate::tests) struct MockInbound {
    sender: mpsc::UnboundedSender<InboundCall>,
    mock: Arc<MockState>,
    catalog_calls: Arc<Semaphore>,
}

#[tonic::async_trait]
impl PeerInbound for MockInbound {
    fn receive(&self, from: NodeId, lane: Lane, messages: Vec<RaftMessage>) {
        for message in messages {
            let _ = self.sender.send(InboundCall::Message(from, lane, Box::new(message)));
        }
    }

    fn unreachable(&self, node: NodeId) {
        let _ = self.sender.send(InboundCall::Unreachable(node));
    }

    fn check_admission(&self, handshake: &Handshake) -> Admission {
        let Handshake { node, directory, .. } = *handshake;
        if let Some((overridden, admission)) = *self.mock.admission_override.lock().expect("not poisoned")
            && overridden == node
        {
            return admission;
        }
        match *self.mock.registered_directory.lock().expect("not poisoned") {
            Some((registered_node, known)) if registered_node == node && known != directory => {
                Admission::OtherDirectory
            }
            _ => Admission::Accepted,
        }
    }

    fn address_advertised(&self, peer: NodeId, address: &str) {
        self.mock.advertised_addresses.lock().expect("not poisoned").insert(peer, address.to_owned());
    }

    fn discover_cluster(&self, _handshake: &Handshake) -> Option<DiscoveryReply> {
        self.mock.discovery_reply.lock().expect("not poisoned").clone()
    }

    fn excluded_by(&self, peer: NodeId, reason: Admission) {
        let _ = self.sender.send(InboundCall::Excluded(peer, reason));
    }

    fn begin_snapshot(
        &self,
        _from: NodeId,
        offer: SnapshotOffer,
    ) -> Result<Box<dyn SnapshotReceiver>, SnapshotRefusal> {
        self.mock.snapshots.begin(offer)
    }

    async fn store_plugin(&self, _from: NodeId, plugin: PluginUpload) -> Result<(), UploadRefusal> {
        if let Some(refusal) = self.mock.plugin_refusal.lock().expect("not poisoned").clone() {
            return Err(refusal);
        }
        self.mock.plugins.lock().expect("not poisoned").insert(plugin.digest, plugin.bytes);
        Ok(())
    }

    async fn load_plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, String> {
        Ok(self.mock.plugins.lock().expect("not poisoned").get(&digest).cloned())
    }

    fn receive_problems(&self, from: NodeId, problems: NodeProblems) {
        self.mock.problems.lock().expect("not poisoned").push((from, problems));
    }

    fn receive_attestations(&self, from: NodeId, attestations: Vec<Attestation>) {
        self.mock.attestations.lock().expect("not poisoned").push((from, attestations));
    }

    async fn change_catalog(&self, from: NodeId, command: Bytes, timeout: Duration) -> CatalogResponse {
        self.mock.catalog_changes.lock().expect("not poisoned").push((from, command, timeout));
        self.catalog_calls.add_permits(1);
        let response = self.mock.catalog_response.lock().expect("not poisoned").clone();
        match response {
            Some(response) => response,
            None => std::future::pending().await,
        }
    }
}
