//! Tests the scheduled calls of typed plugins. The log time starts at 1,000 ms.

use super::probe::{Probe, events};
use serde_json::json;

/// The default minimum delay of a timer.
const TICK_MS: u64 = 10;

fn plan(probe: &mut Probe, route: &str, id: &str, at_ms: u64, failure: Option<&str>) {
    let at = format!("1970-01-01T00:00:{:02}.{:03}Z", at_ms / 1000, at_ms % 1000);
    probe.command("plan", &json!({"route": route, "id": id, "at": at, "failure": failure}));
}

/// Advances the log time, and returns `ID/ATTEMPT` of each call that succeeded.
fn run_until(probe: &mut Probe, time_ms: u64) -> Vec<String> {
    let mut ran = Vec::new();
    while probe.replica.replica().applied().time_ms < time_ms {
        for event in probe.replica.advance_time(TICK_MS).unwrap().iter().flat_map(events) {
            ran.push(format!("{}/{}", event[1]["id"].as_str().unwrap(), event[1]["attempt"]));
        }
    }
    ran
}

/// Asserts that the scheduler has left no timer, and nothing in the store but the rows that the calls wrote.
#[track_caller]
fn assert_idle(probe: &Probe, rows: usize) {
    assert_eq!(probe.replica.replica().applied().timers.iter().count(), 0);
    assert_eq!(probe.replica.pairs().keys().filter(|key| !key.starts_with(b"\xfe\x03")).count(), rows);
}

pub(super) fn runs_more_calls_than_there_are_timers(probe: &mut Probe) {
    let count = probe.subject.limits.timers_max + 10;
    (0..count).rev().for_each(|id| plan(probe, "r", &format!("{id:03}"), 2000 + id / 100, None));
    assert!(run_until(probe, 1990).is_empty());
    assert!(probe.replica.restart().unwrap());
    let expected: Vec<_> = (0..count).map(|id| format!("{id:03}/1")).collect();
    assert_eq!(run_until(probe, 2200), expected);
    assert!(run_until(probe, 4000).is_empty());
    assert_idle(probe, expected.len());
}

pub(super) fn replaces_and_cancels_calls(probe: &mut Probe) {
    for (route, id) in [("r", "a"), ("r", "b"), ("r", "c"), ("r", "d"), ("s", "a")] {
        plan(probe, route, id, 2000, None);
    }
    probe.command("cancel", &json!({"route": "r", "id": "a"}));
    plan(probe, "r", "b", 1500, None);
    assert_eq!(run_until(probe, 1600), ["b/1"]);
    // The remaining calls are now dispatched, but have not run.
    assert!(run_until(probe, 2000).is_empty());
    probe.command("cancel", &json!({"route": "r", "id": "c"}));
    plan(probe, "r", "d", 4000, None);
    assert_eq!(run_until(probe, 3990), ["a/1"]);
    assert_eq!(probe.query("get", &json!({"route": "s", "name": "a", "number": 1})), json!({"value": "ran"}));
    assert_eq!(run_until(probe, 6000), ["d/1"]);
    assert_idle(probe, 3);
}

pub(super) fn retries_failed_calls_without_blocking_others(probe: &mut Probe) {
    // Schedules more failing calls than fit into one batch.
    (0..34).for_each(|id| plan(probe, "r", &id.to_string(), 2000, Some(["trap", "reject"][id % 2])));
    plan(probe, "r", "healthy", 2001, None);
    assert_eq!(run_until(probe, 2100), ["healthy/1"]);
    assert!(run_until(probe, 4990).is_empty());
    let retried = run_until(probe, 10_000);
    assert!(retried.len() == 34 && retried.iter().all(|call| call.ends_with("/3")), "{retried:?}");
    assert_idle(probe, 35);
}

pub(super) fn is_not_postponed_by_new_calls(probe: &mut Probe) {
    let mut ran = 0;
    for id in 0..20 {
        plan(probe, "r", &id.to_string(), 500 - id, None);
        ran += probe.replica.advance_time(1).unwrap().iter().flat_map(events).count();
    }
    assert!(ran >= 5, "{ran}");
}
