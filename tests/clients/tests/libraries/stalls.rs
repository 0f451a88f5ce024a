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

/// Runs `work`, and also returns whether a round trip to the driver was too slow in the meantime.
pub(crate) async fn detect<T>(driver: &Driver, work: impl Future<Output = T>) -> (T, bool) {
    let (mut last_probe, mut longest) = (Instant::now(), Duration::ZERO);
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
    (result, longest.max(last_probe.elapsed()) > PROBE_INTERVAL + PROBE_DELAY_MAX)
}
