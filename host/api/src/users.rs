//! The API's special rules for end users. They have no sessions, and see nothing from a plugin but its replies and
//! rejections.

use super::{ApiError, auth::AuthContext};
use quorate_catalog::Denied;
use quorate_proto::{
    errors, reason,
    v1::{self, batched_answer::Result as Answer, outcome},
};
use quorate_runtime::RequestError;

const REDACTED: &str = "the details are hidden from end users";

impl AuthContext {
    /// Refuses a user's ticket, which could retrieve the stored reply of another client's session.
    pub(super) fn authorize_ticket(&self, ticket: Option<&v1::Ticket>) -> Result<(), ApiError> {
        if ticket.is_some() && self.is_user() {
            return Err(RequestError::from(Denied::ActionClosedToUsers).into());
        }
        Ok(())
    }
}

/// Whether the error only tells the sender how to route the request. Such an attempt is not rate limited.
pub(super) fn is_redirection(error: &ApiError) -> bool {
    matches!(error.reason(), reason::NOT_LEADER | reason::KEY_REQUIRED)
}

/// Returns a replacement for the errors that may quote a plugin, or a range's bounds, which are others' routing keys.
fn redacted_error(reason: &str) -> Option<ApiError> {
    let sensitive =
        [errors::WRONG_RANGE, errors::GROUP_NOT_READY, errors::REPLICA_FAILED, errors::QUERY_FAILED];
    let kind = sensitive.into_iter().find(|kind| kind.reason == reason)?;
    Some(
        RequestError::Relayed { kind, message: format!("the request failed with {reason}; {REDACTED}") }
            .into(),
    )
}

pub(super) fn redact_error(error: ApiError) -> ApiError {
    redacted_error(error.reason()).unwrap_or(error)
}

/// Removes a trap's message, which contains the plugin's stack trace.
pub(super) fn redact_outcome(outcome: &mut Option<v1::Outcome>) {
    if let Some(v1::Outcome { result: Some(outcome::Result::Trapped(trap)) }) = outcome {
        REDACTED.clone_into(&mut trap.message);
    }
}

pub(super) fn redact_answer(answer: &mut v1::BatchedAnswer) {
    match &mut answer.result {
        Some(Answer::Applied(applied)) => redact_outcome(&mut applied.outcome),
        Some(Answer::Queried(queried)) => redact_outcome(&mut queried.outcome),
        Some(Answer::Failure(failure)) => {
            if let Some(error) = redacted_error(&failure.reason) {
                *failure = error.to_failure();
            }
        }
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::{Bounds, RangeRefusal, Redirect};

    #[test]
    fn range_bounds_are_redacted() {
        let bounds = Bounds { start: "zoe".into(), end: None };
        let refusal = RangeRefusal::WrongRange(Box::new(Redirect { bounds, generation: 1, neighbor: None }));
        let error =
            ApiError::from(RequestError::RangeRefused { name: "acme/shop:7".parse().unwrap(), refusal });
        let reveals_key = |error: &ApiError| {
            let failure = format!("{:?}", error.to_failure());
            failure.contains("zoe") || failure.contains("7a6f65")
        };
        assert!(reveals_key(&error));
        let error = redact_error(error);
        assert!(error.reason() == reason::WRONG_RANGE && !reveals_key(&error), "{error}");
    }
}
