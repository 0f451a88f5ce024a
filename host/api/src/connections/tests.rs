//! Tests of the connection limit, eviction and the first-request timeout.

use super::*;
use crate::tests::tls::create_certificates;
use quorate_tls::PlaintextPolicy;
use quorate_types::NodeId;
use std::net::SocketAddr;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// How long a client may take to send the HTTP/2 preface or its first request head.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_millis(50);
/// A timeout that only a hanging test reaches.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

async fn start_acceptor(max: usize) -> (SocketAddr, Acceptor) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let acceptor = Acceptor::new(listener, max, || TEST_TIMEOUT, None, watch::Sender::new(false));
    (address, acceptor)
}

/// Connects a client that sends the HTTP/2 preface, and returns both ends.
async fn connect_established(address: SocketAddr, acceptor: &mut Acceptor) -> (TcpStream, Connection) {
    let mut client = TcpStream::connect(address).await.expect("the client connects");
    let mut connection = acceptor.accept().await;
    client.write_all(PREFACE).await.expect("the write succeeds");
    connection.read_exact(&mut [0; PREFACE.len()]).await.expect("the preface arrives");
    (client, connection)
}

#[tokio::test]
async fn silent_connections_are_evicted_for_new_clients() {
    let (address, mut acceptor) = start_acceptor(3).await;
    let (_client, mut used) = connect_established(address, &mut acceptor).await;
    let (mut silent, mut connections) = (Vec::new(), Vec::new());
    for _ in 0..20 {
        silent.push(TcpStream::connect(address).await.expect("the client connects"));
        connections.push(acceptor.accept().await);
    }
    let first = connections.first_mut().expect("twenty connections").read_u8().await;
    assert_eq!(
        first.expect_err("the oldest silent connection was evicted").kind(),
        ErrorKind::ConnectionAborted
    );
    let (mut client, mut last) = connect_established(address, &mut acceptor).await;
    client.write_all(b"more").await.expect("the write succeeds");
    last.read_exact(&mut [0; 4]).await.expect("the new connection stays open");
    // The established connection was not evicted.
    let read = futures::poll!(Box::pin(used.read_u8()));
    assert!(read.is_pending(), "{read:?}");
}

#[tokio::test]
async fn active_connections_are_not_evicted() {
    let (address, mut acceptor) = start_acceptor(2).await;
    let [mut one, _other] = [
        connect_established(address, &mut acceptor).await,
        connect_established(address, &mut acceptor).await,
    ];
    let mut refused = TcpStream::connect(address).await.expect("the client connects");
    let mut byte = [0];
    tokio::select! {
        _ = acceptor.accept() => panic!("a connection beyond the limit was admitted"),
        end = refused.read(&mut byte) => assert!(end.is_ok_and(|bytes| bytes == 0)),
    }
    one.0.write_all(b"more").await.expect("the write succeeds");
    one.1.read_exact(&mut [0; 4]).await.expect("the active connection stays open");
    // Closing a connection frees its slot.
    drop(one);
    connect_established(address, &mut acceptor).await;
}

/// Connects a client that sends `bytes`, and returns both ends. The server's first-request timeout is short.
async fn connect_and_send(bytes: &[u8], certificates: Option<Arc<Certificates>>) -> (TcpStream, Connection) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    let mut client = client.expect("the client connects");
    client.write_all(bytes).await.expect("the write succeeds");
    let connections = Connections {
        max: 1,
        first_request_timeout: Box::new(|| FIRST_REQUEST_TIMEOUT),
        certificates,
        open: Mutex::default(),
    };
    let admitted = Arc::new(connections).admit(accepted.expect("a client").0);
    (client, admitted.expect("a slot is free").0)
}

#[tokio::test]
async fn incomplete_tls_handshake_times_out() {
    let files = create_certificates(PlaintextPolicy::Everybody);
    let certificates = Arc::new(Certificates::load(files.settings, NodeId(1)).expect("valid TLS files"));
    for prefix in [[].as_slice(), &[0x16], &[0x16, 3, 1, 2, 0, 1]] {
        let (_client, mut connection) = connect_and_send(prefix, Some(certificates.clone())).await;
        let end = connection.read_u8().await.expect_err("the connection times out");
        assert_eq!(end.kind(), ErrorKind::TimedOut, "{prefix:?}");
    }
}

#[tokio::test]
async fn missing_or_incomplete_request_head_times_out() {
    for prefix in ["", "GET", "GET /healthz HTTP/1.1\r\nhost: localhost\r\n"] {
        let (_client, mut connection) = connect_and_send(prefix.as_bytes(), None).await;
        connection.read_exact(&mut vec![0; prefix.len()]).await.expect("the sent bytes arrive");
        let end = connection.read_u8().await.expect_err("the connection times out");
        assert_eq!(end.kind(), ErrorKind::TimedOut, "{prefix:?}");
    }
}

#[tokio::test]
async fn established_connection_may_stay_idle() {
    for prefix in [PREFACE, b"GET / HTTP/1.0\r\n\r\n".as_slice()] {
        let (_client, mut connection) = connect_and_send(prefix, None).await;
        connection.read_exact(&mut vec![0; prefix.len()]).await.expect("the sent bytes arrive");
        let end = timeout(FIRST_REQUEST_TIMEOUT * 3, connection.read_u8()).await;
        assert!(end.is_err(), "{prefix:?}: {end:?}");
    }
}

#[tokio::test]
async fn coalesced_writes_all_arrive() {
    let (address, mut acceptor) = start_acceptor(1).await;
    let (mut client, mut connection) = connect_established(address, &mut acceptor).await;
    let sent: Vec<u8> = (0..=u8::MAX).collect();
    let mut received = vec![0; sent.len()];
    let writing = async {
        for byte in &sent {
            connection.write_all(&[*byte]).await.expect("the write succeeds");
        }
    };
    let both = timeout(TEST_TIMEOUT, async { tokio::join!(writing, client.read_exact(&mut received)) }).await;
    both.expect("no write hangs").1.expect("all bytes arrive");
    assert_eq!(received, sent);
}
