//! Serves the Nacos HTTP API: version 1, and the calls of versions 2 and 3 that clients and tools use.

mod archives;
mod body;
mod browsers;
mod capacity;
mod catalog;
mod category;
mod clients;
mod configs;
mod console;
mod form;
mod gray;
mod instances;
mod options;
mod polling;
mod probes;
mod prometheus;
mod reply;
mod request;
mod route;
mod search;
mod services;
mod upload;
pub(crate) mod waiting;

pub(crate) use options::HttpOptions;

use crate::connection_limit::{ConnectionPermit, EXCESS_CONNECTION_TIMEOUT};
use crate::gateway::Gateway;
use crate::log_throttle::LogThrottle;
use crate::metrics::Protocol;
use crate::refusal::Refusal;
use bytes::Bytes;
use category::Category;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use reply::{Reply, ResponseStyle};
use request::HttpRequest;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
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
    let started = Instant::now();
    let (category, reply) = match HttpRequest::read(gateway, request, remote, options.idle_timeout()).await {
        Ok(parsed) => {
            let category = Category::of(parsed.method.as_str(), &parsed.path, parsed.fields());
            match parsed.probe() {
                Some(reply) => (None, reply),
                None if is_served => (Some(category), answer(options, &parsed, category).await),
                None => (Some(category), Err(gateway.http_limiter.refusal())),
            }
        }
        Err(refusal) => (Some(Category::Other), Err(refusal)),
    };
    if let Some(category) = category {
        let refusal = reply.as_ref().err().map(|refusal| refusal.kind);
        gateway.metrics.record_request(Protocol::Http, category.label(), refusal, started.elapsed());
    }
    let mut response = style.render(reply);
    browsers::sandbox(response.headers_mut());
    response
}

async fn answer(
    options: &HttpOptions,
    request: &HttpRequest<'_>,
    category: Category,
) -> Result<Reply, Refusal> {
    browsers::check(options, &request.headers)?;
    if category.is_charged() {
        request.gateway.admit(&*request.identity().await?, request.namespace())?;
    }
    route::dispatch(request).await
}
