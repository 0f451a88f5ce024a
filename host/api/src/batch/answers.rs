//! Converts the results of a `Batch` stream, and packs them into response messages.

use crate::{ApiError, convert};
use quorate_proto::{
    batch::MESSAGE_BYTES_MAX,
    v1::{self, batched_answer::Result as Answer, outcome},
};
use quorate_runtime::{AppliedCommand, QueryResult};
use quorate_types::GroupId;
use std::mem;

/// The estimated encoded size of an answer, excluding the plugin's bytes.
const ANSWER_OVERHEAD_BYTES: usize = 128;
/// The estimated encoded size of a failure.
const FAILURE_BYTES: usize = 1024;

pub(super) fn command_answer(sequence: u64, outcome: Result<AppliedCommand, ApiError>) -> v1::BatchedAnswer {
    answer(sequence, outcome.map(|submitted| Answer::Applied(convert::submitted(submitted))))
}

pub(super) fn query_answer(
    sequence: u64,
    outcome: Result<(QueryResult, Option<GroupId>), ApiError>,
) -> v1::BatchedAnswer {
    answer(sequence, outcome.map(|(queried, range)| Answer::Queried(convert::queried(queried, range))))
}

pub(super) fn failure_answer(sequence: u64, error: &ApiError) -> v1::BatchedAnswer {
    v1::BatchedAnswer { sequence, result: Some(Answer::Failure(error.to_failure())) }
}

fn answer(sequence: u64, answer: Result<Answer, ApiError>) -> v1::BatchedAnswer {
    match answer {
        Ok(answer) => v1::BatchedAnswer { sequence, result: Some(answer) },
        Err(error) => failure_answer(sequence, &error),
    }
}

/// Estimates the encoded size of an answer.
fn estimated_size(answer: &v1::BatchedAnswer) -> usize {
    let outcome = match &answer.result {
        Some(Answer::Applied(applied)) => &applied.outcome,
        Some(Answer::Queried(queried)) => &queried.outcome,
        Some(Answer::Failure(_)) | None => return FAILURE_BYTES,
    };
    let payload_bytes = match outcome.as_ref().and_then(|outcome| outcome.result.as_ref()) {
        Some(outcome::Result::Reply(bytes) | outcome::Result::Rejection(bytes)) => bytes.len(),
        Some(outcome::Result::Trapped(trapped)) => trapped.message.len(),
        None => 0,
    };
    ANSWER_OVERHEAD_BYTES + payload_bytes
}

/// Answers that have not been sent to the client yet.
#[derive(Default)]
pub(super) struct AnswerQueue {
    queued: Vec<v1::BatchedAnswer>,
}

impl AnswerQueue {
    pub(super) fn push(&mut self, answer: v1::BatchedAnswer) {
        self.queued.push(answer);
    }

    pub(super) fn extend(&mut self, answers: impl IntoIterator<Item = v1::BatchedAnswer>) {
        self.queued.extend(answers);
    }

    /// Removes as many answers as fit into one message, and at least one. Returns `None` if the queue is
    /// empty.
    pub(super) fn pop_message(&mut self) -> Option<v1::BatchResponse> {
        let mut bytes = 0;
        let fits = |answer: &&v1::BatchedAnswer| {
            let is_first = bytes == 0;
            bytes += estimated_size(answer);
            is_first || bytes <= MESSAGE_BYTES_MAX
        };
        let count = self.queued.iter().take_while(fits).count();
        let rest = self.queued.split_off(count);
        let answers = mem::replace(&mut self.queued, rest);
        (count > 0).then_some(v1::BatchResponse { answers })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_replica::ports::Outcome;
    use quorate_types::Position;

    fn reply(sequence: u64, bytes: usize) -> v1::BatchedAnswer {
        let outcome = Outcome::Reply(vec![7; bytes].into());
        command_answer(
            sequence,
            Ok(AppliedCommand { position: Position::default(), outcome, fuel: 1, is_duplicate: false }),
        )
    }

    #[test]
    fn small_answers_share_a_message_and_large_ones_do_not() {
        let mut answers = AnswerQueue::default();
        assert_eq!(answers.pop_message(), None);
        answers.extend([reply(1, 9), reply(2, 9), reply(3, MESSAGE_BYTES_MAX), reply(4, 9)]);
        let next = |answers: &mut AnswerQueue| {
            let message = answers.pop_message().expect("another message").answers;
            message.iter().map(|answer| answer.sequence).collect::<Vec<_>>()
        };
        assert_eq!(next(&mut answers), [1, 2]);
        assert_eq!(next(&mut answers), [3]);
        assert_eq!(next(&mut answers), [4]);
        assert_eq!(answers.pop_message(), None);
    }
}
