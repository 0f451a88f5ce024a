//! Tests of pipelines with routing keys. The conformance suite covers the routing of single calls.

use super::support::{FakeNode, GROUP, applied, client, node_error, wait_for};
use crate::{
    Bounds, ListRangesResponse, Partitioning, Range, Sharding,
    reason::{self, metadata},
};
use futures::{FutureExt, future::join_all};
use quorate_proto::v1::{SubmitRequest, SubmitResponse};
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Status};

const LOWER: &str = "acme/counter:1";
const UPPER: &str = "acme/counter:2";

type Responder = oneshot::Sender<Result<SubmitResponse, Status>>;

/// The commands that a node with the single range [`LOWER`] receives.
struct ReceivedCommands(mpsc::UnboundedReceiver<(SubmitRequest, Responder)>);

impl ReceivedCommands {
    fn intercept(node: &FakeNode) -> Self {
        node.ranges.respond_with(|_| {
            Ok(ListRangesResponse {
                sharding: Some(Sharding { partitioning: Partitioning::Ordered.into(), ..Default::default() }),
                ranges: vec![Range {
                    name: LOWER.to_owned(),
                    bounds: Some(Bounds::default()),
                    ..Range::default()
                }],
                ..Default::default()
            })
        });
        let (sender, received) = mpsc::unbounded_channel();
        node.submit.set_handler(Box::new(move |(request, _)| {
            let (responder, response) = oneshot::channel();
            sender.send((request, responder)).expect("the test is running");
            response.map(|response| response.expect("a response")).boxed()
        }));
        Self(received)
    }

    async fn next(&mut self, range: &str, command: &str) -> Responder {
        let (request, responder) = wait_for("a command arrives", self.0.recv()).await.expect("a command");
        assert_eq!((&request.group[..], &request.command[..]), (range, command.as_bytes()));
        responder
    }

    async fn respond(&mut self, range: &str, command: &str, response: Result<SubmitResponse, Status>) {
        self.next(range, command).await.send(response).expect("the client waits");
    }
}

#[tokio::test]
async fn commands_for_key_moving_between_ranges_stay_ordered_without_blocking_other_keys() {
    let node = FakeNode::start().await;
    let (mut received, mut pipeline) = (ReceivedCommands::intercept(&node), client([&node]).pipeline(GROUP));
    let first = pipeline.submit_for_key("x", "x1").await.expect("enqueued");
    let second = pipeline.submit_for_key("x", "x2").await.expect("enqueued");
    let held = received.next(LOWER, "x1").await;
    let other = pipeline.submit_for_key("a", "a1").await.expect("enqueued");
    received.respond(LOWER, "a1", Ok(applied(1, ""))).await;

    held.send(Err(node_error(Code::Unavailable, reason::RANGE_MOVING, &[]))).expect("the client waits");
    let redirect = [(metadata::RANGE_END, "6d"), (metadata::NEIGHBOR, UPPER)];
    received
        .respond(LOWER, "x1", Err(node_error(Code::FailedPrecondition, reason::WRONG_RANGE, &redirect)))
        .await;
    received.respond(UPPER, "x1", Ok(applied(2, ""))).await;
    received.respond(UPPER, "x2", Ok(applied(3, ""))).await;

    wait_for("the pipeline finishes", pipeline.finish()).await;
    let results = join_all([other, first, second]).now_or_never().expect("every command has its result");
    assert!(results.into_iter().map(|result| result.expect("applied").position.index).eq(1..=3));
}

#[tokio::test]
async fn pipeline_with_routing_keys_ends_on_unknown_outcome_but_not_on_invalid_key() {
    let node = FakeNode::start().await;
    let (mut received, mut pipeline) = (ReceivedCommands::intercept(&node), client([&node]).pipeline(GROUP));
    let invalid = pipeline.submit_for_key(vec![0; 1 << 20], "too long").await.expect("enqueued");
    assert_eq!(invalid.await.expect_err("invalid").reason, reason::INVALID_ARGUMENT);

    let first = pipeline.submit_for_key("x", "x1").await.expect("enqueued");
    let second = pipeline.submit_for_key("x", "x2").await.expect("enqueued");
    received.respond(LOWER, "x1", Err(node_error(Code::Unknown, reason::OUTCOME_UNKNOWN, &[]))).await;
    assert!(first.await.expect_err("unknown").outcome_unknown());
    assert_eq!(
        wait_for("the second command fails", second).await.expect_err("not sent").reason,
        reason::BEHIND_FAILURE
    );
    assert_eq!(pipeline.submit_for_key("a", "a1").await.expect_err("ended").reason, reason::BEHIND_FAILURE);
    assert_eq!(node.submit.call_count(), 1);
}
