//! Tests a client that writes faster than the node responds, with one HTTP/2 frame for each command, as the
//! gRPC libraries of some languages do.

use super::test_server::serve;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// Few enough commands that they all fit into the stream's flow-control window.
const COMMANDS: usize = 30_000;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("the length fits").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

async fn read_frame(connection: &mut TcpStream) -> (u8, u8, u32, Vec<u8>) {
    let mut header = [0; 9];
    connection.read_exact(&mut header).await.expect("the connection stays open");
    let [a, b, c, kind, flags, stream @ ..] = header;
    let mut payload = vec![0; usize::try_from(u32::from_be_bytes([0, a, b, c])).expect("the length fits")];
    connection.read_exact(&mut payload).await.expect("the connection stays open");
    (kind, flags, u32::from_be_bytes(stream), payload)
}

/// Returns the HPACK-encoded headers of a `SubmitStream` call.
fn headers() -> Vec<u8> {
    const POST_OVER_HTTP: [u8; 2] = [0x83, 0x86];
    const PATH: u8 = 4;
    let text =
        |text: &str| [&[u8::try_from(text.len()).expect("the length fits")][..], text.as_bytes()].concat();
    let mut headers = POST_OVER_HTTP.to_vec();
    headers.push(PATH);
    headers.extend(text("/quorate.v1.Commands/SubmitStream"));
    for (name, value) in [("content-type", "application/grpc"), ("te", "trailers")] {
        headers.push(0);
        headers.extend([text(name), text(value)].concat());
    }
    headers
}

/// Counts the length-prefixed gRPC messages in `bytes`.
fn count_messages(mut bytes: &[u8]) -> usize {
    let mut count = 0;
    while let [_, a, b, c, d, rest @ ..] = bytes {
        let length = usize::try_from(u32::from_be_bytes([*a, *b, *c, *d])).expect("the length fits");
        (bytes, count) = (&rest[length..], count + 1);
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn many_small_unread_frames_do_not_close_the_connection() {
    let server = serve(&["a/1"]).await;
    let mut connection = TcpStream::connect(&server.address).await.expect("the client connects");
    connection.write_all(&[PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()).await.expect("the write succeeds");
    let (mut has_settings, mut has_window) = (false, false);
    while !has_settings || !has_window {
        let (kind, flags, ..) = read_frame(&mut connection).await;
        has_settings |= kind == SETTINGS && flags != ACK;
        has_window |= kind == WINDOW_UPDATE;
    }
    connection.write_all(&frame(SETTINGS, ACK, 0, &[])).await.expect("the write succeeds");
    connection.write_all(&frame(HEADERS, END_HEADERS, 1, &headers())).await.expect("the write succeeds");

    // The first command binds the stream to its group. The others name another group, so they fail without
    // being applied.
    let message = |group: &[u8; 3]| [&[0, 0, 0, 0, 5, 10, 3][..], &group[..]].concat();
    connection.write_all(&frame(DATA, 0, 1, &message(b"a/1"))).await.expect("the write succeeds");
    let other = frame(DATA, 0, 1, &message(b"b/2"));
    // The client reads nothing yet, so flow control lets the node respond to only some of the commands.
    for _ in 0..COMMANDS / 100 {
        connection
            .write_all(&other.repeat(100))
            .await
            .expect("the node applies backpressure instead of closing the connection");
    }
    let increment = (1_u32 << 30).to_be_bytes();
    let window_updates =
        [frame(WINDOW_UPDATE, 0, 0, &increment), frame(WINDOW_UPDATE, 0, 1, &increment)].concat();
    connection
        .write_all(&[window_updates, frame(DATA, END_STREAM, 1, &[])].concat())
        .await
        .expect("the write succeeds");

    let mut responses = Vec::new();
    loop {
        let (kind, flags, stream, payload) = read_frame(&mut connection).await;
        assert_ne!(kind, GOAWAY, "{}", String::from_utf8_lossy(&payload));
        match kind {
            DATA => responses.extend(payload),
            HEADERS if stream == 1 && flags & END_STREAM != 0 => break,
            _ => {}
        }
    }
    assert_eq!(count_messages(&responses), COMMANDS + 1);
}
