//! The `Batch` stream of a scripted node. Each operation is a call with its own action.

use super::{
    Action, Call, Method,
    service::{Connection, Fault, Messages, decode, failure, queried},
};
use crate::lock;
use bytes::Bytes;
use futures::{StreamExt, future::ready, stream};
use prost::Message;
use quorate_proto::{
    batch::UNANSWERED_MAX,
    reason,
    v1::{BatchRequest, BatchResponse, BatchedAnswer, batched_answer::Result as Answer},
};
use std::{collections::HashMap, time::Duration};
use tonic::Streaming;

pub(super) fn serve(
    connection: Connection,
    mut base: Call,
    requests: Streaming<Bytes>,
) -> Result<Messages, Fault> {
    let state = connection.state.clone();
    {
        let mut state = lock(&state);
        state.statistics.batch_streams += 1;
        base.batch = Some(state.statistics.batch_streams);
        if state.lacks_batch {
            return Err(Fault::Unimplemented);
        }
    }
    // Every JWT counts as an end user's.
    if base.authorization.starts_with("Bearer eyJ") {
        let check = (reason::metadata::JWT, "user".to_owned());
        return Err(Fault::Stream(failure(reason::PERMISSION_DENIED, Some(check))));
    }
    let mut groups = HashMap::new();
    let calls = requests.scan((), |(), message| ready(message.ok())).flat_map(move |message| {
        let largest = &mut lock(&state).statistics.batch_message_bytes_max;
        *largest = message.len().max(*largest);
        stream::iter(unpack(decode(message), &base, &mut groups))
    });
    let answers = calls.map(move |(sequence, call)| {
        let scripted = connection.record(&call);
        let action = if call.group.is_empty() { Action::Fail(reason::INVALID_ARGUMENT) } else { scripted };
        answer(connection.clone(), sequence, call, action)
    });
    Ok(answers.buffer_unordered(UNANSWERED_MAX).boxed())
}

/// Returns a message's calls with their sequence numbers. An alias that this stream has not defined gives no group.
fn unpack(request: BatchRequest, base: &Call, groups: &mut HashMap<u32, String>) -> Vec<(u64, Call)> {
    groups.extend(request.groups.into_iter().map(|group| (group.number, group.name)));
    let call = |method, alias, timeout_ms: u32, traceparent| Call {
        method,
        group: groups.get(&alias).cloned().unwrap_or_default(),
        timeout: (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into())),
        traceparent,
        ..base.clone()
    };
    let commands = request.commands.into_iter().map(|command| {
        let call = call(Method::Submit, command.group, command.timeout_ms, command.traceparent);
        let (payload, ticket, key) = (command.command, command.ticket, command.idempotency_key);
        (command.sequence, Call { payload, ticket, key, route: command.route, ..call })
    });
    let queries = request.queries.into_iter().map(|query| {
        let (consistency, max_staleness_ms) = (query.consistency(), query.max_staleness_ms);
        let call = call(Method::Query, query.group, query.timeout_ms, query.traceparent);
        (
            query.sequence,
            Call { payload: query.request, consistency, max_staleness_ms, route: query.route, ..call },
        )
    });
    commands.chain(queries).collect()
}

async fn answer(connection: Connection, sequence: u64, call: Call, action: Action) -> Result<Bytes, Fault> {
    let result = match connection.perform(&call, action).await {
        Ok(response) if call.method == Method::Query => Answer::Queried(queried(response)),
        Ok(response) => Answer::Applied(response),
        Err(Fault::Call(failure)) => Answer::Failure(failure),
        Err(fault) => return Err(fault),
    };
    Ok(BatchResponse { answers: vec![BatchedAnswer { sequence, result: Some(result) }] }
        .encode_to_vec()
        .into())
}
