//! Implements the `Peer` gRPC service: authenticates peers, and passes their messages and calls to the local
//! node.

use crate::{
    Lane, NodeProblems, PeerIdentity, PeerInbound, PeersConfig, UploadRefusal, attest,
    background::Background,
    catalog,
    connection::describe_status,
    discovery, plugin, quotas,
    refusal_log::RefusalLog,
    report,
    snapshot::{IncomingSnapshots, ReceiveTask},
};
use futures::{StreamExt, stream::BoxStream};
use quorate_proto::peer::v1::{
    AttestReply, AttestRequest, ChangeCatalogReply, ChangeCatalogRequest, Envelope, EventsFrame, EventsReply,
    FetchPluginRequest, Hello, LaneFrame, LaneKind, LaneWelcome, MeetReply, MeetRequest, NodePlace,
    PluginFrame, PluginStored, PushPluginReply, RangeReply, RangeRequest, ReportReply, ReportRequest,
    ShareQuotasReply, ShareQuotasRequest, SnapshotFrame, SnapshotReply, TroublesReply, TroublesRequest,
    lane_frame, peer_server, plugin_frame, push_plugin_reply::Reply as PushReply, snapshot_frame,
};
use quorate_tls::{Certificates, ConnectionInfo};
use quorate_types::{Handshake, NodeId};
use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tonic::{Request, Response, Status, Streaming};

/// The maximum number of peers whose advertised addresses are remembered.
const ADVERTISED_ADDRESSES_MAX: usize = 1_000;

/// The server side of the transport. Clones share their state.
///
/// Add [`PeerServer::into_service`] to the node's tonic server, and enable HTTP/2 keep-alives there. Call
/// [`PeerServer::shutdown`] before that server's graceful shutdown, which would otherwise wait forever for
/// the open streams.
#[derive(Clone)]
pub struct PeerServer {
    shared: Arc<Shared>,
}

struct Shared {
    identity: PeerIdentity,
    config: Arc<PeersConfig>,
    inbound: Arc<dyn PeerInbound>,
    snapshot_receives: Arc<IncomingSnapshots>,
    /// The runtime that receives snapshots.
    background: Background,
    plugin_receives: Semaphore,
    /// The addresses that peers have advertised.
    advertised_addresses: watch::Sender<BTreeMap<NodeId, String>>,
    refusal_log: RefusalLog,
    shutdown: CancellationToken,
    tasks: TaskTracker,
}

impl PeerServer {
    /// Creates a server that passes all messages and calls to `inbound`.
    #[must_use]
    pub fn new(identity: PeerIdentity, config: PeersConfig, inbound: Arc<dyn PeerInbound>) -> Self {
        Self {
            shared: Arc::new(Shared {
                identity,
                snapshot_receives: Arc::new(IncomingSnapshots::new(&config)),
                background: Background::default(),
                plugin_receives: Semaphore::new(config.plugin_receives_max.max(1)),
                advertised_addresses: watch::Sender::default(),
                refusal_log: RefusalLog::default(),
                config: Arc::new(config),
                inbound,
                shutdown: CancellationToken::new(),
                tasks: TaskTracker::new(),
            }),
        }
    }

    /// Returns the tonic service, with its message size limits set.
    #[must_use]
    pub fn into_service(self) -> peer_server::PeerServer<Self> {
        let frame_bytes_max = self.shared.config.frame_bytes_max();
        peer_server::PeerServer::new(self)
            .max_decoding_message_size(frame_bytes_max)
            .max_encoding_message_size(frame_bytes_max)
    }

    /// Changes [`PeersConfig::snapshot_receives_max`]. Transfers in progress continue.
    pub fn set_snapshot_receives_max(&self, max: usize) {
        self.shared.snapshot_receives.permits.set_max(max);
    }

    /// Ends all lanes and transfers, and waits until their tasks have stopped calling the `PeerInbound`.
    /// Later calls are refused.
    pub async fn shutdown(&self) {
        self.shared.shutdown.cancel();
        self.shared.tasks.close();
        self.shared.tasks.wait().await;
    }
}

impl fmt::Debug for PeerServer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PeerServer").field("identity", &self.shared.identity).finish_non_exhaustive()
    }
}

/// Information about a call's connection. `None` if the server has no TLS layer that provides it.
type Connection = Option<ConnectionInfo>;

fn connection_of<T>(request: &Request<T>) -> Connection {
    request.extensions().get::<ConnectionInfo>().cloned()
}

impl Shared {
    fn admit_node(
        &self,
        hello: Option<&Hello>,
        connection: Option<&ConnectionInfo>,
    ) -> Result<NodeId, Status> {
        self.admit(hello, connection).map(|handshake| handshake.node)
    }

    /// Validates the caller's handshake, and its certificate if one is required. Does not check admission.
    fn authenticate(
        &self,
        hello: Option<&Hello>,
        connection: Option<&ConnectionInfo>,
    ) -> Result<Handshake, Status> {
        let handshake = self.identity.check_hello(hello)?;
        let settings = self.config.certificates.as_deref().map(Certificates::settings);
        self.identity.authenticate(&handshake, settings, connection)?;
        if let Some(connection) = connection {
            connection.mark_as_peer();
        }
        Ok(handshake)
    }

    /// Authenticates the caller, checks its admission, and records the addresses that it advertises.
    fn admit(&self, hello: Option<&Hello>, connection: Option<&ConnectionInfo>) -> Result<Handshake, Status> {
        if self.shutdown.is_cancelled() {
            return Err(Status::unavailable("the node is shutting down"));
        }
        let handshake = self.authenticate(hello, connection)?;
        let admission = self.inbound.check_admission(&handshake);
        let address = hello.map_or("", |hello| hello.address.as_str());
        self.refusal_log.record(self.identity.cluster_id(), &handshake, address, admission);
        self.identity.require_admitted(admission)?;
        if let Some(hello) = hello.filter(|hello| !hello.address.is_empty()) {
            self.record_address(handshake.node, &hello.address);
            self.inbound.client_address_advertised(handshake.node, &hello.client_address);
        }
        Ok(handshake)
    }

    /// Records a peer's advertised address, both for this node's lanes and for relaying to other peers.
    fn record_address(&self, peer: NodeId, address: &str) {
        self.inbound.address_advertised(peer, address);
        self.advertised_addresses.send_if_modified(|addresses| {
            let has_capacity = addresses.len() < ADVERTISED_ADDRESSES_MAX || addresses.contains_key(&peer);
            has_capacity && addresses.insert(peer, address.to_owned()).as_deref() != Some(address)
        });
    }

    /// Sends the addresses of all other peers to node `to`, initially and after every change. Returns when
    /// that node disconnects.
    async fn relay_addresses(&self, to: NodeId, welcomes: &mpsc::Sender<Result<LaneWelcome, Status>>) {
        let mut addresses = self.advertised_addresses.subscribe();
        loop {
            let known = addresses.borrow_and_update().clone();
            let others = known.into_iter().filter(|(node, _)| *node != to);
            let others: Vec<_> = others.map(|(node, address)| NodePlace { node: node.0, address }).collect();
            if !others.is_empty() {
                let welcome = LaneWelcome { places: others, ..self.identity.welcome() };
                if welcomes.send(Ok(welcome)).await.is_err() {
                    return;
                }
            }
            if addresses.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reads the first frame of a stream, which must arrive within the connect timeout.
    async fn first_frame<T>(&self, frames: &mut Streaming<T>) -> Result<Option<T>, Status> {
        match tokio::time::timeout(self.config.connect_timeout, frames.message()).await {
            Ok(first) => first,
            Err(_) => Err(Status::deadline_exceeded("handshake timed out")),
        }
    }

    /// Delivers a lane's messages until the lane ends. Returns the error status to reply with, if any.
    async fn receive_lane(
        &self,
        handshake: &Handshake,
        lane: Lane,
        mut frames: Streaming<LaneFrame>,
    ) -> Option<Status> {
        let from = handshake.node;
        loop {
            let frame = tokio::select! {
                biased;
                () = self.shutdown.cancelled() => return Some(Status::unavailable("the node is shutting down")),
                frame = frames.message() => frame,
            };
            let envelope = match frame {
                Ok(Some(LaneFrame { frame: Some(lane_frame::Frame::Envelope(envelope)) })) => envelope,
                Ok(Some(_)) => {
                    let cause = "unexpected frame";
                    tracing::warn!(%from, %lane, cause, "lane closed");
                    return Some(Status::invalid_argument(cause));
                }
                Ok(None) => return None,
                Err(status) => {
                    // This is normal when a peer goes down, and the outbound lanes already log that.
                    tracing::debug!(%from, %lane, cause = describe_status(&status), "lane failed");
                    return Some(status);
                }
            };
            if let Err(refusal) = self.identity.require_admitted(self.inbound.check_admission(handshake)) {
                tracing::warn!(%from, %lane, cause = refusal.message(), "lane closed");
                return Some(refusal);
            }
            if let Err(cause) = self.deliver(from, lane, envelope) {
                tracing::warn!(%from, %lane, cause, "lane closed");
                return Some(Status::invalid_argument(cause));
            }
        }
    }

    fn deliver(&self, from: NodeId, lane: Lane, envelope: Envelope) -> Result<(), String> {
        for message in &envelope.messages {
            if message.from_node != from.0 || message.to_node != self.identity.node.0 {
                let (from_node, to_node) = (message.from_node, message.to_node);
                return Err(format!("misrouted message from node {from_node} to node {to_node}"));
            }
        }
        self.inbound.receive(from, lane, envelope.messages);
        Ok(())
    }
}

#[tonic::async_trait]
impl peer_server::Peer for PeerServer {
    type ExchangeStream = ReceiverStream<Result<LaneWelcome, Status>>;
    type SendSnapshotStream = ReceiverStream<Result<SnapshotReply, Status>>;
    type EventsStream = BoxStream<'static, Result<EventsReply, Status>>;
    type FetchPluginStream = BoxStream<'static, Result<PluginFrame, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<LaneFrame>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let connection = connection_of(&request);
        let mut frames = request.into_inner();
        let Some(LaneFrame { frame: Some(lane_frame::Frame::Hello(hello)) }) =
            self.shared.first_frame(&mut frames).await?
        else {
            return Err(self.shared.identity.missing_hello());
        };
        let handshake = self.shared.admit(hello.hello.as_ref(), connection.as_ref())?;
        let lane = LaneKind::try_from(hello.kind).ok().and_then(Lane::from_wire);
        let lane = lane.ok_or_else(|| Status::invalid_argument("unknown lane kind"))?;
        let (welcomes, response) = mpsc::channel(1);
        let shared = self.shared.clone();
        self.shared.tasks.spawn(async move {
            // The channel is empty, so this never waits. It fails only if the caller has disconnected.
            let _ = welcomes.send(Ok(shared.identity.welcome())).await;
            let end = tokio::select! {
                () = welcomes.closed() => None,
                () = shared.relay_addresses(handshake.node, &welcomes), if lane == Lane::Control => None,
                end = shared.receive_lane(&handshake, lane, frames) => end,
            };
            if lane == Lane::Control {
                shared.inbound.peer_disconnected(&handshake);
            }
            if let Some(status) = end {
                let _ = welcomes.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(response)))
    }

    async fn send_snapshot(
        &self,
        request: Request<Streaming<SnapshotFrame>>,
    ) -> Result<Response<Self::SendSnapshotStream>, Status> {
        let connection = connection_of(&request);
        let mut frames = request.into_inner();
        let Some(SnapshotFrame { frame: Some(snapshot_frame::Frame::Begin(begin)) }) =
            self.shared.first_frame(&mut frames).await?
        else {
            return Err(self.shared.identity.missing_hello());
        };
        let from = self.shared.admit_node(begin.hello.as_ref(), connection.as_ref())?;
        let (replies, response) =
            mpsc::channel(self.shared.config.snapshot_chunks_in_flight_max.saturating_add(2));
        let task = ReceiveTask {
            inbound: self.shared.inbound.clone(),
            config: self.shared.config.clone(),
            incoming: self.shared.snapshot_receives.clone(),
            shutdown: self.shared.shutdown.clone(),
            from,
            frames,
            replies,
        };
        self.shared.tasks.spawn_on(task.run(begin), &self.shared.background.handle());
        Ok(Response::new(ReceiverStream::new(response)))
    }

    async fn push_plugin(
        &self,
        request: Request<Streaming<PluginFrame>>,
    ) -> Result<Response<PushPluginReply>, Status> {
        let shared = &self.shared;
        let connection = connection_of(&request);
        let mut frames = request.into_inner();
        let Some(PluginFrame { frame: Some(plugin_frame::Frame::Begin(begin)) }) =
            shared.first_frame(&mut frames).await?
        else {
            return Err(shared.identity.missing_hello());
        };
        let from = shared.admit_node(begin.hello.as_ref(), connection.as_ref())?;
        let result = match shared.plugin_receives.try_acquire() {
            Err(_) => Err(UploadRefusal::Busy),
            Ok(_permit) => {
                let push = plugin::push(
                    shared.inbound.as_ref(),
                    from,
                    begin,
                    &mut frames,
                    shared.config.plugin_bytes_max,
                );
                tokio::select! {
                    biased;
                    () = shared.shutdown.cancelled() => return Err(Status::unavailable("the node is shutting down")),
                    () = tokio::time::sleep(shared.config.plugin_timeout) => {
                        return Err(Status::deadline_exceeded("the plugin transfer timed out"));
                    }
                    result = push => result?,
                }
            }
        };
        let reply = match result {
            Ok(()) => PushReply::Stored(PluginStored {}),
            Err(refusal) => {
                tracing::info!(%from, %refusal, "plugin refused");
                PushReply::Refused(refusal.to_wire())
            }
        };
        Ok(Response::new(PushPluginReply { reply: Some(reply) }))
    }

    async fn events(
        &self,
        request: Request<Streaming<EventsFrame>>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        let connection = connection_of(&request);
        let mut frames = request.into_inner();
        let first = self.shared.first_frame(&mut frames).await?.unwrap_or_default();
        self.shared.admit_node(first.hello.as_ref(), connection.as_ref())?;
        let rest =
            frames.scan((), |(), frame| std::future::ready(frame.ok().and_then(|frame| frame.request)));
        let replies = self.shared.inbound.events(futures::stream::iter(first.request).chain(rest).boxed());
        let replies = replies.ok_or_else(|| Status::unavailable("the node is starting or shutting down"))?;
        Ok(Response::new(replies.map(Ok).take_until(self.shared.shutdown.clone().cancelled_owned()).boxed()))
    }

    async fn fetch_plugin(
        &self,
        request: Request<FetchPluginRequest>,
    ) -> Result<Response<Self::FetchPluginStream>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        let frames = plugin::fetch(&self.shared.inbound, &request.digest).await?;
        let shutdown = self.shared.shutdown.clone().cancelled_owned();
        Ok(Response::new(futures::stream::iter(frames.map(Ok)).take_until(shutdown).boxed()))
    }

    async fn meet(&self, request: Request<MeetRequest>) -> Result<Response<MeetReply>, Status> {
        let connection = connection_of(&request);
        let handshake = self.shared.authenticate(request.into_inner().hello.as_ref(), connection.as_ref())?;
        let discovery = self.shared.inbound.discover_cluster(&handshake);
        let discovery =
            discovery.ok_or_else(|| Status::unavailable("the node is starting or shutting down"))?;
        Ok(Response::new(discovery::to_wire(&discovery)))
    }

    async fn attest(&self, request: Request<AttestRequest>) -> Result<Response<AttestReply>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        let from = self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        let attestations = request.attestations.iter().filter_map(attest::from_wire).collect();
        self.shared.inbound.receive_attestations(from, attestations);
        Ok(Response::new(AttestReply {}))
    }

    async fn tell_troubles(
        &self,
        request: Request<TroublesRequest>,
    ) -> Result<Response<TroublesReply>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        let from = self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        self.shared.inbound.receive_problems(from, NodeProblems::from_wire(request));
        Ok(Response::new(TroublesReply {}))
    }

    async fn share_quotas(
        &self,
        request: Request<ShareQuotasRequest>,
    ) -> Result<Response<ShareQuotasReply>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        let from = self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        let shares = self.shared.inbound.share_quotas(from, quotas::decode_usage(request));
        let shares = shares.ok_or_else(|| Status::unavailable("this node is not the catalog leader"))?;
        Ok(Response::new(quotas::encode_shares(shares)))
    }

    async fn call_range(&self, request: Request<RangeRequest>) -> Result<Response<RangeReply>, Status> {
        self.shared.admit_node(request.get_ref().hello.as_ref(), connection_of(&request).as_ref())?;
        let reply = self.shared.inbound.call_range(request.into_inner()).await;
        reply.map(Response::new).ok_or_else(|| Status::unavailable("the node is starting or shutting down"))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportReply>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        let reply = self.shared.inbound.report(report::decode_survey(request)).await;
        let reply = reply.ok_or_else(|| Status::unavailable("the node is starting or shutting down"))?;
        Ok(Response::new(report::encode_report(reply)))
    }

    async fn change_catalog(
        &self,
        request: Request<ChangeCatalogRequest>,
    ) -> Result<Response<ChangeCatalogReply>, Status> {
        let connection = connection_of(&request);
        let request = request.into_inner();
        let from = self.shared.admit_node(request.hello.as_ref(), connection.as_ref())?;
        let timeout = Duration::from_millis(request.deadline_ms);
        let response = self.shared.inbound.change_catalog(from, request.command, timeout).await;
        Ok(Response::new(catalog::to_wire(response)))
    }
}
