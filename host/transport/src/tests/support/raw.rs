//! A raw client and a scripted server, with which tests can violate the peer protocol.

use super::{TEST_TIMEOUT, config};
use crate::connection::{Client, Target};
use futures::stream::BoxStream;
use quorate_proto::peer::v1::{
    AttestReply, AttestRequest, ChangeCatalogReply, ChangeCatalogRequest, EventsFrame, EventsReply,
    FetchPluginRequest, LaneFrame, LaneWelcome, MeetReply, MeetRequest, PluginFrame, PushPluginReply,
    RangeReply, RangeRequest, ReportReply, ReportRequest, ShareQuotasReply, ShareQuotasRequest,
    SnapshotFrame, SnapshotReply, TroublesReply, TroublesRequest, peer_server::Peer,
};
use std::sync::Mutex;
use tokio::sync::{mpsc, oneshot};
use tonic::{Request, Response, Status, Streaming};

/// Returns a gRPC client that can send arbitrary frames.
pub(in crate::tests) async fn raw_client(address: &str) -> Client {
    let config = crate::PeersConfig { connect_timeout: TEST_TIMEOUT, ..config() };
    let target = Target { node: super::NODE_2, address: address.to_owned() };
    target.connect(&config).await.expect("connected")
}

type ScriptedReplies<T> = mpsc::UnboundedReceiver<Result<T, Status>>;
type RequestStreamSender<T> = oneshot::Sender<Streaming<T>>;

/// A fake peer that passes each incoming stream to the test, and sends the replies that the test provides.
#[derive(Default)]
pub(in crate::tests) struct ScriptedPeer {
    /// Passes each incoming lane (stream of Raft messages) to the test when it connects.
    pub(in crate::tests) lanes: Mutex<Option<mpsc::UnboundedSender<ScriptedLane>>>,
    pub(in crate::tests) snapshots:
        Mutex<Vec<(RequestStreamSender<SnapshotFrame>, ScriptedReplies<SnapshotReply>)>>,
    pub(in crate::tests) plugin: Mutex<Vec<PluginFrame>>,
}

/// A lane (stream of Raft messages) that a node has opened to a `ScriptedPeer`.
pub(in crate::tests) struct ScriptedLane {
    pub(in crate::tests) frames: Streaming<LaneFrame>,
    pub(in crate::tests) _reply_sender: mpsc::Sender<Result<LaneWelcome, Status>>,
}

#[tonic::async_trait]
impl Peer for ScriptedPeer {
    type ExchangeStream = tokio_stream::wrappers::ReceiverStream<Result<LaneWelcome, Status>>;
    type SendSnapshotStream = tokio_stream::wrappers::UnboundedReceiverStream<Result<SnapshotReply, Status>>;
    type EventsStream = BoxStream<'static, Result<EventsReply, Status>>;
    type FetchPluginStream = BoxStream<'static, Result<PluginFrame, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<LaneFrame>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (sender, receiver) = mpsc::channel(1);
        sender.send(Ok(LaneWelcome::default())).await.expect("the channel has capacity");
        let lane = ScriptedLane { frames: request.into_inner(), _reply_sender: sender };
        match &*self.lanes.lock().expect("not poisoned") {
            Some(lanes) => lanes.send(lane).map_err(|_| Status::unavailable("the test has ended"))?,
            None => return Err(Status::unimplemented("no lanes in this test")),
        }
        Ok(Response::new(receiver.into()))
    }

    async fn call_range(&self, _: Request<RangeRequest>) -> Result<Response<RangeReply>, Status> {
        Err(Status::unimplemented("no ranges in this test"))
    }

    async fn events(
        &self,
        _: Request<Streaming<EventsFrame>>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        Err(Status::unimplemented("no events in this test"))
    }

    async fn send_snapshot(
        &self,
        request: Request<Streaming<SnapshotFrame>>,
    ) -> Result<Response<Self::SendSnapshotStream>, Status> {
        let next = self.snapshots.lock().expect("not poisoned").pop();
        let (request_sender, replies) =
            next.ok_or_else(|| Status::unavailable("no more scripted snapshots"))?;
        let _ = request_sender.send(request.into_inner());
        Ok(Response::new(replies.into()))
    }

    async fn push_plugin(
        &self,
        _request: Request<Streaming<PluginFrame>>,
    ) -> Result<Response<PushPluginReply>, Status> {
        Ok(Response::new(PushPluginReply { reply: None }))
    }

    async fn fetch_plugin(
        &self,
        _request: Request<FetchPluginRequest>,
    ) -> Result<Response<Self::FetchPluginStream>, Status> {
        let frames = self.plugin.lock().expect("not poisoned").clone();
        Ok(Response::new(Box::pin(futures::stream::iter(frames.into_iter().map(Ok)))))
    }

    async fn meet(&self, _request: Request<MeetRequest>) -> Result<Response<MeetReply>, Status> {
        Err(Status::unimplemented("not implemented in the first release"))
    }

    async fn attest(&self, _request: Request<AttestRequest>) -> Result<Response<AttestReply>, Status> {
        Ok(Response::new(AttestReply {}))
    }

    async fn tell_troubles(
        &self,
        _request: Request<TroublesRequest>,
    ) -> Result<Response<TroublesReply>, Status> {
        Ok(Response::new(TroublesReply {}))
    }

    async fn share_quotas(
        &self,
        _request: Request<ShareQuotasRequest>,
    ) -> Result<Response<ShareQuotasReply>, Status> {
        Err(Status::unimplemented("not implemented before rate quotas"))
    }

    async fn report(&self, _request: Request<ReportRequest>) -> Result<Response<ReportReply>, Status> {
        Err(Status::unimplemented("not scripted"))
    }

    async fn change_catalog(
        &self,
        _request: Request<ChangeCatalogRequest>,
    ) -> Result<Response<ChangeCatalogReply>, Status> {
        Ok(Response::new(ChangeCatalogReply { reply: None }))
    }
}
