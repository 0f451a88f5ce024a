//! Serves the `Batch` stream of a fake node.

use super::fake::{FakeHandlers, FakeResponseStream};
use quorate_proto::v1::{
    BatchRequest, BatchResponse, BatchedAnswer, BatchedCommand, BatchedQuery, Failure, NumberedGroup,
    QueryRequest, SubmitRequest, batched_answer::Result as Answer,
};
use std::{collections::HashMap, sync::Arc};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};
use tonic_types::StatusExt;

type ResponseSender = mpsc::UnboundedSender<Result<BatchResponse, Status>>;

/// Answers each request of a `Batch` stream with the handler of the unary method. An error without a reason
/// ends the stream.
pub(super) fn serve(
    fake: Arc<FakeHandlers>,
    mut requests: Streaming<BatchRequest>,
) -> FakeResponseStream<BatchResponse> {
    let (answers, receiver) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut groups = HashMap::new();
        while let Ok(Some(BatchRequest { groups: new_groups, commands, queries })) = requests.message().await
        {
            groups.extend(new_groups.into_iter().map(|NumberedGroup { number, name }| (number, name)));
            fake.batch_sizes.lock().expect("no panic").push(commands.len() + queries.len());
            for BatchedCommand {
                sequence, group, command, ticket, timeout_ms, idempotency_key, route, ..
            } in commands
            {
                let request =
                    SubmitRequest { group: groups[&group].clone(), command, ticket, idempotency_key, route };
                let timeout = Some(format!("{}u", u64::from(timeout_ms) * 1000));
                let (fake, answers) = (fake.clone(), answers.clone());
                tokio::spawn(async move {
                    let answer = fake.submit.call((request, timeout)).await;
                    send_answer(
                        &answers,
                        sequence,
                        answer.map(|answer| Answer::Applied(answer.into_inner())),
                    );
                });
            }
            for BatchedQuery { sequence, group, request, consistency, max_staleness_ms, route, .. } in queries
            {
                let group = groups[&group].clone();
                let request = QueryRequest { group, request, consistency, max_staleness_ms, route };
                let (fake, answers) = (fake.clone(), answers.clone());
                tokio::spawn(async move {
                    let answer = fake.query.call(request).await;
                    send_answer(
                        &answers,
                        sequence,
                        answer.map(|answer| Answer::Queried(answer.into_inner())),
                    );
                });
            }
        }
    });
    Box::pin(UnboundedReceiverStream::new(receiver))
}

fn send_answer(answers: &ResponseSender, sequence: u64, answer: Result<Answer, Status>) {
    let result = answer.or_else(|status| match status.get_details_error_info() {
        Some(info) => Ok(Answer::Failure(Failure {
            code: u32::try_from(i32::from(status.code())).expect("a code"),
            message: status.message().to_owned(),
            reason: info.reason,
            metadata: info.metadata,
        })),
        None => Err(status),
    });
    let answer = |result| BatchResponse { answers: vec![BatchedAnswer { sequence, result: Some(result) }] };
    // The client may have disconnected.
    let _ = answers.send(result.map(answer));
}
