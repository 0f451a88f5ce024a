//! Adds token authentication to third-party gRPC services, such as reflection.

use super::auth::AuthContext;
use futures::{FutureExt, future::BoxFuture};
use quorate_catalog::Action;
use quorate_runtime::{Deadline, NodeHandle};
use std::{
    convert::Infallible,
    mem,
    task::{Context, Poll},
};
use tonic::{
    Status,
    body::Body,
    codegen::{Service, http},
    metadata::MetadataMap,
    server::NamedService,
};

/// Wraps a service so that only authorized callers reach it.
#[derive(Clone)]
pub(super) struct AuthGuard<S> {
    pub(super) service: S,
    pub(super) node: NodeHandle,
}

impl<S: NamedService> NamedService for AuthGuard<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for AuthGuard<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        // Call the instance that was polled ready, because its clone may not be ready.
        let copy = self.service.clone();
        let (mut service, node) = (mem::replace(&mut self.service, copy), self.node.clone());
        async move {
            let Some(action) = Action::from_path(request.uri().path()) else {
                return Ok(Status::unimplemented("unknown method").into_http());
            };
            let metadata = MetadataMap::from_headers(request.headers().clone());
            let deadline = Deadline::after(node.config.current().request_timeout_default);
            match AuthContext::authenticate(&node, &metadata, request.extensions(), action, deadline).await {
                Ok(_) => service.call(request).await,
                Err(error) => Ok(Status::from(error).into_http()),
            }
        }
        .boxed()
    }
}
