//! Serves the Nacos HTTP API: version 1, and the calls of versions 2 and 3 that clients use.

mod body;
mod browsers;
mod catalog;
mod configs;
mod console;
mod form;
mod gray;
mod instances;
mod polling;
mod probes;
mod prometheus;
mod reply;
mod request;
mod route;
mod search;
mod services;

use crate::arguments::HttpOptions;
use crate::connection_limit::{ConnectionPermit, EXCESS_CONNECTION_TIMEOUT};
use crate::gateway::Gateway;
use crate::log_throttle::LogThrottle;
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use reply::ResponseStyle;
use request::HttpRequest;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

/// The delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves until the gateway stops and the requests in flight are answered.
pub(crate) async fn serve(gateway: Arc<Gateway>, options: HttpOptions, listener: TcpListener) {
    let (options, connections) = (Arc::new(options), TaskTracker::new());
    let (stopping, mut log_throttle) = (gateway.stopping.clone(), LogThrottle::default());
    while let Some(accepted) = stopping.run_until_cancelled(listener.accept()).await {
        let (stream, remote) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                if log_throttle.should_log() {
                    tracing::warn!("failed to accept a connection: {error}");
                }
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        if let Some(permit) = gateway.http_limiter.try_acquire() {
            connections.spawn(serve_connection(gateway.clone(), options.clone(), stream, remote, permit));
        }
    }
    drop(listener);
    connections.close();
    connections.wait().await;
}

/// Serves one connection. A connection over the limit gets a single response, and is then closed.
async fn serve_connection(
    gateway: Arc<Gateway>,
    options: Arc<HttpOptions>,
    stream: TcpStream,
    remote: SocketAddr,
    permit: ConnectionPermit,
) {
    stream.set_nodelay(true).ok();
    let (stopping, is_served) = (gateway.stopping.clone(), permit.is_served());
    let idle_timeout = options.idle_timeout();
    let service = service_fn(move |request| {
        let (gateway, options) = (gateway.clone(), options.clone());
        async move { Ok::<_, Infallible>(handle_request(&gateway, &options, request, remote, is_served).await) }
    });
    let mut connection = std::pin::pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(idle_timeout)
            .keep_alive(is_served)
            .serve_connection(TokioIo::new(stream), service)
    );
    // Connection errors are ignored, because they only mean that the client has disconnected.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = sleep(EXCESS_CONNECTION_TIMEOUT), if !is_served => return,
        () = stopping.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

async fn handle_request(
    gateway: &Gateway,
    options: &HttpOptions,
    request: Request<Incoming>,
    remote: SocketAddr,
    is_served: bool,
) -> Response<Full<Bytes>> {
    let style = ResponseStyle::for_path(request.uri().path());
    let reply = match HttpRequest::read(gateway, request, remote, options.idle_timeout()).await {
        Ok(parsed) => match parsed.probe() {
            Some(reply) => reply,
            None if is_served => match browsers::check(options, &parsed.headers) {
                Ok(()) => route::dispatch(&parsed).await,
                Err(refusal) => Err(refusal),
            },
            None => Err(gateway.http_limiter.refusal()),
        },
        Err(refusal) => Err(refusal),
    };
    let mut response = style.render(reply);
    browsers::sandbox(response.headers_mut());
    response
}
