//! Dispatches each request to the gRPC services or to the HTTP routes, by its content type.

use super::{HttpApi, metered::MeteredRoutes, parameters};
use crate::proxies;
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};
use tonic::{
    body::Body,
    codegen::{
        Service,
        http::{
            HeaderMap, Request, Response,
            header::{CONTENT_TYPE, ORIGIN},
        },
    },
};

const GRPC_CONTENT_TYPE: &str = "application/grpc";

/// The top-level service of a node's port.
#[derive(Clone)]
pub(crate) struct Dispatcher {
    grpc: MeteredRoutes,
    http: Arc<HttpApi>,
}

impl Dispatcher {
    pub(crate) fn new(http: HttpApi) -> Self {
        Self { grpc: http.grpc.clone(), http: Arc::new(http) }
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .is_some_and(|content| content.as_bytes().starts_with(GRPC_CONTENT_TYPE.as_bytes()))
}

impl Service<Request<Body>> for Dispatcher {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.grpc.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        proxies::identify_client(&mut request, &self.http.node.config);
        let is_grpc = is_grpc(request.headers());
        if let Err(refused) = self.http.check_encryption(request.uri(), request.extensions()) {
            let response = if is_grpc { refused.into_grpc() } else { refused.into_response() };
            return future::ready(Ok(response)).boxed();
        }
        if is_grpc {
            // Only browsers send an `Origin` header.
            let is_from_browser = request.headers().contains_key(ORIGIN);
            let refused = is_from_browser.then(|| self.http.check_origin(request.uri(), request.headers()));
            return match refused
                .unwrap_or(Ok(()))
                .and_then(|()| parameters::check_grpc(request.uri().path(), request.headers()))
            {
                Err(refused) => future::ready(Ok(refused.into_grpc())).boxed(),
                Ok(()) => self.grpc.call(request),
            };
        }
        let http = self.http.clone();
        async move { Ok(http.handle(request).await) }.boxed()
    }
}
