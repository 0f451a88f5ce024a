//! What came of it all.

use crate::{
    Check, Crash, checks,
    facts::{Facts, GroupFacts},
    queries::NotedLeader,
};
use serde::Serialize;
use std::{path::PathBuf, time::Duration};

/// What came of the demo. Its names in JSON are stable.
#[derive(Debug, Serialize)]
pub struct DemoReport {
    /// Whether all checks held.
    pub held: bool,
    /// What was done in each group, in this order.
    pub groups: Vec<GroupRow>,
    /// The leader that was killed.
    pub killed: Crash,
    /// The leaders of all groups, the oldest of each first.
    pub leaders: Vec<LeaderRow>,
    /// What had to be so, and whether it was.
    pub checks: Vec<Check>,
    /// Where the data and the logs of the nodes are, when they were kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<PathBuf>,
}

/// What was done in a group, and how long it took.
#[derive(Debug, Serialize)]
pub struct GroupRow {
    /// The group.
    pub name: &'static str,
    /// Commands that were sent: the sum of the next four.
    pub commands: u64,
    /// Commands with a reply.
    pub acknowledged: u64,
    /// Commands that the plugin refused.
    pub rejected: u64,
    /// Commands on which the plugin broke.
    pub trapped: u64,
    /// Commands that may or may not have been applied.
    pub unknown: u64,
    /// How often a command was sent once more.
    pub sent_again: u64,
    /// The longest time without an acknowledged command after the leader was killed.
    pub failover_ms: Option<u64>,
    /// From the first command to the last answer.
    pub elapsed_ms: u64,
    /// Acknowledged commands in a second.
    pub commands_per_second: u64,
    /// The time that half of the acknowledged commands did not exceed.
    pub latency_p50_us: u64,
    /// The time that 99 of 100 did not exceed.
    pub latency_p99_us: u64,
    /// The longest time.
    pub latency_max_us: u64,
    /// The size of a snapshot at the end.
    pub snapshot_bytes: u64,
}

/// A leader, as the plugin put it in the group's log.
#[derive(Debug, Serialize)]
pub struct LeaderRow {
    /// The group.
    pub group: &'static str,
    /// The term in which it led.
    pub term: u64,
    /// Its node, as the hosts saw it.
    pub node: Option<u64>,
    /// The entry with which the plugin noted it.
    pub index: u64,
}

impl From<&Facts> for DemoReport {
    fn from(facts: &Facts) -> Self {
        let checks = checks::all(facts);
        Self {
            held: checks.iter().all(|check| check.held),
            groups: vec![GroupRow::from(&facts.kv), GroupRow::from(&facts.counter)],
            killed: facts.crash,
            leaders: leaders(&facts.kv).chain(leaders(&facts.counter)).collect(),
            checks,
            folder: None,
        }
    }
}

impl From<&GroupFacts> for GroupRow {
    fn from(facts: &GroupFacts) -> Self {
        let counts = &facts.counts;
        let latencies = &counts.latencies_microseconds;
        Self {
            name: facts.name,
            commands: counts.decided(),
            acknowledged: counts.acknowledged,
            rejected: counts.rejected,
            trapped: counts.trapped,
            unknown: counts.unknown,
            sent_again: counts.sent_again,
            failover_ms: counts.failover.map(milliseconds),
            elapsed_ms: milliseconds(counts.elapsed),
            commands_per_second: counts.per_second(),
            latency_p50_us: latencies.value_at_quantile(0.5),
            latency_p99_us: latencies.value_at_quantile(0.99),
            latency_max_us: latencies.max(),
            snapshot_bytes: facts.snapshot_bytes,
        }
    }
}

fn leaders(facts: &GroupFacts) -> impl Iterator<Item = LeaderRow> {
    let seen = move || facts.settled.replicas.iter().flat_map(|replica| &replica.leaders_seen);
    let row = move |noted: &NotedLeader| LeaderRow {
        group: facts.name,
        term: noted.term,
        node: seen().find(|seen| seen.term == noted.term).map(|seen| seen.node),
        index: noted.index,
    };
    facts.settled.leaders.iter().map(row)
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
