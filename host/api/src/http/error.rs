//! Converts errors to HTTP responses: a status code, and a JSON body with the same details as over gRPC.

use super::response::{HttpResponse, json_response};
use crate::{ApiError, validate};
use quorate_proto::reason;
use serde_json::{Map, Value};
use tonic::{
    Code, Status,
    codegen::http::{HeaderValue, StatusCode},
};
use tonic_types::StatusExt;

/// The response header with the error's reason code.
const REASON_HEADER: &str = "quorate-reason";

/// The error of an HTTP request: a gRPC status with the HTTP status code to respond with.
#[derive(Debug)]
pub(super) struct HttpError {
    status: Status,
    http_code: StatusCode,
    /// Whether the HTTP layer raised the error itself. The errors of the gRPC services are already counted in
    /// the metrics.
    pub(super) is_from_http_layer: bool,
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
fn code_name(code: Code) -> &'static str {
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

impl From<Status> for HttpError {
    fn from(status: Status) -> Self {
        let http_code = match status.get_details_error_info().as_ref().map(|info| info.reason.as_str()) {
            Some(reason::COMMAND_TOO_LARGE | reason::REQUEST_TOO_LARGE | reason::PLUGIN_TOO_LARGE) => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            // The request is valid, but conflicts with an earlier command.
            Some(reason::SEQUENCE_REUSED | reason::IDEMPOTENCY_KEY_REUSED) => StatusCode::CONFLICT,
            _ => http_status(status.code()),
        };
        Self { status, http_code, is_from_http_layer: false, location: None }
    }
}

impl From<ApiError> for HttpError {
    fn from(error: ApiError) -> Self {
        Self { is_from_http_layer: true, ..Status::from(error).into() }
    }
}

impl HttpError {
    /// Creates an `INVALID_ARGUMENT` error about `field`, with the given HTTP status code.
    pub(super) fn invalid(http_code: StatusCode, field: &'static str, detail: impl Into<String>) -> Self {
        Self { http_code, ..validate::invalid(field, detail).into() }
    }

    /// Replaces the HTTP status code.
    pub(super) fn with_code(self, http_code: StatusCode) -> Self {
        Self { http_code, ..self }
    }

    /// Creates a temporary redirect to the node that can serve the request.
    pub(super) fn redirect(status: Status, location: String) -> Self {
        Self { location: Some(location), ..Self::from(status).with_code(StatusCode::TEMPORARY_REDIRECT) }
    }

    /// The machine-readable reason code, or an empty string if the status has none.
    pub(super) fn reason(&self) -> String {
        self.status.get_details_error_info().map_or_default(|info| info.reason)
    }

    /// Returns the value of `Retry-After`: the error's retry delay rounded up to seconds, and at least 1.
    fn retry_after_seconds(&self) -> u64 {
        let info = self.status.get_details_error_info();
        let delay_ms =
            info.and_then(|info| info.metadata.get(reason::metadata::RETRY_AFTER_MS)?.parse::<u64>().ok());
        delay_ms.map_or(1, |ms| ms.div_ceil(1_000).max(1))
    }

    /// Whether the same request may succeed after a short delay.
    pub(super) fn is_transient(&self) -> bool {
        [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(&self.http_code)
    }

    /// Whether the request may have taken effect despite the error.
    pub(super) fn is_outcome_unknown(&self) -> bool {
        self.reason() == reason::OUTCOME_UNKNOWN
    }

    /// Converts the error to a gRPC response.
    pub(super) fn into_grpc(self) -> HttpResponse {
        self.status.into_http()
    }

    pub(super) fn to_json(&self) -> Value {
        let mut fields = Map::new();
        fields.insert("code".to_owned(), code_name(self.status.code()).into());
        fields.insert("message".to_owned(), self.status.message().into());
        if let Some(info) = self.status.get_details_error_info() {
            fields.insert("reason".to_owned(), info.reason.into());
            fields.extend(info.metadata.into_iter().map(|(name, value)| (name, value.into())));
        }
        fields.into()
    }

    pub(super) fn into_response(self) -> HttpResponse {
        let mut response = json_response(self.http_code, &self.to_json());
        let retry_after = self.is_transient().then(|| self.retry_after_seconds());
        let headers = response.headers_mut();
        let mut insert = |name: &'static str, value: String| {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
        };
        let reason = self.reason();
        if !reason.is_empty() {
            insert(REASON_HEADER, reason);
        }
        if let Some(location) = self.location {
            insert("location", location);
        }
        if self.http_code == StatusCode::UNAUTHORIZED {
            insert("www-authenticate", "Bearer".to_owned());
        }
        if let Some(retry_after) = retry_after {
            insert("retry-after", retry_after.to_string());
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_runtime::{RateExceeded, RequestError};
    use quorate_types::GroupId;
    use std::time::Duration;

    /// The status codes that `curl --retry` retries.
    const CURL_RETRIED_CODES: [u16; 6] = [408, 429, 500, 502, 503, 504];

    #[test]
    fn rate_limit_error_sets_retry_after() {
        let exceeded =
            RateExceeded { quota: "fuel_per_second", max: 9, retry_after: Duration::from_millis(2_001) };
        let error = RequestError::RateExceeded { tenant: "acme".to_owned(), exceeded };
        let refused = HttpError::from(ApiError::from(error));
        assert_eq!(
            (refused.http_code, refused.to_json()["quota"].as_str()),
            (StatusCode::TOO_MANY_REQUESTS, Some("fuel_per_second"))
        );
        assert_eq!(refused.into_response().headers()["retry-after"], "3");
    }

    #[test]
    fn unknown_outcome_has_a_status_that_clients_do_not_retry() {
        let unknown =
            ApiError::from(RequestError::OutcomeUnknown { group: GroupId(7), detail: "it was lost" });
        let refused = HttpError::from(unknown);
        assert!(!CURL_RETRIED_CODES.contains(&refused.http_code.as_u16()), "{refused:?}");
        assert_eq!(refused.to_json()["reason"], "OUTCOME_UNKNOWN");
        for code in (0..17).map(Code::from) {
            let may_have_applied = matches!(code, Code::Aborted | Code::Cancelled);
            assert!(
                !may_have_applied || !CURL_RETRIED_CODES.contains(&http_status(code).as_u16()),
                "{code:?}"
            );
        }
    }
}
