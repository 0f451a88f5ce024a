//! A mock `PeerInbound` that records its calls, and whose responses tests can configure.

use super::{SnapshotStore, soon};
use crate::{
    CatalogResponse, Lane, PeerInbound, PluginUpload, SnapshotOffer, SnapshotReceiver, SnapshotRefusal,
    Troubles, UploadRefusal,
};
use bytes::Bytes;
use quorate_proto::peer::v1::RaftMessage;
use quorate_types::{Admission, Attestation, FolderId, Greeting, Met, NodeId, PluginDigest};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{Semaphore, mpsc};

/// A recorded call of the mock.
#[derive(Debug, PartialEq)]
pub(in crate::tests) enum Seen {
    Message(NodeId, Lane, Box<RaftMessage>),
    Unreachable(NodeId),
    Disowned(NodeId, Admission),
}

impl Seen {
    pub(in crate::tests) fn message(from: NodeId, lane: Lane, message: RaftMessage) -> Self {
        Self::Message(from, lane, Box::new(message))
    }
}

/// The mock's configurable responses and recorded data, shared with the test.
#[derive(Default)]
pub(in crate::tests) struct Behaviour {
    pub(in crate::tests) snapshots: SnapshotStore,
    pub(in crate::tests) plugins: Mutex<BTreeMap<PluginDigest, Bytes>>,
    pub(in crate::tests) plugin_refusal: Mutex<Option<UploadRefusal>>,
    pub(in crate::tests) catalog_answer: Mutex<Option<CatalogResponse>>,
    pub(in crate::tests) stranger: Mutex<Option<(NodeId, Admission)>>,
    /// The reply to cluster discovery requests.
    pub(in crate::tests) met: Mutex<Option<Met>>,
    /// A node, and the only data directory with which it is admitted.
    pub(in crate::tests) folder: Mutex<Option<(NodeId, FolderId)>>,
    pub(in crate::tests) changes: Mutex<Vec<(NodeId, Bytes, Duration)>>,
    pub(in crate::tests) troubles: Mutex<Vec<(NodeId, Troubles)>>,
    /// The addresses that peers have advertised.
    pub(in crate::tests) greeted: Mutex<BTreeMap<NodeId, String>>,
    pub(in crate::tests) attested: Mutex<Vec<(NodeId, Vec<Attestation>)>>,
}

/// The test's end of a mock `PeerInbound`, which yields the recorded calls.
pub(in crate::tests) struct Recorder {
    sender: mpsc::UnboundedSender<Seen>,
    seen: mpsc::UnboundedReceiver<Seen>,
    pub(in crate::tests) behaviour: Arc<Behaviour>,
    /// Gains a permit for each catalog change. Such a call hangs unless `catalog_response` is set.
    pub(in crate::tests) catalog_calls: Arc<Semaphore>,
}

impl Recorder {
    pub(in crate::tests) fn new() -> Self {
        let (sender, seen) = mpsc::unbounded_channel();
        Self { sender, seen, behaviour: Arc::default(), catalog_calls: Arc::new(Semaphore::new(0)) }
    }

    pub(in crate::tests) fn inbound(&self) -> Inbound {
        Inbound {
            sender: self.sender.clone(),
            behaviour: self.behaviour.clone(),
            catalog_calls: self.catalog_calls.clone(),
        }
    }

    pub(in crate::tests) async fn next(&mut self) -> Seen {
        soon("a call is recorded", self.seen.recv()).await.expect("the recorder holds a sender")
    }

    /// Waits for the next message, skipping other calls.
    pub(in crate::tests) async fn next_message(&mut self) -> (NodeId, Lane, RaftMessage) {
        loop {
            if let Seen::Message(from, lane, message) = self.next().await {
                return (from, lane, *message);
            }
        }
    }

    /// Waits until a node is reported unreachable, skipping other calls.
    pub(in crate::tests) async fn next_unreachable(&mut self) -> NodeId {
        loop {
            if let Seen::Unreachable(node) = self.next().await {
                return node;
            }
        }
    }

    /// Waits until a peer has permanently refused this node, skipping other calls.
    pub(in crate::tests) async fn next_disowned(&mut self) -> (NodeId, Admission) {
        loop {
            if let Seen::Disowned(node, why) = self.next().await {
                return (node, why);
            }
        }
    }

    /// Returns the calls recorded so far, without waiting.
    pub(in crate::tests) fn drain(&mut self) -> Vec<Seen> {
        std::iter::from_fn(|| self.seen.try_recv().ok()).collect()
    }
}

pub(in crate::tests) struct Inbound {
    sender: mpsc::UnboundedSender<Seen>,
    behaviour: Arc<Behaviour>,
    catalog_calls: Arc<Semaphore>,
}

#[tonic::async_trait]
impl PeerInbound for Inbound {
    fn receive(&self, from: NodeId, lane: Lane, messages: Vec<RaftMessage>) {
        for message in messages {
            let _ = self.sender.send(Seen::Message(from, lane, Box::new(message)));
        }
    }

    fn unreachable(&self, node: NodeId) {
        let _ = self.sender.send(Seen::Unreachable(node));
    }

    fn check_admission(&self, greeting: &Greeting) -> Admission {
        let Greeting { node, folder, .. } = *greeting;
        if let Some((stranger, admission)) = *self.behaviour.stranger.lock().expect("not poisoned")
            && stranger == node
        {
            return admission;
        }
        match *self.behaviour.folder.lock().expect("not poisoned") {
            Some((of, known)) if of == node && known != folder => Admission::OtherFolder,
            _ => Admission::Welcome,
        }
    }

    fn address_advertised(&self, by: NodeId, address: &str) {
        self.behaviour.greeted.lock().expect("not poisoned").insert(by, address.to_owned());
    }

    fn discover_cluster(&self, _greeting: &Greeting) -> Option<Met> {
        self.behaviour.met.lock().expect("not poisoned").clone()
    }

    fn excluded_by(&self, by: NodeId, why: Admission) {
        let _ = self.sender.send(Seen::Disowned(by, why));
    }

    fn begin_snapshot(
        &self,
        _from: NodeId,
        offer: SnapshotOffer,
    ) -> Result<Box<dyn SnapshotReceiver>, SnapshotRefusal> {
        self.behaviour.snapshots.begin(offer)
    }

    async fn store_plugin(&self, _from: NodeId, plugin: PluginUpload) -> Result<(), UploadRefusal> {
        if let Some(refusal) = self.behaviour.plugin_refusal.lock().expect("not poisoned").clone() {
            return Err(refusal);
        }
        self.behaviour.plugins.lock().expect("not poisoned").insert(plugin.digest, plugin.bytes);
        Ok(())
    }

    async fn load_plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, String> {
        Ok(self.behaviour.plugins.lock().expect("not poisoned").get(&digest).cloned())
    }

    fn receive_problems(&self, from: NodeId, troubles: Troubles) {
        self.behaviour.troubles.lock().expect("not poisoned").push((from, troubles));
    }

    fn receive_attestations(&self, from: NodeId, attestations: Vec<Attestation>) {
        self.behaviour.attested.lock().expect("not poisoned").push((from, attestations));
    }

    async fn change_catalog(&self, from: NodeId, command: Bytes, deadline: Duration) -> CatalogResponse {
        self.behaviour.changes.lock().expect("not poisoned").push((from, command, deadline));
        self.catalog_calls.add_permits(1);
        let answer = self.behaviour.catalog_answer.lock().expect("not poisoned").clone();
        match answer {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }
}
