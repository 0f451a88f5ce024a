//! A minimal HTTP/1.1 client, so that the load generator uses little of the CPU time that it shares with the
//! nodes.

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{
    body::Incoming,
    client::conn::http1::{SendRequest, handshake},
    header::{CONTENT_TYPE, HOST},
    http::request::Builder,
};
use hyper_util::rt::TokioIo;
use std::sync::Mutex;
use tokio::net::TcpStream;

type Connection = SendRequest<Full<Bytes>>;

/// Keep-alive connections to one address. The pool grows to one connection per concurrent request.
pub(crate) struct Pool {
    address: String,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(crate) fn new(address: &str) -> Self {
        Self { address: address.to_owned(), idle: Mutex::default() }
    }

    /// Sends a request and returns the body of the response. Fails unless its status is 2xx.
    pub(crate) async fn send(&self, request: Builder, body: Bytes) -> Result<Bytes> {
        let request = request.header(HOST, &self.address).body(Full::new(body))?;
        let mut connection = self.connection().await?;
        connection.ready().await?;
        let (head, body) = connection.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        self.idle.lock().expect("the lock is not poisoned").push(connection);
        ensure!(head.status.is_success(), "{}: {}", head.status, String::from_utf8_lossy(&body));
        Ok(body)
    }

    /// Like [`Self::send`], with a JSON body.
    pub(crate) async fn send_json(&self, request: Builder, json: String) -> Result<Bytes> {
        self.send(request.header(CONTENT_TYPE, "application/json"), json.into()).await
    }

    /// Sends a request on a new connection, which closes when the returned body is dropped. Fails unless the
    /// status is 2xx.
    pub(crate) async fn stream(&self, request: Builder, body: Bytes) -> Result<Incoming> {
        let request = request.header(HOST, &self.address).body(Full::new(body))?;
        let mut connection = self.connect().await?;
        connection.ready().await?;
        let (head, body) = connection.send_request(request).await?.into_parts();
        if !head.status.is_success() {
            let body = body.collect().await?.to_bytes();
            bail!("{}: {}", head.status, String::from_utf8_lossy(&body));
        }
        Ok(body)
    }

    async fn connection(&self) -> Result<Connection> {
        if let Some(idle) = self.idle.lock().expect("the lock is not poisoned").pop() {
            return Ok(idle);
        }
        self.connect().await
    }

    async fn connect(&self) -> Result<Connection> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let (connection, driver) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(connection)
    }
}
