//! Helpers for the client tests. They never sleep, but wait for events, with [`TEST_TIMEOUT`] as a guard
//! against hangs.

mod batches;
mod fake;
mod node;

pub(super) use fake::{FakeCommandStream, FakeResponseStream};
pub(super) use node::FakeNode;

use crate::{Client, ClientConfig};
use bytes::Bytes;
use quorate_proto::{
    reason,
    v1::{Failure, Outcome, Position, SubmitResponse, SubmitStreamResponse, outcome, submit_stream_response},
};
use std::{collections::HashMap, time::Duration};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// A timeout far longer than any operation takes. It only ensures that a broken test ends.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const GROUP: &str = "acme/counter";

/// Returns a configuration with long timeouts, so that tests do not depend on timing, and short backoffs, so
/// that they run fast.
pub(super) fn config() -> ClientConfig {
    ClientConfig {
        deadline: TEST_TIMEOUT,
        upload_deadline: TEST_TIMEOUT,
        connect_timeout: TEST_TIMEOUT,
        backoff_min: Duration::from_millis(1),
        backoff_max: Duration::from_millis(2),
        leader_wait_max: Duration::from_millis(2),
        keep_alive_timeout: TEST_TIMEOUT,
        ..ClientConfig::default()
    }
}

/// Returns a configuration under which a call fails after a few attempts. No attempt times out: only the
/// backoffs between them use up the time for retries.
pub(super) fn few_attempts_config() -> ClientConfig {
    ClientConfig {
        deadline: TEST_TIMEOUT,
        attempt_time_min: TEST_TIMEOUT - Duration::from_millis(500),
        backoff_min: Duration::from_millis(100),
        backoff_max: Duration::from_millis(100),
        leader_wait_max: Duration::from_millis(100),
        ..config()
    }
}

pub(super) fn client<'a>(nodes: impl IntoIterator<Item = &'a FakeNode>) -> Client {
    client_with(nodes, config())
}

pub(super) fn client_with<'a>(nodes: impl IntoIterator<Item = &'a FakeNode>, config: ClientConfig) -> Client {
    let addresses = nodes.into_iter().map(|node| node.address.as_str());
    Client::lazy(addresses, config).expect("addresses")
}

/// Returns a client that is already connected to all nodes, so that connecting does not count towards a
/// deadline.
pub(super) async fn connected_client<'a>(nodes: impl IntoIterator<Item = &'a FakeNode> + Clone) -> Client {
    let client = client(nodes.clone());
    for node in nodes {
        node.status.respond_with(|_| Ok(Default::default()));
        client.node_status_at(&node.address).await.expect("connected");
    }
    client
}

/// Awaits `future`, and panics with `description` if it takes longer than `TEST_TIMEOUT`.
pub(super) async fn wait_for<T>(description: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(TEST_TIMEOUT, future).await {
        Ok(output) => output,
        Err(_) => panic!("timed out waiting for: {description}"),
    }
}

/// Returns a gRPC status with the error details that a node attaches.
pub(super) fn node_error(code: Code, reason: &str, metadata: &[(&str, &str)]) -> Status {
    let to_owned_pair = |&(key, value): &(&str, &str)| (key.to_owned(), value.to_owned());
    let mut metadata: HashMap<_, _> = metadata.iter().map(to_owned_pair).collect();
    metadata.insert(reason::metadata::CAUSE.to_owned(), "the cause".to_owned());
    metadata.insert(reason::metadata::CURE.to_owned(), "the cure".to_owned());
    let details = ErrorDetails::with_error_info(reason, reason::DOMAIN, metadata);
    Status::with_error_details(code, format!("it happened: {reason}"), details)
}

pub(super) fn not_leader(leader: Option<&str>) -> Status {
    let metadata: Vec<_> =
        leader.map(|address| (reason::metadata::LEADER_ADDRESS, address)).into_iter().collect();
    node_error(Code::Unavailable, reason::NOT_LEADER, &metadata)
}

/// Returns the response for an applied command. Tests use `index` to distinguish responses.
pub(super) fn applied(index: u64, reply: impl Into<Bytes>) -> SubmitResponse {
    SubmitResponse {
        position: Some(Position { index, ordinal: 0, time_ms: 1 }),
        outcome: Some(Outcome { result: Some(outcome::Result::Reply(reply.into())), fuel: 7 }),
        repeated: false,
    }
}

pub(super) fn applied_in_stream(sequence: u64, reply: impl Into<Bytes>) -> SubmitStreamResponse {
    let result = submit_stream_response::Result::Applied(applied(sequence, reply));
    SubmitStreamResponse { sequence, result: Some(result) }
}

pub(super) fn failed_in_stream(
    sequence: u64,
    code: Code,
    reason: &str,
    leader: Option<&str>,
) -> SubmitStreamResponse {
    let metadata = leader.map(|address| (reason::metadata::LEADER_ADDRESS.to_owned(), address.to_owned()));
    let failure = Failure {
        code: u32::try_from(i32::from(code)).expect("a code"),
        message: format!("it happened: {reason}"),
        reason: reason.to_owned(),
        metadata: metadata.into_iter().collect(),
    };
    let result = submit_stream_response::Result::Failure(failure);
    SubmitStreamResponse { sequence, result: Some(result) }
}

/// Returns a local address on which nothing listens for the rest of the test run.
pub(super) async fn unreachable_address() -> String {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("an address").to_string();
    // Leak the socket, so that no other test is assigned this port.
    std::mem::forget(socket);
    address
}
