//! Detects when an overloaded machine stalls the driver or the scripted nodes.
//!
//! A library cannot distinguish a stall from a silent node, so it rightly makes attempts that no script expects.

use quorate_client_conformance::Driver;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// A call takes several hops, each as slow as a probe, and a library waits 2 s for all of them.
const PROBE_DELAY_MAX: Duration = Duration::from_millis(200);

/// Probes bypass the library, so they miss a stall of its own threads. But such a stall changes a result only when one
/// of the library's timeouts expires, which takes at least this long in every scenario.
const TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// Runs `work`, and also returns whether a stall may have affected it.
pub(crate) async fn detect<T>(driver: &Driver, work: impl Future<Output = T>) -> (T, bool) {
    let started = Instant::now();
    let (mut last_probe, mut longest) = (started, Duration::ZERO);
    let probe = async {
        loop {
            sleep(PROBE_INTERVAL).await;
            driver.request(json!({"op": "hello"})).await;
            longest = longest.max(last_probe.elapsed());
            last_probe = Instant::now();
        }
    };
    let result = tokio::select! {
        result = work => result,
        never = probe => never,
    };
    let is_probe_late = longest.max(last_probe.elapsed()) > PROBE_INTERVAL + PROBE_DELAY_MAX;
    (result, is_probe_late || started.elapsed() >= TIMEOUT_MIN)
}
