//! Quorate without its client library: one request per put or linearizable read, sent to the leader.

use super::{Dataset, Operation, etcd::connect, generator::Store, group};
use anyhow::Result;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{
    Request, StatusCode, Uri,
    client::conn::http1::{SendRequest, handshake},
    header::HOST,
};
use hyper_util::rt::TokioIo;
use quorate_client::{Client, ClientConfig};
use quorate_cluster::wait::{self, PATIENCE};
use quorate_proto::v1::{
    Consistency, Outcome, QueryRequest, SubmitRequest, commands_client::CommandsClient, outcome,
};
use std::sync::{Arc, Mutex};
use tokio::net::TcpStream;
use tonic::transport::Channel;

/// Picks the first group's leader from `addresses`, which are ordered by node ID. The address that the
/// leader advertises may be that of a delay proxy.
async fn leader<'a>(addresses: &[&'a str]) -> Result<&'a str> {
    let client = Client::lazy(addresses, ClientConfig::default())?;
    let leader = wait::until("the group has a leader", PATIENCE, async || {
        let described = client.describe_group(&group(0)).await.map_err(|error| error.message)?;
        let leader = described.group.map(|group| group.leader_node);
        let found = (1..).zip(addresses).find(|(id, _)| Some(*id) == leader);
        found.map(|(_, address)| *address).ok_or_else(|| "no node is the leader".to_owned())
    });
    Ok(leader.await?)
}

/// Unary gRPC calls over shared connections.
#[derive(Clone)]
pub(super) struct Unary {
    connections: Arc<[Channel]>,
    group: String,
    dataset: Dataset,
}

impl Unary {
    pub(super) async fn connect(addresses: &[&str], connections: usize, dataset: Dataset) -> Result<Self> {
        let (leader, mut open) = (leader(addresses).await?, Vec::new());
        for _ in 0..connections.max(1) {
            open.push(connect(leader).await?);
        }
        Ok(Self { connections: open.into(), group: group(0), dataset })
    }
}

impl Store for Unary {
    async fn ask(&self, caller: usize, operation: Operation, key: usize) -> bool {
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

type Connection = SendRequest<Full<Bytes>>;

/// HTTP/1.1 with a pool of keep-alive connections, which grows to one per concurrent caller.
#[derive(Clone)]
pub(super) struct Http {
    leader: Arc<str>,
    idle: Arc<Mutex<Vec<Connection>>>,
    commands: Uri,
    queries: Uri,
    dataset: Dataset,
}

impl Http {
    pub(super) async fn connect(addresses: &[&str], dataset: Dataset) -> Result<Self> {
        let path = |resource| format!("/v1/groups/{}/{resource}", group(0)).parse::<Uri>();
        let (commands, queries) = (path("commands")?, path("queries")?);
        Ok(Self { leader: leader(addresses).await?.into(), idle: Arc::default(), commands, queries, dataset })
    }

    async fn connection(&self) -> Result<Connection> {
        if let Some(idle) = self.idle.lock().expect("no caller panics").pop() {
            return Ok(idle);
        }
        let stream = TcpStream::connect(&*self.leader).await?;
        stream.set_nodelay(true)?;
        let (connection, driver) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(connection)
    }

    async fn post(&self, path: &Uri, body: Bytes) -> Result<StatusCode> {
        let request = Request::post(path).header(HOST, &*self.leader).body(Full::new(body))?;
        let mut connection = self.connection().await?;
        connection.ready().await?;
        let (head, body) = connection.send_request(request).await?.into_parts();
        body.collect().await?;
        self.idle.lock().expect("no caller panics").push(connection);
        Ok(head.status)
    }
}

impl Store for Http {
    async fn ask(&self, _caller: usize, operation: Operation, key: usize) -> bool {
        let (path, body) = match operation {
            Operation::Put => (&self.commands, self.dataset.put_command(key).into()),
            _ => (&self.queries, format!("get key-{key}").into()),
        };
        self.post(path, body).await.is_ok_and(|status| status == StatusCode::OK)
    }

    fn dataset(&self) -> Dataset {
        self.dataset
    }
}
