//! Runs the task that connects a lane (a connection for Raft messages) to a peer, and reconnects it with
//! backoff.

use super::{
    addresses::PeerAddresses,
    losses::LossReporter,
    peers::PeersInner,
    queue::{EnvelopeStream, LaneQueue},
};
use crate::{
    CallError, HandshakeRefusal, Lane, PeerIdentity, PeerInbound, PeersConfig, connection::Target,
    handshake::handshake_from_welcome,
};
use futures::StreamExt;
use quorate_proto::peer::v1::{LaneFrame, LaneHello, LaneWelcome, lane_frame::Frame};
use quorate_types::{Admission, Backoff, Level, NodeId};
use std::{
    sync::{Arc, Weak},
    time::Instant,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Streaming;

/// The number of logged errors that a lane remembers for deduplication: about one per candidate address of
/// the peer.
const LOGGED_ERRORS_MAX: usize = 8;

/// The task that keeps one lane (a connection for Raft messages) connected until the peer is removed.
pub(crate) struct LaneTask {
    /// The transport's shared state, in which this task records the peer addresses that it learns.
    inner: Weak<PeersInner>,
    identity: PeerIdentity,
    config: Arc<PeersConfig>,
    losses: Arc<LossReporter>,
    inbound: Arc<dyn PeerInbound>,
    node: NodeId,
    lane: Lane,
    number: usize,
    queue: Arc<LaneQueue>,
    addresses: watch::Receiver<PeerAddresses>,
    /// The number of failed attempts since the lane last connected or learned a new address. It selects the
    /// next address to try.
    failed_attempts: usize,
    backoff: Backoff,
    /// The errors that were logged since the lane was last connected, so that each is logged only once.
    logged_errors: Vec<CallError>,
}

impl LaneTask {
    pub(crate) fn new(
        inner: &Arc<PeersInner>,
        node: NodeId,
        lane: Lane,
        number: usize,
        queue: Arc<LaneQueue>,
        addresses: watch::Receiver<PeerAddresses>,
    ) -> Self {
        let config = inner.config.clone();
        Self {
            inner: Arc::downgrade(inner),
            identity: inner.identity.clone(),
            backoff: Backoff::new(config.backoff_min, config.backoff_max),
            config,
            losses: inner.losses.clone(),
            inbound: inner.inbound.clone(),
            node,
            lane,
            number,
            queue,
            addresses,
            failed_attempts: 0,
            logged_errors: Vec::new(),
        }
    }

    pub(crate) async fn run(mut self, cancel: CancellationToken) {
        loop {
            let addresses = self.addresses.borrow_and_update().clone();
            let target =
                Target { node: self.node, address: addresses.for_attempt(self.failed_attempts).to_owned() };
            let (mut updates, address) = (self.addresses.clone(), target.address.clone());
            let failure = tokio::select! {
                () = cancel.cancelled() => break,
                () = wait_for_move(self.addresses.clone(), addresses.preferred(), &address) => None,
                error = self.connect_and_send(target, addresses.preferred()) => Some(error),
            };
            let Some(error) = failure else {
                self.failed_attempts = 0;
                self.backoff.reset();
                self.logged_errors.clear();
                self.report_loss_if(self.queue.mark_connecting());
                continue;
            };
            if let Some(admission) = error.admission() {
                self.queue.set_refusal(admission);
            }
            if let CallError::Refused { refused, address, .. } = &error {
                self.handle_refusal(refused, address);
            }
            self.report_loss_if(self.queue.mark_broken());
            self.log_error(error);
            tokio::select! {
                () = cancel.cancelled() => break,
                () = wait_for_address_change(&mut updates) => {
                    // Try the new address next. It is either the preferred address or the first fallback.
                    self.failed_attempts = usize::from(updates.borrow().preferred() == addresses.preferred());
                    self.backoff.reset();
                    self.report_loss_if(self.queue.mark_connecting());
                }
                () = tokio::time::sleep(self.backoff.next_delay()) => {}
            }
        }
        self.queue.mark_broken();
    }

    /// Handles a refused handshake: reports this node's exclusion from the cluster, or records which node is
    /// really at `address`.
    fn handle_refusal(&self, refused: &HandshakeRefusal, address: &str) {
        match refused {
            HandshakeRefusal::OtherDirectory { cluster } if self.identity.trusts_cluster(*cluster) => {
                self.inbound.excluded_by(self.node, Admission::OtherDirectory);
            }
            HandshakeRefusal::Removed { cluster } if self.identity.trusts_cluster(*cluster) => {
                self.inbound.excluded_by(self.node, Admission::Removed);
            }
            HandshakeRefusal::DuplicateProcess { cluster } if self.identity.trusts_cluster(*cluster) => {
                self.inbound.excluded_by(self.node, Admission::DuplicateProcess);
            }
            HandshakeRefusal::WrongNode { node } => {
                if let Some(inner) = self.inner.upgrade() {
                    inner.add_address_hint(*node, address);
                }
            }
            _ => {}
        }
    }

    fn report_loss_if(&self, lost: bool) {
        if lost {
            self.losses.add(self.node);
        }
    }

    /// Logs a warning once per error. Only the control lane (the connection for votes and heartbeats) logs,
    /// because all connections to a peer hit the same errors.
    fn log_error(&mut self, error: CallError) {
        let Self { node, lane, number, .. } = self;
        if *lane != Lane::Control || self.logged_errors.contains(&error) {
            tracing::debug!(%node, %lane, number, %error, "lane connection failed; retrying");
        } else {
            tracing::warn!(%node, %error, "peer connection failed; retrying");
            self.logged_errors.truncate(LOGGED_ERRORS_MAX - 1);
            self.logged_errors.insert(0, error);
        }
    }

    /// Connects, and sends until the connection is lost. Returns the cause.
    async fn connect_and_send(&mut self, target: Target, preferred: &str) -> CallError {
        let outgoing = self.queue.outgoing();
        let connecting = self.connect(&target, outgoing);
        let connected = match tokio::time::timeout(self.config.connect_timeout, connecting).await {
            Ok(connected) => connected,
            Err(_) => Err(target.unreachable_because("no response".to_owned())),
        };
        let (welcomes, max_level) = match connected {
            Ok(connected) => connected,
            Err(error) => {
                self.failed_attempts += 1;
                return error;
            }
        };
        self.failed_attempts = 0;
        self.queue.mark_connected(max_level);
        if let Some(inner) = self.inner.upgrade() {
            inner.confirm_address(&target, preferred);
        }
        let connected_at = Instant::now();
        let (node, lane, number) = (self.node, self.lane, self.number);
        match lane {
            Lane::Control => tracing::info!(%node, address = target.address, "peer connected"),
            Lane::Append => tracing::debug!(%node, number, address = target.address, "lane connected"),
        }
        let error = self.read_replies(&target, welcomes).await;
        self.logged_errors.clear();
        // Keep backing off if the connection broke soon after it was established.
        if connected_at.elapsed() >= self.config.backoff_max {
            self.backoff.reset();
        }
        error
    }

    /// Connects and completes the handshake. Returns the reply stream, and the highest cluster protocol
    /// version that the peer supports.
    async fn connect(
        &self,
        target: &Target,
        outgoing: EnvelopeStream,
    ) -> Result<(Streaming<LaneWelcome>, Level), CallError> {
        let mut client = target.connect(&self.config).await?;
        let hello = LaneFrame {
            frame: Some(Frame::Hello(LaneHello {
                hello: Some(self.identity.hello(target.node)),
                kind: self.lane.to_wire().into(),
                number: u32::try_from(self.number).unwrap_or(u32::MAX),
            })),
        };
        let envelopes = outgoing.map(|envelope| LaneFrame { frame: Some(Frame::Envelope(envelope)) });
        let frames = futures::stream::once(std::future::ready(hello)).chain(envelopes);
        let mut welcomes =
            client.exchange(frames).await.map_err(|status| target.status_error(&status))?.into_inner();
        match welcomes.message().await {
            Ok(Some(welcome)) => {
                let handshake = handshake_from_welcome(target.node, &welcome).map_err(|error| {
                    CallError::InvalidResponse { node: target.node, cause: error.to_string() }
                })?;
                target.require_admitted(&handshake, self.inbound.check_admission(&handshake))?;
                Ok((welcomes, handshake.max_level))
            }
            Ok(None) => Err(target.connection_lost("the peer closed the stream during the handshake")),
            Err(status) => Err(target.status_error(&status)),
        }
    }

    /// Reads the reply stream until it ends, and returns the cause. After the handshake, it carries only the
    /// addresses of other nodes.
    async fn read_replies(&self, target: &Target, mut welcomes: Streaming<LaneWelcome>) -> CallError {
        loop {
            match welcomes.message().await {
                Ok(Some(LaneWelcome { places, .. })) => {
                    let Some(inner) = self.inner.upgrade() else { return CallError::Closed };
                    places.iter().for_each(|hint| inner.add_address_hint(NodeId(hint.node), &hint.address));
                }
                Ok(None) => return target.connection_lost("the peer closed the stream"),
                Err(status) => return target.status_error(&status),
            }
        }
    }
}

/// Waits until the peer's preferred address is neither `preferred` (its value when the attempt began) nor
/// `address` (the one in use).
async fn wait_for_move(mut addresses: watch::Receiver<PeerAddresses>, preferred: &str, address: &str) {
    let has_moved = |addresses: &PeerAddresses| ![preferred, address].contains(&addresses.preferred());
    if addresses.wait_for(has_moved).await.is_err() {
        // The sender is dropped only with the `Peer`, which also cancels this lane.
        std::future::pending::<()>().await;
    }
}

/// Waits until the peer's addresses change.
async fn wait_for_address_change(addresses: &mut watch::Receiver<PeerAddresses>) {
    if addresses.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}
