//! Runs the task that connects a lane to a peer, and reconnects it with backoff.

use super::{
    losses::Losses,
    peers::Inner,
    places::Places,
    queue::{LaneQueue, Outgoing},
};
use crate::{
    CallError, HelloRefused, Lane, PeerIdentity, PeerInbound, PeersConfig, connection::Target,
    hello::greeting_of,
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
const TOLD_MAX: usize = 8;

/// Keeps one lane connected until the peer is removed.
pub(crate) struct LaneTask {
    /// Receives the peer addresses that this lane learns.
    inner: Weak<Inner>,
    identity: PeerIdentity,
    config: Arc<PeersConfig>,
    losses: Arc<Losses>,
    inbound: Arc<dyn PeerInbound>,
    node: NodeId,
    lane: Lane,
    number: usize,
    queue: Arc<LaneQueue>,
    places: watch::Receiver<Places>,
    /// The number of failed attempts since the lane last connected or learned a new address. It selects the
    /// next address to try.
    attempts: usize,
    backoff: Backoff,
    /// The errors that were logged since the lane was last connected, so that each is logged only once.
    told: Vec<CallError>,
}

impl LaneTask {
    pub(crate) fn new(
        inner: &Arc<Inner>,
        node: NodeId,
        lane: Lane,
        number: usize,
        queue: Arc<LaneQueue>,
        places: watch::Receiver<Places>,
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
            places,
            attempts: 0,
            told: Vec::new(),
        }
    }

    pub(crate) async fn run(mut self, end: CancellationToken) {
        loop {
            let places = self.places.borrow_and_update().clone();
            let target = Target { node: self.node, address: places.after(self.attempts).to_owned() };
            let (mut news, address) = (self.places.clone(), target.address.clone());
            let lost = tokio::select! {
                () = end.cancelled() => break,
                () = turned(self.places.clone(), places.first(), &address) => None,
                error = self.connect_and_send(target, places.first()) => Some(error),
            };
            let Some(error) = lost else {
                self.attempts = 0;
                self.backoff.reset();
                self.told.clear();
                self.tell_if(self.queue.connecting());
                continue;
            };
            if let Some(admission) = error.admission() {
                self.queue.kept_apart(admission);
            }
            if let CallError::Refused { refused, address, .. } = &error {
                self.refused(refused, address);
            }
            self.tell_if(self.queue.broken());
            self.log(error);
            tokio::select! {
                () = end.cancelled() => break,
                () = changed(&mut news) => {
                    // Try the new address next. It is either the preferred address or the first fallback.
                    self.attempts = usize::from(news.borrow().first() == places.first());
                    self.backoff.reset();
                    self.tell_if(self.queue.connecting());
                }
                () = tokio::time::sleep(self.backoff.wait()) => {}
            }
        }
        self.queue.broken();
    }

    /// Handles a refused handshake: reports this node's exclusion from the cluster, or records which node is
    /// really at `address`.
    fn refused(&self, refused: &HelloRefused, address: &str) {
        match refused {
            HelloRefused::OtherFolder { cluster } if self.identity.is_of(*cluster) => {
                self.inbound.disowned(self.node, Admission::OtherFolder);
            }
            HelloRefused::Removed { cluster } if self.identity.is_of(*cluster) => {
                self.inbound.disowned(self.node, Admission::Removed);
            }
            HelloRefused::RunsTwice { cluster } if self.identity.is_of(*cluster) => {
                self.inbound.disowned(self.node, Admission::RunsTwice);
            }
            HelloRefused::WrongNode { node } => {
                if let Some(inner) = self.inner.upgrade() {
                    inner.hear_of(*node, address);
                }
            }
            _ => {}
        }
    }

    fn tell_if(&self, lost: bool) {
        if lost {
            self.losses.add(self.node);
        }
    }

    /// Logs a warning once per error, and only on the control lane, because all lanes to a peer hit the same
    /// errors.
    fn log(&mut self, error: CallError) {
        let Self { node, lane, number, .. } = self;
        if *lane != Lane::Control || self.told.contains(&error) {
            tracing::debug!(%node, %lane, number, %error, "lane connection failed; retrying");
        } else {
            tracing::warn!(%node, %error, "peer connection failed; retrying");
            self.told.truncate(TOLD_MAX - 1);
            self.told.insert(0, error);
        }
    }

    /// Connects, and sends until the connection is lost. Returns the cause.
    async fn connect_and_send(&mut self, target: Target, first: &str) -> CallError {
        let outgoing = self.queue.outgoing();
        let connecting = self.connect(&target, outgoing);
        let connected = match tokio::time::timeout(self.config.connect_timeout, connecting).await {
            Ok(connected) => connected,
            Err(_) => Err(target.unreachable_because("no response".to_owned())),
        };
        let (welcomes, reads) = match connected {
            Ok(connected) => connected,
            Err(error) => {
                self.attempts += 1;
                return error;
            }
        };
        self.attempts = 0;
        self.queue.connected(reads);
        if let Some(inner) = self.inner.upgrade() {
            inner.met(&target, first);
        }
        let since = Instant::now();
        let (node, lane, number) = (self.node, self.lane, self.number);
        match lane {
            Lane::Control => tracing::info!(%node, address = target.address, "peer connected"),
            Lane::Append => tracing::debug!(%node, number, address = target.address, "lane connected"),
        }
        let error = self.listen(&target, welcomes).await;
        self.told.clear();
        // Keep backing off if the connection broke soon after it was established.
        if since.elapsed() >= self.config.backoff_max {
            self.backoff.reset();
        }
        error
    }

    /// Connects and completes the handshake. Returns the reply stream, and the highest level that the peer
    /// supports.
    async fn connect(
        &self,
        target: &Target,
        outgoing: Outgoing,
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
            client.exchange(frames).await.map_err(|status| target.ended(&status))?.into_inner();
        match welcomes.message().await {
            Ok(Some(welcome)) => {
                let greeting = greeting_of(target.node, &welcome)
                    .map_err(|error| CallError::Answer { node: target.node, cause: error.to_string() })?;
                target.admitted(&greeting, self.inbound.admits(&greeting))?;
                Ok((welcomes, greeting.reads))
            }
            Ok(None) => Err(target.broken("the peer closed the stream during the handshake")),
            Err(status) => Err(target.ended(&status)),
        }
    }

    /// Reads the reply stream until it ends, and returns the cause. After the handshake, it carries only the
    /// addresses of other nodes.
    async fn listen(&self, target: &Target, mut welcomes: Streaming<LaneWelcome>) -> CallError {
        loop {
            match welcomes.message().await {
                Ok(Some(LaneWelcome { places, .. })) => {
                    let Some(inner) = self.inner.upgrade() else { return CallError::Closed };
                    places.iter().for_each(|place| inner.hear_of(NodeId(place.node), &place.address));
                }
                Ok(None) => return target.broken("the peer closed the stream"),
                Err(status) => return target.ended(&status),
            }
        }
    }
}

/// Waits until the peer's preferred address is neither `preferred` (its value when the attempt began) nor
/// `address` (the one in use).
async fn turned(mut places: watch::Receiver<Places>, first: &str, address: &str) {
    let is_elsewhere = |places: &Places| ![first, address].contains(&places.first());
    if places.wait_for(is_elsewhere).await.is_err() {
        // The sender is dropped only with the `Peer`, which also cancels this lane.
        std::future::pending::<()>().await;
    }
}

/// Waits until the peer's addresses change.
async fn changed(places: &mut watch::Receiver<Places>) {
    if places.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}
