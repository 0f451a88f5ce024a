//! The gRPC services of a fake node, whose handlers each test sets.

use super::batches;
use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture, stream::BoxStream};
use quorate_proto::v1::{
    BatchRequest, BatchResponse, CancelUpgradeRequest, CancelUpgradeResponse, CatchUpRequest,
    CatchUpResponse, ChangeMembersRequest, ChangeMembersResponse, CheckRowsRequest, CheckRowsResponse,
    CloseSessionRequest, CloseSessionResponse, ClusterVersionRequest, ClusterVersionResponse,
    CreateGroupRequest, CreateGroupResponse, DeleteGroupRequest, DeleteGroupResponse, DeleteRetentionRequest,
    DeleteRetentionResponse, DescribeGroupRequest, DescribeGroupResponse, DrainNodeRequest,
    DrainNodeResponse, FinalizeClusterRequest, FinalizeClusterResponse, KeepSessionRequest,
    KeepSessionResponse, ListGroupsRequest, ListGroupsResponse, ListNodesRequest, ListNodesResponse,
    ListPluginsRequest, ListPluginsResponse, NodeStatusRequest, NodeStatusResponse, OpenSessionRequest,
    OpenSessionResponse, QueryRequest, QueryResponse, ReconfigureGroupRequest, ReconfigureGroupResponse,
    RecoverGroupRequest, RecoverGroupResponse, RemoveNodeRequest, RemoveNodeResponse, RemovePluginRequest,
    RemovePluginResponse, RollbackGroupRequest, RollbackGroupResponse, SetCheckpointsRequest,
    SetCheckpointsResponse, SetGroupPlacementRequest, SetGroupPlacementResponse, SetNodeLabelsRequest,
    SetNodeLabelsResponse, SetNodeUseRequest, SetNodeUseResponse, SetPoisonPolicyRequest,
    SetPoisonPolicyResponse, SetPriorityRequest, SetPriorityResponse, SnapshotGroupRequest,
    SnapshotGroupResponse, SubmitRequest, SubmitResponse, SubmitStreamRequest, SubmitStreamResponse,
    TransferGroupRequest, TransferGroupResponse, UndeleteGroupRequest, UndeleteGroupResponse,
    UnfreezeGroupRequest, UnfreezeGroupResponse, UpgradeGroupRequest, UpgradeGroupResponse,
    UploadPluginRequest, UploadPluginResponse, VerifyUpgradeRequest, VerifyUpgradeResponse, WatchRequest,
    WatchResponse, commands_server, groups_server, nodes_server, plugins_server,
};
use quorate_proto::v1::{
    DropMessagesRequest, DropMessagesResponse, GetOutboxRequest, GetOutboxResponse, HoldOutboxRequest,
    HoldOutboxResponse, LiveQueryRequest, LiveQueryResponse, ReleaseOutboxRequest, ReleaseOutboxResponse,
};
use quorate_proto::v1::{
    ListRangesRequest, ListRangesResponse, MergeRangesRequest, MergeRangesResponse, ReloadNodeRequest,
    ReloadNodeResponse, ReplaceRangeRequest, ReplaceRangeResponse, ShardGroupRequest, ShardGroupResponse,
    SplitRangeRequest, SplitRangeResponse, StopReshardingRequest, StopReshardingResponse,
};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, Streaming};

/// The node's side of one `SubmitStream` call.
pub(in crate::tests) struct FakeCommandStream {
    pub(in crate::tests) requests: Streaming<SubmitStreamRequest>,
    pub(in crate::tests) responses: mpsc::UnboundedSender<Result<SubmitStreamResponse, Status>>,
}

impl FakeCommandStream {
    /// Waits for the next command, and returns it with its sequence number.
    pub(in crate::tests) async fn next(&mut self) -> (u64, Bytes) {
        let frame = super::wait_for("a command arrives", self.requests.message())
            .await
            .expect("a frame")
            .expect("the stream is open");
        (frame.sequence, frame.command)
    }

    /// Waits until the client has half-closed the stream.
    pub(in crate::tests) async fn wait_for_half_close(&mut self) {
        let end =
            super::wait_for("the client ends the stream", self.requests.message()).await.expect("a frame");
        assert_eq!(end, None);
    }

    pub(in crate::tests) fn respond(&self, answer: SubmitStreamResponse) {
        self.responses.send(Ok(answer)).expect("the client is listening");
    }
}

pub(in crate::tests) type FakeResponseStream<T> = BoxStream<'static, Result<T, Status>>;

type Handler<Req, Resp> = Box<dyn FnMut(Req) -> BoxFuture<'static, Result<Resp, Status>> + Send>;

/// Wraps a synchronous function in a handler that responds immediately.
fn handler<Req, Resp: Send + 'static>(
    mut answer: impl FnMut(Req) -> Result<Resp, Status> + Send + 'static,
) -> Handler<Req, Resp> {
    Box::new(move |request| std::future::ready(answer(request)).boxed())
}

/// One gRPC method of a fake node, with a replaceable handler and a call counter.
pub(in crate::tests) struct FakeMethod<Req, Resp> {
    handler: Mutex<Option<Handler<Req, Resp>>>,
    call_count: AtomicUsize,
}

impl<Req, Resp> Default for FakeMethod<Req, Resp> {
    fn default() -> Self {
        Self { handler: Mutex::new(None), call_count: AtomicUsize::new(0) }
    }
}

impl<Req: Send + 'static, Resp: Send + 'static> FakeMethod<Req, Resp> {
    /// Sets the handler for all later calls.
    pub(in crate::tests) fn set_handler(&self, handler: Handler<Req, Resp>) {
        *self.handler.lock().expect("no panic") = Some(handler);
    }

    pub(in crate::tests) fn respond_with(
        &self,
        answer: impl FnMut(Req) -> Result<Resp, Status> + Send + 'static,
    ) {
        self.set_handler(handler(answer));
    }

    /// Makes all later calls hang forever.
    pub(in crate::tests) fn hang(&self) {
        self.set_handler(Box::new(|_| std::future::pending().boxed()));
    }

    /// Returns the number of calls received so far.
    pub(in crate::tests) fn call_count(&self) -> usize {
        self.call_count.load(Ordering::SeqCst)
    }

    pub(super) async fn call(&self, request: Req) -> Result<Response<Resp>, Status> {
        self.call_count.fetch_add(1, Ordering::SeqCst);
        let answer = match &mut *self.handler.lock().expect("no panic") {
            Some(handler) => handler(request),
            None => return Err(Status::internal("the test did not expect this call")),
        };
        answer.await.map(Response::new)
    }
}

/// The handlers and recorded calls of a fake node.
#[derive(Default)]
pub(in crate::tests) struct FakeHandlers {
    /// The `Submit` method. Its handler also receives the `grpc-timeout` header.
    pub(in crate::tests) submit: FakeMethod<(SubmitRequest, Option<String>), SubmitResponse>,
    /// The number of commands and queries in each batch received. Each of them is answered like a unary call.
    pub(in crate::tests) batch_sizes: Mutex<Vec<usize>>,
    /// Whether the node emulates a release without the `Batch` method.
    pub(in crate::tests) lacks_batches: AtomicBool,
    pub(in crate::tests) submit_stream:
        FakeMethod<Streaming<SubmitStreamRequest>, FakeResponseStream<SubmitStreamResponse>>,
    pub(in crate::tests) open_session: FakeMethod<OpenSessionRequest, OpenSessionResponse>,
    pub(in crate::tests) keep_session: FakeMethod<KeepSessionRequest, KeepSessionResponse>,
    pub(in crate::tests) close_session: FakeMethod<CloseSessionRequest, CloseSessionResponse>,
    pub(in crate::tests) query: FakeMethod<QueryRequest, QueryResponse>,
    pub(in crate::tests) live_query: FakeMethod<LiveQueryRequest, FakeResponseStream<LiveQueryResponse>>,
    /// The `Watch` method. Its handler also receives the `grpc-timeout` and `last-event-id` headers.
    pub(in crate::tests) watch:
        FakeMethod<(WatchRequest, [Option<String>; 2]), FakeResponseStream<WatchResponse>>,
    pub(in crate::tests) create: FakeMethod<CreateGroupRequest, CreateGroupResponse>,
    pub(in crate::tests) list_groups: FakeMethod<ListGroupsRequest, ListGroupsResponse>,
    pub(in crate::tests) describe: FakeMethod<DescribeGroupRequest, DescribeGroupResponse>,
    pub(in crate::tests) delete: FakeMethod<DeleteGroupRequest, DeleteGroupResponse>,
    pub(in crate::tests) undelete: FakeMethod<UndeleteGroupRequest, UndeleteGroupResponse>,
    pub(in crate::tests) delete_retention: FakeMethod<DeleteRetentionRequest, DeleteRetentionResponse>,
    pub(in crate::tests) snapshot: FakeMethod<SnapshotGroupRequest, SnapshotGroupResponse>,
    pub(in crate::tests) change_members: FakeMethod<ChangeMembersRequest, ChangeMembersResponse>,
    pub(in crate::tests) transfer: FakeMethod<TransferGroupRequest, TransferGroupResponse>,
    pub(in crate::tests) recover: FakeMethod<RecoverGroupRequest, RecoverGroupResponse>,
    pub(in crate::tests) set_priority: FakeMethod<SetPriorityRequest, SetPriorityResponse>,
    pub(in crate::tests) upgrade: FakeMethod<UpgradeGroupRequest, UpgradeGroupResponse>,
    pub(in crate::tests) verify_upgrade: FakeMethod<VerifyUpgradeRequest, VerifyUpgradeResponse>,
    pub(in crate::tests) check_rows: FakeMethod<CheckRowsRequest, CheckRowsResponse>,
    pub(in crate::tests) rollback: FakeMethod<RollbackGroupRequest, RollbackGroupResponse>,
    pub(in crate::tests) cancel_upgrade: FakeMethod<CancelUpgradeRequest, CancelUpgradeResponse>,
    pub(in crate::tests) unfreeze: FakeMethod<UnfreezeGroupRequest, UnfreezeGroupResponse>,
    pub(in crate::tests) set_checkpoints: FakeMethod<SetCheckpointsRequest, SetCheckpointsResponse>,
    pub(in crate::tests) set_poison_policy: FakeMethod<SetPoisonPolicyRequest, SetPoisonPolicyResponse>,
    pub(in crate::tests) reconfigure: FakeMethod<ReconfigureGroupRequest, ReconfigureGroupResponse>,
    pub(in crate::tests) cluster_version: FakeMethod<ClusterVersionRequest, ClusterVersionResponse>,
    pub(in crate::tests) finalize: FakeMethod<FinalizeClusterRequest, FinalizeClusterResponse>,
    pub(in crate::tests) catch_up: FakeMethod<CatchUpRequest, CatchUpResponse>,
    pub(in crate::tests) remove_plugin: FakeMethod<RemovePluginRequest, RemovePluginResponse>,
    pub(in crate::tests) ranges: FakeMethod<ListRangesRequest, ListRangesResponse>,
    pub(in crate::tests) shard: FakeMethod<ShardGroupRequest, ShardGroupResponse>,
    pub(in crate::tests) split: FakeMethod<SplitRangeRequest, SplitRangeResponse>,
    pub(in crate::tests) merge: FakeMethod<MergeRangesRequest, MergeRangesResponse>,
    pub(in crate::tests) stop_resharding: FakeMethod<StopReshardingRequest, StopReshardingResponse>,
    pub(in crate::tests) replace_range: FakeMethod<ReplaceRangeRequest, ReplaceRangeResponse>,
    pub(in crate::tests) outbox: FakeMethod<GetOutboxRequest, GetOutboxResponse>,
    pub(in crate::tests) hold_outbox: FakeMethod<HoldOutboxRequest, HoldOutboxResponse>,
    pub(in crate::tests) release_outbox: FakeMethod<ReleaseOutboxRequest, ReleaseOutboxResponse>,
    pub(in crate::tests) drop_messages: FakeMethod<DropMessagesRequest, DropMessagesResponse>,
    pub(in crate::tests) list_nodes: FakeMethod<ListNodesRequest, ListNodesResponse>,
    pub(in crate::tests) status: FakeMethod<NodeStatusRequest, NodeStatusResponse>,
    pub(in crate::tests) reload: FakeMethod<ReloadNodeRequest, ReloadNodeResponse>,
    pub(in crate::tests) set_use: FakeMethod<SetNodeUseRequest, SetNodeUseResponse>,
    pub(in crate::tests) set_placement: FakeMethod<SetGroupPlacementRequest, SetGroupPlacementResponse>,
    pub(in crate::tests) set_labels: FakeMethod<SetNodeLabelsRequest, SetNodeLabelsResponse>,
    pub(in crate::tests) drain: FakeMethod<DrainNodeRequest, DrainNodeResponse>,
    pub(in crate::tests) remove_node: FakeMethod<RemoveNodeRequest, RemoveNodeResponse>,
    pub(in crate::tests) upload: FakeMethod<Streaming<UploadPluginRequest>, UploadPluginResponse>,
    pub(in crate::tests) list_plugins: FakeMethod<ListPluginsRequest, ListPluginsResponse>,
}

impl FakeHandlers {
    /// Accepts all `SubmitStream` calls, and returns a channel of their streams for the test to serve.
    pub(in crate::tests) fn accept_streams(&self) -> mpsc::UnboundedReceiver<FakeCommandStream> {
        let (stream_tx, streams) = mpsc::unbounded_channel();
        self.submit_stream.respond_with(move |requests| {
            let (responses, receiver) = mpsc::unbounded_channel();
            stream_tx
                .send(FakeCommandStream { requests, responses })
                .map_err(|_| Status::internal("the test has ended"))?;
            let frames: FakeResponseStream<_> =
                Box::pin(tokio_stream::wrappers::UnboundedReceiverStream::new(receiver));
            Ok(frames)
        });
        streams
    }
}

/// Returns the value of the request's metadata key `name`.
fn metadata_value<T>(request: &Request<T>, name: &str) -> Option<String> {
    request.metadata().get(name)?.to_str().ok().map(str::to_owned)
}

/// Implements the gRPC services by delegating to a `FakeHandlers`.
#[derive(Clone)]
pub(super) struct Services(pub(super) Arc<FakeHandlers>);

#[tonic::async_trait]
impl commands_server::Commands for Services {
    type SubmitStreamStream = FakeResponseStream<SubmitStreamResponse>;
    type WatchStream = FakeResponseStream<WatchResponse>;
    type LiveQueryStream = FakeResponseStream<LiveQueryResponse>;
    type BatchStream = FakeResponseStream<BatchResponse>;

    async fn batch(
        &self,
        request: Request<Streaming<BatchRequest>>,
    ) -> Result<Response<Self::BatchStream>, Status> {
        if self.0.lacks_batches.load(Ordering::SeqCst) {
            self.0.batch_sizes.lock().expect("no panic").push(0);
            return Err(Status::unimplemented(""));
        }
        Ok(Response::new(batches::serve(self.0.clone(), request.into_inner())))
    }

    async fn submit(&self, request: Request<SubmitRequest>) -> Result<Response<SubmitResponse>, Status> {
        let timeout = metadata_value(&request, "grpc-timeout");
        self.0.submit.call((request.into_inner(), timeout)).await
    }

    async fn submit_stream(
        &self,
        request: Request<Streaming<SubmitStreamRequest>>,
    ) -> Result<Response<Self::SubmitStreamStream>, Status> {
        self.0.submit_stream.call(request.into_inner()).await
    }

    async fn open_session(
        &self,
        request: Request<OpenSessionRequest>,
    ) -> Result<Response<OpenSessionResponse>, Status> {
        self.0.open_session.call(request.into_inner()).await
    }

    async fn keep_session(
        &self,
        request: Request<KeepSessionRequest>,
    ) -> Result<Response<KeepSessionResponse>, Status> {
        self.0.keep_session.call(request.into_inner()).await
    }

    async fn close_session(
        &self,
        request: Request<CloseSessionRequest>,
    ) -> Result<Response<CloseSessionResponse>, Status> {
        self.0.close_session.call(request.into_inner()).await
    }

    async fn query(&self, request: Request<QueryRequest>) -> Result<Response<QueryResponse>, Status> {
        self.0.query.call(request.into_inner()).await
    }

    async fn live_query(
        &self,
        request: Request<LiveQueryRequest>,
    ) -> Result<Response<Self::LiveQueryStream>, Status> {
        self.0.live_query.call(request.into_inner()).await
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let metadata = ["grpc-timeout", "last-event-id"].map(|name| metadata_value(&request, name));
        self.0.watch.call((request.into_inner(), metadata)).await
    }
}

macro_rules! unary {
    ($($method:ident => $field:ident: $request:ty, $response:ty;)+) => {
        $(
            fn $method<'life0, 'async_trait>(
                &'life0 self,
                request: Request<$request>,
            ) -> BoxFuture<'async_trait, Result<Response<$response>, Status>>
            where
                'life0: 'async_trait,
                Self: 'async_trait,
            {
                self.0.$field.call(request.into_inner()).boxed()
            }
        )+
    };
}

impl groups_server::Groups for Services {
    unary! {
        create => create: CreateGroupRequest, CreateGroupResponse;
        list => list_groups: ListGroupsRequest, ListGroupsResponse;
        describe => describe: DescribeGroupRequest, DescribeGroupResponse;
        delete => delete: DeleteGroupRequest, DeleteGroupResponse;
        undelete => undelete: UndeleteGroupRequest, UndeleteGroupResponse;
        delete_retention => delete_retention: DeleteRetentionRequest, DeleteRetentionResponse;
        snapshot => snapshot: SnapshotGroupRequest, SnapshotGroupResponse;
        change_members => change_members: ChangeMembersRequest, ChangeMembersResponse;
        transfer => transfer: TransferGroupRequest, TransferGroupResponse;
        set_priority => set_priority: SetPriorityRequest, SetPriorityResponse;
        recover => recover: RecoverGroupRequest, RecoverGroupResponse;
        upgrade => upgrade: UpgradeGroupRequest, UpgradeGroupResponse;
        verify_upgrade => verify_upgrade: VerifyUpgradeRequest, VerifyUpgradeResponse;
        check_rows => check_rows: CheckRowsRequest, CheckRowsResponse;
        rollback => rollback: RollbackGroupRequest, RollbackGroupResponse;
        cancel_upgrade => cancel_upgrade: CancelUpgradeRequest, CancelUpgradeResponse;
        unfreeze => unfreeze: UnfreezeGroupRequest, UnfreezeGroupResponse;
        set_checkpoints => set_checkpoints: SetCheckpointsRequest, SetCheckpointsResponse;
        set_poison_policy => set_poison_policy: SetPoisonPolicyRequest, SetPoisonPolicyResponse;
        set_placement => set_placement: SetGroupPlacementRequest, SetGroupPlacementResponse;
        ranges => ranges: ListRangesRequest, ListRangesResponse;
        shard => shard: ShardGroupRequest, ShardGroupResponse;
        split => split: SplitRangeRequest, SplitRangeResponse;
        merge => merge: MergeRangesRequest, MergeRangesResponse;
        stop_resharding => stop_resharding: StopReshardingRequest, StopReshardingResponse;
        replace_range => replace_range: ReplaceRangeRequest, ReplaceRangeResponse;
        outbox => outbox: GetOutboxRequest, GetOutboxResponse;
        hold_outbox => hold_outbox: HoldOutboxRequest, HoldOutboxResponse;
        release_outbox => release_outbox: ReleaseOutboxRequest, ReleaseOutboxResponse;
        drop_messages => drop_messages: DropMessagesRequest, DropMessagesResponse;
        reconfigure => reconfigure: ReconfigureGroupRequest, ReconfigureGroupResponse;
    }
}

impl nodes_server::Nodes for Services {
    unary! {
        list => list_nodes: ListNodesRequest, ListNodesResponse;
        status => status: NodeStatusRequest, NodeStatusResponse;
        cluster_version => cluster_version: ClusterVersionRequest, ClusterVersionResponse;
        finalize => finalize: FinalizeClusterRequest, FinalizeClusterResponse;
        catch_up => catch_up: CatchUpRequest, CatchUpResponse;
        reload => reload: ReloadNodeRequest, ReloadNodeResponse;
        set_use => set_use: SetNodeUseRequest, SetNodeUseResponse;
        set_labels => set_labels: SetNodeLabelsRequest, SetNodeLabelsResponse;
        drain => drain: DrainNodeRequest, DrainNodeResponse;
        remove => remove_node: RemoveNodeRequest, RemoveNodeResponse;
    }
}

impl plugins_server::Plugins for Services {
    unary! {
        upload => upload: Streaming<UploadPluginRequest>, UploadPluginResponse;
        list => list_plugins: ListPluginsRequest, ListPluginsResponse;
        remove => remove_plugin: RemovePluginRequest, RemovePluginResponse;
    }
}
