//! Tests of a pipeline's ordering, flow control and failover.

use super::support::{
    FakeNode, GROUP, applied_in_stream, client, client_with, config, failed_in_stream, node_error,
    not_leader, wait_for,
};
use crate::{ClientConfig, Outcome, reason};
use bytes::Bytes;
use futures::FutureExt;
use std::time::Duration;
use tonic::Code;

#[tokio::test]
async fn commands_are_sent_and_answered_in_order() {
    const COMMANDS: u64 = 1000;
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let mut pipeline = client([&node]).pipeline(GROUP);
    let serve = async {
        let mut stream = streams.recv().await.expect("open");
        for number in 0..COMMANDS {
            let (sequence, command) = stream.next().await;
            assert_eq!((sequence, command), (number, Bytes::from(number.to_string())));
            stream.respond(applied_in_stream(sequence, format!("reply {number}")));
        }
        stream.wait_for_half_close().await;
    };
    let submit = async {
        let mut submissions = Vec::new();
        for number in 0..COMMANDS {
            submissions.push(pipeline.submit(number.to_string()).await.expect("open"));
        }
        for (number, submission) in (0..).zip(submissions) {
            let submitted = submission.await.expect("applied");
            assert_eq!(submitted.position.index, number);
            assert_eq!(submitted.outcome, Outcome::Reply(format!("reply {number}").into()));
        }
        pipeline.finish().await;
    };
    wait_for("all commands are answered", async { tokio::join!(serve, submit) }).await;
    assert_eq!(node.submit_stream.call_count(), 1);
}

#[tokio::test]
async fn commands_in_flight_are_limited() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let limited = ClientConfig { pipeline_commands_max: 3, ..config() };
    let mut pipeline = client_with([&node], limited).pipeline(GROUP);
    let mut submissions = Vec::new();
    for _ in 0..3 {
        submissions.push(pipeline.submit("x").await.expect("enqueued"));
    }
    assert!(pipeline.submit("x").now_or_never().is_none(), "the pipeline is full");
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    let (sequence, _) = stream.next().await;
    stream.respond(applied_in_stream(sequence, ""));
    submissions.push(wait_for("room", pipeline.submit("x")).await.expect("enqueued"));
    assert!(pipeline.submit("x").now_or_never().is_none(), "the pipeline is full again");
}

#[tokio::test]
async fn burst_of_responses_frees_all_pipeline_capacity_even_if_stream_then_closes() {
    for closes_stream in [false, true] {
        let node = FakeNode::start().await;
        let mut streams = node.accept_streams();
        let limited = ClientConfig { pipeline_commands_max: 3, pipeline_bytes_max: 3, ..config() };
        let mut pipeline = client_with([&node], limited).pipeline(GROUP);
        let mut fill = async || {
            for _ in 0..3 {
                drop(wait_for("room", pipeline.submit("x")).await.expect("enqueued"));
            }
        };
        fill().await;
        let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
        let requests = [stream.next().await, stream.next().await, stream.next().await];
        requests.into_iter().for_each(|(sequence, _)| stream.respond(applied_in_stream(sequence, "")));
        let _open = (!closes_stream).then_some(stream);
        fill().await;
    }
}

#[tokio::test]
async fn bytes_in_flight_are_limited_and_oversized_command_is_sent_alone() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let limited = ClientConfig { pipeline_bytes_max: 100, ..config() };
    let mut pipeline = client_with([&node], limited).pipeline(GROUP);
    let first = pipeline.submit(vec![1; 60]).await.expect("enqueued");
    assert!(pipeline.submit(vec![2; 60]).now_or_never().is_none(), "the pipeline is full");
    let second = pipeline.submit(vec![3; 40]).await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    for submission in [first, second] {
        let (sequence, _) = stream.next().await;
        stream.respond(applied_in_stream(sequence, ""));
        wait_for("an answer", submission).await.expect("applied");
    }
    let large = wait_for("room", pipeline.submit(vec![4; 1000])).await.expect("enqueued");
    assert!(pipeline.submit("x").now_or_never().is_none(), "the large command takes all capacity");
    let (sequence, command) = stream.next().await;
    assert_eq!(command.len(), 1000);
    stream.respond(applied_in_stream(sequence, ""));
    wait_for("an answer", large).await.expect("applied");
}

#[tokio::test]
async fn pipelined_command_carries_its_timeout() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let long_deadline = ClientConfig { deadline: Duration::from_secs(90), ..config() };
    let mut pipeline = client_with([&node], long_deadline).pipeline(GROUP);
    let _submission = pipeline.submit("x").await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    let request = wait_for("a command arrives", stream.requests.message())
        .await
        .expect("a frame")
        .expect("the stream is open");
    assert_eq!(request.timeout_ms, 90_000);
}

#[tokio::test]
async fn redirect_resends_pending_commands_in_order() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (mut streams_one, mut streams_two) = (one.accept_streams(), two.accept_streams());
    let mut pipeline = client([&one, &two]).pipeline(GROUP);
    let mut submissions = Vec::new();
    for command in ["a", "b", "c", "d"] {
        submissions.push(pipeline.submit(command).await.expect("enqueued"));
    }
    let mut stream = wait_for("a stream opens", streams_one.recv()).await.expect("open");
    for _ in 0..4 {
        stream.next().await;
    }
    // The node was the leader for the first command only.
    stream.respond(applied_in_stream(0, "a"));
    stream.respond(failed_in_stream(1, Code::Unavailable, reason::NOT_LEADER, Some(&two.address)));
    stream.respond(failed_in_stream(2, Code::Unavailable, reason::NOT_LEADER, Some(&two.address)));
    stream.respond(failed_in_stream(3, Code::Aborted, reason::BEHIND_FAILURE, None));
    stream.wait_for_half_close().await;
    drop(stream);
    let mut stream = wait_for("a stream opens", streams_two.recv()).await.expect("open");
    for expected in [(1, "b"), (2, "c"), (3, "d")] {
        let (sequence, command) = stream.next().await;
        assert_eq!((sequence, command.as_ref()), (expected.0, expected.1.as_bytes()));
        stream.respond(applied_in_stream(sequence, command));
    }
    for (submission, command) in submissions.into_iter().zip(["a", "b", "c", "d"]) {
        let submitted = wait_for("an answer", submission).await.expect("applied");
        assert_eq!(submitted.outcome, Outcome::Reply(command.into()));
    }
    assert_eq!((one.submit_stream.call_count(), two.submit_stream.call_count()), (1, 1));
}

#[tokio::test]
async fn redirect_on_stream_open_is_followed() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let address = two.address.clone();
    one.submit_stream.respond_with(move |_| Err(not_leader(Some(&address))));
    let mut streams_two = two.accept_streams();
    let mut pipeline = client([&one]).pipeline(GROUP);
    let submission = pipeline.submit("x").await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams_two.recv()).await.expect("open");
    let (sequence, _) = stream.next().await;
    stream.respond(applied_in_stream(sequence, ""));
    wait_for("an answer", submission).await.expect("applied");
}

#[tokio::test]
async fn unanswered_commands_fail_over_on_node_shutdown() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (mut streams_one, mut streams_two) = (one.accept_streams(), two.accept_streams());
    let mut pipeline = client([&one, &two]).pipeline(GROUP);
    let first = pipeline.submit("a").await.expect("enqueued");
    let second = pipeline.submit("b").await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams_one.recv()).await.expect("open");
    stream.next().await;
    stream.respond(applied_in_stream(0, ""));
    stream.responses.send(Err(node_error(Code::Unavailable, reason::SHUTTING_DOWN, &[]))).expect("open");
    wait_for("an answer", first).await.expect("applied");
    let mut stream = wait_for("a stream opens", streams_two.recv()).await.expect("open");
    assert_eq!(stream.next().await, (1, Bytes::from_static(b"b")));
    stream.respond(applied_in_stream(1, ""));
    wait_for("an answer", second).await.expect("applied");
}

#[tokio::test]
async fn closed_idle_stream_is_reopened_for_next_command() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let mut pipeline = client([&node]).pipeline(GROUP);
    for _ in 0..2 {
        let submission = pipeline.submit("x").await.expect("enqueued");
        let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
        let (sequence, _) = stream.next().await;
        stream.respond(applied_in_stream(sequence, ""));
        wait_for("an answer", submission).await.expect("applied");
        // The next command may be sent before the client sees the stream end. Even then, the node certainly
        // did not accept it.
        stream.responses.send(Err(node_error(Code::Unavailable, reason::SHUTTING_DOWN, &[]))).expect("open");
    }
    let last = pipeline.submit("x").await.expect("enqueued");
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    let (sequence, _) = stream.next().await;
    assert_eq!(sequence, 2);
    stream.respond(applied_in_stream(sequence, ""));
    wait_for("an answer", last).await.expect("applied");
}

#[tokio::test]
async fn dropped_pipeline_still_submits_queued_commands() {
    let node = FakeNode::start().await;
    let mut streams = node.accept_streams();
    let mut pipeline = client([&node]).pipeline(GROUP);
    let submission = pipeline.submit("x").await.expect("enqueued");
    drop(pipeline);
    let mut stream = wait_for("a stream opens", streams.recv()).await.expect("open");
    stream.next().await;
    stream.wait_for_half_close().await;
    stream.respond(applied_in_stream(0, ""));
    wait_for("an answer", submission).await.expect("applied");
}

#[tokio::test]
async fn empty_pipeline_opens_no_stream() {
    let node = FakeNode::start().await;
    wait_for("the pipeline finishes", client([&node]).pipeline(GROUP).finish()).await;
    assert_eq!(node.submit_stream.call_count(), 0);
}
