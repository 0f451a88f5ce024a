//! Runs health checks on persistent instances.

use crate::naming::Naming;
use quorate_nacos_decisions::checks::{Check, CheckResult, CheckTarget, Streak, permitted_check};
use quorate_nacos_decisions::network::Network;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CONCURRENT_CHECKS_MAX: usize = 64;

/// Checks the persistent instances of one naming group periodically. Returns only if `networks` is empty.
pub(crate) async fn run(naming: Arc<Naming>, networks: Vec<Network>) {
    if networks.is_empty() {
        return;
    }
    let mut streaks: HashMap<CheckTarget, Streak> = HashMap::new();
    loop {
        let next_round = naming.group.now() + CHECK_INTERVAL;
        let mut after = None;
        let mut next_streaks = HashMap::new();
        loop {
            let page = match naming.persistent_services(after).await {
                Ok(page) => page,
                Err(refusal) => {
                    tracing::warn!("failed to list persistent instances: {refusal}");
                    break;
                }
            };
            let assigned: Vec<_> = page
                .services
                .iter()
                .flat_map(|view| {
                    view.instances.iter().filter_map(|instance| permitted_check(view, instance, &networks))
                })
                .filter(|check| naming.is_assigned(check.address))
                .collect();
            for (target, is_healthy, result) in check_all(&naming, assigned).await {
                let mut streak = streaks.remove(&target).unwrap_or_default();
                if let Some(healthy) = streak.record(result, is_healthy) {
                    let (service, address) = target.clone();
                    if let Err(refusal) = naming.report_health(service, address, healthy).await {
                        tracing::warn!("failed to update instance health: {refusal}");
                    }
                }
                next_streaks.insert(target, streak);
            }
            after = page.left.into_iter().next();
            if after.is_none() {
                break;
            }
        }
        streaks = next_streaks;
        naming.group.environment.sleep_until(next_round).await;
    }
}

/// Checks all targets, with at most `CONCURRENT_CHECKS_MAX` checks in flight.
async fn check_all(naming: &Naming, targets: Vec<Check<'_>>) -> Vec<(CheckTarget, bool, CheckResult)> {
    let mut results = Vec::with_capacity(targets.len());
    let mut in_flight = JoinSet::new();
    for Check { target, is_healthy, address, checker } in targets {
        if in_flight.len() == CONCURRENT_CHECKS_MAX {
            results.extend(in_flight.join_next().await.and_then(Result::ok));
        }
        let (environment, checker) = (naming.group.environment.clone(), checker.clone());
        in_flight.spawn(async move { (target, is_healthy, environment.check(address, &checker).await) });
    }
    while let Some(result) = in_flight.join_next().await {
        results.extend(result.ok());
    }
    results
}
