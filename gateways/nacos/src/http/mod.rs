//! What Nacos' clients and scripts ask over HTTP: version 1, and the calls of versions 2 and 3 that clients make.

mod configs;
mod console;
mod instances;
mod polling;
mod probes;
mod reply;
mod request;
mod route;
mod services;

use crate::gateway::Gateway;
use crate::log_interval::LogInterval;
use crate::places::{Place, REFUSED_PATIENCE};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use reply::Style;
use request::Asked;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

/// How long to wait when no connection can be taken.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves until the gateway stops.
pub(crate) async fn serve(gateway: Arc<Gateway>, listener: TcpListener) {
    let (stopping, mut log_interval) = (gateway.stopping.clone(), LogInterval::default());
    while let Some(accepted) = stopping.run_until_cancelled(listener.accept()).await {
        let (stream, remote) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                if log_interval.is_over() {
                    tracing::warn!("no connection can be taken: {error}");
                }
                sleep(PAUSE).await;
                continue;
            }
        };
        if let Some(place) = gateway.http_places.take() {
            tokio::spawn(serve_connection(gateway.clone(), stream, remote, place));
        }
    }
}

/// Serves a connection. One that has no place gets a single answer.
async fn serve_connection(gateway: Arc<Gateway>, stream: TcpStream, remote: SocketAddr, place: Place) {
    stream.set_nodelay(true).ok();
    let (stopping, is_served) = (gateway.stopping.clone(), place.is_served());
    let answer = service_fn(move |request| {
        let gateway = gateway.clone();
        async move { Ok::<_, Infallible>(answer(&gateway, request, remote, is_served).await) }
    });
    let mut connection = std::pin::pin!(
        http1::Builder::new()
            .timer(TokioTimer::new())
            .keep_alive(is_served)
            .serve_connection(TokioIo::new(stream), answer)
    );
    // A client that breaks off says so by doing it.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = sleep(REFUSED_PATIENCE), if !is_served => return,
        () = stopping.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

async fn answer(
    gateway: &Gateway,
    request: Request<Incoming>,
    remote: SocketAddr,
    is_served: bool,
) -> Response<Full<Bytes>> {
    let style = Style::of(request.uri().path());
    let reply = match Asked::read(gateway, request, remote).await {
        Ok(asked) => match asked.probe() {
            Some(reply) => reply,
            None if is_served => route::answer(&asked).await,
            None => Err(gateway.http_places.refusal()),
        },
        Err(refusal) => Err(refusal),
    };
    style.write(reply)
}
