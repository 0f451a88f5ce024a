//! The `load` operation, which the client benchmark uses.

use crate::protocol::{Request, decode};
use anyhow::Result;
use bytes::Bytes;
use quorate_client::{GroupHandle, Outcome, Submitted};
use serde_json::{Value, json};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

pub(crate) async fn run(group: &GroupHandle, request: &Request) -> Result<Value> {
    let payloads: Arc<[Bytes]> =
        request.payloads.iter().map(|payload| decode(payload)).collect::<Result<_>>()?;
    let (started, duration) = (Instant::now(), Duration::from_millis(request.duration_ms));
    let has_session = request.session.unwrap_or(true);
    let mut callers = JoinSet::new();
    for caller in 0..request.callers {
        let (group, payloads) = (group.clone(), payloads.clone());
        callers.spawn(async move {
            let (mut replies, mut failures) = (0_u64, 0_u64);
            for payload in payloads.iter().cycle().skip(caller).cloned() {
                let result = if has_session {
                    group.submit(payload).await
                } else {
                    group.submit_at_most_once(payload).await
                };
                match result {
                    Ok(Submitted { outcome: Outcome::Reply(_), .. }) => replies += 1,
                    _ => failures += 1,
                }
                if started.elapsed() >= duration {
                    break;
                }
            }
            (replies, failures)
        });
    }
    let counts = callers.join_all().await;
    let (replies, failures) = counts.iter().fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
    let elapsed_ms = u64::try_from(started.elapsed().as_millis())?;
    Ok(json!({ "result": "ok", "replies": replies, "failures": failures, "elapsed_ms": elapsed_ms }))
}
