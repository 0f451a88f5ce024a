//! HTTP/2 and HTTP/1 over each connection. The server of tonic would decide by itself where their tasks run.

use super::{Acceptor, connection::Connection};
use crate::http::Door;
use hyper::{Request, body::Incoming, rt::Executor, service::service_fn};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::{conn::auto::Builder, graceful::GracefulShutdown},
};
use quorate_runtime::{ConnectionTasks, TenantQuotas};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tonic::{body::Body, codegen::Service};

/// Requests of one connection that may be served at a time.
const CONCURRENT_STREAMS_MAX: u32 = 4096;
/// How much of one stream may be on its way unread.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
/// How much of one connection may be on its way unread. HTTP/2 takes small frames that wait for an attack, and
/// ends the connection, once they cost half of this at 256 bytes a frame: a stream that is full of commands of
/// a few bytes must cost less.
const CONNECTION_WINDOW_BYTES: u32 = 64 * 1024 * 1024;
/// The largest piece in which a sender hands bytes over. At the least that is allowed, a large snapshot comes
/// in as many pieces as it has 16 KiB, and each costs both sides some work.
const FRAME_BYTES_MAX: u32 = 256 * 1024;
/// How often a silent connection is asked whether it is still there, and how long it may take to say so.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
struct Streams(ConnectionTasks);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Streams {
    fn execute(&self, stream: F) {
        self.0.spawn(stream);
    }
}

/// Serves whoever connects until `hang_up` is cancelled. Then it listens no more, and returns once all connections have
/// ended what they had begun.
pub(crate) async fn serve(
    mut acceptor: Acceptor,
    door: Door,
    quotas: &TenantQuotas,
    hang_up: CancellationToken,
) {
    let open = GracefulShutdown::new();
    while let Some(connection) = hang_up.run_until_cancelled(acceptor.accept()).await {
        let tasks = quotas.tasks(connection.info());
        speak(connection, door.clone(), &tasks, &open);
    }
    drop(acceptor);
    open.shutdown().await;
}

fn speak(connection: Connection, door: Door, tasks: &ConnectionTasks, open: &GracefulShutdown) {
    let mut builder = Builder::new(Streams(tasks.clone()));
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(CONCURRENT_STREAMS_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        // No limit, as in tonic's server: the count is of the whole life of a connection.
        .max_local_error_reset_streams(None)
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT);
    // Without a timer the head of a request could take for ever.
    builder.http1().timer(TokioTimer::new());
    let info = connection.info().clone();
    let answer = service_fn(move |request: Request<Incoming>| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(info.clone());
        door.clone().call(request)
    });
    let served = open.watch(builder.serve_connection(TokioIo::new(connection), answer).into_owned());
    tasks.spawn(async move {
        if let Err(error) = served.await {
            tracing::debug!(%error, "a connection has broken");
        }
    });
}
