//! Tests of how a pipeline reports failures, and of which failures end it.

use super::support::{
    FakeCommandStream, FakeNode, GROUP, applied_in_stream, client, connected_client, failed_in_stream,
    unreachable_address, wait_for,
};
use crate::{Client, ClientError, Pipeline, Submission, Submitted, reason};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::{Code, Status};

/// Returns a pipeline with `commands` commands in flight, all of which the node has received.
async fn pipeline_with_in_flight(
    node: &FakeNode,
    commands: usize,
) -> (Pipeline, Vec<Submission>, FakeCommandStream) {
    let mut streams: mpsc::UnboundedReceiver<FakeCommandStream> = node.accept_streams();
    let mut pipeline = client([node]).pipeline(GROUP);
    let mut submissions = Vec::new();
    for _ in 0..commands {
        submissions.push(pipeline.submit("x").await.expect("enqueued"));
    }
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    for _ in 0..commands {
        stream.next().await;
    }
    (pipeline, submissions, stream)
}

async fn results(submissions: Vec<Submission>) -> Vec<Result<Submitted, ClientError>> {
    let mut results = Vec::new();
    for submission in submissions {
        results.push(wait_for("an answer", submission).await);
    }
    results
}

fn reasons(results: &[Result<Submitted, ClientError>]) -> Vec<&str> {
    results
        .iter()
        .map(|result| result.as_ref().map_or_else(|error| error.reason.as_str(), |_| "applied"))
        .collect()
}

async fn assert_ended(mut pipeline: Pipeline) {
    // Pending commands are failed before the pipeline closes. A command submitted in between gets the same
    // error from its `Submission`.
    let error = match pipeline.submit("x").await {
        Err(error) => error,
        Ok(submission) => wait_for("an answer", submission).await.expect_err("ended"),
    };
    assert_eq!(error.reason, reason::BEHIND_FAILURE);
    assert!(!error.outcome_unknown());
}

#[tokio::test]
async fn invalid_command_does_not_end_pipeline() {
    let node = FakeNode::start().await;
    let (mut pipeline, submissions, mut stream) = pipeline_with_in_flight(&node, 3).await;
    stream.respond(applied_in_stream(0, ""));
    stream.respond(failed_in_stream(1, Code::InvalidArgument, reason::COMMAND_TOO_LARGE, None));
    stream.respond(applied_in_stream(2, ""));
    assert_eq!(reasons(&results(submissions).await), ["applied", reason::COMMAND_TOO_LARGE, "applied"]);
    let next = pipeline.submit("y").await.expect("open");
    assert_eq!(stream.next().await.0, 3);
    stream.respond(applied_in_stream(3, ""));
    wait_for("an answer", next).await.expect("applied");
}

#[tokio::test]
async fn permanent_failure_ends_pipeline() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, mut stream) = pipeline_with_in_flight(&node, 3).await;
    stream.respond(applied_in_stream(0, ""));
    stream.respond(failed_in_stream(1, Code::NotFound, reason::GROUP_NOT_FOUND, None));
    stream.respond(failed_in_stream(2, Code::Aborted, reason::BEHIND_FAILURE, None));
    stream.wait_for_half_close().await;
    drop(stream);
    let results = results(submissions).await;
    assert_eq!(reasons(&results), ["applied", reason::GROUP_NOT_FOUND, reason::BEHIND_FAILURE]);
    assert_ended(pipeline).await;
    assert_eq!(node.submit_stream.call_count(), 1);
}

#[tokio::test]
async fn failed_command_is_not_retried_if_later_one_was_applied() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, mut stream) = pipeline_with_in_flight(&node, 3).await;
    // Retrying the first command would apply it after the second.
    stream.respond(failed_in_stream(0, Code::ResourceExhausted, reason::OVERLOADED, None));
    stream.respond(applied_in_stream(1, ""));
    stream.respond(failed_in_stream(2, Code::Aborted, reason::BEHIND_FAILURE, None));
    stream.wait_for_half_close().await;
    drop(stream);
    let results = results(submissions).await;
    assert_eq!(reasons(&results), [reason::OVERLOADED, "applied", reason::BEHIND_FAILURE]);
    assert_ended(pipeline).await;
    assert_eq!(node.submit_stream.call_count(), 1);
}

#[tokio::test]
async fn broken_stream_leaves_in_flight_outcomes_unknown() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, stream) = pipeline_with_in_flight(&node, 3).await;
    stream.respond(applied_in_stream(0, ""));
    let mut submissions = submissions.into_iter();
    wait_for("an answer", submissions.next().expect("three")).await.expect("applied");
    node.cut_connections();
    let results = results(submissions.collect()).await;
    assert_eq!(reasons(&results), [reason::OUTCOME_UNKNOWN, reason::OUTCOME_UNKNOWN]);
    assert_ended(pipeline).await;
    assert_eq!(node.submit_stream.call_count(), 1, "nothing is submitted twice");
}

#[tokio::test]
async fn broken_stream_clears_cached_leader() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let client = client([&node]);
    let mut pipeline = client.pipeline(GROUP);
    let applied = pipeline.submit("x").await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    stream.next().await;
    stream.respond(applied_in_stream(0, ""));
    wait_for("an answer", applied).await.expect("applied");
    assert!(client.leaders().get(GROUP).is_some());
    let lost = pipeline.submit("x").await.expect("enqueued");
    stream.next().await;
    node.cut_connections();
    wait_for("an answer", lost).await.expect_err("the stream broke");
    assert_eq!(client.leaders().get(GROUP), None);
}

#[tokio::test]
async fn grpc_error_without_reason_code_leaves_in_flight_outcomes_unknown() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, stream) = pipeline_with_in_flight(&node, 2).await;
    stream.responses.send(Err(Status::unavailable("a proxy says so"))).expect("open");
    assert_eq!(reasons(&results(submissions).await), [reason::OUTCOME_UNKNOWN, reason::OUTCOME_UNKNOWN]);
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn early_stream_end_leaves_outcomes_unknown() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, stream) = pipeline_with_in_flight(&node, 2).await;
    stream.respond(applied_in_stream(0, ""));
    drop(stream);
    assert_eq!(reasons(&results(submissions).await), ["applied", reason::OUTCOME_UNKNOWN]);
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn unknown_outcome_ends_pipeline() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, mut stream) = pipeline_with_in_flight(&node, 2).await;
    stream.respond(failed_in_stream(0, Code::Aborted, reason::OUTCOME_UNKNOWN, None));
    stream.respond(failed_in_stream(1, Code::Aborted, reason::BEHIND_FAILURE, None));
    stream.wait_for_half_close().await;
    drop(stream);
    assert_eq!(reasons(&results(submissions).await), [reason::OUTCOME_UNKNOWN, reason::BEHIND_FAILURE]);
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn out_of_order_response_ends_pipeline() {
    let node = FakeNode::start().await;
    let (pipeline, submissions, stream) = pipeline_with_in_flight(&node, 2).await;
    stream.respond(applied_in_stream(1, ""));
    assert_eq!(reasons(&results(submissions).await), [reason::OUTCOME_UNKNOWN, reason::OUTCOME_UNKNOWN]);
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn unsolicited_response_ends_pipeline() {
    let node = FakeNode::start().await;
    let (mut pipeline, submissions, stream) = pipeline_with_in_flight(&node, 1).await;
    stream.respond(applied_in_stream(0, ""));
    results(submissions).await[0].as_ref().expect("applied");
    stream.respond(applied_in_stream(7, ""));
    // The next command fails whether it is submitted before or after that response arrives.
    match pipeline.submit("x").await {
        Err(error) => assert_eq!(error.reason, reason::BEHIND_FAILURE),
        Ok(submission) => {
            wait_for("an answer", submission).await.expect_err("the pipeline has ended");
        }
    }
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn unreachable_cluster_fails_all_queued_commands() {
    let config = super::support::config();
    let client = Client::lazy([unreachable_address().await], config).expect("an address");
    let mut pipeline = client.with_deadline(Duration::from_millis(200)).pipeline(GROUP);
    let mut submissions = Vec::new();
    for _ in 0..3 {
        submissions.push(pipeline.submit("x").await.expect("enqueued"));
    }
    let results = results(submissions).await;
    assert_eq!(reasons(&results), [reason::UNREACHABLE, reason::BEHIND_FAILURE, reason::BEHIND_FAILURE]);
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn unresponsive_node_leaves_outcome_unknown_after_deadline() {
    let node = FakeNode::start().await;
    // Keep the streams open, and never respond.
    let _streams = node.accept_streams();
    let client = connected_client([&node]).await.with_deadline(Duration::from_millis(300));
    let mut pipeline = client.pipeline(GROUP);
    let submission = pipeline.submit("x").await.expect("enqueued");
    let error = wait_for("an answer", submission).await.expect_err("no answer");
    assert!(error.outcome_unknown(), "{error:?}");
    assert_ended(pipeline).await;
}

#[tokio::test]
async fn later_commands_do_not_extend_the_deadline() {
    let node = FakeNode::start().await;
    // Keep the streams open, and never respond.
    let _streams = node.accept_streams();
    let client = connected_client([&node]).await.with_deadline(Duration::from_millis(300));
    let mut pipeline = client.pipeline(GROUP);
    let first = pipeline.submit("x").await.expect("enqueued");
    let others = async {
        for _ in 0..100 {
            tokio::time::sleep(Duration::from_millis(50)).await;
            drop(pipeline.submit("y").await);
        }
    };
    let error = tokio::select! {
        result = first => result.expect_err("no answer"),
        () = others => panic!("later commands extended the first command's deadline"),
    };
    assert!(error.outcome_unknown(), "{error:?}");
}
