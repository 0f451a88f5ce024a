//! Implements a minimal HTTP/1.1 client on raw TCP, which sends requests as curl does.

use crate::wait;
use std::net::IpAddr;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};

/// A node's HTTP response.
#[derive(Debug)]
pub struct HttpResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The status line and the headers, in lowercase.
    pub head: String,
    /// Everything after the headers, undecoded.
    pub body: String,
}

impl HttpResponse {
    /// Returns the value of a header. `name` must be in lowercase.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(": "));
        lines.filter(|(header_name, _)| *header_name == name).map(|(_, value)| value).next()
    }
}

/// Sends a request on a new connection. `method_and_path` starts the request line, and each line of `headers`
/// must end with CRLF.
///
/// # Panics
/// If there is no response.
pub async fn send_request(address: &str, method_and_path: &str, headers: &str, body: &[u8]) -> HttpResponse {
    let stream = TcpStream::connect(address).await.expect("the server is listening");
    send_request_over(stream, address, method_and_path, headers, body).await
}

/// Like `send_request`, but connects from the local address `from`.
///
/// # Panics
/// If `from` is not a local address, or there is no response.
pub async fn send_request_from(
    from: IpAddr,
    address: &str,
    method_and_path: &str,
    headers: &str,
    body: &[u8],
) -> HttpResponse {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind((from, 0).into()).expect("an address of this machine");
    let stream = socket.connect(address.parse().expect("an address")).await.expect("the server is listening");
    send_request_over(stream, address, method_and_path, headers, body).await
}

async fn send_request_over(
    mut stream: TcpStream,
    address: &str,
    method_and_path: &str,
    headers: &str,
    body: &[u8],
) -> HttpResponse {
    let host =
        if headers.to_lowercase().contains("host:") { String::new() } else { format!("host: {address}\r\n") };
    let length = if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
    let head = format!("{method_and_path} HTTP/1.1\r\n{host}connection: close\r\n{length}{headers}\r\n");
    stream.write_all(head.as_bytes()).await.expect("the server reads the request");
    // The server may close the connection early if it refuses the request because of its headers.
    let _ = stream.write_all(body).await;
    let mut raw = Vec::new();
    let _ = stream.read_to_end(&mut raw).await;
    parse_response(&raw)
}

/// Waits until the replica of the group `test/GROUP` is running on each of these nodes. Some nodes take
/// longer than others to compile the plugin.
///
/// # Panics
/// If a replica never runs.
pub async fn wait_for_replicas(addresses: &[String], group: &str) {
    let method_and_path = format!("POST /v1/groups/test/{group}/queries?consistency=local");
    for address in addresses {
        wait::until(&format!("{address} runs {group}"), async || {
            let response = send_request(address, &method_and_path, "", b"get").await;
            if response.status == 503 { Err(format!("{response:?}")) } else { Ok(()) }
        })
        .await;
    }
}

fn parse_response(raw: &[u8]) -> HttpResponse {
    let raw = String::from_utf8_lossy(raw);
    let (head, body) = raw.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no HTTP response: {raw:?}"));
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    HttpResponse { status, head: head.to_lowercase(), body: body.to_owned() }
}
