//! Counts the errors that clients receive, whether as a call's status or inside a stream.

use quorate_proto::{reason, v1};
use quorate_runtime::NodeHandle;
use quorate_types::NodeId;
use std::collections::HashMap;
use tonic::Status;
use tonic_types::StatusExt;

pub(crate) fn count_status(node: &NodeHandle, status: &Status) {
    if let Some(info) = status.get_details_error_info() {
        count(node, &info.reason, &info.metadata);
    }
}

pub(crate) fn count_batch(node: &NodeHandle, response: &v1::BatchResponse) {
    for answer in &response.answers {
        if let Some(v1::batched_answer::Result::Failure(failure)) = &answer.result {
            count(node, &failure.reason, &failure.metadata);
        }
    }
}

/// Omits the commands that only followed a failed one, because the cause may be a redirect.
pub(crate) fn count_pipelined(node: &NodeHandle, response: &Result<v1::SubmitStreamResponse, Status>) {
    match response.as_ref().map(|response| &response.result) {
        Ok(Some(v1::submit_stream_response::Result::Failure(failure)))
            if failure.reason != reason::BEHIND_FAILURE =>
        {
            count(node, &failure.reason, &failure.metadata);
        }
        Ok(_) => {}
        Err(status) => count_status(node, status),
    }
}

fn count(node: &NodeHandle, error_reason: &str, metadata: &HashMap<String, String>) {
    let leader = metadata.get(reason::metadata::LEADER_NODE).and_then(|id| id.parse().ok());
    node.metrics.record_refusal(error_reason, leader.map(NodeId));
}
