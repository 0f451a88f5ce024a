//! Converts errors to HTTP responses: a status code, and a JSON body with the same details as over gRPC.

use super::answer::{Answer, json};
use crate::{ApiError, validate};
use quorate_proto::reason;
use serde_json::{Map, Value};
use tonic::{
    Code, Status,
    codegen::http::{HeaderValue, StatusCode},
};
use tonic_types::StatusExt;

/// The response header with the error's reason code.
const REASON: &str = "quorate-reason";

/// The error of an HTTP request: a gRPC status with the HTTP status code to respond with.
#[derive(Debug)]
pub(super) struct Refused {
    status: Status,
    http: StatusCode,
    /// Whether the HTTP layer raised the error itself. The errors of the gRPC services are already counted in
    /// the metrics.
    pub(super) is_own: bool,
    /// The URL to which the client is redirected.
    location: Option<String>,
}

/// Maps a gRPC status code to an HTTP status code.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        // The request is valid, but conflicts with the current state. Clients do not retry 409 automatically,
        // which matters because some of these requests may have taken effect.
        Code::FailedPrecondition | Code::AlreadyExists | Code::Aborted | Code::Cancelled => {
            StatusCode::CONFLICT
        }
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Returns the name of a gRPC status code in JSON errors.
fn name(code: Code) -> &'static str {
    match code {
        Code::Ok => "ok",
        Code::Cancelled => "canceled",
        Code::Unknown => "unknown",
        Code::InvalidArgument => "invalid_argument",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::NotFound => "not_found",
        Code::AlreadyExists => "already_exists",
        Code::PermissionDenied => "permission_denied",
        Code::ResourceExhausted => "resource_exhausted",
        Code::FailedPrecondition => "failed_precondition",
        Code::Aborted => "aborted",
        Code::OutOfRange => "out_of_range",
        Code::Unimplemented => "unimplemented",
        Code::Internal => "internal",
        Code::Unavailable => "unavailable",
        Code::DataLoss => "data_loss",
        Code::Unauthenticated => "unauthenticated",
    }
}

impl From<Status> for Refused {
    fn from(status: Status) -> Self {
        let http = match status.get_details_error_info().as_ref().map(|info| info.reason.as_str()) {
            Some(reason::COMMAND_TOO_LARGE | reason::REQUEST_TOO_LARGE | reason::PLUGIN_TOO_LARGE) => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            // The request is valid, but conflicts with an earlier command.
            Some(reason::SEQUENCE_REUSED | reason::IDEMPOTENCY_KEY_REUSED) => StatusCode::CONFLICT,
            _ => http_status(status.code()),
        };
        Self { status, http, is_own: false, location: None }
    }
}

impl From<ApiError> for Refused {
    fn from(error: ApiError) -> Self {
        Self { is_own: true, ..Status::from(error).into() }
    }
}

impl Refused {
    /// Creates an `INVALID_ARGUMENT` error about `field`, with the given HTTP status code.
    pub(super) fn request(http: StatusCode, what: &'static str, why: impl Into<String>) -> Self {
        Self { http, ..validate::invalid(what, why).into() }
    }

    /// Replaces the HTTP status code.
    pub(super) fn with(self, http: StatusCode) -> Self {
        Self { http, ..self }
    }

    /// Creates a temporary redirect to the node that can serve the request.
    pub(super) fn elsewhere(status: Status, location: String) -> Self {
        Self { location: Some(location), ..Self::from(status).with(StatusCode::TEMPORARY_REDIRECT) }
    }

    /// The machine-readable reason code, or an empty string if the status has none.
    pub(super) fn reason(&self) -> String {
        self.status.get_details_error_info().map(|info| info.reason).unwrap_or_default()
    }

    /// Returns the value of `Retry-After`: the error's retry delay rounded up to seconds, and at least 1.
    fn retry_after_seconds(&self) -> u64 {
        let info = self.status.get_details_error_info();
        let told =
            info.and_then(|info| info.metadata.get(reason::metadata::RETRY_AFTER_MS)?.parse::<u64>().ok());
        told.map_or(1, |told_ms| told_ms.div_ceil(1_000).max(1))
    }

    /// Whether the same request may succeed after a short delay.
    pub(super) fn may_pass(&self) -> bool {
        [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(&self.http)
    }

    /// Whether the request may have taken effect despite the error.
    pub(super) fn is_unknown(&self) -> bool {
        self.reason() == reason::OUTCOME_UNKNOWN
    }

    /// Converts the error to a gRPC response.
    pub(super) fn into_grpc(self) -> Answer {
        self.status.into_http()
    }

    pub(super) fn to_json(&self) -> Value {
        let mut said = Map::new();
        said.insert("code".to_owned(), name(self.status.code()).into());
        said.insert("message".to_owned(), self.status.message().into());
        if let Some(info) = self.status.get_details_error_info() {
            said.insert("reason".to_owned(), info.reason.into());
            said.extend(info.metadata.into_iter().map(|(name, value)| (name, value.into())));
        }
        said.into()
    }

    pub(super) fn into_answer(self) -> Answer {
        let mut answer = json(self.http, &self.to_json());
        let retry_after = self.may_pass().then(|| self.retry_after_seconds());
        let headers = answer.headers_mut();
        let mut insert = |name: &'static str, value: String| {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
        };
        let reason = self.reason();
        if !reason.is_empty() {
            insert(REASON, reason);
        }
        if let Some(location) = self.location {
            insert("location", location);
        }
        if self.http == StatusCode::UNAUTHORIZED {
            insert("www-authenticate", "Bearer".to_owned());
        }
        if let Some(retry_after) = retry_after {
            insert("retry-after", retry_after.to_string());
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_runtime::{RateExceeded, RequestError};
    use quorate_types::GroupId;
    use std::time::Duration;

    /// The status codes that `curl --retry` retries.
    const REPEATED: [u16; 6] = [408, 429, 500, 502, 503, 504];

    #[test]
    fn whoever_uses_too_much_is_told_when_to_come_again() {
        let exceeded =
            RateExceeded { quota: "fuel_per_second", max: 9, retry_after: Duration::from_millis(2_001) };
        let error = RequestError::RateExceeded { tenant: "acme".to_owned(), exceeded };
        let refused = Refused::from(ApiError::from(error));
        assert_eq!(
            (refused.http, refused.to_json()["quota"].as_str()),
            (StatusCode::TOO_MANY_REQUESTS, Some("fuel_per_second"))
        );
        assert_eq!(refused.into_answer().headers()["retry-after"], "3");
    }

    #[test]
    fn an_unknown_outcome_has_a_status_that_no_client_repeats_by_itself() {
        let unknown = ApiError::from(RequestError::OutcomeUnknown { group: GroupId(7), why: "it was lost" });
        let refused = Refused::from(unknown);
        assert!(!REPEATED.contains(&refused.http.as_u16()), "{refused:?}");
        assert_eq!(refused.to_json()["reason"], "OUTCOME_UNKNOWN");
        for code in (0..17).map(Code::from) {
            let may_be_done = matches!(code, Code::Aborted | Code::Cancelled);
            assert!(!may_be_done || !REPEATED.contains(&http_status(code).as_u16()), "{code:?}");
        }
    }
}
