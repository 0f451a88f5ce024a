//! Serves health probes, metrics and the server list. These need no token, and are answered even when the
//! connection limit is reached.

use super::reply::{JSON, Reply, response};
use super::request::HttpRequest;
use crate::connection_limit::ConnectionLimiter;
use crate::refusal::{Refusal, RefusalKind};
use hyper::Method;
use serde_json::json;

/// The content type of Prometheus' text format.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A metric's name, type and help text, and the function that reads its value for one protocol.
type Metric = (&'static str, &'static str, &'static str, fn(&ConnectionLimiter) -> u64);

const METRICS: [Metric; 3] = [
    ("quorate_nacos_connections", "gauge", "Open client connections.", ConnectionLimiter::active),
    (
        "quorate_nacos_connections_max",
        "gauge",
        "Maximum number of concurrent client connections.",
        ConnectionLimiter::max,
    ),
    (
        "quorate_nacos_connections_refused_total",
        "counter",
        "Connections refused because the connection limit was reached.",
        ConnectionLimiter::refused,
    ),
];

fn render_metrics(limiters: [&ConnectionLimiter; 2]) -> String {
    let metric = |(name, kind, help, value): Metric| {
        let series = limiters.map(|limiter| {
            format!("{name}{{protocol=\"{}\"}} {}\n", limiter.protocol().to_lowercase(), value(limiter))
        });
        format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{}", series.concat())
    };
    METRICS.map(metric).concat()
}

/// Answers the liveness probes and Spring's health check. Returns `None` for any other path.
pub(super) fn health(path: &str, is_ready: impl FnOnce() -> bool) -> Option<Reply> {
    Some(match path {
        "/v1/console/health/liveness" => json!("OK").into(),
        "/v2/console/health/liveness" | "/v3/admin/core/state/liveness" => json!("ok").into(),
        "/actuator/health" => {
            let (code, status) = if is_ready() { (200, "UP") } else { (503, "DOWN") };
            Reply::Raw(response(code, JSON, json!({ "status": status }).to_string()))
        }
        _ => return None,
    })
}

impl HttpRequest<'_> {
    /// Returns `None` unless the request is one that this module answers.
    pub(crate) fn probe(&self) -> Option<Result<Reply, Refusal>> {
        if self.method != Method::GET {
            return None;
        }
        let reply: Reply = match self.path.as_str() {
            "/v1/console/health/readiness"
            | "/v2/console/health/readiness"
            | "/v3/admin/core/state/readiness" => {
                return Some(self.gateway.readiness().map(|message| json!(message).into()));
            }
            // Nacos servers expose their metrics at the second path.
            "/metrics" | "/actuator/prometheus" => {
                let text = render_metrics([&self.gateway.grpc_limiter, &self.gateway.http_limiter])
                    + &self.gateway.metrics.render(self.gateway.obstacle().is_some());
                Reply::Raw(response(200, METRICS_TYPE, text))
            }
            // Early Java clients use the second path.
            "/serverlist" | "/vipserver/serverlist" => return Some(self.server_list()),
            path => health(path, || self.gateway.readiness().is_ok())?,
        };
        Some(Ok(reply))
    }

    fn server_list(&self) -> Result<Reply, Refusal> {
        match self.gateway.server_list().join("\n") {
            // After an error, clients keep their previous list.
            list if list.is_empty() => {
                Err(RefusalKind::Unavailable
                    .with_message("no gateway advertises an address; set --advertise"))
            }
            list => Ok(json!(list + "\n").into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_connections_are_counted_per_protocol() {
        let [grpc, http] = ["gRPC", "HTTP"].map(|protocol| ConnectionLimiter::new(protocol, 1));
        let _served = [grpc.try_acquire(), grpc.try_acquire()];
        let text = render_metrics([&grpc, &http]);
        for line in [
            "# TYPE quorate_nacos_connections_refused_total counter",
            "quorate_nacos_connections{protocol=\"grpc\"} 1",
            "quorate_nacos_connections{protocol=\"http\"} 0",
            "quorate_nacos_connections_max{protocol=\"http\"} 1",
            "quorate_nacos_connections_refused_total{protocol=\"grpc\"} 1",
        ] {
            assert!(text.lines().any(|actual| actual == line), "{line}:\n{text}");
        }
    }
}
