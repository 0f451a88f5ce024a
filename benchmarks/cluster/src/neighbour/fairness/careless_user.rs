//! An end user who sends costly requests at the issuer's full rate.

use super::{measured::SHARED_COUNTER, scenario::Request};
use quorate_end_to_end::careless::{User, call};
use quorate_proto::v1::Outcome;
use serde_json::json;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    runtime::Handle,
    sync::mpsc,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

/// The interval between requests at an issuer's default rate.
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
/// The time in which a user repays the costliest query that stays in the fast lane.
const REPAYMENT_TIME: Duration = Duration::from_millis(115);

pub(super) struct CarelessUser {
    callers: JoinSet<()>,
    results: mpsc::UnboundedReceiver<Result<Outcome, String>>,
    started: Instant,
}

impl CarelessUser {
    /// The callers share the request rate. They send at the same moment, unless they keep live queries open.
    pub(super) fn start(runtime: &Handle, user: &User, request: Request, steps: u64, count: u32) -> Self {
        let payload: Arc<str> = Arc::from(match request {
            Request::Command { bytes } => {
                call("burn", &json!({"steps": steps, "padding": "x".repeat(bytes)}))
            }
            _ => call("get", &json!({"name": SHARED_COUNTER, "steps": steps})),
        });
        let (mut callers, (sender, results)) = (JoinSet::new(), mpsc::unbounded_channel());
        for number in 0..count {
            let (user, payload, sender) = (user.clone(), payload.clone(), sender.clone());
            let caller = async move {
                if matches!(request, Request::Live) {
                    sleep(REQUEST_INTERVAL * number).await;
                }
                let mut ticks = interval(REQUEST_INTERVAL * count);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
                loop {
                    ticks.tick().await;
                    let record = |outcome| drop(sender.send(Ok(outcome)));
                    if let Err(reason) = send(&user, request, &payload, record).await {
                        drop(sender.send(Err(reason)));
                    }
                }
            };
            callers.spawn_on(caller, runtime);
        }
        Self { callers, results, started: Instant::now() }
    }

    /// Stops the callers, and returns the number of their outcomes with a description.
    pub(super) async fn stop(mut self) -> (u64, String) {
        self.callers.shutdown().await;
        let (mut outcomes, mut fuel, mut errors) = (0_u32, 0, BTreeMap::<String, usize>::new());
        while let Ok(result) = self.results.try_recv() {
            match result {
                Ok(outcome) => (outcomes, fuel) = (outcomes + 1, fuel + outcome.fuel),
                Err(reason) => *errors.entry(reason).or_default() += 1,
            }
        }
        let description = format!(
            "careless user: {outcomes} outcomes, {:.2} per second, of {:.1} million fuel each; errors: {errors:?}",
            f64::from(outcomes) / self.started.elapsed().as_secs_f64(),
            fuel as f64 / 1e6 / f64::from(outcomes.max(1))
        );
        (outcomes.into(), description)
    }
}

async fn send(user: &User, request: Request, payload: &str, record: impl Fn(Outcome)) -> Result<(), String> {
    let outcome = match request {
        Request::Command { .. } => user.submit(payload).await?,
        Request::Query => user.query(payload).await?,
        Request::FirstAnswer | Request::RepaidFirstAnswer => user.live(payload).await?.next().await?,
        Request::Live => {
            let mut answers = user.live(payload).await?;
            loop {
                let outcome = answers.next().await?;
                record(outcome);
            }
        }
    };
    record(outcome);
    if matches!(request, Request::RepaidFirstAnswer) {
        sleep(REPAYMENT_TIME).await;
    }
    Ok(())
}
