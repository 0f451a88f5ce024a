//! A minimal etcd gRPC client. It declares the few messages that it needs, because a full client crate would
//! require protoc.

use super::{Dataset, Operation, generator};
use anyhow::{Result, anyhow};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message;
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use std::sync::Arc;
use tonic::{
    Request, Status, client::Grpc, codegen::http::uri::PathAndQuery, transport::Channel, transport::Endpoint,
};
use tonic_prost::ProstCodec;

/// etcd's default limit on the operations in a transaction.
const TRANSACTION_PUTS: usize = 128;
const TRANSACTIONS_IN_FLIGHT: usize = 16;

#[derive(Clone, PartialEq, Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct PutResponse {}

#[derive(Clone, PartialEq, Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    /// If set, the contacted member answers from its local state.
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Clone, PartialEq, Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    pairs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    /// The leader's member ID, or 0 if there is no leader.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

#[derive(Clone)]
pub(super) struct Store {
    /// Connections to the leader, so that no request needs forwarding.
    connections: Arc<[Channel]>,
    dataset: Dataset,
}

impl Store {
    pub(super) async fn connect(addresses: &[&str], connections: usize, dataset: Dataset) -> Result<Self> {
        let leader = wait::until("etcd has a leader", WAIT_TIMEOUT, async || {
            leader(addresses).await.map_err(|error| format!("{error:#}"))
        });
        let leader = leader.await?;
        let mut open = Vec::new();
        for _ in 0..connections.max(1) {
            open.push(connect(&leader).await?);
        }
        Ok(Self { connections: open.into(), dataset })
    }

    fn put_request(&self, key: usize) -> PutRequest {
        let mut value = Vec::new();
        self.dataset.append_value(&mut value);
        PutRequest { key: format!("key-{key}").into(), value: value.into() }
    }
}

/// Writes every key of the dataset, in transactions.
pub(crate) async fn preload(addresses: &[&str], dataset: Dataset) -> Result<()> {
    let store = Store::connect(addresses, 1, dataset).await?;
    let transactions = (0..dataset.key_count()).step_by(TRANSACTION_PUTS).map(|first| {
        let keys = (first..dataset.key_count()).take(TRANSACTION_PUTS);
        let success = keys.map(|key| RequestOp { put: Some(store.put_request(key)) }).collect();
        call::<_, ()>(&store.connections[0], "/etcdserverpb.KV/Txn", TxnRequest { success })
    });
    Ok(stream::iter(transactions).buffer_unordered(TRANSACTIONS_IN_FLIGHT).try_collect().await?)
}

pub(super) async fn connect(address: &str) -> Result<Channel> {
    Ok(Endpoint::from_shared(format!("http://{address}"))?.tcp_nodelay(true).connect().await?)
}

/// Returns the leader's address.
async fn leader(addresses: &[&str]) -> Result<String> {
    for address in addresses {
        let channel = connect(address).await?;
        let status: StatusResponse =
            call(&channel, "/etcdserverpb.Maintenance/Status", StatusRequest {}).await?;
        if status.leader != 0 && status.header.is_some_and(|header| header.member == status.leader) {
            return Ok((*address).to_owned());
        }
    }
    Err(anyhow!("no member is the leader"))
}

async fn call<Q, R>(channel: &Channel, method: &'static str, request: Q) -> Result<R, Status>
where
    Q: Message + 'static,
    R: Message + Default + 'static,
{
    let mut client = Grpc::new(channel.clone());
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let method = PathAndQuery::from_static(method);
    let response = client.unary(Request::new(request), method, ProstCodec::<Q, R>::default()).await?;
    Ok(response.into_inner())
}

impl generator::Store for Store {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        let channel = &self.connections[caller % self.connections.len()];
        if operation == Operation::Put {
            let request = self.put_request(key);
            return call::<_, PutResponse>(channel, "/etcdserverpb.KV/Put", request).await.is_ok();
        }
        let key = Bytes::from(format!("key-{key}"));
        let request = RangeRequest { key, serializable: operation == Operation::Local };
        let read = call::<_, RangeResponse>(channel, "/etcdserverpb.KV/Range", request).await;
        read.is_ok_and(|read| !read.pairs.is_empty())
    }

    fn dataset(&self) -> Dataset {
        self.dataset
    }
}
