//! Counts the errors of the gRPC services by reason, for calls over both gRPC and HTTP.

use crate::error_metrics::count_status;
use futures::{FutureExt, future::BoxFuture};
use quorate_runtime::NodeHandle;
use std::{
    convert::Infallible,
    task::{Context, Poll},
};
use tonic::{
    Status,
    body::Body,
    codegen::{
        Service,
        http::{Request, Response},
    },
    service::Routes,
};

/// The gRPC services, wrapped so that their errors are counted in the node's metrics.
#[derive(Clone)]
pub(crate) struct MeteredRoutes {
    routes: Routes,
    node: NodeHandle,
}

impl MeteredRoutes {
    pub(super) fn new(routes: Routes, node: NodeHandle) -> Self {
        Self { routes: routes.prepare(), node }
    }
}

impl Service<Request<Body>> for MeteredRoutes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request<Body>>::poll_ready(&mut self.routes, context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let node = self.node.clone();
        let count_error = move |response: &Response<Body>| {
            // Only a response that fails before its first message has the status in its headers.
            if let Some(status) = Status::from_header_map(response.headers()) {
                count_status(&node, &status);
            }
        };
        self.routes.call(request).map(|response| response.inspect(count_error)).boxed()
    }
}
