//! Sends load to Quorate without its client library: one request per put or linearizable read, directly to
//! the leader.

use super::{Dataset, Operation, Pool, etcd::connect, generator::Store, group};
use anyhow::Result;
use futures::future::try_join_all;
use hyper::{Request, Uri};
use quorate_client::{Client, ClientConfig};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_proto::v1::{
    Consistency, Outcome, QueryRequest, SubmitRequest, commands_client::CommandsClient, outcome,
};
use std::sync::Arc;
use tonic::transport::Channel;

/// Returns each group's leader as an index into `addresses`, which are ordered by node ID. The address that a
/// leader advertises may be that of a delay proxy.
pub(super) async fn leaders(addresses: &[&str], groups: usize) -> Result<Vec<usize>> {
    let client = Client::lazy(addresses, ClientConfig::default())?;
    let leader = async |number| {
        let found = wait::until("the group has a leader", WAIT_TIMEOUT, async || {
            let described = client.describe_group(&group(number)).await.map_err(|error| error.message)?;
            let leader = described.group.map(|group| group.leader_node);
            let found = (1..).take(addresses.len()).position(|id| Some(id) == leader);
            found.ok_or_else(|| "no node is the leader".to_owned())
        });
        found.await
    };
    Ok(try_join_all((0..groups).map(leader)).await?)
}

/// Unary gRPC calls over shared connections.
#[derive(Clone)]
pub(super) struct UnaryClient {
    connections: Arc<[Channel]>,
    group: String,
    dataset: Dataset,
}

impl UnaryClient {
    pub(super) async fn connect(addresses: &[&str], connections: usize, dataset: Dataset) -> Result<Self> {
        let (leader, mut open) = (addresses[leaders(addresses, 1).await?[0]], Vec::new());
        for _ in 0..connections.max(1) {
            open.push(connect(leader).await?);
        }
        Ok(Self { connections: open.into(), group: group(0), dataset })
    }
}

impl Store for UnaryClient {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        let mut client = CommandsClient::new(self.connections[caller % self.connections.len()].clone());
        let group = self.group.clone();
        let outcome = if operation == Operation::Put {
            let command = self.dataset.put_command(key).into();
            let request = SubmitRequest { group, command, ..SubmitRequest::default() };
            client.submit(request).await.map(|response| response.into_inner().outcome)
        } else {
            let (request, consistency) = (format!("get key-{key}").into(), Consistency::Linearizable.into());
            let request = QueryRequest { group, request, consistency, ..QueryRequest::default() };
            client.query(request).await.map(|response| response.into_inner().outcome)
        };
        matches!(outcome, Ok(Some(Outcome { result: Some(outcome::Result::Reply(_)), .. })))
    }

    fn dataset(&self) -> Dataset {
        self.dataset
    }
}

/// A client for the `kv` plugin over HTTP/1.1.
#[derive(Clone)]
pub(super) struct HttpClient {
    leader: Arc<Pool>,
    commands: Uri,
    queries: Uri,
    dataset: Dataset,
}

impl HttpClient {
    pub(super) async fn connect(addresses: &[&str], dataset: Dataset) -> Result<Self> {
        let leader = Arc::new(Pool::new(addresses[leaders(addresses, 1).await?[0]]));
        Ok(Self { leader, commands: path(0, "commands")?, queries: path(0, "queries")?, dataset })
    }
}

/// Returns the HTTP path of a group's `commands` or `queries`.
pub(super) fn path(number: usize, resource: &str) -> Result<Uri> {
    Ok(format!("/v1/groups/{}/{resource}", group(number)).parse()?)
}

impl Store for HttpClient {
    async fn execute(&self, _caller: usize, operation: Operation, key: usize) -> bool {
        let (path, body) = match operation {
            Operation::Put => (&self.commands, self.dataset.put_command(key).into()),
            _ => (&self.queries, format!("get key-{key}").into()),
        };
        self.leader.send(Request::post(path), body).await.is_ok()
    }

    fn dataset(&self) -> Dataset {
        self.dataset
    }
}
