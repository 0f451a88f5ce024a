//! The gateway of `quorate gateway`, which delivers the events of groups as signed webhooks, and makes the HTTP calls
//! of plugins.
//!
//! The gateway is a client of the cluster, and keeps no state: a webhook's position is a consumer of its group,
//! and a call stays in the outbox of its sender.
//!
//! It connects only to the URLs in its [`Config`]. Nodes and plugins neither choose these nor see the secrets.

#![deny(missing_docs)]

mod config;
mod endpoint;
pub mod http;
mod message;
mod metrics;
mod receiver;
mod relay;
mod retry;
mod signature;

pub use config::{Config, ConfigError, Subscription};
pub use metrics::Metrics;

use futures::future::{join, join_all};
use quorate_client::Client;
use relay::Relay;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// How long a stopping gateway waits for the requests in flight and their acknowledgements.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs every webhook and endpoint in `config` until `stop` is cancelled, and then waits up to 10 seconds for
/// the requests in flight.
///
/// Each event is delivered at least once, and in order. Every failure is logged, counted in `metrics` and retried,
/// and delays only its own webhook or call.
pub async fn run(config: &Config, client: &Client, metrics: &Metrics, stop: &CancellationToken) {
    let mut relays = Vec::new();
    for webhook in &config.webhooks {
        relays.push(Relay::new(webhook, client, metrics, stop).run());
    }
    let endpoints: Vec<_> =
        config.endpoints.iter().map(|endpoint| endpoint.serve(client, metrics, stop)).collect();
    let deadline = async {
        stop.cancelled().await;
        sleep(STOP_TIMEOUT).await;
    };
    tokio::select! {
        _ = join(join_all(relays), join_all(endpoints)) => {}
        () = deadline => tracing::warn!("stopped with requests in flight; they will be repeated"),
    }
}
