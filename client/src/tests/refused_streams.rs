//! Tests of a node that refuses requests at the HTTP/2 level, before processing them.

use super::support::{FakeNode, GROUP, applied, config, wait_for};
use crate::Client;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const END_STREAM_AND_HEADERS: u8 = 5;
const REFUSED_STREAM: u32 = 7;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("short").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Returns the HEADERS frame of a successful gRPC call without a response message.
fn empty_response(stream: u32) -> Vec<u8> {
    const STATUS_200: u8 = 0x88;
    let mut headers = vec![STATUS_200];
    for (name, value) in [("content-type", "application/grpc"), ("grpc-status", "0")] {
        headers.push(0);
        for text in [name, value] {
            headers.push(u8::try_from(text.len()).expect("short"));
            headers.extend(text.as_bytes());
        }
    }
    frame(HEADERS, END_STREAM_AND_HEADERS, stream, &headers)
}

/// Answers the connection's first request successfully, and every later request with `refusal`.
async fn serve(mut connection: TcpStream, refusal: fn(u32) -> Vec<u8>) -> std::io::Result<()> {
    let mut preface = vec![0; PREFACE.len()];
    connection.read_exact(&mut preface).await?;
    connection.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    let mut answered = false;
    loop {
        let mut header = [0; 9];
        connection.read_exact(&mut header).await?;
        let [a, b, c, kind, _, stream @ ..] = header;
        let length = u32::from_be_bytes([0, a, b, c]);
        let mut payload = vec![0; usize::try_from(length).expect("short")];
        connection.read_exact(&mut payload).await?;
        if kind == HEADERS {
            let answer = if answered { refusal } else { empty_response };
            answered = true;
            connection.write_all(&answer(u32::from_be_bytes(stream))).await?;
        }
    }
}

fn refuse_with_reset(stream: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &REFUSED_STREAM.to_be_bytes())
}

/// Returns a GOAWAY frame that names the previous stream as the last one processed.
fn refuse_with_goaway(stream: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[(stream - 2).to_be_bytes(), [0; 4]].concat())
}

#[tokio::test]
async fn command_on_refused_stream_is_retried_on_another_node() {
    for refusal in [refuse_with_reset, refuse_with_goaway] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let refusing_address = listener.local_addr().expect("an address").to_string();
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                tokio::spawn(serve(connection, refusal));
            }
        });
        let node = FakeNode::start().await;
        node.submit.respond_with(|_| Ok(applied(1, "")));
        let client = Client::lazy([&refusing_address, &node.address], config()).expect("addresses");
        wait_for("applied", client.submit(GROUP, "x")).await.expect("applied");
        assert_eq!(node.submit.call_count(), 1);
    }
}
