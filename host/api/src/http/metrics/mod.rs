//! Serves `/metrics` in the Prometheus text format.

mod encode;

use super::{
    HttpApi,
    error::HttpError,
    response::{HttpResponse, build_response, text_response},
};
use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;
use quorate_catalog::Action;
use quorate_runtime::metrics::Family;
use tonic::codegen::http::{StatusCode, request::Parts};

impl HttpApi {
    pub(super) async fn scrape(&self, parts: &Parts) -> Result<HttpResponse, HttpError> {
        self.authenticate(parts, Action::ReadMetrics).await?;
        let _one_at_a_time = self.api.scrape_lock.lock().await;
        let api_metrics = self.api_metrics();
        let write = |mut families: Vec<Family>| {
            families.extend(api_metrics);
            encode::encode(families)
        };
        Ok(match self.node.write_metrics(write).await {
            Some(Ok(metrics)) => build_response(StatusCode::OK, CONTENT_TYPE, metrics),
            _ => text_response(StatusCode::INTERNAL_SERVER_ERROR, "failed to encode metrics\n"),
        })
    }

    /// Returns the metrics of the API layer itself.
    fn api_metrics(&self) -> [Family; 7] {
        let (uploads, watches) = self.api.uploads_and_watches();
        let plain = self.connections.count_plaintext();
        let labels = |source: &str| vec![("by", source.to_owned())];
        let (state, now_ms) = (self.node.tenants.local_state(), self.node.authorizer.time_ms());
        let stale_issuers = state.access().issuers().filter(|issuer| issuer.has_stale_keys(now_ms)).count();
        [
            Family::gauge(
                "quorate_connections",
                "Open connections from clients and other nodes.",
                self.connections.count(),
            ),
            Family::gauge(
                "quorate_connections_max",
                "Maximum number of connections.",
                self.node.nodes.connections_max(),
            ),
            Family::gauges(
                "quorate_plain_connections",
                "Open connections without TLS, from other nodes and from clients.",
                [(labels("nodes"), plain.nodes), (labels("clients"), plain.clients)],
            ),
            Family::gauge(
                "quorate_tokens_required",
                "1 if clients must authenticate with a token, 0 if the node accepts clients without one.",
                u64::from(self.requires_tokens()),
            ),
            Family::gauge(
                "quorate_issuers_stale",
                "Issuers whose keys have not been synchronized in time.",
                stale_issuers,
            ),
            Family::gauge("quorate_watches", "Open event watches.", watches),
            Family::gauge("quorate_uploads", "Plugin uploads in progress.", uploads),
        ]
    }
}
