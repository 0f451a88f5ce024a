//! Provides the description and remedy for each health issue of a group.

use super::{HealthIssue, LimitUsage, Problem, outbox, timers::TYPED_TIMERS_MAX};
use quorate_catalog::Quotas;
use quorate_types::{GroupName, Level, MachineKind};

/// Describes a group's health issue. Returns `None` if it only repeats the problem of a node.
pub(super) fn group_problem(
    name: &GroupName,
    kind: MachineKind,
    level: Level,
    quotas: Option<&Quotas>,
    issue: HealthIssue,
) -> Option<Problem> {
    let (state, remedy) = match issue {
        HealthIssue::Limit(usage) => near_limit(name, kind, level, quotas, usage),
        HealthIssue::OutboxBacklog(obstacle) => outbox::describe(name, "has overdue messages", obstacle),
        HealthIssue::OutboxFull { holds_timers, obstacle } => {
            let timers = if holds_timers { " fires no timers," } else { "" };
            let state = format!("has too many pending messages,{timers} and refuses commands that send more");
            outbox::describe(name, &state, obstacle)
        }
        HealthIssue::CallsFailing { calls, age_ms } => failing_calls(name, calls, age_ms),
        HealthIssue::Throttled(cause) => cause.describe(name, quotas.is_some()),
        HealthIssue::IndexViolated(count) => violations(name, count),
        _ => {
            let (state, remedy) =
                describe_replica_issue(name, issue).or_else(|| describe_application_issue(name, issue))?;
            (state.to_owned(), remedy)
        }
    };
    let node = match issue {
        HealthIssue::ReplicaFailed(node) | HealthIssue::Alarm(node) | HealthIssue::SnapshotFailed(node) => {
            Some(node)
        }
        _ => None,
    };
    let location = node.map_or_default(|node| format!(" on node {node}"));
    Some(Problem {
        is_critical: issue.is_critical(),
        node,
        group: Some(name.clone()),
        tenant: Some(name.tenant().to_owned()),
        ..Problem::new(issue.kind(), format!("Group {name} {state}{location}."), remedy)
    })
}

fn describe_replica_issue(name: &GroupName, issue: HealthIssue) -> Option<(&'static str, String)> {
    Some(match issue {
        HealthIssue::NoQuorum => (
            "has no leader, because a majority of its replicas is unavailable",
            format!(
                "Start a majority of its nodes. If they are permanently lost, run \
                 `quorate group recover {name} --survivors NODES --i-know-that-data-may-be-lost`."
            ),
        ),
        HealthIssue::NoReplica => {
            let replace = format!(", or give up this range's data with `quorate group replace-range {name}`");
            let alternative = if name.range_id().is_some() { &replace } else { "" };
            (
                "has no leader, because all replicas with its data are unavailable",
                format!(
                    "Start its nodes. If they are permanently lost, restore the group from a backup{alternative}."
                ),
            )
        }
        HealthIssue::Starting => (
            "has no leader yet, because its replicas are starting",
            format!(
                "Wait. `quorate group describe {name}` shows what each replica waits for, such as a compilation."
            ),
        ),
        HealthIssue::Electing => (
            "is electing a leader",
            format!(
                "Wait. If this lasts, check the network between its nodes, which `quorate group describe {name}` lists."
            ),
        ),
        HealthIssue::ReplicaFailed(_) => (
            "has a failed replica",
            format!(
                "Find the cause with `quorate group describe {name}`. Then restart the node, or replace the replica."
            ),
        ),
        HealthIssue::Alarm(_) => (
            "has a diverged or corrupt replica",
            format!(
                "Check the node's disk. `quorate group describe {name}` shows when the replica has been replaced."
            ),
        ),
        HealthIssue::SnapshotFailed(_) => (
            "cannot take snapshots",
            format!(
                "Find the cause with `quorate group describe {name}`, and a plugin's trap with `quorate group logs {name} --traps`. \
                 After a disk error, repair the disk and restart the node. Until then, the log keeps growing."
            ),
        ),
        HealthIssue::Oversized => (
            "is over twice its split size, and is not being split",
            format!("Find the obstacle with `quorate placement explain {}`.", name.logical()),
        ),
        _ => return None,
    })
}

/// Consumers and plugins belong to a whole sharded group, so these remedies do not name one range.
fn describe_application_issue(name: &GroupName, issue: HealthIssue) -> Option<(&'static str, String)> {
    let logical_name = name.logical();
    let fix_plugin = || {
        format!(
            "Find the cause with `quorate group logs {name} --traps`. Raise the limit that it names, or upgrade to a corrected plugin."
        )
    };
    let fix_consumer = || {
        format!(
            "Find the slowest consumer with `quorate consumer list {logical_name}`, and restart or delete it."
        )
    };
    Some(match issue {
        HealthIssue::Frozen => (
            "is frozen after repeated traps",
            format!(
                "Find the cause with `quorate group logs {name}`, and then run `quorate group unfreeze {name}`."
            ),
        ),
        HealthIssue::TimerTrapped => (
            "has a timer that trapped",
            fix_plugin() + " This problem ends when a firing succeeds, or the plugin cancels the timer.",
        ),
        HealthIssue::TooFewTimers => (
            "runs no scheduled calls or callbacks, because its limit timers_max is too low",
            format!(
                "Run `quorate group set {logical_name} --limit timers_max={TYPED_TIMERS_MAX}`. If its tenant's quota \
                 caps that limit, raise the cap first."
            ),
        ),
        HealthIssue::TimersHeld => (
            "runs no timers, scheduled calls or callbacks, because it is full and has used up its reserve",
            format!(
                "Find the quota with `quorate tenant describe {}`. Reduce the usage, or raise the quota.",
                name.tenant()
            ),
        ),
        HealthIssue::Trapping => (
            "has trapped on all its recent commands",
            fix_plugin() + " The next successful command clears this problem.",
        ),
        HealthIssue::ConsumerBacklog => ("is running out of space for unacknowledged events", fix_consumer()),
        HealthIssue::StreamFull => (
            "has no space for more unacknowledged events, and refuses commands that emit any",
            fix_consumer(),
        ),
        HealthIssue::SliceStuck => (
            "cannot take back keys that a split or a merge failed to move, so they are unavailable",
            format!(
                "Find the cause with `quorate group ranges {logical_name}`, and upgrade {name}, by that name, to a corrected plugin."
            ),
        ),
        _ => return None,
    })
}

fn failing_calls(name: &GroupName, calls: u64, age_ms: u64) -> (String, String) {
    let age = match age_ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    };
    let state = match calls {
        1 => format!("has 1 scheduled call or callback that has been failing for at least {age}"),
        _ => format!(
            "has {calls} scheduled calls or callbacks that are failing, the oldest for at least {age}"
        ),
    };
    let remedy = format!(
        "List the calls with `quorate group calls {}`, and find the cause with `quorate group logs {name}`. Then \
         upgrade to a corrected plugin, or add --retry or --cancel to the first command.",
        name.logical()
    );
    (state, remedy)
}

fn violations(name: &GroupName, count: u64) -> (String, String) {
    let (name, plural) = (name.logical(), if count == 1 { "" } else { "s" });
    let remedy = format!(
        "Find the index with `quorate table list {name}`, and the rows with `quorate table scan {name} TABLE \
         --index INDEX --violations`. Change or delete those rows."
    );
    (format!("has {count} index violation{plural}, so some lookups are rejected with INDEX_VIOLATED"), remedy)
}

fn near_limit(
    name: &GroupName,
    kind: MachineKind,
    level: Level,
    quotas: Option<&Quotas>,
    usage: LimitUsage,
) -> (String, String) {
    let LimitUsage { limit, used, max } = usage;
    let (key, effect, logical_name) = (limit.name(), limit.effect(), name.logical());
    let state = if used < max {
        format!("is close to its limit {key} ({used} of {max}), at which {effect}")
    } else {
        format!("has reached its limit {key} ({used} of {max}), so {effect}")
    };
    let raised = used.max(max).saturating_mul(2).min(limit.upper_bound(kind, level));
    let capped = quotas.and_then(|quotas| quotas.limits_max.get(key)).map_or(raised, |cap| raised.min(*cap));
    let remedy = if capped > max {
        format!("Reduce the usage, or run `quorate group set {logical_name} --limit {key}={capped}`.")
    } else if raised > max {
        format!(
            "Reduce the usage, or have a cluster admin run `quorate tenant quota {} --update --limit {key}={raised}`, and \
             then run `quorate group set {logical_name} --limit {key}={raised}`.",
            name.tenant()
        )
    } else if limit.upper_bound(kind, Level::SUPPORTED_MAX) > max {
        "Reduce the usage, or run `quorate cluster finalize`, after which the limit can be raised.".to_owned()
    } else {
        "The limit cannot be raised. Reduce the usage, or spread it over more groups or ranges.".to_owned()
    };
    (state, remedy)
}
