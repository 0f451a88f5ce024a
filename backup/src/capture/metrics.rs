//! Serves the Prometheus metrics of a backup service.

use super::ServiceOptions;
use hyper::{
    Method, Response, StatusCode,
    header::{ALLOW, CONTENT_TYPE},
    http,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use prometheus_client::{
    encoding::prometheus_text,
    metrics::{
        counter::Counter,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};
use std::{
    fmt, future,
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, Instant},
};
use tokio::{
    net::TcpListener,
    sync::{Semaphore, watch},
    time::{sleep, timeout},
};

const CONNECTIONS_MAX: usize = 64;
/// The lifetime of a connection, which serves one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The metrics of a [`BackupService`](super::BackupService).
#[derive(Debug)]
pub struct Metrics {
    /// The last measured lag, and when it was measured. A scrape adds the time since then, so that a stuck
    /// service shows growing lag.
    lag: watch::Sender<(Duration, Instant)>,
    lag_limit: Duration,
    pub(super) last_success: Gauge<f64, AtomicU64>,
    pub(super) failures: Counter,
    pub(super) gaps: Counter,
}

impl Metrics {
    pub(super) fn new(options: &ServiceOptions) -> Self {
        Self {
            lag: watch::Sender::new((Duration::ZERO, Instant::now())),
            lag_limit: options.lag_limit(),
            last_success: Gauge::default(),
            failures: Counter::default(),
            gaps: Counter::default(),
        }
    }

    pub(super) fn set_lag(&self, lag: Duration) {
        self.lag.send_replace((lag, Instant::now()));
    }

    /// Serves `GET /metrics`, without authentication, until the future is dropped. No metric names a tenant or group.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        while let Ok(permit) = connections.clone().acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            let metrics = self.clone();
            let service = service_fn(move |request| {
                future::ready(metrics.respond(request.method(), request.uri().path()))
            });
            let connection =
                http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
            tokio::spawn(async move {
                let _ = timeout(CONNECTION_TIMEOUT, connection).await;
                drop(permit);
            });
        }
    }

    fn respond(&self, method: &Method, path: &str) -> http::Result<Response<String>> {
        let response = Response::builder();
        if path != "/metrics" {
            return response.status(StatusCode::NOT_FOUND).body("The metrics are at /metrics.\n".to_owned());
        }
        if method != Method::GET && method != Method::HEAD {
            return response
                .status(StatusCode::METHOD_NOT_ALLOWED)
                .header(ALLOW, "GET, HEAD")
                .body(String::new());
        }
        match self.encode() {
            Ok(text) => response.header(CONTENT_TYPE, prometheus_text::CONTENT_TYPE).body(text),
            Err(error) => response.status(StatusCode::INTERNAL_SERVER_ERROR).body(error.to_string()),
        }
    }

    fn encode(&self) -> Result<String, fmt::Error> {
        let (lag, measured) = *self.lag.borrow();
        let seconds = |duration: Duration| ConstGauge::new(duration.as_secs_f64());
        let mut registry = Registry::with_prefix("quorate_backup");
        registry.register(
            "lag_seconds",
            "Upper bound on the age of the oldest unarchived change",
            seconds(lag + measured.elapsed()),
        );
        registry.register(
            "lag_limit_seconds",
            "The highest lag that is normal for this service's options",
            seconds(self.lag_limit),
        );
        registry.register(
            "last_success_timestamp_seconds",
            "Time of the last complete backup; 0 before the first",
            self.last_success.clone(),
        );
        registry.register("failures", "Failed operations, which are retried", self.failures.clone());
        registry.register("gaps", "Gaps in archived logs, each followed by a new base", self.gaps.clone());
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry)?;
        Ok(text)
    }
}
