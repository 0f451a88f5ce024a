//! Adds an error reason to the bare status with which tonic refuses an oversized message.

use super::{ApiError, MESSAGE_BYTES_MAX};
use futures::{FutureExt, future::BoxFuture};
use std::{
    convert::Infallible,
    task::{Context, Poll},
};
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, http},
    server::NamedService,
};

const QUERY_PATH: &str = "/quorate.v1.Commands/Query";

/// Wraps a gRPC service so that all its errors have a reason.
#[derive(Clone, Debug)]
pub(super) struct ErrorDetails<S>(pub(super) S);

impl<S: NamedService> NamedService for ErrorDetails<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for ErrorDetails<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let is_query = request.uri().path() == QUERY_PATH;
        self.0
            .call(request)
            .map(move |response| {
                let response = response?;
                // Only a response that fails before its first message has the status in its headers.
                let refused = Status::from_header_map(response.headers())
                    .and_then(|status| too_large(&status, is_query));
                Ok(refused.map_or(response, |error| Status::from(error).into_http()))
            })
            .boxed()
    }
}

/// Returns the equivalent `ApiError` if `status` is tonic's refusal of an oversized message.
pub(super) fn too_large(status: &Status, is_query: bool) -> Option<ApiError> {
    (status.code() == Code::OutOfRange && status.details().is_empty())
        .then_some(ApiError::MessageTooLarge { is_query, bytes_max: MESSAGE_BYTES_MAX })
}
