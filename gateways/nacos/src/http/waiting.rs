//! Answers HTTP requests while the gateway waits for the cluster at its start, and has no data to serve.

use super::reply::ResponseStyle;
use super::{ACCEPT_RETRY_DELAY, browsers, probes, request::without_context};
use crate::connection_limit::{EXCESS_CONNECTION_TIMEOUT, EXCESS_CONNECTIONS_MAX};
use crate::refusal::RefusalKind;
use bytes::Bytes;
use http_body_util::Full;
use hyper::Response;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::future::ready;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

/// Passes liveness probes, and refuses all other requests with the latest `obstacle`.
pub(crate) async fn serve(listener: &TcpListener, obstacle: watch::Receiver<String>) -> Infallible {
    let connections = TaskTracker::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) if connections.len() < EXCESS_CONNECTIONS_MAX => {
                let obstacle = obstacle.borrow().clone();
                let service = service_fn(move |request| {
                    ready(Ok::<_, Infallible>(answer(request.uri().path(), &obstacle)))
                });
                let connection =
                    http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
                connections.spawn(timeout(EXCESS_CONNECTION_TIMEOUT, connection));
            }
            Ok(_) => {}
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

fn answer(path: &str, obstacle: &str) -> Response<Full<Bytes>> {
    let reply = probes::health(without_context(path), || false)
        .ok_or_else(|| RefusalKind::Unavailable.with_message(obstacle));
    let mut response = ResponseStyle::for_path(path).render(reply);
    browsers::sandbox(response.headers_mut());
    response
}
