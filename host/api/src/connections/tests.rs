//! Tests of the connection limit, eviction and the first-request timeout.

use super::*;
use crate::tests::encrypted::certified;
use quorate_tls::Plain;
use quorate_types::NodeId;
use std::net::SocketAddr;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// How long a client may take to send the HTTP/2 preface or its first request head.
const PATIENCE: Duration = Duration::from_millis(50);
/// A timeout that only a hanging test reaches.
const GUARD: Duration = Duration::from_secs(60);

async fn accepting(max: usize) -> (SocketAddr, Acceptor) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let acceptor = Acceptor::new(listener, max, || GUARD, None, watch::Sender::new(false));
    (address, acceptor)
}

/// Connects a client that sends the HTTP/2 preface, and returns both ends.
async fn speaker(address: SocketAddr, acceptor: &mut Acceptor) -> (TcpStream, Connection) {
    let mut client = TcpStream::connect(address).await.expect("the client connects");
    let mut connection = acceptor.accept().await;
    client.write_all(PREFACE).await.expect("the write succeeds");
    connection.read_exact(&mut [0; PREFACE.len()]).await.expect("the preface arrives");
    (client, connection)
}

#[tokio::test]
async fn a_client_gets_in_however_many_others_say_nothing() {
    let (address, mut acceptor) = accepting(3).await;
    let (_client, mut used) = speaker(address, &mut acceptor).await;
    let (mut silent, mut connections) = (Vec::new(), Vec::new());
    for _ in 0..20 {
        silent.push(TcpStream::connect(address).await.expect("the client connects"));
        connections.push(acceptor.accept().await);
    }
    let first = connections.first_mut().expect("twenty connections").read_u8().await;
    assert_eq!(first.expect_err("the oldest silent connection was evicted").kind(), ErrorKind::ConnectionAborted);
    let (mut client, mut last) = speaker(address, &mut acceptor).await;
    client.write_all(b"more").await.expect("the write succeeds");
    last.read_exact(&mut [0; 4]).await.expect("the new connection stays open");
    // The established connection was not evicted.
    let nothing = futures::poll!(Box::pin(used.read_u8()));
    assert!(nothing.is_pending(), "{nothing:?}");
}

#[tokio::test]
async fn nobody_who_is_served_is_closed_for_another() {
    let (address, mut acceptor) = accepting(2).await;
    let [mut one, _other] = [speaker(address, &mut acceptor).await, speaker(address, &mut acceptor).await];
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
    speaker(address, &mut acceptor).await;
}

/// Connects a client that sends `bytes`, and returns both ends. The server's first-request timeout is short.
async fn said(said: &[u8], certificates: Option<Arc<Certificates>>) -> (TcpStream, Connection) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    let mut client = client.expect("the client connects");
    client.write_all(said).await.expect("the write succeeds");
    let connections =
        Connections { max: 1, patience: Box::new(|| PATIENCE), certificates, open: Mutex::default() };
    let admitted = Arc::new(connections).admit(accepted.expect("a client").0);
    (client, admitted.expect("a slot is free").0)
}

#[tokio::test]
async fn nobody_waits_for_keys_that_a_client_does_not_agree_on() {
    let made = certified(Plain::Everybody);
    let certificates = Arc::new(Certificates::load(made.settings, NodeId(1)).expect("valid TLS files"));
    for begun in [[].as_slice(), &[0x16], &[0x16, 3, 1, 2, 0, 1]] {
        let (_client, mut connection) = said(begun, Some(certificates.clone())).await;
        let end = connection.read_u8().await.expect_err("the connection times out");
        assert_eq!(end.kind(), ErrorKind::TimedOut, "{begun:?}");
    }
}

#[tokio::test]
async fn a_client_that_says_nothing_or_too_little_is_not_kept() {
    for begun in ["", "GET", "GET /healthz HTTP/1.1\r\nhost: localhost\r\n"] {
        let (_client, mut connection) = said(begun.as_bytes(), None).await;
        connection.read_exact(&mut vec![0; begun.len()]).await.expect("the sent bytes arrive");
        let end = connection.read_u8().await.expect_err("the connection times out");
        assert_eq!(end.kind(), ErrorKind::TimedOut, "{begun:?}");
    }
}

#[tokio::test]
async fn a_client_that_has_begun_may_be_silent() {
    for begun in [PREFACE, b"GET / HTTP/1.0\r\n\r\n".as_slice()] {
        let (_client, mut connection) = said(begun, None).await;
        connection.read_exact(&mut vec![0; begun.len()]).await.expect("the sent bytes arrive");
        let end = timeout(PATIENCE * 3, connection.read_u8()).await;
        assert!(end.is_err(), "{begun:?}: {end:?}");
    }
}

#[tokio::test]
async fn all_that_a_busy_connection_writes_arrives() {
    let (address, mut acceptor) = accepting(1).await;
    let (mut client, mut connection) = speaker(address, &mut acceptor).await;
    let said: Vec<u8> = (0..=u8::MAX).collect();
    let mut heard = vec![0; said.len()];
    let writing = async {
        for byte in &said {
            connection.write_all(&[*byte]).await.expect("the write succeeds");
        }
    };
    let both = timeout(GUARD, async { tokio::join!(writing, client.read_exact(&mut heard)) }).await;
    both.expect("no write hangs").1.expect("all bytes arrive");
    assert_eq!(heard, said);
}
